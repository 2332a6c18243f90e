//! Slaves copy and enforce their master's users, and only they get its log.

use tokio::net::TcpStream;

use super::*;
use crate::security::tls::kit::{self as tls, Pki};

const SLAVE: [(&str, &str); 3] = [("brokerRole", "SLAVE"), ("brokerId", "1"), ("slaveReadEnable", "true")];
const INNER: (&str, &str) =
    ("innerClientAuthenticationCredentials", r#"{"accessKey":"admin","secretKey":"admin-secret"}"#);

/// Asks for the whole log, as an empty slave does.
async fn follow_log(server: &Server) -> TcpStream {
    let mut stream = TcpStream::connect(server.endpoints().broker_ha.as_ref().unwrap()).await.unwrap();
    stream.write_all(&[0; 8]).await.unwrap();
    stream
}

/// Returns what comes until the master closes the connection.
async fn rest_of(mut stream: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = tokio::time::timeout(LIMIT, stream.read_to_end(&mut bytes)).await.expect("it is closed");
    bytes
}

async fn start_slave(dir: &Path, namesrv: &Server, keys: &[(&str, &str)]) -> Server {
    start_broker(&dir.join("second"), namesrv.namesrv(), &[], &[&SLAVE[..], keys].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn slave_in_the_same_process_has_the_users_and_the_only_connection() {
    let dir = directory();
    let server = start(Choices { slave: true, ..choices(dir.path(), &[ADMIN], &[]) }).await;
    let (master, slave) = (address(&server), server.endpoints().slave.as_deref().unwrap());
    done(master, send()).await;
    add_reader(master, "app").await;
    assert!(may_read(slave, "app").await && !may_read(slave, "").await);
    until("the slave has the message", async || pull(slave, "app").await == response::SUCCESS).await;

    // A user who may read the cluster's tables does not get its messages that way.
    done(master, create_user("monitor", "Normal")).await;
    let entry = json!({"resource": "Cluster:*", "actions": ["Get"], "decision": "Allow"});
    let acl = json!({"subject": "User:monitor", "policies": [{"entries": [entry]}]});
    done(master, request(request::AUTH_CREATE_ACL, &[]).with_body(acl.to_string())).await;
    assert_eq!(call(master, "monitor", request(request::GET_ALL_DELAY_OFFSET, &[])).await.code, 0);
    assert_eq!(rest_of(follow_log(&server).await).await, b"");

    for (name, brokers) in [("one", [master, slave]), ("other", [slave, master])] {
        let delete_acl = request(request::AUTH_DELETE_ACL, &[("subject", &format!("User:{name}"))]);
        for change in [create_user(name, "Normal"), allow_reading(name), delete_acl, delete_user(name)] {
            for broker in brokers {
                done(broker, change.clone()).await;
            }
        }
    }
    assert_eq!(
        call(slave, "admin", create_user("app", "Super")).await.remark.unwrap(),
        "The user is existed"
    );
    server.stop().await;
    let saved = std::fs::read_to_string(dir.path().join("slave/config/acl.json")).unwrap();
    assert!(saved.contains("app-secret") && !saved.contains("admin-secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn separate_slave_enforces_the_users_without_its_master() {
    let dir = directory();
    let master =
        start(choices(dir.path(), &[("RMQ_LITE_USERS", "admin:admin-secret\nflag:flag-secret")], &[])).await;
    done(address(&master), send()).await;
    done(address(&master), allow_reading("flag")).await;
    add_reader(address(&master), "former").await;
    let keys = [&SWITCHES[..], &[INNER]].concat();
    let slave = start_slave(dir.path(), &master, &keys).await;
    until("the slave has the message", async || pull(address(&slave), "former").await == 0).await;

    // The slave fetches the user that these policies are for.
    done(address(&master), delete_user("former")).await;
    done(address(&master), create_user("app", "Normal")).await;
    done(address(&master), allow_reading("app")).await;
    done(address(&slave), allow_reading("app")).await;
    slave.stop().await;
    let slave = start_broker(&dir.path().join("second"), "", &[], &[&SLAVE[..], &keys].concat()).await;
    for (user, may) in [("app", true), ("flag", true), ("former", false), ("", false)] {
        assert_eq!(may_read(address(&slave), user).await, may, "{user}");
    }
    slave.stop().await;
    master.stop().await;

    // A master without users does not wipe them.
    let open = start(choices(&dir.path().join("open"), &[], &[])).await;
    done(address(&open), send_request("Copied", 0, "").with_body("body")).await;
    let slave = start_slave(dir.path(), &open, &keys).await;
    let topic = || request(request::GET_TOPIC_CONFIG, &[("topic", "Copied")]);
    until("the slave has copied", async || call(address(&slave), "admin", topic()).await.code == 0).await;
    assert!(may_read(address(&slave), "app").await);
    slave.stop().await;
    open.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slave_without_access_control_gets_and_serves_no_messages() {
    let dir = directory();
    // A NameServer beside the master would not even register such a slave.
    let namesrv =
        Server::start(crate::ha::settings(Role::NameServer, 0, None, dir.path(), &[])).await.unwrap();
    let master = start_broker(&dir.path().join("master"), namesrv.namesrv(), &[ADMIN], &[]).await;
    done(address(&master), send()).await;
    // This opens the port to the slave's address, as Apache's is to everybody.
    done(address(&master), request(request::GET_ALL_DELAY_OFFSET, &[])).await;
    assert!(follow_log(&master).await.read_u8().await.is_ok());
    for keys in [&[INNER][..], &SWITCHES] {
        let dir = directory();
        let slave = start_slave(dir.path(), &namesrv, keys).await;
        until("the slave refuses", async || {
            let response = call(address(&slave), "", pull_request("T", 0, 0, "*", 0)).await;
            response.remark.is_some_and(|remark| remark.contains("innerClientAuthenticationCredentials"))
        })
        .await;
        assert_eq!(slave.broker().unwrap().ha_view().0, 0);
        slave.stop().await;
    }
    master.stop().await;
    namesrv.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_user_ends_an_open_replication_connection() {
    let dir = directory();
    let server = start(Choices { slave: true, ..choices(dir.path(), &[], &SWITCHES) }).await;
    let slave = server.endpoints().slave.as_deref().unwrap();
    let mut stream = follow_log(&server).await;
    stream.read_exact(&mut [0; 12]).await.unwrap();
    done(address(&server), create_user("admin", "Super")).await;
    assert!(!may_read(slave, "").await);
    done(address(&server), send()).await;
    assert!(!rest_of(stream).await.windows(4).any(|part| part == b"body"));
    until("the slave has the message", async || pull(slave, "admin").await == response::SUCCESS).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_without_users_gives_the_log_only_to_slaves() {
    let (dir, pki) = (directory(), Pki::new());
    let variables = [tls::ENFORCING, (tls::CLIENT_CA, &pki.ca)];
    let master = start(Choices { slave: true, ..choices(dir.path(), &variables, &[]) }).await;
    let pair = pki.client("slave");
    let client = tls::client_tls(None, Some(&pair));
    let has_message = async |slave: &str| {
        tls::call(slave, Some(&client), pull_request("T", 0, 0, "*", 0)).await.unwrap().code
            == response::SUCCESS
    };
    assert_eq!(tls::call(address(&master), Some(&client), send()).await.unwrap().code, response::SUCCESS);
    let beside = master.endpoints().slave.as_deref().unwrap();
    until("the slave has the message", async || has_message(beside).await).await;

    for tls in [None, Some(tls::client_tls(None, None))] {
        let tables =
            tls::call(address(&master), tls.as_ref(), request(request::GET_ALL_DELAY_OFFSET, &[])).await;
        assert!(!tables.is_ok_and(|response| response.code == response::SUCCESS));
    }
    assert!(follow_log(&master).await.read_u8().await.is_err());

    let keys = [
        ("tls.enable", "true"),
        ("tls.test.mode.enable", "false"),
        ("tls.client.certPath", &pair.certificate),
        ("tls.client.keyPath", &pair.key),
    ];
    let slave = start_slave(dir.path(), &master, &keys).await;
    until("the separate slave has the message", async || has_message(address(&slave)).await).await;
    slave.stop().await;
    master.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_user_ends_an_admission_by_tls() {
    let dir = directory();
    let server = start(choices(dir.path(), &[tls::ENFORCING], &SWITCHES)).await;
    let client = tls::client_tls(None, None);
    let done = async |request| {
        assert_eq!(tls::call(address(&server), Some(&client), request).await.unwrap().code, 0);
    };
    done(request(request::GET_ALL_DELAY_OFFSET, &[])).await;
    let mut stream = follow_log(&server).await;
    stream.read_exact(&mut [0; 12]).await.unwrap();
    done(create_user("admin", "Super")).await;
    done(Credentials::new("admin", "admin-secret").sign(send())).await;
    assert!(!rest_of(stream).await.windows(4).any(|part| part == b"body"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_registration_is_logged_with_the_remedy() {
    let dir = directory();
    let server = start(choices(dir.path(), &[ADMIN], &[])).await;
    let root = format!("storePathRootDir={}", dir.path().join("second").display());
    let words =
        ["broker", "--bind", "127.0.0.1", "--set", "listenPort=0", "--set", &root, "-n", server.namesrv()];
    let home = Home::new();
    let mut command = home.called(Path::new(env!("CARGO_BIN_EXE_rmq-lite")), &words);
    let mut broker =
        Process(command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap(), String::new());
    let mut log = std::io::BufReader::new(broker.0.stderr.take().unwrap()).lines().map(Result::unwrap);
    let line = tokio::task::spawn_blocking(move || log.find(|line| line.contains("cannot register")));
    let line = tokio::time::timeout(LIMIT, line).await.unwrap().unwrap().unwrap();
    assert!(line.contains("`--user` or innerClientAuthenticationCredentials"), "{line}");
    drop(broker);
    server.stop().await;
}

/// What a slave makes of a listing that lacks passwords or policies, or has a policy that it cannot read.
#[test]
fn incomplete_listing_keeps_what_the_slave_has() {
    use std::sync::Arc;

    use rmq_lite_acl::{Acl, Audit};

    let acl = Acl::new(Arc::default(), &Credentials::new("local", "local"), Arc::new(Audit::new(|| 0)));
    let copy = |users: Value, resource: Option<&str>| {
        let entry = json!({"resource": resource, "actions": ["Pub"], "decision": "Deny"});
        let acls = resource.map(|_| json!([{"subject": "User:app", "policies": [{"entries": [entry]}]}]));
        let (users, acls) = (serde_json::from_value(users), acls.map(serde_json::from_value).transpose());
        let copied = acl.listed_by_master(Some("inner"), users.unwrap(), acls.unwrap()).unwrap();
        acl.replace_stored(copied.stored);
        let (app, _) = acl.user("app").unwrap();
        (app.password.is_some(), app.policies.len(), copied.warnings.len())
    };
    let inner = |user_type| json!({"username": "inner", "password": "p", "userType": user_type});
    let app = json!({"username": "app"});
    assert_eq!(copy(json!([{"username": "app", "password": "p"}]), Some("Topic:T")), (true, 1, 0));
    assert_eq!(copy(json!([app]), None), (true, 1, 1));
    assert_eq!(copy(json!([app, inner("Normal")]), Some("Unknown:T")), (true, 1, 2));
    assert_eq!(copy(json!([app, inner("Super")]), Some("Topic:T")), (false, 1, 0));
}
