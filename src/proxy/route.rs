//! Where a topic's queues are: QueryRoute and QueryAssignment. Mirrors `RouteActivity`.
//!
//! A topic that nobody has made appears when it is first asked for, as for remoting clients. The answer has the address by
//! which the client came, so that mapped ports and containers work; Apache's has `brokerIP1`.

use std::net::IpAddr;
use std::sync::Arc;

use prost::Message as _;

use super::caller::Caller;
use super::status::Failure;
use super::v2::{self, AddressScheme, Code, MessageType, Permission};
use super::{Proxy, checks, clients};
use crate::broker::Broker;
use crate::broker::topic::perm;
use crate::escape::shell_word;
use crate::namesrv::Neighbour as _;
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::LanguageCode;

/// The queue of an assignment that stands for all of them.
const ANY_QUEUE: i32 = -1;
/// Longest host name or namespace of a request, in bytes. The response repeats them for each queue.
const NAME_BYTES_MAX: usize = 255;
/// Most memory that those repetitions take in one response, in bytes.
const ROUTE_BYTES_MAX: usize = 8 << 20;
/// Memory that an address takes beside its text, roughly.
const ADDRESS_BYTES: usize = 64;

/// QueryRoute: every queue of a topic. `version` is that of the client's library.
pub(super) fn query_route(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    version: [u32; 3],
    request: &v2::QueryRouteRequest,
) -> Result<Vec<v2::MessageQueue>, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let config = find_topic(proxy, &broker, caller, topic)?;
    let (read, write) = (
        if config.perm & perm::READ == 0 { 0 } else { config.read_queue_nums },
        if config.perm & perm::WRITE == 0 { 0 } else { config.write_queue_nums },
    );
    let permissions = (0..read.max(write).max(1)).map(|id| match (id < read, id < write) {
        (true, true) => Permission::ReadWrite,
        (true, false) => Permission::Read,
        (false, true) => Permission::Write,
        (false, false) => Permission::None,
    });
    let accepted = checks::accepted_types(&broker, &config);
    // A topic's only type is listed for every client, as on Apache.
    let is_listed = |kind: &MessageType| accepted.len() == 1 || can_decode(caller.language, version, *kind);
    let accept_message_types: Vec<i32> = accepted.iter().copied().filter(is_listed).map(Into::into).collect();
    let at = proxy.own_address(&broker, caller, request.endpoints.as_ref());
    check_size(request.topic.as_ref(), &at, permissions.len())?;
    Ok(permissions
        .enumerate()
        .map(|(id, permission)| v2::MessageQueue {
            topic: request.topic.clone(),
            id: id as i32,
            permission: permission.into(),
            broker: Some(at.clone()),
            accept_message_types: accept_message_types.clone(),
        })
        .collect())
}

/// Says whether a client can read a route that lists a type. Java and C# clients throw on a type that they do not know.
fn can_decode(language: LanguageCode, version: [u32; 3], kind: MessageType) -> bool {
    match (language, kind) {
        (LanguageCode::Java, MessageType::Lite) => version >= [5, 1, 0],
        (LanguageCode::Java, MessageType::Priority) => version >= [5, 2, 0],
        (LanguageCode::Dotnet, MessageType::Lite | MessageType::Priority) => version >= [5, 2, 1],
        _ => true,
    }
}

/// QueryAssignment: what a push consumer receives from. One queue stands for all; an orderly group has each by itself,
/// unless it consumes lite topics.
pub(super) fn query_assignment(
    proxy: &Arc<Proxy>,
    caller: &Caller,
    request: &v2::QueryAssignmentRequest,
) -> Result<Vec<v2::Assignment>, Failure> {
    let broker = proxy.broker()?;
    let topic = checks::topic(&broker, request.topic.as_ref())?;
    let group = checks::group(&broker, request.group.as_ref())?;
    let config = find_topic(proxy, &broker, caller, topic)?;
    if config.perm & perm::READ == 0 || config.read_queue_nums <= 0 {
        return Err(Failure::new(Code::Forbidden, "no readable queue"));
    }
    let client = proxy.clients.known(&caller.client_id);
    let is_orderly = broker.delivers_in_order(group, &config)
        && !clients::is_lite_consumer(&broker, client.as_deref(), group);
    let queues = if is_orderly { 0..config.read_queue_nums } else { ANY_QUEUE..0 };
    let at = proxy.own_address(&broker, caller, request.endpoints.as_ref());
    check_size(request.topic.as_ref(), &at, queues.len())?;
    Ok(queues
        .map(|id| v2::Assignment {
            message_queue: Some(v2::MessageQueue {
                topic: request.topic.clone(),
                id,
                permission: Permission::ReadWrite.into(),
                broker: Some(at.clone()),
                accept_message_types: Vec::new(),
            }),
        })
        .collect())
}

/// Rejects a request whose topic and endpoints are too large to repeat for each queue.
fn check_size(topic: Option<&v2::Resource>, at: &v2::Broker, queues: usize) -> Result<(), Failure> {
    let addresses = at.endpoints.as_ref().map_or(&[][..], |endpoints| &endpoints.addresses);
    let hosts = addresses.iter().map(|address| ("host name", address.host.len(), Code::IllegalAccessPoint));
    let namespace = topic.map(|topic| ("namespace", topic.resource_namespace.len(), Code::IllegalTopic));
    if let Some((name, bytes, code)) = hosts.chain(namespace).find(|(_, bytes, _)| *bytes > NAME_BYTES_MAX) {
        let text = format!("the {name} has {bytes} bytes; at most {NAME_BYTES_MAX} are allowed");
        return Err(Failure::new(code, text));
    }
    let per_queue =
        at.encoded_len() + addresses.len() * ADDRESS_BYTES + topic.map_or(0, v2::Resource::encoded_len);
    let bytes = per_queue * queues;
    if bytes > ROUTE_BYTES_MAX {
        let text = format!(
            "the route of {queues} queues would take {bytes} bytes, but at most {ROUTE_BYTES_MAX} are \
             allowed; configure fewer endpoints"
        );
        return Err(Failure::new(Code::IllegalAccessPoint, text));
    }
    Ok(())
}

/// Returns a topic, which is made if it is asked for the first time and may be.
pub(super) fn find_topic(
    proxy: &Arc<Proxy>,
    broker: &Broker,
    caller: &Caller,
    topic: &str,
) -> Result<Arc<TopicConfig>, Failure> {
    if let Some(known) = broker.routable_topic(topic) {
        return Ok(known);
    }
    let client = proxy.client(caller)?;
    if broker.first_sight(topic, &client.peer).is_some()
        && let Some(made) = broker.routable_topic(topic)
    {
        return Ok(made);
    }
    Err(unknown_topic(broker, topic))
}

/// Refuses a topic that nobody has made, and says how to make it.
pub(super) fn unknown_topic(broker: &Broker, topic: &str) -> Failure {
    if let Some(problem) = broker.topic_case_conflict(topic) {
        return Failure::new(Code::IllegalTopic, problem);
    }
    let message = format!(
        "CODE: 17  DESC: No topic route info in name server for the topic: {topic}\nCreate it with \
         mqadmin updateTopic -c {} -t {}",
        shell_word(&broker.keys().broker_cluster_name),
        shell_word(topic)
    );
    Failure::new(Code::TopicNotFound, message)
}

impl Proxy {
    /// Returns this broker with the address that the client is to use: the one that is advertised, or the one that it was
    /// configured with, or the one that it reached.
    fn own_address(&self, broker: &Broker, caller: &Caller, asked: Option<&v2::Endpoints>) -> v2::Broker {
        let endpoints = match (&self.advertised, asked) {
            (Some((host, port)), _) => endpoints(host, dialled_port(host, asked).unwrap_or(*port)),
            (None, Some(asked)) if !asked.addresses.is_empty() => {
                let mut endpoints = asked.clone();
                for address in endpoints.addresses.iter_mut().filter(|address| address.port == 0) {
                    address.port = caller.ends.local.port().into();
                }
                endpoints
            }
            _ => endpoints(&caller.ends.local.ip().to_canonical().to_string(), caller.ends.local.port()),
        };
        v2::Broker { name: broker.name().clone(), id: 0, endpoints: Some(endpoints) }
    }
}

/// Returns the port in a client's configuration, which a port map may lead to ours. Addresses with the advertised `host` take
/// precedence; `None` if the client has several ports, which may be those of other servers.
fn dialled_port(host: &str, asked: Option<&v2::Endpoints>) -> Option<u16> {
    let addresses = &asked?.addresses;
    let has_host = |address: &v2::Address| address.host.eq_ignore_ascii_case(host);
    let is_listed = addresses.iter().any(has_host);
    let mut ports =
        addresses.iter().filter(|address| !is_listed || has_host(address)).map(|address| address.port);
    let port = ports.next().filter(|first| ports.all(|port| port == *first))?;
    u16::try_from(port).ok().filter(|port| *port != 0)
}

fn endpoints(host: &str, port: u16) -> v2::Endpoints {
    let scheme = match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(_)) => AddressScheme::IPv4,
        Ok(IpAddr::V6(_)) => AddressScheme::IPv6,
        Err(_) => AddressScheme::DomainName,
    };
    v2::Endpoints {
        scheme: scheme.into(),
        addresses: vec![v2::Address { host: host.to_owned(), port: port.into() }],
    }
}
