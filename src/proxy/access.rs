//! The check before every call of the messaging service, and the permission of each method. Mirrors `AuthenticationPipeline`
//! and `AuthorizationPipeline`.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use rmq_lite_acl::permissions::{Visit, of_message, sending_to};
use rmq_lite_acl::{Acl, Actions, Caller, Denial, Identity, Need, Proof, Request, Source};
use rmq_lite_protocol::signature::{DATE_TIME, GrpcAuthorization};

use super::apache_needs;
use super::caller::Ends;
use super::handle::Handle;
use super::status::Failure;
use super::v2::{self, ClientType, Code, settings::PubSub};
use crate::broker::Broker;

/// Visits what a request needs; `None` if it cannot be decoded, which the service then reports.
type Needs = fn(&Broker, Bytes, Visit<'_>) -> Option<Result<(), Denial>>;

/// Every method of the service. One that is not listed is not served while access control is on.
pub(super) const METHODS: [(&str, Needs); 17] = [
    ("SendMessage", |_, bytes, visit| {
        let messages = decode::<v2::SendMessageRequest>(bytes)?.messages;
        Some(messages.iter().try_for_each(|message| visit(sending_to(name(message.topic.as_ref())))))
    }),
    ("RecallMessage", |_, bytes, visit| {
        Some(publishing(decode::<v2::RecallMessageRequest>(bytes)?.topic, visit))
    }),
    ("EndTransaction", |_, bytes, visit| {
        Some(publishing(decode::<v2::EndTransactionRequest>(bytes)?.topic, visit))
    }),
    ("QueryRoute", |_, bytes, visit| {
        let topic = decode::<v2::QueryRouteRequest>(bytes)?.topic;
        Some(visit(Need::topic(name(topic.as_ref()), Actions::PUB.or(Actions::SUB))))
    }),
    ("QueryAssignment", |_, bytes, visit| {
        decode(bytes).map(|it: v2::QueryAssignmentRequest| consuming(it.group, it.topic, visit))
    }),
    ("ReceiveMessage", |_, bytes, visit| {
        let request = decode::<v2::ReceiveMessageRequest>(bytes)?;
        Some(consuming(request.group, request.message_queue.and_then(|queue| queue.topic), visit))
    }),
    ("AckMessage", |_, bytes, visit| {
        decode(bytes).map(|it: v2::AckMessageRequest| consuming(it.group, it.topic, visit))
    }),
    ("ChangeInvisibleDuration", |_, bytes, visit| {
        decode(bytes).map(|it: v2::ChangeInvisibleDurationRequest| consuming(it.group, it.topic, visit))
    }),
    ("ForwardMessageToDeadLetterQueue", |broker, bytes, visit| {
        let request = decode::<v2::ForwardMessageToDeadLetterQueueRequest>(bytes)?;
        let offset =
            Handle::of_client(broker, &request.receipt_handle).ok().and_then(|it| it.physical_offset);
        let group = name(request.group.as_ref()).to_owned();
        Some(consuming(request.group, request.topic, visit).and_then(|()| {
            let Some(offset) = offset else { return Ok(()) };
            broker.with_acl_context(|context| of_message(offset.0, &group, Actions::SUB, context, visit))
        }))
    }),
    ("SyncLiteSubscription", |_, bytes, visit| {
        decode(bytes).map(|it: v2::SyncLiteSubscriptionRequest| consuming(it.group, it.topic, visit))
    }),
    ("Heartbeat", |_, bytes, visit| {
        let request = decode::<v2::HeartbeatRequest>(bytes)?;
        let is_producer = request.client_type() == ClientType::Producer;
        Some(in_group(request.group.filter(|_| !is_producer), visit))
    }),
    ("NotifyClientTermination", |_, bytes, visit| {
        Some(in_group(decode::<v2::NotifyClientTerminationRequest>(bytes)?.group, visit))
    }),
    // Each of its settings is checked when it arrives.
    ("Telemetry", NOTHING),
    // These are not implemented.
    ("PullMessage", NOTHING),
    ("UpdateOffset", NOTHING),
    ("GetOffset", NOTHING),
    ("QueryOffset", NOTHING),
];

const NOTHING: Needs = |_, _, _| Some(Ok(()));

/// An authenticated call. The port adds it to a telemetry stream's request.
#[derive(Clone)]
pub(super) struct Admitted {
    acl: Arc<Acl>,
    identity: Identity,
    source: Source,
    method: &'static str,
    needs: Needs,
}

impl Admitted {
    /// Checks the signature of a call, before its body is read.
    pub(super) fn new(
        acl: &Arc<Acl>,
        method: &str,
        headers: &http::HeaderMap,
        ends: Ends,
    ) -> Result<Self, Failure> {
        let unknown = || Failure::new(Code::NotImplemented, "the messaging service has no such method");
        let &(method, needs) = METHODS.iter().find(|(known, _)| *known == method).ok_or_else(unknown)?;
        let header =
            |name| headers.get(name).map(|value| str::from_utf8(value.as_bytes()).unwrap_or_default());
        let authorization =
            match header("authorization").filter(|it| !it.is_empty()).map(GrpcAuthorization::parse) {
                Some(Ok(_)) if acl.is_enforcing() && header(DATE_TIME).is_none() => {
                    Err("datetime is null.".to_owned())
                }
                Some(Err(_)) if !acl.is_enforcing() => Ok(GrpcAuthorization::default()),
                parsed => parsed.unwrap_or(Ok(GrpcAuthorization::default())),
            };
        let GrpcAuthorization { access_key, signature } =
            authorization.map_err(|it| Failure::new(Code::Unauthorized, it))?;
        let source = Source { connected: ends.connected, claimed: ends.remote.ip() };
        let proof = Proof::Grpc { date_time: header(DATE_TIME).unwrap_or_default(), signature };
        let identity =
            acl.authenticate(&Caller { name: access_key, proof, source, request: Request::Grpc(method) })?;
        Ok(Self { acl: acl.clone(), identity, source, method, needs })
    }

    /// Checks the call's only request, which has no prefix.
    pub(super) fn check(&self, broker: &Broker, request: Bytes) -> Result<(), Failure> {
        if self.acl.audit().is_recording() {
            self.acl.record(&self.identity, &mut |visit| {
                (self.needs)(broker, request.clone(), visit);
                apache_needs::visit_topic(self.method, request.clone(), visit);
            });
        }
        let checked = (self.needs)(broker, request, &mut |need| self.acl.authorize(&self.identity, &need));
        Ok(checked.unwrap_or(Ok(()))?)
    }

    /// Checks the settings on a telemetry stream, against the user's present policies.
    pub(super) fn check_settings(&self, settings: &v2::Settings) -> Result<(), Failure> {
        let (name, request) = (self.identity.name(), Request::Grpc("Telemetry"));
        let identity =
            self.acl.authenticate(&Caller { name, proof: Proof::Earlier, source: self.source, request })?;
        if self.acl.audit().is_recording() {
            self.acl.record(&identity, &mut |visit| drop(in_settings(settings, visit)));
        }
        Ok(in_settings(settings, &mut |need| self.acl.authorize(&identity, &need))?)
    }
}

fn in_settings(settings: &v2::Settings, visit: Visit<'_>) -> Result<(), Denial> {
    match &settings.pub_sub {
        Some(PubSub::Publishing(it)) => it.topics.iter().try_for_each(|topic| visit(sending_to(&topic.name))),
        Some(PubSub::Subscription(it)) => {
            visit(Need::group(name(it.group.as_ref()), Actions::SUB))?;
            let mut topics = it.subscriptions.iter().map(|entry| name(entry.topic.as_ref()));
            topics.try_for_each(|topic| visit(Need::topic(topic, Actions::SUB)))
        }
        None => Ok(()),
    }
}

impl From<Denial> for Failure {
    fn from(denial: Denial) -> Self {
        Self::new(Code::Unauthorized, denial.remark())
    }
}

fn decode<M: Message + Default>(bytes: Bytes) -> Option<M> {
    M::decode(bytes).ok()
}

fn name(resource: Option<&v2::Resource>) -> &str {
    resource.map_or("", |resource| &resource.name)
}

fn publishing(topic: Option<v2::Resource>, visit: Visit<'_>) -> Result<(), Denial> {
    visit(Need::topic(name(topic.as_ref()), Actions::PUB))
}

fn in_group(group: Option<v2::Resource>, visit: Visit<'_>) -> Result<(), Denial> {
    match name(group.as_ref()) {
        "" => Ok(()),
        group => visit(Need::group(group, Actions::SUB)),
    }
}

fn consuming(
    group: Option<v2::Resource>,
    topic: Option<v2::Resource>,
    visit: Visit<'_>,
) -> Result<(), Denial> {
    let group = name(group.as_ref());
    visit(Need::group(group, Actions::SUB))?;
    visit(Need::topic(rmq_lite_protocol::name::normal_topic(name(topic.as_ref()), group), Actions::SUB))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_has_a_permission() {
        let described = prost_types::FileDescriptorSet::decode(crate::proxy::schema::DESCRIBED).unwrap();
        let services = described.file.iter().flat_map(|file| &file.service);
        let service = services.into_iter().find(|service| service.name() == "MessagingService").unwrap();
        for method in &service.method {
            assert!(METHODS.iter().any(|(name, _)| *name == method.name()), "{}", method.name());
        }
        assert_eq!(service.method.len(), METHODS.len());
    }
}
