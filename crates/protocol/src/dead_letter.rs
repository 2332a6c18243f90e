//! The properties that a dead letter loses when it is resent.

use crate::wire::message::{self, property_name};

/// Properties that a message got on its way to the dead letters, or gets anew from the broker; they are not sent again.
/// An orderly consumer writes its dead letters itself, with what its client had noted on the message
/// (`ConsumeMessageOrderlyService.sendMessageBack`).
const DELIVERY_PROPERTIES: [&str; 23] = [
    property_name::DELAY,
    property_name::RETRY_TOPIC,
    property_name::ORIGIN_MESSAGE_ID,
    property_name::REAL_TOPIC,
    property_name::REAL_QID,
    property_name::WAIT,
    property_name::TIMER_DELAY_SEC,
    property_name::TIMER_DELAY_MS,
    property_name::TIMER_DELIVER_MS,
    property_name::TIMER_OUT_MS,
    "TIMER_ENQUEUE_MS",
    "TIMER_DEQUEUE_MS",
    property_name::TRAN_MSG,
    "MSG_REGION",
    "TRACE_ON",
    "CLUSTER",
    "MAX_RECONSUME_TIMES",
    "RECONSUME_TIME",
    "CONSUME_START_TIME",
    "MIN_OFFSET",
    "MAX_OFFSET",
    property_name::POP_CK,
    property_name::FIRST_POP_TIME,
];

/// Returns the properties with which a dead letter is sent again.
pub fn properties_of_resent(properties: &str) -> String {
    let mut kept = String::with_capacity(properties.len());
    for (name, value) in message::properties(properties) {
        if !DELIVERY_PROPERTIES.contains(&name) {
            message::append_property(&mut kept, name, value);
        }
    }
    kept
}
