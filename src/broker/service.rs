//! The broker's side of its connections ([`Service`]) and of the NameServer in the same process ([`Neighbour`]).

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::role::Role;
use super::{Broker, faulty};
use crate::namesrv::{FirstSight, Neighbour, Requester};
use crate::remoting::treatment::Treatment;
use crate::remoting::{Answer, Peer, Purpose, Refusal, Service};
use crate::wire::code::request;
use crate::wire::command::Command;

impl Service for Broker {
    fn disconnected(&self, peer: &Arc<Peer>) {
        self.client_gone(peer);
        self.lite_peer_gone(peer);
    }

    #[inline]
    fn heard(&self, command: &Command, peer: &Peer) -> Option<u64> {
        self.note_request(command, peer)
    }

    #[inline]
    fn admit(&self, command: &Command, peer: &Peer) -> Result<(), Refusal> {
        if let Role::Slave(slave) = &self.role
            && !self.acl().is_enforcing()
        {
            slave.check_unprotected(command.code)?;
        }
        if self.acl().is_active() {
            return self.check_access(command, peer);
        }
        self.admit_slave(command, false, peer);
        Ok(())
    }

    #[inline]
    fn joins_burst(&self, code: i32) -> bool {
        matches!(code, request::SEND_MESSAGE | request::SEND_MESSAGE_V2)
    }

    fn end_burst(&self) {
        self.store.announce_deferred();
    }

    fn answered(&self, opaque: i32, heard_ns: u64, answer: &Answer, peer: &Peer) {
        self.note_answer(opaque, heard_ns, answer, peer);
    }

    fn treatment(self: &Arc<Self>, command: &Command, peer: &Arc<Peer>) -> Treatment {
        faulty::treatment(self, command, peer)
    }

    fn unsupported(&self, code: i32, peer: &Peer) {
        self.unsupported.record("broker", code, peer);
    }

    fn mistaken(&self, peer: &Peer, wanted: Purpose) {
        self.client_mistaken(Purpose::Broker, wanted, peer.address(), peer.local_address().port());
    }
}

impl Neighbour for Broker {
    fn first_sight(&self, topic: &str, peer: &Peer) -> Option<FirstSight> {
        self.offer_topic(topic, peer, Requester::Consumer)
    }

    fn first_sight_by(&self, topic: &str, peer: &Peer, requester: Requester) -> Option<FirstSight> {
        self.offer_topic(topic, peer, requester)
    }

    fn route_sent(&self, topic: &str, peer: &Peer) {
        self.first_use.answered(topic, peer);
    }

    fn registration_in_flight(&self) -> Option<BoxFuture<'static, ()>> {
        self.registration.in_flight()
    }

    fn unsupported_at_name_server(&self, code: i32, peer: &Peer) -> bool {
        self.unsupported.record("NameServer", code, peer);
        true
    }

    fn reachable_address(&self, broker_addr: &str, peer: &Peer) -> Option<String> {
        if broker_addr != self.address().registered() {
            return None;
        }
        let address = self.address().for_peer(peer);
        if self.address().is_out_of_reach(peer) {
            self.client_misled(peer.address(), &address);
        }
        Some(address)
    }

    fn mistaken_at_name_server(&self, peer: &Peer, wanted: Purpose) {
        self.client_mistaken(Purpose::NameServer, wanted, peer.address(), peer.local_address().port());
    }
}
