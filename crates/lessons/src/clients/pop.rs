//! Pop consumption: a consumer gets messages of any queue, and each is invisible to its group for a time.
//!
//! Each message comes with a receipt, which every later request about the message carries. Receipts are built
//! as `MQClientAPIImpl.processPopResponse` does, for one message.

use anyhow::Context as _;

use super::{Consumer, Fact, HOLD_MS, Message, TIMEOUT};
use rmq_lite_protocol::name::retry_topics;
use rmq_lite_protocol::wire::body::pop::{MessageRequestMode, SetMessageRequestModeRequestBody};
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::{Command, Request};
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::pop::{
    AckMessageRequestHeader, ChangeInvisibleTimeRequestHeader, PopMessageRequestHeader,
};
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};

/// Invisible time of a popped message, milliseconds.
const INVISIBLE_MS: i64 = 60_000;
/// Any queue.
const ANY: i32 = -1;

/// A popped message.
pub(crate) struct Popped {
    pub(crate) message: Message,
    /// Start offset, time of the pop, invisible time, revive queue, kind of topic, broker, queue, offset.
    receipt: String,
}

impl Consumer<'_> {
    /// Tells the server that the whole group pops, as `mqadmin setConsumeMode` does.
    pub(crate) async fn set_pop_mode(&self, topic: &str) -> anyhow::Result<()> {
        let body = SetMessageRequestModeRequestBody {
            consumer_group: self.group.clone(),
            topic: topic.to_owned(),
            mode: MessageRequestMode::Pop,
            pop_share_queue_num: 0,
        };
        let request =
            Request::new(request::SET_MESSAGE_REQUEST_MODE, &NoHeader).with_body(fastjson::to_string(&body));
        self.connection.ask(request).await.map(drop)
    }

    /// Returns a message of any queue of a topic, once there is one. Nobody else of the group gets it for a minute.
    pub(crate) async fn pop(&self, topic: &str) -> anyhow::Result<Popped> {
        let coming = async {
            loop {
                if let Some(popped) = self.pop_within(topic, HOLD_MS).await? {
                    return anyhow::Ok(popped);
                }
            }
        };
        let come = tokio::time::timeout(TIMEOUT, coming).await;
        come.with_context(|| format!("timed out waiting for a message of topic \"{topic}\""))?
    }

    /// Does the same as [`pop`](Self::pop) without waiting.
    pub(crate) async fn pop_now(&self, topic: &str) -> anyhow::Result<Option<Popped>> {
        self.pop_within(topic, 0).await
    }

    async fn pop_within(&self, topic: &str, hold_ms: i64) -> anyhow::Result<Option<Popped>> {
        let header = PopMessageRequestHeader {
            consumer_group: self.group.as_str().into(),
            topic: topic.into(),
            queue_id: ANY,
            max_msg_nums: 1,
            invisible_time: INVISIBLE_MS,
            poll_time: hold_ms,
            born_time: 0,
            init_mode: 0,
            exp_type: None,
            exp: None,
            order: false,
            attempt_id: None,
        };
        let response = self.connection.call(Request::new(request::POP_MESSAGE, &header)).await?;
        match response.code {
            response::SUCCESS => self.popped(topic, &response).map(Some),
            response::POLLING_TIMEOUT => Ok(None),
            code => {
                anyhow::bail!("a pop was rejected with code {code}: {}", response.remark.unwrap_or_default())
            }
        }
    }

    fn popped(&self, topic: &str, response: &Command) -> anyhow::Result<Popped> {
        let record =
            MessageRecord::decode_all(&response.body).next().context("the response has no message")??;
        let field =
            |name| response.fields.get(name).with_context(|| format!("the response has no field {name}"));
        let receipt = if let Some(receipt) = record.property(property_name::POP_CK) {
            receipt.to_owned()
        } else {
            // The list has one item: kind of topic, queue, start offset.
            let start = field("startOffsetInfo")?.rsplit(' ').next().unwrap_or_default();
            let (time, invisible, revive) = (field("popTime")?, field("invisibleTime")?, field("reviveQid")?);
            let (broker, queue_id, offset) =
                (&self.context.host.addresses().broker_name, record.queue_id, record.queue_offset);
            format!("{start} {time} {invisible} {revive} 0 {broker} {queue_id} {offset}")
        };
        // A message that comes again is in the group's retry topic for this one.
        let [retry, retry_v2] = retry_topics(topic, &self.group);
        let stored_topic: &str = match receipt.split(' ').nth(4) {
            Some("1") => &retry,
            Some("2") => &retry_v2,
            _ => topic,
        };
        let queue = self.context.queue(stored_topic, record.queue_id);
        Ok(Popped { message: self.delivered(queue, &record), receipt })
    }

    /// Acknowledges this one message.
    pub(crate) async fn acknowledge(&self, popped: &Popped) -> anyhow::Result<()> {
        let Popped { message: Message { queue, offset, .. }, receipt } = popped;
        let header = AckMessageRequestHeader {
            consumer_group: self.group.as_str().into(),
            topic: queue.topic.as_str().into(),
            queue_id: queue.queue_id,
            extra_info: receipt.as_str().into(),
            offset: *offset,
        };
        self.report(Fact::Acknowledged(popped.message.position()));
        self.connection.ask(Request::new(request::ACK_MESSAGE, &header)).await.map(drop)
    }

    /// Keeps a message invisible for this long from now on.
    pub(crate) async fn change_invisible_time(
        &self,
        popped: &mut Popped,
        invisible_ms: i64,
    ) -> anyhow::Result<()> {
        let Popped { message: Message { queue, offset, .. }, receipt } = popped;
        let header = ChangeInvisibleTimeRequestHeader {
            consumer_group: self.group.as_str().into(),
            topic: queue.topic.as_str().into(),
            queue_id: queue.queue_id,
            extra_info: receipt.as_str().into(),
            offset: *offset,
            invisible_time: invisible_ms,
        };
        let response =
            self.connection.ask(Request::new(request::CHANGE_MESSAGE_INVISIBLETIME, &header)).await?;
        let field =
            |name| response.fields.get(name).with_context(|| format!("the response has no field {name}"));
        let (time, invisible, revive) = (field("popTime")?, field("invisibleTime")?, field("reviveQid")?);
        let position = receipt.splitn(5, ' ').nth(4).unwrap_or_default();
        *receipt = format!("{offset} {time} {invisible} {revive} {position}");
        Ok(())
    }
}
