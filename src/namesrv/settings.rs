//! The configuration keys over the wire: reading all of them, changing those that may be changed.
//!
//! A change is checked as a whole, written to the configuration file and then applied; or it is refused and nothing
//! changes. Mirrors `updateConfig` and `getConfig` of `DefaultRequestProcessor`, which report success even for a
//! misspelt key and an invalid value.

use std::path::Path;
use std::sync::Arc;

use crate::config::keys::{BrokerKeys, Effect, NamesrvKeys, Origin};
use crate::config::properties;
use crate::remoting::{Answer, Call, Refusal};
use crate::store::persist;
use crate::wire::code::response;
use crate::wire::command::Reply;
use crate::wire::fields::{NoHeader, shorten};
use rmq_lite_text::suggest::did_you_mean;

use super::NameServer;

/// Maximum length of a request in bytes: some values are texts, and are kept.
const CHANGE_BYTES_MAX: usize = 64 * 1024;

/// GET_NAMESRV_CONFIG (319).
pub(super) fn get_namesrv_config(namesrv: &Arc<NameServer>, _: Call<NoHeader>) -> Answer {
    Ok(Reply::success().body(namesrv.keys.load().to_properties_text()))
}

/// UPDATE_NAMESRV_CONFIG (318).
pub(super) fn update_namesrv_config(namesrv: &Arc<NameServer>, call: Call<NoHeader>) -> Answer {
    if call.body.len() > CHANGE_BYTES_MAX {
        return Err(refused(format!("the changes are longer than {CHANGE_BYTES_MAX} bytes")));
    }
    let _guard = namesrv.keys_change.lock();
    let Some(change) = Change::of(&namesrv.keys.load(), &call.body, namesrv.neighbour.is_some())? else {
        return Ok(Reply::success());
    };
    let value = |name| (name, change.keys.get(name).unwrap_or_default());
    let values: Vec<_> = change.names.iter().copied().map(value).collect();
    // The NameServer's keys have no other spellings.
    let path = Path::new(&change.keys.config_store_path);
    persist::merge_properties(path, &values, |written| written, &namesrv.next_start).map_err(refused)?;
    tracing::info!(peer = %call.peer.address(), keys = change.names.join(","), "configuration updated");
    namesrv.keys.store(Arc::new(change.keys));
    Ok(if change.notes.is_empty() {
        Reply::success()
    } else {
        Reply::success().remark(change.notes.join("; "))
    })
}

/// The result of applying a properties text to the keys.
#[derive(Debug, PartialEq)]
struct Change {
    keys: NamesrvKeys,
    names: Vec<&'static str>,
    /// Notes for the administrator about changed keys that are not in force.
    notes: Vec<String>,
}

impl Change {
    /// Checks a text; returns `None` when it changes nothing. With a broker in the same process, refuses keys that the
    /// broker has, too: in the file that both share these are the broker's.
    fn of(keys: &NamesrvKeys, text: &[u8], with_broker: bool) -> Result<Option<Self>, Refusal> {
        let properties = properties::parse(text).map_err(refused)?;
        if properties.entries.iter().any(|entry| keys.is_black_listed(&entry.key)) {
            return Err(Refusal::new(response::NO_PERMISSION, "Can not update config in black list."));
        }
        let mut change = Self { keys: keys.clone(), names: Vec::new(), notes: Vec::new() };
        for entry in properties.effective() {
            let Some(known) = NamesrvKeys::find(&entry.key) else {
                let guess = did_you_mean(&entry.key, NamesrvKeys::table().iter().map(|known| known.name));
                return Err(refused(format!("unknown key \"{}\"{guess}", shorten(&entry.key))));
            };
            let applied = change.keys.set(&entry.key, &entry.value, Origin::Admin).map_err(refused)?;
            if !applied.changed {
                continue;
            }
            let name = known.name;
            if with_broker && BrokerKeys::find(name).is_some() {
                return Err(refused(format!(
                    "{name} is shared with the broker in this process; change it on the broker, or run \
                     the NameServer separately"
                )));
            }
            change.names.push(name);
            match known.effect {
                Effect::None(reason) => {
                    change.notes.push(format!("{name} has no effect in rmq-lite: {reason}"));
                }
                Effect::Works if !applied.live => {
                    change.notes.push(format!("takes effect after a restart: {name}"));
                }
                Effect::Works => {}
            }
        }
        Ok((!change.names.is_empty()).then_some(change))
    }
}

fn refused(cause: impl ToString) -> Refusal {
    Refusal::new(response::SYSTEM_ERROR, cause)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keys::Timings;

    fn change(text: &str) -> Result<Option<Change>, Refusal> {
        Change::of(&NamesrvKeys::default_for(Timings::Fast), text.as_bytes(), false)
    }

    /// A change is applied as a whole or not at all, and a refusal names what is wrong.
    #[test]
    fn changes() {
        assert!(change("orderMessageEnable=true\n").unwrap().unwrap().keys.order_message_enable);
        assert_eq!(change("").unwrap(), None);
        for black in ["configStorePath=/tmp/x", "rocketmqHome=/", "orderMessageEnable=true\nkvConfigPath=x"] {
            let refusal = change(black).unwrap_err();
            assert_eq!((refusal.code, &*refusal.remark), (16, "Can not update config in black list."));
        }
        for (text, problem) in [
            (
                "orderMesageEnable=true",
                "unknown key \"orderMesageEnable\"; did you mean \"orderMessageEnable\"?",
            ),
            ("waitSecondsForService=soon", "waitSecondsForService=soon is not valid"),
            ("orderMessageEnable=\\u12", "hexadecimal"),
        ] {
            let refusal = change(text).unwrap_err();
            assert_eq!(refusal.code, 1);
            assert!(refusal.remark.contains(problem), "{}", refusal.remark);
        }
    }

    /// Keys in `configBlackList` are refused, with or without blanks around them.
    #[test]
    fn black_listed_keys() {
        let mut keys = NamesrvKeys::default_for(Timings::Fast);
        keys.set("configBlackList", "clusterTest; orderMessageEnable", Origin::Program).unwrap();
        for black in ["clusterTest=true", "orderMessageEnable=true"] {
            assert_eq!(Change::of(&keys, black.as_bytes(), false).unwrap_err().code, 16, "{black}");
        }
    }

    /// The answer names changed keys that are not in force; keys that a broker in the process has, too, are refused.
    #[test]
    fn what_is_said_of_a_change() {
        let notes =
            change("serverSocketBacklog=5\nclusterTest=true\nenableTopicList=false").unwrap().unwrap().notes;
        assert_eq!(
            notes,
            [
                "takes effect after a restart: serverSocketBacklog",
                "clusterTest has no effect in rmq-lite: this label is not used"
            ]
        );
        let keys = NamesrvKeys::default_for(Timings::Fast);
        let refusal = Change::of(&keys, b"enableTopicList=false\nserverSocketBacklog=5", true).unwrap_err();
        assert!(
            refusal.remark.contains("serverSocketBacklog is shared with the broker"),
            "{}",
            refusal.remark
        );
        assert!(
            Change::of(&keys, b"enableTopicList=false\nserverSocketBacklog=1024", true).unwrap().is_some()
        );
    }
}
