//! An acknowledged message can be read at once. The kit runs no flush thread, which would dispatch it sooner or later.

use super::kit::Kit;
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
