//! The settings of further brokers in the process of the first one: its slave, or the other members of its Raft group.

use super::dledger::MEMBERS_MAX;
use super::keys::{BrokerKeys, BrokerRole, Origin};
use super::{Choices, Files, Place, SettingsError, SlaveSettings, updates_of};

/// How far each broker's port is above the one before, as in Apache's examples.
const PORT_ABOVE: usize = 100;

/// Derives a slave's settings from its master's and from what administrators changed at the slave.
pub(super) fn slave(
    choices: &Choices,
    master: &BrokerKeys,
    place: &Place,
    files: Files<'_>,
    warnings: &mut Vec<String>,
) -> Result<SlaveSettings, SettingsError> {
    if master.broker_role == BrokerRole::Slave {
        return Err(SettingsError::SlaveOfSlave);
    }
    let port = choices.slave_port.unwrap_or(port_of(master, 1));
    let mut slave = like(master, "slave", port, place, files, warnings)?;
    (slave.keys.broker_role, slave.keys.broker_id) = (BrokerRole::Slave, 1);
    Ok(slave)
}

/// Derives the settings of the members behind the `first`, if a group in this process is asked for.
pub(super) fn members(
    choices: &Choices,
    first: &mut BrokerKeys,
    place: &Place,
    files: Files<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<Vec<SlaveSettings>>, SettingsError> {
    let wrong = |flag: &str, problem: &str| {
        Err(SettingsError::Raft { origin: flag.to_owned(), problem: problem.to_owned() })
    };
    if choices.raft.is_some() || first.enable_dledger_commit_log {
        if choices.slave {
            return wrong(
                "--slave",
                "the members of a Raft group already replicate each other; remove this flag",
            );
        }
        if choices.seed.is_some() {
            return wrong(
                "--seed",
                "start a standalone server with the seed file once, then start the Raft group on its data directory",
            );
        }
    }
    let Some(size) = choices.raft else { return Ok(None) };
    if first.enable_dledger_commit_log {
        return wrong(
            "--raft",
            "use either this flag (for a whole group) or enableDLegerCommitLog (for one member), not both",
        );
    }
    if !(1..=MEMBERS_MAX).contains(&size) {
        return wrong(
            "--raft",
            &format!("a Raft group needs 1 to {MEMBERS_MAX} members; 3 tolerate one failure, 5 tolerate two"),
        );
    }
    (first.broker_role, first.broker_id) = (BrokerRole::AsyncMaster, 0);
    first.slave_read_enable |= !first.is_explicit("slaveReadEnable");
    let member =
        |number| like(first, &format!("broker-n{number}"), port_of(first, number), place, files, warnings);
    (1..size).map(member).collect::<Result<_, _>>().map(Some)
}

fn port_of(first: &BrokerKeys, number: usize) -> u16 {
    match first.listen_port as usize {
        0 => 0,
        port => u16::try_from(port + number * PORT_ABOVE).unwrap_or(0),
    }
}

/// Returns the `first` broker's keys with a directory and ports of their own, and what administrators changed there.
fn like(
    first: &BrokerKeys,
    directory: &str,
    port: u16,
    place: &Place,
    files: Files<'_>,
    warnings: &mut Vec<String>,
) -> Result<SlaveSettings, SettingsError> {
    let (mut keys, root) = (first.clone(), place.data_dir.join(directory).to_string_lossy().into_owned());
    keys.store_path_root_dir.clone_from(&root);
    let own = updates_of(&keys);
    if let Some(mut changed) = files.changed_before(&own)?.filter(|_| !place.ephemeral) {
        let stronger =
            |key: &str| matches!(first.origin(key), Some(Origin::Flag(_) | Origin::Environment(_)));
        changed.entries.retain(|entry| !stronger(&entry.key));
        warnings.extend(keys.apply(&changed, &own)?);
    }
    // Such a broker is there to be looked at. Clients still read from the master while it is there, because a slave's
    // answers send them back to it.
    keys.slave_read_enable |= !keys.is_explicit("slaveReadEnable");
    keys.store_path_root_dir = root;
    for own in [
        &mut keys.store_path_commit_log,
        &mut keys.store_path_consume_queue,
        &mut keys.store_path_index,
        &mut keys.store_checkpoint,
        &mut keys.abort_file,
        &mut keys.ha_master_address,
    ] {
        *own = None;
    }
    (keys.listen_port, keys.ha_listen_port) = (port.into(), 0);
    Ok(SlaveSettings { port, keys })
}
