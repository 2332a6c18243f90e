//! `send`: sends messages to a topic, of this server or of any cluster.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;

use super::args::{NameServerOf, key_value};
use super::{instance, print_line};
use crate::broker::name::validate_topic;
use crate::clock::{Clock, parse_span};
use rmq_lite_admin::remote::sender::{SendResult, Sender};
use rmq_lite_client::Cluster;
use rmq_lite_client::message::{Decision, NewMessage, parse_time_ms};
use rmq_lite_text::suggest::did_you_mean;

mod input;

/// Longest pause between two messages, seconds.
const PAUSE_MAX_SECONDS: f64 = 86_400.0;

/// Flags of `send`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite send orders 'two books' --tag new --key order-1
  rmq-lite send orders 'later' --delay 10s
  rmq-lite send orders 'never' --transaction rollback
  rmq-lite send orders - < bodies.txt                a message a line
  echo '{\"body\": \"two books\", \"keys\": [\"order-1\"], \"delay\": \"10s\"}' | rmq-lite send orders --json-lines
  echo 'body: two books' | rmq-lite send orders --json-lines      YAML works too
  rmq-lite tail orders --json | rmq-lite send copies --json-lines")]
pub struct SendArgs {
    /// The topic
    pub topic: String,
    /// The body; `-` reads standard input, a message a line but for blank ones
    #[arg(required_unless_present_any = ["file", "json_lines"])]
    pub body: Option<String>,
    /// Send a file as the body
    #[arg(long, value_name = "FILE", conflicts_with = "body")]
    pub file: Option<PathBuf>,
    /// Read messages from standard input as JSON Lines, JSON or YAML; flags set the fields that a message leaves out
    #[arg(long, conflicts_with = "file")]
    pub json_lines: bool,
    /// Its tag
    #[arg(long)]
    pub tag: Option<String>,
    /// A key; may be repeated
    #[arg(long)]
    pub key: Vec<String>,
    /// A property; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = key_value)]
    pub property: Vec<(String, String)>,
    /// Deliver it after this time, such as 10s
    #[arg(long, value_name = "TIME")]
    pub delay: Option<String>,
    /// Deliver it at this time, such as 2027-01-01T00:00:00Z
    #[arg(long, value_name = "TIME", conflicts_with = "delay")]
    pub deliver_at: Option<String>,
    /// Messages with the same one are in one queue, and so in order
    #[arg(long, value_name = "KEY")]
    pub order_key: Option<String>,
    /// Send it in a transaction, and decide so: commit, rollback or pending
    #[arg(long, value_name = "DECISION", value_parser = ["commit", "rollback", "pending"])]
    pub transaction: Option<String>,
    /// Send it so many times
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub count: usize,
    /// At most so many messages a second
    #[arg(long, value_name = "NUMBER", value_parser = positive)]
    pub rate: Option<f64>,
    /// NameServers, `host:port` separated by `;` [default: $NAMESRV_ADDR, else the server that runs here, else 127.0.0.1:9876]
    #[arg(long, short = 'n', value_name = "LIST")]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// Print a JSON object for each message
    #[arg(long)]
    pub json: bool,
}

/// `rmq-lite send TOPIC BODY`
pub(super) async fn send(args: SendArgs) -> anyhow::Result<ExitCode> {
    let defaults = args.message()?;
    let with_body = |body: &[u8]| NewMessage { body: body.to_vec().into(), ..defaults.clone() };
    let cluster = Cluster::behind(&instance::name_servers(args.namesrv.clone(), &args.server)?);
    let Some(mut sender) = Sender::open(&cluster, &args.topic).await? else {
        let (topic, known) = (&args.topic, cluster.topics().await?);
        let brokers: Vec<_> = cluster.queues(topic).await?.into_iter().map(|queue| queue.address).collect();
        cluster.ensure_masters(&brokers).await?;
        let operand = crate::escape::shell_operand(topic);
        if known.contains(topic) {
            bail!("nobody may write to {topic}; rmq-lite topic set --writable true {operand} allows it");
        }
        let near = did_you_mean(topic, known.iter().map(String::as_str));
        if let Err(reason) = validate_topic(topic) {
            bail!("there can be no topic {operand}{near}\n{reason}");
        }
        bail!("there is no topic {topic} (rmq-lite topic create {operand} makes it){near}");
    };
    if let Some(file) = &args.file {
        let body = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        send_copies(&args, &mut sender, &with_body(&body)).await?;
    } else if args.json_lines || args.body.as_deref() == Some("-") {
        if args.body.as_ref().is_some_and(|body| body != "-") {
            bail!("--json-lines reads standard input, so there is no other body");
        }
        if args.json_lines {
            let mut input = input::Messages::default();
            while let Some(messages) = input.next(&defaults).await? {
                for message in &messages {
                    send_copies(&args, &mut sender, message)
                        .await
                        .with_context(|| format!("line {}", message.line))?;
                }
            }
        } else {
            while let Some(line) = input::next_line().await? {
                let line = line.trim_ascii_end();
                if !line.is_empty() {
                    send_copies(&args, &mut sender, &with_body(line)).await?;
                }
            }
        }
    } else {
        send_copies(&args, &mut sender, &with_body(args.body.as_deref().unwrap_or_default().as_bytes()))
            .await?;
    }
    Ok(ExitCode::SUCCESS)
}

impl SendArgs {
    /// Returns the message that the flags describe, without a body.
    fn message(&self) -> anyhow::Result<NewMessage> {
        let delay = self.delay.as_deref().map(parse_span).transpose();
        let deliver_at = |at: &str| {
            parse_time_ms(at).map_err(|expected| anyhow!("--deliver-at is {at}; expected {expected}"))
        };
        let decision = |word: &str| {
            let found = Decision::WORDS.iter().find(|(known, _)| *known == word);
            found.map(|(_, decision)| *decision).context("--transaction is commit, rollback or pending")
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
async fn send_copies(args: &SendArgs, sender: &mut Sender<'_>, message: &NewMessage) -> anyhow::Result<()> {
    for _ in 0..args.count {
        let result = sender.send(message).await?;
        let SendResult { id, topic, queue_id, queue_offset, .. } = &result;
        print_line(match (message.is_transactional(), message.decision(), queue_offset) {
            _ if args.json => serde_json::to_string(&result)?,
            (true, None, _) => format!("{id} waits for a decision, and is for {topic}"),
            (true, Some(false), _) => format!("{id} was rolled back, and never comes to {topic}"),
            _ if message.is_delayed() => format!("{id} waits, and comes to {topic} later"),
            (.., Some(offset)) => format!("{id} is in {topic}, queue {queue_id} at {offset}"),
            (.., None) => format!("{id} is in {topic}"),
        })?;
        if let Some(rate) = args.rate {
            Clock::new().sleep(Duration::from_secs_f64((1.0 / rate).min(PAUSE_MAX_SECONDS))).await;
        }
    }
    Ok(())
}

fn positive(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|rate| *rate > 0.0)
        .ok_or("must be a number above 0; without --rate there is no limit")
}
