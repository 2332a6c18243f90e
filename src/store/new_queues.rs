//! Creates the files of a burst that begins many queues. That is most of its cost, so two threads share it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::MessageStore;
use super::consume_queue::ConsumeQueue;

/// Fewer new queues are not worth a thread.
pub(super) const NEW_QUEUES_MIN: usize = 8;

impl MessageStore {
    /// Creates the first files of the new ones among `queues`, if they are many. Each must have a confirmed record.
    #[inline]
    pub(super) fn create_new_queues<'a>(&self, queues: impl ExactSizeIterator<Item = &'a Arc<ConsumeQueue>>) {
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
            self.create_on_two_threads(&new);
        }
    }

    #[cold]
    fn create_on_two_threads(&self, new: &[&Arc<ConsumeQueue>]) {
        // Keeps queues from being deleted or appended to meanwhile.
        let _dispatcher = self.hold_dispatch();
        let next = AtomicUsize::new(0);
        let create = || {
            let mut share = std::iter::from_fn(|| new.get(next.fetch_add(1, Ordering::Relaxed)));
            // Dispatch repeats whatever fails here, and reports the error.
            let _ = share.try_for_each(|queue| queue.create_first_file(self.queues.space()));
        };
        std::thread::scope(|scope| {
            let _ = std::thread::Builder::new().name("store-queues".to_owned()).spawn_scoped(scope, create);
            create();
        });
    }
}
