//! Checks the topic and group names that a command would create, and says what is wrong with one.

use anyhow::bail;
use rmq_lite_protocol::name::{
    GROUP_BYTES_MAX, RETRY_TOPIC_BYTES_MAX, TOPIC_BYTES_MAX, is_group_topic, validate_group,
    validate_kept_topic, validate_topic,
};

/// Fails with the reason if no topic can have this name.
pub(super) fn check_topic(topic: &str) -> anyhow::Result<()> {
    check(
        "topic",
        topic,
        validate_topic,
        if is_group_topic(topic) { RETRY_TOPIC_BYTES_MAX } else { TOPIC_BYTES_MAX },
    )
}

/// As [`check_topic`], but accepts the names that only a broker creates.
pub(super) fn check_readable_topic(topic: &str) -> anyhow::Result<()> {
    validate_kept_topic(topic).or_else(|_| check_topic(topic))
}

/// Fails with the reason if no consumer group can have this name.
pub(super) fn check_group(group: &str) -> anyhow::Result<()> {
    check("group", group, validate_group, GROUP_BYTES_MAX)
}

fn check(kind: &str, name: &str, validate: fn(&str) -> Result<(), String>, max: usize) -> anyhow::Result<()> {
    if validate(name).is_ok() {
        return Ok(());
    }
    let reason = match name.chars().find(|letter| validate(letter.encode_utf8(&mut [0; 4])).is_err()) {
        Some(letter) => format!(
            "it contains illegal characters such as {:?}; use only a-z, A-Z, 0-9, \"_\", \"-\", \"%\" and \"|\"",
            letter.to_string()
        ),
        None if name.is_empty() => "it is empty".to_owned(),
        None => format!("it has {} characters; use at most {max}", name.len()),
    };
    bail!(
        "invalid {kind} name \"{}\": {}",
        rmq_lite_text::escape::line(name),
        rmq_lite_text::escape::line(&reason)
    )
}
