//! Handlers of requests about registrations: from brokers, and from admin tools that change them.
//!
//! Requests are checked here, before they reach [`route_table`](super::route_table). Mirrors the writing half of
//! `DefaultRequestProcessor`; brokers are unregistered at once, not later in a batch as there.

use std::collections::BTreeMap;
use std::sync::Arc;

use rmq_lite_protocol::extension::registration::RegistrationHeader;

use crate::remoting::{Answer, Call, Refusal};
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::register::RegisterBrokerBody;
use crate::wire::body::route::{BrokerMemberGroup, GetBrokerMemberGroupResponseBody, TopicRouteData};
use crate::wire::body::topic::{TopicConfig, TopicConfigSerializeWrapper};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fastjson;
use crate::wire::fields::shown;
use crate::wire::header::route::{
    AddWritePermOfBrokerRequestHeader, BrokerHeartbeatRequestHeader, DeleteTopicFromNamesrvRequestHeader,
    GetBrokerMemberGroupRequestHeader, QueryDataVersionRequestHeader, RegisterTopicRequestHeader,
    UnRegisterBrokerRequestHeader, WipeWritePermOfBrokerRequestHeader,
};
use crate::wire::{DecodeError, body};

use super::route_table::{BrokerAddress, RegisterError, Registration};
use super::{NameServer, kv};

/// Maximum length of the name of a cluster, broker or topic in bytes; the longest that Apache allows has 255 characters
/// of up to three bytes after `%RETRY%`.
const NAME_BYTES_MAX: usize = 1024;

/// First version that registers more than a table of topics (`V3_0_11`).
const VERSION_WITH_BODY: i32 = 37;

/// Maximum length of the list of filter servers, a few dozen addresses; releases after 4.x have none.
const FILTER_SERVERS_BYTES_MAX: usize = 4096;

/// First byte of every zlib stream, and of no JSON text.
const ZLIB: u8 = 0x78;

/// REGISTER_BROKER (103).
pub(super) fn register_broker(namesrv: &Arc<NameServer>, call: Call<RegistrationHeader>) -> Answer {
    let RegistrationHeader { header, drops_missing } = &call.header;
    if header.body_crc32 != 0 && header.body_crc32 != (crc32fast::hash(&call.body) & 0x7FFF_FFFF) as i32 {
        tracing::warn!(peer = %call.peer.address(), "rejected a broker registration: the body does not match its CRC32");
        return Err(Refusal::new(response::SYSTEM_ERROR, "crc32 not match"));
    }
    check_name("clusterName", &header.cluster_name)?;
    check_name("brokerName", &header.broker_name)?;
    check_address("brokerAddr", &header.broker_addr)?;
    // Both are optional.
    for (field, name) in
        [("haServerAddr", Some(&header.ha_server_addr)), ("__ZONE_NAME", header.zone_name.as_ref())]
    {
        name.filter(|name| !name.is_empty()).map_or(Ok(()), |name| check_name(field, name))?;
    }
    if header.broker_id < 0 {
        return Err(bad_field("brokerId", "must not be negative"));
    }
    if header.heartbeat_timeout_millis.is_some_and(|timeout| timeout <= 0) {
        return Err(bad_field("heartbeatTimeoutMillis", "must be positive"));
    }
    let (body, filter_servers) = registration_body(&call.body, header.compressed, call.version)?;
    let listed = filter_servers.iter().flatten().map(|server| server.len() + size_of::<String>());
    if listed.sum::<usize>() > FILTER_SERVERS_BYTES_MAX {
        return Err(bad_field("filterServerList", "is longer than 4096 bytes"));
    }
    let table = body.topic_config_serialize_wrapper;
    let registration = Registration {
        address: address(&header.cluster_name, &header.broker_addr),
        broker_name: header.broker_name.to_string(),
        broker_id: header.broker_id,
        ha_server_addr: header.ha_server_addr.to_string(),
        zone_name: header.zone_name.as_ref().map(ToString::to_string),
        heartbeat_timeout_ms: header.heartbeat_timeout_millis,
        enable_acting_master: header.enable_acting_master,
        data_version: table.data_version,
        topics: topics(&header.broker_name, table.topic_config_table),
        mappings: table
            .topic_queue_mapping_info_map
            .into_values()
            .filter(|mapping| name_problem(&mapping.scope).is_none())
            .collect(),
        filter_servers,
        connection: call.peer.id(),
    };
    tracing::debug!(
        broker_name = %header.broker_name,
        addr = %header.broker_addr,
        topics = registration.topics.len(),
        "received a broker registration"
    );
    let keys = namesrv.keys.load();
    let now_ms = namesrv.clock.liveness_ms();
    let registered = namesrv
        .write(|table| {
            let registered = table.register(
                registration,
                *drops_missing || keys.delete_topic_with_broker_registration,
                now_ms,
            )?;
            if registered.accepted {
                // While the table is locked, so that an expiry finds the connection of every broker that it drops.
                let mut registrants = namesrv.registrants.lock();
                registrants.insert(call.peer.id(), call.peer.clone());
            }
            Ok(registered)
        })
        .map_err(|cause: RegisterError| Refusal::new(response::SYSTEM_ERROR, cause))?;
    namesrv.notify(registered.min_broker.into_iter().collect());
    let mut reply = Reply::success();
    if let Some(addr) = registered.ha_server_addr {
        reply = reply.field("haServerAddr", addr);
    }
    if let Some(addr) = registered.master_addr {
        reply = reply.field("masterAddr", addr);
    }
    if keys.return_order_topic_config_to_broker
        && let Some(table) = namesrv.kv.namespace_json(kv::NAMESPACE_ORDER_TOPIC_CONFIG)
    {
        reply = reply.body(table);
    }
    Ok(reply)
}

/// Reads the body of a registration, and its filter servers; these are `None` for a broker too old to send them.
pub(super) fn registration_body(
    bytes: &[u8],
    compressed: bool,
    version: i32,
) -> Result<(RegisterBrokerBody, Option<Vec<String>>), DecodeError> {
    let mut body = RegisterBrokerBody::default();
    if version < VERSION_WITH_BODY {
        if !bytes.is_empty() {
            let table: TopicConfigSerializeWrapper = body::decode("a topic table", bytes)?;
            body.topic_config_serialize_wrapper.data_version = table.data_version;
            body.topic_config_serialize_wrapper.topic_config_table = table.topic_config_table;
        }
        return Ok((body, None));
    }
    if let Some(first) = bytes.first() {
        // Apache 5.x brokers with compressedRegister=true compress the body and say that they do not.
        body = RegisterBrokerBody::decode(bytes, compressed || *first == ZLIB, version)?;
    }
    let filter_servers = std::mem::take(&mut body.filter_server_list);
    Ok((body, Some(filter_servers)))
}

/// Returns the topics of a table without those whose names are invalid, so that the broker is registered all the same.
fn topics(broker_name: &str, table: BTreeMap<String, TopicConfig>) -> Vec<TopicConfig> {
    let named = table.len();
    let topics: Vec<TopicConfig> = table
        .into_iter()
        .map(
            |(name, topic)| {
                if topic.topic_name.is_empty() { TopicConfig { topic_name: name, ..topic } } else { topic }
            },
        )
        .filter(|topic| name_problem(&topic.topic_name).is_none())
        .collect();
    if topics.len() < named {
        let count = named - topics.len();
        tracing::warn!(broker_name, count, "ignored topics with invalid names");
    }
    topics
}

/// UNREGISTER_BROKER (104).
pub(super) fn unregister_broker(
    namesrv: &Arc<NameServer>,
    call: Call<UnRegisterBrokerRequestHeader>,
) -> Answer {
    let header = &call.header;
    let gone = (address(&header.cluster_name, &header.broker_addr), header.broker_name.to_string());
    let changes = namesrv.write(|table| table.unregister(&[gone]));
    namesrv.notify(changes);
    Ok(Reply::success())
}

/// BROKER_HEARTBEAT (904).
pub(super) fn broker_heartbeat(
    namesrv: &Arc<NameServer>,
    call: Call<BrokerHeartbeatRequestHeader>,
) -> Answer {
    let address = address(&call.header.cluster_name, &call.header.broker_addr);
    let now_ms = namesrv.clock.liveness_ms();
    namesrv.write(|table| table.touch(&address, now_ms));
    Ok(Reply::success())
}

/// QUERY_DATA_VERSION (322): says whether the broker must register again; counts as a sign of life.
pub(super) fn query_data_version(
    namesrv: &Arc<NameServer>,
    call: Call<QueryDataVersionRequestHeader>,
) -> Answer {
    let asked: DataVersion = body::decode("a DataVersion", &call.body)?;
    let address = address(&call.header.cluster_name, &call.header.broker_addr);
    let now_ms = namesrv.clock.liveness_ms();
    let known = namesrv.write(|table| {
        table.touch(&address, now_ms);
        table.live(&address).map(|live| live.data_version)
    });
    let reply = Reply::success().field("changed", known.as_ref() != Some(&asked));
    Ok(match known {
        Some(known) => reply.body(fastjson::to_string(&known)),
        None => reply,
    })
}

/// GET_BROKER_MEMBER_GROUP (901).
pub(super) fn get_broker_member_group(
    namesrv: &Arc<NameServer>,
    call: Call<GetBrokerMemberGroupRequestHeader>,
) -> Answer {
    let broker_addrs = namesrv.read(|table| {
        table.broker(&call.header.broker_name).map_or_default(|broker| broker.broker_addrs.clone())
    });
    let group = BrokerMemberGroup {
        broker_addrs,
        broker_name: call.header.broker_name.to_string(),
        cluster: call.header.cluster_name.to_string(),
    };
    let body = GetBrokerMemberGroupResponseBody { broker_member_group: Some(group) };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// WIPE_WRITE_PERM_OF_BROKER (205).
pub(super) fn wipe_write_perm_of_broker(
    namesrv: &Arc<NameServer>,
    call: Call<WipeWritePermOfBrokerRequestHeader>,
) -> Answer {
    let count = namesrv.write(|table| table.set_writable(&call.header.broker_name, false));
    tracing::info!(broker_name = shown(&call.header.broker_name), count, peer = %call.peer.address(), "write permission removed");
    Ok(Reply::success().field("wipeTopicCount", count as i64))
}

/// ADD_WRITE_PERM_OF_BROKER (327).
pub(super) fn add_write_perm_of_broker(
    namesrv: &Arc<NameServer>,
    call: Call<AddWritePermOfBrokerRequestHeader>,
) -> Answer {
    let count = namesrv.write(|table| table.set_writable(&call.header.broker_name, true));
    tracing::info!(broker_name = shown(&call.header.broker_name), count, peer = %call.peer.address(), "write permission added");
    Ok(Reply::success().field("addTopicCount", count as i64))
}

/// REGISTER_TOPIC_IN_NAMESRV (217).
pub(super) fn register_topic_in_namesrv(
    namesrv: &Arc<NameServer>,
    call: Call<RegisterTopicRequestHeader>,
) -> Answer {
    check_name("topic", &call.header.topic)?;
    if call.body.is_empty() {
        return Ok(Reply::success());
    }
    let route: TopicRouteData = body::decode("a TopicRouteData", &call.body)?;
    namesrv
        .write(|table| table.register_topic(&call.header.topic, route.queue_datas))
        .map_err(|cause| Refusal::new(response::SYSTEM_ERROR, cause))?;
    Ok(Reply::success())
}

/// DELETE_TOPIC_IN_NAMESRV (216).
pub(super) fn delete_topic_in_namesrv(
    namesrv: &Arc<NameServer>,
    call: Call<DeleteTopicFromNamesrvRequestHeader>,
) -> Answer {
    let topic = &*call.header.topic;
    let cluster = call.header.cluster_name.as_deref().filter(|cluster| !cluster.is_empty());
    namesrv.write(|table| table.delete_topic(topic, cluster));
    tracing::info!(topic = shown(topic), cluster = cluster.map(shown), peer = %call.peer.address(), "topic deleted");
    Ok(Reply::success())
}

impl NameServer {
    /// Forgets a topic of a cluster, which a broker does not tell that has deleted it.
    pub fn forget_topic(&self, topic: &str, cluster: &str) {
        self.write(|table| table.delete_topic(topic, Some(cluster)));
    }

    /// Returns the names of the brokers whose routes `wipeWritePerm` has made read-only.
    pub(crate) fn wiped_brokers(&self) -> Vec<Arc<str>> {
        self.read(|table| table.wiped_brokers().into_iter().collect())
    }
}

fn address(cluster: &str, addr: &str) -> BrokerAddress {
    BrokerAddress { cluster: cluster.to_owned(), addr: addr.to_owned() }
}

fn bad_field(field: &'static str, problem: &str) -> Refusal {
    DecodeError::Field { field, problem: problem.to_owned() }.into()
}

fn check_name(field: &'static str, name: &str) -> Result<(), Refusal> {
    name_problem(name).map_or(Ok(()), |problem| Err(bad_field(field, problem)))
}

/// Returns why a text cannot be a name; `None` when it can.
fn name_problem(name: &str) -> Option<&'static str> {
    if name.trim().is_empty() {
        Some("is empty")
    } else if name.len() > NAME_BYTES_MAX {
        Some("is longer than 1024 bytes")
    } else if name.chars().any(char::is_control) {
        Some("contains a control character")
    } else {
        None
    }
}

fn check_address(field: &'static str, addr: &str) -> Result<(), Refusal> {
    check_name(field, addr)?;
    let port = addr.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port);
    match port.and_then(|port| port.parse::<u16>().ok()) {
        Some(1..) => Ok(()),
        _ => Err(bad_field(field, "must be host:port")),
    }
}
