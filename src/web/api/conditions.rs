//! `/await` and `/expect`: a test says which messages there must be, and is answered when they are.
//!
//! Nobody has to sleep or to ask again and again. What can change the answer wakes the request: a message of the topic, or an
//! [event](crate::broker::event). Only 4.x push consumers must be asked: what they have consumed they tell with their next
//! pull, so held pulls are answered empty meanwhile. The time-out counts real time, whatever the server's clock shows. Whoever
//! waits in vain learns what came instead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::routing::post;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Found, Resource, Shared, asked, running_broker};
use crate::broker::Broker;
use crate::broker::event::Subscription;
use crate::broker::filter::Filter;
use crate::broker::message::search::{FoundMessage, MessageState, Search, Wanted};
use crate::broker::name;
use crate::broker::outstanding::messages;
use crate::clock::{Clock, parse_span};
use crate::web::problem::Problem;
use crate::web::read;

/// Most messages of one answer.
const MESSAGES_MAX: usize = 1_000;
/// Most messages that explain a refusal.
const SHOWN_MAX: usize = 5;
/// Why messages are not there yet.
pub(super) const UNDECIDED: &str = "in transactions that nobody has decided";
pub(super) const DELAYED: &str = "with a delay";
/// Longest time-out.
const TIMEOUT_MAX: Duration = Duration::from_mins(10);
/// First and longest pause before consumers are asked once more what they have consumed.
pub(super) const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

pub(super) fn resource() -> Resource {
    Resource { routes: vec![("/await", post(until)), ("/expect", post(expect))], openapi: OPENAPI }
}

pub(super) fn span(name: &str, text: Option<&str>, usual: Duration) -> Result<Duration, Problem> {
    let Some(text) = text else { return Ok(usual) };
    let span = parse_span(text).map_err(|cause| Problem::bad_request(format!("{name}: {cause}")))?;
    if span > TIMEOUT_MAX {
        let longest = TIMEOUT_MAX.as_secs() / 60;
        return Err(Problem::bad_request(format!("{name} is {text}, and the longest is {longest}m")));
    }
    Ok(span)
}

/// When a request has waited long enough.
pub(super) struct Deadline {
    clock: Clock,
    at_ns: u64,
}

impl Deadline {
    pub(super) fn after(clock: &Clock, time: Duration) -> Self {
        Self { clock: clock.clone(), at_ns: clock.elapsed_ns() + time.as_nanos() as u64 }
    }

    pub(super) fn left(&self) -> Duration {
        Duration::from_nanos(self.at_ns.saturating_sub(self.clock.elapsed_ns()))
    }

    pub(super) async fn come(&self) {
        tokio::time::sleep(self.left()).await;
    }
}

/// What is waited for.
#[derive(Deserialize)]
struct AwaitRequest {
    #[serde(flatten)]
    wanted: Wanted,
    /// The consumer group that `state` is about; without it any group.
    group: Option<String>,
    #[serde(default)]
    state: MessageState,
    count: Option<usize>,
    /// The `cursor` of an earlier answer: messages up to there do not count.
    since: Option<String>,
    timeout: Option<String>,
    #[serde(flatten)]
    unknown: Unknown,
}

/// Fields that a request should not have: a misspelt filter would let everything pass.
type Unknown = BTreeMap<String, Value>;

fn refuse_unknown(fields: &Unknown) -> Result<(), Problem> {
    let Some(name) = fields.keys().next() else { return Ok(()) };
    Err(Problem::bad_request(format!("there is no field {name}; /api/v1/openapi.json lists them")))
}

/// The messages that were waited for.
#[derive(Serialize)]
struct Awaited {
    /// How many there are by now, which may be more than asked for.
    matched: usize,
    messages: Vec<FoundMessage>,
    /// To go on behind these messages.
    cursor: String,
}

impl Awaited {
    fn of(search: &Search, count: usize, since: i64) -> Self {
        let messages: Vec<FoundMessage> = search.there().take(count).cloned().collect();
        // Not past a message that is still on its way.
        let last = messages.last().map_or(since, |last| last.physical_offset + 1);
        let last = search.on_their_way().next().map_or(last, |open| last.min(open.physical_offset));
        Self { matched: search.there().count(), messages, cursor: last.to_string() }
    }
}

/// POST /await
async fn until(State(shown): Shared, request: Result<Json<AwaitRequest>, JsonRejection>) -> Found<Awaited> {
    let request = asked(request)?;
    refuse_unknown(&request.unknown)?;
    let count = request.count.unwrap_or(1);
    if !(1..=MESSAGES_MAX).contains(&count) {
        return Err(Problem::bad_request(format!("count is {count}, and must be 1 to {MESSAGES_MAX}")));
    }
    let since = cursor("since", request.since.as_deref())?;
    let timeout = span("timeout", request.timeout.as_deref(), Duration::from_secs(5))?;
    let mut watch =
        Watch::begin(running_broker(&shown)?, request.wanted, request.state, request.group, since)?;
    let deadline = Deadline::after(&shown.clock, timeout);
    if watch.until(&deadline, |search| search.there().count() >= count).await? {
        return Ok(Json(Awaited::of(&watch.search, count, since)));
    }
    let matched = watch.search.there().count();
    Err(watch.in_vain(format!("{matched} of {count} came within {timeout:?}")).await?)
}

/// Returns the place in the log that an earlier answer gave; `name` is the field in which it comes back.
pub(super) fn cursor(name: &str, text: Option<&str>) -> Result<i64, Problem> {
    let foreign = |_| Problem::bad_request(format!("{name} is not the cursor of an answer"));
    text.map_or(Ok(0), str::parse).map_err(foreign)
}

/// Begins a search; refuses conditions that no message can meet.
pub(super) fn search_for(
    broker: &Broker,
    wanted: Wanted,
    state: MessageState,
    group: Option<String>,
    since: i64,
) -> Result<Search, Problem> {
    if let Some(key) = wanted.key.as_ref().filter(|key| key.contains(' ')) {
        let text = format!("no message has the key \"{key}\": RocketMQ takes a space for the end of a key");
        return Err(Problem::bad_request(text));
    }
    let sql = wanted.sql.as_ref().map(|sql| broker.filter_cache.compile("SQL92", sql)).transpose();
    let sql = sql.map_err(|cause| Problem::bad_request(format!("sql: {cause}")))?;
    let mut search = Search::new(wanted, state, group, since);
    if let Some(sql) = sql {
        search.filter_by(sql);
    }
    Ok(search)
}

/// A search that is looked at whenever something may have changed.
pub(super) struct Watch {
    broker: Arc<Broker>,
    pub(super) search: Search,
    events: Subscription,
    /// Sets this request apart from others that wait for the same topic.
    waiter: String,
}

impl Watch {
    pub(super) fn begin(
        broker: Arc<Broker>,
        wanted: Wanted,
        state: MessageState,
        group: Option<String>,
        since: i64,
    ) -> Result<Self, Problem> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        if let Err(cause) = name::validate_topic(&wanted.topic) {
            return Err(Problem::bad_request(cause));
        }
        let (events, search) = (broker.subscribe(), search_for(&broker, wanted, state, group, since)?);
        let waiter = format!("await {}", NEXT.fetch_add(1, Ordering::Relaxed));
        Ok(Self { broker, search, events, waiter })
    }

    /// Waits until `holds`, at most until `deadline`; says whether it does.
    pub(super) async fn until(
        &mut self,
        deadline: &Deadline,
        mut holds: impl FnMut(&Search) -> bool,
    ) -> Result<bool, Problem> {
        let mut asking = Asking::new(&deadline.clock);
        let (topic, is_followed) = (self.search.topic().to_owned(), self.search.is_followed());
        loop {
            let mut arrival = self.broker.hold.hold_pop(&topic, &self.waiter, -1, Arc::new(Filter::ALL));
            // What came before the wait began has woken nobody.
            let (broker, mut search) = (self.broker.clone(), std::mem::take(&mut self.search));
            self.search = read(move || {
                search.look(&broker);
                search
            })
            .await?;
            if holds(&self.search) {
                return Ok(true);
            }
            if self.search.is_full() {
                let text =
                    format!("too many messages of {topic} are meant; say more of them, or `since` when");
                return Err(Problem::bad_request(text));
            }
            if deadline.left().is_zero() || self.broker.is_stopping() {
                return Ok(false);
            }
            tokio::select! {
                () = arrival.woken() => {}
                _ = self.events.next(), if is_followed => tokio::time::sleep(PAUSES.0).await,
                () = asking.next.come(), if is_followed => {
                    drop(arrival);
                    asking.ask(&self.broker, [&*topic]);
                }
                () = deadline.come() => {}
            }
        }
    }

    /// Says what came instead.
    async fn in_vain(&self, what: String) -> Result<Problem, Problem> {
        let (others, count) = self.search.others();
        let waiting: Vec<&FoundMessage> = self.search.on_their_way().take(SHOWN_MAX).collect();
        let mut detail = what;
        let mut add = |text: String| detail = format!("{detail}; {text}");
        let topic = self.search.topic();
        if self.broker.topics.get(topic).is_none() {
            add(format!("there is no topic {topic}"));
        } else if let Some(first) = waiting.first() {
            let state = json!(first.state);
            add(format!("{} is {} so far", first.id, state.as_str().unwrap_or_default()));
        } else if let Some(first) = others.first() {
            let (others, are) = (messages(count as i64), if count == 1 { "is" } else { "are" });
            add(format!("{topic} got {others} that {are} not meant; of the last {}", first.why));
        } else if self.search.there().next().is_none() {
            add(format!("{topic} got no message"));
        }
        if let Some(group) = self.search.group()
            && self.broker.consumers.with_group(group, |_| ()).is_none()
        {
            add(format!("no consumer of {group} is online"));
        }
        let (broker, of) = (self.broker.clone(), topic.to_owned());
        let first = waiting.first().map(|first| first.id.clone());
        let (half, delayed, steps) = read(move || {
            let (half, delayed) = waiting_for(&broker, &|topic| topic == of);
            (half, delayed, broker.steps(first.iter().map(|id| (&*of, &**id))).concat())
        })
        .await?;
        if half > 0 {
            add(format!("{} for {topic} {UNDECIDED}", messages(half as i64)));
        }
        if delayed > 0 {
            add(format!("{} for {topic} {DELAYED}", messages(delayed as i64)));
        }
        Ok(Problem::new(StatusCode::REQUEST_TIMEOUT, detail)
            .with("others", json!(others))
            .with("on_their_way", json!(waiting))
            .with("timeline", json!(steps.iter().map(ToString::to_string).collect::<Vec<_>>())))
    }
}

/// Returns how many half messages are undecided, and how many messages were sent with a delay and wait.
pub(super) fn waiting_for(broker: &Broker, is_meant: &dyn Fn(&str) -> bool) -> (usize, usize) {
    let half = broker.half_messages(MESSAGES_MAX).messages;
    let half = half.iter().filter(|half| is_meant(&half.message.topic)).count();
    let delayed = broker.delayed_messages(MESSAGES_MAX).messages;
    let delayed = delayed.iter().filter(|it| it.group.is_none() && is_meant(&it.message.topic)).count();
    (half, delayed)
}

/// Asks 4.x push consumers what they have consumed, less and less often: their held pulls are answered, and the next ones
/// tell.
pub(super) struct Asking {
    pub(super) next: Deadline,
    pause: Duration,
}

impl Asking {
    pub(super) fn new(clock: &Clock) -> Self {
        Self { next: Deadline::after(clock, PAUSES.0), pause: PAUSES.0 }
    }

    pub(super) fn ask<'a>(&mut self, broker: &Broker, topics: impl IntoIterator<Item = &'a str>) {
        for topic in topics {
            broker.hold.wake_topic(topic);
            for group in broker.consumers.groups_of_topic(topic) {
                broker.hold.wake_topic(&name::retry_topic(&group));
            }
        }
        self.pause = (self.pause * 2).min(PAUSES.1);
        self.next = Deadline::after(&self.next.clock, self.pause);
    }
}

/// What must hold of the messages that are there and of those that come.
#[derive(Deserialize)]
struct ExpectRequest {
    #[serde(flatten)]
    wanted: Wanted,
    since: Option<String>,
    /// Exactly so many.
    count: Option<usize>,
    min: Option<usize>,
    max: Option<usize>,
    /// Not a single one.
    #[serde(default)]
    none: bool,
    order: Option<Order>,
    /// `key` or `body`: no two have the same.
    unique: Option<Unique>,
    /// For how long no further message may come.
    settle: Option<String>,
    timeout: Option<String>,
    #[serde(flatten)]
    unknown: Unknown,
}

impl ExpectRequest {
    /// Returns how many messages there must be and may be.
    fn bounds(&self) -> Result<(usize, usize), Problem> {
        Ok(match (self.none, self.count, self.min, self.max) {
            (true, None, None, None) => (0, 0),
            (false, Some(count), None, None) => (count, count),
            (false, None, min, max) if min.unwrap_or(0) <= max.unwrap_or(usize::MAX) => {
                (min.unwrap_or(0), max.unwrap_or(usize::MAX))
            }
            _ => {
                let text =
                    "say how many by `none`, by `count`, or by `min` and `max`, of which `min` is not larger";
                return Err(Problem::bad_request(text));
            }
        })
    }
}

/// Messages with the same value of `by` must come in the order of `ascending_by`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    by: String,
    ascending_by: Option<String>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Unique {
    Key,
    Body,
}

/// POST /expect
async fn expect(State(shown): Shared, request: Result<Json<ExpectRequest>, JsonRejection>) -> Found<Awaited> {
    let request = asked(request)?;
    refuse_unknown(&request.unknown)?;
    let (least, most) = request.bounds()?;
    request.order.as_ref().map_or(Ok(()), Order::check)?;
    let since = cursor("since", request.since.as_deref())?;
    let timeout = span("timeout", request.timeout.as_deref(), Duration::from_secs(5))?;
    let settle = span("settle", request.settle.as_deref(), Duration::from_millis(200))?;
    let broker = running_broker(&shown)?;
    let mut watch = Watch::begin(broker, request.wanted, MessageState::Stored, None, since)?;
    let mut count = 0;
    let mut came = watch
        .until(&Deadline::after(&shown.clock, timeout), |search| {
            count = search.there().count();
            count >= least
        })
        .await?;
    // Each further message begins the quiet time anew.
    while came && count <= most {
        came = watch
            .until(&Deadline::after(&shown.clock, settle), |search| {
                let before = std::mem::replace(&mut count, search.there().count());
                count > before
            })
            .await?;
    }
    let found: Vec<&FoundMessage> = watch.search.there().collect();
    let mut violations = Vec::new();
    if !(least..=most).contains(&count) {
        let wanted = match (least, most) {
            (least, most) if least == most => least.to_string(),
            (least, usize::MAX) => format!("at least {least}"),
            (least, most) => format!("{least} to {most}"),
        };
        violations.push(format!("{} came, not {wanted}", messages(count as i64)));
    }
    if let Some(order) = &request.order {
        violations.extend(order.violations(&found));
    }
    if let Some(unique) = request.unique {
        violations.extend(unique.violations(&found));
    }
    if violations.is_empty() {
        return Ok(Json(Awaited::of(&watch.search, MESSAGES_MAX, since)));
    }
    let (others, _) = watch.search.others();
    Err(Problem::new(StatusCode::CONFLICT, violations.join("; "))
        .with("violations", json!(violations))
        .with("messages", json!(found[..found.len().min(MESSAGES_MAX)]))
        .with("others", json!(others)))
}

impl Order {
    fn check(&self) -> Result<(), Problem> {
        let is_known = |by: &str| ["key", "sharding_key"].contains(&by) || by.starts_with("property:");
        let ascending_by = self.ascending_by.as_deref().unwrap_or("queue_offset");
        if is_known(&self.by) && (ascending_by == "queue_offset" || ascending_by.starts_with("property:")) {
            return Ok(());
        }
        let text = "order: `by` is key, sharding_key or property:<name>, `ascending_by` queue_offset or property:<name>";
        Err(Problem::bad_request(text))
    }

    fn violations(&self, messages: &[&FoundMessage]) -> Vec<String> {
        let by = self.ascending_by.as_deref().unwrap_or("queue_offset");
        let rank = |message: &FoundMessage| match by {
            "queue_offset" => Some(message.queue_offset as f64),
            by => message.value(by).and_then(|value| value.parse().ok()),
        };
        let mut last: BTreeMap<&str, (&FoundMessage, f64)> = BTreeMap::new();
        let mut violations = Vec::new();
        for message in messages {
            let Some(lane) = message.value(&self.by) else {
                violations.push(format!("{} has no {}", message.id, self.by));
                continue;
            };
            let Some(rank) = rank(message) else {
                violations.push(format!("{} has no number as {by}", message.id));
                continue;
            };
            if let Some((former, before)) = last.insert(lane, (message, rank)) {
                if message.queue_id != former.queue_id {
                    violations
                        .push(format!("{lane} is in queues {} and {}", former.queue_id, message.queue_id));
                } else if rank <= before {
                    let (id, former) = (&message.id, &former.id);
                    violations
                        .push(format!("{lane}: {id} with {by} {rank} came after {former} with {before}"));
                }
            }
        }
        violations
    }
}

impl Unique {
    fn violations(self, messages: &[&FoundMessage]) -> Vec<String> {
        let mut first: BTreeMap<&str, &FoundMessage> = BTreeMap::new();
        let mut violations = Vec::new();
        for message in messages {
            let value = match self {
                Self::Key => message.keys.first(),
                Self::Body => Some(&message.body),
            };
            let Some(value) = value else {
                violations.push(format!("{} has no key", message.id));
                continue;
            };
            if let Some(former) = first.insert(value, message) {
                let what = if matches!(self, Self::Key) { "key" } else { "body" };
                violations.push(format!("{} and {} have the same {what}", former.id, message.id));
            }
        }
        violations
    }
}

/// This resource's part of the OpenAPI document.
const OPENAPI: &str = r##"{
  "paths": {
    "/await": {
      "post": {
        "summary": "Answers when so many messages are there, or have got so far with a consumer group",
        "requestBody": {
          "required": true,
          "content": {"application/json": {"schema": {"$ref": "#/components/schemas/AwaitRequest"}}}
        },
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Awaited"}}}
          },
          "408": {
            "description": "not in time; `detail` says what came instead, `others` has the latest messages that were not meant, each with the reason, `on_their_way` those that are not in the wanted state yet, and `timeline` what happened to the first of these, a line each",
            "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
          }
        }
      }
    },
    "/expect": {
      "post": {
        "summary": "Answers when the messages of a topic are as they should be, and no further one has come for a while",
        "requestBody": {
          "required": true,
          "content": {"application/json": {"schema": {"$ref": "#/components/schemas/ExpectRequest"}}}
        },
        "responses": {
          "200": {
            "description": "OK",
            "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Awaited"}}}
          },
          "409": {
            "description": "they are not; `violations` lists why",
            "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
          }
        }
      }
    }
  },
  "schemas": {
    "AwaitRequest": {
      "type": "object",
      "required": ["topic"],
      "properties": {
        "topic": {"type": "string"},
        "tag": {"type": "string"},
        "key": {"type": "string", "description": "one of its keys, or the id that its producer gave it"},
        "property": {"type": "object", "additionalProperties": {"type": "string"}},
        "body_contains": {"type": "string"},
        "json": {"type": "string", "description": "a place that its JSON body has, such as `order.lines[0].sku`; behind `=` the value there"},
        "sql": {"type": "string", "description": "an SQL92 expression about its properties, such as `price > 10`"},
        "group": {"type": "string", "description": "the consumer group that `state` is about; any if it is missing"},
        "state": {
          "enum": ["stored", "delivered", "retried", "consumed", "dead", "rolled_back"],
          "type": "string",
          "description": "`stored` unless told; all others as far as the latest 20,000 events of the server tell"
        },
        "count": {"type": "integer", "minimum": 1, "maximum": 1000, "description": "1 unless told"},
        "since": {"type": "string", "description": "the `cursor` of an earlier answer: older messages do not count"},
        "timeout": {"type": "string", "description": "in real time, such as 500ms or 10s; 5s unless told"}
      },
      "additionalProperties": false
    },
    "ExpectRequest": {
      "type": "object",
      "required": ["topic"],
      "properties": {
        "topic": {"type": "string"},
        "tag": {"type": "string"},
        "key": {"type": "string", "description": "one of its keys, or the id that its producer gave it"},
        "property": {"type": "object", "additionalProperties": {"type": "string"}},
        "body_contains": {"type": "string"},
        "json": {"type": "string", "description": "a place that its JSON body has, such as `order.lines[0].sku`; behind `=` the value there"},
        "sql": {"type": "string", "description": "an SQL92 expression about its properties, such as `price > 10`"},
        "since": {"type": "string", "description": "the `cursor` of an earlier answer: older messages do not count"},
        "count": {"type": "integer", "description": "exactly so many"},
        "min": {"type": "integer"},
        "max": {"type": "integer"},
        "none": {"type": "boolean", "description": "not a single one"},
        "order": {
          "type": "object",
          "description": "messages with the same value of `by` are in one queue and in the order of `ascending_by`",
          "required": ["by"],
          "properties": {
            "by": {"type": "string", "description": "`key`, `sharding_key` or `property:<name>`"},
            "ascending_by": {"type": "string", "description": "`queue_offset`, unless it is `property:<name>` of a number"}
          },
          "additionalProperties": false
        },
        "unique": {"enum": ["key", "body"], "type": "string", "description": "no two messages have the same"},
        "settle": {"type": "string", "description": "for how long no further message may come; 200ms unless told"},
        "timeout": {"type": "string", "description": "in real time, for the messages that must come; 5s unless told"}
      },
      "additionalProperties": false
    },
    "Awaited": {
      "type": "object",
      "required": ["matched", "messages", "cursor"],
      "properties": {
        "matched": {"type": "integer", "description": "how many there are by now, which may be more than asked for"},
        "messages": {"type": "array", "items": {"$ref": "#/components/schemas/Message"}},
        "cursor": {"type": "string", "description": "with this as `since` a request goes on behind these messages"}
      }
    },
    "Message": {
      "type": "object",
      "required": ["id", "offset_id", "topic", "queue_id", "queue_offset", "born_ms", "stored_ms", "tag", "keys", "properties", "body", "body_encoding", "reconsume_times", "state"],
      "properties": {
        "id": {
          "type": "string",
          "description": "the id that its producer gave it; the offset message id when it has none"
        },
        "offset_id": {"type": "string", "description": "its place in the log, by which mqadmin finds it"},
        "topic": {"type": "string"},
        "queue_id": {"type": "integer", "format": "int32"},
        "queue_offset": {"type": "integer", "format": "int64"},
        "born_ms": {"type": "integer", "format": "int64", "description": "when its producer made it, milliseconds since 1970"},
        "stored_ms": {"type": "integer", "format": "int64", "description": "when it was stored, milliseconds since 1970"},
        "tag": {"type": ["string", "null"]},
        "keys": {"type": "array", "items": {"type": "string"}},
        "properties": {"type": "object", "additionalProperties": {"type": "string"}},
        "body": {"type": "string", "description": "inflated if it was compressed"},
        "body_encoding": {"enum": ["text", "base64"], "type": "string"},
        "reconsume_times": {"type": "integer", "format": "int32"},
        "state": {
          "enum": ["stored", "delivered", "retried", "consumed", "dead", "rolled_back"],
          "type": "string",
          "description": "what became of it, as far as that was asked for"
        }
      }
    }
  }
}"##;
