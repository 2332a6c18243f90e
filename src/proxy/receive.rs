//! ReceiveMessage: a pop of any queue of a topic, or of a client's lite topics, answered as soon as there is a message. Mirrors
//! `ReceiveMessageActivity`, `ReceiveMessageResponseStreamWriter` and `PopMessageResultFilterImpl`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use prost_types::Timestamp;

use super::caller::Caller;
use super::clients::{self, Client};
use super::handle::{Handle, Origin, Redelivery};
use super::in_flight::RENEWED_MS;
use super::status::{Failure, done, status};
use super::v2::{self, Code, receive_message_response::Content};
use super::{Proxy, Responses, checks, lite, message, route, telemetry, time};
use crate::broker::lite::LiteReceive;
use crate::broker::pop::PoppedMessage;
use crate::broker::strict::Convenience;
use crate::broker::{Broker, pop};
use crate::config::endpoint_limits::{EndpointLimits, Limit};
use crate::remoting::Refusal;
use crate::wire::code::request::POP_MESSAGE;
use crate::wire::header::pop::PopMessageRequestHeader;

/// Most messages of one answer.
const BATCH_MAX: i32 = 32;
/// Longest wait for a message.
const POLL_MAX: Duration = Duration::from_secs(120);
/// Longest wait for a client that does not say how long it wants to wait.
const POLL_USUAL: Duration = Duration::from_secs(20);
/// Shortest and longest wait of Apache's proxy.
const APACHE_POLL: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(20));
/// The clients' usual time-out for requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which the answer must reach the client before its deadline.
const ANSWER_TIME: Duration = Duration::from_millis(200);
/// A new group begins at the end of the queues (`ConsumeInitMode.MAX`).
const INIT_MAX: i32 = 1;

/// ReceiveMessage.
pub(super) async fn receive_message(
    proxy: &Arc<Proxy>,
    caller: Result<Caller, Failure>,
    request: v2::ReceiveMessageRequest,
) -> Received {
    let mut unread = None;
    let received = async { receive(proxy, &caller?, &request, &mut unread).await }.await;
    if received.is_err() {
        // Gives back what it has already taken.
        unread = None;
    }
    let (status, deliveries) = match received {
        Ok(deliveries) if deliveries.is_empty() => {
            (status(Failure::new(Code::MessageNotFound, "no new message")), Vec::new())
        }
        Ok(deliveries) => (done(), deliveries),
        Err(failure) => (status(failure), Vec::new()),
    };
    let time = Some(time::timestamp(proxy.clock.unskewed_ms()));
    Received { status, deliveries: deliveries.into_iter(), time, unread }
}

/// The responses to a receive: a status, the messages, and the time. Dropping it before [`Received::mark_sent`] gives the
/// messages back.
pub(super) struct Received {
    status: Option<v2::Status>,
    deliveries: std::vec::IntoIter<Delivery>,
    time: Option<Timestamp>,
    unread: Option<Unread>,
}

impl Iterator for Received {
    type Item = v2::ReceiveMessageResponse;

    fn next(&mut self) -> Option<Self::Item> {
        let content = (self.status.take().map(Content::Status))
            .or_else(|| self.deliveries.find_map(Delivery::into_message).map(Content::Message))
            .or_else(|| self.time.take().map(Content::DeliveryTimestamp))?;
        Some(v2::ReceiveMessageResponse { content: Some(content) })
    }
}

impl Received {
    /// Notes that the connection has taken every response.
    pub(super) fn mark_sent(&mut self) {
        if let Some(unread) = &mut self.unread {
            unread.handles.clear();
        }
    }

    /// Returns the responses for the generated service.
    pub(super) fn into_stream(self) -> Responses<v2::ReceiveMessageResponse> {
        let responses = stream::unfold(self, async |mut rest| {
            if let Some(response) = rest.next() {
                return Some((Ok(response), rest));
            }
            // tonic hands on what it has encoded only when the stream waits.
            tokio::task::yield_now().await;
            rest.mark_sent();
            None
        });
        responses.boxed()
    }
}

/// A received message that is still a record in the store. It is decoded and inflated only when the connection has room
/// for it, so a response keeps one message in memory at a time.
struct Delivery {
    record: Bytes,
    topic: Arc<str>,
    handle: String,
    invisible_ms: i64,
    /// The delivery attempt of an ordered message.
    attempt: Option<i32>,
    /// The offset in the lite topic, for a lite consumer.
    lite_offset: Option<i64>,
    /// Whether the broker behaves like RocketMQ 5.3.
    is_5_3: bool,
}

impl Delivery {
    fn into_message(self) -> Option<v2::Message> {
        let mut message = message::of_record(&self.record, Some(&self.topic))?;
        if self.is_5_3 {
            message::downgrade_to_5_3(&mut message);
        }
        let system = message.system_properties.get_or_insert_default();
        system.delivery_attempt = self.attempt.or(system.delivery_attempt);
        if self.lite_offset.is_some() {
            (system.queue_id, system.queue_offset) = (0, self.lite_offset);
        }
        system.invisible_duration = Some(prost_types::Duration {
            seconds: self.invisible_ms / 1_000,
            nanos: (self.invisible_ms % 1_000 * 1_000_000) as i32,
        });
        system.receipt_handle = Some(self.handle);
        Some(message)
    }
}

/// Messages on their way to a client. If the client goes away before it has taken the answer they are offered again at once,
/// as the same attempt.
struct Unread {
    proxy: Arc<Proxy>,
    client: Arc<Client>,
    group: String,
    topic: Arc<str>,
    /// Each with its lite topic, for a lite consumer.
    handles: Vec<(Handle, Option<Arc<str>>)>,
}

impl Drop for Unread {
    fn drop(&mut self) {
        let Self { proxy, client, group, topic, handles } = self;
        let Ok(broker) = proxy.broker() else { return };
        for (handle, lite_topic) in handles {
            let origin = Origin { group, topic, lite_topic: lite_topic.as_deref() };
            let given_back = client.in_flight.finish(group, handle, |handle| {
                handle.set_invisible_time(&broker, &client.peer, origin, 0, Redelivery::Unread)
            });
            if let Err(failure) = given_back {
                let problem = failure.message;
                tracing::debug!(
                    topic = &**topic,
                    group,
                    problem,
                    "cannot release an unread message now; it will be redelivered when its invisible time ends"
                );
            }
        }
    }
}

/// A request whose checks have passed.
struct Receive<'a> {
    proxy: &'a Arc<Proxy>,
    caller: &'a Caller,
    request: &'a v2::ReceiveMessageRequest,
    broker: Arc<Broker>,
    client: Arc<Client>,
    group: &'a str,
    topic: Arc<str>,
    invisible_ms: i64,
    /// By [`crate::clock::Clock::unskewed_ms`].
    poll_until_ms: i64,
}

async fn receive(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::ReceiveMessageRequest,
    unread: &mut Option<Unread>,
) -> Result<Vec<Delivery>, Failure> {
    let broker = proxy.broker()?;
    let topic =
        checks::topic(&broker, request.message_queue.as_ref().and_then(|queue| queue.topic.as_ref()))?.into();
    let group = checks::group(&broker, request.group.as_ref())?;
    let invisible_ms = invisible_ms(&proxy.limits(caller)?, request)?;
    let client = proxy.client(caller)?;
    let poll = poll_time(&broker, &client, caller, group, request)?;
    let poll_until_ms = proxy.clock.unskewed_ms() + poll.as_millis() as i64;
    let is_lite = clients::is_lite_consumer(&broker, Some(&client), group);
    let receive =
        Receive { proxy, caller, request, broker, client, group, topic, invisible_ms, poll_until_ms };
    // In a box, or every receive would have room for both.
    if is_lite { Box::pin(receive.lite_topics(unread)).await } else { receive.queues(unread).await }
}

impl Receive<'_> {
    /// Receives from the queues of the topic, and its retries.
    async fn queues(&self, unread: &mut Option<Unread>) -> Result<Vec<Delivery>, Failure> {
        let Self { proxy, caller, request, ref broker, ref client, group, .. } = *self;
        let topic = &*self.topic;
        let (expression_type, expression) = checks::expression(request.filter_expression.as_ref());
        let header = PopMessageRequestHeader {
            consumer_group: group.into(),
            topic: topic.into(),
            queue_id: -1,
            max_msg_nums: request.batch_size.clamp(1, BATCH_MAX),
            invisible_time: self.invisible_ms,
            poll_time: 0,
            born_time: 0,
            init_mode: INIT_MAX,
            exp_type: Some(expression_type.into()),
            exp: Some(expression.into()),
            order: false,
            attempt_id: request.attempt_id.as_deref().map(Into::into),
        };
        if let Some(attempt) = request.attempt_id.as_deref().filter(|_| request.auto_renew) {
            client.in_flight.give_back(broker, &client.peer, Some(attempt));
        }
        loop {
            let config = route::find_topic(proxy, broker, caller, topic)?;
            let order_began = proxy.order_began.notified();
            tokio::pin!(order_began);
            order_began.as_mut().enable();
            let mut call = client.call(POP_MESSAGE, header.clone());
            // A pop that begins again waits only for the rest of the time.
            call.header.poll_time = self.poll_left().as_millis() as i64;
            call.header.order = broker.delivers_in_order(group, &config);
            if call.header.order && request.auto_renew && broker.offers(Convenience::FifoWithoutOrderlyGroup)
            {
                // Clients choose once, at their start, whether they consume in order. One that does not know of the order
                // would hand the messages of one answer to several threads. A batch also goes on after a reset, and each
                // of its messages uses up an attempt when the consumer stops.
                call.header.max_msg_nums = 1;
            }
            let queues = broker.queues_of_grpc_members(group, &config);
            let popped = tokio::select! {
                biased;
                // A pop that waits has taken nothing, and begins again with the order.
                () = order_began, if !call.header.order => continue,
                () = client.gone.cancelled() => {
                    broker.pop_cancelled(group, topic);
                    return Err(clients::terminated_client());
                }
                popped = pop::pop(broker, &call, queues) => popped?,
            };
            if popped.met_fifo {
                telemetry::announce_order(proxy, broker, topic);
            }
            if call.header.order && !popped.messages.is_empty() && !broker.is_orderly_group(group) {
                broker.allows(Convenience::FifoWithoutOrderlyGroup, group, "");
            }
            let unread =
                self.hold(unread, popped.messages.iter().map(|it| (Handle::of(it), None)).collect())?;
            let mut may_have_more = popped.met_fifo || !popped.messages.is_empty();
            let mut deliveries = Vec::with_capacity(popped.messages.len());
            for popped in popped.messages {
                let discarded = broker.discard_undeliverable(&call, &popped).await;
                may_have_more &= discarded.is_ok();
                deliveries.extend(self.deliver(discarded, popped, None));
            }
            if !deliveries.is_empty() || !may_have_more {
                return Ok(deliveries);
            }
            // Every message was discarded, and one for the client may be behind them.
            unread.handles.clear();
            tokio::task::yield_now().await;
        }
    }

    /// Receives from the lite topics that the client has subscribed to.
    async fn lite_topics(&self, unread: &mut Option<Unread>) -> Result<Vec<Delivery>, Failure> {
        let Self { proxy, caller, request, ref broker, ref client, group, .. } = *self;
        let topic = &*self.topic;
        let ("TAG", tags) = checks::expression(request.filter_expression.as_ref()) else {
            return Err(Failure::new(
                Code::IllegalFilterExpression,
                "a lite consumer can filter only by tag",
            ));
        };
        route::find_topic(proxy, broker, caller, topic)?;
        let receive = async || {
            self.until_room().await?;
            let receive = LiteReceive {
                client_id: &client.id,
                group,
                topic,
                max: request.batch_size.clamp(1, BATCH_MAX),
                invisible_ms: self.invisible_ms,
                poll: self.poll_left(),
                attempt_id: request.attempt_id.as_deref(),
                client: client.peer.address(),
            };
            broker.receive_lite(&receive).await.map_err(|refusal| lite::coded_as(Code::IllegalTopic, refusal))
        };
        loop {
            let messages = tokio::select! {
                biased;
                () = client.gone.cancelled() => return Err(clients::terminated_client()),
                messages = receive() => messages?,
            };
            let handles = messages.iter().map(|it| (Handle::of(&it.popped), Some(it.lite_topic.clone())));
            let unread = self.hold(unread, handles.collect())?;
            let mut may_have_more = !messages.is_empty();
            let mut deliveries = Vec::with_capacity(messages.len());
            for message in messages {
                let discarded =
                    broker.discard_undeliverable_lite(group, topic, tags, &message, &client.peer).await;
                may_have_more &= discarded.is_ok();
                deliveries.extend(self.deliver(discarded, message.popped, Some(&message.lite_topic)));
            }
            if !deliveries.is_empty() || !may_have_more {
                return Ok(deliveries);
            }
            unread.handles.clear();
            tokio::task::yield_now().await;
        }
    }

    /// Waits while too many of a lite push consumer's messages are being renewed. Apache rejects the call at once, which makes
    /// the client pause for a second.
    async fn until_room(&self) -> Result<(), Failure> {
        let Client { id, in_flight, limits, .. } = &*self.client;
        let max = usize::try_from(limits.get(Limit::LiteInFlight)).unwrap_or_default();
        if in_flight.count() > max {
            let _ = tokio::time::timeout(self.poll_left(), in_flight.until_at_most(max)).await;
        }
        let count = in_flight.count();
        if count > max {
            let text = format!("The client [{id}] has too many unacked messages. Unacked count: {count}");
            return Err(Failure::new(Code::Forbidden, text));
        }
        Ok(())
    }

    fn poll_left(&self) -> Duration {
        Duration::from_millis((self.poll_until_ms - self.proxy.clock.unskewed_ms()).max(0) as u64)
    }

    /// Keeps the handles of what was taken until the client has read the response. Fails if the client has left.
    fn hold<'u>(
        &self,
        unread: &'u mut Option<Unread>,
        handles: Vec<(Handle, Option<Arc<str>>)>,
    ) -> Result<&'u mut Unread, Failure> {
        let unread = unread.insert(Unread {
            proxy: self.proxy.clone(),
            client: self.client.clone(),
            group: self.group.to_owned(),
            topic: self.topic.clone(),
            handles,
        });
        if self.client.gone.is_cancelled() { Err(clients::terminated_client()) } else { Ok(unread) }
    }

    /// Starts renewing a message if the client wants that, and returns its delivery, unless it was discarded or should have
    /// been.
    fn deliver(
        &self,
        discarded: Result<bool, Refusal>,
        popped: PoppedMessage,
        lite_topic: Option<&str>,
    ) -> Option<Delivery> {
        let (handle, group, topic) = (Handle::of(&popped), self.group, &*self.topic);
        match discarded {
            Ok(false) => {}
            Ok(true) => return None,
            Err(Refusal { remark: problem, .. }) => {
                tracing::warn!(topic, group, problem, "cannot remove an undeliverable message yet");
                return None;
            }
        }
        let (origin, attempt_id) = (Origin { group, topic, lite_topic }, self.request.attempt_id.as_deref());
        if self.request.auto_renew
            && let Some(due_ms) = self.client.in_flight.add(origin, attempt_id, handle)
        {
            self.proxy.renewals.schedule(due_ms);
        }
        Some(Delivery {
            record: popped.record,
            topic: self.topic.clone(),
            handle: handle.text(&self.broker.keys().broker_name),
            invisible_ms: self.invisible_ms,
            attempt: popped.deliveries,
            lite_offset: lite_topic.map(|_| handle.pop.queue_offset.0),
            is_5_3: !self.broker.offers(Convenience::PriorityMessages),
        })
    }
}

fn invisible_ms(limits: &EndpointLimits, request: &v2::ReceiveMessageRequest) -> Result<i64, Failure> {
    if request.auto_renew {
        return Ok(RENEWED_MS);
    }
    let (min, max) = (limits.get(Limit::InvisibleMsMin), limits.or_unlimited(Limit::InvisibleMsMax));
    let asked = request.invisible_duration.as_ref().map_or(0, time::duration_ms);
    if asked < min {
        let text = format!("the invisibleTime is too small. min is {min}");
        return Err(Failure::new(Code::IllegalInvisibleTime, text));
    }
    if asked > max {
        let text = format!("the invisibleTime is too large. max is {max}");
        return Err(Failure::new(Code::IllegalInvisibleTime, text));
    }
    Ok(asked)
}

/// Returns how long to wait for a message: as long as the client asks, but so that the answer is there before its deadline.
/// Older clients do not ask; half of their time-out for requests is left for the way, as on Apache.
fn poll_time(
    broker: &Broker,
    client: &Client,
    caller: &Caller,
    group: &str,
    request: &v2::ReceiveMessageRequest,
) -> Result<Duration, Failure> {
    let duration =
        |span: &prost_types::Duration| Duration::from_millis(time::duration_ms(span).max(0) as u64);
    let asked = request.long_polling_timeout.as_ref().map(duration);
    let is_any_time = broker.offers(Convenience::AnyPollingTime);
    let (min, max) = if is_any_time { (Duration::ZERO, POLL_MAX) } else { APACHE_POLL };
    let Some(deadline) = caller.deadline else { return Ok(asked.unwrap_or(POLL_USUAL).clamp(min, max)) };
    let left = deadline.checked_sub(ANSWER_TIME).filter(|_| deadline >= min).ok_or_else(|| {
        let text = "The deadline time remaining is not enough for polling, please check network condition";
        Failure::new(Code::IllegalPollingTime, text)
    })?;
    // Apache refuses this. A push consumer takes its time from the server's settings, so it is never at fault.
    if deadline < APACHE_POLL.0 && client.is_simple_consumer() {
        broker.allows(Convenience::AnyPollingTime, group, "");
    }
    let usual = || {
        let settings = client.settings().and_then(|settings| settings.request_timeout);
        let way = settings.as_ref().map_or(REQUEST_TIMEOUT, duration) / 2;
        deadline.saturating_sub(way).max(deadline / 2).min(POLL_USUAL)
    };
    Ok(asked.unwrap_or_else(usual).clamp(min, max).min(left))
}
