//! `queryMsgTraceById`: reads the traces that clients write of their sends and deliveries.
//!
//! The body of a trace message has entries that end with byte 2, each with fields that end with byte 1 (`TraceDataEncoder`):
//!
//! | 0 | id | group | time | milliseconds taken | success |
//! |---|---|---|---|---|---|
//! | `Pub` | 5 | 3 | 1 | 10 | 13; from old clients 12 |
//! | `SubAfter` | 2 | 8, if there | 7, if there | 3 | 4 |

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};

use super::{key_query, search};
use crate::java::{self, Layout};
use crate::tool::{Tool, print_foreign};
use rmq_lite_protocol::UNPACKED_BODY_BYTES_MAX;
use rmq_lite_protocol::wire::message::MessageRecord;

const TABLE: Layout<'_> = Layout("%-10s %-20s %-20s %-20s %-10s %-10s");

/// One send, or one call of a consumer's listener.
#[derive(Debug, PartialEq)]
struct Entry<'a> {
    kind: &'static str,
    id: &'a str,
    group: Option<&'a str>,
    at_ms: Option<i64>,
    taken_ms: i64,
    is_success: bool,
}

impl<'a> Entry<'a> {
    /// Returns `None` for other kinds, and for what is malformed.
    fn parse(text: &'a str) -> Option<Self> {
        let fields: Vec<_> = text.split_terminator('\u{1}').collect();
        let (kind, places) = match *fields.first()? {
            "Pub" => ("Pub", [5, 3, 1, 10, if fields.len() == 13 { 12 } else { 13 }]),
            "SubAfter" => ("Sub", [2, 8, 7, 3, 4]),
            _ => return None,
        };
        let [id, group, at, taken, success] = places.map(|place| fields.get(place).copied());
        let at_ms = at.and_then(|at| at.parse().ok());
        Some(Self {
            kind,
            id: id?,
            group,
            at_ms,
            taken_ms: taken?.parse().ok()?,
            is_success: success? == "true",
        })
    }

    /// Returns its line; `trace` is the message that it is in.
    fn row(&self, trace: &MessageRecord<'_>) -> String {
        TABLE.row_text(&[
            &self.kind,
            &java::nullable(self.group),
            &trace.born_host.ip(),
            &java::second(self.at_ms.unwrap_or(trace.born_timestamp)),
            &format!("{}ms", self.taken_ms),
            &if self.is_success { "success" } else { "failed" },
        ]) + "\n"
    }
}

pub(super) async fn show(tool: &Tool) -> anyhow::Result<()> {
    let (id, brokers) = (tool.text('i'), tool.route(tool.text('t')).await?.broker_datas);
    let found = search(tool, &brokers, &key_query(tool, id, tool.get('c'))).await;
    let (mut sends, mut groups) = (Vec::new(), BTreeMap::<_, String>::new());
    for (_, bytes) in found.context("no trace found; `rmq-lite message show` works without traces")? {
        let trace = MessageRecord::decode(&bytes)?;
        let body = trace.unpacked_body(UNPACKED_BODY_BYTES_MAX);
        let body = String::from_utf8_lossy(&body);
        for entry in body.split('\u{2}').filter_map(Entry::parse).filter(|entry| entry.id == id) {
            match entry.kind {
                "Pub" => sends.push(entry.row(&trace)),
                _ => groups.entry(java::nullable(entry.group)).or_default().push_str(&entry.row(&trace)),
            }
        }
    }
    ensure!(!sends.is_empty() || !groups.is_empty(), "no send or consume trace found for message \"{id}\"");
    let print = |who: &str, when: &str, rows: &str| {
        TABLE.head(&format!("Type,{who},ClientHost,{when},CostTimes,Status"))?;
        print_foreign(rows)
    };
    sends.iter().try_for_each(|row| print("ProducerGroup", "SendTime", row))?;
    groups.values().try_for_each(|rows| print("ConsumerGroup", "ConsumerTime", rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shorter entries of old clients are read; anything else is skipped.
    #[test]
    fn old_and_malformed_entries() {
        let sent =
            Entry { kind: "Pub", id: "ID", group: Some("g"), at_ms: Some(5), taken_ms: 7, is_success: true };
        let failed = Entry { kind: "Sub", group: None, at_ms: None, is_success: false, ..sent };
        for (text, entry) in [
            ("Pub|5|region|g|topic|ID|||host|1|7|0|true", Some(sent)),
            ("SubAfter|request|ID|7|false|key", Some(failed)),
            ("SubAfter|request|ID|long|false|key", None),
            ("Pub|5|region|g|topic|ID", None),
            ("", None),
        ] {
            assert_eq!(Entry::parse(&text.replace('|', "\u{1}")), entry, "{text}");
        }
    }
}
