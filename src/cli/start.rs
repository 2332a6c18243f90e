//! `start`, `namesrv` and `broker`: a server in the foreground; [`super::run`] has it around a command.
//!
//! Prints the banner, or one JSON object, and writes the ports file once clients can use the server and not
//! before; ends on SIGTERM or SIGINT. A second signal skips the draining.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer as _, fmt};

use super::terminal::{self, Progress};
use super::{log, misused};
use crate::broker::security_summary;
use crate::config::{self, Role, Settings};
use crate::os::{self, Signals};
use crate::server::{Endpoints, Server, StartError};
use crate::server_file::{self, Listening, OwnFiles};
use crate::{escape, raft, store};

mod security;

/// Runs a server until a signal ends it, or the end of standard input if that counts.
pub(super) async fn serve(settings: Settings, until_stdin_closes: bool) -> ExitCode {
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(cause) => return misused(&cause),
    };
    let hold = log::Hold::start();
    let _lessons = rmq_lite_lessons::lesson::ConsoleLessons::enable(crate::web::api::lesson::install);
    let server = match Running::start(&settings).await {
        Ok(server) => server,
        Err(code) => return code,
    };
    server.announce(&settings);
    drop(hold);
    tokio::select! {
        _ = signals.next() => {}
        () = stdin_closed(), if until_stdin_closes => {}
    }
    server.stop(&mut signals).await;
    ExitCode::SUCCESS
}

/// Resolves when nobody can write to standard input any more. What is written is ignored.
async fn stdin_closed() {
    let (closed, over) = tokio::sync::oneshot::channel();
    // Not on the runtime, which would wait for this read when it ends.
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        let _ = closed.send(());
    });
    let _ = over.await;
}

/// A server and the files by which it is found; these are removed when it stops.
pub(super) struct Running {
    pub(super) server: Server,
    own_files: OwnFiles,
    ports_file: Option<PathBuf>,
}

impl Running {
    pub(super) async fn start(settings: &Settings) -> Result<Self, ExitCode> {
        // Made before the start, because a server whose ports cannot be written would have to stop again.
        let ports_file = settings.ports_file.as_deref();
        let unwritten = |cause: &dyn std::fmt::Display| {
            let path = ports_file.unwrap_or(Path::new(""));
            misused(&format_args!("cannot write {}: {cause}", path.display()))
        };
        let ports = ports_file.map(server_file::beside).transpose().map_err(|cause| unwritten(&cause))?;
        let telling = settings.clone();
        // Without a terminal the log has these lines. The server keeps its listener, and must not keep the bar.
        let progress = terminal::has_bars().then(|| Arc::new(Progress::new()));
        let bar = progress.as_ref().map_or_default(Arc::downgrade);
        let has_told = AtomicBool::new(false);
        let server = Server::start_telling(settings.clone(), move |line| {
            // Replacing a file makes ext4 write it to the disk, which an empty pass is not worth.
            if !has_told.swap(true, Ordering::Relaxed) || line.all_bytes > 1 {
                server_file::tell_start(&telling, &line.to_string());
            }
            if let Some(bar) = bar.upgrade() {
                bar.bytes(line.what, line.done_bytes, line.all_bytes);
            }
        });
        let server = server.await;
        drop(progress);
        server_file::end_start(settings);
        let server = server.map_err(|cause| {
            match taken_by_server(&cause).or_else(|| name_in_use(&cause, settings)) {
                Some(text) => misused(&text),
                None => misused(&cause),
            }
        })?;
        for warning in server.seed_warnings() {
            eprintln!("rmq-lite: {warning}");
        }
        let own_files = match OwnFiles::write(&server, settings) {
            Ok(own_files) => own_files,
            Err(cause) => {
                server.stop().await;
                return Err(misused(&cause));
            }
        };
        if let Some((mut file, path)) = ports.zip(ports_file) {
            let written = file.write_all(to_json(server.endpoints(), settings).as_bytes());
            if let Err(cause) = written.and_then(|()| file.persist(path).map(drop).map_err(Into::into)) {
                server.stop().await;
                return Err(unwritten(&cause));
            }
        }
        Ok(Self { server, own_files, ports_file: settings.ports_file.clone() })
    }

    pub(super) fn endpoints(&self) -> &Endpoints {
        self.server.endpoints()
    }

    fn announce(&self, settings: &Settings) {
        let mut out = io::stdout().lock();
        let text = if settings.json {
            if self.server.acl().is_some_and(|acl| acl.protection() == rmq_lite_acl::Protection::NoUsers) {
                eprintln!("rmq-lite: {}", security_summary::UNPROTECTED);
            }
            to_json(&self.endpoints().without_secrets(), settings)
        } else {
            let ready = boot_success(self.endpoints(), settings);
            let banner = banner(&self.server, settings);
            if out.is_terminal() {
                // For scripts; a person has the banner.
                for line in &ready {
                    tracing::info!("{line}");
                }
                banner
            } else {
                banner + &ready.join("\n") + "\n"
            }
        };
        // Standard output may be closed; the server runs all the same.
        let _ = out.write_all(escape::lines(&text).as_bytes()).and_then(|()| out.flush());
    }

    /// Stops the server; a signal cuts that short.
    pub(super) async fn stop(self, signals: &mut Signals) {
        self.stop_unless(signals.next()).await;
    }

    /// Stops the server whatever signals arrive, for a temporary store that is kept: only its stop writes all its files.
    pub(super) async fn stop_and_save(self) {
        self.stop_unless(std::future::pending::<()>()).await;
    }

    async fn stop_unless(self, interrupted: impl Future) {
        drop(self.own_files);
        if let Some(file) = &self.ports_file {
            let _ = std::fs::remove_file(file);
        }
        let broker = self.server.broker();
        tokio::select! {
            () = self.server.stop() => {}
            _ = interrupted => eprintln!("rmq-lite: stopped without waiting for requests in progress"),
        }
        // The process is about to end, which releases tens of thousands of mappings faster than unmapping each.
        if os::CHANGES_MAPPED_FILES {
            std::mem::forget(broker);
        }
    }
}

/// Returns an error text that names the other server, if one like this uses the port.
fn taken_by_server(cause: &StartError) -> Option<String> {
    let StartError::Bind { role, address, source, flag } = cause else { return None };
    if source.kind() != io::ErrorKind::AddrInUse {
        return None;
    }
    let Listening { name, pid, since } = server_file::listening_on(*address)?;
    let since = jiff::Timestamp::try_from(since)
        .ok()?
        .to_zoned_datetime(jiff::tz::TimeZone::system())
        .strftime("%F %T");
    let stop = if name == config::defaults::NAME {
        String::new()
    } else {
        format!(" {}", escape::shell_option("--name", &name))
    };
    Some(format!(
        "cannot listen on {address} for the {role}: the server \"{name}\" (process {pid}, started {since}) is using it; stop it \
         with `rmq-lite stop{stop}`, start a second server with `--name NAME --free-ports`, or change {flag}"
    ))
}

/// Returns an error text with the flags for a second server, if the directory that belongs to the server's name is locked.
fn name_in_use(cause: &StartError, settings: &Settings) -> Option<String> {
    let is_locked = matches!(
        cause,
        StartError::Store(store::Error::Locked { .. })
            | StartError::Raft(raft::Error::Store(store::Error::Locked { .. }))
    );
    let named = config::data_dir(Some(&settings.name), None).ok()?;
    (is_locked && settings.role == Role::Everything && settings.data_dir == named)
        .then(|| format!("{cause} with `--name NAME` or `--ephemeral`"))
}

fn to_json(endpoints: &Endpoints, settings: &Settings) -> String {
    #[derive(serde::Serialize)]
    struct Ready<'a> {
        #[serde(flatten)]
        endpoints: &'a Endpoints,
        #[serde(skip_serializing_if = "Option::is_none")]
        strict: Option<String>,
    }
    let ready = Ready { endpoints, strict: settings.broker.strict().map(|version| version.to_string()) };
    let mut text = serde_json::to_string(&ready).expect("addresses are always JSON");
    text.push('\n');
    text
}

fn banner(server: &Server, settings: &Settings) -> String {
    let (endpoints, skew_ms) = (server.endpoints(), server.clock().skew_ms());
    let mut lines =
        vec![format!("rmq-lite {} is ready in {} ms", env!("CARGO_PKG_VERSION"), endpoints.startup_ms)];
    let mut line = |name: &str, value: &str| lines.push(format!("  {name:<11}{value}"));
    if let Some(address) = &endpoints.namesrv {
        line("NameServer", address);
    }
    if let Some(address) = &endpoints.broker {
        let fast = endpoints.broker_fast.as_deref().unwrap_or_default();
        line("broker", &format!("{address}   ({}, VIP channel {fast})", settings.broker.broker_name));
    }
    let advertised =
        settings.advertise.as_ref().map(|advertise| &advertise.host).or(settings.broker.broker_ip1.as_ref());
    if let Some(host) = advertised.filter(|_| endpoints.broker.is_some()) {
        let is_elsewhere = !host.eq_ignore_ascii_case("localhost")
            && !host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
        let port = settings.advertise.as_ref().and_then(|advertise| advertise.port);
        let port = port.map_or_default(|port| format!(", port {port}"));
        let note = if is_elsewhere && settings.bind.is_loopback() {
            "clients connect there, but the broker listens only on loopback; see --bind"
        } else {
            "clients connect to the broker there"
        };
        line("advertised", &format!("{}{port}   ({note})", escape::line(host)));
    }
    if !endpoints.members.is_empty() {
        let members =
            endpoints.members.iter().enumerate().map(|(number, address)| format!("n{number} {address}"));
        line("Raft group", &members.collect::<Vec<_>>().join(", "));
    }
    if let Some(address) = &endpoints.slave {
        line("slave", address);
    }
    if let Some(address) = &endpoints.grpc {
        line("gRPC", &format!("{address}   (5.x clients)"));
    }
    if let Some(url) = &endpoints.web {
        line("console", url);
    }
    if endpoints.broker.is_some() {
        let is_temporary = crate::store::temporary::Directory::of(settings.broker.store_root()).is_some();
        let kept = if is_temporary { "deleted on exit" } else { "persistent" };
        line("store", &format!("{}   ({kept})", settings.broker.store_path_root_dir));
    }
    if let Some(version) = settings.broker.strict().filter(|_| endpoints.broker.is_some()) {
        line("strict", &format!("behaves as Apache RocketMQ {version}"));
    }
    if let Some(summary) = server.acl().and_then(|acl| security_summary::of_acl(acl)) {
        line("ACL", &summary);
    }
    if let Some(summary) = security_summary::of_tls(server.tls()) {
        line("TLS", &summary);
    }
    line("process", &endpoints.pid.to_string());
    if skew_ms != 0 {
        let ahead = jiff::SignedDuration::from_millis(skew_ms);
        line("clock", &format!("{ahead:#} ahead of the system time; `rmq-lite clock reset` resets it"));
    }
    if settings.role != Role::Everything && settings.bind.is_unspecified() {
        line("reachable", "on all network interfaces, as in Apache RocketMQ; restrict it with --bind");
    }
    if let Some(address) = &endpoints.namesrv {
        lines.push(format!("\n  export NAMESRV_ADDR={}", escape::shell_word(address)));
        let grpc = endpoints.grpc.as_deref().map(escape::shell_word);
        lines.extend(grpc.map(|address| format!("  export ROCKETMQ_ENDPOINTS={address}")));
        lines.push(String::new());
    }
    let advice = server.acl().map_or_default(|acl| security::advice(acl, endpoints.grpc.is_some()));
    if !advice.is_empty() {
        lines.extend(endpoints.namesrv.is_none().then(String::new));
        lines.push(advice.join("\n") + "\n");
    }
    lines.push(String::new());
    lines.join("\n")
}

/// Returns the lines by which scripts know that Apache's servers are ready.
fn boot_success(endpoints: &Endpoints, settings: &Settings) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(address) = &endpoints.namesrv {
        lines.push(format!("The Name Server boot success. serializeType=JSON, address {address}"));
    }
    if let Some(address) = &endpoints.broker {
        let servers = match &endpoints.namesrv {
            Some(own) => own.clone(),
            None => settings.broker.namesrv_addrs().join(";"),
        };
        let tail = if servers.is_empty() { String::new() } else { format!(" and name server is {servers}") };
        lines.push(format!(
            "The broker[{}, {address}] boot success. serializeType=JSON{tail}",
            settings.broker.broker_name
        ));
    }
    if settings.role == Role::Broker && settings.choices.enable_proxy {
        lines.push("rocketmq-proxy startup successfully".to_owned());
    }
    lines
}

/// Sends log lines to standard error, coloured on a terminal; and those of the usual level to a file, if there is one.
pub(super) fn log_to(filter: &str, file: Option<File>) {
    // A filter takes any other word for a module, and then hides everything else.
    let is_word = !filter.contains([',', '=', ':', '[']) && !filter.starts_with("rmq_lite");
    let directives = if is_word && filter.parse::<LevelFilter>().is_err() {
        eprintln!(
            "rmq-lite: \"{filter}\" is not a log level (error, warn, info, debug, trace); using \"info\""
        );
        format!("info,{filter}")
    } else {
        filter.to_owned()
    };
    let mut filter = tracing_subscriber::EnvFilter::try_new(directives).unwrap_or_else(|cause| {
        eprintln!("rmq-lite: invalid log filter \"{filter}\" ({cause}); using \"info\"");
        tracing_subscriber::EnvFilter::new("info")
    });
    let printed = format!("{}=off", crate::server::SEED_WARNINGS);
    filter = filter.add_directive(printed.parse().expect("it is a directive"));
    if terminal::has_bars() {
        filter = filter.add_directive("rmq_lite::store::progress=off".parse().expect("it is a directive"));
    }
    let terminal = fmt::layer().fmt_fields(log::fields()).with_target(false).with_writer(|| log::Stderr);
    let terminal = terminal.with_ansi(terminal::has_colour(&io::stderr())).with_filter(filter);
    let file = file.map(|file| {
        let layer = fmt::layer().fmt_fields(log::fields()).with_target(false);
        layer.with_writer(file).with_ansi(false).with_filter(LevelFilter::INFO)
    });
    let _ = tracing_subscriber::registry().with(terminal).with(file).try_init();
}
