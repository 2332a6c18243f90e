//! The requests by which remoting clients join, leave and list their groups. Mirrors `ClientManageProcessor`.

use std::sync::Arc;

use super::membership::{leave, register};
use crate::broker::Broker;
use crate::broker::filter::is_tag;
use crate::broker::refusal::{client_body, filter_not_supported, subscription_parse_failed};
use crate::remoting::{Answer, Call, Refusal};
use crate::wire::body::heartbeat::{
    CheckClientRequestBody, GetConsumerListByGroupResponseBody, HeartbeatData, SubscriptionData,
};
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fastjson;
use crate::wire::fields::{NoHeader, shown};
use crate::wire::header::client::{GetConsumerListByGroupRequestHeader, UnregisterClientRequestHeader};

/// HEART_BEAT (34): records the caller's groups and subscriptions.
pub(in crate::broker) fn heart_beat(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let data: HeartbeatData = client_body("a heartbeat", &call.body)?;
    register(broker, &call.peer, call.language, call.version, data)?;
    // Version 2 of the heartbeat would have us remember subscriptions by hash; clients stay with version 1.
    Ok(Reply::success().field("IS_SUPPORT_HEART_BEAT_V2", false).field("IS_SUB_CHANGE", true))
}

/// UNREGISTER_CLIENT (35): removes the caller's connection from its groups.
pub(in crate::broker) fn unregister_client(
    broker: &Arc<Broker>,
    call: Call<UnregisterClientRequestHeader>,
) -> Answer {
    let UnregisterClientRequestHeader { producer_group, consumer_group, .. } = &call.header;
    leave(broker, &call.peer, producer_group.as_deref(), consumer_group.as_deref());
    Ok(Reply::success())
}

/// GET_CONSUMER_LIST_BY_GROUP (38): the client ids among which members share the queues.
pub(in crate::broker) fn get_consumer_list_by_group(
    broker: &Arc<Broker>,
    call: Call<GetConsumerListByGroupRequestHeader>,
) -> Answer {
    let group = &call.header.consumer_group;
    let mut ids: Vec<String> = broker
        .consumers
        .with_group(group, |online| online.members.values().map(|member| member.client_id.clone()).collect())
        .unwrap_or_default();
    if ids.is_empty() {
        return Err(Refusal::new(
            response::SYSTEM_ERROR,
            format!("no consumer for this group, {}", shown(group)),
        ));
    }
    ids.extend(broker.chaos_extra_member(group, &call.peer));
    let body = GetConsumerListByGroupResponseBody { consumer_id_list: ids };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// CHECK_CLIENT_CONFIG (46): says before a consumer starts whether its expression can be served.
pub(in crate::broker) fn check_client_config(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    let body: CheckClientRequestBody = client_body("a client configuration", &call.body)?;
    let SubscriptionData { expression_type, sub_string, .. } = body.subscription_data;
    if !is_tag(&expression_type) {
        if !broker.keys().enable_property_filter {
            return Err(filter_not_supported(&expression_type));
        }
        broker.filter_cache.compile(&expression_type, &sub_string).map_err(subscription_parse_failed)?;
    }
    Ok(Reply::success())
}
