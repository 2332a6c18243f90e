//! `topic`: lists, shows, creates, changes and deletes topics, of this server or of any cluster.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use rmq_lite_admin::list::ListQuery;
use rmq_lite_admin::model::{TopicDetail, TopicKind, TopicRequest};

use super::admin::{AdminArgs, Session, confirm};
use super::table::{Cell, fields, table};

/// Flags of `topic`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite topic list
  rmq-lite topic show orders
  rmq-lite topic create invoices --queues 8 --type fifo
  rmq-lite topic set invoices --writable false       nobody can send to it any more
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
    /// List topics with their messages
    List {
        /// Those of the broker, retries and dead letters, too
        #[arg(long)]
        all: bool,
    },
    /// Show a topic with its queues and the groups that read it
    Show {
        /// The topic
        topic: String,
    },
    /// Make a topic, on every master
    Create {
        /// Its name
        topic: String,
        /// Its settings.
        #[command(flatten)]
        settings: TopicFlags,
    },
    /// Change a topic; what is not given stays
    Set {
        /// The topic
        topic: String,
        /// Its settings.
        #[command(flatten)]
        settings: TopicFlags,
    },
    /// Delete a topic with its messages
    Delete {
        /// The topic
        topic: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// The settings of a topic.
#[derive(Clone, Debug, Args)]
pub struct TopicFlags {
    /// Queues on each master [default of a new one: 4]
    #[arg(long, value_name = "NUMBER")]
    pub queues: Option<i32>,
    /// What it is made for, as 5.x clients see it
    #[arg(long = "type", value_name = "TYPE", value_parser = ["normal", "fifo", "delay", "transaction", "mixed"])]
    pub message_type: Option<String>,
    /// Whether consumers may read it
    #[arg(long, value_name = "true|false")]
    pub readable: Option<bool>,
    /// Whether producers may write to it
    #[arg(long, value_name = "true|false")]
    pub writable: Option<bool>,
}

/// `rmq-lite topic …`
pub(super) async fn topic(args: TopicArgs) -> anyhow::Result<ExitCode> {
    args.admin.run(async |session| run(session, args.command).await).await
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
                    "there is no topic; rmq-lite topic create makes one",
                )
            });
        }
        TopicCommand::Show { topic } => admin.topic(&topic).await?,
        TopicCommand::Create { topic, settings } => {
            let query = ListQuery { name: Some(topic.clone()), ..ListQuery::default() };
            if !admin.topics(query).await?.into_rows().is_empty() {
                bail!("there is a topic {topic} already; rmq-lite topic set changes it");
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
                &format!("{topic} is deleted with its {messages} messages; groups that read it: {groups}"),
            )?;
            let deleted = admin.delete_topic(&topic).await?;
            return session.print(&deleted, |deleted| {
                format!("{topic} is deleted with {} messages", count(deleted.messages))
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
    messages.map_or_else(|| "(unknown number of)".to_owned(), |count| count.to_string())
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
            ("first", |row| row.min_offset.into()),
            ("end", |row| row.max_offset.into()),
            ("messages", |row| row.messages.into()),
            ("last stored", |row| Cell::time(row.last_stored_ms)),
        ],
        "it has no queue",
    );
    let groups = table(
        &detail.groups,
        &[
            ("group", |row| row.group.as_str().into()),
            ("online", |row| row.online.into()),
            ("lag", |row| row.lag.into()),
        ],
        "no group reads it",
    );
    format!("{topic}\n{queues}\n{groups}")
}
