//! Deleting a topic, emptying it and resetting the server with `--slave`.

use rmq_lite::wire::code::{request as code, response};
use serde_json::json;

use crate::kit::{pull_request, request};
use crate::verdicts::post_ok;
use crate::{ha, web};

#[tokio::test(flavor = "multi_thread")]
async fn the_slave_drops_the_messages_and_keeps_its_clients() {
    for flush in ["ASYNC_FLUSH", "SYNC_FLUSH"] {
        let rig = ha::pair(&[("brokerRole", "SYNC_MASTER"), ("flushDiskType", flush)]).await;
        let slave = rig.slave().await;
        let offset = async |code, queue_id| {
            let found = ha::call(&slave, request(code, &[("topic", "T"), ("queueId", queue_id)])).await;
            found.fields.get("offset").unwrap().to_owned()
        };
        rig.send("T", 1, "deleted", "").await;
        assert_eq!(web::change(&rig.server, "DELETE", "/api/v1/topics/T", "").await.0, 200);
        rig.send("T", 0, "emptied", "").await;
        assert_eq!(ha::read_all(&slave, 1).await, ["emptied"]);
        assert_eq!(offset(code::GET_MAX_OFFSET, "1").await, "0", "{flush}");

        post_ok(&rig, "topics/T/empty", json!({})).await;
        assert_eq!(offset(code::GET_MIN_OFFSET, "0").await, "1", "{flush}");
        rig.send("T", 0, "kept", "").await;
        let pull = || pull_request("T", 0, 1, "*", 0);
        let found = ha::until("the next message", &slave, pull, |it| it.code == response::SUCCESS).await;
        assert_eq!(ha::bodies(&found), ["kept"]);

        web::join(&rig, "g", "T").await;
        post_ok(&rig, "reset", json!({})).await;
        for code in [code::GET_MIN_OFFSET, code::GET_MAX_OFFSET] {
            assert_eq!(offset(code, "0").await, "2", "a consumer's offset stays valid with {flush}");
        }
        rig.server.stop().await;
    }
}
