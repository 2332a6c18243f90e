//! Requests that more than one kind of client sends: tools through a [`Cluster`](super::Cluster), members of a group through
//! their own connection.

use rmq_lite_protocol::extension::commit::CommitRequestHeader;
use rmq_lite_protocol::name::AUTO_CREATE_TOPIC;
use rmq_lite_protocol::wire::body::topic::TopicConfig;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::header::pull::PullMessageRequestHeader;
use rmq_lite_protocol::wire::header::topic::CreateTopicRequestHeader;

use super::Queue;

/// Creates or updates a topic.
pub fn create_topic(config: &TopicConfig, attributes: Option<&str>) -> Request {
    let header = CreateTopicRequestHeader {
        topic: config.topic_name.as_str().into(),
        default_topic: AUTO_CREATE_TOPIC.into(),
        read_queue_nums: config.read_queue_nums,
        write_queue_nums: config.write_queue_nums,
        perm: config.perm,
        topic_filter_type: config.topic_filter_type.name().into(),
        topic_sys_flag: Some(config.topic_sys_flag),
        order: config.order,
        attributes: attributes.map(Into::into),
        force: false,
    };
    Request::new(request::UPDATE_AND_CREATE_TOPIC, &header)
}

/// Commits a group's offset. `reason` tells an rmq-lite broker why the offset skips messages that were not consumed.
pub fn commit(queue: &Queue, group: &str, offset: i64, reason: Option<&str>) -> Request {
    let header = CommitRequestHeader {
        consumer_group: group.into(),
        topic: queue.topic.as_str().into(),
        queue_id: queue.queue_id,
        commit_offset: offset,
        reason: reason.map(Into::into),
    };
    Request::new(request::UPDATE_CONSUMER_OFFSET, &header)
}

/// Returns the header of a pull for one message that does not wait and carries no subscription.
pub fn pull_header(queue: &Queue, group: &str, offset: i64) -> PullMessageRequestHeader {
    PullMessageRequestHeader {
        consumer_group: group.into(),
        topic: queue.topic.as_str().into(),
        queue_id: queue.queue_id,
        queue_offset: offset,
        max_msg_nums: 1,
        sys_flag: 0,
        commit_offset: 0,
        suspend_timeout_millis: 0,
        subscription: None,
        sub_version: 0,
        expression_type: None,
        max_msg_bytes: None,
        request_source: None,
        proxy_froward_client_id: None,
    }
}
