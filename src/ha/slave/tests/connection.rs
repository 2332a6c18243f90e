//! A running replica, with the test in the place of its master.

use tokio::io::DuplexStream;
use tokio::sync::mpsc;

use super::*;

/// A master with two messages, and a slave that has copied them.
struct Pair {
    master: Arc<MessageStore>,
    replica: Arc<Replica>,
    connections: mpsc::UnboundedReceiver<DuplexStream>,
    _dir: tempfile::TempDir,
}

impl Pair {
    fn start() -> Self {
        Self::start_guarded(true)
    }

    fn start_guarded(may_resync: bool) -> Self {
        let (dir, clock) = (tempfile::tempdir().unwrap(), Clock::starting_at(1_000));
        let [master, slave] = ["master", "slave"].map(|name| {
            let options =
                StoreOptions { commit_log_file_bytes: 4_096, ..StoreOptions::at(&dir.path().join(name)) };
            MessageStore::open(options, clock.clone(), Faults::default()).unwrap()
        });
        for body in [b"one", b"two"] {
            master.put(&NewMessage::plain("T", 0, "127.0.0.1:1".parse().unwrap(), body)).unwrap();
        }
        slave.append(0, &master.log_slice(0, usize::MAX).unwrap()).unwrap();
        let never = Duration::from_hours(1);
        let options = HaOptions { heartbeat: never, housekeeping: never, batch_bytes: 4_096 };
        let replica = Arc::new(Replica::new(slave, clock, options, Some("first".to_owned())));
        let (opened, connections) = mpsc::unbounded_channel();
        let connect = move |_| {
            let (near, far) = tokio::io::duplex(8_192);
            opened.send(far).unwrap();
            std::future::ready(Ok(near))
        };
        tokio::spawn(Arc::clone(&replica).run_guarded(connect, move || std::future::ready(may_resync)));
        Self { master, replica, connections, _dir: dir }
    }

    /// Returns the slave's next connection, and the offset that it asks for.
    async fn accept(&mut self) -> (DuplexStream, i64) {
        let mut stream = self.connections.recv().await.unwrap();
        let from = stream.read_i64().await.unwrap();
        (stream, from)
    }

    /// Sends the log from an offset on, and checks that the slave acknowledges all of it and has it.
    async fn send_from(&self, stream: &mut DuplexStream, at: i64) {
        let body = self.master.log_slice(at, usize::MAX).unwrap_or_default();
        let header = Header { physical_offset: at, body_bytes: body.len() }.encode();
        stream.write_all(&[&header[..], &body].concat()).await.expect("the slave stays connected");
        assert_eq!(stream.read_i64().await.unwrap(), self.master.end());
        assert_eq!(self.replica.store.log_slice(0, usize::MAX), self.master.log_slice(0, usize::MAX));
    }

    /// Tells the slave that the master's log was empty when its own ended at `here`, and lets it react.
    async fn report_empty_master(&self, here: i64) {
        self.replica.master_ends_at(0, here);
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_shorter_master_causes_one_resync() {
    let mut pair = Pair::start();
    let end = pair.master.end();
    let _first = pair.accept().await;
    pair.report_empty_master(end).await;
    let (mut stream, from) = pair.accept().await;
    assert_eq!((from, pair.replica.store.end()), (0, 0));
    pair.send_from(&mut stream, from).await;
    // A late answer to a question from before the resync.
    pair.report_empty_master(end).await;
    pair.send_from(&mut stream, end).await;
}

#[tokio::test(start_paused = true)]
async fn a_report_from_before_the_connection_is_ignored() {
    let mut pair = Pair::start();
    drop(pair.accept().await);
    tokio::task::yield_now().await;
    pair.report_empty_master(pair.master.end()).await;
    let (mut stream, from) = pair.accept().await;
    pair.send_from(&mut stream, from).await;
}

#[tokio::test(start_paused = true)]
async fn a_report_about_another_log_is_ignored() {
    let mut pair = Pair::start();
    let (mut stream, from) = pair.accept().await;
    pair.report_empty_master(pair.master.end() + 100).await;
    pair.send_from(&mut stream, from).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_master_counts_as_connected_only_once_it_answers() {
    let mut pair = Pair::start();
    let (mut stream, from) = pair.accept().await;
    pair.send_from(&mut stream, from).await;
    assert!(pair.replica.is_connected() && pair.replica.is_confirmed());
    pair.replica.follow("second");
    let (mut stream, from) = pair.accept().await;
    assert!(!pair.replica.is_connected() && !pair.replica.is_confirmed());
    pair.send_from(&mut stream, from).await;
    assert!(pair.replica.is_connected() && pair.replica.is_confirmed());
}

#[tokio::test(start_paused = true)]
async fn an_answer_to_a_question_from_before_the_connection_is_ignored() {
    let mut pair = Pair::start();
    let first = pair.accept().await;
    let asked_at = pair.replica.position();
    drop(first);
    let (mut stream, from) = pair.accept().await;
    pair.replica.master_answered(0, asked_at);
    tokio::task::yield_now().await;
    pair.send_from(&mut stream, from).await;
}

#[tokio::test(start_paused = true)]
async fn the_logs_are_compared_again_after_a_pause() {
    let mut pair = Pair::start();
    let end = pair.master.end();
    for end_afterwards in [0, end] {
        let _first = pair.accept().await;
        pair.report_empty_master(end).await;
        let (mut stream, from) = pair.accept().await;
        assert_eq!(pair.replica.store.end(), end_afterwards);
        pair.send_from(&mut stream, from).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_declined_resync_keeps_the_log() {
    let mut pair = Pair::start_guarded(false);
    let _first = pair.accept().await;
    pair.report_empty_master(pair.master.end()).await;
    pair.accept().await;
    assert_eq!(pair.replica.store.end(), pair.master.end());
}

#[tokio::test(start_paused = true)]
async fn the_start_of_the_master_ends_the_pause() {
    let mut pair = Pair::start();
    drop(pair.accept().await);
    tokio::task::yield_now().await;
    assert!(pair.connections.is_empty());
    pair.replica.retry_now();
    tokio::task::yield_now().await;
    assert_eq!(pair.connections.len(), 1);
}
