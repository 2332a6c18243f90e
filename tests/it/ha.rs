//! Replication between real servers over real sockets: what a slave has, what an acknowledged send guarantees, what
//! happens when a master or slave stops, returns, or returns without its data, and other peers at the replication port.
//! Several slaves, and those that cannot keep up, are in `ha_slaves`.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::time::Duration;

use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{Command, Request};
use rmq_lite::wire::message::MessageRecord;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::kit::{LIMIT, Rig, log_files, pull_request, request as ask, send_request};
use crate::web;

/// Bytes of a commit-log file in these tests.
pub const FILE_BYTES: usize = 64 << 10;

pub fn settings(role: Role, port: u16, namesrv: Option<&str>, dir: &Path, keys: &[(&str, &str)]) -> Settings {
    let mut set = vec![
        ("brokerName".to_owned(), "b".to_owned()),
        ("storePathRootDir".to_owned(), dir.to_str().unwrap().to_owned()),
        ("mappedFileSizeCommitLog".to_owned(), FILE_BYTES.to_string()),
    ];
    if role == Role::NameServer {
        set = vec![("kvConfigPath".to_owned(), dir.join("kv.json").to_str().unwrap().to_owned())];
    }
    set.extend(keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    if role == Role::Broker {
        set.push(("listenPort".to_owned(), port.to_string()));
    }
    let choices = Choices {
        bind: Some("127.0.0.1".parse().unwrap()),
        namesrv_port: (role == Role::NameServer).then_some(port),
        namesrv_addr: namesrv.map(str::to_owned),
        set,
        ..Choices::default()
    };
    Settings::resolve(role, choices).unwrap()
}

/// A NameServer, and brokers that are started and stopped.
pub struct Group {
    pub namesrv: Server,
    pub dir: tempfile::TempDir,
    pub life: Lifecycle,
    pub clock: Clock,
    /// Where the brokers listen.
    ip: IpAddr,
}

impl Group {
    pub async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let namesrv = Server::start(settings(Role::NameServer, 0, None, dir.path(), &[])).await.unwrap();
        Self { namesrv, dir, life: Lifecycle::new(), clock: Clock::new(), ip: Ipv4Addr::LOCALHOST.into() }
    }

    /// On Linux the brokers get an address of their own, so that no other test takes a stopped master's ports.
    async fn start_for_restarts() -> Self {
        let mut group = Self::start().await;
        if cfg!(target_os = "linux") {
            let port: u16 = group.namesrv.namesrv().rsplit(':').next().unwrap().parse().unwrap();
            let [high, low] = port.to_be_bytes();
            group.ip = [127, 79, high, low].into();
        }
        group
    }

    pub async fn broker(&self, name: &str, port: u16, keys: &[(&str, &str)]) -> Server {
        let dir = self.dir.path().join(name);
        let settings = settings(Role::Broker, port, Some(self.namesrv.namesrv()), &dir, keys);
        Server::start(Settings { bind: self.ip, ..settings }).await.unwrap()
    }

    pub async fn master(&self, port: u16) -> Server {
        self.broker("master", port, &[("brokerRole", "SYNC_MASTER")]).await
    }

    pub async fn slave(&self) -> Server {
        self.broker("slave", 0, &[("brokerRole", "SLAVE"), ("brokerId", "1")]).await
    }

    pub async fn client(&self, server: &Server) -> Client {
        let address = server.endpoints().broker.clone().unwrap();
        Client::connect(&address, &self.clock, &self.life).await.unwrap()
    }

    /// Returns the bytes of a broker's log, from all its files in order.
    pub fn log(&self, name: &str) -> Vec<u8> {
        let files = log_files(&self.dir.path().join(name).join("commitlog")).unwrap();
        files.iter().flat_map(|file| std::fs::read(file).unwrap()).collect()
    }
}

pub async fn call(client: &Client, request: Request) -> Command {
    client.call(request, LIMIT).await.unwrap()
}

pub async fn send(client: &Client, body: String) -> i32 {
    call(client, send_request("T", 0, "").with_body(body)).await.code
}

/// Changes the configuration of a running broker.
pub async fn configure(client: &Client, properties: &'static str) {
    let answer = call(client, ask(request::UPDATE_BROKER_CONFIG, &[]).with_body(properties)).await;
    assert_eq!(answer.code, response::SUCCESS, "{properties}: {:?}", answer.remark);
}

/// Sends a message for which no slave is expected to respond. Only this send has a short `slaveTimeout`, which a working
/// slave would miss on a busy machine.
pub async fn send_unconfirmed(master: &Client, body: String) -> i32 {
    configure(master, "slaveTimeout=100").await;
    let code = send(master, body).await;
    configure(master, "slaveTimeout=3000").await;
    code
}

/// Repeats a request until the answer is as wanted.
pub async fn until(
    what: &str,
    client: &Client,
    make: impl Fn() -> Request,
    wanted: impl Fn(&Command) -> bool,
) -> Command {
    let mut last = None;
    let asked = async {
        loop {
            let answer = call(client, make()).await;
            if wanted(&answer) {
                return answer;
            }
            last = Some((answer.code, answer.remark));
        }
    };
    let came = tokio::time::timeout(LIMIT, asked).await.ok();
    came.unwrap_or_else(|| panic!("never: {what}; the last answer was {last:?}"))
}

/// Waits until a master has this many slaves in sync.
pub async fn until_in_sync(master: &Client, slaves: usize) {
    let wanted = format!("\"inSyncSlaveNums\":{slaves},");
    let shows = |answer: &Command| std::str::from_utf8(&answer.body).unwrap().contains(&wanted);
    until("slaves in sync", master, || ask(request::GET_BROKER_HA_STATUS, &[]), shows).await;
}

pub fn bodies(answer: &Command) -> Vec<String> {
    let records = MessageRecord::decode_all(&answer.body);
    records.map(|record| String::from_utf8(record.unwrap().body.to_vec()).unwrap()).collect()
}

/// Reads the queue to its end, at least this many messages.
pub async fn read_all(client: &Client, count: usize) -> Vec<String> {
    let mut all = Vec::new();
    while all.len() < count {
        let offset = all.len() as i64;
        let pull = || pull_request("T", 0, offset, "*", 0);
        let found = |answer: &Command| answer.code == response::SUCCESS;
        all.extend(bodies(&until("a message on the slave", client, pull, found).await));
    }
    all
}

/// Starts a server with a slave and a console, and connects to the master; returns when the slave is in sync.
pub async fn pair(keys: &[(&str, &str)]) -> Rig {
    let choices = Choices {
        namesrv_port: Some(0),
        broker_port: Some(0),
        web_port: Some(0),
        ephemeral: true,
        slave: true,
        set: keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        ..Choices::default()
    };
    let rig = Rig::with(Settings::resolve(Role::Everything, choices).unwrap()).await;
    until_in_sync(&rig.broker, 1).await;
    rig
}

impl Rig {
    /// Connects to the slave.
    pub async fn slave(&self) -> Client {
        let address = self.server.endpoints().slave.clone().unwrap();
        Client::connect(&address, &self.clock, &self.life).await.unwrap()
    }
}

/// Sends a request to the console's replication resource.
pub async fn steer(rig: &Rig, wish: &str) -> Value {
    let (status, body) = web::post(&rig.server, "/api/v1/replication", wish).await;
    assert_eq!(status, 200, "{wish}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// While replication is paused the slave stays connected and gets nothing: a send under SYNC_MASTER times out, and
/// every view of replication shows the lag. After that the slave catches up.
#[tokio::test(flavor = "multi_thread")]
async fn replication_is_held_back() {
    let rig = pair(&[("brokerRole", "SYNC_MASTER")]).await;
    assert_eq!(send(&rig.broker, "before".to_owned()).await, response::SUCCESS);
    let state = steer(&rig, r#"{"paused":true}"#).await;
    assert_eq!((&state["master"]["paused"], &state["slave"]["connected"]), (&true.into(), &true.into()));
    assert_eq!(send_unconfirmed(&rig.broker, "held".to_owned()).await, response::FLUSH_SLAVE_TIMEOUT);
    let state = web::json(&rig.server, "/api/v1/replication").await;
    let behind = state["master"]["log_ends"].as_i64().unwrap() - state["slave"]["log_ends"].as_i64().unwrap();
    let slave = &state["master"]["slaves"][0];
    assert!(behind > 0 && slave["lag_bytes"] == behind && slave["in_sync"] == true, "{state}");
    let status = call(&rig.broker, ask(request::GET_BROKER_HA_STATUS, &[])).await;
    assert!(std::str::from_utf8(&status.body).unwrap().contains(&format!(r#""diff":{behind},"#)));
    let info = call(&rig.broker, ask(request::GET_BROKER_RUNTIME_INFO, &[])).await;
    let info = String::from_utf8(info.body.to_vec()).unwrap();
    for shown in
        [r#""haPaused":"true""#, r#""haInSyncSlaveNums":"1""#, &format!(r#""haSlaveBehindBytes":"{behind}""#)]
    {
        assert!(info.contains(shown), "{shown}: {info}");
    }
    let (_, metrics) = web::get(&rig.server, "/metrics").await;
    let row = metrics.lines().find(|line| line.starts_with("rocketmq_ha_slave_lag_bytes{")).unwrap();
    assert!(row.ends_with(&format!(" {behind}")), "{row}");
    assert!(metrics.contains("\nrocketmq_ha_slave_lag_milliseconds{"), "{metrics}");

    let state = steer(&rig, r#"{"paused":false,"lag_ms":20}"#).await;
    assert_eq!((&state["master"]["paused"], &state["master"]["lag_ms"]), (&false.into(), &20.into()));
    steer(&rig, r#"{"lag_ms":0}"#).await;
    assert_eq!(send(&rig.broker, "after".to_owned()).await, response::SUCCESS);
    assert_eq!(rig.server.slave().unwrap().ha_view().0, rig.server.broker().unwrap().ha_view().0);
    for (wish, detail) in [
        ("{}", "the request is empty"),
        (r#"{"lag_ms":600001}"#, "between 0 and 600000"),
        (r#"{"stop":"namesrv"}"#, "unknown broker"),
        (r#"{"pause":true}"#, "unknown field `pause`"),
    ] {
        let (status, problem) = web::post(&rig.server, "/api/v1/replication", wish).await;
        assert!(status == 400 && problem.contains(detail), "{wish}: {problem}");
    }
    rig.server.stop().await;
}

/// Master and slave are stopped and started in the running process, on their ports and data, while the other works on.
#[tokio::test(flavor = "multi_thread")]
async fn either_is_stopped_and_started() {
    let rig = pair(&[("brokerRole", "SYNC_MASTER")]).await;
    let slave = rig.slave().await;
    assert_eq!(send(&rig.broker, "first".to_owned()).await, response::SUCCESS);
    let knows = |answer: &Command| answer.code != response::TOPIC_NOT_EXIST;
    until("the topic on the slave", &slave, || pull_request("T", 0, 0, "*", 0), knows).await;

    let state = steer(&rig, r#"{"stop":"master"}"#).await;
    assert_eq!((&state["master"]["running"], &state["slave"]["running"]), (&false.into(), &true.into()));
    assert!(rig.server.broker().is_none() && web::get(&rig.server, "/readyz").await.0 == 503);
    let master = rig.server.endpoints().broker.clone().unwrap();
    assert!(Client::connect(&master, &rig.clock, &rig.life).await.is_err(), "its port is closed");
    let (status, problem) = web::post(&rig.server, "/api/v1/replication", r#"{"paused":true}"#).await;
    assert!(status == 409 && problem.contains("the master is down"), "{problem}");
    assert_eq!(read_all(&slave, 1).await, ["first"]);
    steer(&rig, r#"{"stop":"master"}"#).await; // is stopped already
    steer(&rig, r#"{"start":"master"}"#).await;
    let client = rig.client().await;
    until_in_sync(&client, 1).await;
    assert_eq!(send(&client, "second".to_owned()).await, response::SUCCESS);

    steer(&rig, r#"{"stop":"slave"}"#).await;
    until_in_sync(&client, 0).await;
    assert_eq!(send(&client, "third".to_owned()).await, response::SLAVE_NOT_AVAILABLE);
    let state = steer(&rig, r#"{"start":"slave"}"#).await;
    assert_eq!(state["slave"]["running"], true);
    until_in_sync(&client, 1).await;
    assert_eq!(send(&client, "fourth".to_owned()).await, response::SUCCESS);
    steer(&rig, r#"{"stop":"master"}"#).await;
    assert_eq!(read_all(&rig.slave().await, 4).await, ["first", "second", "third", "fourth"]);
    rig.server.stop().await;
}

/// Messages acknowledged under SYNC_MASTER are on the slave byte for byte, across files and wherever frames split them.
/// The slave in the same process has ports and a directory of its own.
#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_is_on_both() {
    let rig = pair(&[
        ("brokerRole", "SYNC_MASTER"),
        ("mappedFileSizeCommitLog", "65536"),
        ("haTransferBatchSize", "1000"),
    ])
    .await;
    let (server, master) = (&rig.server, &rig.broker);
    let slave = rig.slave().await;
    for number in 0..200 {
        assert_eq!(
            send(master, format!("{number}-").repeat(1 + number * 7 % 400)).await,
            response::SUCCESS,
            "{number}"
        );
    }
    let ends = server.slave().unwrap().id();
    assert_eq!(ends, 1);
    let dir = &server.endpoints().data_dir;
    let mut compared = 0;
    for file in std::fs::read_dir(dir.join("broker/commitlog")).unwrap().map(|file| file.unwrap()) {
        let copy = dir.join("slave/commitlog").join(file.file_name());
        assert!(
            std::fs::read(file.path()).unwrap() == std::fs::read(copy).unwrap(),
            "{:?}",
            file.file_name()
        );
        compared += 1;
    }
    assert!(compared > 2, "{compared} files");
    // The slave copies the topics a little later; until then it refuses a pull, because it does not know the topic.
    let served = until(
        "the topic on the slave",
        &slave,
        || pull_request("T", 0, 0, "*", 0),
        |answer| answer.code != response::TOPIC_NOT_EXIST,
    );
    let served = served.await;
    assert_eq!((served.code, served.fields.get("suggestWhichBrokerId")), (response::SUCCESS, Some("0")));
    let update = ask(request::UPDATE_BROKER_CONFIG, &[]).with_body("slaveReadEnable=false");
    assert_eq!(slave.call(update, LIMIT).await.unwrap().code, response::SUCCESS);
    let refused = slave.call(pull_request("T", 0, 0, "*", 0), LIMIT).await.unwrap();
    assert_eq!(refused.code, response::SYSTEM_BUSY, "the master is there: {:?}", refused.remark);
    assert_eq!(send(&slave, "x".to_owned()).await, response::SERVICE_NOT_AVAILABLE);
    rig.server.stop().await;
}

/// Without a slave, a message under SYNC_MASTER is stored, and the answer says that there is no slave. A send that does
/// not wait succeeds, and so does every send when `inSyncReplicas` is 1.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_slave() {
    let group = Group::start().await;
    let server = group.master(0).await;
    let client = group.client(&server).await;
    assert_eq!(send(&client, "first".to_owned()).await, response::SLAVE_NOT_AVAILABLE);
    let hasty = send_request("T", 0, "WAIT\u{1}false\u{2}").with_body("second");
    assert_eq!(call(&client, hasty).await.code, response::SUCCESS);
    assert_eq!(read_all(&client, 2).await, ["first", "second"]);
    server.stop().await;
    let relaxed = group.broker("master", 0, &[("brokerRole", "SYNC_MASTER"), ("inSyncReplicas", "1")]).await;
    let client = group.client(&relaxed).await;
    assert_eq!(send(&client, "third".to_owned()).await, response::SUCCESS);
    relaxed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn send_command_does_not_call_a_stored_message_rejected() {
    let rig = pair(&[("brokerRole", "SYNC_MASTER")]).await;
    crate::dledger::run(&rig.server, "topic create T && rmq-lite replication stop slave").await;
    for flags in ["", "--transaction commit"] {
        let sent = crate::terminal::shell(&rig.server, &format!("rmq-lite send T kept {flags}")).await;
        let said = String::from_utf8(sent.stderr).unwrap();
        assert!(
            !sent.status.success() && said.contains("stored the message, but could not confirm"),
            "{said}"
        );
    }
    let (status, body) =
        web::post(&rig.server, "/api/v1/await", r#"{"topic": "T", "count": 2, "timeout": "30s"}"#).await;
    assert_eq!(status, 200, "{body}");
    rig.server.stop().await;
}

/// The slave serves its master's messages while the master is stopped, continues when it returns, and starts again when
/// it returns without its data.
#[tokio::test(flavor = "multi_thread")]
async fn the_master_goes_and_comes() {
    let group = Group::start_for_restarts().await;
    let master = group.master(0).await;
    let port = broker_port(&master);
    let to_master = group.client(&master).await;
    for number in 0..300 {
        send(&to_master, format!("old {number} {}", "x".repeat(500))).await;
    }
    // A new, empty slave gets the whole log, older files included.
    let slave = group.slave().await;
    let to_slave = group.client(&slave).await;
    until_in_sync(&to_master, 1).await;
    assert_eq!(send(&to_master, "last".to_owned()).await, response::SUCCESS);
    until(
        "the topic on the slave",
        &to_slave,
        || pull_request("T", 0, 0, "*", 0),
        |answer| answer.code != response::TOPIC_NOT_EXIST,
    )
    .await;
    master.stop().await;
    let all = read_all(&to_slave, 301).await;
    assert!(all[0].starts_with("old 0 ") && all[300] == "last");

    let master = group.master(port).await;
    let to_master = group.client(&master).await;
    until_in_sync(&to_master, 1).await;
    assert_eq!(send(&to_master, "again".to_owned()).await, response::SUCCESS);
    assert!(group.log("master") == group.log("slave"));
    master.stop().await;
    assert_eq!(read_all(&to_slave, 302).await[301], "again");

    std::fs::remove_dir_all(group.dir.path().join("master")).unwrap();
    let master = group.master(port).await;
    let to_master = group.client(&master).await;
    until_in_sync(&to_master, 1).await;
    assert_eq!(send(&to_master, "anew".to_owned()).await, response::SUCCESS);
    assert!(group.log("master") == group.log("slave"));
    let entries = std::fs::read_dir(group.dir.path().join("slave")).unwrap();
    let aside =
        entries.filter(|e| e.as_ref().unwrap().file_name().to_str().unwrap().starts_with("commitlog-aside-"));
    assert_eq!(aside.count(), 1, "the old log is put aside, not deleted");
    master.stop().await;
    slave.stop().await;
}

fn broker_port(server: &Server) -> u16 {
    server.endpoints().broker.as_ref().unwrap().rsplit(':').next().unwrap().parse().unwrap()
}

/// Starts a master and a slave, and returns each with a client once both have the messages.
async fn replicate_nine_messages(group: &Group) -> [(Server, Client); 2] {
    let master = group.master(0).await;
    let to_master = group.client(&master).await;
    let slave = group.slave().await;
    let to_slave = group.client(&slave).await;
    until_in_sync(&to_master, 1).await;
    for number in 0..9 {
        assert_eq!(send(&to_master, number.to_string()).await, response::SUCCESS);
    }
    [(master, to_master), (slave, to_slave)]
}

/// Creates a group if necessary, and commits an offset of it.
async fn commit(client: &Client, consumers: &str, offset: &str) {
    call(client, ask(request::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", consumers)])).await;
    let fields = [("consumerGroup", consumers), ("topic", "T"), ("queueId", "0"), ("commitOffset", offset)];
    let answer = call(client, ask(request::UPDATE_CONSUMER_OFFSET, &fields)).await;
    assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
}

/// Waits until a group has this offset.
async fn until_at(client: &Client, consumers: &str, offset: &str) {
    let fields = [("consumerGroup", consumers), ("topic", "T"), ("queueId", "0")];
    let is_there = |answer: &Command| answer.fields.get("offset") == Some(offset);
    until(offset, client, || ask(request::QUERY_CONSUMER_OFFSET, &fields), is_there).await;
}

/// Offsets that groups commit at the slave while the master is stopped are valid when the master returns: those of a
/// known group, those of a new one, and even after a restart of the slave.
#[tokio::test(flavor = "multi_thread")]
async fn consumed_from_the_slave() {
    let group = Group::start_for_restarts().await;
    let [(master, to_master), (slave, to_slave)] = replicate_nine_messages(&group).await;
    let port = broker_port(&master);
    commit(&to_master, "old", "1").await;
    until_at(&to_slave, "old", "1").await;
    // The slave may or may not get this offset.
    commit(&to_master, "old", "2").await;
    master.stop().await;
    commit(&to_slave, "old", "5").await;
    commit(&to_slave, "new", "4").await;
    slave.stop().await;
    let slave = group.slave().await;
    let master = group.master(port).await;
    let to_master = group.client(&master).await;
    let to_slave = group.client(&slave).await;
    for client in [&to_master, &to_slave] {
        until_at(client, "old", "5").await;
        until_at(client, "new", "4").await;
    }
    // From here on the master's offsets are used again, even if they are lower.
    commit(&to_master, "old", "3").await;
    until_at(&to_slave, "old", "3").await;
    master.stop().await;
    slave.stop().await;
}

/// Such an offset would make the group skip the master's next messages.
#[tokio::test(flavor = "multi_thread")]
async fn a_master_gets_no_offset_of_messages_that_it_lost() {
    let group = Group::start_for_restarts().await;
    let [(master, to_master), (slave, to_slave)] = replicate_nine_messages(&group).await;
    let port = broker_port(&master);
    commit(&to_master, "g", "0").await;
    commit(&to_master, "marker", "1").await;
    until_at(&to_slave, "marker", "1").await;
    master.stop().await;
    commit(&to_slave, "g", "9").await;

    let [dir, lost] = ["master", "lost"].map(|name| group.dir.path().join(name));
    std::fs::rename(&dir, &lost).unwrap();
    std::fs::create_dir(&dir).unwrap();
    std::fs::rename(lost.join("config"), dir.join("config")).unwrap();
    let master = group.master(port).await;
    let to_master = group.client(&master).await;
    until_in_sync(&to_master, 1).await;
    for number in 0..3 {
        assert_eq!(send(&to_master, number.to_string()).await, response::SUCCESS);
    }
    // The second marker shows that a whole copy after the resync has ended.
    for offset in ["2", "3"] {
        commit(&to_master, "marker", offset).await;
        until_at(&to_slave, "marker", offset).await;
    }
    for client in [&to_master, &to_slave] {
        let fields = [("consumerGroup", "g"), ("topic", "T"), ("queueId", "0")];
        let answer = call(client, ask(request::QUERY_CONSUMER_OFFSET, &fields)).await;
        assert_eq!(answer.fields.get("offset"), Some("0"));
    }
    master.stop().await;
    slave.stop().await;
}

#[tokio::test]
async fn the_log_tells_other_protocols_from_a_slave_that_needs_a_resync() {
    let home = crate::cli::Home::in_memory();
    let server = home.start(&["--slave-port", "0"]);
    let tls_hello = [0x16, 3, 1, 2, 0, 1, 0, 1];
    for first in [*b"RMQRAFT1", *b"GET / HT", tls_hello, (1_i64 << 40).to_be_bytes()] {
        let mut stream = TcpStream::connect(server.text("broker_ha")).await.unwrap();
        stream.write_all(&first).await.unwrap();
        tokio::time::timeout(LIMIT, stream.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
    }
    let (_, _, log) = server.terminate();
    assert_eq!(log.matches("does not use the replication protocol").count(), 3, "{log}");
    assert_eq!(log.matches("needs a full resync").count(), 1, "{log}");
}

/// A peer that does not speak the protocol, acknowledges an impossible offset or does not read is disconnected; others
/// are not affected.
#[tokio::test(flavor = "multi_thread")]
async fn strangers_at_the_replication_port() {
    let group = Group::start().await;
    let keys = [("haHousekeepingInterval", "300"), ("haSendHeartbeatInterval", "50")];
    let server = group.broker("master", 0, &keys).await;
    let client = group.client(&server).await;
    // More than the buffers of two sockets hold.
    for number in 0..800 {
        assert_eq!(send(&client, format!("{number}{}", "x".repeat(20_000))).await, response::SUCCESS);
    }
    let end = server.broker().unwrap().ha_view().0;
    let address = server.endpoints().broker_ha.clone().unwrap();
    let closes = |said: Vec<u8>| {
        let address = address.clone();
        async move {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(&said).await.unwrap();
            let mut came = Vec::new();
            // A reset and an end both count as disconnected.
            let read = tokio::time::timeout(LIMIT, stream.read_to_end(&mut came)).await;
            assert!(read.is_ok(), "never cut off");
            came
        }
    };
    assert!(closes(b"GET / HTTP/1.1\r\n\r\n\xff\xff\xff".to_vec()).await.len() <= 12);
    assert!(closes((-1i64).to_be_bytes().to_vec()).await.is_empty());
    assert!(closes(vec![0; 3]).await.is_empty(), "half a report, then silence");
    let shown = closes((end + 1).to_be_bytes().to_vec()).await;
    assert_eq!(shown, [&end.to_be_bytes()[..], &[0; 4]].concat(), "where the log ends, and no more");
    // Acknowledges an offset after the end of the log, after a valid beginning.
    closes([end.to_be_bytes(), (end + 9).to_be_bytes()].concat()).await;
    // Never reads: gets no more than the sockets' buffers hold, and is disconnected.
    let mut deaf = TcpStream::connect(&address).await.unwrap();
    deaf.write_all(&0i64.to_be_bytes()).await.unwrap();
    let gone = async {
        while server.broker().unwrap().ha_view().1 > 0 {
            tokio::task::yield_now().await;
        }
    };
    let mut reported = tokio::time::interval(Duration::from_millis(50));
    let served = async {
        loop {
            reported.tick().await;
            if deaf.write_all(&0i64.to_be_bytes()).await.is_err() {
                return;
            }
        }
    };
    tokio::time::timeout(LIMIT, served).await.expect("a deaf slave is cut off");
    tokio::time::timeout(LIMIT, gone).await.expect("the master no longer lists it");
    assert_eq!(send(&client, "after".to_owned()).await, response::SUCCESS);
    server.stop().await;
}
