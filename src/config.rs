//! [`Settings`]: everything a server needs to know, resolved once from flags, environment, file and defaults.
//!
//! [`Choices`] go in; [`Settings`] or a [`SettingsError`] come out. From the strongest source to the weakest: `--set`;
//! flags and their `RMQ_LITE_…` variables; `RMQ_LITE_<key>` variables; the `-c` file or, for a whole server without
//! one, the changes that administrators made in earlier runs; the defaults. Mirrors
//! `BrokerStartup.buildBrokerController` and `NamesrvStartup.parseCommandlineAndConfigFile`. Reads only these files,
//! opens no port and makes no directory. The keys are in [`keys`], their file format in [`properties`].

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

mod access;
mod advertise;
mod beside;
mod derived;
pub mod dledger;
pub(crate) mod endpoint_limits;
mod error;
pub mod keys;
pub mod properties;
pub mod proxy_file;
pub(crate) mod strict;
#[cfg(test)]
mod tests;
mod tls;

pub(crate) use access::acl_settings;
pub use advertise::Advertise;
pub use error::SettingsError;
use keys::{BrokerKeys, KeyError, Machine, NamesrvKeys, Origin, Timings};
use properties::Properties;
use strict::ApacheVersion;

/// Defaults of what no RocketMQ key sets.
pub mod defaults {
    /// Port of the console and the HTTP interface.
    pub const WEB_PORT: u16 = 8082;
    /// Port of the gRPC endpoint (`grpcServerPort`).
    pub const GRPC_PORT: u16 = 8081;
    #[doc(hidden)]
    #[deprecated(note = "the NameServer's key `listenPort` has the default")]
    pub const NAMESRV_PORT: u16 = 9876;
    #[doc(hidden)]
    #[deprecated(note = "the broker's key `listenPort` has the default")]
    pub const BROKER_PORT: u16 = 10911;
    /// Name of a server, and of its directory below the user's data directory.
    pub const NAME: &str = "default";
    /// Filter for log lines.
    pub const LOG: &str = "info";
}

/// Which parts run in this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// NameServer and broker together (`start`, `run`, the library).
    #[default]
    Everything,
    /// A NameServer alone (`namesrv`, `mqnamesrv`).
    NameServer,
    /// A broker alone (`broker`, `mqbroker`).
    Broker,
}

/// What was asked for on the command line, in the environment or by code; `None` and empty values mean "not given".
#[derive(Clone, Debug, Default)]
pub struct Choices {
    /// Address to listen on.
    pub bind: Option<IpAddr>,
    /// Port of the NameServer; 0 is any free one.
    pub namesrv_port: Option<u16>,
    /// Port of the broker; 0 is any free one.
    pub broker_port: Option<u16>,
    /// Port of the console; 0 is any free one.
    pub web_port: Option<u16>,
    /// Port of the gRPC endpoint; 0 is any free one, as it is by default when the broker's port is.
    pub grpc_port: Option<u16>,
    /// Serves 5.x clients with a broker alone, too.
    pub enable_proxy: bool,
    /// A configuration file of Apache's proxy.
    pub proxy_config: Option<PathBuf>,
    /// No console and no HTTP interface.
    pub headless: bool,
    /// What other machines may change over HTTP.
    pub web_changes: WebChanges,
    /// A slave beside the master.
    pub slave: bool,
    /// Port of the slave; 0 is any free one.
    pub slave_port: Option<u16>,
    /// A Raft group of so many brokers instead of one broker.
    pub raft: Option<usize>,
    /// Address given to clients.
    pub advertise: Option<Advertise>,
    /// Name of the server.
    pub name: Option<String>,
    /// Directory that holds `namesrv/` and `broker/`.
    pub data_dir: Option<PathBuf>,
    /// Keeps the data in a directory that is removed at exit.
    pub ephemeral: bool,
    /// File whose content the server begins with.
    pub seed: Option<PathBuf>,
    /// File to write the bound addresses to.
    pub ports_file: Option<PathBuf>,
    /// Prints one JSON object instead of a banner.
    pub json: bool,
    /// Does not create a topic when a client asks for its route.
    pub strict_topics: bool,
    /// Which defaults the keys start from.
    pub timings: Option<Timings>,
    /// Filter for log lines.
    pub log: Option<String>,
    /// A RocketMQ properties file.
    pub config_file: Option<PathBuf>,
    /// NameServers to register with (`-n`).
    pub namesrv_addr: Option<String>,
    /// RocketMQ keys and their values (`--set`), in the order given.
    pub set: Vec<(String, String)>,
    /// Environment variables: those that begin with `RMQ_LITE_`, NAMESRV_ADDR and ROCKETMQ_HOME. Others are ignored.
    pub environment: Vec<(String, String)>,
}

impl Choices {
    /// Returns the Apache version that `--strict` or its variable asks for.
    fn strict(&self) -> Result<Option<ApacheVersion>, KeyError> {
        let Some((name, value)) = self.environment.iter().rfind(|(name, _)| name == strict::VARIABLE) else {
            return Ok(None);
        };
        ApacheVersion::parse(value).map_err(|allowed| KeyError {
            origin: Origin::Environment(name.clone()),
            key: "strict".to_owned(),
            value: value.clone(),
            allowed,
        })
    }
}

/// Everything a server needs to know. Ports may be 0: any free one.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Which parts run.
    pub role: Role,
    /// Name of the server.
    pub name: String,
    /// Directory of the server's data; with [`Settings::ephemeral`] it does not exist yet and its name is unique.
    pub data_dir: PathBuf,
    /// Whether the data directory is removed at exit.
    pub ephemeral: bool,
    /// Address to listen on, for every part.
    pub bind: IpAddr,
    /// Port of the NameServer.
    pub namesrv_port: u16,
    /// Port of the broker; the fast port is two below, the replication port one above.
    pub broker_port: u16,
    /// The slave beside the broker, when one was asked for.
    pub slave: Option<SlaveSettings>,
    /// The other members, when the broker is the first of a Raft group in this process.
    pub members: Option<Vec<SlaveSettings>>,
    /// Port of the console; `None` when there is none.
    pub web_port: Option<u16>,
    /// What other machines may change over HTTP.
    pub web_changes: WebChanges,
    /// Port of the gRPC endpoint; `None` when there is none.
    pub grpc_port: Option<u16>,
    /// Address given to clients; `None` leaves it to `brokerIP1`, then to the connection.
    pub advertise: Option<Advertise>,
    /// File whose content the server begins with, in the form of `rmq-lite store export`.
    pub seed: Option<PathBuf>,
    /// File to write the bound addresses to.
    pub ports_file: Option<PathBuf>,
    /// Prints one JSON object instead of a banner.
    pub json: bool,
    /// Does not create a topic when a client asks for its route.
    pub strict_topics: bool,
    /// Which defaults the keys started from.
    pub timings: Timings,
    /// Filter for log lines, in the form of `tracing_subscriber::EnvFilter`.
    pub log: String,
    /// The properties file, when one was given; configuration updates are written back to it.
    pub config_file: Option<PathBuf>,
    /// The broker's keys. With [`Role::Everything`] an explicit `namesrvAddr` names further NameServers.
    pub broker: BrokerKeys,
    /// The NameServer's keys.
    pub namesrv: NamesrvKeys,
    /// Warnings for a person: unknown keys, keys without effect, doubtful entries in the file.
    pub warnings: Vec<String>,
    /// The choices that the settings were made from; the next start uses them again.
    pub choices: Choices,
}

/// Checks whether a start would accept this text in this configuration file; the error says why not.
pub type NextStart = Arc<dyn Fn(&Path, &[u8]) -> Result<(), String> + Send + Sync>;

/// Where configuration files are read from: the disk, except for the one that is about to be written.
#[derive(Clone, Copy)]
struct Files<'a>(Option<(&'a Path, &'a [u8])>);

/// What other machines may change over HTTP. On the server's own everybody may. On a server that other machines reach,
/// [`WebChanges::Allowed`] becomes [`WebChanges::Refused`], unless access control is on.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum WebChanges {
    /// Everything.
    #[default]
    Allowed,
    /// Everything for whoever says this.
    WithToken(String),
    /// Nothing.
    Refused,
}

impl std::fmt::Debug for WebChanges {
    /// Leaves the token out, for what is printed is logged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Allowed => "Allowed",
            Self::WithToken(_) => "WithToken",
            Self::Refused => "Refused",
        })
    }
}

/// A slave in the same process as its master, or a further member of a Raft group there.
#[derive(Clone, Debug)]
pub struct SlaveSettings {
    /// Its port; the fast port is two below, the replication port one above.
    pub port: u16,
    /// Its keys: the master's, with a role, an id, ports and a directory of its own.
    pub keys: BrokerKeys,
}

impl Settings {
    /// Resolves the settings from `choices`; reads the configuration files.
    pub fn resolve(role: Role, choices: Choices) -> Result<Self, SettingsError> {
        Self::resolve_on(&Machine::here(), role, choices)
    }

    /// Returns the settings of a throw-away server for people who use the library: free ports on 127.0.0.1, a
    /// temporary directory, console included.
    pub fn ephemeral() -> Self {
        let choices = Choices {
            namesrv_port: Some(0),
            broker_port: Some(0),
            web_port: Some(0),
            grpc_port: Some(0),
            ephemeral: true,
            ..Choices::default()
        };
        Self::resolve(Role::Everything, choices).expect("settings without a file and without keys are valid")
    }

    /// Returns the settings of a throw-away server for tests: as [`Settings::ephemeral`], without the console and the gRPC
    /// endpoint.
    pub fn for_test() -> Self {
        Self { web_port: None, grpc_port: None, name: "test".to_owned(), ..Self::ephemeral() }
    }

    /// As [`Settings::resolve`], on a given machine.
    pub fn resolve_on(machine: &Machine, role: Role, choices: Choices) -> Result<Self, SettingsError> {
        Self::resolve_with(machine, role, choices, Files(None))
    }

    /// Returns the settings of the next start with the same choices, if the file at `path` then contains `text`.
    pub fn of_next_start(&self, path: &Path, text: &[u8]) -> Result<Self, SettingsError> {
        Self::resolve_with(&Machine::here(), self.role, self.choices.clone(), Files(Some((path, text))))
    }

    fn resolve_with(
        machine: &Machine,
        role: Role,
        choices: Choices,
        files: Files<'_>,
    ) -> Result<Self, SettingsError> {
        let asked = choices.clone();
        let strict = choices.strict()?;
        let timings = choices.timings.or(strict.map(|_| Timings::Apache)).unwrap_or_default();
        let fresh = || Keys {
            role,
            broker: BrokerKeys::default_on(machine, timings).with_strict(strict),
            namesrv: NamesrvKeys::default_on(machine, timings),
            warnings: Vec::new(),
        };
        let mut keys = fresh();
        keys.collect(&choices, files)?;
        if role == Role::Everything && choices.config_file.is_none() && !choices.ephemeral {
            place(machine, role, &choices, &mut keys.broker, &mut keys.namesrv)?;
            let changed = [updates_of(&keys.broker), PathBuf::from(&keys.namesrv.config_store_path)];
            keys = fresh();
            keys.apply_changes(&changed, files)?;
            keys.collect(&choices, files)?;
        }
        let Keys { mut broker, mut namesrv, mut warnings, .. } = keys;
        if role == Role::Broker && !broker.is_explicit("brokerName") {
            broker.broker_name.clone_from(&machine.host_name);
        }
        let bind = bind(role, &mut broker, &mut namesrv, &mut warnings)?;
        let place = place(machine, role, &choices, &mut broker, &mut namesrv)?;
        if role != Role::NameServer {
            warnings.extend(broker.resolve()?);
        }
        let members = beside::members(&choices, &mut broker, &place, files, &mut warnings)?;
        let slave = match role {
            Role::Everything if choices.slave => {
                Some(beside::slave(&choices, &broker, &place, files, &mut warnings)?)
            }
            _ => None,
        };
        let web_port = match role {
            Role::Everything if !choices.headless => Some(choices.web_port.unwrap_or(defaults::WEB_PORT)),
            _ => None,
        };
        let mut web_changes = choices.web_changes.clone();
        // With access control, policies decide instead; `web::guard` applies this rule until there is a user.
        let has_acl = || {
            let acl = access::acl_settings(&broker, &choices.environment, choices.config_file.as_deref());
            acl.is_ok_and(|acl| acl.authenticates)
        };
        if web_port.is_some() && !bind.is_loopback() && web_changes == WebChanges::Allowed && !has_acl() {
            web_changes = WebChanges::Refused;
            warnings.push(format!(
                "listening on {bind} without `--web-token`: the console and the HTTP API are read-only for other machines"
            ));
        }
        let broker_port = broker.listen_port as u16;
        let usual = match &choices.proxy_config {
            Some(path) => proxy_file::read(path, &mut warnings)?.port,
            None => None,
        };
        let usual = usual.unwrap_or(if broker_port == 0 { 0 } else { defaults::GRPC_PORT });
        // A broker alone has a free port, to which `mqproxy` leads.
        let usual = if role == Role::Broker && !choices.enable_proxy { 0 } else { usual };
        let grpc_port = (role != Role::NameServer).then(|| choices.grpc_port.unwrap_or(usual));
        let settings = Self {
            role,
            name: place.name,
            data_dir: place.data_dir,
            ephemeral: place.ephemeral,
            bind,
            namesrv_port: namesrv.listen_port as u16,
            broker_port,
            slave,
            members,
            web_port,
            grpc_port,
            web_changes,
            advertise: choices.advertise,
            seed: choices.seed.clone(),
            ports_file: choices.ports_file,
            json: choices.json,
            strict_topics: choices.strict_topics,
            timings,
            log: choices.log.unwrap_or_else(|| defaults::LOG.to_owned()),
            config_file: choices.config_file,
            broker,
            namesrv,
            warnings,
            choices: asked,
        };
        settings.check_ports()?;
        Ok(settings)
    }

    /// Returns the file that UPDATE_BROKER_CONFIG writes: the one given with `-c`, else one in the store.
    pub fn broker_config_path(&self) -> PathBuf {
        match (&self.config_file, self.broker.origin("storePathRootDir")) {
            (Some(file), _) => file.clone(),
            // An administrator moved the store in an earlier run; the file that records this stays where it was.
            (None, Some(Origin::File { path, .. })) => path.clone(),
            (None, _) => updates_of(&self.broker),
        }
    }

    /// Returns the brokers of the process beside the first.
    pub fn further_brokers(&self) -> impl Iterator<Item = &SlaveSettings> {
        self.slave.iter().chain(self.members.iter().flatten())
    }

    /// Says whether the gRPC endpoint is on the default port without anybody asking for it, so that a free port will do.
    pub(crate) fn has_default_grpc_port(&self) -> bool {
        // A broker alone has that port only with `--enable-proxy`, which asks for it.
        self.role == Role::Everything
            && self.grpc_port == Some(defaults::GRPC_PORT)
            && self.choices.grpc_port.is_none()
            && self.choices.proxy_config.is_none()
    }

    fn check_ports(&self) -> Result<(), SettingsError> {
        if self.role == Role::NameServer {
            return Ok(());
        }
        let slave_port = self.slave.as_ref().map_or(0, |slave| slave.port);
        for port in [self.broker_port, slave_port] {
            if matches!(port, 1 | 2 | u16::MAX) {
                return Err(SettingsError::BrokerPort(port));
            }
        }
        if self.role == Role::Broker {
            return Ok(());
        }
        let mut taken = vec![
            ("--namesrv-port", self.namesrv_port),
            ("--web-port", self.web_port.unwrap_or(0)),
            ("--grpc-port", self.grpc_port.filter(|_| !self.has_default_grpc_port()).unwrap_or(0)),
        ];
        if self.broker_port != 0 {
            taken.push(("--broker-port", self.broker_port));
            taken.push(("the VIP channel (--broker-port minus 2)", self.broker_port - 2));
        }
        if slave_port != 0 {
            taken.push(("--slave-port", slave_port));
            taken.push(("the slave's VIP channel (--slave-port minus 2)", slave_port - 2));
            taken.push(("the slave's replication port (--slave-port plus 1)", slave_port + 1));
        }
        // Settled by now: one above the broker's port, unless it was set.
        taken.push(("the replication port (haListenPort)", self.broker.ha_listen_port as u16));
        taken.retain(|(_, port)| *port != 0);
        for (at, &(other, port)) in taken.iter().enumerate() {
            if let Some(&(one, _)) = taken[..at].iter().find(|(_, former)| *former == port) {
                return Err(SettingsError::SamePort { one, other, port });
            }
        }
        Ok(())
    }
}

/// Returns the directory of the server called `name`, which `start` makes and `status`, `stop` and others read.
///
/// With `data_dir`, the value of `--data-dir`, returns that directory instead.
pub fn data_dir(name: Option<&str>, data_dir: Option<&Path>) -> Result<PathBuf, SettingsError> {
    data_dir_on(&Machine::here(), name, data_dir)
}

fn data_dir_on(
    machine: &Machine,
    name: Option<&str>,
    data_dir: Option<&Path>,
) -> Result<PathBuf, SettingsError> {
    let name = name.unwrap_or(defaults::NAME);
    let legal = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '_' | '-');
    if name.is_empty() || name.len() > 64 || name.starts_with('.') || !name.chars().all(legal) {
        return Err(SettingsError::Name(name.to_owned()));
    }
    if let Some(data_dir) = data_dir {
        return Ok(std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned()));
    }
    let data_home =
        machine.data_home.as_ref().ok_or(SettingsError::NoHome("choose a directory with `--data-dir`"))?;
    Ok(data_home.join("rmq-lite").join(name))
}

/// Both tables while values are being collected.
struct Keys {
    role: Role,
    broker: BrokerKeys,
    namesrv: NamesrvKeys,
    warnings: Vec<String>,
}

impl Keys {
    /// Sets keys from the weakest source to the strongest.
    fn collect(&mut self, choices: &Choices, files: Files<'_>) -> Result<(), SettingsError> {
        if let Some(path) = &choices.config_file {
            self.apply_file(path, files)?;
        }
        if let Some(path) = &choices.proxy_config {
            for (key, value, line) in proxy_file::access_keys(path)? {
                // A proxy that switches its own check off does not switch off the broker's.
                if !self.broker.is_explicit(key) || value == "true" {
                    self.set(key, &value, Origin::File { path: path.clone(), line: line as u32 })?;
                }
            }
        }
        let variable = |name: &str| choices.environment.iter().find(|(variable, _)| variable == name);
        if let (Role::Broker, None, Some((name, list))) =
            (self.role, &self.broker.namesrv_addr, variable("NAMESRV_ADDR"))
        {
            self.set("namesrvAddr", list, Origin::Environment(name.clone()))?;
        }
        for (name, value) in &choices.environment {
            let key = name.strip_prefix("RMQ_LITE_").unwrap_or_default();
            // Variables of flags are in capital letters; a small first letter marks a RocketMQ key.
            if key.starts_with(|first: char| first.is_ascii_lowercase()) {
                self.set(key, value, Origin::Environment(name.clone()))?;
            }
        }
        if let Some(bind) = choices.bind {
            self.set("bindAddress", &bind.to_string(), Origin::Flag("--bind"))?;
        }
        if let Some(port) = choices.broker_port {
            let text = port.to_string();
            self.broker.set("listenPort", &text, Origin::Flag("--broker-port"))?;
        }
        if let Some(port) = choices.namesrv_port {
            let flag = if self.role == Role::NameServer { "--port" } else { "--namesrv-port" };
            self.namesrv.set("listenPort", &port.to_string(), Origin::Flag(flag))?;
        }
        if let Some(list) = &choices.namesrv_addr {
            self.broker.set("namesrvAddr", list, Origin::Flag("-n"))?;
        }
        for (key, value) in &choices.set {
            self.set(key, value, Origin::Flag("--set"))?;
        }
        Ok(())
    }

    /// Applies the changes that administrators made in earlier runs, to the broker's keys and to the NameServer's.
    fn apply_changes(
        &mut self,
        [broker, namesrv]: &[PathBuf; 2],
        files: Files<'_>,
    ) -> Result<(), SettingsError> {
        if let Some(properties) = files.changed_before(broker)? {
            self.add_remarks(broker, &properties);
            self.warnings.extend(self.broker.apply(&properties, broker)?);
        }
        if let Some(properties) = files.changed_before(namesrv)? {
            self.add_remarks(namesrv, &properties);
            self.warnings.extend(self.namesrv.apply(&properties, namesrv)?);
        }
        Ok(())
    }

    fn add_remarks(&mut self, path: &Path, properties: &Properties) {
        let remarks = properties.remarks.iter();
        self.warnings
            .extend(remarks.map(|remark| format!("{}:{}: {}", path.display(), remark.line, remark.text)));
    }

    fn apply_file(&mut self, path: &Path, files: Files<'_>) -> Result<(), SettingsError> {
        let properties = files.read(path)?;
        self.add_remarks(path, &properties);
        for entry in properties.effective() {
            let origin = Origin::File { path: path.to_owned(), line: entry.line };
            self.set(&entry.key, &entry.value, origin)?;
        }
        Ok(())
    }

    /// Sets a key in the table that has it; in a whole server, a key that both tables have is set in the broker's.
    fn set(&mut self, key: &str, value: &str, origin: Origin) -> Result<(), KeyError> {
        let for_namesrv = match self.role {
            Role::NameServer => true,
            Role::Broker => false,
            Role::Everything => BrokerKeys::find(key).is_none() && NamesrvKeys::find(key).is_some(),
        };
        let applied = if for_namesrv {
            self.namesrv.set(key, value, origin)?
        } else {
            self.broker.set(key, value, origin)?
        };
        self.warnings.extend(applied.note);
        Ok(())
    }
}

/// Returns the file that stores administrators' changes when none was given with `-c`.
fn updates_of(broker: &BrokerKeys) -> PathBuf {
    broker.config_dir().join("broker.properties")
}

impl Files<'_> {
    /// Reads the changes that administrators made in earlier runs, if there are any.
    fn changed_before(self, path: &Path) -> Result<Option<Properties>, SettingsError> {
        match self.read(path) {
            // If a file is where the directory should be, there are no changes either; the start reports it later.
            Err(SettingsError::File { source, .. })
                if matches!(source.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
            {
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    fn read(self, path: &Path) -> Result<Properties, SettingsError> {
        let bytes = match self.0 {
            Some((written, text)) if written == path => Ok(text.to_vec()),
            _ => std::fs::read(path),
        };
        let bytes = bytes.map_err(|source| SettingsError::File { path: path.to_owned(), source })?;
        properties::parse_file(&bytes)
            .map_err(|source| SettingsError::Syntax { path: path.to_owned(), source })
    }
}

/// Finds the address to listen on and writes it into both tables.
fn bind(
    role: Role,
    broker: &mut BrokerKeys,
    namesrv: &mut NamesrvKeys,
    warnings: &mut Vec<String>,
) -> Result<IpAddr, SettingsError> {
    let (value, origin) = match role {
        Role::NameServer => (&namesrv.bind_address, namesrv.origin("bindAddress")),
        Role::Everything | Role::Broker => (&broker.bind_address, broker.origin("bindAddress")),
    };
    let bind = match (origin, value.as_str()) {
        (None, _) if role == Role::Everything => IpAddr::V4(Ipv4Addr::LOCALHOST),
        (None, _) => {
            warnings.push(
                "listening on all addresses of this machine (0.0.0.0), as Apache's scripts do; use \
                 `--bind 127.0.0.1` to accept only local connections"
                    .to_owned(),
            );
            IpAddr::V4(Ipv4Addr::UNSPECIFIED)
        }
        (Some(_), "localhost") => IpAddr::V4(Ipv4Addr::LOCALHOST),
        (Some(origin), text) => text
            .parse()
            .map_err(|_| SettingsError::Bind { origin: origin.to_string(), value: text.to_owned() })?,
    };
    broker.bind_address = bind.to_string();
    namesrv.bind_address = bind.to_string();
    Ok(bind)
}

/// Name and directory of a server.
struct Place {
    name: String,
    data_dir: PathBuf,
    ephemeral: bool,
}

/// Finds the data directory and writes the paths in it into the tables, unless they were set.
fn place(
    machine: &Machine,
    role: Role,
    choices: &Choices,
    broker: &mut BrokerKeys,
    namesrv: &mut NamesrvKeys,
) -> Result<Place, SettingsError> {
    if role != Role::Everything {
        return place_alone(machine, role, choices, broker, namesrv);
    }
    let name = choices.name.clone().unwrap_or_else(|| defaults::NAME.to_owned());
    let temporary =
        std::env::temp_dir().join(format!("rmq-lite-{}-{:016x}", std::process::id(), fastrand::u64(..)));
    let chosen = if choices.ephemeral { Some(temporary.as_path()) } else { choices.data_dir.as_deref() };
    let data_dir = data_dir_on(machine, Some(&name), chosen)?;
    let inside = |path: &str| data_dir.join(path).to_string_lossy().into_owned();
    if !broker.is_explicit("storePathRootDir") {
        broker.store_path_root_dir = inside("broker");
    }
    if !namesrv.is_explicit("kvConfigPath") {
        namesrv.kv_config_path = inside("namesrv/kvConfig.json");
    }
    if !namesrv.is_explicit("configStorePath") {
        namesrv.config_store_path = match &choices.config_file {
            Some(file) => file.to_string_lossy().into_owned(),
            None => inside("namesrv/namesrv.properties"),
        };
    }
    Ok(Place { name, data_dir, ephemeral: choices.ephemeral })
}

/// Does the same as [`place`] for a NameServer or a broker alone, which keeps its files where Apache keeps them.
fn place_alone(
    machine: &Machine,
    role: Role,
    choices: &Choices,
    broker: &BrokerKeys,
    namesrv: &mut NamesrvKeys,
) -> Result<Place, SettingsError> {
    if role == Role::Broker {
        if machine.home.is_none() && !broker.is_explicit("storePathRootDir") {
            return Err(SettingsError::NoHome(
                "set storePathRootDir in the configuration file or with `--set`",
            ));
        }
        let usual = match (broker.broker_id, &broker.dledger_self_id) {
            (_, Some(id)) if broker.enable_dledger_commit_log => format!("{}-{id}", broker.broker_name),
            (0, _) => broker.broker_name.clone(),
            (id, _) => format!("{}-{id}", broker.broker_name),
        };
        let name = choices.name.clone().unwrap_or(usual);
        return Ok(Place { name, data_dir: broker.store_root().to_owned(), ephemeral: false });
    }
    if machine.home.is_none() && !namesrv.is_explicit("kvConfigPath") {
        return Err(SettingsError::NoHome("set kvConfigPath in the configuration file or with `--set`"));
    }
    if let Some(path) = &choices.config_file {
        namesrv.config_store_path = path.to_string_lossy().into_owned();
    }
    let kv_config = Path::new(&namesrv.kv_config_path);
    let data_dir = kv_config.parent().unwrap_or(Path::new(".")).to_owned();
    let name = choices.name.clone().unwrap_or_else(|| "namesrv".to_owned());
    Ok(Place { name, data_dir, ephemeral: false })
}
