//! What the console changes, over HTTP: topics, groups and where they go on, transactions, dead letters.

use rmq_lite::wire::code::{request, response};
use serde_json::{Value, json};

use crate::contract::schema::assert_valid;
use crate::kit::{Rig, present, pull_request, request};
use crate::web::{change, get, json, rig};

/// Sends a request that must be answered with this status, and returns the answer.
async fn ask(rig: &Rig, method: &str, path: &str, wish: &Value, status: u16) -> Value {
    let (answered, text) = change(&rig.server, method, &format!("/api/v1{path}"), &wish.to_string()).await;
    assert_eq!(answered, status, "{method} {path} {wish}: {text}");
    serde_json::from_str(&text).unwrap()
}

/// A topic is made, changed in one thing while the others stay, and deleted with its messages; clients see each at once.
#[tokio::test]
async fn topics() {
    let rig = rig().await;
    let made = ask(&rig, "PUT", "/topics/orders", &json!({"queues": 3, "message_type": "FIFO"}), 200).await;
    assert_eq!((&made["write_queues"], &made["message_type"]), (&3.into(), &"FIFO".into()));
    let route =
        rig.namesrv.call(request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "orders")]), crate::kit::LIMIT);
    assert_eq!(route.await.unwrap().code, response::SUCCESS);
    rig.send("orders", 2, "one", "").await;
    let fewer = ask(&rig, "PUT", "/topics/orders", &json!({"queues": 1}), 200).await;
    assert_eq!(
        (&fewer["write_queues"], &fewer["read_queues"]),
        (&1.into(), &3.into()),
        "the last ones are still read"
    );
    assert_eq!(fewer["message_type"], "FIFO");
    let closed = ask(&rig, "PUT", "/topics/orders", &json!({"writable": false}), 200).await;
    assert_eq!((&closed["writable"], &closed["readable"]), (&false.into(), &true.into()));
    for (topic, wish, status) in [
        ("orders", json!({"queues": 0}), 400),
        ("orders", json!({"queues": 100_000}), 400),
        ("orders", json!({"queue": 1}), 400),
        ("orders", json!({"message_type": "fifo"}), 400),
        ("a%20b", json!({}), 400),
        ("SCHEDULE_TOPIC_XXXX", json!({"queues": 1}), 400),
    ] {
        ask(&rig, "PUT", &format!("/topics/{topic}"), &wish, status).await;
    }
    let deleted = ask(&rig, "DELETE", "/topics/orders", &Value::Null, 200).await;
    assert_eq!(deleted, json!({"topic": "orders", "messages": 1}));
    let known =
        rig.namesrv.call(request(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[]), crate::kit::LIMIT);
    let known = String::from_utf8(known.await.unwrap().body.to_vec()).unwrap();
    assert!(known.contains("TBW102") && !known.contains("orders"), "{known}");
    assert_eq!(get(&rig.server, "/api/v1/topics/orders").await.0, 404);
    ask(&rig, "DELETE", "/topics/orders", &Value::Null, 404).await;
    ask(&rig, "DELETE", "/topics/TBW102", &Value::Null, 400).await;
    rig.server.stop().await;
}

/// A topic is emptied under its readers, who go on with the next message.
#[tokio::test]
async fn emptied_topics() {
    let rig = rig().await;
    for body in ["one", "two"] {
        rig.send("orders", 0, body, "").await;
    }
    let emptied = ask(&rig, "POST", "/topics/orders/empty", &json!({}), 200).await;
    assert_eq!(emptied, json!({"topic": "orders", "messages": 2}));
    rig.send("orders", 0, "three", "").await;
    let left = json(&rig.server, "/api/v1/topics/orders/messages").await;
    assert_eq!(
        (&left["messages"][0]["body"], &left["messages"][0]["queue_offset"]),
        (&"three".into(), &2.into())
    );
    assert_eq!(left["messages"].as_array().unwrap().len(), 1);
    ask(&rig, "POST", "/topics/nobody/empty", &json!({}), 404).await;
    ask(&rig, "POST", "/topics/SCHEDULE_TOPIC_XXXX/empty", &json!({}), 409).await;
    rig.server.stop().await;
}

/// A group is told where to go on, after a look at what that would change, and what was before undoes it.
#[tokio::test]
async fn offsets() {
    let rig = rig().await;
    for body in ["one", "two", "three"] {
        rig.send("orders", 1, body, "").await;
    }
    assert_eq!(rig.ask(pull_request("orders", 1, 0, "*", 0)).await.code, response::SUCCESS);
    let commit = [("consumerGroup", "pullers"), ("topic", "orders"), ("queueId", "1"), ("commitOffset", "3")];
    assert_eq!(rig.ask(request(request::UPDATE_CONSUMER_OFFSET, &commit)).await.code, response::SUCCESS);
    let left = async || json(&rig.server, "/api/v1/groups/pullers").await["outstanding"].clone();
    assert_eq!(left().await, 0);
    let path = "/groups/pullers/offsets";
    let wish = json!({"topic": "orders", "to": "begin", "queue_id": 1, "dry_run": true});
    let seen = ask(&rig, "POST", path, &wish, 200).await;
    assert_eq!(seen["queues"], json!([{"queue_id": 1, "before": 3, "after": 0}]));
    assert_eq!(left().await, 0, "nothing has changed");
    let moved = ask(&rig, "POST", path, &json!({"topic": "orders", "to": "begin"}), 200).await;
    assert_eq!(moved["queues"].as_array().unwrap().len(), 4);
    let document = json(&rig.server, "/api/v1/openapi.json").await;
    assert_valid(&document, "/components/schemas/MovedOffsets", &moved);
    assert_eq!(left().await, 3);
    ask(&rig, "POST", path, &json!({"topic": "orders", "offsets": {"1": 3}}), 200).await;
    assert_eq!(left().await, 0);
    ask(&rig, "POST", "/clock", &json!({"advance": "1h"}), 200).await;
    rig.send("orders", 1, "an hour later", "").await;
    let there = json(&rig.server, "/api/v1/topics/orders/messages").await;
    let stored_ms = |at: usize| there["messages"][at]["stored_ms"].as_i64().unwrap();
    let time = |ms: i64| jiff::Timestamp::from_millisecond(ms).unwrap().to_string();
    for (to, after) in [
        (time(stored_ms(3)), 3),
        (time(stored_ms(3) + 1), 4),
        (time(0), 0),
        ("1960-01-01T00:00:00Z".to_owned(), 0),
    ] {
        let wish = json!({"topic": "orders", "to": to, "queue_id": 1, "dry_run": true});
        assert_eq!(ask(&rig, "POST", path, &wish, 200).await["queues"][0]["after"], after, "{to}");
    }
    let before =
        json(&rig.server, &format!("/api/v1/topics/orders/messages?until={}", time(stored_ms(3)))).await;
    assert_eq!(before["messages"].as_array().unwrap().len(), 3);
    for (group, wish, status) in [
        ("pullers", json!({"topic": "orders"}), 400),
        ("pullers", json!({"topic": "orders", "to": "soon"}), 400),
        ("pullers", json!({"topic": "orders", "to": "end", "queue_id": 4}), 400),
        ("pullers", json!({"topic": "orders", "offsets": {"1": 5}}), 400),
        ("pullers", json!({"topic": "nothing", "to": "end"}), 404),
        ("nobody", json!({"topic": "orders", "to": "end"}), 404),
        ("TOOLS_CONSUMER", json!({"topic": "orders", "to": "end"}), 400),
    ] {
        ask(&rig, "POST", &format!("/groups/{group}/offsets"), &wish, status).await;
    }
    rig.server.stop().await;
}

/// A group can be deleted when its consumers have gone.
#[tokio::test]
async fn groups() {
    let rig = rig().await;
    rig.send("orders", 0, "one", "").await;
    let client = rig.client().await;
    let body = r#"{"clientID":"c","consumerDataSet":[{"groupName":"billing","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",
        "consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET","subscriptionDataSet":[{"topic":"orders","subString":"*","subVersion":1}]}]}"#;
    let joined = client.call(request(request::HEART_BEAT, &[]).with_body(body), crate::kit::LIMIT).await;
    assert_eq!(joined.unwrap().code, response::SUCCESS);
    let refused = ask(&rig, "DELETE", "/groups/billing", &Value::Null, 409).await;
    assert_eq!(
        refused["detail"],
        "cannot delete group \"billing\" while it has consumers online (1); stop them first"
    );
    let left = [("clientID", "c"), ("consumerGroup", "billing")];
    let left = client.call(request(request::UNREGISTER_CLIENT, &left), crate::kit::LIMIT).await;
    assert_eq!(left.unwrap().code, response::SUCCESS);
    assert_eq!(ask(&rig, "DELETE", "/groups/billing", &Value::Null, 200).await["name"], "billing");
    ask(&rig, "DELETE", "/groups/billing", &Value::Null, 404).await;
    ask(&rig, "DELETE", "/groups/TOOLS_CONSUMER", &Value::Null, 400).await;
    rig.server.stop().await;
}

/// Somebody decides about half messages in the place of their producer, once.
#[tokio::test]
async fn transactions() {
    let rig = rig().await;
    for id in ["H1", "H2"] {
        let properties = format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}UNIQ_KEY\u{1}{id}\u{2}");
        assert_eq!(rig.send("orders", 0, id, &properties).await.code, response::SUCCESS);
    }
    let decide = |decision: &str| json!({"topic": "orders", "decision": decision});
    ask(&rig, "POST", "/transactions/H1", &decide("perhaps"), 400).await;
    ask(&rig, "POST", "/transactions/H1", &decide("ask"), 200).await;
    ask(&rig, "POST", "/transactions/H3", &decide("ask"), 404).await;
    let decided = ask(&rig, "POST", "/transactions/H1", &decide("commit"), 200).await;
    assert_eq!(decided, json!({"id": "H1", "topic": "orders", "decision": "commit"}));
    ask(&rig, "POST", "/transactions/H1", &decide("rollback"), 404).await;
    ask(&rig, "POST", "/transactions/H2", &decide("rollback"), 200).await;
    assert_eq!(json(&rig.server, "/api/v1/transactions").await["total"], 0);
    let there = json(&rig.server, "/api/v1/topics/orders/messages").await;
    let bodies =
        there["messages"].as_array().unwrap().iter().map(|message| message["body"].as_str().unwrap());
    assert_eq!(bodies.collect::<Vec<_>>(), ["H1"]);
    // As it is in the log, to be kept as a file.
    let (status, record) = get(&rig.server, "/api/v1/messages/H1/record").await;
    assert!(status == 200 && record.contains("UNIQ_KEY\u{1}H1"), "{record}");
    assert_eq!(get(&rig.server, "/api/v1/messages/H3/record").await.0, 404);
    rig.server.stop().await;
}

/// Dead letters that are set aside stay, and are not open any more.
#[tokio::test]
async fn dead_letters() {
    let rig = rig().await;
    for body in ["a", "b"] {
        rig.send("%DLQ%billing", 0, body, "").await;
    }
    let purged = ask(&rig, "POST", "/dead-letters/billing/purge", &json!({}), 200).await;
    assert_eq!(purged, json!({"group": "billing", "purged": 2}));
    let letters = json(&rig.server, "/api/v1/dead-letters").await;
    assert_eq!((&letters[0]["messages"], &letters[0]["open"]), (&2.into(), &0.into()));
    ask(&rig, "POST", "/dead-letters/nobody/purge", &json!({}), 404).await;
    rig.server.stop().await;
}

/// Messages are looked through from the newest one back, page by page to the first; an overview waits until something happens.
#[tokio::test]
async fn looking_back_and_waiting() {
    let rig = rig().await;
    for number in 0..5 {
        rig.send("orders", number % 2, &number.to_string(), "").await;
    }
    let page = async |query: &str| {
        let page = json(&rig.server, &format!("/api/v1/topics/orders/messages?{query}")).await;
        let bodies = page["messages"].as_array().unwrap().iter().map(|it| it["body"].as_str().unwrap());
        (bodies.collect::<String>(), page["older"].as_str().map(str::to_owned))
    };
    let (bodies, older) = page("max=2&newest=true").await;
    assert_eq!(bodies, "34");
    let (bodies, older) = page(&format!("max=2&before={}", older.unwrap())).await;
    assert_eq!(bodies, "12");
    assert_eq!(page(&format!("max=2&before={}", older.unwrap())).await, ("0".to_owned(), None));
    assert_eq!(page("until=2020-01-01T00:00:00Z").await, (String::new(), None));
    assert_eq!(page("until=2100-01-01T00:00:00Z").await.0, "01234");
    assert_eq!(page("max=2").await, ("01".to_owned(), None));
    assert_eq!(page("max=2&before=0&wait=20s").await.0, "", "what comes later is not waited for");
    for query in ["before=then", "until=then"] {
        assert_eq!(
            get(&rig.server, &format!("/api/v1/topics/orders/messages?{query}")).await.0,
            400,
            "{query}"
        );
    }

    let overview = json(&rig.server, "/api/v1/overview").await;
    let later = format!("/api/v1/overview?wait=20s&since={}", overview["position"].as_str().unwrap());
    let sending = rig.send("orders", 0, "news", "");
    let (later, _) = tokio::join!(json(&rig.server, &later), sending);
    assert_ne!(later["position"], overview["position"]);
    let orders = later["topics"].as_array().unwrap().iter().find(|topic| topic["name"] == "orders").unwrap();
    assert_eq!(orders["messages"], 6, "it was answered when the message was there");
    let same = format!("/api/v1/overview?wait=1ms&since={}", later["position"].as_str().unwrap());
    json(&rig.server, &same).await;
    assert_eq!(get(&rig.server, "/api/v1/overview?since=then").await.0, 400);
    rig.server.stop().await;
}

/// A copy of a group goes on where the group is, and takes nobody's name.
#[tokio::test]
async fn copied_groups() {
    let rig = rig().await;
    rig.send("orders", 0, "one", "").await;
    assert_eq!(rig.ask(pull_request("orders", 0, 0, "*", 0)).await.code, response::SUCCESS);
    let commit = [("consumerGroup", "pullers"), ("topic", "orders"), ("queueId", "0"), ("commitOffset", "1")];
    assert_eq!(rig.ask(request(request::UPDATE_CONSUMER_OFFSET, &commit)).await.code, response::SUCCESS);
    let path = "/groups/pullers/clone";
    let copy = ask(&rig, "POST", path, &json!({"to": "others"}), 200).await;
    assert_eq!((&copy["name"], &copy["queues"][0]["committed"]), (&"others".into(), &1.into()));
    for (path, to, status) in [
        (path, "others", 409),
        (path, "a b", 400),
        (path, "TOOLS_CONSUMER", 400),
        ("/groups/nobody/clone", "new", 404),
    ] {
        ask(&rig, "POST", path, &json!({ "to": to }), status).await;
    }
    rig.server.stop().await;
}

/// Lists are asked for in parts, by a part of the name and by the last one of the part before.
#[tokio::test]
async fn lists_in_parts() {
    let rig = rig().await;
    for topic in ["orders-1", "orders-2", "Orders-3", "parcels"] {
        ask(&rig, "PUT", &format!("/topics/{topic}"), &json!({}), 200).await;
    }
    for group in ["billing", "shipping"] {
        let made = request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[]);
        let made = rig.ask(made.with_body(json!({"groupName": group}).to_string()));
        assert_eq!(made.await.code, response::SUCCESS);
    }
    rig.send("orders-2", 0, "one", "").await;
    for (path, names) in [
        ("topics?contains=orders", &["Orders-3", "orders-1", "orders-2"][..]),
        ("topics?contains=orders&max=2", &["Orders-3", "orders-1"]),
        ("topics?contains=orders&after=orders-1", &["orders-2"]),
        ("topics?max=0", &[]),
        ("topics?name=orders-1", &["orders-1"]),
        ("topics?name=orders", &[]),
        ("topics?own=true&skip=2", &["orders-2", "parcels"]),
        ("topics?skip=18446744073709551615&after=a", &[]),
        ("topics?own=true&descending=true&after=orders-2", &["orders-1", "Orders-3"]),
        ("topics?own=true&sort=messages&after=0:other", &["parcels", "orders-2"]),
        ("groups?own=true&sort=outstanding", &["billing", "shipping"]),
        ("groups?contains=ing", &["billing", "shipping"]),
        ("groups?contains=ing&after=billing", &["shipping"]),
    ] {
        let list = json(&rig.server, &format!("/api/v1/{path}")).await;
        let found: Vec<&str> =
            list.as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect();
        assert_eq!(found, names, "{path}");
    }
    for path in ["topics?size=3", "topics?skip=-1", "groups?sort=messages", "dead-letters?sort=open&after=a"]
    {
        assert_eq!(get(&rig.server, &format!("/api/v1/{path}")).await.0, 400, "{path}");
    }

    // A cursor holds when its row is gone.
    let path = "/api/v1/topics?page=true&own=true&contains=orders&sort=messages&descending=true&max=2";
    let first = json(&rig.server, path).await;
    assert_eq!([&first["rows"][0]["name"], &first["rows"][1]["name"]], ["orders-2", "Orders-3"]);
    assert_eq!([&first["matching"], &first["total"]], [3, 4]);
    ask(&rig, "DELETE", "/topics/Orders-3", &json!({}), 200).await;
    let last = json(&rig.server, &format!("{path}&after={}", first["next"].as_str().unwrap())).await;
    assert_eq!((&last["rows"][0]["name"], present(&last, "next")), (&json!("orders-1"), &json!(null)));
    rig.server.stop().await;
}

/// A message is found by a place in its JSON body, and one whose producer named the time is delivered now, or never.
#[tokio::test]
async fn delayed_messages() {
    let rig = rig().await;
    let mut ids = Vec::new();
    for (body, delay) in [("{\"id\": 1}", Some("2h")), ("{\"id\": 2}", Some("2h")), ("{\"id\": 3}", None)] {
        let wish = json!({"topic": "orders", "body": body, "delay": delay});
        let sent = ask(&rig, "POST", "/messages", &wish, 200).await;
        ids.push(sent["messages"][0]["id"].as_str().unwrap().to_owned());
    }
    json(&rig.server, "/api/v1/delayed?wait=10s").await;
    let end = |id: &str, end: &str| (format!("/delayed/{id}"), json!({"topic": "orders", "end": end}));
    for (wish, status) in [
        (end(&ids[0], "deliver"), 200),
        (end(&ids[0], "deliver"), 404),
        (end(&ids[1], "cancel"), 200),
        (end(&ids[2], "cancel"), 404),
        (end("nothing", "cancel"), 404),
        (end(&ids[1], "forget"), 400),
    ] {
        ask(&rig, "POST", &wish.0, &wish.1, status).await;
    }
    for (place, count) in [("id", 2), ("id%3D1", 1), ("id%3D2", 0), ("other", 0)] {
        let found = json(&rig.server, &format!("/api/v1/topics/orders/messages?json={place}")).await;
        assert_eq!(found["messages"].as_array().unwrap().len(), count, "{place}: {found}");
    }
    rig.server.stop().await;
}

/// A client is disconnected, and who is not there is not found.
#[tokio::test]
async fn disconnected_clients() {
    let rig = rig().await;
    let client = rig.client().await;
    let heartbeat = json!({"clientID": "c", "consumerDataSet": [{
        "groupName": "g", "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [{"topic": "orders", "subString": "*", "subVersion": 1}],
    }]});
    let heartbeat = request(request::HEART_BEAT, &[]).with_body(heartbeat.to_string());
    assert_eq!(client.call(heartbeat, crate::kit::LIMIT).await.unwrap().code, response::SUCCESS);
    let path = "/groups/g/clients/c";
    assert_eq!(ask(&rig, "DELETE", path, &Value::Null, 200).await["client_id"], "c");
    client.closed().await;
    ask(&rig, "DELETE", "/groups/g/clients/d", &Value::Null, 404).await;
    rig.server.stop().await;
}

#[tokio::test]
async fn a_deleted_group_takes_its_retry_topic_unless_another_group_reads_it() {
    let rig = rig().await;
    for (group, status) in [("alone", 404), ("shared", 200)] {
        crate::web::join(&rig, group, "T").await;
        if group == "shared" {
            crate::web::join(&rig, "audit", "%RETRY%shared").await;
        }
        let leave = request(request::UNREGISTER_CLIENT, &[("clientID", "c@1"), ("consumerGroup", group)]);
        assert_eq!(rig.ask(leave).await.code, response::SUCCESS);
        ask(&rig, "DELETE", &format!("/groups/{group}"), &json!({}), 200).await;
        assert_eq!(get(&rig.server, &format!("/api/v1/topics/%25RETRY%25{group}")).await.0, status);
    }
    rig.server.stop().await;
}
