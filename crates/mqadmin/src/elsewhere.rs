//! The commands of Apache's mqadmin 4.9.8 and 5.3.3 that are not built in: what to use instead, or why there is nothing.

/// Commands that the server serves for Apache's own tool, each with the nearest of ours.
pub const INSTEAD: &[(&str, &str)] = &[("startMonitoring", "rmq-lite console")];

/// Commands that the server refuses, and why. `MqadminTest` checks that every other one is tested.
pub const REFUSED: &[(&[&str], &str)] = &[
    (
        &["updateAclConfig", "deleteAclConfig", "updateGlobalWhiteAddr", "clusterAclConfigVersion"],
        "it manages ACL 1.0; edit plain_acl.yml, which is reloaded, or use createUser and createAcl",
    ),
    (
        &["resetMasterFlushOffset"],
        "a slave only replicates its master's commit log and keeps no master flush offset",
    ),
    (
        &[
            "getControllerConfig",
            "updateControllerConfig",
            "getControllerMetaData",
            "getSyncStateSet",
            "getBrokerEpoch",
            "electMaster",
            "cleanBrokerMetadata",
        ],
        "controller mode is not supported",
    ),
    (&["addBroker", "removeBroker"], "broker containers are not supported"),
    (
        &["updateStaticTopic", "remappingStaticTopic"],
        "a static topic on one broker is an ordinary topic, and cannot span brokers; use updateTopic",
    ),
    (
        &["checkRocksdbCqWriteProgress", "exportMetadataInRocksDB", "rocksDBConfigToJson"],
        "queues and configuration are stored in files, not in RocksDB",
    ),
    (&["dumpCompactionLog"], "compacted topics have no files of their own; use printMsg"),
    (
        &["getColdDataFlowCtrInfo", "updateColdDataFlowCtrGroupConfig", "removeColdDataFlowCtrGroupConfig"],
        "cold data flow control is not supported",
    ),
    (&["setCommitLogReadAheadMode"], "read-ahead is left to the operating system"),
];

/// Returns what to tell somebody who calls one of these commands.
pub(super) fn advice(name: &str) -> Option<String> {
    if let Some((name, ours)) = INSTEAD.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        return Some(format!("{name} is not built in; use `{ours}`, or Apache's own mqadmin"));
    }
    let (_, reason) =
        REFUSED.iter().find(|(names, _)| names.iter().any(|known| known.eq_ignore_ascii_case(name)))?;
    Some(format!("{name} is not available in rmq-lite, because {reason}"))
}
