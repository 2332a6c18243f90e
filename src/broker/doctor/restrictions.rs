//! Findings about consumer groups that a setting keeps from reading.

use rmq_lite_text::coded;
use serde_json::json;

use super::blocked::set_key;
use super::{Look, OF_A_KIND_MAX, Symptom, subject};
use crate::broker::Broker;
use crate::broker::client::ConsumerGroup;
use crate::broker::rejected_reads::{Rejection, Restriction, rejections};
use crate::broker::topic::perm;
use crate::escape::{shell_operand, shell_word};

/// These apply to every kind of consumer, so they need no rejection as evidence.
const GENERAL: [Restriction; 2] = [Restriction::GroupDisabled, Restriction::TopicUnreadable];

impl Look<'_> {
    fn rejections(&self) -> &[Rejection] {
        self.rejections.get_or_init(|| rejections(self.broker))
    }
}

/// Says whether another finding explains why a group does not read a queue.
pub(super) fn explains_unread_queue(look: &Look<'_>, group: &str, topic: &str, queue_id: i32) -> bool {
    let broker = look.broker;
    let is_beyond = || broker.topics.with(topic, |known| queue_id >= known.config.read_queue_nums);
    broker.keys().broker_permission & perm::READ == 0
        || is_restricted(look, group, topic)
        || look.is_own(topic) && is_beyond() == Some(true)
}

/// Says whether [`consumption_forbidden`] explains why an online group does not read a topic.
fn is_restricted(look: &Look<'_>, group: &str, topic: &str) -> bool {
    GENERAL.iter().any(|it| it.holds(look.broker, group, topic))
        || look.rejections().iter().any(|it| it.0 == group && (it.2 == topic || !it.1.is_of_topic()))
}

/// Groups that are online or were just rejected, and that a setting keeps from reading.
pub(super) fn consumption_forbidden(look: &Look<'_>) -> Vec<Symptom> {
    let (broker, mut all) = (look.broker, look.rejections().to_vec());
    all.retain(|(group, _, topic)| look.concerns(group, topic));
    for group in &look.groups {
        for topic in look.group(group).into_iter().flat_map(ConsumerGroup::topics) {
            let general = GENERAL.into_iter().find(|it| it.holds(broker, group, topic));
            all.extend(general.map(|it| (group.clone(), it, topic.to_owned())));
        }
    }
    // A user's topic comes before the group's retry topic.
    all.sort_by_cached_key(|(group, restriction, topic)| {
        (group.clone(), *restriction, !look.is_own(topic), topic.clone())
    });
    all.dedup_by(|one, other| {
        (&one.0, one.1) == (&other.0, other.1) && (!one.1.is_of_topic() || one.2 == other.2)
    });
    let found = |(group, restriction, topic): &Rejection| describe(broker, *restriction, group, topic);
    all.iter().take(OF_A_KIND_MAX).map(found).collect()
}

fn describe(broker: &Broker, restriction: Restriction, group: &str, topic: &str) -> Symptom {
    let of_group = |detail, remedy| Symptom {
        subject: subject::group(group),
        detail,
        remedy,
        evidence: json!({"group": group}),
    };
    let of_both = |detail, remedy| Symptom {
        subject: subject::group_and_topic(group, topic),
        detail,
        remedy,
        evidence: json!({"group": group, "topic": topic}),
    };
    match restriction {
        Restriction::GroupMissing => of_both(
            coded!(
                "group-missing",
                "group \"{group}\" does not exist and autoCreateSubscriptionGroup is false, so its consumers \
                 receive nothing",
                group
            ),
            coded!(
                "remedy-create-group",
                "run `rmq-lite group create {group_argument}`",
                group_argument = shell_operand(group)
            ),
        ),
        Restriction::LitePullDisabled => of_both(
            coded!(
                "lite-pull-disabled",
                "the broker rejects the lite pull consumers of group \"{group}\", because litePullMessageEnable \
                 is false",
                group
            ),
            set_key(broker, "litePullMessageEnable", true),
        ),
        Restriction::GroupDisabled => of_group(
            coded!(
                "group-disabled",
                "group \"{group}\" is disabled, so its consumers receive nothing",
                group
            ),
            coded!(
                "remedy-enable-group",
                "run `rmq-lite group set --enabled true {group_argument}`",
                group_argument = shell_operand(group)
            ),
        ),
        Restriction::BroadcastingDisabled => of_group(
            coded!(
                "broadcasting-disabled",
                "group \"{group}\" does not allow broadcasting, so its broadcasting consumers receive nothing",
                group
            ),
            coded!(
                "remedy-enable-broadcasting",
                "run `mqadmin updateSubGroup -c {cluster} -g {group} -d true` with the group's other settings",
                cluster = shell_word(&broker.keys().broker_cluster_name).to_string(),
                group = shell_word(group).to_string()
            ),
        ),
        Restriction::TopicUnreadable => of_both(
            coded!(
                "topic-unreadable",
                "group \"{group}\" subscribes to topic \"{topic}\", which is not readable",
                group,
                topic
            ),
            coded!(
                "remedy-make-topic-readable",
                "run `rmq-lite topic set --readable true {topic_argument}`",
                topic_argument = shell_operand(topic)
            ),
        ),
        Restriction::TopicForbidden => of_both(
            coded!(
                "topic-forbidden-for-group",
                "group \"{group}\" is forbidden to pull from topic \"{topic}\"",
                group,
                topic
            ),
            coded!(
                "remedy-allow-topic-for-group",
                "allow it with the Java admin client's updateAndGetGroupReadForbidden"
            ),
        ),
    }
}
