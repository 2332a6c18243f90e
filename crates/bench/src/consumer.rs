//! One pulling connection: at most one pull per queue in flight, several queues side by side.
//!
//! Takes a connection and its share of the queues; returns an [`Outcome`]. Unless it is an orderly consumer it sends no
//! heartbeats and commits no offsets: each pull carries its own subscription, so the server's cost is the pull alone. A
//! run that looks for stamped bodies records the time from send to receipt; any other records the time of each pull.

use std::collections::VecDeque;
use std::time::Duration;

use super::connection::Connection;
use super::crowd::heartbeat;
use super::frame::{Answer, code, push_oneway, push_request, records};
use super::load::{Load, Outcome};
use super::queue::Queue;

/// Messages per pull: the default of clients, and the maximum of a broker.
const PULL_BATCH: &str = "32";
/// `PullSysFlag`: the request carries its subscription (4), and may be held (2).
const PULL_NOW: &str = "4";
const PULL_HELD: &str = "6";
/// Neither: the subscription came with the group's heartbeats.
const PULL_SUBSCRIBED: &str = "0";
const HOLD_MS: &str = "15000";
/// How often a waiting puller checks whether the load is over.
const LOOK_UP: Duration = Duration::from_millis(50);

/// How often an orderly consumer renews its locks, as Java's does (`rocketmq.client.rebalance.lockInterval`).
const LOCK_INTERVAL_NS: u64 = 20_000_000_000;
/// Broker name of the queues in a lock request; it serves only to identify them.
const BROKER_NAME: &str = "broker-a";

/// What kind of consumer pulls.
#[derive(Clone, Debug)]
pub(super) enum Kind {
    /// Subscribes to everything, sends no heartbeats, commits nothing.
    Free,
    /// The same with an SQL92 expression; the result counts the messages that the server has examined.
    Sql(String),
    /// A member of its group that locks its queues, and commits after each batch before it pulls the next one.
    Orderly,
}

impl Kind {
    /// Returns the name of a load of this kind.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Free => "consumer",
            Self::Sql(_) => "filter",
            Self::Orderly => "orderly",
        }
    }
}

/// What happens at the end of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AtEnd {
    /// The queue is done.
    Stop,
    /// The queue is read again from its beginning, which measures a larger backlog than there is.
    Rewind,
    /// The pull is held by the server until a message comes.
    Hold,
}

#[derive(serde::Deserialize)]
struct LockedQueues {
    #[serde(default, rename = "lockOKMQSet")]
    lock_ok_mq_set: Vec<serde::de::IgnoredAny>,
}

/// A pulling connection.
#[derive(Debug)]
pub(super) struct Puller<'a> {
    connection: Connection,
    group: String,
    kind: Kind,
    queues: Vec<Queue>,
    at_end: AtEnd,
    in_flight_max: usize,
    stamp: Option<u64>,
    load: &'a Load,
    /// When an orderly consumer last asked for its locks.
    locked_ns: u64,
    ready: VecDeque<u32>,
    asked_ns: Vec<u64>,
    in_flight: usize,
    outcome: Outcome,
}

impl<'a> Puller<'a> {
    /// Prepares to pull `queues`; `stamp` is the run whose bodies are timed.
    #[expect(clippy::too_many_arguments, reason = "all of it is one puller's part of a load")]
    pub(super) fn new(
        connection: Connection,
        group: String,
        kind: Kind,
        queues: Vec<Queue>,
        at_end: AtEnd,
        in_flight_max: usize,
        stamp: Option<u64>,
        load: &'a Load,
    ) -> Self {
        Self {
            ready: (0..queues.len() as u32).collect(),
            asked_ns: vec![0; queues.len()],
            in_flight: 0,
            outcome: Outcome::new(),
            locked_ns: 0,
            connection,
            group,
            kind,
            queues,
            at_end,
            in_flight_max,
            stamp,
            load,
        }
    }

    /// Pulls until the load is over or every queue is done.
    pub(super) fn run(mut self) -> Outcome {
        if let Err(error) = self.drive() {
            self.load.count(0, 1);
            self.outcome.fail(format!("connection lost: {error:#}"), 1);
        } else if matches!(self.kind, Kind::Orderly) {
            // Otherwise the next run would find them locked for a minute: Apache keeps locks of lost clients.
            let request = self.lock_request(code::UNLOCK_BATCH_MQ);
            if let Err(error) = self.connection.call(&request, |_| Ok(())) {
                self.outcome.fail(format!("cannot unlock the queues: {error:#}"), 1);
            }
        }
        self.outcome
    }

    fn drive(&mut self) -> anyhow::Result<()> {
        if matches!(self.kind, Kind::Orderly) {
            self.join()?;
        }
        loop {
            let now_ns = self.load.now_ns();
            let over = self.load.is_over(now_ns);
            if !over {
                if matches!(self.kind, Kind::Orderly) && now_ns - self.locked_ns > LOCK_INTERVAL_NS {
                    let request = self.lock_request(code::LOCK_BATCH_MQ);
                    self.connection.write(&request)?;
                    self.locked_ns = now_ns;
                }
                self.ask(now_ns)?;
            }
            // Held pulls may be answered long after the end; nothing is lost by not waiting for them.
            if self.in_flight == 0 || (over && self.at_end == AtEnd::Hold) {
                return Ok(());
            }
            if self.at_end != AtEnd::Hold || self.connection.readable_within(LOOK_UP)? {
                self.receive()?;
            }
        }
    }

    /// Joins the group and locks every queue.
    fn join(&mut self) -> anyhow::Result<()> {
        let mut topics: Vec<_> = self.queues.iter().map(|queue| queue.topic.as_str()).collect();
        topics.sort_unstable();
        topics.dedup();
        let client_id = self.client_id();
        heartbeat(&mut self.connection, &client_id, std::slice::from_ref(&self.group), &topics)?;
        let request = self.lock_request(code::LOCK_BATCH_MQ);
        let queues = self.queues.len();
        self.connection.call(&request, |answer| {
            anyhow::ensure!(answer.code == code::SUCCESS, "cannot lock the queues: {}", answer.refusal());
            let locked: LockedQueues = serde_json::from_slice(answer.body)?;
            let locked = locked.lock_ok_mq_set.len();
            anyhow::ensure!(
                locked == queues,
                "could lock only {locked} of {queues} queues: {}",
                answer.refusal()
            );
            Ok(())
        })?;
        self.locked_ns = self.load.now_ns();
        Ok(())
    }

    /// Returns the client id; every connection is a client of its own.
    fn client_id(&self) -> String {
        let first = self.queues.first().map(|queue| format!("{}-{}", queue.topic, queue.queue_id));
        format!("bench-{}-{}", std::process::id(), first.unwrap_or_default())
    }

    /// Makes a request to lock or unlock every queue. Its slot is not that of any queue.
    fn lock_request(&self, code: u32) -> Vec<u8> {
        let queues = self.queues.iter().map(|queue| {
            let (topic, queue_id) = (&queue.topic, queue.queue_id);
            format!("{{\"brokerName\":\"{BROKER_NAME}\",\"queueId\":{queue_id},\"topic\":\"{topic}\"}}")
        });
        let (client_id, group, queues) =
            (self.client_id(), &self.group, queues.collect::<Vec<_>>().join(","));
        let body =
            format!("{{\"clientId\":\"{client_id}\",\"consumerGroup\":\"{group}\",\"mqSet\":[{queues}]}}");
        let mut request = Vec::new();
        push_request(&mut request, code, self.queues.len() as u32, &[], body.as_bytes());
        request
    }

    fn ask(&mut self, now_ns: u64) -> anyhow::Result<()> {
        let mut requests = Vec::new();
        let (kind, expression) = match &self.kind {
            Kind::Sql(expression) => ("SQL92", expression.as_str()),
            _ => ("TAG", "*"),
        };
        let sys_flag = match (&self.kind, self.at_end) {
            (Kind::Orderly, _) => PULL_SUBSCRIBED,
            (_, AtEnd::Hold) => PULL_HELD,
            _ => PULL_NOW,
        };
        while self.in_flight < self.in_flight_max {
            let Some(slot) = self.ready.pop_front() else { break };
            let queue = &mut self.queues[slot as usize];
            if let Some(consumed) = queue.consumed.take() {
                let fields = [
                    ("consumerGroup", self.group.as_str()),
                    ("topic", &queue.topic),
                    ("queueId", &queue.queue_id.to_string()),
                    ("commitOffset", &consumed.to_string()),
                ];
                push_oneway(&mut requests, code::UPDATE_CONSUMER_OFFSET, &fields);
            }
            let fields = [
                ("consumerGroup", self.group.as_str()),
                ("topic", &queue.topic),
                ("queueId", &queue.queue_id.to_string()),
                ("queueOffset", &queue.offset.to_string()),
                ("maxMsgNums", PULL_BATCH),
                ("sysFlag", sys_flag),
                ("commitOffset", "0"),
                ("suspendTimeoutMillis", HOLD_MS),
                ("subscription", expression),
                ("subVersion", "0"),
                ("expressionType", kind),
            ];
            push_request(&mut requests, code::PULL_MESSAGE, slot, &fields, &[]);
            self.asked_ns[slot as usize] = now_ns;
            self.in_flight += 1;
        }
        if !requests.is_empty() {
            self.connection.write(&requests)?;
        }
        Ok(())
    }

    fn receive(&mut self) -> anyhow::Result<()> {
        let Self {
            connection, kind, queues, at_end, stamp, load, ready, asked_ns, in_flight, outcome, ..
        } = self;
        let mut received_ns = None;
        let (mut done, mut failed) = (0, 0);
        connection.read(|answer| {
            let Some((slot, queue)) = answer.slot.and_then(|it| Some((it, queues.get_mut(it as usize)?)))
            else {
                return;
            };
            *in_flight -= 1;
            let now_ns = *received_ns.get_or_insert_with(|| load.now_ns());
            match take_answer(answer, queue, kind, *at_end, *stamp, now_ns, outcome) {
                Ok((count, more)) => {
                    if count > 0 && matches!(kind, Kind::Orderly) {
                        queue.consumed = Some(queue.offset);
                    }
                    if count > 0 && stamp.is_none() {
                        outcome.latency.record(now_ns.saturating_sub(asked_ns[slot as usize]));
                    }
                    done += count;
                    if more {
                        ready.push_back(slot);
                    }
                }
                Err(error) => {
                    outcome.fail(error.to_string(), 1);
                    failed += 1;
                }
            }
        })?;
        load.take(done);
        load.count(done, failed);
        Ok(())
    }
}

/// Adds an answer's messages to `outcome` and advances the queue. Returns their number, and whether to pull from the
/// queue again. Fails when the pull was refused; the queue is then not pulled again.
fn take_answer(
    answer: Answer<'_>,
    queue: &mut Queue,
    kind: &Kind,
    at_end: AtEnd,
    stamp: Option<u64>,
    now_ns: u64,
    outcome: &mut Outcome,
) -> anyhow::Result<(u64, bool)> {
    let next = answer.number("nextBeginOffset");
    let next = || next.ok_or_else(|| anyhow::anyhow!("a pull response has no nextBeginOffset"));
    let first = || answer.number("minOffset").unwrap_or(0);
    match answer.code {
        code::SUCCESS => {
            let mut count = 0;
            for body in records(answer.body) {
                let body = body?;
                let sent_ns = stamp.and_then(|run| sent_ns(body, run));
                if let Some(sent_ns) = sent_ns {
                    outcome.latency.record(now_ns.saturating_sub(sent_ns));
                }
                count += u64::from(stamp.is_none() || sent_ns.is_some());
            }
            outcome.bytes += answer.body.len() as u64;
            if matches!(kind, Kind::Sql(_)) {
                outcome.passed += count;
                return Ok((queue.looked_at(first(), next()?, outcome), true));
            }
            outcome.messages += count;
            queue.seen += count;
            queue.offset = next()?;
            Ok((count, true))
        }
        code::PULL_NOT_FOUND => match at_end {
            AtEnd::Stop => Ok((0, false)),
            AtEnd::Rewind => {
                // An empty queue is not read again.
                let more = std::mem::take(&mut queue.seen) > 0;
                queue.offset = 0;
                Ok((0, more))
            }
            AtEnd::Hold => {
                queue.offset = next()?;
                Ok((0, true))
            }
        },
        code::PULL_RETRY_IMMEDIATELY if matches!(kind, Kind::Sql(_)) => {
            Ok((queue.looked_at(first(), next()?, outcome), true))
        }
        code::PULL_RETRY_IMMEDIATELY | code::PULL_OFFSET_MOVED => {
            queue.offset = next()?;
            Ok((0, true))
        }
        _ => anyhow::bail!("{}", answer.refusal()),
    }
}

/// Returns when a body of this run was sent; `None` for a body of another run.
fn sent_ns(body: &[u8], run: u64) -> Option<u64> {
    let (id, rest) = body.split_first_chunk::<8>()?;
    let sent = rest.first_chunk::<8>()?;
    (u64::from_be_bytes(*id) == run).then(|| u64::from_be_bytes(*sent))
}
