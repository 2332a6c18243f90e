//! Response codes and remarks for errors of the store, and for refusals that several handlers share.
//!
//! Clients and tools match on Apache's wording, so it stays; where it does not help a person, advice of ours follows.

use serde::de::DeserializeOwned;

use super::filter::FilterError;
use super::name::{self, CLIENT_NAME_BYTES_MAX};
use crate::remoting::{CodedRefusal, Refusal};
use crate::store;
use crate::wire::code::response;
use crate::wire::fields::{shorten, shown};
use crate::wire::{DecodeError, body};
use rmq_lite_text::{CodedText, coded};

/// Longest JSON body accepted from a client, enough for a heartbeat with thousands of subscriptions. Decoded, it can
/// take many times its length in memory.
const CLIENT_BODY_BYTES_MAX: usize = 4 << 20;

const FAQ_URL: &str = "https://rocketmq.apache.org/docs/bestPractice/06FAQ";
/// The tail of several of Apache's remarks (`FAQUrl`).
const FAQ_TAIL: &str = "\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details.";

impl From<store::Error> for CodedRefusal {
    fn from(cause: store::Error) -> Self {
        match cause {
            store::Error::Poisoned { .. } => Self::new(response::SERVICE_NOT_AVAILABLE, cause.into()),
            _ => Self::new(response::SYSTEM_ERROR, cause.into()),
        }
    }
}

impl From<store::Error> for Refusal {
    fn from(cause: store::Error) -> Self {
        CodedRefusal::from(cause).into()
    }
}

/// Refuses a request that lacks a field which it needs, in its header or in its body.
pub(crate) fn needed(field: &'static str, is_there: bool) -> Result<(), Refusal> {
    if is_there { Ok(()) } else { Err(DecodeError::Field { field, problem: "is missing".to_owned() }.into()) }
}

/// Refuses a name that is missing, and one that is too long to be kept.
pub(crate) fn needed_name(field: &'static str, name: &str) -> Result<(), Refusal> {
    needed(field, !name.is_empty())?;
    not_endless(field, name)
}

/// Refuses a name that is too long to be kept.
pub(crate) fn not_endless(field: &'static str, name: &str) -> Result<(), Refusal> {
    if name.len() > CLIENT_NAME_BYTES_MAX {
        let problem = format!("has {} bytes; the limit is {CLIENT_NAME_BYTES_MAX}", name.len());
        return Err(DecodeError::Field { field, problem }.into());
    }
    Ok(())
}

/// Decodes the JSON body of a client's request, such as a heartbeat.
pub(crate) fn client_body<T: DeserializeOwned>(expected: &'static str, bytes: &[u8]) -> Result<T, Refusal> {
    if bytes.len() > CLIENT_BODY_BYTES_MAX {
        let problem = format!("it has {} bytes; the limit is {CLIENT_BODY_BYTES_MAX}", bytes.len());
        return Err(DecodeError::Body { expected, problem }.into());
    }
    Ok(body::decode_from_client(expected, bytes)?)
}

/// Maps a refused put; `max_message_bytes` is named in the texts about sizes.
pub(crate) fn put_refused(
    store: &store::MessageStore,
    cause: &store::PutError,
    max_message_bytes: usize,
) -> CodedRefusal {
    use store::PutError::{Busy, CreateMappedFile, Illegal, NotWriteable, TooLong};
    match cause {
        Busy { .. } => rejected(&cause.text()),
        NotWriteable { reason } => CodedRefusal::new(
            response::SERVICE_NOT_AVAILABLE,
            coded!(
                "service-not-available",
                "service not available now. It may be caused by one of the following reasons: the \
                 broker's disk is full, the broker is slave, or it is shutting down. Cause: {reason}",
                reason = store
                    .refusal()
                    .filter(|now| now.as_str() == reason)
                    .unwrap_or_else(|| store::reason::with_code(reason))
            ),
        ),
        Illegal { what } if *what == store::reason::LMQ_QUOTA.as_str() => {
            CodedRefusal::new(response::LMQ_QUOTA_EXCEEDED, store::reason::LMQ_QUOTA.clone())
        }
        TooLong { .. } | Illegal { .. } => CodedRefusal::new(
            response::MESSAGE_ILLEGAL,
            coded!(
                "message-exceeds-limits",
                "the message is illegal, maybe msg body or properties length not matched. msg body length \
                 limit {max_message_bytes}B, msg properties length limit 32KB. Cause: {cause}",
                max_message_bytes,
                cause = cause.text()
            ),
        ),
        CreateMappedFile(_) => CodedRefusal::new(response::SYSTEM_ERROR, cause.text()),
    }
}

/// Refuses a request that this broker does not serve in its present role (`NettyRequestProcessor.rejectRequest`).
pub(crate) fn rejected(why: &CodedText) -> CodedRefusal {
    CodedRefusal::new(
        response::SYSTEM_BUSY,
        coded!(
            "request-rejected",
            "[REJECTREQUEST]system busy, start flow control for a while: {cause}",
            cause = why
        ),
    )
}

/// Answers what a Raft group has not confirmed. Not FLUSH_SLAVE_TIMEOUT, which clients count as sent.
pub(crate) fn no_majority() -> CodedRefusal {
    let remark = coded!(
        "no-majority",
        "in-sync replicas not enough: a majority of the Raft group did not confirm the write, so it may \
         or may not be stored"
    );
    CodedRefusal::new(response::SYSTEM_ERROR, remark)
}

/// Refuses a message because of its content.
pub(crate) fn illegal(problem: &CodedText) -> CodedRefusal {
    CodedRefusal::new(
        response::MESSAGE_ILLEGAL,
        coded!("message-illegal", "the message is illegal, {problem}", problem),
    )
}

/// Refuses a change that could not be written to its file.
pub(crate) fn not_saved(why: CodedText) -> CodedRefusal {
    let remark = coded!(
        "change-not-saved",
        "the change was applied but not saved, and may be lost if the broker stops before it can be \
         saved: {cause}",
        cause = why
    );
    CodedRefusal::new(response::SYSTEM_ERROR, remark)
}

/// Refuses a topic that does not exist and may not be created now.
pub(crate) fn topic_not_exist(topic: &str) -> CodedRefusal {
    CodedRefusal::new(
        response::TOPIC_NOT_EXIST,
        coded!(
            "topic-not-created",
            "topic[{topic}] not exist, apply first please!\nSee {url} for further details.",
            topic = shown(topic),
            url = FAQ_URL
        ),
    )
}

/// Refuses a pull for a group that may not be created.
pub(crate) fn group_not_exist(group: &str) -> Refusal {
    let illegal = name::validate_group(group).err().unwrap_or_default();
    Refusal::new(
        response::SUBSCRIPTION_GROUP_NOT_EXIST,
        format!("subscription group [{}] does not exist, {illegal}{FAQ_TAIL}", shown(group)),
    )
}

/// Refuses a pull of a group whose members the broker has not heard of.
pub(crate) fn group_without_members() -> Refusal {
    Refusal::new(response::SUBSCRIPTION_NOT_EXIST, format!("the consumer's group info not exist{FAQ_TAIL}"))
}

/// Refuses a pull by a connection that is no member of the group, where `rejectPullConsumerEnable` asks for one.
pub(crate) fn pull_consumer_rejected() -> Refusal {
    let remark = "the consumer's group info not exist, or the pull consumer is rejected by server.";
    Refusal::new(response::SUBSCRIPTION_NOT_EXIST, format!("{remark}{FAQ_TAIL}"))
}

/// Refuses a kind of expression that is switched off or unknown.
pub(crate) fn filter_not_supported(kind: &str) -> Refusal {
    let remark = format!("The broker does not support consumer to filter message by {}", shorten(kind));
    Refusal::new(response::SYSTEM_ERROR, remark)
}

/// Refuses an expression that cannot be compiled; the text says where it is wrong.
pub(crate) fn subscription_parse_failed(cause: FilterError) -> Refusal {
    Refusal::new(response::SUBSCRIPTION_PARSE_FAILED, cause)
}

/// Refuses a pull of a topic that the group's members do not subscribe to.
pub(crate) fn subscription_not_exist() -> Refusal {
    Refusal::new(response::SUBSCRIPTION_NOT_EXIST, format!("the consumer's subscription not exist{FAQ_TAIL}"))
}

#[cfg(test)]
mod tests {
    use crate::broker::tests::kit::{Kit, refusal};
    use crate::wire::code::{request, response};

    /// An endless name, of characters that JSON escapes sixfold, is refused with a short remark.
    #[tokio::test]
    async fn names_beyond_measure() {
        let kit =
            Kit::start(&[("autoCreateTopicEnable", "false"), ("autoCreateSubscriptionGroup", "false")]).await;
        let mut client = kit.client().await;
        let long = "\u{1}".repeat(1 << 17);
        let pull = [
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "1"),
            ("sysFlag", "0"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subVersion", "0"),
        ];
        let commit = [("queueId", "0"), ("commitOffset", "0")];
        for (code, group, fields, refused) in [
            (request::PULL_MESSAGE, &*long, &pull[..], response::SUBSCRIPTION_GROUP_NOT_EXIST),
            (request::PULL_MESSAGE, "TOOLS_CONSUMER", &pull, response::TOPIC_NOT_EXIST),
            (request::UPDATE_CONSUMER_OFFSET, &long, &commit, response::SUBSCRIPTION_GROUP_NOT_EXIST),
            (request::UPDATE_CONSUMER_OFFSET, "TOOLS_CONSUMER", &commit, response::TOPIC_NOT_EXIST),
            (request::GET_CONSUMER_LIST_BY_GROUP, &long, &[], response::SYSTEM_ERROR),
        ] {
            let fields = [fields, &[("consumerGroup", group), ("topic", &long)]].concat();
            let answer = client.call(code, &fields, "").await;
            let (code, remark) = refusal(&answer);
            assert_eq!(code, refused, "{remark}");
            assert!((16..400).contains(&remark.len()), "{} bytes", remark.len());
        }
    }
}
