//! What `topic`, `group`, `offset` and the other commands about a cluster have in common: whom they ask, tables, and the question
//! before something is lost.
//!
//! They ask for what the console's page asks for ([`Resources`]), so both tell and refuse the same, and `--json` prints what
//! `/api/v1` answers.

use std::io::IsTerminal as _;
use std::process::ExitCode;

use anyhow::bail;
use axum::http::Method;
use clap::Args;
use console::{Alignment, measure_text_width, pad_str};
use serde_json::Value;

use super::args::NameServerOf;
use super::console::Resources;
use super::read::preview;
use super::{instance, print_line, terminal};

/// Which cluster is meant, and how it is told.
#[derive(Clone, Debug, Args)]
pub struct AdminArgs {
    /// NameServers, `host:port` separated by `;` [default: $NAMESRV_ADDR, else the server that runs here, else 127.0.0.1:9876]
    #[arg(long, short = 'n', value_name = "LIST", global = true)]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// Print JSON, as the HTTP interface answers it
    #[arg(long, global = true)]
    pub json: bool,
}

/// A cluster, and somebody to tell of it.
pub(super) struct Admin {
    /// `host:port` separated by `;`.
    pub(super) name_servers: String,
    pub(super) resources: Resources,
    json: bool,
}

impl AdminArgs {
    /// Finds the cluster that is meant.
    pub(super) fn open(&self) -> anyhow::Result<Admin> {
        let name_servers = instance::name_servers(self.namesrv.clone(), &self.server)?;
        Ok(Admin { resources: Resources::behind(&name_servers), name_servers, json: self.json })
    }
}

impl Admin {
    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.resources.ask(Method::GET, path, &Value::Null).await
    }

    /// Prints an answer, for people as `text` puts it, and says what is missing in it.
    pub(super) async fn tell(
        &self,
        answer: &Value,
        text: impl FnOnce(&Value) -> String,
    ) -> anyhow::Result<ExitCode> {
        if self.json {
            print_line(answer)?;
        } else {
            print_line(text(answer).trim_end())?;
        }
        for reason in self.resources.silent().await {
            eprintln!("rmq-lite: a broker is left out: {reason}");
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Goes on if the user wants what will happen, or has said so before with `--yes`.
pub(super) fn confirm(yes: bool, what: &str) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        bail!("{what}; nothing was changed, --yes does it");
    }
    eprint!("{what}. Go on? [y/N] ");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    if !answer.trim().to_lowercase().starts_with('y') {
        bail!("nothing was changed");
    }
    Ok(())
}

/// Writes a name so that it can be a part of a path or a query.
pub(super) fn in_url(name: &str) -> String {
    let written = |byte: u8| match byte {
        b'-' | b'_' | b'.' | b'~' => char::from(byte).to_string(),
        _ if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    name.bytes().map(written).collect()
}

/// Returns the rows of an array; none of anything else.
pub(super) fn rows(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Aligns a member of each row below each heading. Columns without any value are left out; without rows it says `none`. If the
/// terminal is too narrow for that, each row becomes a paragraph.
pub(super) fn table(rows: &[Value], columns: &[(&str, &str)], none: &str) -> String {
    if rows.is_empty() {
        return format!("{none}\n");
    }
    let mut lines = vec![String::new(); rows.len() + 1];
    for (heading, member) in columns {
        if rows.iter().all(|row| row[*member].is_null()) {
            continue;
        }
        let cells = rows.iter().map(|row| cell(member, &row[*member]));
        let cells: Vec<String> = std::iter::once((*heading).to_owned()).chain(cells).collect();
        let width = cells.iter().map(|cell| measure_text_width(cell)).max().unwrap_or(0);
        let is_number = |row: &Value| row[*member].is_number() || row[*member].is_null();
        let to_the_right = !member.ends_with("_ms") && rows.iter().all(is_number);
        for (line, cell) in lines.iter_mut().zip(cells) {
            let cell =
                pad_str(&cell, width, if to_the_right { Alignment::Right } else { Alignment::Left }, None);
            *line = format!("{line}{cell}  ");
        }
    }
    if terminal::columns().is_some_and(|width| {
        columns.len() > 2 && lines.iter().any(|line| measure_text_width(line.trim_end()) > width)
    }) {
        return rows.iter().map(|row| facts(row, columns)).collect::<Vec<_>>().join("\n");
    }
    lines.iter().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

/// Writes one object, a member a line; those without a value are left out.
pub(super) fn facts(object: &Value, members: &[(&str, &str)]) -> String {
    let width = members.iter().map(|(heading, _)| heading.len()).max().unwrap_or(0);
    let known = members.iter().filter(|(_, member)| !object[*member].is_null());
    let line =
        |(heading, member): &(&str, &str)| format!("{heading:<width$}  {}\n", cell(member, &object[*member]));
    known.map(line).collect::<Vec<_>>().concat()
}

fn cell(member: &str, value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Bool(yes) => if *yes { "yes" } else { "no" }.to_owned(),
        Value::Number(number) if member.ends_with("_ms") => {
            let at = number.as_i64().and_then(|at_ms| jiff::Timestamp::from_millisecond(at_ms).ok());
            let at = at.unwrap_or_default().to_zoned(jiff::tz::TimeZone::system());
            at.strftime("%F %T%.3f").to_string()
        }
        Value::String(text) if text.is_empty() => "-".to_owned(),
        // Whoever sends a message decides what is in it, but not what it does to a terminal.
        Value::String(text) => preview(text, "text", usize::MAX),
        Value::Array(parts) if parts.is_empty() => "-".to_owned(),
        Value::Array(parts) => parts.iter().map(|part| cell(member, part)).collect::<Vec<_>>().join(" "),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Numbers stand below each other by their last digit; what is not known is a dash.
    #[test]
    fn aligned() {
        let rows = [
            json!({"name": "a", "lag": 7, "open": true}),
            json!({"name": "long", "lag": null, "open": false}),
        ];
        let columns = [("group", "name"), ("broker", "broker_name"), ("lag", "lag"), ("open", "open")];
        assert_eq!(table(&rows, &columns, ""), "group  lag  open\na        7  yes\nlong     -  no\n");
        assert_eq!(table(&[], &columns, "no group"), "no group\n");
        assert_eq!(facts(&rows[0], &columns), "group   a\nlag     7\nopen    yes\n");
        let wide = [json!({"name": "订单", "lag": 1})];
        assert_eq!(table(&wide, &columns, ""), "group  lag\n订单     1\n");
        assert_eq!(in_url("%RETRY%a/b c"), "%25RETRY%25a%2Fb%20c");
    }
}
