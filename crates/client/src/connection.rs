//! [`Connection`]: the connection of one producer or consumer to a broker, with its heartbeats and the broker's callbacks.
//!
//! A broker identifies a member of a group by its connection, so unlike [`Cluster`](crate::Cluster) this one is not shared and
//! does not reconnect.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rmq_lite_protocol::wire::body::heartbeat::HeartbeatData;
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::{Command, Reply, Request};
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::{Header, NoHeader};
use rmq_lite_protocol::wire::header::transaction::CheckTransactionStateRequestHeader;
use rmq_lite_remoting::client::{Client, ClientOptions};
use rmq_lite_remoting::routes::Lane;
use rmq_lite_remoting::{Answer, Call, Peer, Routes, Service};
use rmq_lite_system::clock::Clock;
use rmq_lite_system::lifecycle::Lifecycle;
use tokio::net::TcpStream;
use tokio::sync::mpsc;

/// Time between heartbeats (`heartbeatBrokerInterval`); a broker drops a client after two minutes without one.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);
/// Limit of a call, and of the wait for a callback.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A request that a broker sends to a client.
pub enum Callback {
    /// A consumer has joined or left the client's group.
    MembersChanged,
    /// A transaction check. The body is the message as it was sent, and the header locates its half message.
    TransactionCheck(Call<CheckTransactionStateRequestHeader>),
}

/// Sees every request on a connection.
pub trait Tracer: Send + Sync {
    /// The client has called the broker; `response` is `None` if the call failed.
    fn called(&self, client_id: &str, request: &Request, response: Option<&Command>);
    /// The broker has sent a request to the client.
    fn called_back(&self, request: &Request);
}

/// A response other than success.
#[derive(Debug, thiserror::Error)]
#[error("the broker rejected a request from client \"{client_id}\": {remark}")]
pub struct Rejected {
    client_id: String,
    pub code: i32,
    remark: String,
}

/// The connection of one client. Dropping it closes it without unregistering, as a crash does.
pub struct Connection {
    client_id: String,
    client: Arc<Client>,
    callbacks: mpsc::UnboundedReceiver<Callback>,
    tracer: Arc<dyn Tracer>,
    clock: Clock,
    life: Lifecycle,
}

impl Connection {
    /// Takes over a stream that is connected to a broker.
    pub async fn open(stream: TcpStream, client_id: &str, tracer: Arc<dyn Tracer>) -> anyhow::Result<Self> {
        let (sender, callbacks) = mpsc::unbounded_channel();
        let routes = Routes::new()
            .on(request::NOTIFY_CONSUMER_IDS_CHANGED, Lane::Client, members_changed)
            .on(request::CHECK_TRANSACTION_STATE, Lane::Client, check_transaction);
        let service = Arc::new(Callbacks { sender, tracer: tracer.clone() });
        let (clock, life) = (Clock::new(), Lifecycle::new());
        let options = ClientOptions::default();
        let client =
            Arc::new(Client::over(stream, &options, Arc::new(routes), service, &clock, &life).await?);
        Ok(Self { client_id: client_id.to_owned(), client, callbacks, tracer, clock, life })
    }

    /// Joins the groups that a heartbeat names, and repeats the heartbeat while the connection is open.
    pub async fn register(&self, heartbeat: HeartbeatData) -> anyhow::Result<()> {
        let body = fastjson::to_string(&HeartbeatData { client_id: self.client_id.clone(), ..heartbeat });
        let heartbeat = Request::new(request::HEART_BEAT, &NoHeader).with_body(body);
        self.ask(heartbeat.clone()).await?;
        let (client, clock) = (Arc::downgrade(&self.client), self.clock.clone());
        self.life.spawn_until_cancelled("heartbeats", async move {
            loop {
                clock.sleep(HEARTBEAT_INTERVAL).await;
                let Some(client) = client.upgrade() else { return };
                client.oneway(heartbeat.clone());
            }
        });
        Ok(())
    }

    /// Returns the client ID.
    pub fn client_id(&self) -> &str {
        &self.client_id
    }

    /// Returns the address under which the broker sees the client.
    pub fn local_address(&self) -> SocketAddr {
        self.client.local_address()
    }

    /// Calls the broker and returns its response, whatever its code.
    pub async fn call(&self, request: Request) -> anyhow::Result<Command> {
        let response = self.client.call(request.clone(), TIMEOUT).await;
        self.tracer.called(&self.client_id, &request, response.as_ref().ok());
        response.with_context(|| format!("client \"{}\" received no response", self.client_id))
    }

    /// Calls the broker; any other code than success is a [`Rejected`] error.
    pub async fn ask(&self, request: Request) -> anyhow::Result<Command> {
        let response = self.call(request).await?;
        if response.code != response::SUCCESS {
            let remark = response.remark.as_deref().unwrap_or_default().to_owned();
            return Err(Rejected { client_id: self.client_id.clone(), code: response.code, remark }.into());
        }
        Ok(response)
    }

    /// Waits for the broker's next request.
    pub async fn next_callback(&mut self) -> anyhow::Result<Callback> {
        let callback = tokio::time::timeout(TIMEOUT, self.callbacks.recv()).await.ok().flatten();
        callback.with_context(|| {
            format!("client \"{}\" timed out waiting for a request from the broker", self.client_id)
        })
    }
}

/// Serves the broker's requests by queueing them for [`Connection::next_callback`].
struct Callbacks {
    sender: mpsc::UnboundedSender<Callback>,
    tracer: Arc<dyn Tracer>,
}

impl Service for Callbacks {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

impl Callbacks {
    fn queue<H: Header>(&self, call: Call<H>, callback: fn(Call<H>) -> Callback) -> Answer {
        self.tracer.called_back(&Request::new(call.code, &call.header));
        // The connection may have been dropped.
        let _ = self.sender.send(callback(call));
        Ok(Reply::success())
    }
}

/// NOTIFY_CONSUMER_IDS_CHANGED (40).
fn members_changed(callbacks: &Arc<Callbacks>, call: Call<NoHeader>) -> Answer {
    callbacks.queue(call, |_| Callback::MembersChanged)
}

/// CHECK_TRANSACTION_STATE (39).
fn check_transaction(callbacks: &Arc<Callbacks>, call: Call<CheckTransactionStateRequestHeader>) -> Answer {
    callbacks.queue(call, Callback::TransactionCheck)
}
