//! Animations. A step takes milliseconds, so what its clients did is shown afterwards in slow motion, one frame
//! for each move; no claim depends on how fast the reader is.

use crate::clients::Message;
use crate::clients::trace::Move;
use crate::language::Language;
use rmq_lite_admin::lesson::{Lane, Part, Row};
use rmq_lite_protocol::name::RETRY_PREFIX;
use rmq_lite_protocol::wire::message::property_name::{DELAY, TIMER_DELIVER_MS, TRAN_MSG};

/// Says how a message is written in a lane.
pub(super) type Caption = fn(&Message) -> String;

/// Returns a sequence as it grows.
pub(super) fn sequence(actors: &[String], rows: &[Row]) -> Vec<Part> {
    let frame = |end| Part::Sequence { actors: actors.to_vec(), rows: rows[..end].to_vec() };
    (1..=rows.len()).map(frame).collect()
}

/// Returns lanes as they fill: messages that wait, then the queues, then the consumers. A message that is read stays in its
/// queue, as it does on the disk.
pub(super) fn lanes(moves: &[Move], language: Language, caption: Caption) -> Vec<Part> {
    let is_retry = |message: &Message| message.queue.topic.starts_with(RETRY_PREFIX);
    let messages = moves.iter().map(|(Move::Sent(it) | Move::Delivered(_, it) | Move::Failed(_, it))| it);
    let topics: Vec<_> = messages.filter(|it| !is_retry(it)).map(|it| &it.queue.topic).collect();
    let has_one_topic = topics.iter().all(|topic| *topic == topics[0]);
    let queue_of = |message: &Message| {
        let name = if has_one_topic { language.say(["queue", "队列"]) } else { &message.queue.topic };
        if is_retry(message) {
            (Kind::Retries, language.say(["retries", "重试"]).to_owned())
        } else {
            (Kind::Queue, format!("{name} {}", message.queue.queue_id))
        }
    };
    let waiting = (Kind::Waiting, language.say(["pending", "未投递"]).to_owned());

    // What is where, after each change.
    let (mut states, mut state) = (Vec::new(), Vec::new());
    let mut stored = Vec::new();
    for moved in moves {
        match moved {
            Move::Sent(it)
                if [DELAY, TIMER_DELIVER_MS, TRAN_MSG].iter().any(|by| !it.property(by).is_empty()) =>
            {
                state.push((waiting.clone(), caption(it)));
            }
            Move::Sent(it) => {
                stored.push((queue_of(it), it.offset));
                state.push((queue_of(it), caption(it)));
            }
            Move::Delivered(consumer, it) => {
                if !stored.contains(&(queue_of(it), it.offset)) {
                    stored.push((queue_of(it), it.offset));
                    state.retain(|(lane, item)| *lane != waiting || *item != caption(it));
                    state.push((queue_of(it), caption(it)));
                    states.push(state.clone());
                }
                state.push(((Kind::Consumer, consumer.clone()), caption(it)));
            }
            Move::Failed(consumer, it) => {
                let given = ((Kind::Consumer, consumer.clone()), caption(it));
                let failed = (given.0.clone(), format!("{}·✗", given.1));
                match state.iter_mut().rfind(|there| **there == given) {
                    Some(there) => *there = failed,
                    None => state.push(failed),
                }
            }
        }
        states.push(state.clone());
    }
    // Every frame has all lanes, so that none jumps.
    let all: std::collections::BTreeSet<_> = states.iter().flatten().map(|(lane, _)| lane).collect();
    let frame = |state: &Vec<((Kind, String), String)>| {
        let items = |lane| state.iter().filter(|(of, _)| of == lane).map(|(_, item)| item.clone()).collect();
        Part::Lanes {
            lanes: all.iter().map(|lane| Lane { name: lane.1.clone(), items: items(*lane) }).collect(),
        }
    };
    states.iter().map(frame).collect()
}

/// The kinds of lanes, from top to bottom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Waiting,
    Queue,
    Retries,
    Consumer,
}
