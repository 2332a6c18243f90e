//! The table of conveniences. Strict mode, `docs/strict.md` and the doctor's findings all come from it.

use rmq_lite_text::{CodedText, coded};

use crate::config::keys::BrokerKeys;
use crate::config::strict::ApacheVersion::{self, V5_3, V5_5};
use crate::escape::shell_word;

/// Something that works here and may not on Apache. Each says what `name` and `value` of its uses are; "" if nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Convenience {
    /// A route request or a gRPC send creates a topic. Name: the topic; value: its queues.
    TopicOnFirstUse,
    /// A listener creates a dead-letter queue. Name: the topic; value: its queues.
    DlqOnFirstUse,
    /// A send creates a topic through `TBW102`. Name: the topic; value: its queues.
    TopicAutoCreation,
    /// A consumer creates its group. Name: the group.
    GroupOnFirstUse,
    /// A topic without `message.type` takes a gRPC message. Name: the topic; value: `NORMAL`, `FIFO`, `LITE`, ….
    AnyMessageType,
    /// A gRPC consumer gets a message group in order without `consumeMessageOrderly`. Name: the group.
    FifoWithoutOrderlyGroup,
    /// A gRPC message is delayed by more than a day. Name: the topic.
    LongDelay,
    /// A consumer filters with SQL92. Name: the group; value: the topic.
    SqlFilter,
    /// A client writes message traces.
    TraceTopic,
    /// A group's name has more than 120 characters. Name: the group.
    LongGroupName,
    /// A lite topic or LMQ is used without `enableLmq` and `enableMultiDispatch`.
    LiteWithoutLmq,
    /// A lite consumer binds its group. Name: the group; value: the parent topic.
    LiteGroupBinding,
    /// A lite consumer starts at a timestamp. Name: the group.
    LiteOffsetByTimestamp,
    /// An expired lite topic stays because it has unread messages. Name: the parent topic.
    UnreadLiteTopicKept,
    /// POP orders the messages of a topic without `message.type` by priority. Name: the topic.
    PriorityOnUntypedTopic,
    /// A topic is compacted sooner than Apache would. Name: the topic.
    EarlyCompaction,
    /// A gRPC receive waits for less than 5 s. Name: the group.
    AnyPollingTime,
    /// A gRPC producer ends a transaction more than 30 s after its send or its last check. Name: the topic.
    LateEndTransaction,
    /// A transaction is checked by the schedule of fast timings.
    EarlyTransactionCheck,
    /// `SYNC_MASTER` waits for a slave without `inSyncReplicas`.
    SyncMasterWaits,
    /// A disconnected gRPC client is dropped after 12 s instead of two minutes.
    EarlyClientExpiry,
    /// A disconnected consumer loses its queue locks at once.
    EarlyLockRelease,
    /// A reply reaches a client that has sent no heartbeat.
    ReplyBeforeHeartbeat,
    /// A message has a priority, or a topic the type PRIORITY. Name: the topic.
    PriorityMessages,
    /// A message has a lite topic, a topic the type LITE, or a client is a lite consumer. Name: the parent topic.
    LiteTopics,
    /// A change of the invisible time has `suspend`. Name: the group.
    Suspend,
    /// Messages are queried by tag. Name: the topic.
    QueryByTag,
    /// A request has a code that 5.3 does not know. Name: the name of the code.
    NewerRequest,
}

impl Convenience {
    pub(super) const fn bit(self) -> u64 {
        1 << self as u32
    }

    pub(super) fn is_off_with_strict_topics(self) -> bool {
        matches!(
            self,
            Self::TopicOnFirstUse | Self::DlqOnFirstUse | Self::AnyMessageType | Self::PriorityOnUntypedTopic
        )
    }

    pub(crate) fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }
}

/// One difference from Apache.
pub(crate) struct Row {
    pub(crate) convenience: Convenience,
    /// The behavior in the default mode, for the manual.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test generates the manual"))]
    pub(crate) here: &'static str,
    /// The behavior of Apache and of strict mode, for the manual.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test generates the manual"))]
    pub(crate) apache: &'static str,
    /// The Apache versions on which it works with the default configuration.
    pub(super) works_on: &'static [ApacheVersion],
    /// The broker keys, with their values, that make it work on Apache.
    pub(crate) keys: &'static [(&'static str, &'static str)],
    /// `None` if the server cannot tell whether a client relied on it.
    pub(crate) report: Option<Report>,
}

/// How the doctor reports the uses of a convenience.
pub(crate) struct Report {
    /// The kind of finding.
    pub(crate) id: &'static str,
    pub(crate) subject: Subject,
    /// Whether a client would fail on Apache's latest version with its default configuration.
    pub(crate) breaks: bool,
    pub(crate) detail: Sentence,
    pub(crate) remedy: Remedy,
}

/// What the name of a use names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    Topic,
    Group,
    Broker,
}

/// What production needs.
#[derive(Clone, Copy)]
pub(crate) enum Remedy {
    /// The mqadmin command that creates the topic or group.
    Command(Sentence),
    /// The row's keys.
    Keys(Sentence),
    /// Something that mqadmin cannot do.
    Advice(fn() -> CodedText),
}

type Sentence = fn(&Facts<'_>) -> CodedText;

/// The values for the sentences about one use.
pub(crate) struct Facts<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
    pub(crate) cluster: &'a str,
    /// The commands that production needs for this use, joined by `&&`.
    pub(crate) command: &'a str,
    /// Whether the topic has received messages of several types.
    pub(crate) is_mixed: bool,
}

impl Row {
    /// Says whether the user has set the keys with which Apache behaves in the same way.
    pub(super) fn is_configured(&self, keys: &BrokerKeys) -> bool {
        let is_set =
            |(key, _): &(&str, &str)| keys.is_explicit(key) && keys.get(key).as_deref() != Some("false");
        !self.keys.is_empty() && self.keys.iter().all(is_set)
    }
}

fn run_command(it: &Facts<'_>) -> CodedText {
    coded!("remedy-provision", "in production, run `{command}`", command = it.command)
}

fn run_command_and_restart(it: &Facts<'_>) -> CodedText {
    coded!(
        "remedy-provision-and-restart",
        "in production, run `{command}` and restart the brokers",
        command = it.command
    )
}

fn use_5_4() -> CodedText {
    coded!("remedy-use-version", "use RocketMQ {version} or later in production", version = "5.4")
}

fn use_5_5() -> CodedText {
    coded!("remedy-use-version", "use RocketMQ {version} or later in production", version = "5.5")
}

/// In the order of [`Convenience`].
pub(crate) static ROWS: &[Row] = &[
    Row {
        convenience: Convenience::TopicOnFirstUse,
        here: "A consumer or a gRPC client creates a missing topic",
        apache: "Only a remoting send creates it; gRPC clients fail, and a consumer finds it up to 30 s late",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "topic-created-on-first-use",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "topic-created-on-first-use",
                    "topic \"{topic}\" was created with {queues} queues when a client asked for it; Apache \
                     RocketMQ would report that it does not exist",
                    topic = it.name,
                    queues = it.value
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::DlqOnFirstUse,
        here: "A listener on `%DLQ%group` gets the first dead letter at once",
        apache: "The topic exists only after the first dead letter, and a listener finds it up to 30 s later",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "dlq-created-on-first-use",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "dlq-created-on-first-use",
                    "dead-letter queue \"{topic}\" was created for a listener; on Apache RocketMQ it does \
                     not exist before the first dead letter",
                    topic = it.name
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::TopicAutoCreation,
        here: "A remoting send creates a missing topic",
        apache: "The same, unless `autoCreateTopicEnable=false`, as is usual in production",
        works_on: &[V5_3, V5_5],
        keys: &[("autoCreateTopicEnable", "true")],
        report: Some(Report {
            id: "topic-auto-created",
            subject: Subject::Topic,
            breaks: false,
            detail: |it| {
                coded!(
                    "topic-auto-created",
                    "a send created topic \"{topic}\", which fails where autoCreateTopicEnable is false",
                    topic = it.name
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::GroupOnFirstUse,
        here: "A consumer creates its group",
        apache: "The same, unless `autoCreateSubscriptionGroup=false`, as is usual in production",
        works_on: &[V5_3, V5_5],
        keys: &[("autoCreateSubscriptionGroup", "true")],
        report: Some(Report {
            id: "group-auto-created",
            subject: Subject::Group,
            breaks: false,
            detail: |it| {
                coded!(
                    "group-auto-created",
                    "a consumer created group \"{group}\", which fails where autoCreateSubscriptionGroup is \
                     false",
                    group = it.name
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::AnyMessageType,
        here: "A topic without `message.type` accepts gRPC messages of every type",
        apache: "It accepts only normal messages",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "topic-needs-type",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "topic-needs-type",
                    "a gRPC client sends {kind} messages to topic \"{topic}\"; Apache RocketMQ rejects them \
                     unless the topic has that type",
                    kind = it.value,
                    topic = it.name
                )
            },
            remedy: Remedy::Command(set_topic_type),
        }),
    },
    Row {
        convenience: Convenience::FifoWithoutOrderlyGroup,
        here: "A gRPC consumer always gets a message group in order",
        apache: "Only if its group has `consumeMessageOrderly`",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "group-needs-orderly",
            subject: Subject::Group,
            breaks: true,
            detail: |it| {
                coded!(
                    "group-needs-orderly",
                    "group \"{group}\" receives FIFO messages; Apache RocketMQ delivers them out of order \
                     unless the group is orderly",
                    group = it.name
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::LongDelay,
        here: "A gRPC message may be delayed by three days",
        apache: "By one day, or by the proxy's `maxDelayTimeMills`",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "delay-too-long",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "delay-too-long",
                    "a gRPC client delayed a message to topic \"{topic}\" by more than a day, which \
                     Apache's proxy rejects",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(|| {
                coded!(
                    "remedy-raise-delay-limit",
                    "set \"maxDelayTimeMills\": 259200000 in your production rmq-proxy.json"
                )
            }),
        }),
    },
    Row {
        convenience: Convenience::SqlFilter,
        here: "Consumers can filter with SQL92",
        apache: "Only with `enablePropertyFilter=true`",
        works_on: &[],
        keys: &[("enablePropertyFilter", "true")],
        report: Some(Report {
            id: "sql-filter-needs-key",
            subject: Subject::Group,
            breaks: true,
            detail: |it| {
                coded!(
                    "sql-filter-needs-key",
                    "group \"{group}\" filters topic \"{topic}\" with SQL92, which an Apache broker rejects \
                     by default",
                    group = it.name,
                    topic = it.value
                )
            },
            remedy: Remedy::Keys(|_| {
                coded!(
                    "remedy-enable-sql-filter",
                    "set {key}=true in your production broker.conf; set it here too to dismiss this note",
                    key = "enablePropertyFilter"
                )
            }),
        }),
    },
    Row {
        convenience: Convenience::TraceTopic,
        here: "The message trace topic exists",
        apache: "Only with `traceTopicEnable=true`",
        works_on: &[],
        keys: &[("traceTopicEnable", "true")],
        report: Some(Report {
            id: "trace-needs-key",
            subject: Subject::Broker,
            breaks: true,
            detail: |_| {
                coded!(
                    "trace-needs-key",
                    "clients write message traces, but an Apache broker has no trace topic without \
                     traceTopicEnable=true"
                )
            },
            remedy: Remedy::Keys(run_command_and_restart),
        }),
    },
    Row {
        convenience: Convenience::LongGroupName,
        here: "A group's name may have 255 characters",
        apache: "255 on 5.3, and 120 since 5.4",
        works_on: &[V5_3],
        keys: &[],
        report: Some(Report {
            id: "group-name-too-long",
            subject: Subject::Group,
            breaks: true,
            detail: |it| {
                coded!(
                    "group-name-over-120",
                    "the name of group \"{group}\" has more than 120 characters, which RocketMQ 5.4 and \
                     later reject",
                    group = it.name
                )
            },
            remedy: Remedy::Advice(|| {
                coded!("remedy-shorten-group-name", "use a group name of at most 120 characters")
            }),
        }),
    },
    Row {
        convenience: Convenience::LiteWithoutLmq,
        here: "Lite topics and LMQ are on",
        apache: "Only with `enableLmq=true` and `enableMultiDispatch=true`; otherwise sends succeed and nothing arrives",
        works_on: &[],
        keys: &[("enableLmq", "true"), ("enableMultiDispatch", "true")],
        report: Some(Report {
            id: "lite-needs-keys",
            subject: Subject::Broker,
            breaks: true,
            detail: |_| {
                coded!(
                    "lite-needs-keys",
                    "clients use lite topics or LMQ; Apache RocketMQ needs enableLmq and \
                     enableMultiDispatch for them, and for lite consumers a proxy in cluster mode"
                )
            },
            remedy: Remedy::Keys(run_command_and_restart),
        }),
    },
    Row {
        convenience: Convenience::LiteGroupBinding,
        here: "The first lite consumer binds its group to the parent topic",
        apache: "The group needs the attribute `lite.bind.topic`",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "group-needs-binding",
            subject: Subject::Group,
            breaks: true,
            detail: |it| {
                coded!(
                    "group-needs-binding",
                    "a lite consumer bound group \"{group}\" to topic \"{topic}\"; Apache RocketMQ rejects \
                     lite consumers of an unbound group",
                    group = it.name,
                    topic = it.value
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::LiteOffsetByTimestamp,
        here: "A lite consumer can start at a timestamp",
        apache: "That offset option is ignored",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "lite-timestamp-ignored",
            subject: Subject::Group,
            breaks: true,
            detail: |it| {
                coded!(
                    "lite-timestamp-ignored",
                    "group \"{group}\" subscribed to a lite topic from a timestamp, which Apache RocketMQ ignores",
                    group = it.name
                )
            },
            remedy: Remedy::Advice(|| coded!("remedy-use-other-offset-option", "use another offset option")),
        }),
    },
    Row {
        convenience: Convenience::UnreadLiteTopicKept,
        here: "A lite topic with unread messages does not expire",
        apache: "It expires, and the messages are lost to its subscribers",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "lite-topic-kept",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "lite-topic-kept",
                    "an expired lite topic of \"{topic}\" was kept for its unread messages; Apache RocketMQ \
                     deletes it",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(|| {
                coded!("remedy-raise-lite-expiration", "raise the topic's lite.topic.expiration")
            }),
        }),
    },
    Row {
        convenience: Convenience::PriorityOnUntypedTopic,
        here: "A topic without `message.type` delivers by priority",
        apache: "Only a topic of type `PRIORITY` does",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "priority-needs-type",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "priority-needs-type",
                    "topic \"{topic}\" has priority messages; Apache RocketMQ delivers them by priority \
                     only if the topic has type PRIORITY",
                    topic = it.name
                )
            },
            remedy: Remedy::Command(run_command),
        }),
    },
    Row {
        convenience: Convenience::EarlyCompaction,
        here: "Compaction covers all messages of a topic",
        apache: "Only full files of 100 MiB, so small topics are never compacted",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "compacted-early",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "compacted-early",
                    "topic \"{topic}\" was compacted; Apache RocketMQ compacts only full files of 100 MiB",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(|| {
                coded!(
                    "remedy-expect-old-values",
                    "make sure that consumers can handle older messages of a key"
                )
            }),
        }),
    },
    Row {
        convenience: Convenience::AnyPollingTime,
        here: "A gRPC receive waits as long as the client asks",
        apache: "5 to 20 s; a shorter deadline is rejected",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "polling-too-short",
            subject: Subject::Group,
            breaks: true,
            detail: |it| {
                coded!(
                    "polling-too-short",
                    "a consumer of group \"{group}\" allows less than 5 s for a receive, which Apache's \
                     proxy rejects",
                    group = it.name
                )
            },
            remedy: Remedy::Advice(|| {
                coded!("remedy-await-longer", "set the consumer's await duration to 5 s or more")
            }),
        }),
    },
    Row {
        convenience: Convenience::LateEndTransaction,
        here: "A gRPC producer can end a transaction as long as it is open",
        apache: "For 30 s after the send or the last check",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "transaction-ended-late",
            subject: Subject::Topic,
            breaks: true,
            detail: |it| {
                coded!(
                    "transaction-ended-late",
                    "a gRPC producer ended a transaction of topic \"{topic}\" after more than 30 s, when \
                     Apache's proxy has forgotten it",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(|| {
                coded!(
                    "remedy-end-transaction-sooner",
                    "commit or roll back within 30 s, or leave the decision to the transaction checker"
                )
            }),
        }),
    },
    Row {
        convenience: Convenience::EarlyTransactionCheck,
        here: "The first transaction check comes after 2 s",
        apache: "After 6 to 36 s, and then every 30 s",
        works_on: &[],
        keys: &[],
        report: Some(Report {
            id: "transaction-checked-early",
            subject: Subject::Broker,
            breaks: false,
            detail: |_| {
                coded!(
                    "transaction-checked-early",
                    "transactions were checked with fast timings; Apache RocketMQ checks them after 6 to 36 \
                     s"
                )
            },
            remedy: Remedy::Advice(|| {
                coded!(
                    "remedy-lower-check-interval",
                    "allow for the longer wait, or lower transactionTimeOut and transactionCheckInterval in \
                     your production broker.conf"
                )
            }),
        }),
    },
    Row {
        convenience: Convenience::SyncMasterWaits,
        here: "A `SYNC_MASTER` waits for one slave",
        apache: "Only with `inSyncReplicas=2`",
        works_on: &[],
        keys: &[("totalReplicas", "2"), ("inSyncReplicas", "2")],
        report: Some(Report {
            id: "sync-master-needs-key",
            subject: Subject::Broker,
            breaks: false,
            detail: |_| {
                coded!(
                    "sync-master-needs-key",
                    "this SYNC_MASTER waits for a slave; an Apache broker waits for none without \
                     inSyncReplicas=2"
                )
            },
            remedy: Remedy::Keys(run_command),
        }),
    },
    Row {
        convenience: Convenience::EarlyClientExpiry,
        here: "A disconnected gRPC client's messages are redelivered after 12 s",
        apache: "After two minutes",
        works_on: &[],
        keys: &[],
        report: None,
    },
    Row {
        convenience: Convenience::EarlyLockRelease,
        here: "A crashed orderly consumer's queues are unlocked at once",
        apache: "After up to a minute",
        works_on: &[],
        keys: &[],
        report: None,
    },
    Row {
        convenience: Convenience::ReplyBeforeHeartbeat,
        here: "A reply reaches a requester that has sent no heartbeat yet",
        apache: "Requests of a new Go producer, or after a restart, time out for up to 30 s",
        works_on: &[],
        keys: &[],
        report: None,
    },
    Row {
        convenience: Convenience::PriorityMessages,
        here: "Messages can have a priority",
        apache: "Since 5.4; 5.3 ignores it",
        works_on: &[V5_5],
        keys: &[],
        report: Some(Report {
            id: "priority-needs-version",
            subject: Subject::Topic,
            breaks: false,
            detail: |it| {
                coded!(
                    "priority-needs-version",
                    "topic \"{topic}\" has priority messages, which RocketMQ 5.3 does not support",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(use_5_4),
        }),
    },
    Row {
        convenience: Convenience::LiteTopics,
        here: "Lite topics exist",
        apache: "Since 5.5",
        works_on: &[V5_5],
        keys: &[],
        report: Some(Report {
            id: "lite-needs-version",
            subject: Subject::Topic,
            breaks: false,
            detail: |it| {
                coded!(
                    "lite-needs-version",
                    "topic \"{topic}\" has lite topics, which RocketMQ 5.4 and earlier do not support",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(use_5_5),
        }),
    },
    Row {
        convenience: Convenience::Suspend,
        here: "A consumer can suspend a message without using up an attempt",
        apache: "Since 5.5; 5.3 counts the attempt",
        works_on: &[V5_5],
        keys: &[],
        report: Some(Report {
            id: "suspend-needs-version",
            subject: Subject::Group,
            breaks: false,
            detail: |it| {
                coded!(
                    "suspend-needs-version",
                    "group \"{group}\" suspends messages, which RocketMQ 5.4 and earlier count as failed \
                     attempts",
                    group = it.name
                )
            },
            remedy: Remedy::Advice(use_5_5),
        }),
    },
    Row {
        convenience: Convenience::QueryByTag,
        here: "Messages can be queried by tag",
        apache: "Since 5.4",
        works_on: &[V5_5],
        keys: &[],
        report: Some(Report {
            id: "tag-query-needs-version",
            subject: Subject::Topic,
            breaks: false,
            detail: |it| {
                coded!(
                    "tag-query-needs-version",
                    "a client queried topic \"{topic}\" by tag, which RocketMQ 5.3 does not support",
                    topic = it.name
                )
            },
            remedy: Remedy::Advice(use_5_4),
        }),
    },
    Row {
        convenience: Convenience::NewerRequest,
        here: "The request codes of 5.4 and 5.5 are served",
        apache: "5.3 rejects them",
        works_on: &[V5_5],
        keys: &[],
        report: Some(Report {
            id: "request-needs-version",
            subject: Subject::Broker,
            breaks: false,
            detail: |it| {
                coded!(
                    "request-needs-version",
                    "a client sent request {request}, which RocketMQ 5.3 does not support",
                    request = it.name
                )
            },
            remedy: Remedy::Advice(use_5_5),
        }),
    },
];

fn set_topic_type(it: &Facts<'_>) -> CodedText {
    if it.is_mixed {
        return run_command(it);
    }
    coded!(
        "remedy-set-topic-type",
        "set the topic's type, here and in production: `mqadmin updateTopic -c {cluster} -t {topic} -a \
         +message.type={kind}`",
        cluster = shell_word(it.cluster),
        topic = shell_word(it.name),
        kind = it.value
    )
}
