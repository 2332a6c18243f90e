//! Writes `subscriptionGroup.json`. Each new group has the whole file written, so unchanged groups keep their printed text.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use crate::broker::persist::{self, PersistError};
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::fastjson::Printed;

/// Nesting depth of a group in the file.
const PRINTED_DEPTH: usize = 2;

/// Serializes as [`crate::wire::body::group::SubscriptionGroupWrapper`] does.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupsFile {
    pub(super) data_version: DataVersion,
    pub(super) forbidden_table: BTreeMap<String, BTreeMap<String, i32>>,
    #[serde(serialize_with = "by_name")]
    subscription_group_table: Vec<PrintedGroup>,
}

type PrintedGroup = (Arc<SubscriptionGroupConfig>, Printed);

fn by_name<S: Serializer>(groups: &[PrintedGroup], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(groups.iter().map(|(config, text)| (&config.group_name, text)))
}

impl GroupsFile {
    /// Writes the file with these groups. Blocks.
    pub(super) fn save(
        &mut self,
        path: &Path,
        groups: Vec<Arc<SubscriptionGroupConfig>>,
    ) -> Result<(), PersistError> {
        let printed = &mut self.subscription_group_table;
        let mut changed: foldhash::HashMap<_, _> =
            groups.into_iter().map(|config| (Arc::as_ptr(&config), config)).collect();
        printed.retain(|(config, _)| changed.remove(&Arc::as_ptr(config)).is_some());
        printed.extend(
            changed.into_values().map(|config| (config.clone(), Printed::pretty(&*config, PRINTED_DEPTH))),
        );
        printed.sort_by(|(one, _), (other, _)| one.group_name.cmp(&other.group_name));
        persist::save(path, self)
    }
}
