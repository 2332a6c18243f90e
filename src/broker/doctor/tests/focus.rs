//! The findings for a failed assertion, on a server that earlier tests have filled.

use super::*;

fn diagnosis(kit: &Kit, topic: Option<&str>, group: Option<&str>) -> Vec<&'static str> {
    kit.broker.diagnose(topic, group).findings.iter().map(|coded| coded.finding.id).collect()
}

#[tokio::test]
async fn earlier_tests_do_not_hide_a_finding() {
    let kit = Kit::start(&[]).await;
    for test in 0..2 * OF_A_KIND_MAX {
        let name = format!("earlier-{test}");
        kit.topic(&name, 1, &["unread"], "");
        kit.broker.groups.get_or_create(&name, true).unwrap();
        kit.broker.offsets.commit(&name, "TBW102", 0, QueueOffset(5));
    }
    kit.topic("output", 1, &["unread"], "");
    assert_eq!(diagnosis(&kit, Some("output"), None), ["unread-topic"]);
    assert_eq!(
        kit.told("check-incomplete"),
        ["the doctor lists only 50 findings of a kind, and there may be more"]
    );
    kit.broker.groups.get_or_create("late", true).unwrap();
    kit.broker.offsets.commit("late", "output", 0, QueueOffset(5));
    for (topic, group) in [(Some("output"), None), (None, Some("late")), (Some("output"), Some("late"))] {
        assert_eq!(diagnosis(&kit, topic, group), ["offset-outside-queue"], "{topic:?} {group:?}");
    }
    // Another group's reads still count for the topic.
    assert_eq!(diagnosis(&kit, Some("output"), Some("earlier-1")), [""; 0]);
}

#[tokio::test]
async fn a_misspelt_topic_is_found_from_either_name() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    kit.topic("orders", 1, &["unread"], "");
    client.subscribe("c", "oders", ("TAG", "*"), "CLUSTERING").await;
    for (topic, group) in [(Some("orders"), None), (Some("oders"), None), (None, Some("g"))] {
        assert_eq!(diagnosis(&kit, topic, group).first(), Some(&"misspelt-topic"), "{topic:?} {group:?}");
    }
}
