//! Flags, Apache's `tls.*` keys and the proxy's keys, from each of their sources.

use std::path::Path;

use rmq_lite_tls::Mode;

use super::kit::{CERT, CLIENT_CA, ENFORCING, KEY, MODE, PASSWORD, Pairs, Pki, SAN, assert_has, resolve};

const REAL: (&str, &str) = ("tls.test.mode.enable", "false");
const REQUIRE: (&str, &str) = ("tls.server.need.client.auth", "require");

#[test]
fn stronger_sources_win() {
    let pki = Pki::new();
    let file = pki.write(
        "tls.properties",
        "tls.test.mode.enable=false\ntls.server.certPath=file\ntls.server.keyPath=k",
    );
    let sources = [
        ("tlsCertPath", "proxy", "proxy"),
        (
            "JAVA_TOOL_OPTIONS",
            "-Dtls.server.certPath=tool -Dtls.server.keyPath=k -Dtls.test.mode.enable=false",
            "tool",
        ),
        ("JAVA_OPT", "-Xmx1g -Dtls.server.certPath=opt", "opt"),
        ("JAVA_OPT_EXT", " -Dtls.server.certPath=\"ext\"\n-server", "ext"),
        ("tls.config.file", &file, "file"),
        ("tls.server.certPath", "key", "key"),
        (CERT, "flag", "flag"),
    ];
    let mut pairs = vec![("tlsTestModeEnable", "false")];
    for (name, value, certificate) in sources {
        pairs.push((name, value));
        assert_eq!(resolve(&pairs).unwrap().certificate(), Some(Path::new(certificate)));
    }
    let options = ("JAVA_OPT", "-Dtls.server.mode=ENFORCING");
    let enforcing = resolve(&[options]).unwrap();
    assert!(
        enforcing.mode == Mode::Enforcing && enforcing.encrypts_outgoing && enforcing.warnings.is_empty()
    );
    assert_eq!(resolve(&[options, (MODE, "disabled")]).unwrap().mode, Mode::Disabled);
    assert!(resolve(&[("useTLS", "true")]).unwrap().encrypts_outgoing);
    assert_eq!(resolve(&[("JAVA_OPT", "-Xmx1g -Duser.home=/")]).unwrap(), rmq_lite_tls::Settings::default());
}

#[test]
fn settings_without_the_expected_effect_get_a_warning() {
    let cases: [(Pairs<'_>, &str); 13] = [
        (
            &[("tls.server.certPath", "c")],
            "ignoring tls.server.certPath, as Apache RocketMQ does in test mode",
        ),
        (&[("tlsCertPath", "c")], "set tlsTestModeEnable to false"),
        (&[ENFORCING, REAL, REQUIRE], "any client certificate is accepted"),
        (&[REAL, ("tls.server.authClient", "true")], "has no effect without tls.server.need.client.auth"),
        (&[ENFORCING, REAL, (REQUIRE.0, "required")], "Apache RocketMQ reads it as \"none\""),
        (&[ENFORCING, REAL, ("tls.client.trustCertPath", "c")], "without tls.client.authServer=true"),
        (&[(CLIENT_CA, "c")], "add `--tls enforcing`"),
        (&[(CERT, "c"), (SAN, "host")], "`--tls-san` is ignored"),
        (&[(MODE, "disabled"), (CERT, "c")], "TLS is disabled"),
        (&[ENFORCING, ("tls.enable", "false")], "tls.enable is ignored"),
        (&[("tls.protocols", "TLSv1.1, TLSv1.2")], "\"TLSv1.1\" is not supported"),
        (&[("JAVA_OPT", "-Dorg.apache.rocketmq.remoting.ssl.mode=enforcing")], "use tls.server.mode"),
        (&[("JAVA_OPT", "-Dtls.server.certpath=c")], "did you mean \"tls.server.certPath\"?"),
    ];
    for (pairs, warning) in cases {
        assert_has(&resolve(pairs).unwrap().warnings.join("\n"), &[warning]);
    }
    assert_eq!(resolve(cases[0].0).unwrap().certificate(), None);
}

#[test]
fn invalid_settings_are_refused() {
    let cases: [(Pairs<'_>, &str); 10] = [
        (&[(MODE, "on")], "`--tls`: \"on\" is not one of disabled, permissive and enforcing"),
        (&[("tls.server.mode", "enforced")], "tls.server.mode: \"enforced\" is not one of"),
        (&[(KEY, "k")], "add `--tls-cert`"),
        (&[(PASSWORD, "p")], "there is no key"),
        (&[(SAN, "a b")], "\"a b\" is not a host name"),
        (&[REAL, ("tls.server.certPath", "c")], "tls.server.keyPath is not set"),
        (&[REAL, REQUIRE, ("tls.server.authClient", "true")], "set tls.server.trustCertPath"),
        (&[("tls.ciphers", "TLS_RSA_WITH_RC4_128_MD5")], "choose from TLS_AES_256_GCM_SHA384"),
        (
            &[("tls.protocols", "TLSv1.2"), ("tls.ciphers", "TLS_AES_128_GCM_SHA256")],
            "leaves no cipher suite",
        ),
        (&[("tls.config.file", "absent.properties")], "absent.properties"),
    ];
    for (pairs, problem) in cases {
        assert_has(&resolve(pairs).unwrap_err(), &[problem]);
    }
}
