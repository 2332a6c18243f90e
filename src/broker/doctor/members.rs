//! Members of a consumer group that do not fit together. Heartbeats say what each of them wants.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::json;

use super::{Found, Look, listed};
use crate::broker::client::{ConsumerGroup, Member};
use crate::escape::shell_operand;
use crate::remoting::Protocol;
use crate::wire::body::heartbeat::{ConsumeType, MessageModel};
use crate::wire::body::pop::MessageRequestMode;

/// Members that subscribe to different topics or tags. The broker filters for all as the latest heartbeat says, and the members
/// divide the queues of each topic among all of them.
pub(super) fn subscriptions_differ(look: &Look<'_>) -> Vec<Found> {
    look.in_groups(|name, group| {
        let mut wishes: BTreeMap<u64, (&str, Vec<&str>)> = BTreeMap::new();
        for member in group.members.values() {
            if let Some(wish) = &member.wish {
                let (_, clients) = wishes.entry(wish.hash).or_insert((&*wish.subscriptions, Vec::new()));
                clients.push(&member.client_id);
            }
        }
        if wishes.len() < 2 {
            return None;
        }
        let mut wishes: Vec<_> = wishes.into_values().collect();
        wishes.sort_unstable();
        let told: Vec<_> = wishes.iter().map(|(wish, clients)| format!("{} to {wish}", clients[0])).collect();
        let sets: Vec<_> =
            wishes.iter().map(|(wish, clients)| json!({"subscriptions": wish, "clients": clients})).collect();
        Some(Found {
            subject: format!("group {name}"),
            detail: format!("the members of {name} do not subscribe to the same: {}", listed(&told)),
            remedy: "let all members of a group subscribe to the same topics and tags, and give another application a group \
                     of its own"
                .to_owned(),
            evidence: json!({"group": name, "sets": sets}),
        })
    })
}

/// Members of which some share the messages and others want all of them.
pub(super) fn message_models_differ(look: &Look<'_>) -> Vec<Found> {
    look.in_groups(|name, group| {
        let of = |model| {
            let wants = |member: &&Member| member.wish.as_ref().is_some_and(|it| it.message_model == model);
            group.members.values().find(wants).map(|member| member.client_id.clone())
        };
        let (sharing, taking_all) = (of(MessageModel::Clustering)?, of(MessageModel::Broadcasting)?);
        Some(Found {
            subject: format!("group {name}"),
            detail: format!(
                "{sharing} shares the messages of {name} with the others (CLUSTERING), and {taking_all} wants all of them \
                 (BROADCASTING)"
            ),
            remedy: "give consumers that want every message a group of their own".to_owned(),
            evidence: json!({"group": name, "clustering": sharing, "broadcasting": taking_all}),
        })
    })
}

/// Consumers on different connections that have one client id, so that each takes the queues of the other.
pub(super) fn client_id_shared(look: &Look<'_>) -> Vec<Found> {
    look.in_groups(|name, group| {
        if group.message_model == MessageModel::Broadcasting {
            return None;
        }
        let mut latest: HashMap<&str, &Member> = HashMap::new();
        // In the order in which the connections were made.
        let (one, other) = group.members.values().find_map(|member| {
            let former = latest.insert(&member.client_id, member)?;
            // A client that has connected anew is silent on its former connection.
            (former.last_update_ms > member.since_ms).then_some((former, member))
        })?;
        let (id, addresses) = (&one.client_id, [one.peer.address(), other.peer.address()]);
        Some(Found {
            subject: format!("group {name}"),
            detail: format!(
                "two consumers of {name} have the client id {id}, at {} and {}: both take the same queues",
                addresses[0], addresses[1]
            ),
            remedy: "give each process an instanceName of its own; containers may have the same address and process id"
                .to_owned(),
            evidence: json!({"group": name, "client_id": id, "addresses": addresses}),
        })
    })
}

/// More consumers than queues, where each queue has one.
pub(super) fn idle_consumers(look: &Look<'_>) -> Vec<Found> {
    if !look.broker.keys().namesrv_addrs().is_empty() {
        // Other brokers of the cluster may have queues for them.
        return Vec::new();
    }
    look.in_groups(|name, group| {
        let consumers: BTreeSet<&str> = group.members.values().map(|member| &*member.client_id).collect();
        let (topic, queues) = most_queues(look, name, group)?;
        let idle = consumers.len().checked_sub(queues).filter(|idle| *idle > 0)?;
        Some(Found {
            subject: format!("group {name}"),
            detail: format!(
                "{name} has {} consumers and {topic} {queues} {}: {idle} of them {} nothing",
                consumers.len(),
                if queues == 1 { "queue" } else { "queues" },
                if idle == 1 { "gets" } else { "get" }
            ),
            remedy: format!(
                "give {topic} at least as many queues as the group has consumers: `rmq-lite topic set --queues {} {}`",
                consumers.len(), shell_operand(&topic)
            ),
            evidence: json!({"group": name, "consumers": consumers.len(), "topic": topic, "queues": queues}),
        })
    })
}

/// Returns the topic of a group that has the most queues, if the members divide its queues among themselves.
fn most_queues(look: &Look<'_>, name: &str, group: &ConsumerGroup) -> Option<(String, usize)> {
    let divides = group.consume_type == ConsumeType::ConsumePassively
        && group.message_model == MessageModel::Clustering
        && group.members.values().all(|member| member.peer.protocol() == Protocol::Remoting);
    if !divides {
        return None;
    }
    let own: Vec<&String> = group.subscriptions.keys().filter(|topic| look.is_own(topic)).collect();
    if own.iter().any(|topic| look.broker.request_mode(topic, name).mode == MessageRequestMode::Pop) {
        return None;
    }
    let queues = own.into_iter().filter_map(|topic| {
        let config = look.broker.topics.get(topic)?;
        Some((config.topic_name.clone(), usize::try_from(config.read_queue_nums).ok()?))
    });
    queues.max_by_key(|(_, queues)| *queues)
}
