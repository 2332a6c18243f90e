//! `topic`: lists, shows, creates, changes and deletes topics, of this server or of any cluster.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use rmq_lite_admin::list::ListQuery;
use rmq_lite_admin::model::{TopicDetail, TopicKind, TopicRequest};

use super::Target;
use super::admin::{AdminArgs, Session, confirm};
use super::table::{Cell, counted, fields, table};

/// Flags of `topic`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite topic list
  rmq-lite topic show orders
  rmq-lite topic create invoices --queues 8 --type fifo
  rmq-lite topic set invoices --writable false  # reject sends
  rmq-lite topic delete invoices --yes")]
pub struct TopicArgs {
    /// Which cluster.
    #[command(flatten)]
    pub admin: AdminArgs,
    /// What to do.
    #[command(subcommand)]
    pub command: TopicCommand,
}

/// What can be done with topics.
#[derive(Clone, Debug, Subcommand)]
pub enum TopicCommand {
    /// List topics with their message counts
    List {
        /// Include system, retry and dead-letter topics
        #[arg(long)]
        all: bool,
    },
    /// Show a topic with its queues and consumer groups
    Show {
        /// Topic name
        topic: String,
    },
    /// Create a topic on every master broker
    Create {
        /// Topic name
        topic: String,
        /// Its settings.
        #[command(flatten)]
        settings: TopicFlags,
    },
    /// Update a topic; settings that are not specified stay unchanged
    Set {
        /// Topic name
        topic: String,
        /// Its settings.
        #[command(flatten)]
        settings: TopicFlags,
    },
    /// Delete a topic and its messages
    Delete {
        /// Topic name
        topic: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// The settings of a topic.
#[derive(Clone, Debug, Args)]
pub struct TopicFlags {
    /// Number of queues on each master broker [default for a new topic: 4]
    #[arg(long, value_name = "NUMBER")]
    pub queues: Option<i32>,
    /// Message type, which 5.x clients check
    #[arg(long = "type", value_name = "TYPE", value_parser = ["normal", "fifo", "delay", "transaction", "mixed"])]
    pub message_type: Option<String>,
    /// Whether consumers can read from the topic
    #[arg(long, value_name = "true|false")]
    pub readable: Option<bool>,
    /// Whether producers can send to the topic
    #[arg(long, value_name = "true|false")]
    pub writable: Option<bool>,
}

/// `rmq-lite topic …`
pub(super) async fn topic(args: TopicArgs, target: &dyn Target) -> anyhow::Result<ExitCode> {
    args.admin.run(target, async |session| run(session, args.command).await).await
}

async fn run(session: &Session, command: TopicCommand) -> anyhow::Result<()> {
    let admin = &session.admin;
    let detail = match command {
        TopicCommand::List { all } => {
            let mut topics = admin.topics(ListQuery::default()).await?.into_rows();
            topics.retain(|topic| all || topic.kind == TopicKind::Normal);
            return session.print(&topics, |topics| {
                table(
                    topics,
                    &[
                        ("topic", |row| row.name.as_str().into()),
                        ("type", |row| row.message_type.as_str().into()),
                        ("queues", |row| row.write_queues.into()),
                        ("messages", |row| row.messages.into()),
                        ("readable", |row| row.readable.into()),
                        ("writable", |row| row.writable.into()),
                    ],
                    "no topics; create one with `rmq-lite topic create NAME`",
                )
            });
        }
        TopicCommand::Show { topic } => admin.topic(&topic).await?,
        TopicCommand::Create { topic, settings } => {
            super::names::check_topic(&topic)?;
            let query = ListQuery { name: Some(topic.clone()), ..ListQuery::default() };
            if !admin.topics(query).await?.into_rows().is_empty() {
                bail!("topic \"{topic}\" already exists; update it with `rmq-lite topic set`");
            }
            admin.put_topic(&topic, &settings.request()?).await?
        }
        TopicCommand::Set { topic, settings } => {
            admin.topic(&topic).await?;
            admin.put_topic(&topic, &settings.request()?).await?
        }
        TopicCommand::Delete { topic, yes } => {
            let detail = admin.topic(&topic).await?;
            let (messages, groups) = (count(detail.topic.messages), detail.groups.len());
            confirm(
                yes,
                &format!("topic \"{topic}\" will be deleted with {messages} (consumer groups: {groups})"),
            )?;
            let deleted = admin.delete_topic(&topic).await?;
            return session.print(&deleted, |deleted| {
                format!("deleted topic \"{topic}\" with {}", count(deleted.messages))
            });
        }
    };
    session.print(&detail, text)
}

impl TopicFlags {
    fn request(self) -> anyhow::Result<TopicRequest> {
        let message_type = serde_json::from_value(self.message_type.map(|name| name.to_uppercase()).into())?;
        Ok(TopicRequest {
            queues: self.queues,
            message_type,
            readable: self.readable,
            writable: self.writable,
        })
    }
}

/// Formats a number of messages that a broker may not have reported.
fn count(messages: Option<i64>) -> String {
    messages.map_or_else(|| "an unknown number of messages".to_owned(), |count| counted(count, "message"))
}

fn text(detail: &TopicDetail) -> String {
    let topic = fields(
        &detail.topic,
        &[
            ("topic", |row| row.name.as_str().into()),
            ("type", |row| row.message_type.as_str().into()),
            ("readable", |row| row.readable.into()),
            ("writable", |row| row.writable.into()),
            ("messages", |row| row.messages.into()),
        ],
    );
    let queues = table(
        &detail.queues,
        &[
            ("broker", |row| row.broker_name.as_ref().into()),
            ("queue", |row| row.queue_id.into()),
            ("min offset", |row| row.min_offset.into()),
            ("max offset", |row| row.max_offset.into()),
            ("messages", |row| row.messages.into()),
            ("last message", |row| Cell::time(row.last_stored_ms)),
        ],
        "no queues",
    );
    let groups = table(
        &detail.groups,
        &[
            ("group", |row| row.group.as_str().into()),
            ("online", |row| row.online.into()),
            ("lag", |row| row.lag.into()),
        ],
        "no consumer group subscribes to the topic",
    );
    format!("{topic}\n{queues}\n{groups}")
}
