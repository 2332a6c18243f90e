//! Counts the messages that a consumer group still has to finish, wherever they are.
//!
//! [`super::lag`] counts as Apache does: messages past the committed offset. That leaves out a failed message while it
//! waits for its retry, and includes queues that a group may never read. Here a group's messages are followed
//! through all their places: its topics, the delay levels in which retries wait, and its retry topics. Committed
//! offsets, queue bounds, popped messages and the queues of the delay levels go in, plain numbers come out.

use std::fmt;
use std::sync::Arc;

use rmq_lite_admin::backend::TopicLag;
use smallvec::SmallVec;

use super::Broker;
use super::lag::InvisibleMessages;
use super::name::{self, RETRY_PREFIX};
use super::offset::Position;
use super::pop::order::GroupQueue;
use super::topic::queue_ids;
use crate::wire::body::heartbeat::ConsumeType;
use crate::wire::body::topic::TopicConfig;
use rmq_lite_text::{CodedText, coded};

pub(crate) mod report;

/// What one group still has to finish.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outstanding {
    /// All of it: messages not consumed, retries, and retries that wait for their time. Zero only when nothing is left.
    /// Dead letters do not count, because the group has finished with them.
    pub messages: i64,
    /// The part that clients have: pulled and not committed, or popped and not acknowledged.
    pub in_flight: i64,
    /// The part that failed before and can be consumed again now.
    pub retrying: i64,
    /// The part that failed before and waits for its next try.
    pub delayed: i64,
}

impl Outstanding {
    /// Returns it in words: `3 messages, 2 with its consumers, 1 to be retried later`.
    pub(crate) fn text(&self) -> CodedText {
        let clause = |count: i64, text: fn(i64) -> CodedText| {
            if count > 0 { text(count) } else { CodedText::default() }
        };
        coded!(
            "pending-messages",
            "{messages}{in_flight}{retrying}{delayed}",
            messages = messages(self.messages),
            in_flight =
                clause(self.in_flight, |count| coded!("pending-in-flight", ", {count} in flight", count)),
            retrying = clause(self.retrying, |count| coded!("pending-retrying", ", {count} retrying", count)),
            delayed = clause(self.delayed, |count| coded!(
                "pending-delayed",
                ", {count} scheduled for retry",
                count
            )),
        )
    }
}

impl fmt::Display for Outstanding {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.text().as_str())
    }
}

/// Returns a number of messages in words.
pub(crate) fn messages(count: i64) -> CodedText {
    if count == 1 {
        coded!("count-one-message", "1 message")
    } else {
        coded!("count-messages", "{count} messages", count)
    }
}

/// Gets a group's index, its count, and its lag in its topics and retry topics, sorted by name.
type Visit<'a> = dyn FnMut(usize, Outstanding, Vec<TopicLag>) + 'a;

impl Broker {
    /// Returns what each of these groups still has to finish. Reads the store, and may wait for it.
    pub fn outstanding(&self, groups: &[&str]) -> Vec<Outstanding> {
        let mut all = vec![Outstanding::default(); groups.len()];
        self.each_outstanding(groups, &mut |at, outstanding, _| all[at] = outstanding);
        all
    }

    /// Visits each group once, in no order, while its rows are still in the processor's cache. No lock is held.
    pub(crate) fn each_outstanding(&self, groups: &[&str], visit: &mut Visit<'_>) {
        // A message that moves between places during the look can be missed. It does not move just then twice in a row,
        // so a group has finished only if a second look finds nothing either.
        let mut done = Vec::new();
        self.look_for_outstanding(groups, &mut |at, outstanding, lags| {
            if outstanding.messages == 0 { done.push(at) } else { visit(at, outstanding, lags) }
        });
        let again: Vec<&str> = done.iter().map(|at| groups[*at]).collect();
        self.look_for_outstanding(&again, &mut |at, outstanding, lags| visit(done[at], outstanding, lags));
    }

    /// Says whether the push consumers of a group have begun to read every queue of a topic that has messages. Until then
    /// these do not count as outstanding, because nobody knows where the group will begin.
    pub fn has_begun(&self, group: &str, config: &TopicConfig) -> bool {
        let topic = &config.topic_name;
        let is_pushed =
            self.consumers.with_group(group, |group| group.consume_type == ConsumeType::ConsumePassively);
        topic.starts_with(RETRY_PREFIX)
            || is_pushed != Some(true)
            || self.is_bound_to(group, topic)
            || queue_ids(config).all(|queue_id| {
                let (min, max) = self.queue_bounds(topic, queue_id);
                min == max || self.offsets.begun(group, topic, queue_id).is_some()
            })
    }

    fn look_for_outstanding(&self, groups: &[&str], visit: &mut Visit<'_>) {
        if groups.is_empty() {
            return;
        }
        let popped = self.popped_by(groups);
        let retry_topics: Vec<String> = groups.iter().map(|group| name::retry_topic(group)).collect();
        let delayed = self
            .level_counts
            .read(self, |counts| retry_topics.iter().map(|topic| counts.of(topic)).collect::<Vec<_>>());
        let timers = self.timers.by_topic_where(self, &|topic| topic.starts_with(RETRY_PREFIX));
        for (at, group) in groups.iter().enumerate() {
            let (mut left, lags) = self.outstanding_in_topics(&popped, group);
            left.delayed = delayed[at] as i64;
            left.delayed += timers.get(&retry_topics[at]).map_or(0, |count| *count as i64);
            left.messages += left.delayed;
            visit(at, left, lags);
        }
    }

    /// Returns the topics that a group reads and their retry topics, sorted.
    fn topics_with_retries(
        &self,
        popped: &InvisibleMessages,
        group: &str,
    ) -> SmallVec<[Arc<TopicConfig>; 8]> {
        let mut configs = SmallVec::<[Arc<TopicConfig>; 8]>::new();
        // Reading the table of topics takes no lock.
        let mut add = |topic: &str| configs.extend(self.topics.get(topic));
        let is_subscribed = self.consumers.with_group(group, |online| {
            each_with_retries(group, online.topics(), &mut add);
            !online.subscriptions.is_empty()
        });
        if is_subscribed != Some(true) {
            // A kill can lose the group's first offsets, but not its check points.
            let read = self.offsets.read_by(group);
            each_with_retries(
                group,
                read.iter().map(String::as_str).chain(popped.topics_of(group)),
                &mut add,
            );
        }
        configs.sort_unstable_by(|one, other| one.topic_name.cmp(&other.topic_name));
        configs.dedup_by(|one, other| one.topic_name == other.topic_name);
        configs
    }

    fn outstanding_in_topics(&self, popped: &InvisibleMessages, group: &str) -> (Outstanding, Vec<TopicLag>) {
        self.prefetch_group(group);
        let mut configs = self.topics_with_retries(popped, group);
        let mut left = Outstanding::default();
        if let Some(lite) = self.lite_group(group) {
            configs.retain(|config| config.topic_name != lite.parent);
            // No consumer of an online group will receive the lite topics that none of them subscribes to.
            let waiting = if lite.clients.is_empty() { lite.lag } else { lite.subscribed_lag };
            (left.messages, left.in_flight) = (waiting.max(lite.in_flight), lite.in_flight);
        }
        // All positions come before all bounds: a message that moves to a retry topic meanwhile is in one of the two.
        let mut positions = Vec::with_capacity(configs.iter().map(|config| queue_ids(config).len()).sum());
        for config in &configs {
            positions.extend_from_slice(&self.offsets.positions(
                group,
                &config.topic_name,
                queue_ids(config).len(),
            ));
        }
        let mut positions = positions.into_iter();
        let mut lags = Vec::with_capacity(configs.len());
        for config in configs {
            let topic = &*config.topic_name;
            let (is_retry, mut messages) = (topic.starts_with(RETRY_PREFIX), 0);
            for (queue_id, (&bounds, position)) in
                (0..).zip(self.topic_bounds(&config).iter().zip(&mut positions))
            {
                let queue = GroupQueue { topic, group, queue_id };
                let lag_at = |position: Position| self.lag_in_queue(popped, queue, bounds, position);
                let mut lag = lag_at(position.or_from(bounds.min));
                messages += lag.messages;
                // All messages of a retry topic are for the group; elsewhere only those from its first pull on.
                if position.begun.is_none() && !is_retry {
                    lag = lag_at(position);
                }
                left.messages += lag.messages;
                left.in_flight += lag.in_flight;
                left.retrying += if is_retry { lag.messages } else { 0 };
            }
            lags.push(TopicLag { is_system: self.topics.is_system(topic), messages, config });
        }
        (left, lags)
    }
}

/// Visits a group's retry topic, and each of these topics with its [`name::retry_topics`], with one buffer for all names.
fn each_with_retries<'a>(group: &str, topics: impl Iterator<Item = &'a str>, mut visit: impl FnMut(&str)) {
    /// Room for most names.
    const NAME_BYTES: usize = 128;
    let mut name = String::with_capacity(NAME_BYTES);
    name.extend([RETRY_PREFIX, group]);
    visit(&name);
    let stem = name.len();
    for topic in topics {
        visit(topic);
        for separator in ["_", "+"] {
            name.truncate(stem);
            name.extend([separator, topic]);
            visit(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::tests::kit::{Kit, RawClient};
    use crate::wire::code::request;
    use crate::wire::command::Command;
    use crate::wire::message::MessageRecord;

    async fn fail(client: &mut RawClient, answer: &Command, level: &str) {
        for record in MessageRecord::decode_all(&answer.body) {
            let offset = record.unwrap().physical_offset.to_string();
            let fields = [("offset", &*offset), ("group", "g"), ("delayLevel", level)];
            assert_eq!(client.call(request::CONSUMER_SEND_MSG_BACK, &fields, "").await.code, 0);
        }
    }

    async fn commit(client: &mut RawClient, topic: &str, offset: &str) {
        let fields = [("consumerGroup", "g"), ("topic", topic), ("queueId", "0"), ("commitOffset", offset)];
        assert_eq!(client.call(request::UPDATE_CONSUMER_OFFSET, &fields, "").await.code, 0);
    }

    #[test]
    fn every_retry_topic_is_visited() {
        let mut visited = Vec::new();
        each_with_retries("g", ["long", "T"].into_iter(), |topic| visited.push(topic.to_owned()));
        let of_pops = ["long", "T"]
            .map(|topic| [&[topic.to_owned()][..], &name::retry_topics(topic, "g")].concat())
            .concat();
        assert_eq!(visited, [vec![name::retry_topic("g")], of_pops].concat());
    }

    /// The lags that come with the count include queues that the group has never read; the count does not.
    #[tokio::test]
    async fn lags_include_unread_queues() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        for queue_id in [0, 0, 0, 1, 1] {
            client.send_message("T", queue_id, "body", "").await;
        }
        commit(&mut client, "T", "1").await;
        let counts = kit.broker.clone().admin_view().counts(&["g"]).remove(0);
        let (left, lags) = (counts.pending.unwrap(), counts.lags);
        let of_topic = lags.iter().find(|lag| lag.config.topic_name == "T").unwrap();
        assert_eq!((left.messages, of_topic.messages), (2, 4));
        assert_eq!(kit.broker.lag(&kit.broker.popped(), "g", &of_topic.config), 4);
    }

    /// Messages that fail count until they are consumed or dead, though Apache's lag is zero for most of that time;
    /// those of other groups do not count.
    #[tokio::test]
    async fn a_failure_is_not_the_end() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        client.join("c", "g", "T").await;
        let left =
            |messages, in_flight, retrying, delayed| Outstanding { messages, in_flight, retrying, delayed };
        let is = |wanted: Outstanding, place: &str| {
            assert_eq!(kit.broker.outstanding(&["g", "other"]), [wanted, Outstanding::default()], "{place}");
        };
        is(left(0, 0, 0, 0), "nothing was sent");
        for body in ["1", "2", "3", "4", "5"] {
            client.send_message("T", 0, body, "").await;
        }
        client.send_message("T", 1, "later", "DELAY\u{1}3\u{2}").await;
        let first = client.pull("T", 0, 0).await;
        is(left(5, 5, 0, 0), "handed out, and never committed");
        assert_eq!(kit.broker.lags().iter().map(|lag| lag.in_flight).sum::<i64>(), 5);
        fail(&mut client, &first, "3").await;
        commit(&mut client, "T", "5").await;
        let lag: i64 = kit.broker.lags().iter().filter(|lag| lag.group == "g").map(|lag| lag.messages).sum();
        assert_eq!(lag, 0, "as on Apache");
        is(left(5, 0, 0, 5), "all of them wait for their retry");
        kit.clock.travel(Duration::from_secs(11));
        kit.records("%RETRY%g", 0, 5).await;
        while kit.broker.outstanding(&["g"])[0].delayed > 0 {
            tokio::task::yield_now().await;
        }
        is(left(5, 0, 5, 0), "they came back, and nobody has pulled them");
        let again = client.pull("%RETRY%g", 0, 0).await;
        is(left(5, 5, 5, 0), "handed out again");
        fail(&mut client, &again, "-1").await;
        commit(&mut client, "%RETRY%g", "5").await;
        is(left(0, 0, 0, 0), "dead letters are not left to the group");
    }
}
