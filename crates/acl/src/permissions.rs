//! The permission of every request code. Mirrors `DefaultAuthorizationContextBuilder` and the annotations of the header classes,
//! in the stricter form that follows RocketMQ 5.5.
//!
//! A request that names a message by its log offset needs the permission for that message's real topic, whatever topic it names.

use rmq_lite_protocol::delete_lists::{GroupDeletions, TopicDeletions};
use rmq_lite_protocol::name::{
    RETRY_PREFIX, TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC, is_sending_forbidden, normal_topic,
};
use rmq_lite_protocol::wire::body::group::{SubscriptionGroupConfig, SubscriptionGroupList};
use rmq_lite_protocol::wire::body::heartbeat::{CheckClientRequestBody, HeartbeatData};
use rmq_lite_protocol::wire::body::lite::LiteSubscriptionCtlRequestBody;
use rmq_lite_protocol::wire::body::lock::LockBatchRequestBody;
use rmq_lite_protocol::wire::body::pop::{
    BatchAckMessageRequestBody, QueryAssignmentRequestBody, SetMessageRequestModeRequestBody,
};
use rmq_lite_protocol::wire::body::topic::CreateTopicListRequestBody;
#[allow(clippy::wildcard_imports)] // the tables name all of them
use rmq_lite_protocol::wire::code::request::*;
use rmq_lite_protocol::wire::command::Command;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::message::property_name::TIMER_DEL_UNIQKEY;
use rmq_lite_protocol::wire::message::{MessageRecord, parse_offset_message_id, property};
use serde::de::DeserializeOwned;

use crate::denial::Denial;
use crate::policy::{Actions, Kind, Need};

const PUB: Actions = Actions::PUB;
const SUB: Actions = Actions::SUB;
const GET: Actions = Actions::GET;
const UPDATE: Actions = Actions::UPDATE;
const SUB_OR_GET: Actions = SUB.or(GET);

/// rmq-lite's own request that shows or changes a Raft group.
const STEER_GROUP: i32 = 51_900;

/// What a request needs besides a valid signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// On the cluster.
    Cluster(Actions),
    /// `List` on all resources of these types.
    List(&'static [Kind]),
    /// On every topic and group in the header.
    Named(Actions),
    /// `Pub` on the topic; for a retry topic, `Sub` on its group.
    Send,
    /// `Sub` on the group and the topic; the group's POP retry topic counts as the original topic.
    Pop,
    /// On the topics and groups in the body.
    Body,
    /// On every topic and group in the header, and on the topic of the message at the given offset.
    Message(Actions),
    /// Nothing: the broker does not serve the code.
    Unserved,
}

/// Returns the permission of a request to a broker; `None` if the code has none, so that it must not be served.
pub fn of_broker(code: i32) -> Option<Permission> {
    use Permission::{Body, Cluster, List, Message, Named, Pop, Send};
    Some(match code {
        SEND_MESSAGE
        | SEND_MESSAGE_V2
        | SEND_BATCH_MESSAGE
        | SEND_REPLY_MESSAGE
        | SEND_REPLY_MESSAGE_V2
        | RECALL_MESSAGE => Send,
        END_TRANSACTION => Message(PUB),
        CONSUMER_SEND_MSG_BACK | CONSUME_MESSAGE_DIRECTLY => Message(SUB),
        VIEW_MESSAGE_BY_ID => Message(GET),
        RESUME_CHECK_HALF_MESSAGE => Message(UPDATE),
        PULL_MESSAGE | LITE_PULL_MESSAGE | UNREGISTER_CLIENT | POP_MESSAGE | POP_LITE_MESSAGE
        | PEEK_MESSAGE | NOTIFICATION => Named(SUB),
        ACK_MESSAGE | CHANGE_MESSAGE_INVISIBLETIME => Pop,
        HEART_BEAT
        | CHECK_CLIENT_CONFIG
        | LOCK_BATCH_MQ
        | UNLOCK_BATCH_MQ
        | BATCH_ACK_MESSAGE
        | QUERY_ASSIGNMENT
        | LITE_SUBSCRIPTION_CTL
        | SET_MESSAGE_REQUEST_MODE
        | UPDATE_AND_CREATE_TOPIC_LIST
        | DELETE_TOPIC_IN_BROKER_LIST
        | DELETE_SUBSCRIPTION_GROUP_LIST
        | UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
        | UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => Body,
        QUERY_MESSAGE
        | QUERY_CONSUMER_OFFSET
        | GET_CONSUMER_LIST_BY_GROUP
        | SEARCH_OFFSET_BY_TIMESTAMP
        | GET_MAX_OFFSET => Named(SUB_OR_GET),
        UPDATE_CONSUMER_OFFSET => Named(SUB.or(UPDATE)),
        GET_MIN_OFFSET
        | GET_EARLIEST_MSG_STORETIME
        | GET_TOPIC_STATS_INFO
        | QUERY_TOPIC_CONSUME_BY_WHO
        | GET_TOPIC_CONFIG
        | GET_CONSUMER_CONNECTION_LIST
        | GET_CONSUMER_RUNNING_INFO
        | QUERY_TOPICS_BY_CONSUMER
        | GET_SUBSCRIPTIONGROUP_CONFIG
        | GET_CONSUME_STATS
        | INVOKE_BROKER_TO_GET_CONSUMER_STATUS
        | QUERY_CONSUME_TIME_SPAN
        | QUERY_CONSUME_QUEUE
        | QUERY_SUBSCRIPTION_BY_CONSUMER
        | POLLING_INFO
        | GET_PARENT_TOPIC_INFO
        | GET_LITE_TOPIC_INFO
        | GET_LITE_CLIENT_INFO
        | GET_LITE_GROUP_INFO
        | QUERY_CORRECTION_OFFSET => Named(GET),
        INVOKE_BROKER_TO_RESET_OFFSET
        | CLONE_GROUP_OFFSET
        | TRIGGER_LITE_DISPATCH
        | UPDATE_AND_GET_GROUP_FORBIDDEN => Named(UPDATE),
        UPDATE_AND_CREATE_TOPIC | UPDATE_AND_CREATE_STATIC_TOPIC => Named(Actions::CREATE),
        DELETE_TOPIC_IN_BROKER | DELETE_SUBSCRIPTIONGROUP => Named(Actions::DELETE),
        GET_ALL_TOPIC_CONFIG | GET_TIMER_METRICS | GET_SYSTEM_TOPIC_LIST_FROM_BROKER => List(&[Kind::Topic]),
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG => List(&[Kind::Group]),
        GET_ALL_MESSAGE_REQUEST_MODE => List(&[Kind::Topic, Kind::Group]),
        GET_BROKER_CONFIG
        | GET_BROKER_RUNTIME_INFO
        | GET_ALL_CONSUMER_OFFSET
        | GET_ALL_DELAY_OFFSET
        | GET_TIMER_CHECK_POINT
        | GET_BROKER_HA_STATUS
        | GET_BROKER_LITE_INFO
        | GET_PRODUCER_CONNECTION_LIST
        | VIEW_BROKER_STATS_DATA
        | GET_BROKER_CONSUME_STATS
        | GET_ALL_PRODUCER_INFO
        | AUTH_GET_USER
        | AUTH_LIST_USER
        | AUTH_GET_ACL
        | AUTH_LIST_ACL => Cluster(GET),
        UPDATE_BROKER_CONFIG
        | CLEAN_EXPIRED_CONSUMEQUEUE
        | CLEAN_UNUSED_TOPIC
        | DELETE_EXPIRED_COMMITLOG
        | POP_ROLLBACK
        | SWITCH_TIMER_ENGINE
        | AUTH_CREATE_USER
        | AUTH_UPDATE_USER
        | AUTH_DELETE_USER
        | AUTH_CREATE_ACL
        | AUTH_UPDATE_ACL
        | AUTH_DELETE_ACL
        | STEER_GROUP => Cluster(UPDATE),
        _ => return None,
    })
}

/// Who may send a request to a NameServer that runs beside a protected broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameServerAccess {
    /// Everybody, as in Apache RocketMQ.
    Public,
    Protected(Permission),
}

/// Returns the access of a request to such a NameServer. Apache's never checks; here anybody could otherwise redirect clients,
/// or change the configuration file that it shares with the broker.
pub fn of_name_server(code: i32) -> Option<NameServerAccess> {
    use NameServerAccess::{Protected, Public};
    Some(match code {
        GET_ROUTEINFO_BY_TOPIC
        | GET_BROKER_CLUSTER_INFO
        | GET_ALL_TOPIC_LIST_FROM_NAMESERVER
        | GET_TOPICS_BY_CLUSTER
        | GET_SYSTEM_TOPIC_LIST_FROM_NS
        | GET_UNIT_TOPIC_LIST
        | GET_HAS_UNIT_SUB_TOPIC_LIST
        | GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST
        | GET_KV_CONFIG
        | GET_KVLIST_BY_NAMESPACE
        | GET_BROKER_MEMBER_GROUP => Public,
        DELETE_TOPIC_IN_NAMESRV => Protected(Permission::Named(Actions::DELETE)),
        GET_NAMESRV_CONFIG => Protected(Permission::Cluster(GET)),
        PUT_KV_CONFIG
        | DELETE_KV_CONFIG
        | REGISTER_BROKER
        | UNREGISTER_BROKER
        | BROKER_HEARTBEAT
        | QUERY_DATA_VERSION
        | WIPE_WRITE_PERM_OF_BROKER
        | ADD_WRITE_PERM_OF_BROKER
        | REGISTER_TOPIC_IN_NAMESRV
        | UPDATE_NAMESRV_CONFIG => Protected(Permission::Cluster(UPDATE)),
        _ => return None,
    })
}

/// What the permissions of a request depend on, besides the request.
pub struct Context<'a> {
    pub cluster: &'a str,
    /// Returns the stored record at a log offset.
    pub record_at: &'a dyn Fn(i64) -> Option<bytes::Bytes>,
}

/// Takes one need of a request; an error ends the check.
pub type Visit<'a> = &'a mut dyn FnMut(Need<'_>) -> Result<(), Denial>;

/// Visits everything that a request needs. A field that has two names, or occurs twice, counts with each of its values.
pub fn each_need(
    permission: Permission,
    command: &Command,
    context: &Context<'_>,
    visit: Visit<'_>,
) -> Result<(), Denial> {
    match permission {
        Permission::Unserved => Ok(()),
        Permission::Cluster(actions) => visit(Need::cluster(context.cluster, actions)),
        Permission::List(kinds) => {
            kinds.iter().try_for_each(|&kind| visit(Need { kind, name: "*", actions: Actions::LIST }))
        }
        Permission::Send => command.fields.iter().try_for_each(|(name, value)| match name {
            "b" | "topic" => visit(sending_to(value)),
            "i" | "properties" => cancelled_topic(value).map_or(Ok(()), |topic| visit(sending_to(topic))),
            _ => Ok(()),
        }),
        Permission::Named(actions) => named(command, actions, visit),
        Permission::Pop => {
            let field = |name| command.fields.get(name).unwrap_or_default();
            visit(Need::group(field("consumerGroup"), SUB))?;
            visit(Need::topic(normal_topic(field("topic"), field("consumerGroup")), SUB))
        }
        Permission::Body => in_body(command, context, visit),
        Permission::Message(actions) => {
            let field = |name| command.fields.get(name).unwrap_or_default();
            let offset = match command.code {
                END_TRANSACTION => field("commitLogOffset").trim().parse().ok(),
                CONSUMER_SEND_MSG_BACK | VIEW_MESSAGE_BY_ID => field("offset").trim().parse().ok(),
                _ => parse_offset_message_id(field("msgId")).ok().map(|(_, offset)| offset),
            };
            named(command, actions, visit)?;
            let group =
                if command.code == CONSUMER_SEND_MSG_BACK { field("group") } else { field("consumerGroup") };
            offset.map_or(Ok(()), |offset| of_message(offset, group, actions, context, visit))
        }
    }
}

/// Returns what a send to a topic needs.
pub fn sending_to(topic: &str) -> Need<'_> {
    Need::topic(topic, if topic.starts_with(RETRY_PREFIX) { SUB } else { PUB })
}

/// Returns the topic whose scheduled message a send with these properties cancels.
fn cancelled_topic(properties: &str) -> Option<&str> {
    properties
        .contains(TIMER_DEL_UNIQKEY)
        .then(|| property(properties, TIMER_DEL_UNIQKEY))?
        .map(topic_of_timer_key)
}

/// Returns the topic in a value of `TIMER_DEL_UNIQKEY`. A key without one matches in all topics.
pub fn topic_of_timer_key(key: &str) -> &str {
    key.split_once('+').map_or("*", |(topic, _)| topic)
}

/// Visits the topic of a stored message. For one that waits in a system topic, that is the topic to which it was sent.
pub fn of_message(
    offset: i64,
    group: &str,
    actions: Actions,
    context: &Context<'_>,
    visit: Visit<'_>,
) -> Result<(), Denial> {
    let bytes = (context.record_at)(offset);
    let Some(record) = bytes.as_ref().and_then(|bytes| MessageRecord::decode(bytes).ok()) else {
        return Ok(());
    };
    let is_waiting = is_sending_forbidden(record.topic) || record.topic == TRANS_CHECK_MAX_TIME_TOPIC;
    let topic = record.property("REAL_TOPIC").filter(|_| is_waiting).unwrap_or(record.topic);
    visit(Need::topic(if group.is_empty() { topic } else { normal_topic(topic, group) }, actions))
}

/// Visits the groups and topics in the header. The order decides which one a denial names, and is Apache's.
fn named(command: &Command, actions: Actions, visit: Visit<'_>) -> Result<(), Denial> {
    let topic_is_first = matches!(
        command.code,
        PULL_MESSAGE | LITE_PULL_MESSAGE | QUERY_CONSUMER_OFFSET | UPDATE_CONSUMER_OFFSET
    );
    for wants_topics in [topic_is_first, !topic_is_first] {
        for (field, value) in command.fields.iter().filter(|(_, value)| !value.is_empty()) {
            let list = |separator| value.split(separator).map(str::trim).filter(|name| !name.is_empty());
            match (field, wants_topics) {
                // The answer to a transaction check repeats the topic in which the message waits.
                ("topic", true) if command.code == END_TRANSACTION && value == TRANS_HALF_TOPIC => {}
                ("topic" | "parentTopic", true) => visit(Need::topic(value, actions))?,
                ("topicList", true) => list(';').try_for_each(|topic| visit(Need::topic(topic, actions)))?,
                (
                    "consumerGroup" | "group" | "groupName" | "srcGroup" | "destGroup" | "compareGroup",
                    false,
                ) => {
                    visit(Need::group(value, actions))?;
                }
                ("filterGroups", false) => {
                    list(',').try_for_each(|group| visit(Need::group(group, actions)))?;
                }
                _ => {}
            }
        }
    }
    Ok(())
}

fn in_body(command: &Command, context: &Context<'_>, visit: Visit<'_>) -> Result<(), Denial> {
    fn body<T: DeserializeOwned>(command: &Command) -> Option<T> {
        fastjson::from_client(&command.body).ok()
    }
    let mut consuming = |group: &str, mut topics: &mut dyn Iterator<Item = &str>| {
        visit(Need::group(group, SUB))?;
        (&mut topics).try_for_each(|topic| visit(Need::topic(topic, SUB)))
    };
    let checked = match command.code {
        HEART_BEAT => body(command).map(|heartbeat: HeartbeatData| {
            heartbeat.consumer_data_set.iter().try_for_each(|consumer| {
                let topics = consumer.subscription_data_set.iter().map(|it| &*it.topic);
                consuming(
                    &consumer.group_name,
                    &mut topics.map(|topic| normal_topic(topic, &consumer.group_name)),
                )
            })
        }),
        CHECK_CLIENT_CONFIG => body(command).map(|it: CheckClientRequestBody| {
            consuming(&it.group, &mut [&*it.subscription_data.topic].into_iter())
        }),
        LOCK_BATCH_MQ | UNLOCK_BATCH_MQ => body(command).map(|it: LockBatchRequestBody| {
            consuming(&it.consumer_group, &mut it.mq_set.iter().flatten().map(|queue| &*queue.topic))
        }),
        BATCH_ACK_MESSAGE => body(command).map(|it: BatchAckMessageRequestBody| {
            it.acks.iter().try_for_each(|ack| {
                consuming(
                    &ack.consumer_group,
                    &mut [normal_topic(&ack.topic, &ack.consumer_group)].into_iter(),
                )
            })
        }),
        QUERY_ASSIGNMENT => body(command).map(|it: QueryAssignmentRequestBody| {
            consuming(&it.consumer_group, &mut [&*it.topic].into_iter())
        }),
        LITE_SUBSCRIPTION_CTL => body(command).map(|it: LiteSubscriptionCtlRequestBody| {
            it.subscription_set.iter().try_for_each(|it| consuming(&it.group, &mut [&*it.topic].into_iter()))
        }),
        SET_MESSAGE_REQUEST_MODE => body(command).map(|it: SetMessageRequestModeRequestBody| {
            visit(Need::topic(&it.topic, SUB))?;
            visit(Need::group(&it.consumer_group, UPDATE))
        }),
        UPDATE_AND_CREATE_TOPIC_LIST => body(command).map(|it: CreateTopicListRequestBody| {
            it.topic_config_list.iter().try_for_each(|it| visit(Need::topic(&it.topic_name, Actions::CREATE)))
        }),
        DELETE_TOPIC_IN_BROKER_LIST => body(command).map(|it: TopicDeletions| {
            it.topic_list.iter().try_for_each(|topic| visit(Need::topic(topic, Actions::DELETE)))
        }),
        DELETE_SUBSCRIPTION_GROUP_LIST => body(command).map(|it: GroupDeletions| {
            it.group_name_list.iter().try_for_each(|group| visit(Need::group(group, Actions::DELETE)))
        }),
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => body(command)
            .map(|it: SubscriptionGroupConfig| visit(Need::group(&it.group_name, Actions::CREATE))),
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => body(command).map(|it: SubscriptionGroupList| {
            it.group_config_list.iter().try_for_each(|it| visit(Need::group(&it.group_name, Actions::CREATE)))
        }),
        _ => None,
    };
    // The handler reports a body that cannot be read, but only to an administrator, in case it reads more than this did.
    checked.unwrap_or_else(|| visit(Need::cluster(context.cluster, UPDATE)))
}
