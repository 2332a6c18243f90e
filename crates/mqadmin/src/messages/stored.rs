//! One message as `mqadmin` prints it: in a line, or field by field with what each group has done with it.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;

use anyhow::Context as _;

use crate::java;
use crate::tool::{Tool, foreign_line, print_foreign, save};
use rmq_lite_client::Refused;
use rmq_lite_client::denial::is_denial;
use rmq_lite_protocol::UNPACKED_BODY_BYTES_MAX;
use rmq_lite_protocol::wire::body::connection::ConsumerConnection;
use rmq_lite_protocol::wire::body::heartbeat::{ConsumeType, MessageModel};
use rmq_lite_protocol::wire::body::stats::ConsumeStats;
use rmq_lite_protocol::wire::message::{MessageRecord, properties, property_name};
use rmq_lite_terminal::print_line;

/// A message that was found.
pub(super) struct Stored<'a> {
    pub(super) record: MessageRecord<'a>,
    /// Where its queue begins and ends, if it was pulled; clients add that to its properties.
    pub(super) bounds: Option<(i64, i64)>,
}

fn field(name: &str, value: impl Display) -> anyhow::Result<()> {
    print_foreign(&foreign_line(&format!("{name:<20} {value}")))
}

impl Stored<'_> {
    fn properties(&self) -> String {
        let own = properties(self.record.properties_str().unwrap_or_default());
        let mut all: BTreeMap<_, _> = own.map(|(name, value)| (name, value.to_owned())).collect();
        if let Some((first, end)) = self.bounds {
            all.extend([("MIN_OFFSET", first.to_string()), ("MAX_OFFSET", end.to_string())]);
        }
        java::map(all)
    }

    /// Prints it as `MessageExt.toString` does.
    pub(super) fn print_line(&self, broker: &str, with_body: bool) -> anyhow::Result<()> {
        let MessageRecord {
            total_size,
            body_crc,
            queue_id,
            flag,
            queue_offset,
            physical_offset,
            sys_flag,
            topic,
            ..
        } = self.record;
        let MessageRecord { born_timestamp, born_host, store_timestamp, store_host, .. } = self.record;
        let MessageRecord { reconsume_times, prepared_transaction_offset, .. } = self.record;
        let (id, offset_id, properties) =
            (self.record.message_id(), self.record.offset_message_id(), self.properties());
        let transaction =
            if self.record.property(property_name::TRAN_MSG) == Some("true") { &id } else { "null" };
        let body = self.record.unpacked_body(UNPACKED_BODY_BYTES_MAX);
        let bytes: Vec<i8> = body.iter().map(|byte| *byte as i8).collect();
        let text = if with_body { String::from_utf8_lossy(&body) } else { "NOT PRINT BODY".into() };
        let head = format!(
            "MSGID: {id} MessageExt [brokerName={broker}, queueId={queue_id}, storeSize={total_size}, queueOffset={queue_offset}, \
             sysFlag={sys_flag}, bornTimestamp={born_timestamp}, bornHost=/{born_host}, storeTimestamp={store_timestamp}, \
             storeHost=/{store_host}, msgId={offset_id}, commitLogOffset={physical_offset}, bodyCRC={body_crc}, \
             reconsumeTimes={reconsume_times}, preparedTransactionOffset={prepared_transaction_offset}, \
             toString()=Message{{topic='{topic}', flag={flag}, properties={properties}, body={bytes:?}, \
             transactionId='{transaction}'}}]"
        );
        print_foreign(&format!("{} BODY: {text}", foreign_line(&head)))
    }

    /// Prints all that is known of it, and its body if `-f` is given.
    pub(super) async fn print_with_offset_id(&self, tool: &Tool, address: &str) -> anyhow::Result<()> {
        field("OffsetID:", self.record.offset_message_id())?;
        self.print_fields(0)?;
        if tool.given_text('f').is_some() {
            field(
                "Message Body:",
                String::from_utf8_lossy(&self.record.unpacked_body(UNPACKED_BODY_BYTES_MAX)),
            )?;
        }
        self.print_groups(tool, address).await
    }

    /// Prints its fields and saves its body; `copy` counts the messages with the same id.
    pub(super) fn print_fields(&self, copy: usize) -> anyhow::Result<()> {
        let record = &self.record;
        let listed = |name| format!("[{}]", java::nullable(record.property(name)));
        field("Topic:", record.topic)?;
        field("Tags:", listed(property_name::TAGS))?;
        field("Keys:", listed(property_name::KEYS))?;
        field("Queue ID:", record.queue_id)?;
        field("Queue Offset:", record.queue_offset)?;
        field("CommitLog Offset:", record.physical_offset)?;
        field("Reconsume Times:", record.reconsume_times)?;
        field("Born Timestamp:", java::millisecond(record.born_timestamp))?;
        field("Store Timestamp:", java::millisecond(record.store_timestamp))?;
        field("Born Host:", record.born_host)?;
        field("Store Host:", record.store_host)?;
        field("System Flag:", record.sys_flag)?;
        field("Properties:", self.properties())?;
        let path =
            self.save_body(copy).context("cannot save the body; set $TMPDIR to a writable directory")?;
        field("Message Body Path:", path.display())
    }

    fn save_body(&self, copy: usize) -> anyhow::Result<PathBuf> {
        // The sender chooses the id, and must not choose the file.
        let id = self.record.message_id().replace(|one: char| !one.is_ascii_alphanumeric(), "_");
        let folder = std::env::temp_dir().join("rocketmq/msgbodys");
        let path = folder.join(if copy == 0 { id } else { format!("{id}_{copy}") });
        save(&path, &self.record.unpacked_body(UNPACKED_BODY_BYTES_MAX))?;
        Ok(path)
    }

    /// Prints for each group of its topic whether it has consumed it; `address` is the broker that has it.
    pub(super) async fn print_groups(&self, tool: &Tool, address: &str) -> anyhow::Result<()> {
        let (topic, mut broker) = (self.record.topic, tool.brokers(None).await?);
        broker.retain(|broker| broker.broker_addrs.values().any(|own| own == address));
        let groups = tool.readers(&broker, topic).await?;
        print_line(if groups.is_empty() { "\n\nWARN: No Consumer" } else { "\n" })?;
        for group in groups {
            let (state, problem) = match tool.members(&broker, &group).await {
                Ok(members) => (
                    self.state(&members, &tool.progress(&broker, &group, Some(topic)).await?),
                    "null".to_owned(),
                ),
                Err(cause) if is_denial(&cause) => return Err(cause),
                Err(cause) => {
                    let refusal = cause.downcast::<Refused>()?.refusal;
                    ("NOT_ONLINE", format!("CODE:{} DESC:{}", refusal.code, refusal.remark))
                }
            };
            print_line(format_args!(
                "MessageTrack [consumerGroup={group}, trackType={state}, exceptionDesc={problem}]"
            ))?;
        }
        Ok(())
    }

    /// Returns its `TrackType` for a group with members.
    fn state(&self, members: &ConsumerConnection, progress: &ConsumeStats) -> &'static str {
        let record = &self.record;
        let own = progress.offset_table.iter().find(|(queue, _)| queue.queue_id == record.queue_id);
        let tags = members.subscription_table.get(record.topic).map(|subscription| &subscription.tags_set);
        let tag = record.property(property_name::TAGS).unwrap_or_default();
        match members.consume_type {
            ConsumeType::ConsumeActively => "PULL",
            ConsumeType::ConsumePop => "UNKNOWN",
            _ if members.message_model == MessageModel::Broadcasting => "CONSUME_BROADCASTING",
            _ if own.is_none_or(|(_, offsets)| offsets.consumer_offset <= record.queue_offset) => {
                "NOT_CONSUME_YET"
            }
            _ if tags.is_some_and(|tags| !tags.is_empty() && !tags.contains(tag)) => "CONSUMED_BUT_FILTERED",
            ConsumeType::ConsumePassively => "CONSUMED",
        }
    }
}
