//! A slave's checks and changes before it moves its log aside and copies its master's again.

use super::{MASTERS_OFFSETS_FILE, Slave, ask, connect};
use crate::broker::{Broker, persist};
use crate::lifecycle::Lifecycle;
use crate::wire::body::admin::HARuntimeInfo;
use crate::wire::body::offset::ConsumerOffsetSerializeWrapper;
use crate::wire::code::request;

/// Forgets the offsets that were committed here, because they count messages that the master may have lost. Returns
/// false instead if the master has become a slave, because this log may be the only copy.
pub(super) async fn prepare(broker: &Broker, slave: &Slave, life: &Lifecycle) -> bool {
    let mut current: Option<ConsumerOffsetSerializeWrapper> = None;
    let master = slave.master.borrow().clone();
    let _alone = slave.taking_offsets.lock().await;
    if let Some(master) = master
        && let Ok(client) = connect(broker, &master, life).await
    {
        let status = ask::<HARuntimeInfo>(&client, request::GET_BROKER_HA_STATUS).await;
        if !slave.fixed && matches!(status, Ok(Some(HARuntimeInfo { master: false, .. }))) {
            return false;
        }
        current = ask(&client, request::GET_ALL_CONSUMER_OFFSET).await.ok().flatten();
    }
    let file = broker.config_dir.join(MASTERS_OFFSETS_FILE);
    if let Some(masters) = current.or_else(|| persist::load(&file).ok().flatten()) {
        slave.adopt_offsets(broker, masters.offset_table);
    }
    true
}
