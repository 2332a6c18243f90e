//! `mqproxy` with real processes: its configuration file, and both protocols in front of several masters.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rmq_lite::wire::body::route::TopicRouteData;
use rmq_lite::wire::code::request;
use rmq_lite::wire::fastjson;

use crate::cli::{Home, Started, ask};
use crate::grpc_limits::client::Grpc;
use crate::kit::LIMIT;

mod configuration;
mod grpc;
mod remoting;

const PROGRAM: &str = env!("CARGO_BIN_EXE_rmq-lite");
const TOPIC: &str = "orders";

/// Fails a test that hangs.
async fn bounded<T>(test: impl Future<Output = T>) -> T {
    tokio::time::timeout(4 * LIMIT, Box::pin(test)).await.expect("the test ends in time")
}

/// Repeats an attempt until it gives a value.
async fn until<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let attempts = async {
        loop {
            if let Some(value) = attempt().await {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(2 * LIMIT, attempts).await.unwrap_or_else(|_| panic!("timed out: {what}"))
}

/// Returns the command for one of Apache's scripts in the directory `bin` of a home.
fn script(home: &Home, name: &str, words: &[&str]) -> Command {
    std::fs::create_dir_all(home.path("bin")).unwrap();
    let link = home.path(&format!("bin/{name}"));
    if !link.exists() {
        std::os::unix::fs::symlink(PROGRAM, &link).unwrap();
    }
    home.called(&link, &[&["--bind", "127.0.0.1", "--log", "warn"], words].concat())
}

/// A running `mqproxy`.
struct Proxy {
    child: Child,
    /// What it printed up to the line that says that it is ready.
    lines: Vec<String>,
}

impl Proxy {
    fn of(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = Vec::new();
        let is_ready =
            BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap).any(|line| {
                lines.push(line.clone());
                line == "rocketmq-proxy startup successfully"
            });
        let proxy = Self { child, lines };
        assert!(is_ready, "{}", proxy.log());
        proxy
    }

    fn grpc(&self) -> &str {
        self.lines[0].split(' ').next().unwrap()
    }

    fn remoting(&self) -> &str {
        self.lines[1].split(' ').next().unwrap()
    }

    async fn client(&self) -> Grpc {
        Grpc::connect(self.grpc()).await
    }

    /// Kills it, and returns its standard error.
    fn log(mut self) -> String {
        let _ = self.child.kill();
        let mut log = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
        log
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A NameServer and its masters by name.
struct Cluster {
    masters: BTreeMap<&'static str, Started>,
    namesrv: Started,
    home: Home,
}

impl Cluster {
    fn new() -> Self {
        let home = Home::new();
        let namesrv = Started::of(script(&home, "mqnamesrv", &["--json", "--port", "0"]));
        Self { masters: BTreeMap::new(), namesrv, home }
    }

    /// Starts the masters "a" and "b", both with [`TOPIC`].
    async fn of_two() -> Self {
        let mut cluster = Self::new();
        for name in ["a", "b"] {
            cluster.start(name, &[]);
            cluster.create(name, TOPIC, "").await;
        }
        cluster
    }

    fn start(&mut self, name: &'static str, flags: &[&str]) {
        let keys = format!("brokerName={name}\nbrokerIP1=127.0.0.1\nlistenPort=0\nstorePathRootDir={name}\n");
        let file = format!("{name}.conf");
        std::fs::write(self.home.path(&file), keys + "recallMessageEnable=true\n").unwrap();
        let words = [&["--json", "-n", self.namesrv(), "-c", &file], flags].concat();
        self.masters.insert(name, Started::of(script(&self.home, "mqbroker", &words)));
    }

    fn namesrv(&self) -> &str {
        self.namesrv.text("namesrv")
    }

    fn address(&self, master: &str) -> &str {
        self.masters[master].text("broker")
    }

    /// Returns a client of a master's own endpoint.
    async fn direct(&self, master: &str) -> Grpc {
        Grpc::connect(self.masters[master].text("grpc")).await.named("direct")
    }

    fn mqadmin(&self, line: &str) -> String {
        let words: Vec<&str> =
            ["mqadmin"].into_iter().chain(line.split(' ')).chain(["-n", self.namesrv()]).collect();
        let output = self.home.called(Path::new(PROGRAM), &words).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Creates a topic with two queues on one master, and waits for its route.
    async fn create(&self, master: &str, topic: &str, options: &str) {
        self.mqadmin(&format!("updateTopic -b {} -t {topic} -r 2 -w 2{options}", self.address(master)));
        until("the topic is registered", async || {
            let response = ask(self.namesrv(), request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]).await;
            let route: TopicRouteData = fastjson::from_slice(&response.body).ok()?;
            route.queue_datas.iter().any(|queues| queues.broker_name == master).then_some(())
        })
        .await;
    }

    /// Starts a proxy in another home, as if on another machine.
    fn proxy(&self, flags: &[&str]) -> Proxy {
        let words = [&["-n", self.namesrv(), "--grpc-port", "0"], flags].concat();
        let mut command = script(&self.home, "mqproxy", &words);
        command.env("HOME", self.home.path("proxy")).env("XDG_DATA_HOME", self.home.path("proxy"));
        Proxy::of(command)
    }
}
