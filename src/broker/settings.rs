//! The configuration keys over the wire: reading all of them, changing some.
//!
//! Flows in: GET_BROKER_CONFIG (26), UPDATE_BROKER_CONFIG (25). A change is checked as a whole. It is written to the
//! configuration file and then applied, or it is refused and nothing changes; it is also refused if the broker could
//! not start with it. A key that counts only after a restart is written and shown, while the running broker keeps its
//! value; for a key that never has an effect the answer says so. In the file only the changed keys are set: the rest
//! may belong to a person or to a NameServer. Mirrors these parts of `AdminBrokerProcessor` and `Configuration`, which
//! answer with success even for a misspelt key or an invalid value.

pub mod saving;

use std::net::SocketAddr;
use std::sync::Arc;

use super::register::REGISTRATION_WAIT;
use super::{Broker, persist, store_options};
use crate::config::keys::{BrokerKeys, Effect, Origin};
use crate::config::properties;
use crate::remoting::{Answer, Call, Outcome, Refusal};
use crate::store::MessageStore;
use crate::wire::body::data_version::DataVersion;
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fastjson;
use crate::wire::fields::{FieldList, NoHeader, shorten};
use rmq_lite_text::suggest::did_you_mean;

/// Names of the properties that every stored message gets.
pub(super) const OWN_PROPERTIES: [&str; 3] = ["MSG_REGION", "TRACE_ON", "CLUSTER"];

/// Longest value of a key; some go into every message and every answer.
const VALUE_BYTES_MAX: usize = 4_096;

/// The keys in force, with the texts that every message and answer needs from them.
#[derive(Debug)]
pub(crate) struct InForce {
    keys: BrokerKeys,
    /// Properties that every stored message gets, see [`OWN_PROPERTIES`]: region, trace switch, cluster.
    pub(super) own_properties: String,
    /// Fields that the answer to every send begins with: region and trace switch.
    pub(super) answer_fields: FieldList,
    /// Whether the configuration explicitly switches LMQs off.
    pub(super) is_lmq_disabled: bool,
}

impl InForce {
    pub(super) fn new(keys: BrokerKeys) -> Self {
        Self {
            own_properties: {
                let [region, trace, cluster] = OWN_PROPERTIES;
                format!(
                    "{region}\u{1}{}\u{2}{trace}\u{1}{}\u{2}{cluster}\u{1}{}\u{2}",
                    keys.region_id, keys.trace_on, keys.broker_cluster_name
                )
            },
            answer_fields: Reply::success()
                .field("MSG_REGION", &*keys.region_id)
                .field("TRACE_ON", keys.trace_on)
                .fields,
            is_lmq_disabled: !keys.enable_lmq && keys.is_explicit("enableLmq")
                || !keys.enable_multi_dispatch && keys.is_explicit("enableMultiDispatch"),
            keys,
        }
    }
}

impl std::ops::Deref for InForce {
    type Target = BrokerKeys;

    fn deref(&self) -> &BrokerKeys {
        &self.keys
    }
}

/// What administrators have set, in force or not.
pub(crate) struct Configured {
    version: DataVersion,
    keys: BrokerKeys,
}

impl Configured {
    /// Begins with the keys that the broker was started with.
    pub(crate) fn new(keys: BrokerKeys, now_ms: i64) -> Self {
        Self { version: DataVersion { timestamp: now_ms, ..DataVersion::default() }, keys }
    }
}

/// GET_BROKER_CONFIG (26).
pub(super) fn get_broker_config(broker: &Arc<Broker>, _: Call<NoHeader>) -> Answer {
    let configured = broker.configured.load_full();
    let keys = broker.with_places(configured.keys.clone());
    Ok(Reply::success()
        .field("version", fastjson::to_string(&configured.version))
        .body(keys.to_properties_text()))
}

/// UPDATE_BROKER_CONFIG (25): takes a properties text. Waits for a NameServer, because keys can change the routes.
pub(super) fn update_broker_config(broker: &Arc<Broker>, call: Call<NoHeader>) -> Outcome {
    let (broker, updated) = (broker.clone(), broker.clone());
    let update = move || update_keys(&updated, &call);
    Outcome::later(async move {
        let reply = Outcome::blocking(update).answer().await?;
        broker.registration.settled(REGISTRATION_WAIT).await;
        Ok(reply)
    })
}

fn update_keys(broker: &Broker, call: &Call<NoHeader>) -> Answer {
    let _changing = broker.configuring.lock();
    let configured = broker.configured.load();
    let change = Change::of(&configured.keys, &broker.keys(), &call.body)?;
    let remark = change.remark();
    if !change.names.is_empty() {
        let value = |name| (name, change.configured.get(name).unwrap_or_default());
        let values: Vec<_> = change.names.iter().copied().map(value).collect();
        can_start(change.configured.clone(), broker.store.options().store_host).map_err(failed)?;
        persist::merge_properties(&broker.config_file, &values, meant, &broker.next_start).map_err(failed)?;
        tracing::info!(peer = %call.peer.address(), keys = change.names.join(","), "configuration updated");
        let version = configured.version.next(broker.clock.now_ms());
        broker.configured.store(Arc::new(Configured { version, keys: change.configured }));
        broker.set_keys(change.running);
    }
    if change.sets_permission {
        // A NameServer takes permissions only with a new version of the topics, so that must follow the keys.
        broker.topics.touch();
        broker.registration.all_changed();
    }
    Ok(if remark.is_empty() { Reply::success() } else { Reply::success().remark(remark) })
}

/// Fails with the reason if no broker could start with these keys on the files that exist.
pub fn can_start(mut keys: BrokerKeys, store_host: SocketAddr) -> Result<(), String> {
    keys.resolve().map_err(|cause| cause.to_string())?;
    let options = store_options(&keys, store_host);
    MessageStore::check_files(options).map_err(|cause| cause.to_string())
}

impl Broker {
    /// Returns the configuration as administrators have set it, which applies from the next start.
    pub(crate) fn configured_keys(&self) -> BrokerKeys {
        self.configured.load().keys.clone()
    }

    /// Fills in addresses and directories that are not set but follow from the machine. The reference always has them
    /// in its answer, and tools read them there.
    fn with_places(&self, mut keys: BrokerKeys) -> BrokerKeys {
        let (address, root) = (self.address(), keys.store_root().to_owned());
        let home = root.parent().unwrap_or(&root).display().to_string();
        for (key, value) in [
            ("brokerIP1", address.host().to_owned()),
            ("brokerIP2", address.host().to_owned()),
            ("namesrvAddr", self.registration.servers().collect::<Vec<_>>().join(";")),
            ("rocketmqHome", home),
            ("storePathCommitLog", keys.commit_log_dir().display().to_string()),
        ] {
            if keys.get(key).is_none_or(|set| set.is_empty())
                && let Err(error) = keys.set(key, &value, Origin::Program)
            {
                tracing::debug!(%error, key, "omitted a key from the reported configuration");
            }
        }
        keys
    }
}

/// The changes that a properties text makes to the keys.
#[derive(Debug)]
struct Change {
    configured: BrokerKeys,
    running: BrokerKeys,
    names: Vec<&'static str>,
    /// Names of the keys that count only after a restart.
    later: Vec<&'static str>,
    /// Lines on the keys that have no effect at all.
    idle: Vec<String>,
    /// Whether the text has `brokerPermission`. Container recipes set its current value to make the broker register.
    sets_permission: bool,
}

impl Change {
    /// Checks a text.
    fn of(configured: &BrokerKeys, running: &BrokerKeys, text: &[u8]) -> Result<Self, Refusal> {
        let properties = properties::parse(text).map_err(failed)?;
        if properties.entries.iter().any(|entry| configured.is_black_listed(&entry.key)) {
            return Err(Refusal::new(response::NO_PERMISSION, "Can not update config in black list."));
        }
        let mut change = Self {
            configured: configured.clone(),
            running: running.clone(),
            names: Vec::new(),
            later: Vec::new(),
            idle: Vec::new(),
            sets_permission: false,
        };
        for entry in properties.effective() {
            let Some(known) = BrokerKeys::find(&entry.key) else {
                let guess = did_you_mean(&entry.key, BrokerKeys::table().iter().map(|known| known.name));
                return Err(failed(format!("{} is not a known key{guess}", shorten(&entry.key))));
            };
            if entry.value.len() > VALUE_BYTES_MAX {
                let remark =
                    format!("{} has {} bytes; the limit is {VALUE_BYTES_MAX}", known.name, entry.value.len());
                return Err(failed(remark));
            }
            let applied = change.configured.set(&entry.key, &entry.value, Origin::Admin).map_err(failed)?;
            if let Some(note) = applied.note {
                tracing::warn!("{note}");
            }
            change.sets_permission |= known.name == "brokerPermission";
            if !applied.changed {
                continue;
            }
            if !change.names.contains(&known.name) {
                change.names.push(known.name);
            }
            if let Effect::None(reason) = known.effect {
                change.idle.push(format!("{} has no effect in rmq-lite: {reason}", known.name));
            }
            // A changed port only changes the registered address, as on the reference: the socket stays.
            if applied.live || known.name == "listenPort" {
                change.running.set(&entry.key, &entry.value, Origin::Admin).map_err(failed)?;
            } else if known.effect == Effect::Works {
                change.later.push(known.name);
            }
        }
        Ok(change)
    }

    /// Returns the remark about keys that are not in force; empty when all are.
    fn remark(&self) -> String {
        let later = match self.later.as_slice() {
            [] => None,
            names => Some(format!("takes effect after a restart: {}", names.join(", "))),
        };
        let lines: Vec<_> = later.into_iter().chain(self.idle.iter().cloned()).collect();
        lines.join("; ")
    }
}

/// Returns the table's name of a key that may be spelt in another way.
fn meant(written: &str) -> &str {
    BrokerKeys::find(written).map_or(written, |known| known.name)
}

fn failed(cause: impl ToString) -> Refusal {
    Refusal::new(response::SYSTEM_ERROR, cause)
}

#[cfg(test)]
mod tests {
    use crate::broker::tests::kit::{Kit, refusal, text};
    use crate::wire::code::{request, response};

    /// Every key is shown. A live change is applied, written and shown; another one is only written and shown.
    #[tokio::test]
    async fn changes() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let before = client.call(request::GET_BROKER_CONFIG, &[], "").await;
        assert!(
            text(&before).contains("\nbrokerName=b\n")
                && text(&before).contains("\nautoCreateTopicEnable=true\n")
        );
        for place in ["\nbrokerIP1=127.0.0.1\n", "\nbrokerIP2=127.0.0.1\n", "\nrocketmqHome=/"] {
            assert!(text(&before).contains(place), "{place} of the machine, which nobody has set");
        }
        assert!(
            before
                .fields
                .get("version")
                .unwrap()
                .starts_with(r#"{"counter":0,"stateVersion":0,"timestamp":17"#)
        );
        let body = "autoCreateTopicEnable=false\nbrokerName=other\n";
        let updated = client.call(request::UPDATE_BROKER_CONFIG, &[], body).await;
        assert_eq!(refusal(&updated), (0, "takes effect after a restart: brokerName"));
        assert_eq!(kit.broker.name(), "b");
        assert_eq!(kit.broker.topics.create_in_send("TBW102", "T", 1), None);
        let after = client.call(request::GET_BROKER_CONFIG, &[], "").await;
        assert!(
            text(&after).contains("\nbrokerName=other\n")
                && text(&after).contains("\nautoCreateTopicEnable=false\n")
        );
        assert!(after.fields.get("version").unwrap().starts_with(r#"{"counter":1,"#));
        let file = std::fs::read_to_string(&kit.config_file).unwrap();
        assert!(
            file.contains("autoCreateTopicEnable=false\n") && file.contains("brokerName=other\n"),
            "{file}"
        );
        assert!(!file.contains("regionId"), "only what somebody set");
    }

    /// The configuration can be read while a change waits for its file.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn read_during_a_change() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        // Whoever reads this file waits until somebody has written it.
        let file = kit.config_file.clone();
        rustix::fs::mknodat(rustix::fs::CWD, &file, rustix::fs::FileType::Fifo, 0o600.into(), 0).unwrap();
        let change = client.send(request::UPDATE_BROKER_CONFIG, &[], "traceOn=false").await;
        let open = crate::lifecycle::spawn_blocking(|| std::fs::File::options().write(true).open(file));
        let writer = open.await.unwrap().unwrap();
        let broker = kit.broker.clone();
        let read = crate::lifecycle::spawn_blocking(move || broker.configured_keys());
        let read =
            tokio::time::timeout(std::time::Duration::from_secs(30), read).await.expect("it does not wait");
        assert!(read.unwrap().trace_on);
        drop(writer);
        assert_eq!(client.answer(change).await.code, 0);
        assert!(!kit.broker.configured_keys().trace_on);
    }

    /// In a person's file only the changed keys change: comments and a NameServer's keys stay, and flags add nothing.
    #[tokio::test]
    async fn the_file_of_a_person() {
        let kit = Kit::start(&[("fileReservedTime", "5")]).await;
        let mut client = kit.client().await;
        let own = "# \u{5c5e}\norderMessageEnable=true\nhaSlaveFallbehindMax=1\nbrokerName=b\n";
        std::fs::write(&kit.config_file, own).unwrap();
        let body = "haMaxGapNotInSync=2\ntraceOn=false\nfileReservedTime=5\n";
        assert_eq!(client.call(request::UPDATE_BROKER_CONFIG, &[], body).await.code, 0);
        let merged =
            "# \u{5c5e}\norderMessageEnable=true\nhaMaxGapNotInSync=2\nbrokerName=b\ntraceOn=false\n";
        assert_eq!(std::fs::read_to_string(&kit.config_file).unwrap(), merged);
        let backup = kit.config_file.with_file_name("broker.conf.bak");
        assert_eq!(std::fs::read_to_string(backup).unwrap(), own);
        std::fs::write(&kit.config_file, "brokerName\\u=1\n").unwrap();
        let refused = client.call(request::UPDATE_BROKER_CONFIG, &[], "traceOn=true").await;
        assert_eq!(refused.code, response::SYSTEM_ERROR);
        assert!(refusal(&refused).1.contains("broker.conf: line 1"), "{}", refusal(&refused).1);
        assert!(!kit.broker.keys().trace_on, "what cannot be written does not count");
    }

    /// For a key without effect the answer does not promise one after a restart.
    #[tokio::test]
    async fn keys_without_effect() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let body = "aclCacheMaxNum=5\nbrokerName=other\n";
        let updated = client.call(request::UPDATE_BROKER_CONFIG, &[], body).await;
        let (code, remark) = refusal(&updated);
        assert_eq!(code, 0);
        assert!(
            remark.starts_with(
                "takes effect after a restart: brokerName; aclCacheMaxNum has no effect in rmq-lite: "
            ),
            "{remark}"
        );
    }

    /// Region and trace switch apply at once, in answers and in stored messages.
    #[tokio::test]
    async fn region_and_trace_switch_follow() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let first = client.send_message("T", 0, "one", "").await;
        assert_eq!(
            (first.fields.get("MSG_REGION"), first.fields.get("TRACE_ON")),
            (Some("DefaultRegion"), Some("true"))
        );
        let body = "regionId=north\ntraceOn=false\n";
        assert_eq!(refusal(&client.call(request::UPDATE_BROKER_CONFIG, &[], body).await), (0, ""));
        let second = client.send_message("T", 0, "two", "").await;
        assert_eq!(
            (second.fields.get("MSG_REGION"), second.fields.get("TRACE_ON")),
            (Some("north"), Some("false"))
        );
        let pulled = String::from_utf8_lossy(&kit.records("T", 0, 2).await[1]).into_owned();
        assert!(
            pulled.contains("MSG_REGION\u{1}north\u{2}TRACE_ON\u{1}false\u{2}CLUSTER\u{1}C\u{2}"),
            "{pulled}"
        );
    }

    /// Log, queues, index and checkpoint can each have a place of their own. A broker that was killed finds them there,
    /// and nothing is in the usual places.
    #[tokio::test]
    async fn places_of_their_own() {
        let places = tempfile::tempdir().unwrap();
        let place = |name: &str| places.path().join(name).display().to_string();
        let settings = [
            ("storePathCommitLog", place("a/log")),
            ("storePathConsumeQueue", place("b/queues")),
            ("storePathIndex", place("c/index")),
            ("storeCheckpoint", place("d/checkpoint")),
            ("abortFile", place("abort")),
        ];
        let settings = settings.each_ref().map(|(key, value)| (*key, value.as_str()));
        let mut kit = Kit::start(&settings).await;
        for count in 1..=3 {
            let mut client = kit.client().await;
            assert_eq!(client.send_message("T", 0, "body", "KEYS\u{1}k\u{2}").await.code, 0);
            assert_eq!(kit.records("T", 0, count).await.len(), count);
            // The kit makes the abort file only when it kills.
            for (_, path) in &settings[..4] {
                assert!(std::path::Path::new(path).exists(), "{path}");
            }
            let root = kit.config_file.with_file_name("store");
            for usual in ["commitlog", "consumequeue", "index", "checkpoint", "abort"] {
                assert!(!root.join(usual).exists(), "{usual}");
            }
            kit = kit.killed().await;
            let kept = kit.broker.store.query_message("T", "k", 32, 0, i64::MAX).records.len();
            assert_eq!(kept, count, "found by key after the start");
        }
    }

    /// The topic that new ones inherit from follows the two keys for its existence and its number of queues.
    #[tokio::test]
    async fn the_default_topic_follows() {
        let kit = Kit::start(&[("autoCreateTopicEnable", "false")]).await;
        let mut client = kit.client().await;
        let queues = |kit: &Kit| kit.broker.topics.get("TBW102").map(|topic| topic.write_queue_nums);
        for (body, number) in [
            ("defaultTopicQueueNums=3", None),
            ("autoCreateTopicEnable=true", Some(3)),
            ("defaultTopicQueueNums=2", Some(2)),
        ] {
            assert_eq!(client.call(request::UPDATE_BROKER_CONFIG, &[], body).await.code, 0);
            assert_eq!(queues(&kit), number, "{body}");
        }
        assert_eq!(client.send_message("T", 0, "body", "").await.code, 0);
        assert_eq!(kit.broker.topics.get("T").unwrap().write_queue_nums, 2);
        let kit = kit.restart(&[]).await;
        assert_eq!(queues(&kit), Some(2), "as it was saved");
        let kit = kit.restart(&[("defaultTopicQueueNums", "5")]).await;
        assert_eq!(queues(&kit), Some(5), "as it was said");
    }

    /// The address from `--advertise` stays until an administrator changes that part of it.
    #[tokio::test]
    async fn a_changed_port_keeps_the_host() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        kit.broker.address.rcu(|address| address.changed(Some("shown.example".to_owned()), Some(7000)));
        for (body, registered) in [
            ("brokerPermission=4", "shown.example:7000"),
            ("listenPort=4711", "shown.example:4711"),
            ("brokerIP1=10.9.8.7", "10.9.8.7:4711"),
        ] {
            assert_eq!(client.call(request::UPDATE_BROKER_CONFIG, &[], body).await.code, 0);
            assert_eq!(kit.broker.address().registered(), registered);
        }
    }

    /// A changed address and permission are registered at once, with a table version that NameServers do not know yet.
    #[tokio::test]
    async fn what_is_registered() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let version = kit.broker.topics.data_version();
        let body = "brokerIP1=10.9.8.7\nlistenPort=4711\nbrokerPermission=4\n";
        assert_eq!(client.call(request::UPDATE_BROKER_CONFIG, &[], body).await.code, 0);
        assert_eq!(kit.broker.address().registered(), "10.9.8.7:4711");
        assert_ne!(kit.broker.topics.data_version(), version);
        assert_eq!(client.call(request::GET_BROKER_CONFIG, &[], "").await.code, 0, "the socket stays");
    }

    /// One invalid line has the whole change refused, and the answer names it.
    #[tokio::test]
    async fn refused_changes() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let before = client.call(request::GET_BROKER_CONFIG, &[], "").await;
        let black = "Can not update config in black list.";
        for (body, code, remark) in [
            ("brokerConfigPath=/etc/passwd", response::NO_PERMISSION, black),
            ("autoCreateTopicEnable=false\nconfigBlackList=", response::NO_PERMISSION, black),
            (
                "autoCreateTopicEnable=false\nautoCreateTopicEnabel=true",
                response::SYSTEM_ERROR,
                "autoCreateTopicEnabel is not a known key; did you mean \"autoCreateTopicEnable\"?",
            ),
        ] {
            let answer = client.call(request::UPDATE_BROKER_CONFIG, &[], body).await;
            assert_eq!(refusal(&answer), (code, remark));
        }
        for body in ["maxMessageSize=huge", "fileReservedTime=\\u12", "flushDiskType=NEVER"] {
            assert_eq!(
                client.call(request::UPDATE_BROKER_CONFIG, &[], body).await.code,
                response::SYSTEM_ERROR
            );
        }
        for body in ["", "# nothing\n", "autoCreateTopicEnable=true\n"] {
            assert_eq!(client.call(request::UPDATE_BROKER_CONFIG, &[], body).await.code, 0);
        }
        let after = client.call(request::GET_BROKER_CONFIG, &[], "").await;
        assert_eq!(
            (text(&after), after.fields.get("version")),
            (text(&before), before.fields.get("version"))
        );
        assert!(!kit.config_file.exists());
    }
}
