//! Fixed reasons for rejecting a put. [`super::PutError`] carries only their English; [`with_code`] finds the code.

use std::sync::LazyLock;

use rmq_lite_text::{CodedText, coded};

pub(crate) static NOT_LEADER: LazyLock<CodedText> =
    LazyLock::new(|| coded!("not-leader", "this broker is not the leader of its group"));
pub(crate) static HANDING_OVER: LazyLock<CodedText> = LazyLock::new(|| {
    coded!("leader-handing-over", "this broker is transferring leadership to another member")
});
pub(crate) static TOPIC_DELETION: LazyLock<CodedText> =
    LazyLock::new(|| coded!("topic-being-deleted", "the topic is being deleted"));
pub(crate) static TOO_MANY_UNCOMMITTED: LazyLock<CodedText> = LazyLock::new(|| {
    coded!(
        "too-many-uncommitted-messages",
        "too many messages are waiting for acknowledgement by a majority of the Raft group"
    )
});
pub(crate) static SLAVE: LazyLock<CodedText> =
    LazyLock::new(|| coded!("store-of-slave", "this broker is a slave"));
pub(crate) static DISK_FULL_FAULT: LazyLock<CodedText> =
    LazyLock::new(|| coded!("disk-full-fault", "the disk is full (injected fault)"));
pub(crate) static FIELD_TOO_LARGE: LazyLock<CodedText> =
    LazyLock::new(|| coded!("record-field-too-large", "a field is too large for a message record"));
pub(crate) static LMQ_QUOTA: LazyLock<CodedText> = LazyLock::new(|| {
    coded!(
        "lmq-quota-exceeded",
        "the broker has reached its limit of LMQs and lite topics (maxLmqConsumeQueueNum if enableLmqQuota is \
         set, otherwise 1000000); let unused ones expire, or raise the quota"
    )
});
pub(crate) static TOPIC_IS_LMQ: LazyLock<CodedText> = LazyLock::new(|| {
    coded!(
        "topic-is-lmq",
        "the topic is an LMQ; send to an ordinary topic, and name the LMQ in the property INNER_MULTI_DISPATCH"
    )
});

/// Returns the reason above that has this text; any other text is wrapped as it is.
pub(crate) fn with_code(text: &str) -> CodedText {
    let all = [
        &*NOT_LEADER,
        &*HANDING_OVER,
        &*TOPIC_DELETION,
        &*TOO_MANY_UNCOMMITTED,
        &*SLAVE,
        &*DISK_FULL_FAULT,
        &*FIELD_TOO_LARGE,
        &*LMQ_QUOTA,
        &*TOPIC_IS_LMQ,
    ];
    all.into_iter()
        .find(|reason| reason.as_str() == text)
        .cloned()
        .unwrap_or_else(|| CodedText::of_error(text))
}
