//! A test's queries read no more because of what earlier tests left on the server, and still miss nothing.

use std::time::Duration;

use super::kit::Kit;
use crate::broker::idle::IdleScope;
use crate::broker::message::search::{MessageState, Search, Wanted};
use crate::store::QueueOffset;
use crate::store::tests::reads::count_reads;
use crate::wire::code::request;

fn put(kit: &Kit, topic: &str, queue_id: i32, count: usize, properties: &[(&str, &str)]) {
    kit.broker.topics.create_in_send("TBW102", topic, 2).unwrap();
    let properties: String =
        properties.iter().flat_map(|(name, value)| [*name, "\u{1}", *value, "\u{2}"]).collect();
    kit.put(topic, queue_id, &vec!["body"; count], &properties);
}

fn put_named(kit: &Kit, queue_id: i32, count: usize, name: &str) {
    put(kit, "T", queue_id, count, &[("KEYS", name), ("TAGS", name), ("name", name)]);
}

/// Returns searches for a name as key, as tag, and as a property, which has no shortcut.
fn searches(name: &str) -> [Search; 3] {
    let all = || Wanted { topic: "T".to_owned(), ..Wanted::default() };
    [
        Wanted { key: Some(name.to_owned()), ..all() },
        Wanted { tag: Some(name.to_owned()), ..all() },
        Wanted { property: [("name".to_owned(), name.to_owned())].into(), ..all() },
    ]
    .map(|wanted| Search::new(wanted, MessageState::Stored, None, 0))
}

/// Continues the searches, checks that they agree on matches and mismatches, and returns the number of matches.
fn agreed_matches(kit: &Kit, searches: &mut [Search; 3]) -> usize {
    let [by_key, by_tag, by_property] = searches.each_mut().map(|search| {
        search.look(&kit.broker);
        let (others, count) = search.others();
        let others: Vec<_> = others.into_iter().map(|other| other.id).collect();
        (search.there().map(|found| found.physical_offset).collect::<Vec<_>>(), others, count)
    });
    assert_eq!((&by_key, &by_tag), (&by_property, &by_property));
    by_property.0.len()
}

#[tokio::test]
async fn key_and_tag_skip_earlier_messages() {
    let kit = Kit::start(&[]).await;
    let reads = [(100, "first"), (1_000, "second")].map(|(earlier, name)| {
        put_named(&kit, 0, earlier, "other");
        put_named(&kit, 1, earlier, "other");
        put_named(&kit, 1, 3, name);
        assert_eq!(agreed_matches(&kit, &mut searches(name)), 3);
        searches(name).map(|mut search| count_reads(|| search.look(&kit.broker)).1)
    });
    assert_eq!(reads, [[14, 13, 203], [14, 13, 2_206]]);
}

#[tokio::test]
async fn other_half_messages_are_read_once() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    let mut reads = Vec::new();
    for key in ["first", "second"] {
        for number in 0..100 {
            let key = if number == 0 { key.to_owned() } else { format!("{key}{number}") };
            let half =
                format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}KEYS\u{1}{key}\u{2}UNIQ_KEY\u{1}U{key}\u{2}");
            assert_eq!(client.send_message("T", 0, "half", &half).await.code, 0);
        }
        let wanted = Wanted { topic: "T".to_owned(), key: Some(key.to_owned()), ..Wanted::default() };
        let mut search = Search::new(wanted, MessageState::RolledBack, None, 0);
        reads.push(count_reads(|| search.look(&kit.broker)).1);
        assert_eq!((search.on_their_way().count(), search.others().1), (1, 100 * reads.len() - 1));
    }
    assert_eq!(reads[1] - reads[0], 100);
}

#[tokio::test]
async fn tags_are_found_at_the_edges_of_growing_batches() {
    let kit = Kit::start(&[]).await;
    let names = ["a", "b", "c", "d", "e", "f"];
    // Batches end before the queue offsets 256, 1,280 and 5,376.
    for (others, name) in [255, 0, 1_022, 0, 4_094, 0].into_iter().zip(names) {
        put_named(&kit, 0, others, "other");
        put_named(&kit, 0, 1, name);
    }
    assert_eq!(names.map(|name| agreed_matches(&kit, &mut searches(name))), [1; 6]);
}

#[tokio::test]
async fn continued_searches_miss_nothing() {
    let kit = Kit::start(&[]).await;
    // "Aa" and "BB" have the same hash, and only a space separates keys.
    let names = ["Aa", "BB", "Aa\tBB", "订单\u{3000}1"];
    let (mut all, mut sent) = (names.map(searches), [0; 4]);
    for (turn, count) in [40, 1, 300, 17, 1_100, 5, 90, 256, 1].into_iter().enumerate() {
        put_named(&kit, i32::from(turn % 3 == 0), count, names[turn % 4]);
        sent[turn % 4] += count;
        assert_eq!(all.each_mut().map(|searches| agreed_matches(&kit, searches)), sent);
    }
    assert_eq!(names.map(|name| agreed_matches(&kit, &mut searches(name))), sent);
}

#[tokio::test]
async fn continued_searches_read_a_recreated_topic_from_its_start() {
    let kit = Kit::start(&[]).await;
    let mut all = searches("k");
    for (deletions, others) in [1, 1, 40, 40, 0].into_iter().enumerate() {
        put_named(&kit, 0, 1, "k");
        put_named(&kit, 0, others, "other");
        assert_eq!([0; 2].map(|_| agreed_matches(&kit, &mut all)), [deletions + 1; 2]);
        kit.broker.store.delete_topic("T").unwrap();
    }
}

#[tokio::test]
async fn keys_are_found_where_the_index_lacks_them() {
    let mut kit = Kit::start(&[]).await;
    for (run, is_indexed) in ["false", "true", "false", "true"].into_iter().enumerate() {
        kit = kit.restart(&[("messageIndexEnable", is_indexed)]).await;
        put_named(&kit, 0, 1, "k");
        put_named(&kit, 0, 50, "other");
        assert_eq!(agreed_matches(&kit, &mut searches("k")), run + 1);
    }
    assert_eq!(agreed_matches(&kit.killed().await, &mut searches("k")), 4);
}

#[tokio::test]
async fn states_query_only_later_dead_letter_topics() {
    let kit = Kit::start(&[]).await;
    let state = |kit: &Kit, test: usize, group: Option<String>| {
        let wanted = Wanted { topic: format!("t{test}"), ..Wanted::default() };
        let mut search = Search::new(wanted, MessageState::Stored, group, 0);
        search.look(&kit.broker);
        count_reads(|| search.into_found(&kit.broker)[0].state)
    };
    let mut found = Vec::new();
    for test in 0..12 {
        for topic in [format!("t{test}"), format!("%DLQ%g{test}")] {
            put(&kit, &topic, 0, 1, &[("UNIQ_KEY", &test.to_string())]);
        }
        found.push(state(&kit, test, None));
    }
    assert_eq!(found, [(MessageState::Dead, found[0].1); 12]);
    let kit = kit.restart(&[]).await;
    assert_eq!(state(&kit, 11, None), found[0]);
    let states = [None, Some("g1"), Some("g10")].map(|group| state(&kit, 1, group.map(str::to_owned)).0);
    assert_eq!(states, [MessageState::Dead, MessageState::Dead, MessageState::Stored]);
}

#[tokio::test]
async fn idle_reads_only_its_own_waiting_messages() {
    let kit = Kit::start(&[("transactionTimeOut", "3600000")]).await;
    let mut client = kit.client().await;
    for topic in ["other"; 20].into_iter().chain(["T"]) {
        for properties in
            ["DELAY\u{1}16\u{2}", "DELAY\u{1}18\u{2}", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}"]
        {
            assert_eq!(client.send_message(topic, 0, "m", properties).await.code, 0);
        }
    }
    kit.broker.all_dispatched().await;
    let waiting = |topic: Option<&str>| {
        let topic = topic.map(str::to_owned);
        let scope = IdleScope { group: None, topic, includes_retries: true, includes_delayed: true };
        let (work, reads) = count_reads(|| kit.broker.undelivered_work(&scope));
        ((work.delayed, work.half_messages), reads)
    };
    assert_eq!(waiting(None).0, (42, 21));
    assert_eq!([waiting(Some("T")), waiting(Some("none"))], [((2, 1), 1), ((0, 0), 0)]);
    kit.clock.travel(Duration::from_mins(31));
    kit.records("T", 0, 1).await;
    assert_eq!([waiting(Some("T")).0, waiting(Some("other")).0], [(1, 1), (20, 20)]);
}

#[tokio::test]
async fn groups_of_a_topic_follow_every_change() {
    let kit = Kit::start(&[]).await;
    let offsets = &kit.broker.offsets;
    let commit = |group| assert!(offsets.commit(group, "T", 0, QueueOffset(1)));
    let changes: [(&dyn Fn(), &str); 10] = [
        (&|| commit("a"), "a"),
        (&|| commit("b"), "ab"),
        (&|| offsets.remove_group("a"), "b"),
        (&|| commit("a"), "ab"),
        (&|| offsets.remove("b", "T"), "a"),
        (&|| commit("b"), "ab"),
        (&|| offsets.place_after(&[("c", "T", 0, QueueOffset(0))], || Ok::<_, ()>(())).unwrap(), "abc"),
        (&|| offsets.replace([("T@d".to_owned(), [(0, 1)].into())].into()), "d"),
        (&|| offsets.remove_topic("T"), ""),
        (&|| commit("d"), "d"),
    ];
    for (change, expected) in changes {
        change();
        let mut groups = offsets.groups_of_topic("T");
        groups.sort();
        assert_eq!(groups.concat(), expected);
    }
}

#[tokio::test]
async fn subscribers_of_a_topic_follow_every_change() {
    let (kit, seed) = (Kit::start(&[]).await, fastrand::u64(..));
    println!("seed {seed}");
    let (consumers, mut random) = (&kit.broker.consumers, fastrand::Rng::with_seed(seed));
    let (mut clients, topics) = ([kit.client().await, kit.client().await], ["T", "T1", "U"]);
    for _ in 0..100 {
        let (at, group) = (random.usize(..2), ["f", "g", "g1"][random.usize(..3)]);
        let id = at.to_string();
        if random.bool() {
            clients[at].join(&id, group, topics[random.usize(..3)]).await;
        } else {
            clients[at]
                .call(request::UNREGISTER_CLIENT, &[("clientID", &id), ("consumerGroup", group)], "")
                .await;
        }
        let mut subscribed = Vec::new();
        for topic in topics {
            let mut expected = consumers.names();
            expected.retain(|group| consumers.group(group).unwrap().subscriptions.contains_key(topic));
            expected.sort();
            assert_eq!(consumers.groups_of_topic(topic), expected);
            subscribed.extend(expected.first().map(|_| topic));
        }
        assert_eq!(consumers.topics(), subscribed);
    }
}

#[tokio::test]
async fn sorted_topics_follow_every_change() {
    let kit = Kit::start(&[]).await;
    let (topics, seed) = (&kit.broker.topics, fastrand::u64(..));
    println!("seed {seed}");
    let (mut random, first) = (fastrand::Rng::with_seed(seed), topics.snapshot());
    for changes in [1, 3, 200].repeat(20) {
        for _ in 0..changes {
            let topic = format!("t{}", random.u8(..20));
            match random.u8(..30) {
                0 => drop(topics.forget(&|topic| topics.is_system(topic))),
                1 => topics.replace(first.clone()),
                2..8 => drop(topics.delete(&topic)),
                8..14 => drop(topics.provisional(&topic, 1)),
                14..20 => topics.confirm(&topic),
                _ => drop(topics.create_internal(&topic, 1, 6, random.bool())),
            }
        }
        let expected = topics.snapshot().topic_config_table;
        assert!(topics.all().iter().map(|config| &**config).eq(expected.values()));
    }
}

#[tokio::test]
async fn a_timeline_queries_only_topics_with_its_id() {
    let kit = Kit::start(&[]).await;
    for topic in ["T", "%DLQ%g"] {
        put(&kit, topic, 0, 1, &[("UNIQ_KEY", "wanted"), ("KEYS", "order")]);
    }
    let timelines = || {
        let by_id = count_reads(|| kit.broker.message("wanted").unwrap().1.len());
        (by_id, count_reads(|| kit.broker.timeline(None, "order")[0].steps.len()))
    };
    let alone = timelines();
    assert_eq!((alone.0.0, alone.1.0), (3, 3), "sent, stored and dead");
    // They sort between the two topics, and are more than one look-up in the index takes.
    for test in 0..150 {
        put(&kit, &format!("A{test}"), 0, 1, &[("UNIQ_KEY", &test.to_string())]);
    }
    assert_eq!(timelines(), alone);
}
