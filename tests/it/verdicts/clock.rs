//! Advancing and resetting the clock, and the clock over restarts.

use serde_json::{Value, json};

use super::{HALF, get, grpc, post, post_ok, rig_in, send_many, settings};
use crate::cli::Home;
use crate::grpc_limits::client::message;
use crate::kit::Rig;
use crate::terminal::shell;
use crate::web;

#[tokio::test]
async fn advance_delivers_every_timer_before_it_responds() {
    const TIMERS: usize = 21_500;
    let rig = Rig::with(settings()).await;
    let first_ms = rig.clock.now_ms() + 3_600_000;
    send_many(&rig, "T", TIMERS, |n| format!("TIMER_DELIVER_MS\u{1}{}\u{2}", first_ms + n as i64 * 1_000))
        .await;
    let advanced = post_ok(&rig, "clock", json!({"advance": "1d"})).await;
    assert_eq!((&advanced["deliveries"], &advanced["skew_ms"]), (&json!(TIMERS), &json!(86_400_000)));
    assert_eq!(get(&rig, "topics/T").await["messages"], TIMERS);
    rig.server.stop().await;
}

#[tokio::test]
async fn terminal_names_the_group_that_an_advance_waits_for() {
    let rig = Rig::with(settings()).await;
    send_many(&rig, "T", 2, |_| String::new()).await;
    web::join(&rig, "slow", "T").await;
    web::commit(&rig, "slow", "T", 0, 0).await;
    let hurried = shell(&rig.server, "rmq-lite clock advance 1h --no-wait").await;
    assert_eq!(String::from_utf8(hurried.stderr).unwrap(), "");
    assert!(
        String::from_utf8(hurried.stdout).unwrap().contains(r#"group "slow" for 2 messages of topic "T""#)
    );

    // The consumer catches up only after the terminal has named it.
    let line = "rmq-lite clock advance 1h 2>&1 | { read -r first; echo \"$first\"; \
                rmq-lite offset reset slow --topic T --to end --yes >/dev/null; cat; }";
    let printed = String::from_utf8(shell(&rig.server, line).await.stdout).unwrap();
    assert!(
        printed.starts_with("waiting for group \"slow\" to consume topic \"T\" (2 left); --no-wait"),
        "{printed}"
    );
    assert!(printed.contains("advanced by 2h"), "{printed}");
    rig.server.stop().await;
}

#[tokio::test]
async fn clock_reset_loses_no_message() {
    let directory = tempfile::tempdir().unwrap();
    let rig = rig_in(directory.path()).await;
    post_ok(&rig, "clock", json!({"advance": "2h"})).await;
    send_many(&rig, "timer", 1, |_| "TIMER_DELAY_SEC\u{1}600\u{2}".to_owned()).await;
    send_many(&rig, "level", 1, |_| "DELAY\u{1}15\u{2}".to_owned()).await;
    send_many(&rig, "half", 1, |_| format!("{HALF}600\u{2}")).await;
    let client = grpc(&rig.server).await;
    client.send(message("popped", "id", "body")).await.unwrap();
    assert_eq!(client.receive("popped", "g").await.unwrap().len(), 1);
    drop(client);

    let reset = post_ok(&rig, "clock", json!({"reset": true})).await;
    assert_eq!(reset["skew_ms"], 0);
    assert_eq!(reset["scheduled"], json!({"delayed": 1, "half_messages": 1, "unacknowledged": 1}));
    assert_eq!(get(&rig, "topics/level").await["messages"], 1, "it would block its level for two hours");
    let printed = String::from_utf8(shell(&rig.server, "rmq-lite clock reset").await.stdout).unwrap();
    assert!(printed.contains("keep their due time") && !printed.contains("moved by"), "{printed}");
    send_many(&rig, "timer", 1, |_| "TIMER_DELAY_SEC\u{1}900\u{2}".to_owned()).await;
    rig.server.stop().await;

    let rig = rig_in(directory.path()).await;
    assert_eq!(get(&rig, "clock").await["skew_ms"], 0);
    for (span, delivered) in [("1h", 1), ("2h", 2)] {
        post_ok(&rig, "clock", json!({"advance": span, "wait": false})).await;
        assert_eq!(get(&rig, "topics/timer").await["messages"], delivered, "{span}");
    }
    assert_eq!(get(&rig, "transactions").await["total"], 1);
    assert_eq!(grpc(&rig.server).await.receive("popped", "g").await.unwrap().len(), 1);
    rig.server.stop().await;
}

#[tokio::test]
async fn wrong_clock_requests_are_refused() {
    let rig = Rig::with(settings()).await;
    for body in [
        json!({}),
        json!({"wait": false}),
        json!({"reset": false}),
        json!({"advance": "1h", "reset": true}),
        json!({"scale": 2, "wait": false}),
        json!({"advance": "1h", "wait": "no"}),
    ] {
        assert_eq!(post(&rig, "clock", body.clone()).await.0, 400, "{body}");
    }
    assert_eq!(get(&rig, "clock").await["skew_ms"], 0);
    rig.server.stop().await;
}

fn now_ms(home: &Home) -> i64 {
    serde_json::from_str::<Value>(&home.says("rmq-lite clock --json")).unwrap()["now_ms"].as_i64().unwrap()
}

#[tokio::test]
async fn fast_clock_does_not_go_back_over_a_restart() {
    let home = Home::new();
    let mut server = home.start(&[]);
    for is_killed in [true, false] {
        let start_ms = now_ms(&home);
        let address = server.text("web").trim_start_matches("http://");
        assert_eq!(crate::figures::http(address, "POST", "clock", &json!({"scale": 100_000})).await.0, 200);
        // Two days are more than the first write of the file covers.
        let mut readings = std::iter::repeat_with(|| now_ms(&home)).take(10_000);
        let before_ms = readings.find(|now_ms| *now_ms > start_ms + 2 * 86_400_000).unwrap();
        if !is_killed {
            home.says("rmq-lite stop");
        }
        drop(server);
        server = home.start(&[]);
        assert!(now_ms(&home) >= before_ms, "killed: {is_killed}");
    }
}

#[tokio::test]
async fn clock_stays_within_printable_times() {
    const LATEST_MS: i64 = 221_845_392_000_000;
    let directory = tempfile::tempdir().unwrap();
    let save = |skew_ms: i64| {
        std::fs::write(directory.path().join("clock.json"), json!({"skewMs": skew_ms}).to_string()).unwrap();
    };
    save(i64::MAX);
    let rig = rig_in(directory.path()).await;
    assert_eq!(get(&rig, "clock").await["skew_ms"], 0);
    let machine_ms = rig.clock.now_ms();
    rig.server.stop().await;

    save(LATEST_MS - machine_ms - 86_400_000);
    let rig = rig_in(directory.path()).await;
    for body in [json!({"advance": "2d"}), json!({"to": "9000-02-01T00:00:00Z"})] {
        let (status, problem) = post(&rig, "clock", body).await;
        assert!(status == 400 && problem["detail"].as_str().unwrap().contains("9000-01-01"), "{problem}");
    }
    assert!(shell(&rig.server, "rmq-lite clock advance 1h").await.stdout.starts_with(b"8999-12-31"));
    rig.server.stop().await;
}
