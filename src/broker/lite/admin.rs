//! The admin requests about lite topics, 200074 to 200079. Mirrors `LiteManagerProcessor`, with its remarks.

use std::sync::Arc;

use rmq_lite_protocol::lite::lmq_name;

use super::invalid;
use super::requests::check_version;
use super::table::Group;
use super::view::short_name;
use crate::broker::Broker;
use crate::broker::group::attributes;
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::store::QueueOffset;
use crate::wire::body::lite::{
    ClientGroup, GetBrokerLiteInfoResponseBody, GetLiteClientInfoResponseBody, GetLiteGroupInfoResponseBody,
    GetLiteTopicInfoResponseBody, GetParentTopicInfoResponseBody, LiteLagInfo,
};
use crate::wire::body::stats::{OffsetWrapper, TopicOffset};
use crate::wire::body::topic::TopicConfig;
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fastjson;
use crate::wire::fields::{NoHeader, shown};
use crate::wire::header::lite::{
    GetLiteClientInfoRequestHeader, GetLiteGroupInfoRequestHeader, GetLiteTopicInfoRequestHeader,
    GetParentTopicInfoRequestHeader, TriggerLiteDispatchRequestHeader,
};

/// Most lite topics in one list.
const LISTED_MAX: i32 = 10_000;

/// GET_BROKER_LITE_INFO (200074).
pub(in crate::broker) fn get_broker_lite_info(broker: &Arc<Broker>, call: Call<NoHeader>) -> Answer {
    check_version(broker, call.code)?;
    let mut body = GetBrokerLiteInfoResponseBody {
        store_type: "default".to_owned(),
        max_lmq_num: broker.keys().max_lmq_consume_queue_num,
        current_lmq_num: broker.store.lmq_count(),
        cq_table_size: broker.store.lmq_count() + broker.store.topics_with_queues().len(),
        offset_table_size: broker.offsets.lite_len(),
        ..GetBrokerLiteInfoResponseBody::default()
    };
    for group in broker.lite.table.lock().groups() {
        body.lite_subscription_count += group.subscriptions;
        body.order_info_count += group.blocked().count();
        body.event_map_size += group.clients().len();
    }
    for config in broker.groups.all() {
        body.offset_table_size += broker.offsets.topics_of_group(&config.group_name).len();
        if let Some(parent) = attributes::lite_bind_topic(&config) {
            body.group_meta.entry(parent.to_owned()).or_default().push(config.group_name.clone());
        }
    }
    for config in broker.topics.all() {
        let has_lite_type = config.attributes.get("message.type").is_some_and(|kind| kind == "LITE");
        if has_lite_type || broker.is_lite_parent(&config) && body.group_meta.contains_key(&config.topic_name)
        {
            body.topic_meta.insert(config.topic_name.clone(), expiration_minutes(&config));
        }
    }
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// GET_PARENT_TOPIC_INFO (200075).
pub(in crate::broker) fn get_parent_topic_info(
    broker: &Arc<Broker>,
    call: Call<GetParentTopicInfoRequestHeader>,
) -> Answer {
    check_version(broker, call.code)?;
    let config = parent(broker, &call.header.topic)?;
    let topic = config.topic_name.clone();
    let body = GetParentTopicInfoResponseBody {
        groups: Some(broker.lite_groups(&topic)).filter(|groups| !groups.is_empty()),
        lite_topic_count: broker.store.lmq_count_with_prefix(&lmq_name(&topic, "")),
        lmq_num: broker.store.lmq_count(),
        ttl: expiration_minutes(&config),
        topic,
    };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// GET_LITE_TOPIC_INFO (200076).
pub(in crate::broker) fn get_lite_topic_info(
    broker: &Arc<Broker>,
    call: Call<GetLiteTopicInfoRequestHeader>,
) -> Answer {
    check_version(broker, call.code)?;
    let config = parent(broker, &call.header.parent_topic)?;
    let view = broker.lite_topic(&config.topic_name, shown(&call.header.lite_topic));
    let mut subscriber = Vec::new();
    for mut progress in view.groups.into_iter().filter(|progress| !progress.subscribers.is_empty()) {
        if broker.groups.with(&progress.group, attributes::is_lite_wildcard) == Some(true) {
            progress.subscribers = vec!["*".to_owned()];
        }
        for client_id in progress.subscribers {
            subscriber.push(ClientGroup { client_id, group: progress.group.clone() });
        }
    }
    let body = GetLiteTopicInfoResponseBody {
        lite_topic: view.name,
        parent_topic: config.topic_name.clone(),
        // This broker takes the subscriptions of every name.
        sharding_to_broker: true,
        subscriber,
        topic_offset: TopicOffset {
            last_update_timestamp: view.last_store_ms.unwrap_or_default(),
            max_offset: view.max_offset,
            min_offset: view.min_offset,
        },
    };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// GET_LITE_CLIENT_INFO (200077).
pub(in crate::broker) fn get_lite_client_info(
    broker: &Arc<Broker>,
    call: Call<GetLiteClientInfoRequestHeader>,
) -> Answer {
    check_version(broker, call.code)?;
    let GetLiteClientInfoRequestHeader { parent_topic, group, client_id, max_count } = &call.header;
    parent(broker, parent_topic)?;
    if bound_topic(broker, group)?.as_deref() != Some(&**parent_topic) {
        return Err(invalid(format!("Subscription [{group}]-[{parent_topic}] not match.")));
    }
    let (names, last_receive_ms) = broker.view_lite_group(group, parent_topic, |state: &Group| {
        let client = state.clients().get(&**client_id);
        let member = client.filter(|client| client.peer.is_some());
        let names = member.map(|member| member.names.iter().cloned().collect::<Vec<_>>());
        (names, client.and_then(|client| client.last_receive_ms))
    });
    let body = GetLiteClientInfoResponseBody {
        client_id: shown(client_id).to_owned(),
        group: group.to_string(),
        last_access_time: last_receive_ms.map_or(-1, |at_ms| broker.clock.unskewed_ms_of_liveness(at_ms)),
        last_consume_time: 0,
        lite_topic_count: names.as_ref().map_or(-1, |names| names.len() as i64),
        lite_topic_set: names.map(|mut names| {
            names.sort_unstable();
            names.iter().take(list_length(*max_count)).map(ToString::to_string).collect()
        }),
        parent_topic: parent_topic.to_string(),
    };
    Ok(Reply::success().body(fastjson::to_string(&body)))
}

/// GET_LITE_GROUP_INFO (200078): the lag in one lite topic, or in those where the group has an offset.
pub(in crate::broker) fn get_lite_group_info(
    broker: &Arc<Broker>,
    call: Call<GetLiteGroupInfoRequestHeader>,
) -> Outcome {
    let broker = broker.clone();
    Outcome::blocking(move || {
        check_version(&broker, call.code)?;
        let GetLiteGroupInfoRequestHeader { group, lite_topic, top_k } = &call.header;
        let mut body = GetLiteGroupInfoResponseBody {
            earliest_unconsumed_timestamp: -1,
            group: group.to_string(),
            lite_topic: lite_topic.as_deref().map(|name| shown(name).to_owned()),
            parent_topic: lite_group_topic(&broker, group)?,
            ..GetLiteGroupInfoResponseBody::default()
        };
        match lite_topic.as_deref().filter(|name| !name.is_empty()) {
            Some(name) => add_lag_of_one(&broker, &lmq_name(&body.parent_topic, name), &mut body),
            None => add_highest_lags(&broker, list_length(*top_k), &mut body),
        }
        Ok(Reply::success().body(fastjson::to_string(&body)))
    })
}

fn add_lag_of_one(broker: &Broker, lmq: &str, body: &mut GetLiteGroupInfoResponseBody) {
    let max = broker.store.max_offset_in_queue(lmq, 0).0;
    if max == 0 {
        body.total_lag_count = -1;
    } else if let Some(QueueOffset(offset)) = broker.offsets.query(&body.group, lmq, 0) {
        body.total_lag_count = max - offset;
        body.earliest_unconsumed_timestamp = stored_ms(broker, lmq, offset).unwrap_or(-1);
        body.lite_topic_offset_wrapper = Some(OffsetWrapper {
            broker_offset: max,
            consumer_offset: offset,
            last_timestamp: stored_ms(broker, lmq, offset - 1).unwrap_or(0),
            pull_offset: 0,
        });
    }
}

fn add_highest_lags(broker: &Broker, count: usize, body: &mut GetLiteGroupInfoResponseBody) {
    let lag_of = |(lmq, offset): (Arc<str>, i64)| {
        let queue = broker.store.lmq(&lmq)?;
        let offset = offset.max(queue.min_offset);
        (offset < queue.max_offset).then(|| LiteLagInfo {
            earliest_unconsumed_timestamp: stored_ms(broker, &lmq, offset).unwrap_or(-1),
            lag_count: queue.max_offset - offset,
            lite_topic: short_name(&lmq),
        })
    };
    let offsets = broker.offsets.lite_offsets(&body.group, &lmq_name(&body.parent_topic, ""));
    let mut lags: Vec<_> = offsets.into_iter().filter_map(lag_of).collect();
    body.total_lag_count = lags.iter().map(|lag| lag.lag_count).sum();
    let mut top = |key: fn(&LiteLagInfo) -> i64| {
        lags.sort_unstable_by(|one, other| (key(one), &one.lite_topic).cmp(&(key(other), &other.lite_topic)));
        lags.iter().take(count).cloned().collect::<Vec<_>>()
    };
    body.lag_count_top_k = Some(top(|lag| -lag.lag_count));
    body.lag_timestamp_top_k = Some(top(|lag| lag.earliest_unconsumed_timestamp));
    body.earliest_unconsumed_timestamp = lags.first().map_or(-1, |lag| lag.earliest_unconsumed_timestamp);
}

/// TRIGGER_LITE_DISPATCH (200079): offers every backlog to its subscribers again, whichever client the request names.
pub(in crate::broker) fn trigger_lite_dispatch(
    broker: &Arc<Broker>,
    call: Call<TriggerLiteDispatchRequestHeader>,
) -> Outcome {
    let broker = broker.clone();
    Outcome::blocking(move || {
        check_version(&broker, call.code)?;
        let group = &call.header.group;
        broker.offer_all_lite_topics(group, &lite_group_topic(&broker, group)?);
        Ok(Reply::success())
    })
}

fn parent(broker: &Broker, topic: &str) -> Result<Arc<TopicConfig>, Refusal> {
    let missing = || Refusal::new(response::TOPIC_NOT_EXIST, format!("Topic [{}] not exist.", shown(topic)));
    let config = broker.real_topic(topic).ok_or_else(missing)?;
    if broker.is_lite_parent(&config) {
        Ok(config)
    } else {
        Err(invalid(format!("Topic [{topic}] type not match.")))
    }
}

fn bound_topic(broker: &Broker, group: &str) -> Result<Option<String>, Refusal> {
    broker.groups.with(group, |config| attributes::lite_bind_topic(config).map(str::to_owned)).ok_or_else(
        || {
            Refusal::new(
                response::SUBSCRIPTION_GROUP_NOT_EXIST,
                format!("Group [{}] not exist.", shown(group)),
            )
        },
    )
}

fn lite_group_topic(broker: &Broker, group: &str) -> Result<String, Refusal> {
    bound_topic(broker, group)?.ok_or_else(|| invalid(format!("Group [{group}] is not a LITE group.")))
}

fn expiration_minutes(config: &TopicConfig) -> i64 {
    config.attributes.get("lite.topic.expiration").and_then(|minutes| minutes.parse().ok()).unwrap_or(-1)
}

fn stored_ms(broker: &Broker, lmq: &str, offset: i64) -> Option<i64> {
    (offset >= 0).then(|| broker.store.store_timestamp_at(lmq, 0, QueueOffset(offset)))?
}

fn list_length(asked: i32) -> usize {
    usize::try_from(asked.min(LISTED_MAX)).unwrap_or_default()
}
