//! LMQs on a whole broker: waiting messages, the quota, deletions with their offsets, snapshots, Apache's offsets file.

use std::time::Duration;

use super::*;
use crate::broker::OFFSETS_FILE;
use crate::broker::tests::kit::Kit;
use crate::wire::code::{request, response};

const X: &str = "%LMQ%$P$x";
const TO_X: &str = "__LITE_TOPIC\u{1}x\u{2}";
const TO_Y: &str = "__LITE_TOPIC\u{1}y\u{2}";

fn names(kit: &Kit) -> Vec<String> {
    kit.broker.store.lmq_names("").iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn a_delayed_message_is_listed_when_it_is_due_even_over_the_quota() {
    let kit = Kit::start(&[("enableLmqQuota", "true"), ("maxLmqConsumeQueueNum", "1")]).await;
    let mut client = kit.client().await;
    for delay in ["DELAY\u{1}5\u{2}", "TIMER_DELAY_SEC\u{1}60\u{2}"] {
        assert_eq!(client.send_message("P", 0, "later", &format!("{TO_X}{delay}")).await.code, 0);
    }
    assert_eq!(client.send_message("P", 0, "now", TO_Y).await.code, 0);
    assert_eq!(client.send_message("P", 0, "refused", TO_X).await.code, response::LMQ_QUOTA_EXCEEDED);
    assert_eq!(names(&kit), ["%LMQ%$P$y"]);
    kit.clock.travel(Duration::from_secs(61));
    assert_eq!(kit.records(X, 0, 2).await.len(), 2);
}

#[tokio::test]
async fn an_explicit_false_switches_lmqs_off() {
    let kit = Kit::start(&[("enableMultiDispatch", "false")]).await;
    assert_eq!(kit.client().await.send_message("P", 0, "m", TO_X).await.code, 0);
    assert!(names(&kit).is_empty());
}

#[tokio::test]
async fn a_deletion_drops_offsets_that_were_saved_before_it() {
    let kit = Kit::start(&[]).await;
    kit.put("P", 0, &["a", "b"], TO_X);
    kit.broker.offsets.commit("g", X, 0, QueueOffset(1));
    kit.broker.saving.now(&[OFFSETS_FILE]).await.unwrap();
    let saved = std::fs::read(kit.config_path(OFFSETS_FILE)).unwrap();
    assert!(kit.broker.delete_lmqs(&[(X.into(), Some(1))]).unwrap().is_empty());
    assert_eq!(kit.broker.delete_lmqs(&[(X.into(), Some(2))]).unwrap().len(), 1);
    assert_eq!(kit.committed_offset("g", X, 0), None);
    kit.put("P", 0, &["new"], TO_X);
    kit.broker.saving.now(&[OFFSETS_FILE]).await.unwrap();
    std::fs::write(kit.config_path(OFFSETS_FILE), saved).unwrap();
    let kit = kit.killed().await;
    assert_eq!((kit.committed_offset("g", X, 0), kit.records(X, 0, 1).await.len()), (None, 1));
    assert!(kit.broker.topics.get(DELETIONS_TOPIC).is_none());
    kit.broker.offsets.commit("g", X, 0, QueueOffset(1));
    assert_eq!(kit.restart(&[]).await.committed_offset("g", X, 0), Some(QueueOffset(1)));
}

#[tokio::test]
async fn deleting_the_parent_deletes_its_lite_topics() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for parent in ["P", "P2"] {
        client.send_message(parent, 0, "m", TO_X).await;
    }
    kit.broker.offsets.commit("g", X, 0, QueueOffset(1));
    assert_eq!(client.call(request::DELETE_TOPIC_IN_BROKER, &[("topic", "P")], "").await.code, 0);
    let kit = kit.killed().await;
    assert_eq!((names(&kit), kit.committed_offset("g", X, 0)), (vec!["%LMQ%$P2$x".to_owned()], None));
}

#[tokio::test]
async fn a_restore_does_not_bring_back_a_deleted_lite_topic() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    for properties in [TO_X, TO_X, TO_Y] {
        client.send_message("P", 0, "old", properties).await;
    }
    kit.broker.delete_lmqs(&[(X.into(), None), ("%LMQ%$P$y".into(), None)]).unwrap();
    client.send_message("P", 0, "new", TO_X).await;
    let snapshot = kit.broker.take_snapshot();
    kit.broker.restore(&snapshot).unwrap().delete();
    assert_eq!(names(&kit), [X]);
    assert_eq!((kit.records(X, 0, 1).await.len(), kit.records("P", 0, 4).await.len()), (1, 4));
}

#[tokio::test]
async fn offsets_pass_through_apaches_lmq_file() {
    let kit = Kit::start(&[]).await;
    kit.put("P", 0, &["a", "b"], TO_X);
    let rows = [("g", X), ("g", "P"), ("%LMQ%g", "%LMQ%a@b")];
    for (group, topic) in rows {
        kit.broker.offsets.commit(group, topic, 0, QueueOffset(1));
    }
    let (path, kit) = (kit.config_path("lmqConsumerOffset.json"), kit.restart(&[]).await);
    let copy: String = std::fs::read_to_string(&path).unwrap().split_whitespace().collect();
    for row in [r#""lmqOffsetTable":{"%LMQ%a@b@%LMQ%g":1}"#, r#""P@g":{0:1}"#, r#""%LMQ%$P$x@g":{0:1}"#] {
        assert!(copy.contains(row), "{row} in {copy}");
    }
    kit.broker.saving.now(&[OFFSETS_FILE]).await.unwrap();
    let folder = kit.stopped().await;
    std::fs::write(&path, copy.replace(r#""writtenByRmqLite":true,"#, "").replace(":1}", ":2}")).unwrap();
    let kit =
        Kit::start_on(Arc::new(crate::store::Disk), folder, Vec::new(), crate::clock::Clock::new()).await;
    assert_eq!(rows.map(|(group, topic)| kit.committed_offset(group, topic, 0)), [Some(QueueOffset(2)); 3]);
    kit.broker.offsets.commit("g", "P", 0, QueueOffset(0));
    kit.broker.saving.now(&[OFFSETS_FILE]).await.unwrap();
    assert_eq!(kit.killed().await.committed_offset("g", "P", 0), Some(QueueOffset(0)));
}
