//! The broker's answers to requests that lack something, are garbage, or are as long as a frame can be.
//!
//! [`NEEDED`] names every routed code with the fields that it needs; a code without a line fails the first test.

use std::collections::BTreeSet;
use std::process::{Command as Process, Stdio};

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
#[allow(clippy::wildcard_imports)] // the table names nearly all of them
use rmq_lite::wire::code::request::*;
use rmq_lite::wire::command::{Command, Request};

use crate::kit::{LIMIT, Rig, request};

/// Fields that a header needs, each with a value that it may have.
type Fields = &'static [(&'static str, &'static str)];

/// Codes, the fields that their headers need, and for each field that their body needs a body without it.
type Row = (&'static [i32], Fields, &'static [(&'static str, &'static str)]);

const SEND: Fields =
    &[("a", "p"), ("b", "T"), ("c", "TBW102"), ("d", "4"), ("e", "0"), ("f", "0"), ("g", "5"), ("h", "0")];
const QUEUE: Fields = &[("topic", "T"), ("queueId", "0")];
const GROUP_AND_TOPIC: Fields = &[("group", "g"), ("topic", "T")];
const LOCK: &[(&str, &str)] = &[
    ("clientId", r#"{"consumerGroup":"g","mqSet":[]}"#),
    ("consumerGroup", r#"{"clientId":"c","mqSet":[]}"#),
    ("mqSet", r#"{"clientId":"c","consumerGroup":"g"}"#),
];

const NEEDED: &[Row] = &[
    (
        &[SEND_MESSAGE, SEND_MESSAGE_V2, SEND_BATCH_MESSAGE, SEND_REPLY_MESSAGE, SEND_REPLY_MESSAGE_V2],
        SEND,
        &[],
    ),
    (
        &[END_TRANSACTION],
        &[
            ("producerGroup", "p"),
            ("tranStateTableOffset", "0"),
            ("commitLogOffset", "0"),
            ("commitOrRollback", "8"),
            ("msgId", "m"),
        ],
        &[],
    ),
    (&[RESUME_CHECK_HALF_MESSAGE], &[("msgId", "m")], &[]),
    (&[RECALL_MESSAGE], &[("topic", "T"), ("recallHandle", "h")], &[]),
    (
        &[PULL_MESSAGE, LITE_PULL_MESSAGE],
        &[
            ("consumerGroup", "g"),
            ("topic", "T"),
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "1"),
            ("sysFlag", "0"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subVersion", "0"),
        ],
        &[],
    ),
    (
        &[POP_MESSAGE],
        &[
            ("consumerGroup", "g"),
            ("topic", "T"),
            ("queueId", "0"),
            ("maxMsgNums", "1"),
            ("invisibleTime", "1000"),
            ("pollTime", "0"),
        ],
        &[],
    ),
    (
        &[ACK_MESSAGE],
        &[("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("extraInfo", "x"), ("offset", "0")],
        &[],
    ),
    (
        &[CHANGE_MESSAGE_INVISIBLETIME],
        &[
            ("consumerGroup", "g"),
            ("topic", "T"),
            ("queueId", "0"),
            ("extraInfo", "x"),
            ("offset", "0"),
            ("invisibleTime", "1"),
        ],
        &[],
    ),
    (
        &[BATCH_ACK_MESSAGE],
        &[],
        &[("topic", r#"{"acks":[{"c":"g"}]}"#), ("consumerGroup", r#"{"acks":[{"t":"T"}]}"#)],
    ),
    (&[NOTIFICATION], &[("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("pollTime", "0")], &[]),
    (&[PEEK_MESSAGE], &[("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("maxMsgNums", "1")], &[]),
    (
        &[POP_LITE_MESSAGE],
        &[
            ("clientId", "c"),
            ("consumerGroup", "lite"),
            ("topic", "T"),
            ("maxMsgNum", "1"),
            ("invisibleTime", "1000"),
            ("pollTime", "0"),
        ],
        &[],
    ),
    (
        &[LITE_SUBSCRIPTION_CTL],
        &[],
        &[
            ("action", r#"{"subscriptionSet":[{"clientId":"c","group":"lite","topic":"T"}]}"#),
            ("clientId", r#"{"subscriptionSet":[{"action":"PARTIAL_ADD","group":"lite","topic":"T"}]}"#),
            ("group", r#"{"subscriptionSet":[{"action":"PARTIAL_ADD","clientId":"c","topic":"T"}]}"#),
            ("topic", r#"{"subscriptionSet":[{"action":"PARTIAL_ADD","clientId":"c","group":"lite"}]}"#),
        ],
    ),
    (&[GET_BROKER_LITE_INFO], &[], &[]),
    (&[GET_PARENT_TOPIC_INFO], &[("topic", "T")], &[]),
    (&[GET_LITE_TOPIC_INFO], &[("parentTopic", "T"), ("liteTopic", "x")], &[]),
    (&[GET_LITE_CLIENT_INFO], &[("parentTopic", "T"), ("group", "g"), ("clientId", "c")], &[]),
    (&[GET_LITE_GROUP_INFO, TRIGGER_LITE_DISPATCH], &[("group", "g")], &[]),
    (&[POLLING_INFO], &[("consumerGroup", "g"), ("topic", "T"), ("queueId", "0")], &[]),
    (
        &[QUERY_ASSIGNMENT],
        &[],
        &[
            ("topic", r#"{"consumerGroup":"g","clientId":"c"}"#),
            ("consumerGroup", r#"{"topic":"T","clientId":"c"}"#),
            ("clientId", r#"{"topic":"T","consumerGroup":"g"}"#),
        ],
    ),
    (
        &[SET_MESSAGE_REQUEST_MODE],
        &[],
        &[("topic", r#"{"consumerGroup":"g"}"#), ("consumerGroup", r#"{"topic":"T"}"#)],
    ),
    (
        &[HEART_BEAT],
        &[],
        &[
            ("clientID", r#"{"producerDataSet":[{"groupName":"p"}]}"#),
            ("groupName", r#"{"clientID":"c","producerDataSet":[{}]}"#),
            ("groupName", r#"{"clientID":"c","consumerDataSet":[{"groupName":""}]}"#),
            (
                "topic",
                r#"{"clientID":"c","consumerDataSet":[{"groupName":"g","subscriptionDataSet":[{"subString":"*"}]}]}"#,
            ),
        ],
    ),
    (&[UNREGISTER_CLIENT], &[("clientID", "c")], &[]),
    (&[LOCK_BATCH_MQ, UNLOCK_BATCH_MQ], &[], LOCK),
    (&[GET_CONSUMER_LIST_BY_GROUP, GET_CONSUMER_CONNECTION_LIST], &[("consumerGroup", "g")], &[]),
    (&[GET_CONSUME_STATS], &[("consumerGroup", "g")], &[]),
    (&[QUERY_CONSUMER_OFFSET], &[("consumerGroup", "g"), ("topic", "T"), ("queueId", "0")], &[]),
    (
        &[UPDATE_CONSUMER_OFFSET],
        &[("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "0")],
        &[],
    ),
    (&[CONSUMER_SEND_MSG_BACK], &[("offset", "0"), ("group", "g"), ("delayLevel", "0")], &[]),
    (&[GET_MAX_OFFSET, GET_MIN_OFFSET, GET_EARLIEST_MSG_STORETIME], QUEUE, &[]),
    (&[SEARCH_OFFSET_BY_TIMESTAMP], &[("topic", "T"), ("queueId", "0"), ("timestamp", "0")], &[]),
    (
        &[QUERY_MESSAGE],
        &[("topic", "T"), ("key", "k"), ("maxNum", "1"), ("beginTimestamp", "0"), ("endTimestamp", "1")],
        &[],
    ),
    (&[VIEW_MESSAGE_BY_ID], &[("offset", "0")], &[]),
    (&[QUERY_CONSUME_QUEUE], &[("topic", "T"), ("queueId", "0"), ("index", "0"), ("count", "1")], &[]),
    (&[GET_BROKER_CONSUME_STATS], &[("isOrder", "false")], &[]),
    (&[QUERY_CONSUME_TIME_SPAN], GROUP_AND_TOPIC, &[]),
    (&[QUERY_TOPICS_BY_CONSUMER, QUERY_SUBSCRIPTION_BY_CONSUMER], &[("group", "g")], &[]),
    (&[QUERY_CORRECTION_OFFSET], &[("compareGroup", "g"), ("topic", "T")], &[]),
    (&[CLONE_GROUP_OFFSET], &[("srcGroup", "g"), ("destGroup", "h")], &[]),
    (
        &[INVOKE_BROKER_TO_RESET_OFFSET],
        &[("group", "g"), ("topic", "T"), ("timestamp", "0"), ("isForce", "true")],
        &[],
    ),
    (&[INVOKE_BROKER_TO_GET_CONSUMER_STATUS, UPDATE_AND_GET_GROUP_FORBIDDEN], GROUP_AND_TOPIC, &[]),
    (&[GET_PRODUCER_CONNECTION_LIST], &[("producerGroup", "p")], &[]),
    (&[GET_CONSUMER_RUNNING_INFO], &[("consumerGroup", "g"), ("clientId", "c")], &[]),
    (&[CONSUME_MESSAGE_DIRECTLY], &[("consumerGroup", "g"), ("clientId", "c"), ("msgId", "m")], &[]),
    (
        &[UPDATE_AND_CREATE_TOPIC, UPDATE_AND_CREATE_STATIC_TOPIC],
        &[
            ("topic", "T"),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", "1"),
            ("writeQueueNums", "1"),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
        ],
        &[],
    ),
    (&[UPDATE_AND_CREATE_TOPIC_LIST], &[], &[("topicConfigList", "{}")]),
    (
        &[DELETE_TOPIC_IN_BROKER, GET_TOPIC_CONFIG, GET_TOPIC_STATS_INFO, QUERY_TOPIC_CONSUME_BY_WHO],
        &[("topic", "T")],
        &[],
    ),
    (&[UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST], &[], &[("groupConfigList", "{}")]),
    (&[GET_SUBSCRIPTIONGROUP_CONFIG], &[("group", "g")], &[]),
    (&[DELETE_SUBSCRIPTIONGROUP], &[("groupName", "g")], &[]),
    (&[VIEW_BROKER_STATS_DATA], &[("statsName", "s"), ("statsKey", "k")], &[]),
    (
        &[
            CHECK_CLIENT_CONFIG,
            CLEAN_EXPIRED_CONSUMEQUEUE,
            CLEAN_UNUSED_TOPIC,
            DELETE_EXPIRED_COMMITLOG,
            GET_ALL_CONSUMER_OFFSET,
            GET_ALL_DELAY_OFFSET,
            GET_ALL_MESSAGE_REQUEST_MODE,
            GET_ALL_PRODUCER_INFO,
            GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
            GET_ALL_TOPIC_CONFIG,
            DELETE_SUBSCRIPTION_GROUP_LIST,
            DELETE_TOPIC_IN_BROKER_LIST,
            SWITCH_TIMER_ENGINE,
            GET_BROKER_CONFIG,
            GET_BROKER_HA_STATUS,
            GET_BROKER_RUNTIME_INFO,
            GET_SYSTEM_TOPIC_LIST_FROM_BROKER,
            GET_TIMER_CHECK_POINT,
            GET_TIMER_METRICS,
            POP_ROLLBACK,
            UPDATE_BROKER_CONFIG,
            // A missing group is refused with Apache's own words: "The specified group is blank."
            UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
        ],
        &[],
        &[],
    ),
    // These name what is missing in Apache's words.
    (&[3001, 3002, 3003, 3004, 3005, 3006, 3007, 3008, 3009, 3010], &[], &[]),
];

fn remark(answer: &Command) -> &str {
    answer.remark.as_deref().unwrap_or_default()
}

/// Every two-way request is answered, and the refusal of an incomplete one names what is missing.
#[tokio::test]
async fn what_is_missing_is_named() {
    let rig = Rig::start().await;
    let table: BTreeSet<i32> = NEEDED.iter().flat_map(|(codes, ..)| codes.iter().copied()).collect();
    let routed: BTreeSet<i32> = rmq_lite::broker::routes::routes().calls().map(|(code, ..)| code).collect();
    assert_eq!(table, routed, "the table has a line for each code");
    for (codes, fields, bodies) in NEEDED {
        for &code in *codes {
            let nothing = rig.ask(request(code, &[])).await;
            let named = fields.iter().any(|(name, _)| remark(&nothing).contains(&format!(" {name} ")));
            assert!(named || fields.is_empty(), "{code}: {}", remark(&nothing));
            let garbage: Vec<_> = fields.iter().map(|(name, _)| (*name, "\u{1}\"x")).collect();
            rig.ask(request(code, &garbage).with_body(&b"{\"\xff\x00=:{{{{[[["[..])).await;
            for (at, (name, value)) in fields.iter().enumerate() {
                let mut lacking = fields.to_vec();
                lacking.remove(at);
                let named = |answer: &Command| {
                    let remark = remark(answer);
                    let named = answer.code != 0 && remark.contains(&format!("field {name} "));
                    assert!(named && remark.ends_with("is missing"), "{code} without {name}: {remark}");
                };
                named(&rig.ask(request(code, &lacking)).await);
                if value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok() {
                    lacking.push((name, ""));
                    named(&rig.ask(request(code, &lacking)).await);
                }
            }
            for (name, body) in *bodies {
                let answer = rig.ask(request(code, fields).with_body(*body)).await;
                let wanted = format!("the request's field {name} is missing");
                assert_eq!((answer.code, remark(&answer)), (1, &*wanted), "{code}: {body}");
            }
        }
    }
}

/// Clients cannot write to topics that the broker reads for itself, whatever their names are.
#[tokio::test]
async fn topics_of_the_broker_itself() {
    let rig = Rig::start().await;
    for topic in ["rmq_sys_REVIVE_LOG_DefaultCluster", "rmq_sys_wheel_timer", "TRANS_CHECK_MAX_TIME_TOPIC"] {
        let answer = rig.send(topic, 0, "{}", "TAGS\u{1}ck\u{2}").await;
        let wanted = format!("Sending message to topic[{topic}] is forbidden.");
        assert_eq!((answer.code, remark(&answer)), (16, &*wanted));
    }
    for topic in ["TBW102", "BenchmarkTest", "RMQ_SYS_TRACE_TOPIC", "broker-a", "DefaultCluster"] {
        assert_eq!(rig.send(topic, 0, "m", "").await.code, 0, "{topic}");
    }
}

/// Whatever its contents, one request leaves no more in memory than its own length and 64 MiB.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn memory_of_one_request() {
    const LONG: usize = 3 << 20;
    const ROOM_KB: usize = 64 << 10;
    let folder = tempfile::tempdir().unwrap();
    let mut command = Process::new(env!("CARGO_BIN_EXE_rmq-lite"));
    command.args(["start", "--json", "--namesrv-port", "0", "--broker-port", "0", "--web-port", "0"]);
    command.arg("--data-dir").arg(folder.path()).stderr(Stdio::null()).stdout(Stdio::piped());
    let mut server = KilledAtTheEnd(command.spawn().unwrap());
    let stdout = server.0.stdout.take().unwrap();
    let said = tokio::task::spawn_blocking(move || {
        let mut line = String::new();
        std::io::BufRead::read_line(&mut std::io::BufReader::new(stdout), &mut line).unwrap();
        serde_json::from_str::<serde_json::Value>(&line).unwrap()
    });
    let said = tokio::time::timeout(LIMIT, said).await.expect("it starts").unwrap();
    let status = format!("/proc/{}/status", server.0.id());
    let memory_kb = || {
        let status = std::fs::read_to_string(&status).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
        line.trim().trim_end_matches(" kB").parse::<usize>().unwrap()
    };
    let (life, clock) = (Lifecycle::new(), Clock::new());
    let ask = async |request: Request| {
        let bytes = request.fields.as_json().len() + request.body.len();
        let client = Client::connect(said["broker"].as_str().unwrap(), &clock, &life).await.unwrap();
        let before_kb = memory_kb();
        let answer = client.call(request, LIMIT).await.unwrap();
        let grown_kb = memory_kb().saturating_sub(before_kb);
        (answer, grown_kb, grown_kb <= bytes / 1024 + ROOM_KB)
    };
    let queues = 1_000;
    let count = queues.to_string();
    let make_topic = async || {
        let fields = [
            ("topic", "Wide"),
            ("defaultTopic", "x"),
            ("readQueueNums", &*count),
            ("writeQueueNums", &*count),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
        ];
        assert_eq!(ask(request(UPDATE_AND_CREATE_TOPIC, &fields)).await.0.code, 0);
    };
    make_topic().await;
    assert_eq!(ask(request(GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", "g")])).await.0.code, 0);

    let long = "x".repeat(LONG);
    for (codes, fields, _) in NEEDED {
        for &code in codes.iter().filter(|_| !fields.is_empty()) {
            // As many long texts as a frame holds; the other fields are valid.
            let mut room = 4;
            let mut lengthened = |name: &str, value: &'static str| {
                let is_text = value.parse::<i64>().is_err() && value.parse::<bool>().is_err();
                match name {
                    "topic" | "b" => "Wide",
                    _ if is_text && room > 0 => {
                        room -= 1;
                        &*long
                    }
                    _ => value,
                }
            };
            let fields: Vec<_> =
                fields.iter().map(|(name, value)| (*name, lengthened(name, value))).collect();
            let (_, grown_kb, is_bounded) = ask(request(code, &fields)).await;
            assert!(is_bounded, "{code}: {grown_kb} KB");
        }
    }
    // One of the requests has deleted the topic.
    make_topic().await;
    let mq_set: Vec<_> = (0..queues)
        .map(|id| format!(r#"{{"brokerName":"broker-a","queueId":{id},"topic":"Wide"}}"#))
        .collect();
    let groups = |name: &str| -> Vec<String> {
        (0..1_000).map(|group| format!(r#"{{"groupName":"{name}{group}"}}"#)).collect()
    };
    for (code, body) in [
        (
            LOCK_BATCH_MQ,
            format!(r#"{{"clientId":"{long}","consumerGroup":"g","mqSet":[{}]}}"#, mq_set.join(",")),
        ),
        (HEART_BEAT, format!(r#"{{"clientID":"{long}","producerDataSet":[{}]}}"#, groups("p").join(","))),
        (HEART_BEAT, format!(r#"{{"clientID":"{long}","consumerDataSet":[{}]}}"#, groups("c").join(","))),
        (HEART_BEAT, format!(r#"{{"clientID":"c","producerDataSet":[{{"groupName":"{long}"}}]}}"#)),
        (HEART_BEAT, format!(r#"{{"clientID":"c","producerDataSet":[{}{{}}]}}"#, "{},".repeat(LONG / 3))),
        (
            HEART_BEAT,
            format!(
                r#"{{"clientID":"c","consumerDataSet":[{{"groupName":"g","subscriptionDataSet":[{}{{}}]}}]}}"#,
                "{},".repeat(LONG / 3)
            ),
        ),
        (
            LOCK_BATCH_MQ,
            format!(r#"{{"clientId":"c","consumerGroup":"g","mqSet":[{}{{}}]}}"#, "{},".repeat(LONG / 3)),
        ),
        (
            BATCH_ACK_MESSAGE,
            format!(r#"{{"acks":[{{"t":"Wide","c":"g","r":"0","b":"{}"}}]}}"#, "/".repeat(LONG)),
        ),
        (UPDATE_BROKER_CONFIG, format!("regionId={long}")),
    ] {
        let (answer, grown_kb, is_bounded) = ask(request(code, &[]).with_body(body)).await;
        assert!(is_bounded, "{code}: {grown_kb} KB, {}", remark(&answer));
    }
    // Every answer to a send has this configured value, which must not have become long.
    let answer = ask(crate::kit::send_request("Wide", 0, "").with_body("m")).await.0;
    assert_eq!(answer.fields.get("MSG_REGION"), Some("DefaultRegion"));
}

struct KilledAtTheEnd(std::process::Child);

impl Drop for KilledAtTheEnd {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
