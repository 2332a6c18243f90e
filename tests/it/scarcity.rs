//! A process that may open few files: excess connections are closed, and the others are served on.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command as Process, Stdio};

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::code::{request as code, response};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::cli::Home;
use crate::figures::http;
use crate::kit::{LIMIT, request, send_request};

/// Idle connections cannot use up the files that the store needs for new topics. Further ones are closed, with one line
/// in the log, and are accepted again when others have ended.
#[tokio::test(flavor = "multi_thread")]
async fn connections_leave_files_to_the_store() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = Process::new("sh")
        .args([
            "-c",
            "ulimit -n 256 && exec \"$0\" \"$@\"",
            env!("CARGO_BIN_EXE_rmq-lite"),
            "start",
            "--json",
        ])
        .args(["--namesrv-port", "0", "--broker-port", "0", "--web-port", "0", "--data-dir"])
        .arg(folder.path())
        // Otherwise the log is held back until just after the first line of output.
        .env("RMQ_LITE_PROGRESS_DELAY", "0")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let said: Value = serde_json::from_str(&line).unwrap();
    let (namesrv, broker) = (said["namesrv"].as_str().unwrap(), said["broker"].as_str().unwrap());
    let (life, clock) = (Lifecycle::new(), Clock::new());
    let client = Client::connect(broker, &clock, &life).await.unwrap();
    // A connection counts only once the server has accepted it, and only a response proves that.
    client.call(request(code::GET_BROKER_CONFIG, &[]), LIMIT).await.unwrap();

    let idle = use_up_connections(namesrv).await;
    let web = said["web"].as_str().unwrap().trim_start_matches("http://");
    let is_reported = async || {
        http(web, "GET", "doctor", &Value::Null).await.1.to_string().contains("connections-rejected")
    };
    let in_overview = async || http(web, "GET", "overview", &Value::Null).await.1["server"].clone();
    assert!(is_reported().await);
    assert_eq!(in_overview().await["rejects_connections"], true);
    for number in 0..20 {
        let send = send_request(&format!("T{number}"), 0, "").with_body("x");
        assert_eq!(client.call(send, LIMIT).await.unwrap().code, response::SUCCESS, "{number}");
    }

    drop(idle);
    let served = async {
        loop {
            let fresh = Client::connect(namesrv, &clock, &life).await.unwrap();
            if fresh.call(request(code::GET_BROKER_CLUSTER_INFO, &[]), LIMIT).await.is_ok() {
                return;
            }
        }
    };
    tokio::time::timeout(LIMIT, served).await.expect("there are places again");
    tokio::time::timeout(LIMIT, async { while is_reported().await {} }).await.expect("the finding is gone");
    assert_eq!(in_overview().await.get("rejects_connections"), None);
    child.kill().unwrap();
    child.wait().unwrap();
    let mut log = String::new();
    child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
    assert_eq!(log.matches("rejecting new connections").count(), 1, "{log}");
}

/// The connections of a failed command are closed by the time of its report.
#[tokio::test(flavor = "multi_thread")]
async fn run_reports_rejected_connections() {
    let restart = "rmq-lite replication stop master && rmq-lite replication start master";
    for (afterwards, is_reported) in [("true", true), (restart, false)] {
        let report = report_after_rejections(afterwards).await;
        assert_eq!(report.contains("the server has rejected new connections"), is_reported, "{report}");
    }
}

async fn report_after_rejections(afterwards: &str) -> String {
    let script = format!("echo $NAMESRV_ADDR; read line; {afterwards} >&2 && exit 7");
    let home = Home::new();
    let mut command = home.shell(&format!("ulimit -n 256 && rmq-lite run -- sh -c '{script}'"));
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut namesrv = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut namesrv).unwrap();
    let idle = use_up_connections(namesrv.trim()).await;
    for mut connection in idle {
        // The server closes its side in return, or has rejected the connection.
        let _ = connection.shutdown().await;
        let _ = tokio::time::timeout(LIMIT, connection.read(&mut [0])).await.expect("it is closed");
    }
    let output = child.wait_with_output().unwrap();
    let report = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(7), "{report}");
    report
}

/// Opens more connections than a server with 256 files allows, and waits until it has closed the last.
async fn use_up_connections(address: &str) -> Vec<TcpStream> {
    let mut idle = Vec::new();
    for _ in 0..300 {
        idle.push(TcpStream::connect(address).await.unwrap());
    }
    let mut byte = [0];
    let last = idle.last_mut().unwrap().read(&mut byte);
    let last = tokio::time::timeout(LIMIT, last).await.expect("it is closed");
    assert!(matches!(last, Ok(0) | Err(_)));
    idle
}
