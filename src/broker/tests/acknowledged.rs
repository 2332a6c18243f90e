//! An acknowledged message can be read at once. The kit runs no flush thread, which would dispatch it sooner or later.

use std::sync::Arc;

use super::kit::{Kit, RawClient};
use crate::broker::TOPICS_FILE;
use crate::wire::code::{request, response};

#[tokio::test]
async fn a_sync_send_is_in_its_queue_when_it_is_acknowledged() {
    let kit = Kit::start(&[("flushDiskType", "SYNC_FLUSH"), ("syncFlushTimeout", "600000")]).await;
    let (store, mut client) = (&kit.broker.store, kit.client().await);
    let flush = async {
        while store.max_physical_offset().0 == 0 {
            tokio::task::yield_now().await;
        }
        store.flush_all().unwrap();
    };
    let (sent, ()) = tokio::join!(client.send_message("T", 0, "m", ""), flush);
    assert_eq!(sent.code, response::SUCCESS);
    assert_eq!(client.pull("T", 0, 0).await.code, response::SUCCESS);
}

#[tokio::test]
async fn a_resent_dead_letter_is_in_its_queue_under_sync_flush() {
    let kit = Kit::start(&[("flushDiskType", "SYNC_FLUSH")]).await;
    let (store, mut client) = (&kit.broker.store, kit.client().await);
    client.join("c", "g", "T").await;
    assert_eq!(client.send_message("T", 0, "m", "WAIT\u{1}false\u{2}").await.code, response::SUCCESS);
    store.dispatch_all().unwrap();
    let fields = [("offset", "0"), ("group", "g"), ("delayLevel", "-1")];
    assert_eq!(client.call(request::CONSUMER_SEND_MSG_BACK, &fields, "").await.code, response::SUCCESS);
    store.dispatch_all().unwrap();
    assert_eq!(kit.broker.resend_dead_letters("g", 1, true).unwrap().unwrap().count, 1);
    assert_eq!(client.pull("%RETRY%g_T", 0, 0).await.code, response::SUCCESS);
}

/// The queues' files are created after all the topics, so that one write of `topics.json` runs beside them.
#[tokio::test]
async fn sends_that_create_topics_share_a_burst() {
    let kit = Kit::start(&[]).await;
    let (mut client, (sender, dispatches)) = (kit.client().await, std::sync::mpsc::channel());
    kit.broker.store.on_arrival(Arc::new(move |arrivals| sender.send(arrivals.len()).unwrap()));
    create_topics_in_one_burst(&kit, &mut client).await;
    assert_eq!(dispatches.try_iter().collect::<Vec<_>>(), [3]);
    for topic in ["T1", "T2", "T3"] {
        assert_eq!(client.pull(topic, 0, 0).await.code, response::SUCCESS);
    }
}

#[tokio::test]
async fn the_topics_of_a_burst_are_saved_before_its_responses() {
    let kit = Kit::start(&[]).await;
    let mut client = kit.client().await;
    create_topics_in_one_burst(&kit, &mut client).await;
    // The file is missing for a moment during a write, but no change follows the last topic.
    let saved = std::fs::read_to_string(kit.config_path(TOPICS_FILE)).unwrap();
    for topic in ["T1", "T2", "T3"] {
        assert!(saved.contains(&format!("\"topicName\":\"{topic}\"")), "{topic} is not in {saved}");
    }
}

/// Sends to the new topics T1, T2 and T3 in one write, and waits for the last response. T2 is provisional before that.
async fn create_topics_in_one_burst(kit: &Kit, client: &mut RawClient) {
    kit.broker.topics.provisional("T2", 4).unwrap();
    client.queue_message("T1", 0, "m", "");
    client.queue_message("T2", 0, "m", "");
    assert_eq!(client.send_message("T3", 0, "m", "").await.code, response::SUCCESS);
}
