//! What a gRPC consumer can do with a popped message: acknowledge it, change its invisible time, or move it to the
//! dead-letter queue. Also decides which popped messages such a consumer must not get.
//!
//! Remoting clients filter by tag and count attempts themselves. Mirrors `PopMessageResultFilterImpl` and the parts of
//! `ConsumerProcessor` and `ProducerProcessor` that Apache's proxy uses for this.

use std::net::SocketAddr;
use std::sync::Arc;

use super::PoppedMessage;
use super::ack::{Changed, ack_one, change_invisible_time, check_position, redelivery};
use super::log_record::Redelivery;
use super::order::GroupQueue;
use super::receipt::{PopHandle, ReceiptHandle};
use crate::broker::filter::is_tag;
use crate::broker::filter::tag::asks_for;
use crate::broker::strict::Convenience;
use crate::broker::{Broker, retry};
use crate::remoting::{Call, Peer, Refusal};
use crate::store::PhysicalOffset;
use crate::wire::code::LanguageCode;
use crate::wire::code::request::CONSUMER_SEND_MSG_BACK;
use crate::wire::header::pop::PopMessageRequestHeader;
use crate::wire::header::send::ConsumerSendMsgBackRequestHeader;
use crate::wire::message::{MessageRecord, property_name};

impl Broker {
    /// Returns the number of queues of the revive log, one of which each receipt names.
    pub(crate) fn revive_queue_nums(&self) -> i32 {
        self.pop.log.queue_nums()
    }

    /// Says whether a handle's invisible time is over. An ordered message may have been renewed before a restart, without its
    /// client getting a new handle.
    pub(crate) fn is_handle_expired(&self, group: &str, topic: &str, handle: &PopHandle) -> bool {
        let (receipt, now_ms) = (&handle.receipt, self.clock.now_ms());
        let is_renewed = || {
            let queue = GroupQueue { topic, group, queue_id: handle.queue_id };
            let renewed = self.pop.orders.put_off(queue, handle.queue_offset.0, receipt.pop_time_ms);
            renewed.is_some_and(|(visible_ms, _)| visible_ms > now_ms)
        };
        receipt.revive_time_ms() <= now_ms && !(receipt.is_orderly() && is_renewed())
    }

    /// Acknowledges a message that a group has popped from `topic` or from its retries.
    pub(crate) fn ack_popped(
        &self,
        group: &str,
        topic: &str,
        handle: &PopHandle,
        client: SocketAddr,
    ) -> Result<(), Refusal> {
        let topic = handle.kind.stored_topic(topic, group);
        let queue = GroupQueue { topic: &topic, group, queue_id: handle.queue_id };
        check_position(self, queue, handle.queue_offset.0, client)?;
        ack_one(self, queue, &handle.receipt, handle.queue_offset.0, client)
    }

    /// Makes a popped message visible after `invisible_ms`, and returns its new receipt. `None` if an orderly group no
    /// longer holds the message by this handle.
    pub(crate) fn set_invisible_time(
        &self,
        group: &str,
        topic: &str,
        handle: &PopHandle,
        invisible_ms: i64,
        client: SocketAddr,
    ) -> Result<Option<ReceiptHandle>, Refusal> {
        self.change_popped(group, topic, handle, invisible_ms, client, Redelivery::Counted)
    }

    /// As [`Broker::set_invisible_time`], but the next delivery is no new attempt.
    pub(crate) fn suspend_popped(
        &self,
        group: &str,
        topic: &str,
        handle: &PopHandle,
        invisible_ms: i64,
        client: SocketAddr,
    ) -> Result<Option<ReceiptHandle>, Refusal> {
        self.change_popped(group, topic, handle, invisible_ms, client, redelivery(self, group, true))
    }

    /// As [`Broker::suspend_popped`], for a message that never reached its client, so that no client relies on `suspend`.
    pub(crate) fn release_popped(
        &self,
        group: &str,
        topic: &str,
        handle: &PopHandle,
        invisible_ms: i64,
        client: SocketAddr,
    ) -> Result<Option<ReceiptHandle>, Refusal> {
        let redelivery =
            if self.offers(Convenience::Suspend) { Redelivery::Suspended } else { Redelivery::Counted };
        self.change_popped(group, topic, handle, invisible_ms, client, redelivery)
    }

    fn change_popped(
        &self,
        group: &str,
        topic: &str,
        handle: &PopHandle,
        invisible_ms: i64,
        client: SocketAddr,
        redelivery: Redelivery,
    ) -> Result<Option<ReceiptHandle>, Refusal> {
        let topic = handle.kind.stored_topic(topic, group);
        let queue = GroupQueue { topic: &topic, group, queue_id: handle.queue_id };
        check_position(self, queue, handle.queue_offset.0, client)?;
        Ok(
            match change_invisible_time(
                self,
                queue,
                &handle.receipt,
                handle.queue_offset.0,
                invisible_ms,
                redelivery,
            )? {
                Changed::To(receipt) => Some(receipt),
                Changed::Nothing(_) => None,
            },
        )
    }

    /// Lists a message among the waiting retries, after its consumer has changed its invisible time.
    pub(crate) fn list_as_retry(&self, group: &str, topic: &str, handle: &PopHandle) {
        let topic = handle.kind.stored_topic(topic, group);
        let queue = GroupQueue { topic: &topic, group, queue_id: handle.queue_id };
        self.pop.retries.add(self, queue, handle.receipt, handle.queue_offset.0);
    }

    /// Copies a message to a group's dead-letter queue, whatever its number of attempts. The caller acknowledges it.
    pub(crate) async fn copy_to_dlq(
        self: &Arc<Self>,
        group: &str,
        topic: &str,
        message: PhysicalOffset,
        peer: &Arc<Peer>,
    ) -> Result<(), Refusal> {
        let header = ConsumerSendMsgBackRequestHeader {
            offset: message.0,
            group: group.into(),
            delay_level: -1,
            origin_msg_id: None,
            origin_topic: Some(topic.into()),
            unit_mode: false,
            max_reconsume_times: Some(0),
        };
        let call = Call::inside(peer.clone(), LanguageCode::Other, CONSUMER_SEND_MSG_BACK, header);
        retry::consumer_send_msg_back(self, call).answer().await.map(drop)
    }

    /// Removes a message that `pop` has taken if its consumer must not get it, and says whether it did.
    ///
    /// A message whose tag only shares its hash code with a subscribed one is acknowledged. An ordered message that has
    /// used up the group's retries becomes a dead letter: it never passes the revive log, and would block its queue.
    pub(crate) async fn discard_undeliverable(
        self: &Arc<Self>,
        pop: &Call<PopMessageRequestHeader>,
        message: &PoppedMessage,
    ) -> Result<bool, Refusal> {
        let PopMessageRequestHeader { consumer_group: group, topic, exp_type, exp, .. } = &pop.header;
        let tag = || MessageRecord::decode(&message.record).ok()?.property(property_name::TAGS);
        let expression = exp.as_deref().unwrap_or("*");
        let is_subscribed = expression == "*"
            || !is_tag(exp_type.as_deref().unwrap_or_default())
            || asks_for(expression, tag());
        if is_subscribed {
            let retries_max = || self.group_config_or_default(group).retry_max_times;
            if message.deliveries.is_none_or(|deliveries| deliveries - 1 <= retries_max()) {
                return Ok(false);
            }
            self.copy_to_dlq(group, topic, message.physical_offset, &pop.peer).await?;
        }
        self.ack_popped(group, topic, &message.handle, pop.peer.address())?;
        Ok(true)
    }

    /// Wakes another waiting pop of a group, because a cancelled one may have been woken for a message.
    pub(crate) fn pop_cancelled(&self, group: &str, topic: &str) {
        self.hold.wake_pop(topic, group);
    }
}
