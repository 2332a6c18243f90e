//! Which client subscribes to which lite topic, which lite topics are blocked, and which may have messages for whom.
//!
//! A lite topic that may have a backlog is *offered*: it enters the inbox of each subscriber, or the one inbox of a wildcard
//! group. A receive looks only at its inbox, so idle lite topics cost it nothing. An offer may be stale, but is never missing:
//! whoever adds a message, a subscriber, or ends a block, offers afterwards. Lite topics are named by their LMQs here.
//! Mirrors `LiteSubscriptionRegistryImpl` and `LiteEventDispatcher`.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use smallvec::SmallVec;
use tokio::sync::Notify;

use super::batch::Batch;
use crate::remoting::Peer;

/// Evictions that are remembered for one client.
const EVICTIONS_MAX: usize = 100_000;
/// Stale entries that an inbox may have besides one for each subscription.
const STALE_MAX: usize = 64;

/// The groups that have lite clients or messages in flight.
#[derive(Default)]
pub(super) struct Table {
    groups: HashMap<Arc<str>, Group>,
    by_parent: HashMap<Box<str>, Vec<Arc<str>>>,
}

/// The state of one group.
#[derive(Default)]
pub(super) struct Group {
    pub(super) parent: Box<str>,
    /// The inbox of all members, in a wildcard group.
    wildcard: Option<Inbox>,
    clients: HashMap<Arc<str>, Client>,
    /// Clients that have synchronized their subscriptions.
    members: usize,
    /// Pairs of a client and a lite topic.
    pub(super) subscriptions: usize,
    topics: HashMap<Arc<str>, Entry>,
    /// The lite topics that are offered later, most because their block ends then.
    due: BTreeSet<(i64, Arc<str>)>,
    /// The lite topics of each attempt ID.
    attempts: HashMap<Arc<str>, SmallVec<[Arc<str>; 1]>>,
}

/// A client that has subscribed, or only tried to receive.
#[derive(Default)]
pub(super) struct Client {
    /// Where it is notified of evictions; `None` until it synchronizes its subscriptions.
    pub(super) peer: Option<Arc<Peer>>,
    pub(super) names: HashSet<Arc<str>>,
    /// Lite topics that another client has taken from it.
    pub(super) evicted: HashSet<Arc<str>>,
    inbox: Inbox,
    /// By [`crate::clock::Clock::liveness_ms`], as is the next one.
    pub(super) last_sync_ms: i64,
    pub(super) last_receive_ms: Option<i64>,
}

#[derive(Default)]
struct Inbox {
    offered: VecDeque<Arc<str>>,
    wake: Arc<Notify>,
}

/// One lite topic in one group; removed when all fields are empty.
#[derive(Default)]
struct Entry {
    subscribers: SmallVec<[Subscriber; 1]>,
    /// Whether it is in the inbox of a wildcard group.
    is_offered: bool,
    batch: Option<Box<Batch>>,
}

struct Subscriber {
    client_id: Arc<str>,
    is_offered: bool,
}

impl Table {
    pub(super) fn get(&self, group: &str) -> Option<&Group> {
        self.groups.get(group)
    }

    pub(super) fn get_mut(&mut self, group: &str) -> Option<&mut Group> {
        self.groups.get_mut(group)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    pub(super) fn groups_mut(&mut self) -> impl Iterator<Item = &mut Group> {
        self.groups.values_mut()
    }

    /// Returns the names of the groups that have subscribers.
    pub(super) fn subscribed_groups(&self) -> Vec<Arc<str>> {
        self.groups.iter().filter(|(_, group)| group.members > 0).map(|(name, _)| name.clone()).collect()
    }

    /// Returns a group. One with another parent or kind starts anew, and its clients' next synchronization fills it.
    pub(super) fn ensure(&mut self, group: &str, parent: &str, is_wildcard: bool) -> &mut Group {
        let is_current = |known: &Group| *known.parent == *parent && known.is_wildcard() == is_wildcard;
        if !self.groups.get(group).is_some_and(is_current) {
            self.remove(group);
            let name = Arc::<str>::from(group);
            self.by_parent.entry(parent.into()).or_default().push(name.clone());
            let wildcard = is_wildcard.then(Inbox::default);
            self.groups.insert(name, Group { parent: parent.into(), wildcard, ..Group::default() });
        }
        self.groups.get_mut(group).expect("it was just inserted")
    }

    pub(super) fn remove(&mut self, group: &str) {
        let Some(gone) = self.groups.remove(group) else { return };
        if let Some(groups) = self.by_parent.get_mut(&gone.parent) {
            groups.retain(|known| **known != *group);
            if groups.is_empty() {
                self.by_parent.remove(&gone.parent);
            }
        }
    }

    /// Removes the groups that have neither clients nor messages in flight.
    pub(super) fn remove_unused(&mut self) {
        let unused = self.groups.iter().filter(|(_, it)| it.clients.is_empty() && it.topics.is_empty());
        for group in unused.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.remove(&group);
        }
    }

    pub(super) fn for_groups_of(&mut self, parent: &str, change: &mut dyn FnMut(&mut Group)) {
        for name in self.by_parent.get(parent).into_iter().flatten() {
            if let Some(group) = self.groups.get_mut(name) {
                change(group);
            }
        }
    }
}

impl Inbox {
    fn push(&mut self, lmq: &Arc<str>) {
        self.offered.push_back(lmq.clone());
        self.wake.notify_one();
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.wake.notify_waiters();
    }
}

impl Entry {
    fn is_blocked(&self) -> bool {
        self.batch.as_ref().is_some_and(|batch| batch.due_ms.is_some())
    }

    fn is_empty(&self) -> bool {
        self.subscribers.is_empty() && !self.is_offered && self.batch.is_none()
    }
}

/// Clients and subscriptions.
impl Group {
    pub(super) fn is_wildcard(&self) -> bool {
        self.wildcard.is_some()
    }

    pub(super) fn clients(&self) -> &HashMap<Arc<str>, Client> {
        &self.clients
    }

    pub(super) fn client_mut(&mut self, client_id: &str) -> Option<&mut Client> {
        self.clients.get_mut(client_id)
    }

    /// Adds a client unless it is known, and returns its shared ID.
    pub(super) fn enter(&mut self, client_id: &str, now_ms: i64) -> Arc<str> {
        if let Some((known, _)) = self.clients.get_key_value(client_id) {
            return known.clone();
        }
        let client_id = Arc::<str>::from(client_id);
        self.clients.insert(client_id.clone(), Client { last_sync_ms: now_ms, ..Client::default() });
        client_id
    }

    /// Makes a known client a member; says whether it is the first one.
    pub(super) fn join(&mut self, client_id: &str, peer: &Arc<Peer>, now_ms: i64) -> bool {
        let Some(client) = self.clients.get_mut(client_id) else { return false };
        client.last_sync_ms = now_ms;
        if client.peer.replace(peer.clone()).is_some() {
            return false;
        }
        if self.wildcard.is_some() {
            // Its receives must wait at the group's inbox from now on.
            client.inbox = Inbox::default();
        }
        self.members += 1;
        self.members == 1
    }

    /// Removes a client with its subscriptions. Its messages stay in flight until their invisible time ends.
    pub(super) fn leave(&mut self, client_id: &str) {
        let Some(client) = self.clients.remove(client_id) else { return };
        self.members -= usize::from(client.peer.is_some());
        for lmq in &client.names {
            self.remove_subscriber(client_id, lmq);
        }
        let Some(inbox) = &mut self.wildcard else { return };
        inbox.wake.notify_waiters();
        if self.members == 0 {
            inbox.offered = VecDeque::new();
            self.topics.retain(|_, entry| {
                entry.is_offered = false;
                !entry.is_empty()
            });
        }
    }

    /// Subscribes a known client; returns the shared name of the lite topic if the subscription is new.
    pub(super) fn subscribe(&mut self, client_id: &Arc<str>, lmq: &Arc<str>) -> Option<Arc<str>> {
        let client = self.clients.get_mut(client_id)?;
        let lmq = self.topics.get_key_value(lmq).map_or(lmq, |(known, _)| known).clone();
        if !client.names.insert(lmq.clone()) {
            return None;
        }
        client.evicted.remove(&lmq);
        let subscriber = Subscriber { client_id: client_id.clone(), is_offered: false };
        self.topics.entry(lmq.clone()).or_default().subscribers.push(subscriber);
        self.subscriptions += 1;
        Some(lmq)
    }

    /// Says whether the client had the subscription.
    pub(super) fn unsubscribe(&mut self, client_id: &str, lmq: &str) -> bool {
        let Some(Client { names, evicted, inbox, .. }) = self.clients.get_mut(client_id) else {
            return false;
        };
        evicted.remove(lmq);
        if !names.remove(lmq) {
            return false;
        }
        if inbox.offered.len() > 2 * names.len() + STALE_MAX {
            let mut seen = HashSet::new();
            inbox.offered.retain(|lmq| names.contains(lmq) && seen.insert(lmq.clone()));
        }
        self.remove_subscriber(client_id, lmq);
        true
    }

    fn remove_subscriber(&mut self, client_id: &str, lmq: &str) {
        if let Some(entry) = self.topics.get_mut(lmq) {
            entry.subscribers.retain(|subscriber| *subscriber.client_id != *client_id);
            self.subscriptions -= 1;
            self.prune(lmq);
        }
    }

    /// Takes a lite topic from all clients but one, and returns them.
    pub(super) fn evict_others(&mut self, client_id: &str, lmq: &Arc<str>) -> Vec<(Arc<str>, Arc<Peer>)> {
        let mut evicted = Vec::new();
        for other in self.subscribers(lmq).into_iter().filter(|other| **other != *client_id) {
            self.unsubscribe(&other, lmq);
            let Some(client) = self.clients.get_mut(&other) else { continue };
            if client.evicted.len() < EVICTIONS_MAX {
                client.evicted.insert(lmq.clone());
            }
            evicted.extend(client.peer.clone().map(|peer| (other, peer)));
        }
        evicted
    }

    /// Returns the clients that may receive a lite topic.
    pub(super) fn subscribers(&self, lmq: &str) -> Vec<Arc<str>> {
        if self.is_wildcard() {
            let members = self.clients.iter().filter(|(_, client)| client.peer.is_some());
            return members.map(|(client_id, _)| client_id.clone()).collect();
        }
        let subscribers = self.topics.get(lmq).into_iter().flat_map(|entry| &entry.subscribers);
        subscribers.map(|subscriber| subscriber.client_id.clone()).collect()
    }

    pub(super) fn has_subscriber(&self, lmq: &str) -> bool {
        if self.is_wildcard() {
            return self.members > 0;
        }
        self.topics.get(lmq).is_some_and(|entry| !entry.subscribers.is_empty())
    }

    /// Returns the lite topics that clients have subscribed to by name.
    pub(super) fn subscribed(&self) -> impl Iterator<Item = &Arc<str>> {
        self.topics.iter().filter(|(_, entry)| !entry.subscribers.is_empty()).map(|(lmq, _)| lmq)
    }

    fn prune(&mut self, lmq: &str) {
        if self.topics.get(lmq).is_some_and(Entry::is_empty) {
            self.topics.remove(lmq);
        }
    }
}

/// Inboxes.
impl Group {
    /// Puts a lite topic into the inboxes of its subscribers, unless it is blocked.
    pub(super) fn offer(&mut self, lmq: &Arc<str>) {
        if let Some(inbox) = &mut self.wildcard {
            if self.members > 0 {
                let entry = self.topics.entry(lmq.clone()).or_default();
                if !entry.is_blocked() && !std::mem::replace(&mut entry.is_offered, true) {
                    inbox.push(lmq);
                }
            }
            return;
        }
        let Some(entry) = self.topics.get_mut(lmq).filter(|entry| !entry.is_blocked()) else { return };
        // The order of the wake-ups decides who gets the batch.
        if entry.subscribers.len() > 1 {
            entry.subscribers.rotate_left(1);
        }
        for subscriber in entry.subscribers.iter_mut().filter(|subscriber| !subscriber.is_offered) {
            if let Some(client) = self.clients.get_mut(&subscriber.client_id) {
                subscriber.is_offered = true;
                client.inbox.push(lmq);
            }
        }
    }

    /// Offers a lite topic at a later time.
    pub(super) fn offer_at(&mut self, lmq: &Arc<str>, due_ms: i64) {
        self.due.insert((due_ms, lmq.clone()));
    }

    fn inbox_mut(&mut self, client_id: &str) -> Option<&mut Inbox> {
        let client = self.clients.get_mut(client_id)?;
        Some(self.wildcard.as_mut().filter(|_| client.peer.is_some()).unwrap_or(&mut client.inbox))
    }

    /// Returns what wakes a client's receives, and whether its inbox has more entries.
    pub(super) fn inbox_of(&mut self, client_id: &str) -> Option<(Arc<Notify>, bool)> {
        self.inbox_mut(client_id).map(|inbox| (inbox.wake.clone(), !inbox.offered.is_empty()))
    }

    /// Takes the next lite topic that is not blocked from a client's inbox.
    pub(super) fn next_offered(&mut self, client_id: &str) -> Option<Arc<str>> {
        loop {
            let lmq = self.inbox_mut(client_id)?.offered.pop_front()?;
            let Some(entry) = self.topics.get_mut(&lmq) else { continue };
            let subscriber = entry.subscribers.iter_mut().find(|it| *it.client_id == *client_id);
            let is_offered = subscriber.map_or(&mut entry.is_offered, |it| &mut it.is_offered);
            let is_valid = std::mem::take(is_offered) && !entry.is_blocked();
            if entry.is_empty() {
                self.topics.remove(&lmq);
            }
            if is_valid {
                return Some(lmq);
            }
        }
    }

    /// Returns the lite topics that are offered or blocked; some may occur twice.
    pub(super) fn active(&self) -> impl Iterator<Item = &Arc<str>> {
        let inboxes = self.clients.values().map(|client| &client.inbox).chain(&self.wildcard);
        inboxes.flat_map(|inbox| &inbox.offered).chain(self.due.iter().map(|(_, lmq)| lmq))
    }
}

/// Messages in flight.
impl Group {
    pub(super) fn batch(&self, lmq: &str) -> Option<&Batch> {
        self.topics.get(lmq)?.batch.as_deref()
    }

    pub(super) fn batch_mut(&mut self, lmq: &str) -> Option<&mut Batch> {
        self.topics.get_mut(lmq)?.batch.as_deref_mut()
    }

    /// Returns the batches that block their lite topics.
    pub(super) fn blocked(&self) -> impl Iterator<Item = (&Arc<str>, &Batch)> {
        self.due.iter().filter_map(|(due_ms, lmq)| {
            self.batch(lmq).filter(|batch| batch.due_ms == Some(*due_ms)).map(|batch| (lmq, batch))
        })
    }

    /// Returns the lite topics that a client has received with an attempt ID and may still receive, with the number of
    /// messages from the first unacknowledged one on.
    pub(super) fn of_attempt(&self, client_id: &str, attempt_id: &str) -> Vec<(Arc<str>, usize)> {
        let (Some(names), Some(client)) = (self.attempts.get(attempt_id), self.clients.get(client_id)) else {
            return Vec::new();
        };
        let repeated = |lmq: &Arc<str>| {
            let batch = self.batch(lmq).filter(|batch| *batch.client_id == *client_id)?;
            let next = batch.next_offset();
            let count = batch.messages.iter().filter(|message| message.offset >= next).count();
            (self.is_wildcard() || client.names.contains(lmq)).then(|| (lmq.clone(), count))
        };
        names.iter().filter_map(repeated).collect()
    }

    /// Blocks a lite topic for a batch, and returns the batch with its attempts counted.
    pub(super) fn deliver(&mut self, lmq: &Arc<str>, mut batch: Batch) -> &Batch {
        if let Some((_, previous)) = self.drop_batch(lmq) {
            batch.count_attempts(&previous);
        }
        if let Some(attempt_id) = &batch.attempt_id {
            self.attempts.entry(attempt_id.clone()).or_default().push(lmq.clone());
        }
        batch.due_ms = batch.visible_ms();
        self.due.extend(batch.due_ms.map(|due_ms| (due_ms, lmq.clone())));
        self.topics.entry(lmq.clone()).or_default().batch.insert(Box::new(batch))
    }

    /// Follows a change of a batch's invisible times; returns when its block ends now, if that has changed.
    pub(super) fn reschedule(&mut self, lmq: &str, now_ms: i64) -> Option<i64> {
        let batch = self.batch_mut(lmq)?;
        let due_ms = batch.visible_ms().filter(|visible_ms| *visible_ms > now_ms);
        let before = std::mem::replace(&mut batch.due_ms, due_ms);
        if before == due_ms {
            return None;
        }
        let lmq = self.topics.get_key_value(lmq)?.0.clone();
        if let Some(before) = before {
            self.due.remove(&(before, lmq.clone()));
        }
        match due_ms {
            Some(due_ms) => drop(self.due.insert((due_ms, lmq))),
            None => self.offer(&lmq),
        }
        due_ms
    }

    /// Unblocks and offers the lite topics whose invisible time has ended; returns how many.
    pub(super) fn release_due(&mut self, now_ms: i64) -> usize {
        let mut released = 0;
        while self.next_due_ms().is_some_and(|due_ms| due_ms <= now_ms)
            && let Some((_, lmq)) = self.due.pop_first()
        {
            if let Some(batch) = self.batch_mut(&lmq) {
                batch.due_ms.take_if(|due_ms| *due_ms <= now_ms);
            }
            self.offer(&lmq);
            released += 1;
        }
        released
    }

    pub(super) fn next_due_ms(&self) -> Option<i64> {
        self.due.first().map(|(due_ms, _)| *due_ms)
    }

    /// Removes a lite topic's batch without offering the lite topic; returns its shared name and the batch.
    pub(super) fn drop_batch(&mut self, lmq: &str) -> Option<(Arc<str>, Box<Batch>)> {
        let batch = self.topics.get_mut(lmq)?.batch.take()?;
        let lmq = self.topics.get_key_value(lmq)?.0.clone();
        if let Some(due_ms) = batch.due_ms {
            self.due.remove(&(due_ms, lmq.clone()));
        }
        if let Some(attempt_id) = &batch.attempt_id
            && let Some(names) = self.attempts.get_mut(attempt_id)
        {
            names.retain(|known| *known != lmq);
            if names.is_empty() {
                self.attempts.remove(attempt_id);
            }
        }
        self.prune(&lmq);
        Some((lmq, batch))
    }

    /// Returns the lite topics that have a subscriber by name, or a batch.
    pub(super) fn used(&self) -> impl Iterator<Item = &Arc<str>> {
        let used =
            self.topics.iter().filter(|(_, entry)| entry.batch.is_some() || !entry.subscribers.is_empty());
        used.map(|(lmq, _)| lmq)
    }

    /// Removes all batches. Their lite topics are offered, because new messages may have arrived behind them.
    pub(super) fn drop_batches(&mut self) {
        let busy = self.topics.iter().filter(|(_, entry)| entry.batch.is_some());
        for lmq in busy.map(|(lmq, _)| lmq.clone()).collect::<Vec<_>>() {
            self.drop_batch(&lmq);
            self.offer(&lmq);
        }
    }
}
