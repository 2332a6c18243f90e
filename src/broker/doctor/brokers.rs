//! Findings about the brokers of the process: down, without a leader, not replicating, or read-only in the routes.
//!
//! A stopped broker cannot examine itself, so these come from the process's list of its brokers.

use rmq_lite_admin::model::{BrokerHealth, BrokerRole, LocalBroker};
use rmq_lite_text::{CodedText, coded};
use serde_json::json;

use super::{CodedFinding, KINDS, Look, Symptom, subject};
use crate::escape::shell_word;

/// The check of these kinds within one broker, which finds nothing.
pub(super) fn of_process(_: &Look<'_>) -> Vec<Symptom> {
    Vec::new()
}

/// Returns the findings about a process's brokers.
pub(crate) fn findings(brokers: &[LocalBroker]) -> Vec<CodedFinding> {
    let is_any_down = brokers.iter().any(|broker| broker.state == BrokerHealth::Down);
    let of_each = brokers.iter().filter_map(|broker| of_broker(broker, is_any_down));
    no_leader(brokers).into_iter().chain(of_each).filter_map(finding).collect()
}

/// Returns the finding about a broker whose routes are read-only. Only the NameServer knows that.
pub(crate) fn write_permission_wiped(name: &str) -> Option<CodedFinding> {
    let symptom = Symptom {
        subject: subject::broker(name),
        detail: coded!(
            "write-permission-wiped",
            "`mqadmin wipeWritePerm` made routes of broker \"{name}\" read-only, so producers find no writable \
             queue in them",
            name
        ),
        remedy: coded!(
            "remedy-add-write-permission",
            "unless that is intended, run `mqadmin addWritePerm -b {name}`",
            name = shell_word(name).to_string()
        ),
        evidence: json!({"broker": name}),
    };
    finding(("broker-permission-limited", symptom))
}

fn finding((id, symptom): (&str, Symptom)) -> Option<CodedFinding> {
    Some(KINDS.iter().find(|kind| kind.id == id)?.finding(symptom))
}

fn of_broker(broker: &LocalBroker, is_any_down: bool) -> Option<(&'static str, Symptom)> {
    let resume = || coded!("remedy-resume-replication", "run `rmq-lite replication resume`");
    let (name, is_member) = (&broker.name, broker.voter.is_some());
    let (id, detail, remedy) = match broker.state {
        BrokerHealth::Down if is_member => (
            "raft-member-down",
            coded!("raft-member-is-down", "Raft member \"{name}\" is down", name),
            start(broker),
        ),
        BrokerHealth::Failed => (
            "raft-member-down",
            coded!(
                "raft-member-has-failed",
                "Raft member \"{name}\" has failed or was removed from the group",
                name
            ),
            coded!("remedy-raft-status", "run `rmq-lite raft status` for details"),
        ),
        // A learner catches up by itself, and a missing leader is a finding about the group.
        _ if is_member => return None,
        BrokerHealth::Down if broker.role == Some(BrokerRole::Master) => (
            "master-down",
            coded!("master-is-down", "the master is down, so producers cannot send messages"),
            start(broker),
        ),
        BrokerHealth::Down => (
            "slave-down",
            coded!("slave-is-down", "the slave is down, so new messages are not replicated to it"),
            start(broker),
        ),
        BrokerHealth::Paused => (
            "replication-paused",
            coded!(
                "replication-is-paused",
                "replication is paused, so new messages are stored only on the master"
            ),
            resume(),
        ),
        BrokerHealth::Delayed => (
            "replication-paused",
            coded!("replication-is-delayed", "replication is delayed by `rmq-lite replication lag`"),
            resume(),
        ),
        BrokerHealth::Behind => (
            "slave-out-of-sync",
            coded!("slave-is-behind", "a slave is too far behind the master to count as in sync"),
            check_replication(),
        ),
        BrokerHealth::Disconnected if !is_any_down => (
            "slave-out-of-sync",
            coded!("slave-is-disconnected", "the slave is not connected to its master"),
            check_replication(),
        ),
        BrokerHealth::Healthy | BrokerHealth::Disconnected | BrokerHealth::Unknown => return None,
    };
    let subject = subject::broker(name);
    let evidence = json!({"broker": name, "state": broker.state, "lag_bytes": broker.lag_bytes});
    Some((id, Symptom { subject, detail, remedy, evidence }))
}

fn no_leader(brokers: &[LocalBroker]) -> Option<(&'static str, Symptom)> {
    let voters: Vec<_> = brokers.iter().filter(|broker| broker.voter == Some(true)).collect();
    let is_down = |voter: &&&LocalBroker| matches!(voter.state, BrokerHealth::Down | BrokerHealth::Failed);
    let (total, down) = (voters.len(), voters.iter().filter(is_down).count());
    let needed = total / 2 + 1;
    let (detail, remedy) = if total == 0 {
        return None;
    } else if total - down < needed {
        let detail = coded!(
            "raft-quorum-lost",
            "the Raft group has lost its quorum and rejects messages: {down} of {total} voters are down, and {needed} must be running",
            down,
            total,
            needed
        );
        (detail, start(voters.iter().find(is_down)?))
    } else if voters.iter().any(|voter| voter.role == Some(BrokerRole::Leader)) {
        return None;
    } else {
        (
            coded!(
                "raft-has-no-leader",
                "the Raft group has no leader and rejects messages until one is elected"
            ),
            coded!("remedy-raft-status", "run `rmq-lite raft status` for details"),
        )
    };
    let subject = coded!("subject-raft-group", "Raft group");
    let evidence = json!({"voters": total, "down": down, "quorum": needed});
    Some(("raft-no-leader", Symptom { subject, detail, remedy, evidence }))
}

fn start(broker: &LocalBroker) -> CodedText {
    match &broker.control_name {
        Some(name) => coded!("remedy-start-broker", "run `rmq-lite replication start {name}`", name),
        None => coded!("remedy-start-member", "start the process of member \"{name}\"", name = broker.name),
    }
}

fn check_replication() -> CodedText {
    coded!("remedy-replication-status", "run `rmq-lite replication status` for details")
}
