//! Held pulls and pops: requests that wait for the next message of a queue or topic.
//!
//! A pull that finds nothing registers here and awaits. An arrival that passes its tag filter wakes it. A pull that
//! filters by SQL92 is woken by any arrival and reads the record itself, so that the sender's thread need not. Pulls
//! that filter by tags are indexed by tag, so an arrival holds the lock only for the waiters that it wakes. Pops wait
//! here too, for one queue of their topic or for any; an arrival wakes one of each group. An arrival in a retry topic also
//! wakes a pop of the group and topic in its name. The wait itself, with its time-out, is the request's own `await` (see
//! [`crate::broker::pull`] and [`crate::broker::pop`]). Mirrors `PullRequestHoldService`, `ManyPullRequest` and
//! `PopLongPollingService`, without their sweeps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use foldhash::HashMap;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use crate::broker::filter::Filter;
use crate::broker::name::retry_owners;
use crate::store::{Arrival, QueueOffset};

/// Number of a waiter; later waiters have larger ones.
#[cfg(not(test))]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Id(u64);
/// In tests, a number that counts how often it is compared or hashed.
#[cfg(test)]
use tests::CountedId as Id;

/// The held pulls of one broker.
///
/// Lock order: the table's lock is a leaf; nothing is called while it is held.
#[derive(Default)]
pub struct PullHold {
    table: Mutex<HashMap<Arc<str>, Topic>>,
    /// Number of held pulls and pops, so that an arrival costs one load while there are none.
    held: AtomicUsize,
    next_id: AtomicU64,
}

/// The pulls and pops that wait for messages of one topic.
#[derive(Default)]
struct Topic {
    queues: HashMap<i32, Pulls>,
    pops: Pops,
}

/// The pulls that wait for one queue, indexed by what they wait for: an arrival touches only those that it wakes.
#[derive(Default)]
struct Pulls {
    /// Pulls that wait for any message at or after an offset.
    any: BTreeMap<(QueueOffset, Id), oneshot::Sender<()>>,
    /// Pulls that filter by tags.
    tagged: HashMap<Id, Tagged>,
    /// Index of `tagged`, with one entry for the code of each of a pull's tags.
    by_code: BTreeSet<(i64, QueueOffset, Id)>,
}

struct Tagged {
    offset: QueueOffset,
    filter: Arc<Filter>,
    wake: oneshot::Sender<()>,
}

/// The pops of one topic, which are not bound to a queue.
#[derive(Default)]
struct Pops {
    waiting: HashMap<Id, Pop>,
    /// Queue (-1 for any), tag code (`None` for any message), number of the group, and the waiter. Within a group the
    /// longest waiting comes first.
    wishes: BTreeSet<(i32, Option<i64>, Id, Id)>,
    groups: HashMap<Arc<str>, PopGroup>,
}

struct Pop {
    group: Arc<str>,
    queue_id: i32,
    filter: Arc<Filter>,
    wake: oneshot::Sender<()>,
}

/// The waiting pops of one group.
struct PopGroup {
    /// Identifies the group in [`Pops::wishes`]: the number of its first waiter.
    number: Id,
    waiting: BTreeSet<Id>,
    /// Number of pops for each queue.
    by_queue: HashMap<i32, usize>,
}

/// One held pull or pop; dropping it removes it from the table. A pop passes a wake-up that it has not awaited to the next pop
/// of its group.
pub struct Held {
    hold: Arc<PullHold>,
    topic: Arc<str>,
    place: Place,
    id: Id,
    woken: oneshot::Receiver<()>,
}

/// Where a waiter is in the table.
enum Place {
    Queue(i32, QueueOffset),
    Pops { group: Arc<str> },
}

impl PullHold {
    /// Holds a pull that wants messages from `offset` on.
    ///
    /// The caller must read the queue once more afterwards: a message may have arrived just before.
    pub fn hold(
        self: &Arc<Self>,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
        filter: Arc<Filter>,
    ) -> Held {
        self.add(topic, Place::Queue(queue_id, offset), |topic, id, wake| {
            topic.queues.entry(queue_id).or_default().add(id, Tagged { offset, filter, wake });
        })
    }

    /// Holds a pop of a group, for one queue or, with -1, for any. The caller must read once more afterwards.
    pub fn hold_pop(self: &Arc<Self>, topic: &str, group: &str, queue_id: i32, filter: Arc<Filter>) -> Held {
        let group = Arc::<str>::from(group);
        self.add(topic, Place::Pops { group: group.clone() }, |topic, id, wake| {
            topic.pops.add(id, group, queue_id.max(-1), filter, wake);
        })
    }

    fn add(
        self: &Arc<Self>,
        topic: &str,
        place: Place,
        add: impl FnOnce(&mut Topic, Id, oneshot::Sender<()>),
    ) -> Held {
        let id = Id(self.next_id.fetch_add(1, Ordering::Relaxed));
        let (wake, woken) = oneshot::channel();
        // Counted before it is visible, so that an arrival between the two steps searches the table.
        self.held.fetch_add(1, Ordering::SeqCst);
        let mut table = self.table.lock();
        let topic = table.get_key_value(topic).map_or_else(|| Arc::from(topic), |(known, _)| known.clone());
        add(table.entry(topic.clone()).or_default(), id, wake);
        drop(table);
        Held { hold: self.clone(), topic, place, id, woken }
    }

    /// Wakes the pulls that these messages are for.
    pub fn arrived(&self, arrivals: &[Arrival]) {
        self.wake_for(arrivals);
    }

    /// Wakes the pulls and pops that these messages are for, and says whether there were any.
    pub(crate) fn wake_for(&self, arrivals: &[Arrival]) -> bool {
        if self.held.load(Ordering::SeqCst) == 0 {
            return false;
        }
        let mut awake = Vec::new();
        let mut table = self.table.lock();
        for arrival in arrivals {
            for (group, topic) in retry_owners(&arrival.topic) {
                awake.extend(table.get_mut(topic).and_then(|topic| topic.pops.take_first(group)));
            }
            let Some(topic) = table.get_mut(&arrival.topic) else { continue };
            if let Some(queue) = topic.queues.get_mut(&arrival.queue_id) {
                queue.take_due(arrival, &mut awake);
            }
            if !topic.pops.waiting.is_empty() {
                topic.pops.take_due(arrival, &mut awake);
            }
        }
        drop(table);
        let has_woken = !awake.is_empty();
        for wake in awake {
            // Fails if the request has ended meanwhile.
            let _ = wake.send(());
        }
        has_woken
    }

    /// Wakes the longest waiting pop of a group in a topic, because messages became available to it without an arrival.
    pub fn wake_pop(&self, topic: &str, group: &str) {
        if self.held.load(Ordering::SeqCst) == 0 {
            return;
        }
        let first = self.table.lock().get_mut(topic).and_then(|topic| topic.pops.take_first(group));
        if let Some(wake) = first {
            let _ = wake.send(());
        }
    }

    /// Returns the number of held pops of a group that wait for this queue, or with -1 for any.
    pub fn pops(&self, topic: &str, group: &str, queue_id: i32) -> usize {
        let table = self.table.lock();
        let group = table.get(topic).and_then(|topic| topic.pops.groups.get(group));
        group.and_then(|group| group.by_queue.get(&queue_id.max(-1))).copied().unwrap_or_default()
    }

    /// Wakes every held pull and pop, so that each answers with what it finds.
    pub fn wake_all(&self) {
        let table = std::mem::take(&mut *self.table.lock());
        drop(table);
    }

    /// Wakes the held pulls and pops that read one topic, because something other than a message changed for them.
    pub fn wake_topic(&self, topic: &str) {
        let mut table = self.table.lock();
        let (waiting, mut for_retries) = (table.remove(topic), Vec::new());
        for (group, topic) in retry_owners(topic) {
            if let Some(topic) = table.get_mut(topic) {
                for_retries.extend(std::iter::from_fn(|| topic.pops.take_first(group)));
            }
        }
        drop(table);
        drop((waiting, for_retries));
    }

    /// Returns the number of held pulls and pops.
    pub fn len(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Says whether no pull or pop is held.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Pulls {
    fn add(&mut self, id: Id, waiter: Tagged) {
        let Some(codes) = waiter.filter.codes() else {
            self.any.insert((waiter.offset, id), waiter.wake);
            return;
        };
        self.by_code.extend(codes.iter().map(|code| (*code, waiter.offset, id)));
        self.tagged.insert(id, waiter);
    }

    /// Removes the pulls that a message wakes, and adds their senders to `due`.
    fn take_due(&mut self, arrival: &Arrival, due: &mut Vec<oneshot::Sender<()>>) {
        while let Some(first) = self.any.first_entry()
            && first.key().0 < arrival.max_offset
        {
            due.push(first.remove());
        }
        let code = arrival.tags_code;
        let from = (code, QueueOffset(i64::MIN), Id(0));
        while let Some((.., id)) = self.by_code.range(from..(code, arrival.max_offset, Id(0))).next() {
            let id = *id;
            due.extend(self.take_tagged(id));
        }
    }

    fn take(&mut self, offset: QueueOffset, id: Id) {
        if self.any.remove(&(offset, id)).is_none() {
            self.take_tagged(id);
        }
    }

    fn take_tagged(&mut self, id: Id) -> Option<oneshot::Sender<()>> {
        let Tagged { offset, filter, wake } = self.tagged.remove(&id)?;
        for code in filter.codes().unwrap_or_default() {
            self.by_code.remove(&(*code, offset, id));
        }
        Some(wake)
    }

    fn is_empty(&self) -> bool {
        self.any.is_empty() && self.tagged.is_empty()
    }
}

impl Pops {
    fn add(
        &mut self,
        id: Id,
        group: Arc<str>,
        queue_id: i32,
        filter: Arc<Filter>,
        wake: oneshot::Sender<()>,
    ) {
        let of_group = self.groups.entry(group.clone()).or_insert_with(|| PopGroup {
            number: id,
            waiting: BTreeSet::new(),
            by_queue: HashMap::default(),
        });
        of_group.waiting.insert(id);
        *of_group.by_queue.entry(queue_id).or_default() += 1;
        let number = of_group.number;
        match filter.codes() {
            Some(codes) => {
                self.wishes.extend(codes.iter().map(|code| (queue_id, Some(*code), number, id)));
            }
            None => {
                self.wishes.insert((queue_id, None, number, id));
            }
        }
        self.waiting.insert(id, Pop { group, queue_id, filter, wake });
    }

    /// Removes, for each group that a message matches, the pop that has waited longest.
    fn take_due(&mut self, arrival: &Arrival, due: &mut Vec<oneshot::Sender<()>>) {
        let mut found: SmallVec<[(Id, Id); 8]> = SmallVec::new();
        for queue_id in [-1, arrival.queue_id] {
            for code in [None, Some(arrival.tags_code)] {
                let mut from = (queue_id, code, Id(0), Id(0));
                let end = (queue_id, code, Id(u64::MAX), Id(u64::MAX));
                while let Some((.., group, id)) = self.wishes.range(from..end).next() {
                    found.push((*group, *id));
                    from = (queue_id, code, *group, Id(u64::MAX));
                }
            }
        }
        found.sort_unstable();
        found.dedup_by_key(|(group, _)| *group);
        for (_, id) in found {
            due.extend(self.take(id).map(|pop| pop.wake));
        }
    }

    /// Removes the pop of a group that has waited longest.
    fn take_first(&mut self, group: &str) -> Option<oneshot::Sender<()>> {
        let first = *self.groups.get(group)?.waiting.first()?;
        self.take(first).map(|pop| pop.wake)
    }

    fn take(&mut self, id: Id) -> Option<Pop> {
        let pop = self.waiting.remove(&id)?;
        let group = self.groups.get_mut(&pop.group)?;
        let number = group.number;
        group.waiting.remove(&id);
        if let Some(count) = group.by_queue.get_mut(&pop.queue_id) {
            *count -= 1;
            if *count == 0 {
                group.by_queue.remove(&pop.queue_id);
            }
        }
        if group.waiting.is_empty() {
            self.groups.remove(&pop.group);
        }
        match pop.filter.codes() {
            Some(codes) => {
                for code in codes {
                    self.wishes.remove(&(pop.queue_id, Some(*code), number, id));
                }
            }
            None => {
                self.wishes.remove(&(pop.queue_id, None, number, id));
            }
        }
        Some(pop)
    }
}

impl Held {
    /// Returns once the request is woken, by a message or for another reason.
    pub async fn woken(&mut self) {
        let _ = (&mut self.woken).await;
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.hold.held.fetch_sub(1, Ordering::SeqCst);
        let mut table = self.hold.table.lock();
        let Some(topic) = table.get_mut(&self.topic) else { return };
        let mut next = None;
        match self.place {
            Place::Pops { ref group } => {
                if topic.pops.take(self.id).is_none() && !self.woken.is_terminated() {
                    next = topic.pops.take_first(group);
                }
            }
            Place::Queue(queue_id, offset) => {
                let Some(queue) = topic.queues.get_mut(&queue_id) else { return };
                queue.take(offset, self.id);
                if queue.is_empty() {
                    topic.queues.remove(&queue_id);
                }
            }
        }
        if topic.queues.is_empty() && topic.pops.waiting.is_empty() {
            table.remove(&self.topic);
        }
        drop(table);
        drop(next);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp;
    use std::hash::{Hash, Hasher};

    use super::*;
    use crate::store::PhysicalOffset;

    thread_local! {
        static LOOKS: Cell<u64> = const { Cell::new(0) };
    }

    /// The number of a waiter, which counts how often this thread has compared or hashed one.
    #[derive(Clone, Copy, Debug)]
    pub(super) struct CountedId(pub(super) u64);

    impl CountedId {
        fn look(self) -> u64 {
            LOOKS.set(LOOKS.get() + 1);
            self.0
        }
    }

    impl Ord for CountedId {
        fn cmp(&self, other: &Self) -> cmp::Ordering {
            self.look().cmp(&other.0)
        }
    }

    impl PartialOrd for CountedId {
        fn partial_cmp(&self, other: &Self) -> Option<cmp::Ordering> {
            Some(self.cmp(other))
        }
    }

    impl PartialEq for CountedId {
        fn eq(&self, other: &Self) -> bool {
            self.look() == other.0
        }
    }

    impl Eq for CountedId {}

    impl Hash for CountedId {
        fn hash<H: Hasher>(&self, state: &mut H) {
            self.look().hash(state);
        }
    }

    /// Returns how often `what` compares or hashes numbers of waiters.
    fn looks(what: impl FnOnce()) -> u64 {
        let before = LOOKS.get();
        what();
        LOOKS.get() - before
    }

    fn arrival(queue_id: i32, max_offset: i64, tags_code: i64) -> Arrival {
        Arrival {
            topic: "T".into(),
            queue_id,
            max_offset: QueueOffset(max_offset),
            physical_offset: PhysicalOffset(0),
            tags_code,
            store_timestamp: 0,
        }
    }

    /// Only an arrival in the same queue, past the offset and accepted by the filter wakes; the table is empty then.
    #[tokio::test]
    async fn wakes_for_the_right_message() {
        let hold = Arc::new(PullHold::default());
        let mut held = hold.hold("T", 1, QueueOffset(5), Arc::new(Filter::compile("TAG", "a || b").unwrap()));
        hold.arrived(&[arrival(0, 9, 97), arrival(1, 5, 97), arrival(1, 6, 99)]);
        assert!(futures_util::FutureExt::now_or_never(held.woken()).is_none());
        hold.arrived(&[arrival(1, 7, 98)]);
        held.woken().await;
        drop(held);
        assert!(hold.is_empty() && hold.table.lock().is_empty());
    }

    /// A pull that filters by tags is woken by any of them, even one named twice, and leaves no entry for the others. A
    /// pull for no tag at all is not woken.
    #[tokio::test]
    async fn wakes_by_tag() {
        let hold = Arc::new(PullHold::default());
        let pull =
            |tags: &str| hold.hold("T", 1, QueueOffset(0), Arc::new(Filter::compile("TAG", tags).unwrap()));
        let mut pulls = [pull("a || b || a"), pull("b"), pull("c"), pull("||"), pull("*")];
        hold.arrived(&[arrival(1, 1, 98)]);
        let woken = pulls.each_mut().map(|it| futures_util::FutureExt::now_or_never(it.woken()).is_some());
        assert_eq!(woken, [true, true, false, false, true]);
        let left: Vec<i64> =
            hold.table.lock()["T"].queues[&1].by_code.iter().map(|(code, ..)| *code).collect();
        assert_eq!(left, [99]);
        drop(pulls);
        assert!(hold.is_empty() && hold.table.lock().is_empty());
    }

    /// One pop of each group is woken, the longest waiting first, and only for its queue.
    #[tokio::test]
    async fn wakes_one_pop_of_a_group() {
        let hold = Arc::new(PullHold::default());
        let pop = |group, queue_id| hold.hold_pop("T", group, queue_id, Arc::new(Filter::ALL));
        let mut pops = [pop("g", 3), pop("g", -1), pop("g", -1), pop("h", -1)];
        hold.arrived(&[arrival(1, 1, 0)]);
        let woken = pops.each_mut().map(|it| futures_util::FutureExt::now_or_never(it.woken()).is_some());
        assert_eq!(woken, [false, true, false, true]);
        assert_eq!((hold.pops("T", "g", 3), hold.pops("T", "g", -1), hold.pops("T", "h", -1)), (1, 1, 0));
        hold.wake_pop("T", "g");
        pops[0].woken().await;
        drop(pops);
        assert!(hold.is_empty() && hold.table.lock().is_empty());
    }

    /// A pop can be cancelled, or end with other messages, between an arrival and its own next read.
    #[tokio::test]
    async fn an_unused_wake_up_goes_to_the_next_pop() {
        for (arrives, is_awaited, is_passed_on) in
            [(true, false, true), (true, true, false), (false, false, false)]
        {
            let hold = Arc::new(PullHold::default());
            let [mut first, mut second] =
                [(); 2].map(|()| hold.hold_pop("T", "g", -1, Arc::new(Filter::ALL)));
            if arrives {
                hold.arrived(&[arrival(1, 1, 0)]);
            }
            if is_awaited {
                first.woken().await;
            }
            drop(first);
            assert_eq!(futures_util::FutureExt::now_or_never(second.woken()).is_some(), is_passed_on);
            drop(second);
            assert!(hold.is_empty() && hold.table.lock().is_empty());
        }
    }

    /// A retry wakes one pop of each group that can own it, whatever its queue and filter. A reset of their offsets in the
    /// retry topic wakes all of them.
    #[tokio::test]
    async fn a_retry_topic_wakes_the_pops_of_its_groups() {
        for (retry_topic, by_arrival, by_reset) in [
            ("%RETRY%a_b_c", [true, false, true, false], [true, true, true, false]),
            ("%RETRY%a+b_c", [true, false, false, false], [true, true, false, false]),
            ("%RETRY%a", [false; 4], [false; 4]),
            ("a_b_c", [false; 4], [false; 4]),
        ] {
            let hold = Arc::new(PullHold::default());
            let filter = Arc::new(Filter::compile("TAG", "x").unwrap());
            let mut pops = [("a", "b_c"), ("a", "b_c"), ("a_b", "c"), ("a", "c")]
                .map(|(group, topic)| hold.hold_pop(topic, group, 3, filter.clone()));
            let mut is_woken = [false; 4];
            let mut woken = || {
                for (pop, is_woken) in pops.iter_mut().zip(&mut is_woken) {
                    *is_woken = *is_woken || futures_util::FutureExt::now_or_never(pop.woken()).is_some();
                }
                is_woken
            };
            hold.arrived(&[Arrival { topic: retry_topic.into(), ..arrival(0, 1, 0) }]);
            assert_eq!(woken(), by_arrival, "{retry_topic}");
            hold.wake_topic(retry_topic);
            assert_eq!(woken(), by_reset, "{retry_topic}");
            drop(pops);
            assert!(hold.is_empty() && hold.table.lock().is_empty());
        }
    }

    /// Dropping a held pull, as the end of its connection does, removes it from the table; waking all ends every wait.
    #[tokio::test]
    async fn leaves_nothing_behind() {
        let hold = Arc::new(PullHold::default());
        drop(hold.hold("T", 1, QueueOffset(0), Arc::new(Filter::ALL)));
        assert!(hold.table.lock().is_empty());
        let mut held = hold.hold("T", 1, QueueOffset(0), Arc::new(Filter::ALL));
        hold.wake_all();
        held.woken().await;
        drop(held);
        assert_eq!(hold.len(), 0);
    }

    /// However many others wait, removing a waiter costs no more, and an arrival touches only the waiters that it
    /// wakes: not pulls at later offsets or for other tags, nor pops of other queues.
    #[tokio::test]
    async fn a_crowd_holds_nobody_up() {
        const CROWD: u64 = 20_000;
        let hold = Arc::new(PullHold::default());
        let tag = |tags| Arc::new(Filter::compile("TAG", tags).unwrap());
        let (a, b, all) = (tag("a"), tag("b || c"), Arc::new(Filter::ALL));
        let mut crowd = Vec::new();
        for at in 0..CROWD {
            crowd.push(match at % 4 {
                0 => hold.hold("T", 1, QueueOffset(9), all.clone()),
                1 => hold.hold("T", 1, QueueOffset(0), b.clone()),
                2 => hold.hold_pop("T", &format!("g{at}"), 2, all.clone()),
                _ => hold.hold_pop("T", "g", -1, b.clone()),
            });
        }
        let mut mine = [
            hold.hold("T", 1, QueueOffset(0), a.clone()),
            hold.hold("T", 1, QueueOffset(0), all.clone()),
            hold.hold_pop("T", "g", -1, a),
            hold.hold_pop("T", "h", 1, all),
        ];
        let arriving = looks(|| hold.arrived(&[arrival(1, 1, 97)]));
        for held in &mut mine {
            held.woken().await;
        }
        assert!(arriving < 1_000, "{arriving} looks for a message that wakes four");
        assert!(crowd.iter_mut().all(|it| futures_util::FutureExt::now_or_never(it.woken()).is_none()));
        let asking = looks(|| assert_eq!(hold.pops("T", "g", -1), CROWD as usize / 4));
        assert!(asking < 100, "{asking} looks for a number");
        let leaving = looks(|| crowd.drain(..).for_each(drop));
        assert!(leaving < CROWD * 500, "{leaving} looks for {CROWD} who leave");
        drop(mine);
        assert!(hold.is_empty() && hold.table.lock().is_empty());
    }
}
