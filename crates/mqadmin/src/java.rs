//! Text as Apache's tool prints it: columns by `printf` layouts, maps, enums and times as Java writes them.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Serialize;

use rmq_lite_protocol::properties;
use rmq_lite_terminal::print_line;
use rmq_lite_text::escape;

/// Columns in the notation of `printf`, of which only `%s`, `%9s` and `%-9s` are known.
#[derive(Clone, Copy)]
pub(super) struct Layout<'a>(pub(super) &'a str);

impl Layout<'_> {
    /// Prints headings, which are given between commas and get a `#` each.
    pub(super) fn head(self, headings: &str) -> anyhow::Result<Self> {
        print_line(self.head_text(headings)).map(|()| self)
    }

    pub(super) fn row(self, cells: &[&dyn Display]) -> anyhow::Result<()> {
        print_line(self.row_text(cells))
    }

    /// Returns the line that [`Layout::head`] prints.
    pub(super) fn head_text(self, headings: &str) -> String {
        self.fill(headings.split(',').map(|heading| format!("#{heading}")))
    }

    /// Returns the line that [`Layout::row`] prints.
    pub(super) fn row_text(self, cells: &[&dyn Display]) -> String {
        self.fill(cells.iter().map(|cell| escape::line(&cell.to_string()).into_owned()))
    }

    fn fill(self, cells: impl Iterator<Item = String>) -> String {
        let columns = self.0.split('%').filter_map(|column| column.split_once('s'));
        let padded = columns.zip(cells).map(|((width, gap), cell)| {
            let columns = width.trim_start_matches('-').parse().unwrap_or(0);
            if width.starts_with('-') {
                format!("{cell:<columns$}{gap}")
            } else {
                format!("{cell:>columns$}{gap}")
            }
        });
        padded.collect()
    }
}

/// Writes `{a=1, b=2}`.
pub(super) fn map(entries: impl IntoIterator<Item = (impl Display, impl Display)>) -> String {
    let entries: Vec<_> = entries.into_iter().map(|(key, value)| format!("{key}={value}")).collect();
    format!("{{{}}}", entries.join(", "))
}

/// Writes a `MessageQueue`.
pub(super) fn queue(topic: &str, broker_name: &str, queue_id: i32) -> String {
    format!("MessageQueue [topic={topic}, brokerName={broker_name}, queueId={queue_id}]")
}

/// Writes a value, or `null`.
pub(super) fn nullable(value: Option<impl Display>) -> String {
    value.map_or_else(|| "null".to_owned(), |value| value.to_string())
}

/// Returns the Java name of an enum's constant.
pub(super) fn constant(value: impl Serialize) -> String {
    nullable(serde_json::json!(value).as_str())
}

/// Writes a local time to the second.
pub(super) fn second(at_ms: i64) -> String {
    let at = jiff::Timestamp::from_millisecond(at_ms).unwrap_or_default();
    at.to_zoned_datetime(jiff::tz::TimeZone::system()).strftime("%F %T").to_string()
}

/// Writes a local time to the millisecond.
pub(super) fn millisecond(at_ms: i64) -> String {
    format!("{},{:03}", second(at_ms), at_ms.rem_euclid(1_000))
}

/// Reads changes of attributes, such as `+a=1,-b`; the broker judges them.
pub(super) fn attributes(changes: &str) -> BTreeMap<String, String> {
    let pairs = changes.split_terminator(',').map(|change| change.split_once('=').unwrap_or((change, "")));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Prints a server's configuration below a title.
pub(super) fn print_config(title: &str, text: &[u8]) -> anyhow::Result<()> {
    print_line(format_args!("============{title}============"))?;
    properties::parse(text)?.effective().try_for_each(|one| Layout("%-50s=  %s").row(&[&one.key, &one.value]))
}
