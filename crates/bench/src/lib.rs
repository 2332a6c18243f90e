//! `rmq-lite bench`: puts load on a RocketMQ server and reports what it achieved and what it cost.
//!
//! Takes the command line ([`BenchArgs`]) and turns it into plain [`BenchOptions`]. Prints the result on stdout and
//! progress on stderr; the exit code is 1 when no message got through. Works on any server that speaks the protocol. It
//! replaces `org.apache.rocketmq.example.benchmark.*`, but uses no client library, which would cost more than the
//! server under test: OS threads with blocking sockets patch and scan raw frames. It loads one broker at a time. Only
//! an orderly consumer and the crowd around a producer send heartbeats.

#[macro_use]
extern crate rmq_lite_terminal;

mod args;
mod connection;
mod consumer;
mod crowd;
mod frame;
mod histogram;
mod load;
mod probe;
mod process;
mod producer;
mod queue;
mod replication;
mod report;
mod signer;

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use rmq_lite_client::denial::Denial;

pub use args::BenchArgs;
use args::{AmountArgs, SpreadArgs, TargetArgs};
use connection::{Connection, Target, find_broker, resolve};
use consumer::{AtEnd, Kind, Puller};
use crowd::{Crowd, CrowdPlan};
use frame::{SendFrame, code, push_request, topic_name};
use load::{Load, Outcome};
use process::{Processes, own_cpu_us};
use producer::{Plan, Producer};
use queue::Queue;
use report::{Cost, Report};

use rmq_lite_terminal::FindNameServers;

/// Queues that a new topic gets from an unconfigured client.
const QUEUES: u32 = 4;
/// Duration of a load that neither messages nor time limit.
const DURATION: Duration = Duration::from_secs(10);
/// A latency run waits this long for messages that were acknowledged and not received yet.
const RECEIVE_GRACE: Duration = Duration::from_secs(5);
/// The longest wait for a new topic's route and first message, and the pause between two checks.
const PREPARE_WAIT: Duration = Duration::from_secs(10);
const PREPARE_PAUSE: Duration = Duration::from_millis(10);
/// Wait before the server's cost is read: work after the last answer (flushing, building queues) is part of it.
const SETTLE: Duration = Duration::from_millis(300);

/// The settings of a load.
#[derive(Clone, Debug)]
pub struct BenchOptions {
    /// The broker.
    pub broker: SocketAddr,
    /// The topic, or the first part of the topics' names.
    pub topic: String,
    /// How many topics.
    pub topics: u32,
    /// Queues of each topic.
    pub queues: u32,
    /// Connections and threads.
    pub connections: u32,
    /// Requests in flight per connection.
    pub in_flight: u32,
    /// Bytes of a body.
    pub size: u32,
    /// Properties of each message beside its unique key.
    pub properties: Vec<(String, String)>,
    /// Messages per second over all connections.
    pub rate: Option<f64>,
    /// Stop after this many messages.
    pub messages: Option<u64>,
    /// Stop after this long.
    pub duration: Option<Duration>,
    /// The group that pulls.
    pub group: String,
    /// Start again at the end of a queue.
    pub rewind: bool,
    /// What kind of consumer pulls.
    kind: Kind,
    /// Clients that are connected while messages are sent.
    crowd: Option<CrowdPlan>,
    /// Processes whose cost is measured.
    pub server_pids: Vec<u32>,
    /// Print JSON.
    pub json: bool,
    /// Show no progress.
    pub quiet: bool,
}

/// Runs one `bench` subcommand. Blocks until the load is over. Fails when the server cannot be found or
/// reached; errors of single messages are part of the result.
pub fn run(args: &BenchArgs, find: FindNameServers) -> anyhow::Result<ExitCode> {
    match args {
        BenchArgs::Producer(args) => {
            let base = BenchOptions::resolve(find, &args.target, Some(&args.amount), Some(&args.spread))?;
            let (size, rate, properties) = (args.size, args.rate, args.property.clone());
            let crowd = (args.groups > 0 || args.held > 0).then(|| CrowdPlan {
                groups: args.groups,
                held: args.held,
                held_topic: args.held_topic.clone().unwrap_or_else(|| base.topic.clone()),
            });
            let options = BenchOptions { size, properties, rate, crowd, ..base };
            produce(&options.limited())
        }
        BenchArgs::Consumer(args) => {
            let base = BenchOptions::resolve(find, &args.target, Some(&args.amount), Some(&args.spread))?;
            let (group, rewind) = (args.group.clone(), args.rewind);
            let kind = match &args.sql {
                Some(expression) => Kind::Sql(expression.clone()),
                None if args.ordered => Kind::Orderly,
                None => Kind::Free,
            };
            let options = BenchOptions { group, rewind, kind, ..base };
            consume(&if rewind { options.limited() } else { options })
        }
        BenchArgs::Latency(args) => {
            let base = BenchOptions::resolve(find, &args.target, Some(&args.amount), None)?;
            let (size, rate, group) = (args.size, Some(args.rate), args.group.clone());
            latency(&BenchOptions { size, rate, group, ..base }.limited())
        }
        BenchArgs::Idle(args) => {
            let options = BenchOptions::resolve(find, &args.target, None, None)?;
            let server = Processes(options.server_pids);
            let (count, size) = (args.connections, args.size as usize);
            probe::idle_memory(options.broker, &options.topic, count, size, &server)?.print(options.json)?;
            Ok(ExitCode::SUCCESS)
        }
        BenchArgs::CatchUp(args) => {
            let broker = resolve(&args.broker)?;
            let master = Processes(args.server_pid.clone());
            replication::catch_up(broker, &master, args.slaves, args.limit, &args.command)?
                .print(args.json)?;
            Ok(ExitCode::SUCCESS)
        }
        BenchArgs::First(args) => {
            let took =
                probe::first_acknowledged(resolve(&args.broker)?, &args.topic, &args.command, args.limit)?;
            let ms = took.as_secs_f64() * 1_000.0;
            if args.json {
                println!("{{\"mode\":\"first\",\"first_ms\":{ms:.3}}}");
            } else {
                println!("exec → first acknowledged message: {ms:.1} ms");
            }
            Ok(ExitCode::SUCCESS)
        }
    }
}

impl BenchOptions {
    fn resolve(
        find: FindNameServers,
        target: &TargetArgs,
        amount: Option<&AmountArgs>,
        spread: Option<&SpreadArgs>,
    ) -> anyhow::Result<Self> {
        let topics = spread.map_or(1, |it| it.topics);
        let queues = amount.and_then(|it| it.queues);
        let found = match &target.broker {
            Some(broker) => Target { broker: resolve(broker).context("--broker")?, queues: None },
            None => find_broker(
                &find(target.namesrv.clone(), &target.server)?,
                &topic_name(&target.topic, topics, 0),
                queues,
            )?,
        };
        Ok(Self {
            broker: found.broker,
            topic: target.topic.clone(),
            topics,
            queues: queues.or(found.queues).unwrap_or(QUEUES),
            connections: spread.map_or(1, |it| it.connections),
            in_flight: spread.map_or(32, |it| it.in_flight),
            size: 1_024,
            properties: Vec::new(),
            rate: None,
            messages: amount.and_then(|it| it.messages),
            duration: amount.and_then(|it| it.duration),
            group: "rmq-lite-bench".to_owned(),
            rewind: false,
            kind: Kind::Free,
            crowd: None,
            server_pids: target.server_pid.clone(),
            json: target.json,
            quiet: target.quiet,
        })
    }

    /// Sets the default duration if the load has no limit.
    fn limited(mut self) -> Self {
        if self.messages.is_none() && self.duration.is_none() {
            self.duration = Some(DURATION);
        }
        self
    }

    fn connect(&self, count: u32) -> anyhow::Result<Vec<Connection>> {
        (0..count).map(|_| Connection::open(self.broker)).collect()
    }

    fn plan(&self, producer: u32, stamp: Option<u64>) -> Plan {
        let producers = u64::from(self.connections);
        Plan {
            frame: SendFrame::with_properties(
                &self.topic,
                self.topics,
                self.queues,
                self.queues,
                self.size as usize,
                &self.properties,
            ),
            topics: self.topics,
            queues: self.queues,
            in_flight: self.in_flight,
            interval_ns: self.rate.map(|rate| (1e9 * producers as f64 / rate).max(1.0) as u64),
            index: u64::from(producer),
            producers,
            stamp,
        }
    }
}

fn produce(options: &BenchOptions) -> anyhow::Result<ExitCode> {
    let crowd = options.crowd.as_ref().map(|plan| gather(options, plan)).transpose()?;
    let connections = options.connect(options.connections)?;
    let meter = Meter::start(options)?;
    let load = Load::start(options.messages, options.duration);
    let jobs = connections.into_iter().zip(0..).map(|(connection, index)| {
        let producer = Producer::new(connection, options.plan(index, None), &load);
        move || producer.run()
    });
    let mut outcome = load::run(&load, jobs.collect(), options.quiet);
    let cost = meter.stop()?;
    let answered = crowd.map_or(Ok(0), Crowd::leave)?;
    if answered > 0 {
        outcome.fail("a held pull returned although no message matches its tag".to_owned(), answered);
    }
    finish(&Report::new("producer", &outcome, cost), &outcome, options)
}

fn gather(options: &BenchOptions, plan: &CrowdPlan) -> anyhow::Result<Crowd> {
    let mut connection = Connection::open(options.broker)?;
    let topic = plan.held_topic.clone();
    prepare_queues(&mut connection, options)?;
    // Sends the last message before the load; the held pulls begin after it.
    let held_on = prepare_queues(&mut connection, &BenchOptions { topic, ..options.clone() })?;
    Crowd::gather(options.broker, &options.topic, &held_on, plan)
}

fn consume(options: &BenchOptions) -> anyhow::Result<ExitCode> {
    let at_end = match (options.rewind, options.duration) {
        (true, _) => AtEnd::Rewind,
        (false, Some(_)) => AtEnd::Hold,
        (false, None) => AtEnd::Stop,
    };
    let all: Vec<_> = (0..options.topics)
        .map(|index| topic_name(&options.topic, options.topics, index))
        .flat_map(|topic| (0..options.queues).map(move |queue_id| Queue::new(topic.clone(), queue_id, 0)))
        .collect();
    let count = options.connections.min(all.len() as u32);
    let connections = options.connect(count)?;
    let meter = Meter::start(options)?;
    let load = Load::start(options.messages, options.duration);
    let jobs = connections.into_iter().zip(0..).map(|(connection, index)| {
        let own = all.iter().skip(index).step_by(count as usize).cloned().collect();
        let (group, in_flight) = (options.group.clone(), options.in_flight as usize);
        let kind = options.kind.clone();
        let puller = Puller::new(connection, group, kind, own, at_end, in_flight, None, &load);
        move || puller.run()
    });
    let outcome = load::run(&load, jobs.collect(), options.quiet);
    let report = Report::new(options.kind.name(), &outcome, meter.stop()?);
    let looks = matches!(options.kind, Kind::Sql(_));
    finish(&if looks { report.passed(outcome.passed) } else { report }, &outcome, options)
}

fn latency(options: &BenchOptions) -> anyhow::Result<ExitCode> {
    let run = fastrand::u64(..);
    let mut preparing = Connection::open(options.broker)?;
    let queues = prepare_queues(&mut preparing, options)?;
    let (sending, receiving) = (Connection::open(options.broker)?, Connection::open(options.broker)?);
    let meter = Meter::start(options)?;
    let load = Load::start(options.messages, options.duration);
    let arriving = load.receiving_side();
    let producer = Producer::new(sending, options.plan(0, Some(run)), &load);
    let held = queues.len();
    let group = options.group.clone();
    let puller = Puller::new(receiving, group, Kind::Free, queues, AtEnd::Hold, held, Some(run), &arriving);
    let (mut sent, mut received) = std::thread::scope(|scope| {
        let receiving = scope.spawn(|| puller.run());
        let sent = load::run(&load, vec![|| producer.run()], options.quiet);
        arriving.end_at(sent.messages, RECEIVE_GRACE);
        (sent, receiving.join().expect("the receiving thread does not panic"))
    });
    received.elapsed = sent.elapsed;
    for (text, count) in std::mem::take(&mut sent.failures) {
        received.fail(text, count);
    }
    let missing = sent.messages.saturating_sub(received.messages);
    if missing > 0 {
        let text = format!("acknowledged but not received within {} s", RECEIVE_GRACE.as_secs());
        received.fail(text, missing);
    }
    let report = Report::new("latency", &received, meter.stop()?).acknowledged(&sent.latency);
    finish(&report, &received, options)
}

/// Creates the topic by sending one message; returns its queues, each positioned at its end.
///
/// Apache responds to the send before it has registered the topic's route and before the message is in its queue. Until
/// then its proxy rejects offset requests, and its broker reports an end before the message, so this waits for both.
fn prepare_queues(connection: &mut Connection, options: &BenchOptions) -> anyhow::Result<Vec<Queue>> {
    let frame = options.plan(0, None).frame;
    let stored = connection.call(frame.bytes(), |answer| match answer.code {
        code::SUCCESS => Ok(answer.number("queueId").zip(answer.number("queueOffset"))),
        other => bail!("the first message was rejected with code {other}: {}", answer.remark()),
    })?;
    // A property can divert the message, as a delay does, and several topics have other names.
    let stored = stored.filter(|_| options.properties.is_empty() && options.topics == 1);
    let deadline = Instant::now() + PREPARE_WAIT;
    let mut queues = Vec::new();
    for queue_id in 0..options.queues {
        let mut request = Vec::new();
        let fields = [("topic", options.topic.as_str()), ("queueId", &queue_id.to_string())];
        push_request(&mut request, code::GET_MAX_OFFSET, 0, &fields, &[]);
        let is_stale =
            |end| stored.is_some_and(|(queue, offset)| queue == i64::from(queue_id) && end <= offset);
        let end = loop {
            let may_retry = Instant::now() < deadline;
            let end = connection.call(&request, |answer| match answer.number("offset") {
                Some(end) if may_retry && is_stale(end) => Ok(None),
                Some(end) => Ok(Some(end)),
                None if may_retry && answer.code == code::TOPIC_NOT_EXIST => Ok(None),
                None => bail!("cannot get the max offset of queue {queue_id}: {}", answer.remark()),
            })?;
            match end {
                Some(end) => break end,
                None => std::thread::sleep(PREPARE_PAUSE),
            }
        };
        queues.push(Queue::new(options.topic.clone(), queue_id, end));
    }
    Ok(queues)
}

fn finish(report: &Report, outcome: &Outcome, options: &BenchOptions) -> anyhow::Result<ExitCode> {
    report.print(options.json)?;
    if let Some(denial) = outcome.failures.keys().find(|text| Denial::in_text(text).is_some()) {
        bail!("{} denied access: {denial}", options.broker);
    }
    Ok(if outcome.messages > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Reads CPU time before and after a load.
struct Meter {
    server: Processes,
    client_us: u64,
    server_us: u64,
}

impl Meter {
    fn start(options: &BenchOptions) -> anyhow::Result<Self> {
        let server = Processes(options.server_pids.clone());
        Ok(Self { client_us: own_cpu_us().unwrap_or(0), server_us: server.cpu_us()?, server })
    }

    fn stop(self) -> anyhow::Result<Cost> {
        let client_cpu_us = own_cpu_us().unwrap_or(0).saturating_sub(self.client_us);
        if self.server.is_empty() {
            return Ok(Cost { client_cpu_us, ..Cost::default() });
        }
        std::thread::sleep(SETTLE);
        Ok(Cost {
            client_cpu_us,
            server_cpu_us: Some(self.server.cpu_us()?.saturating_sub(self.server_us)),
            server_anonymous_kib: Some(self.server.anonymous_kib()?),
        })
    }
}
