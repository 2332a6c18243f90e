//! Whole members over connections in memory, which take no time on a paused clock.

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::io::DuplexStream;
use tokio::time::sleep;

use super::*;
use crate::raft::driver::Host;
use crate::raft::log::DiskWork;
use crate::raft::node::batching::BATCH_DELAY;
use crate::store::PutStatus;

/// Less than a frame with a message, so that writes block.
const BUFFER_BYTES: usize = 64;

struct InMemory {
    incoming: Arc<tokio::sync::Mutex<mpsc::Receiver<DuplexStream>>>,
    listeners: Vec<mpsc::Sender<DuplexStream>>,
}

impl Host for InMemory {
    type Stream = DuplexStream;

    fn accept(&self) -> BoxFuture<'static, io::Result<(DuplexStream, String)>> {
        let incoming = self.incoming.clone();
        async move { Ok((incoming.lock().await.recv().await.unwrap(), String::new())) }.boxed()
    }

    fn dial(&self, address: String) -> BoxFuture<'static, io::Result<DuplexStream>> {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        let number = (0..3).find(|number| peer(*number).address == address).unwrap();
        self.listeners[number].try_send(far).unwrap();
        async { Ok(near) }.boxed()
    }

    fn work(&self, work: DiskWork) -> BoxFuture<'static, Result<(), store::Error>> {
        async { work() }.boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_batch_does_not_wait_for_a_heartbeat() {
    let (dirs, life) = ([(); 3].map(|()| scratch()), Lifecycle::new());
    let (listeners, incoming): (Vec<_>, Vec<_>) = (0..3).map(|_| mpsc::channel(2)).unzip();
    let mut members = Vec::new();
    for (at, incoming) in incoming.into_iter().enumerate() {
        let member = open(dirs[at].path(), Arc::new(Disk), (at, 3), FlushDiskType::Async, 1).unwrap();
        let host = InMemory { incoming: Arc::new(incoming.into()), listeners: listeners.clone() };
        member.start_on(host, Rows::new, &life).unwrap();
        members.push(member);
    }
    sleep(TICK * 10 + TICK / 5).await;
    let (store, term) = (members[0].store(), members[0].status().may_serve.unwrap());
    members[0].serve(term, Box::new(LogEnd(store.clone(), 0))).await;
    let complete_copies = || {
        members.iter().filter(|it| it.store().max_physical_offset() == store.max_physical_offset()).count()
    };
    for _ in 0..3 {
        for number in 0..5 {
            assert_eq!(put(store, "T", number).unwrap().durable().await, PutStatus::Ok);
        }
        assert_eq!(complete_copies(), 2);
        sleep(BATCH_DELAY * 3).await;
        assert_eq!(complete_copies(), 3);
    }
}
