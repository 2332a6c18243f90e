//! Figures counted, sampled and viewed.

#![allow(clippy::float_cmp)] // the sums here are exact

use super::*;

const START_MS: i64 = 1_700_000_000_000;

fn stats() -> Stats {
    Stats::new("C", "b", START_MS)
}

/// A new count shows at once, and a window drops what is older than it.
#[test]
fn windows_of_a_topic() {
    let stats = stats();
    assert_eq!(stats.view("TOPIC_PUT_NUMS", "T", START_MS), None);
    let topic = stats.topic("T");
    assert_eq!(stats.view("TOPIC_PUT_NUMS", "T", START_MS), None, "nothing was put yet");
    topic.put(1, 100);
    topic.put(3, 500);
    let now = stats.view("TOPIC_PUT_NUMS", "T", START_MS + 1).unwrap();
    assert_eq!(now.minute, Figures { sum: 4, tps: 0.4, avgpt: 2.0 });
    assert_eq!(stats.view("TOPIC_PUT_SIZE", "T", START_MS + 1).unwrap().day.sum, 600);
    for tick in 1..=60 {
        stats.sample(START_MS + tick * 5_000);
    }
    let later = stats.view("TOPIC_PUT_NUMS", "T", START_MS + 300_000).unwrap();
    assert_eq!((later.minute.sum, later.minute.tps), (0, 0.0));
    assert_eq!((later.hour.sum, later.day.sum), (4, 4));
    for hour in 1..=30 {
        stats.sample(START_MS + hour * 3_600_000);
    }
    assert_eq!(stats.view("TOPIC_PUT_NUMS", "T", START_MS + 30 * 3_600_000).unwrap(), Windows::default());
}

/// Latencies of puts are found by topic and by the reference's key with a queue; a wait for the disk is included.
#[test]
fn latency_of_a_topic() {
    let stats = stats();
    let view = |key: &str| stats.view("TOPIC_PUT_LATENCY", key, START_MS + 10).map(|windows| windows.minute);
    assert_eq!(view("T"), None);
    for took_ms in [0, 3, 5] {
        stats.put("T", 1, 100);
        stats.put_took("T", took_ms);
    }
    stats.put_waited(Some(&stats.topic("T")), 5, 10);
    assert_eq!((view("T").unwrap().sum, view("3@T").unwrap().avgpt), (18, 6.0));
    let latency = stats.put_latency(START_MS + 10);
    assert!(latency.to_string().starts_with("[<=0ms]:1 [0~10ms]:1 [10~50ms]:1 [50~100ms]:0 "), "{latency}");
    assert_eq!(latency.longest_ms, 15);
}

/// A group's figures are found by topic@group, its latency also by the reference's key with a queue.
#[test]
fn figures_of_a_group() {
    let stats = stats();
    stats.got("g", "T", 10, 1_000, 4);
    stats.got("g", "T", 2, 200, 2);
    stats.missed("g", "T");
    let group = stats.topic("T").group("g");
    group.sent_back(true);
    let view = |name: &str, key: &str| stats.view(name, key, START_MS + 10).map(|windows| windows.minute);
    assert_eq!(view("GROUP_GET_NUMS", "T@g").unwrap(), Figures { sum: 12, tps: 1.2, avgpt: 6.0 });
    assert_eq!(view("GROUP_GET_SIZE", "T@g").unwrap().sum, 1_200);
    assert_eq!(view("GROUP_GET_LATENCY", "3@T@g").unwrap().avgpt, 3.0);
    assert_eq!(view("GROUP_GET_LATENCY", "T@g").unwrap().sum, 6);
    assert_eq!(view("SNDBCK_PUT_NUMS", "T@g").unwrap().sum, 1);
    assert_eq!(view("DLQ_PUT_NUMS", "T@g").unwrap().sum, 1);
    for (name, key) in [
        ("GROUP_ACK_NUMS", "T@g"),
        ("GROUP_GET_NUMS", "T"),
        ("GROUP_GET_NUMS", "T@other"),
        ("GROUP_GET_NUMS", "@"),
        ("GROUP_GET_LATENCY", "@@"),
        ("NO_SUCH_NAME", "T"),
        ("", ""),
    ] {
        assert_eq!(view(name, key), None, "{name} {key}");
    }
    assert_eq!(stats.group_get_tps("g", "T", START_MS + 10), 1.2);
    assert_eq!(stats.group_get_tps("h", "T", START_MS + 10), 0.0);
}

/// The broker's totals leave out system topics where they must, and keep the counts of deleted topics.
#[test]
fn totals_of_the_broker() {
    let stats = stats();
    stats.put("T", 5, 50);
    stats.got("g", "T", 4, 40, 0);
    stats.put("b", 1, 10);
    stats.put("SCHEDULE_TOPIC_XXXX", 1, 10);
    let totals = stats.totals();
    assert_eq!((totals.put_messages, totals.put_messages_of_users, totals.put_bytes), (7, 5, 70));
    assert_eq!((totals.get_messages_of_users, totals.get_found), (4, 1));
    stats.forget_group("g");
    stats.forget_topic("T");
    stats.forget_topic("T");
    assert_eq!(stats.totals(), totals);
    assert_eq!(stats.view("BROKER_PUT_NUMS", "C", START_MS + 1).unwrap().minute.sum, 7);
    assert_eq!(stats.view("BROKER_PUT_NUMS_WITHOUT_SYSTEM_TOPIC", "C", START_MS + 1).unwrap().minute.sum, 5);
    assert_eq!(stats.view("BROKER_PUT_NUMS", "other", START_MS + 1), None);
}

/// Rates cover 10, 60 and 600 seconds or the time since the start, and never divide by less than a second.
#[test]
fn rates_of_the_broker() {
    let stats = stats();
    let topic = stats.topic("T");
    assert_eq!(stats.rates(START_MS), Rates::default());
    topic.put(100, 0);
    assert_eq!(stats.rates(START_MS).put, [100.0; 3]);
    assert_eq!(stats.rates(START_MS + 5_000).put, [20.0; 3]);
    for tick in 1..=60 {
        topic.put(100, 0);
        stats.sample(START_MS + tick * 10_000);
    }
    let rates = stats.rates(START_MS + 600_000).put;
    assert_eq!((rates[0], rates[1]), (10.0, 10.0));
    assert!((rates[2] - 10.0).abs() < 0.5, "{rates:?}");
}

/// At midnight today's totals become yesterday's.
#[test]
fn days_change() {
    let stats = stats();
    stats.topic("T").put(5, 0);
    stats.sample(START_MS + 10_000);
    assert_eq!((stats.mornings().put_yesterday, stats.mornings().put_today), (0, 0));
    stats.sample(START_MS + 25 * 3_600_000);
    assert_eq!((stats.mornings().put_yesterday, stats.mornings().put_today), (0, 5));
    stats.topic("T").put(1, 0);
    stats.sample(START_MS + 50 * 3_600_000);
    assert_eq!((stats.mornings().put_yesterday, stats.mornings().put_today), (5, 6));
}

#[test]
fn deleted_topics_and_groups_leave_only_their_totals() {
    let stats = stats();
    let pairs = [("a", "T"), ("a", "U"), ("b", "T"), ("b", "U")];
    for (group, topic) in pairs {
        stats.got(group, topic, 1, 10, 0);
    }
    stats.forget_group("a");
    stats.forget_topic("T");
    assert_eq!(
        pairs.map(|(group, topic)| stats.known_group(group, topic).is_some()),
        [false, false, false, true]
    );
    assert_eq!((stats.topics_by_group.lock().len(), stats.totals().get_messages), (1, 4));
}

#[tokio::test(start_paused = true)]
async fn rates_ignore_changes_of_the_clock() {
    let kit = crate::broker::tests::kit::Kit::start(&[]).await;
    let put_rate = async || {
        let answer =
            kit.client().await.call(crate::wire::code::request::GET_BROKER_RUNTIME_INFO, &[], "").await;
        let info: serde_json::Value = serde_json::from_slice(&answer.body).unwrap();
        info["table"]["putTps"].as_str().unwrap().split(' ').next().unwrap().parse::<f64>().unwrap()
    };
    let pass = async |seconds| tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
    kit.clock.travel(std::time::Duration::from_secs(1_800));
    pass(30).await;
    kit.broker.stats.put("T", 3_000, 1);
    assert!(put_rate().await > 0.0);
    pass(10).await;
    kit.clock.return_to(0);
    pass(30).await;
    assert_eq!(put_rate().await, 0.0);
    kit.clock.travel(std::time::Duration::from_secs(86_400));
    kit.clock.return_to(0);
    kit.broker.stats.put("T", 3_000, 1);
    assert!(put_rate().await >= 3_000.0 / 20.0, "copies are at most 10 s apart");
}

#[test]
fn days_go_on_after_the_wall_time_went_back() {
    let stats = stats();
    stats.sample_at(START_MS, START_MS + 30 * DAY_MS_MAX);
    stats.sample_at(START_MS, START_MS);
    stats.put("T", 3, 1);
    stats.sample_at(START_MS, START_MS + DAY_MS_MAX);
    assert_eq!(stats.mornings().put_today, 3);
}

#[test]
fn a_clock_that_goes_back_leaves_the_real_uptime() {
    let stats = Stats::new("C", "b", START_MS).counted_from(0);
    assert_eq!([-60_000, 60_000].map(|passed_ms| stats.uptime_ms(START_MS + passed_ms, 500)), [500, 60_000]);
}

#[test]
fn clock_advances_share_one_pass_unless_a_day_ends() {
    let stats = stats();
    let sampled_ms = |now_ms, wall_ms| {
        stats.sample_if_due(now_ms, wall_ms);
        stats.broker.lock().sampled_ms - START_MS
    };
    assert_eq!(sampled_ms(START_MS, START_MS), 0);
    assert_eq!(sampled_ms(START_MS + 1, START_MS + 1), 0);
    assert_eq!(sampled_ms(START_MS + 2, START_MS + DAY_MS_MAX), 2);
    assert_eq!(sampled_ms(START_MS + 10_000, START_MS + DAY_MS_MAX), 10_000);
}
