//! Writes `subscriptionGroup.json`, and finds the groups that have changed since the last time.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use crate::broker::persist::{self, PersistError};
use crate::broker::table_file::TableFile;
use crate::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};

#[derive(Default)]
pub(super) struct GroupsFile {
    /// The groups in `text` by address; a change gives a group a new one.
    printed: foldhash::HashMap<usize, Arc<SubscriptionGroupConfig>>,
    text: TableFile,
}

impl GroupsFile {
    /// Writes the file with these groups and the other fields of `frame`. Blocks.
    pub(super) fn save(
        &mut self,
        path: &Path,
        frame: &SubscriptionGroupWrapper,
        groups: Vec<Arc<SubscriptionGroupConfig>>,
    ) -> Result<(), PersistError> {
        let current = groups.into_iter().map(|config| (Arc::as_ptr(&config).addr(), config)).collect();
        let previous = std::mem::replace(&mut self.printed, current);
        let removed = previous.iter().filter(|(address, _)| !self.printed.contains_key(address));
        let added = self.printed.iter().filter(|(address, _)| !previous.contains_key(address));
        let mut changes = BTreeMap::new();
        changes.extend(removed.map(|(_, config)| (&*config.group_name, None)));
        changes.extend(added.map(|(_, config)| (&*config.group_name, Some(&**config))));
        self.text.update(&changes);
        persist::save_text(path, self.text.print(frame))
    }
}
