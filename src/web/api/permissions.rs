//! The permission of every HTTP operation. Each is what the same deed needs over remoting (`rmq_lite_acl::permissions`).
//! [`super::check`] enforces them, and denies an operation that has no row here.

use axum::http::Method;
use rmq_lite_acl::Actions;

/// What a request needs while access control is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::web) enum Permission {
    Public,
    SignedIn,
    /// Credentials. The handler leaves out what the principal may not see.
    Filtered,
    /// For what reveals all messages, or can replace users.
    Super,
    Cluster(Actions),
    /// On the topic in the path.
    Topic(Actions),
    /// On the group in the path.
    Group(Actions),
    ViewTopic,
    ViewGroup,
    /// To read the topic in the path.
    Messages,
    /// To read the query's `topic` and see its `group`; also [`Permission::Filtered`].
    Search,
    /// To read the message. The handler checks the record that it returns, because several can have one ID.
    Message,
    /// To read the body's `topic` and see its `group`; without either, Get on the cluster.
    Assertion,
    /// To see the query's `topic` or `group`; without either, Get on the cluster.
    History,
    Send,
    /// Sub on the group in the path. The backend checks the message that it delivers.
    Consume,
    ResetOffsets,
    CloneGroup,
    DeadLetters,
    PurgeDeadLetters,
    /// The backend also checks the original topic of each dead letter.
    ResendDeadLetters,
    EndTransaction,
    EndDelay,
}

/// Returns the permission of an operation; `path` is its template, below `/api/v1` except for `/metrics`.
pub(in crate::web) fn of(method: &Method, path: &str) -> Option<Permission> {
    use Permission::{Cluster, Filtered, Group, SignedIn, Super, Topic};
    Some(match (method.as_str(), path) {
        ("POST", "/session") => Permission::Public,
        ("GET" | "DELETE", "/session") | ("GET", "/openapi.json") => SignedIn,
        ("GET", "/overview" | "/topics" | "/groups" | "/dead-letters" | "/locks" | "/acl/users") => Filtered,

        ("GET", "/topics/{topic}") => Permission::ViewTopic,
        ("PUT", "/topics/{topic}") => Topic(Actions::CREATE),
        ("DELETE", "/topics/{topic}") | ("POST", "/topics/{topic}/empty" | "/topics/{topic}/compact") => {
            Topic(Actions::DELETE)
        }

        ("GET", "/groups/{group}") => Permission::ViewGroup,
        ("PUT", "/groups/{group}") => Group(Actions::CREATE),
        ("DELETE", "/groups/{group}") => Group(Actions::DELETE),
        ("POST", "/groups/{group}/offsets") => Permission::ResetOffsets,
        ("POST", "/groups/{group}/clone") => Permission::CloneGroup,
        ("GET", "/groups/{group}/clients/{client}") => Group(Actions::GET),
        ("DELETE", "/groups/{group}/clients/{client}") => Group(Actions::UPDATE),
        ("POST", "/groups/{group}/clients/{client}/consume") => Permission::Consume,
        ("GET", "/history") => Permission::History,

        ("POST", "/messages") => Permission::Send,
        ("GET", "/topics/{topic}/messages" | "/topics/{topic}/lite-topics") => Permission::Messages,
        ("GET", "/messages" | "/timeline" | "/events" | "/transactions" | "/delayed") => Permission::Search,
        ("GET", "/messages/{id}" | "/messages/{id}/record") => Permission::Message,
        ("POST", "/await" | "/expect" | "/idle") => Permission::Assertion,
        ("POST", "/transactions/{id}") => Permission::EndTransaction,
        ("POST", "/delayed/{id}") => Permission::EndDelay,

        ("GET", "/dead-letters/{group}") => Permission::DeadLetters,
        ("POST", "/dead-letters/{group}/purge") => Permission::PurgeDeadLetters,
        ("POST", "/dead-letters/{group}/resend") => Permission::ResendDeadLetters,

        (
            "GET",
            "/metrics"
            | "/cluster"
            | "/clients"
            | "/doctor"
            | "/clock"
            | "/faults"
            | "/snapshots"
            | "/replication"
            | "/lessons"
            | "/lesson"
            | "/acl"
            | "/acl/denials"
            | "/acl/explain"
            | "/acl/recordings/stream"
            | "/acl/recordings/{id}",
        ) => Cluster(Actions::GET),
        (
            "POST",
            "/clock"
            | "/faults"
            | "/reset"
            | "/snapshot"
            | "/replication"
            | "/lesson"
            | "/lesson/control"
            | "/acl/users"
            | "/acl/users/{name}/policies",
        )
        | ("PUT", "/acl/users/{name}")
        | (
            "DELETE",
            "/faults"
            | "/faults/{name}"
            | "/snapshots/{name}"
            | "/acl/denials"
            | "/acl/users/{name}"
            | "/acl/users/{name}/policies",
        ) => Cluster(Actions::UPDATE),
        ("GET", "/export" | "/requests") | ("POST", "/seed" | "/restore") => Super,
        _ => return None,
    })
}

#[cfg(test)]
impl Permission {
    /// Returns the text for the reference.
    pub(in crate::web) fn description(self) -> String {
        const SETTLE: &str = "Sub or Update on `Topic:%DLQ%<group>` and on `Group:TOOLS_CONSUMER`";
        let text = match self {
            Self::Public => "none",
            Self::SignedIn => "any user",
            Self::Filtered => "any user; the response has only what the user may see",
            Self::Super => "a Super user",
            Self::Cluster(actions) => &format!("{actions} on the cluster"),
            Self::Topic(actions) => &format!("{actions} on the topic"),
            Self::Group(actions) => &format!("{actions} on the group"),
            Self::ViewTopic => "Pub, Sub or Get on the topic",
            Self::ViewGroup => "Sub or Get on the group",
            Self::Messages => "Sub or Get on the topic",
            Self::Search => {
                "Sub or Get on what the query names; other topics are left out unless the user may read them"
            }
            Self::Message => "Sub or Get on the message's topic",
            Self::Assertion => "Sub or Get on the topic and the group; without either, Get on the cluster",
            Self::History => "as for the topic or the group; without either, Get on the cluster",
            Self::Send => "Pub on each topic; for a retry topic, Sub on its group",
            Self::Consume => "Sub on the group and on the message's topic",
            Self::ResetOffsets => "Update on the group and the topic; for a dry run, as for viewing them",
            Self::CloneGroup => "Update on both groups, and Create on the new one",
            Self::DeadLetters => "Sub or Get on `Topic:%DLQ%<group>`",
            Self::PurgeDeadLetters => SETTLE,
            Self::ResendDeadLetters => &format!(
                "{SETTLE}; Sub or Get on that topic; Pub on each original topic, or with `only_to_group` Sub on the group"
            ),
            Self::EndTransaction => "Pub on the topic; for `ask`, Update",
            Self::EndDelay => "Pub on the topic; for a retry, Sub on the group and the topic",
        };
        text.to_owned()
    }
}
