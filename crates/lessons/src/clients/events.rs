//! Verifies the reports of a lesson's clients against the brokers' events. A claim holds only if both have exactly the same
//! deliveries, failures, acknowledgements and transaction decisions.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use rmq_lite_system::dial::ReservedPort;

use super::Message;
use crate::host::{Event, EventKind, EventReader, HostedBroker};

/// Something that both a client and a broker know.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    Delivered(MessagePosition),
    Failed(MessagePosition),
    Acknowledged(MessagePosition),
    /// About the half message at this physical offset.
    Decided {
        half: i64,
        commit: bool,
    },
}

/// Topic, queue and queue offset of a message.
type MessagePosition = (String, i32, i64);

impl Message {
    pub(super) fn position(&self) -> MessagePosition {
        (self.queue.topic.clone(), self.queue.queue_id, self.offset)
    }
}

/// Shared by all clients of a lesson.
#[derive(Clone, Default)]
pub(crate) struct Events(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    /// The brokers that have a reader, including those that have stopped.
    brokers: Vec<Weak<dyn HostedBroker>>,
    readers: Vec<EventReader>,
    /// The lesson's own clients, each with its consumer group; a producer's is empty.
    clients: Vec<(SocketAddr, String)>,
    /// Their ports. Events name a client only by its address, so the reader's client must never get one of these.
    ports: Vec<ReservedPort>,
    /// Their reports since the last comparison.
    reported: Vec<(SocketAddr, Fact)>,
}

impl Events {
    /// Keeps the port of one of the lesson's own clients until the lesson ends.
    pub(super) fn reserve(&self, port: ReservedPort) {
        self.0.borrow_mut().ports.push(port);
    }

    /// Follows a client that has connected to one of these brokers.
    pub(super) fn follow(&self, client: SocketAddr, group: &str, brokers: &[Arc<dyn HostedBroker>]) {
        let mut state = self.0.borrow_mut();
        state.clients.push((client, group.to_owned()));
        for broker in brokers {
            let weak = Arc::downgrade(broker);
            if !state.brokers.iter().any(|known| known.ptr_eq(&weak)) {
                state.brokers.push(weak);
                state.readers.push(broker.follow_events());
            }
        }
    }

    /// Says whether a client is one of the lesson's own.
    pub(crate) fn is_own(&self, client: SocketAddr) -> bool {
        self.0.borrow().clients.iter().any(|(own, _)| *own == client)
    }

    /// Notes a fact of which a broker must have an event.
    pub(super) fn report(&self, client: SocketAddr, fact: Fact) {
        self.0.borrow_mut().reported.push((client, fact));
    }

    /// Compares the reports since the last call with the events; the error names the first difference.
    pub(crate) fn confirm(&self) -> anyhow::Result<()> {
        let State { readers, clients, reported, .. } = &mut *self.0.borrow_mut();
        for event in readers.iter_mut().flat_map(|read| read()) {
            if !clients.contains(&(event.client, event.group.clone())) {
                continue;
            }
            for fact in facts(&event) {
                match reported.iter().position(|(client, known)| *client == event.client && *known == fact) {
                    Some(at) => drop(reported.remove(at)),
                    None => anyhow::bail!("a broker recorded the event {fact:?}, but no client reported it"),
                }
            }
        }
        reported.first().map_or(Ok(()), |(_, fact)| {
            anyhow::bail!("a client reported the event {fact:?}, but no broker recorded it")
        })
    }
}

fn facts(event: &Event) -> Vec<Fact> {
    let position = |offset| (event.topic.clone(), event.queue_id, offset);
    match event.kind {
        EventKind::Delivered { end, .. } => (event.offset..end).map(position).map(Fact::Delivered).collect(),
        EventKind::Failed => vec![Fact::Failed(position(event.offset))],
        EventKind::Acknowledged => vec![Fact::Acknowledged(position(event.offset))],
        EventKind::Decided { commit, .. } => vec![Fact::Decided { half: event.offset, commit }],
        EventKind::Committed | EventKind::ConsumerLeft => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A delivery counts only if the client and the broker both know of it.
    #[test]
    fn clients_and_brokers_must_agree() {
        let (events, client) = (Events::default(), SocketAddr::from(([127, 0, 0, 1], 1)));
        let (broker, pending) = std::sync::mpsc::channel();
        events.0.borrow_mut().readers.push(Box::new(move || pending.try_iter().collect()));
        events.follow(client, "readers", &[]);
        let deliver = || {
            let (kind, group) = (EventKind::Delivered { end: 1, messages: 1 }, "readers".to_owned());
            broker
                .send(Event { kind, client, group, topic: "orders".to_owned(), queue_id: 0, offset: 0 })
                .unwrap();
        };
        let difference = || events.confirm().unwrap_err().to_string();

        deliver();
        events.report(client, Fact::Delivered(("orders".to_owned(), 0, 0)));
        events.confirm().unwrap();

        deliver();
        assert_eq!(
            difference(),
            r#"a broker recorded the event Delivered(("orders", 0, 0)), but no client reported it"#
        );

        events.report(client, Fact::Failed(("orders".to_owned(), 0, 0)));
        assert_eq!(
            difference(),
            r#"a client reported the event Failed(("orders", 0, 0)), but no broker recorded it"#
        );
    }
}
