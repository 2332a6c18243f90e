//! `send`: sends messages to a topic, of this server or of any cluster.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use rmq_lite_admin::remote::sender::{SendResult, Sender};
use rmq_lite_client::Cluster;
use rmq_lite_client::message::{Decision, NewMessage, parse_time_ms};
use rmq_lite_protocol::name::is_system_topic;
use rmq_lite_system::clock::parse_span;
use rmq_lite_terminal::NameServerOf;
use rmq_lite_terminal::print_line;
use rmq_lite_text::suggest::did_you_mean;

use self::rate::RateLimit;
use super::admin::warn;
use super::{Target, TypeFlags, key_value};

mod input;
mod rate;

/// Flags of `send`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite send orders 'two books' --tag new --key order-1
  rmq-lite send orders 'later' --delay 10s
  rmq-lite send orders 'never' --transaction rollback
  rmq-lite send alerts 'disk full' --priority 3
  rmq-lite send chats 'hello' --lite-topic session-1
  rmq-lite send orders - < bodies.txt  # one message per line
  echo '{\"body\": \"hi\", \"keys\": [\"order-1\"]}' | rmq-lite send orders --json-lines
  echo 'body: two books' | rmq-lite send orders --json-lines  # YAML works too
  rmq-lite tail orders --json | rmq-lite send copies --json-lines")]
#[command(args(TypeFlags::of_send()))]
pub struct SendArgs {
    /// Topic to send to
    pub topic: String,
    /// Message body; `-` sends each non-blank line of standard input as a message
    #[arg(required_unless_present_any = ["file", "json_lines"])]
    pub body: Option<String>,
    /// Send a file as the body
    #[arg(long, value_name = "FILE", conflicts_with = "body")]
    pub file: Option<PathBuf>,
    /// Read messages from standard input as JSON Lines, JSON or YAML; flags set the fields that a message omits
    #[arg(long, conflicts_with = "file")]
    pub json_lines: bool,
    /// Message tag
    #[arg(long)]
    pub tag: Option<String>,
    /// Message key; can be repeated
    #[arg(long)]
    pub key: Vec<String>,
    /// User property; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = property)]
    pub property: Vec<(String, String)>,
    /// Deliver the message after this delay, such as 10s
    #[arg(long, value_name = "TIME")]
    pub delay: Option<String>,
    /// Deliver the message at this time, such as 2027-01-01T00:00:00Z
    #[arg(long, value_name = "TIME", conflicts_with = "delay")]
    pub deliver_at: Option<String>,
    /// Sharding key; messages with the same key go to one queue and stay in order
    #[arg(long, value_name = "KEY")]
    pub order_key: Option<String>,
    /// Send a half message, then commit it, roll it back or leave it pending
    #[arg(long, value_name = "DECISION", value_parser = ["commit", "rollback", "pending"])]
    pub transaction: Option<String>,
    /// Number of times to send each message
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub count: usize,
    /// Maximum number of messages per second
    #[arg(long, value_name = "NUMBER", value_parser = positive)]
    pub rate: Option<f64>,
    /// NameServer addresses, separated by `;`
    #[arg(long, short = 'n', value_name = "LIST")]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// Print one JSON object per message
    #[arg(long)]
    pub json: bool,
}

/// `rmq-lite send TOPIC BODY`
pub(super) async fn send(args: SendArgs, types: TypeFlags, target: &dyn Target) -> anyhow::Result<ExitCode> {
    let mut defaults =
        NewMessage { priority: types.priority, lite_topic: types.lite_topic, ..args.message()? };
    if types.message_group.is_some() {
        (defaults.sharding_key, defaults.is_grpc_group) = (types.message_group, true);
    }
    for key in args.key.iter().filter(|key| key.trim().contains(' ')) {
        warn(&format!("a space separates keys, so search for each word of \"{key}\" by itself"));
    }
    let with_body = |body: &[u8]| NewMessage { body: body.to_vec().into(), ..defaults.clone() };
    let cluster = Cluster::behind(&target.name_servers().await?);
    let mut sender = open_sender(&cluster, &args.topic).await?;
    let mut limit = RateLimit::new(args.rate);
    if let Some(file) = &args.file {
        let body = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        send_copies(&args, &mut sender, &mut limit, &with_body(&body)).await?;
    } else if args.json_lines || args.body.as_deref() == Some("-") {
        if args.body.as_ref().is_some_and(|body| body != "-") {
            bail!("--json-lines reads messages from standard input; remove the BODY argument");
        }
        if args.json_lines {
            let mut input = input::Messages::default();
            while let Some(messages) = input.next(&defaults).await? {
                for message in &messages {
                    send_copies(&args, &mut sender, &mut limit, message)
                        .await
                        .with_context(|| format!("line {}", message.line))?;
                }
            }
        } else {
            while let Some(line) = input::next_line().await? {
                let line = line.trim_ascii_end();
                if !line.is_empty() {
                    send_copies(&args, &mut sender, &mut limit, &with_body(line)).await?;
                }
            }
        }
    } else {
        send_copies(
            &args,
            &mut sender,
            &mut limit,
            &with_body(args.body.as_deref().unwrap_or_default().as_bytes()),
        )
        .await?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns a sender for a topic, or explains why it takes no messages.
async fn open_sender<'a>(cluster: &'a Cluster, topic: &str) -> anyhow::Result<Sender<'a>> {
    if let Some(sender) = Sender::open(cluster, topic).await? {
        return Ok(sender);
    }
    let known = cluster.topics().await?;
    let brokers: Vec<_> = cluster.queues(topic).await?.into_iter().map(|queue| queue.address).collect();
    cluster.ensure_masters(&brokers).await?;
    // An election may have ended since the first attempt.
    if let Some(sender) = Sender::open(cluster, topic).await? {
        return Ok(sender);
    }
    let operand = rmq_lite_text::escape::shell_operand(topic);
    if known.iter().any(|known| known == topic) {
        bail!(
            "topic \"{topic}\" is not writable; enable sends with `rmq-lite topic set --writable true {operand}`, \
             and check that it has write queues, that the broker's brokerPermission is 6, and that \
             `mqadmin addWritePerm` has undone any `wipeWritePerm`"
        );
    }
    let near = did_you_mean(topic, known.iter().map(String::as_str));
    super::names::check_topic(topic).map_err(|reason| anyhow!("{reason}{near}"))?;
    if is_system_topic(topic) {
        bail!("topic name \"{topic}\" is reserved for the broker; use another name");
    }
    cluster.running_masters().await?;
    bail!("topic \"{topic}\" does not exist (create it with `rmq-lite topic create {operand}`){near}");
}

fn property(text: &str) -> Result<(String, String), &'static str> {
    key_value(text).map_err(|_| "expected NAME=VALUE, such as region=eu")
}

impl SendArgs {
    /// Returns the message that the flags describe, without a body.
    fn message(&self) -> anyhow::Result<NewMessage> {
        let delay = self.delay.as_deref().map(parse_span).transpose();
        let deliver_at = |at: &str| {
            parse_time_ms(at)
                .map_err(|expected| anyhow!("invalid value \"{at}\" for --deliver-at; expected {expected}"))
        };
        let decision = |word: &str| {
            let found = Decision::WORDS.iter().find(|(known, _)| *known == word);
            found.map(|(_, decision)| *decision).context("--transaction must be commit, rollback or pending")
        };
        Ok(NewMessage {
            topic: self.topic.clone(),
            tag: self.tag.clone(),
            keys: self.key.clone(),
            properties: self.property.iter().cloned().collect(),
            delay: delay.map_err(|cause| anyhow!("--delay: {cause}"))?,
            deliver_at_ms: self.deliver_at.as_deref().map(deliver_at).transpose()?,
            sharding_key: self.order_key.clone(),
            transaction: self.transaction.as_deref().map(decision).transpose()?,
            ..NewMessage::default()
        })
    }
}

/// Sends a message `--count` times, and prints each result.
async fn send_copies(
    args: &SendArgs,
    sender: &mut Sender<'_>,
    limit: &mut RateLimit,
    message: &NewMessage,
) -> anyhow::Result<()> {
    for _ in 0..args.count {
        limit.wait().await;
        let result = sender.send(message).await?;
        let SendResult { id, topic, queue_id, queue_offset, .. } = &result;
        print_line(match (message.is_transactional(), message.decision(), queue_offset) {
            _ if args.json => serde_json::to_string(&result)?,
            (true, None, _) => {
                format!("sent half message {id} to topic \"{topic}\"; the transaction is pending")
            }
            (true, Some(false), _) => {
                format!("sent half message {id} to topic \"{topic}\"; the transaction was rolled back")
            }
            _ if message.is_delayed() => format!("sent delayed message {id} to topic \"{topic}\""),
            _ if message.lite_topic.is_some() => {
                let name = message.lite_topic.as_deref().unwrap_or_default();
                format!("sent {id} to lite topic \"{name}\" of topic \"{topic}\"")
            }
            (.., Some(offset)) => {
                format!("sent {id} to topic \"{topic}\", queue {queue_id}, offset {offset}")
            }
            (.., None) => format!("sent {id} to topic \"{topic}\""),
        })?;
    }
    Ok(())
}

fn positive(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|rate| *rate > 0.0)
        .ok_or("must be a number above 0; without --rate there is no limit")
}
