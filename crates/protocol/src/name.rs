//! Names of topics and groups: which are legal, which belong to the system.
//!
//! Every name that comes from outside passes here before it becomes a key of a table or a part of a path.
//! Mirrors `TopicValidator` and the prefixes of `MixAll`; the texts are those of the released 5.3.3.

use rmq_lite_text::{CodedText, coded};

/// Prefix of the topic that holds a group's retries.
pub const RETRY_PREFIX: &str = "%RETRY%";
/// Prefix of the topic that holds a group's dead letters.
pub const DLQ_PREFIX: &str = "%DLQ%";
/// A field by which rmq-lite's own client says that a route request must not create the topic. Apache ignores it.
#[doc(hidden)]
pub const CHECK_ONLY_FIELD: &str = "rmqLiteCheckOnly";
/// The topic whose configuration new topics inherit.
pub const AUTO_CREATE_TOPIC: &str = "TBW102";
/// Where messages with a delay level wait.
pub const SCHEDULE_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
/// Where transactional messages wait for their outcome.
pub const TRANS_HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// Where outcomes of transactional messages are noted.
pub const TRANS_OP_HALF_TOPIC: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
/// Where half messages end up that were checked too often.
pub const TRANS_CHECK_MAX_TIME_TOPIC: &str = "TRANS_CHECK_MAX_TIME_TOPIC";
/// Where clients send traces of their messages.
pub const TRACE_TOPIC: &str = "RMQ_SYS_TRACE_TOPIC";
/// Where messages for an exact time wait.
pub const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";
/// Topic of the reference's self test.
pub const SELF_TEST_TOPIC: &str = "SELF_TEST_TOPIC";
/// Topic of the reference's benchmark.
pub const BENCHMARK_TOPIC: &str = "BenchmarkTest";
/// Topic to which the reference once reported offsets that left the queue.
pub const OFFSET_MOVED_EVENT: &str = "OFFSET_MOVED_EVENT";
/// Prefix of further topics of the system.
pub const SYSTEM_TOPIC_PREFIX: &str = "rmq_sys_";
/// Prefix of the system's own groups.
pub const SYSTEM_GROUP_PREFIX: &str = "CID_RMQ_SYS_";
/// The group that every Java client joins as a producer, consumers too: they send back failed messages with it.
pub const INNER_PRODUCERS: &str = "CLIENT_INNER_PRODUCER";
/// Group of mqadmin's readers.
pub const TOOLS_CONSUMER_GROUP: &str = "TOOLS_CONSUMER";

/// Longest topic name in bytes.
pub const TOPIC_BYTES_MAX: usize = 127;
/// Longest name of a retry or dead letter topic in bytes.
pub const RETRY_TOPIC_BYTES_MAX: usize = 255;
/// Longest group name in bytes (`Validators.CHARACTER_MAX_LENGTH`); later versions of the reference allow 120. A group
/// with a name over 248 bytes cannot send messages back: its retry topic would be too long, see [`validate_topic`].
pub const GROUP_BYTES_MAX: usize = 255;

/// Longest client id or group name that is accepted from a client, far beyond any real one.
pub const CLIENT_NAME_BYTES_MAX: usize = 1_024;

/// Topics that the system owns on every broker.
pub const SYSTEM_TOPICS: [&str; 10] = [
    AUTO_CREATE_TOPIC,
    SCHEDULE_TOPIC,
    BENCHMARK_TOPIC,
    TRANS_HALF_TOPIC,
    TRACE_TOPIC,
    TRANS_OP_HALF_TOPIC,
    TRANS_CHECK_MAX_TIME_TOPIC,
    SELF_TEST_TOPIC,
    OFFSET_MOVED_EVENT,
    "CHECKPOINT_TOPIC",
];

/// Those of [`SYSTEM_TOPICS`] to which clients may send. The reference reserves the last one for RocksDB; here it is a
/// topic like any other.
const FOR_CLIENTS: [&str; 4] = [AUTO_CREATE_TOPIC, BENCHMARK_TOPIC, TRACE_TOPIC, "CHECKPOINT_TOPIC"];
/// Prefix of the topics for traces from clients whose `AccessChannel` is `CLOUD`.
const TRACE_DATA_PREFIX: &str = "rmq_sys_TRACE_DATA_";

/// Groups that every broker has (`SubscriptionGroupManager.init`).
pub const PREDEFINED_GROUPS: [&str; 8] = [
    TOOLS_CONSUMER_GROUP,
    "FILTERSRV_CONSUMER",
    "SELF_TEST_C_GROUP",
    "CID_ONS-HTTP-PROXY",
    "CID_ONSAPI_PULL",
    "CID_ONSAPI_PERMISSION",
    "CID_ONSAPI_OWNER",
    "CID_RMQ_SYS_TRANS",
];

/// Returns the topic of a group's retries.
pub fn retry_topic(group: &str) -> String {
    [RETRY_PREFIX, group].concat()
}

/// Returns the topics in which retries of a group's popped messages can be. Apache writes the second form under
/// `enableRetryTopicV2`.
pub fn retry_topics(topic: &str, group: &str) -> [String; 2] {
    ["_", "+"].map(|separator| [RETRY_PREFIX, group, separator, topic].concat())
}

/// Returns the topic itself, also for the topic of a group's retries of it.
pub fn normal_topic<'a>(topic: &'a str, group: &str) -> &'a str {
    let rest = topic.strip_prefix(RETRY_PREFIX).and_then(|rest| rest.strip_prefix(group));
    rest.and_then(|rest| rest.strip_prefix(['_', '+'])).unwrap_or(topic)
}

/// Returns the topic of a group's dead letters.
pub fn dlq_topic(group: &str) -> String {
    [DLQ_PREFIX, group].concat()
}

/// Says whether the system owns this topic on every broker; [`own_topics`] returns those that are named after one
/// broker.
pub fn is_system_topic(topic: &str) -> bool {
    topic.starts_with(SYSTEM_TOPIC_PREFIX) || SYSTEM_TOPICS.contains(&topic)
}

/// Returns the system topics named after a cluster and a broker; the last one is for replies.
pub fn own_topics(cluster: &str, broker_name: &str) -> [String; 3] {
    [cluster.to_owned(), broker_name.to_owned(), format!("{cluster}_REPLY_TOPIC")]
}

/// Says whether Apache's broker or proxy makes this topic for itself, although it is not among the system topics.
#[doc(hidden)]
pub fn is_apache_internal_topic(topic: &str) -> bool {
    ["RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC", "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC", "DefaultHeartBeatSyncerTopic"]
        .contains(&topic)
}

/// The group in which Apache's proxies read each other's heartbeats.
#[doc(hidden)]
pub const HEARTBEAT_SYNCER_GROUP: &str = "CID_DefaultHeartBeatSyncerTopic";

/// Says whether clients may not send to this topic, because the broker itself reads what is in it.
///
/// These are all system topics except those meant for clients. `TopicValidator.isNotAllowedSendTopic` lists only six,
/// so that on the reference any client can write acknowledgements into the revive log.
pub fn is_sending_forbidden(topic: &str) -> bool {
    is_system_topic(topic) && !FOR_CLIENTS.contains(&topic) && !topic.starts_with(TRACE_DATA_PREFIX)
}

/// Says whether the system owns this group (`MixAll.isSysConsumerGroup` and the predefined ones).
pub fn is_system_group(group: &str) -> bool {
    group.starts_with(SYSTEM_GROUP_PREFIX) || PREDEFINED_GROUPS.contains(&group)
}

/// Refuses a topic name that is blank, has an illegal character or is too long; the text is the remark.
pub fn validate_topic(topic: &str) -> Result<(), String> {
    check_topic(topic).map_err(String::from)
}

/// As [`validate_topic`], for a name that comes from the broker itself or from a file. It may also have the second form
/// of the retry topic of popped messages, `%RETRY%<group>+<topic>`, whose `+` is illegal elsewhere.
pub fn validate_kept_topic(topic: &str) -> Result<(), String> {
    check_kept_topic(topic).map_err(String::from)
}

/// Refuses a group and a topic whose names together are too long for the retry topic of popped messages.
pub fn validate_popped(group: &str, topic: &str) -> Result<(), String> {
    check_popped(group, topic).map_err(String::from)
}

/// Refuses a group name that is blank, has an illegal character or is too long; the text is the remark.
pub fn validate_group(group: &str) -> Result<(), String> {
    check_group(group).map_err(String::from)
}

/// Says whether a topic holds the retries or the dead letters of a group.
#[doc(hidden)]
#[inline]
pub fn is_group_topic(topic: &str) -> bool {
    topic.starts_with(RETRY_PREFIX) || topic.starts_with(DLQ_PREFIX)
}

/// As [`validate_topic`], with a coded error.
#[doc(hidden)]
pub fn check_topic(topic: &str) -> Result<(), CodedText> {
    check(topic_noun, topic, if is_group_topic(topic) { RETRY_TOPIC_BYTES_MAX } else { TOPIC_BYTES_MAX })
}

/// As [`validate_kept_topic`], with a coded error.
#[doc(hidden)]
pub fn check_kept_topic(topic: &str) -> Result<(), CodedText> {
    let second_form = topic.strip_prefix(RETRY_PREFIX).and_then(|rest| rest.split_once('+'));
    let Some((group, of)) = second_form else { return check_topic(topic) };
    check_group(group)?;
    check(topic_noun, of, TOPIC_BYTES_MAX)?;
    check_popped(group, of)
}

/// As [`validate_popped`], with a coded error.
#[doc(hidden)]
pub fn check_popped(group: &str, topic: &str) -> Result<(), CodedText> {
    let (bytes, limit) = (group.len() + topic.len(), RETRY_TOPIC_BYTES_MAX - RETRY_PREFIX.len() - 1);
    if bytes <= limit {
        return Ok(());
    }
    Err(coded!(
        "pop-names-too-long",
        "the group and topic names have {bytes} characters together, but the POP retry topic \
         %RETRY%<group>_<topic> allows at most {limit}; shorten one name, or use pull consumption",
        limit,
        bytes
    ))
}

/// As [`validate_group`], with a coded error.
#[doc(hidden)]
pub fn check_group(group: &str) -> Result<(), CodedText> {
    check(|| coded!("name-of-group", "group"), group, GROUP_BYTES_MAX)
}

fn check(kind: fn() -> CodedText, name: &str, bytes_max: usize) -> Result<(), CodedText> {
    if name.trim().is_empty() {
        return Err(coded!("name-blank", "The specified {kind} is blank.", kind = kind()));
    }
    if !name.bytes().all(is_legal) {
        return Err(coded!(
            "name-illegal",
            "The specified {kind} contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$",
            kind = kind()
        ));
    }
    if name.len() > bytes_max {
        return Err(coded!(
            "name-too-long",
            "The specified {kind} is longer than {kind} max length.",
            kind = kind()
        ));
    }
    Ok(())
}

fn topic_noun() -> CodedText {
    coded!("name-of-topic", "topic")
}

fn is_legal(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names of popped retries go both ways, with underscores in group and topic.
    #[test]
    fn topics_of_popped_retries() {
        for topic in retry_topics("a_b", "g_h") {
            assert_eq!(normal_topic(&topic, "g_h"), "a_b");
        }
        assert_eq!(retry_topics("a_b", "g_h")[0], "%RETRY%g_h_a_b");
        assert_eq!(normal_topic("a_b", "g_h"), "a_b");
        assert_eq!(normal_topic("%RETRY%g_h", "g_h"), "%RETRY%g_h");
    }

    /// Hostile names are refused with the released wording, and the wording never repeats the name.
    #[test]
    fn names_from_outside() {
        let long = "x".repeat(64 * 1024);
        for (topic, remark) in [
            ("", "The specified topic is blank."),
            ("  ", "The specified topic is blank."),
            (
                "../../etc",
                "The specified topic contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$",
            ),
            ("a\0b", "The specified topic contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$"),
            ("主题", "The specified topic contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$"),
            (&long, "The specified topic is longer than topic max length."),
        ] {
            assert_eq!(validate_topic(topic).unwrap_err(), remark);
        }
        for group in ["", "../g", "a/b", "g\0", "<b>", &long, &"g".repeat(256)] {
            assert!(validate_group(group).is_err(), "{}", &group[..group.len().min(20)]);
        }
    }

    /// A group name of 120 bytes leaves room for every retry topic, even with the longest topic name; one of 248 bytes
    /// still has its plain retry topic.
    #[test]
    fn limits_fit_together() {
        let (group, topic) = ("g".repeat(120), "t".repeat(TOPIC_BYTES_MAX));
        validate_group(&group).unwrap();
        validate_topic(&topic).unwrap();
        validate_popped(&group, &topic).unwrap();
        assert!(
            validate_popped(&"g".repeat(121), &topic).unwrap_err().contains("have 248 characters together")
        );
        validate_topic(&retry_topic(&"g".repeat(248))).unwrap();
        assert!(validate_topic(&retry_topic(&"g".repeat(249))).is_err());
        validate_group(&"g".repeat(GROUP_BYTES_MAX)).unwrap();
        validate_topic(&format!("{}_{topic}", retry_topic(&group))).unwrap();
        validate_topic(&dlq_topic(&group)).unwrap();
        for legal in
            [topic.as_str(), "%RETRY%g", "%RETRY%g_t", "%RETRY%g+t", &format!("%RETRY%{group}+{topic}")]
        {
            validate_kept_topic(legal).unwrap();
        }
        for illegal in [
            "g+t",
            "%DLQ%g+t",
            "%RETRY%+t",
            "%RETRY%g+",
            "%RETRY%g+t+t",
            "%RETRY%../g+t",
            "%RETRY%g+a/b",
            &format!("%RETRY%{group}g+{topic}"),
        ] {
            assert!(validate_kept_topic(illegal).is_err(), "{illegal}");
        }
        assert!(validate_topic(&"t".repeat(TOPIC_BYTES_MAX + 1)).is_err());
    }

    /// Clients cannot send to topics that the broker reads itself, whatever name it gives them later. Topics for tools,
    /// benchmark and traces are open.
    #[test]
    fn topics_to_send_to() {
        for closed in [
            SCHEDULE_TOPIC,
            TRANS_HALF_TOPIC,
            TRANS_OP_HALF_TOPIC,
            TRANS_CHECK_MAX_TIME_TOPIC,
            SELF_TEST_TOPIC,
            OFFSET_MOVED_EVENT,
            TIMER_TOPIC,
            "rmq_sys_REVIVE_LOG_DefaultCluster",
            "rmq_sys_SYNC_BROKER_MEMBER_b",
            "rmq_sys_new",
        ] {
            assert!(is_sending_forbidden(closed), "{closed}");
        }
        let [cluster, broker_name, reply] = own_topics("DefaultCluster", "broker-a");
        for open in [
            AUTO_CREATE_TOPIC,
            BENCHMARK_TOPIC,
            TRACE_TOPIC,
            "rmq_sys_TRACE_DATA_cn",
            &cluster,
            &broker_name,
            &reply,
            "%RETRY%g",
            "%DLQ%g",
            "Orders",
        ] {
            assert!(!is_sending_forbidden(open), "{open}");
        }
    }

    /// The system's topics are known by name and by prefix.
    #[test]
    fn system_names() {
        assert!(is_system_topic("TBW102") && is_system_topic("rmq_sys_anything"));
        assert!(!is_system_topic("Orders") && !is_system_topic("%RETRY%g"));
        assert!(
            is_system_group("CID_RMQ_SYS_X") && is_system_group("TOOLS_CONSUMER") && !is_system_group("g")
        );
    }
}
