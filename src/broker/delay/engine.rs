//! SWITCH_TIMER_ENGINE (5001). There is one engine, which counts as Apache's file time wheel.

use std::sync::Arc;

use crate::broker::Broker;
use crate::header;
use crate::remoting::{Answer, Call, Refusal};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::ByteString;

header! {
    /// SWITCH_TIMER_ENGINE (5001).
    SwitchTimerEngineRequestHeader {
        /// `F` for files, `R` for RocksDB.
        "E_T" => engine: Option<ByteString>,
    }
}

/// SWITCH_TIMER_ENGINE (5001).
pub(in crate::broker) fn switch_timer_engine(
    broker: &Arc<Broker>,
    call: Call<SwitchTimerEngineRequestHeader>,
) -> Answer {
    broker.check_newer_request(call.code, "SWITCH_TIMER_ENGINE")?;
    let remark = match call.header.engine.as_deref() {
        _ if !broker.timers.is_enabled() => "broker timerWheelEnable is false",
        Some("F") => return Ok(Reply::success()),
        Some("R") => "rmq-lite has no RocksDB timer engine; use F",
        _ => "param error: E_T must be F or R",
    };
    Err(Refusal::new(response::INVALID_PARAMETER, remark))
}
