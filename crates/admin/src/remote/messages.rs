//! `/topics/{topic}/messages`, `/messages` and `/timeline`: messages read from the newest one back, found by key or id, and sent.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};

use super::overview::kind;
use super::picture::{Picture, QueueState};
use super::topics::{broker_name, picture_with_topic};
use super::{Remote, Shared};
use crate::broker::filter::Filter;
use crate::broker::message::search::{FoundMessage, Wanted};
use crate::broker::message::state::{self, GroupState, MessageStates};
use crate::broker::message::timeline::{History, Step};
use crate::broker::name::{DLQ_PREFIX, TOOLS_CONSUMER_GROUP, dlq_topic, is_system_group};
use crate::broker::topic::perm;
use crate::cli::read::Filters;
use crate::clock::Clock;
use crate::web::api::{Found, NewMessage, TopicKind, in_path, in_query, read_messages, time_ms};
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::header::pull::{QueryMessageRequestHeader, ViewMessageRequestHeader};
use crate::wire::message::{MessageRecord, parse_offset_message_id, property, property_name};
use rmq_lite_admin::Problem;
use rmq_lite_client::{Cluster, Queue};

/// Most messages of one answer, and how many there are unless told.
const MESSAGES_MAX: usize = 1_000;
const MESSAGES_USUALLY: usize = 100;
/// Most messages that one request looks at, and the time that it may take; the page waits for 5 s.
const LOOKED_AT_MAX: usize = 5_000;
const LOOK_LIMIT: Duration = Duration::from_secs(3);
/// Messages that are read at a time from each queue.
const STEP: i64 = 16;
/// Most messages with one key in one topic.
const SAME_KEY_MAX: i32 = 64;
/// Questions on their way at a time.
const AT_ONCE_MAX: usize = 32;
/// Queues that a new topic has.
const NEW_TOPIC_QUEUES: i32 = 4;

pub(super) fn routes() -> Router<Arc<Remote>> {
    Router::new()
        .route("/topics/{topic}/messages", get(list))
        .route("/messages", post(send))
        .route("/messages/{id}", get(one))
        .route("/timeline", get(timeline))
}

/// In which topics messages were seen: brokers find an id only together with its topic.
#[derive(Default)]
pub(super) struct Places(Mutex<HashMap<String, String>>);

impl Places {
    const MAX: usize = 100_000;

    fn remember(&self, id: &str, topic: &str) {
        let mut places = self.0.lock();
        if places.len() >= Self::MAX {
            places.clear();
        }
        places.insert(id.to_owned(), topic.to_owned());
    }

    fn topic(&self, id: &str) -> Option<String> {
        self.0.lock().get(id).cloned()
    }
}

/// Which messages of a topic are asked for, as a server takes it; always the newest of them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MessagesQuery {
    tag: Option<String>,
    key: Option<String>,
    body_contains: Option<String>,
    json: Option<String>,
    sql: Option<String>,
    max: Option<usize>,
    #[serde(default)]
    newest: bool,
    /// `older` of an earlier answer.
    before: Option<String>,
    until: Option<String>,
}

/// GET /topics/{topic}/messages
async fn list(
    State(remote): Shared,
    topic: Result<Path<String>, PathRejection>,
    query: Result<Query<MessagesQuery>, QueryRejection>,
) -> Found<Value> {
    let (topic, query) = (in_path(topic)?, in_query(query)?);
    let max = query.max.unwrap_or(MESSAGES_USUALLY);
    if !(1..=MESSAGES_MAX).contains(&max) {
        return Err(Problem::bad_request(format!("max is {max}, and must be 1 to {MESSAGES_MAX}")));
    }
    if !query.newest && query.before.is_none() && query.until.is_none() {
        return Err(Problem::bad_request(
            "a console of a cluster lists the newest messages: say newest=true",
        ));
    }
    let sql = query.sql.as_deref().map(|sql| Filter::compile("SQL92", sql)).transpose();
    let sql = sql.map_err(|cause| Problem::bad_request(format!("sql: {cause}")))?;
    let until_ms = query.until.as_deref().map(|until| time_ms("until", until)).transpose()?;
    let before = query.before.as_deref().map(places).transpose()?;
    let key = query.key.clone();
    let wanted = Wanted {
        topic: topic.clone(),
        tag: query.tag,
        key: query.key,
        body_contains: query.body_contains,
        json: query.json,
        sql: query.sql,
        ..Wanted::default()
    };
    let filters = Filters { wanted, sql };
    let picture = picture_with_topic(&remote, &topic).await?;
    // Brokers have an index of keys, but return only the newest messages from it. When it has more, the queues are read.
    let indexed = match key.filter(|_| before.is_none()) {
        Some(key) => Some(by_key(&remote.cluster, &picture, &topic, &key).await?),
        None => None,
    };
    let (mut messages, older) = if let Some(records) = indexed.filter(|all| all.len() < SAME_KEY_MAX as usize)
    {
        let mut found: Vec<FoundMessage> = records.iter().filter_map(|bytes| filters.take(bytes)).collect();
        found.retain(|message| until_ms.is_none_or(|until_ms| message.stored_ms < until_ms));
        found.sort_by_key(|message| Reverse((message.stored_ms, message.physical_offset)));
        found.truncate(max);
        (found, None)
    } else {
        let lane = async |queue: QueueState<'_>| -> anyhow::Result<Lane> {
            let named = queue.named(&topic);
            let (min, mut end) = remote.cluster.bounds(&named).await?;
            if let Some(until_ms) = until_ms {
                end = end.min(remote.cluster.offset_at(&named, until_ms).await?);
            }
            if let Some(before) = &before {
                let of_queue = before.get(&(named.broker_name.clone(), named.queue_id));
                end = end.min(of_queue.copied().unwrap_or(min));
            }
            Ok(Lane { queue: named, min: min.max(0), from: end, records: Vec::new() })
        };
        let lanes = join_all(picture.queues(&topic).into_iter().map(lane)).await;
        let lanes = lanes.into_iter().collect::<anyhow::Result<Vec<Lane>>>()?;
        look_back(&remote.cluster, lanes, &filters, max).await?
    };
    messages.reverse();
    let shown: Value = messages.into_iter().map(|message| shown(&remote, &picture, message, &[])).collect();
    Ok(Json(json!({"messages": shown, "cursor": "", "older": older})))
}

/// Returns a message with the states that offsets can tell. It is a dead letter of the groups `dead_in`.
fn shown(remote: &Remote, picture: &Picture, mut message: FoundMessage, dead_in: &[&str]) -> Value {
    remote.places.remember(&message.id, &message.topic);
    let topic = message.topic.clone();
    let host = parse_offset_message_id(&message.offset_id).map(|(host, _)| host.to_string());
    let queues = picture.queues(&topic);
    let own = queues.iter().find(|queue| {
        let is_there = picture.masters.len() == 1 || host.as_ref() == Ok(&queue.master.address);
        queue.queue_id == message.queue_id && is_there
    });
    let mut groups: BTreeMap<&str, state::State> = BTreeMap::new();
    for group in picture.readers(&topic).into_iter().filter(|group| !is_system_group(group)) {
        let state = own.map_or(state::State::Unknown, |queue| {
            state::State::from_offsets(queue.committed(group, &topic), message.queue_offset)
        });
        groups.insert(group, state);
    }
    groups.extend(
        dead_in
            .iter()
            .copied()
            .chain(topic.strip_prefix(DLQ_PREFIX))
            .map(|group| (group, state::State::Dead)),
    );
    let groups = groups.into_iter().map(|(group, state)| GroupState::new(group.into(), state));
    message.set_states(MessageStates::of_groups(groups.collect()));
    let mut shown = json!(message);
    if let Some(broker) = own.and_then(|queue| broker_name(picture, queue, &topic)) {
        shown["broker_name"] = broker.into();
    }
    shown
}

/// Where each queue has been looked at: `broker:queue:offset`, separated by commas.
type Position = BTreeMap<(String, i32), i64>;

fn places(text: &str) -> Result<Position, Problem> {
    let place = |part: &str| {
        let mut parts = part.rsplitn(3, ':');
        let (offset, queue_id, broker) = (parts.next()?, parts.next()?, parts.next()?);
        Some(((broker.to_owned(), queue_id.parse().ok()?), offset.parse().ok()?))
    };
    let places: Option<Position> = text.split(',').map(place).collect();
    places.ok_or_else(|| Problem::bad_request("before is not the cursor of an answer"))
}

/// A queue that is read from its end.
struct Lane {
    queue: Queue,
    min: i64,
    /// Where the part begins that was read.
    from: i64,
    /// Records that were read and not looked at, the oldest first.
    records: Vec<Record>,
}

struct Record {
    /// When and where in the log it was stored.
    stored: (i64, i64),
    queue_offset: i64,
    bytes: Bytes,
}

impl Lane {
    /// Reads further back until there is a message.
    async fn fill(&mut self, cluster: &Cluster) -> anyhow::Result<()> {
        while self.records.is_empty() && self.from > self.min {
            let end = self.from;
            self.from = (end - STEP).max(self.min);
            let mut at = self.from;
            while at < end {
                let pulled = cluster.pull(&self.queue, at).await?;
                for (bytes, record) in MessageRecord::decode_with_bytes(&pulled.records) {
                    let Ok(record) = record else { continue };
                    if (at..end).contains(&record.queue_offset) {
                        self.records.push(Record {
                            stored: (record.store_timestamp, record.physical_offset),
                            queue_offset: record.queue_offset,
                            bytes: pulled.records.slice_ref(bytes),
                        });
                    }
                }
                if pulled.next_offset <= at {
                    break;
                }
                at = pulled.next_offset;
            }
        }
        Ok(())
    }

    /// Returns the end of what was not looked at.
    fn end(&self) -> i64 {
        self.records.last().map_or(self.from, |record| record.queue_offset + 1)
    }
}

/// Returns the newest wanted messages, the newest first, and where to go on if there are older ones.
async fn look_back(
    cluster: &Cluster,
    mut lanes: Vec<Lane>,
    filters: &Filters,
    max: usize,
) -> anyhow::Result<(Vec<FoundMessage>, Option<String>)> {
    let (clock, mut found) = (Clock::new(), Vec::new());
    for _ in 0..LOOKED_AT_MAX {
        if found.len() >= max || clock.elapsed_ns() as u128 >= LOOK_LIMIT.as_nanos() {
            break;
        }
        for filled in join_all(lanes.iter_mut().map(|lane| lane.fill(cluster))).await {
            filled?;
        }
        let latest = lanes.iter_mut().max_by_key(|lane| lane.records.last().map(|record| record.stored));
        let Some(record) = latest.and_then(|lane| lane.records.pop()) else { break };
        found.extend(filters.take(&record.bytes));
    }
    let is_over = lanes.iter().all(|lane| lane.end() <= lane.min);
    let place = |lane: &Lane| format!("{}:{}:{}", lane.queue.broker_name, lane.queue.queue_id, lane.end());
    let older = (!is_over).then(|| lanes.iter().map(place).collect::<Vec<_>>().join(","));
    Ok((found, older))
}

/// Returns the records that brokers find in a topic by a key or by the id that a producer gave.
async fn by_key(cluster: &Cluster, picture: &Picture, topic: &str, key: &str) -> anyhow::Result<Vec<Bytes>> {
    let header = QueryMessageRequestHeader {
        topic: topic.into(),
        key: key.into(),
        max_num: SAME_KEY_MAX,
        begin_timestamp: 0,
        end_timestamp: i64::MAX,
        unique_key_query: false,
    };
    let mut records = Vec::new();
    for master in picture.masters_of(topic) {
        let answer = cluster.call(&master.address, Request::new(request::QUERY_MESSAGE, &header)).await?;
        if answer.code == response::SUCCESS {
            let found = MessageRecord::decode_with_bytes(&answer.body).filter(|(_, record)| record.is_ok());
            records.extend(found.map(|(bytes, _)| answer.body.slice_ref(bytes)));
        }
    }
    Ok(records)
}

/// Finds the messages with a key or an id in these topics.
async fn find_in(
    remote: &Remote,
    picture: &Picture,
    topics: Vec<String>,
    key: &str,
) -> anyhow::Result<Vec<FoundMessage>> {
    let wanted = Wanted { key: Some(key.to_owned()), ..Wanted::default() };
    let filters = Filters { wanted, sql: None };
    let ask = async |topic: String| by_key(&remote.cluster, picture, &topic, key).await;
    let answers: Vec<_> = stream::iter(topics).map(ask).buffer_unordered(AT_ONCE_MAX).collect().await;
    let mut found = Vec::new();
    for records in answers {
        found.extend(records?.iter().filter_map(|bytes| filters.take(bytes)));
    }
    found.sort_by_key(|message| (message.stored_ms, message.physical_offset));
    Ok(found)
}

/// Finds messages by a key or an id, whatever their topic.
async fn find(remote: &Remote, picture: &Picture, key: &str) -> anyhow::Result<Vec<FoundMessage>> {
    if let Ok((host, offset)) = parse_offset_message_id(key)
        && let Some(master) = picture.masters.iter().find(|master| master.address == host.to_string())
    {
        let header = ViewMessageRequestHeader { topic: None, offset };
        let asked = Request::new(request::VIEW_MESSAGE_BY_ID, &header);
        let answer = remote.cluster.call(&master.address, asked).await?;
        let all = Filters { wanted: Wanted::default(), sql: None };
        let found = all.take(&answer.body).filter(|found| found.offset_id.eq_ignore_ascii_case(key));
        return Ok(found.into_iter().collect());
    }
    let topics = picture.topics().into_keys().filter(|topic| kind(None, topic) != TopicKind::System);
    find_in(remote, picture, topics.map(str::to_owned).collect(), key).await
}

/// Finds the message with an id.
pub(super) async fn find_one(remote: &Remote, picture: &Picture, id: &str) -> Result<FoundMessage, Problem> {
    let is_meant = |message: &FoundMessage| message.id == id || message.offset_id.eq_ignore_ascii_case(id);
    let known = remote.places.topic(id).into_iter().collect();
    let found = find_in(remote, picture, known, id).await?.into_iter().find(is_meant);
    let found = match found {
        Some(found) => Some(found),
        None => find(remote, picture, id).await?.into_iter().find(is_meant),
    };
    found.ok_or_else(|| Problem::not_found(format!("there is no message {id}")))
}

/// Returns what is known of a message's way: when it was sent and when it was stored.
fn steps(message: &FoundMessage) -> Vec<Step> {
    let step = |what, at_ms| Step {
        at_ms,
        what,
        topic: message.topic.clone(),
        queue_id: message.queue_id,
        queue_offset: message.queue_offset,
        ..Step::default()
    };
    vec![step("sent", message.born_ms), step("stored", message.stored_ms)]
}

/// Returns the groups whose dead-letter queue has a message, unless it was resent or discarded since.
async fn groups_with_dead_letter<'a>(
    remote: &Remote,
    picture: &'a Picture,
    message: &FoundMessage,
) -> anyhow::Result<Vec<&'a str>> {
    let mut groups = Vec::new();
    for group in picture.readers(&message.topic) {
        let topic = dlq_topic(group);
        let queues = picture.queues(&topic);
        let open_from = queues.iter().filter_map(|queue| queue.committed(TOOLS_CONSUMER_GROUP, &topic)).max();
        let is_open = |bytes: &Bytes| {
            MessageRecord::decode(bytes).is_ok_and(|letter| {
                letter.message_id() == message.id && letter.queue_offset >= open_from.unwrap_or(0)
            })
        };
        if by_key(&remote.cluster, picture, &topic, &message.id).await?.iter().any(is_open) {
            groups.push(group);
        }
    }
    Ok(groups)
}

/// GET /messages/{id}
async fn one(State(remote): Shared, id: Result<Path<String>, PathRejection>) -> Found<Value> {
    let id = in_path(id)?;
    let picture = remote.picture().await?;
    let message = find_one(&remote, &picture, &id).await?;
    let steps = steps(&message);
    let dead_in = groups_with_dead_letter(&remote, &picture, &message).await?;
    let mut answer = shown(&remote, &picture, message, &dead_in);
    answer["history"] = json!(History::NotRecorded);
    answer["timeline"] = json!(steps);
    Ok(Json(answer))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TimelineQuery {
    key: String,
}

/// GET /timeline
async fn timeline(
    State(remote): Shared,
    query: Result<Query<TimelineQuery>, QueryRejection>,
) -> Found<Value> {
    let TimelineQuery { key } = in_query(query)?;
    let key = key.trim();
    if key.is_empty() {
        return Err(Problem::bad_request("key is empty"));
    }
    let picture = remote.picture().await?;
    let found = find(&remote, &picture, key).await?;
    let truncated = found.len() >= SAME_KEY_MAX as usize;
    let timelines = found.into_iter().map(|message| {
        let is_text = message.body_encoding == "text";
        let states = shown(&remote, &picture, message.clone(), &[]);
        json!({
            "state": states["state"],
            "groups": states["groups"],
            "history": History::NotRecorded,
            "truncated": truncated,
            "id": message.id,
            "topic": message.topic,
            "tag": message.tag,
            "keys": (!message.keys.is_empty()).then(|| message.keys.join(" ")),
            "steps": steps(&message),
            "body_bytes": message.body.len(),
            "body": is_text.then_some(message.body),
        })
    });
    Ok(Json(timelines.collect()))
}

/// POST /messages
async fn send(State(remote): Shared, body: Bytes) -> Found<Value> {
    let messages = read_messages(&body)?;
    if messages.iter().any(NewMessage::is_transactional) {
        return Err(Problem::bad_request("a console of a cluster sends no transactions"));
    }
    let picture = remote.latest().await?;
    let mut sent: Vec<Value> = Vec::new();
    for message in messages {
        match send_one(&remote, &picture, &message).await {
            Ok(message) => sent.push(message),
            Err(problem) => return Err(problem.with("sent", json!(sent))),
        }
    }
    remote.pictures.changed();
    Ok(Json(json!({"messages": sent})))
}

async fn send_one(remote: &Remote, picture: &Picture, message: &NewMessage) -> Result<Value, Problem> {
    let topic = &message.topic;
    let is_new = picture.masters_of(topic).next().is_none();
    // The queues of a topic that does not exist yet come with its first message.
    let mut queues: Vec<(&str, i32)> = Vec::new();
    for master in picture.masters.iter().filter(|master| !master.is_slave) {
        let config = master.topics.get(topic).filter(|config| config.perm & perm::WRITE != 0);
        let count =
            if is_new { NEW_TOPIC_QUEUES } else { config.map_or(0, |config| config.write_queue_nums) };
        queues.extend((0..count).map(|queue_id| (&*master.address, queue_id)));
    }
    let (mut header, body) =
        message.request(queues.len() as i32, Clock::new().now_ms()).map_err(Problem::bad_request)?;
    let chosen =
        if header.queue_id < 0 { fastrand::usize(..queues.len().max(1)) } else { header.queue_id as usize };
    let closed = || Problem::bad_request(format!("no broker takes messages for {topic}"));
    let (address, queue_id) = queues.get(chosen).ok_or_else(closed)?;
    header.queue_id = if is_new && header.queue_id < 0 { -1 } else { *queue_id };
    let properties = header.properties.as_deref().unwrap_or_default();
    let id = property(properties, property_name::UNIQ_KEY).unwrap_or_default().to_owned();
    let asked = Request { body, ..Request::new(request::SEND_MESSAGE_V2, &header) };
    let answer = remote.cluster.ask(address, asked).await?;
    let queue_offset = answer.fields.get("queueOffset").and_then(|offset| offset.parse::<i64>().ok());
    remote.places.remember(&id, topic);
    Ok(json!({"id": id, "topic": topic, "queue_offset": queue_offset}))
}
