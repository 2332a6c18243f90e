//! The variables with which clients sign in to a server, and [`Endpoints`] without the secret ones.

use std::collections::BTreeMap;
use std::fmt;

use rmq_lite_acl::Credentials;

use super::Endpoints;

const USER_VARIABLE: &str = "RMQ_LITE_USER";
const SECRET_SUFFIX: &str = "_SECRET_KEY";
/// Our own prefix, those of Spring Boot's starters for remoting and gRPC, and that of Spring Cloud Stream.
const PREFIXES: [&str; 7] = [
    "ROCKETMQ",
    "ROCKETMQ_PRODUCER",
    "ROCKETMQ_CONSUMER",
    "ROCKETMQ_PULL_CONSUMER",
    "ROCKETMQ_PUSH_CONSUMER",
    "ROCKETMQ_SIMPLE_CONSUMER",
    "SPRING_CLOUD_STREAM_ROCKETMQ_BINDER",
];

/// Adds the variables of a user.
pub(super) fn add_variables(env: &mut BTreeMap<String, String>, user: &Credentials) {
    let (name, secret) = (&user.access_key, user.secret_key.expose());
    // A secret such as `env:X` must not be read as a reference.
    let literal = if secret.contains(':') { "pass:" } else { "" };
    env.insert(USER_VARIABLE.to_owned(), format!("{name}:{literal}{secret}"));
    for prefix in PREFIXES {
        env.insert(format!("{prefix}_ACCESS_KEY"), name.clone());
        env.insert(format!("{prefix}{SECRET_SUFFIX}"), secret.to_owned());
    }
}

/// Returns the names of the variables in this process's environment that [`add_variables`] has set for some server.
#[cfg(feature = "cli")]
pub(crate) fn inherited_variables() -> Vec<String> {
    let access_keys = PREFIXES.map(|prefix| std::env::var(format!("{prefix}_ACCESS_KEY")).ok());
    // A person sets a few of them, and a server all.
    let Some(name) = access_keys[0].as_ref().filter(|_| access_keys.iter().all(|key| *key == access_keys[0]))
    else {
        return Vec::new();
    };
    let mut variables = BTreeMap::new();
    add_variables(&mut variables, &Credentials::new(name, ""));
    if !std::env::var(USER_VARIABLE).is_ok_and(|user| user.split(':').next() == Some(name)) {
        variables.remove(USER_VARIABLE);
    }
    variables.into_keys().collect()
}

impl Endpoints {
    /// Returns a copy for output that may end up in a log.
    pub(crate) fn without_secrets(&self) -> Self {
        let mut copy = self.clone();
        copy.env.retain(|name, _| name != USER_VARIABLE && !name.ends_with(SECRET_SUFFIX));
        copy
    }
}

/// Leaves out the variables that hold a secret.
impl fmt::Debug for Endpoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Endpoints {}", serde_json::to_string(&self.without_secrets()).unwrap_or_default())
    }
}
