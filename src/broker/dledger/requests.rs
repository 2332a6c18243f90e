//! What being a member of a Raft group means for requests, and the request by which `rmq-lite raft` steers the group.
//!
//! Only the leader takes what changes something, and it answers when a majority has the change. Sends wait for that by their
//! receipt, changes of tables by [`Saving::now`](crate::broker::settings::saving::Saving::now), the others here. A leader whose
//! lease has run out serves no reads: another one may have been elected.

use std::sync::Arc;

use crate::broker::Broker;
use crate::header;
use crate::remoting::routes::{Handler, Lane};
use crate::remoting::{Call, Outcome, Peer, Refusal, Routes};
use crate::wire::code::{request, response};
use crate::wire::command::{Command, Reply};
use crate::wire::fields::ByteString;

/// Shows or changes the group; answered with a [`crate::raft::Status`]. Apache has no such request, and no use for the code.
pub const STEER_GROUP: i32 = 51_900;

/// Requests beside those of [`Lane::Write`] that a follower refuses, although a slave does not.
const FOR_THE_LEADER: [i32; 6] = [
    request::UPDATE_CONSUMER_OFFSET,
    request::LOCK_BATCH_MQ,
    request::POP_MESSAGE,
    request::CLONE_GROUP_OFFSET,
    request::UPDATE_AND_GET_GROUP_FORBIDDEN,
    request::CLEAN_UNUSED_TOPIC,
];
/// Requests that store a message of the broker's own.
const STORING: [i32; 7] = [
    request::CONSUMER_SEND_MSG_BACK,
    request::END_TRANSACTION,
    request::RESUME_CHECK_HALF_MESSAGE,
    request::RECALL_MESSAGE,
    request::ACK_MESSAGE,
    request::BATCH_ACK_MESSAGE,
    request::CHANGE_MESSAGE_INVISIBLETIME,
];

header! {
    /// [`STEER_GROUP`]; without any field it only shows.
    SteerGroupRequestHeader {
        /// A new member, as in `dLegerPeers`.
        "add" => add: Option<ByteString>,
        /// The name of a member.
        "remove" => remove: Option<ByteString>,
        /// The name of the next leader, or `*` for the best one.
        "transfer" => transfer: Option<ByteString>,
    }
}

/// Makes the request table of a member of that of a plain broker.
pub fn of_a_member(routes: Routes<Broker>) -> Routes<Broker> {
    routes.around(serve).on(STEER_GROUP, Lane::Admin, steer_group).resetting_when_killed()
}

fn serve(
    lane: Lane,
    handler: &Handler<Broker>,
    broker: &Arc<Broker>,
    command: Command,
    peer: &Arc<Peer>,
) -> Outcome {
    let code = command.code;
    let stores = STORING.contains(&code);
    if broker.is_slave() {
        if lane == Lane::Write || stores || FOR_THE_LEADER.contains(&code) {
            return Outcome::Now(Err(broker.not_leader().into()));
        }
        if code == request::SET_MESSAGE_REQUEST_MODE {
            // Tools tell every broker of a cluster, and stop at the first refusal.
            return Outcome::Now(Ok(Reply::success()));
        }
    } else if (lane == Lane::Read || matches!(code, request::QUERY_CONSUMER_OFFSET | request::LOCK_BATCH_MQ))
        && broker.has_lost_lease()
    {
        return Outcome::Now(Err(broker.not_leader().into()));
    }
    if !stores {
        return handler(broker, command, peer);
    }
    let half_at = command.fields.get("commitLogOffset").and_then(|at| at.parse().ok());
    let outcome = if half_at.is_some_and(|at| broker.store.is_uncommitted(at)) {
        // A producer has answered a check sooner than the group took the half message's new copy.
        let (handler, broker, peer) = (handler.clone(), broker.clone(), peer.clone());
        Outcome::later(async move {
            broker.committed().await?;
            handler(&broker, command, &peer).answer().await
        })
    } else if command.is_oneway() {
        return handler(broker, command, peer);
    } else {
        handler(broker, command, peer)
    };
    let broker = broker.clone();
    let committed = broker.committed();
    Outcome::later(async move {
        let is_done = matches!(outcome, Outcome::Now(_));
        let reply = outcome.answer().await?;
        committed.await?;
        if !is_done {
            broker.committed().await?;
        }
        Ok(reply)
    })
}

fn steer_group(broker: &Arc<Broker>, call: Call<SteerGroupRequestHeader>) -> Outcome {
    let member = broker.member().cloned();
    let steered = async move {
        let member = member.ok_or("this broker is not a member of a Raft group")?;
        let SteerGroupRequestHeader { add, remove, transfer } = call.header;
        if let Some(peer) = add {
            member.add(peer.parse()?).await?;
        }
        if let Some(name) = remove {
            member.remove(name.to_string()).await?;
        }
        if let Some(name) = transfer {
            member.transfer((name != "*").then(|| name.to_string())).await?;
        }
        serde_json::to_string(&member.status()).map_err(|cause| cause.to_string())
    };
    Outcome::later(async {
        let status = steered.await.map_err(|why: String| Refusal::new(response::SYSTEM_ERROR, why))?;
        Ok(Reply::success().body(status))
    })
}
