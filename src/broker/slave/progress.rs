//! Keeps a slave's consumer offsets in step with its master's.
//!
//! Offsets that groups committed here while the master was away are sent to the master when it is back, unless the
//! group is further there, or the master has lost messages. Apache loses them.

use std::collections::BTreeSet;

use super::{MASTERS_OFFSETS_FILE, OffsetForMaster, Offsets, Slave, call, decoded};
use crate::broker::offset::split_key;
use crate::broker::table_version::{Known, KnownTables};
use crate::broker::{Broker, OFFSETS_FILE, persist};
use crate::collect::CollectTree as _;
use crate::lifecycle::blocking;
use crate::remoting::client::Client;
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::header::group::GetSubscriptionGroupConfigRequestHeader;
use crate::wire::header::offset::UpdateConsumerOffsetRequestHeader;

impl Slave {
    /// Makes the offsets those of the master after its reset. One that was committed here would otherwise go back to it.
    pub(crate) async fn reset_offsets(&self, broker: &Broker, master: &Broker) {
        let _alone = self.taking_offsets.lock().await;
        let masters = master.offsets.snapshot().offset_table;
        if broker.offsets.snapshot().offset_table != masters {
            self.adopt_offsets(broker, masters);
        }
    }

    /// Makes the master's offsets the only ones, also on the disk. The caller holds `taking_offsets`.
    pub(super) fn adopt_offsets(&self, broker: &Broker, masters: Offsets) {
        broker.offsets.replace(masters.clone());
        let file = broker.config_dir.join(OFFSETS_FILE);
        if blocking(|| broker.offsets.save(&file, &broker.store)).is_err() {
            // That logs the failure and tries again.
            broker.saving.soon();
        }
        self.copied.lock().offsets.clone_from(&masters);
        keep(&broker.config_dir.join(MASTERS_OFFSETS_FILE), masters);
    }
}

/// Takes over the master's offsets. Where a group went further here while the master was away, its offset is sent to
/// the master. The group is requested first, because that makes the master create an unknown one, if it may.
pub(super) async fn take_offsets(
    broker: &Broker,
    slave: &Slave,
    client: &Client,
    known: &mut KnownTables,
    first: bool,
) -> Result<(), String> {
    let _alone = slave.taking_offsets.lock().await;
    let (code, version_here) = (request::GET_ALL_CONSUMER_OFFSET, broker.offsets.version());
    let (copied, _) =
        known.offsets.take().filter(|(_, version)| *version == version_here).unwrap_or_default();
    let Some(response) = call(client, copied.request(code)).await? else { return Ok(()) };
    if copied.is_current(&response) {
        known.offsets = Some((copied, version_here));
        return Ok(());
    }
    let Some(table) = decoded::<ConsumerOffsetSerializeWrapper>(code, &response) else { return Ok(()) };
    let mut masters = table.offset_table;
    let mut before = slave.copied.lock().offsets.clone();
    let file = broker.config_dir.join(MASTERS_OFFSETS_FILE);
    if first && before.is_empty() {
        // A new process, perhaps in the directory of an earlier one.
        match persist::load::<ConsumerOffsetSerializeWrapper>(&file) {
            Ok(found) => before = found.map_or_default(|found| found.offset_table),
            Err(cause) => tracing::warn!(
                "cannot load the saved copy of the master's offsets, so progress made on this slave may \
                 be lost: {cause}"
            ),
        }
    }
    // Written before the offsets are taken over: what is then further here than in this file was committed here.
    if before != masters && !keep(&file, masters.clone()) {
        slave.copied.lock().offsets = before;
        return Ok(());
    }
    slave.copied.lock().offsets.clone_from(&masters);
    // What the master has deleted would look like progress made here at the next copy, and be sent back to it.
    // A row that lacks a queue was deleted and created again.
    let deleted = before.iter().filter(|(key, queues)| {
        masters.get(*key).is_none_or(|now| queues.keys().any(|id| !now.contains_key(id)))
    });
    for (topic, group) in deleted.filter_map(|(key, _)| split_key(key)) {
        broker.offsets.remove(group, topic);
    }
    let here = broker.offsets.snapshot().offset_table;
    let (taken, mut for_master) = split(&before, masters.clone(), &here);
    broker.offsets.take_over(taken);
    broker.saving.soon();
    known.offsets = for_master.is_empty().then(|| (Known::of(&response), version_here));
    // If the master has lost messages, these offsets would make groups skip its next ones.
    if !slave.replica.is_confirmed() {
        for_master.clear();
    }
    // An offset that the master refused is sent again only over a new connection.
    let last_for_master = std::mem::replace(&mut slave.copied.lock().for_master, for_master.clone());
    if !first {
        for_master.retain(|offset| !last_for_master.contains(offset));
    }
    if for_master.is_empty() {
        return Ok(());
    }
    let groups: BTreeSet<&str> = for_master.iter().map(|(_, group, ..)| group.as_str()).collect_tree();
    for group in groups {
        let header = GetSubscriptionGroupConfigRequestHeader { group: group.into() };
        call(client, Request::new(request::GET_SUBSCRIPTIONGROUP_CONFIG, &header)).await?;
    }
    for (topic, group, queue_id, offset) in for_master {
        let header = UpdateConsumerOffsetRequestHeader {
            consumer_group: group.as_str().into(),
            topic: topic.as_str().into(),
            queue_id,
            commit_offset: offset,
        };
        if call(client, Request::new(request::UPDATE_CONSUMER_OFFSET, &header)).await?.is_some() {
            masters.entry(format!("{topic}@{group}")).or_default().insert(queue_id, offset);
            slave.copied.lock().offsets.clone_from(&masters);
        }
    }
    keep(&file, masters);
    Ok(())
}

/// Saves the master's offsets; says whether that succeeded.
fn keep(file: &std::path::Path, offset_table: Offsets) -> bool {
    let table = ConsumerOffsetSerializeWrapper { offset_table, ..Default::default() };
    let saved = blocking(|| persist::save(file, &table));
    if let Err(cause) = &saved {
        tracing::error!("cannot save the master's offsets: {cause}");
    }
    saved.is_ok()
}

/// Returns the offsets to take over from the master, and those to send to it. `before` is the master's table at the
/// last copy, `here` the slave's. A slave that has never copied sends none.
pub(super) fn split(
    before: &Offsets,
    mut masters: Offsets,
    here: &Offsets,
) -> (Offsets, Vec<OffsetForMaster>) {
    let at = |table: &Offsets, key: &str, queue_id: i32| table.get(key)?.get(&queue_id).copied();
    let mut for_master = Vec::new();
    for (key, queues) in here {
        let Some((topic, group)) = split_key(key) else { continue };
        for (&queue_id, &offset) in queues {
            let (known, now) = (at(before, key, queue_id), at(&masters, key, queue_id));
            let went_on_here = known.map_or(now.is_none() || !before.is_empty(), |known| offset > known);
            // The master may have gone on since the last copy. If an offset went back or is gone there, that was
            // intended.
            let is_ahead = now.is_none_or(|now| offset > now);
            if went_on_here && is_ahead && known <= now {
                if let Some(queues) = masters.get_mut(key) {
                    queues.remove(&queue_id);
                }
                if !before.is_empty() {
                    for_master.push((topic.to_owned(), group.to_owned(), queue_id, offset));
                }
            }
        }
    }
    (masters, for_master)
}
