//! `/events`: a stream of server-sent events. [`crate::broker::message::feed`] produces them, or with `changes=true`
//! [`super::changes`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::Method;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use futures_util::stream;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::changes::{self, Changed, Writes};
use super::conditions::PAUSES;
use super::extract::InQuery;
use super::resource::Either;
use super::{Caller, Resource, Shared, running_broker, visible};
use crate::broker::Broker;
use crate::broker::message::feed::{Feed, Interest, Position};
use crate::broker::message::preview::EventWithPreview;
use crate::raft::Status;
use crate::web::{Which, read, unavailable};
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

/// Listeners at a time.
const LISTENERS_MAX: usize = 64;
/// Most events of one sample.
const SAMPLE_MAX: usize = 100;
/// The pause before a sample: usually, and when the last one could not tell everything.
const SAMPLE_PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(1));

pub(super) fn resource() -> Resource {
    let slots = Arc::new(Semaphore::new(LISTENERS_MAX));
    Resource::new()
        .on(
            Method::GET,
            "/events",
            "Streams server-sent events until the client disconnects or the broker stops. The schema describes the `data` of \
             each event",
            listen,
        )
        .header("Last-Event-ID", "Resumes after the event with this ID. Browsers send it when they reconnect.")
        .returns::<Either<EventWithPreview, Either<Gap, Changed>>>("text/event-stream")
        .wrap(|route| route.route_layer(Extension(slots)))
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct EventsQuery {
    /// Only events for this topic's messages.
    topic: Option<String>,
    /// Only events for this consumer group.
    group: Option<String>,
    /// Only these kinds of events, separated by commas, such as `stored,delivered`.
    what: Option<String>,
    /// `true` sends at most 100 events a second, and a `gap` event in place of the rest.
    #[serde(default)]
    sample: bool,
    /// `true` adds a `preview` of the keys, the tag and the body to the events of messages.
    #[serde(default)]
    preview: bool,
    /// `true` sends only `changed` events, and allows no other parameter. The first event is sent immediately, with the
    /// `news` of the last minute. The stream continues while the broker is stopped.
    #[serde(default)]
    changes: bool,
}

/// The data of a `gap` event: the client has missed events, because it was too slow or was disconnected too long.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Gap {
    /// How many events of any kind were missed; null after a restart of the broker, and after a sample.
    missed: Option<u64>,
}

/// One client that listens.
struct Listener {
    broker: Arc<Broker>,
    feed: Feed,
    caller: Caller,
    /// Resolves when another broker of the process leads their group, so that the client must come again.
    replaced: BoxFuture<'static, ()>,
    wants_samples: bool,
    wants_previews: bool,
    /// How long events gather before they are read.
    pause: Duration,
    /// What is sent next.
    ready: VecDeque<Result<Event, axum::Error>>,
    _slot: OwnedSemaphorePermit,
}

/// GET /events
async fn listen(
    State(state): Shared,
    caller: Caller,
    InQuery(query): InQuery<EventsQuery>,
    headers: HeaderMap,
    Extension(slots): Extension<Arc<Semaphore>>,
    Extension(writes): Extension<Writes>,
) -> Result<Response, Problem> {
    if query.changes {
        if query.sample || query.preview || query.topic.or(query.group).or(query.what).is_some() {
            return Err(Problem::bad_request(coded!(
                "event-filter-with-changes",
                "`changes` cannot be combined with `topic`, `group`, `what` or `sample`"
            )));
        }
        return Ok(changes::listen(state, caller.0, writes, acquire_slot(slots)?));
    }
    let interest =
        Interest::parse(query.topic, query.group, query.what.as_deref()).map_err(Problem::bad_request)?;
    let former = former_position(&headers)?;
    let broker = running_broker(&state)?;
    let slot = acquire_slot(slots)?;
    let listener = read(move || {
        let feed = Feed::new(&broker, interest, former);
        // Tells the client where it is, so that it misses nothing if it comes back before anything has happened.
        let here = Event::default().id(feed.position().to_string());
        let is_new = former.is_none_or(|former| feed.follows(&former));
        let first = if is_new { Ok(here) } else { gap(here, None) };
        Listener {
            replaced: Box::pin(replaced(
                broker.member().filter(|_| state.brokers.has(Which::Member(0))).map(|member| member.watch()),
            )),
            broker,
            feed,
            caller,
            wants_samples: query.sample,
            wants_previews: query.preview,
            pause: PAUSES.0,
            ready: VecDeque::from([first]),
            _slot: slot,
        }
    })
    .await?;
    Ok(Sse::new(stream::unfold(listener, next)).keep_alive(KeepAlive::default()).into_response())
}

fn acquire_slot(slots: Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Problem> {
    slots.try_acquire_owned().map_err(|_| {
        unavailable(coded!(
            "too-many-event-listeners",
            "too many event streams (the limit is {max}); close one and try again",
            max = LISTENERS_MAX
        ))
    })
}

async fn replaced(status: Option<watch::Receiver<Status>>) {
    let Some(mut status) = status else { return std::future::pending().await };
    let _ = status.wait_for(|now| now.leader.as_ref().is_some_and(|leader| *leader != now.id)).await;
}

/// Returns the position of a client that reconnects.
fn former_position(headers: &HeaderMap) -> Result<Option<Position>, Problem> {
    let Some(id) = headers.get("last-event-id").filter(|id| !id.is_empty()) else { return Ok(None) };
    let position = id.to_str().ok().and_then(|id| id.parse().ok());
    let unknown = || {
        Problem::bad_request(coded!(
            "invalid-last-event-id",
            "Last-Event-ID is not an event ID from this server"
        ))
    };
    position.map(Some).ok_or_else(unknown)
}

/// Says that events were lost, and how many if that is known.
fn gap(event: Event, missed: Option<u64>) -> Result<Event, axum::Error> {
    event.event("gap").json_data(Gap { missed })
}

/// Waits for the next event; `None` when the broker has stopped and all events are sent.
async fn next(mut listener: Listener) -> Option<(Result<Event, axum::Error>, Listener)> {
    loop {
        if let Some(event) = listener.ready.pop_front() {
            return Some((event, listener));
        }
        let is_last = listener.broker.is_stopping();
        if !is_last {
            tokio::select! {
                () = listener.feed.more(&listener.broker) => {}
                () = &mut listener.replaced => return None,
            }
            // What happens together is read together.
            tokio::time::sleep(listener.pause).await;
        }
        listener = read(move || {
            listener.read();
            listener
        })
        .await
        .ok()?;
        if is_last && listener.ready.is_empty() {
            return None;
        }
    }
}

impl Listener {
    fn read(&mut self) {
        let (news, has_gap) = if self.wants_samples {
            self.feed.sample(&self.broker, SAMPLE_MAX)
        } else {
            (self.feed.read(&self.broker), false)
        };
        if news.missed > 0 {
            self.ready.push_back(gap(Event::default(), Some(news.missed)));
        }
        let events = news.happened.into_iter().filter(|(_, event)| visible::has_event(event, &self.caller));
        let events = events.map(|(at, event)| (at, self.broker.with_preview(event, self.wants_previews)));
        self.ready.extend(events.map(|(at, event)| Event::default().id(at.to_string()).json_data(event)));
        if has_gap {
            self.ready.push_back(gap(Event::default().id(self.feed.position().to_string()), None));
        }
        if self.wants_samples {
            self.pause = if has_gap { SAMPLE_PAUSES.1 } else { SAMPLE_PAUSES.0 };
        }
    }
}
