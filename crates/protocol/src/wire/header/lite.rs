//! Headers of the requests about lite topics, and the fields that RocketMQ 5.5 adds to older requests for them.
//!
//! Mirrors `PopLiteMessageRequestHeader` and similar classes.

use super::super::DecodeError;
use super::super::fields::{ByteString, FieldList, FieldValue as _, Fields, Header};
use crate::header;

/// The header of an older request, with the field `liteTopic`.
#[derive(Clone, Debug, PartialEq)]
pub struct WithLiteTopic<H> {
    /// The fields that the request had before 5.5.
    pub base: H,
    /// `None` if the field is absent or blank.
    pub lite_topic: Option<ByteString>,
    /// The field `suspend` of a request with a lite topic.
    pub suspend: bool,
}

impl<H: Header> Header for WithLiteTopic<H> {
    fn decode(fields: &Fields) -> Result<Self, DecodeError> {
        let lite_topic = fields.get("liteTopic").filter(|name| !name.trim().is_empty());
        let suspend = lite_topic.is_some() && is_true(fields, "suspend");
        Ok(Self { base: H::decode(fields)?, lite_topic: lite_topic.map(|name| fields.share(name)), suspend })
    }

    fn encode(&self, out: &mut FieldList) {
        self.base.encode(out);
        self.lite_topic.write("liteTopic", out);
    }
}

/// The header of NOTIFICATION (200054), with the fields `isLiteConsumer` and `clientId`.
#[derive(Clone, Debug, PartialEq)]
pub struct WithLiteClient<H> {
    /// The other fields.
    pub base: H,
    /// The ID of a lite consumer; `None` for any other consumer.
    pub client_id: Option<ByteString>,
}

impl<H: Header> Header for WithLiteClient<H> {
    fn decode(fields: &Fields) -> Result<Self, DecodeError> {
        let client_id = || fields.share(fields.get("clientId").unwrap_or_default());
        Ok(Self { base: H::decode(fields)?, client_id: is_true(fields, "isLiteConsumer").then(client_id) })
    }

    fn encode(&self, out: &mut FieldList) {
        self.base.encode(out);
        self.client_id.is_some().write("isLiteConsumer", out);
        self.client_id.write("clientId", out);
    }
}

fn is_true(fields: &Fields, name: &str) -> bool {
    fields.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

header! {
    /// POP_LITE_MESSAGE (200070).
    PopLiteMessageRequestHeader {
        "clientId" => client_id: ByteString,
        "consumerGroup" => consumer_group: ByteString,
        /// The parent topic.
        "topic" => topic: ByteString,
        "maxMsgNum" => max_msg_num: i32,
        "invisibleTime" => invisible_time: i64,
        "pollTime" => poll_time: i64,
        "bornTime" => born_time: i64 = 0,
        "attemptId" => attempt_id: Option<ByteString>,
    }
}

header! {
    /// NOTIFY_UNSUBSCRIBE_LITE (200073): another client of an exclusive group has taken a lite topic.
    NotifyUnsubscribeLiteRequestHeader {
        "liteTopic" => lite_topic: ByteString,
        "consumerGroup" => consumer_group: ByteString,
        "clientId" => client_id: ByteString,
    }
}

header! {
    /// GET_PARENT_TOPIC_INFO (200075).
    GetParentTopicInfoRequestHeader {
        "topic" => topic: ByteString,
    }
}

header! {
    /// GET_LITE_TOPIC_INFO (200076).
    GetLiteTopicInfoRequestHeader {
        "parentTopic" => parent_topic: ByteString,
        "liteTopic" => lite_topic: ByteString,
    }
}

header! {
    /// GET_LITE_CLIENT_INFO (200077).
    GetLiteClientInfoRequestHeader {
        "parentTopic" => parent_topic: ByteString,
        "group" => group: ByteString,
        "clientId" => client_id: ByteString,
        "maxCount" => max_count: i32 = 1_000,
    }
}

header! {
    /// GET_LITE_GROUP_INFO (200078).
    GetLiteGroupInfoRequestHeader {
        "group" => group: ByteString,
        "liteTopic" => lite_topic: Option<ByteString>,
        "topK" => top_k: i32 = 20,
    }
}

header! {
    /// TRIGGER_LITE_DISPATCH (200079).
    TriggerLiteDispatchRequestHeader {
        "group" => group: ByteString,
        "clientId" => client_id: Option<ByteString>,
    }
}
