//! The subjects that several kinds of findings share.

use rmq_lite_text::{CodedText, coded};

pub(super) fn broker(name: &str) -> CodedText {
    coded!("subject-broker", "broker {name}", name)
}

pub(super) fn group(group: &str) -> CodedText {
    coded!("subject-group", "group {group}", group)
}

pub(super) fn topic(topic: &str) -> CodedText {
    coded!("subject-topic", "topic {topic}", topic)
}

pub(super) fn group_and_topic(group: &str, topic: &str) -> CodedText {
    coded!("subject-group-and-topic", "group {group}, topic {topic}", group, topic)
}
