//! Topics that are written and not read, or read and not written, and what their latest messages tell about producers.

use std::collections::BTreeSet;
use std::sync::Arc;

use compact_str::CompactString;
use serde_json::json;

use super::limits::{Skipped, WorkBudget};
use super::{Look, OF_A_KIND_MAX, Symptom, focus, meant, subject};
use crate::broker::client::ConsumerGroup;
use crate::broker::outstanding::messages;
use crate::collect::CollectTree as _;
use crate::store::QueueEntry;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::MessageRecord;
use rmq_lite_text::coded;

/// Messages of a topic whose size is looked at.
const SIZES_MAX: usize = 1_000;
/// Per cent of `maxMessageSize` from which on a message is near it.
const NEAR_PER_CENT: i64 = 80;
/// How far a client's clock may be ahead, milliseconds.
const AHEAD_MS: i64 = 5_000;

/// Who uses a topic.
pub(super) struct Use {
    topic: String,
    /// Messages that can be read; those from before the server's start do not count, because nobody knows who has read them.
    new: i64,
    /// Whether it never had a message.
    is_empty: bool,
    /// The groups that read it or subscribe to it.
    readers: Vec<String>,
    /// Whether anybody has got a message of it since the start.
    was_read: bool,
}

/// The latest messages of a topic.
pub(super) struct Latest {
    config: Arc<TopicConfig>,
    largest_bytes: i64,
    /// The last message of each queue.
    last: Vec<QueueEntry>,
}

impl Look<'_> {
    /// Returns the latest messages of the topics that have any.
    fn latest_by_topic(&self) -> &[Latest] {
        let of_topic = |config: Arc<TopicConfig>| {
            let queues: Vec<_> = self.latest_by_queue(&config, SIZES_MAX).collect();
            let largest_bytes = queues.iter().flatten().map(|entry| i64::from(entry.size)).max()?;
            let last = queues.into_iter().filter_map(|mut entries| entries.pop()).collect();
            Some(Latest { config, largest_bytes, last })
        };
        self.latest.get_or_init(|| self.own_topics().filter_map(of_topic).collect())
    }

    /// Returns who uses each topic, also topics that do not exist and that somebody subscribes to.
    fn uses(&self) -> &[Use] {
        self.topics.get_or_init(|| {
            let broker = self.broker;
            let readers = match &self.focus {
                Some(topics) => self.readers_of(topics),
                None => self.readers_of_all(),
            };
            let of_topic = |(topic, readers): (CompactString, Vec<String>)| {
                let (config, stats) = (broker.topics.get(&topic), broker.stats.find_topic(&topic));
                let stored = stats.as_ref().map_or(0, |stats| stats.stored().0 as i64);
                let bounds = config.map_or_default(|config| broker.topic_bounds(&config));
                Use {
                    new: bounds.iter().map(|queue| queue.messages()).sum::<i64>().min(stored),
                    is_empty: bounds.iter().all(|queue| queue.max == 0),
                    readers,
                    was_read: stats.is_some_and(|stats| stats.was_read()),
                    topic: topic.into(),
                }
            };
            readers.into_iter().map(of_topic).collect()
        })
    }

    /// Returns the groups of each of these topics, also those that are not among [`Look::groups`].
    fn readers_of(&self, topics: &BTreeSet<String>) -> Vec<(CompactString, Vec<String>)> {
        let (consumers, now_ms) = (&self.broker.consumers, self.broker.clock.liveness_ms());
        let ended = if self.is_over {
            [consumers.names(), consumers.last_left(usize::MAX)].concat()
        } else {
            Vec::new()
        };
        let ended: Vec<_> = ended
            .iter()
            .filter(|name| focus::is_checked(self.broker, name))
            .filter_map(|name| Some((name, consumers.lately(name, now_ms)?)))
            .collect();
        let of_topic = |topic: &String| {
            let subscribed = ended.iter().filter(|(_, group)| group.topics().any(|it| it == topic));
            let readers =
                subscribed.map(|(name, _)| String::clone(name)).chain(focus::readers(self.broker, topic));
            let readers: BTreeSet<String> = readers.collect_tree();
            (topic.into(), Vec::from_iter(readers))
        };
        topics.iter().filter(|topic| self.is_own(topic)).map(of_topic).collect()
    }

    /// Returns the groups of each topic, sorted by topic.
    fn readers_of_all(&self) -> Vec<(CompactString, Vec<String>)> {
        let mut readers = foldhash::HashMap::<CompactString, Vec<String>>::default();
        for group in &self.groups {
            let mut add = |topic: &str| {
                let known = self.is_own(topic).then(|| readers.entry(topic.into()).or_default());
                if let Some(known) = known.filter(|known| known.last() != Some(group)) {
                    known.push(group.clone());
                }
            };
            self.group(group).into_iter().flat_map(ConsumerGroup::topics).for_each(&mut add);
            self.broker.each_committed_topic(group, &mut add);
        }
        for config in self.own_topics() {
            readers.entry(config.topic_name.as_str().into()).or_default();
        }
        let mut readers = Vec::from_iter(readers);
        readers.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        readers
    }

    fn unread(&self) -> impl Iterator<Item = &Use> {
        self.uses().iter().filter(|it| it.new > 0 && it.readers.is_empty() && !it.was_read)
    }

    /// Returns the topics that somebody reads and that never had a message, nor have one on its way; each with the one that
    /// was probably meant.
    fn empty(&self) -> Vec<(&Use, Option<&str>)> {
        let mut empty: Vec<_> =
            self.uses().iter().filter(|it| it.is_empty && !it.readers.is_empty()).collect();
        if !empty.is_empty() {
            let delayed = self.broker.with_delayed(&empty.iter().map(|it| &*it.topic).collect_tree());
            empty.retain(|it| !delayed.contains(&*it.topic) && !self.broker.has_undecided(&it.topic));
        }
        let (unread, budget) = (self.unread().map(|it| &*it.topic).collect::<Vec<_>>(), WorkBudget::new());
        let near = |topic: &str| {
            meant(topic, unread.iter().copied().take_while(|other| budget.compare(topic, other)))
        };
        let empty = empty.into_iter().map(|it| (it, near(&it.topic))).collect();
        if budget.is_spent() {
            self.skip(Skipped::Topics);
        }
        empty
    }
}

/// Topics that are read and empty, while another one with nearly the same name is written and not read.
pub(super) fn misspelt_topic(look: &Look<'_>) -> Vec<Symptom> {
    let found = |(it, near): (&Use, Option<&str>)| {
        let (topic, near) = (&it.topic, near?);
        Some(Symptom {
            subject: subject::topic(topic),
            detail: coded!(
                "misspelt-topic",
                "group \"{group}\" subscribes to the empty topic \"{topic}\", while topic \"{similar}\" \
                 has messages and no consumer; one name is probably misspelled",
                group = it.readers[0],
                topic,
                similar = near
            ),
            remedy: coded!(
                "remedy-match-topic-names",
                "use the same topic name in producers and consumers; with `--strict-topics` the server \
                 rejects \"{topic}\" instead of creating it",
                topic
            ),
            evidence: json!({"topic": topic, "groups": it.readers, "near": near}),
        })
    };
    look.empty().into_iter().filter_map(found).collect()
}

/// Other topics that are read and empty.
pub(super) fn empty_topic(look: &Look<'_>) -> Vec<Symptom> {
    let found = |(it, _): (&Use, Option<&str>)| {
        let topic = &it.topic;
        Symptom {
            subject: subject::topic(topic),
            detail: coded!(
                "empty-topic",
                "group \"{group}\" subscribes to topic \"{topic}\", which has not received a message yet",
                group = it.readers[0],
                topic
            ),
            remedy: coded!(
                "remedy-check-producer",
                "check that the producer is running and sends to this topic"
            ),
            evidence: json!({"topic": topic, "groups": it.readers}),
        }
    };
    look.empty().into_iter().filter(|(_, near)| near.is_none()).take(OF_A_KIND_MAX).map(found).collect()
}

/// Topics whose messages nobody has read.
pub(super) fn unread_topic(look: &Look<'_>) -> Vec<Symptom> {
    let found = |it: &Use| {
        let topic = &it.topic;
        Symptom {
            subject: subject::topic(topic),
            detail: coded!(
                "unread-topic",
                "topic \"{topic}\" has {messages} that no consumer group has read yet",
                messages = messages(it.new),
                topic
            ),
            remedy: coded!(
                "remedy-check-consumer",
                "check that the consumer is running and subscribes to this topic"
            ),
            evidence: json!({"topic": topic, "messages": it.new}),
        }
    };
    look.unread().take(OF_A_KIND_MAX).map(found).collect()
}

/// Messages that could hardly be longer.
pub(super) fn message_near_limit(look: &Look<'_>) -> Vec<Symptom> {
    let limit = i64::from(look.broker.keys().max_message_size);
    let mut all = Vec::new();
    for latest in look.latest_by_topic().iter().filter(|it| it.largest_bytes * 100 >= limit * NEAR_PER_CENT) {
        let (topic, bytes) = (&latest.config.topic_name, latest.largest_bytes);
        all.push(Symptom {
            subject: subject::topic(topic),
            detail: coded!(
                "message-near-limit",
                "a message in topic \"{topic}\" is {bytes} bytes, close to the limit of {limit} \
                 (maxMessageSize)",
                topic,
                bytes,
                limit
            ),
            remedy: coded!(
                "remedy-shrink-messages",
                "store large payloads elsewhere and send a reference, or raise the limit on the broker \
                 and in every producer"
            ),
            evidence: json!({"topic": topic, "bytes": bytes, "limit": limit}),
        });
    }
    all
}

/// Producers whose clock is ahead of the machine's. One that is behind cannot be told from a message that was sent on later.
pub(super) fn client_clock_ahead(look: &Look<'_>) -> Vec<Symptom> {
    if look.broker.clock.skew_ms() != 0 {
        // The times of messages are those of a clock that somebody has moved.
        return Vec::new();
    }
    let mut all = Vec::new();
    for Latest { config, last, .. } in look.latest_by_topic() {
        let ahead = last.iter().find_map(|entry| {
            let ahead_ms = look.broker.store.born_ahead_ms(entry).filter(|ms| *ms > AHEAD_MS)?;
            Some((MessageRecord::decode(&look.record(entry)?).ok()?.born_host, ahead_ms))
        });
        let Some((client, ahead_ms)) = ahead else { continue };
        let ahead = jiff::SignedDuration::from_secs((ahead_ms + 500) / 1_000);
        all.push(Symptom {
            subject: coded!("subject-client", "client {client}", client = client.ip()),
            detail: coded!(
                "client-clock-ahead",
                "the clock of client {client} is ahead: it sent a message to topic \"{topic}\" with a \
                 born time {ahead} in the future",
                client,
                topic = config.topic_name,
                ahead = format!("{ahead:#}")
            ),
            remedy: coded!(
                "remedy-set-client-clock",
                "synchronize that machine's clock (NTP); otherwise its scheduled messages arrive late by \
                 the same amount"
            ),
            evidence: json!({"client": client, "topic": config.topic_name, "ahead_ms": ahead_ms}),
        });
    }
    all
}
