//! `rmq-lite store` on stores that Apache wrote and on one that a server uses; deletion of files that are still read.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use bytes::BytesMut;
use rmq_lite::config::Settings;
use rmq_lite::wire::code::{request, response};
use rmq_lite::wire::command::{self, FRAME_BYTES_MAX, frame_length};
use rmq_lite::wire::message::MessageRecord;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use crate::cli::Home;
use crate::golden::{SIZES, unpack};
use crate::kit::{LIMIT, Rig, pull_request, request as request_of};

fn store(words: &[&str], dir: &Path, more: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
    command.arg("store").args(words).arg(dir).args(more);
    for (key, value) in SIZES {
        command.arg("--set").arg(format!("{key}={value}"));
    }
    command.output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A store that Apache stopped cleanly has no problems, and every message in it is counted.
#[test]
fn apaches_store_is_clean() {
    let dir = tempfile::tempdir().unwrap();
    unpack(dir.path(), &[]);
    let done = store(&["check"], dir.path(), &["--json"]);
    let reports: serde_json::Value = serde_json::from_slice(&done.stdout)
        .unwrap_or_else(|cause| panic!("{cause}: {}", text(&done.stderr)));
    assert_eq!(done.status.code(), Some(0), "{reports:#}");
    assert_eq!(reports[0]["clean"], true, "{reports:#}");
    let messages = include_str!("../golden/store.tsv").lines().count();
    assert_eq!(reports[0]["figures"]["messages"], messages);
    let done = store(&["check"], dir.path(), &[]);
    assert!(text(&done.stdout).contains("clean: no problems found"), "{}", text(&done.stdout));
}

/// Messages that Apache stored are exported, and imported into a new store.
#[test]
fn apaches_messages_move() {
    let (dir, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    unpack(dir.path(), &[]);
    let file = to.path().join("all.jsonl");
    let done = store(&["export"], dir.path(), &["-o", file.to_str().unwrap()]);
    assert_eq!(done.status.code(), Some(0), "{}", text(&done.stderr));
    let fresh = to.path().join("broker");
    let done = store(&["import", file.to_str().unwrap()], &fresh, &[]);
    assert_eq!(done.status.code(), Some(0), "{}", text(&done.stderr));
    let done = store(&["check"], &fresh, &[]);
    assert_eq!(done.status.code(), Some(0), "{}", text(&done.stdout));
    let done = store(&["dump"], &fresh, &["--topic", "Plain", "--queue", "3", "--count", "1"]);
    assert!(text(&done.stdout).starts_with("Plain/3 0  at "), "{}", text(&done.stdout));
}

#[test]
fn import_treats_a_directory_with_only_ds_store_as_empty() {
    let (source, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    unpack(source.path(), &[]);
    let file = dir.path().join("all.jsonl");
    assert!(store(&["export"], source.path(), &["-o", file.to_str().unwrap()]).status.success());
    let import_beside = |name: &str, target: &Path| {
        std::fs::create_dir(target).unwrap();
        std::fs::write(target.join(name), "icons").unwrap();
        store(&["import", file.to_str().unwrap()], target, &[])
    };
    let target = dir.path().join("browsed");
    let done = import_beside(".DS_Store", &target);
    assert_eq!(done.status.code(), Some(0), "{}", text(&done.stderr));
    assert!(text(&store(&["dump"], &target, &["--topic", "Plain"]).stdout).contains("Plain/3 0"));

    let done = import_beside("notes.txt", &dir.path().join("occupied"));
    assert!(done.status.code() == Some(2) && text(&done.stderr).contains("not empty"), "{done:?}");
}

/// A directory that is not a store is refused with exit code 2 and a reason.
#[test]
fn other_directories_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let done = store(&["check"], dir.path(), &[]);
    assert_eq!(done.status.code(), Some(2));
    assert!(text(&done.stderr).contains("is not a store"), "{}", text(&done.stderr));
    let done = store(&["check"], &dir.path().join("nowhere"), &[]);
    assert!(done.status.code() == Some(2) && text(&done.stderr).contains("does not exist"));
}

/// Only `dump` reads a store that a server uses.
#[test]
fn a_store_in_use_is_left_alone() {
    use rmq_lite::clock::Clock;
    use rmq_lite::faults::Faults;
    use rmq_lite::store::{MessageStore, StoreOptions};
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions {
        commit_log_file_bytes: 1 << 20,
        consume_queue_file_bytes: 2_000,
        max_hash_slot_num: 100,
        max_index_num: 200,
        ..StoreOptions::at(dir.path())
    };
    let _store = MessageStore::open(options, Clock::new(), Faults::default()).unwrap();
    let done = store(&["check"], dir.path(), &[]);
    assert_eq!(done.status.code(), Some(2));
    assert!(text(&done.stderr).contains("server is using"), "{}", text(&done.stderr));
    let done = store(&["dump"], dir.path(), &[]);
    assert_eq!(done.status.code(), Some(0));
    assert!(text(&done.stderr).contains("may change during the dump"));
}

/// While a store recovers, the console's port reports the progress, and afterwards that the server is ready.
#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_is_seen_from_outside() {
    use rmq_lite::server::Server;
    use std::io::{Read, Write};
    fn readyz(port: u16) -> String {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let settings = Settings { web_port: Some(port), ..Settings::for_test() };
    let (told, answers) = std::sync::mpsc::channel();
    let server = Server::start_telling(settings, move |line| {
        let _ = told.send((line.to_string(), readyz(port)));
    });
    let server = server.await.unwrap();
    let answers: Vec<_> = answers.try_iter().collect();
    assert_eq!(answers.len(), 2, "{answers:?}");
    for ((line, answer), what) in
        answers.iter().zip(["checking messages", "building consume queues and index"])
    {
        assert_eq!(line, &format!("{what}: 0%, 0 of 0 MB of the commit log at 0 MB/s"));
        assert!(answer.starts_with("HTTP/1.1 503") && answer.contains(line.as_str()), "{answer}");
    }
    let ready = tokio::task::spawn_blocking(move || readyz(port)).await.unwrap();
    assert!(ready.starts_with("HTTP/1.1 200"), "{ready}");
    server.stop().await;
}

/// Number of messages; their answers do not fit into the sockets' buffers. Each pull returns eight or nine.
const BIG_MESSAGES: usize = 800;

/// Connects a client that reads little at a time, and requests every message.
async fn slow_client(rig: &Rig) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(16 << 10).unwrap();
    let address = rig.server.endpoints().broker.clone().unwrap();
    let mut stream = socket.connect(address.parse().unwrap()).await.unwrap();
    let mut pulls = BytesMut::new();
    for first in (0..BIG_MESSAGES).step_by(8) {
        let pull = pull_request("T", 0, first as i64, "*", 0);
        pull.encode(first as i32, false, &mut pulls);
    }
    stream.write_all(&pulls).await.unwrap();
    stream
}

/// Returns how many mappings of deleted files of this server's log the process has.
fn hanging(rig: &Rig) -> usize {
    let log = rig.server.endpoints().data_dir.join("broker/commitlog");
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    maps.lines().filter(|line| line.contains(log.to_str().unwrap()) && line.ends_with("(deleted)")).count()
}

/// Sends the messages, lets a client begin to read them, and lets all files but the last expire and be deleted.
async fn expired_under_a_reader() -> (Rig, TcpStream) {
    let mut settings = Settings::for_test();
    settings.broker.mapped_file_size_commit_log = 1 << 20;
    // At no hour, so that only the test deletes files.
    "99".clone_into(&mut settings.broker.delete_when);
    let rig = Rig::with(settings).await;
    for number in 0..BIG_MESSAGES {
        let sent = rig.send("T", 0, &format!("{number:>30000}"), "").await;
        assert_eq!(sent.code, response::SUCCESS, "{:?}", sent.remark);
    }
    let stream = slow_client(&rig).await;
    // The client has begun to receive.
    assert_eq!(stream.peek(&mut [0]).await.unwrap(), 1);
    rig.clock.travel(Duration::from_hours(80));
    let files =
        || std::fs::read_dir(rig.server.endpoints().data_dir.join("broker/commitlog")).unwrap().count();
    assert!(files() > 20);
    while files() > 1 {
        let answer = rig.ask(request_of(request::DELETE_EXPIRED_COMMITLOG, &[])).await;
        assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
    }
    (rig, stream)
}

/// A file that is being sent to a slow client stays readable after its deletion, so that answers already begun are
/// complete. Later pulls ask for offsets before the queue's new beginning; the answers give that beginning, from which
/// the client can continue. Then the space is free.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_slow_reader_keeps_the_file_it_reads() {
    let (rig, mut stream) = Box::pin(expired_under_a_reader()).await;
    assert!(hanging(&rig) > 0, "the client's answers are slices of the deleted files");
    let (mut read, mut moved, mut next) = (BytesMut::new(), 0, 0);
    for _ in 0..BIG_MESSAGES / 8 {
        let length = loop {
            match frame_length(&read, FRAME_BYTES_MAX).unwrap() {
                Some(length) if read.len() >= length => break length,
                _ => assert!(stream.read_buf(&mut read).await.unwrap() > 0, "the server has hung up"),
            }
        };
        let answer = command::Command::decode(read.split_to(length)).unwrap();
        if answer.code == response::PULL_OFFSET_MOVED {
            moved += 1;
            next = answer.fields.get("nextBeginOffset").unwrap().parse().unwrap();
            assert_eq!(answer.fields.get("minOffset"), answer.fields.get("nextBeginOffset"));
            continue;
        }
        assert_eq!(answer.code, response::SUCCESS, "{:?}", answer.remark);
        let (first, asked) = (MessageRecord::decode(&answer.body).unwrap(), i64::from(answer.opaque));
        // A pull during the deletion continues at the beginning of the oldest remaining file.
        let has_skipped = first.queue_offset > asked && first.physical_offset % (1 << 20) == 0;
        assert!(first.queue_offset == asked || has_skipped, "{} instead of {asked}", first.queue_offset);
        for (index, record) in MessageRecord::decode_all(&answer.body).enumerate() {
            let record = record.unwrap();
            let number = first.queue_offset as usize + index;
            assert_eq!(
                (record.queue_offset, record.body),
                (number as i64, format!("{number:>30000}").as_bytes())
            );
            record.check_body().unwrap();
        }
    }
    assert!(moved > 0, "some pulls were served after the deletion");
    let again = rig.ask(pull_request("T", 0, next, "*", 0)).await;
    assert_eq!((again.code, next > 700), (response::SUCCESS, true), "from {next} on it goes on");
    let limit = rig.clock.elapsed_ns() + LIMIT.as_nanos() as u64;
    while hanging(&rig) > 0 {
        assert!(rig.clock.elapsed_ns() < limit, "{} files hang", hanging(&rig));
        tokio::task::yield_now().await;
    }
    rig.server.stop().await;
}

/// A client that has stopped reading holds a deleted file only until its connection ends.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_reader_that_goes_frees_the_file() {
    let (rig, stream) = Box::pin(expired_under_a_reader()).await;
    assert!(hanging(&rig) > 0);
    drop(stream);
    let limit = rig.clock.elapsed_ns() + LIMIT.as_nanos() as u64;
    while hanging(&rig) > 0 {
        assert!(rig.clock.elapsed_ns() < limit, "{} files hang", hanging(&rig));
        tokio::task::yield_now().await;
    }
    rig.server.stop().await;
}

/// Returns a home whose data directory `data` has a message.
fn home_with_data() -> Home {
    let home = Home::new();
    home.says("rmq-lite run --data-dir data -- rmq-lite send orders kept");
    home
}

#[test]
fn the_data_directory_variable_selects_the_store() {
    let home = home_with_data();
    home.says("RMQ_LITE_DATA_DIR=data rmq-lite store export -o all.jsonl");
    home.says("RMQ_LITE_DATA_DIR=copy rmq-lite store import all.jsonl");
    let output = home.says("RMQ_LITE_DATA_DIR=copy rmq-lite run -- rmq-lite tail orders 2>&1");
    assert!(output.contains("kept") && output.contains("using the existing store"), "{output}");
}

#[test]
fn a_store_that_is_passed_as_data_directory_is_reported() {
    let home = home_with_data();
    let log_of = |dir| home.start(&["--data-dir", dir]).terminate().2;
    assert!(!log_of("data").contains("is itself a store"));
    assert!(log_of("data/broker").contains("is itself a store"));
}

#[test]
fn check_and_repair_say_what_a_start_does_with_a_damaged_configuration() {
    let home = home_with_data();
    let file = home.path("data/broker/config/topics.json");
    let _ = std::fs::remove_file(file.with_extension("json.bak"));
    std::fs::write(&file, "{").unwrap();
    assert!(home.refuses("rmq-lite store check data --repair").contains("not repaired: the files in"));

    std::fs::write(&file, "").unwrap();
    let report = home.refuses("rmq-lite store check data >&2");
    assert!(report.contains("the next start will continue without its content"), "{report}");
    let log = home.start(&["--data-dir", "data"]).terminate().2;
    assert!(log.contains("the file is empty and has no .bak"), "{log}");
}
