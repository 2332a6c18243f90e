//! Brokers in a Raft group: roles, tables and waiting messages over a change of the leader, directories that change their use,
//! members that come and go. Raft itself is tested in `src/raft/tests`, real clients and kills in `tests/clients`.

use std::path::Path;

use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::raft;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Request};
use rmq_lite::wire::fastjson;
use rmq_lite::wire::fields::NoHeader;
use rmq_lite::wire::message::MessageRecord;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::kit::{LIMIT, pull_request, request, send_request};
use crate::terminal::shell;
use crate::web;

/// A directory in memory, if possible: a disk that other tests keep busy would make members miss their leader.
pub fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn settings(role: Role, choices: Choices, keys: &[(&str, &str)]) -> Settings {
    let small = [("mappedFileSizeCommitLog", "1048576"), ("maxHashSlotNum", "99"), ("maxIndexNum", "9999")];
    let set = small.iter().chain(keys).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    Settings::resolve(
        role,
        Choices { namesrv_port: Some(0), broker_port: Some(0), web_port: Some(0), set, ..choices },
    )
    .unwrap()
}

pub async fn start(dir: &Path, raft: Option<usize>, keys: &[(&str, &str)]) -> Server {
    let choices = Choices { data_dir: Some(dir.to_owned()), raft, ..Choices::default() };
    Server::start(settings(Role::Everything, choices, keys)).await.unwrap()
}

async fn call(server: &Server, address: &str, request: Request) -> Command {
    let life = Lifecycle::new();
    Client::connect(address, server.clock(), &life).await.unwrap().call(request, LIMIT).await.unwrap()
}

/// Asks again and again, a round trip each time, until there is something.
pub async fn until<T>(what: &str, look: impl AsyncFn() -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
        }
    };
    tokio::time::timeout(LIMIT, found).await.unwrap_or_else(|_| panic!("waited in vain until {what}"))
}

/// Returns the brokers in the route, by their ids.
async fn route(server: &Server) -> Vec<(i64, String)> {
    let answer =
        call(server, server.namesrv(), request(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "TBW102")]))
            .await;
    let route: TopicRouteData = fastjson::from_slice(&answer.body).unwrap_or_default();
    route.broker_datas.into_iter().flat_map(|broker| broker.broker_addrs).collect()
}

/// Asks the master, as soon as there is one that does not reject the request.
pub async fn ask(server: &Server, request: Request) -> Command {
    until("a master answers", async || {
        let (_, master) = route(server).await.into_iter().find(|(id, _)| *id == 0)?;
        Some(call(server, &master, request.clone()).await)
            .filter(|answer| answer.code != response::SYSTEM_BUSY)
    })
    .await
}

async fn done(server: &Server, request: Request) -> Command {
    let answer = ask(server, request).await;
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
    answer
}

/// Returns the queue offset of the message.
async fn send(server: &Server, topic: &str, body: &str, properties: &str) -> i64 {
    let answer = done(server, send_request(topic, 0, properties).with_body(body.to_owned())).await;
    answer.fields.get("queueOffset").unwrap().parse().unwrap()
}

fn bodies(answer: &Command) -> Vec<String> {
    MessageRecord::decode_all(&answer.body)
        .map(|record| String::from_utf8_lossy(record.unwrap().body).into())
        .collect()
}

async fn pull(server: &Server, topic: &str, from: i64) -> Vec<String> {
    until("there are messages", async || {
        Some(bodies(&ask(server, pull_request(topic, 0, from, "*", 1_000)).await))
            .filter(|found| !found.is_empty())
    })
    .await
}

const GROUP_AT_T: [(&str, &str); 4] =
    [("consumerGroup", "pullers"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "1")];

/// Gives a server messages, a deleted topic, an offset, and a delay and a timer of each kind: delivered, and waiting.
async fn fill(server: &Server) {
    send(server, "Gone", "old", "").await;
    done(server, request(request::DELETE_TOPIC_IN_BROKER, &[("topic", "Gone")])).await;
    assert_eq!(send(server, "Gone", "new", "").await, 0);
    for (body, property) in [
        ("now", "A\u{1}1"),
        ("1m", "DELAY\u{1}5"),
        ("2m", "TIMER_DELAY_SEC\u{1}120"),
        ("1h", "DELAY\u{1}17"),
        ("2h", "TIMER_DELAY_SEC\u{1}7200"),
    ] {
        send(server, "T", body, &format!("{property}\u{2}")).await;
    }
    send(server, "T", "cancelled", "DELAY\u{1}17\u{2}UNIQ_KEY\u{1}C\u{2}").await;
    assert_eq!(web::post(server, "/api/v1/delayed/C", r#"{"topic":"T","end":"cancel"}"#).await.0, 200);
    run(server, "clock advance 5m").await;
    assert_eq!(pull(server, "T", 2).await, ["2m"]);
    done(server, request(request::UPDATE_CONSUMER_OFFSET, &GROUP_AT_T)).await;
}

/// Checks that the master goes on where that of [`fill`] was.
async fn assert_goes_on(server: &Server) {
    let offset = done(server, request(request::QUERY_CONSUMER_OFFSET, &GROUP_AT_T)).await;
    assert_eq!(offset.fields.get("offset"), Some("1"));
    assert_eq!(pull(server, "Gone", 0).await, ["new"]);
    for offset in [3, 4] {
        run(server, "clock advance 1h").await;
        pull(server, "T", offset).await;
    }
    assert_eq!(pull(server, "T", 0).await, ["now", "1m", "2m", "1h", "2h"]);
}

pub async fn run(server: &Server, words: &str) -> String {
    let output = shell(server, &format!("rmq-lite {words}")).await;
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

async fn refusal(server: &Server, words: &str) -> String {
    let output = shell(server, &format!("rmq-lite {words}")).await;
    assert!(!output.status.success(), "{words}");
    String::from_utf8(output.stderr).unwrap()
}

/// Waits until so many members vote and have all; returns the group.
async fn caught_up(server: &Server, members: usize) -> Value {
    until("the members have caught up", async || {
        let group = web::json(server, "/api/v1/replication").await["raft"].take();
        let has_all = |member: &&Value| {
            member["votes"] == true && member["lag_entries"] == 0 && member["reachable"] == true
        };
        let is_whole = group["members"].as_array()?.iter().filter(has_all).count() == members;
        (is_whole && server.broker()?.leading_term().is_some()).then_some(group)
    })
    .await
}

/// In groups of every size the next leader has messages, deletions, offsets and the progress of delays.
#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_goes_on() {
    for size in [1, 3, 5] {
        let dir = directory();
        let server = start(
            dir.path(),
            Some(size),
            &[("flushDiskType", if size == 3 { "SYNC_FLUSH" } else { "ASYNC_FLUSH" })],
        )
        .await;
        fill(&server).await;
        run(&server, "replication stop leader").await;
        match size {
            1 => drop(run(&server, "replication start n0").await),
            5 => {
                caught_up(&server, 4).await;
                run(&server, "replication stop leader").await;
            }
            _ => {}
        }
        assert_goes_on(&server).await;
        server.stop().await;
    }
}

/// A new leader does not know the lag of a member that is down, and a member without a quorum accepts no messages.
#[tokio::test(flavor = "multi_thread")]
async fn members_that_are_down_are_reported_truthfully() {
    let dir = directory();
    let server = start(dir.path(), Some(5), &[]).await;
    send(&server, "T", "one", "").await;
    let first = caught_up(&server, 5).await["leader"].take();
    run(&server, &format!("replication stop {}", first.as_str().unwrap())).await;
    caught_up(&server, 4).await;
    run(&server, "replication stop leader").await;
    let down = until("the leader reports the first member as down", async || {
        let group = caught_up(&server, 3).await;
        let is_down = |member: &&Value| member["id"] == first && member["reachable"] == false;
        group["members"].as_array()?.iter().find(is_down).cloned()
    })
    .await;
    assert_eq!(down["lag_bytes"], Value::Null, "{down}");

    run(&server, "replication stop leader").await;
    until("the remaining members reject messages", async || {
        let broker = web::json(&server, "/api/v1/overview").await["broker"].take();
        (broker["accepts_messages"] == false && broker["refusal"].is_string()).then_some(())
    })
    .await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_is_not_ready_while_clients_cannot_reach_its_leader() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    caught_up(&server, 3).await;
    run(&server, "ready --wait 30").await;
    // This changes only the port that the leader registers, and nothing listens on port 1.
    until("a leader has registered a closed port", async || {
        let (_, leader) = route(&server).await.into_iter().find(|(id, _)| *id == 0)?;
        if !leader.ends_with(":1") {
            let change = Request::new(request::UPDATE_BROKER_CONFIG, &NoHeader).with_body("listenPort=1");
            assert_eq!(call(&server, &leader, change).await.remark, None);
            return None;
        }
        let said = String::from_utf8(shell(&server, "rmq-lite ready -n $NAMESRV_ADDR").await.stderr).unwrap();
        said.contains("only followers of the Raft group respond").then_some(())
    })
    .await;
    server.stop().await;
}

/// The leader is broker 0 and the others have their numbers; followers give messages and take none, nor does a leader alone.
#[tokio::test(flavor = "multi_thread")]
async fn roles() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[("preferredLeaderId", "n1")]).await;
    let members = &server.endpoints().members;
    let wanted = [(0, 1), (1, 0), (3, 2)].map(|(id, member)| (id, members[member].clone()));
    until("the preferred member leads", async || (route(&server).await == wanted).then_some(())).await;
    send(&server, "T", "a", "").await;
    let group = caught_up(&server, 3).await;
    let metrics = web::get(&server, "/metrics").await.1;
    let has =
        |name: &str, end: &str| metrics.lines().any(|line| line.starts_with(name) && line.ends_with(end));
    assert!(
        has("rocketmq_raft_leader", "\"n1\"} 1") && has("rocketmq_raft_term", &format!(" {}", group["term"])),
        "{metrics}"
    );
    for change in
        [send_request("T", 0, "").with_body("b"), request(request::UPDATE_CONSUMER_OFFSET, &GROUP_AT_T)]
    {
        let answer = call(&server, &members[0], change).await;
        assert_eq!(answer.code, response::SYSTEM_BUSY);
        assert!(answer.remark.unwrap().ends_with("not the Raft leader; the leader is n1"));
    }
    let at_follower = async |from| call(&server, &members[0], pull_request("T", 0, from, "*", 0)).await;
    until("a follower gives it", async || (bodies(&at_follower(0).await) == ["a"]).then_some(())).await;
    assert_eq!(
        at_follower(7).await.fields.get("nextBeginOffset"),
        Some("7"),
        "who is further is not sent back"
    );
    for (path, body) in [("/api/v1/reset", "{}"), ("/api/v1/snapshot", r#"{"name":"a"}"#)] {
        let (status, said) = web::post(&server, path, body).await;
        assert!(status >= 400 && said.contains("a Raft group"), "{said}");
    }

    for name in ["n0", "n2"] {
        run(&server, &format!("replication stop {name}")).await;
    }
    let alone = async || call(&server, &members[1], send_request("T", 0, "").with_body("c")).await.code;
    assert!([response::SYSTEM_ERROR, response::SYSTEM_BUSY].contains(&alone().await));
    until("there is no master", async || (route(&server).await == [(2, members[1].clone())]).then_some(()))
        .await;
    assert_eq!((alone().await, web::get(&server, "/readyz").await.0), (response::SYSTEM_BUSY, 503));
    assert!(refusal(&server, "raft transfer").await.contains("the Raft group has no leader"));
    run(&server, "replication start n2").await;
    run(&server, "send T d").await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn route_has_the_next_master_when_the_leader_is_stopped() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    for _ in 0..5 {
        let leader = caught_up(&server, 3).await["leader"].take();
        let steer = async |action: &str| {
            let body = serde_json::json!({action: leader}).to_string();
            let (status, text) = web::post(&server, "/api/v1/replication", &body).await;
            assert_eq!(status, 200, "{text}");
        };
        steer("stop").await;
        let brokers = route(&server).await;
        assert_eq!(brokers[0].0, 0, "{brokers:?}");
        steer("start").await;
    }
    server.stop().await;
}

/// A change that is asked for during an election is made by the next leader.
#[tokio::test(flavor = "multi_thread")]
async fn changes_wait_for_an_election() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    caught_up(&server, 3).await;
    for name in ["n0", "n2"] {
        run(&server, &format!("replication stop {name}")).await;
    }
    until("there is no master", async || route(&server).await.iter().all(|(id, _)| *id != 0).then_some(()))
        .await;
    // The route also has no master before n1 has registered as the next one.
    let mut n1 = server.broker().unwrap().member().unwrap().watch();
    n1.wait_for(|now| now.role != raft::Role::Leader).await.unwrap();
    assert!(refusal(&server, "raft add n3-127.0.0.1:1").await.contains("start a majority of its members"));
    let add = async {
        until("n2 is in the route", async || (route(&server).await.len() == 2).then_some(())).await;
        run(&server, "raft add n3-127.0.0.1:1 --json").await
    };
    let (_, group) = tokio::join!(run(&server, "replication start n2"), add);
    let group: Value = serde_json::from_str(&group).unwrap();
    assert_eq!(group["members"][3]["id"], "n3", "{group}");
    server.stop().await;
}

/// With all members stopped, the error says how to start them, not how to create a group.
#[tokio::test(flavor = "multi_thread")]
async fn stopped_group_is_not_taken_for_a_missing_one() {
    let dir = directory();
    let server = start(dir.path(), Some(1), &[]).await;
    run(&server, "replication stop n0").await;
    for words in ["raft status", "raft transfer --broker broker-a"] {
        let error = refusal(&server, words).await;
        assert!(error.contains("`rmq-lite replication start n0`") && !error.contains("--raft"), "{error}");
    }
    server.stop().await;
}

/// A plain master's directory founds a group; that of a member which only copied it is a plain master's without `raft/`.
#[tokio::test(flavor = "multi_thread")]
async fn from_a_plain_master_and_back() {
    let dir = directory();
    let server = start(dir.path(), None, &[]).await;
    fill(&server).await;
    server.stop().await;
    let server = start(dir.path(), Some(3), &[]).await;
    caught_up(&server, 3).await;
    server.stop().await;

    let root = dir.path().join("broker-n2");
    let keys = [("storePathRootDir", root.to_str().unwrap())];
    let choices = Choices { data_dir: Some(dir.path().to_owned()), ..Choices::default() };
    let said = Server::start(settings(Role::Everything, choices, &keys)).await.err().unwrap().to_string();
    assert!(said.contains("belongs to member n2 of the Raft group broker-a"), "{said}");
    std::fs::remove_dir_all(root.join("raft")).unwrap();
    let server = start(dir.path(), None, &keys).await;
    assert_goes_on(&server).await;
    server.stop().await;
}

/// The old followers are a majority, and would serve what they had before the master ran alone.
#[tokio::test(flavor = "multi_thread")]
async fn a_master_does_not_join_its_old_group() {
    let dir = directory();
    let server = start(dir.path(), Some(3), &[]).await;
    send(&server, "T", "in the group", "").await;
    caught_up(&server, 3).await;
    server.stop().await;
    std::fs::remove_dir_all(dir.path().join("broker/raft")).unwrap();
    let server = start(dir.path(), None, &[]).await;
    assert_eq!(send(&server, "T", "alone", "").await, 1);
    server.stop().await;

    let choices = Choices { data_dir: Some(dir.path().to_owned()), raft: Some(3), ..Choices::default() };
    let said = Server::start(settings(Role::Everything, choices, &[])).await.err().unwrap().to_string();
    assert!(said.contains("broker belongs to a standalone master") && said.contains("broker-n1"), "{said}");
    for member in ["broker-n1", "broker-n2"] {
        std::fs::remove_dir_all(dir.path().join(member)).unwrap();
    }
    let server = start(dir.path(), Some(3), &[]).await;
    assert_eq!(send(&server, "T", "in the new group", "").await, 2);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_without_messages_keeps_its_topics_from_its_old_group() {
    let dir = directory();
    start(dir.path(), Some(3), &[]).await.stop().await;
    std::fs::remove_dir_all(dir.path().join("broker/raft")).unwrap();
    let server = start(dir.path(), None, &[]).await;
    run(&server, "topic create alone").await;
    server.stop().await;
    let choices = Choices { data_dir: Some(dir.path().to_owned()), raft: Some(3), ..Choices::default() };
    let said = Server::start(settings(Role::Everything, choices, &[])).await.err().unwrap().to_string();
    assert!(said.contains("broker belongs to a standalone master"), "{said}");
}

/// A broker of its own joins when the first files are gone, takes over, and keeps the offsets of queues that it never saw.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn members_come_and_go() {
    let dir = directory();
    let server = start(dir.path(), Some(1), &[]).await;
    send(&server, "Quiet", "expires", "").await;
    for _ in 0..4 {
        send(&server, "T", &"x".repeat(400_000), "").await;
    }
    run(&server, "clock advance 100h").await;
    done(&server, request(request::DELETE_EXPIRED_COMMITLOG, &[])).await;
    // An address of this test alone, because the port must be known before it is bound.
    let host = format!("127.{}.{}.7", fastrand::u8(1..255), fastrand::u8(..));
    let new = format!("n4-{host}:14911");
    let (peers, root) =
        (format!("n0-{};{new}", server.endpoints().broker_ha.as_ref().unwrap()), dir.path().join("n4"));
    let keys = [
        ("enableDLegerCommitLog", "true"),
        ("dLegerPeers", &peers),
        ("dLegerSelfId", "n4"),
        ("brokerName", "broker-a"),
        ("bindAddress", &host),
        ("namesrvAddr", server.namesrv()),
        ("storePathRootDir", root.to_str().unwrap()),
    ];
    run(&server, &format!("raft add {new}")).await;
    for (words, said) in [
        (&*format!("add {new}"), "\"n4\" already exists"),
        ("add n5", "as in n0-127.0.0.1:40911"),
        ("transfer n4", "\"n4\" is down"),
        ("remove n0", "\"n0\" is the leader"),
        ("remove n9", "the members are n0, n4"),
        ("status --broker other", "no matching rmq-lite Raft group"),
    ] {
        assert!(refusal(&server, &format!("raft {words}")).await.contains(said), "{words}");
    }
    let joined = Server::start(settings(Role::Broker, Choices::default(), &keys)).await.unwrap();
    caught_up(&server, 2).await;
    assert!(!root.join("commitlog/00000000000000000000").exists());
    let transferred = run(&server, "raft transfer n4").await;
    assert!(transferred.starts_with("Raft group broker-a: leader n4,"), "{transferred}");
    assert_eq!((send(&server, "Quiet", "next", "").await, send(&server, "T", "next", "").await), (1, 4));
    let group: Value = serde_json::from_str(&run(&server, "raft remove n0 --json").await).unwrap();
    assert_eq!(group["members"].as_array().unwrap().len(), 1);
    run(&server, "replication stop n0").await;
    assert_eq!(send(&server, "T", "alone", "").await, 5);
    joined.stop().await;
    server.stop().await;
}

/// Whoever is no member gets a hello and nothing else, and is named; the group goes on.
#[tokio::test(flavor = "multi_thread")]
async fn strangers_at_the_port() {
    let dir = directory();
    let server = start(dir.path(), Some(2), &[]).await;
    send(&server, "T", "a", "").await;
    // Only a member without a leader shows such trouble; any other logs it.
    run(&server, "replication stop n1").await;
    let member = server.broker().unwrap().member().unwrap().clone();
    member.watch().wait_for(|now| now.leader.is_none()).await.unwrap();
    for (bytes, said) in [
        (&b"\0\0\0\x12\0\0\0\x0e{\"code\":51001}"[..], "Apache's DLedger cannot share a group"),
        (b"GET / HTTP/1.1\r\n\r\n", "not a Raft member"),
        (b"RMQRAFT9", "different Raft protocol"),
        (b"RMQRAFT1\x7f\0\0\0", "the limit is 4096"),
        (b"RMQRAFT1\0\0\0\x02\xff\xff", "malformed frame"),
        (b"RMQRAFT1\0\0\0\x02\x12\0", "did not identify itself"),
        (b"RMQRAFT1\0\0\0\x07\x0a\x05\x0a\x01H\x10\x02", "belongs to group \"H\""),
    ] {
        let mut stream =
            tokio::net::TcpStream::connect(server.endpoints().broker_ha.as_ref().unwrap()).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        assert!(stream.read_to_end(&mut Vec::new()).await.unwrap() < 100);
        assert!(member.status().to_string().contains(said), "{}", member.status());
    }
    let replication = web::json(&server, "/api/v1/replication").await;
    let trouble = &replication["trouble_texts"][&member.status().id];
    assert_eq!(trouble["params"]["cause"]["code"], "raft-peer-group-differs", "{replication}");
    run(&server, "replication start n1").await;
    assert_eq!(send(&server, "T", "b", "").await, 1);
    server.stop().await;
}
