//! Makes a running broker as good as new, for the next test: no messages, nothing that waits, no progress.
//! Users and policies stay.
//!
//! Clients stay connected and notice nothing, so what they know must stay true. They ask for the next message by its queue
//! offset; so queues that a connected group reads go on with the next offset, and only the others begin at 0 again. What a
//! consumer holds already it finishes. Apache has no counterpart.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use parking_lot::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};
use serde::Deserialize;

use super::delay::schedule::DelayProgress;
use super::delay::timer;
use super::name::{is_system_group, retry_topic, retry_topics};
use super::pop::LOCKS;
use super::{Broker, transaction};
use crate::store::lmq::parent_of;
use crate::store::{self, Leftovers};

/// A part of the server that a reset can keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, serde::Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ResetPart"))]
#[serde(rename_all = "lowercase")]
pub enum Kept {
    /// The configuration of topics.
    Topics,
    /// The configuration of consumer groups.
    Groups,
    /// Injected faults.
    Faults,
    /// The clock.
    Clock,
}

/// While it lives the broker stores no message by itself: nothing is popped, delivered later, decided, or copied to another
/// topic.
pub(super) struct Still<'a> {
    _pops: [MutexGuard<'a, ()>; LOCKS],
    pub(super) transactions: MutexGuard<'a, transaction::State>,
    pub(super) delays: MutexGuard<'a, DelayProgress>,
    pub(super) timers: MutexGuard<'a, timer::State>,
    _copying: RwLockWriteGuard<'a, ()>,
}

impl Broker {
    /// Waits until everything has ended that would store a message by itself, and keeps further ones away.
    pub(super) fn stand_still(&self) -> Still<'_> {
        Still {
            _pops: self.pop.hold(),
            transactions: self.transactions.lock(),
            delays: self.schedule.lock(),
            timers: self.timers.lock(),
            _copying: self.copying.write(),
        }
    }

    /// Empties the broker. The queue offsets of topics that are in use now or `were_in_use` continue.
    pub(super) fn forget(
        &self,
        still: &mut Still<'_>,
        kept: &[Kept],
        were_in_use: &HashSet<String>,
    ) -> Result<Leftovers, store::Error> {
        let (read, now_ms, store) = (self.topics_in_use(), self.clock.now_ms(), &self.store);
        let goes_on =
            |topic: &str| read.contains(topic) || were_in_use.contains(topic) || self.topics.is_system(topic);
        let is_unused = self.unused_lite_topics();
        let queues_stay = |name: &str| match parent_of(name) {
            Some(parent) => goes_on(parent) && (goes_on(name) || !is_unused(name)),
            None => goes_on(name),
        };
        let leftovers = store.clear_by_name(&|name| !queues_stay(name))?;
        self.transactions.clear(&mut still.transactions, store);
        self.schedule.clear(&mut still.delays, store, now_ms);
        self.timers.clear(&mut still.timers, store, now_ms);
        self.pop.clear();
        self.lite.forget_messages();
        self.events.clear();
        self.clear_findings();
        self.topics.clear_message_marks();
        self.compaction.restart(now_ms);
        self.faults.chaos().inspect(|chaos| chaos.reset());
        self.acl().audit().clear_denials();
        self.offsets.clear(queues_stay, |topic, queue_id| store.min_offset_in_queue(topic, queue_id));
        // A broadcasting group never commits, so these offsets would show a lag once it is offline.
        for group in self.consumers.names().iter().filter(|group| !self.keeps_offsets_of(group)) {
            self.offsets.remove_group(group);
        }
        if !kept.contains(&Kept::Topics) {
            for topic in self.topics.forget(&goes_on) {
                self.stats.forget_topic(&topic);
            }
        }
        for known in
            self.topics.all().iter().filter_map(|config| self.topics.message_groups(&config.topic_name))
        {
            if let Some(known) = known.get() {
                known.store(false, Ordering::Relaxed);
            }
        }
        if !kept.contains(&Kept::Groups) {
            let online = |group: &str| self.consumers.with_group(group, |_| ()).is_some();
            let mut gone: HashSet<_> = self.groups.names().into_iter().collect();
            gone.retain(|group| !is_system_group(group) && !online(group));
            for group in &gone {
                // In a topic that stays, they would count as lag.
                self.offsets.remove_group(group);
                self.stats.forget_group(group);
            }
            self.groups.forget(&|group| !gone.contains(group));
        }
        Ok(leftovers)
    }

    /// Completes the reset of a slave whose store was cleared with its master's.
    pub(crate) async fn follow_reset(&self) {
        self.events.clear();
        if let Some(slave) = self.slave() {
            slave.copy_now().await;
        }
        self.compaction.reschedule();
    }

    /// Returns the topics of which a consumer of this broker or its slave may know a queue offset.
    pub(super) fn topics_in_use(&self) -> HashSet<String> {
        let slave = self.siblings().slave.lock().upgrade().filter(|_| !self.is_slave());
        let mut topics = slave.map_or_default(|slave| slave.topics_in_use());
        topics.extend(self.consumers.names().iter().flat_map(|group| self.topics_known_to(group)));
        topics.extend(self.siblings().returning.topics(self.clock.liveness_ms()));
        topics
    }

    /// Returns the topics of which a group's online consumers may know a queue offset.
    pub(super) fn topics_known_to(&self, group: &str) -> HashSet<String> {
        let mut topics = HashSet::from([retry_topic(group)]);
        let subscribed = self
            .consumers
            .with_group(group, |online| online.subscriptions.keys().cloned().collect::<Vec<_>>());
        for topic in subscribed.into_iter().flatten().chain(self.offsets.read_by(group)) {
            topics.extend(retry_topics(&topic, group));
            topics.insert(topic);
        }
        topics
    }

    /// Keeps a reset away while a message is copied to another topic.
    pub(super) fn copying(&self) -> RwLockReadGuard<'_, ()> {
        self.copying.read()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::wire::code::{request, response};
    use crate::wire::command::Command;

    /// Returns what there is: topics, messages to finish, half messages and delayed ones.
    fn left(kit: &Kit) -> (Vec<String>, i64, usize, usize) {
        let broker = &kit.broker;
        let topics = broker.topics.all().into_iter().map(|config| config.topic_name.clone());
        let topics = topics.filter(|topic| !broker.topics.is_system(topic)).collect();
        let open = broker.outstanding(&["g"])[0].messages;
        (topics, open, broker.half_messages(10).total, broker.delayed_messages(10).total)
    }

    /// Messages, waiting ones and progress are gone, also after a start or a kill; who reads a topic goes on there, and a
    /// topic that nobody reads begins at 0 again.
    #[tokio::test]
    async fn as_good_as_new() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        for (topic, properties) in [
            ("T", "KEYS\u{1}old\u{2}"),
            ("T", ""),
            ("T", "DELAY\u{1}3\u{2}"),
            ("T", "TIMER_DELAY_SEC\u{1}60\u{2}"),
            ("T", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}half\u{2}"),
            ("U", ""),
            ("U", ""),
        ] {
            assert_eq!(client.send_message(topic, 0, "old", properties).await.code, response::SUCCESS);
        }
        let old = client.pull("T", 0, 0).await;
        let old = crate::wire::message::MessageRecord::decode(&old.body).unwrap().physical_offset.to_string();
        assert_eq!(left(&kit), (vec!["%RETRY%g".to_owned(), "T".to_owned(), "U".to_owned()], 2, 1, 2));

        let (messages, leftovers) = kit.broker.reset(&[]).unwrap();
        leftovers.delete();
        assert_eq!(messages, 4);
        let nothing = || (vec!["%RETRY%g".to_owned(), "T".to_owned()], 0, 0, 0);
        assert_eq!(left(&kit), nothing());
        let behind = client.pull("T", 0, 1).await;
        assert_eq!(behind.code, response::PULL_RETRY_IMMEDIATELY, "{:?}", behind.remark);
        assert_eq!(behind.fields.get("nextBeginOffset").unwrap(), "2");
        let fields = [("offset", &*old), ("group", "g"), ("delayLevel", "0")];
        assert_eq!(client.call(request::CONSUMER_SEND_MSG_BACK, &fields, "").await.code, response::SUCCESS);
        kit.clock.travel_in_order(Duration::from_secs(7_200)).await;
        assert_eq!(left(&kit), nothing(), "nothing comes later");
        assert!(kit.broker.store.query_message("T", "old", 10, 0, i64::MAX).records.is_empty());

        let offset = |answer: Command| answer.fields.get("queueOffset").unwrap().to_string();
        assert_eq!(offset(client.send_message("T", 0, "new", "").await), "2");
        assert_eq!(offset(client.send_message("U", 0, "new", "").await), "0");
        let mut kit = kit.restart(&[]).await;
        for kills in 0..2 {
            let bounds = [kit.broker.queue_bounds("T", 0), kit.broker.queue_bounds("U", 0)];
            assert_eq!(bounds, [(2, 3), (0, 1)], "after {kills} kills");
            kit = kit.killed().await;
        }
    }

    #[tokio::test]
    async fn a_removed_group_leaves_no_offsets_in_a_topic_that_stays() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "online", "T").await;
        client.send_message("T", 0, "old", "").await;
        kit.broker.groups.get_or_create("gone", true).unwrap();
        let (groups, end) = (["online", "gone"], store::QueueOffset(1));
        for group in groups {
            kit.broker.offsets.commit(group, "T", 0, end);
        }
        for (kept, of_gone) in [(&[Kept::Groups][..], Some(end)), (&[], None)] {
            kit.broker.reset(kept).unwrap().1.delete();
            assert_eq!(groups.map(|group| kit.committed_offset(group, "T", 0)), [Some(end), of_gone]);
        }
    }

    /// A delay is as long as ever after the clock was taken back.
    #[tokio::test]
    async fn delays_after_the_clock_returned() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        kit.clock.travel(Duration::from_secs(7_200));
        client.send_message("T", 0, "old", "DELAY\u{1}3\u{2}").await;
        client.send_message("T", 0, "old", "TIMER_DELAY_SEC\u{1}10\u{2}").await;
        kit.clock.return_to(0);
        let (_, leftovers) = kit.broker.reset(&[Kept::Topics, Kept::Groups]).unwrap();
        leftovers.delete();
        client.send_message("T", 0, "new", "DELAY\u{1}3\u{2}").await;
        client.send_message("T", 0, "new", "TIMER_DELAY_SEC\u{1}10\u{2}").await;
        kit.clock.travel_in_order(Duration::from_secs(11)).await;
        let records = kit.records("T", 0, 2).await;
        assert!(records.iter().all(|bytes| bytes.windows(3).any(|part| part == b"new")));
    }
}
