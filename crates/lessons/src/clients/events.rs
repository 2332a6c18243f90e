//! The brokers' side of a lesson. A claim is worked out from what its clients were given and have answered; it holds only if the
//! brokers' events say exactly the same: no delivery, failure, acknowledgement or decision more, and none less.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Message;
use crate::broker::Broker;
use crate::broker::event::{Event, Names, Subscription, What};

/// Something that both a client and a broker know.
#[derive(Debug, PartialEq, Eq)]
pub(in super::super) enum Fact {
    Delivered(Place),
    Failed(Place),
    Acknowledged(Place),
    /// About the half message at this physical offset.
    Decided {
        half: i64,
        commit: bool,
    },
}

/// Topic, queue and queue offset of a message.
type Place = (String, i32, i64);

impl Message {
    pub(super) fn place(&self) -> Place {
        (self.queue.topic.clone(), self.queue.queue_id, self.offset)
    }
}

/// Shared by all clients of a lesson.
#[derive(Clone, Default)]
pub(in super::super) struct Events(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Also of brokers that have ended since.
    subscriptions: Vec<(Weak<Broker>, Subscription)>,
    /// The lesson's own clients, each with its consumer group; a producer's is empty.
    clients: Vec<(SocketAddr, String)>,
    /// What they have reported since the last comparison.
    reported: Vec<(SocketAddr, Fact)>,
}

impl Events {
    /// Follows a client that has connected to one of these brokers.
    pub(super) fn follow(&self, client: SocketAddr, group: &str, brokers: &[Arc<Broker>]) {
        let mut state = self.0.lock();
        state.clients.push((client, group.to_owned()));
        for broker in brokers {
            if state.subscriptions.iter().all(|(known, _)| known.as_ptr() != Arc::as_ptr(broker)) {
                state.subscriptions.push((Arc::downgrade(broker), broker.subscribe()));
            }
        }
    }

    /// Says whether a client is one of the lesson's own.
    pub(in super::super) fn is_own(&self, client: SocketAddr) -> bool {
        self.0.lock().clients.iter().any(|(own, _)| *own == client)
    }

    /// Notes what a client knows to have happened.
    pub(super) fn report(&self, client: SocketAddr, fact: Fact) {
        self.0.lock().reported.push((client, fact));
    }

    /// Compares what was reported since the last call with the events; the error names the first difference.
    pub(in super::super) fn confirm(&self) -> anyhow::Result<()> {
        let State { subscriptions, clients, reported } = &mut *self.0.lock();
        let news = subscriptions.iter_mut().flat_map(|(_, events)| std::iter::from_fn(|| events.read()));
        for (event, names) in news.flat_map(|news| news.events) {
            if !clients.contains(&(names.client, names.group.to_string())) {
                continue;
            }
            for fact in facts(&event, &names) {
                match reported.iter().position(|(client, known)| *client == names.client && *known == fact) {
                    Some(at) => drop(reported.remove(at)),
                    None => anyhow::bail!("no client knows of the event {fact:?}"),
                }
            }
        }
        reported.first().map_or(Ok(()), |(_, fact)| anyhow::bail!("no broker has the event {fact:?}"))
    }
}

fn facts(event: &Event, names: &Names) -> Vec<Fact> {
    let place = |offset| (names.topic.to_string(), event.queue_id, offset);
    match event.what {
        What::Delivered => (event.from..event.to).map(|offset| Fact::Delivered(place(offset))).collect(),
        What::Failed { .. } => vec![Fact::Failed(place(event.from))],
        What::Acknowledged => vec![Fact::Acknowledged(place(event.from))],
        What::Decided { commit, .. } => vec![Fact::Decided { half: event.from, commit }],
        What::Committed | What::Member { .. } | What::Stopping => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::{Lesson, settings};
    use super::super::{Consumer, Producer, World};
    use super::*;
    use crate::server::Server;

    /// A delivery counts only if the client and the broker both know of it.
    #[tokio::test]
    async fn clients_and_brokers_must_agree() {
        let settings = settings(Lesson::Ordered, None).unwrap();
        let server = Server::start(settings.clone()).await.unwrap();
        let world = World::of(&server, &settings.broker.broker_name).unwrap();
        let queue = world.topic("orders", 1).await.unwrap().remove(0);
        Producer::join(&world, "shop", "shops").await.unwrap().send(&queue, "A", "1").await.unwrap();
        let reader = Consumer::join(&world, "reader", "readers", "orders").await.unwrap();
        let difference = || world.events.confirm().unwrap_err().to_string();

        let message = reader.next(&queue).await.unwrap();
        world.events.confirm().unwrap();

        reader.next(&queue).await.unwrap();
        world.events.0.lock().reported.clear();
        assert_eq!(difference(), r#"no client knows of the event Delivered(("orders", 0, 0))"#);

        reader.line.report(Fact::Failed(message.place()));
        assert_eq!(difference(), r#"no broker has the event Failed(("orders", 0, 0))"#);
        server.stop().await;
    }
}
