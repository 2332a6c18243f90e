//! The decisions of `rmq-lite run --chaos`, and the list of what was injected. The broker applies them (`broker/chaos.rs`).
//!
//! Each [`Kind`] picks one of a topic's first 4 messages, one of the next 8, one of the next 16, and so on. So a small test
//! meets every kind, and a large one is hardly slowed down. A pick depends only on the seed and the message's ordinal: many
//! tests put random IDs into their topic names and bodies.

use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::lifecycle::Lifecycle;

/// Messages in the first block; each further block is twice as long.
const FIRST_BLOCK: u64 = 4;
/// The default of [`Chaos::hold`].
const HOLD: Duration = Duration::from_millis(200);
/// Most entries of each table. Once one is full, nothing more that needs it is injected until the next reset.
const ENTRIES_MAX: usize = 100_000;
/// Events that are kept of a whole run.
const RUN_EVENTS_MAX: usize = 1_000;
/// Events that are kept of one server since its last reset.
const RECENT_EVENTS_MAX: usize = 50;

/// Something that RocketMQ is allowed to do. The numbers are part of what a seed means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// A group gets a message twice.
    Duplicate = 1,
    /// A message is stored, but its producer gets an error.
    LostResponse = 2,
    /// A message is held back, so that later ones in other queues overtake it.
    Reorder = 3,
    /// Another member joins a group and leaves again.
    Rebalance = 4,
    /// A transaction is checked before its producer has decided.
    EarlyCheck = 5,
}

/// A message as one group gets it. Each is affected at most once by each kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Delivery {
    /// The consumer group.
    pub group: String,
    /// The connection of a broadcasting consumer, which gets every message itself.
    pub member: Option<u64>,
    /// The topic.
    pub topic: String,
    /// The message's position among all messages of the topic, from 0.
    pub ordinal: u64,
}

/// The latest injected events, as sentences.
#[derive(Clone, Debug, Default)]
pub struct Injected {
    /// The oldest first.
    pub latest: VecDeque<String>,
    /// How many there were in all.
    pub total: usize,
}

impl Injected {
    fn add(&mut self, event: String, max: usize) {
        if self.latest.len() == max {
            self.latest.pop_front();
        }
        self.latest.push_back(event);
        self.total += 1;
    }
}

/// The chaos of one server. Its locks are leaves.
pub struct Chaos {
    seed: u64,
    hold: Mutex<Duration>,
    state: Mutex<State>,
    /// Shared by all servers of a run.
    of_run: Arc<Mutex<Injected>>,
    /// Owns the tasks of rebalances, which end by themselves.
    pub life: Lifecycle,
}

/// Everything that a reset forgets.
#[derive(Default)]
struct State {
    /// By kind and topic.
    sends: HashMap<(Kind, String), u64>,
    /// When each was first affected, in nanoseconds.
    affected: HashMap<(Kind, Delivery), u64>,
    /// Topic and ID of each message whose response was lost.
    lost: HashSet<(String, String)>,
    /// Group and ID of each duplicate that is not acknowledged yet.
    duplicates: HashSet<(String, String)>,
    /// The groups with an extra member, and whether a real member has seen it.
    extra_members: HashMap<String, bool>,
    recent: Injected,
}

impl Chaos {
    /// Creates the chaos of a run's first server.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            hold: Mutex::new(HOLD),
            state: Mutex::default(),
            of_run: Arc::default(),
            life: Lifecycle::new(),
        }
    }

    /// Creates the chaos of a further server of the same run.
    pub fn for_another_server(&self) -> Self {
        Self { of_run: self.of_run.clone(), ..Self::new(self.seed) }
    }

    /// Returns the seed.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns how long a message is held back, and how long an extra member stays once it was seen.
    pub fn hold(&self) -> Duration {
        *self.hold.lock()
    }

    /// Changes that time, also for events in progress, so that tests do not depend on the machine's speed.
    pub fn set_hold(&self, hold: Duration) {
        *self.hold.lock() = hold;
    }

    /// Says whether a kind picks one of these ordinals.
    pub fn picks_any(&self, kind: Kind, ordinals: RangeInclusive<u64>) -> bool {
        let block_of = |ordinal: u64| (ordinal / FIRST_BLOCK + 1).ilog2();
        (block_of(*ordinals.start())..=block_of(*ordinals.end())).any(|block| {
            let length = FIRST_BLOCK << block;
            let random = mix(mix(self.seed) ^ ((kind as u64) << 32) ^ u64::from(block));
            // Never the first of a later block, so that two picks are not neighbours and a retry succeeds.
            let within = if block == 0 { random % length } else { 1 + random % (length - 1) };
            ordinals.contains(&(length - FIRST_BLOCK + within))
        })
    }

    /// Says whether a kind picks this ordinal.
    pub fn picks(&self, kind: Kind, ordinal: u64) -> bool {
        self.picks_any(kind, ordinal..=ordinal)
    }

    /// Counts a send that this kind may affect, and returns its ordinal if it is picked.
    pub fn picks_send(&self, kind: Kind, topic: &str) -> Option<u64> {
        let (mut state, key) = (self.state.lock(), (kind, topic.to_owned()));
        if state.sends.len() >= ENTRIES_MAX && !state.sends.contains_key(&key) {
            return None;
        }
        let count = state.sends.entry(key).or_default();
        let ordinal = std::mem::replace(count, *count + 1);
        self.picks(kind, ordinal).then_some(ordinal)
    }

    /// Marks a delivery as affected at `now_ns`; returns false if it was before.
    pub fn affects_once(&self, kind: Kind, delivery: &Delivery, now_ns: u64) -> bool {
        let (mut state, key) = (self.state.lock(), (kind, delivery.clone()));
        let is_new = state.affected.len() < ENTRIES_MAX && !state.affected.contains_key(&key);
        is_new && state.affected.insert(key, now_ns).is_none()
    }

    /// Returns when a delivery was affected.
    pub fn affected_at_ns(&self, kind: Kind, delivery: &Delivery) -> Option<u64> {
        self.state.lock().affected.get(&(kind, delivery.clone())).copied()
    }

    /// Marks the response to a message as lost; returns false if one was lost before.
    pub fn loses_once(&self, topic: &str, id: &str) -> bool {
        let mut state = self.state.lock();
        state.lost.len() < ENTRIES_MAX && state.lost.insert((topic.to_owned(), id.to_owned()))
    }

    /// Notes that a group has a duplicate of a popped message to acknowledge, or that it has done so.
    pub fn set_duplicate_pending(&self, group: &str, id: &str, is_pending: bool) {
        let (mut state, key) = (self.state.lock(), (group.to_owned(), id.to_owned()));
        if is_pending {
            state.duplicates.insert(key);
        } else {
            state.duplicates.remove(&key);
        }
    }

    /// Returns the most pending messages that chaos may have added for a group that reads these topics.
    pub fn extra_messages(&self, group: &str, topics: &[String]) -> usize {
        let state = self.state.lock();
        state.duplicates.iter().filter(|(own, _)| own == group).count()
            + state.lost.iter().filter(|(topic, _)| topics.contains(topic)).count()
    }

    /// Gives a group an extra member; returns false if it has one.
    pub fn add_extra_member(&self, group: &str) -> bool {
        let mut state = self.state.lock();
        !state.extra_members.contains_key(group)
            && state.extra_members.insert(group.to_owned(), false).is_none()
    }

    /// Says whether a group has an extra member, which then counts as seen.
    pub fn show_extra_member(&self, group: &str) -> bool {
        self.state.lock().extra_members.get_mut(group).map(|is_seen| *is_seen = true).is_some()
    }

    /// Says whether a group has an extra member that a real member has seen.
    pub fn is_extra_member_seen(&self, group: &str) -> bool {
        self.state.lock().extra_members.get(group) == Some(&true)
    }

    /// Removes a group's extra member.
    pub fn remove_extra_member(&self, group: &str) {
        self.state.lock().extra_members.remove(group);
    }

    /// Adds an event to the lists and to the log.
    pub fn record(&self, event: String) {
        tracing::info!(target: "rmq_lite::chaos", "{event}");
        self.of_run.lock().add(event.clone(), RUN_EVENTS_MAX);
        self.state.lock().recent.add(event, RECENT_EVENTS_MAX);
    }

    /// Returns the events of this server since its last reset.
    pub fn since_reset(&self) -> Injected {
        self.state.lock().recent.clone()
    }

    /// Returns the events of all servers of the run.
    pub fn of_run(&self) -> Injected {
        self.of_run.lock().clone()
    }

    /// Starts counting again, so that a test meets the same events alone and in its suite.
    pub fn reset(&self) {
        *self.state.lock() = State::default();
    }
}

/// The output function of SplitMix64. A library's generator could change with its version, and with it every seed's meaning.
fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    number ^ (number >> 31)
}
