//! What a group leaves behind when its last consumer disconnects.

use rmq_lite::wire::code::{request, response};
use serde_json::{Value, json};

use super::{assert_state, call, ok, pull, send, subscribe};
use crate::kit::{Rig, request};
use crate::web::{json, rig};

async fn leave(rig: &Rig) {
    let left =
        rig.ask(request(request::UNREGISTER_CLIENT, &[("clientID", "c"), ("consumerGroup", "g")])).await;
    assert_eq!(left.code, response::SUCCESS);
}

/// Returns the groups that keep the server from being idle.
async fn busy_groups(rig: &Rig) -> Value {
    let (status, mut body) = call(rig, "idle", json!({"timeout": "1ms"})).await;
    if status == 200 { json!([]) } else { body["groups"].take() }
}

#[tokio::test]
async fn a_broadcasting_group_has_nothing_pending() {
    for is_reset in [false, true] {
        let rig = rig().await;
        send(&rig, "first", "a").await;
        subscribe(&rig, "g", "BROADCASTING", "TAG", "*").await;
        assert_eq!(pull(&rig, "g", "T", 0, None).await.1, 1);
        if is_reset {
            ok(&rig, "reset", json!({})).await;
        }
        leave(&rig).await;
        send(&rig, "second", "a").await;
        assert_eq!(busy_groups(&rig).await, json!([]), "reset: {is_reset}");
        let group = json(&rig.server, "/api/v1/groups/g").await;
        assert_eq!((&group["outstanding"], &group["in_flight"]), (&json!(0), &json!(0)), "{group}");
        rig.server.stop().await;
    }
}

#[tokio::test]
async fn a_pulled_message_is_no_longer_in_flight() {
    let rig = rig().await;
    send(&rig, "held", "a").await;
    subscribe(&rig, "g", "CLUSTERING", "TAG", "*").await;
    pull(&rig, "g", "T", 0, None).await;
    let pending = |in_flight| json!([{"group": "g", "messages": 1, "in_flight": in_flight, "retrying": 0, "delayed": 0}]);
    assert_eq!(busy_groups(&rig).await, pending(1));
    leave(&rig).await;
    assert_eq!(busy_groups(&rig).await, pending(0));
    assert_state(&rig, "held", "g", "pending").await;
    rig.server.stop().await;
}
