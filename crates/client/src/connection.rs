//! The connection of one client of a lesson: its calls, its heartbeats, and what the server tells it unasked.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::mpsc;

use super::events::{Events, Fact};
use super::trace::{Frame, Trace};
use super::{LIMIT, Message, World};
use crate::clock::Clock;
use crate::remoting::client::Client;
use crate::remoting::routes::Lane;
use crate::remoting::{Answer, Call, Peer, Refusal, Routes, Service};
use crate::wire::body::heartbeat::HeartbeatData;
use crate::wire::code::{request, response};
use crate::wire::command::{Command, Reply, Request};
use crate::wire::fastjson;
use crate::wire::fields::{Header, NoHeader};
use crate::wire::header::transaction::CheckTransactionStateRequestHeader;
use crate::wire::message::MessageRecord;
use rmq_lite_client::Queue;

/// How often a client says that it is still there (`heartbeatBrokerInterval`); the server drops it after two silent minutes.
const HEARTBEAT: Duration = Duration::from_secs(30);

/// What a server tells a client on its own.
pub(super) enum News {
    /// Somebody has joined the client's group or left it.
    MembersChanged,
    /// A half message waits for the producer's decision.
    Asked(Message),
}

/// Passes on what the server tells.
struct Ears(mpsc::UnboundedSender<News>, Trace);

impl Service for Ears {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

impl Ears {
    fn hear(&self, call: &Call<impl Header>, news: News) -> Answer {
        self.1.exchanged("broker", Frame::of_request(&Request::new(call.code, &call.header)), None);
        // The client may be gone.
        let _ = self.0.send(news);
        Ok(Reply::success())
    }
}

/// NOTIFY_CONSUMER_IDS_CHANGED (40).
fn members_changed(ears: &Arc<Ears>, call: Call<NoHeader>) -> Answer {
    ears.hear(&call, News::MembersChanged)
}

/// CHECK_TRANSACTION_STATE (39): the body is the message as it was sent, the header says where its half message is now.
fn asked(ears: &Arc<Ears>, call: Call<CheckTransactionStateRequestHeader>) -> Answer {
    let unreadable = |cause| Refusal::new(response::SYSTEM_ERROR, cause);
    let record = MessageRecord::decode(&call.body).map_err(unreadable)?;
    let queue = Queue {
        topic: record.topic.to_owned(),
        broker_name: call.header.broker_name.as_deref().unwrap_or_default().to_owned(),
        address: call.peer.address().to_string(),
        queue_id: record.queue_id,
    };
    let (offset, physical_offset) = (call.header.tran_state_table_offset, call.header.commit_log_offset);
    ears.hear(&call, News::Asked(Message { offset, physical_offset, ..Message::of(queue, &record) }))
}

/// An answer other than success.
#[derive(Debug, thiserror::Error)]
#[error("{client_id} is refused: {remark}")]
pub(super) struct Refused {
    client_id: String,
    pub(super) code: i32,
    remark: String,
}

/// The connection of one client.
pub(super) struct Line {
    pub(super) client_id: String,
    client: Arc<Client>,
    pub(super) clock: Clock,
    pub(super) trace: Trace,
    events: Events,
    news: mpsc::UnboundedReceiver<News>,
}

impl Line {
    /// Connects, and tells the server by a heartbeat who it is.
    pub(super) async fn open(
        world: &World,
        client_id: &str,
        heartbeat: HeartbeatData,
    ) -> anyhow::Result<Self> {
        let (heard, news) = mpsc::unbounded_channel();
        let routes = Routes::new()
            .on(request::NOTIFY_CONSUMER_IDS_CHANGED, Lane::Client, members_changed)
            .on(request::CHECK_TRANSACTION_STATE, Lane::Client, asked);
        let ears = Arc::new(Ears(heard, world.trace.clone()));
        let client =
            Client::connect_serving(&world.broker, Arc::new(routes), ears, &world.clock, &world.life).await?;
        let (client, clock) = (Arc::new(client), world.clock.clone());
        let group = heartbeat.consumer_data_set.first().map_or("", |consumer| &consumer.group_name);
        world.events.follow(client.local_address(), group, &(world.brokers)());
        let heartbeat = HeartbeatData { client_id: client_id.to_owned(), ..heartbeat };
        let heartbeat =
            Request::new(request::HEART_BEAT, &NoHeader).with_body(fastjson::to_string(&heartbeat));
        let line = Self {
            client_id: client_id.to_owned(),
            client,
            clock: clock.clone(),
            trace: world.trace.clone(),
            events: world.events.clone(),
            news,
        };
        line.ask(heartbeat.clone()).await?;
        // Ends with the line, which alone keeps the connection open.
        let connection = Arc::downgrade(&line.client);
        world.life.spawn_until_cancelled("heartbeats", async move {
            loop {
                clock.sleep(HEARTBEAT).await;
                let Some(client) = connection.upgrade() else { return };
                client.oneway(heartbeat.clone());
            }
        });
        Ok(line)
    }

    pub(super) async fn call(&self, request: Request) -> anyhow::Result<Command> {
        let frame = Frame::of_request(&request);
        let answer = self.client.call(request, LIMIT).await;
        self.trace.exchanged(&self.client_id, frame, answer.as_ref().ok().map(Frame::of_answer));
        answer.with_context(|| format!("{} gets no answer", self.client_id))
    }

    /// Calls the server; any other code than success is an error.
    pub(super) async fn ask(&self, request: Request) -> anyhow::Result<Command> {
        let answer = self.call(request).await?;
        let (code, remark) = (answer.code, answer.remark.as_deref().unwrap_or_default().to_owned());
        anyhow::ensure!(
            code == response::SUCCESS,
            Refused { client_id: self.client_id.clone(), code, remark }
        );
        Ok(answer)
    }

    /// Notes something of which the broker must have an event.
    pub(super) fn report(&self, fact: Fact) {
        self.events.report(self.client.local_address(), fact);
    }

    pub(super) async fn hear(&mut self) -> anyhow::Result<News> {
        let heard = tokio::time::timeout(LIMIT, self.news.recv()).await.ok().flatten();
        heard.with_context(|| format!("the server has told {} nothing", self.client_id))
    }
}
