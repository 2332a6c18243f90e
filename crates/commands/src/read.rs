//! `tail` and `consume`: print the messages of topics as they arrive, of this server or of any cluster.
//!
//! `consume` commits for its group without joining it, so a group whose consumers are running gets some messages twice.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use rmq_lite_admin::filter::{MessageFilter, Wanted};
use rmq_lite_admin::model::Message;
use rmq_lite_admin::remote::reader::{Consumption, POLL_PAUSE, Tail};
use rmq_lite_client::Cluster;
use rmq_lite_protocol::group_attributes::lite_bind_topic;
use rmq_lite_protocol::name::is_system_topic;
use rmq_lite_system::clock::{Clock, parse_span};
use rmq_lite_terminal::NameServerOf;
use rmq_lite_terminal::print_unescaped_line;
use rmq_lite_terminal::{print_line, screen as terminal};
use rmq_lite_text::escape::shell_word;
use serde::Serialize;

use super::admin::{parse_position, warn};
use super::message::{preview, warn_about_json};
use super::table::one_line;
use super::{Target, TypeFlags};

/// Polls between two requests for the topics and their routes.
const POLLS_PER_TOPIC_LIST: u32 = 5;
/// Messages of each queue that are searched when there is a filter.
const SEARCHED_PER_QUEUE: usize = 1_000;
/// Characters of a body that are printed in a line.
const PREVIEW_CHARS: usize = 200;

/// Which messages are printed, and how.
#[derive(Clone, Debug, Args)]
pub struct Selection {
    /// Only messages with this tag, or with any of several, such as 'new || paid'
    #[arg(long)]
    pub tag: Option<String>,
    /// Only messages with this key or message ID
    #[arg(long)]
    pub key: Option<String>,
    /// Only messages whose properties match this SQL92 expression
    #[arg(long, value_name = "EXPRESSION")]
    pub sql: Option<String>,
    /// Only messages whose JSON body has this path and value, such as order.id=42
    #[arg(long, value_name = "PATH[=VALUE]")]
    pub json_body: Option<String>,
    /// Print one JSON object per message
    #[arg(long)]
    pub json: bool,
    /// NameServer addresses, separated by `;`
    #[arg(long, short = 'n', value_name = "LIST")]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
}

/// Flags of `tail`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite tail -f  # follow all topics
  rmq-lite tail orders --last 100 --tag new
  rmq-lite tail orders -f --json | jq .body")]
#[command(args(TypeFlags::of_filter()))]
pub struct TailArgs {
    /// Topics to read [default: all user, retry and dead-letter topics]
    pub topics: Vec<String>,
    /// Keep printing new messages until Ctrl-C
    #[arg(long, short)]
    pub follow: bool,
    /// Number of recent messages to print first; a filter searches the last 1000 messages of each queue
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
  rmq-lite consume orders --group billing --from 2h  # the last two hours
  rmq-lite consume orders --group billing --peek     # do not commit offsets
  rmq-lite consume orders --group billing --nack     # fail, to cause retries")]
#[command(args(TypeFlags::of_filter()))]
pub struct ConsumeArgs {
    /// Topic to consume; the group's retries from any topic are consumed too
    pub topic: String,
    /// Consumer group; a new group starts at the earliest message. Messages that a filter excludes are committed too
    #[arg(long, short)]
    pub group: String,
    /// Stop after this many messages [default: stop when there are no more]
    #[arg(long, value_name = "NUMBER")]
    pub count: Option<usize>,
    /// How long to wait for --count messages before exiting with code 1
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_span)]
    pub timeout: Duration,
    /// Start here instead of at the committed offset: `earliest` (or `begin`), `latest` (or `end`), a timestamp such as
    /// 2027-01-01T08:00:00Z, a duration ago such as 2h, or an offset in each queue
    #[arg(long, value_name = "POSITION")]
    pub from: Option<String>,
    /// Commit each printed message (the default)
    #[arg(long, conflicts_with_all = ["peek", "nack"])]
    pub ack: bool,
    /// Do not commit, so that the group still receives the messages
    #[arg(long, conflicts_with = "nack")]
    pub peek: bool,
    /// Report each message as failed, so that it is retried
    #[arg(long)]
    pub nack: bool,
    /// Which messages; the group is done with the others, too.
    #[command(flatten)]
    pub selection: Selection,
}

/// A line of `--json`.
#[derive(Serialize)]
struct ReadMessage<'a> {
    #[serde(flatten)]
    message: &'a Message,
    /// Differs from the message's topic for a retry or a dead letter.
    stored_in: &'a str,
}

impl Selection {
    fn has_filter(&self, types: &TypeFlags) -> bool {
        [&self.tag, &self.key, &self.sql, &self.json_body, &types.lite_topic]
            .iter()
            .any(|flag| flag.is_some())
            || types.priority.is_some()
    }

    fn filter(&self, types: &TypeFlags) -> anyhow::Result<MessageFilter> {
        let Self { tag, key, sql, json_body: json, .. } = self.clone();
        let wanted = Wanted { key, json, sql, ..Wanted::default() };
        warn_about_json(&wanted);
        MessageFilter::new(wanted.of_type(types.priority, types.lite_topic.clone()), tag).context("--sql")
    }

    /// Returns the function that prints a message, given the topic that stores it.
    fn printer(&self) -> impl Fn(&str, &Message) -> anyhow::Result<()> {
        let has_colour = terminal::has_colour(&std::io::stdout());
        move |stored_in, message| {
            if self.json {
                return print_line(serde_json::to_string(&ReadMessage { message, stored_in })?);
            }
            print_unescaped_line(line(stored_in, message, has_colour)?)
        }
    }
}

fn line(stored_in: &str, message: &Message, has_colour: bool) -> anyhow::Result<String> {
    let at =
        jiff::Timestamp::from_millisecond(message.stored_ms)?.to_zoned_datetime(jiff::tz::TimeZone::system());
    let plain = |text: &str| one_line(text, usize::MAX);
    let tag = message.tag.as_ref().map_or(String::new(), |tag| format!("[{}] ", plain(tag)));
    let keys = plain(&message.keys.join(" "));
    let keys = match (keys.is_empty(), has_colour) {
        (true, _) => keys,
        (false, false) => keys + "  ",
        // The same key has the same colour, one of the six that are easy to read.
        (false, true) => format!("\u{1b}[{}m{keys}\u{1b}[0m  ", 31 + crc32fast::hash(keys.as_bytes()) % 6),
    };
    let position = format!("{}/{}@{}", plain(stored_in), message.queue_id, message.queue_offset);
    let priority = message.priority.map_or(String::new(), |priority| format!("priority={priority}  "));
    let lite_topic =
        message.lite_topic.as_ref().map_or(String::new(), |name| format!("lite={}  ", plain(name)));
    Ok(format!(
        "{}  {position}  {priority}{lite_topic}{tag}{keys}{}",
        at.strftime("%T%.3f"),
        preview(message, PREVIEW_CHARS)
    ))
}

/// `rmq-lite tail [TOPIC]…`
pub(super) async fn tail(args: TailArgs, types: TypeFlags, target: &dyn Target) -> anyhow::Result<ExitCode> {
    args.topics.iter().try_for_each(|topic| super::names::check_readable_topic(topic))?;
    let (filter, print) = (args.selection.filter(&types)?, args.selection.printer());
    let cluster = Cluster::behind(&target.name_servers().await?);
    let of_users = |topics: Vec<String>| topics.into_iter().filter(|topic| !is_system_topic(topic)).collect();
    let all = args.topics.is_empty();
    let topics = if all {
        of_users(cluster.topics().await?)
    } else {
        cluster.require_topics(&args.topics).await?;
        args.topics.clone()
    };
    let mut tail = Tail::new(&cluster, (all || args.follow).then_some(warn)).following(args.follow);
    let last = if args.selection.has_filter(&types) { args.last.max(SEARCHED_PER_QUEUE) } else { args.last };
    tail.add(topics, i64::try_from(last).unwrap_or(i64::MAX)).await?;
    let messages = tail.read(&filter).await?;
    // `--last` counts across all queues.
    for (topic, message) in &messages[messages.len().saturating_sub(args.last)..] {
        print(topic, message)?;
    }
    if !args.follow {
        return Ok(ExitCode::SUCCESS);
    }
    let clock = Clock::new();
    loop {
        for _ in 0..POLLS_PER_TOPIC_LIST {
            clock.sleep(POLL_PAUSE).await;
            for (topic, message) in tail.read(&filter).await? {
                print(&topic, &message)?;
            }
        }
        // While no NameServer responds, the known queues are still read.
        let known = if all { cluster.topics().await } else { cluster.topics_among(&args.topics).await };
        let known = known.unwrap_or_default();
        tail.update_routes(&known).await?;
        if all {
            tail.add(of_users(known), i64::MAX).await?;
        }
    }
}

/// `rmq-lite consume TOPIC --group GROUP`
pub(super) async fn consume(
    args: ConsumeArgs,
    types: TypeFlags,
    target: &dyn Target,
) -> anyhow::Result<ExitCode> {
    let ConsumeArgs { topic, group, selection, peek, nack, .. } = &args;
    super::names::check_readable_topic(topic)?;
    super::names::check_group(group)?;
    let (filter, name_servers) = (selection.filter(&types)?, target.name_servers().await?);
    let cluster = &Cluster::behind(&name_servers);
    cluster.require_topics(&[topic]).await?;
    if is_lite_group(cluster, group).await.unwrap_or(false) {
        bail!(
            "group \"{group}\" consumes lite topics, whose offsets this command cannot use; read one with \
             `rmq-lite tail {} --lite-topic NAME`, or use another group",
            shell_word(topic)
        );
    }
    let from = match &args.from {
        Some(text) => {
            Some(parse_position("--from", text, target.web_beside(&name_servers).as_deref()).await?)
        }
        None => None,
    };
    let consumption = Consumption { cluster, topic, group, from, peek: *peek, nack: *nack };
    let missing = consumption.run(&filter, args.count, args.timeout, &selection.printer()).await?;
    if missing > 0 {
        warn(&format!("{missing} of the requested messages were not read within {:?}", args.timeout));
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}

/// Says whether a group is bound to a parent topic. A restricted user is not asked to list the groups, which would be logged as
/// a denial.
async fn is_lite_group(cluster: &Cluster, group: &str) -> anyhow::Result<bool> {
    let Some(master) = cluster.all_masters().await?.pop() else { return Ok(false) };
    if cluster.is_restricted(&master).await? {
        return Ok(false);
    }
    let brokers = cluster.brokers().await?.broker_addr_table.into_values();
    for address in brokers.filter_map(|broker| broker.broker_addrs.into_values().next()) {
        if cluster.group_config(&address, group).await?.as_ref().and_then(lite_bind_topic).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}
