//! Stores messages, counts them, and maps the store's errors to refusals. Every put of the broker goes through here.
//!
//! Flows in: messages of clients as they came, and those of the broker itself ([`InnerMessage`]), which may have to
//! wait under another topic first. Flows out: a receipt. Modules call each other only in this direction: send → retry,
//! transaction → put → delay → inner. Mirrors the put hooks of `HookUtils` and the code around
//! `MessageStore.putMessage` in the processors.

use super::Broker;
use super::delay::{schedule, timer};
use super::inner::InnerMessage;
use super::refusal::put_refused;
use super::topic::Topic;
use crate::config::keys::BrokerKeys;
use crate::remoting::CodedRefusal;
use crate::store::lmq::{Admit, names_lmqs};
use crate::store::{Announce, NewMessage, Receipt};
use crate::wire::code::response;
use crate::wire::message::sys_flag;

impl Broker {
    /// Stores a message and counts it.
    pub(crate) fn put(
        &self,
        message: &NewMessage<'_>,
        keys: &BrokerKeys,
        announce: Announce,
    ) -> Result<Receipt, CodedRefusal> {
        self.put_admitting(message, keys, &|is_lite| self.admit_to_lmq(message.topic, is_lite), announce)
    }

    /// As [`Broker::put`], for a message that was accepted earlier. The quota of LMQs does not apply, because a refusal would
    /// hold up every later delivery; at the store's own limit, or if its properties have no room for the offsets, the
    /// message reaches only its topic.
    pub(super) fn put_accepted(
        &self,
        message: &NewMessage<'_>,
        keys: &BrokerKeys,
    ) -> Result<Receipt, CodedRefusal> {
        let admit = |is_lite| self.admit_to_lmq(message.topic, is_lite).map(|_| usize::MAX);
        self.put_admitting(message, keys, &admit, Announce::Now).or_else(|refusal| {
            let is_limit = matches!(refusal.code, response::LMQ_QUOTA_EXCEEDED | response::MESSAGE_ILLEGAL);
            if !is_limit || !names_lmqs(message) {
                return Err(refusal);
            }
            let receipt = self.put_admitting(message, keys, &|_| None, Announce::Now)?;
            let cause = refusal.remark.as_str();
            tracing::warn!(topic = message.topic, cause, "stored a message without its LMQs");
            Ok(receipt)
        })
    }

    fn put_admitting(
        &self,
        message: &NewMessage<'_>,
        keys: &BrokerKeys,
        admit: Admit<'_>,
        announce: Announce,
    ) -> Result<Receipt, CodedRefusal> {
        let receipt = self
            .store
            .put_one(message, None, None, admit, announce)
            .map_err(|cause| put_refused(&self.store, &cause, keys.max_message_size as usize))?;
        self.keep_topic_of(message);
        self.stats.put(message.topic, 1, receipt.size);
        self.stats.put_took(message.topic, receipt.took_ms);
        Ok(receipt)
    }

    /// As [`Broker::put`], for a caller that has looked the topic up already.
    pub(super) fn put_known(
        &self,
        message: &NewMessage<'_>,
        topic: &Topic,
        keys: &BrokerKeys,
        announce: Announce,
    ) -> Result<Receipt, CodedRefusal> {
        let admit = |is_lite| self.admit_to_lmq(message.topic, is_lite);
        let put = self.store.put_one(message, topic.queue(message.queue_id), None, &admit, announce);
        let receipt =
            put.map_err(|cause| put_refused(&self.store, &cause, keys.max_message_size as usize))?;
        self.keep_topic_of(message);
        let stats = topic.stats.get_or_init(|| self.stats.topic(message.topic));
        stats.put(1, receipt.size as u64);
        self.stats.put_took(message.topic, receipt.took_ms);
        Ok(receipt)
    }

    /// Stores messages of one topic and queue, all or none, and counts them.
    pub(super) fn put_batch(
        &self,
        messages: &[NewMessage<'_>],
        keys: &BrokerKeys,
    ) -> Result<Receipt, CodedRefusal> {
        let put = self.store.put_batch(messages);
        let receipt =
            put.map_err(|cause| put_refused(&self.store, &cause, keys.max_message_size as usize))?;
        self.keep_topic_of(&messages[0]);
        self.stats.put(messages[0].topic, receipt.msg_num, receipt.size);
        self.stats.put_took(messages[0].topic, receipt.took_ms);
        Ok(receipt)
    }

    /// A reset between the look-up of a topic and the put has made the topic provisional; it would expire with the message.
    #[inline]
    fn keep_topic_of(&self, stored: &NewMessage<'_>) {
        self.topics.confirm(stored.topic);
    }

    /// Stores one of the broker's own messages at once, even if its properties ask for a later delivery.
    pub(super) fn put_as_it_is(&self, message: &mut InnerMessage) -> Result<Receipt, CodedRefusal> {
        message.fit();
        self.put_accepted(&message.new_message(&[&message.properties]), &self.keys())
    }

    /// Moves a message that is due later to the topic where it waits. A half message stays where it is: its delay
    /// begins when it is committed.
    pub(super) fn redirect(&self, message: &mut InnerMessage) -> Result<(), CodedRefusal> {
        let transaction = sys_flag::transaction_type(message.sys_flag);
        if transaction == 0 || transaction == sys_flag::TRANSACTION_COMMIT {
            timer::redirect(self, message)?;
            schedule::redirect(self, message)?;
        }
        Ok(())
    }

    /// Stores a message, in the topic where it waits if it is due later.
    pub(super) fn put_inner(&self, mut message: InnerMessage) -> Result<Receipt, CodedRefusal> {
        self.redirect(&mut message)?;
        self.put_as_it_is(&mut message)
    }
}
