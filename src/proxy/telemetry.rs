//! Telemetry: the stream on which a client says what it is and gets its settings, and commands of the broker. Mirrors
//! `ClientActivity` and `GrpcClientSettingsManager`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use prost::Message as _;
use prost_types::Duration as Span;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::access::Admitted;
use super::caller::Caller;
use super::clients::{self, COMMANDS_MAX, Client};
use super::status::{Failure, status};
use super::v2::{
    self, ClientType, Code, retry_policy::Strategy, settings::PubSub, telemetry_command::Command,
};
use super::{Proxy, Responses, checks, lite};
use crate::broker::Broker;
use crate::broker::group::attributes::lite_client_quota;
use crate::broker::strict::Convenience;
use crate::config::endpoint_limits::{EndpointLimits, Limit};
use crate::config::keys::Timings;
use crate::wire::body::group::{GroupRetryPolicyType, SubscriptionGroupConfig};

/// How often a producer sends a message that failed.
const SEND_ATTEMPTS: i32 = 3;
/// Its first pause, its longest one, and by what the pause grows.
const SEND_BACKOFF: (Duration, Duration, f32) = (Duration::from_millis(10), Duration::from_secs(1), 2.0);
/// Most messages that a push consumer asks for at once.
const RECEIVE_BATCH: i32 = 32;
/// How long a push consumer waits for a message at a time, as on Apache and without long waits: a client that closes lets the
/// last receive end first.
const LONG_POLLING: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(2));
/// Pauses between the attempts to consume a message, seconds (`CustomizedRetryPolicy`).
const RETRY_SECONDS: [u64; 18] =
    [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1_200, 1_800, 3_600, 7_200];

/// Largest settings of a client, which are kept for as long as it is there.
const SETTINGS_BYTES_MAX: usize = 256 << 10;
/// The same for a producer, whose most topics fit even with the longest names.
const PUBLISHING_BYTES_MAX: usize = 2 << 20;

/// Telemetry: answers settings with settings, for as long as the client keeps the stream open.
pub(super) fn telemetry(
    proxy: &Arc<Proxy>,
    caller: Result<Caller, Failure>,
    admitted: Option<Admitted>,
    requests: Streaming<v2::TelemetryCommand>,
) -> Responses<v2::TelemetryCommand> {
    let (commands, written) = mpsc::channel(COMMANDS_MAX);
    let client = caller.map(|caller| proxy.broker().and_then(|_| proxy.client(&caller)));
    let reader = client.clone().ok().and_then(Result::ok);
    proxy.life.spawn_until_cancelled("telemetry", read(proxy.clone(), client, admitted, requests, commands));
    let commands = stream::unfold((written, reader), async |(mut written, reader)| {
        let command = *written.recv().await?;
        if let Some(reader) = &reader {
            reader.command_taken.notify_waiters();
        }
        Some((command, (written, reader)))
    });
    // Ends in order when the server stops, so that the client connects again.
    commands.take_until(proxy.life.token().cancelled_owned()).boxed()
}

/// Reads a client's commands. The outer error of `client` is in the call's metadata, the inner one is the server's.
async fn read(
    proxy: Arc<Proxy>,
    client: Result<Result<Arc<Client>, Failure>, Failure>,
    admitted: Option<Admitted>,
    mut requests: Streaming<v2::TelemetryCommand>,
    commands: clients::Commands,
) {
    let client = match client {
        Ok(client) => client,
        Err(failure) => {
            // As on Apache the stream stays open, and the client tries again by itself.
            let refusal = v2::TelemetryCommand { status: status(failure), command: None };
            let _ = commands.send(Box::new(Ok(refusal))).await;
            while let Ok(Some(_)) = requests.message().await {}
            return;
        }
    };
    let client = match client {
        Ok(client) => client,
        Err(failure) => {
            let _ = commands.send(Box::new(Err(Status::unavailable(failure.message)))).await;
            return;
        }
    };
    let number = proxy.stream_opened(&client, commands.clone());
    let failed = loop {
        let request = tokio::select! {
            request = requests.message() => request,
            // The client no longer reads it.
            () = commands.closed() => break None,
        };
        let Ok(Some(v2::TelemetryCommand { status, command: Some(command) })) = request else { break None };
        match command {
            Command::Settings(settings) => {
                let checked = match &admitted {
                    Some(admitted) => admitted.check_settings(&settings),
                    // The stream is older than the first user.
                    None if proxy.broker().is_ok_and(|broker| broker.acl().is_enforcing()) => {
                        Err(Failure::new(Code::Unauthorized, "access control was turned on; connect again"))
                    }
                    None => Ok(()),
                };
                if let Err(failure) = checked.and_then(|()| take_settings(&proxy, &client, settings)) {
                    break Some(failure);
                }
                // The response repeats the settings, so a client that does not read gets no further ones.
                tokio::select! {
                    () = client.until_commands_taken(0) => {}
                    () = commands.closed() => break None,
                }
            }
            Command::ThreadStackTrace(trace) => clients::stack_trace(&client, trace),
            Command::VerifyMessageResult(result) => {
                clients::verified(&client, status.map_or(0, |status| status.code), &result);
            }
            _ => {}
        }
    };
    proxy.stream_ended(&client, number);
    if let Some(failure) = failed {
        let text = format!("process client telemetryCommand failed. {}", failure.message);
        let status = match i32::from(failure.code) {
            _ if failure.code == Code::Unauthorized => rejection(failure),
            40_000..50_000 => Status::invalid_argument(text),
            _ => Status::internal(text),
        };
        let _ = commands.send(Box::new(Err(status))).await;
    }
}

/// Returns the error that ends a stream that is denied, or that no broker can serve.
pub(super) fn rejection(failure: Failure) -> Status {
    if failure.code == Code::Unauthorized {
        Status::permission_denied(failure.message)
    } else {
        Status::unavailable(failure.message)
    }
}

/// Makes the client a member of its groups and answers with the settings that count. A refusal also goes to the log and the
/// doctor, because the Java client does not show it.
pub(super) fn take_settings(
    proxy: &Arc<Proxy>,
    client: &Arc<Client>,
    settings: v2::Settings,
) -> Result<(), Failure> {
    let (broker, settings) = (proxy.broker()?, Arc::new(settings));
    let joined = check_settings(&broker, &settings)
        .and_then(|()| client.charge_settings(proxy, &settings))
        .and_then(|()| clients::join(&broker, client, settings.clone()));
    match &joined {
        Ok(()) => {
            client.send_settings(answered(&broker, &client.limits, v2::Settings::clone(&settings)));
            broker.producer_reconnected(&client.peer);
        }
        Err(_) if client.gone.is_cancelled() => {}
        Err(failure) => broker.settings_rejected(clients::group_of(&settings), &client.id, &failure.message),
    }
    joined
}

fn check_settings(broker: &Broker, settings: &v2::Settings) -> Result<(), Failure> {
    let bytes = settings.encoded_len();
    let is_producer = matches!(settings.pub_sub, Some(PubSub::Publishing(_)));
    let max = if is_producer { PUBLISHING_BYTES_MAX } else { SETTINGS_BYTES_MAX };
    if bytes > max {
        let text = format!("the settings have {bytes} bytes; at most {max} are allowed");
        return Err(Failure::new(Code::BadRequest, text));
    }
    match &settings.pub_sub {
        Some(PubSub::Publishing(publishing)) => {
            publishing.topics.iter().try_for_each(|topic| checks::topic(broker, Some(topic)).map(drop))?;
        }
        Some(PubSub::Subscription(subscription)) => {
            let group = checks::group(broker, subscription.group.as_ref())?;
            let is_lite = clients::is_lite_type(settings) && broker.offers(Convenience::LiteTopics);
            if !is_lite
                && !matches!(settings.client_type(), ClientType::PushConsumer | ClientType::SimpleConsumer)
            {
                let kind = settings.client_type().as_str_name();
                let text = format!("Client type is not consumer, type: {kind}");
                return Err(Failure::new(Code::InternalServerError, text));
            }
            lite::check_pairing(broker, group, &subscription.subscriptions, is_lite)?;
        }
        None => {
            let text = "there is no publishing or subscription data in settings";
            return Err(Failure::new(Code::BadRequest, text));
        }
    }
    Ok(())
}

/// Returns a client's settings with those of the server written over them.
fn answered(broker: &Broker, limits: &EndpointLimits, mut settings: v2::Settings) -> v2::Settings {
    settings.metric = Some(v2::Metric { on: false, endpoints: None });
    let is_lite = clients::is_lite_type(&settings);
    match &mut settings.pub_sub {
        Some(PubSub::Publishing(publishing)) => {
            publishing.max_body_size = checks::body_bytes_max(broker, limits) as i32;
            publishing.validate_message_type = limits.checks_types();
            let (initial, max, multiplier) = SEND_BACKOFF;
            settings.backoff_policy = Some(v2::RetryPolicy {
                max_attempts: SEND_ATTEMPTS,
                strategy: Some(Strategy::ExponentialBackoff(v2::ExponentialBackoff {
                    initial: Some(span(initial)),
                    max: Some(span(max)),
                    multiplier,
                })),
            });
        }
        Some(PubSub::Subscription(subscription)) => {
            let name = subscription.group.as_ref().map_or_default(|group| group.name.clone());
            let topics =
                subscription.subscriptions.iter().filter_map(|entry| Some(&*entry.topic.as_ref()?.name));
            subscription.fifo = Some(if is_lite {
                broker.is_orderly_group(&name)
            } else {
                broker.consumes_in_order(&name, topics)
            });
            subscription.receive_batch_size = Some(RECEIVE_BATCH);
            let long_polling =
                if broker.keys().timings() == Timings::Fast { LONG_POLLING.1 } else { LONG_POLLING.0 };
            subscription.long_polling_timeout = Some(span(long_polling));
            let group = broker.group_config_or_default(&name);
            if broker.offers(Convenience::LiteTopics) {
                subscription.lite_subscription_quota = Some(lite_client_quota(&group));
                subscription.max_lite_topic_size =
                    Some(limits.get(Limit::LiteTopicBytes).try_into().unwrap_or(i32::MAX));
            }
            settings.backoff_policy = Some(v2::RetryPolicy {
                max_attempts: group.retry_max_times.saturating_add(1),
                strategy: Some(strategy(&group)),
            });
        }
        None => {}
    }
    settings
}

/// Returns the pauses between the attempts of a group.
fn strategy(group: &SubscriptionGroupConfig) -> Strategy {
    let policy = &group.group_retry_policy;
    let ms = |ms: i64| span(Duration::from_millis(ms.max(0) as u64));
    if policy.r#type == GroupRetryPolicyType::Exponential {
        let own = policy.exponential_retry_policy.clone().unwrap_or_default();
        return Strategy::ExponentialBackoff(v2::ExponentialBackoff {
            initial: Some(ms(own.initial)),
            max: Some(ms(own.max)),
            multiplier: own.multiplier as f32,
        });
    }
    let next = match &policy.customized_retry_policy {
        Some(own) if !own.next.is_empty() => own.next.iter().copied().map(ms).collect(),
        _ => RETRY_SECONDS.map(|seconds| span(Duration::from_secs(seconds))).to_vec(),
    };
    Strategy::CustomizedBackoff(v2::CustomizedBackoff { next })
}

fn span(time: Duration) -> Span {
    Span { seconds: time.as_secs() as i64, nanos: time.subsec_nanos() as i32 }
}

/// Reports a message with a message group. If it is the topic's first, waiting receives restart as ordered ones, and the
/// topic's consumers get new settings.
pub(super) fn announce_order(proxy: &Proxy, broker: &Broker, topic: &str) {
    if !broker.mark_topic_ordered(topic) {
        return;
    }
    proxy.order_began.notify_waiters();
    for client in proxy.clients.all() {
        let Some(settings) = client.settings() else { continue };
        if let Some(PubSub::Subscription(subscription)) = &settings.pub_sub
            && subscription
                .subscriptions
                .iter()
                .any(|entry| entry.topic.as_ref().is_some_and(|it| it.name == topic))
        {
            client.send_settings(answered(broker, &client.limits, v2::Settings::clone(&settings)));
        }
    }
}
