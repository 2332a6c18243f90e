//! [`Links`]: the connections to brokers and to a NameServer that belong to one connection of a remoting client.
//!
//! Each link has a task and a queue of its own, so a broker that is down does not hold up the others. The client's request numbers
//! are unique on all links. Those of different brokers are not, so a broker's requests are renumbered.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use bytes::Bytes;
use parking_lot::Mutex;
use rmq_lite_protocol::wire::code::response;
use rmq_lite_protocol::wire::command::{FRAME_BYTES_MAX, Reply};
use rmq_lite_system::lifecycle::Lifecycle;
use rmq_lite_tls::Protocol;
use tokio::io::{AsyncWriteExt as _, WriteHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::frame::{Frame, Frames};
use crate::masters::Masters;
use crate::origin::Origin;
use crate::{Closer, Stream};

const CONNECT_LIMIT: Duration = Duration::from_secs(3);
/// How long a request waits for room in the queue of its link, which holds one frame of the largest size.
const QUEUE_LIMIT: Duration = Duration::from_secs(1);
/// How long a client may take to read one frame.
const WRITE_LIMIT: Duration = Duration::from_secs(30);
/// Time for a client's last requests to reach the brokers: consumers commit their offsets one way, and close at once.
const GOODBYE: Duration = Duration::from_secs(3);
/// Most requests without a response on one link.
const PENDING_MAX: usize = 65_536;
/// Most requests of brokers that wait for the client's response; the oldest is forgotten first.
const CALLBACKS_MAX: usize = 1_024;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Server {
    /// The first NameServer that accepts a connection.
    NameServer,
    /// The broker at this address.
    Broker(String),
}

type Queued = (Bytes, Option<OwnedSemaphorePermit>);

struct Link {
    queue: mpsc::UnboundedSender<Queued>,
    /// The bytes that may still be queued.
    room: Arc<Semaphore>,
    /// The requests without a response, by number. A response goes to the sender if there is one, or else to the client.
    pending: HashMap<i32, Option<oneshot::Sender<Frame>>>,
}

#[derive(Default)]
struct State {
    links: HashMap<Server, Link>,
    /// The client's last heartbeat, which introduces it on each new link to a broker.
    heartbeat: Option<Frame>,
    /// The brokers' requests by the number that the client sees, each with its own number.
    callbacks: BTreeMap<i32, (Server, i32)>,
    last_callback: i32,
}

pub(super) struct Links {
    masters: Arc<Masters>,
    origin: Origin,
    client: tokio::sync::Mutex<WriteHalf<Box<dyn Stream>>>,
    state: Mutex<State>,
    /// Cancelled when the client's connection ends, or in order to end it.
    pub(super) closer: Arc<Closer>,
    life: Lifecycle,
}

impl Links {
    pub(super) fn new(
        masters: Arc<Masters>,
        origin: Origin,
        client: WriteHalf<Box<dyn Stream>>,
        life: Lifecycle,
    ) -> Arc<Self> {
        let (client, state) = (client.into(), Mutex::default());
        Arc::new(Self { masters, origin, client, state, closer: Arc::default(), life })
    }

    /// Writes a frame to the client.
    pub(super) async fn write(&self, frame: &[u8]) {
        let written = async {
            let mut client = self.client.lock().await;
            client.write_all(frame).await?;
            client.flush().await
        };
        // After another error the client's last requests can still be read.
        if self
            .closer
            .0
            .run_until_cancelled(timeout(WRITE_LIMIT, written))
            .await
            .is_some_and(|it| it.is_err())
        {
            self.closer.0.cancel();
        }
    }

    pub(super) fn keep_heartbeat(&self, heartbeat: Option<Frame>) {
        self.state.lock().heartbeat = heartbeat;
    }

    /// Ends each link once its queue is written.
    pub(super) fn close(&self) {
        self.state.lock().links.clear();
        self.closer.0.cancel();
    }

    /// Queues a request of the client. Its response goes to `waiter`, or else to the client.
    pub(super) async fn send(
        self: &Arc<Self>,
        server: Server,
        request: &Frame,
        waiter: Option<oneshot::Sender<Frame>>,
    ) -> Result<(), Reply> {
        let busy = || {
            let remark = "mqproxy has too many requests that wait for this broker; try again later";
            Reply::with_code(response::SYSTEM_BUSY).remark(remark)
        };
        let room = self.link(&mut self.state.lock(), &server).room.clone();
        let permit = timeout(QUEUE_LIMIT, room.acquire_many_owned(request.bytes.len() as u32)).await;
        let permit = permit.map_err(|_| busy())?.ok();
        let mut state = self.state.lock();
        let link = self.link(&mut state, &server);
        if !request.head.is_oneway() {
            if link.pending.len() >= PENDING_MAX {
                return Err(busy());
            }
            link.pending.insert(request.head.opaque, waiter);
        }
        // If the link has just ended, its task fails the pending requests.
        let _ = link.queue.send((request.bytes.clone(), permit));
        Ok(())
    }

    /// Passes the client's response on to the broker that asked.
    pub(super) async fn pass_response(&self, response: &Frame) {
        let asked = {
            let mut state = self.state.lock();
            let callback = state.callbacks.remove(&response.head.opaque);
            callback.and_then(|(server, opaque)| {
                state.links.get(&server).map(|link| (link.queue.clone(), link.room.clone(), opaque))
            })
        };
        let Some((queue, room, opaque)) = asked else { return };
        if let Ok(permit) = timeout(QUEUE_LIMIT, room.acquire_many_owned(response.bytes.len() as u32)).await {
            let _ = queue.send((response.renumbered(opaque), permit.ok()));
        }
    }

    fn link<'a>(self: &Arc<Self>, state: &'a mut State, server: &Server) -> &'a mut Link {
        state.links.entry(server.clone()).or_insert_with(|| {
            let (queue, queued) = mpsc::unbounded_channel();
            let mut pending = HashMap::new();
            if let Some(heartbeat) = state.heartbeat.as_ref().filter(|_| *server != Server::NameServer) {
                // Nobody waits for the response.
                pending.insert(heartbeat.head.opaque, Some(oneshot::channel().0));
                let _ = queue.send((heartbeat.bytes.clone(), None));
            }
            self.life.spawn_until_cancelled("remoting link", self.clone().run(server.clone(), queued));
            Link { queue, room: Arc::new(Semaphore::new(FRAME_BYTES_MAX)), pending }
        })
    }

    async fn run(self: Arc<Self>, server: Server, queued: mpsc::UnboundedReceiver<Queued>) {
        let goodbye = async {
            self.closer.0.cancelled().await;
            sleep(GOODBYE).await;
        };
        let cause = tokio::select! {
            ended = self.relay(&server, queued) => ended.err().unwrap_or_else(|| anyhow!("the connection was closed")),
            () = goodbye => return,
        };
        let Some(link) = self.state.lock().links.remove(&server) else { return };
        self.masters.refresh_soon();
        let remark = match &server {
            Server::NameServer => format!("mqproxy cannot reach a NameServer: {cause:#}"),
            Server::Broker(address) => format!("mqproxy cannot reach the broker at {address}: {cause:#}"),
        };
        let reply = Reply::with_code(response::SYSTEM_ERROR).remark(remark);
        for (opaque, waiter) in link.pending {
            self.deliver(Frame::reply(opaque, &reply), waiter).await;
        }
    }

    async fn deliver(&self, response: Frame, waiter: Option<oneshot::Sender<Frame>>) {
        match waiter {
            Some(waiter) => drop(waiter.send(response)),
            None => self.write(&response.bytes).await,
        }
    }

    async fn connect(&self, server: &Server) -> anyhow::Result<Box<dyn Stream>> {
        let addresses = match server {
            Server::NameServer => &self.masters.cluster.name_servers[..],
            Server::Broker(address) => std::slice::from_ref(address),
        };
        let mut last = anyhow!("no address is configured");
        for address in addresses {
            last = match timeout(CONNECT_LIMIT, self.origin.connect(address, Protocol::Remoting)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(cause)) => cause,
                Err(_) => anyhow!("no response from {address}"),
            };
        }
        Err(last)
    }

    async fn relay(
        &self,
        server: &Server,
        mut queued: mpsc::UnboundedReceiver<Queued>,
    ) -> anyhow::Result<()> {
        let (reader, mut writer) = tokio::io::split(self.connect(server).await?);
        let writing = async {
            while let Some((frame, _room)) = queued.recv().await {
                if writer.write_all(&frame).await.is_err() || writer.flush().await.is_err() {
                    break;
                }
            }
            let _ = writer.shutdown().await;
            // Reading ends the link, so that no frame to the client is cut off.
            std::future::pending().await
        };
        let reading = async {
            let mut frames = Frames::new(reader);
            while let Some(frame) = frames.next().await? {
                self.take(server, frame).await;
            }
            Ok(())
        };
        tokio::select! {
            ended = reading => ended,
            ended = writing => ended,
        }
    }

    /// Takes a frame from a server.
    async fn take(&self, server: &Server, frame: Frame) {
        let opaque = frame.head.opaque;
        if frame.head.is_response() {
            let waiter =
                self.state.lock().links.get_mut(server).and_then(|link| link.pending.remove(&opaque));
            if let Some(waiter) = waiter {
                self.deliver(frame, waiter).await;
            }
        } else if frame.head.is_oneway() {
            self.write(&frame.bytes).await;
        } else {
            let own = {
                let state = &mut *self.state.lock();
                state.last_callback = state.last_callback.wrapping_add(1);
                if state.callbacks.len() >= CALLBACKS_MAX {
                    state.callbacks.pop_first();
                }
                state.callbacks.insert(state.last_callback, (server.clone(), opaque));
                state.last_callback
            };
            self.write(&frame.renumbered(own)).await;
        }
    }
}
