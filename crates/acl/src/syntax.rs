//! Writes policies for people to paste: as a line of the ACL file, and as an mqadmin command.

use rmq_lite_text::escape;

use crate::policy::{Action, Decision, Kind, Policy, Resource};

/// Says whether a name can be written into a command or a file, and stays on one line there.
pub(crate) fn is_printable(name: &str) -> bool {
    !name.contains(|c| escape::is_control(c) || matches!(c, '\u{fffe}' | '\u{ffff}'))
}

/// Returns the resource of a policy for exactly this name. There is none if it would be read as a pattern or as a list.
pub(crate) fn literal(kind: Kind, name: &str) -> Option<Resource> {
    let is_exact =
        !name.is_empty() && name.trim() == name && !name.contains(['*', ',']) && is_printable(name);
    is_exact.then(|| Resource::Literal(kind, name.to_owned()))
}

/// Returns a text as a YAML string, in quotes unless every parser reads it as one without them.
pub(crate) fn yaml_string(text: &str) -> String {
    const KEYWORDS: [&str; 9] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.' | ':'))
        && !text.ends_with(':')
        && !KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(text));
    if is_plain { text.to_owned() } else { serde_json::Value::from(text).to_string() }
}

/// Returns an entry of `policies`, on one line.
pub(crate) fn yaml_line(policy: &Policy) -> String {
    let actions: Vec<_> = policy.actions.iter().copied().map(Action::name).collect();
    let resource = yaml_string(&policy.resource.to_string());
    let mut fields = vec![format!("resource: {resource}"), format!("actions: [{}]", actions.join(", "))];
    if policy.decision == Decision::Deny {
        fields.push("decision: Deny".to_owned());
    }
    if !policy.source_ips.is_empty() {
        let networks: Vec<_> = policy.source_ips.iter().map(|it| yaml_string(&it.to_string())).collect();
        fields.push(format!("sourceIps: [{}]", networks.join(", ")));
    }
    format!("- {{{}}}", fields.join(", "))
}
