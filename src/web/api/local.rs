//! [`LocalBackend`]: the admin interface's backend for the broker in this process.
//!
//! Changes go through the handlers of the remoting protocol where there is one, so that they are checked as a client's are.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use rmq_lite_acl::{Actions, Need};
use rmq_lite_admin::Problem;
use rmq_lite_admin::access::Principal;
use rmq_lite_admin::backend::{
    Access, Backend, Bounds, OriginCounts, PreparedMessage, QueueState, Reply, ResendProgress, Seek, View,
};
use rmq_lite_admin::errors::{invalid_position, message_not_found};
use rmq_lite_admin::model::{
    ClusterState, GroupSettings, LiteTopics, LiteTopicsQuery, RegisteredBroker, ResendRequest, ServerState,
    TopicRequest,
};
use rmq_lite_text::{CodedText, coded};
use serde::de::DeserializeOwned;

use super::conditions::Deadline;
use super::{broker_to_change, dead_letters, inside, running_broker};
use crate::broker::client::connections::{consume_message_directly, get_consumer_running_info};
use crate::broker::message::feed::{Feed, Interest, Position};
use crate::broker::{Broker, group, send, topic, transaction};
use crate::collect::CollectTree as _;
use crate::remoting::{Call, CodedOutcome};
use crate::web::{AppState, health, read};
use crate::wire::body::running::{ConsumeMessageDirectlyResult, ConsumerRunningInfo};
use crate::wire::code::{request, response};
use crate::wire::command::Body;
use crate::wire::fields::NoHeader;
use crate::wire::header::client::{
    ConsumeMessageDirectlyResultRequestHeader, GetConsumerRunningInfoRequestHeader,
};
use crate::wire::header::group::DeleteSubscriptionGroupRequestHeader;
use crate::wire::header::topic::DeleteTopicRequestHeader;

/// The principal is for permissions that depend on stored messages; [`super::check`] has checked the others.
pub(super) struct LocalBackend(pub(super) Arc<AppState>, pub(super) Principal);

impl LocalBackend {
    /// Calls the broker on a thread that may block.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Broker>) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let broker = running_broker(&self.0)?;
        read(move || work(&broker)).await
    }

    /// Waits until the consumer offsets are on the disk; `consequence` describes a failure.
    async fn flush_offsets(&self, consequence: fn(CodedText) -> CodedText) -> Result<(), Problem> {
        let flushed = running_broker(&self.0)?.flush_offsets().await;
        flushed.map_err(|cause| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, consequence(cause)))
    }
}

impl Backend for LocalBackend {
    fn view(&self, access: Access) -> Reply<'_, Arc<dyn View>> {
        let broker =
            if access == Access::Change { broker_to_change(&self.0) } else { running_broker(&self.0) };
        Box::pin(std::future::ready(broker.map(Broker::admin_view)))
    }

    fn cluster_state(&self) -> Reply<'_, ClusterState> {
        let state = self.0.clone();
        Box::pin(read(move || {
            let server = ServerState {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                now_ms: state.clock.now_ms(),
                skew_ms: state.clock.skew_ms(),
                scale: state.clock.rate(),
                namesrv: state.name_server_address.clone(),
                grpc: state.control().grpc_address(),
                cluster: None,
                rejects_connections: crate::descriptors::are_connections_rejected(),
            };
            let registered = state.name_server.iter().flat_map(|name_server| name_server.brokers());
            let local_brokers = health::local_brokers(&state);
            let member_at = |address: &String| {
                let mut members = local_brokers.iter().filter(|local| local.voter.is_some());
                Some(members.find(|member| member.address.as_ref() == Some(address))?.name.clone())
            };
            let brokers = registered.map(|broker| RegisteredBroker {
                member: member_at(&broker.broker_addr),
                cluster: broker.cluster_name,
                name: broker.broker_name,
                id: broker.broker_id,
                address: broker.broker_addr,
                silent_ms: Some(broker.silent_ms),
            });
            ClusterState {
                server,
                broker: state.broker().map(|broker| broker.admin_state()),
                brokers: brokers.collect(),
                local_brokers,
            }
        }))
    }

    fn position<'a>(&'a self, since: Option<&'a str>, wait: Duration) -> Reply<'a, Option<String>> {
        Box::pin(async move {
            let deadline = Deadline::after(&self.0.clock, wait);
            let since = since.map(str::parse::<Position>).transpose().map_err(|_| invalid_position())?;
            if let (Some(since), Some(broker)) = (since, self.0.broker()) {
                let followed = broker.clone();
                let feed = read(move || Feed::new(&followed, Interest::default(), Some(since))).await?;
                if feed.follows(&since) && !broker.is_stopping() {
                    tokio::select! {
                        () = feed.more(&broker) => {}
                        () = deadline.come() => {}
                    }
                }
            }
            let broker = self.0.broker();
            read(move || {
                broker.map(|broker| Feed::new(&broker, Interest::default(), None).position().to_string())
            })
            .await
        })
    }

    fn put_topic<'a>(&'a self, name: &'a str, settings: &'a TopicRequest) -> Reply<'a, ()> {
        Box::pin(async move {
            let broker = running_broker(&self.0)?;
            let header = settings.header(name, broker.real_topic(name).as_deref());
            topic::update_and_create_topic(
                &broker,
                inside(&broker, request::UPDATE_AND_CREATE_TOPIC, header),
            )
            .answer()
            .await?;
            Ok(())
        })
    }

    fn delete_topic<'a>(&'a self, name: &'a str) -> Reply<'a, ()> {
        Box::pin(async move {
            let header = DeleteTopicRequestHeader { topic: name.into() };
            let deletion = self.blocking(move |broker| {
                let call = inside(broker, request::DELETE_TOPIC_IN_BROKER, header);
                (broker.cluster(), topic::delete_topic_in_broker(broker, call))
            });
            let (cluster, outcome) = deletion.await?;
            outcome.answer().await?;
            if let Some(name_server) = &self.0.name_server {
                name_server.forget_topic(name, &cluster);
            }
            Ok(())
        })
    }

    fn lite_topics<'a>(&'a self, topic: &'a str, query: &'a LiteTopicsQuery) -> Reply<'a, LiteTopics> {
        let (topic, query) = (topic.to_owned(), query.clone());
        Box::pin(self.blocking(move |broker| broker.page_of_lite_topics(&topic, &query)))
    }

    fn put_group<'a>(&'a self, name: &'a str, settings: &'a GroupSettings) -> Reply<'a, ()> {
        Box::pin(async move {
            let broker = running_broker(&self.0)?;
            let config = settings.request(name, broker.group_config(name).as_deref());
            let call = Call {
                body: crate::wire::fastjson::to_string(&config).into(),
                ..inside(&broker, request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, NoHeader)
            };
            group::update_and_create_subscription_group(&broker, call).answer().await?;
            Ok(())
        })
    }

    fn copy_group<'a>(&'a self, source: &'a str, target: &'a str, topics: &'a [String]) -> Reply<'a, ()> {
        Box::pin(async move {
            running_broker(&self.0)?.copy_group(source, target, topics)?;
            self.flush_offsets(|cause| {
                coded!(
                    "cloned-offsets-not-saved",
                    "the copied offsets were not saved, so the new group may start at the first message \
                     after a restart: {cause}",
                    cause
                )
            })
            .await
        })
    }

    fn delete_group<'a>(&'a self, name: &'a str) -> Reply<'a, ()> {
        Box::pin(async move {
            let broker = running_broker(&self.0)?;
            let header = DeleteSubscriptionGroupRequestHeader { group_name: name.into(), clean_offset: true };
            group::delete_subscription_group(
                &broker,
                inside(&broker, request::DELETE_SUBSCRIPTIONGROUP, header),
            )
            .answer()
            .await?;
            Ok(())
        })
    }

    fn seek<'a>(
        &'a self,
        topic: &'a str,
        queues: &'a [QueueState],
        time_ms: Option<i64>,
    ) -> Reply<'a, Vec<Seek>> {
        let (topic, queues) = (topic.to_owned(), queues.to_vec());
        Box::pin(self.blocking(move |broker| {
            let seek = |QueueState { queue_id, .. }| {
                let (min, max) = broker.queue_bounds(&topic, queue_id);
                Seek {
                    bounds: Bounds { min, max },
                    at_time: time_ms.map(|time_ms| broker.offset_at(&topic, queue_id, time_ms)),
                }
            };
            queues.into_iter().map(seek).collect()
        }))
    }

    fn reset_offsets<'a>(
        &'a self,
        group: &'a str,
        topic: &'a str,
        offsets: &'a [(QueueState, i64)],
    ) -> Reply<'a, ()> {
        let (group, topic) = (group.to_owned(), topic.to_owned());
        let offsets = offsets.iter().map(|(queue, offset)| (queue.queue_id, *offset)).collect_tree();
        Box::pin(async move {
            self.blocking(move |broker| broker.reset_offsets(&group, &topic, &offsets)).await?;
            self.flush_offsets(|cause| {
                coded!(
                    "reset-not-saved",
                    "the offsets were reset but not saved, so a restart may undo the reset: {cause}",
                    cause
                )
            })
            .await
        })
    }

    fn running_info<'a>(&'a self, group: &'a str, client: &'a str) -> Reply<'a, ConsumerRunningInfo> {
        Box::pin(async move {
            let broker = running_broker(&self.0)?;
            let header = GetConsumerRunningInfoRequestHeader {
                consumer_group: group.into(),
                client_id: client.into(),
                jstack_enable: true,
            };
            client_response(get_consumer_running_info(
                &broker,
                inside(&broker, request::GET_CONSUMER_RUNNING_INFO, header),
            ))
            .await
        })
    }

    fn consume_directly<'a>(
        &'a self,
        group: &'a str,
        client: &'a str,
        id: &'a str,
    ) -> Reply<'a, ConsumeMessageDirectlyResult> {
        Box::pin(async move {
            let (broker, owned_id) = (running_broker(&self.0)?, id.to_owned());
            let (message, _) = self
                .blocking(move |broker| broker.message(&owned_id))
                .await?
                .ok_or_else(|| message_not_found(id))?;
            self.1.require(&Need::topic(&message.topic, Actions::SUB))?;
            let header = ConsumeMessageDirectlyResultRequestHeader {
                consumer_group: group.into(),
                client_id: Some(client.into()),
                msg_id: Some(message.offset_id.into()),
                topic: Some(message.topic.into()),
                broker_name: None,
                topic_sys_flag: None,
                group_sys_flag: None,
            };
            client_response(consume_message_directly(
                &broker,
                inside(&broker, request::CONSUME_MESSAGE_DIRECTLY, header),
            ))
            .await
        })
    }

    fn count_origins<'a>(&'a self, group: &'a str) -> Reply<'a, OriginCounts> {
        let group = group.to_owned();
        Box::pin(self.blocking(move |broker| OriginCounts {
            counts: broker.origins_of_dead_letters(&group),
            is_partial: false,
        }))
    }

    fn resend<'a>(&'a self, group: &'a str, request: ResendRequest) -> Reply<'a, ResendProgress> {
        Box::pin(async move {
            let mut progress =
                dead_letters::resend(running_broker(&self.0)?, &self.1, group, request).await?;
            let unsaved = self.flush_offsets(still_open).await.err();
            progress.problem = progress.problem.or(unsaved.map(Into::into));
            Ok(progress)
        })
    }

    fn purge<'a>(&'a self, group: &'a str) -> Reply<'a, i64> {
        let group = group.to_owned();
        Box::pin(async move {
            let purged = self.blocking(move |broker| broker.set_dead_letters_aside(&group)).await?;
            self.flush_offsets(still_open).await.map(|()| purged.unwrap_or(0))
        })
    }

    fn send(&self, message: PreparedMessage) -> Reply<'_, Option<i64>> {
        Box::pin(async move {
            let (broker, id) = (running_broker(&self.0)?, message.id());
            let call =
                Call { body: message.body, ..inside(&broker, request::SEND_MESSAGE_V2, message.header) };
            let sent = send::send(&broker, &call).await?;
            if let Some(commit) = message.commit
                && let Some(half) = transaction::undecided(&broker, &call.header.topic, &id)
            {
                transaction::end(&broker, &half, commit, call.peer.address())?;
                broker.committed().await?;
            }
            Ok(Some(sent.queue_offset))
        })
    }
}

fn still_open(cause: CodedText) -> CodedText {
    coded!(
        "dead-letter-offset-not-saved",
        "the change was not saved, so the dead letters may be open again after a restart: {cause}",
        cause
    )
}

/// Waits for a consumer's response to a request that the broker has passed on.
async fn client_response<T: DeserializeOwned>(outcome: CodedOutcome) -> Result<T, Problem> {
    let reply =
        outcome.answer().await.map_err(|refusal| Problem::new(StatusCode::CONFLICT, refusal.remark))?;
    let text = match &reply.body {
        _ if reply.code != response::SUCCESS => {
            let (code, remark) = (reply.code, reply.remark.as_deref().unwrap_or_default());
            coded!("client-rejected", "the client responded with code {code}: {remark}", code, remark)
        }
        Body::One(body) => match crate::wire::fastjson::from_slice(body) {
            Ok(response) => return Ok(response),
            Err(cause) => coded!(
                "client-response-invalid",
                "cannot parse the client's response: {cause}",
                cause = CodedText::of_error(cause)
            ),
        },
        _ => coded!("client-response-empty", "the client's response is empty"),
    };
    Err(Problem::new(StatusCode::BAD_GATEWAY, text))
}
