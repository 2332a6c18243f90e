//! Writes `topics.json`, and tells senders whether it has their topic.

use std::sync::atomic::Ordering;

use super::{Topic, TopicTable};
use crate::broker::persist::{self, PersistError};
use crate::collect::CollectTree as _;
use crate::wire::body::topic::TopicConfigSerializeWrapper;

impl TopicTable {
    /// Writes the file if it lacks a change; says whether it did. Blocks.
    pub fn save(&self) -> Result<bool, PersistError> {
        let mut printed = self.printed.lock();
        let (changes, data_version, unprinted) = {
            let state = &mut *self.state.lock();
            let changes = self.changes.load(Ordering::Acquire);
            if changes == *self.saved.borrow() {
                return Ok(false);
            }
            let now = |topic: &String| self.get(topic).filter(|_| !state.provisional.contains_key(topic));
            let unprinted: Vec<_> = state.unprinted.drain().map(|topic| (now(&topic), topic)).collect();
            (changes, state.version, unprinted)
        };
        printed.update(&unprinted.iter().map(|(config, topic)| (&**topic, config.as_deref())).collect_tree());
        let frame = TopicConfigSerializeWrapper { data_version, ..Default::default() };
        persist::save_text(&self.options.path, printed.print(&frame))?;
        self.saved.send_replace(changes);
        Ok(true)
    }

    /// Says whether the file has a topic that is not provisional. Costs one load once it has.
    #[inline]
    pub(in crate::broker) fn is_saved(&self, topic: &Topic) -> bool {
        topic.is_saved.load(Ordering::Relaxed) || self.has_been_saved(topic)
    }

    #[cold]
    fn has_been_saved(&self, topic: &Topic) -> bool {
        let saved_by = *topic.saved_by.get_or_init(|| {
            // A topic is visible before its change is counted, and both happen under this lock.
            let _state = self.state.lock();
            self.changes.load(Ordering::Acquire)
        });
        let is_saved = *self.saved.borrow() >= saved_by;
        topic.is_saved.fetch_or(is_saved, Ordering::Relaxed);
        is_saved
    }

    /// Says whether the file has every change up to now.
    pub(in crate::broker) fn is_all_saved(&self) -> bool {
        let changes = self.changes.load(Ordering::Acquire);
        *self.saved.borrow() >= changes
    }

    /// Returns a future that resolves when the file has every change up to now; `None` if it has them already.
    pub fn until_saved(&self) -> Option<impl Future<Output = ()> + Send + 'static + use<>> {
        if self.is_all_saved() {
            return None;
        }
        let changes = self.changes.load(Ordering::Acquire);
        let mut saved = self.saved.subscribe();
        Some(async move {
            let _ = saved.wait_for(|saved| *saved >= changes).await;
        })
    }
}
