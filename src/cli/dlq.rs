//! `dlq`: lists, shows, resends, purges and exports the dead letters of consumer groups.
//!
//! Everything goes over the wire, so it also works on an Apache cluster, and no consumer needs to be online. A letter
//! stays in its topic until it expires. The letters from a certain offset on are *open*; the broker stores this offset
//! like any group's progress (group `TOOLS_CONSUMER` on the dead letter topic). `resend` and `purge` move it forward;
//! `purge --delete` removes the topic with all its letters instead.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use serde::Serialize;
use serde_json::json;

use super::admin::{confirm, table};
use super::args::{DlqArgs, DlqCommand, LettersArgs, PurgeArgs, ResendArgs};
use super::terminal::Progress;
use super::{instance, print_line};
use crate::broker::name::{DLQ_PREFIX, RETRY_PREFIX, normal_topic};
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::header::send::SendMessageRequestHeader;
use crate::wire::message::{self, MessageRecord, property_name, sys_flag, upper_hex};
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_protocol::dead_letter::properties_of_resent;
use rmq_lite_text::suggest::did_you_mean;

mod retry_topic;

pub(super) use retry_topic::why_undeliverable;

/// Largest body that is shown or exported, after decompression.
const BODY_BYTES_MAX: usize = 64 << 20;
/// Characters of a body that `show` prints in a line.
const PREVIEW_CHARS: usize = 60;

/// `rmq-lite dlq …`.
pub(super) async fn dlq(args: DlqArgs) -> anyhow::Result<ExitCode> {
    let cluster = Cluster::behind(&instance::name_servers(args.namesrv, &args.server)?);
    match args.wish {
        DlqCommand::List { json } => list(&cluster, json).await?,
        DlqCommand::Show(letters) => show(&cluster, &letters).await?,
        DlqCommand::Export { letters, output } => export(&cluster, &letters, output.as_deref()).await?,
        DlqCommand::Resend(wish) => resend(&cluster, &wish).await?,
        DlqCommand::Purge(wish) => purge(&cluster, &wish).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// The dead letters of a group.
#[derive(Debug, Serialize)]
struct Group {
    group: String,
    topic: String,
    /// `None` when they cannot be counted.
    messages: Option<i64>,
    open: Option<i64>,
    /// Why they cannot be counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// One dead letter.
#[derive(Debug, Serialize)]
struct Letter {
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
    properties: std::collections::BTreeMap<String, String>,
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
struct LetterJson<'a> {
    #[serde(flatten)]
    letter: &'a Letter,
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

impl Letter {
    fn json(&self) -> LetterJson<'_> {
        LetterJson {
            letter: self,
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

/// A part of a group's dead letters: those of one queue.
pub(super) struct Part {
    queue: Queue,
    min: i64,
    max: i64,
    /// Offset of the first open letter.
    open: i64,
}

impl Part {
    /// Shows how far a job is that has come to an offset; with `all` it began before the open letters.
    fn show_progress(&self, progress: &Progress, phase: &'static str, all: bool, at: i64) {
        let first = if all { self.min } else { self.open };
        let (done, letters) = (at - first, (self.max - first).max(1));
        progress.show(phase, Some(done as f64 / letters as f64), || format!("{done} of {letters} letters"));
    }
}

/// Finds a group's dead letters; an error when it has none.
async fn parts(cluster: &Cluster, group: &str, broker: Option<&str>) -> anyhow::Result<Vec<Part>> {
    let group = group.strip_prefix(DLQ_PREFIX).unwrap_or(group);
    let topic = format!("{DLQ_PREFIX}{group}");
    // The route is requested only when the topic is known, because the request itself may create a topic.
    let known = cluster.topics().await?;
    if !known.contains(&topic) {
        let near = did_you_mean(group, known.iter().filter_map(|topic| topic.strip_prefix(DLQ_PREFIX)));
        bail!("group {group} has no dead letters: nobody knows a topic {topic}{near}");
    }
    parts_of(cluster, &topic, broker).await
}

/// Does the same as [`parts`] for a topic that is known.
async fn parts_of(cluster: &Cluster, topic: &str, broker: Option<&str>) -> anyhow::Result<Vec<Part>> {
    let mut parts = Vec::new();
    for queue in cluster.queues(topic).await? {
        if broker.is_some_and(|broker| broker != queue.broker_name) {
            continue;
        }
        let (min, max) = cluster.bounds(&queue).await?;
        let open = cluster.mark(&queue).await?.unwrap_or(min).clamp(min, max);
        parts.push(Part { queue, min, max, open });
    }
    if parts.is_empty() {
        let called = broker.map_or(String::new(), |broker| format!(" called {broker}"));
        bail!("no broker{called} that has {topic} is registered");
    }
    Ok(parts)
}

async fn list(cluster: &Cluster, json: bool) -> anyhow::Result<()> {
    let mut groups = Vec::new();
    for topic in cluster.topics().await? {
        let Some(group) = topic.strip_prefix(DLQ_PREFIX) else { continue };
        let (messages, open, problem) = match parts_of(cluster, &topic, None).await {
            Ok(parts) => {
                let messages = parts.iter().map(|part| part.max - part.min).sum();
                (Some(messages), Some(parts.iter().map(|part| part.max - part.open).sum()), None)
            }
            Err(cause) => (None, None, Some(format!("{cause:#}"))),
        };
        groups.push(Group { group: group.to_owned(), topic, messages, open, problem });
    }
    if json {
        print_line(serde_json::to_string(&groups)?)?;
    } else if groups.is_empty() {
        print_line("no group has dead letters")?;
    } else {
        print_line(format_args!("{:>10} {:>10}  group", "letters", "open"))?;
        let shown = |count: Option<i64>| count.map_or_else(|| "?".to_owned(), |count| count.to_string());
        for Group { group, messages, open, problem, .. } in groups {
            let problem = problem.map_or(String::new(), |problem| format!(" ({problem})"));
            print_line(format_args!("{:>10} {:>10}  {group}{problem}", shown(messages), shown(open)))?;
        }
    }
    Ok(())
}

/// Returns the letters that are not damaged, and reports the others.
fn readable<'a>(records: &'a Bytes, queue: &'a Queue) -> impl Iterator<Item = MessageRecord<'a>> {
    MessageRecord::decode_all(records).filter_map(|record| {
        let damage =
            |cause| eprintln!("a letter of {}, queue {}, is damaged: {cause}", queue.topic, queue.queue_id);
        record.map_err(damage).ok()
    })
}

/// Calls `each` with every selected letter, in order.
pub(super) async fn for_each_letter(
    cluster: &Cluster,
    wish: &LettersArgs,
    mut each: impl FnMut(&Part, &MessageRecord<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut left = wish.max;
    for part in parts(cluster, &wish.group, wish.broker.as_deref()).await? {
        let mut at = if wish.all { part.min } else { part.open };
        while at < part.max && left > 0 {
            let pulled = cluster.pull(&part.queue, at).await?;
            for record in readable(&pulled.records, &part.queue).take(left) {
                each(&part, &record)?;
                left -= 1;
            }
            if pulled.next_offset <= at {
                break;
            }
            at = pulled.next_offset;
        }
    }
    Ok(())
}

async fn show(cluster: &Cluster, wish: &LettersArgs) -> anyhow::Result<()> {
    let mut letters = Vec::new();
    for_each_letter(cluster, wish, |part, record| {
        letters.push(letter(&part.queue, record));
        Ok(())
    })
    .await?;
    warn_of_limit(letters.len(), wish);
    if wish.json {
        print_line(serde_json::to_string(&letters.iter().map(Letter::json).collect::<Vec<_>>())?)?;
        return Ok(());
    }
    if wish.max == 0 {
        return Ok(());
    }
    let row = |letter: &Letter| {
        json!({
            "broker": letter.broker_name, "queue": letter.queue_id, "offset": letter.queue_offset,
            "dead_ms": letter.store_timestamp, "id": letter.msg_id, "topic": letter.origin_topic,
            "tries": letter.reconsume_times, "body": preview(letter),
        })
    };
    let columns = ["broker", "queue", "offset", "dead_ms", "id", "topic", "tries", "body"];
    let columns = columns.map(|member| (member.trim_end_matches("_ms"), member));
    let none =
        if wish.all { "no letter is open" } else { "no letter is open; --all shows those dealt with, too" };
    print_line(table(&letters.iter().map(row).collect::<Vec<_>>(), &columns, none).trim_end())
}

fn warn_of_limit(count: usize, wish: &LettersArgs) {
    if count == wish.max {
        eprintln!("rmq-lite: stopped at --max {count}; there may be more letters");
    }
}

fn preview(letter: &Letter) -> String {
    let Some(body) = &letter.body else {
        return format!("({} bytes)", letter.body_hex.as_ref().map_or(0, String::len) / 2);
    };
    let mut line: String = body.chars().take(PREVIEW_CHARS).collect();
    if line.len() < body.len() {
        line.push('…');
    }
    line
}

async fn export(cluster: &Cluster, wish: &LettersArgs, output: Option<&Path>) -> anyhow::Result<()> {
    let create = |path: &Path| {
        std::fs::File::create(path).with_context(|| format!("cannot create {}", path.display()))
    };
    let mut file = output.map(create).transpose()?.map(std::io::BufWriter::new);
    let (mut count, progress) = (0, Progress::new());
    for_each_letter(cluster, wish, |part, record| {
        let line = serde_json::to_string(&letter(&part.queue, record).json())?;
        count += 1;
        let Some(file) = &mut file else { return print_line(line) };
        part.show_progress(&progress, "exporting", wish.all, record.queue_offset + 1);
        Ok(writeln!(file, "{line}")?)
    })
    .await?;
    drop(progress);
    file.map_or(Ok(()), |mut file| file.flush())?;
    warn_of_limit(count, wish);
    if let Some(path) = output {
        print_line(format_args!("{count} letters are in {}", path.display()))?;
    }
    Ok(())
}

fn letter(queue: &Queue, record: &MessageRecord<'_>) -> Letter {
    let properties = message::properties(record.properties_str().unwrap_or_default());
    let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let body = record.unpacked_body(BODY_BYTES_MAX).into_owned();
    let (body, body_hex) = match String::from_utf8(body) {
        Ok(text) => (Some(text), None),
        Err(bytes) => (None, Some(upper_hex(bytes.as_bytes()))),
    };
    let offset_msg_id = record.offset_message_id();
    Letter {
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

/// A letter as it is sent again.
struct Resent {
    topic: String,
    header: SendMessageRequestHeader,
    body: Bytes,
}

fn resent(
    part: &Part,
    records: &Bytes,
    record: &MessageRecord<'_>,
    to: Option<&str>,
) -> anyhow::Result<Resent> {
    let topic = to.or_else(|| record.property(property_name::RETRY_TOPIC)).with_context(|| {
        let Queue { topic, broker_name, .. } = &part.queue;
        let offset = record.queue_offset;
        format!("letter {offset} of {topic} at {broker_name} does not say where it came from; name a topic with --to")
    })?;
    let mut properties = properties_of_resent(record.properties_str()?);
    if let Some(group) = topic.strip_prefix(RETRY_PREFIX)
        && let Some(origin) = record.property(property_name::RETRY_TOPIC)
    {
        // Clients show the message to the application under this topic.
        message::append_property(&mut properties, property_name::RETRY_TOPIC, normal_topic(origin, group));
    }
    let hosts = sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6;
    let header = SendMessageRequestHeader {
        producer_group: "rmq-lite-dlq".into(),
        topic: topic.into(),
        default_topic: "TBW102".into(),
        default_topic_queue_nums: 4,
        queue_id: -1,
        sys_flag: record.sys_flag & !(hosts | sys_flag::TRANSACTION_ROLLBACK),
        born_timestamp: record.born_timestamp,
        flag: record.flag,
        properties: Some(properties.into()),
        reconsume_times: Some(0),
        unit_mode: Some(false),
        max_reconsume_times: None,
        batch: Some(false),
        broker_name: Some(part.queue.broker_name.as_str().into()),
    };
    Ok(Resent { topic: topic.to_owned(), header, body: records.slice_ref(record.body) })
}

/// Returns how many letters of a group are open.
pub(super) async fn open(cluster: &Cluster, group: &str) -> anyhow::Result<i64> {
    Ok(parts(cluster, group, None).await?.iter().map(|part| part.max - part.open).sum())
}

/// Marks the open letters of a group as done, and returns how many there were.
pub(super) async fn set_aside(cluster: &Cluster, group: &str) -> anyhow::Result<i64> {
    let parts = parts(cluster, group, None).await?;
    for part in &parts {
        cluster.set_mark(&part.queue, part.max).await?;
    }
    Ok(parts.iter().map(|part| part.max - part.open).sum())
}

/// Sends the open letters of a group again, and counts them also if it fails.
pub(super) async fn resend_open(
    cluster: &Cluster,
    wish: &ResendArgs,
    count: &mut usize,
) -> anyhow::Result<()> {
    for part in &parts(cluster, &wish.group, wish.broker.as_deref()).await? {
        resend_part(cluster, part, wish, count, |_| ()).await?;
    }
    Ok(())
}

async fn resend(cluster: &Cluster, wish: &ResendArgs) -> anyhow::Result<()> {
    let mut parts = parts(cluster, &wish.group, wish.broker.as_deref()).await?;
    if !wish.offset.is_empty() && parts.len() > 1 {
        bail!("the letters are on {} queues; name one of them with --broker", parts.len());
    }
    if let Some(reason) = why_undeliverable(cluster, wish).await? {
        bail!("{reason}");
    }
    let mut count = 0;
    for part in &mut parts {
        let outcome = if wish.offset.is_empty() {
            let progress = Progress::new();
            let reached = |at| part.show_progress(&progress, "sending", wish.all, at);
            resend_part(cluster, part, wish, &mut count, reached).await
        } else {
            resend_some(cluster, part, wish, &mut count).await
        };
        outcome.with_context(|| format!("stopped after {count} letters"))?;
    }
    if wish.json {
        print_line(json!({ "group": wish.group, "resent": count }))?;
    } else {
        print_line(format_args!(
            "{count} {} sent again",
            if count == 1 { "letter was" } else { "letters were" }
        ))?;
    }
    Ok(())
}

/// Sends the open letters of a queue again, and commits the offset after them, batch by batch; `reached` hears of each.
async fn resend_part(
    cluster: &Cluster,
    part: &Part,
    wish: &ResendArgs,
    count: &mut usize,
    reached: impl Fn(i64),
) -> anyhow::Result<()> {
    let mut at = if wish.all { part.min } else { part.open };
    while at < part.max && *count < wish.max {
        let pulled = cluster.pull(&part.queue, at).await?;
        let mut outcome = Ok(());
        let mut done = pulled.next_offset;
        for record in readable(&pulled.records, &part.queue) {
            if *count >= wish.max || record.queue_offset >= part.max {
                done = record.queue_offset;
                break;
            }
            outcome = send(cluster, part, &pulled.records, &record, wish.to.as_deref()).await;
            if outcome.is_err() {
                done = record.queue_offset;
                break;
            }
            *count += 1;
        }
        // Never moves it back: with --all, letters before the first open one are sent, too.
        if done > part.open {
            cluster.set_mark(&part.queue, done).await?;
        }
        outcome?;
        if done <= at {
            break;
        }
        at = done;
        reached(at);
    }
    Ok(())
}

/// Sends single letters again; commits no offset.
async fn resend_some(
    cluster: &Cluster,
    part: &Part,
    wish: &ResendArgs,
    count: &mut usize,
) -> anyhow::Result<()> {
    for &offset in &wish.offset {
        let pulled = cluster.pull(&part.queue, offset).await?;
        let record = MessageRecord::decode_all(&pulled.records).next().transpose()?;
        let record = record.filter(|record| record.queue_offset == offset).with_context(|| {
            let (min, max) = (part.min, part.max);
            format!(
                "there is no letter {offset}; those of {} go from {min} to before {max}",
                part.queue.topic
            )
        })?;
        send(cluster, part, &pulled.records, &record, wish.to.as_deref()).await?;
        *count += 1;
    }
    Ok(())
}

async fn send(
    cluster: &Cluster,
    part: &Part,
    records: &Bytes,
    record: &MessageRecord<'_>,
    to: Option<&str>,
) -> anyhow::Result<()> {
    let resent = resent(part, records, record, to)?;
    let request = Request { body: resent.body, ..Request::new(request::SEND_MESSAGE_V2, &resent.header) };
    let sent = cluster.ask(&part.queue.address, request).await;
    sent.with_context(|| format!("letter {} cannot be sent to {}", record.queue_offset, resent.topic))?;
    Ok(())
}

async fn purge(cluster: &Cluster, wish: &PurgeArgs) -> anyhow::Result<()> {
    let parts = parts(cluster, &wish.group, None).await?;
    let count: i64 = parts.iter().map(|part| part.max - if wish.delete { part.min } else { part.open }).sum();
    if wish.delete {
        let topic = parts[0].queue.topic.clone();
        let mut addresses: Vec<_> = parts.iter().map(|part| part.queue.address.clone()).collect();
        addresses.dedup();
        confirm(wish.yes, &format!("{count} dead letters of {} are deleted for good", wish.group))?;
        cluster.delete_topic(&topic, &addresses, None).await?;
    } else {
        for part in &parts {
            cluster.set_mark(&part.queue, part.max).await?;
        }
    }
    if wish.json {
        print_line(json!({ "group": wish.group, "purged": count, "deleted": wish.delete }))?;
    } else if wish.delete {
        print_line(format_args!("{count} letters were deleted with their topic"))?;
    } else {
        print_line(format_args!(
            "{count} letters are no longer open; --all still shows them, --delete removes them"
        ))?;
    }
    Ok(())
}
