//! Queue locks of orderly consumers: the one client of a group that may consume a queue.
//!
//! A lock lives for a minute from its last renewal and ends with the connection of its owner. Clients renew in real time, so
//! a clock advance does not age a lock; a frozen clock keeps it. Mirrors `RebalanceLockManager`, with one difference: while a
//! group has members only they can lock its queues, except in the minute after a start with data of a former run.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::broker::Broker;
use crate::broker::refusal::{client_body, needed, needed_name};
use crate::clock::Clock;
use crate::remoting::{Answer, Call};
use crate::wire::body::lock::{LockBatchRequestBody, LockBatchResponseBody, UnlockBatchRequestBody};
use crate::wire::body::message_queue::MessageQueue;
use crate::wire::command::Reply;
use crate::wire::fastjson;
use crate::wire::fields::{NoHeader, shorten};

/// Time after a start in which clients from before it may not have sent a heartbeat yet: 4.x clients send one every 30 s.
const GATHERING_MS: i64 = 60_000;
/// Life of a lock after its last renewal (`rocketmq.broker.rebalance.lockMaxLiveTime`).
const LOCK_LIVE_MS: i64 = 60_000;
/// How far a lock's age on the server's clock may exceed its real age before it is corrected.
const AGE_SLACK_MS: i64 = 1_000;

/// The locks of one broker.
#[derive(Default)]
pub struct QueueLocks {
    groups: Mutex<HashMap<String, HashMap<MessageQueue, Entry>>>,
    /// Measures the real age of locks. Without it, only the callers' times count.
    clock: Option<Clock>,
    /// Until when members from before the start may still be unknown.
    gathering_until_ms: i64,
}

struct Entry {
    lock: Lock,
    /// When it was last renewed, by [`Clock::liveness_ms`].
    renewed_real_ms: i64,
}

/// One lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// Its owner, shared by all locks of one request.
    pub client_id: Arc<str>,
    /// When it was last renewed, milliseconds.
    pub last_update_ms: i64,
}

impl QueueLocks {
    /// Makes the locks of a broker that starts on the data of a former run, whose clients may come back.
    pub fn of_former_members(now_ms: i64) -> Self {
        Self { gathering_until_ms: now_ms + GATHERING_MS, ..Self::default() }
    }

    /// Keeps advances of this clock from aging the locks.
    pub(crate) fn with_clock(self, clock: Clock) -> Self {
        Self { clock: Some(clock), ..self }
    }

    /// Moves a lock's time forward by the time that the clock has skipped since its renewal.
    fn correct_age(&self, entry: &mut Entry, now_ms: i64) {
        let Some(clock) = &self.clock else { return };
        let renewed_ms = now_ms - (clock.liveness_ms() - entry.renewed_real_ms);
        if renewed_ms > entry.lock.last_update_ms + AGE_SLACK_MS {
            entry.lock.last_update_ms = renewed_ms;
        }
    }

    /// Locks what is free, expired or the client's already; returns the queues it now holds.
    pub fn lock(
        &self,
        group: &str,
        client_id: &str,
        queues: BTreeSet<MessageQueue>,
        now_ms: i64,
    ) -> BTreeSet<MessageQueue> {
        let mut groups = self.groups.lock();
        let locks = groups.entry(group.to_owned()).or_default();
        locks.retain(|_, entry| {
            self.correct_age(entry, now_ms);
            // The clock may have gone back.
            entry.lock.last_update_ms = entry.lock.last_update_ms.min(now_ms);
            !entry.lock.expired(now_ms)
        });
        let renewed_real_ms = self.clock.as_ref().map_or(now_ms, Clock::liveness_ms);
        let mut held = BTreeSet::new();
        let owner: Arc<str> = client_id.into();
        for queue in queues {
            if locks.get(&queue).is_none_or(|entry| *entry.lock.client_id == *client_id) {
                let lock = Lock { client_id: owner.clone(), last_update_ms: now_ms };
                locks.insert(queue.clone(), Entry { lock, renewed_real_ms });
                held.insert(queue);
            }
        }
        held
    }

    /// Releases the client's own locks among `queues`.
    pub fn unlock(&self, group: &str, client_id: &str, queues: &BTreeSet<MessageQueue>) {
        let mut groups = self.groups.lock();
        let Some(locks) = groups.get_mut(group) else { return };
        for queue in queues {
            if locks.get(queue).is_some_and(|entry| *entry.lock.client_id == *client_id) {
                locks.remove(queue);
            }
        }
        if locks.is_empty() {
            groups.remove(group);
        }
    }

    /// Releases every lock.
    pub fn clear(&self) {
        self.groups.lock().clear();
    }

    /// Releases every lock of a client that is gone.
    pub fn release_client(&self, group: &str, client_id: &str) {
        let mut groups = self.groups.lock();
        let Some(locks) = groups.get_mut(group) else { return };
        locks.retain(|_, entry| *entry.lock.client_id != *client_id);
        if locks.is_empty() {
            groups.remove(group);
        }
    }

    /// Releases a client's locks on queues of other topics than these.
    pub fn release_others(&self, group: &str, client_id: &str, topics: &[String]) {
        let mut groups = self.groups.lock();
        let Some(locks) = groups.get_mut(group) else { return };
        let topics: HashSet<&str> = topics.iter().map(String::as_str).collect();
        locks.retain(|queue, entry| *entry.lock.client_id != *client_id || topics.contains(&*queue.topic));
        if locks.is_empty() {
            groups.remove(group);
        }
    }

    /// Says whether some queue of the group is locked now.
    pub fn any_live(&self, group: &str, now_ms: i64) -> bool {
        let is_live = |entry: &mut Entry| {
            self.correct_age(entry, now_ms);
            !entry.lock.expired(now_ms)
        };
        self.groups.lock().get_mut(group).is_some_and(|locks| locks.values_mut().any(is_live))
    }

    /// Returns every lock with its group, for people.
    pub fn all(&self) -> Vec<(String, MessageQueue, Lock)> {
        let mut groups = self.groups.lock();
        let now_ms = self.clock.as_ref().map_or(0, Clock::now_ms);
        let locks = groups.iter_mut().flat_map(|(group, locks)| {
            locks.iter_mut().map(move |(queue, entry)| {
                self.correct_age(entry, now_ms);
                (group.clone(), queue.clone(), entry.lock.clone())
            })
        });
        locks.collect()
    }
}

impl Lock {
    /// Returns when it ends unless it is renewed, milliseconds.
    pub fn expires_ms(&self) -> i64 {
        self.last_update_ms + LOCK_LIVE_MS
    }

    fn expired(&self, now_ms: i64) -> bool {
        now_ms > self.expires_ms()
    }
}

/// LOCK_BATCH_MQ (41): answers which of the asked queues the client now holds.
pub(crate) fn lock_batch_mq(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let asked: LockBatchRequestBody = client_body("a lock request", &call.body)?;
    needed_name("clientId", &asked.client_id)?;
    needed_name("consumerGroup", &asked.consumer_group)?;
    needed("mqSet", asked.mq_set.is_some())?;
    let granted =
        |held| Reply::success().body(fastjson::to_string(&LockBatchResponseBody { lock_ok_mq_set: held }));
    if let Err(remark) = may_lock(broker, &asked) {
        return Ok(granted(BTreeSet::new()).remark(remark));
    }
    let mut queues = asked.mq_set.unwrap_or_default();
    // Locks on queues that do not exist would only fill the table.
    let broker_name = broker.name();
    queues.retain(|queue| {
        if queue.broker_name != broker_name {
            return false;
        }
        let config = broker.topics.get(&queue.topic);
        let queues = config.map_or(0, |config| config.read_queue_nums.max(config.write_queue_nums));
        (0..queues).contains(&queue.queue_id)
    });
    let now_ms = broker.clock.now_ms();
    let wanted = queues.len();
    let held = broker.locks.lock(&asked.consumer_group, &asked.client_id, queues, now_ms);
    tracing::debug!(
        group = asked.consumer_group,
        client = asked.client_id,
        wanted,
        held = held.len(),
        "queues locked"
    );
    Ok(granted(held))
}

/// Refuses a client that is not a member of the group; Apache lets it block the members for a minute.
///
/// A group without members is served: after a start of the broker, its clients' heartbeats are still to come. For a while
/// after a start, a client may also be unknown while other members are known already: it renews its locks before its
/// heartbeat comes, and a refused 4.x client tries again only 20 s later.
fn may_lock(broker: &Broker, asked: &LockBatchRequestBody) -> Result<(), String> {
    let group = &asked.consumer_group;
    if broker.groups.get(group).is_none() {
        return Err(format!("consumer group \"{}\" does not exist", shorten(group)));
    }
    let member = broker.consumers.member(group, &asked.client_id).is_some();
    let gathered = broker.clock.interval_ms() >= broker.locks.gathering_until_ms;
    if !member
        && gathered
        && broker.consumers.with_group(group, |online| !online.members.is_empty()) == Some(true)
    {
        return Err(format!(
            "client \"{}\" is not a member of consumer group \"{group}\"",
            shorten(&asked.client_id)
        ));
    }
    Ok(())
}

/// UNLOCK_BATCH_MQ (42): releases the client's own locks.
pub(crate) fn unlock_batch_mq(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let asked: UnlockBatchRequestBody = client_body("an unlock request", &call.body)?;
    needed_name("clientId", &asked.client_id)?;
    needed_name("consumerGroup", &asked.consumer_group)?;
    needed("mqSet", asked.mq_set.is_some())?;
    broker.locks.unlock(&asked.consumer_group, &asked.client_id, &asked.mq_set.unwrap_or_default());
    // Otherwise a 4.9 client that was refused a lock tries again only at its next rebalance, up to 20 s later.
    broker.notify_other_consumers(&asked.consumer_group, &call.peer);
    Ok(Reply::success())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::broker::tests::kit::{Kit, RawClient, text};
    use crate::wire::code::request;

    fn queues<const N: usize>(ids: [i32; N]) -> BTreeSet<MessageQueue> {
        ids.map(|queue_id| MessageQueue { broker_name: "b".into(), queue_id, topic: "T".into() }).into()
    }

    #[test]
    fn a_lock_expires_a_minute_after_the_clock_went_back() {
        let locks = QueueLocks::default();
        locks.lock("g", "a", queues([0]), 86_400_000);
        assert!(locks.lock("g", "b", queues([0]), 0).is_empty());
        assert_eq!(locks.lock("g", "b", queues([0]), 60_001), queues([0]));
    }

    /// One owner at a time, until it unlocks, goes, or falls silent for a minute.
    #[test]
    fn one_owner_at_a_time() {
        let locks = QueueLocks::default();
        assert_eq!(locks.lock("g", "a", queues([0, 1]), 0), queues([0, 1]));
        assert_eq!(locks.lock("g", "b", queues([0, 2]), 1), queues([2]));
        assert_eq!(locks.lock("other", "b", queues([0]), 1), queues([0]));
        locks.unlock("g", "b", &queues([0]));
        assert!(locks.lock("g", "b", queues([0]), 60_000).is_empty());
        assert_eq!(locks.lock("g", "b", queues([0]), 60_001), queues([0]));
        locks.release_client("g", "a");
        assert_eq!(locks.lock("g", "b", queues([1]), 60_001), queues([1]));
        assert!(locks.any_live("g", 60_001) && !locks.any_live("g", 200_000) && !locks.any_live("none", 0));
        locks.release_others("g", "b", &["T".to_owned()]);
        assert!(locks.any_live("g", 60_001));
        locks.release_others("g", "b", &["U".to_owned()]);
        assert!(locks.all().iter().all(|(group, ..)| group == "other"));
    }

    #[derive(Clone, Debug)]
    enum Step {
        Lock { client: u8, queues: Vec<i32> },
        Unlock { client: u8, queues: Vec<i32> },
        Gone { client: u8 },
        Pass { ms: i64 },
    }

    fn step() -> impl Strategy<Value = Step> {
        let queues = || proptest::collection::vec(0..4, 0..4);
        prop_oneof![
            4 => (0..3_u8, queues()).prop_map(|(client, queues)| Step::Lock { client, queues }),
            2 => (0..3_u8, queues()).prop_map(|(client, queues)| Step::Unlock { client, queues }),
            1 => (0..3_u8).prop_map(|client| Step::Gone { client }),
            2 => (1..40_000_i64).prop_map(|ms| Step::Pass { ms }),
        ]
    }

    proptest! {
        /// Whatever clients do, each queue has the owner that a plain table of owners and times says.
        #[test]
        fn owners_are_those_of_the_model(steps in proptest::collection::vec(step(), 1..60)) {
            let (locks, mut now_ms) = (QueueLocks::default(), 0);
            let mut model: HashMap<i32, (u8, i64)> = HashMap::new();
            let of = |ids: &[i32]| -> BTreeSet<MessageQueue> { ids.iter().flat_map(|id| queues([*id])).collect() };
            for step in steps {
                match step {
                    Step::Lock { client, queues } => {
                        let mut held = Vec::new();
                        for id in &queues {
                            let free = model
                                .get(id)
                                .is_none_or(|(owner, at)| *owner == client || now_ms - at > LOCK_LIVE_MS);
                            if free {
                                model.insert(*id, (client, now_ms));
                                held.push(*id);
                            }
                        }
                        prop_assert_eq!(locks.lock("g", &client.to_string(), of(&queues), now_ms), of(&held));
                    }
                    Step::Unlock { client, queues } => {
                        model.retain(|id, (owner, _)| *owner != client || !queues.contains(id));
                        locks.unlock("g", &client.to_string(), &of(&queues));
                    }
                    Step::Gone { client } => {
                        model.retain(|_, (owner, _)| *owner != client);
                        locks.release_client("g", &client.to_string());
                    }
                    Step::Pass { ms } => now_ms += ms,
                }
                let live = model.values().any(|(_, at)| now_ms - at <= LOCK_LIVE_MS);
                prop_assert_eq!(locks.any_live("g", now_ms), live);
            }
        }
    }

    /// The body of a request to lock, and of one to unlock.
    fn asks_for(client_id: &str, group: &str, queues: &[(&str, i32)]) -> String {
        let queues: Vec<String> = queues
            .iter()
            .map(|(topic, id)| format!(r#"{{"brokerName":"b","queueId":{id},"topic":"{topic}"}}"#))
            .collect();
        format!(r#"{{"clientId":"{client_id}","consumerGroup":"{group}","mqSet":[{}]}}"#, queues.join(","))
    }

    async fn lock(
        client: &mut RawClient,
        client_id: &str,
        group: &str,
        queues: &[(&str, i32)],
    ) -> (usize, String) {
        let answer = client.call(request::LOCK_BATCH_MQ, &[], asks_for(client_id, group, queues)).await;
        assert_eq!(answer.code, 0);
        (text(&answer).matches("queueId").count(), answer.remark.unwrap_or_default().to_string())
    }

    /// After a start on data of a former run, a client from before it locks its queues although the heartbeats of others
    /// came first; a minute later it must have sent its own.
    #[tokio::test]
    async fn former_members_come_back() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 2).unwrap();
        kit.put("T", 0, &["m"], "");
        kit.client().await.join("c1", "g", "T").await;
        let kit = kit.killed().await;
        let (mut one, mut two) = (kit.client().await, kit.client().await);
        one.join("c1", "g", "T").await;
        assert_eq!(lock(&mut two, "c2", "g", &[("T", 0)]).await, (1, String::new()));
        kit.clock.travel(std::time::Duration::from_mins(1));
        assert_eq!(
            lock(&mut two, "c2", "g", &[("T", 0)]).await,
            (0, "client \"c2\" is not a member of consumer group \"g\"".to_owned())
        );
    }

    #[tokio::test]
    async fn a_clock_advance_does_not_end_a_lock() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
        let (mut one, mut two) = (kit.client().await, kit.client().await);
        one.join("c1", "g", "T").await;
        two.join("c2", "g", "T").await;
        assert_eq!(lock(&mut one, "c1", "g", &[("T", 0)]).await.0, 1);
        kit.clock.travel(std::time::Duration::from_hours(1));
        assert_eq!(lock(&mut two, "c2", "g", &[("T", 0)]).await.0, 0);
        let listed = serde_json::to_value(kit.broker.queue_locks()).unwrap();
        assert_eq!(listed[0]["client_id"], "c1");
        assert!(listed[0]["expires_ms"].as_i64() >= Some(kit.clock.now_ms()), "{listed}");
        // The owner has stopped renewing.
        tokio::time::pause();
        tokio::time::advance(std::time::Duration::from_secs(61)).await;
        tokio::time::resume();
        assert!(kit.broker.queue_locks().is_empty());
        assert_eq!(lock(&mut two, "c2", "g", &[("T", 0)]).await.0, 1);
    }

    /// Only members lock a group's queues, only queues that exist; the end of a connection hands them over at once.
    #[tokio::test]
    async fn members_lock_and_hand_over() {
        let kit = Kit::start(&[]).await;
        kit.broker.topics.create_in_send("TBW102", "T", 2).unwrap();
        let all = [("T", 0), ("T", 1)];
        let (mut one, mut two, mut stranger) = (kit.client().await, kit.client().await, kit.client().await);
        one.join("c1", "g", "T").await;
        two.join("c2", "g", "T").await;
        let no_member = "client \"stranger\" is not a member of consumer group \"g\"".to_owned();
        assert_eq!(lock(&mut stranger, "stranger", "g", &all).await, (0, no_member.clone()));
        let no_group = "consumer group \"unknown\" does not exist".to_owned();
        assert_eq!(lock(&mut stranger, "stranger", "unknown", &all).await, (0, no_group));
        let strange = [("T", 0), ("T", 2), ("T", -1), ("unknown", 0), ("T", i32::MAX)];
        assert_eq!(lock(&mut one, "c1", "g", &strange).await, (1, String::new()));
        assert_eq!(lock(&mut two, "c2", "g", &all).await, (1, String::new()));
        assert_eq!(lock(&mut stranger, "stranger", "g", &all).await, (0, no_member));
        assert_eq!(kit.broker.locks.all().len(), 2);
        // A heartbeat without the topic gives its queues up, although the client never unlocks them.
        one.join("c1", "g", "U").await;
        two.asked(request::NOTIFY_CONSUMER_IDS_CHANGED).await; // that c2 joined reached only c1
        assert_eq!(lock(&mut two, "c2", "g", &all).await, (2, String::new()));
        two.call(request::UNLOCK_BATCH_MQ, &[], asks_for("c2", "g", &[("T", 0)])).await;
        one.join("c1", "g", "T").await;
        two.asked(request::NOTIFY_CONSUMER_IDS_CHANGED).await;
        assert_eq!(lock(&mut one, "c1", "g", &all).await, (1, String::new()));
        drop(one);
        two.asked(request::NOTIFY_CONSUMER_IDS_CHANGED).await;
        assert_eq!(lock(&mut two, "c2", "g", &all).await, (2, String::new()));
        drop(two);
        // The group has no members now: any client may lock until heartbeats come, as after a start.
        let locked = async {
            while lock(&mut stranger, "c3", "g", &all).await.0 < 2 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(std::time::Duration::from_secs(30), locked).await.unwrap();
    }
}
