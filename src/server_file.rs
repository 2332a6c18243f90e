//! How a running server is found: the files that it keeps while it runs, and whether its process still runs.
//!
//! A server writes [`SERVER_FILE`] to its data directory and to the directory of its name below the user's data
//! directory. A NameServer or broker alone writes only the second one, because its data directory is laid out as
//! Apache's. Both are removed when the server ends. A killed server leaves them behind, and another process may get its
//! process id. So the file also holds the start time of the process, which readers compare.
//!
//! Only its owner can read the file, because that of a server with access control holds credentials.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context as _, bail};
use rmq_lite_acl::Credentials;
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::config::{self, Role, Settings};
use crate::os::{self, Process};
use crate::server::{Endpoints, Server};

/// The file by which `status`, `stop` and others find the server.
const SERVER_FILE: &str = "server.json";
/// The file beside it while the server starts, with the progress of the start.
const STARTING_FILE: &str = "starting.json";
/// The data directory of the server of `run`, which may have no name, for the commands that it runs.
pub(crate) const RUN_DIRECTORY_VARIABLE: &str = "RMQ_LITE_RUN_DATA_DIR";
/// Attempts to make a directory that other servers may be removing.
const MAKE_TRIES: usize = 10;
/// Variables that name directories which the user has made, and keeps.
const KEPT: [&str; 3] = ["HOME", "XDG_DATA_HOME", "LOCALAPPDATA"];

/// What [`SERVER_FILE`] holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ServerFile {
    /// Where the server listens.
    #[serde(flatten)]
    pub(crate) endpoints: Endpoints,
    /// Start time of the process, which distinguishes it from others with the same id.
    #[serde(default)]
    process_start: String,
    /// Those of the server's own Super user, if access control is switched on.
    #[serde(default, rename = "local_credentials", skip_serializing_if = "Option::is_none")]
    pub(crate) credentials: Option<Credentials>,
    /// The address on which each broker listens, by the address that it advertises; only with access control or enforced TLS.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) advertised: BTreeMap<String, String>,
}

impl ServerFile {
    fn of(server: &Server, settings: &Settings) -> Self {
        let acl = server.acl().filter(|acl| acl.settings().authenticates);
        let mut file = Self {
            endpoints: server.endpoints().clone(),
            process_start: own_start(),
            credentials: acl.map(|acl| acl.local_credentials()),
            advertised: BTreeMap::new(),
        };
        let (advertise, endpoints) = (settings.advertise.as_ref(), server.endpoints());
        let host = advertise.map(|it| &it.host).or(settings.broker.broker_ip1.as_ref());
        if let Some(host) = host.filter(|_| acl.is_some() || file.enforces_tls()) {
            for listed in endpoints.broker.iter().chain(&endpoints.slave).chain(&endpoints.members) {
                let mapped =
                    advertise.and_then(|it| it.port).filter(|_| Some(listed) == endpoints.broker.as_ref());
                let Some(port) = mapped.or_else(|| listed.rsplit(':').next()?.parse().ok()) else { continue };
                let address =
                    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
                file.advertised.insert(address, listed.clone());
            }
        }
        file
    }

    /// Says whether the server accepts only TLS.
    pub(crate) fn enforces_tls(&self) -> bool {
        self.endpoints.env.contains_key(rmq_lite_tls::settings::ENABLED_VARIABLE)
    }

    /// Says whether the server's process still runs.
    pub(crate) fn is_running(&self) -> bool {
        is_running(self.endpoints.pid, &self.process_start)
    }
}

/// What [`STARTING_FILE`] holds.
#[derive(Serialize, Deserialize)]
struct Starting {
    pid: u32,
    #[serde(default)]
    process_start: String,
    /// A line for a person.
    doing: String,
}

/// Writes the progress of this start to the data directory, for other commands; a [`Role`] alone writes nothing.
pub(crate) fn tell_start(settings: &Settings, doing: &str) {
    if settings.role != Role::Everything {
        return;
    }
    let starting = Starting { pid: std::process::id(), process_start: own_start(), doing: doing.to_owned() };
    let text = serde_json::to_string(&starting).expect("words are always JSON");
    if let Err(cause) = write_whole(&settings.data_dir.join(STARTING_FILE), &text) {
        tracing::debug!(%cause, "cannot write the startup progress file");
    }
}

/// Removes what [`tell_start`] wrote.
pub(crate) fn end_start(settings: &Settings) {
    if settings.role == Role::Everything {
        let _ = std::fs::remove_file(settings.data_dir.join(STARTING_FILE));
    }
}

/// The files by which the server of this process is found; they are removed when this is dropped.
#[derive(Default)]
pub(crate) struct OwnFiles {
    /// Each file with what it holds.
    files: Vec<(PathBuf, String)>,
    /// The directory that may have been made for one of them.
    named: Option<PathBuf>,
}

impl OwnFiles {
    /// Writes the files. Fails, with a line for a person, when the data directory cannot be written. Only logs it when
    /// the file under the server's name cannot be written, because the server works without it.
    pub(crate) fn write(server: &Server, settings: &Settings) -> anyhow::Result<Self> {
        let mut own_files = Self::default();
        let (own, endpoints) = (ServerFile::of(server, settings), server.endpoints());
        let text = serde_json::to_string(&own).expect("addresses are always JSON") + "\n";
        if settings.role == Role::Everything {
            let file = endpoints.data_dir.join(SERVER_FILE);
            write_whole(&file, &text)
                .map_err(|cause| anyhow::anyhow!("cannot write {}: {cause}", file.display()))?;
            own_files.files.push((file, text.clone()));
        }
        let Ok(named) = config::data_dir(Some(&endpoints.name), None) else {
            tracing::debug!(name = endpoints.name, "this server cannot be selected by name");
            return Ok(own_files);
        };
        if settings.role == Role::Everything && named == endpoints.data_dir {
            return Ok(own_files);
        }
        if let Ok(Some(other)) = read(&named).map(|found| found.filter(ServerFile::is_running)) {
            let (name, pid) = (&endpoints.name, other.endpoints.pid);
            let option = crate::escape::shell_option("--name", name);
            tracing::info!(
                "another server (process {pid}) is already named \"{name}\"; `{option}` selects that one"
            );
        } else if let Err(cause) = own_files.write_named(&named, text) {
            tracing::warn!(
                "this server cannot be selected by name: cannot write to {}: {cause}",
                named.display()
            );
        }
        Ok(own_files)
    }

    fn write_named(&mut self, directory: &Path, text: String) -> io::Result<()> {
        let file = directory.join(SERVER_FILE);
        self.named = Some(directory.to_owned());
        // A server that ends removes empty directories, perhaps just before this one writes there.
        let mut tries = 1;
        while let Err(cause) = std::fs::create_dir_all(directory).and_then(|()| write_whole(&file, &text)) {
            if tries == MAKE_TRIES {
                return Err(cause);
            }
            tries += 1;
        }
        self.files.push((file, text));
        Ok(())
    }
}

impl Drop for OwnFiles {
    fn drop(&mut self) {
        for (file, text) in &self.files {
            // The file may be that of a later server.
            if std::fs::read_to_string(file).is_ok_and(|now| now == *text) {
                let _ = std::fs::remove_file(file);
            }
        }
        // Whichever server made them, the last one leaves none that is empty.
        let kept = KEPT.map(std::env::var_os);
        let is_kept = |path: &Path| kept.iter().flatten().any(|kept| path == Path::new(kept));
        for directory in self.named.iter().flat_map(|named| named.ancestors()) {
            if is_kept(directory) || std::fs::remove_dir(directory).is_err() {
                break;
            }
        }
    }
}

/// A server that already listens on a wanted address.
pub(crate) struct Listening {
    /// Its name.
    pub(crate) name: String,
    /// Its process.
    pub(crate) pid: u32,
    /// When it was ready.
    pub(crate) since: SystemTime,
}

/// Finds the server, among those that are found by a name, that listens on an address which is in use.
pub(crate) fn listening_on(address: SocketAddr) -> Option<Listening> {
    all().into_iter().find_map(|directory| {
        let Endpoints { name, pid, namesrv, broker, broker_fast, broker_ha, slave, web, .. } =
            read(&directory).ok()??.endpoints;
        let since = std::fs::metadata(directory.join(SERVER_FILE)).and_then(|file| file.modified()).ok()?;
        let own = [namesrv, broker, broker_fast, broker_ha, slave, web];
        own.iter().flatten().any(|own| is_in_the_way(own, address)).then_some(Listening { name, pid, since })
    })
}

/// Says whether a server that lists this address keeps another one from listening on `wanted`. One that listens on all
/// addresses lists only the loopback address, and is recognised only there.
fn is_in_the_way(listed: &str, wanted: SocketAddr) -> bool {
    let listed = listed.trim_start_matches("http://").trim_start_matches("https://").parse::<SocketAddr>();
    listed.is_ok_and(|listed| {
        listed.port() == wanted.port() && (listed.ip() == wanted.ip() || wanted.ip().is_unspecified())
    })
}

/// Finds the server of a directory; when it is only starting, fails with the progress of the start.
pub(crate) fn find(directory: &Path) -> anyhow::Result<ServerFile> {
    let (left, (which, start)) = (read(directory), describe(directory));
    let runs = matches!(&left, Ok(Some(found)) if found.is_running());
    if !runs && let Some(Starting { pid, doing, .. }) = find_starting(directory) {
        bail!("the server {which} (process {pid}) is starting: {doing}");
    }
    match left? {
        Some(found) if runs => Ok(found),
        Some(_) => bail!("the server {which} was killed; start it again with `{start}`"),
        None => {
            let names: Vec<_> =
                all().iter().filter_map(|path| path.file_name()?.to_str().map(String::from)).collect();
            let select = if names.is_empty() {
                "select another with -n or --web".to_owned()
            } else {
                format!("select a running one with --name: {}", names.join(", "))
            };
            bail!("the server {which} is not running; start it with `{start}`, or {select}")
        }
    }
}

/// Returns how errors refer to the server of a directory, and the command that starts it.
fn describe(directory: &Path) -> (String, String) {
    let name = directory.file_name().and_then(|name| name.to_str());
    let name = name.filter(|name| config::data_dir(Some(name), None).is_ok_and(|named| named == directory));
    let start = |flag, value: &str| format!("rmq-lite start {}", crate::escape::shell_option(flag, value));
    match name {
        Some(name @ config::defaults::NAME) => (format!("\"{name}\""), "rmq-lite start".to_owned()),
        Some(name) => (format!("\"{name}\""), start("--name", name)),
        None => (format!("in {}", directory.display()), start("--data-dir", &directory.to_string_lossy())),
    }
}

/// Returns the directories below the user's data directory that have a running or starting server.
pub(crate) fn all() -> Vec<PathBuf> {
    let usual = config::data_dir(None, None).ok();
    let entries = usual.as_deref().and_then(Path::parent).and_then(|home| std::fs::read_dir(home).ok());
    let paths = entries.into_iter().flatten().flatten().map(|entry| entry.path());
    let runs = |path: &PathBuf| {
        find_starting(path).is_some() || matches!(read(path), Ok(Some(found)) if found.is_running())
    };
    let mut found: Vec<_> = paths.filter(runs).collect();
    found.sort();
    found
}

/// Returns the running servers that have a name, the one in `RMQ_LITE_DATA_DIR`, and that of an enclosing `run`.
pub(crate) fn running() -> impl Iterator<Item = ServerFile> {
    let unnamed = ["RMQ_LITE_DATA_DIR", RUN_DIRECTORY_VARIABLE].into_iter().filter_map(std::env::var_os);
    unnamed
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
        .chain(all())
        .filter_map(|directory| find(&directory).ok())
}

fn find_starting(directory: &Path) -> Option<Starting> {
    let text = std::fs::read_to_string(directory.join(STARTING_FILE)).ok()?;
    let starting: Starting = serde_json::from_str(&text).ok()?;
    is_running(starting.pid, &starting.process_start).then_some(starting)
}

/// Reads the file of a directory's server, whether it still runs or not.
fn read(directory: &Path) -> anyhow::Result<Option<ServerFile>> {
    let file = directory.join(SERVER_FILE);
    match std::fs::read_to_string(&file) {
        Ok(text) => {
            serde_json::from_str(&text).map(Some).with_context(|| format!("cannot read {}", file.display()))
        }
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(cause) => Err(cause).with_context(|| format!("cannot read {}", file.display())),
    }
}

/// Says whether the process with this id and start time still runs; yes if that cannot be read.
fn is_running(pid: u32, process_start: &str) -> bool {
    match os::process(pid) {
        Process::Started(start) => start == process_start,
        // No process outlives a restart of the machine.
        Process::Hidden => process_start.is_empty() || process_start.starts_with(&os::boot_id()),
        Process::Ended => false,
    }
}

fn own_start() -> String {
    match os::process(std::process::id()) {
        Process::Started(start) => start,
        Process::Hidden | Process::Ended => String::new(),
    }
}

/// Writes a file so that readers see either all of it or nothing.
fn write_whole(path: &Path, text: &str) -> io::Result<()> {
    let mut file = beside(path)?;
    file.write_all(text.as_bytes())?;
    file.persist(path)?;
    Ok(())
}

/// Makes an empty temporary file that can replace another one, and is removed when it does not. Fails if the other one
/// could not be written either.
pub(crate) fn beside(path: &Path) -> io::Result<NamedTempFile> {
    if path.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if !directory.is_dir() {
        let cause = format!("directory {} does not exist", directory.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, cause));
    }
    tempfile::Builder::new().prefix(".rmq-lite").tempfile_in(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found_in(directory: &Path) -> String {
        format!("{:#}", find(directory).unwrap_err())
    }

    fn write_starting(directory: &Path, pid: u32, process_start: &str) {
        let doing = "checking messages: 37 %".to_owned();
        let starting = Starting { pid, process_start: process_start.to_owned(), doing };
        std::fs::write(directory.join(STARTING_FILE), serde_json::to_string(&starting).unwrap()).unwrap();
    }

    fn write_server(directory: &Path, pid: u32, process_start: &str) {
        let file = serde_json::json!({
            "pid": pid, "name": "n", "namesrv": null, "broker": null, "broker_fast": null, "broker_ha": null,
            "slave": null, "grpc": null, "web": null, "data_dir": "/data", "ephemeral": false, "startup_ms": 9,
            "env": {}, "process_start": process_start,
        });
        std::fs::write(directory.join(SERVER_FILE), file.to_string()).unwrap();
    }

    /// A server that starts is not found, but the error has its progress, even where an earlier one was killed. A start
    /// that was killed is ignored.
    #[test]
    fn a_server_that_starts() {
        let dir = tempfile::tempdir().unwrap();
        let own = std::process::id();
        write_starting(dir.path(), own, &own_start());
        let told = found_in(dir.path());
        assert!(told.ends_with(&format!("(process {own}) is starting: checking messages: 37 %")), "{told}");
        let mut ended = std::process::Command::new("true").spawn().unwrap();
        ended.wait().unwrap();
        for (pid, start) in [(ended.id(), own_start()), (own, "another boot/1".to_owned())] {
            write_starting(dir.path(), pid, &start);
            assert!(found_in(dir.path()).contains("rmq-lite start"), "{pid} {start}");
        }
        std::fs::write(dir.path().join(SERVER_FILE), "{}").unwrap();
        write_starting(dir.path(), own, &own_start());
        assert!(found_in(dir.path()).contains("is starting"));
    }

    /// A server on another address is not named as the one that uses a port.
    #[test]
    fn the_same_port_of_another_address() {
        for (listed, wanted, in_the_way) in [
            ("127.0.0.1:9876", "127.0.0.1:9876", true),
            ("http://127.0.0.1:8082", "0.0.0.0:8082", true),
            ("127.0.0.1:9876", "127.0.0.1:9877", false),
            ("127.0.0.1:9876", "127.0.0.2:9876", false),
            ("127.0.0.1:9876", "192.168.0.7:9876", false),
        ] {
            assert_eq!(is_in_the_way(listed, wanted.parse().unwrap()), in_the_way, "{listed} {wanted}");
        }
    }

    /// Another process that now has the id of a killed server is not taken for it.
    #[test]
    fn a_process_id_that_is_somebody_elses_now() {
        let dir = tempfile::tempdir().unwrap();
        let own = std::process::id();
        write_server(dir.path(), own, &own_start());
        assert_eq!(find(dir.path()).unwrap().endpoints.pid, own);
        let boot = own_start().split('/').next().unwrap().to_owned();
        let earlier = format!("{boot}/1");
        for (pid, start) in
            [(own, earlier.as_str()), (own, "another boot/1"), (own, ""), (0, ""), (u32::MAX, "")]
        {
            write_server(dir.path(), pid, start);
            assert!(found_in(dir.path()).contains("was killed"), "{pid} {start}");
        }
    }
}
