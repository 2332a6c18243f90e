//! An [`Acl`] from its settings to its decisions.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use crate::denial::Reason;
use crate::manage::{Attributes, Change, Rejection};
use crate::user::{LOCAL_USER, UserType};
use crate::*;

const PLAIN: &str = "globalWhiteRemoteAddresses: [10.10.*.*]\naccounts:\n- accessKey: RocketMQ\n  secretKey: 12345678\n  \
                     whiteRemoteAddress: 10.20.0.1\n  topicPerms: [orders=PUB]\n";

fn settings(values: &[(&str, &str)], config_file: Option<&Path>) -> Result<Settings, String> {
    let lookup = |name: &str| values.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    Settings::resolve(&lookup, &lookup, config_file).map_err(|error| error.to_string())
}

fn started(settings: Settings) -> Acl {
    let acl =
        Acl::new(Arc::new(settings), &Credentials::new(LOCAL_USER, "local"), Arc::new(Audit::new(|| 7)));
    acl.load(Users::new()).unwrap();
    acl
}

fn acl(values: &[(&str, &str)]) -> Acl {
    started(settings(values, None).unwrap())
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// Sends to `orders` as `NAME:PASSWORD`; the error is Apache's message.
fn send_from(acl: &Acl, login: &str, source: Source) -> Result<(), String> {
    let (name, password) = login.split_once(':').unwrap();
    let caller = Caller {
        name: Some(name),
        proof: Proof::Password(password),
        source,
        request: Request::Remoting(310),
    };
    let identity = acl.authenticate(&caller).map_err(|denial| denial.remark())?;
    acl.authorize(&identity, &Need::topic("orders", Actions::PUB)).map_err(|denial| denial.remark())
}

fn send(acl: &Acl, login: &str) -> Result<(), String> {
    send_from(acl, login, ip("127.0.0.1").into())
}

fn allow(resource: &str) -> Change {
    Change::PutPolicies(vec![Policy::new(
        Resource::parse(resource).unwrap(),
        vec![Action::Pub],
        Decision::Allow,
    )])
}

fn password(text: &str) -> Attributes {
    Attributes { password: Some(Secret::new(text)), ..Attributes::default() }
}

/// Writes a file, and lets the rules notice it.
fn rewrite(acl: &Acl, path: &Path, text: &str) {
    std::fs::write(path, text).unwrap();
    acl.reload_changed_files();
    acl.reload_changed_files();
}

#[test]
fn protection_begins_with_the_first_user_and_outlasts_the_last() {
    assert_eq!(acl(&[]).protection(), Protection::Off);
    let acl = acl(&[("authenticationEnabled", "true")]);
    assert_eq!((acl.protection(), send(&acl, "any:one")), (Protection::NoUsers, Ok(())));
    acl.change("a", Change::Create(password("p")), true).unwrap();
    assert_eq!(send(&acl, "a:p"), Ok(()), "policies are not applied without authorizationEnabled");
    acl.change("a", Change::Delete, true).unwrap();
    assert_eq!(send(&acl, "a:p").unwrap_err(), "User:a is not found.");
    assert_eq!(send(&acl, &format!("{LOCAL_USER}:local")), Ok(()));
}

#[test]
fn a_bad_file_never_replaces_working_rules() {
    let directory = tempfile::tempdir().unwrap();
    let (path, secret) = (directory.path().join("acl.yml"), directory.path().join("secret"));
    let file = |topic| {
        format!(
            "users:\n- name: a\n  passwordFile: secret\n  policies: {{resource: Topic:{topic}, actions: Pub}}\n"
        )
    };
    std::fs::write(&secret, "first\r\n").unwrap();
    std::fs::write(&path, file("orders")).unwrap();
    let acl = acl(&[("RMQ_LITE_ACL", path.to_str().unwrap())]);
    for bad in ["users: [", "", "users:\n- name: a\n  typ: Super\n"] {
        rewrite(&acl, &path, bad);
        assert!(acl.file_problem().is_some() && send(&acl, "a:first").is_ok(), "{bad:?}");
    }
    rewrite(&acl, &path, &file("order*"));
    rewrite(&acl, &secret, "2");
    assert_eq!((acl.file_problem(), send(&acl, "a:2")), (None, Ok(())));
    rewrite(&acl, &path, &file("other-topic"));
    assert!(send(&acl, "a:2").unwrap_err().ends_with("no matched policies."));
}

#[test]
fn a_configured_user_gets_further_policies_but_is_not_stored() {
    let acl = acl(&[("RMQ_LITE_USERS", "admin:one\napp:pass:env:x")]);
    assert!(send(&acl, "admin:one").is_ok() && send(&acl, "app:env:x").is_err());
    acl.change("app", allow("Topic:orders"), true).unwrap();
    assert_eq!(send(&acl, "app:env:x"), Ok(()));
    assert_eq!(acl.stored().0["app"].password, None);
    for change in [Change::Delete, Change::Update(password("other"))] {
        let remark = acl.change("app", change, true).unwrap_err().response().1;
        assert!(remark.contains("defined by `--user`"), "{remark}");
    }
    acl.change("app", Change::DeletePolicies(None), true).unwrap();
    assert!(acl.stored().0.is_empty());
}

#[test]
fn only_a_super_user_manages_super_users() {
    let acl = acl(&[("initAuthenticationUser", r#"{"username":"root","password":"p"}"#)]);
    let promoted = Attributes { user_type: Some(UserType::Super), ..password("p") };
    for (name, change) in
        [("b", Change::Create(promoted)), ("root", Change::Update(password("q"))), ("root", Change::Delete)]
    {
        assert!(matches!(acl.change(name, change, false), Err(Rejection::NotSuper { .. })));
    }
    assert!(matches!(acl.change(LOCAL_USER, Change::Create(password("p")), true), Err(Rejection::Other(_))));
}

#[test]
fn an_initial_user_stays_until_a_leader_has_listed_it() {
    let acl = acl(&[("initAuthenticationUser", r#"{"username":"root","password":"p"}"#)]);
    acl.replace_stored(Users::new());
    assert!(acl.user("root").is_some());
    acl.replace_stored(user::table([User::new("root", Some(Secret::new("q")), UserType::Super)]));
    acl.replace_stored(Users::new());
    assert!(acl.user("root").is_none());
}

#[test]
fn plain_files_keep_their_white_lists_and_messages() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("plain_acl.yml");
    let acl = started(settings(&[("aclEnable", "true")], Some(&home.path().join("broker.conf"))).unwrap());
    assert_eq!(acl.protection(), Protection::NoUsers);
    rewrite(&acl, &path, PLAIN);
    assert_eq!(send(&acl, "RocketMQ:12345678"), Ok(()));
    assert!(send(&acl, "RocketMQ:x").unwrap_err().ends_with("Check signature failed for accessKey=RocketMQ"));
    assert!(send_from(&acl, ":", ip("10.10.1.1").into()).is_ok());
    assert!(send_from(&acl, "RocketMQ:x", ip("10.20.0.1").into()).is_ok());
    for (connected, claimed) in [("10.10.1.1", "8.8.8.8"), ("8.8.8.8", "10.10.1.1")] {
        assert!(send_from(&acl, ":", Source { connected: ip(connected), claimed: ip(claimed) }).is_err());
    }

    let keys = [("authorizationEnabled", "true"), ("migrateAuthFromV1Enabled", "true")];
    let migrated = started(settings(&keys, Some(&home.path().join("broker.conf"))).unwrap());
    assert_eq!(migrated.user("RocketMQ").unwrap().1, Origin::Stored);
    assert!(
        send(&migrated, "RocketMQ:12345678").is_ok()
            && send_from(&migrated, ":", ip("10.10.1.1").into()).is_err()
    );
}

#[test]
fn only_a_trusted_proxy_names_the_source() {
    let acl = acl(&[("RMQ_LITE_USERS", "admin:1\napp:2"), ("RMQ_LITE_TRUSTED_PROXIES", "192.168.0.0/24")]);
    let mut policy = Policy::new(Resource::Any, vec![Action::All], Decision::Allow);
    policy.source_ips.extend(policy::Network::parse("10.0.0.0/8"));
    acl.change("app", Change::PutPolicies(vec![policy]), true).unwrap();
    let through = |proxy| send_from(&acl, "app:2", Source { connected: ip(proxy), claimed: ip("10.0.0.1") });
    assert!(through("::ffff:192.168.0.9").is_ok());
    assert!(through("127.0.0.1").unwrap_err().contains("from 127.0.0.1"));
}

#[test]
fn denials_are_counted_bounded_and_free_of_secrets() {
    let acl = acl(&[("RMQ_LITE_USERS", "admin:hunter2\napp:2")]);
    for login in ["hunter2:admin", "hunter2:admin"]
        .map(str::to_owned)
        .into_iter()
        .chain((0..600).map(|n| format!("u{n}:")))
    {
        send(&acl, &login).unwrap_err();
    }
    send(&acl, "app:2").unwrap_err();
    let (denials, dropped) = acl.audit().denials();
    assert_eq!((denials.len(), dropped), (audit::DENIALS_MAX + 1, 101));
    assert!(!format!("{denials:?}").contains("hunter2") && denials.iter().any(|it| it.count == 2));
    let forbidden = denials.iter().find(|it| matches!(it.denial.reason, Reason::Forbidden { .. })).unwrap();
    assert_eq!(forbidden.denial.allowing_policy().unwrap().to_string(), "Allow Pub on Topic:orders");
}

#[test]
fn invalid_settings_are_rejected_without_their_secrets() {
    for (name, value, expected) in [
        ("RMQ_LITE_USERS", "hunter2", "expected NAME:SECRET"),
        ("RMQ_LITE_USERS", "a:hunter2\na:hunter2", "given twice"),
        ("RMQ_LITE_USERS", "a:", "not be blank"),
        ("RMQ_LITE_USERS", "rmq-lite.local:hunter2", "reserved"),
        ("RMQ_LITE_USERS", "a:env:NO_SUCH_VARIABLE", "NO_SUCH_VARIABLE is not set"),
        ("RMQ_LITE_TRUSTED_PROXIES", "10.*", "CIDR"),
        ("initAuthenticationUser", r#"{"user":"a","password":"hunter2"}"#, "username"),
        ("innerClientAuthenticationCredentials", "hunter2", "accessKey"),
    ] {
        let error = settings(&[(name, value), ("authenticationEnabled", "true")], None).unwrap_err();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn removing_a_user_from_the_file_revokes_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("acl.yml");
    std::fs::write(&path, "users: [{name: app}, {name: second}, {name: other}]").unwrap();
    let acl = acl(&[("RMQ_LITE_ACL", path.to_str().unwrap()), ("RMQ_LITE_USERS", "app:p")]);
    acl.change("second", Change::Update(password("q")), true).unwrap();
    acl.change("second", allow("Topic:orders"), true).unwrap();
    assert_eq!(send(&acl, "second:q"), Ok(()));
    rewrite(&acl, &path, "users: [{name: other}]");
    assert!(send(&acl, "app:p").unwrap_err().ends_with("no matched policies."));
    assert_eq!(send(&acl, "second:q").unwrap_err(), "User:second is disabled.");
}

#[test]
fn initial_users_may_be_blank_or_have_a_numeric_password() {
    let on = ("authenticationEnabled", "true");
    let blank = [
        on,
        ("initAuthenticationUser", r#"{"username":"","password":""}"#),
        ("innerClientAuthenticationCredentials", "{}"),
    ];
    assert_eq!(acl(&blank).protection(), Protection::NoUsers);
    assert_eq!(
        send(
            &acl(&[on, ("initAuthenticationUser", r#"{"username":"a","password":12345678}"#)]),
            "a:12345678"
        ),
        Ok(())
    );
}

#[test]
fn the_doctor_reports_what_leaves_requests_unchecked() {
    let ids = |acl: &Acl| acl.findings(9).iter().map(|finding| finding.id).collect::<Vec<_>>();
    let off = acl(&[]);
    off.change("a", Change::Create(password("p")), true).unwrap();
    assert_eq!(ids(&off), ["acl-off"]);

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("plain_acl.yml");
    std::fs::write(&path, PLAIN.replace("10.10.*.*", "127.0.0.1")).unwrap();
    assert_eq!(ids(&acl(&[("RMQ_LITE_ACL", path.to_str().unwrap())])), ["acl-white-listed"]);
}

#[test]
fn a_route_lookup_is_not_taken_for_a_send() {
    let acl = acl(&[("RMQ_LITE_USERS", "admin:1\napp:2")]);
    let request = Request::Grpc("QueryRoute");
    let caller = Caller { name: Some("app"), proof: Proof::Earlier, source: ip("127.0.0.1").into(), request };
    let need = Need::topic("orders", Actions::PUB.or(Actions::SUB));
    acl.authorize(&acl.authenticate(&caller).unwrap(), &need).unwrap_err();
    let remedy = acl.findings(9)[0].remedy.to_string();
    assert!(
        remedy.contains("-a Sub ") && remedy.ends_with("a producer needs Pub instead of Sub"),
        "{remedy}"
    );
}

#[test]
fn an_admin_account_with_listed_permissions_is_no_super_user() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("plain_acl.yml");
    std::fs::write(&path, format!("{PLAIN}  admin: true\n")).unwrap();
    let acl = acl(&[("RMQ_LITE_ACL", path.to_str().unwrap())]);
    let (name, source) = (Some("RocketMQ"), ip("127.0.0.1").into());
    assert!(
        !acl.authenticate(&Caller { name, proof: Proof::Earlier, source, request: Request::Http })
            .unwrap()
            .is_super()
    );
}
