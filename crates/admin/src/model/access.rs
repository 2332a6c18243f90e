//! Sessions, users, policies and denials.

use rmq_lite_acl::Secret;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

/// `off`: access control is switched off. `no_users`: it is switched on, but nothing is checked until the first user exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Protection"))]
#[serde(rename_all = "snake_case")]
pub enum ProtectionState {
    Off,
    NoUsers,
    On,
}

/// The sender of a request, and what it may do.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Session {
    pub protection: ProtectionState,
    /// Null for the `--web-token`, and if the server checks nothing.
    pub user: Option<String>,
    /// Whether it may do everything.
    pub is_super: bool,
    /// Whether its policies apply, so that lists and totals may leave out topics, groups and messages.
    pub restricted: bool,
    /// Whether it has the permission Get on the cluster.
    pub cluster_get: bool,
    /// Whether it has the permission Update on the cluster.
    pub cluster_update: bool,
}

/// A password in a request. The error for another type of value does not quote it.
#[derive(Clone, Debug)]
pub struct Password(pub Secret);

impl<'de> Deserialize<'de> for Password {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match serde_json::Value::deserialize(deserializer)? {
            serde_json::Value::String(text) => Ok(Self(Secret::new(text))),
            _ => Err(D::Error::custom("the password must be a string")),
        }
    }
}

/// A user's credentials.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SignInRequest {
    pub name: String,
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub password: Password,
}

/// A session that has started.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NewSession {
    /// Send it as `Authorization: Bearer TOKEN`.
    pub token: String,
    /// When the session ends at the latest, in milliseconds of real time from now.
    pub expires_in_ms: u64,
    pub session: Session,
}

/// How the server is protected.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclState {
    pub protection: ProtectionState,
    /// False if only credentials are checked (`authorizationEnabled=false`).
    pub applies_policies: bool,
    /// The name in the resource `Cluster:NAME`.
    pub cluster: String,
    /// Why a changed ACL file is not in force; the previous rules still are.
    pub file_problem: Option<String>,
}

/// Users, sorted by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclUsers {
    pub users: Vec<AclUser>,
}

/// A user with its policies.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclUser {
    pub name: String,
    /// A Super user may do everything, whatever its policies say.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["Normal", "Super"])))]
    pub user_type: String,
    pub enabled: bool,
    /// Without a password, nobody can act as this user.
    pub has_password: bool,
    pub origin: UserOrigin,
    /// The file that defines the user.
    pub file: Option<String>,
    pub policies: Vec<AclPolicy>,
}

/// Where a user is defined: in the broker's store, by `--user`, or in a file. Only a `stored` user can be changed or deleted
/// through the API, but policies can be added to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum UserOrigin {
    Stored,
    Flag,
    File,
}

/// A policy of a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclPolicy {
    pub resource: String,
    pub actions: Vec<String>,
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["Allow", "Deny"])))]
    pub decision: String,
    /// Empty for any address.
    pub source_ips: Vec<String>,
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["Custom", "Default"])))]
    pub policy_type: String,
    /// Whether a file defines it, so that it can be changed only there.
    pub configured: bool,
}

/// The user to create.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// 1 to 255 bytes.
    pub name: String,
    /// 1 to 1,024 bytes.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub password: Password,
    /// `Normal` (the default) or `Super`.
    pub user_type: Option<String>,
    /// Default: `true`.
    pub enabled: Option<bool>,
}

/// Settings of a user. An omitted setting keeps its value.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct UserSettings {
    /// A new password ends the user's sessions.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub password: Option<Password>,
    /// `Normal` or `Super`.
    pub user_type: Option<String>,
    /// Disabling a user ends its sessions.
    pub enabled: Option<bool>,
}

/// Policies to add. Each replaces the user's policy for the same resource and policy type.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PoliciesRequest {
    /// 1 to 1,000 policies.
    pub policies: Vec<PolicyRequest>,
}

/// A policy to add.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PolicyRequest {
    /// `Topic:orders`, a prefix such as `Group:billing*`, `Cluster:*`, or `*`.
    pub resource: String,
    /// `Pub`, `Sub`, `Create`, `Update`, `Delete`, `Get`, `List` or `All`.
    pub actions: Vec<String>,
    /// `Allow` (the default) or `Deny`.
    pub decision: Option<String>,
    /// IP addresses or CIDR ranges. Default: any address.
    #[serde(default)]
    pub source_ips: Vec<String>,
    /// `Custom` (the default), or `Default` for a policy that counts only if no custom one matches.
    pub policy_type: Option<String>,
}

/// The policy to delete.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PolicyQuery {
    /// The resource of the policy, such as `Topic:orders`.
    pub resource: String,
    /// `Custom` (the default) or `Default`.
    pub policy_type: Option<String>,
}

/// The distinct denials since the server started, the latest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclDenials {
    /// At most 500 of known users, and 500 of others.
    pub denials: Vec<AclDenial>,
    /// The number of further denials, which were only counted.
    pub dropped: u64,
}

/// A denial, as it last occurred.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AclDenial {
    /// Null if the request had no credentials.
    pub user: Option<String>,
    pub reason: DenialReason,
    /// With `forbidden`: the resource that the request needed.
    pub resource: Option<String>,
    /// With `forbidden`: any one of these would have been enough.
    pub actions: Vec<String>,
    /// The name of the remoting request or the gRPC method, or `HTTP`.
    pub request: String,
    pub address: String,
    pub count: u64,
    pub last_ms: i64,
    /// Whether the user has the permission by now.
    pub allowed_now: bool,
    /// The policy to add so that the request is allowed. It includes what `replaces` allows.
    pub allowing_policy: Option<AclPolicy>,
    /// The user's policy for the same resource, which `allowing_policy` would replace.
    pub replaces: Option<AclPolicy>,
}

/// Why a request was denied. `wrong_secret` also covers a request that was changed after it was signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DenialReason {
    Unsigned,
    UnknownUser,
    Disabled,
    NoPassword,
    WrongSecret,
    Forbidden,
}
