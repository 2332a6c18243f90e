//! Problems that several operations report, and the checks that find them.

use rmq_lite_protocol::filter::FilterError;
use rmq_lite_protocol::wire::fields::shorten;
use rmq_lite_text::suggest::did_you_mean;
use rmq_lite_text::{CodedText, coded};

use crate::problem::Problem;

/// Reports an unknown topic, with the most similar of the `known` names.
pub fn topic_not_found(topic: &str, known: &[String]) -> Problem {
    let suggestion = did_you_mean(topic, known.iter().map(String::as_str));
    Problem::not_found(coded!(
        "topic-not-found",
        "topic \"{topic}\" does not exist{suggestion}",
        topic,
        suggestion
    ))
    .with("missing", "topic".into())
}

/// Reports an unknown consumer group, with the most similar of the `known` names.
pub fn group_not_found(group: &str, known: &[String]) -> Problem {
    let suggestion = did_you_mean(group, known.iter().map(String::as_str));
    Problem::not_found(coded!(
        "group-not-found",
        "consumer group \"{group}\" does not exist{suggestion}",
        group,
        suggestion
    ))
    .with("missing", "group".into())
}

/// Reports a group without a dead-letter queue.
pub fn dead_letters_not_found(group: &str) -> Problem {
    Problem::not_found(coded!("dead-letters-not-found", "group \"{group}\" has no dead letters", group))
}

/// Reports an unknown message.
pub fn message_not_found(id: &str) -> Problem {
    Problem::not_found(coded!("message-not-found", "message \"{id}\" not found", id))
}

/// Reports a consumer that is not connected.
pub fn client_not_found(group: &str, client: &str) -> Problem {
    Problem::not_found(coded!(
        "client-not-found",
        "client \"{client}\" not found in group \"{group}\"",
        group,
        client
    ))
}

/// Reports a parameter whose value no response has given.
pub fn invalid_cursor(name: &str) -> Problem {
    Problem::bad_request(coded!("invalid-cursor", "`{name}` must be a cursor from an earlier response", name))
}

/// Reports a `since` that no overview has given.
pub fn invalid_position() -> Problem {
    Problem::bad_request(coded!("invalid-position", "`since` must be the `position` of an earlier response"))
}

/// Rejects a parameter that is not between 1 and `max`.
pub fn check_count(name: &str, value: i128, max: usize) -> Result<(), Problem> {
    if (1..=max as i128).contains(&value) {
        return Ok(());
    }
    let value = value.to_string();
    Err(Problem::bad_request(coded!(
        "count-out-of-range",
        "{name} must be between 1 and {max}, not {value}",
        name,
        value,
        max
    )))
}

/// Parses the time in a parameter into milliseconds since 1970.
pub fn time_ms(name: &str, text: &str) -> Result<i64, Problem> {
    let time = text.parse::<jiff::Timestamp>().map(|time| time.as_millisecond().max(0));
    time.map_err(|_| {
        Problem::bad_request(coded!(
            "invalid-time",
            "{name} must be a time such as 2027-01-01T00:00:00Z, not \"{value}\"",
            name,
            value = shorten(text)
        ))
    })
}

/// Reports an `sql` parameter that does not compile.
pub fn invalid_sql(cause: FilterError) -> Problem {
    Problem::bad_request(coded!("invalid-sql", "SQL92 filter: {cause}", cause = CodedText::from(cause)))
}

/// Says that a dead letter does not name its original topic.
pub fn without_origin(dlq: &str, queue_offset: i64) -> CodedText {
    coded!(
        "dead-letter-without-origin",
        "dead letter {queue_offset} in \"{dlq}\" has no original topic; specify one with `rmq-lite dlq \
         resend --to`",
        queue_offset,
        dlq
    )
}
