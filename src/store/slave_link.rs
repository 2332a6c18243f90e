//! Gives a master's deletions to the slave in the same process. The commit log does not carry them, so the slave would
//! serve a deleted topic's messages once the topic exists again.
//!
//! A running slave deletes a topic before its master accepts the next message. A starting one reads the master's
//! `topics.deleted`.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::deleted::{ALL, DeletedTopics};
use super::dispatch::Dispatcher;
use super::{Deletion, DeletionKind, Error, Leftovers, MessageStore, StoreOptions};

/// Connects the two stores while either is stopped and opened again. Locked after the master's locks and before the slave's.
#[derive(Clone, Default)]
pub(crate) struct SlaveLink(Arc<Mutex<Weak<MessageStore>>>);

/// A store's end of the link.
pub(super) enum LinkEnd {
    Master(SlaveLink),
    Slave { master: Box<StoreOptions> },
}

impl SlaveLink {
    pub(crate) fn attach_master(&self, master: &MessageStore) {
        let _ = master.link.set(LinkEnd::Master(self.clone()));
    }

    /// Opens the slave's store with `open`, and applies the deletions that it has missed. Blocks.
    pub(crate) fn open_slave(
        &self,
        master: &StoreOptions,
        open: &dyn Fn() -> Result<Arc<MessageStore>, Error>,
    ) -> Result<Arc<MessageStore>, Error> {
        let mut slave = open()?;
        if slave.missed_deletions(master).iter().any(|deletion| slave.must_rebuild_for(deletion)) {
            let options = slave.options();
            slave.stop();
            drop(slave);
            super::clear_like(&options, master)?;
            slave = open()?;
        }
        let _ = slave.link.set(LinkEnd::Slave { master: Box::new(master.clone()) });
        let mut attached = self.0.lock();
        slave.copy_deletions(&mut slave.hold_dispatch())?;
        *attached = Arc::downgrade(&slave);
        Ok(slave)
    }

    /// Ends the master's access to `store`, if that is the slave's. Call before it stops.
    pub(crate) fn detach(&self, store: &MessageStore) {
        if matches!(store.link.get(), Some(LinkEnd::Slave { .. })) {
            *self.0.lock() = Weak::new();
        }
    }
}

impl MessageStore {
    /// Repeats the last deletion of this kind on the running slave, in the order that [`MessageStore::apply_deletion`] requires.
    /// Blocks.
    pub(crate) fn delete_on_slave(&self, topic: &str, kind: DeletionKind) -> Result<(), Error> {
        let Some(LinkEnd::Master(link)) = self.link.get() else { return Ok(()) };
        let deletion = Deletion { topic: topic.to_owned(), before: self.deleted().end_of(topic), kind };
        let attached = link.0.lock();
        attached.upgrade().map_or(Ok(()), |slave| slave.apply_deletion(&deletion))
    }

    /// Clears the running slave too, if its queues have the whole log up to `end`. The caller holds the put lock.
    pub(super) fn clear_slave(&self, end: i64, goes: &dyn Fn(&str) -> bool) -> Option<Leftovers> {
        let Some(LinkEnd::Master(link)) = self.link.get() else { return None };
        let attached = link.0.lock();
        let slave = attached
            .upgrade()
            .filter(|slave| slave.log.written() == end && slave.dispatched_end().0 == end)?;
        slave
            .clear_by_name(goes)
            .inspect_err(|cause| tracing::warn!("cannot clear the running slave: {cause}"))
            .ok()
    }

    /// Hides the messages of emptied topics in a range that was just dispatched. Dispatch itself skips only deleted topics.
    #[cold]
    pub(super) fn hide_late_arrivals(&self, deleted: &DeletedTopics, dispatched: Range<i64>) {
        let Some(LinkEnd::Slave { .. }) = self.link.get() else { return };
        for (topic, before) in deleted.emptied().iter().filter(|(_, before)| **before > dispatched.start) {
            if let Err(cause) = self.hide_emptied(topic, dispatched.end.min(*before)) {
                tracing::error!(topic, "cannot hide the messages of an emptied topic on the slave: {cause}");
            }
        }
    }

    fn missed_deletions(&self, master: &StoreOptions) -> Vec<Deletion> {
        let (masters, own) = (DeletedTopics::load(master), self.deleted());
        let is_applied = |deletion: &Deletion| match deletion.kind {
            DeletionKind::Topic => own.has_removed(&deletion.topic, deletion.before),
            DeletionKind::Messages => own.end_of(&deletion.topic) >= deletion.before,
        };
        masters.all().filter(|deletion| deletion.before > self.log.min() && !is_applied(deletion)).collect()
    }

    /// Says whether removing a topic's queues is not enough for a missed deletion: they may have later messages, or a reset
    /// concerns all of them.
    fn must_rebuild_for(&self, Deletion { topic, before, kind }: &Deletion) -> bool {
        let end = self.log.written();
        *kind == DeletionKind::Topic
            && (*before < end || topic == ALL && self.cleared.load(Ordering::Relaxed) < end)
    }

    /// Hides what the master has deleted, also the part that this slave has yet to receive. Nothing may be appended meanwhile.
    pub(super) fn copy_deletions(&self, dispatcher: &mut Dispatcher) -> Result<(), Error> {
        let Some(LinkEnd::Slave { master }) = self.link.get() else { return Ok(()) };
        let mut missed = self.missed_deletions(master);
        missed.retain(|deletion| !self.must_rebuild_for(deletion));
        for deletion @ Deletion { topic, before, kind } in &missed {
            if *kind == DeletionKind::Messages {
                self.hide_emptied(topic, *before)?;
            } else if topic == ALL {
                self.cleared.store(*before, Ordering::Relaxed);
            } else if self.queues.has_topic(topic) {
                self.queues.delete_topic(topic)?;
                self.lmqs.delete_parent(topic, *before);
            }
            self.deleted().insert(deletion);
            dispatcher.deleted_until = dispatcher.deleted_until.max(*before);
        }
        if missed.is_empty() { Ok(()) } else { self.deleted().write(&*self.disk) }
    }
}
