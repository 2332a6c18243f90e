//! Members of a consumer group that do not fit together. Heartbeats say what each of them wants.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::json;

use super::{Look, Symptom, listed, subject};
use crate::broker::client::{ConsumerGroup, Member};
use crate::collect::CollectTree as _;
use crate::escape::shell_operand;
use crate::remoting::Protocol;
use crate::wire::body::heartbeat::{ConsumeType, MessageModel};
use crate::wire::body::pop::MessageRequestMode;
use rmq_lite_text::coded;

/// Members that subscribe to different topics or tags. The broker filters for all as the latest heartbeat says, and the members
/// divide the queues of each topic among all of them.
pub(super) fn subscriptions_differ(look: &Look<'_>) -> Vec<Symptom> {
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
        let told: Vec<_> = wishes
            .iter()
            .map(|(wish, clients)| {
                coded!(
                    "client-subscriptions",
                    "\"{client}\" subscribes to {subscriptions}",
                    client = clients[0],
                    subscriptions = wish
                )
            })
            .collect();
        let sets: Vec<_> =
            wishes.iter().map(|(wish, clients)| json!({"subscriptions": wish, "clients": clients})).collect();
        Some(Symptom {
            subject: subject::group(name),
            detail: coded!(
                "subscriptions-differ",
                "the consumers in group \"{group}\" have different subscriptions: {members}",
                group = name,
                members = listed(&told)
            ),
            remedy: coded!(
                "remedy-align-subscriptions",
                "subscribe every consumer in the group to the same topics and tags, and give each \
                 application its own group"
            ),
            evidence: json!({"group": name, "sets": sets}),
        })
    })
}

/// Members of which some share the messages and others want all of them.
pub(super) fn message_models_differ(look: &Look<'_>) -> Vec<Symptom> {
    look.in_groups(|name, group| {
        let of = |model| {
            let wants = |member: &&Member| member.wish.as_ref().is_some_and(|it| it.message_model == model);
            group.members.values().find(wants).map(|member| member.client_id.clone())
        };
        let (sharing, taking_all) = (of(MessageModel::Clustering)?, of(MessageModel::Broadcasting)?);
        Some(Symptom {
            subject: subject::group(name),
            detail: coded!(
                "message-models-differ",
                "group \"{group}\" mixes message models: \"{clustering}\" uses CLUSTERING and \
                 \"{broadcasting}\" uses BROADCASTING",
                clustering = sharing,
                group = name,
                broadcasting = taking_all
            ),
            remedy: coded!(
                "remedy-separate-broadcasting",
                "move the broadcasting consumers to their own group"
            ),
            evidence: json!({"group": name, "clustering": sharing, "broadcasting": taking_all}),
        })
    })
}

/// Consumers on different connections that have one client id, so that each takes the queues of the other.
pub(super) fn client_id_shared(look: &Look<'_>) -> Vec<Symptom> {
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
        Some(Symptom {
            subject: subject::group(name),
            detail: coded!(
                "client-id-shared",
                "two consumers in group \"{group}\" share the client ID \"{client_id}\" ({first} and \
                 {second}), so both consume the same queues",
                group = name,
                client_id = id,
                first = addresses[0],
                second = addresses[1]
            ),
            remedy: coded!(
                "remedy-set-instance-name",
                "set a unique instanceName in each process; containers can have the same IP address and \
                 process ID"
            ),
            evidence: json!({"group": name, "client_id": id, "addresses": addresses}),
        })
    })
}

/// More consumers than queues, where each queue has one.
pub(super) fn idle_consumers(look: &Look<'_>) -> Vec<Symptom> {
    if !look.broker.keys().namesrv_addrs().is_empty() {
        // Other brokers of the cluster may have queues for them.
        return Vec::new();
    }
    look.in_groups(|name, group| {
        let consumers: BTreeSet<&str> =
            group.members.values().map(|member| &*member.client_id).collect_tree();
        let (topic, queues) = most_queues(look, name, group)?;
        let idle = consumers.len().checked_sub(queues).filter(|idle| *idle > 0)?;
        let idle = match idle {
            1 => coded!("one-consumer-idle", "1 consumer is idle"),
            count => coded!("several-consumers-idle", "{count} consumers are idle", count),
        };
        let queue_count = match queues {
            1 => coded!("count-one-queue", "1 queue"),
            count => coded!("count-queues", "{count} queues", count),
        };
        Some(Symptom {
            subject: subject::group(name),
            detail: coded!(
                "idle-consumers",
                "group \"{group}\" has {consumers} consumers, but topic \"{topic}\" has only {queues}, so \
                 {idle}",
                group = name,
                consumers = consumers.len(),
                topic,
                queues = queue_count,
                idle
            ),
            remedy: coded!(
                "remedy-add-queues",
                "give topic \"{topic}\" at least one queue per consumer: `rmq-lite topic set --queues \
                 {queues} {topic_argument}`",
                topic,
                queues = consumers.len(),
                topic_argument = shell_operand(&topic)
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
    let own: Vec<&str> = group.topics().filter(|topic| look.is_own(topic)).collect();
    if own.iter().any(|topic| look.broker.request_mode(topic, name).mode == MessageRequestMode::Pop) {
        return None;
    }
    let queues = own.into_iter().filter_map(|topic| {
        let config = look.broker.topics.get(topic)?;
        Some((config.topic_name.clone(), usize::try_from(config.read_queue_nums).ok()?))
    });
    queues.max_by_key(|(_, queues)| *queues)
}
