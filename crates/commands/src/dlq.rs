//! `dlq`: lists, shows, resends, purges and exports the dead letters of consumer groups, of this server or of any cluster.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use rmq_lite_admin::remote::dead_letters::{self, DeadLetterCount, DeadLetterQueue, DeadLetterRange};
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::wire::message::{self, MessageRecord, property_name, upper_hex};
use rmq_lite_terminal::print_line;
use rmq_lite_terminal::screen::Progress;
use serde::Serialize;

pub use self::args::DlqArgs;
use self::args::{DlqCommand, LettersArgs, PurgeArgs, ResendArgs};
use super::Target;
use super::admin::{confirm, warn};
use super::table::{Cell, counted, table};

pub mod args;

/// Largest body that is shown or exported, after decompression.
const BODY_BYTES_MAX: usize = 64 << 20;
/// Characters of a body that `show` prints in a line.
const PREVIEW_CHARS: usize = 60;

/// `rmq-lite dlq …`.
pub(super) async fn dlq(args: DlqArgs, target: &dyn Target) -> anyhow::Result<ExitCode> {
    let cluster = Cluster::behind(&target.name_servers().await?);
    match args.wish {
        DlqCommand::List { json } => list(&cluster, json).await?,
        DlqCommand::Show(flags) => show(&cluster, &flags).await?,
        DlqCommand::Export { letters, output } => export(&cluster, &letters, output.as_deref()).await?,
        DlqCommand::Resend(flags) => resend(&cluster, &flags).await?,
        DlqCommand::Purge(flags) => purge(&cluster, &flags).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// One dead letter.
#[derive(Debug, Serialize)]
struct DeadLetter {
    broker_name: String,
    queue_id: i32,
    queue_offset: i64,
    /// The id that the producer knows.
    msg_id: String,
    offset_msg_id: String,
    origin_topic: Option<String>,
    born_timestamp: i64,
    store_timestamp: i64,
    reconsume_times: i32,
    properties: BTreeMap<String, String>,
    /// The body when it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    /// The body otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    body_hex: Option<String>,
}

/// A dead letter as JSON: each key of several words also has its camelCase spelling, which scripts rely on.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DeadLetterJson<'a> {
    #[serde(flatten)]
    dead_letter: &'a DeadLetter,
    broker_name: &'a str,
    queue_id: i32,
    queue_offset: i64,
    msg_id: &'a str,
    offset_msg_id: &'a str,
    origin_topic: Option<&'a str>,
    born_timestamp: i64,
    store_timestamp: i64,
    reconsume_times: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_hex: Option<&'a str>,
}

impl DeadLetter {
    fn json(&self) -> DeadLetterJson<'_> {
        DeadLetterJson {
            dead_letter: self,
            broker_name: &self.broker_name,
            queue_id: self.queue_id,
            queue_offset: self.queue_offset,
            msg_id: &self.msg_id,
            offset_msg_id: &self.offset_msg_id,
            origin_topic: self.origin_topic.as_deref(),
            born_timestamp: self.born_timestamp,
            store_timestamp: self.store_timestamp,
            reconsume_times: self.reconsume_times,
            body_hex: self.body_hex.as_deref(),
        }
    }
}

fn describe(queue: &Queue, record: &MessageRecord<'_>) -> DeadLetter {
    let properties = message::properties(record.properties_str().unwrap_or_default());
    let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let body = record.unpacked_body(BODY_BYTES_MAX).into_owned();
    let (body, body_hex) = match String::from_utf8(body) {
        Ok(text) => (Some(text), None),
        Err(bytes) => (None, Some(upper_hex(bytes.as_bytes()))),
    };
    let offset_msg_id = record.offset_message_id();
    DeadLetter {
        broker_name: queue.broker_name.clone(),
        queue_id: record.queue_id,
        queue_offset: record.queue_offset,
        msg_id: record.message_id(),
        offset_msg_id,
        origin_topic: record.property(property_name::RETRY_TOPIC).map(str::to_owned),
        born_timestamp: record.born_timestamp,
        store_timestamp: record.store_timestamp,
        reconsume_times: record.reconsume_times,
        properties,
        body,
        body_hex,
    }
}

/// The output of `resend --json`.
#[derive(Serialize)]
struct ResendOutput<'a> {
    group: &'a str,
    resent: usize,
}

/// The output of `purge --json`.
#[derive(Serialize)]
struct PurgeOutput<'a> {
    group: &'a str,
    purged: i64,
    deleted: bool,
}

async fn list(cluster: &Cluster, json: bool) -> anyhow::Result<()> {
    let counts = dead_letters::count_all(cluster).await?;
    if json {
        return print_line(serde_json::to_string(&counts)?);
    }
    if counts.is_empty() {
        return print_line("no group has dead letters");
    }
    print_line(format_args!("{:>10} {:>10}  group", "total", "open"))?;
    let text = |count: Option<i64>| count.map_or_else(|| "?".to_owned(), |count| count.to_string());
    for DeadLetterCount { group, messages, open, problem, .. } in counts {
        let problem = problem.map_or(String::new(), |problem| format!(" ({problem})"));
        print_line(format_args!("{:>10} {:>10}  {group}{problem}", text(messages), text(open)))?;
    }
    Ok(())
}

async fn show(cluster: &Cluster, args: &LettersArgs) -> anyhow::Result<()> {
    let dlq = DeadLetterQueue::open(cluster, &args.group, args.broker.as_deref(), warn).await?;
    let mut rows = Vec::new();
    dlq.for_each(DeadLetterRange { all: args.all, max: args.max }, |queue, record| {
        rows.push(describe(queue, record));
        Ok(())
    })
    .await?;
    warn_of_limit(rows.len(), args);
    if args.json {
        return print_line(serde_json::to_string(&rows.iter().map(DeadLetter::json).collect::<Vec<_>>())?);
    }
    if args.max == 0 {
        return Ok(());
    }
    let if_empty = if args.all {
        "no dead letters"
    } else {
        "no open dead letters; add --all to include resent and purged ones"
    };
    let text = table(
        &rows,
        &[
            ("broker", |row| row.broker_name.as_str().into()),
            ("queue", |row| row.queue_id.into()),
            ("offset", |row| row.queue_offset.into()),
            ("dead-lettered", |row| Cell::time(row.store_timestamp)),
            ("id", |row| row.msg_id.as_str().into()),
            ("topic", |row| row.origin_topic.as_ref().into()),
            ("reconsume times", |row| row.reconsume_times.into()),
            ("body", |row| Cell::from(&preview(row))),
        ],
        if_empty,
    );
    print_line(text.trim_end())
}

fn warn_of_limit(count: usize, args: &LettersArgs) {
    if count == args.max {
        warn(&format!("stopped at --max {count}; there may be more dead letters"));
    }
}

fn show_progress(progress: &Progress, phase: &'static str, done: usize, total: i64) {
    progress
        .show(phase, Some(done as f64 / total.max(1) as f64), || format!("{done} of {total} dead letters"));
}

fn preview(dead_letter: &DeadLetter) -> String {
    let Some(body) = &dead_letter.body else {
        return format!("({} bytes)", dead_letter.body_hex.as_ref().map_or(0, String::len) / 2);
    };
    let mut line: String = body.chars().take(PREVIEW_CHARS).collect();
    if line.len() < body.len() {
        line.push('…');
    }
    line
}

async fn export(cluster: &Cluster, args: &LettersArgs, output: Option<&Path>) -> anyhow::Result<()> {
    let dlq = DeadLetterQueue::open(cluster, &args.group, args.broker.as_deref(), warn).await?;
    let create = |path: &Path| {
        std::fs::File::create(path).with_context(|| format!("cannot create {}", path.display()))
    };
    let mut file = output.map(create).transpose()?.map(std::io::BufWriter::new);
    let (mut count, total, progress) = (0, dlq.count(args.all), Progress::new());
    dlq.for_each(DeadLetterRange { all: args.all, max: args.max }, |queue, record| {
        let line = serde_json::to_string(&describe(queue, record).json())?;
        count += 1;
        let Some(file) = &mut file else { return print_line(line) };
        show_progress(&progress, "exporting", count, total);
        Ok(writeln!(file, "{line}")?)
    })
    .await?;
    drop(progress);
    file.map_or(Ok(()), |mut file| file.flush())?;
    warn_of_limit(count, args);
    if let Some(path) = output {
        print_line(format_args!("exported {} to {}", counted(count, "dead letter"), path.display()))?;
    }
    Ok(())
}

async fn resend(cluster: &Cluster, args: &ResendArgs) -> anyhow::Result<()> {
    let (group, to) = (&args.group, args.to.as_deref());
    to.map(super::names::check_topic).transpose()?;
    let dlq = DeadLetterQueue::open(cluster, group, args.broker.as_deref(), warn).await?;
    if !args.offset.is_empty() && dlq.queue_count() > 1 {
        bail!(
            "the dead letters are in {} queues, each with its own offsets; select one with --broker",
            dlq.queue_count()
        );
    }
    if let Some(reason) = dlq.why_undeliverable(to).await? {
        bail!(reason);
    }
    let (mut resent, stopped) =
        (0, |resent: usize| format!("stopped after {}", counted(resent, "dead letter")));
    if args.offset.is_empty() {
        let (range, progress) = (DeadLetterRange { all: args.all, max: args.max }, Progress::new());
        let report = |done| show_progress(&progress, "resending", done, dlq.count(args.all));
        dlq.resend(range, to, &mut resent, report).await.with_context(|| stopped(resent))?;
    } else {
        dlq.resend_offsets(&args.offset, to, &mut resent).await.with_context(|| stopped(resent))?;
    }
    if args.json {
        return print_line(serde_json::to_string(&ResendOutput { group, resent })?);
    }
    print_line(format_args!("resent {}", counted(resent, "dead letter")))
}

async fn purge(cluster: &Cluster, args: &PurgeArgs) -> anyhow::Result<()> {
    let (group, deleted) = (&args.group, args.delete);
    let dlq = DeadLetterQueue::open(cluster, group, None, warn).await?;
    let purged = dlq.count(deleted);
    let dead_letters = counted(purged, "dead letter");
    let text = if deleted {
        confirm(args.yes, &format!("{dead_letters} of group \"{group}\" will be permanently deleted"))?;
        dlq.delete().await?;
        format!("deleted the dead-letter topic with {dead_letters}")
    } else {
        dlq.purge().await?;
        format!(
            "marked {dead_letters} as handled; `dlq show --all` still lists them, and `dlq purge --delete` deletes them"
        )
    };
    print_line(if args.json { serde_json::to_string(&PurgeOutput { group, purged, deleted })? } else { text })
}
