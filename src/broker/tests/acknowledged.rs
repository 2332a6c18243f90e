//! An acknowledged message can be read at once. The kit runs no flush thread, which would dispatch it sooner or later.

use super::kit::Kit;
use crate::wire::code::response;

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
