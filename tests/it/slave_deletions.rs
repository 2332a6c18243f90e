//! Deleting a topic, emptying it and resetting the server with `--slave`.

use rmq_lite::wire::code::{request as code, response};
use serde_json::json;

use crate::kit::{pull_request, request, send_request};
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

#[tokio::test(flavor = "multi_thread")]
async fn offsets_committed_on_the_slave_go_with_the_messages() {
    let rig = ha::pair(&[]).await;
    let slave = rig.slave().await;
    let fields = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "77")];
    for (method, path, body) in [("POST", "/api/v1/reset", "{}"), ("DELETE", "/api/v1/topics/T", "")] {
        rig.send("T", 0, "m", "").await;
        web::join(&rig, "g", "T").await;
        // Makes the slave copy the topic now, and then not for three seconds.
        post_ok(&rig, "reset", json!({})).await;
        let commit = || request(code::UPDATE_CONSUMER_OFFSET, &fields);
        ha::until("the commit", &slave, commit, |it| it.code == response::SUCCESS).await;
        assert_eq!(web::change(&rig.server, method, path, body).await.0, 200);
        let all = || request(code::GET_ALL_CONSUMER_OFFSET, &[]);
        ha::until(path, &slave, all, |it| !String::from_utf8_lossy(&it.body).contains("{0:77}")).await;
    }
    rig.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_offsets_continue_for_a_consumer_of_the_slave() {
    let mut rig = ha::pair(&[]).await;
    rig.send("T", 0, "old", "").await;
    rig.broker = rig.slave().await;
    web::join(&rig, "g", "T").await;
    post_ok(&rig, "reset", json!({})).await;
    let sent = ha::call(&rig.client().await, send_request("T", 0, "").with_body("new")).await;
    assert_eq!(sent.fields.get("queueOffset"), Some("1"));
    rig.server.stop().await;
}
