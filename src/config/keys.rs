//! RocketMQ's configuration keys: one table for the broker, one for the NameServer.
//!
//! Text goes in ([`BrokerKeys::set`], [`BrokerKeys::apply`]), typed fields and the text of GET_BROKER_CONFIG come
//! out. A table line names the Rust field, its type, Apache's default, the Java key, whether a running server
//! follows a change, whether the key has an effect here, and what it is for; everything else, the page
//! `docs/reference/configuration.md` included, is made from those lines. Mirrors BrokerConfig, MessageStoreConfig,
//! NettyServerConfig, NettyClientConfig, AuthConfig and NamesrvConfig of 5.3.3, and `MixAll.properties2Object`
//! with one difference: a value that Apache would silently replace by its default is an error here.
//! Rules between keys, and settings that are not RocketMQ keys, are in [`crate::config`].

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use super::strict::ApacheVersion;
use crate::os;

pub(in crate::config) mod broker;
#[cfg(test)]
mod docs;
mod namesrv;
mod table;
#[cfg(test)]
mod tests;
mod value;

pub use broker::BrokerKeys;
pub use namesrv::NamesrvKeys;
pub use value::{BrokerRole, FlushDiskType, Kind, MessageRequestMode, MetricsExporterType, Value};

/// Which defaults a server starts from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timings {
    /// Apache's defaults except where they make a person wait or hide something (the default).
    #[default]
    Fast,
    /// Apache's defaults throughout.
    Apache,
}

/// Properties of the machine on which some defaults depend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The user's home directory, when there is one.
    pub home: Option<String>,
    /// Directory below which programs keep the user's data (`$XDG_DATA_HOME`), when there is one.
    pub data_home: Option<PathBuf>,
    /// The host's name.
    pub host_name: String,
    /// Processors available to this process.
    pub cores: usize,
}

impl Machine {
    /// Reads the environment, the host's name and the number of processors of this process.
    pub fn here() -> Self {
        let home = os::home();
        let xdg = std::env::var_os("XDG_DATA_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
        let data_home = xdg.or_else(os::data_home);
        let host_name = os::host_name();
        Self { home, data_home, host_name, cores: cores() }
    }

    /// Returns the path of `name` in the home directory, in the root directory when there is none.
    fn under_home(&self, name: &str) -> String {
        format!("{}/{name}", self.home.as_deref().unwrap_or_default().trim_end_matches('/'))
    }
}

/// Returns the processors available to this process. Linux needs a dozen system calls for that, so it is asked once.
pub(crate) fn cores() -> usize {
    static CORES: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, std::num::NonZero::get))
}

/// Where a value came from; its text begins every message about the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A line of a file.
    File {
        /// The file as the user named it.
        path: PathBuf,
        /// The line, counted from one.
        line: u32,
    },
    /// An environment variable of this name.
    Environment(String),
    /// A command line flag of this name, leading dashes included.
    Flag(&'static str),
    /// An administrator's request to the running server.
    Admin,
    /// The program itself: a rule between keys, or code that uses the library.
    Program,
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { path, line } => write!(out, "{}:{line}", path.display()),
            Self::Environment(name) => write!(out, "environment variable {name}"),
            Self::Flag(name) => out.write_str(name),
            Self::Admin => out.write_str("configuration update"),
            Self::Program => out.write_str("settings"),
        }
    }
}

/// Whether a key does here what its name says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It does.
    Works,
    /// It is accepted and reported but has no effect, for this reason.
    None(&'static str),
}

/// Which values of its type a key allows.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// Every value of the type.
    Any,
    /// A whole number from the first to the second, both included.
    Range(i64, i64),
    /// A text that the function accepts; the words describe it.
    Rule(&'static str, fn(&str) -> bool),
}

/// One line of a table.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The Java key.
    pub name: &'static str,
    /// Type of its value.
    pub kind: Kind,
    /// Values that are allowed, where the type alone allows too many.
    pub limit: Limit,
    /// Whether a running server follows a change; for other keys a change takes effect at a restart.
    pub live: bool,
    /// Whether `--timings fast` has its own default.
    pub fast: bool,
    /// Whether the key has an effect.
    pub effect: Effect,
    /// What it is for, with the unit; empty for keys that never have an effect.
    pub help: &'static str,
}

impl Key {
    /// Returns the words for what is allowed, such as "a whole number from 0 to 65535".
    pub fn allowed(&self) -> String {
        match (self.limit, self.kind) {
            (Limit::Range(from, to), _) => format!("an integer from {from} to {to}"),
            (Limit::Rule(words, _), _) => words.to_owned(),
            (Limit::Any, kind) => kind.allowed(),
        }
    }

    /// Returns `value` as the table stores it, or `None` when it is not allowed.
    ///
    /// Spaces around it are dropped. The reference keeps those after a number, and then ignores the number.
    fn accept(&self, value: &str) -> Option<String> {
        let text = self.kind.normalize(value.trim())?;
        let fits = match self.limit {
            Limit::Any => true,
            Limit::Range(from, to) => text.parse().is_ok_and(|number: i64| (from..=to).contains(&number)),
            Limit::Rule(_, holds) => holds(&text),
        };
        fits.then_some(text)
    }
}

/// A value that is not allowed; its text is one line naming origin, key, value and what is allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct KeyError {
    /// Where the value came from.
    pub origin: Origin,
    /// The key as it was written.
    pub key: String,
    /// The value as it was written.
    pub value: String,
    /// What is allowed.
    pub allowed: String,
}

impl fmt::Display for KeyError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { origin, key, value, allowed } = self;
        if key == "namesrvAddr" {
            // The sentence of BrokerStartup, which scripts look for.
            return write!(
                out,
                "{origin}: The Name Server Address[{value}] illegal, please set it as follows, {allowed}"
            );
        }
        write!(out, "{origin}: {key}={value} is not valid; expected {allowed}")?;
        if matches!(origin, Origin::File { .. })
            && ["#", "//", " ;", " !"].iter().any(|mark| value.contains(mark))
        {
            out.write_str(". Put the comment on its own line, starting with #")?;
        } else if super::properties::is_quoted(value) {
            out.write_str(". Remove the quotes")?;
        }
        Ok(())
    }
}

/// The result of setting a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The table's spelling of the key; `None` for a key that no table knows.
    pub key: Option<&'static str>,
    /// Whether the value differs from the previous one.
    pub changed: bool,
    /// Whether a running server follows the change without a restart.
    pub live: bool,
    /// One line for a person, origin included: unknown key, other spelling, or why there is no effect.
    pub note: Option<String>,
}

impl BrokerKeys {
    /// Returns the Apache version that the broker behaves like, in strict mode.
    pub(crate) fn strict(&self) -> Option<ApacheVersion> {
        self.beside.strict
    }

    /// Puts default keys into strict mode. Features that Apache has off stay off with fast timings too.
    pub(crate) fn with_strict(mut self, strict: Option<ApacheVersion>) -> Self {
        self.beside.strict = strict;
        if strict.is_some() {
            self.trace_topic_enable = false;
            self.enable_property_filter = false;
        }
        self
    }
}

/// What a table's struct keeps beside its typed fields.
#[derive(Clone, Debug, Default, PartialEq)]
struct Beside {
    /// Which defaults the fields started from.
    timings: Timings,
    /// The version that `--strict` names.
    strict: Option<ApacheVersion>,
    /// Values of the keys without a field; `None` is Java's null. Shared, because there are hundreds and a start
    /// clones the keys many times.
    texts: Arc<BTreeMap<&'static str, Option<String>>>,
    /// Keys that the table does not know, kept because the reference reports them too.
    unknown: BTreeMap<String, String>,
    /// Origins of the keys that were set.
    origins: BTreeMap<&'static str, Origin>,
}
