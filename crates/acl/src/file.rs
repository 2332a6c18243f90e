//! The YAML or JSON file of `--acl`. A file with `accounts` is read as a 4.x [`plain`](crate::plain) file instead.
//!
//! ```yaml
//! users:
//!   - name: orders
//!     passwordEnv: ORDERS_SECRET    # or password, or passwordFile
//!     type: Normal                  # or Super
//!     enabled: true
//!     policies:
//!       - resources: [Topic:order*, Group:billing]
//!         actions: [Pub, Sub]
//!         decision: Allow           # or Deny
//!         sourceIps: [10.0.0.0/8]
//! ```
//!
//! No error repeats a line or a value that could be a password.

use std::io::Read as _;
use std::path::Path;

use rmq_lite_protocol::name::RETRY_PREFIX;
use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::document::{self, Content, Error, Node};
use rmq_lite_text::{CodedText, coded};

pub use crate::nodes::{documents, without_source};
use crate::nodes::{elements, object};
use crate::plain::{self, Plain};
use crate::policy::{Action, Decision, Kind, Network, Policy, PolicyType, Resource};
use crate::user::{self, User, UserType, Users};

/// Limit of an ACL file, and of a file with a password.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// What a file defines.
#[derive(Debug)]
pub enum Contents {
    Users(Users),
    Plain(Plain),
}

/// Returns the secret in an environment variable or a file, by the name that the document gives.
pub type Secrets<'a> = &'a mut dyn FnMut(SecretSource<'_>) -> Result<Secret, CodedText>;

/// Where a password is kept.
#[derive(Clone, Copy, Debug)]
pub enum SecretSource<'a> {
    Variable(&'a str),
    File(&'a Path),
}

impl SecretSource<'_> {
    /// Reads the secret; a file's final line break is not part of it.
    pub fn read(self) -> Result<Secret, CodedText> {
        match self {
            Self::Variable(name) => std::env::var(name).map(Secret::new).map_err(|_| {
                coded!(
                    "acl-variable-unset",
                    "the environment variable {name} is not set",
                    name = document::shown(name)
                )
            }),
            Self::File(path) => {
                let unreadable = |cause: String| {
                    let path = path.display().to_string();
                    coded!(
                        "acl-secret-file-unreadable",
                        "cannot read the password file {path}: {cause}",
                        path,
                        cause
                    )
                };
                let bytes = read(path).map_err(|cause| unreadable(cause.to_string()))?;
                let text = document::decode(&bytes).map_err(|_| unreadable("it is not text".to_owned()))?;
                Ok(Secret::new(text.trim_end_matches(['\r', '\n'])))
            }
        }
    }
}

/// Reads a file of at most [`FILE_BYTES_MAX`] bytes.
pub fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(std::io::Error::other(format!("the file is larger than {FILE_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}

/// Parses a file in either form. An empty file defines no users.
pub fn parse(bytes: &[u8], secrets: Secrets<'_>) -> Result<Contents, Error> {
    let documents = documents(bytes)?;
    if documents.iter().any(plain::is_plain) {
        return plain::parse(&documents).map(Contents::Plain);
    }
    let mut users = Users::new();
    for document in &documents {
        let mut nodes = std::slice::from_ref(document);
        if document.get("name").or_else(|| document.get("username")).is_none() {
            let fields = object(document, coded!("acl-a-file", "an ACL file"), &[&["users"]])?;
            nodes = fields.get("users").map_or(&[], elements);
        }
        for node in nodes {
            let user = parse_user(node, secrets)?;
            node.get("policies")
                .or_else(|| node.get("policy"))
                .map_or(&[][..], elements)
                .iter()
                .try_for_each(check_resources)?;
            if users.contains_key(&user.name) {
                let name = user.name;
                return Err(node.error(coded!(
                    "acl-user-repeated",
                    "user \"{name}\" is defined twice",
                    name
                )));
            }
            users.insert(user.name.clone(), user.into());
        }
    }
    user::check_all(&users).map_err(|text| Error::new(1, text))?;
    Ok(Contents::Users(users))
}

/// Parses one user, also in a seed file.
pub fn parse_user(node: &Node, secrets: Secrets<'_>) -> Result<User, Error> {
    let known: [&[_]; 8] = [
        &["name", "username", "user", "accessKey"],
        &["password", "secret", "secretKey"],
        &["passwordEnv"],
        &["passwordFile"],
        &["type", "userType"],
        &["enabled"],
        &["status", "userStatus"],
        &["policies", "policy"],
    ];
    let fields = object(node, coded!("acl-a-user", "a user"), &known)?;
    let sources = ["password", "passwordEnv", "passwordFile"];
    let mut given = sources.into_iter().filter_map(|name| Some((name, fields.get(name)?)));
    let password = match (given.next(), given.next()) {
        (_, Some((_, second))) => {
            return Err(second.error(coded!(
                "acl-password-repeated",
                "give only one of `password`, `passwordEnv` and `passwordFile`"
            )));
        }
        (Some((name, node)), None) => {
            let text = node.text(name)?;
            let secret = match name {
                "password" => Ok(Secret::new(text)),
                "passwordEnv" => secrets(SecretSource::Variable(text)),
                _ => secrets(SecretSource::File(Path::new(text))),
            };
            Some(secret.map_err(|text| node.error(text))?)
        }
        (None, None) => None,
    };
    let user_type = fields.word("type", UserType::WORDS)?.unwrap_or(UserType::Normal);
    let mut user = User::new(fields.required_text("name")?, password, user_type);
    let statuses = [("enable", true), ("enabled", true), ("disable", false), ("disabled", false)];
    user.enabled =
        fields.boolean("enabled")?.unwrap_or(true) && fields.word("status", &statuses)?.unwrap_or(true);
    let mut places = std::collections::HashSet::new();
    for node in fields.get("policies").map_or(&[][..], elements) {
        for policy in parse_policies(node)? {
            if !places.insert((policy.policy_type, policy.resource.clone())) {
                return Err(node.error(coded!(
                    "acl-policy-repeated",
                    "user \"{name}\" has two policies for {resource}; RocketMQ keeps one per resource, so combine them",
                    name = document::shown(&user.name),
                    resource = document::shown(&policy.resource.to_string())
                )));
            }
            user.policies.push(policy);
        }
    }
    user.check().map_err(|text| node.error(text))?;
    Ok(user)
}

/// Returns one policy for each resource of an entry of `policies`.
fn parse_policies(node: &Node) -> Result<Vec<Policy>, Error> {
    let known: [&[_]; 5] = [
        &["resources", "resource"],
        &["actions", "action"],
        &["decision"],
        &["sourceIps", "sourceIp"],
        &["policyType"],
    ];
    let fields = node.fields(coded!("acl-a-policy", "a policy"), &known)?;
    let required = |name| {
        let words = words(fields.required(name)?, name)?;
        if words.is_empty() {
            return Err(node.error(coded!("acl-list-empty", "`{name}` is empty; list at least one", name)));
        }
        Ok(words)
    };
    // An empty value, as an unset template variable leaves it, must not turn into the default that allows.
    for name in ["decision", "sourceIps"].into_iter().filter(|name| fields.has(name)) {
        if fields.get(name).is_none_or(|value| value.as_text().is_some_and(|text| text.trim().is_empty())) {
            return Err(node.error(coded!(
                "acl-value-empty",
                "`{name}` has no value; give it one, or remove it",
                name
            )));
        }
    }
    let mut actions = Vec::new();
    for word in required("actions")? {
        let action = word.word("actions", Action::WORDS)?;
        if !actions.contains(&action) {
            actions.push(action);
        }
    }
    let mut source_ips = Vec::new();
    for word in fields.get("sourceIps").map(|node| words(node, "sourceIps")).transpose()?.unwrap_or_default()
    {
        let expected = coded!("acl-network-expected", "an IP address or a CIDR range, such as 10.0.0.0/8");
        source_ips.push(
            Network::parse(word.text("sourceIps")?).ok_or_else(|| word.expected("sourceIps", expected))?,
        );
    }
    let decision = fields.word("decision", Decision::WORDS)?.unwrap_or(Decision::Allow);
    let policy_type = fields.word("policyType", PolicyType::WORDS)?.unwrap_or(PolicyType::Custom);
    let policy = |word: &Node| {
        let expected = coded!(
            "acl-resource-expected",
            "Topic:NAME, Group:NAME, Cluster:NAME or \"*\", where a name may end with *"
        );
        let resource =
            Resource::parse(word.text("resources")?).ok_or_else(|| word.expected("resources", expected))?;
        Ok(Policy {
            resource,
            actions: actions.clone(),
            decision,
            source_ips: source_ips.clone(),
            policy_type,
        })
    };
    required("resources")?.iter().map(policy).collect()
}

/// Rejects resources that Apache accepts, but that cover more or less than they seem to.
fn check_resources(policy: &Node) -> Result<(), Error> {
    let denies =
        policy.get("decision").and_then(Node::as_text).and_then(Decision::parse) == Some(Decision::Deny);
    let Some(resources) = policy.get("resources").or_else(|| policy.get("resource")) else { return Ok(()) };
    for word in words(resources, "resources")? {
        let text = word.text("resources")?;
        let (kind, name) = text.split_once(':').unwrap_or_default();
        if name.trim_end_matches('*').contains('*') {
            return Err(
                word.expected("resources", coded!("acl-wildcard-expected", "a name with * only at its end"))
            );
        }
        if denies && (Kind::parse(kind) == Some(Kind::Namespace) || name.trim().starts_with(RETRY_PREFIX)) {
            return Err(word.error(coded!(
                "acl-deny-without-effect",
                "no request needs {resource}, so denying it has no effect; deny Group:NAME for retries, or a prefix such as Topic:NAMESPACE%*",
                resource = document::shown(text)
            )));
        }
    }
    Ok(())
}

/// Splits a list, or a text with commas as mqadmin takes it, into single values.
fn words(node: &Node, name: &str) -> Result<Vec<Node>, Error> {
    // The name of a topic or a group may contain `|`.
    let separators: &[char] = if name == "resources" { &[','] } else { &[',', '|'] };
    let mut words = Vec::new();
    for node in elements(node) {
        let parts = node.text(name)?.split(separators).map(str::trim).filter(|part| !part.is_empty());
        words.extend(parts.map(|part| Node { line: node.line, content: Content::Quoted(part.to_owned()) }));
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users(text: &str) -> Result<Users, String> {
        let secrets = &mut |source: SecretSource<'_>| Ok(Secret::new(format!("{source:?}")));
        match parse(text.as_bytes(), secrets).map_err(|error| error.to_string())? {
            Contents::Users(users) => Ok(users),
            Contents::Plain(_) => panic!("read as a 4.x file"),
        }
    }

    #[test]
    fn reads_users_and_policies() {
        let text = "users:\n- name: a\n  passwordEnv: A\n  policies:\n  - resources: [Topic:t*, group:g]\n    \
                    actions: pub,Sub\n    sourceIps: 10.0.0.0/8\n  - {resource: '*', actions: [All], decision: deny}\n\
                    - {name: b, password: 007, type: super, status: disable}\n";
        let users = users(text).unwrap();
        let policies: Vec<_> = users["a"].policies.iter().map(ToString::to_string).collect();
        let from = "from 10.0.0.0/8";
        let expected =
            [format!("Allow Pub,Sub on Topic:t* {from}"), format!("Allow Pub,Sub on Group:g {from}")];
        assert_eq!((&policies[..2], &*policies[2]), (&expected[..], "Deny All on *"));
        assert_eq!(users["a"].password, Some(Secret::new("Variable(\"A\")")));
        assert!(
            users["b"].is_super() && !users["b"].enabled && users["b"].password == Some(Secret::new("007"))
        );
    }

    #[test]
    fn stored_users_are_a_valid_file() {
        let stored = users("- {name: a, password: p, policies: {resource: Topic:t, actions: Pub}}").unwrap();
        let json = serde_json::json!({"users": [&*stored["a"]]}).to_string();
        assert_eq!(users(&json).unwrap(), stored);
    }

    #[test]
    fn mistakes_name_the_line() {
        let policy =
            |text: &str| users(&format!("users:\n- name: a\n  policies:\n  - {text}\n")).unwrap_err();
        assert!(policy("{resource: orders, actions: Pub}").starts_with("line 4: `resources` is"));
        assert!(policy("{resource: Topic:t, actions: Pubb}").contains("Pub"));
        assert!(policy("{resource: Topic:t, actions: []}").contains("`actions` is empty"));
        assert!(policy("{resource: Topic:t, actions: Pub, sourceIps: 10.0.0.*}").contains("CIDR"));
        assert!(policy("{resource: [Topic:t, Topic:t], actions: Pub}").contains("two policies for Topic:t"));
        assert!(policy("{resource: Topic:t, actions: Pub, decison: Deny}").contains("decision"));
        assert!(policy("{resource: Topic:t, actions: Pub, decision: }").contains("`decision` has no value"));
        assert!(
            policy("{resource: Topic:t, actions: Pub, sourceIps: ''}").contains("`sourceIps` has no value")
        );
        assert!(policy("{resource: 'Topic:*_dev*', actions: Pub}").contains("only at its end"));
        assert!(policy("{resource: 'Topic:%RETRY%g', actions: Sub, decision: Deny}").contains("no effect"));
        assert_eq!(users("# old line ends\rusers:\r- name: a\r").unwrap().len(), 1);
        assert!(users("users: [{name: a}, {name: a}]").unwrap_err().contains("defined twice"));
    }

    #[test]
    fn errors_never_repeat_a_password() {
        for text in [
            "users:\n- name: a\n  password: \"hunter2\n",
            "users:\n- name: a\n  password: *hunter2\n",
            "users:\n- name: a\n  password:hunter2\n",
            "users:\n- {name: a, password:hunter2}\n",
            "users:\n- name: a\n  password: [hunter2]\n",
            "users:\n- a:hunter2\n",
            "{\"users\": [{\"name\": \"a\", \"password\": hunter2\"}]}",
            "accounts:\n- accessKey: a\n  secretKey: hunter2\n",
            "hunter2",
        ] {
            let error = parse(text.as_bytes(), &mut |source| source.read()).unwrap_err().to_string();
            assert!(!error.contains("hunter2"), "{text:?}: {error}");
        }
    }
}
