//! The commands of `mqadmin` that find and list messages. How a message is printed is in [`stored`].

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context as _, ensure};
use bytes::Bytes;

use super::Command;
use super::flags::Kind::{Bool, Int, Long, OneOf, Switch, Text, Time, Unsupported};
use super::flags::{Flag, ROUTE_OF, TOPIC, UTF_8, flag};
use super::java::{self, Layout};
use super::tool::{Tool, addresses, foreign_line, print_foreign, unless_refused};
use rmq_lite_client::Queue;
use rmq_lite_protocol::filter::tag::asks_for;
use rmq_lite_protocol::name::{TOOLS_CONSUMER_GROUP, TRACE_TOPIC};
use rmq_lite_protocol::wire::body::route::BrokerData;
use rmq_lite_protocol::wire::body::running::ConsumeMessageDirectlyResult;
use rmq_lite_protocol::wire::body::stats::{ConsumeQueueData, QueryConsumeQueueResponseBody};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::FieldText;
use rmq_lite_protocol::wire::header::admin::QueryConsumeQueueRequestHeader;
use rmq_lite_protocol::wire::header::client::ConsumeMessageDirectlyResultRequestHeader;
use rmq_lite_protocol::wire::header::pull::{QueryMessageRequestHeader, ViewMessageRequestHeader};
use rmq_lite_protocol::wire::message::{MessageRecord, parse_offset_message_id, property_name};
use rmq_lite_terminal::print_line;

mod stored;
mod trace;

use stored::Stored;

/// Copies of one message that are looked for, as by Apache's tool.
const COPIES_MAX: i32 = 32;
const HOUR_MS: i64 = 3_600_000;
const ID: Flag = flag('i', "msgId", Text, "The message ID").required();
const TO_GROUP: Flag =
    flag('g', "consumerGroup", Text, "Deliver the message to a consumer of this group now").needs("clientId");
const TO_CLIENT: Flag = flag('d', "clientId", Text, "The client ID of that consumer").needs("consumerGroup");
const BODY_FORMAT: Flag = flag('f', "bodyFormat", UTF_8, "Print the body too, in this encoding");
const CHARSET: Flag = flag('c', "charsetName", UTF_8, "The character encoding of bodies");
const TAGS: Flag = flag('s', "subExpression", Text, "Only these tags, such as 'new || paid'").or("*");
const BEGIN: Flag = flag('b', "beginTimestamp", Time, "Only messages stored at or after this time");
const END: Flag = flag('e', "endTimestamp", Time, "Only messages stored before this time");
pub(super) const QUEUE: Flag = flag('i', "queueId", Int, "The queue ID");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "consumeMessage",
        about: "Print a topic's first messages without committing offsets",
        example: "-t orders -c 3",
        flags: &[
            TOPIC,
            flag('b', "brokerName", Text, "Only from this broker"),
            QUEUE.needs("brokerName"),
            flag('o', "offset", Long, "Start at this offset").needs("queueId"),
            flag('g', "consumerGroup", Text, "Pull as this group").or(TOOLS_CONSUMER_GROUP),
            flag('s', "beginTimestamp", Time, "Only messages stored at or after this time"),
            END,
            flag('c', "MessageNumber", Long, "Maximum number of messages").or("128"),
        ],
        run: |tool| Box::pin(consume(tool)),
    },
    Command {
        name: "printMsg",
        about: "Print all messages of a topic",
        example: "-t orders -s new",
        flags: &[
            TOPIC,
            CHARSET,
            TAGS,
            BEGIN,
            END,
            flag('d', "printBody", Bool, "Print bodies as text").or("true"),
            flag('l', "lmqParentTopic", Text, "For a light message queue: the topic whose brokers have it"),
        ],
        run: |tool| Box::pin(print_topic(tool)),
    },
    Command {
        name: "printMsgByQueue",
        about: "Print the messages of a queue, or count them by tag",
        example: "-t orders -a broker-a -i 0 -f true",
        flags: &[
            TOPIC,
            flag('a', "brokerName", Text, "The broker's name").required(),
            QUEUE.required(),
            CHARSET,
            TAGS,
            BEGIN,
            END,
            flag('p', "printMsg", Bool, "Print the messages"),
            flag('d', "printBody", Bool, "Print bodies as text"),
            flag('f', "calculate", Bool, "Count the messages by tag"),
        ],
        run: |tool| Box::pin(print_queue(tool)),
    },
    Command {
        name: "queryMsgById",
        about: "Show messages by message ID or offset message ID, separated by commas",
        example: "-t orders -i 7F00000100002A139A5576C3A0A80001 -f UTF-8",
        flags: &[
            TOPIC,
            ID,
            TO_GROUP,
            TO_CLIENT,
            BODY_FORMAT,
            ROUTE_OF,
            flag(
                's',
                "sendMessage",
                Unsupported,
                "Not supported: use `rmq-lite console` to resend a message",
            ),
            flag('u', "unitName", Unsupported, "Not supported: only used with -s"),
        ],
        run: |tool| Box::pin(by_id(tool)),
    },
    Command {
        name: "queryMsgByUniqueKey",
        about: "Show a message by its producer-assigned message ID",
        example: "-t orders -i 7F00000100002A139A5576C3A0A80001",
        flags: &[
            TOPIC,
            ID,
            TO_GROUP,
            TO_CLIENT,
            ROUTE_OF,
            flag('a', "showAll", Switch, "Show all messages with this ID"),
            flag('s', "startTime", Time, "Only messages stored at or after this time"),
            flag('e', "endTime", Time, "Only messages stored before this time"),
        ],
        run: |tool| Box::pin(by_unique_key(tool)),
    },
    Command {
        name: "queryMsgByKey",
        about: "List messages by key or tag",
        example: "-t orders -k order-1",
        flags: &[
            TOPIC,
            flag('k', "msgKey", Text, "The key").required(),
            BEGIN,
            END,
            flag('m', "maxNum", Int, "Maximum number of messages per broker").or("64"),
            flag(
                'p',
                "keyType",
                OneOf(&["K", "T"]),
                "K if -k is a key, T if it is a tag; also prints index keys",
            ),
            flag('l', "lastKey", Text, "Only messages after the one with this index key"),
            ROUTE_OF,
        ],
        run: |tool| Box::pin(by_key(tool)),
    },
    Command {
        name: "queryMsgByOffset",
        about: "Show the message at an offset of a queue",
        example: "-t orders -b broker-a -i 0 -o 0",
        flags: &[
            TOPIC,
            flag('b', "brokerName", Text, "The broker's name").required(),
            QUEUE.required(),
            flag('o', "offset", Long, "The offset").required(),
            flag('r', "routeTopic", Text, "For a light message queue: the topic whose brokers have it"),
            BODY_FORMAT,
        ],
        run: |tool| Box::pin(by_offset(tool)),
    },
    Command {
        name: "queryMsgTraceById",
        about: "Show a message's trace, if its clients have tracing enabled",
        example: "-i 7F00000100002A139A5576C3A0A80001",
        flags: &[
            ID,
            flag('t', "traceTopic", Text, "The trace topic").or(TRACE_TOPIC),
            BEGIN,
            END,
            flag('c', "maxNum", Int, "Maximum number of trace messages per broker").or("64"),
        ],
        run: |tool| Box::pin(trace::show(tool)),
    },
    Command {
        name: "queryCq",
        about: "Show entries of a consume queue",
        example: "-t orders -q 0 -i 0",
        flags: &[
            TOPIC,
            flag('q', "queue", Int, "The queue ID").required(),
            flag('i', "index", Long, "The first offset").required(),
            flag('c', "count", Int, "Number of entries").or("10"),
            flag('b', "broker", Text, "The broker, host:port [default: the first that has the topic]"),
            flag('g', "consumer", Text, "Show this group's subscription too"),
        ],
        run: |tool| Box::pin(entries(tool)),
    },
];

/// Keeps the queues of a broker and with a number, as far as these are given; at least one.
pub(super) fn select(
    mut queues: Vec<Queue>,
    broker: Option<&str>,
    id: Option<i32>,
) -> anyhow::Result<Vec<Queue>> {
    queues.retain(|queue| {
        broker.is_none_or(|name| queue.broker_name == name) && id.is_none_or(|id| queue.queue_id == id)
    });
    ensure!(
        !queues.is_empty(),
        "the topic has no such queue, or it is not readable; run topicRoute to list its queues"
    );
    Ok(queues)
}

/// Does the same with the queues of the topic of `-t`.
async fn queues(tool: &Tool, broker: Option<&str>, id: Option<i32>) -> anyhow::Result<Vec<Queue>> {
    tool.cluster.topics_with(&[tool.text('t')]).await?;
    select(tool.cluster.queues(tool.text('t')).await?, broker, id)
}

/// Returns the queues of the topic of `-t`, which has no route of its own if `route_topic` is another one.
async fn routed_queues(tool: &Tool, route_topic: Option<&str>) -> anyhow::Result<Vec<Queue>> {
    let topic = tool.text('t');
    let Some(route_topic) = route_topic.filter(|name| *name != topic) else {
        return queues(tool, None, None).await;
    };
    tool.cluster.topics_with(&[route_topic]).await?;
    let first_queues = select(tool.cluster.queues(route_topic).await?, None, Some(0))?;
    Ok(first_queues.into_iter().map(|queue| Queue { topic: topic.to_owned(), ..queue }).collect())
}

/// Returns a message's offset in a topic or in one of its light message queues.
fn offset_in(record: &MessageRecord<'_>, topic: &str) -> i64 {
    let list = |name| record.property(name).unwrap_or_default().split(',');
    let mut light =
        list(property_name::INNER_MULTI_DISPATCH).zip(list(property_name::INNER_MULTI_QUEUE_OFFSET));
    light
        .find(|(name, _)| *name == topic)
        .and_then(|(_, offset)| offset.parse().ok())
        .unwrap_or(record.queue_offset)
}

/// A part of a queue that is read.
struct Walk<'a> {
    tool: &'a Tool,
    queue: &'a Queue,
    /// All that the queue has.
    bounds: (i64, i64),
    offsets: Range<i64>,
}

impl<'a> Walk<'a> {
    /// Selects what was stored between two times, as far as these are given.
    async fn new(tool: &'a Tool, queue: &'a Queue, times: [Option<i64>; 2]) -> anyhow::Result<Self> {
        let bounds = tool.cluster.bounds(queue).await?;
        let mut offsets = bounds.0..bounds.1;
        for (offset, at_ms) in [&mut offsets.start, &mut offsets.end].into_iter().zip(times) {
            if let Some(at_ms) = at_ms {
                *offset = tool.cluster.offset_at(queue, at_ms).await?;
            }
        }
        Ok(Self { tool, queue, bounds, offsets })
    }

    /// Pulls the next records; `None` at the end.
    async fn pull(&mut self, group: &str) -> anyhow::Result<Option<Bytes>> {
        if self.offsets.is_empty() {
            return Ok(None);
        }
        let pulled = self.tool.cluster.pull_for(group, self.queue, self.offsets.start).await?;
        let before = std::mem::replace(&mut self.offsets.start, pulled.next_offset);
        Ok((pulled.next_offset != before).then_some(pulled.records))
    }

    /// Returns the selected messages among pulled records that have one of these tags.
    fn messages<'b>(&self, records: &'b [u8], tags: &str) -> anyhow::Result<Vec<Stored<'b>>> {
        let mut records = MessageRecord::decode_all(records).collect::<Result<Vec<_>, _>>()?;
        records.retain(|record| {
            offset_in(record, &self.queue.topic) < self.offsets.end
                && asks_for(tags, record.property(property_name::TAGS))
        });
        Ok(records.into_iter().map(|record| Stored { record, bounds: Some(self.bounds) }).collect())
    }
}

pub(super) fn described(Queue { topic, broker_name, queue_id, .. }: &Queue) -> String {
    java::queue(topic, broker_name, *queue_id)
}

async fn consume(tool: &Tool) -> anyhow::Result<()> {
    let mut left: i64 = tool.get('c');
    ensure!(left > 0, "-c must be at least 1");
    for queue in queues(tool, tool.given_text('b'), tool.given('i')).await? {
        let mut walk = Walk::new(tool, &queue, [tool.given('s'), tool.given('e')]).await?;
        walk.offsets.start = walk.offsets.start.max(tool.get('o'));
        if walk.offsets.end - walk.offsets.start > left {
            print_line(format_args!(
                "The older {left} message of the {} queue will be provided",
                queue.queue_id
            ))?;
            walk.offsets.end = walk.offsets.start + left;
        }
        while let Some(records) = walk.pull(tool.text('g')).await? {
            print_line("Consume ok")?;
            for message in walk.messages(&records, "*")? {
                message.print_line(&queue.broker_name, true)?;
                left -= 1;
            }
        }
        let end = walk.offsets.end;
        if end == walk.bounds.1 {
            print_line(format_args!(
                "{} print msg finished. status=NO_NEW_MSG, offset={end}",
                described(&queue)
            ))?;
        }
        if left <= 0 {
            break;
        }
    }
    Ok(())
}

async fn print_topic(tool: &Tool) -> anyhow::Result<()> {
    for queue in routed_queues(tool, tool.given_text('l')).await? {
        let mut walk = Walk::new(tool, &queue, [tool.given('b'), tool.given('e')]).await?;
        let name = described(&queue);
        print_line(format_args!("minOffset={}, maxOffset={}, {name}", walk.offsets.start, walk.offsets.end))?;
        while let Some(records) = walk.pull(TOOLS_CONSUMER_GROUP).await? {
            let messages = walk.messages(&records, tool.text('s'))?;
            if messages.is_empty() {
                print_line(format_args!(
                    "{name} no matched msg. status=NO_MATCHED_MSG, offset={}",
                    walk.offsets.start
                ))?;
            }
            messages.iter().try_for_each(|message| message.print_line(&queue.broker_name, tool.get('d')))?;
        }
        print_line("-".repeat(56))?;
    }
    Ok(())
}

async fn print_queue(tool: &Tool) -> anyhow::Result<()> {
    let queue = &queues(tool, tool.given_text('a'), tool.given('i')).await?[0];
    let mut walk = Walk::new(tool, queue, [tool.given('b'), tool.given('e')]).await?;
    let mut counts = BTreeMap::<String, u64>::new();
    while let Some(records) = walk.pull(TOOLS_CONSUMER_GROUP).await? {
        for message in walk.messages(&records, tool.text('s'))? {
            if tool.get('p') {
                message.print_line(&queue.broker_name, tool.get('d'))?;
            }
            if let Some(tag) = message.record.property(property_name::TAGS).filter(|_| tool.get('f')) {
                *counts.entry(tag.to_owned()).or_default() += 1;
            }
        }
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts
        .iter()
        .try_for_each(|(tag, count)| print_foreign(&foreign_line(&format!("Tag: {tag:<30} Count: {count}"))))
}

async fn by_offset(tool: &Tool) -> anyhow::Result<()> {
    let queues = routed_queues(tool, tool.given_text('r')).await?;
    let (queue, offset) = (&select(queues, tool.given_text('b'), tool.given('i'))?[0], tool.get('o'));
    let (first, end) = tool.cluster.bounds(queue).await?;
    let records = tool.cluster.pull(queue, offset).await?.records;
    let record = MessageRecord::decode_all(&records).next();
    let record = record.with_context(|| {
        format!(
            "no message at offset {offset}; the queue's min offset is {first} and its max offset is {end}"
        )
    })??;
    let next = offset_in(&record, &queue.topic);
    ensure!(
        next == offset,
        "no message at offset {offset}, for example after compaction; the next one is at {next}"
    );
    Stored { record, bounds: Some((first, end)) }.print_with_offset_id(tool, &queue.address).await
}

/// Asks the index of each broker; returns each record with its broker's address, the oldest first.
async fn search(
    tool: &Tool,
    brokers: &[BrokerData],
    header: &QueryMessageRequestHeader,
) -> anyhow::Result<Vec<(String, Bytes)>> {
    let name = if header.unique_key_query { property_name::UNIQ_KEY } else { property_name::KEYS };
    search_property(tool, brokers, header, name, Request::new(request::QUERY_MESSAGE, header)).await
}

/// Does the same with a request for the value of property `name`.
async fn search_property(
    tool: &Tool,
    brokers: &[BrokerData],
    header: &QueryMessageRequestHeader,
    name: &str,
    query: Request,
) -> anyhow::Result<Vec<(String, Bytes)>> {
    let (topic, key) = (&*header.topic, &*header.key);
    let mut found = BTreeMap::new();
    for address in addresses(brokers) {
        let answer = tool.cluster.ask(address, query.clone()).await;
        let Some(answer) = unless_refused(answer)? else { continue };
        for (bytes, record) in MessageRecord::decode_with_bytes(&answer.body) {
            let record = record?;
            // The index knows only hashes.
            if record.topic == topic
                && record
                    .property(name)
                    .is_some_and(|keys| keys == key || keys.split(' ').any(|own| own == key))
            {
                let place = (record.store_timestamp, record.offset_message_id());
                found.insert(place, (address.clone(), answer.body.slice_ref(bytes)));
            }
        }
    }
    ensure!(!found.is_empty(), "message \"{key}\" not found in topic \"{topic}\"");
    Ok(found.into_values().collect())
}

fn id_query(tool: &Tool, id: &str) -> QueryMessageRequestHeader {
    QueryMessageRequestHeader {
        topic: tool.text('t').into(),
        key: id.into(),
        max_num: COPIES_MAX,
        begin_timestamp: 0,
        end_timestamp: i64::MAX,
        unique_key_query: true,
    }
}

/// Makes the query for a key between the times of `-b` and `-e`.
fn key_query(tool: &Tool, key: &str, max_num: i32) -> QueryMessageRequestHeader {
    QueryMessageRequestHeader {
        max_num,
        begin_timestamp: tool.get('b'),
        end_timestamp: tool.given('e').unwrap_or(i64::MAX),
        unique_key_query: false,
        ..id_query(tool, key)
    }
}

async fn by_key(tool: &Tool) -> anyhow::Result<()> {
    let header = key_query(tool, tool.text('k'), tool.get('m'));
    let mut query = Request::new(request::QUERY_MESSAGE, &header);
    for (name, letter) in [("indexType", 'p'), ("lastKey", 'l')] {
        if let Some(value) = tool.given_text(letter) {
            query.fields.push(name, FieldText::Shared(value.into()));
        }
    }
    let kind = tool.given_text('p').or(tool.given_text('l').map(|_| "K"));
    let name = if kind == Some("T") { property_name::TAGS } else { property_name::KEYS };
    let found = search_property(tool, &tool.brokers_of_topic().await?, &header, name, query).await?;
    let table = match kind {
        None => Layout("%-50s %4s %40s").head("Message ID,QID,Offset")?,
        Some(_) => Layout("%-50s %4s %40s %-200s").head("Message ID,QID,Offset,IndexKey")?,
    };
    for (_, bytes) in found {
        let record = MessageRecord::decode(&bytes)?;
        let (id, hour_ms) = (record.message_id(), record.store_timestamp / HOUR_MS * HOUR_MS);
        let Some(kind) = kind else {
            table.row(&[&id, &record.queue_id, &record.queue_offset])?;
            continue;
        };
        let index_key =
            format!("{hour_ms}@{}@{kind}@{}@{id}@{}", record.topic, header.key, record.physical_offset);
        table.row(&[&id, &record.queue_id, &record.queue_offset, &index_key])?;
    }
    Ok(())
}

/// Finds a message by the id of its place in a log, else by that of its producer; the two can look alike.
async fn find(tool: &Tool, id: &str) -> anyhow::Result<(String, Bytes)> {
    let brokers = tool.brokers_of_topic().await?;
    if let Ok((_, offset)) = parse_offset_message_id(id) {
        let header = ViewMessageRequestHeader { topic: Some(tool.text('t').into()), offset };
        // Not the host in the id, which cannot be reached from outside a container.
        for address in addresses(&brokers) {
            let answer =
                tool.cluster.call(address, Request::new(request::VIEW_MESSAGE_BY_ID, &header)).await?;
            if MessageRecord::decode(&answer.body).is_ok_and(|record| record.offset_message_id() == id) {
                return Ok((address.clone(), answer.body));
            }
        }
    }
    Ok(search(tool, &brokers, &id_query(tool, id)).await?.remove(0))
}

async fn by_id(tool: &Tool) -> anyhow::Result<()> {
    for id in tool.text('i').split_terminator(',') {
        let (address, bytes) = find(tool, id.trim()).await?;
        let record = MessageRecord::decode(&bytes)?;
        match tool.given_text('g') {
            Some(_) => consume_directly(tool, &address, &record).await?,
            None => Stored { record, bounds: None }.print_with_offset_id(tool, &address).await?,
        }
    }
    Ok(())
}

async fn by_unique_key(tool: &Tool) -> anyhow::Result<()> {
    let header = QueryMessageRequestHeader {
        begin_timestamp: tool.get('s'),
        end_timestamp: tool.given('e').unwrap_or(i64::MAX),
        ..id_query(tool, tool.text('i'))
    };
    let found = search(tool, &tool.brokers_of_topic().await?, &header).await?;
    for (copy, (address, bytes)) in found.iter().enumerate().take(if tool.get('a') { usize::MAX } else { 1 })
    {
        let record = MessageRecord::decode(bytes)?;
        if tool.given_text('g').is_some() {
            return consume_directly(tool, address, &record).await;
        }
        let message = Stored { record, bounds: None };
        message.print_fields(copy)?;
        message.print_groups(tool, address).await?;
    }
    Ok(())
}

async fn consume_directly(tool: &Tool, address: &str, record: &MessageRecord<'_>) -> anyhow::Result<()> {
    let header = ConsumeMessageDirectlyResultRequestHeader {
        consumer_group: tool.text('g').into(),
        client_id: Some(tool.text('d').into()),
        msg_id: Some(record.offset_message_id().into()),
        broker_name: None,
        topic: Some(record.topic.into()),
        topic_sys_flag: None,
        group_sys_flag: None,
    };
    let ConsumeMessageDirectlyResult { order, auto_commit, consume_result, remark, spent_time_mills } =
        tool.cluster.read(address, request::CONSUME_MESSAGE_DIRECTLY, &header).await?;
    let (result, remark) = (java::constant(consume_result), java::nullable(remark));
    print_line(format_args!(
        "ConsumeMessageDirectlyResult [order={order}, autoCommit={auto_commit}, consumeResult={result}, remark={remark}, \
         spentTimeMills={spent_time_mills}]"
    ))
}

async fn entries(tool: &Tool) -> anyhow::Result<()> {
    let header = QueryConsumeQueueRequestHeader {
        topic: tool.text('t').into(),
        queue_id: tool.get('q'),
        index: tool.get('i'),
        count: tool.get('c'),
        consumer_group: tool.given_text('g').map(Into::into),
    };
    let address = match tool.given_text('b') {
        Some(address) => address.to_owned(),
        None => queues(tool, None, tool.given('q')).await?.remove(0).address,
    };
    let told: QueryConsumeQueueResponseBody =
        tool.cluster.read(&address, request::QUERY_CONSUME_QUEUE, &header).await?;
    let section = |text: String| print_line(format_args!("{text}\n{}", "=".repeat(38)));
    if let Some(subscription) = &told.subscription_data {
        section(format!("Subscription data: \n{}", fastjson::to_string_pretty(subscription)))?;
    }
    if let Some(filter) = &told.filter_data {
        section(format!("Filter data: \n{filter}"))?;
    }
    section(format!("Queue data: \nmax: {}, min: {}", told.max_queue_index, told.min_queue_index))?;
    for (entry, index) in told.queue_data.into_iter().zip(header.index..) {
        let ConsumeQueueData { physic_offset, physic_size, tags_code, eval, .. } = entry;
        let [extension, bits, remark] =
            [entry.extend_data_json, entry.bit_map, entry.msg].map(java::nullable);
        section(format!(
            "idx: {index}\nConsumeQueueData{{physicOffset={physic_offset}, physicSize={physic_size}, tagsCode={tags_code}, \
             extendDataJson='{extension}', bitMap='{bits}', eval={eval}, msg='{remark}'}}"
        ))?;
    }
    Ok(())
}
