//! Lite consumers. They send the requests with which Apache's proxy serves a 5.x client's subscriptions, receives and
//! acknowledgements.

use anyhow::Context as _;
use rmq_lite_admin::model::LiteTopics;
use rmq_lite_protocol::message_type::lmq_positions_of;
use rmq_lite_protocol::wire::body::lite::{LiteAction, LiteSubscriptionCtlRequestBody, LiteSubscriptionDto};
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_protocol::wire::header::lite::{PopLiteMessageRequestHeader, WithLiteTopic};
use rmq_lite_protocol::wire::header::pop::AckMessageRequestHeader;
use rmq_lite_protocol::wire::message::{MessageRecord, property_name};

use super::{Consumer, Context, Fact, Message, consumer_data};

/// Invisible time of a received message, milliseconds.
const INVISIBLE_MS: i64 = 60_000;

/// A message that a lite consumer has received.
pub(crate) struct LiteDelivery {
    pub(crate) message: Message,
    /// Its offset in its lite topic.
    offset: i64,
    receipt: String,
}

/// A consumer of a lite group.
pub(crate) struct LiteConsumer<'a> {
    consumer: Consumer<'a>,
    parent: &'a str,
}

impl Context {
    /// Returns the lite topics of a parent topic.
    pub(crate) async fn lite_topics(&self, parent: &str) -> anyhow::Result<LiteTopics> {
        self.get(&format!("/api/v1/topics/{parent}/lite-topics")).await
    }
}

impl<'a> LiteConsumer<'a> {
    pub(crate) async fn join(
        context: &'a Context,
        client_id: &str,
        group: &str,
        parent: &'a str,
    ) -> anyhow::Result<Self> {
        let consumer =
            Consumer::join_as(context, client_id, consumer_data(group, [parent.to_owned()])).await?;
        Ok(Self { consumer, parent })
    }

    /// Subscribes to one more lite topic.
    pub(crate) async fn subscribe(&self, name: &str) -> anyhow::Result<()> {
        self.change(LiteAction::PartialAdd, &[name]).await
    }

    /// Repeats all its subscriptions, as client libraries do every 30 s, so that they do not time out while the reader thinks.
    pub(crate) async fn renew(&self, names: &[&str]) -> anyhow::Result<()> {
        self.change(LiteAction::CompleteAdd, names).await
    }

    async fn change(&self, action: LiteAction, names: &[&str]) -> anyhow::Result<()> {
        let Consumer { group, connection, .. } = &self.consumer;
        let change = LiteSubscriptionDto {
            action: Some(action),
            client_id: connection.client_id().to_owned(),
            group: group.clone(),
            lite_topic_set: names.iter().map(|name| (*name).to_owned()).collect(),
            offset_option: None,
            topic: self.parent.to_owned(),
        };
        let body = fastjson::to_string(&LiteSubscriptionCtlRequestBody { subscription_set: vec![change] });
        connection
            .ask(Request::new(request::LITE_SUBSCRIPTION_CTL, &NoHeader).with_body(body))
            .await
            .map(drop)
    }

    /// Returns a message of one of its lite topics, once there is one.
    pub(crate) async fn receive(&self) -> anyhow::Result<LiteDelivery> {
        self.consumer.context.until("a lite topic has a message", async || self.receive_now().await).await
    }

    /// Does the same without waiting.
    pub(crate) async fn receive_now(&self) -> anyhow::Result<Option<LiteDelivery>> {
        let Consumer { context, group, connection } = &self.consumer;
        let header = PopLiteMessageRequestHeader {
            client_id: connection.client_id().into(),
            consumer_group: group.as_str().into(),
            topic: self.parent.into(),
            max_msg_num: 1,
            invisible_time: INVISIBLE_MS,
            poll_time: 0,
            born_time: 0,
            attempt_id: None,
        };
        let response = connection.call(Request::new(request::POP_LITE_MESSAGE, &header)).await?;
        match response.code {
            response::SUCCESS => {}
            response::POLLING_TIMEOUT => return Ok(None),
            code => anyhow::bail!(
                "a receive was rejected with code {code}: {}",
                response.remark.unwrap_or_default()
            ),
        }
        let record =
            MessageRecord::decode_all(&response.body).next().context("the response has no message")??;
        let offset = lmq_positions_of(&record).find_map(|(_, offset)| offset);
        let offset = offset.context("the message has no offset in its lite topic")?;
        let field =
            |name| response.fields.get(name).with_context(|| format!("the response has no field {name}"));
        let (time, invisible, revive) = (field("popTime")?, field("invisibleTime")?, field("reviveQid")?);
        let broker = &context.host.addresses().broker_name;
        Ok(Some(LiteDelivery {
            message: self.consumer.delivered(context.queue(self.parent, record.queue_id), &record),
            offset,
            receipt: format!("0 {time} {invisible} {revive} 0 {broker} 0 {offset}"),
        }))
    }

    /// Acknowledges a message, which lets its lite topic continue.
    pub(crate) async fn acknowledge(&self, delivery: &LiteDelivery) -> anyhow::Result<()> {
        let base = AckMessageRequestHeader {
            consumer_group: self.consumer.group.as_str().into(),
            topic: self.parent.into(),
            queue_id: 0,
            extra_info: delivery.receipt.as_str().into(),
            offset: delivery.offset,
        };
        let lite_topic = Some(delivery.message.property(property_name::LITE_TOPIC).into());
        self.consumer.report(Fact::Acknowledged(delivery.message.position()));
        let header = WithLiteTopic { base, lite_topic, suspend: false };
        self.consumer.connection.ask(Request::new(request::ACK_MESSAGE, &header)).await.map(drop)
    }

    /// Receives and acknowledges so many messages, and then any further ones that are there. Returns their keys.
    pub(crate) async fn consume(&self, count: usize) -> anyhow::Result<Vec<String>> {
        let mut keys = Vec::new();
        loop {
            let delivery =
                if keys.len() < count { Some(self.receive().await?) } else { self.receive_now().await? };
            let Some(delivery) = delivery else { return Ok(keys) };
            self.acknowledge(&delivery).await?;
            keys.push(delivery.message.key);
        }
    }
}
