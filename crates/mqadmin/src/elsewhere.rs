//! The commands of Apache's mqadmin 4.9.8 and 5.3.3 that are not built in: what to use instead, or why there is nothing.

/// Commands that the server serves for Apache's own tool, each with the nearest of ours.
pub const INSTEAD: &[(&str, &str)] = &[("startMonitoring", "rmq-lite console")];

/// Commands that the server refuses, and why. `MqadminTest` checks that every other one is tested.
pub const REFUSED: &[(&[&str], &str)] = &[
    (
        &[
            "createUser",
            "updateUser",
            "deleteUser",
            "getUser",
            "listUser",
            "copyUser",
            "createAcl",
            "updateAcl",
            "deleteAcl",
            "getAcl",
            "listAcl",
            "copyAcl",
            "updateAclConfig",
            "deleteAclConfig",
            "updateGlobalWhiteAddr",
            "clusterAclConfigVersion",
        ],
        "there is no access control yet: a permission that nobody checks would only look like one",
    ),
    (&["resetMasterFlushOffset"], "a slave follows what its master has written, and keeps no other mark"),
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
        "there is no controller: this is a broker for one machine",
    ),
    (&["addBroker", "removeBroker"], "there is no broker container"),
    (&["updateStaticTopic", "remappingStaticTopic"], "static topics spread over brokers, and there is one"),
    (
        &["checkRocksdbCqWriteProgress", "exportMetadataInRocksDB", "rocksDBConfigToJson"],
        "there is no RocksDB: queues and configuration are files",
    ),
    (&["dumpCompactionLog"], "there are no compacted topics"),
    (
        &["getColdDataFlowCtrInfo", "updateColdDataFlowCtrGroupConfig", "removeColdDataFlowCtrGroupConfig"],
        "there is no control of cold reads",
    ),
    (&["setCommitLogReadAheadMode"], "what is read ahead is left to the operating system"),
];

/// Returns what to tell somebody who calls one of these commands.
pub(super) fn advice(name: &str) -> Option<String> {
    if let Some((name, ours)) = INSTEAD.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        return Some(format!("{name} is not built in; use `{ours}`, or Apache's own mqadmin"));
    }
    let (_, reason) =
        REFUSED.iter().find(|(names, _)| names.iter().any(|known| known.eq_ignore_ascii_case(name)))?;
    Some(format!("rmq-lite has nothing like {name}, because {reason}"))
}
