//! `offset`: shows and resets the offsets of consumer groups, of this server or of any cluster.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use rmq_lite_admin::list::ListQuery;
use rmq_lite_admin::model::{GroupDetail, MovedOffset, MovedOffsets, ResetOffsetsRequest};
use rmq_lite_admin::remote::reader::QueuePosition;
use rmq_lite_protocol::extension::selection::Subject;
use rmq_lite_text::escape;
use serde::Serialize;

use super::Target;
use super::admin::{AdminArgs, Session, confirm, parse_position, warn};
use super::table::{counted, table};

/// Flags of `offset`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite offset list
  rmq-lite offset show billing --topic orders
  rmq-lite offset reset billing --topic orders --to earliest --dry-run
  rmq-lite offset reset billing --topic orders --to 2h --yes  # two hours ago
  rmq-lite offset reset billing --topic orders --to 2027-01-01T08:00:00Z --yes
  rmq-lite offset reset billing --topic orders --to 1 --queue 0 --yes")]
pub struct OffsetArgs {
    /// Which cluster.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// What to do.
    #[command(subcommand)]
    pub command: OffsetCommand,
}

/// What can be done with the offsets of groups.
#[derive(Clone, Debug, Subcommand)]
pub enum OffsetCommand {
    /// List each consumer group's lag by topic
    List,
    /// Show a group's committed offset and lag in each queue
    Show {
        /// Consumer group name
        group: String,
        /// Only this topic
        #[arg(long)]
        topic: Option<String>,
    },
    /// Reset a group's offsets, to consume messages again or to skip them
    Reset(ResetArgs),
}

/// Flags of `offset reset`.
#[derive(Clone, Debug, Args)]
pub struct ResetArgs {
    /// Consumer group name
    pub group: String,
    /// Topic whose offsets to reset
    #[arg(long)]
    pub topic: String,
    /// Lite topic inside TOPIC; required for a lite group
    #[arg(long, value_name = "NAME")]
    pub lite_topic: Option<String>,
    /// `earliest` (or `begin`), `latest` (or `end`), a timestamp such as 2027-01-01T08:00:00Z, a duration ago such as 2h,
    /// or the offset of the next message to consume
    #[arg(long, value_name = "POSITION")]
    pub to: String,
    /// Only this queue, such as 3, or broker-a:3 if several brokers have the topic
    #[arg(long, value_name = "QUEUE")]
    pub queue: Option<String>,
    /// Show the new offsets without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
}

/// A row of `offset list`.
#[derive(Serialize)]
struct TopicLag {
    group: String,
    topic: String,
    lag: Option<i64>,
}

/// `rmq-lite offset …`
pub(super) async fn offset(args: OffsetArgs, target: &dyn Target) -> anyhow::Result<ExitCode> {
    let command = async |session: &Session| match &args.command {
        OffsetCommand::List => list(session).await,
        OffsetCommand::Show { group, topic } => show(session, group, topic.as_deref()).await,
        OffsetCommand::Reset(flags) => {
            let to = parse_position("--to", &flags.to, session.web.as_deref()).await?;
            reset(session, flags, to).await
        }
    };
    args.admin.run(target, command).await
}

async fn list(session: &Session) -> anyhow::Result<()> {
    let mut lags = Vec::new();
    for group in session.admin.groups(ListQuery::default()).await?.into_rows() {
        lags.extend(group.topics.into_iter().map(|read| TopicLag {
            group: group.name.clone(),
            topic: read.topic,
            lag: read.lag,
        }));
    }
    session.print(&lags, |lags| {
        table(
            lags,
            &[
                ("group", |row| row.group.as_str().into()),
                ("topic", |row| row.topic.as_str().into()),
                ("lag", |row| row.lag.into()),
            ],
            "no group has consumed anything",
        )
    })
}

async fn show(session: &Session, group: &str, topic: Option<&str>) -> anyhow::Result<()> {
    session.remote.limit_to(Subject::Group(group.to_owned()));
    let GroupDetail { group: summary, mut queues, .. } = session.admin.group(group).await?;
    queues.retain(|queue| topic.is_none_or(|topic| topic == queue.topic));
    let of_topic = topic.map_or_default(|topic| format!(" for topic \"{topic}\""));
    let if_empty = match summary.lite {
        Some(lite) => format!(
            "lite group \"{group}\" has an offset in each lite topic; run `rmq-lite topic lite {}` to see them",
            escape::shell_operand(&lite.topic)
        ),
        None => format!("group \"{group}\" has no offsets{of_topic}"),
    };
    session.print(&queues, |queues| {
        table(
            queues,
            &[
                ("topic", |row| row.topic.as_str().into()),
                ("broker", |row| row.broker_name.as_ref().into()),
                ("queue", |row| row.queue_id.into()),
                ("min offset", |row| row.min_offset.into()),
                ("max offset", |row| row.max_offset.into()),
                ("committed", |row| row.committed.into()),
                ("lag", |row| row.lag.into()),
            ],
            &if_empty,
        )
    })
}

async fn reset(session: &Session, flags: &ResetArgs, to: QueuePosition) -> anyhow::Result<()> {
    let (admin, group, topic) = (&session.admin, &flags.group, &flags.topic);
    session.remote.limit_to(Subject::Offsets { group: group.clone(), topic: topic.clone() });
    let request = ResetOffsetsRequest {
        topic: topic.clone(),
        lite_topic: flags.lite_topic.clone(),
        dry_run: true,
        ..ResetOffsetsRequest::default()
    };
    let target = match to {
        QueuePosition::Begin => "begin".to_owned(),
        QueuePosition::End | QueuePosition::Offset(_) => "end".to_owned(),
        QueuePosition::Time(at) => at.to_string(),
    };
    let mut preview =
        admin.reset_offsets(group, &ResetOffsetsRequest { to: Some(target), ..request.clone() }).await?;
    if let Some(key) = &flags.queue {
        preview.queues.retain(|queue| queue.key() == *key || key.parse() == Ok(queue.queue_id));
    }
    let names_broker = flags.queue.as_ref().is_some_and(|key| key.contains(':'));
    if preview.queues.is_empty() || !flags.dry_run && !names_broker {
        session.remote.require_brokers_of(topic).await?;
    }
    match (&preview.queues[..], to) {
        ([], _) => bail!("topic \"{topic}\" has no queue {}", flags.queue.as_deref().unwrap_or_default()),
        ([queue], QueuePosition::Offset(offset)) => {
            let offsets = Some([(queue.key(), offset)].into());
            preview = admin.reset_offsets(group, &ResetOffsetsRequest { offsets, ..request.clone() }).await?;
        }
        (queues, QueuePosition::Offset(_)) => {
            bail!(
                "topic \"{topic}\" has {} queues, each with its own offsets; select one with --queue",
                queues.len()
            )
        }
        _ => {}
    }
    let queues = admin.topic(topic).await.map(|topic| topic.queues);
    if let (Ok(queues), None) = (&queues, &flags.queue) {
        let is_reset =
            |broker: &str| preview.queues.iter().any(|it| it.broker_name.as_deref() == Some(broker));
        let mut brokers: Vec<_> = queues.iter().filter_map(|queue| queue.broker_name.as_deref()).collect();
        brokers.dedup();
        for broker in brokers.into_iter().filter(|broker| !is_reset(broker)).map(escape::line) {
            warn(&format!(
                "broker \"{broker}\" is skipped, because it lacks group \"{group}\" or a readable queue"
            ));
        }
    }
    if flags.dry_run {
        return session.print(&preview, text);
    }
    let queues = queues?;
    // Without a committed offset the whole queue counts as not consumed, as in the lag.
    let distance = |moved: &MovedOffset| {
        let queue = queues
            .iter()
            .find(|queue| (&queue.broker_name, queue.queue_id) == (&moved.broker_name, moved.queue_id));
        let min_offset =
            if flags.lite_topic.is_some() { Some(0) } else { queue.and_then(|queue| queue.min_offset) };
        Some(moved.after - moved.before.max(min_offset)?)
    };
    let distances = || preview.queues.iter().filter_map(distance);
    let skipped: i64 = distances().map(|distance| distance.max(0)).sum();
    let repeated: i64 = distances().map(|distance| (-distance).max(0)).sum();
    let repeated = counted(repeated, "message");
    let place = flags.lite_topic.as_ref().map_or(String::new(), |name| format!("lite topic \"{name}\" of "));
    confirm(
        flags.yes,
        &format!(
            "group \"{group}\" will consume {repeated} of {place}topic \"{topic}\" again and skip {skipped}"
        ),
    )?;
    // The offsets that were confirmed, even if more messages have arrived since.
    let offsets = Some(preview.queues.iter().map(|queue| (queue.key(), queue.after)).collect());
    session.print(
        &admin.reset_offsets(group, &ResetOffsetsRequest { offsets, dry_run: false, ..request }).await?,
        text,
    )
}

fn text(moved: &MovedOffsets) -> String {
    table(
        &moved.queues,
        &[
            ("broker", |row| row.broker_name.as_ref().into()),
            ("queue", |row| row.queue_id.into()),
            ("old offset", |row| row.before.into()),
            ("new offset", |row| row.after.into()),
        ],
        "",
    )
}
