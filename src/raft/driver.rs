//! The task of a member: one loop over its connections, its ticks, the puts of its broker and the work of its disk.
//!
//! Whatever fails ends the [`Node`] and its connections, as a crash would. The member says why, and begins again from its files
//! when it can.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, Sleep};
use tokio_util::sync::CancellationToken;

use super::frame::{Frame, Hello};
use super::handshake::{Failure, Security};
use super::link::{self, Connection, Link, Stream};
use super::log::DiskWork;
use super::node::batching::BATCH_DELAY;
use super::node::flush_stalled;
use super::node::{Job, Node, Output};
use super::{Command, Context, Error, MEMBERS_MAX, Role, Status};
use crate::collect::CollectTree as _;
use crate::lifecycle::{blocking, spawn_blocking};
use crate::store;
use rmq_lite_text::{CodedText, coded};

/// Ticks between pings, and of silence after which a connection is given up.
const PING_TICKS: u32 = 10;
const SILENT_TICKS_MAX: u32 = 40;
/// Ticks after which a member that has failed tries again.
const RETRY_TICKS: u32 = 20;
/// Most connections that others have opened.
const ACCEPTED_MAX: usize = 4 * MEMBERS_MAX;
/// Time that TLS and the proofs of a new connection may take.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);
/// Most different refusals that are logged.
const COMPLAINTS_MAX: usize = 100;

/// The network and the threads of a machine, or of a simulated one.
pub(super) trait Host {
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// Returns the next connection to this member, and from where it comes.
    fn accept(&self) -> BoxFuture<'static, io::Result<(Self::Stream, String)>>;
    fn dial(&self, address: String) -> BoxFuture<'static, io::Result<Self::Stream>>;
    fn work(&self, work: DiskWork) -> BoxFuture<'static, Result<(), store::Error>>;
}

impl Host for Arc<TcpListener> {
    type Stream = TcpStream;

    fn accept(&self) -> BoxFuture<'static, io::Result<(TcpStream, String)>> {
        let listener = self.clone();
        Box::pin(async move {
            let (stream, address) = TcpListener::accept(&listener).await?;
            stream.set_nodelay(true)?;
            Ok((stream, address.ip().to_string()))
        })
    }

    fn dial(&self, address: String) -> BoxFuture<'static, io::Result<TcpStream>> {
        Box::pin(async move {
            let stream = crate::dial::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(stream)
        })
    }

    fn work(&self, work: DiskWork) -> BoxFuture<'static, Result<(), store::Error>> {
        Box::pin(spawn_blocking(work).map(|done| done.unwrap_or(Err(store::Error::Unflushed))))
    }
}

enum Event<S> {
    Accepted(io::Result<(S, String)>),
    Dialed(u64, Option<(S, String)>),
    /// The end of a handshake, with the member that was dialed and the address.
    Secured(Option<u64>, String, Result<Connection, Failure>),
}

/// A node with its connections.
struct Driver<'a, H: Host> {
    node: Node,
    host: &'a H,
    context: &'a Context,
    security: Option<&'a Arc<Security>>,
    links: Vec<Link>,
    /// Ends the batches of all links.
    batch_timer: Option<Pin<Box<Sleep>>>,
    /// How many accepted connections are in their handshake, and what ends those.
    handshakes: (usize, CancellationToken),
    connecting: FuturesUnordered<BoxFuture<'static, Event<H::Stream>>>,
    dialing: BTreeSet<u64>,
    working: &'a mut Working,
    complaints: BTreeSet<String>,
    ticks: u32,
}

type Working = FuturesUnordered<BoxFuture<'static, (Job, Result<(), store::Error>)>>;

/// Takes part in the group until `stop` is cancelled.
pub(super) async fn run<H: Host>(
    context: Arc<Context>,
    host: H,
    security: Option<Arc<Security>>,
    mut commands: mpsc::Receiver<Command>,
    stop: CancellationToken,
) {
    while !stop.is_cancelled() {
        let mut working = Working::new();
        let take_part = async {
            let mut driver = Driver {
                node: blocking(|| Node::open(context.clone()))?,
                host: &host,
                context: &context,
                security: security.as_ref(),
                links: Vec::new(),
                batch_timer: None,
                handshakes: (0, CancellationToken::new()),
                connecting: FuturesUnordered::new(),
                dialing: BTreeSet::new(),
                working: &mut working,
                complaints: BTreeSet::new(),
                ticks: 0,
            };
            stop.run_until_cancelled(driver.run(&mut commands)).await.transpose()?;
            blocking(|| driver.node.stop())
        };
        // The library panics at what no member can have sent.
        if let Err(cause) = AssertUnwindSafe(take_part).catch_unwind().await.unwrap_or(Err(Error::Panicked)) {
            fail(&context, &cause);
        }
        let rest = async {
            while let Some((_, result)) = working.next().await {
                result.unwrap_or_else(|cause| context.store.poison(&cause));
            }
            stop.run_until_cancelled(tokio::time::sleep(context.options.tick * RETRY_TICKS)).await;
        };
        let refuse = async {
            while commands.recv().await.is_some() {}
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = rest => {}
            () = refuse => {}
        }
    }
    context.tell(|last| Status { role: Role::Away, leader: None, ..last.clone() });
}

/// Returns the connection with a member that carries this frame.
fn link_for<'a>(links: &'a mut [Link], to: u64, frame: &Frame) -> Option<&'a mut Link> {
    links.iter_mut().find(|link| link.id() == Some(to) && link.dialed.is_none() == frame.is_response())
}

fn unidentified() -> CodedText {
    coded!("raft-peer-unidentified", "it did not identify itself")
}

fn fail(context: &Context, cause: &Error) {
    if let Error::Store(cause) = cause {
        context.store.poison(cause);
    }
    let text = match cause {
        Error::Disk(why) => [context.store.disk_failure(), Some(flush_stalled())]
            .into_iter()
            .flatten()
            .find(|text| text.as_str() == why),
        _ => None,
    };
    let trouble = Some(context.note_trouble(text.unwrap_or_else(|| cause.text())));
    context.tell(|former| {
        if former.role != Role::Failed {
            tracing::error!(
                member = former.id,
                "this member is out of its Raft group until the error is resolved: {cause}"
            );
        }
        Status { role: Role::Failed, leader: None, may_serve: None, trouble, ..former.clone() }
    });
}

impl<H: Host> Driver<'_, H> {
    /// Returns only with an error.
    async fn run(&mut self, commands: &mut mpsc::Receiver<Command>) -> Result<(), Error> {
        let mut ticks = tokio::time::interval(self.context.options.tick);
        // Ticks that were missed must not come in a burst: that would end leases early.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.connecting.push(self.host.accept().map(Event::Accepted).boxed());
        loop {
            let (store, seen) = (&self.context.store, self.node.awaits_puts_past());
            let mut put = pin!(seen.map(|seen| store.written_past(seen)));
            poll_fn(|task| {
                if self.batch_timer.take_if(|timer| timer.poll_unpin(task).is_ready()).is_some() {
                    self.links.iter_mut().for_each(Link::end_batch);
                }
                let mut is_news = false;
                for at in 0..self.links.len() {
                    if self.links[at].poll(task) {
                        is_news = true;
                        self.read(at)?;
                    }
                }
                if let Poll::Ready(Some(event)) = self.connecting.poll_next_unpin(task) {
                    is_news = true;
                    self.connected(event);
                }
                while let Poll::Ready(Some((job, result))) = self.working.poll_next_unpin(task) {
                    is_news = true;
                    self.node.worked(job, result)?;
                }
                if ticks.poll_tick(task).is_ready() {
                    is_news = true;
                    self.tick()?;
                }
                while let Poll::Ready(Some(command)) = commands.poll_recv(task) {
                    is_news = true;
                    command(&mut self.node);
                }
                is_news = is_news || put.as_mut().as_pin_mut().is_some_and(|put| put.poll(task).is_ready());
                if is_news { Poll::Ready(Ok::<_, Error>(())) } else { Poll::Pending }
            })
            .await?;
            self.advance()?;
            tokio::task::coop::consume_budget().await;
        }
    }

    fn advance(&mut self) -> Result<(), Error> {
        for closed in self.links.extract_if(.., |link| link.is_closed) {
            closed.dialed.inspect(|id| self.node.disconnected(*id));
        }
        self.node.advance(&mut |outputs| {
            for output in outputs {
                match output {
                    Output::Send(to, frame) => {
                        if let Some(link) = link_for(&mut self.links, to, &frame) {
                            link.send(&frame);
                        }
                    }
                    Output::SendBatched(to, frame) => {
                        if link_for(&mut self.links, to, &frame).is_some_and(|link| link.send_batched(&frame))
                        {
                            self.batch_timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(BATCH_DELAY)));
                        }
                    }
                    Output::Disconnect(id) => {
                        self.links.iter_mut().for_each(|link| link.is_closed |= link.id() == Some(id));
                    }
                    Output::Work(job, work) => {
                        self.working.push(self.host.work(work).map(move |done| (job, done)).boxed());
                    }
                }
            }
            self.links.iter_mut().for_each(Link::write_now);
        })
    }

    fn close(&mut self, goes: impl Fn(&Link) -> bool) {
        self.links.iter_mut().for_each(|link| link.is_closed |= goes(link));
    }

    fn connected(&mut self, event: Event<H::Stream>) {
        let (connection, dialed) = match event {
            Event::Dialed(id, connection) => (connection, self.dialing.take(&id)),
            Event::Secured(dialed, address, secured) => return self.secured(dialed, address, secured),
            Event::Accepted(connection) => {
                // An error is usually a lack of descriptors: accepting again at once would spin.
                let pause = self.context.options.tick * u32::from(connection.is_err());
                let next = self.host.accept().map(Event::Accepted);
                self.connecting.push(tokio::time::sleep(pause).then(|()| next).boxed());
                if self.links.iter().filter(|link| link.dialed.is_none()).count() >= ACCEPTED_MAX {
                    let members: BTreeSet<u64> = self.node.others().map(|(id, _)| id).collect_tree();
                    self.close(|link| link.dialed.or(link.id()).is_none_or(|id| !members.contains(&id)));
                }
                (connection.ok(), None)
            }
        };
        let Some((stream, address)) = connection else { return };
        match self.security {
            Some(security) => self.secure(security.clone(), Box::new(stream), address, dialed),
            None => self.links.push(Link::new(
                Connection::plain(Box::new(stream)),
                address,
                dialed,
                self.node.hello(),
            )),
        }
    }

    /// Starts the handshake of a new connection.
    fn secure(
        &mut self,
        security: Arc<Security>,
        stream: Box<dyn Stream>,
        address: String,
        dialed: Option<u64>,
    ) {
        let cancel = if let Some(id) = dialed {
            self.dialing.insert(id);
            CancellationToken::new()
        } else {
            // Connections that stay silent must not keep members out.
            if self.handshakes.0 >= ACCEPTED_MAX {
                std::mem::take(&mut self.handshakes.1).cancel();
            }
            self.handshakes.0 += 1;
            self.handshakes.1.clone()
        };
        let own = (self.node.hello(), self.context.options.group.own.name.clone());
        self.connecting.push(Box::pin(async move {
            let opened = tokio::time::timeout(HANDSHAKE_LIMIT, security.open(stream, own, dialed));
            let secured = cancel.run_until_cancelled(opened).await.and_then(Result::ok);
            Event::Secured(dialed, address, secured.unwrap_or(Err(Failure::Closed)))
        }));
    }

    fn secured(&mut self, dialed: Option<u64>, address: String, secured: Result<Connection, Failure>) {
        self.handshakes.0 -= usize::from(dialed.is_none());
        match secured {
            Ok(connection) => {
                dialed.inspect(|id| _ = self.dialing.remove(id));
                self.links.push(Link::new(connection, address, dialed, self.node.hello()));
            }
            Err(failure) => {
                if let Failure::Rejected(why) = failure {
                    self.complain(&address, &why);
                }
                if let Some(id) = dialed {
                    // Handshakes are too expensive to repeat at every tick.
                    let pause = tokio::time::sleep(self.context.options.tick * PING_TICKS);
                    self.connecting.push(pause.map(move |()| Event::Dialed(id, None)).boxed());
                }
            }
        }
    }

    /// Fails if a link's other side has not proved to be the member that it says it is, although it must.
    fn check_proof(&self, link: &Link, other: &Hello) -> Result<(), CodedText> {
        match (self.security, link.proved) {
            (Some(security), None) => security.check_unproved(other.id),
            (_, Some(id)) if id != other.id => Err(unidentified()),
            _ => Ok(()),
        }
    }

    /// Gives the node the frames that a connection has brought.
    fn read(&mut self, at: usize) -> Result<(), Error> {
        while !self.links[at].is_closed {
            let link = &mut self.links[at];
            match (link.next_frame(), link.id(), link.dialed) {
                (Ok(None), ..) => break,
                (Ok(Some(Frame::Hello(other))), None, dialed) => {
                    let checked = link::check(&self.node.hello(), &other, dialed);
                    match checked.and_then(|()| self.check_proof(&self.links[at], &other)) {
                        Ok(()) => {
                            self.node.connected(&other, dialed.is_some())?;
                            self.close(|former| former.id() == Some(other.id) && former.dialed == dialed);
                            self.links[at].other = Some(other);
                        }
                        Err(why) => self.refuse(at, &why),
                    }
                }
                (Ok(Some(frame)), Some(from), _) => self.node.receive(from, frame)?,
                (Ok(Some(_)), None, _) => self.refuse(at, &unidentified()),
                (Err(why), ..) => self.refuse(at, &why),
            }
        }
        Ok(())
    }

    fn refuse(&mut self, at: usize, why: &CodedText) {
        self.links[at].is_closed = true;
        self.complain(&self.links[at].address.clone(), why);
    }

    fn complain(&mut self, address: &str, why: &CodedText) {
        let trouble =
            coded!("raft-peer-rejected", "rejected the peer at {address}: {cause}", address, cause = why);
        if self.complaints.len() < COMPLAINTS_MAX && self.complaints.insert(why.to_string()) {
            tracing::warn!(member = self.context.options.group.own.name, "{trouble}");
        }
        let trouble = self.context.note_trouble(trouble);
        self.context
            .tell(|former| Status { trouble: former.leader.is_none().then_some(trouble), ..former.clone() });
    }

    fn tick(&mut self) -> Result<(), Error> {
        self.ticks = self.ticks.wrapping_add(1);
        // A changed ACL file may have brought the first user.
        for at in 0..self.links.len() {
            let link = &self.links[at];
            if let Some(Err(why)) = link.other.as_ref().map(|other| self.check_proof(link, other)) {
                self.refuse(at, &why);
            }
        }
        for link in &mut self.links {
            link.silent_ticks += 1;
            link.is_closed |= link.silent_ticks > SILENT_TICKS_MAX as usize;
            if self.ticks.is_multiple_of(PING_TICKS) {
                link.rest();
                link.send(&Frame::Ping(()));
                link.is_closed |=
                    link.dialed.is_some_and(|dialed| self.node.others().all(|(id, _)| id != dialed));
            }
        }
        for (id, address) in self.node.others() {
            if self.links.iter().all(|link| link.dialed != Some(id)) && self.dialing.insert(id) {
                let (address, limit) = (address.to_owned(), self.context.options.tick * SILENT_TICKS_MAX);
                let dialed = tokio::time::timeout(limit, self.host.dial(address.clone()));
                let event = move |stream: Result<io::Result<_>, _>| {
                    Event::Dialed(id, stream.ok().and_then(Result::ok).map(|stream| (stream, address)))
                };
                self.connecting.push(dialed.map(event).boxed());
            }
        }
        self.node.tick()
    }
}
