//! Flags, Apache's `tls.*` keys and the proxy's keys, from each of their sources.

use std::path::Path;

use rmq_lite_tls::Mode;

use super::kit::{
    CERT, CLIENT_CA, ENFORCING, KEY, MODE, PASSWORD, Pairs, Pki, SAN, assert_has, resolve, resolve_alone,
};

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
        assert_eq!(resolve_alone(&pairs).unwrap().certificate(), Some(Path::new(certificate)));
    }
    let options = ("JAVA_OPT", "-Dtls.server.mode=ENFORCING");
    let enforcing = resolve_alone(&[options]).unwrap();
    assert!(
        enforcing.mode == Mode::Enforcing && enforcing.encrypts_outgoing && enforcing.warnings.is_empty()
    );
    assert_eq!(resolve_alone(&[options, (MODE, "disabled")]).unwrap().mode, Mode::Disabled);
    assert!(resolve_alone(&[("useTLS", "true")]).unwrap().encrypts_outgoing);
    assert_eq!(
        resolve_alone(&[("JAVA_OPT", "-Xmx1g -Duser.home=/")]).unwrap(),
        rmq_lite_tls::Settings::default()
    );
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
        (&[("tls.config.file", "absent.properties")], "absent.properties does not exist"),
        (&[("JAVA_OPT", "-Dtls.server.mode=enforcing")], "JAVA_OPT: tls.server.mode is ignored"),
        (&[("tls.protocols", "TLSv1.1, TLSv1.2")], "\"TLSv1.1\" is not supported"),
    ];
    for (pairs, warning) in cases {
        assert_has(&resolve(pairs).unwrap().warnings.join("\n"), &[warning]);
    }
    assert_eq!(resolve(cases[0].0).unwrap().certificate(), None);
    for (options, warning) in [
        ("-Dorg.apache.rocketmq.remoting.ssl.mode=enforcing", "use tls.server.mode"),
        ("-Dtls.server.certpath=c", "did you mean \"tls.server.certPath\"?"),
        ("-Dtls.config.file=absent.properties", "tls.config.file (from JAVA_OPT) is ignored"),
    ] {
        assert_has(&resolve_alone(&[("JAVA_OPT", options)]).unwrap().warnings.join("\n"), &[warning]);
    }
}

#[test]
fn a_whole_server_takes_no_java_options() {
    let options = "-Dtls.enable=true -Dtls.test.mode.enable=false -Dtls.client.authServer=true \
                   -Dtls.config.file=absent.properties -Dtls.protocols=TLSv1.1";
    for variable in rmq_lite_tls::settings::JAVA_VARIABLES {
        assert_eq!(resolve(&[(variable, options)]).unwrap(), rmq_lite_tls::Settings::default());
    }
}

#[test]
fn errors_name_the_origin_of_a_key() {
    let pki = Pki::new();
    let options = ("JAVA_TOOL_OPTIONS", "-Dtls.protocols=TLSv1.1");
    let file = pki.write("tls.properties", "\ntls.protocols=SSLv3");
    let error = |pairs: Pairs<'_>| resolve_alone(pairs).unwrap_err();
    assert_has(&error(&[options]), &["tls.protocols (from JAVA_TOOL_OPTIONS):"]);
    assert_has(&error(&[options, ("tls.config.file", &file)]), &[&format!("(from {file}:2):")]);
    assert_has(&error(&[options, ("tls.protocols", "SSLv3")]), &["tls.protocols:"]);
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
        (&[("tls.config.file", ".")], "check tls.config.file"),
    ];
    for (pairs, problem) in cases {
        assert_has(&resolve(pairs).unwrap_err(), &[problem]);
    }
}
