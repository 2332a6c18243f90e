//! Dispatch of a burst that begins many queues. Each needs a directory, which is a third of its cost, so a second thread
//! creates the directories while the dispatcher creates the files.

use std::sync::Arc;

use super::MessageStore;
use super::consume_queue::ConsumeQueue;

/// Fewer new queues are not worth a thread.
pub(super) const NEW_QUEUES_MIN: usize = 8;

impl MessageStore {
    /// Dispatches the confirmed log if many of `queues` are new, and otherwise does nothing. Each must have a confirmed record.
    #[inline]
    pub(super) fn dispatch_new_queues<'a>(
        &self,
        queues: impl ExactSizeIterator<Item = &'a Arc<ConsumeQueue>>,
    ) {
        // The queues of a temporary store begin in memory.
        if queues.len() < NEW_QUEUES_MIN || self.is_temporary() {
            return;
        }
        let mut new: Vec<&Arc<ConsumeQueue>> = Vec::new();
        for queue in queues.filter(|queue| queue.max() == 0) {
            if !new.iter().any(|other| Arc::ptr_eq(other, queue)) {
                new.push(queue);
            }
        }
        if new.len() >= NEW_QUEUES_MIN {
            self.dispatch_with_helper(&new);
        }
    }

    #[cold]
    fn dispatch_with_helper(&self, new: &[&Arc<ConsumeQueue>]) {
        // Held until the helper has ended, so that it cannot bring back the directory of a deleted queue.
        let mut dispatcher = self.hold_dispatch();
        // The dispatcher needs the first directory at once. It repeats whatever fails here, and reports the error.
        let create = || {
            let mut later = new[1..].iter().filter(|queue| !queue.is_dead());
            let _ = later.try_for_each(|queue| queue.create_dir(self.queues.space()));
        };
        std::thread::scope(|scope| {
            let _ = std::thread::Builder::new().name("store-dirs".to_owned()).spawn_scoped(scope, create);
            self.dispatch_held(&mut dispatcher);
        });
    }
}
