//! The last step of opening a store: flushing its checkpoint, which a server overlaps with building its broker.
//!
//! The marks that recovery sets must be on the disk before the first put. Without them, recovery after a power failure could
//! keep a torn record. Every opening flushes, because one that failed or was killed may have left them only in the page cache.

use std::sync::Arc;

use super::{Error, MessageStore};

/// A recovered store that must not take a put yet.
#[must_use]
pub(crate) struct Opening(pub(super) Arc<MessageStore>);

impl Opening {
    /// Returns the store once it can take puts.
    pub(crate) fn finish(self) -> Result<Arc<MessageStore>, Error> {
        self.flush().map(|()| self.0)
    }

    /// Does the same while `work` runs, which must not put. Drops the result of `work` if the flush fails.
    pub(crate) fn finish_during<T>(self, work: impl FnOnce(Arc<MessageStore>) -> T) -> Result<T, Error> {
        let Self(store) = &self;
        if store.is_temporary() {
            return self.finish().map(work);
        }
        let end = store.log.written();
        std::thread::scope(|scope| {
            let flushing = std::thread::Builder::new()
                .spawn_scoped(scope, || self.flush())
                .map_err(Error::io("start a thread for", &store.options().checkpoint_file))?;
            let result = work(Arc::clone(store));
            debug_assert_eq!(store.log.written(), end, "a put came before the checkpoint's flush");
            flushing.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map(|()| result)
        })
    }

    fn flush(&self) -> Result<(), Error> {
        self.0.checkpoint.flush(&*self.0.disk)
    }
}
