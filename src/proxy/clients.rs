//! The clients that are connected by gRPC, each linked to the broker as a peer without a connection.
//!
//! A client is what `x-mq-client-id` names, whatever connections its calls come by. Its settings make it a member of its
//! groups at the broker, so members of both protocols are in one table. What the broker asks a member goes to the client as
//! a telemetry command. A client that says goodbye, or whose telemetry stream has ended and does not come back, leaves its
//! groups, and the messages that were kept invisible for it are offered again. Mirrors `ClientActivity`, `GrpcChannelManager`
//! and `GrpcClientChannel`; Apache notices a client that was killed after two minutes.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use super::caller::Caller;
use super::expansion::{Charge, ELEMENT_BYTES};
use super::in_flight::InFlight;
use super::status::{Failure, done};
use super::v2::{self, ClientType, Code, telemetry_command as command};
use super::{Proxy, checks, message};
use crate::broker::group::attributes::lite_bind_topic;
use crate::broker::strict::Convenience;
use crate::broker::{Broker, client as members};
use crate::config::endpoint_limits::EndpointLimits;
use crate::remoting::peer::{Outbox, Outgoing, Presence};
use crate::remoting::{Call, Peer, Service as _};
use crate::wire::body::heartbeat::{
    ConsumeType, ConsumerData, HeartbeatData, ProducerData, SubscriptionData,
};
use crate::wire::body::running::{CMResult, ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use crate::wire::code::{LanguageCode, VERSION, request, response};
use crate::wire::command::Command;
use crate::wire::fastjson;
use crate::wire::message::{MessageRecord, sys_flag};
use rmq_lite_protocol::version::V5_0_0;

/// Clients that may be known at once.
const CLIENTS_MAX: usize = 50_000;
/// How often clients that are gone are looked for.
const LOOK: Duration = Duration::from_secs(1);
/// How long a client whose telemetry stream has ended may be silent. Heartbeats come every 10 s, and Go opens another stream
/// minutes later.
const RECONNECT_MS: i64 = 12_000;
/// Silence after which a client without a telemetry stream is forgotten.
const SILENT_MS: i64 = 120_000;
/// Commands that may wait to be written to one client.
pub(super) const COMMANDS_MAX: usize = 64;
/// After a command of more bytes, the next one waits until the client has read it.
const SMALL_COMMAND_BYTES: usize = 16 << 10;
/// Memory that the settings of each client may take uncharged.
const USUAL_SETTINGS_BYTES: usize = 16 << 10;

/// Where commands for a client are written. In boxes, because the channel keeps room for many.
pub(super) type Commands = mpsc::Sender<Box<Result<v2::TelemetryCommand, tonic::Status>>>;

/// One client.
pub(super) struct Client {
    pub(super) id: String,
    language: LanguageCode,
    /// The limits of its first call, which its settings report.
    pub(super) limits: EndpointLimits,
    pub(super) peer: Arc<Peer>,
    /// When it last called, by [`crate::clock::Clock::liveness_ms`].
    heard_ms: AtomicI64,
    state: Mutex<State>,
    /// The messages that are kept invisible while it works on them.
    pub(super) in_flight: InFlight,
    /// Notified when a command has left the queue of its telemetry stream, or that stream has changed.
    pub(super) command_taken: Notify,
    /// Cancelled, under the lock of `state`, when it leaves.
    pub(super) gone: CancellationToken,
}

#[derive(Default)]
struct State {
    settings: Option<Arc<v2::Settings>>,
    settings_charge: Charge,
    /// The newest telemetry stream, with its number.
    stream: Option<(u64, Commands)>,
    /// Since when a client that had a stream has none.
    alone_since_ms: Option<i64>,
    /// The brokers that it has joined. A former Raft leader keeps its members.
    joined: Vec<Weak<Broker>>,
}

impl State {
    fn note_joined(&mut self, broker: &Arc<Broker>) {
        self.joined.retain(|known| known.strong_count() > 0 && known.as_ptr() != Arc::as_ptr(broker));
        self.joined.push(Arc::downgrade(broker));
    }
}

/// Every client that is known.
#[derive(Default)]
pub(super) struct Clients {
    table: RwLock<HashMap<String, Arc<Client>>>,
    next_stream: AtomicU64,
}

impl Client {
    fn heard(&self, now_ms: i64) {
        self.heard_ms.store(now_ms, Ordering::Relaxed);
        self.peer.update_presence(|old| if old == Presence::Absent { Presence::Calling } else { old });
    }

    /// Makes a call of a handler of the broker.
    pub(super) fn call<H>(&self, code: i32, header: H) -> Call<H> {
        Call::inside(self.peer.clone(), self.language, code, header)
    }

    /// Returns what the client has said about itself.
    pub(super) fn settings(&self) -> Option<Arc<v2::Settings>> {
        self.state.lock().settings.clone()
    }

    /// Says whether its settings are those of a simple consumer.
    pub(super) fn is_simple_consumer(&self) -> bool {
        self.state.lock().settings.as_deref().is_some_and(is_simple_consumer)
    }

    /// Charges unusually large settings to the budget of all clients.
    pub(super) fn charge_settings(&self, proxy: &Proxy, settings: &v2::Settings) -> Result<(), Failure> {
        let topics = match &settings.pub_sub {
            Some(v2::settings::PubSub::Publishing(publishing)) => publishing.topics.len(),
            Some(v2::settings::PubSub::Subscription(subscription)) => subscription.subscriptions.len(),
            None => 0,
        };
        let bytes = settings.encoded_len() + (topics + settings.client_properties.len()) * ELEMENT_BYTES;
        let charged = bytes.saturating_sub(USUAL_SETTINGS_BYTES);
        let covered = proxy.large_settings.cover(&mut self.state.lock().settings_charge, charged, 0);
        covered.map_err(|exceeded| Failure::new(Code::TooManyRequests, exceeded))
    }

    /// Waits until at most `queued_max` commands are queued for the client.
    pub(super) async fn until_commands_taken(&self, queued_max: usize) {
        loop {
            let taken = self.command_taken.notified();
            let queued = |(_, commands): &(u64, Commands)| commands.max_capacity() - commands.capacity();
            if self.state.lock().stream.as_ref().map_or(0, queued) <= queued_max {
                return;
            }
            tokio::select! {
                () = taken => {}
                () = self.gone.cancelled() => return,
            }
        }
    }

    /// Writes a command to the client; says whether it has a telemetry stream that takes it.
    fn command(&self, command: command::Command) -> bool {
        // Python takes no settings without a status.
        let command = v2::TelemetryCommand { status: done(), command: Some(command) };
        self.state
            .lock()
            .stream
            .as_ref()
            .is_some_and(|(_, commands)| commands.try_send(Box::new(Ok(command))).is_ok())
    }

    /// Sends settings to the client; says whether it has a telemetry stream that takes them.
    pub(super) fn send_settings(&self, settings: v2::Settings) -> bool {
        self.command(command::Command::Settings(settings))
    }
}

impl Clients {
    /// Returns a client that is known.
    pub(super) fn known(&self, id: &str) -> Option<Arc<Client>> {
        self.table.read().get(id).cloned()
    }

    /// Returns every client.
    pub(super) fn all(&self) -> Vec<Arc<Client>> {
        self.table.read().values().cloned().collect()
    }
}

impl Proxy {
    /// Returns the client that calls, and links it to the broker when it is new.
    pub(super) fn client(self: &Arc<Self>, caller: &Caller) -> Result<Arc<Client>, Failure> {
        let now_ms = self.clock.liveness_ms();
        if let Some(known) = self.clients.known(&caller.client_id) {
            known.heard(now_ms);
            return Ok(known);
        }
        let limits = self.limits(caller)?;
        let mut table = self.clients.table.write();
        if let Some(known) = table.get(&caller.client_id) {
            return Ok(known.clone());
        }
        if table.len() >= CLIENTS_MAX {
            let message = format!("the limit of {CLIENTS_MAX} connected gRPC clients is reached");
            return Err(Failure::new(Code::TooManyRequests, message));
        }
        let (peer, outbox) = Peer::grpc(caller.ends.remote, caller.ends.local, &self.clock);
        peer.update_presence(|_| Presence::Calling);
        let client = Arc::new(Client {
            id: caller.client_id.clone(),
            language: caller.language,
            limits,
            peer,
            heard_ms: AtomicI64::new(now_ms),
            state: Mutex::default(),
            in_flight: InFlight::default(),
            command_taken: Notify::new(),
            gone: CancellationToken::new(),
        });
        table.insert(caller.client_id.clone(), client.clone());
        drop(table);
        self.life.spawn_until_cancelled("gRPC client", pass_on(self.clone(), client.clone(), outbox));
        Ok(client)
    }

    /// Takes a client out of every table, here and at the broker. Its messages are offered again.
    fn gone(self: &Arc<Self>, client: &Arc<Client>) {
        {
            let mut state = client.state.lock();
            if client.gone.is_cancelled() {
                return;
            }
            client.gone.cancel();
            if let Some((_, commands)) = state.stream.take() {
                // Ends the stream in order, so that a client that lives after all connects again.
                let _ = commands.try_send(Box::new(Err(tonic::Status::new(tonic::Code::Ok, ""))));
            }
        }
        let mut table = self.clients.table.write();
        if table.get(&client.id).is_some_and(|known| Arc::ptr_eq(known, client)) {
            table.remove(&client.id);
        }
        drop(table);
        client.peer.close();
        let (master, mut state) = (self.broker().ok(), client.state.lock());
        if let Some(master) = &master {
            state.note_joined(master);
        }
        let joined = std::mem::take(&mut state.joined);
        drop(state);
        for broker in joined.iter().filter_map(Weak::upgrade) {
            broker.disconnected(&client.peer);
        }
        if let Some(broker) = master {
            client.in_flight.give_back(&broker, &client.peer, None);
        }
        tracing::debug!(client = client.id, "gRPC client disconnected");
    }

    /// Takes a telemetry stream of a client; the newest one gets the commands. Returns its number.
    pub(super) fn stream_opened(&self, client: &Client, commands: Commands) -> u64 {
        let number = self.clients.next_stream.fetch_add(1, Ordering::Relaxed);
        let mut state = client.state.lock();
        (state.stream, state.alone_since_ms) = (Some((number, commands)), None);
        client.peer.update_presence(|_| Presence::Connected);
        client.command_taken.notify_waiters();
        number
    }

    /// Notes that a telemetry stream has ended.
    pub(super) fn stream_ended(&self, client: &Client, number: u64) {
        let mut state = client.state.lock();
        if state.stream.as_ref().is_some_and(|(newest, _)| *newest == number) {
            (state.stream, state.alone_since_ms) = (None, Some(self.clock.liveness_ms()));
            client.peer.update_presence(|_| Presence::Absent);
            client.command_taken.notify_waiters();
        }
    }
}

/// Keeps what a client says about itself, and makes it a member of its groups.
pub(super) fn join(
    broker: &Arc<Broker>,
    client: &Arc<Client>,
    settings: Arc<v2::Settings>,
) -> Result<(), Failure> {
    let mut state = client.state.lock();
    // Under the lock, so that a client that is just leaving is no member afterwards.
    if client.gone.is_cancelled() {
        return Err(terminated_client());
    }
    register(broker, client, &settings)?;
    state.note_joined(broker);
    state.settings = Some(settings);
    Ok(())
}

/// Makes a client a member of its groups: a producer of one group for each topic that it names, as on Apache.
fn register(broker: &Arc<Broker>, client: &Client, settings: &v2::Settings) -> Result<(), Failure> {
    let name = |resource: &Option<v2::Resource>| resource.as_ref().map_or_default(|it| it.name.clone());
    let mut data = HeartbeatData { client_id: client.id.clone(), ..HeartbeatData::default() };
    match &settings.pub_sub {
        Some(v2::settings::PubSub::Publishing(publishing)) => {
            let topics = publishing.topics.iter();
            data.producer_data_set =
                topics.map(|topic| ProducerData { group_name: topic.name.clone() }).collect();
        }
        Some(v2::settings::PubSub::Subscription(subscription)) => {
            let version = broker.clock().now_ms();
            let subscriptions = subscription.subscriptions.iter().map(|entry| {
                let (expression_type, sub_string) = checks::expression(entry.expression.as_ref());
                SubscriptionData {
                    topic: name(&entry.topic),
                    expression_type: expression_type.to_owned(),
                    sub_string: sub_string.to_owned(),
                    sub_version: version,
                    ..SubscriptionData::default()
                }
            });
            data.consumer_data_set = vec![ConsumerData {
                group_name: name(&subscription.group),
                consume_type: if is_simple_consumer(settings) {
                    ConsumeType::ConsumeActively
                } else {
                    ConsumeType::ConsumePassively
                },
                subscription_data_set: subscriptions.collect(),
                ..ConsumerData::default()
            }];
        }
        None => {}
    }
    let version = version_of(settings).unwrap_or(VERSION);
    Ok(members::register(broker, &client.peer, client.language, version, data)?)
}

/// Returns the version of a client's library as an ordinal of `MQVersion`, if that has a name for it.
fn version_of(settings: &v2::Settings) -> Option<i32> {
    let [major, minor, patch] = super::caller::parse_version(&settings.user_agent.as_ref()?.version);
    // Each version has two ordinals, one of them for its snapshot.
    (major == 5 && minor <= 9 && patch <= 9).then(|| V5_0_0 + 2 * (10 * minor + patch) as i32)
}

/// Returns the consumer group that settings name.
pub(super) fn group_of(settings: &v2::Settings) -> Option<&str> {
    let Some(v2::settings::PubSub::Subscription(subscription)) = &settings.pub_sub else { return None };
    Some(&subscription.group.as_ref()?.name)
}

/// Says whether settings are those of a lite consumer.
pub(super) fn is_lite_type(settings: &v2::Settings) -> bool {
    matches!(settings.client_type(), ClientType::LitePushConsumer | ClientType::LiteSimpleConsumer)
}

/// Says whether a client consumes lite topics in a group. After a restart its calls can arrive before its settings; then the
/// group decides, so that the client never gets the whole parent topic.
pub(super) fn is_lite_consumer(broker: &Broker, client: Option<&Client>, group: &str) -> bool {
    match client.and_then(Client::settings).filter(|settings| group_of(settings) == Some(group)) {
        Some(settings) => is_lite_type(&settings),
        None => lite_bind_topic(&broker.group_config_or_default(group)).is_some(),
    }
}

fn is_simple_consumer(settings: &v2::Settings) -> bool {
    matches!(settings.client_type(), ClientType::SimpleConsumer | ClientType::LiteSimpleConsumer)
}

/// Keeps a client's memberships alive.
pub(super) fn heartbeat(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    _: &v2::HeartbeatRequest,
) -> Result<(), Failure> {
    let broker = proxy.broker()?;
    let known = proxy.clients.known(&caller.client_id);
    let settings = known.as_ref().and_then(|client| client.settings());
    let (Some(client), Some(settings)) = (known, settings) else {
        return Err(unknown_client());
    };
    client.heard(proxy.clock.liveness_ms());
    join(&broker, &client, settings)
}

/// Ends a client in order.
pub(super) fn terminated(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    _: &v2::NotifyClientTerminationRequest,
) -> Result<(), Failure> {
    let client = proxy.clients.known(&caller.client_id).filter(|client| client.settings().is_some());
    let client = client.ok_or_else(unknown_client)?;
    // It ends its telemetry stream itself; the one for Node.js would take an end from here for a lost connection.
    client.state.lock().stream = None;
    proxy.gone(&client);
    Ok(())
}

/// Refuses what a client asks for that has just left.
pub(super) fn terminated_client() -> Failure {
    Failure::new(Code::UnrecognizedClientType, "the client has just been terminated")
}

fn unknown_client() -> Failure {
    Failure::new(Code::UnrecognizedClientType, "cannot find client settings for this client")
}

/// Registers the connected clients at a new master. They notice no change, so their next heartbeat can take 10 s.
fn rejoin(proxy: &Proxy, master: &mut Weak<Broker>) {
    let current = proxy.broker().ok();
    let former = std::mem::replace(master, current.as_ref().map_or_else(Weak::new, Arc::downgrade));
    let Some(broker) = current.filter(|_| !former.ptr_eq(master)) else { return };
    for client in proxy.clients.all() {
        let mut state = client.state.lock();
        // A client that is refused learns of it at its next heartbeat.
        if let (Some(settings), Some(_)) = (&state.settings, &state.stream)
            && !client.gone.is_cancelled()
            && register(&broker, &client, settings).is_ok()
        {
            state.note_joined(&broker);
        }
    }
}

/// Looks for a new master and for clients that have gone without a word, for as long as the endpoint runs.
pub(super) async fn look_after(proxy: Arc<Proxy>) {
    let mut master = proxy.broker().as_ref().map_or_else(|_| Weak::new(), Arc::downgrade);
    loop {
        tokio::time::sleep(LOOK).await;
        rejoin(&proxy, &mut master);
        let now_ms = proxy.clock.liveness_ms();
        let is_strict = proxy.broker().is_ok_and(|broker| !broker.offers(Convenience::EarlyClientExpiry));
        let reconnect_ms = if is_strict { SILENT_MS } else { RECONNECT_MS };
        for client in proxy.clients.all() {
            let heard_ms = client.heard_ms.load(Ordering::Relaxed);
            let is_gone = {
                let state = client.state.lock();
                match state.alone_since_ms {
                    Some(since_ms) => now_ms - since_ms.max(heard_ms) > reconnect_ms,
                    None => state.stream.is_none() && now_ms - heard_ms > SILENT_MS,
                }
            };
            if is_gone {
                proxy.gone(&client);
            }
        }
    }
}

/// Passes on what the broker asks a client, until the client is gone.
async fn pass_on(proxy: Arc<Proxy>, client: Arc<Client>, mut outbox: Outbox) {
    while let Some(outgoing) = outbox.next().await {
        ask(&client, &outgoing);
        // The broker counts a transaction check once the outbox has taken it, so it must not be dropped here. It waits in
        // the outbox instead, and the broker sends again later what does not fit there.
        let body = &outgoing.request.body;
        let is_packed = MessageRecord::decode(body).is_ok_and(|it| it.sys_flag & sys_flag::COMPRESSED != 0);
        let is_small = body.len() <= SMALL_COMMAND_BYTES && !is_packed;
        client.until_commands_taken(if is_small { COMMANDS_MAX / 2 } else { 0 }).await;
    }
    drop(outbox);
    // The broker closes the peer of a client that it has not heard of for too long.
    proxy.gone(&client);
}

fn ask(client: &Client, Outgoing { request, opaque, .. }: &Outgoing) {
    let (nonce, body) = (opaque.to_string(), &request.body);
    match request.code {
        request::CHECK_TRANSACTION_STATE => {
            let Some(mut message) = message::of_record(body, None) else { return };
            let properties = message.system_properties.get_or_insert_default();
            properties.message_type = v2::MessageType::Transaction.into();
            let transaction_id = properties.message_id.clone();
            let recover = v2::RecoverOrphanedTransactionCommand { message: Some(message), transaction_id };
            client.command(command::Command::RecoverOrphanedTransactionCommand(recover));
        }
        request::CONSUME_MESSAGE_DIRECTLY => {
            let message = message::of_record(body, None);
            client
                .command(command::Command::VerifyMessageCommand(v2::VerifyMessageCommand { nonce, message }));
        }
        request::GET_CONSUMER_RUNNING_INFO => {
            let with_stack = request.fields.as_json().contains(r#""jstackEnable":"true""#);
            let print =
                command::Command::PrintThreadStackTraceCommand(v2::PrintThreadStackTraceCommand { nonce });
            if !(with_stack && client.command(print)) {
                answer_running_info(client, *opaque, String::new());
            }
        }
        request::NOTIFY_UNSUBSCRIBE_LITE => {
            let json = format!("{{{}}}", request.fields.as_json());
            let fields: Option<serde_json::Value> = serde_json::from_str(&json).ok();
            if let Some(lite_topic) = fields.as_ref().and_then(|fields| fields["liteTopic"].as_str()) {
                let unsubscribe = v2::NotifyUnsubscribeLiteCommand { lite_topic: lite_topic.to_owned() };
                client.command(command::Command::NotifyUnsubscribeLiteCommand(unsubscribe));
            }
        }
        // Changes of a group and resets need no word: the next receive sees them.
        _ => {}
    }
}

/// Says what a consumer is, as far as the broker can know it, with the stack traces that the client sent.
fn answer_running_info(client: &Client, opaque: i32, jstack: String) {
    let mut info = ConsumerRunningInfo::default();
    if let Some(v2::settings::PubSub::Subscription(subscription)) =
        client.settings().as_ref().and_then(|it| it.pub_sub.as_ref())
    {
        info.subscription_set = subscription
            .subscriptions
            .iter()
            .map(|entry| {
                let (expression_type, sub_string) = checks::expression(entry.expression.as_ref());
                SubscriptionData {
                    topic: entry.topic.as_ref().map_or_default(|topic| topic.name.clone()),
                    expression_type: expression_type.to_owned(),
                    sub_string: sub_string.to_owned(),
                    ..SubscriptionData::default()
                }
            })
            .collect();
    }
    info.properties.insert("PROP_CLIENT_VERSION".to_owned(), "gRPC".to_owned());
    if !jstack.is_empty() {
        info.jstack = Some(jstack);
    }
    answer(client, opaque, fastjson::to_string(&info));
}

/// Gives the client's stack traces to the administrator who asked for them.
pub(super) fn stack_trace(client: &Client, trace: v2::ThreadStackTrace) {
    if let Ok(opaque) = trace.nonce.parse() {
        answer_running_info(client, opaque, trace.thread_stack_trace.unwrap_or_default());
    }
}

/// Gives the result of consuming one message to the administrator who ordered it.
pub(super) fn verified(client: &Client, code: i32, result: &v2::VerifyMessageResult) {
    let Ok(opaque) = result.nonce.parse() else { return };
    let consumed = match Code::try_from(code) {
        Ok(Code::Ok) => CMResult::CrSuccess,
        Ok(Code::MessageCorrupted) => CMResult::CrReturnNull,
        _ => CMResult::CrLater,
    };
    let result = ConsumeMessageDirectlyResult {
        consume_result: Some(consumed),
        remark: Some("from gRPC client".to_owned()),
        ..ConsumeMessageDirectlyResult::default()
    };
    answer(client, opaque, fastjson::to_string(&result));
}

fn answer(client: &Client, opaque: i32, body: String) {
    client.peer.answered(Command {
        code: response::SUCCESS,
        opaque,
        body: body.into(),
        ..Command::default()
    });
}
