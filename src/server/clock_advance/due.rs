//! Waits until a broker has done everything that is due, and says what is left when it makes no progress.

use std::sync::Arc;
use std::time::Duration;

use rmq_lite_text::{CodedText, coded};

use crate::broker::Broker;
use crate::clock::Clock;
use crate::lifecycle::spawn_blocking;
use crate::server::server_stopping;

/// How long the broker may make no progress.
const STALL_MAX: Duration = Duration::from_secs(10);
/// The same while the broker says that it cannot store messages.
const REFUSING_MAX: Duration = Duration::from_secs(1);
/// First and longest pause between two checks.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(100));

/// Returns when the work that is due now is done and its messages can be read. The error says what is left, and why.
pub(super) async fn finish(clock: &Clock, broker: Option<&Arc<Broker>>) -> Result<(), CodedText> {
    let Some(broker) = broker else { return Ok(()) };
    // Work causes work: a timer brings the check point of a pop, which is revived then.
    for _ in 0..2 {
        readable(broker).await?;
        finish_once(clock, broker).await?;
    }
    readable(broker).await
}

async fn readable(broker: &Broker) -> Result<(), CodedText> {
    let limit = if broker.is_slave() { REFUSING_MAX } else { STALL_MAX };
    let dispatched = tokio::time::timeout(limit, broker.all_dispatched()).await;
    dispatched.map_err(|_| {
        coded!(
            "messages-not-dispatched",
            "stored messages cannot be read yet: {cause}",
            cause = reason(broker)
        )
    })
}

async fn finish_once(clock: &Clock, broker: &Arc<Broker>) -> Result<(), CodedText> {
    let (until_ms, tasks) = (clock.now_ms(), clock.due_appointments());
    let (mut progress, mut progress_ns, mut pause) = (None, clock.elapsed_ns(), PAUSES.0);
    loop {
        let counted = broker.clone();
        let overdue = spawn_blocking(move || counted.overdue(until_ms)).await;
        let overdue = overdue.map_err(|_| server_stopping())?;
        let left = overdue.delayed + overdue.half_messages + overdue.internal + tasks();
        if left == 0 {
            return Ok(());
        }
        let stall_max = if refusal(broker).is_some() { REFUSING_MAX } else { STALL_MAX };
        let now = Some((left, broker.done_when_due()));
        if now != progress {
            (progress, progress_ns) = (now, clock.elapsed_ns());
        } else if Duration::from_nanos(clock.elapsed_ns() - progress_ns) > stall_max {
            return Err(coded!(
                "work-overdue",
                "some scheduled work has not run yet (delayed messages and retries: {delayed}, \
                 transaction checks: {checks}, internal timers: {internal}): {cause}",
                delayed = overdue.delayed,
                checks = overdue.half_messages,
                internal = left - overdue.delayed - overdue.half_messages,
                cause = reason(broker)
            ));
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

fn refusal(broker: &Broker) -> Option<CodedText> {
    let not_master = || broker.is_slave().then(|| coded!("broker-not-master", "the broker is not a master"));
    broker.outage().or_else(not_master)
}

fn reason(broker: &Broker) -> CodedText {
    let stalled = || {
        coded!("broker-stalled", "the broker made no progress for {seconds} s", seconds = STALL_MAX.as_secs())
    };
    refusal(broker).unwrap_or_else(stalled)
}
