//! A broker that is a slave: learns its master's addresses, follows its log, and copies what the log does not hold.
//!
//! Flows in: the addresses that a NameServer returns when a slave registers, and over the master's remoting port its
//! topics (21), consumer offsets (43), delay offsets (45), groups (201), request modes (402) and timer checkpoint (60).
//! Users and policies are copied by [`users`]. Flows out: those tables, as if they had been changed here. The log itself is copied by [`crate::ha::slave`]. Mirrors
//! `SlaveSynchronize`, but copies for the first time as soon as the master is known, not after a minute.
//!
//! A slave that checks no requests itself, and that its master denies, copies no log and serves no messages.

pub(super) mod metadata;
mod progress;
mod resync;
mod users;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use self::users::UserCopy;
use super::access::is_denial;
use super::table_version::{Known, KnownTables};
use super::{Broker, persist};
use crate::ha::slave::{Replica, dial};
use crate::lifecycle::Lifecycle;
use crate::lifecycle::blocking;
use crate::remoting::Refusal;
use crate::remoting::client::Client;
use crate::store::{PhysicalOffset, replace};
use crate::wire::body;
use crate::wire::body::admin::HARuntimeInfo;
use crate::wire::body::data_version::DataVersion;
use crate::wire::body::group::SubscriptionGroupWrapper;
use crate::wire::body::offset::DelayOffsetSerializeWrapper;
use crate::wire::body::pop::MessageRequestModeSerializeWrapper;
use crate::wire::body::topic::TopicConfigSerializeWrapper;
use crate::wire::code::{request, response};
use crate::wire::command::{Command, Request};
use crate::wire::fields::NoHeader;

/// Pause between two copies.
const PERIOD: Duration = Duration::from_secs(3);
/// Limit of one call to the master.
const CALL_LIMIT: Duration = Duration::from_secs(3);
/// Pause after the master could not be reached.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The master's offsets at the last copy; an offset here that differs was committed here.
const MASTERS_OFFSETS_FILE: &str = "masterOffset.json";
/// Where the log ended here when the master's topics were last copied before a stop.
pub(super) const TOPICS_AT_FILE: &str = "topicsCopiedAt.json";
/// Bytes of a timer checkpoint as Apache writes it.
const TIMER_CHECKPOINT_BYTES: usize = 56;
/// Requests whose responses have messages.
const READS: [i32; 7] = [
    request::PULL_MESSAGE,
    request::LITE_PULL_MESSAGE,
    request::POP_MESSAGE,
    request::PEEK_MESSAGE,
    request::QUERY_MESSAGE,
    request::VIEW_MESSAGE_BY_ID,
    request::CONSUME_MESSAGE_DIRECTLY,
];
/// What to do about a slave without access control whose master has it.
const UNPROTECTED_REMEDY: &str = "set authenticationEnabled=true and authorizationEnabled=true on this slave, and \
                                  innerClientAuthenticationCredentials to a Super user of the master";

/// Committed offsets by `topic@group` and queue.
type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// An offset that was committed here and is sent to the master: topic, group, queue, offset.
type OffsetForMaster = (String, String, i32, i64);

/// What a slave knows of its master.
pub(crate) struct Slave {
    /// Follows the log.
    pub(crate) replica: Arc<Replica>,
    /// Whether `haMasterAddress` is set, so that NameServers do not decide.
    fixed: bool,
    /// The master's remoting address.
    master: watch::Sender<Option<String>>,
    /// Whether the last call to the master was answered.
    hears_master: AtomicBool,
    /// Whether there is a connection for copies, including an unfinished first one.
    is_connected: AtomicBool,
    copied: Mutex<Copied>,
    /// Held from the request for the master's offsets until they are taken over.
    taking_offsets: tokio::sync::Mutex<()>,
    clearance: watch::Sender<Clearance>,
    /// The number of the latest request for an early copy, and of the latest one that was served.
    requested: watch::Sender<u64>,
    served: watch::Sender<u64>,
}

/// Whether a slave may have its master's messages.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clearance {
    /// The master was not asked yet. Apache's would send its log to anybody.
    Unknown,
    Granted,
    /// The master has access control, and this slave has none.
    Withheld,
}

/// Why a connection to the master is given up.
enum Failure {
    Lost(String),
    /// With the master's remark.
    Denied(String),
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self::Lost(why)
    }
}

/// What was copied last.
#[derive(Default)]
struct Copied {
    topics: Option<DataVersion>,
    /// Where the log ended here when the master was last asked for its topics.
    topics_at: PhysicalOffset,
    groups: Option<DataVersion>,
    delays: Option<DelayOffsetSerializeWrapper>,
    timers: Vec<u8>,
    offsets: Offsets,
    for_master: Vec<OffsetForMaster>,
}

impl Slave {
    /// Makes a slave that waits to learn its master; with `fixed` the replication address is configured.
    pub(crate) fn new(replica: Arc<Replica>, fixed: bool) -> Self {
        Self {
            replica,
            fixed,
            master: watch::Sender::new(None),
            hears_master: AtomicBool::new(false),
            is_connected: AtomicBool::new(false),
            copied: Mutex::default(),
            taking_offsets: tokio::sync::Mutex::default(),
            // Without a NameServer there is no master to ask.
            clearance: watch::Sender::new(if fixed { Clearance::Granted } else { Clearance::Unknown }),
            requested: watch::Sender::new(0),
            served: watch::Sender::new(0),
        }
    }

    /// Copies the tables at once, if the master can be reached.
    pub(crate) async fn copy_now(&self) {
        if !self.is_connected.load(Ordering::SeqCst) {
            return;
        }
        self.requested.send_modify(|number| *number += 1);
        let (number, mut served) = (*self.requested.borrow(), self.served.subscribe());
        let _ = tokio::time::timeout(CALL_LIMIT, served.wait_for(|served| *served >= number)).await;
    }

    /// Checks a request to a slave that has no access control.
    pub(super) fn check_unprotected(&self, code: i32) -> Result<(), Refusal> {
        if READS.contains(&code) && *self.clearance.borrow() == Clearance::Withheld {
            let remark =
                format!("this slave has no access control, but its master has; {UNPROTECTED_REMEDY}");
            return Err(Refusal::new(response::NO_PERMISSION, remark));
        }
        Ok(())
    }

    fn set_clearance(&self, now: Clearance) {
        self.clearance.send_if_modified(|former| std::mem::replace(former, now) != now);
    }

    /// Takes over the master's addresses from a NameServer's answer, if it has them.
    pub(crate) fn learn(&self, ha_server_addr: Option<&str>, master_addr: Option<&str>) {
        if let Some(address) = ha_server_addr.filter(|address| !address.is_empty() && !self.fixed) {
            self.replica.follow(address);
        }
        if let Some(address) = master_addr.filter(|address| !address.is_empty()) {
            self.master.send_if_modified(|known| {
                let is_news = known.as_deref() != Some(address);
                *known = Some(address.to_owned());
                is_news
            });
        }
    }

    /// Says whether the master can be reached.
    pub(crate) fn hears_master(&self) -> bool {
        self.hears_master.load(Ordering::Relaxed)
    }

    /// Says whether the master's address is known.
    pub(crate) fn knows_master(&self) -> bool {
        self.master.borrow().is_some()
    }

    /// Saves up to where in the log `topics.json` has every topic that the master has not deleted. Blocks.
    pub(super) fn save_topics_at(&self, broker: &Broker) -> Result<(), persist::PersistError> {
        let at = self.copied.lock().topics_at;
        broker.topics.save()?;
        persist::save(&broker.config_dir.join(TOPICS_AT_FILE), &at.0)
    }

    /// Takes over what [`Slave::save_topics_at`] saved, and returns it. If that is unreadable, or beyond the log, it is 0:
    /// a topic too many is better than one that cannot be read.
    pub(super) fn load_topics_at(&self, broker: &Broker) -> PhysicalOffset {
        let saved = persist::load(&broker.config_dir.join(TOPICS_AT_FILE)).ok().flatten().map(PhysicalOffset);
        let at = saved.filter(|at| *at <= broker.store.max_physical_offset()).unwrap_or_default();
        self.copied.lock().topics_at = at;
        at
    }

    /// Starts following the log and copying the tables.
    pub(super) fn start(self: &Arc<Self>, broker: &Arc<Broker>, life: &Lifecycle) {
        *broker.siblings().slave.lock() = Arc::downgrade(broker);
        broker.siblings().copy_to_slave();
        life.spawn_until_cancelled("follow the master", follow(broker.clone(), self.clone(), life.clone()));
        life.spawn_until_cancelled("copy from the master", run(broker.clone(), self.clone(), life.clone()));
    }
}

/// Follows the master's log whenever the slave may have it.
async fn follow(broker: Arc<Broker>, slave: Arc<Slave>, life: Lifecycle) {
    let broker = &broker;
    let connect = |master: String| async move {
        let Some(beside) = broker.guarded_master_beside() else { return dial(master).await };
        // Not through an advertised address, behind which the master would see another port.
        let stream = dial(beside.replication_address.clone()).await?;
        *broker.siblings().slave_connection.lock() = Some(stream.local_addr()?);
        Ok(stream)
    };
    let mut clearance = slave.clearance.subscribe();
    while clearance.wait_for(|now| *now == Clearance::Granted).await.is_ok() {
        let withheld = async { clearance.wait_for(|now| *now == Clearance::Withheld).await.is_ok() };
        tokio::select! {
            () = slave.replica.clone().run_guarded(connect, || resync::prepare(broker, &slave, &life)) => return,
            _ = withheld => slave.replica.cancelled(),
        }
    }
}

/// Connects to the master's remoting port.
async fn connect(broker: &Broker, master: &str, life: &Lifecycle) -> Result<Client, String> {
    let address = broker.guarded_master_beside().map_or(master, |beside| &beside.address);
    let options = broker.master_client();
    Client::connect_with(address, &options, &broker.clock, life).await.map_err(|cause| cause.to_string())
}

async fn run(broker: Arc<Broker>, slave: Arc<Slave>, life: Lifecycle) {
    let (mut known, mut requested) = (slave.master.subscribe(), slave.requested.subscribe());
    // The kinds of failure that were logged since the last copy.
    let mut warned = Vec::new();
    loop {
        let Ok(master) = known.wait_for(Option::is_some).await.map(|master| master.clone()) else { return };
        let master = master.unwrap_or_default();
        known.mark_unchanged();
        let options = broker.master_client();
        let mut users = UserCopy::new(options.credentials.as_ref().map(|own| own.access_key.clone()));
        let failure = match connect(&broker, &master, &life).await {
            Ok(client) => {
                slave.is_connected.store(true, Ordering::SeqCst);
                let (mut first, mut tables) = (true, KnownTables::default());
                loop {
                    if slave.master.borrow().as_ref() != Some(&master) {
                        break "the master's address changed".to_owned().into();
                    }
                    let number = *requested.borrow_and_update();
                    let was_confirmed = slave.replica.is_confirmed();
                    if let Err(failure) = copy(&broker, &slave, &client, &mut users, &mut tables, first).await
                    {
                        break client.tls_failure().map_or(failure, |why| why.to_owned().into());
                    }
                    if first {
                        tracing::info!(%master, "copied the master's topics, groups and offsets");
                    }
                    first = false;
                    warned.clear();
                    slave.hears_master.store(true, Ordering::Relaxed);
                    slave.served.send_replace(number);
                    tokio::select! {
                        () = broker.clock.sleep(PERIOD) => {}
                        _ = requested.changed() => {}
                        // Offsets for the master wait for this.
                        () = slave.replica.confirmed(), if !was_confirmed => {}
                        () = client.closed() => break "the connection was closed".to_owned().into(),
                        _ = known.changed() => {}
                    }
                }
            }
            Err(why) => why.into(),
        };
        slave.is_connected.store(false, Ordering::SeqCst);
        slave.served.send_replace(*slave.requested.borrow());
        let is_unprotected = !broker.acl().is_enforcing();
        let was_withheld = *slave.clearance.borrow() == Clearance::Withheld;
        let is_withheld = is_unprotected && (was_withheld || matches!(failure, Failure::Denied(_)));
        slave.set_clearance(if is_withheld { Clearance::Withheld } else { Clearance::Granted });
        slave.hears_master.store(false, Ordering::Relaxed);
        if broker.is_stopping() {
            return;
        }
        // The log may have brought messages of new topics since the last copy; clients can now read them here. A topic
        // whose messages are all older was deleted on the master.
        let copied_at = slave.copied.lock().topics_at;
        broker.adopt_topics_of_the_store(copied_at);
        if !warned.contains(&std::mem::discriminant(&failure)) {
            warned.push(std::mem::discriminant(&failure));
            match failure {
                Failure::Lost(why) => {
                    tracing::warn!(%master, "cannot copy metadata from the master; will retry: {why}");
                }
                Failure::Denied(remark) if is_unprotected => tracing::warn!(
                    %master,
                    remark,
                    "the master has access control and this slave has none, so it copies and serves no messages; \
                     {UNPROTECTED_REMEDY}"
                ),
                Failure::Denied(remark) => tracing::warn!(
                    %master,
                    remark,
                    "the master denied this slave's request; set innerClientAuthenticationCredentials on this slave to \
                     a Super user of the master"
                ),
            }
        }
        broker.clock.sleep(RETRY_PAUSE).await;
    }
}

/// Copies every table once. A table that the master refuses, or that cannot be read, stays as it is; only a lost
/// connection or a denial of the topics ends the round.
async fn copy(
    broker: &Broker,
    slave: &Slave,
    client: &Client,
    users: &mut UserCopy,
    known: &mut KnownTables,
    first: bool,
) -> Result<(), Failure> {
    let (here, position) = (broker.store.max_physical_offset(), slave.replica.position());
    // With `haMasterAddress` the log may come from another broker than the one that is asked here.
    if !slave.fixed
        && let Some(status) = ask::<HARuntimeInfo>(client, request::GET_BROKER_HA_STATUS).await?
    {
        if !status.master {
            return Err("the broker at its address is a slave now".to_owned().into());
        }
        slave.replica.master_answered(status.master_commit_log_max_offset, position);
    }
    let topics = client.call(known.topics.request(request::GET_ALL_TOPIC_CONFIG), CALL_LIMIT).await;
    let topics = topics.map_err(|cause| cause.to_string())?;
    if is_denial(&topics) {
        return Err(Failure::Denied(topics.remark.as_deref().unwrap_or_default().to_owned()));
    }
    // Before the topics, whose messages they protect.
    users.copy(broker, client).await?;
    broker.saving.soon();
    slave.set_clearance(Clearance::Granted);
    let code = request::GET_ALL_TOPIC_CONFIG;
    if known.topics.is_current(&topics) {
        slave.copied.lock().topics_at = here;
    } else if let Some(topics) = accepted(code, topics)
        && let Some(table) = decoded::<TopicConfigSerializeWrapper>(code, &topics)
    {
        known.topics = Known::of(&topics);
        let version = table.data_version;
        // Topics may have been adopted here while the master was away.
        if slave.copied.lock().topics.replace(version) != Some(version) || first {
            broker.topics.replace(table);
        }
        slave.copied.lock().topics_at = here;
    }
    progress::take_offsets(broker, slave, client, known, first).await?;
    if let Some(table) = ask::<DelayOffsetSerializeWrapper>(client, request::GET_ALL_DELAY_OFFSET).await? {
        let is_news = slave.copied.lock().delays.as_ref() != Some(&table);
        if is_news {
            match blocking(|| persist::save(&broker.config_dir.join(super::DELAYS_FILE), &table)) {
                Ok(()) => {
                    slave.copied.lock().delays = Some(table.clone());
                    broker.schedule.take_over(table);
                }
                Err(cause) => tracing::error!("cannot save the master's delay offsets: {cause}"),
            }
        }
    }
    let code = request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG;
    if let Some(groups) = call(client, known.groups.request(code)).await?
        && !known.groups.is_current(&groups)
        && let Some(table) = decoded::<SubscriptionGroupWrapper>(code, &groups)
    {
        known.groups = Known::of(&groups);
        let version = table.data_version;
        if slave.copied.lock().groups.replace(version) != Some(version) {
            broker.groups.replace(table);
            broker.saving.soon();
        }
    }
    if let Some(table) =
        ask::<MessageRequestModeSerializeWrapper>(client, request::GET_ALL_MESSAGE_REQUEST_MODE).await?
    {
        broker.pop.modes.take_over(table);
    }
    if let Some(answer) = call(client, Request::new(request::GET_TIMER_CHECK_POINT, &NoHeader)).await?
        && answer.body.len() == TIMER_CHECKPOINT_BYTES
        && slave.copied.lock().timers != answer.body
    {
        let file = broker.config_dir.join(super::TIMERS_FILE);
        match blocking(|| replace(broker.store.disk(), &file, &answer.body, None)) {
            Ok(()) => slave.copied.lock().timers = answer.body.to_vec(),
            Err(cause) => tracing::error!("cannot save the master's timer checkpoint: {cause}"),
        }
    }
    Ok(())
}

/// Asks the master for a table; `None` when it refuses or answers something else.
async fn ask<T: serde::de::DeserializeOwned>(client: &Client, code: i32) -> Result<Option<T>, String> {
    Ok(call(client, Request::new(code, &NoHeader)).await?.and_then(|answer| decoded(code, &answer)))
}

fn decoded<T: serde::de::DeserializeOwned>(code: i32, answer: &Command) -> Option<T> {
    let table = body::decode("the master's metadata", &answer.body).inspect_err(|cause| {
        tracing::warn!(code, "cannot parse the master's response; keeping the previous copy: {cause}");
    });
    table.ok()
}

async fn call(client: &Client, request: Request) -> Result<Option<Command>, String> {
    let code = request.code;
    Ok(accepted(code, client.call(request, CALL_LIMIT).await.map_err(|cause| cause.to_string())?))
}

fn accepted(code: i32, answer: Command) -> Option<Command> {
    if answer.code != response::SUCCESS {
        let remark = answer.remark.as_deref().unwrap_or_default();
        tracing::debug!(code, answer = answer.code, remark, "the master rejected the request");
        return None;
    }
    Some(answer)
}

#[cfg(test)]
mod tests {
    use super::progress::split;
    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::store::QueueOffset;

    /// Starts a slave that copies no log.
    async fn slave() -> Kit {
        Kit::start(&[("brokerRole", "SLAVE"), ("brokerId", "1")]).await
    }

    fn follow(slave: &Kit, master: &Kit) {
        slave.broker.slave().unwrap().learn(None, Some(&master.broker.address().registered()));
    }

    /// Lets the slave copy again and again until something is so.
    async fn copied_until(slave: &Kit, is_so: impl Fn() -> bool) {
        let copied = async {
            while !is_so() {
                slave.clock.travel(PERIOD);
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), copied).await.expect("the slave copies it");
    }

    /// Puts a message into the slave's log, as if it had come from the master.
    fn receive(slave: &Kit, topic: &str) {
        slave.broker.store.forbid_puts(None);
        slave.put(topic, 0, &["m"], "");
        slave.broker.store.forbid_puts(Some("this broker is a slave"));
    }

    /// While the master is away, a topic that it has deleted stays deleted, and one whose first messages came after the
    /// last copy can be read. When the master is back, its topics count.
    #[tokio::test]
    async fn topics_while_the_master_is_away() {
        let (master, slave) = (Kit::start(&[]).await, slave().await);
        let knows = |topic: &str| slave.broker.topics.get(topic).is_some();
        master.broker.topics.create_in_send("TBW102", "Deleted", 1).unwrap();
        receive(&slave, "Deleted");
        follow(&slave, &master);
        copied_until(&slave, || knows("Deleted")).await;
        master.broker.topics.delete("Deleted").unwrap();
        copied_until(&slave, || !knows("Deleted")).await;
        receive(&slave, "New");
        let master = master.restart(&[]).await;
        copied_until(&slave, || !slave.broker.hears_master()).await;
        assert_eq!((knows("Deleted"), knows("New")), (false, true));
        follow(&slave, &master);
        copied_until(&slave, || !knows("New")).await;
    }

    /// The same holds for a slave that is started again, however often.
    #[tokio::test]
    async fn a_restart_brings_no_deleted_topic_back() {
        let (master, mut slave) = (Kit::start(&[]).await, slave().await);
        receive(&slave, "Deleted");
        follow(&slave, &master);
        copied_until(&slave, || slave.broker.hears_master()).await;
        slave = slave.restart(&[]).await;
        receive(&slave, "New");
        slave = slave.restart(&[]).await;
        assert_eq!(["Deleted", "New"].map(|topic| slave.broker.topics.get(topic).is_some()), [false, true]);
    }

    #[tokio::test]
    async fn another_slave_causes_no_resync_and_replaces_no_topics() {
        let (demoted, survivor, life) = (slave().await, slave().await, Lifecycle::new());
        let state = survivor.broker.slave().unwrap();
        receive(&survivor, "T");
        follow(&survivor, &demoted);
        copied_until(&survivor, || survivor.broker.topics.get("T").is_some()).await;
        assert!(!state.hears_master());
        assert!(!resync::prepare(&survivor.broker, &state, &life).await);
        let master = Kit::start(&[]).await;
        follow(&survivor, &master);
        assert!(resync::prepare(&survivor.broker, &state, &life).await);
    }

    /// The master's offsets are taken over once they are saved, however often that fails.
    #[tokio::test]
    async fn offsets_that_cannot_be_saved() {
        let (master, slave) = (Kit::start(&[]).await, slave().await);
        master.broker.offsets.commit("g", "T", 0, QueueOffset(5));
        slave.broker.saving.now(&[]).await.unwrap(); // makes their directory
        slave.block_files(&[MASTERS_OFFSETS_FILE]).await;
        follow(&slave, &master);
        copied_until(&slave, || slave.broker.hears_master()).await;
        slave.unblock_files(&[MASTERS_OFFSETS_FILE]);
        copied_until(&slave, || slave.config_path(MASTERS_OFFSETS_FILE).exists()).await;
        copied_until(&slave, || slave.broker.offsets.query("g", "T", 0) == Some(QueueOffset(5))).await;
    }

    #[tokio::test]
    async fn a_commit_here_is_compared_with_unchanged_offsets_of_the_master() {
        let (master, slave) = (Kit::start(&[]).await, slave().await);
        let has_masters = || slave.broker.offsets.query("g", "T", 0) == Some(QueueOffset(5));
        master.broker.offsets.commit("g", "T", 0, QueueOffset(5));
        follow(&slave, &master);
        copied_until(&slave, || slave.broker.hears_master() && has_masters()).await;
        for _ in 0..2 {
            slave.broker.slave().unwrap().copy_now().await;
        }
        slave.broker.offsets.commit("g", "T", 0, QueueOffset(2));
        copied_until(&slave, has_masters).await;
    }

    #[tokio::test]
    async fn a_topic_that_is_created_again_keeps_no_old_offset() {
        let (master, slave) = (Kit::start(&[]).await, slave().await);
        let is_copied = |queue_id| slave.committed_offset("g", "T", queue_id).is_some();
        master.broker.offsets.commit("g", "T", 1, QueueOffset(5));
        follow(&slave, &master);
        copied_until(&slave, || is_copied(1)).await;
        master.broker.offsets.replace(offsets(&[("T@g", 0, 1)]));
        copied_until(&slave, || is_copied(0)).await;
        assert!(!is_copied(1));
    }

    #[tokio::test]
    async fn a_copy_can_be_requested_during_the_first_one() {
        let (master, slave) = (Kit::start(&[]).await, slave().await);
        let state = slave.broker.slave().unwrap();
        let unfinished = state.taking_offsets.lock().await;
        follow(&slave, &master);
        state.clearance.subscribe().wait_for(|now| *now == Clearance::Granted).await.unwrap();
        master.broker.topics.create_in_send("TBW102", "T", 1).unwrap();
        drop(unfinished);
        state.copy_now().await;
        assert_eq!(*state.requested.borrow(), 1);
        copied_until(&slave, || slave.broker.topics.get("T").is_some()).await;
    }

    fn offsets(rows: &[(&str, i32, i64)]) -> Offsets {
        let mut table = Offsets::new();
        for (key, queue_id, offset) in rows {
            table.entry((*key).to_owned()).or_default().insert(*queue_id, *offset);
        }
        table
    }

    /// Offsets committed here while the master was away are kept and sent to it, even if the group went on there after
    /// the last copy. The master's count if they are further or went back, and for a slave that has never copied.
    #[test]
    fn offsets_of_both() {
        let before = offsets(&[("T@g", 0, 5), ("T@g", 1, 5), ("T@g", 2, 5), ("T@g", 3, 5), ("T@gone", 0, 5)]);
        let masters = offsets(&[("T@g", 0, 5), ("T@g", 1, 2), ("T@g", 2, 9), ("T@g", 3, 6), ("T@new", 0, 1)]);
        let here = offsets(&[
            ("T@g", 0, 8),
            ("T@g", 1, 8),
            ("T@g", 2, 8),
            ("T@g", 3, 8),
            ("T@gone", 0, 8),
            ("T@h", 0, 3),
            ("T@new", 0, 2),
        ]);
        let (taken, for_master) = split(&before, masters.clone(), &here);
        let mut wanted = offsets(&[("T@g", 1, 2), ("T@g", 2, 9)]);
        wanted.insert("T@new".to_owned(), BTreeMap::new());
        assert_eq!(taken, wanted);
        let named =
            |topic: &str, group: &str, queue, offset| (topic.to_owned(), group.to_owned(), queue, offset);
        let wanted =
            [named("T", "g", 0, 8), named("T", "g", 3, 8), named("T", "h", 0, 3), named("T", "new", 0, 2)];
        assert_eq!(for_master, wanted);
        let unmoved = split(&before, masters.clone(), &before);
        assert_eq!(unmoved, (masters.clone(), Vec::new()));
        let (taken, for_master) = split(&Offsets::new(), masters.clone(), &here);
        assert_eq!((taken, for_master), (masters, Vec::new()));
    }
}
