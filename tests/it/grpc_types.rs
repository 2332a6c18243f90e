//! The gRPC endpoint over a real connection: priority messages, lite topics, strict mode, the proxy's limits and health.

mod endpoint;
mod lite;
mod sending;

use std::path::Path;
use std::time::Duration;

use prost::Message as _;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::server::Server;

use self::v2::telemetry_command::Command;
use crate::grpc_limits::client::{
    Code, Error, Grpc, MessageExt as _, Received, Responses, duration, framed, message, ok, receive_request,
    resource, v2,
};
use crate::kit::LIMIT;

/// Returns the settings of a server with small files on free ports.
fn settings(dir: &Path, variables: &[(&str, &str)], raft: Option<usize>) -> Settings {
    let owned = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    };
    let choices = Choices {
        namesrv_port: Some(0),
        broker_port: Some(0),
        web_port: Some(0),
        grpc_port: Some(0),
        data_dir: Some(dir.to_owned()),
        raft,
        environment: owned(variables),
        set: owned(&[
            ("enableMixedMessageType", "true"),
            ("transactionCheckInterval", "3600000"),
            ("mappedFileSizeCommitLog", "16777216"),
            ("maxHashSlotNum", "9999"),
            ("maxIndexNum", "99999"),
        ]),
        ..Choices::default()
    };
    Settings::resolve(Role::Everything, choices).unwrap()
}

async fn connect(server: &Server) -> Grpc {
    Grpc::connect(server.endpoints().grpc.as_ref().unwrap()).await
}

async fn start(dir: &Path, variables: &[(&str, &str)]) -> (Server, Grpc) {
    let server = Server::start(settings(dir, variables, None)).await.unwrap();
    let grpc = connect(&server).await;
    (server, grpc)
}

/// Runs a command of the built-in mqadmin for the cluster.
async fn mqadmin(server: &Server, command: &str) {
    let output =
        crate::terminal::shell(server, &format!("rmq-lite mqadmin {command} -c DefaultCluster")).await;
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("success"), "{command}: {printed}{}", String::from_utf8_lossy(&output.stderr));
}

fn prioritized(topic: &str, priority: i32) -> v2::Message {
    message(topic, &format!("id{priority}"), &priority.to_string())
        .with(|system| system.priority = Some(priority))
}

fn in_lite_topic(topic: &str, lite_topic: &str, body: &str) -> v2::Message {
    message(topic, &format!("id-{body}"), body).with(|system| system.lite_topic = Some(lite_topic.to_owned()))
}

fn bodies(received: &[Received]) -> Vec<&str> {
    received.iter().map(|one| &*one.body).collect()
}

fn system(received: &Received) -> &v2::SystemProperties {
    received.message.system_properties.as_ref().unwrap()
}

/// Returns the RocketMQ status of a call.
#[track_caller]
fn code<T>(outcome: Result<T, Error>) -> Code {
    match outcome {
        Ok(_) => Code::Ok,
        Err(Error::Status(code, _)) => code,
        Err(other) => panic!("{other:?}"),
    }
}

async fn route(grpc: &Grpc, topic: &str, endpoints: Option<v2::Endpoints>) -> v2::MessageQueue {
    let request = v2::QueryRouteRequest { topic: resource(topic), endpoints };
    let mut response: v2::QueryRouteResponse = grpc.call("QueryRoute", &request).await.unwrap();
    ok(response.status).unwrap();
    response.message_queues.remove(0)
}

async fn next_command(stream: &mut Responses) -> Result<Command, Error> {
    let bytes = tokio::time::timeout(LIMIT, stream.next()).await.expect("a command in time")?;
    Ok(v2::TelemetryCommand::decode(bytes.expect("an open stream")).unwrap().command.unwrap())
}

/// Sends a consumer's settings, and returns its telemetry stream and the server's settings.
async fn join(
    grpc: &Grpc,
    client_type: v2::ClientType,
    group: &str,
    topic: &str,
) -> Result<(Responses, v2::Subscription), Error> {
    let subscription = v2::Subscription {
        group: resource(group),
        subscriptions: vec![v2::SubscriptionEntry { topic: resource(topic), expression: None }],
        ..v2::Subscription::default()
    };
    let settings = v2::Settings {
        client_type: Some(client_type.into()),
        pub_sub: Some(v2::settings::PubSub::Subscription(subscription)),
        ..v2::Settings::default()
    };
    let command = v2::TelemetryCommand { status: None, command: Some(Command::Settings(settings)) };
    let mut stream = grpc.telemetry(framed(&command.encode_to_vec(), false)).await?;
    match next_command(&mut stream).await? {
        Command::Settings(v2::Settings {
            pub_sub: Some(v2::settings::PubSub::Subscription(answered)),
            ..
        }) => Ok((stream, answered)),
        other => panic!("{other:?}"),
    }
}

async fn sync(
    grpc: &Grpc,
    action: v2::LiteSubscriptionAction,
    (group, topic): (&str, &str),
    names: &[&str],
) -> Result<(), Error> {
    let request = v2::SyncLiteSubscriptionRequest {
        action: action.into(),
        topic: resource(topic),
        group: resource(group),
        lite_topic_set: names.iter().map(|name| (*name).to_owned()).collect(),
        ..v2::SyncLiteSubscriptionRequest::default()
    };
    ok(grpc.call::<v2::SyncLiteSubscriptionResponse>("SyncLiteSubscription", &request).await?.status)
}

/// Gives a message back at once, with `suspend`.
async fn suspend(grpc: &Grpc, (group, topic): (&str, &str), received: &Received) -> Result<(), Error> {
    let request = v2::ChangeInvisibleDurationRequest {
        group: resource(group),
        topic: resource(topic),
        receipt_handle: received.handle.clone(),
        invisible_duration: duration(Duration::ZERO),
        lite_topic: system(received).lite_topic.clone(),
        suspend: Some(true),
        ..v2::ChangeInvisibleDurationRequest::default()
    };
    ok(grpc.call::<v2::ChangeInvisibleDurationResponse>("ChangeInvisibleDuration", &request).await?.status)
}

/// Builds a request that waits for a message.
fn waiting(topic: &str, group: &str) -> v2::ReceiveMessageRequest {
    v2::ReceiveMessageRequest { long_polling_timeout: duration(LIMIT), ..receive_request(topic, group) }
}
