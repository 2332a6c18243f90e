//! `send`: sends messages to a topic, of this server or of any cluster.

use std::io::BufRead as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::{Map, Value, json};

use super::args::{NameServerOf, key_value};
use super::cluster::{Cluster, Queue};
use super::{instance, print_line};
use crate::clock::Clock;
use crate::config::keys::did_you_mean;
use crate::web::api::{NewMessage, new_messages};
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::header::transaction::EndTransactionRequestHeader;
use crate::wire::message::{parse_offset_message_id, property, property_name, sys_flag};

/// Longest pause between two messages, seconds.
const PAUSE_MAX_SECONDS: f64 = 86_400.0;

/// Flags of `send`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite send orders 'two books' --tag new --key order-1
  rmq-lite send orders 'later' --delay 10s
  rmq-lite send orders 'never' --transaction rollback
  rmq-lite send orders - < bodies.txt                a message a line
  echo '{\"body\": \"two books\", \"keys\": [\"order-1\"], \"delay\": \"10s\"}' | rmq-lite send orders --json-lines")]
pub struct SendArgs {
    /// The topic
    pub topic: String,
    /// The body; `-` reads standard input, a message a line but for blank ones
    #[arg(required_unless_present_any = ["file", "json_lines"])]
    pub body: Option<String>,
    /// Send a file as the body
    #[arg(long, value_name = "FILE", conflicts_with = "body")]
    pub file: Option<PathBuf>,
    /// Each line of standard input is a JSON object with the body and all that a message may have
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
    let cluster = Cluster::behind(&instance::name_servers(args.namesrv.clone(), &args.server)?);
    let queues = cluster.queues_to_write(&args.topic).await?;
    if queues.is_empty() {
        let (topic, known) = (&args.topic, cluster.topics().await?);
        let brokers: Vec<_> = cluster.queues(topic).await?.into_iter().map(|queue| queue.address).collect();
        cluster.ensure_masters(&brokers).await?;
        if known.contains(topic) {
            bail!("nobody may write to {topic}; rmq-lite topic set {topic} --writable true allows it");
        }
        let near = did_you_mean(topic, known.iter().map(String::as_str));
        bail!("there is no topic {topic} (rmq-lite topic create {topic} makes it){near}");
    }
    let turn = fastrand::usize(..queues.len());
    let mut sender = Sender { args: &args, cluster, queues, turn, clock: Clock::new() };
    if let Some(file) = &args.file {
        let body = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        sender.send(args.message(&body)).await?;
    } else if args.json_lines || args.body.as_deref() == Some("-") {
        if args.body.as_ref().is_some_and(|body| body != "-") {
            bail!("--json-lines reads standard input, so there is no other body");
        }
        while let Some(line) = next_line().await? {
            let line = line.trim_ascii_end();
            if line.is_empty() {
                continue;
            }
            let message = if args.json_lines { args.message_of(line)? } else { args.message(line) };
            sender.send(message).await?;
        }
    } else {
        sender.send(args.message(args.body.as_deref().unwrap_or_default().as_bytes())).await?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads a line of standard input with its end, but not on this thread, which must hear what the broker says meanwhile.
async fn next_line() -> anyhow::Result<Option<Vec<u8>>> {
    let read = tokio::task::spawn_blocking(|| {
        let mut line = Vec::new();
        std::io::stdin().lock().read_until(b'\n', &mut line).map(|_| line)
    });
    Ok(Some(read.await??).filter(|line| !line.is_empty()))
}

impl SendArgs {
    /// Makes the message that a JSON object describes, with what the flags say of all.
    fn message_of(&self, line: &[u8]) -> anyhow::Result<Map<String, Value>> {
        let shown = || format!("no JSON object: {}", String::from_utf8_lossy(line));
        let own: Map<String, Value> = serde_json::from_slice(line).with_context(shown)?;
        let mut message = self.message(b"");
        message.extend(own);
        if message["topic"] != *self.topic {
            bail!("a line is for topic {}, and all go to {}", message["topic"], self.topic);
        }
        Ok(message)
    }

    /// Makes what the HTTP interface takes as a new message.
    fn message(&self, body: &[u8]) -> Map<String, Value> {
        let (text, encoding) = match std::str::from_utf8(body) {
            Ok(text) => (text.to_owned(), "text"),
            Err(_) => (STANDARD.encode(body), "base64"),
        };
        let properties: Map<String, Value> =
            self.property.iter().map(|(name, value)| (name.clone(), value.clone().into())).collect();
        let message = json!({
            "topic": self.topic, "body": text, "body_encoding": encoding, "tag": self.tag, "keys": self.key,
            "properties": properties, "delay": self.delay, "deliver_at": self.deliver_at, "sharding_key": self.order_key,
            "transaction": self.transaction,
        });
        message.as_object().cloned().unwrap_or_default()
    }
}

struct Sender<'a> {
    args: &'a SendArgs,
    cluster: Cluster,
    queues: Vec<Queue>,
    /// Index of the last queue that was taken in turn. It begins anywhere, as in `TopicPublishInfo.selectOneMessageQueue`.
    turn: usize,
    clock: Clock,
}

impl Sender<'_> {
    async fn send(&mut self, message: Map<String, Value>) -> anyhow::Result<()> {
        let messages = new_messages(message.into())?;
        for _ in 0..self.args.count {
            for message in &messages {
                let sent = self.send_one(message).await?;
                let (id, topic) = (sent["id"].as_str().unwrap_or_default(), &self.args.topic);
                let line = match (message.is_transactional(), message.decision()) {
                    _ if self.args.json => sent.to_string(),
                    (true, None) => format!("{id} waits for a decision, and is for {topic}"),
                    (true, Some(false)) => format!("{id} was rolled back, and never comes to {topic}"),
                    _ if message.is_delayed() => format!("{id} waits, and comes to {topic} later"),
                    (true, Some(true)) => format!("{id} is in {topic}"),
                    (false, _) => {
                        format!("{id} is in {topic}, queue {} at {}", sent["queue_id"], sent["queue_offset"])
                    }
                };
                print_line(line)?;
            }
            if let Some(rate) = self.args.rate {
                self.clock.sleep(Duration::from_secs_f64((1.0 / rate).min(PAUSE_MAX_SECONDS))).await;
            }
        }
        Ok(())
    }

    async fn send_one(&mut self, message: &NewMessage) -> anyhow::Result<Value> {
        let asked = message.request(self.queues.len() as i32, self.clock.now_ms());
        let (mut header, body) = asked.map_err(anyhow::Error::msg)?;
        let chosen = usize::try_from(header.queue_id).unwrap_or_else(|_| {
            self.turn = (self.turn + 1) % self.queues.len();
            self.turn
        });
        let queue = &self.queues[chosen];
        header.queue_id = queue.queue_id;
        let properties = header.properties.as_deref().unwrap_or_default();
        let id = property(properties, property_name::UNIQ_KEY).unwrap_or_default().to_owned();
        let asked = Request { body, ..Request::new(request::SEND_MESSAGE_V2, &header) };
        let answer = self.cluster.ask(&queue.address, asked).await?;
        let queue_offset: i64 = answer.fields.get("queueOffset").unwrap_or_default().parse().unwrap_or(-1);
        if let Some(commit) = message.decision() {
            let offset_id = answer.fields.get("msgId").unwrap_or_default();
            let (_, commit_log_offset) = parse_offset_message_id(offset_id)?;
            let header = EndTransactionRequestHeader {
                producer_group: header.producer_group,
                tran_state_table_offset: queue_offset,
                commit_log_offset,
                commit_or_rollback: if commit {
                    sys_flag::TRANSACTION_COMMIT
                } else {
                    sys_flag::TRANSACTION_ROLLBACK
                },
                from_transaction_check: false,
                msg_id: id.as_str().into(),
                transaction_id: Some(id.as_str().into()),
            };
            self.cluster.ask(&queue.address, Request::new(request::END_TRANSACTION, &header)).await?;
        }
        // What waits elsewhere first has no place in its topic yet, or not the one that was answered.
        let is_there = !message.is_transactional() && !message.is_delayed();
        let queue_offset = is_there.then_some(queue_offset);
        let Queue { topic, queue_id, broker_name, .. } = queue;
        Ok(
            json!({"id": id, "topic": topic, "broker_name": broker_name, "queue_id": queue_id, "queue_offset": queue_offset}),
        )
    }
}

fn positive(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|rate| *rate > 0.0)
        .ok_or("must be a number above 0; without --rate there is no limit")
}
