//! Three nodes that a test moves by hand: it decides when time passes, what arrives, and when a disk is done.

use std::collections::VecDeque;

use bytes::BytesMut;
use tempfile::TempDir;

use super::*;
use crate::raft::frame::{FRAME_BYTES_MAX, Frame};
use crate::raft::log::{DiskWork, Log};
use crate::raft::node::{Job, Output};

/// Sees what a member sends.
type Tap = Box<dyn FnMut(usize, &Frame)>;

pub(super) struct Group {
    pub places: [Place; 3],
    pub flush: FlushDiskType,
    pub random: Random,
    pub tap: Tap,
    pub loses_snapshots: bool,
    /// The receivers of the frames that could have waited for a batch. They are delivered like any other.
    pub batched: Vec<usize>,
    on_the_way: VecDeque<(usize, usize, BytesMut)>,
    puts: u64,
}

pub(super) struct Place {
    pub node: Option<Node>,
    pub member: Option<Member>,
    pub disk: Arc<dyn FileSystem>,
    pub is_cut_off: bool,
    /// Whether its disk does no work for the time being.
    pub is_slow: bool,
    /// Why its node ended last.
    pub failure: Option<Error>,
    work: VecDeque<(Job, DiskWork)>,
    served: Option<u64>,
    pub dir: TempDir,
}

impl Group {
    /// Starts three members, each on the disk that `disk` makes for its number and directory.
    pub(super) fn on(
        flush: FlushDiskType,
        seed: u64,
        mut disk: impl FnMut(usize, &Path) -> Arc<dyn FileSystem>,
    ) -> Self {
        let places = std::array::from_fn(|at| {
            let (dir, work) = (scratch(), VecDeque::new());
            let disk = disk(at, dir.path());
            Place {
                node: None,
                member: None,
                disk,
                is_cut_off: false,
                is_slow: false,
                failure: None,
                work,
                served: None,
                dir,
            }
        });
        let mut group = Self {
            places,
            flush,
            random: Random(seed),
            tap: Box::new(|_, _| ()),
            loses_snapshots: false,
            batched: Vec::new(),
            on_the_way: VecDeque::new(),
            puts: 0,
        };
        (0..3).for_each(|at| group.start(at).unwrap());
        group
    }

    /// Starts a member; one whose node has failed keeps its store.
    pub(super) fn start(&mut self, at: usize) -> Result<(), Error> {
        let place = &mut self.places[at];
        if place.member.is_none() {
            place.member =
                Some(open(place.dir.path(), place.disk.clone(), (at, 3), self.flush, self.random.next())?);
        }
        let context = self.member(at).context.clone();
        Log::create(&context.store, &context.options, false, Rows::new)?;
        self.places[at].node = Some(Node::open(context)?);
        self.connect(at);
        Ok(())
    }

    pub(super) fn kill(&mut self, at: usize) {
        let place = &mut self.places[at];
        (place.node, place.member) = (None, None);
        place.work.clear();
    }

    pub(super) fn wipe(&mut self, at: usize) {
        self.kill(at);
        self.places[at].dir = scratch();
    }

    /// Gives a member new connections.
    pub(super) fn connect(&mut self, at: usize) {
        self.places[at].is_cut_off = false;
        self.on_the_way.retain(|(from, to, _)| *from != at && *to != at);
        for other in (0..3).filter(|other| *other != at) {
            for (one, other) in [(at, other), (other, at)] {
                if let Some(hello) = self.places[other].node.as_ref().map(Node::hello) {
                    self.with(one, |node| node.connected(&hello, true));
                }
            }
        }
    }

    pub(super) fn member(&self, at: usize) -> &Member {
        self.places[at].member.as_ref().unwrap()
    }

    pub(super) fn store(&self, at: usize) -> &Arc<MessageStore> {
        self.member(at).store()
    }

    pub(super) fn node(&mut self, at: usize) -> &mut Node {
        self.places[at].node.as_mut().unwrap()
    }

    pub(super) fn put(&mut self, at: usize, topic: &str) -> Result<Receipt, PutError> {
        self.puts += 1;
        put(self.store(at), topic, self.puts)
    }

    /// Calls a node, and takes what follows from that.
    pub(super) fn with(&mut self, at: usize, call: impl FnOnce(&mut Node) -> Result<(), Error>) {
        let place = &mut self.places[at];
        let (Some(node), Some(member)) = (&mut place.node, &place.member) else { return };
        let mut disconnects = 0;
        let mut carry_out = |output| {
            if let Output::SendBatched(to, _) = output {
                self.batched.push(to as usize - 1);
            }
            match output {
                Output::Send(_, Frame::Raft(message))
                    if self.loses_snapshots && !message.snapshot.is_empty() => {}
                // A member that was added has no place here.
                Output::Send(4.., _) | Output::SendBatched(4.., _) => {}
                Output::Send(to, frame) | Output::SendBatched(to, frame) => {
                    (self.tap)(at, &frame);
                    let mut bytes = BytesMut::new();
                    frame.write_to(&mut bytes);
                    self.on_the_way.push_back((at, to as usize - 1, bytes));
                }
                Output::Disconnect(_) => disconnects += 1,
                Output::Work(job, work) => place.work.push_back((job, work)),
            }
        };
        if let Err(cause) =
            call(node).and_then(|()| node.advance(&mut |outputs| outputs.for_each(&mut carry_out)))
        {
            place.work.clear();
            return (place.node, place.failure) = (None, Some(cause));
        }
        let may_serve = member.watch().borrow().may_serve;
        if let Some(term) = may_serve.filter(|term| place.served.replace(*term) != Some(*term)) {
            node.serve(term, Box::new(LogEnd(member.store().clone(), 0)));
        }
        (0..disconnects).for_each(|_| self.connect(at));
    }

    /// Delivers and works until nothing is left, without any time passing.
    pub(super) fn settle(&mut self) {
        (0..3).for_each(|at| self.with(at, |_| Ok(())));
        loop {
            if let Some((from, to, mut bytes)) = self.on_the_way.pop_front() {
                if !self.places[from].is_cut_off && !self.places[to].is_cut_off {
                    let frame = Frame::take(&mut bytes, FRAME_BYTES_MAX).unwrap().unwrap();
                    self.with(to, |node| node.receive(from as u64 + 1, frame));
                }
            } else if let Some(at) =
                self.places.iter().position(|place| !place.is_slow && !place.work.is_empty())
            {
                let (job, work) = self.places[at].work.pop_front().unwrap();
                self.with(at, |node| node.worked(job, work()));
            } else {
                return;
            }
        }
    }

    pub(super) async fn ticks(&mut self, ticks: usize) {
        for _ in 0..ticks {
            tokio::time::advance(TICK).await;
            (0..3).for_each(|at| self.with(at, Node::tick));
            self.settle();
        }
    }

    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |member: &Member| member.has_lease() && member.watch().borrow().may_serve.is_some();
        self.places.iter().position(|place| !place.is_cut_off && place.member.as_ref().is_some_and(leads))
    }

    /// Lets time pass until one leads and all that it reaches have applied its whole log; returns which.
    pub(super) async fn agreed(&mut self) -> usize {
        for _ in 0..200 {
            self.ticks(1).await;
            let Some(leader) = self.leader() else { continue };
            let last = self.node(leader).log().last();
            let mut nodes =
                self.places.iter().filter(|place| !place.is_cut_off).flat_map(|place| &place.node);
            if nodes.all(|node| (node.log().state().term, node.log().state().index) == last) {
                return leader;
            }
        }
        panic!(
            "no agreement: {:#?}",
            self.places.each_ref().map(|place| (place.member.as_ref().map(Member::status), &place.failure))
        );
    }
}
