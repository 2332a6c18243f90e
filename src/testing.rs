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
//! Under `rmq-lite run` each of these servers starts with the seed and the faults of `run`, and a failed
//! [`TestServer::ask`] leaves evidence for `--keep-on-fail`.

use anyhow::Context as _;
use rmq_lite_client::http;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::config::Settings;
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
        let run = ask_run(Request::StartState).await.expect("the seed and the faults of `rmq-lite run`");
        let settings =
            Settings { web_port: Some(0), grpc_port: Some(0), seed: run.seed, ..Settings::for_test() };
        let server = Server::start(settings).await.expect("a server on free ports");
        inject_faults(&server, &run.faults).await.expect("the faults of `rmq-lite run`");
        Self { server }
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
        let (web, path) =
            (self.server.endpoints().web.clone().unwrap_or_default(), format!("/api/v1/{call}"));
        let caller = std::panic::Location::caller();
        // The test harness names each thread after its test.
        let test = std::thread::current().name().map_or_else(|| caller.to_string(), str::to_owned);
        async move {
            let refusal = match http::post(&web, &path, &body).await {
                Ok(answer) => return answer,
                Err(cause) => anyhow::Error::from(cause),
            };
            match self.keep_evidence(test).await {
                Ok(()) => panic!("{refusal:#}, {caller}"),
                Err(cause) => panic!("{refusal:#}, {caller}; no evidence was saved: {cause:#}"),
            }
        }
    }

    /// Writes this server's state where `rmq-lite run --keep-on-fail` wants it, if it does.
    async fn keep_evidence(&self, test: String) -> anyhow::Result<()> {
        let directory = ask_run(Request::FailedInProcess { test }).await?.directory;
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
        let web =
            server.endpoints().web.as_deref().context("`--fault` needs the HTTP API; remove `--headless`")?;
        http::post::<IgnoredAny>(web, "/api/v1/faults", fault).await?;
    }
    server.keep_faults_across_resets();
    Ok(())
}
