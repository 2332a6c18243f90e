//! gRPC clients whose settings the endpoint rejected. The Java client hides the reason, so it is logged and kept here.

use parking_lot::Mutex;
use rmq_lite_text::coded;
use serde_json::json;

use super::{Look, OF_A_KIND_MAX, Symptom, subject};
use crate::broker::Broker;
use crate::broker::name::{GROUP_BYTES_MAX, validate_group};
use crate::escape::shell_word;

/// How long a rejection counts, milliseconds: the client may have been fixed.
const RECENT_MS: i64 = 3_600_000;
/// Longest reason that is kept, in bytes.
const REASON_BYTES_MAX: usize = 512;

/// The latest rejections, one for each group and reason, the oldest first.
#[derive(Default)]
pub(super) struct Records(Mutex<Vec<Rejection>>);

impl Records {
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

#[derive(Clone)]
struct Rejection {
    /// `None` for a producer.
    group: Option<String>,
    reason: String,
    /// The latest client.
    client_id: String,
    count: u64,
    last_ms: i64,
}

impl Broker {
    /// Records that the settings of a gRPC client were rejected. Logs it only once, because clients retry.
    pub(crate) fn settings_rejected(&self, group: Option<&str>, client_id: &str, reason: &str) {
        let group = group.map(|group| &group[..group.floor_char_boundary(GROUP_BYTES_MAX + 1)]);
        let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
        let last_ms = self.clock.liveness_ms();
        let mut all = self.doctor.settings.0.lock();
        all.retain(|known| known.last_ms >= last_ms - RECENT_MS);
        let known = all.iter().position(|known| known.group.as_deref() == group && known.reason == reason);
        let count = known.map_or(0, |at| all.remove(at).count) + 1;
        if all.len() == OF_A_KIND_MAX {
            all.remove(0);
        }
        all.push(Rejection {
            group: group.map(str::to_owned),
            reason: reason.to_owned(),
            client_id: client_id.to_owned(),
            count,
            last_ms,
        });
        drop(all);
        if count == 1 {
            tracing::warn!(client = client_id, group, "rejected the settings of a gRPC client: {reason}");
        }
    }
}

/// Clients that cannot start.
pub(super) fn rejected(look: &Look<'_>) -> Vec<Symptom> {
    let oldest_ms = look.broker.clock.liveness_ms() - RECENT_MS;
    let all = look.broker.doctor.settings.0.lock().clone();
    let found = |Rejection { group, reason, client_id, count, .. }| {
        // Apache's sentences about a wrong pairing of consumer and group.
        let is_pairing = reason.starts_with("lite group ") || reason.starts_with("regular group ");
        let remedy = match group.as_deref().filter(|group| is_pairing && validate_group(group).is_ok()) {
            Some(group) => coded!(
                "remedy-bind-lite-group",
                "use a lite group only with lite consumers of its parent topic; to bind the group, run \
                 `mqadmin updateSubGroup -c {cluster} -g {group} -o true --attributes +lite.bind.topic=PARENT`",
                cluster = shell_word(&look.broker.keys().broker_cluster_name).to_string(),
                group = shell_word(group).to_string()
            ),
            None => coded!("remedy-fix-client-settings", "correct the client's topics, group or type"),
        };
        let evidence = json!({"group": group, "client": client_id, "reason": reason, "times": count});
        Symptom {
            subject: group
                .as_deref()
                .map_or_else(|| coded!("subject-grpc-producer", "gRPC producer"), subject::group),
            detail: coded!(
                "settings-rejected",
                "gRPC client \"{client}\" cannot start, because its settings were rejected: {reason}",
                client = client_id,
                reason
            ),
            remedy,
            evidence,
        }
    };
    all.into_iter().filter(|it| it.last_ms >= oldest_ms).map(found).collect()
}
