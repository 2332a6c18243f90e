//! Servers for the tests of programs in Rust: as many in one process as wanted, each with free ports and data that go with it.
//!
//! ```
//! # tokio::runtime::Runtime::new().unwrap().block_on(async {
//! use rmq_lite::testing::TestServer;
//! use serde_json::json;
//!
//! let rmq = TestServer::start().await;
//! // The program under test connects to `rmq.namesrv()`, or by gRPC to `rmq.grpc()`.
//! rmq.ask("messages", json!({"topic": "orders", "body": "two books", "keys": ["42"]})).await;
//! let found = rmq.ask("await", json!({"topic": "orders", "key": "42"})).await;
//! assert_eq!(found["messages"][0]["body"], "two books");
//! rmq.stop().await;
//! # });
//! ```
//!
//! Under `rmq-lite run` each of these servers starts with the seed, the faults, the chaos and the users of `run`, and a failed
//! [`TestServer::ask`] leaves evidence for `--keep-on-fail`.

use std::path::Path;

use anyhow::ensure;
use rmq_lite_acl::Secret;
use rmq_lite_acl::manage::{Attributes, Change};
use rmq_lite_acl::settings::{FILE_VARIABLE, USERS_VARIABLE};
use rmq_lite_acl::wire::PolicyEntryInfo;
use rmq_lite_client::access::{Access, Origin};
use rmq_lite_client::http;
use rmq_lite_tls::ClientTls;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::config::{Role, Settings, strict};
use crate::server::Server;
use crate::web::api::FaultRequest;

pub(crate) mod evidence;
pub(crate) mod protocol;

use protocol::{Request, ask_run};

/// A server that a test has for itself.
pub struct TestServer {
    /// The server itself, for what no call of the HTTP interface does.
    pub server: Server,
}

impl TestServer {
    /// Starts a server on free ports: an empty one, unless `rmq-lite run` has a seed. Panics if it cannot.
    pub async fn start() -> Self {
        Self::start_with(None, None).await
    }

    /// Starts a server that behaves as Apache RocketMQ `"5.3"` or `"5.5"` does, like `--strict`. Panics if it cannot.
    pub async fn start_strict(version: &str) -> Self {
        Self::start_with(None, Some(version.to_owned())).await
    }

    /// Starts a server with access control. `users` are names with their secrets, as for `--user`: the first is a Super user,
    /// unless the `acl` file defines it. [`TestServer::ask`] counts as a Super user. Panics if it cannot.
    pub async fn start_secured(users: &[(&str, &str)], acl: Option<&Path>) -> Self {
        assert!(!users.is_empty() || acl.is_some(), "a secured server needs a user or an ACL file");
        let line = |(name, secret): &(&str, &str)| {
            let line = format!("{name}:pass:{secret}");
            assert!(
                !name.contains(':') && !line.contains(['\r', '\n']),
                "a user's name cannot contain a colon, and neither it nor the secret a line break"
            );
            line
        };
        let mut variables =
            vec![(USERS_VARIABLE.to_owned(), users.iter().map(line).collect::<Vec<_>>().join("\n"))];
        variables.extend(acl.map(|path| (FILE_VARIABLE.to_owned(), path.to_string_lossy().into_owned())));
        Self::start_with(Some(variables), None).await
    }

    /// Without `variables` of its own, the server gets the users of `run`; without `version`, its strict mode.
    async fn start_with(variables: Option<Vec<(String, String)>>, version: Option<String>) -> Self {
        let run = ask_run(Request::StartState).await.expect("the seed and the faults of `rmq-lite run`");
        let mut choices = Settings::ephemeral().choices;
        let version = version.or_else(|| std::env::var(strict::VARIABLE).ok());
        choices.environment.extend(version.map(|version| (strict::VARIABLE.to_owned(), version)));
        let settings = Settings::resolve(Role::Everything, choices).unwrap_or_else(|cause| panic!("{cause}"));
        let mut settings = Settings { name: "test".to_owned(), seed: run.seed, ..settings };
        settings.choices.environment.extend(variables.unwrap_or(run.variables));
        let server = Server::start(settings).await.expect("a server on free ports");
        inject_faults(&server, &run.faults).await.expect("the faults of `rmq-lite run`");
        if let Some(seed) = run.chaos {
            server.faults().start_chaos(rmq_lite_system::chaos::Chaos::new(seed));
        }
        Self { server }
    }

    /// Returns the access key and the secret key of a secured server's first user, for the clients under test.
    pub fn credentials(&self) -> Option<(&str, &str)> {
        let user = self.server.acl()?.settings().flag_users.first()?;
        Some((&user.access_key, user.secret_key.expose()))
    }

    /// Creates or replaces a Normal user. Each of `allowed` is a resource with its actions, such as `("Topic:orders", "Pub,Sub")`.
    /// The user survives a reset, unless the seed has users. Panics if it cannot.
    pub fn create_user(&self, name: &str, secret: &str, allowed: &[(&str, &str)]) {
        let policy = |(resource, actions): &(&str, &str)| {
            let actions: Vec<_> = actions.split(',').map(str::to_owned).collect();
            let unknown = actions.iter().find(|word| rmq_lite_acl::Action::parse(word).is_none());
            assert!(unknown.is_none(), "unknown action in {actions:?}");
            let (resource, decision) = ((*resource).to_owned(), "Allow".to_owned());
            PolicyEntryInfo { actions, decision, resource, source_ips: None }.parsed()
        };
        let acl = self.server.acl().expect("a test server has a broker");
        let attributes = Attributes { password: Some(Secret::new(secret)), ..Attributes::default() };
        let created = allowed.iter().map(policy).collect::<Result<_, _>>().and_then(|policies| {
            let changes = [Change::Delete, Change::Create(attributes), Change::PutPolicies(policies)];
            changes.into_iter().try_for_each(|change| acl.change(name, change, true))
        });
        if let Err(rejection) = created {
            panic!("cannot create user \"{name}\": {}", rejection.response().1);
        }
    }

    /// Returns the address of the NameServer, `host:port`.
    pub fn namesrv(&self) -> &str {
        self.server.namesrv()
    }

    /// Returns the address for 5.x clients, which speak gRPC, `host:port`.
    pub fn grpc(&self) -> &str {
        self.server.endpoints().grpc.as_deref().unwrap_or_default()
    }

    /// Makes a call of the HTTP interface, such as `await` or `reset`; `docs/testing.md` lists them. Panics with the server's
    /// sentence if what is asked for does not hold, or not in time.
    #[track_caller]
    pub fn ask(&self, call: &str, body: Value) -> impl Future<Output = Value> {
        let path = format!("/api/v1/{call}");
        let caller = std::panic::Location::caller();
        // The test harness names each thread after its test.
        let test = std::thread::current().name().map_or_else(|| caller.to_string(), str::to_owned);
        async move {
            let refusal = match post(&self.server, &path, &body).await {
                Ok(answer) => return answer,
                Err(cause) => cause,
            };
            match self.keep_evidence(test).await {
                Ok(()) => panic!("{refusal:#}, {caller}"),
                Err(cause) => panic!("{refusal:#}, {caller}; no evidence was saved: {cause:#}"),
            }
        }
    }

    /// Writes this server's state where `rmq-lite run --keep-on-fail` wants it, if it does.
    async fn keep_evidence(&self, test: String) -> anyhow::Result<()> {
        let injected = self.server.faults().chaos().map(|chaos| chaos.since_reset().latest.into());
        let injected = injected.unwrap_or_default();
        let directory = ask_run(Request::FailedInProcess { test, injected }).await?.directory;
        let Some((directory, broker)) = directory.zip(self.server.broker()) else { return Ok(()) };
        evidence::write_state(&broker, &broker.findings_at_the_end(), &directory)
    }

    /// Ends the server and removes its data.
    pub async fn stop(self) {
        self.server.stop().await;
    }
}

/// Injects faults through the HTTP API, and makes every reset inject them again.
pub(crate) async fn inject_faults(server: &Server, faults: &[FaultRequest]) -> anyhow::Result<()> {
    for fault in faults {
        ensure!(server.endpoints().web.is_some(), "`--fault` needs the HTTP API; remove `--headless`");
        post::<IgnoredAny>(server, "/api/v1/faults", fault).await?;
    }
    server.keep_faults_across_resets();
    Ok(())
}

/// Calls the HTTP API of a server in this process, as its own Super user.
pub(crate) async fn post<T: DeserializeOwned>(
    server: &Server,
    path: &str,
    body: &impl Serialize,
) -> anyhow::Result<T> {
    let (web, data_dir) =
        (server.endpoints().web.as_deref().unwrap_or_default(), &server.endpoints().data_dir);
    let acl = server.acl().filter(|acl| acl.is_enforcing());
    let access = Access {
        address: web.rsplit("://").next().unwrap_or(web).to_owned(),
        credentials: acl.map(|acl| (acl.local_credentials(), Origin::LocalServer)),
        tls: server.tls().is_enforcing().then(|| ClientTls::local(data_dir)).transpose()?,
    };
    Ok(http::post_with(access, web, path, body).await?)
}
