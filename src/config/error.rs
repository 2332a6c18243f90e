//! [`SettingsError`]: why settings cannot be used, each in one line that names the thing and the remedy.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use super::keys::KeyError;
use super::properties::MalformedEscape;

/// Why settings cannot be used; the text is one line naming the thing and the remedy. Exit code 2.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// A key's value is not allowed.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The file cannot be read.
    #[error("cannot read the configuration file {}: {source}; check the path given with `-c`", path.display())]
    File {
        /// The file as it was named.
        path: PathBuf,
        /// What the operating system says.
        source: io::Error,
    },
    /// The file is not a valid properties file.
    #[error("{}: {source}", path.display())]
    Syntax {
        /// The file as it was named.
        path: PathBuf,
        /// What is wrong with it, with the line.
        source: MalformedEscape,
    },
    /// A slave has the id of a master.
    #[error(
        "{origin}: Slave's brokerId must be > 0, but it is {id}; set brokerId=1 or use a master's brokerRole"
    )]
    SlaveId {
        /// Where the id or the role came from.
        origin: String,
        /// The id.
        id: i64,
    },
    /// The keys of a Raft group are missing or wrong.
    #[error("{origin}: invalid Raft configuration: {problem}")]
    Raft {
        /// Where it was asked for.
        origin: String,
        /// What is wrong.
        problem: String,
    },
    /// Never returned: a console that other machines reach is read-only for them unless it has a token.
    #[error(
        "on {0}, other machines could change everything through the console; use `--web-read-only`, \
         `--web-token TOKEN` or `--headless`"
    )]
    OpenConsole(IpAddr),
    /// A broker was told to have a proxy for others.
    #[error(
        "a broker cannot run a proxy in {0} mode; remove the mode, or run `mqproxy -n HOST:9876` separately"
    )]
    ProxyMode(String),
    /// The proxy's file is not a JSON object, or has an invalid value.
    #[error("{}: {problem}", path.display())]
    ProxyFile {
        /// The file as it was named.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// `--slave` was given to a slave.
    #[error("`--slave` adds a slave to a master, but brokerRole is SLAVE; remove one of them")]
    SlaveOfSlave,
    /// The name cannot be a directory's name.
    #[error(
        "invalid --name {0:?}: use 1 to 64 of the characters A-Z a-z 0-9 . _ - and do not start with a dot"
    )]
    Name(String),
    /// There is no place to keep data.
    #[error("cannot find a home directory for the data (HOME is not set); {0}")]
    NoHome(&'static str),
    /// `bindAddress` is not an IP address.
    #[error(
        "{origin}: bindAddress={value} is not an IP address; use an address of this machine, 127.0.0.1 or 0.0.0.0"
    )]
    Bind {
        /// Where the value came from.
        origin: String,
        /// The value.
        value: String,
    },
    /// Two listeners have the same port.
    #[error(
        "{one} and {other} both need port {port}; choose another port for one of them (0 picks a free one)"
    )]
    SamePort {
        /// The first listener and how its port is set.
        one: &'static str,
        /// The second one.
        other: &'static str,
        /// The port.
        port: u16,
    },
    /// A port that is derived from the broker's port would be out of range.
    #[error(
        "invalid broker port {0}: the broker also uses this port minus 2 and plus 1; use 3 to 65534, or \
         0 to pick a free one"
    )]
    BrokerPort(u16),
}
