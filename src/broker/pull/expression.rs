//! Learns the expression of a pull whose subscription is newer than its group's.
//!
//! A push consumer's pull names only the version of its subscription; the expression comes with a heartbeat. Java clients
//! skip that heartbeat if they are sending another, and the next can be 30 s away. An older SQL92 expression must not be used
//! meanwhile: the consumer would pass messages that it wants, and commit their offsets.

use std::pin::pin;
use std::time::Duration;

use crate::broker::Broker;
use crate::remoting::Call;
use crate::wire::body::heartbeat::SubscriptionData;
use crate::wire::body::running::ConsumerRunningInfo;
use crate::wire::code::{request, response};
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::header::client::GetConsumerRunningInfoRequestHeader;
use crate::wire::header::pull::PullMessageRequestHeader;

/// How long a pull waits for a heartbeat before the broker asks the client. After a rebalance, pulls usually come first.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(500);
/// How long a pull waits for its turn to ask, and then for the client's response. With the 15 s for which a Java
/// consumer's pull is then held, the waits stay below its time-out of 30 s.
const RESPONSE_WAIT: Duration = Duration::from_secs(5);

type PullCall = Call<PullMessageRequestHeader>;

/// Returns when the group has the pull's subscription, when the broker has failed to get it, or when it stops.
pub(super) async fn learn(broker: &Broker, call: &PullCall) {
    tokio::select! {
        biased;
        () = until_known_or_stopping(broker, &call.header) => {}
        _ = ask_after_a_while(broker, call) => {}
    }
}

async fn until_known_or_stopping(broker: &Broker, header: &PullMessageRequestHeader) {
    loop {
        let mut heard = pin!(broker.consumers.heard());
        // From here on no heartbeat is missed.
        heard.as_mut().enable();
        let version =
            broker
                .consumers
                .with_subscription(&header.consumer_group, &header.topic, |known, _| known.data.sub_version);
        if broker.is_stopping() || !version.is_ok_and(|version| version < header.sub_version) {
            return;
        }
        heard.await;
    }
}

async fn ask_after_a_while(broker: &Broker, call: &PullCall) -> Option<()> {
    broker.clock.sleep(HEARTBEAT_WAIT).await;
    let (group, topic, peer) = (&call.header.consumer_group, &call.header.topic, call.peer.id());
    // A consumer has a pull for each of its queues, and one response serves them all.
    let asking = broker.consumers.asking(peer);
    let _turn = tokio::time::timeout(RESPONSE_WAIT, asking.lock()).await.ok()?;
    let subscription = ask(broker, call).await?;
    if broker.consumers.resubscribe(group, peer, &subscription) {
        broker.hold.wake_topic(topic);
    }
    Some(())
}

/// Asks the sender of a pull for its subscription. Clients ignore the ID, which a new connection has not told yet.
async fn ask(broker: &Broker, call: &PullCall) -> Option<SubscriptionData> {
    let group = &call.header.consumer_group;
    let client_id = broker.consumers.with_group(group, |known| {
        known.members.get(&call.peer.id()).map_or_default(|member| member.client_id.as_str().into())
    })?;
    let header = GetConsumerRunningInfoRequestHeader {
        consumer_group: group.clone(),
        client_id,
        jstack_enable: false,
    };
    let request = Request::new(request::GET_CONSUMER_RUNNING_INFO, &header);
    let answer =
        call.peer.call(request, RESPONSE_WAIT).await.ok().filter(|it| it.code == response::SUCCESS)?;
    let info: ConsumerRunningInfo = fastjson::from_slice(&answer.body).ok()?;
    info.subscription_set.into_iter().find(|data| call.header.topic == data.topic)
}
