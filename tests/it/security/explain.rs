//! `acl explain`, `acl record`, the findings about denials, and secured servers for tests.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;

use rmq_lite::broker::doctor::{Finding, PATIENCE, Severity};
use rmq_lite::clock::Clock;
use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::server::Server;
use rmq_lite::testing::TestServer;
use rmq_lite::wire::code::request;
use rmq_lite::wire::command::Request;
use rmq_lite_acl::Credentials;
use rmq_lite_acl::least_privilege::LeastPrivileges;
use rmq_lite_acl::recording::RecordedNeeds;
use serde_json::{Value, json};

use crate::cli::Home;
use crate::grpc_limits::client::{self as grpc, Grpc, v2};
use crate::kit::{LIMIT, Rig, pull_request, request, send_request};
use crate::web;

const ACL: &str = "
users:
  - {name: idle, password: idle-secret, enabled: false}
  - name: app
    policies:
      - {resource: Topic:orders, actions: Sub, sourceIps: 127.0.0.0/8}
      - {resource: Topic:o*, actions: Pub, decision: Deny}
";

fn send(topic: &str) -> Request {
    send_request(topic, 0, "").with_body("body")
}

async fn call(server: &TestServer, name: &str, secret: &str, request: Request) -> i32 {
    let (clock, life) = (Clock::new(), Lifecycle::new());
    let client =
        Client::connect(server.server.endpoints().broker.as_deref().unwrap(), &clock, &life).await.unwrap();
    let request = if name.is_empty() { request } else { Credentials::new(name, secret).sign(request) };
    client.call(request, LIMIT).await.unwrap().code
}

fn findings(server: &Server) -> Vec<Finding> {
    let mut findings = server.broker().unwrap().findings(PATIENCE);
    findings.retain(|finding| finding.id != "unread-topic");
    findings
}

fn ids(findings: &[Finding]) -> Vec<&str> {
    findings.iter().map(|finding| finding.id).collect()
}

/// Returns the exit code, standard output and standard error of a line.
fn outcome(home: &Home, line: &str) -> (i32, String, String) {
    let output = home.shell(line).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

#[tokio::test]
async fn each_denial_is_a_finding_until_its_cause_is_gone() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, ACL).unwrap();
    let rmq = TestServer::start_secured(&[("app", "env:app-secret")], Some(file.path())).await;
    assert_eq!(rmq.credentials(), Some(("app", "env:app-secret")));
    rmq.create_user("clerk", "old", &[("Topic:audit", "Sub,Get")]);
    for (name, secret, topic) in [
        ("", "", "orders"),
        ("env:app-secret", "app", "orders"),
        ("clerks", "new", "orders"),
        ("idle", "idle-secret", "orders"),
        ("clerk", "new", "orders"),
        ("clerk", "old", "audit"),
        ("app", "env:app-secret", "orders"),
        ("app", "env:app-secret", "orders"),
    ] {
        assert_eq!(call(&rmq, name, secret, send(topic)).await, 16, "{name}");
    }
    let found = findings(&rmq.server);
    let credentials = ["missing", "swapped", "user-unknown", "user-disabled", "secret-wrong"];
    assert_eq!(ids(&found)[..5], credentials.map(|kind| format!("credentials-{kind}")));
    assert_eq!(ids(&found)[5..], ["access-denied"; 2]);
    assert!(
        found.iter().all(|it| it.severity == Severity::Warning)
            && !json!(found).to_string().contains("app-secret")
    );
    let of = |user: &str| found[5..].iter().find(|finding| finding.evidence["user"] == user).unwrap();
    assert_eq!(
        of("app").detail,
        "user \"app\" was denied Pub on Topic:orders: the policy \"Deny Pub on Topic:o*\" decides \
         (count: 2; latest: SEND_MESSAGE_V2 from 127.0.0.1)"
    );
    let line = "`- {resource: Topic:orders, actions: [Sub, Pub], sourceIps: [\"127.0.0.0/8\"]}`";
    assert!(of("app").remedy.contains(line), "{}", of("app").remedy);
    let command = "mqadmin createAcl -c DefaultCluster -s User:clerk -r Topic:audit -a Sub,Get,Pub -d Allow`";
    assert!(of("clerk").remedy.contains(command), "{}", of("clerk").remedy);

    rmq.create_user("clerk", "new", &[("Topic:audit", "Pub")]);
    rmq.create_user("clerks", "new", &[]);
    assert_eq!(call(&rmq, "clerk", "new", send("audit")).await, 0);
    let left = ["credentials-missing", "credentials-swapped", "credentials-user-disabled", "access-denied"];
    assert_eq!(ids(&findings(&rmq.server)), left);

    for number in 0..50 {
        call(&rmq, "clerk", "new", send(&format!("t{number}"))).await;
    }
    assert_eq!(
        findings(&rmq.server).last().map(|it| (it.id, &it.evidence)),
        Some(("denials-omitted", &json!({"count": 1})))
    );
    rmq.ask("reset", json!({})).await;
    assert_eq!(ids(&findings(&rmq.server)), [""; 0]);

    std::fs::write(&file, "users: [").unwrap();
    let is_reported = async {
        while ids(&findings(&rmq.server)) != ["acl-file-invalid"] {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, is_reported).await.unwrap();
    rmq.stop().await;
}

#[tokio::test]
async fn access_control_without_users_is_a_finding() {
    let set = vec![("authenticationEnabled".to_owned(), "true".to_owned())];
    let rig = Rig::with(
        Settings::resolve(Role::Everything, Choices { set, ..Settings::ephemeral().choices }).unwrap(),
    )
    .await;
    assert_eq!(ids(&findings(&rig.server)), ["acl-unprotected"]);
    let explanation = web::json(&rig.server, "/api/v1/acl/explain?user=a&resource=Topic:t&action=Pub").await;
    assert_eq!((&explanation["applied"], &explanation["reason"]), (&json!(false), &json!("unknown-user")));
    assert_eq!(web::get(&rig.server, "/api/v1/acl/explain?user=a&resource=t&action=Pub").await.0, 400);
    rig.server.stop().await;
}

#[test]
fn explain_names_the_rule_and_its_remedy_works() {
    let home = Home::new();
    std::fs::write(home.path("acl.yml"), ACL).unwrap();
    let (code, by_file, _) = outcome(&home, "rmq-lite acl explain app Topic:orders Pub --acl acl.yml");
    let rules = "  decides: Deny Pub on Topic:o* (in acl.yml)\n  \
                 skipped: Allow Sub on Topic:orders from 127.0.0.0/8 (in acl.yml): it is for other actions\n";
    assert!(code == 1 && by_file.contains(rules), "{by_file}");
    for (words, code) in [("Sub", 0), ("Sub --from 10.0.0.1", 1), ("Publish", 2), ("Sub --from here", 2)] {
        assert_eq!(
            outcome(&home, &format!("rmq-lite acl explain app Topic:orders {words} --acl acl.yml")).0,
            code
        );
    }

    let server = home.start(&["--user", "admin:a", "--user", "clerk:c", "--acl", "acl.yml"]);
    assert!(outcome(&home, "rmq-lite acl explain app Topic:orders Pub").1.contains(rules));
    for _ in 0..2 {
        home.refuses("rmq-lite send orders x --user clerk:c");
        assert!(
            home.says("rmq-lite doctor").contains("warning: user \"clerk\" was denied Pub on Topic:orders")
        );
    }
    let denied: Value =
        serde_json::from_str(&outcome(&home, "rmq-lite acl explain clerk Topic:orders Pub --json").1)
            .unwrap();
    assert_eq!((&denied["allowed"], &denied["applied"]), (&json!(false), &json!(true)));
    home.says(denied["remedy"]["params"]["command"].as_str().unwrap());
    assert_eq!(home.says("rmq-lite doctor"), "no problems found\n");

    // Another home has no server file, so it asks the broker, as it would ask Apache's.
    let remote = |user: &str| {
        let flags = format!("-n {} --user admin:a", server.text("namesrv"));
        outcome(&Home::new(), &format!("rmq-lite acl explain {user} Topic:orders Pub {flags}"))
    };
    let (code, text, _) = remote("clerk");
    assert!(code == 0 && text.contains("Allow Pub on Topic:orders (stored in the broker)"), "{text}");
    assert!(!text.contains("does not apply policies"), "{text}");
    assert_eq!(["admin", "idle", "nobody"].map(|user| remote(user).0), [0, 1, 1]);
    let (_, _, log) = server.terminate();
    assert_eq!(log.matches("denied Pub on Topic:orders").count(), 1, "{log}");
}

#[test]
fn a_recording_lets_the_same_run_pass() {
    let home = Home::new();
    let script = "set -e; rmq-lite send 'a|b' x $1; rmq-lite consume 'a|b' -g billing --user reader:r";
    std::fs::write(home.path("test.sh"), script).unwrap();
    let (code, file, messages) = outcome(&home, "rmq-lite acl record --as shop -- sh test.sh");
    assert!(
        code == 0 && messages.contains("no server is running; recording on a temporary server"),
        "{messages}"
    );
    let shop = "  - name: shop\n    policies:\n      - {resource: \"Topic:a|b\", actions: [Pub]}\n";
    assert!(file.starts_with('#') && file.contains(shop) && !file.contains("INCOMPLETE"), "{file}");
    std::fs::write(home.path("acl.yml"), file).unwrap();
    let secured = "rmq-lite run --acl acl.yml --user shop:s --user reader:r --";
    home.says(&format!("{secured} sh test.sh"));
    home.refuses(&format!("{secured} rmq-lite send other x"));

    // A denied request counts with all its needs, and the commands create what is missing.
    let _server = home.start(&["--user", "admin:a", "--user", "nobody:n"]);
    let denied = "rmq-lite send t x; rmq-lite consume t -g g --user nobody:n; echo own; exit 7";
    let (code, own, messages) =
        outcome(&home, &format!("rmq-lite acl record -o denied.yml -- sh -c '{denied}'"));
    assert!(code == 7 && own.ends_with("own\n") && messages.contains("on the running server"), "{messages}");
    let file = std::fs::read_to_string(home.path("denied.yml")).unwrap();
    assert!(
        file.contains("name: nobody") && !file.contains("Super") && file.matches("INCOMPLETE").count() == 2,
        "{file}"
    );
    home.says("rmq-lite acl record --temporary --format mqadmin -o users.sh -- sh test.sh");
    home.says(
        "eval \"$(rmq-lite env)\"; CLUSTER=DefaultCluster PASSWORD_APP=p PASSWORD_READER=r; set -e; \
         mqadmin() { rmq-lite mqadmin \"$@\"; }; . ./users.sh; sh test.sh --user=app:p",
    );
}

#[cfg(unix)]
#[test]
fn a_recording_without_a_command_ends_with_ctrl_c() {
    let home = Home::new();
    let _server = home.start(&["--slave", "--log", "off"]);
    let mut recorder = home.shell("exec rmq-lite acl record --format yaml");
    let mut recorder = recorder.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut messages = BufReader::new(recorder.stderr.take().unwrap()).lines();
    assert!(messages.next().unwrap().unwrap().ends_with("until Ctrl-C"));
    // The brokers' own requests, such as those of a starting slave, are not an application's.
    home.says(
        "rmq-lite replication stop slave && rmq-lite replication start slave && rmq-lite send orders x",
    );
    home.says(&format!("rmq-lite clock advance 1m && kill -INT {}", recorder.id()));
    let file = String::from_utf8(recorder.wait_with_output().unwrap().stdout).unwrap();
    assert!(
        file.ends_with(
            "\nusers:\n  - name: app\n    policies:\n      - {resource: Topic:orders, actions: [Pub]}\n"
        ),
        "{file}"
    );
}

#[test]
fn a_recording_has_no_lookups_of_our_commands() {
    let (its_home, home) = (Home::new(), Home::new());
    let server = its_home.start(&["--log", "off"]);
    let record = format!("rmq-lite acl record --format yaml --web {} --", server.text("web"));
    let script =
        "rmq-lite ready && rmq-lite status && rmq-lite clock && rmq-lite send orders x --user shop:s";
    let file = home.says(&format!("{record} {record} sh -c '{script}'"));
    let users = "\nusers:\n  - name: shop\n    policies:\n      - {resource: Topic:orders, actions: [Pub]}\n";
    assert!(file.ends_with(users), "{file}");
}

/// Starts a recording; returns the status and the connection that keeps it running.
async fn start_recording(rig: &Rig, id: &str) -> (u16, tokio::io::BufReader<tokio::net::TcpStream>) {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _};
    let mut stream = tokio::io::BufReader::new(web::connect(&rig.server).await);
    let head = format!("GET /api/v1/acl/recordings/stream?id={id} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut line = String::new();
    stream.read_line(&mut line).await.unwrap();
    (line.split(' ').nth(1).unwrap().parse().unwrap(), stream)
}

#[tokio::test]
async fn a_recording_has_what_apache_needs_too() {
    let rig = Rig::with(Settings::ephemeral()).await;
    let _recording = start_recording(&rig, "r").await;
    let consumer =
        json!({"groupName": "late", "subscriptionDataSet": [{"topic": "news"}, {"topic": "%RETRY%late"}]});
    for request in [
        pull_request("pulled", 0, 0, "*", 0),
        request(request::GET_MAX_OFFSET, &[("topic", "pulled"), ("queueId", "0")]),
        send("%RETRY%pullers"),
        request(request::ACK_MESSAGE, &[("consumerGroup", "pop"), ("topic", "%RETRY%pop_popped")]),
        request(request::HEART_BEAT, &[])
            .with_body(json!({"clientID": "c", "consumerDataSet": [consumer]}).to_string()),
    ] {
        rig.ask(request).await;
    }
    let client = Grpc::connect(rig.server.endpoints().grpc.as_ref().unwrap()).await;
    client.send(grpc::message("sent", "ID", "body")).await.unwrap();
    let route = v2::QueryRouteRequest { topic: grpc::resource("%RETRY%pop"), endpoints: None };
    client.call::<v2::QueryRouteResponse>("QueryRoute", &route).await.unwrap();
    web::post(&rig.server, "/api/v1/messages", r#"{"topic": "by-the-test", "body": "b"}"#).await;
    web::post(&rig.server, "/api/v1/reset", "{}").await;

    let needs: RecordedNeeds =
        serde_json::from_value(web::json(&rig.server, "/api/v1/acl/recordings/r").await).unwrap();
    let least = LeastPrivileges::of(&needs.into(), "app");
    let policies: Vec<_> =
        least.users[0].policies.iter().map(|it| it.to_string().replace("Allow ", "")).collect();
    let expected = [
        "Sub on Topic:%RETRY%pop",
        "Sub,Get on Topic:news",
        "Sub on Topic:popped",
        "Sub,Get on Topic:pulled",
        "Pub on Topic:sent",
        "Sub on Group:late",
        "Sub on Group:pop",
        "Sub on Group:pop_popped",
        "Sub on Group:producers",
        "Sub on Group:pullers",
    ];
    assert_eq!(policies, expected);
    rig.server.stop().await;
}

#[tokio::test]
async fn recordings_are_limited_and_end_with_their_connections() {
    let rig = web::rig().await;
    let mut streams = Vec::new();
    for number in 0..16 {
        let (status, stream) = start_recording(&rig, &number.to_string()).await;
        assert_eq!(status, 200);
        streams.push(stream);
    }
    for (id, status) in [("0", 409), ("16", 503), ("a.b", 400)] {
        assert_eq!(start_recording(&rig, id).await.0, status);
    }
    drop(streams.swap_remove(0));
    let has_ended = async { while web::get(&rig.server, "/api/v1/acl/recordings/0").await.0 != 404 {} };
    tokio::time::timeout(LIMIT, has_ended).await.unwrap();
    assert_eq!(start_recording(&rig, "16").await.0, 200);
    rig.server.stop().await;
}

/// Runs a line that ends with `--` around a command that waits, while `test` sends requests to `run` as a test library does.
fn under_run(home: &Home, line: &str, test: impl FnOnce(&dyn Fn(&str) -> (Value, TcpStream))) -> String {
    let mut run = home.shell(&format!("{line} sh -c 'echo $RMQ_LITE_RUN; read end' 2> messages"));
    let mut run = run.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let variable = BufReader::new(run.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let (address, token) = variable.split_once('/').unwrap();
    test(&|request| {
        let mut stream = TcpStream::connect(address).unwrap();
        writeln!(stream, "{}", json!({"token": token, "request": request})).unwrap();
        let response = BufReader::new(&stream).lines().next().unwrap().unwrap();
        (serde_json::from_str(&response).unwrap(), stream)
    });
    drop(run.stdin.take());
    assert_eq!(run.wait().unwrap().code(), Some(1));
    std::fs::read_to_string(home.path("messages")).unwrap()
}

/// Returns the start of a line that has the variables of a leased server.
fn exported(response: &Value) -> String {
    let env = response["server"]["env"].as_object().unwrap();
    let assignments: Vec<_> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();
    format!("export {};", assignments.join(" "))
}

fn assert_no_secret(path: &Path) {
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            assert_no_secret(&entry.unwrap().path());
        }
    } else if path.metadata().unwrap().len() < 1 << 20 {
        let text = String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
        assert!(!text.contains("-secret") && !text.contains("PRIVATE KEY"), "{}", path.display());
    }
}

#[test]
fn every_server_of_a_secured_run_is_secured() {
    let home = Home::new();
    std::fs::write(home.path("acl.yml"), ACL).unwrap();
    std::fs::write(home.path("faults.yml"), "- {name: busy, at: {topic: other}, then: {code: SYSTEM_BUSY}}")
        .unwrap();
    let flags = "--user app:app-secret --user admin:admin-secret --fault faults.yml --keep-on-fail kept --junit kept/junit.xml \
                 --set 'initAuthenticationUser={\"username\":\"root\",\"password\":\"root-secret\"}'";
    let acl = if cfg!(unix) {
        "cat acl.yml > pipe & rmq-lite run --acl pipe"
    } else {
        "rmq-lite run --acl acl.yml"
    };
    let pipe = if cfg!(unix) { "mkfifo pipe;" } else { "" };
    let messages = under_run(&home, &format!("{pipe} {acl} {flags} --"), |ask| {
        let leases = ["join", "join", "separate"].map(ask);
        for (response, _) in &leases {
            // The token passes the HTTP API, but the application's user is still denied.
            home.says(&format!("{} rmq-lite clock advance 1s", exported(response)));
            assert!(home.refuses(&format!("{} rmq-lite send orders x", exported(response))).contains("deny"));
        }
        let [(own, mut lease), ..] = leases;
        lease.shutdown(std::net::Shutdown::Write).unwrap();
        std::io::copy(&mut lease, &mut std::io::sink()).unwrap();
        let (again, _lease) = ask("join");
        assert_eq!(again["server"]["web"], own["server"]["web"], "the reset failed");
        home.refuses(&format!("{} rmq-lite send offers x", exported(&again)));
        assert_eq!(ask("start_state").0["variables"][0][1], "app:pass:app-secret\nadmin:pass:admin-secret");
    });
    assert!(
        messages.contains("user \"app\" was denied Pub on Topic:offers")
            && !messages.contains("on Topic:orders"),
        "{messages}"
    );
    assert_no_secret(&home.path("kept"));
    assert_no_secret(&home.path("messages"));
    // A test that expects a denial passes, and nothing is reported.
    assert_eq!(
        outcome(
            &home,
            "rmq-lite run --acl acl.yml --user app:a -- sh -c '! rmq-lite send orders x 2> /dev/null'"
        ),
        (0, String::new(), String::new())
    );
}

#[test]
fn evidence_has_no_password_of_a_deleted_user() {
    let home = Home::new();
    // A busy machine can cause an election, during which a change is rejected.
    let script = "admin() { for try in $(seq 500); do rmq-lite mqadmin \"$@\" -c DefaultCluster -u eve && return; done; exit 1; }; \
                  admin createUser -p eve-secret && admin deleteUser && exit 7";
    for flags in ["--user admin:a", ""] {
        let (code, _, messages) =
            outcome(&home, &format!("rmq-lite run {flags} --raft 3 --keep-on-fail kept -- sh -c '{script}'"));
        assert_eq!(code, 7, "{messages}");
        assert_no_secret(&home.path("kept"));
    }
}

#[test]
fn the_servers_of_parallel_workers_are_recorded() {
    let home = Home::new();
    under_run(&home, "rmq-lite acl record -o acl.yml --", |ask| {
        for (number, (response, _)) in ["join", "join", "separate"].map(ask).iter().enumerate() {
            home.says(&format!("{} rmq-lite send t{number} x", exported(response)));
        }
        ask("start_state");
    });
    let file = std::fs::read_to_string(home.path("acl.yml")).unwrap();
    assert!(file.matches("{resource: Topic:t").count() == 3 && file.contains("`TestServer`"), "{file}");
}
