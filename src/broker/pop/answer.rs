//! The answer to a pop: the records, and the lists from which a client makes their receipts.
//!
//! Each list has an item `kind queue value` for each queue: where its check point begins, the queue offsets of its
//! messages, and for orderly groups how often they got each message before. Mirrors the end of `PopMessageProcessor` and
//! `ExtraInfoUtil`.

use bytes::Bytes;

use super::receipt::{ORDERLY, TopicKind, add_item};
use super::{Popped, Request, Taken, records};
use crate::broker::{Broker, fit};
use crate::wire::code::response;
use crate::wire::command::{Body, Reply};
use crate::wire::message::{MessageRecord, append_property, property_name, remove_property};

impl Request {
    /// Answers with what was popped.
    pub(super) fn found(&self, broker: &Broker, popped: Popped) -> Reply {
        let mut reply = self.reply(&popped, response::SUCCESS, "FOUND");
        let broker_name = &broker.keys().broker_name;
        let mut records = Vec::new();
        for taken in popped.taken {
            taken.add_records(&self.topic, broker_name, &mut records);
        }
        reply.body = Body::Many(records);
        reply
    }

    /// Answers that there was nothing.
    pub(super) fn nothing(&self, popped: &Popped, code: i32) -> Reply {
        self.reply(popped, code, "NO_MESSAGE_IN_QUEUE")
    }

    /// Makes an answer without records.
    pub(super) fn reply(&self, popped: &Popped, code: i32, remark: &'static str) -> Reply {
        let (mut starts, mut offsets, mut counts) = (String::new(), String::new(), String::new());
        for taken in &popped.taken {
            taken.add_to_lists(&mut starts, &mut offsets, &mut counts);
        }
        let revive_queue_id = if self.order { ORDERLY } else { popped.revive_queue_id };
        let reply = Reply::with_code(code)
            .remark(remark)
            .field("popTime", popped.time.receipt_ms)
            .field("invisibleTime", self.invisible_ms)
            .field("reviveQid", revive_queue_id)
            .field("restNum", popped.rest)
            .field("startOffsetInfo", starts)
            .field("msgOffsetInfo", offsets);
        if self.order { reply.field("orderCountInfo", counts) } else { reply }
    }
}

impl Taken {
    fn add_to_lists(&self, starts: &mut String, offsets: &mut String, counts: &mut String) {
        // By its name, also for a retry topic that is popped by its own name: clients look it up so.
        let (kind, queue_id) = (TopicKind::of(&self.topic), self.queue_id);
        add_item(starts, kind, queue_id, self.receipt.start_offset);
        let list: Vec<String> = self.offsets.iter().map(ToString::to_string).collect();
        add_item(offsets, kind, queue_id, list.join(","));
        if let Some(counted) = &self.counts {
            for (offset, count) in counted {
                add_item(counts, kind, format!("qo{queue_id}%{offset}"), count);
            }
            // Older clients look the count up by queue.
            let least = counted.iter().map(|(_, count)| *count).min();
            let least = least.filter(|_| counted.len() == self.offsets.len());
            add_item(counts, kind, queue_id, least.unwrap_or(0));
        }
    }

    /// Adds the records as the client gets them: retries under the name of the topic that was popped, with their receipt.
    fn add_records(self, topic: &str, broker_name: &str, all: &mut Vec<Bytes>) {
        if *self.topic != *topic {
            all.extend(records(&self.found).map(|(bytes, record)| {
                let text = self.receipt.text(self.kind, broker_name, self.queue_id, record.queue_offset);
                renamed(&record, topic, Some(&text)).unwrap_or(bytes)
            }));
        } else if self.offsets.len() == self.found.message_count {
            all.extend(self.found.records);
        } else {
            // A client could not read on behind a damaged message.
            all.extend(records(&self.found).map(|(bytes, _)| bytes));
        }
    }
}

/// Writes a record again under another topic and with a receipt, or without; `None` when it would be too long.
pub(super) fn renamed(record: &MessageRecord<'_>, topic: &str, receipt: Option<&str>) -> Option<Bytes> {
    let mut properties = remove_property(record.properties_str().ok()?, property_name::POP_CK);
    if let Some(receipt) = receipt {
        fit::make_room(&mut properties, property_name::POP_CK.len() + receipt.len() + 3);
        append_property(&mut properties, property_name::POP_CK, receipt);
    }
    let properties = [&*properties];
    let new = record.rewritten(topic, &properties);
    let length = new.encoded_len().ok()?;
    let mut bytes = vec![0; length];
    new.encode(length, &mut bytes);
    Some(bytes.into())
}
