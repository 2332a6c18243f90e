//! The program: the flags, `tls ca`, `mqproxy`, and the log.

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rmq_lite::wire::code::request;
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{sign, version};

use super::kit::{Pki, assert_has, call, client_tls, exchange, handshake, http, served, standard_client};
use crate::cli::{Home, ask};
use crate::kit::request;

#[tokio::test]
async fn tls_ca_prints_the_ca_that_verifies_the_server() {
    let (home, elsewhere, pki) = (Home::new(), Home::new(), Pki::new());
    let early = home.says("rmq-lite tls ca --data-dir data");
    let server = home.start(&["--data-dir", "data"]);
    served(server.text("namesrv"), &pki.write("early.pem", &early), "localhost").await.unwrap();
    drop(server);
    assert_eq!(home.says("RMQ_LITE_DATA_DIR=data rmq-lite tls ca"), early);

    let server = home.start(&["--ephemeral", "--name", "brief"]);
    let by_name = home.says("rmq-lite tls ca --name brief");
    served(server.text("broker"), &pki.write("brief.pem", &by_name), "localhost").await.unwrap();
    let by_address = format!("rmq-lite tls ca -n {}", server.text("namesrv"));
    assert_eq!(home.says(&by_address), by_name);
    assert_has(&elsewhere.refuses(&by_address), &["run `rmq-lite tls ca` where it runs"]);
    server.terminate();

    let pair = pki.server("given");
    drop(home.start(&["--data-dir", "data", "--tls-cert", &pair.certificate, "--tls-key", &pair.key]));
    assert_has(
        &home.refuses("rmq-lite tls ca --data-dir data"),
        &["given.crt, which its own CA did not sign"],
    );
    home.start(&["--data-dir", "data"]).terminate();
    assert_eq!(home.says("rmq-lite tls ca --data-dir data"), early);
    assert!(
        !home
            .says("rmq-lite store check data && rmq-lite store export data -o all.jsonl && cat all.jsonl")
            .contains("PRIVATE KEY")
    );
}

#[test]
fn a_bad_pair_stops_the_start_before_anything_is_written() {
    let (home, pki) = (Home::new(), Pki::new());
    let (one, other, old) =
        (pki.server("one"), pki.server("other"), pki.issue("old", ServerAuth, 2000..2001));
    for command in ["start --free-ports --data-dir data", "namesrv --port 0", "broker --set listenPort=0"] {
        let refused = home.refuses(&format!(
            "rmq-lite {command} --tls-cert '{}' --tls-key '{}'",
            one.certificate, other.key
        ));
        assert_has(&refused, &["cannot use the TLS key", "does not match the certificate"]);
    }
    let keys = format!(
        "tls.test.mode.enable=false\ntls.server.certPath={}\ntls.server.keyPath={}",
        old.certificate, old.key
    );
    std::fs::write(home.path("tls.properties"), keys.replace('\\', "/")).unwrap();
    for line in [
        "JAVA_OPT_EXT=-Dtls.config.file=tls.properties rmq-lite namesrv --port 0",
        "rmq-lite start --free-ports --data-dir data --set tls.config.file=tls.properties",
    ] {
        assert_has(&home.refuses(line), &["old.crt: it expired at 2001"]);
    }
    assert!(!home.path("data").exists());
}

#[tokio::test]
async fn a_key_password_does_not_come_back() {
    let (home, pki) = (Home::new(), Pki::new());
    let pair = pki.server("server");
    let keys = format!(
        "tls.test.mode.enable=false\ntls.server.certPath={}\ntls.server.keyPath={}\ntls.server.keyPassword=s3cret",
        pair.certificate, pair.key
    );
    std::fs::write(home.path("broker.conf"), keys.replace('\\', "/")).unwrap();
    let server =
        home.start(&["-c", "broker.conf", "--set", "tls.client.keyPassword=s3cret", "--log", "debug"]);
    assert_eq!(served(server.text("broker"), &pki.ca, "localhost").await.unwrap(), pair.der());
    let config =
        String::from_utf8(ask(server.text("broker"), request::GET_BROKER_CONFIG, &[]).await.body.to_vec());
    let (config, printed, (_, out, log)) =
        (config.unwrap(), home.says("rmq-lite broker -c broker.conf -p"), server.terminate());
    assert!(config.contains("tls.server.keyPassword") && !log.contains("unknown key"), "{log}");
    for text in [config, printed, out, log] {
        assert!(!text.contains("s3cret"), "{text}");
    }
}

#[tokio::test]
async fn each_kind_of_rejection_is_logged_once() {
    let (home, pki, other) = (Home::new(), Pki::new(), Pki::new());
    let server = home.start(&["--tls", "enforcing", "--tls-client-ca", &pki.ca]);
    let (ca, console) =
        (server.said["env"]["RMQ_LITE_TLS_CA"].as_str().unwrap(), &server.text("web")["https://".len()..]);
    // Our own client refuses to load an expired certificate.
    let (old, mut expired) = (pki.issue("old", ClientAuth, 2000..2001), standard_client(ca, &version::TLS13));
    let key = PrivateKeyDer::from_pem_file(&old.key).unwrap();
    let identity = sign::CertifiedKey::from_der(vec![old.der()], key, expired.crypto_provider()).unwrap();
    expired.client_auth_cert_resolver = std::sync::Arc::new(sign::SingleCertAndKey::from(identity));
    let clients =
        [None, Some(client_tls(None, None)), Some(client_tls(None, Some(&other.client("stranger"))))];
    for _ in 0..3 {
        for tls in &clients {
            let _ = call(server.text("broker"), tls.as_ref(), request(request::GET_BROKER_CONFIG, &[])).await;
        }
        for address in [server.text("namesrv"), server.text("grpc"), console] {
            exchange(handshake(address, "localhost", expired.clone()).await.unwrap(), b"").await;
        }
        exchange(TcpStream::connect(server.text("grpc")).await.unwrap(), b"PRI * HTTP/2.0\r\n").await;
        exchange(TcpStream::connect(console).await.unwrap(), &http("GET /", "localhost", "")).await;
    }
    let (_, _, log) = server.terminate();
    for line in [
        "rejected a plaintext remoting request",
        "rejected a plaintext gRPC connection",
        "rejected a plaintext HTTP request",
        "the client sent no certificate",
        "the client's certificate is not trusted",
        "the client's certificate has expired",
    ] {
        assert_eq!(log.matches(line).count(), 1, "{line}: {log}");
    }
    assert_eq!(log.matches("WARN").count(), 6, "{log}");
}

#[test]
fn evidence_has_no_key() {
    let home = Home::new();
    home.refuses(
        "rmq-lite run --tls enforcing --keep-on-fail kept -- sh -c 'test -f \"$RMQ_LITE_TLS_CA\" && exit 1'",
    );
    let kept = std::fs::read_dir(home.path("kept")).unwrap().next().unwrap().unwrap().path();
    assert!(kept.join("data/broker").exists() && !kept.join("data/tls").exists());
}

/// The proxy has another home, as if it ran on another machine.
#[cfg(unix)]
#[tokio::test]
async fn mqproxy_ends_tls_and_presents_its_certificate_to_the_broker() {
    use std::io::{BufRead as _, BufReader};

    use super::kit::{encrypted, grpc_over};
    use crate::grpc_limits::client::{Grpc, message};

    let (its_home, home, pki) = (Home::new(), Home::new(), Pki::new());
    let (pair, client) = (pki.server("proxy"), pki.client("client"));
    let server = its_home.start(&["--tls", "enforcing", "--tls-client-ca", &pki.ca]);
    its_home.says("rmq-lite topic create orders");
    let config = serde_json::json!({"tlsTestModeEnable": false, "tlsCertPath": pair.certificate, "tlsKeyPath": pair.key});
    std::fs::write(home.path("rmq-proxy.json"), config.to_string()).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_rmq-lite"), home.path("mqproxy")).unwrap();
    let words =
        ["-pc", "rmq-proxy.json", "--bind", "127.0.0.1", "--grpc-port", "0", "-n", server.text("namesrv")];
    let options = format!(
        "-Dtls.server.mode=enforcing -Dtls.test.mode.enable=false -Dtls.client.certPath={} -Dtls.client.keyPath={}",
        client.certificate, client.key
    );
    let (reader, writer) = std::io::pipe().unwrap();
    let proxy = tokio::process::Command::from(home.called(&home.path("mqproxy"), &words))
        .env("JAVA_OPT", options)
        .stdout(writer)
        .stderr(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn();
    let _proxy = proxy.unwrap();
    let first_line = BufReader::new(reader).lines().next().unwrap().unwrap();
    let address = first_line.split(' ').next().unwrap();

    let stream = encrypted(address, &client_tls(Some(&pki.ca), None), rmq_lite_tls::Protocol::Http2).await;
    grpc_over(stream).await.send(message("orders", "1", "encrypted")).await.unwrap();
    assert!(Grpc::connect(address).await.send(message("orders", "2", "plaintext")).await.is_err());
    let stored = its_home.says("rmq-lite tail orders");
    assert!(stored.contains("encrypted") && !stored.contains("plaintext"), "{stored}");
}

/// Starts `mqproxy` in cluster mode; returns it with its address.
#[cfg(unix)]
async fn start_mqproxy(home: &Home, words: &[&str]) -> (tokio::process::Child, String) {
    use std::process::Stdio;

    use tokio::io::{AsyncBufReadExt as _, BufReader};

    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_rmq-lite"), home.path("mqproxy")).unwrap();
    let words = [&["--bind", "127.0.0.1", "--grpc-port", "0"], words].concat();
    let mut command = tokio::process::Command::from(home.called(&home.path("mqproxy"), &words));
    let mut proxy = command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut first_line = String::new();
    BufReader::new(proxy.stdout.as_mut().unwrap()).read_line(&mut first_line).await.unwrap();
    (proxy, first_line.split(' ').next().unwrap().to_owned())
}

#[cfg(unix)]
#[tokio::test]
async fn mqproxy_uses_tls_to_the_broker_if_its_client_does() {
    use super::kit::{encrypted, grpc_over};
    use crate::grpc_limits::client::{Grpc, message};

    let pki = Pki::new();
    let pair = pki.server("proxy");
    for (mode, keys) in [("enforcing", &[][..]), ("disabled", &["--set", "tls.enable=false"])] {
        let home = Home::new();
        let server = home.start(&["--tls", mode]);
        home.says("rmq-lite topic create orders");
        let words = ["-n", server.text("namesrv"), "--tls-cert", &pair.certificate, "--tls-key", &pair.key];
        let (_proxy, address) = start_mqproxy(&home, &[&words[..], keys].concat()).await;
        let stream =
            encrypted(&address, &client_tls(Some(&pki.ca), None), rmq_lite_tls::Protocol::Http2).await;
        grpc_over(stream).await.send(message("orders", "1", "encrypted")).await.unwrap();
        let plaintext = Grpc::connect(&address).await.send(message("orders", "2", "plaintext")).await;
        assert_eq!(plaintext.is_ok(), mode == "disabled");
    }
}

#[cfg(unix)]
#[tokio::test]
async fn mqproxy_says_that_it_checks_no_requests() {
    let home = Home::new();
    let server = home.start(&[]);
    let config = r#"{"authenticationEnabled": true, "authorizationEnabled": false}"#;
    std::fs::write(home.path("rmq-proxy.json"), config).unwrap();
    let words = ["-n", server.text("namesrv"), "-pc", "rmq-proxy.json", "--user", "app:s3cret"];
    let (mut proxy, _) = start_mqproxy(&home, &words).await;
    proxy.start_kill().unwrap();
    let log = String::from_utf8(proxy.wait_with_output().await.unwrap().stderr).unwrap();
    assert_has(&log, &["authenticationEnabled has no effect", "on the brokers", "`--user` only signs"]);
    assert!(!log.contains("authorizationEnabled") && !log.contains("s3cret"), "{log}");
    // The port is taken, so a proxy that accepts the flag fails too, for another reason.
    let port = server.text("namesrv").rsplit(':').next().unwrap();
    for flag in ["--acl acl.yml", "--trusted-proxy 127.0.0.1"] {
        let refused = home.refuses(&format!("./mqproxy --bind 127.0.0.1 --grpc-port {port} {flag}"));
        assert_has(&refused, &["checks no requests itself; pass it to the brokers"]);
    }
}
