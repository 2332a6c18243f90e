//! Waits until a broker has done everything that is due, and says what is left when it makes no progress.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::Broker;
use crate::clock::Clock;
use crate::lifecycle::spawn_blocking;

/// How long the broker may make no progress.
const STALL_MAX: Duration = Duration::from_secs(10);
/// The same while the broker says that it cannot store messages.
const REFUSING_MAX: Duration = Duration::from_secs(1);
/// First and longest pause between two checks.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(100));

/// Returns when the work that is due now is done and its messages can be read. The error says what is left, and why.
pub(super) async fn finish(clock: &Clock, broker: Option<&Arc<Broker>>) -> Result<(), String> {
    let Some(broker) = broker else { return Ok(()) };
    // Work causes work: a timer brings the check point of a pop, which is revived then.
    for _ in 0..2 {
        readable(broker).await?;
        finish_once(clock, broker).await?;
    }
    readable(broker).await
}

async fn readable(broker: &Broker) -> Result<(), String> {
    let limit = if broker.is_slave() { REFUSING_MAX } else { STALL_MAX };
    let dispatched = tokio::time::timeout(limit, broker.all_dispatched()).await;
    dispatched.map_err(|_| format!("stored messages cannot be read yet: {}", reason(broker)))
}

async fn finish_once(clock: &Clock, broker: &Arc<Broker>) -> Result<(), String> {
    let (until_ms, tasks) = (clock.now_ms(), clock.due_appointments());
    let (mut progress, mut progress_ns, mut pause) = (None, clock.elapsed_ns(), PAUSES.0);
    loop {
        let counted = broker.clone();
        let overdue = spawn_blocking(move || counted.overdue(until_ms)).await;
        let overdue = overdue.map_err(|_| "the server is stopping".to_owned())?;
        let left = overdue.delayed + overdue.half_messages + overdue.internal + tasks();
        if left == 0 {
            return Ok(());
        }
        let stall_max = if refusal(broker).is_some() { REFUSING_MAX } else { STALL_MAX };
        let now = Some((left, broker.done_when_due()));
        if now != progress {
            (progress, progress_ns) = (now, clock.elapsed_ns());
        } else if Duration::from_nanos(clock.elapsed_ns() - progress_ns) > stall_max {
            return Err(format!("{overdue}: {}", reason(broker)));
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

fn refusal(broker: &Broker) -> Option<String> {
    broker
        .unready_reason()
        .map(String::from)
        .or_else(|| broker.is_slave().then(|| "the broker is not a master".to_owned()))
}

fn reason(broker: &Broker) -> String {
    refusal(broker).unwrap_or_else(|| format!("the broker made no progress for {} s", STALL_MAX.as_secs()))
}
