//! Finds the delays and retries of a timeline that were canceled, recalled or delivered early.

use super::Step;
use crate::broker::Broker;
use crate::broker::name::TIMER_TOPIC;
use crate::wire::message::{MessageRecord, property_name};

impl Broker {
    /// Removes the due time of each wait that has been ended, since nothing happens at that time.
    pub(super) fn clear_ended_waits(&self, steps: &mut [Step]) {
        let cancellations = steps.iter().filter(|step| step.what == "delay canceled");
        let canceled_ms: Vec<i64> = cancellations.filter_map(|step| self.canceled_time_ms(step)).collect();
        for step in steps {
            let Some(due_ms) = step.due_ms else { continue };
            // Asking for a timer visits all timers, so only one that has a cancellation is asked for. A level leaves no such record.
            let may_be_ended = if step.topic == TIMER_TOPIC {
                canceled_ms.iter().any(|time_ms| self.timers.is_same_slot(*time_ms, due_ms))
            } else {
                due_ms > self.clock.now_ms()
            };
            if may_be_ended && !self.is_waiting(step) {
                step.due_ms = None;
            }
        }
    }

    /// Says whether the delayed message or retry of a step is yet to be delivered.
    pub(super) fn is_waiting(&self, step: &Step) -> bool {
        if step.topic == TIMER_TOPIC {
            let Some(bytes) = self.record_of(step) else { return false };
            return MessageRecord::decode(&bytes).is_ok_and(|record| self.timers.will_deliver(self, &record));
        }
        self.schedule.lock().is_waiting(step.queue_id + 1, step.queue_offset)
    }

    /// Returns the due time that a cancellation names.
    fn canceled_time_ms(&self, step: &Step) -> Option<i64> {
        let bytes = self.record_of(step)?;
        MessageRecord::decode(&bytes).ok()?.property(property_name::TIMER_OUT_MS)?.parse().ok()
    }
}
