//! What a request may contain: names, message types, limits. Mirrors `GrpcValidator` and the checks of
//! `SendMessageActivity`, in their order and words.

use super::schema::SEND_BYTES_MAX;
use super::status::Failure;
use super::time;
use super::v2::{self, Code, FilterType, MessageType};
use crate::broker::Broker;
use crate::broker::name::{self, GROUP_BYTES_MAX, SYSTEM_GROUP_PREFIX, TOPIC_BYTES_MAX};
use crate::broker::strict::Convenience;
use crate::config::endpoint_limits::{EndpointLimits, Limit};
use crate::wire::body::topic::TopicConfig;

/// Longest body that any configuration allows, in bytes: a request must have room for it and its properties.
const BODY_BYTES_MAX: usize = SEND_BYTES_MAX - (128 << 10);

/// Longest group name since RocketMQ 5.4 (`TopicValidator.GROUP_MAX_LENGTH`).
const APACHE_GROUP_BYTES_MAX: usize = 120;

/// Names of properties that are RocketMQ's own (`MessageConst.STRING_HASH_SET`).
const RESERVED: [&str; 54] = [
    "1ST_POP_TIME",
    "ARRIVE_TIME",
    "BORN_TIMESTAMP",
    "BUYER_ID",
    "CLUSTER",
    "CONSUME_START_TIME",
    "CORRECTION_FLAG",
    "CORRELATION_ID",
    "DELAY",
    "DLQ_ORIGIN_MESSAGE_ID",
    "DLQ_ORIGIN_TOPIC",
    "DUP_INFO",
    "EXTEND_UNIQ_INFO",
    "INNER_MULTI_QUEUE_OFFSET",
    "INSTANCE_ID",
    "KEYS",
    "MAX_OFFSET",
    "MAX_RECONSUME_TIMES",
    "MIN_OFFSET",
    "MQ2_FLAG",
    "MSG_REGION",
    "MSG_TYPE",
    "ORIGIN_GROUP",
    "ORIGIN_MESSAGE_ID",
    "PGROUP",
    "POP_CK",
    "POP_CK_OFFSET",
    "PUSH_REPLY_TIME",
    "REAL_QID",
    "REAL_TOPIC",
    "RECONSUME_TIME",
    "REPLY_TO_CLIENT",
    "RETRY_TOPIC",
    "TAGS",
    "TIMER_DELAY_LEVEL",
    "TIMER_DELAY_MS",
    "TIMER_DELAY_SEC",
    "TIMER_DELIVER_MS",
    "TIMER_DEL_UNIQKEY",
    "TIMER_DEQUEUE_MS",
    "TIMER_ENQUEUE_MS",
    "TIMER_OUT_MS",
    "TIMER_ROLL_TIMES",
    "TRACE_ON",
    "TRANSFER_FLAG",
    "TRAN_MSG",
    "TRAN_PREPARED_QUEUE_OFFSET",
    "TTL",
    "UNIQ_KEY",
    "WAIT",
    "_SYS_MSG_PRIORITY_",
    "__BORNHOST",
    "__CRC32#",
    "__LITE_TOPIC",
];

/// Says whether a property is shown to users, `__transactionId__` among them.
pub(super) fn is_users(property: &str) -> bool {
    RESERVED.binary_search(&property).is_err()
}

/// Returns the topic that is named; refuses an illegal one, and one of the system.
pub(super) fn topic<'a>(broker: &Broker, topic: Option<&'a v2::Resource>) -> Result<&'a str, Failure> {
    let topic = topic.map_or_default(|topic| &*topic.name);
    let illegal = |message: String| Err(Failure::new(Code::IllegalTopic, message));
    if topic.trim().is_empty() {
        return illegal("The specified topic is blank".to_owned());
    }
    if name::validate_topic(topic).is_err() {
        return illegal(if topic.len() > TOPIC_BYTES_MAX {
            format!("The specified topic is longer than topic max length {TOPIC_BYTES_MAX}.")
        } else {
            format!(
                "The specified topic[{topic}] contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$"
            )
        });
    }
    if broker.is_system_topic(topic) {
        return illegal("cannot access system topic".to_owned());
    }
    Ok(topic)
}

/// Returns the consumer group that is named; refuses an illegal one, and one of the system.
pub(super) fn group<'a>(broker: &Broker, group: Option<&'a v2::Resource>) -> Result<&'a str, Failure> {
    let group = group.map_or_default(|group| &*group.name);
    let illegal = |message: String| Err(Failure::new(Code::IllegalConsumerGroup, message));
    if group.trim().is_empty() {
        return illegal("the specified group is blank".to_owned());
    }
    if name::validate_group(group).is_err() {
        return illegal(if group.len() > GROUP_BYTES_MAX {
            format!("the specified group is longer than group max length {GROUP_BYTES_MAX}.")
        } else {
            format!(
                "the specified group[{group}] contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$"
            )
        });
    }
    if group.len() > APACHE_GROUP_BYTES_MAX && !broker.allows(Convenience::LongGroupName, group, "") {
        return illegal(format!(
            "The specified group: {group}, is longer than group max length: {APACHE_GROUP_BYTES_MAX}"
        ));
    }
    if group.starts_with(SYSTEM_GROUP_PREFIX) {
        return illegal("cannot use system consumer group".to_owned());
    }
    Ok(group)
}

/// Returns a filter's kind and text as remoting clients name them.
pub(super) fn expression(expression: Option<&v2::FilterExpression>) -> (&'static str, &str) {
    match expression {
        Some(sql) if sql.r#type == i32::from(FilterType::Sql) => ("SQL92", &sql.expression),
        Some(tags) if !tags.expression.trim().is_empty() => ("TAG", &tags.expression),
        _ => ("TAG", "*"),
    }
}

/// Returns the types of messages that a topic's route lists: those of its attribute `message.type`. A topic without it takes
/// normal messages only, as on Apache, if topics are strict; otherwise every type, because nobody has chosen one.
pub(super) fn accepted_types(broker: &Broker, config: &TopicConfig) -> &'static [MessageType] {
    use MessageType::{Delay, Fifo, Lite, Normal, Priority, Transaction};
    const EVERY: &[MessageType] = &[Normal, Fifo, Delay, Transaction, Lite, Priority];
    match declared_type(config) {
        Some("FIFO") => &[Fifo],
        Some("DELAY") => &[Delay],
        Some("TRANSACTION") => &[Transaction],
        Some("LITE") => &[Lite],
        Some("PRIORITY") => &[Priority],
        // Apache takes the other two there as well, but does not list them, so its clients refuse to send them.
        Some("MIXED") if broker.strict().is_some() => &[Normal, Fifo, Delay, Transaction],
        Some("MIXED") => EVERY,
        None if broker.offers(Convenience::AnyMessageType) => EVERY,
        _ => &[Normal],
    }
}

fn declared_type(config: &TopicConfig) -> Option<&str> {
    config.attributes.get("message.type").map(String::as_str)
}

/// Returns the type of a message by what it has, whatever it says (`TopicMessageType.parseFromMessageProperty`).
pub(super) fn message_type(properties: &v2::SystemProperties) -> MessageType {
    if properties.message_type() == MessageType::Transaction {
        MessageType::Transaction
    } else if properties.delivery_timestamp.is_some() {
        MessageType::Delay
    } else if properties.message_group.is_some() {
        MessageType::Fifo
    } else if properties.priority.is_some() {
        MessageType::Priority
    } else if properties.lite_topic.is_some() {
        MessageType::Lite
    } else {
        MessageType::Normal
    }
}

/// Refuses a message of a type that its topic does not take.
pub(super) fn type_matches(
    broker: &Broker,
    config: &TopicConfig,
    actual: MessageType,
) -> Result<(), Failure> {
    let accepted = accepted_types(broker, config);
    let (topic, declared) = (&config.topic_name, declared_type(config));
    if topic.starts_with('%') {
        return Ok(());
    }
    if accepted.contains(&actual) || declared == Some("MIXED") {
        let is_declared = match declared {
            // A normal message is recorded too, because a topic with several types needs the type MIXED.
            None => false,
            Some("MIXED") => !matches!(actual, MessageType::Lite | MessageType::Priority),
            Some(_) => true,
        };
        if !is_declared {
            broker.allows(Convenience::AnyMessageType, topic, actual.as_str_name());
        }
        return Ok(());
    }
    let expected = accepted.first().map_or("UNSPECIFIED", MessageType::as_str_name);
    let message = format!(
        "TopicMessageType validate failed, the expected type is {expected}, but actual type is {}; check \
         the message.type attribute of topic \"{}\"",
        actual.as_str_name(),
        config.topic_name
    );
    Err(Failure::new(Code::MessagePropertyConflictWithType, message))
}

/// Returns the longest body in bytes, by the limits of the endpoint and of the broker.
pub(super) fn body_bytes_max(broker: &Broker, limits: &EndpointLimits) -> usize {
    let max = limits.or_unlimited(Limit::BodyBytes).min(broker.keys().max_message_size.into());
    (max.max(0) as usize).min(BODY_BYTES_MAX)
}

/// Refuses an illegal name of a lite topic.
pub(super) fn lite_topic(limits: &EndpointLimits, name: &str) -> Result<(), Failure> {
    let illegal = |message: &str| Err(Failure::new(Code::IllegalLiteTopic, message));
    if name.trim().is_empty() {
        return illegal("lite topic cannot be the char sequence of whitespace");
    }
    let max = limits.get(Limit::LiteTopicBytes);
    if name.len() as i64 > max {
        return illegal(&format!("lite topic exceed the max size {max}"));
    }
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_') {
        return illegal(
            "lite topic can only contain alphanumeric characters, hyphens(-), and underscores(_)",
        );
    }
    Ok(())
}

/// Refuses a message that breaks a limit.
pub(super) fn message(
    broker: &Broker,
    limits: &EndpointLimits,
    message: &v2::Message,
    properties: &v2::SystemProperties,
) -> Result<(), Failure> {
    let refuse = |code, message: &str| Err(Failure::new(code, message));
    if message.body.is_empty() {
        return refuse(Code::MessageBodyEmpty, "message body cannot be empty");
    }
    let body_max = body_bytes_max(broker, limits);
    if message.body.len() > body_max {
        return refuse(Code::MessageBodyTooLarge, &format!("message body cannot exceed the max {body_max}"));
    }
    let properties_max = limits.get(Limit::UserProperties);
    if message.user_properties.len() as i64 > properties_max {
        let text = format!("too many user properties, max is {properties_max}");
        return refuse(Code::MessagePropertiesTooLarge, &text);
    }
    let mut bytes = 0;
    for (key, value) in &message.user_properties {
        if RESERVED.binary_search(&&**key).is_ok() {
            let text = format!("property is used by system: {key}");
            return refuse(Code::IllegalMessagePropertyKey, &text);
        }
        if has_control(key) {
            let text = "the key of property cannot contain control character";
            return refuse(Code::IllegalMessagePropertyKey, text);
        }
        if has_control(value) {
            let text = "the value of property cannot contain control character";
            return refuse(Code::IllegalMessagePropertyKey, text);
        }
        bytes += key.len() + value.len();
    }
    if let Some(tag) = &properties.tag {
        let problem = match tag {
            tag if tag.trim().is_empty() => Some("be the char sequence of whitespace"),
            tag if tag.contains('|') => Some("contain '|'"),
            tag if has_control(tag) => Some("contain control character"),
            _ => None,
        };
        if let Some(problem) = problem {
            return refuse(Code::IllegalMessageTag, &format!("tag cannot {problem}"));
        }
        bytes += tag.len();
    }
    for key in &properties.keys {
        if key.trim().is_empty() {
            return refuse(Code::IllegalMessageKey, "key cannot be the char sequence of whitespace");
        }
        if has_control(key) {
            return refuse(Code::IllegalMessageKey, "key cannot contain control character");
        }
        bytes += key.len();
    }
    let bytes_max = limits.get(Limit::UserPropertyBytes);
    if bytes as i64 > bytes_max {
        let text = format!("the total size of user property is too large, max is {bytes_max}");
        return refuse(Code::MessagePropertiesTooLarge, &text);
    }
    if properties.message_id.trim().is_empty() {
        return refuse(Code::IllegalMessageId, "message id cannot be empty");
    }
    if has_control(&properties.message_id) || properties.trace_context.as_deref().is_some_and(has_control) {
        return refuse(
            Code::IllegalMessageId,
            "message id and trace context cannot contain control character",
        );
    }
    type_properties(broker, limits, message.topic.as_ref().map_or("", |topic| &topic.name), properties)
}

/// Checks the properties that give a message its type.
fn type_properties(
    broker: &Broker,
    limits: &EndpointLimits,
    topic: &str,
    properties: &v2::SystemProperties,
) -> Result<(), Failure> {
    let refuse = |code, message: &str| Err(Failure::new(code, message));
    let seconds_max = limits.or_unlimited(Limit::TransactionRecoverySeconds);
    if properties.orphaned_transaction_recovery_duration.is_some_and(|time| time.seconds > seconds_max) {
        let text = format!("the max transaction recovery time of message is too large, max is {seconds_max}");
        return refuse(Code::BadRequest, &text);
    }
    if let Some(at) = &properties.delivery_timestamp {
        let delay_ms = time::millis(at).saturating_sub(broker.clock().now_ms());
        let broker_max_ms = broker.timer_delay_ms_max();
        let is_lifted = !limits.is_set(Limit::DelayMs) && broker.offers(Convenience::LongDelay);
        let proxy_max_ms = limits.or_unlimited(Limit::DelayMs);
        let max_ms = if is_lifted { broker_max_ms } else { broker_max_ms.min(proxy_max_ms) };
        if delay_ms > max_ms || delay_ms > proxy_max_ms && !broker.allows(Convenience::LongDelay, topic, "") {
            let text = format!("the max delay time of message is too large, max is {max_ms}");
            return refuse(Code::IllegalDeliveryTime, &text);
        }
    }
    if properties.priority.is_some_and(|priority| priority < 0) {
        return refuse(Code::InternalServerError, "The priority must be greater than or equal to 0");
    }
    if let Some(group) = &properties.message_group {
        if group.trim().is_empty() {
            let text = "message group cannot be the char sequence of whitespace";
            return refuse(Code::IllegalMessageGroup, text);
        }
        let max = limits.or_unlimited(Limit::MessageGroupBytes);
        if group.len() as i64 >= max {
            return refuse(Code::IllegalMessageGroup, &format!("message group exceed the max size {max}"));
        }
        if has_control(group) {
            return refuse(Code::IllegalMessageGroup, "message group cannot contain control character");
        }
    }
    properties.lite_topic.as_ref().map_or(Ok(()), |name| lite_topic(limits, name))
}

fn has_control(text: &str) -> bool {
    text.chars().any(char::is_control)
}

#[cfg(test)]
mod tests {
    #[test]
    fn reserved_names_are_sorted() {
        assert!(super::RESERVED.is_sorted());
    }
}
