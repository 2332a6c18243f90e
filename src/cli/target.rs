//! [`Target`]: the running server that a command talks to. Every command finds it here.
//!
//! A flag selects it, or else an environment variable, or else it is the server named `default`. Any one of its addresses leads to
//! the others: through its server file if it runs on this machine, and through [`discover`] otherwise.

use std::cell::OnceCell;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, bail};
use rmq_lite_client::denial::{Denial, is_denial};
use rmq_lite_client::http;
use rmq_lite_commands::Pending;
use rmq_lite_commands::sign_in::SignIn;
use rmq_lite_terminal::{OutputClosed, ServerFlags};

use super::ports::{self, Diagnosis, Port};
use super::{access, address, discover};
use crate::config;
use crate::server::Endpoints;
use crate::server_file::{self, ServerFile, find};

/// The NameServer of commands that work on any cluster, if no server is selected and the default one is not running.
const DEFAULT_NAMESRV: &str = "127.0.0.1:9876";
const START_HINT: &str = "check the address, or start a server with `rmq-lite start`";

/// The server of a command.
pub(super) struct Target {
    flags: ServerFlags,
    /// The result of [`Target::name_servers`], for [`Target::explain`].
    name_servers: OnceCell<String>,
    /// Set by [`Target::sign_in`].
    sign_in: OnceCell<SignIn>,
}

/// A running server.
pub(super) struct FoundServer {
    /// Without a `file`, only the addresses and `env` are known.
    pub(super) endpoints: Endpoints,
    /// Its server file, if it has one on this machine.
    pub(super) file: Option<ServerFile>,
}

impl From<ServerFile> for FoundServer {
    fn from(file: ServerFile) -> Self {
        Self { endpoints: file.endpoints.clone(), file: Some(file) }
    }
}

enum Selection {
    NameServers(String),
    Web(String),
    Directory(PathBuf),
    Default,
}

/// The environment variables that select a server.
#[derive(Clone, Copy)]
enum Variable {
    NamesrvAddr,
    Web,
    NameOrDataDir,
}

/// The order of the variables for commands that talk to a NameServer, and for all others. Each kind of command prefers the
/// variables that it read in the first release, so a script that sets several keeps its meaning.
const FOR_CLUSTERS: [Variable; 3] = [Variable::NamesrvAddr, Variable::NameOrDataDir, Variable::Web];
const FOR_SERVERS: [Variable; 3] = [Variable::NameOrDataDir, Variable::Web, Variable::NamesrvAddr];

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl Target {
    pub(super) fn new(flags: ServerFlags) -> Self {
        Self { flags, name_servers: OnceCell::new(), sign_in: OnceCell::new() }
    }

    /// Makes the requests of this process use the given credentials and TLS settings. Only the first call counts.
    pub(super) fn sign_in(&self) -> anyhow::Result<()> {
        self.sign_in_with(Ok)
    }

    /// Does the same, with settings from further sources.
    pub(super) fn sign_in_with(&self, complete: fn(SignIn) -> anyhow::Result<SignIn>) -> anyhow::Result<()> {
        if self.sign_in.get().is_some() {
            return Ok(());
        }
        let mut flags = self.flags.access.clone();
        flags.tls |= self.flags.web.as_ref().is_some_and(|url| url.trim().starts_with("https://"));
        let sign_in = complete(SignIn::new(&flags)?)?;
        let directory = match self.by_flags() {
            Ok(Some(Selection::Directory(directory))) => Some(directory),
            _ => None,
        };
        access::install(self.sign_in.get_or_init(|| sign_in).clone(), directory)
    }

    /// Returns the addresses of the NameServers, separated by `;`.
    pub(super) async fn name_servers(&self) -> anyhow::Result<String> {
        let name_servers = match self.select(FOR_CLUSTERS)? {
            Selection::NameServers(list) => check_name_servers(&list).map(|()| list)?,
            Selection::Default => {
                let running = default_server().ok().and_then(|server| server.endpoints.namesrv);
                running.unwrap_or_else(|| DEFAULT_NAMESRV.to_owned())
            }
            selection => resolve(selection).await?.endpoints.namesrv.context(
                "the selected server has no NameServer; select the NameServer of its cluster with -n",
            )?,
        };
        let _ = self.name_servers.set(name_servers.clone());
        Ok(name_servers)
    }

    /// Returns the flag that selected the server, quoted for a shell.
    pub(super) fn option(&self) -> Option<String> {
        let ServerFlags { namesrv, web, name, data_dir, .. } = &self.flags;
        let data_dir = data_dir.as_ref().map(|directory| directory.display().to_string());
        let flags = [("--namesrv", namesrv), ("--web", web), ("--data-dir", &data_dir), ("--name", name)];
        flags.into_iter().find_map(|(flag, value)| Some(crate::escape::shell_option(flag, value.as_ref()?)))
    }

    /// Returns the URL of the HTTP API.
    pub(super) async fn web(&self) -> anyhow::Result<String> {
        if let Selection::Web(url) = self.select(FOR_SERVERS)? {
            return check_web(&url).map(|()| url);
        }
        self.find(|server| {
            server.endpoints.web.context(if server.file.is_some() {
                "this command needs the HTTP API, but the server runs without it; only `rmq-lite start` and `run` have one, \
                 unless --headless is given"
            } else {
                "this command needs the HTTP API of rmq-lite, but none was found for that NameServer; if the server has one, \
                 select it with --web URL"
            })
        })
        .await
    }

    /// Returns the address of the broker.
    pub(super) async fn broker(&self) -> anyhow::Result<String> {
        match self.beside_web("RMQ_LITE_BROKER")? {
            Some(address) => Ok(address),
            None => {
                self.find(|server| server.endpoints.broker.context("the server has no master broker")).await
            }
        }
    }

    /// Returns the address of the gRPC port.
    pub(super) async fn grpc(&self) -> anyhow::Result<String> {
        match self.beside_web("ROCKETMQ_ENDPOINTS")? {
            Some(address) => Ok(address),
            None => self.find(|server| server.endpoints.grpc.context("the server has no gRPC port")).await,
        }
    }

    /// Finds the server and returns what `take` needs of it.
    ///
    /// An address in the environment may be left over from an earlier server, or be meant for an application. If it does not lead
    /// to a suitable server, the default server is used with a warning.
    pub(super) async fn find<T>(&self, take: impl Fn(FoundServer) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let selection = self.select(FOR_SERVERS)?;
        let name = match selection {
            _ if self.by_flags()?.is_some() => None,
            Selection::NameServers(_) => Some("NAMESRV_ADDR"),
            Selection::Web(_) => Some("RMQ_LITE_WEB"),
            Selection::Directory(_) | Selection::Default => None,
        };
        match (resolve(selection).await.and_then(&take), name) {
            (Err(cause), Some(name)) if !is_denial(&cause) => {
                let Ok(server) = default_server() else {
                    return Err(cause.context(format!("cannot use the server in {name}")));
                };
                let taken = take(server.into())?;
                eprintln!(
                    "rmq-lite: ignoring {name}, which selects no usable server; using the server \"default\""
                );
                Ok(taken)
            }
            (result, _) => result,
        }
    }

    /// Returns the HTTP API of the server with these NameServers, if it is known without a request.
    pub(super) fn web_beside(&self, name_servers: &str) -> Option<String> {
        let is_in_environment =
            variable("NAMESRV_ADDR").is_some_and(|list| address::name_servers(&list) == name_servers);
        match self.select(FOR_CLUSTERS).ok()? {
            Selection::Web(url) => Some(url),
            Selection::Directory(directory) => find(&directory).ok()?.endpoints.web,
            Selection::NameServers(_) | Selection::Default => match variable("RMQ_LITE_WEB") {
                Some(url) if is_in_environment => address::web_url(&url).ok(),
                _ => local_server(name_servers, Port::NameServer)?.endpoints.web,
            },
        }
    }

    /// Adds the next step to the error of a command, if access was denied, the server is not running or a port was mistaken.
    pub(super) async fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        if matches!(error.downcast_ref(), Some(http::Error::Rejected { code, .. }) if code == "token-required")
        {
            return with_hint(&error, "set RMQ_LITE_WEB_TOKEN to that token");
        }
        if let Some((denial, sign_in)) = Denial::of(&error).zip(self.sign_in.get()) {
            return with_hint(&error, &sign_in.hint(denial));
        }
        if let Some(http::Error::Connect { .. }) = error.downcast_ref() {
            return with_hint(&error, START_HINT);
        }
        let Some(name_servers) = self.name_servers.get().filter(|_| !error.is::<OutputClosed>()) else {
            return error;
        };
        let hint = match (self.select(FOR_CLUSTERS), default_server()) {
            (Ok(Selection::Default), Err(not_running)) => format!("{not_running:#}"),
            _ => START_HINT.to_owned(),
        };
        diagnosed(error, name_servers, &hint).await
    }

    fn select(&self, variables: [Variable; 3]) -> anyhow::Result<Selection> {
        if let Some(selection) = self.by_flags()? {
            return Ok(selection);
        }
        for kind in variables {
            let mut flags = ServerFlags::default();
            match kind {
                Variable::NamesrvAddr => flags.namesrv = variable("NAMESRV_ADDR"),
                Variable::Web => flags.web = variable("RMQ_LITE_WEB"),
                Variable::NameOrDataDir => {
                    flags.name = variable("RMQ_LITE_NAME");
                    flags.data_dir = variable("RMQ_LITE_DATA_DIR").map(PathBuf::from);
                }
            }
            if let Some(selection) = selection(&flags)? {
                return Ok(selection);
            }
        }
        Ok(Selection::Default)
    }

    fn by_flags(&self) -> anyhow::Result<Option<Selection>> {
        selection(&self.flags)
    }

    /// Returns the value of a variable that `rmq-lite env` prints, unless a flag or a name selects the server.
    fn beside_web(&self, name: &str) -> anyhow::Result<Option<String>> {
        let is_named =
            self.by_flags()?.is_some() || matches!(self.select(FOR_SERVERS)?, Selection::Directory(_));
        Ok(variable(name).filter(|_| !is_named))
    }
}

impl rmq_lite_commands::Target for Target {
    fn name_servers(&self) -> Pending<'_, String> {
        Box::pin(Self::name_servers(self))
    }

    fn web_beside(&self, name_servers: &str) -> Option<String> {
        Self::web_beside(self, name_servers)
    }
}

fn selection(flags: &ServerFlags) -> anyhow::Result<Option<Selection>> {
    let ServerFlags { namesrv, web, name, data_dir, .. } = flags;
    let namesrv = namesrv.as_deref().filter(|list| !list.is_empty());
    let local = name.as_ref().map(|_| "--name").or(data_dir.as_ref().map(|_| "--data-dir"));
    let mut given = [namesrv.map(|_| "-n"), web.as_ref().map(|_| "--web"), local].into_iter().flatten();
    if let (Some(one), Some(other)) = (given.next(), given.next()) {
        bail!("{one} and {other} both select a server; use only one of them");
    }
    Ok(match (namesrv, web) {
        (Some(list), _) => Some(Selection::NameServers(address::name_servers(list))),
        (_, Some(url)) => Some(Selection::Web(address::web_url(url)?)),
        _ if local.is_some() => {
            Some(Selection::Directory(config::data_dir(name.as_deref(), data_dir.as_deref())?))
        }
        _ => None,
    })
}

async fn resolve(selection: Selection) -> anyhow::Result<FoundServer> {
    let endpoints = match selection {
        Selection::Default => return Ok(default_server()?.into()),
        Selection::Directory(directory) => return Ok(find(&directory)?.into()),
        Selection::NameServers(list) => {
            check_name_servers(&list)?;
            if let Some(server) = local_server(&list, Port::NameServer) {
                return Ok(server.into());
            }
            match discover::from_name_servers(&list).await {
                Ok(endpoints) => endpoints,
                Err(cause) => return Err(diagnosed(cause, &list, START_HINT).await),
            }
        }
        Selection::Web(url) => {
            check_web(&url)?;
            if let Some(server) = local_server(&url, Port::Console) {
                return Ok(server.into());
            }
            discover::from_web(&url).await.map_err(|cause| match cause.downcast_ref() {
                Some(http::Error::Connect { .. }) => with_hint(&cause, START_HINT),
                _ => cause,
            })?
        }
    };
    Ok(FoundServer { endpoints, file: None })
}

fn default_server() -> anyhow::Result<ServerFile> {
    find(&config::data_dir(None, None)?)
}

/// Returns the server on this machine whose `port` has one of these addresses.
fn local_server(addresses: &str, port: Port) -> Option<ServerFile> {
    server_file::running().find(|server| {
        address::split(addresses).any(|address| Port::of(address, &server.endpoints) == Some(port))
    })
}

/// Rejects a mistaken port of a server on this machine. A request to it would become a finding of that server's doctor.
fn check_name_servers(list: &str) -> anyhow::Result<()> {
    for address in address::split(list) {
        server_file::running()
            .try_for_each(|server| ports::check_local(address, Port::NameServer, &server.endpoints))?;
        if address.contains("://") {
            bail!(
                "\"{address}\" is a URL, not a NameServer address; use -n HOST:PORT, or --web for a console"
            );
        }
    }
    Ok(())
}

fn check_web(url: &str) -> anyhow::Result<()> {
    server_file::running().try_for_each(|server| ports::check_local(url, Port::Console, &server.endpoints))
}

async fn diagnosed(error: anyhow::Error, name_servers: &str, hint: &str) -> anyhow::Error {
    if is_denial(&error) {
        return error;
    }
    match ports::diagnose(name_servers).await {
        Diagnosis::Unremarkable => error,
        Diagnosis::NotListening => with_hint(&error, hint),
        Diagnosis::WrongPort(mistake) => mistake,
    }
}

fn with_hint(error: &anyhow::Error, hint: &str) -> anyhow::Error {
    anyhow!("{error:#}\nhint: {hint}")
}
