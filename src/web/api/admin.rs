//! The operations that a server and `rmq-lite console` share. Each handler passes its request to an [`Admin`].

use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use axum::{Extension, Json};
use bytes::Bytes;
use rmq_lite_admin::list::ListQuery;
use rmq_lite_admin::model::{
    CloneGroupRequest, ConsumeRequest, GroupSettings, LiteTopicsQuery, MessageDocument, Overview,
    OverviewQuery, PartlySent, ResendRequest, ResetOffsetsRequest, TopicRequest,
};
use rmq_lite_admin::{Admin, Problem, parse_messages};

use super::conditions::span;
use super::extract::{InPath, InQuery, JsonBody};
use super::resource::{Either, JSON, Resource};

type Interface = Extension<Arc<Admin>>;
/// A topic or a group in the path.
type Name = InPath<String>;
/// A group and a client in the path.
type Names = InPath<(String, String)>;

/// Returns the operations; their router needs an `Arc<Admin>` as an extension.
pub(super) fn resource() -> Resource<()> {
    Resource::new()
        .on(Method::GET, "/overview", "Returns the data of the console's Overview page", overview)
        .on(Method::GET, "/cluster", "Returns the server and its brokers", async |admin: Interface| {
            admin.cluster().await.map(Json)
        })
        .and(topics())
        .and(groups())
        .and(clients())
        .and(dead_letters())
        .on(
            Method::POST,
            "/messages",
            "Sends one message, or a list in order, stopping at the first that is rejected. The request \
             body is limited to 64 KiB",
            async |admin: Interface, body: Bytes| admin.send(&parse_messages(&body)?).await.map(Json),
        )
        .takes::<Either<MessageDocument, Vec<MessageDocument>>>(JSON)
        .takes::<String>("application/jsonl")
        .takes::<String>("application/yaml")
        .rejects::<PartlySent>(StatusCode::BAD_REQUEST, "A message is invalid, or was rejected")
}

async fn overview(
    admin: Interface,
    InQuery(query): InQuery<OverviewQuery>,
) -> Result<Json<Overview>, Problem> {
    let wait = span("wait", query.wait.as_deref(), Duration::ZERO)?;
    admin.overview(query.since.as_deref(), wait, query.lists.unwrap_or(true)).await.map(Json)
}

fn topics() -> Resource<()> {
    Resource::new()
        .on(
            Method::GET,
            "/topics",
            "Lists topics. With the header `Cache-Control: max-age=SECONDS`, the rows may be those of an overview of that age",
            async |admin: Interface, InQuery(query): InQuery<ListQuery>| admin.topics(query).await.map(Json),
        )
        .on(
            Method::GET,
            "/topics/{topic}",
            "Returns a topic with its queues and consumer groups",
            async |admin: Interface, InPath(topic): Name| admin.topic(&topic).await.map(Json),
        )
        .on(
            Method::GET,
            "/topics/{topic}/lite-topics",
            "Returns a page of the lite topics of a parent topic, with the lag and the subscribers of each group",
            async |admin: Interface, InPath(topic): Name, InQuery(query): InQuery<LiteTopicsQuery>| {
                admin.lite_topics(&topic, &query).await.map(Json)
            },
        )
        .on(
            Method::PUT,
            "/topics/{topic}",
            "Creates or changes a topic, as `mqadmin updateTopic` does",
            async |admin: Interface, InPath(topic): Name, JsonBody(request): JsonBody<TopicRequest>| {
                admin.put_topic(&topic, &request).await.map(Json)
            },
        )
        .on(
            Method::DELETE,
            "/topics/{topic}",
            "Deletes a topic with its messages and consumer offsets",
            async |admin: Interface, InPath(topic): Name| admin.delete_topic(&topic).await.map(Json),
        )
}

fn groups() -> Resource<()> {
    Resource::new()
        .on(
            Method::GET,
            "/groups",
            "Lists consumer groups. With the header `Cache-Control: max-age=SECONDS`, the rows may be those of an overview of that age",
            async |admin: Interface, InQuery(query): InQuery<ListQuery>| admin.groups(query).await.map(Json),
        )
        .on(
            Method::GET,
            "/groups/{group}",
            "Returns a consumer group with its clients and its progress in each queue",
            async |admin: Interface, InPath(group): Name| admin.group(&group).await.map(Json),
        )
        .on(
            Method::PUT,
            "/groups/{group}",
            "Creates or changes a consumer group, as `mqadmin updateSubGroup` does",
            async |admin: Interface, InPath(group): Name, JsonBody(settings): JsonBody<GroupSettings>| {
                admin.put_group(&group, &settings).await.map(Json)
            },
        )
        .on(
            Method::DELETE,
            "/groups/{group}",
            "Deletes an offline group with its offsets and retries",
            async |admin: Interface, InPath(group): Name| admin.delete_group(&group).await.map(Json),
        )
        .on(
            Method::POST,
            "/groups/{group}/offsets",
            "Resets a group's offsets in a topic, whether the group is online or offline. To undo the \
             reset, send the returned `before` values as `offsets`",
            async |admin: Interface,
                   InPath(group): Name,
                   JsonBody(request): JsonBody<ResetOffsetsRequest>| {
                admin.reset_offsets(&group, &request).await.map(Json)
            },
        )
        .on(
            Method::POST,
            "/groups/{group}/clone",
            "Creates a copy of a group, with the same settings and offsets",
            async |admin: Interface, InPath(group): Name, JsonBody(request): JsonBody<CloneGroupRequest>| {
                admin.clone_group(&group, &request.to).await.map(Json)
            },
        )
}

fn clients() -> Resource<()> {
    Resource::new()
        .on(
            Method::GET,
            "/clients",
            "Lists connected producers and consumers, sorted by ID",
            async |admin: Interface| admin.clients().await.map(Json),
        )
        .on(
            Method::GET,
            "/groups/{group}/clients/{client}",
            "Returns the state that a consumer reports; `client` is its `client_id`",
            async |admin: Interface, InPath((group, client)): Names| {
                admin.running_client(&group, &client).await.map(Json)
            },
        )
        .on(
            Method::POST,
            "/groups/{group}/clients/{client}/consume",
            "Delivers a message to one consumer now, without changing the group's offsets",
            async |admin: Interface,
                   InPath((group, client)): Names,
                   JsonBody(request): JsonBody<ConsumeRequest>| {
                admin.consume(&group, &client, &request.id).await.map(Json)
            },
        )
}

fn dead_letters() -> Resource<()> {
    Resource::new()
        .on(
            Method::GET,
            "/dead-letters",
            "Lists dead-letter queues, named by their groups",
            async |admin: Interface, InQuery(query): InQuery<ListQuery>| {
                admin.dead_letters(query).await.map(Json)
            },
        )
        .on(
            Method::GET,
            "/dead-letters/{group}",
            "Returns the original topics of a group's open dead letters, and the groups that consume \
             those topics",
            async |admin: Interface, InPath(group): Name| admin.dead_letter_origins(&group).await.map(Json),
        )
        .on(
            Method::POST,
            "/dead-letters/{group}/resend",
            "Resends a group's open dead letters, even while it is offline: to their original topics, \
             where every group receives them again, or only to their own group. They stay in the \
             dead-letter queue, but are no longer open",
            async |admin: Interface, InPath(group): Name, JsonBody(request): JsonBody<ResendRequest>| {
                admin.resend(&group, request).await.map(Json)
            },
        )
        .on(
            Method::POST,
            "/dead-letters/{group}/purge",
            "Purges a group's open dead letters, as `rmq-lite dlq purge` does. They are no longer open, \
             but stay stored until they expire",
            async |admin: Interface, InPath(group): Name| admin.purge(&group).await.map(Json),
        )
}
