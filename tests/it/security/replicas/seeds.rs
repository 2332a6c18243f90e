//! Users in snapshots, seed files and exports.

use super::*;

async fn export(server: &Server, query: &str) -> String {
    let (status, body) = http(server, "GET", &format!("/export{query}"), "").await;
    assert_eq!(status, 200, "{body}");
    body
}

fn users_in(export: &str) -> Vec<&str> {
    export.lines().filter(|line| line.starts_with(r#"{"kind":"user""#)).collect()
}

/// Runs `rmq-lite store …`; returns its exit code and all that it printed.
fn store(words: &[&str]) -> (Option<i32>, String) {
    let output = program(&["store"]).args(words).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_brings_users_back_and_reset_keeps_them() {
    let dir = directory();
    let server = start(choices(dir.path(), &[ADMIN], &[])).await;
    let broker = address(&server);
    add_reader(broker, "app").await;
    post(&server, "/snapshot", r#"{"name":"a"}"#).await;
    done(broker, delete_user("app")).await;
    add_reader(broker, "later").await;
    post(&server, "/reset", "{}").await;
    post(&server, "/seed", "topics: [T]").await;
    assert!(may_read(broker, "later").await);

    post(&server, "/restore", r#"{"name":"a"}"#).await;
    assert!(may_read(broker, "app").await && !may_read(broker, "later").await);

    // The journal stays when the new state cannot be saved during a stop, as it does after a kill.
    let stopping = server.broker().unwrap();
    let snapshot = stopping.take_snapshot();
    done(broker, delete_user("app")).await;
    let blocked = dir.path().join("broker/config/acl.json.tmp");
    std::fs::create_dir(&blocked).unwrap();
    stopping.abort();
    assert!(stopping.restore(&snapshot).is_err());
    drop((stopping, snapshot));
    server.stop().await;
    std::fs::remove_dir(&blocked).unwrap();
    let journal = dir.path().join("broker/restore.journal");
    assert_private(&journal);
    assert!(!String::from_utf8_lossy(&std::fs::read(&journal).unwrap()).contains("admin-secret"));
    let server = start(choices(dir.path(), &[ADMIN], &[])).await;
    assert!(may_read(address(&server), "app").await && !journal.exists());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn export_has_passwords_only_on_request_and_loads_again() {
    let dir = directory();
    let server = start(choices(&dir.path().join("a"), &[ADMIN], &[])).await;
    add_reader(address(&server), "app").await;
    let (plain, secret) = (export(&server, "").await, export(&server, "?secrets=true").await);
    assert!(users_in(&plain).len() == 2 && plain.contains("Topic:a|b"), "{plain}");
    assert!(!plain.contains("secret") && secret.contains("app-secret") && secret.contains("admin-secret"));
    assert_eq!(http(&server, "GET", "/export?secrets=maybe", "").await.0, 400);
    server.stop().await;

    let server = start(choices(&dir.path().join("a"), &[ADMIN], &[])).await;
    assert_eq!(post(&server, "/seed", &plain).await.get("warnings"), None);
    assert_eq!(users_in(&export(&server, "?secrets=true").await), users_in(&secret));
    server.stop().await;

    let fresh = start(choices(&dir.path().join("b"), &[ADMIN], &[])).await;
    let warnings = post(&fresh, "/seed", &plain).await["warnings"].to_string();
    assert!(warnings.contains(r#"\"app\" has no password"#) && !may_read(address(&fresh), "app").await);
    post(&fresh, "/seed", &secret).await;
    assert_eq!(users_in(&export(&fresh, "?secrets=true").await), users_in(&secret));
    fresh.stop().await;
    assert!(!std::fs::read_to_string(dir.path().join("b/broker/config/acl.json")).unwrap().contains("admin"));

    let [root, file, imported] =
        ["b", "export.jsonl", "c/broker"].map(|it| dir.path().join(it).display().to_string());
    for (flags, has_password) in [(&[][..], false), (&["--secrets"], true)] {
        assert_eq!(store(&[&["export", &root, "-o", &file], flags].concat()).0, Some(0));
        assert_eq!(std::fs::read_to_string(&file).unwrap().contains("app-secret"), has_password);
        let (code, printed) = store(&["import", &file, &imported]);
        assert!(code == Some(0) && printed.contains("has no password") != has_password, "{printed}");
    }
    let server = start(choices(&dir.path().join("c"), &[ADMIN], &[])).await;
    assert!(may_read(address(&server), "app").await);
    server.stop().await;

    let broken = r#"{"users":[{"name":"a","type":"Normal","enabled":"hunter2"}]}"#;
    std::fs::write(dir.path().join("b/broker/config/acl.json"), broken).unwrap();
    let (code, printed) = store(&["check", &root]);
    assert!(code == Some(1) && printed.contains("stored users are unreadable"), "{printed}");
    assert!(!printed.contains("hunter2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn seed_file_defines_users_and_reset_returns_to_them() {
    let dir = directory();
    let seed = "
topics: [T]
users:
  - name: app
    passwordFile: app.txt
    policies: {resources: [Topic:T, Group:pullers], actions: Sub}
";
    std::fs::write(dir.path().join("seed.yml"), seed).unwrap();
    std::fs::write(dir.path().join("app.txt"), "app-secret\n").unwrap();
    let own = choices(&dir.path().join("data"), &[ADMIN], &[]);
    let server = start(Choices { seed: Some(dir.path().join("seed.yml")), ..own }).await;
    let broker = address(&server);
    assert!(may_read(broker, "app").await);
    done(broker, delete_user("app")).await;
    add_reader(broker, "later").await;
    post(&server, "/reset", "{}").await;
    assert!(may_read(broker, "app").await && !may_read(broker, "later").await);

    let header = r#"{"kind":"rmq-lite-export","version":2,"exportedMs":0,"root":""}"#;
    let exported = |field| {
        format!(
            "{header}\n{{\"kind\":\"user\",\"name\":\"a\",\"type\":\"Normal\",\"enabled\":true,{field}}}\n"
        )
    };
    for (body, expected) in [
        (seed, "only in a file named on the command line"),
        ("users: [{name: a, passwordEnv: PATH}]", "only in a file named on the command line"),
        (&exported(r#""passwordEnv":"PATH""#), "only in a file named on the command line"),
        (&exported(r#""pasword":"hunter2""#), "did you mean `password`"),
        (&exported(r#""password":hunter2"#), "line 2"),
        ("users: [{name: a}, {name: a}]", "defined twice"),
        ("users:\n- name: a\n  password: \"hunter2\n", "invalid YAML"),
        ("users:\n- name: a\n  password: *hunter2\n", "line 3"),
        ("users:\n- {name: a, password:hunter2}\n", "line 2"),
        ("users:\n- a:hunter2\n", "line 2"),
    ] {
        let (status, problem) = http(&server, "POST", "/seed", body).await;
        assert!(
            status == 400 && problem.contains(expected) && !problem.contains("hunter2"),
            "{body}: {problem}"
        );
    }
    assert!(may_read(broker, "app").await);
    server.stop().await;
}
