//! The members of a Raft group have the same users, and authenticate each other.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite::raft::Status;

use super::*;

fn status(server: &Server) -> Status {
    server.broker().unwrap().member().unwrap().status()
}

/// Returns the number of the member that serves as the leader, once there is one.
async fn leader(server: &Server) -> usize {
    let led = async {
        loop {
            let broker = server.broker().unwrap();
            if broker.leading_term().is_some() {
                return broker.member().unwrap().status().id[1..].parse().unwrap();
            }
            http(server, "GET", "/replication", "").await;
        }
    };
    tokio::time::timeout(LIMIT, led).await.expect("a member leads")
}

/// Two members as if in separate processes, each on a loopback address of its own, because ports must be known in advance.
struct Pair {
    dir: tempfile::TempDir,
    namesrv: Server,
    hosts: [String; 2],
}

impl Pair {
    async fn new() -> Self {
        let dir = directory();
        let settings = crate::ha::settings(Role::NameServer, 0, None, dir.path(), &[]);
        let network = format!("127.{}.{}", fastrand::u8(1..255), fastrand::u8(..));
        println!("the members are in {network}.0/24");
        Self {
            dir,
            namesrv: Server::start(settings).await.unwrap(),
            hosts: [8, 9].map(|it| format!("{network}.{it}")),
        }
    }

    async fn member(&self, number: usize, variables: &[(&str, &str)], keys: &[(&str, &str)]) -> Server {
        let (name, peers) =
            (format!("n{number}"), format!("n0-{}:14921;n1-{}:14921", self.hosts[0], self.hosts[1]));
        let own = [
            ("enableDLegerCommitLog", "true"),
            ("dLegerPeers", &peers),
            ("dLegerSelfId", &name),
            ("bindAddress", &self.hosts[number]),
            ("brokerIP1", &self.hosts[number]),
        ];
        start_broker(
            &self.dir.path().join(&name),
            self.namesrv.namesrv(),
            variables,
            &[&own[..], keys].concat(),
        )
        .await
    }
}

async fn reports(server: &Server, trouble: &str) {
    let mut status = server.broker().unwrap().member().unwrap().watch();
    let reported = status.wait_for(|now| now.trouble.as_ref().is_some_and(|it| it.contains(trouble)));
    let is_reported = tokio::time::timeout(LIMIT, reported).await.is_ok();
    let now = self::status(server);
    assert!(is_reported && now.leader.is_none(), "{trouble}: {now}");
}

/// Returns the leader and the follower, once the leader is registered.
async fn elected(members: &[Server; 2]) -> [&Server; 2] {
    let brokers = members.each_ref().map(|server| server.broker().unwrap());
    let any = futures_util::future::select_all(brokers.iter().map(|it| Box::pin(it.role_changed(None))));
    let ((), leader, _) = tokio::time::timeout(LIMIT, any).await.expect("a member leads");
    assert!(brokers[leader].registration_settled(LIMIT).await);
    [&members[leader], &members[1 - leader]]
}

#[tokio::test(flavor = "multi_thread")]
async fn users_reach_all_members_and_the_next_leader() {
    let dir = directory();
    let initial = ("initAuthenticationUser", r#"{"username":"admin","password":"admin-secret"}"#);
    let keys = [&SWITCHES[..], &[initial]].concat();
    let server = start(Choices { raft: Some(3), ..choices(dir.path(), &[], &keys) }).await;
    let members = &server.endpoints().members;
    let first = leader(&server).await;
    let in_order = |from: usize| (from..from + 3).map(|at| &members[at % 3]);
    for (from, name) in [(first, "one"), (first + 1, "two")] {
        let delete_acl = request(request::AUTH_DELETE_ACL, &[("subject", &format!("User:{name}"))]);
        for change in [create_user(name, "Normal"), allow_reading(name), delete_acl, delete_user(name)] {
            for member in in_order(from) {
                done(member, change.clone()).await;
            }
        }
    }
    let follower = &members[(first + 1) % 3];
    add_reader(follower, "app").await;
    assert!(may_read(&members[first], "app").await);
    assert_eq!(
        call(follower, "admin", create_user("app", "Super")).await.remark.unwrap(),
        "The user is existed"
    );

    // A follower does not lend its own rank.
    let entry = json!({"resource": "Cluster:*", "actions": ["Update"], "decision": "Allow"});
    let acl = json!({"subject": "User:app", "policies": [{"entries": [entry]}]});
    done(follower, request(request::AUTH_CREATE_ACL, &[]).with_body(acl.to_string())).await;
    until("the follower has the policy", async || call(follower, "app", delete_user("none")).await.code == 0)
        .await;
    let promoted = call(follower, "app", create_user("root", "Super")).await;
    assert!(promoted.remark.unwrap().contains("only be create by super user"));

    add_reader(&members[first], "last").await;
    post(&server, "/replication", &json!({"stop": format!("n{first}")}).to_string()).await;
    let next = &members[leader(&server).await];
    assert!(may_read(next, "last").await && !may_read(next, "one").await);
    done(next, delete_user("app")).await;
    post(&server, "/replication", &json!({"start": format!("n{first}")}).to_string()).await;
    until("the former leader has caught up", async || !may_read(&members[first], "app").await).await;
    server.stop().await;
    let raft = dir.path().join("broker-n1/raft");
    let journals = std::fs::read_dir(raft.join("journal")).unwrap().map(|entry| entry.unwrap().path());
    journals.chain([raft.join("snapshot"), raft.clone()]).for_each(|path| assert_private(&path));
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn acknowledged_user_survives_a_kill_of_the_leader() {
    let (Pair { dir, namesrv, hosts: [first, second] }, home) = (Pair::new().await, Home::new());
    let third = format!("{first}0");
    let peers = format!("n0-{first}:14921;n1-{second}:14921;n2-{third}:14921");
    let mut members = Vec::new();
    for (name, host) in [("n0", &first), ("n1", &second), ("n2", &third)] {
        let words =
            ["broker", "--json", "--user", ADMIN.1, "--name", name, "--bind", host, "-n", namesrv.namesrv()];
        let mut command = home.called(Path::new(env!("CARGO_BIN_EXE_rmq-lite")), &words);
        let root = dir.path().join(name).display().to_string();
        let keys = [
            ("enableDLegerCommitLog", "true"),
            ("dLegerPeers", &peers),
            ("dLegerSelfId", name),
            ("brokerName", "broker-a"),
            ("brokerIP1", host),
            ("listenPort", "0"),
            ("storePathRootDir", &root),
        ];
        for (key, value) in choices(dir.path(), &[], &keys).set {
            command.args(["--set", &format!("{key}={value}")]);
        }
        members.push(Process::of(command));
    }
    let leader_of = async |members: &[Process]| {
        let found = async {
            for at in (0..members.len()).cycle() {
                if call(&members[at].1, "admin", send()).await.code == response::SUCCESS {
                    return at;
                }
            }
            unreachable!("the cycle has no end")
        };
        tokio::time::timeout(LIMIT, found).await.expect("a member leads")
    };
    let killed = members.remove(leader_of(&members).await);
    add_reader(&killed.1, "app").await;
    drop(killed);
    assert!(may_read(&members[leader_of(&members).await].1, "app").await);
    drop(members);
    namesrv.stop().await;
}

/// Also when the master never stored a message, and whichever member would have been elected.
#[tokio::test(flavor = "multi_thread")]
async fn plain_masters_users_reach_new_members() {
    let dir = directory();
    let server = start(choices(dir.path(), &[], &SWITCHES)).await;
    done(address(&server), create_user("admin", "Super")).await;
    add_reader(address(&server), "app").await;
    server.stop().await;
    let keys = [&SWITCHES[..], &[("preferredLeaderId", "n2")]].concat();
    let server = start(Choices { raft: Some(3), ..choices(dir.path(), &[], &keys) }).await;
    until("a new member leads", async || {
        http(&server, "GET", "/replication", "").await;
        leader(&server).await == 2
    })
    .await;
    let leader = &server.endpoints().members[2];
    assert!(may_read(leader, "app").await && !may_read(leader, "").await);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn peer_needs_the_same_secret() {
    let pair = Pair::new().await;
    let first = pair.member(0, &[ADMIN], &[]).await;
    let acl = pair.dir.path().join("acl.yml");
    std::fs::write(&acl, "users: [{name: app, password: app-secret}]").unwrap();
    for (variable, here, there) in [
        (("RMQ_LITE_USERS", "admin:wrong"), "its secret differs", "its secret differs"),
        (
            ("RMQ_LITE_USERS", ""),
            "it does not authenticate",
            "it has access control, but this member has not",
        ),
        (
            ("RMQ_LITE_ACL", acl.to_str().unwrap()),
            "it does not authenticate",
            "no Super user in its configuration",
        ),
    ] {
        let second = pair.member(1, &[variable], &[]).await;
        tokio::join!(reports(&first, here), reports(&second, there));
        second.stop().await;
    }
    let members = [first, pair.member(1, &[ADMIN], &[]).await];
    let [leader, follower] = elected(&members).await;
    add_reader(address(follower), "app").await;
    assert!(may_read(address(leader), "app").await);
    futures_util::future::join_all(members.map(Server::stop)).await;
    pair.namesrv.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn group_without_users_runs_but_needs_a_secret_for_its_first() {
    let pair = Pair::new().await;
    let members = [pair.member(0, &[], &SWITCHES).await, pair.member(1, &[], &SWITCHES).await];
    let [leader, _] = elected(&members).await;
    assert_eq!(call(address(leader), "", send()).await.code, response::SUCCESS);
    let refused = call(address(leader), "", create_user("admin", "Super")).await;
    assert!(refused.remark.unwrap().contains("need a shared secret"));
    futures_util::future::join_all(members.map(Server::stop)).await;
    pair.namesrv.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
async fn peer_needs_a_trusted_certificate() {
    let pair = Pair::new().await;
    let files = |name: &str| {
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let parts =
            [("CERTIFICATE", own.cert.der().to_vec()), ("PRIVATE KEY", own.signing_key.serialize_der())];
        parts.map(|(label, der)| {
            let path = pair.dir.path().join(format!("{name} {label}"));
            let pem = format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der));
            std::fs::write(&path, pem).unwrap();
            path.display().to_string()
        })
    };
    let (group, other) = (files("group"), files("other"));
    let [group, other] = [&group, &other]
        .map(|[cert, key]| [("RMQ_LITE_TLS_CERT", &**cert), ("RMQ_LITE_TLS_KEY", &**key), ADMIN]);
    let first = pair.member(0, &group, &[]).await;
    for (variables, here, there) in [
        (&other[..], "TLS handshake failed", "TLS handshake failed"),
        (&[ADMIN], "it does not use TLS", "it uses TLS"),
    ] {
        let second = pair.member(1, variables, &[]).await;
        tokio::join!(reports(&first, here), reports(&second, there));
        second.stop().await;
    }
    let members = [first, pair.member(1, &group, &[]).await];
    let [leader, _] = elected(&members).await;
    // More than a socket takes at once.
    done(address(leader), send_request("T", 0, "").with_body("x".repeat(900_000))).await;
    futures_util::future::join_all(members.map(Server::stop)).await;
    pair.namesrv.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_in_one_process_uses_its_own_certificate_authority() {
    let dir = directory();
    let variables = [ADMIN, ("RMQ_LITE_TLS_MODE", "enforcing")];
    let server = start(Choices { raft: Some(2), ..choices(dir.path(), &variables, &[]) }).await;
    assert!(status(&server).leader.is_some(), "{}", status(&server));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn http_api_refuses_a_first_user_that_would_lock_a_member_out() {
    let dir = directory();
    let server = start(Choices { raft: Some(1), ..choices(dir.path(), &[], &SWITCHES) }).await;
    let outside = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = format!("n4-{}", outside.local_addr().unwrap()).parse().unwrap();
    server.broker().unwrap().member().unwrap().add(peer).await.unwrap();
    let mut watched = server.broker().unwrap().member().unwrap().watch();
    watched.wait_for(|now| now.members.len() == 2).await.unwrap();
    let (status, problem) = http(&server, "POST", "/acl/users", r#"{"name":"a","password":"p"}"#).await;
    assert!(status == 409 && problem.contains("need a shared secret"), "{problem}");
    server.stop().await;
}
