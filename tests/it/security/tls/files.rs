//! Certificate and key files: formats, mistakes, reloading, and the CA of a data directory.

use std::process::Command;
use std::sync::Barrier;

use rcgen::ExtendedKeyUsagePurpose::ServerAuth;
use rmq_lite_tls::authority::Authority;
use rmq_lite_tls::{ClientTls, Protocol, ServerTls, channel_binding};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::kit::{CERT, CLIENT_CA, ENFORCING, KEY, PASSWORD, Pair, Pki, assert_has, client_tls, load};
use crate::kit::left_out;

/// Runs `openssl` once for each line; false if it is not installed.
fn openssl(pki: &Pki, lines: &str) -> bool {
    for line in lines.lines().filter(|line| !line.trim().is_empty()) {
        let Ok(done) =
            Command::new("openssl").args(line.split_whitespace()).current_dir(pki.directory()).output()
        else {
            left_out("key formats need the program openssl");
            return false;
        };
        assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    }
    true
}

/// Returns the server's certificate if both ends complete a handshake.
async fn handshake(server: &ServerTls, client: &ClientTls) -> Option<CertificateDer<'static>> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (stream, (accepted, remote)) =
        (TcpStream::connect(address).await.unwrap(), listener.accept().await.unwrap());
    let accepting = TlsAcceptor::from(server.config(Protocol::Remoting, remote).unwrap()).accept(accepted);
    let (accepted, connected) =
        tokio::join!(accepting, client.connect("localhost:1", stream, Protocol::Remoting));
    accepted.ok()?;
    Some(connected.ok()?.get_ref().1.peer_certificates()?[0].clone())
}

#[tokio::test]
async fn every_key_format_is_served() {
    let pki = Pki::new();
    let lines = "
        genrsa -out rsa.key 2048
        rsa -in rsa.key -traditional -out pkcs1.key
        rsa -in rsa.key -traditional -aes256 -passout pass:s3cret -out legacy.key
        pkcs8 -topk8 -in rsa.key -v2 aes256 -passout pass:s3cret -out aes.key
        pkcs8 -topk8 -in rsa.key -v2 des3 -v2prf hmacWithSHA1 -passout pass:s3cret -out des.key
        pkcs8 -topk8 -in rsa.key -v1 PBE-SHA1-3DES -passout pass:s3cret -out pbes1.key
        req -x509 -key rsa.key -subj /CN=rsa -out rsa.crt
        ecparam -genkey -name secp384r1 -out sec1.key
        req -x509 -key sec1.key -subj /CN=ec -out ec.crt
        genpkey -algorithm ed25519 -out ed.key
        req -x509 -key ed.key -subj /CN=ed -out ed.crt
        ecparam -genkey -name secp521r1 -out p521.key";
    if !openssl(&pki, lines) {
        return;
    }
    let loaded = |certificate: &str, key: &str, password: &str| {
        load(pki.directory(), &[(CERT, &pki.path(certificate)), (KEY, &pki.path(key)), (PASSWORD, password)])
    };
    let in_file = format!("file:{}", pki.write("password", "s3cret\r\n"));
    for (certificate, key, label, password) in [
        ("rsa.crt", "rsa.key", "PRIVATE KEY", ""),
        ("rsa.crt", "pkcs1.key", "RSA PRIVATE KEY", ""),
        ("rsa.crt", "aes.key", "ENCRYPTED PRIVATE KEY", "s3cret"),
        ("rsa.crt", "aes.key", "ENCRYPTED PRIVATE KEY", &*in_file),
        ("rsa.crt", "des.key", "ENCRYPTED PRIVATE KEY", "pass:s3cret"),
        ("ec.crt", "sec1.key", "EC PRIVATE KEY", ""),
        ("ed.crt", "ed.key", "PRIVATE KEY", ""),
    ] {
        assert_has(&std::fs::read_to_string(pki.path(key)).unwrap(), &[&format!("BEGIN {label}")]);
        let client = client_tls(Some(&pki.path(certificate)), None);
        assert!(handshake(&loaded(certificate, key, password).unwrap(), &client).await.is_some(), "{key}");
    }
    for (key, password, problem) in [
        ("aes.key", "", "it is encrypted; give its password with `--tls-key-password`"),
        ("aes.key", "wr0ng", "the password is wrong"),
        ("aes.key", "env:RMQ_LITE_UNSET", "\"RMQ_LITE_UNSET\" for its password is not set"),
        ("aes.key", "file:absent", "cannot read the password file absent"),
        ("legacy.key", "s3cret", "openssl pkcs8 -topk8"),
        ("pbes1.key", "s3cret", "openssl pkcs8 -topk8"),
        ("p521.key", "", "unsupported type"),
    ] {
        let error = loaded("rsa.crt", key, password).err().unwrap();
        assert_has(&error, &[key, problem]);
        assert!(!error.contains("s3cret") && !error.contains("wr0ng"), "{error}");
    }
}

/// The commands of Apache's TLS guide write certificates of version 1, which rustls alone rejects.
#[tokio::test]
async fn certificates_of_apaches_guide_are_verified() {
    let pki = Pki::new();
    let lines = "
        ecparam -genkey -name prime256v1 -out root.key
        req -x509 -key root.key -subj /CN=root -out root.crt
        ecparam -genkey -name prime256v1 -out own.key
        req -x509 -key own.key -subj /CN=root -out impostor.crt
        req -new -key own.key -subj /CN=own -out own.csr
        x509 -req -in own.csr -CA root.crt -CAkey root.key -CAcreateserial -out own.crt
        x509 -req -in own.csr -CA impostor.crt -CAkey own.key -CAcreateserial -out forged.crt";
    if !openssl(&pki, lines) {
        return;
    }
    let pair = |name| Pair { certificate: pki.path(name), key: pki.path("own.key") };
    let (own, forged, root, other) =
        (pair("own.crt"), pair("forged.crt"), pki.path("root.crt"), pki.server("other"));
    for version in ["TLSv1.2", "TLSv1.3"] {
        let server = |pair: &Pair| {
            let pairs = [&pair.flags()[..], &[(CLIENT_CA, &root), ("tls.protocols", version)]].concat();
            load(pki.directory(), &pairs).unwrap()
        };
        assert!(handshake(&server(&own), &client_tls(Some(&root), Some(&own))).await.is_some(), "{version}");
        assert!(handshake(&server(&other), &client_tls(None, Some(&own))).await.is_some(), "{version}");
        assert!(handshake(&server(&other), &client_tls(None, Some(&forged))).await.is_none(), "{version}");
        assert!(
            handshake(&server(&forged), &client_tls(Some(&root), Some(&own))).await.is_none(),
            "{version}"
        );
    }
}

#[test]
fn bad_files_are_refused_with_a_remedy() {
    let pki = Pki::new();
    let (good, other) = (pki.server("good"), pki.server("other"));
    let (old, early) = (pki.issue("old", ServerAuth, 2000..2001), pki.issue("early", ServerAuth, 3000..3001));
    let text = std::fs::read_to_string(&good.certificate).unwrap();
    let (cut, absent) = (pki.write("cut.crt", &text[..200]), pki.path("absent.crt"));
    let large = pki.write("large.crt", &" ".repeat(2 << 20));
    let garbage =
        pki.write("garbage.crt", "-----BEGIN CERTIFICATE-----\nMAMCAQE=\n-----END CERTIFICATE-----\n");
    for (certificate, key, parts) in [
        (&good.certificate, &other.key, ["other.key: it does not match the certificate", "good.crt"]),
        (&old.certificate, &old.key, ["old.crt: it expired at 2001-01-01", "renewed"]),
        (&early.certificate, &early.key, ["early.crt: it is not valid before 3000-01-01", "clock"]),
        (&absent, &good.key, ["absent.crt", "check the path"]),
        (&cut, &good.key, ["cut.crt", "damaged or incomplete"]),
        (&garbage, &good.key, ["garbage.crt", "damaged or incomplete"]),
        (&large, &good.key, ["large.crt", "exceeds the limit of 1048576 bytes"]),
        (&good.key, &good.certificate, ["good.key", "holds no certificate"]),
        (&good.certificate, &good.certificate, ["good.crt", "holds no private key"]),
    ] {
        assert_has(&load(pki.directory(), &[(CERT, certificate), (KEY, key)]).err().unwrap(), &parts);
    }
    assert_has(
        &load(pki.directory(), &[(CLIENT_CA, &old.certificate)]).err().unwrap(),
        &["CA file", "expired"],
    );
    let both = pki.write("both.pem", &(std::fs::read_to_string(&good.key).unwrap() + &text));
    assert!(load(pki.directory(), &[(CERT, &both)]).is_ok());
}

#[tokio::test]
async fn only_a_whole_and_valid_pair_replaces_the_working_one() {
    let (pki, clients) = (Pki::new(), Pki::new());
    let (served, next, old) =
        (pki.server("served"), pki.server("next"), pki.issue("old", ServerAuth, 2000..2001));
    let trusted = pki.write("trusted.pem", &std::fs::read_to_string(&pki.ca).unwrap());
    let server = load(pki.directory(), &[&served.flags()[..], &[(CLIENT_CA, &trusted)]].concat()).unwrap();
    let replace = |from: &str, to: &str| {
        std::fs::copy(from, to).unwrap();
        (0..3).for_each(|_| server.reload());
    };
    let (first, client) = (Some(served.der()), client_tls(Some(&pki.ca), Some(&pki.client("client"))));
    replace(&old.certificate, &served.certificate);
    replace(&old.key, &served.key);
    assert_eq!(handshake(&server, &client).await, first, "expired");
    replace(&next.certificate, &served.certificate);
    assert_eq!(handshake(&server, &client).await, first, "half replaced");
    replace(&next.key, &trusted);
    assert_eq!(handshake(&server, &client).await, first, "a client CA file without a certificate");

    // The client CA changes although the pair is still bad.
    replace(&clients.ca, &trusted);
    assert_eq!(handshake(&server, &client).await, None);
    let client = client_tls(Some(&pki.ca), Some(&clients.client("client")));
    assert_eq!(handshake(&server, &client).await, first);
    replace(&next.key, &served.key);
    assert_eq!(handshake(&server, &client).await, Some(next.der()));
}

#[tokio::test]
async fn neither_a_damaged_chain_nor_a_clients_pair_replaces_the_working_one() {
    let pki = Pki::new();
    let (served, next, mistaken) = (pki.server("served"), pki.unrestricted("next"), pki.client("mistaken"));
    let (server, first) = (load(pki.directory(), &served.flags()).unwrap(), served.der());
    let serves = async |pair: &Pair, issuers: &str| {
        std::fs::write(&served.certificate, std::fs::read_to_string(&pair.certificate).unwrap() + issuers)
            .unwrap();
        std::fs::copy(&pair.key, &served.key).unwrap();
        (0..3).for_each(|_| server.reload());
        handshake(&server, &client_tls(None, None)).await.unwrap()
    };
    assert_eq!(serves(&next, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").await, first);
    assert_has(&load(pki.directory(), &served.flags()).err().unwrap(), &["certificate 2 in it is damaged"]);
    assert_eq!(serves(&mistaken, "").await, first);
    assert_eq!(serves(&next, &std::fs::read_to_string(&pki.ca).unwrap()).await, next.der());
}

#[test]
fn concurrent_creators_get_the_same_ca() {
    let (directory, barrier) = (tempfile::tempdir().unwrap(), Barrier::new(8));
    let create = || {
        barrier.wait();
        Authority::open_or_create(directory.path()).unwrap().pem()
    };
    let all = std::thread::scope(|scope| {
        [(); 8].map(|()| scope.spawn(create)).map(|thread| thread.join().unwrap())
    });
    let (key, copy) = (directory.path().join("tls/ca.key"), directory.path().join("tls/ca.crt"));
    assert!(all.iter().all(|pem| *pem == all[0] && !pem.contains("PRIVATE")));
    assert!(rmq_lite_system::os::mode_of(&key).is_none_or(|mode| mode & 0o777 == 0o600));

    // A process that was killed after it wrote the key leaves no copy of the certificate.
    std::fs::remove_file(&copy).unwrap();
    Authority::open_or_create(directory.path()).unwrap();
    assert_eq!(std::fs::read_to_string(&copy).unwrap(), all[0]);

    std::fs::write(&key, "damaged").unwrap();
    assert_has(&load(directory.path(), &[ENFORCING]).err().unwrap(), &["ca.key: it is damaged; delete it"]);
    let unconfigured = load(directory.path(), &[]).unwrap();
    assert!(unconfigured.names_host("localhost"));
    assert_eq!(std::fs::read_to_string(&key).unwrap(), "damaged");
}

#[tokio::test]
async fn raft_peers_need_a_trusted_server_certificate() {
    let (pki, other) = (Pki::new(), Pki::new());
    let peer =
        |pair: &Pair| load(pki.directory(), &[&pair.flags()[..], &[(CLIENT_CA, &pki.ca)]].concat()).unwrap();
    let link = async |from: &ServerTls, to: &ServerTls, verifies| {
        let (one, other) = tokio::io::duplex(1 << 16);
        let (connected, accepted) =
            tokio::join!(from.connect_peer(one, verifies), to.accept_peer(other, verifies));
        let bindings =
            connected.ok().zip(accepted.ok()).map(|ends| [ends.0, ends.1].map(|end| channel_binding(&end)));
        bindings.is_some_and(|[one, other]| one.unwrap() == other.unwrap())
    };
    let (one, two) = (peer(&pki.server("one")), peer(&pki.server("two")));
    let (application, stranger) = (peer(&pki.client("application")), peer(&other.server("stranger")));
    assert!(link(&one, &two, true).await && link(&stranger, &stranger, true).await);
    assert!(!link(&application, &one, true).await);
    assert!(!link(&stranger, &one, true).await && !link(&one, &stranger, true).await);
    assert!(link(&stranger, &one, false).await);

    // With a CA for servers, the clients' CA admits no peer.
    let member = |pair: &Pair| {
        let keys = [
            ENFORCING,
            (CLIENT_CA, &pki.ca),
            ("tls.test.mode.enable", "false"),
            ("tls.client.authServer", "true"),
            ("tls.client.trustCertPath", &other.ca),
        ];
        load(pki.directory(), &[&pair.flags()[..], &keys].concat()).unwrap()
    };
    let (one, two) = (member(&other.server("one")), member(&other.server("two")));
    assert!(link(&one, &two, true).await);
    assert!(!link(&member(&pki.unrestricted("application")), &one, true).await);
}
