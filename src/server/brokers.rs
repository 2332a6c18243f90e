//! The brokers of one process: one alone, a master and its slave, or the members of a Raft group.
//!
//! Console, gRPC endpoint and NameServer ask here for the master, which in a group changes, and order what concerns all brokers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::future::{BoxFuture, select_all};
use rmq_lite_acl::Acl;
use rmq_lite_text::{CodedText, coded};
use tokio::sync::{oneshot, watch};

use super::broker_slot::{BrokerSlot, Shared};
use super::clock_advance::ServerClock;
use super::ports::{BrokerSockets, dialable, local};
use super::seed_file::SeedFile;
use super::{REGISTER_LIMIT, StartError, server_stopping};
use crate::broker::access::check_name_server_access;
use crate::broker::access::replicas::Sibling;
use crate::broker::reset::Kept;
use crate::broker::snapshot::{Replacement, Snapshot};
use crate::broker::{Broker, store_options};
use crate::faults::{Fault, Faults};
use crate::lifecycle::{Lifecycle, spawn_blocking};
use crate::namesrv::{FirstSight, Neighbour, Requester};
use crate::raft::{self, ELECTION_LIMIT, Status};
use crate::remoting::{Peer, Purpose, Refusal, Routes};
use crate::store::{self, DeletionKind, Leftovers};
use crate::web::{self, ClockAdvanceReport, Control, Outcome, Which, no_broker};
use crate::wire::command::Command;

/// Time that a slave has to connect, or to get what its master has before messages are deleted from both.
const SLAVE_LIMIT: Duration = Duration::from_secs(3);
/// Time that a NameServer has to learn the topics of a restore.
const ROUTES_LIMIT: Duration = Duration::from_secs(1);

/// The slots of the brokers in this process.
pub(super) struct BrokerSlots {
    /// The broker, whatever its role, and the slave beside it; or the members of a group by their numbers.
    pub(super) all: Vec<Arc<BrokerSlot>>,
    pub(super) is_group: bool,
    /// Moves the clock that they all share.
    pub(super) server_clock: ServerClock,
    /// Runs tasks that must finish even if the request that began them is dropped.
    pub(super) life: Lifecycle,
    /// The faults that a reset injects again.
    pub(super) start_faults: ArcSwap<Vec<Fault>>,
    /// The file to which a reset returns.
    pub(super) seed_file: Option<Arc<SeedFile>>,
    /// The gRPC endpoint for clients on this machine, `host:port`.
    pub(super) grpc: Option<String>,
    /// Whether the data must survive a crash.
    pub(super) is_durable: bool,
    /// Held while a reset or restore keeps the master's store open, even if that broker is stopped meanwhile.
    pub(super) applying: tokio::sync::Mutex<()>,
}

impl BrokerSlots {
    /// Returns a slot. The master of a group is its leader; while there is none, a member that runs stands in for it.
    pub(super) fn of(&self, which: Which) -> Option<&Arc<BrokerSlot>> {
        let rank = |slot: &&Arc<BrokerSlot>| slot.running().map(|running| running.broker.leading_term());
        match (which, self.is_group) {
            (Which::Master, false) => self.all.first(),
            (Which::Slave, false) => self.all.get(1),
            (Which::Master, true) => self.all.iter().rev().max_by_key(rank),
            (Which::Member(number), true) => self.all.get(number),
            _ => None,
        }
    }

    /// Returns the master's access control, also while that broker is stopped.
    pub(super) fn master_acl(&self) -> Option<&Arc<Acl>> {
        self.of(Which::Master).map(|slot| slot.acl())
    }

    pub(super) fn broker_of(&self, which: Which) -> Option<Arc<Broker>> {
        Some(self.of(which)?.running()?.broker.clone())
    }

    /// Waits until a member leads and is registered; says whether that was in time.
    pub(super) async fn elected(&self) -> bool {
        let running: Vec<_> = self.all.iter().filter_map(|slot| slot.running()).collect();
        let any = select_all(running.iter().map(|running| Box::pin(running.broker.role_changed(None))));
        match tokio::time::timeout(ELECTION_LIMIT, any).await {
            Ok(((), leader, _)) => running[leader].broker.registration_settled(REGISTER_LIMIT).await,
            Err(_) => false,
        }
    }

    /// Gives a group with a running majority time to elect and register a leader, so that the next command finds a master.
    async fn await_leader(&self) {
        if self.is_group && 2 * self.all.iter().filter_map(|slot| slot.running()).count() > self.all.len() {
            // Members of other processes may be needed too, so there may be no election.
            let _ = tokio::time::timeout(REGISTER_LIMIT, self.elected()).await;
        }
    }

    /// Gives the slave time to connect after it or its master has started, if sends would get SLAVE_NOT_AVAILABLE until then.
    pub(super) async fn slave_connected(&self) {
        let serving = |which| self.of(which)?.running().filter(|running| running.has_begun());
        if let (Some(master), Some(slave)) = (serving(Which::Master), serving(Which::Slave)) {
            let _ =
                tokio::time::timeout(SLAVE_LIMIT, master.broker.needed_slave_connected(slave.built_ns)).await;
        }
    }

    /// Refuses what changes one store behind its group's back.
    fn refuse_in_a_group(&self) -> Result<(), CodedText> {
        if web::Brokers::members(self).is_empty() {
            return Ok(());
        }
        Err(coded!(
            "raft-reset-unsupported",
            "a Raft group cannot be reset or restored; delete or empty its topics, or start a new group"
        ))
    }

    async fn reset_now(&self, kept: Vec<Kept>, to_seed: bool) -> Result<i64, CodedText> {
        self.refuse_in_a_group()?;
        let _exclusive = self.server_clock.exclusive().await;
        let (keeps_clock, keeps_faults) = (kept.contains(&Kept::Clock), kept.contains(&Kept::Faults));
        let seed = match self.seed_file.clone().filter(|_| to_seed) {
            Some(file) => {
                Some(Arc::new(self.of_master(move |broker| file.parse(broker, keeps_clock)).await?))
            }
            None => None,
        };
        if !keeps_faults {
            for slot in &self.all {
                slot.faults().clear();
            }
        }
        let skew_ms = (!keeps_clock).then(|| seed.as_ref().map_or(0, |seed| seed.skew_ms));
        let messages = self.replace(Replacement { skew_ms, ..Replacement::new(seed, kept) }).await;
        if let Some(master) = self.of(Which::Master).filter(|_| !keeps_faults) {
            self.start_faults.load().iter().for_each(|fault| master.faults().order(fault.clone()));
        }
        messages
    }

    pub(super) async fn restore_now(&self, snapshot: Arc<Snapshot>) -> Result<(), CodedText> {
        self.refuse_in_a_group()?;
        let _exclusive = self.server_clock.exclusive().await;
        let skew_ms = Some(snapshot.skew_ms);
        self.replace(Replacement { skew_ms, ..Replacement::new(Some(snapshot), Vec::new()) }).await.map(drop)
    }

    /// Completes a reset, restore or seed during which the former process ended. Call before the brokers serve.
    pub(super) async fn complete_interrupted_restore(&self) -> Result<(), StartError> {
        let running = self.all.iter().filter(|_| !self.is_group).filter_map(|slot| slot.running());
        for leftovers in running.flat_map(|running| running.broker.store().earlier_leftovers()) {
            self.delete(leftovers);
        }
        self.replay_journal().await
    }

    /// Completes the reset, restore or seed whose journal the master has, if any.
    async fn replay_journal(&self) -> Result<(), StartError> {
        let master = self.broker_of(Which::Master).filter(|_| !self.is_group);
        let Some(broker) = master else { return Ok(()) };
        // Taken first, because a replacement that is under way has a journal too.
        let _exclusive = self.server_clock.exclusive().await;
        let failed = |cause: CodedText| {
            let remedy = "; delete the file to start with the incomplete state";
            let action = "complete the interrupted reset or restore of";
            store::Error::io(action, &broker.journal_path())(std::io::Error::other(format!(
                "{cause}{remedy}"
            )))
        };
        let interrupted = self.of_master(|broker| broker.interrupted_replacement().map_err(CodedText::from));
        let interrupted = interrupted.await.map_err(failed)?;
        let Some(replacement) = interrupted else { return Ok(()) };
        let messages = replacement.snapshot.as_deref().map_or(0, Snapshot::messages);
        tracing::warn!(messages, "the broker stopped during a reset or restore; completing it now");
        if let Some(skew_ms) = replacement.skew_ms {
            self.server_clock.return_to(skew_ms).await.map_err(failed)?;
        }
        self.apply(Arc::new(replacement)).await.map_err(failed)?;
        Ok(())
    }

    /// Replaces the state of the master, its slave and the clock; returns how many messages there were. The caller keeps
    /// the clock from moving, which also keeps other replacements away.
    async fn replace(&self, mut replacement: Replacement) -> Result<i64, CodedText> {
        replacement.is_durable = self.is_durable;
        replacement.frees_log = !self.is_durable && self.of(Which::Slave).is_none();
        let begin = move |broker: &Broker| {
            if let Some(snapshot) = &replacement.snapshot {
                broker
                    .check_restorable(snapshot, &replacement.kept)
                    .map_err(|cause| unchanged(cause.text()))?;
            }
            broker.begin_replacement(&mut replacement).map_err(|cause| unchanged(cause.into()))?;
            Ok(Arc::new(replacement))
        };
        let replacement = self.of_master(begin).await?;
        if let Some(skew_ms) = replacement.skew_ms
            && let Err(cause) = self.server_clock.return_to(skew_ms).await
        {
            self.of_master(|broker| broker.cancel_replacement().map_err(CodedText::from)).await?;
            return Err(unchanged(cause));
        }
        self.apply(replacement).await
    }

    /// Applies a replacement whose journal is written.
    async fn apply(&self, replacement: Arc<Replacement>) -> Result<i64, CodedText> {
        let _applying = self.applying.lock().await;
        // The same broker throughout: the journal must be removed even if that is stopped meanwhile.
        let stopped = || {
            coded!(
                "restore-interrupted",
                "the broker has stopped; the operation will complete at its next start"
            )
        };
        let broker = self.broker_of(Which::Master).ok_or_else(stopped)?;
        // Only a slave that has caught up can be cleared without a restart.
        let slave_follows = self.slave_has_all().await.is_ok();
        let (master, applied) = (broker.clone(), replacement.clone());
        let (messages, leftovers) =
            blocking(move || master.apply_replacement(&applied)).await.map_err(CodedText::of_error)?;
        let slave = self.broker_of(Which::Slave);
        if let Some(slave) = &slave
            && let Some(state) = slave.slave()
        {
            state.reset_offsets(slave, &broker).await;
        }
        let cleared_slave = slave.filter(|_| leftovers.includes_slave());
        self.delete(leftovers);
        if slave_follows {
            // A slave that is behind hides the former messages as they arrive.
            let _ = self.slave_has_all().await;
        }
        let slave_cleared = if let Some(slave) = cleared_slave {
            slave.follow_reset().await;
            Ok(())
        } else {
            self.clear_slave().await
        };
        let master = broker.clone();
        blocking(move || master.end_replacement(&replacement)).await.map_err(CodedText::from)?;
        let is_serving =
            self.of(Which::Master).and_then(|slot| slot.running()).is_some_and(|master| master.has_begun());
        if is_serving {
            // Clients that ask for a route from now on must get the restored queues, and none of a removed topic.
            broker.registration_settled(ROUTES_LIMIT).await;
        }
        slave_cleared.map(|()| messages)
    }

    /// Does something to its end, also when nobody waits for it any more.
    fn to_the_end<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<T, CodedText>> + Send + 'static,
    ) -> Outcome<'static, T> {
        let (done, over) = oneshot::channel();
        self.life.spawn(name, async move {
            let _ = done.send(work.await);
        });
        Box::pin(async { over.await.unwrap_or_else(|_| Err(server_stopping())) })
    }

    /// Does something with the master on a thread that may block.
    async fn of_master<T: Send + 'static>(
        &self,
        what: impl FnOnce(&Broker) -> Result<T, CodedText> + Send + 'static,
    ) -> Result<T, CodedText> {
        let broker = self.broker_of(Which::Master).ok_or_else(no_broker)?;
        blocking(move || what(&broker)).await
    }

    fn delete(&self, leftovers: Leftovers) {
        self.life.spawn("delete old queues", async {
            let _ = spawn_blocking(|| leftovers.delete()).await;
        });
    }

    async fn empty_now(&self, topic: String) -> Result<i64, CodedText> {
        // What it gets later it would show again.
        self.slave_has_all()
            .await
            .map_err(|cause| coded!("nothing-deleted", "{cause}, so nothing was deleted", cause))?;
        let on_slave = topic.clone();
        let emptied = move |broker: &Broker| {
            // Under SYNC_FLUSH a committed transaction or a due delay is acknowledged before it is in its queue.
            if broker.member().is_none() {
                broker.store().dispatch_all().map_err(CodedText::from)?;
            }
            broker
                .delete_messages(&topic)
                .map(|messages| (messages, broker.committed()))
                .map_err(|refusal| refusal.remark)
        };
        let (messages, committed) = self.of_master(emptied).await?;
        committed.await.map_err(|refusal| refusal.remark)?;
        if messages > 0 && self.of(Which::Slave).is_some() {
            self.slave_has_all().await?;
            let repeat = move |master: &Broker| {
                master.store().delete_on_slave(&on_slave, DeletionKind::Messages).map_err(slave_not_cleared)
            };
            self.of_master(repeat).await?;
        }
        Ok(messages)
    }

    /// Waits until the slave, if there is one, has all that the master has now; the error says why it has not.
    async fn slave_has_all(&self) -> Result<(), CodedText> {
        let (Some(master), Some(slot)) = (self.broker_of(Which::Master), self.of(Which::Slave)) else {
            return Ok(());
        };
        let slave = slot.running().filter(|slave| slave.has_begun());
        let slave = slave.ok_or_else(|| coded!("slave-stopped", "the slave is stopped"))?.broker.clone();
        let end = master.store().max_physical_offset();
        let come = async {
            loop {
                let at = slave.store().dispatched_end();
                if at >= end {
                    return;
                }
                slave.store().dispatched_end_moved(at).await;
            }
        };
        let is_held_back = master.is_replication_paused() && slave.store().max_physical_offset() < end;
        let come = tokio::time::timeout(if is_held_back { Duration::ZERO } else { SLAVE_LIMIT }, come).await;
        come.map_err(|_| coded!("slave-lagging", "the slave has not replicated all messages yet"))
    }

    /// Restarts the slave without the messages that were deleted from the master's store.
    async fn clear_slave(&self) -> Result<(), CodedText> {
        let (Some(master), Some(slave)) = (self.broker_of(Which::Master), self.of(Which::Slave)) else {
            return Ok(());
        };
        let done = slave.clear_like(&master.store().options()).await;
        self.slave_connected().await;
        done.map_err(slave_not_cleared)
    }

    async fn start_now(&self, which: Which) -> Result<(), CodedText> {
        let slot = self.of(which).cloned().ok_or_else(|| which.not_found())?;
        if which == Which::Master {
            drop(self.applying.lock().await);
        }
        let (done, over) = oneshot::channel();
        self.life.spawn("start a broker", async move {
            let _ = done.send(slot.start().await.map_err(CodedText::of_error));
        });
        over.await.unwrap_or_else(|_| {
            Err(coded!("broker-start-panicked", "the broker panicked while starting; see the server log"))
        })?;
        if let (Which::Master, Some(broker)) = (which, self.broker_of(Which::Slave))
            && let Some(slave) = broker.slave()
        {
            slave.replica.retry_now();
        }
        self.slave_connected().await;
        self.await_leader().await;
        Ok(())
    }
}

/// Runs `work` on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    spawn_blocking(work).await.unwrap_or_else(|panicked| std::panic::resume_unwind(panicked.into_panic()))
}

fn slave_not_cleared(cause: impl std::fmt::Display) -> CodedText {
    coded!(
        "slave-not-cleared",
        "the slave still has the old messages: {cause}",
        cause = CodedText::of_error(cause)
    )
}

fn unchanged(cause: CodedText) -> CodedText {
    coded!("nothing-changed", "nothing was changed: {cause}", cause)
}

impl Control for Arc<BrokerSlots> {
    fn acl(&self) -> Option<Arc<Acl>> {
        self.master_acl().cloned()
    }

    fn advance_clock(&self, span: Duration, waits_for_clients: bool) -> Outcome<'_, ClockAdvanceReport> {
        let ((done, over), slots) = (oneshot::channel(), self.clone());
        let advance = async move {
            let _ = done.send(
                slots.server_clock.advance(slots.broker_of(Which::Master), span, waits_for_clients).await,
            );
        };
        if waits_for_clients {
            // A stop must not wait for clients.
            self.life.spawn_until_cancelled("advance the clock", advance);
        } else {
            self.life.spawn("advance the clock", advance);
        }
        Box::pin(async { over.await.unwrap_or_else(|_| Err(server_stopping())) })
    }

    fn clear_clock_skew(&self) -> Outcome<'_, ()> {
        let slots = self.clone();
        self.to_the_end("reset the clock", async move {
            slots.server_clock.reset(slots.broker_of(Which::Master)).await
        })
    }

    fn set_clock_rate(&self, rate: f64) -> Outcome<'_, ()> {
        Box::pin(self.server_clock.set_pace(rate))
    }

    fn reset_state(&self, kept: Vec<Kept>, loads_seed: bool) -> Outcome<'_, i64> {
        let slots = self.clone();
        self.to_the_end("reset", async move { slots.reset_now(kept, loads_seed).await })
    }

    fn empty_topic(&self, topic: String) -> Outcome<'_, i64> {
        let slots = self.clone();
        self.to_the_end("empty a topic", async move { slots.empty_now(topic).await })
    }

    fn restore_snapshot(&self, snapshot: Arc<Snapshot>) -> Outcome<'_, ()> {
        let slots = self.clone();
        self.to_the_end("restore", async move { slots.restore_now(snapshot).await })
    }

    fn start_broker(&self, which: Which) -> Outcome<'_, ()> {
        let slots = self.clone();
        self.to_the_end("start a broker on request", async move {
            slots.start_now(which).await?;
            let master = slots.broker_of(which).filter(|_| which == Which::Master);
            if master.is_some_and(|master| master.journal_path().exists()) {
                slots.replay_journal().await.map_err(CodedText::of_error)?;
            }
            Ok(())
        })
    }

    fn broker_address(&self, which: Which) -> Option<String> {
        let [address, ..] = self.of(which)?.addresses();
        Some(address)
    }

    fn grpc_address(&self) -> Option<String> {
        self.grpc.clone()
    }
}

impl web::Brokers for BrokerSlots {
    fn has(&self, which: Which) -> bool {
        self.of(which).is_some()
    }

    fn running(&self, which: Which) -> Option<Arc<Broker>> {
        self.broker_of(which)
    }

    fn members(&self) -> Vec<watch::Receiver<Status>> {
        self.all.iter().filter_map(|slot| slot.status()).collect()
    }

    fn routes(&self) -> Vec<Arc<Routes<Broker>>> {
        let running = self.of(Which::Master).and_then(|slot| slot.running());
        running.map_or_default(|running| running.routes.to_vec())
    }

    fn stop(&self, which: Which) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(slot) = self.of(which).cloned() else { return };
            if let Some(broker) = self.broker_of(which).filter(|broker| !broker.is_slave()) {
                self.server_clock.broker_stops(broker).await;
                if let Some(slave) = self.broker_of(Which::Slave).and_then(|broker| broker.slave()) {
                    // Its last copy of topics, groups and offsets can be 3 s old.
                    slave.copy_now().await;
                }
            }
            let (done, over) = oneshot::channel();
            self.life.spawn("stop a broker", async move {
                slot.stop().await;
                let _ = done.send(());
            });
            let _ = over.await;
            self.await_leader().await;
        })
    }

    fn coded_control(self: Arc<Self>) -> Option<Box<dyn Control>> {
        Some(Box::new(self))
    }

    // The trait requires the following methods. Handlers call `Control` instead.

    fn advance(self: Arc<Self>, span: Duration) -> BoxFuture<'static, Result<ClockAdvanceReport, String>> {
        Box::pin(async move { Ok(self.advance_clock(span, true).await?) })
    }

    fn set_pace(&self, rate: f64) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { Ok(self.server_clock.set_pace(rate).await?) })
    }

    fn reset(self: Arc<Self>, kept: Vec<Kept>) -> BoxFuture<'static, Result<i64, String>> {
        Box::pin(async move { Ok(self.reset_state(kept, true).await?) })
    }

    fn empty(self: Arc<Self>, topic: String) -> BoxFuture<'static, Result<i64, String>> {
        Box::pin(async move { Ok(self.empty_topic(topic).await?) })
    }

    fn restore(self: Arc<Self>, snapshot: Arc<Snapshot>) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(async move { Ok(self.restore_snapshot(snapshot).await?) })
    }

    fn start(&self, which: Which) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { Ok(self.start_now(which).await?) })
    }
}

/// Asks the master, while there is one.
impl Neighbour for BrokerSlots {
    fn first_sight(&self, topic: &str, peer: &Peer) -> Option<FirstSight> {
        self.broker_of(Which::Master)?.first_sight(topic, peer)
    }

    fn first_sight_by(&self, topic: &str, peer: &Peer, requester: Requester) -> Option<FirstSight> {
        self.broker_of(Which::Master)?.first_sight_by(topic, peer, requester)
    }

    fn route_sent(&self, topic: &str, peer: &Peer) {
        if let Some(broker) = self.broker_of(Which::Master) {
            broker.route_sent(topic, peer);
        }
    }

    fn registration_in_flight(&self) -> Option<BoxFuture<'static, ()>> {
        self.broker_of(Which::Master)?.registration_in_flight()
    }

    fn unsupported_at_name_server(&self, code: i32, peer: &Peer) -> bool {
        self.broker_of(Which::Master).is_some_and(|broker| broker.unsupported_at_name_server(code, peer))
    }

    fn reachable_address(&self, broker_addr: &str, peer: &Peer) -> Option<String> {
        self.broker_of(Which::Master)?.reachable_address(broker_addr, peer)
    }

    fn admit_at_name_server(&self, command: &Command, peer: &Peer) -> Result<(), Refusal> {
        let acl = self.master_acl().filter(|acl| acl.is_active());
        acl.map_or(Ok(()), |acl| check_name_server_access(acl, command, peer))
    }

    fn mistaken_at_name_server(&self, peer: &Peer, wanted: Purpose) {
        if let Some(broker) = self.broker_of(Which::Master) {
            broker.mistaken_at_name_server(peer, wanted);
        }
    }
}

/// Builds the brokers that the settings ask for, each with its store.
pub(super) async fn build_brokers(
    shared: &Shared,
    sockets: &[BrokerSockets],
    faults: &Faults,
) -> Result<Vec<Arc<BrokerSlot>>, StartError> {
    let settings = &shared.settings;
    let advertised_port = settings.advertise.as_ref().and_then(|advertise| advertise.port);
    let mut brokers =
        vec![(settings.broker.clone(), settings.broker_config_path(), advertised_port, faults.clone())];
    for further in settings.further_brokers() {
        // Failures can be ordered for the master only, which every member of a group may be.
        let faults = if settings.members.is_some() { faults.clone() } else { Faults::default() };
        brokers.push((
            further.keys.clone(),
            further.keys.config_dir().join("broker.properties"),
            None,
            faults,
        ));
    }
    if settings.members.is_some() {
        let addresses = sockets.iter().map(|sockets| local(&sockets.ha).map(dialable));
        let addresses = addresses.collect::<Result<Vec<_>, _>>()?;
        for (number, (keys, ..)) in brokers.iter_mut().enumerate() {
            keys.join_group(number, &addresses);
        }
        let unbound = SocketAddr::from(([0, 0, 0, 0], 0));
        let stores: Vec<_> = brokers.iter().map(|(keys, ..)| store_options(keys, unbound)).collect();
        raft::check_one_history(&stores)?;
    }
    let mut slots = Vec::new();
    for ((keys, config_file, port, faults), sockets) in brokers.into_iter().zip(sockets) {
        let slot = BrokerSlot::new(shared.clone(), keys, config_file, port, faults, sockets);
        slots.push(Box::pin(slot).await?);
    }
    let sibling = |slot: &Arc<BrokerSlot>| {
        let [address, _, replication_address] = slot.addresses();
        Sibling { acl: slot.acl().clone(), address, replication_address }
    };
    shared.access.siblings.set(slots.iter().map(sibling).collect(), settings.members.is_some());
    Ok(slots)
}
