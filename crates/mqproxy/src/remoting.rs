//! Serves a remoting client that has the proxy as its NameServer. Mirrors `RemotingProtocolServer`.
//!
//! Routes name the proxy as the address of every broker, so all of a client's requests arrive on one connection. Each is passed on
//! unchanged to the broker that it names. As on Apache, only the requests of producers and consumers are served.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rmq_lite_protocol::wire::body::heartbeat::GetConsumerListByGroupResponseBody;
use rmq_lite_protocol::wire::body::lock::LockBatchRequestBody;
use rmq_lite_protocol::wire::body::pop::BatchAckMessageRequestBody;
use rmq_lite_protocol::wire::body::route::TopicRouteData;
use rmq_lite_protocol::wire::code::{request, response};
use rmq_lite_protocol::wire::command::Reply;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::shown;
use rmq_lite_remoting::tls::TLS_REQUIRED;
use rmq_lite_system::lifecycle::Lifecycle;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use self::frame::{Frame, Frames};
use self::links::{Links, Server};
use crate::masters::Masters;
use crate::origin::Origin;
use crate::{PATIENCE, Stream};

mod frame;
mod links;

/// How long a client may be silent, as at a broker.
const IDLE_LIMIT: Duration = Duration::from_secs(120);
/// How long the proxy waits for a response that it reads itself.
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// Most route queries and broadcasts of one connection that are in progress. Beyond that, its requests are not read.
const CALLS_MAX: usize = 256;
/// Largest heartbeat that is kept for later connections to brokers, in bytes.
const KEPT_HEARTBEAT_BYTES_MAX: usize = 1 << 20;

/// Where a request goes.
enum Destination {
    NameServer,
    /// Every broker keeps its own table of clients.
    AllBrokers,
    /// The client has chosen a broker at random.
    AnyBroker,
    /// The broker of this name, if the request has one.
    Broker(Option<String>),
}

fn destination(frame: &Frame) -> Option<Destination> {
    let field = |name| frame.head.fields.get(name).map(str::to_owned);
    let broker = match frame.head.code {
        request::GET_ROUTEINFO_BY_TOPIC => return Some(Destination::NameServer),
        request::HEART_BEAT | request::UNREGISTER_CLIENT | request::GET_CONSUMER_LIST_BY_GROUP => {
            return Some(Destination::AllBrokers);
        }
        request::CHECK_CLIENT_CONFIG | request::QUERY_ASSIGNMENT | request::GET_CONSUMER_CONNECTION_LIST => {
            return Some(Destination::AnyBroker);
        }
        request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE | request::SEND_REPLY_MESSAGE_V2 => {
            field("n").or_else(|| field("bname"))
        }
        request::LOCK_BATCH_MQ | request::UNLOCK_BATCH_MQ => {
            let body = fastjson::from_client::<LockBatchRequestBody>(&frame.body()).ok();
            let Some(queue) = body.and_then(|body| body.mq_set?.pop_first()) else {
                return Some(Destination::AnyBroker);
            };
            Some(queue.broker_name)
        }
        request::BATCH_ACK_MESSAGE => {
            fastjson::from_client::<BatchAckMessageRequestBody>(&frame.body()).ok().map(|it| it.broker_name)
        }
        request::SEND_MESSAGE
        | request::SEND_REPLY_MESSAGE
        | request::CONSUMER_SEND_MSG_BACK
        | request::END_TRANSACTION
        | request::RECALL_MESSAGE
        | request::PULL_MESSAGE
        | request::LITE_PULL_MESSAGE
        | request::POP_MESSAGE
        | request::NOTIFICATION
        | request::ACK_MESSAGE
        | request::CHANGE_MESSAGE_INVISIBLETIME
        | request::QUERY_CONSUMER_OFFSET
        | request::UPDATE_CONSUMER_OFFSET
        | request::GET_MAX_OFFSET
        | request::GET_MIN_OFFSET
        | request::GET_EARLIEST_MSG_STORETIME
        | request::SEARCH_OFFSET_BY_TIMESTAMP => field("bname").or_else(|| field("brokerName")),
        _ => return None,
    };
    Some(Destination::Broker(broker.filter(|name| !name.is_empty())))
}

/// One connection of a client.
struct Connection {
    masters: Arc<Masters>,
    /// The address of every broker in the client's routes.
    address: String,
    links: Arc<Links>,
    /// One permit for each task that has not written its response yet.
    calls: Arc<Semaphore>,
    life: Lifecycle,
}

pub(crate) async fn serve(
    masters: Arc<Masters>,
    address: String,
    stream: Box<dyn Stream>,
    origin: Origin,
    life: &Lifecycle,
) {
    let (remote, (reader, writer)) = (origin.remote, tokio::io::split(stream));
    let links = Links::new(masters.clone(), origin, writer, life.clone());
    let mut frames = Frames::budgeted(reader, links.closer.clone());
    let connection = Connection {
        masters,
        address,
        links,
        calls: Arc::new(Semaphore::new(CALLS_MAX)),
        life: life.clone(),
    };
    let served = async {
        while let Some(frame) = timeout(IDLE_LIMIT, frames.next()).await?? {
            connection.take(frame).await;
        }
        anyhow::Ok(())
    };
    if let Some(Err(cause)) = connection.links.closer.0.run_until_cancelled(served).await {
        tracing::debug!(target: "rmq_lite::mqproxy", %remote, "remoting connection closed: {cause:#}");
    }
    connection.links.close();
}

/// Responds to the first request of a plaintext client that TLS is enforced.
pub async fn reject_plaintext(stream: Box<dyn Stream>) {
    let (reader, mut writer) = tokio::io::split(stream);
    let mut frames = Frames::budgeted(reader, Arc::default());
    if let Ok(Ok(Some(request))) = timeout(CALL_LIMIT, frames.next()).await {
        let reply = Reply::with_code(response::SYSTEM_ERROR).remark(TLS_REQUIRED);
        // The connection is closed whether or not the client gets this.
        let _ = writer.write_all(&frame::encode(request.head.opaque, &reply)).await;
    }
}

impl Connection {
    async fn take(&self, frame: Frame) {
        if frame.head.is_response() {
            return self.links.pass_response(&frame).await;
        }
        if let Err(reply) = self.dispatch(&frame).await {
            if frame.head.is_oneway() {
                let (code, remark) = (frame.head.code, reply.remark.unwrap_or_default());
                tracing::debug!(target: "rmq_lite::mqproxy", code, "dropped a one-way request: {remark}");
            } else {
                self.links.write(&frame::encode(frame.head.opaque, &reply)).await;
            }
        }
    }

    async fn dispatch(&self, frame: &Frame) -> Result<(), Reply> {
        let masters = &self.masters;
        let Some(destination) = destination(frame) else {
            let remark = format!(
                "request type {} not supported by mqproxy; use the NameServer's address for administration",
                frame.head.code
            );
            return Err(Reply::with_code(response::REQUEST_CODE_NOT_SUPPORTED).remark(remark));
        };
        let is_known = match &destination {
            Destination::NameServer => true,
            Destination::Broker(Some(name)) => {
                masters.readable(name).is_some() || masters.is_failing_over(name)
            }
            _ => !masters.all_readable().is_empty(),
        };
        if !is_known {
            masters.refresh().await;
        }
        let failed = |remark: String| Reply::with_code(response::SYSTEM_ERROR).remark(remark);
        let none = || failed(masters.none_registered().to_string());
        let address = match destination {
            Destination::NameServer => return self.route(frame).await,
            Destination::AllBrokers if masters.all_readable().is_empty() => return Err(none()),
            Destination::AllBrokers => return self.broadcast(frame).await,
            Destination::Broker(Some(name)) => masters.readable(&name).ok_or_else(|| {
                masters.refresh_soon();
                failed(format!(
                    "broker \"{}\" is not running in cluster \"{}\"",
                    shown(&name),
                    masters.cluster_name
                ))
            })?,
            Destination::Broker(None) if masters.has_several() => {
                let remark = "Request doesn't have field bname, which mqproxy needs to choose among several \
                              masters; use a newer client, or the NameServer's address";
                return Err(Reply::with_code(response::VERSION_NOT_SUPPORTED).remark(remark));
            }
            Destination::AnyBroker | Destination::Broker(None) => {
                let master = masters.live().first().and_then(|name| masters.address(name));
                master.or_else(|| masters.all_readable().pop()).ok_or_else(none)?
            }
        };
        self.links.send(Server::Broker(address), frame, None).await
    }

    async fn route(&self, frame: &Frame) -> Result<(), Reply> {
        let permit = self.calls.clone().acquire_owned().await;
        let (sender, response) = oneshot::channel();
        self.links.send(Server::NameServer, frame, Some(sender)).await?;
        let (links, masters, address) = (self.links.clone(), self.masters.clone(), self.address.clone());
        self.life.spawn_until_cancelled("proxied route", async move {
            if let Ok(Ok(response)) = timeout(CALL_LIMIT, response).await {
                links.write(&own_route(&response, &masters.cluster_name, &address)).await;
            }
            drop(permit);
        });
        Ok(())
    }

    async fn broadcast(&self, frame: &Frame) -> Result<(), Reply> {
        let permit = self.calls.clone().acquire_owned().await;
        let (mut pending, mut last_error) = (FuturesUnordered::new(), None);
        for address in self.masters.all_readable() {
            let (sender, response) = oneshot::channel();
            match self.links.send(Server::Broker(address), frame, Some(sender)).await {
                Ok(()) => pending.push(response),
                Err(reply) => last_error = Some(reply),
            }
        }
        let code = frame.head.code;
        if code != request::GET_CONSUMER_LIST_BY_GROUP {
            let is_kept = code == request::HEART_BEAT && frame.bytes.len() <= KEPT_HEARTBEAT_BYTES_MAX;
            self.links.keep_heartbeat(is_kept.then(|| frame.clone()));
        }
        if pending.is_empty() || frame.head.is_oneway() {
            return last_error.map_or(Ok(()), Err);
        }
        let links = self.links.clone();
        self.life.spawn_until_cancelled("proxied broadcast", async move {
            let mut responses = Vec::new();
            let until_success = async {
                while let Some(response) = pending.next().await {
                    responses.extend(response);
                    if responses.iter().any(is_success) {
                        break;
                    }
                }
            };
            let _ = timeout(CALL_LIMIT, until_success).await;
            let rest = async {
                while let Some(response) = pending.next().await {
                    responses.extend(response);
                }
            };
            let _ = timeout(PATIENCE, rest).await;
            if let Some(merged) = merge(code, &responses) {
                links.write(&merged).await;
            }
            drop(permit);
        });
        Ok(())
    }
}

fn is_success(response: &Frame) -> bool {
    response.head.code == response::SUCCESS
}

/// Returns one response for those of all brokers. A broker that has just started may know only some of a group's consumers.
fn merge(code: i32, responses: &[Frame]) -> Option<Bytes> {
    let Some(first) = responses.iter().find(|response| is_success(response)) else {
        return Some(responses.last()?.bytes.clone());
    };
    if code != request::GET_CONSUMER_LIST_BY_GROUP {
        return Some(first.bytes.clone());
    }
    let lists = responses.iter().filter_map(|response| fastjson::from_slice(&response.body()).ok());
    let mut consumer_id_list: Vec<String> =
        lists.flat_map(|list: GetConsumerListByGroupResponseBody| list.consumer_id_list).collect();
    consumer_id_list.sort_unstable();
    consumer_id_list.dedup();
    let body = fastjson::to_string(&GetConsumerListByGroupResponseBody { consumer_id_list });
    Some(frame::encode(first.head.opaque, &Reply::success().body(body)))
}

/// Returns a NameServer's route with only the cluster's brokers, each at the proxy's address.
fn own_route(response: &Frame, cluster: &str, address: &str) -> Bytes {
    let route =
        fastjson::from_slice::<TopicRouteData>(&response.body()).ok().filter(|_| is_success(response));
    let Some(mut route) = route else { return response.bytes.clone() };
    route.broker_datas.retain(|broker| broker.cluster == cluster);
    route.queue_datas.retain(|queue| route.broker_datas.iter().any(|it| it.broker_name == queue.broker_name));
    route.filter_server_table.clear();
    for broker in &mut route.broker_datas {
        // The master, or the slave that serves reads while there is none.
        let first = broker.broker_addrs.pop_first();
        broker.broker_addrs = first.map(|(id, _)| (id, address.to_owned())).into_iter().collect();
    }
    let reply = if route.broker_datas.is_empty() {
        let remark = format!("the topic is not in cluster \"{cluster}\", which this proxy serves");
        Reply::with_code(response::TOPIC_NOT_EXIST).remark(remark)
    } else {
        Reply::success().body(fastjson::to_string_standard(&route))
    };
    frame::encode(response.head.opaque, &reply)
}
