//! `clock`: shows the clock of a running server, advances it, or returns it to the machine's time.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::time::Duration;

use rmq_lite_client::http;

use super::args::{ClockArgs, ClockCommand};
use super::target::Target;
use crate::broker::Scheduled;
use crate::escape;
use crate::web::api::clock::{ClockRequest, ClockState};

const PATH: &str = "/api/v1/clock";
/// After how long an advance first asks what the server waits for, and how often after that.
const REPORT_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(500));

/// `rmq-lite clock [advance SPAN | reset]`.
pub(super) async fn clock(args: ClockArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let web = target.web().await?;
    let clock: ClockState = match args.wish {
        None => http::get(&web, PATH).await?,
        Some(ClockCommand::Reset) => {
            http::post(&web, PATH, &ClockRequest { reset: Some(true), ..ClockRequest::default() }).await?
        }
        Some(ClockCommand::Advance { span }) => {
            let wait = args.no_wait.then_some(false);
            let request = ClockRequest { advance: Some(span), wait, ..ClockRequest::default() };
            // A program that reads JSON may read both streams as one.
            let reports = !args.no_wait && (!args.json || std::io::stderr().is_terminal());
            tokio::select! {
                clock = http::post(&web, PATH, &request) => clock?,
                never = report_waits(&web), if reports => match never {},
            }
        }
    };
    if args.json {
        println!("{}", serde_json::to_string(&clock)?);
        return Ok(ExitCode::SUCCESS);
    }
    let ClockState { now_ms, skew_ms, .. } = clock;
    let now = jiff::Timestamp::from_millisecond(now_ms)?.to_zoned_datetime(jiff::tz::TimeZone::system());
    let moved = jiff::SignedDuration::from_millis(skew_ms);
    println!(
        "{}{}",
        now.strftime("%F %T%.3f %Z"),
        if skew_ms == 0 { String::new() } else { format!(", advanced by {moved:#}") }
    );
    print!("{}{}", happened(&clock), still_scheduled(clock.scheduled.flatten().unwrap_or_default()));
    Ok(ExitCode::SUCCESS)
}

/// Prints the clients that a running advance waits for, each once.
async fn report_waits(web: &str) -> Infallible {
    let mut reported = BTreeSet::new();
    tokio::time::sleep(REPORT_PAUSES.0).await;
    loop {
        // The advance itself reports a server that cannot be reached.
        let clock: ClockState = http::get(web, &format!("{PATH}?unanswered=true")).await.unwrap_or_default();
        let groups = clock.unanswered.iter().flatten().map(|unanswered| {
            let (group, topic) = (escape::line(&unanswered.group), escape::line(&unanswered.topic));
            (format!("group \"{group}\" to consume topic \"{topic}\""), unanswered.messages as usize)
        });
        let checks = clock.unanswered_checks.filter(|checks| *checks > 0);
        let checks = checks.map(|checks| ("producers to respond to transaction checks".to_owned(), checks));
        for (whom, count) in groups.chain(checks) {
            if reported.insert(whom.clone()) {
                eprintln!("waiting for {whom} ({count} left); --no-wait advances without waiting");
            }
        }
        tokio::time::sleep(REPORT_PAUSES.1).await;
    }
}

/// Returns a line about the messages that keep their due time after a reset; empty when there are none.
fn still_scheduled(scheduled: Scheduled) -> String {
    let kinds = [
        (scheduled.delayed, "delayed messages and retries"),
        (scheduled.half_messages, "half messages"),
        (scheduled.unacknowledged, "unacknowledged messages"),
    ];
    let kinds = kinds.into_iter().filter(|(count, _)| *count > 0);
    let parts: Vec<_> = kinds.map(|(count, kind)| format!("{kind}: {count}")).collect();
    if parts.is_empty() {
        return String::new();
    }
    format!(
        "some messages keep their due time, which may now be far in the future ({}); use `rmq-lite clock advance` to reach it\n",
        parts.join(", ")
    )
}

/// Returns what happened while the clock was moved: one line, and one for each thing that clients have not answered.
/// Empty when the clock was only shown.
fn happened(clock: &ClockState) -> String {
    let Some(stops) = clock.stops else { return String::new() };
    let counted =
        |count: u64, one: &str, more: &str| format!("{count} {}", if count == 1 { one } else { more });
    let mut lines = vec![format!(
        "{}, {}, {}",
        counted(stops as u64, "clock step", "clock steps"),
        counted(clock.deliveries.unwrap_or(0), "delivery", "deliveries"),
        counted(clock.checks.unwrap_or(0), "transaction check", "transaction checks")
    )];
    for unanswered in clock.unanswered.iter().flatten() {
        let (group, topic) = (escape::line(&unanswered.group), escape::line(&unanswered.topic));
        let messages = counted(unanswered.messages as u64, "message", "messages");
        lines.push(format!("no response yet from group \"{group}\" for {messages} of topic \"{topic}\""));
    }
    match clock.unanswered_checks.unwrap_or(0) as u64 {
        0 => {}
        checks => lines.push(format!(
            "no response yet to {}",
            counted(checks, "transaction check", "transaction checks")
        )),
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The text lists what happened when the clock was moved; it is empty when the clock was only shown.
    #[test]
    fn an_advance_lists_its_deliveries_and_missing_responses() {
        assert_eq!(happened(&ClockState::default()), "");
        let clock = json!({"now_ms": 1, "skew_ms": 2, "scale": 1.0, "stops": 1, "deliveries": 16, "checks": 0, "unanswered_checks": 1,
            "unanswered": [{"group": "g", "topic": "t", "messages": 2}]});
        let wanted = "1 clock step, 16 deliveries, 0 transaction checks\n\
                      no response yet from group \"g\" for 2 messages of topic \"t\"\n\
                      no response yet to 1 transaction check\n";
        assert_eq!(happened(&serde_json::from_value(clock).unwrap()), wanted);
    }
}
