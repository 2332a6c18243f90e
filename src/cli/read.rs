//! `tail` and `consume`: print messages of topics, of this server or of any cluster, as they come.
//!
//! Both pull as a tool does, without joining a group. What `consume` has printed is done with for its group, as if a consumer of
//! the group had it, so a group whose consumers run gets some of it twice.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use clap::Args;

use super::args::NameServerOf;
use super::offset::Place;
use super::{instance, print_line, terminal};
use crate::broker::filter::Filter;
use crate::broker::filter::tag::asks_for;
use crate::broker::message::search::{BODY_BYTES_MAX, FoundMessage, Wanted};
use crate::broker::name::{TOOLS_CONSUMER_GROUP, is_system_topic, retry_topic};
use crate::broker::offset::commit;
use crate::clock::{Clock, parse_span};
use crate::escape;
use crate::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupWrapper};
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::fields::NoHeader;
use crate::wire::header::send::ConsumerSendMsgBackRequestHeader;
use crate::wire::message::MessageRecord;
use rmq_lite_client::{Cluster, Queue};
use rmq_lite_terminal::print_unescaped_line;

/// How often a queue is asked for new messages.
const LOOK_AGAIN: Duration = Duration::from_millis(200);
/// After so many looks new topics are looked for.
const LOOKS_FOR_TOPICS: u32 = 5;
/// Messages of each queue that are looked through for those that are wanted.
const FILTERED: usize = 1_000;
/// Characters of a body that are printed in a line.
const PREVIEW_CHARS: usize = 200;

/// Which messages are printed, and how.
#[derive(Clone, Debug, Args)]
pub struct Selection {
    /// Only messages with this tag, or with one of several: 'new || paid'
    #[arg(long)]
    pub tag: Option<String>,
    /// Only messages with this key or id
    #[arg(long)]
    pub key: Option<String>,
    /// Only messages whose properties fulfil this SQL92 expression
    #[arg(long, value_name = "EXPRESSION")]
    pub sql: Option<String>,
    /// Only messages with this place in their JSON body, such as order.id=42
    #[arg(long, value_name = "PLACE[=VALUE]")]
    pub json_body: Option<String>,
    /// Print a JSON object for each message
    #[arg(long)]
    pub json: bool,
    /// NameServers, `host:port` separated by `;` [default: $NAMESRV_ADDR, else the server that runs here, else 127.0.0.1:9876]
    #[arg(long, short = 'n', value_name = "LIST")]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
}

/// Flags of `tail`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite tail -f                                   whatever comes, to all topics
  rmq-lite tail orders --last 100 --tag new
  rmq-lite tail orders -f --json | jq .body")]
pub struct TailArgs {
    /// The topics [default: all but those of the broker, so retries and dead letters too]
    pub topics: Vec<String>,
    /// Go on with what comes, until Ctrl-C
    #[arg(long, short)]
    pub follow: bool,
    /// The latest so many first; with a filter those among the last 1000 of each queue
    #[arg(long, value_name = "NUMBER", default_value_t = 10)]
    pub last: usize,
    /// Which messages.
    #[command(flatten)]
    pub selection: Selection,
}

/// Flags of `consume`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite consume orders --group billing --count 3
  rmq-lite consume orders --group billing --from 2h  the last two hours again
  rmq-lite consume orders --group billing --peek     and leave them to others
  rmq-lite consume orders --group billing --nack     as a consumer that fails: they come again later")]
pub struct ConsumeArgs {
    /// The topic; what the group has sent back comes, too, from whatever topic it was
    pub topic: String,
    /// The consumer group; a new one begins with the first message
    #[arg(long, short)]
    pub group: String,
    /// End after so many messages [default: when there is none]
    #[arg(long, value_name = "NUMBER")]
    pub count: Option<usize>,
    /// Wait so long for --count messages; then the exit code is 1
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_span)]
    pub timeout: Duration,
    /// Begin elsewhere than the group is: `begin`, `end`, a time such as 2027-01-01T08:00:00Z or 2h (ago), or an offset in each queue
    #[arg(long, value_name = "PLACE")]
    pub from: Option<String>,
    /// Commit each message that is printed; the default
    #[arg(long, conflicts_with_all = ["peek", "nack"])]
    pub ack: bool,
    /// Leave the messages to others
    #[arg(long, conflicts_with = "nack")]
    pub peek: bool,
    /// Send the messages back, as a consumer does that fails
    #[arg(long)]
    pub nack: bool,
    /// Which messages; the group is done with the others, too.
    #[command(flatten)]
    pub selection: Selection,
}

/// What a message must have.
pub(super) struct Filters {
    pub(super) wanted: Wanted,
    pub(super) sql: Option<Filter>,
}

impl Filters {
    /// Returns the message of a record, if it is wanted.
    pub(super) fn take(&self, bytes: &[u8]) -> Option<FoundMessage> {
        let record = MessageRecord::decode(bytes).ok()?;
        let body = record.unpacked_body(BODY_BYTES_MAX);
        let is_wanted = self.wanted.difference(&record, &body).is_none()
            && self.sql.as_ref().is_none_or(|sql| sql.matches_record(bytes));
        is_wanted.then(|| FoundMessage::of(&record, &body))
    }
}

/// Prints those messages that are wanted.
struct Printer {
    filters: Filters,
    /// A tag expression.
    tags: String,
    json: bool,
    in_colour: bool,
}

impl Selection {
    fn cluster(&self) -> anyhow::Result<Cluster> {
        Ok(Cluster::behind(&instance::name_servers(self.namesrv.clone(), &self.server)?))
    }

    /// Says whether not every message is wanted.
    fn is_filter(&self) -> bool {
        [&self.tag, &self.key, &self.sql, &self.json_body].iter().any(|wish| wish.is_some())
    }

    fn printer(&self) -> anyhow::Result<Printer> {
        let sql = self.sql.as_deref().map(|sql| Filter::compile("SQL92", sql)).transpose();
        let wanted = Wanted { key: self.key.clone(), json: self.json_body.clone(), ..Wanted::default() };
        let in_colour = terminal::has_colour(&std::io::stdout());
        let filters = Filters { wanted, sql: sql.context("--sql")? };
        let tags = self.tag.as_deref().unwrap_or("*").to_owned();
        Ok(Printer { filters, tags, json: self.json, in_colour })
    }
}

impl Printer {
    /// Returns the message of a record, if it is to be printed.
    fn take(&self, bytes: &[u8]) -> Option<FoundMessage> {
        self.filters.take(bytes).filter(|message| asks_for(&self.tags, message.tag.as_deref()))
    }

    /// Prints a message of a topic, which for a retry or a dead letter is not the one that it was sent to.
    fn print(&self, stored_in: &str, message: &FoundMessage) -> anyhow::Result<()> {
        if self.json {
            let mut object = serde_json::to_value(message)?;
            object["stored_in"] = stored_in.into();
            return print_line(object);
        }
        let at = jiff::Timestamp::from_millisecond(message.stored_ms)?.to_zoned(jiff::tz::TimeZone::system());
        // Whoever sends a message does not decide what a terminal does.
        let plain = |text: &str| preview(text, "text", usize::MAX);
        let tag = message.tag.as_ref().map_or(String::new(), |tag| format!("[{}] ", plain(tag)));
        let keys = plain(&message.keys.join(" "));
        let keys = match (keys.is_empty(), self.in_colour) {
            (true, _) => keys,
            (false, false) => keys + "  ",
            // The same key has the same colour; the six that are easy to read.
            (false, true) => {
                format!("\u{1b}[{}m{keys}\u{1b}[0m  ", 31 + crc32fast::hash(keys.as_bytes()) % 6)
            }
        };
        let body = preview(&message.body, message.body_encoding, PREVIEW_CHARS);
        let place = format!("{}/{}@{}", plain(stored_in), message.queue_id, message.queue_offset);
        print_unescaped_line(format_args!("{}  {place}  {tag}{keys}{body}", at.strftime("%T%.3f")))
    }
}

/// Returns the beginning of a body in one line; of one that is no text only its length.
pub(super) fn preview(body: &str, encoding: &str, chars_max: usize) -> String {
    if encoding == "text" {
        return body
            .chars()
            .take(chars_max)
            .map(|one| if escape::is_control(one) { ' ' } else { one })
            .collect();
    }
    let padding = body.bytes().rev().take_while(|byte| *byte == b'=').count();
    format!("({} bytes)", body.len() / 4 * 3 - padding)
}

/// A queue, and its next message.
struct Lane {
    queue: Queue,
    next: i64,
    /// Whether its broker has given no answer, which was told.
    is_silent: bool,
}

impl Lane {
    /// Reads for a group what comes next, at most a few messages and at most `max`; nothing at the end.
    async fn read(
        &mut self,
        cluster: &Cluster,
        group: &str,
        max: Option<usize>,
    ) -> anyhow::Result<Vec<Bytes>> {
        let from = self.next;
        let pulled = cluster.pull_at_most(group, &self.queue, from, max).await?;
        self.next = pulled.next_offset;
        let records = MessageRecord::decode_with_bytes(&pulled.records);
        let records =
            records.filter(|(_, record)| record.as_ref().is_ok_and(|record| record.queue_offset >= from));
        Ok(records.map(|(bytes, _)| pulled.records.slice_ref(bytes)).collect())
    }
}

/// What `tail` reads.
struct Watched {
    cluster: Cluster,
    lanes: Vec<Lane>,
    /// The topics, in lanes or without any.
    topics: BTreeSet<String>,
    /// Whether a topic that cannot be read keeps nobody from the others.
    is_lenient: bool,
}

impl Watched {
    /// Adds those of the topics that are new, each from so many messages before its end on.
    async fn add(&mut self, topics: Vec<String>, last: i64) -> anyhow::Result<()> {
        for topic in topics {
            if !self.topics.insert(topic.clone()) {
                continue;
            }
            match self.lanes_of(&topic, last).await {
                Ok(lanes) => self.lanes.extend(lanes),
                Err(cause) if self.is_lenient => eprintln!("rmq-lite: {topic} is left out: {cause:#}"),
                Err(cause) => return Err(cause),
            }
        }
        Ok(())
    }

    async fn lanes_of(&self, topic: &str, last: i64) -> anyhow::Result<Vec<Lane>> {
        let mut lanes = Vec::new();
        for queue in self.cluster.queues(topic).await? {
            let (min, max) = self.cluster.bounds(&queue).await?;
            lanes.push(Lane { queue, next: (max.max(0) - last).max(min).max(0), is_silent: false });
        }
        Ok(lanes)
    }

    /// Reads what has come to all queues, each with its topic, in the order in which it was stored.
    async fn read(&mut self, printer: &Printer) -> anyhow::Result<Vec<(String, FoundMessage)>> {
        let mut come = Vec::new();
        for lane in &mut self.lanes {
            loop {
                match lane.read(&self.cluster, TOOLS_CONSUMER_GROUP, None).await {
                    Ok(records) if records.is_empty() => break,
                    Ok(records) => {
                        let wanted = records.iter().filter_map(|bytes| printer.take(bytes));
                        come.extend(wanted.map(|message| (lane.queue.topic.clone(), message)));
                    }
                    Err(cause) if self.is_lenient => {
                        if !std::mem::replace(&mut lane.is_silent, true) {
                            eprintln!("rmq-lite: {} cannot be read now: {cause:#}", lane.queue.topic);
                        }
                        break;
                    }
                    Err(cause) => return Err(cause),
                }
                lane.is_silent = false;
            }
        }
        come.sort_by_key(|(_, message)| (message.stored_ms, message.physical_offset));
        Ok(come)
    }
}

/// `rmq-lite tail [TOPIC]…`
pub(super) async fn tail(args: TailArgs) -> anyhow::Result<ExitCode> {
    let (cluster, printer, clock) = (args.selection.cluster()?, args.selection.printer()?, Clock::new());
    let is_usual = |topic: &String| !is_system_topic(topic);
    let known = cluster.topics_with(&args.topics).await?;
    let all = args.topics.is_empty();
    let topics = if all { known.into_iter().filter(is_usual).collect() } else { args.topics };
    let is_lenient = all || args.follow;
    let mut watched = Watched { cluster, lanes: Vec::new(), topics: BTreeSet::new(), is_lenient };
    let looked_at = if args.selection.is_filter() { args.last.max(FILTERED) } else { args.last };
    watched.add(topics, i64::try_from(looked_at).unwrap_or(i64::MAX)).await?;
    let come = watched.read(&printer).await?;
    // Of the first ones only the latest of all queues together.
    for (topic, message) in come.iter().skip(come.len().saturating_sub(args.last)) {
        printer.print(topic, message)?;
    }
    if !args.follow {
        return Ok(ExitCode::SUCCESS);
    }
    let mut looks = 0;
    loop {
        clock.sleep(LOOK_AGAIN).await;
        looks += 1;
        if all && looks % LOOKS_FOR_TOPICS == 0 {
            // While no NameServer answers, those that are known go on.
            let known = watched.cluster.topics().await.unwrap_or_default();
            watched.add(known.into_iter().filter(is_usual).collect(), i64::MAX).await?;
        }
        for (topic, message) in watched.read(&printer).await? {
            printer.print(&topic, &message)?;
        }
    }
}

/// `rmq-lite consume TOPIC --group GROUP`
pub(super) async fn consume(args: ConsumeArgs) -> anyhow::Result<ExitCode> {
    let (cluster, printer, clock) = (args.selection.cluster()?, args.selection.printer()?, Clock::new());
    cluster.topics_with(&[&args.topic]).await?;
    let from = match &args.from {
        Some(text) => {
            Some(Place::of("--from", text, &cluster.name_servers.join(";"), &args.selection.server).await?)
        }
        None => None,
    };
    let until_ms = clock.now_ms() + args.timeout.as_millis() as i64;
    let (retries, mut left) = (retry_topic(&args.group), args.count);
    // Whoever reads as the group has heard where it was told to go on; who only looks must leave that to others.
    let reader = if args.peek { TOOLS_CONSUMER_GROUP } else { &args.group };
    let mut lanes: Vec<Lane> = Vec::new();
    while left != Some(0) {
        // The retry topic comes with the first message that is sent back.
        for topic in [&args.topic, &retries] {
            if lanes.iter().any(|lane| lane.queue.topic == *topic) || !cluster.topics().await?.contains(topic)
            {
                continue;
            }
            for queue in cluster.queues(topic).await? {
                let (min, max) = cluster.bounds(&queue).await?;
                let committed = cluster.committed(&queue, &args.group).await?;
                let from = from.filter(|_| *topic == args.topic);
                let next = match from {
                    None => committed.unwrap_or(min),
                    Some(Place::Begin) => min,
                    Some(Place::End) => max,
                    Some(Place::Time(at)) => cluster.offset_at(&queue, at.as_millisecond()).await?,
                    Some(Place::Offset(offset)) => offset,
                };
                let next = next.clamp(min.max(0), max.max(0));
                if (committed.is_none() || from.is_some()) && !args.peek {
                    // From now on what is in the queue counts as the group's lag.
                    make_group(&cluster, &queue.address, &args.group).await?;
                    if from.is_some() {
                        // Uses up an earlier reset that no consumer has heard of yet, which would overrule this.
                        cluster.pull_for(&args.group, &queue, next).await?;
                    }
                    cluster.commit_because(&queue, &args.group, next, from.map(|_| commit::MOVED)).await?;
                }
                lanes.push(Lane { queue, next, is_silent: false });
            }
        }
        let mut is_idle = true;
        for lane in &mut lanes {
            let before = lane.next;
            // Messages beyond the count would stay in flight for the group.
            let records = lane.read(&cluster, reader, left.filter(|_| !args.peek)).await?;
            // Also when the group was told to go on elsewhere.
            is_idle &= lane.next == before;
            for bytes in records {
                let Some(offset) = MessageRecord::decode(&bytes).ok().map(|record| record.queue_offset)
                else {
                    continue;
                };
                let message = printer.take(&bytes);
                if let Some(message) = &message {
                    printer.print(&lane.queue.topic, message)?;
                    if args.nack {
                        send_back(&cluster, &lane.queue, &args.group, message).await?;
                    }
                    left = left.map(|left| left.saturating_sub(1));
                }
                if !args.peek {
                    let reason = message.is_none().then_some(commit::FILTERED);
                    cluster.commit_because(&lane.queue, &args.group, offset + 1, reason).await?;
                }
                if left == Some(0) {
                    return Ok(ExitCode::SUCCESS);
                }
            }
        }
        if is_idle && left.is_none() {
            return Ok(ExitCode::SUCCESS);
        }
        if let Some(left) = left.filter(|_| clock.now_ms() >= until_ms) {
            eprintln!("rmq-lite: {left} of the messages did not come within {:?}", args.timeout);
            return Ok(ExitCode::FAILURE);
        }
        if is_idle {
            clock.sleep(LOOK_AGAIN).await;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes a group where it is not known: nobody could commit for it.
async fn make_group(cluster: &Cluster, address: &str, group: &str) -> anyhow::Result<()> {
    let known: SubscriptionGroupWrapper =
        cluster.read(address, request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &NoHeader).await?;
    if known.subscription_group_table.contains_key(group) {
        return Ok(());
    }
    cluster.put_group(address, &SubscriptionGroupConfig::new(group)).await
}

/// Gives a message back, so that its group gets it again later.
async fn send_back(
    cluster: &Cluster,
    queue: &Queue,
    group: &str,
    message: &FoundMessage,
) -> anyhow::Result<()> {
    let header = ConsumerSendMsgBackRequestHeader {
        offset: message.physical_offset,
        group: group.into(),
        delay_level: 0,
        origin_msg_id: Some(message.id.as_str().into()),
        origin_topic: Some(message.topic.as_str().into()),
        unit_mode: false,
        max_reconsume_times: None,
    };
    cluster.ask(&queue.address, Request::new(request::CONSUMER_SEND_MSG_BACK, &header)).await.map(drop)
}
