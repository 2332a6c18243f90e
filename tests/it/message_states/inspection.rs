//! Searching for messages and looking at them.

use super::*;

#[tokio::test]
async fn tools_leave_no_step_in_a_timeline() {
    let rig = rig().await;
    send(&rig, "m", "a").await;
    ok(&rig, "await", json!({"topic": "T", "timeout": "20s"})).await;
    consume(&rig, "TOOLS_CONSUMER", "T", 0, Some("*")).await;
    assert_eq!(steps(&rig, "m").await.0, ["sent", "stored"]);
    rig.server.stop().await;
}

#[tokio::test]
async fn one_text_is_searched_in_ids_keys_tags_and_bodies() {
    let rig = rig().await;
    rig.send("T", 0, "Green tea", "UNIQ_KEY\u{1}ID1\u{2}KEYS\u{1}order-1053\u{2}").await;
    rig.send("U", 0, "coffee", "UNIQ_KEY\u{1}ID2\u{2}TAGS\u{1}PAID\u{2}").await;
    ok(&rig, "await", json!({"topic": "U", "timeout": "20s"})).await;
    let offset_id = json(&rig.server, "/api/v1/messages/ID2").await["offset_id"].as_str().unwrap().to_owned();
    for (text, ids) in [
        ("1053", &["ID1"][..]),
        ("green%20TEA", &["ID1"]),
        ("paid", &["ID2"]),
        ("id2", &["ID2"]),
        (&offset_id, &["ID2"]),
        ("e", &["ID1", "ID2"]),
        ("e&tag=PAID", &["ID2"]),
        ("milk", &[]),
    ] {
        let page = json(&rig.server, &format!("/api/v1/messages?search={text}")).await;
        let found = page["messages"].as_array().unwrap().iter().map(|it| it["id"].as_str().unwrap());
        assert_eq!(found.collect::<Vec<_>>(), ids, "{text}");
    }
    rig.server.stop().await;
}
