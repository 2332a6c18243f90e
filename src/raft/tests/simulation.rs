//! Whole members over a simulated network, with seeded trouble: partitions, one-way cuts, delays, kills, power cuts, a lost
//! directory, slow disks, deleted files, hand-overs and changes of the members.
//!
//! An [`Oracle`] hears at every step what each member shows and acknowledges. Then all is healed, and the members must become equal.
//! `RMQ_LITE_SIM_SEED=7 cargo test --lib raft::tests::simulation::even` repeats one run, `RMQ_LITE_SIM_SEEDS=5000` makes more.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use turmoil::net;

use super::*;
use crate::raft::log::DiskWork;

const SEEDS: u64 = 500;
const STEP: Duration = Duration::from_millis(10);
/// Steps with trouble, and those in which the members must agree afterwards.
const TROUBLED_STEPS: usize = 900;
const HEALING_STEPS: usize = 3_000;

/// A fault that is put in on purpose.
#[derive(Clone, Copy, PartialEq)]
enum Sabotage {
    None,
    AcknowledgesEarly,
    SkipsSyncOfVotes,
}

/// What clients and peers could have seen so far.
#[derive(Default)]
struct Oracle {
    leaders: BTreeMap<u64, String>,
    terms: BTreeMap<usize, u64>,
    /// Where the log ends with each entry that somebody has applied.
    applied: BTreeMap<u64, i64>,
    /// The message at each queue offset, as somebody has read or acknowledged it.
    messages: BTreeMap<i64, u64>,
    /// Where the last acknowledged message ends.
    acknowledged: i64,
    violation: Option<String>,
}

struct World {
    oracle: Oracle,
    random: Random,
    members: BTreeMap<usize, Rc<Member>>,
    puts: u64,
    is_healing: bool,
    /// Whether a put was acknowledged since the healing began.
    has_served: bool,
}

impl Oracle {
    fn require(&mut self, holds: bool, what: &str) {
        if !holds {
            self.violation.get_or_insert_with(|| what.to_owned());
        }
    }

    fn sees(&mut self, at: usize, member: &Member) {
        let status = member.context.status.borrow();
        if status.term == 0 {
            return;
        }
        if status.role == Role::Leader {
            let is_only = *self.leaders.entry(status.term).or_insert_with(|| status.id.clone()) == status.id;
            self.require(is_only, "two leaders in one term");
        }
        let is_latest = self.leaders.last_key_value().is_none_or(|(term, _)| *term <= status.term);
        self.require(is_latest || !member.has_lease(), "a former leader has its lease");
        let former = self.terms.insert(at, status.term);
        self.require(former <= Some(status.term), "a member has forgotten its vote");
        let agrees = *self.applied.entry(status.applied_index).or_insert(status.log_ends) == status.log_ends;
        self.require(agrees, "logs differ in what is committed");
        self.require(status.role != Role::Failed, status.trouble.as_deref().unwrap_or_default());
    }

    fn hears_of(&mut self, offset: i64, number: u64) {
        let agrees = *self.messages.entry(offset).or_insert(number) == number;
        self.require(agrees, "a message that was read or acknowledged is lost");
    }
}

struct Simulated {
    listener: Arc<net::TcpListener>,
    disk_ms: Arc<AtomicU64>,
}

impl driver::Host for Simulated {
    type Stream = net::TcpStream;

    fn accept(&self) -> BoxFuture<'static, io::Result<(net::TcpStream, String)>> {
        let listener = self.listener.clone();
        Box::pin(async move { listener.accept().await.map(|(stream, from)| (stream, from.to_string())) })
    }

    fn dial(&self, address: String) -> BoxFuture<'static, io::Result<net::TcpStream>> {
        Box::pin(net::TcpStream::connect(address))
    }

    fn work(&self, work: DiskWork) -> BoxFuture<'static, Result<(), store::Error>> {
        Box::pin(
            tokio::time::sleep(Duration::from_millis(self.disk_ms.load(Ordering::SeqCst))).map(|()| work()),
        )
    }
}

/// Is a member's broker, its producer and its consumer.
async fn broker(
    world: Rc<RefCell<World>>,
    at: usize,
    member: Rc<Member>,
    sabotage: Sabotage,
) -> turmoil::Result {
    let (store, mut served, mut next, mut waiting) = (member.store(), None, 0, Vec::<(u64, Receipt)>::new());
    loop {
        tokio::time::sleep(STEP).await;
        let may_serve = member.context.status.borrow().may_serve;
        if let Some(term) = may_serve.filter(|term| served.replace(*term) != Some(*term)) {
            let row = member.rows().await.and_then(|rows| rows.get("end")?.parse().ok());
            member.serve(term, Box::new(LogEnd(store.clone(), 0))).await;
            let oracle = &mut world.borrow_mut().oracle;
            let has_all = store.max_offset_in_queue("T", 0).0 >= oracle.messages.len() as i64;
            oracle.require(has_all, "a message that was read or acknowledged is lost");
            oracle
                .require(row.unwrap_or(0) >= oracle.acknowledged, "a row of an acknowledged message is lost");
        }
        let world = &mut *world.borrow_mut();
        world.oracle.sees(at, &member);
        for (offset, number) in read(store, "T", next) {
            world.oracle.hears_of(offset, number);
            next = offset + 1;
        }
        for (number, receipt) in waiting.extract_if(.., |(_, receipt)| receipt.is_durable()) {
            world.oracle.hears_of(receipt.queue_offset.0, number);
            world.oracle.acknowledged =
                world.oracle.acknowledged.max(receipt.physical_offset.0 + receipt.size as i64);
            world.has_served = world.is_healing;
        }
        while may_serve.is_some() && !world.has_served && world.random.percent(20) {
            world.puts += 1;
            waiting.extend(put(store, "T", world.puts).map(|receipt| (world.puts, receipt)));
            if sabotage == Sabotage::AcknowledgesEarly {
                store.acknowledge(store.max_physical_offset().0);
            }
        }
    }
}

/// Returns how many leaders and messages there were, or what the oracle has found.
fn simulate(seed: u64, sabotage: Sabotage) -> Result<(usize, usize), String> {
    let mut random = Random(seed);
    let size = [3, 3, 3, 3, 3, 5, 5, 1][random.below(8)];
    let flush = if random.percent(60) { FlushDiskType::Sync } else { FlushDiskType::Async };
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .tick_duration(STEP)
        .max_message_latency(Duration::from_millis(5 + random.below(60) as u64))
        .tcp_capacity(4_096)
        .simulation_duration(Duration::MAX)
        .build();
    let world = World {
        oracle: Oracle::default(),
        random: Random(!seed),
        members: BTreeMap::new(),
        puts: 0,
        is_healing: false,
        has_served: false,
    };
    let world = Rc::new(RefCell::new(world));
    // One more than the group begins with, which may be added.
    let hosts = size + usize::from(random.percent(40));
    let disk =
        || Arc::new(TestDisk { skips_votes: sabotage == Sabotage::SkipsSyncOfVotes, ..TestDisk::default() });
    let machines: Vec<_> = (0..hosts).map(|_| (scratch(), disk(), Arc::new(AtomicU64::new(1)))).collect();
    let name = |at: usize| format!("n{at}");
    for (at, (dir, disk, disk_ms)) in machines.iter().enumerate() {
        let machine = (world.clone(), dir.path().to_owned(), disk.clone(), disk_ms.clone());
        sim.host(name(at), move || {
            let (world, root, disk, disk_ms) = machine.clone();
            async move {
                let seed = world.borrow_mut().random.next();
                let member = Rc::new(open(&root, disk, (at, size.max(at + 1)), flush, seed)?);
                let listener = Arc::new(net::TcpListener::bind(("0.0.0.0", PORT)).await?);
                member.start_on(Simulated { listener, disk_ms }, Rows::new, &Lifecycle::new())?;
                world.borrow_mut().members.insert(at, member.clone());
                broker(world, at, member, sabotage).await
            }
        });
    }
    let step = |sim: &mut turmoil::Sim<'_>| {
        sim.step().map_err(|cause| cause.to_string())?;
        world.borrow_mut().oracle.violation.take().map_or(Ok(()), Err)
    };
    let leader = || {
        let members = &world.borrow().members;
        let terms =
            members.iter().filter_map(|(at, member)| Some((member.context.status.borrow().may_serve?, *at)));
        terms.max().map(|(_, at)| at)
    };
    let order = |command: Command| leader().map(|at| world.borrow().members[&at].commands.try_send(command));
    let heal = |sim: &mut turmoil::Sim<'_>, down: &mut BTreeSet<usize>| {
        for (one, (.., disk_ms)) in machines.iter().enumerate() {
            disk_ms.store(1, Ordering::SeqCst);
            for other in 0..one {
                sim.release(name(one), name(other));
                sim.repair(name(one), name(other));
            }
        }
        for at in std::mem::take(down) {
            sim.bounce(name(at));
        }
    };
    // A group outlives the loss of one directory while it has three voters that all have joined.
    let (mut down, mut may_wipe, mut may_shrink) = (BTreeSet::new(), size > 1, true);
    for _ in 0..TROUBLED_STEPS {
        step(&mut sim)?;
        if !random.percent(3) {
            continue;
        }
        let one = leader().filter(|_| random.percent(50)).unwrap_or_else(|| random.below(hosts));
        let others: Vec<_> =
            (0..hosts).filter(|other| *other != one && random.percent(80)).map(name).collect();
        let (dir, disk, disk_ms) = &machines[one];
        match random.below(20) {
            0 => others.into_iter().for_each(|other| sim.partition(name(one), other)),
            1 => others.into_iter().for_each(|other| sim.partition_oneway(name(one), other)),
            2 => others.into_iter().for_each(|other| sim.partition_oneway(other, name(one))),
            3 => others.into_iter().for_each(|other| sim.hold(name(one), other)),
            4 => disk_ms.store(random.below(1_000) as u64, Ordering::SeqCst),
            how @ 5..=8 => {
                let joined =
                    world.borrow().members.values().filter(|member| member.status().log_ends > 0).count();
                sim.crash(name(one));
                world.borrow_mut().members.remove(&one);
                if how == 5 && joined == hosts && std::mem::take(&mut may_wipe) {
                    may_shrink = false;
                    std::fs::remove_dir_all(dir.path()).unwrap();
                    std::fs::create_dir(dir.path()).unwrap();
                    world.borrow_mut().oracle.terms.remove(&one);
                } else if how > 6 && flush == FlushDiskType::Sync {
                    disk.cut_power(dir.path());
                }
                down.insert(one);
                if random.percent(40) {
                    sim.bounce(name(down.take(&one).unwrap()));
                }
            }
            9 => _ = order(Box::new(|node| _ = node.hand_over(None))),
            10 | 11 => (0..hosts).for_each(|at| _ = order(Box::new(move |node| _ = node.add(peer(at))))),
            12 if may_shrink => {
                may_wipe = false;
                order(Box::new(move |node| _ = node.remove(&peer(one).name)));
            }
            13 => {
                _ = world.borrow().members.get(&one).map(|member| member.store().delete_expired_files_now());
            }
            _ => heal(&mut sim, &mut down),
        }
    }
    heal(&mut sim, &mut down);
    world.borrow_mut().is_healing = true;
    for _ in 0..HEALING_STEPS {
        step(&mut sim)?;
        let world = world.borrow();
        let Some(leader) = leader().filter(|_| world.has_served).map(|at| &world.members[&at]) else {
            continue;
        };
        let (status, store) = (leader.status(), leader.store());
        let members = world
            .members
            .values()
            .filter(|member| status.members.iter().any(|peer| peer.id == member.status().id));
        let is_there = |member: &Rc<Member>| {
            let own = member.status();
            (own.term, own.applied_index, own.log_ends)
                == (status.term, status.last_index, store.max_physical_offset().0)
        };
        if members.clone().all(is_there)
            && store.max_offset_in_queue("T", 0).0 == world.oracle.messages.len() as i64
        {
            let all: Vec<_> = world.oracle.messages.clone().into_iter().collect();
            for member in members {
                assert_same_log(member.store(), store);
                let found = read(member.store(), "T", 0);
                let is_whole = found.len() == all.len() || member.store().min_physical_offset().0 > 0;
                assert!(is_whole && !found.is_empty() && all.ends_with(&found), "{}", member.status());
            }
            assert!(
                all.is_sorted_by(|one, next| one.1 < next.1),
                "each once, in the order in which they were put"
            );
            return Ok((world.oracle.leaders.len(), all.len()));
        }
    }
    let views: Vec<_> = world.borrow().members.values().map(|member| member.status().to_string()).collect();
    Err(format!("the healed group does not agree: {views:#?}"))
}

fn seeds_from(first: u64) {
    let told = |name| std::env::var(name).ok().map(|number| number.parse::<u64>().unwrap());
    if let Some(seed) = told("RMQ_LITE_SIM_SEED") {
        simulate(seed, Sabotage::None).unwrap_or_else(|found| panic!("{found}"));
        return;
    }
    let (mut runs, mut leaders, mut messages) = (0, 0, 0);
    for seed in (first..told("RMQ_LITE_SIM_SEEDS").unwrap_or(SEEDS)).step_by(2) {
        println!("RMQ_LITE_SIM_SEED={seed}");
        let done = simulate(seed, Sabotage::None).unwrap_or_else(|found| panic!("seed {seed}: {found}"));
        (runs, leaders, messages) = (runs + 1, leaders + done.0, messages + done.1);
    }
    assert!(
        leaders > 2 * runs && messages > 50 * runs,
        "too little has happened: {leaders} leaders, {messages} messages"
    );
}

#[test]
fn even_seeds() {
    seeds_from(0);
}

#[test]
fn odd_seeds() {
    seeds_from(1);
}

/// The simulation can fail: it finds a leader that does not wait for the majority, and a vote that is not synced.
#[test]
fn faults_on_purpose_are_found() {
    for (sabotage, symptom) in [
        (Sabotage::AcknowledgesEarly, "acknowledged is lost"),
        (Sabotage::SkipsSyncOfVotes, "forgotten its vote"),
    ] {
        let mut found = (0..20).filter_map(|seed| simulate(seed, sabotage).err());
        assert!(found.any(|found| found.contains(symptom)), "twenty seeds have not found it: {symptom}");
    }
}
