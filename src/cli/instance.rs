//! `ready`, `status`, `stop` and `env`: commands about a running server as a whole.
//!
//! Its state is requested over the wire, so the result is what a client would get.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use rmq_lite_acl::recording::Lookup;
use rmq_lite_client::Cluster;
use rmq_lite_client::access::connect;
use rmq_lite_client::denial::is_denial;

use super::args::{InstanceArgs, ReadyArgs};
use super::target::{FoundServer, Target};
use crate::broker::security_summary::{ACL_KEY, TLS_KEY};
use crate::broker::{REFUSAL_KEY, USER_PUT_RATES_KEY, strict};
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::remoting::client::Client;
use crate::server::Endpoints;
use crate::server_file::{self, find};
use crate::wire::body::kv::KVTable;
use crate::wire::code::{request, response};
use crate::wire::command::{Command, Request};
use crate::wire::fastjson;
use crate::wire::header::route::GetRouteInfoRequestHeader;

/// Limit of one question.
const ASK_LIMIT: Duration = Duration::from_secs(2);
/// How often a server that is not ready yet is asked again.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// Time that a server gets to stop.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// `rmq-lite ready`: 0 when clients can use the server, 1 when not.
pub(super) async fn ready(args: ReadyArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let clock = Clock::new();
    let until_ms = clock.now_ms() + args.wait as i64 * 1000;
    loop {
        match ready_servers(args.any, target, &clock).await {
            Ok(servers) => {
                for server in servers {
                    match (&server.endpoints.namesrv, &server.endpoints.broker) {
                        _ if args.json && server.file.is_some() => {
                            println!("{}", serde_json::to_string(&server.endpoints.without_secrets())?);
                        }
                        _ if args.json => println!("{}", to_json(&server)?),
                        (Some(address), _) => println!("ready: NameServer {address}"),
                        (None, address) => println!("ready: broker {}", address.as_deref().unwrap_or("-")),
                    }
                }
                return Ok(ExitCode::SUCCESS);
            }
            Err(cause) if is_denial(&cause) => return Err(cause),
            Err(cause) if clock.now_ms() >= until_ms => return Err(cause.context("not ready")),
            Err(_) => clock.sleep(ASK_AGAIN).await,
        }
    }
}

/// Returns the selected server, or with `any` every server on this machine; fails unless all are ready.
async fn ready_servers(any: bool, target: &Target, clock: &Clock) -> anyhow::Result<Vec<FoundServer>> {
    let mut servers = Vec::new();
    if any {
        for directory in server_file::all() {
            servers.push(find(&directory)?.into());
        }
        anyhow::ensure!(
            !servers.is_empty(),
            "no server is running on this machine; start one with `rmq-lite start`"
        );
    } else {
        servers.push(target.find(Ok).await?);
    }
    for server in &servers {
        accepts_messages(&runtime_info(server, clock).await?)?;
    }
    Ok(servers)
}

/// `rmq-lite status`: where a running server listens, and its state.
pub(super) async fn status(args: InstanceArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let server = target.find(Ok).await?;
    // The process may be running while its broker is stopped.
    let (ready, runtime) = match runtime_info(&server, &Clock::new()).await {
        Ok(runtime) => (accepts_messages(&runtime), runtime),
        Err(cause) if is_denial(&cause) => return Err(cause),
        Err(cause) => (Err(cause), KVTable::default()),
    };
    if let Err(cause) = &ready {
        eprintln!("rmq-lite: not ready: {cause:#}");
    }
    if args.json {
        let mut object = to_json(&server)?;
        object["runtime"] = serde_json::to_value(&runtime.table)?;
        if let Some(version) = runtime.table.get(strict::RUNTIME_KEY) {
            object["strict"] = version.as_str().into();
        }
        println!("{object}");
    } else {
        print!("{}", text(&server.endpoints, server.file.is_some(), &runtime));
    }
    if let (None, Some(name_servers)) = (&server.file, &server.endpoints.namesrv)
        && let Ok(cluster) = Cluster::behind(name_servers).brokers().await
        && cluster.broker_addr_table.len() > 1
    {
        let count = cluster.broker_addr_table.len();
        eprintln!("rmq-lite: this is the state of one of {count} brokers; `rmq-lite broker list` shows all");
    }
    Ok(if ready.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns a server's addresses as JSON. The fields about its process are null if it has no server file here.
fn to_json(server: &FoundServer) -> anyhow::Result<serde_json::Value> {
    let mut object = serde_json::to_value(server.endpoints.without_secrets())?;
    if server.file.is_none() {
        for key in ["pid", "name", "data_dir", "ephemeral", "startup_ms"] {
            object[key].take();
        }
    }
    Ok(object)
}

/// Returns the text that `status` prints.
fn text(endpoints: &Endpoints, is_local: bool, runtime: &KVTable) -> String {
    let figure = |key: &str| runtime.table.get(key).map_or("-", String::as_str);
    let number = |key: &str| figure(key).parse::<f64>().ok();
    let known = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    // Calculated as by clusterList.
    let today =
        number("msgPutTotalTodayNow").zip(number("msgPutTotalTodayMorning")).map(|(now, then)| now - then);
    // The counters begin at the start, so they cover the whole day only if the broker ran before midnight.
    let period = if number("msgPutTotalTodayMorning") == Some(0.0) { "since the start" } else { "today" };
    let used = number("commitLogDiskRatio").map(|ratio| format!("{:.0} %", ratio * 100.0));
    // "[ 0 days, 0 hours, 7 minutes, 48 seconds ]": leading zeros are left out.
    let parts = figure("runtime").trim_matches(['[', ']', ' ']).split(", ");
    let running: Vec<_> =
        parts.skip_while(|part| part.starts_with("0 ") && !part.ends_with("seconds")).collect();
    let singular =
        |part: &&str| if part.starts_with("1 ") { part.trim_end_matches('s') } else { part }.to_owned();
    let running: Vec<_> = running.iter().map(singular).collect();
    let by_clock =
        if number("clockSkewMs").is_some_and(|ms| ms > 0.0) { " by the advanced clock" } else { "" };
    let rounded = |rate: &str| rate.parse::<f64>().map_or("-".to_owned(), |rate| format!("{rate:.1}"));
    let rates_key =
        if runtime.table.contains_key(USER_PUT_RATES_KEY) { USER_PUT_RATES_KEY } else { "putTps" };
    let rates: Vec<String> = figure(rates_key).split(' ').map(rounded).collect();
    let [ten_seconds, minute, ten_minutes] = rates.try_into().unwrap_or(["-"; 3].map(str::to_owned));
    let lag = format!("lag {} bytes ({} ms)", figure("haSlaveBehindBytes"), figure("haSlaveBehindMs"));
    let local = |value: String| known(is_local.then_some(value));
    let slaves = match figure("haSlaveNums") {
        "-" => "-".to_owned(),
        "0" if endpoints.slave.is_some() => "down or not connected".to_owned(),
        "0" => "none".to_owned(),
        slaves if figure("haPaused") == "true" => format!("paused, {slaves} connected, {lag}"),
        slaves if number("haLagMs").is_some_and(|ms| ms > 0.0) => {
            format!("delayed by {} ms, {slaves} connected, {lag}", figure("haLagMs"))
        }
        slaves => format!("{} of {slaves} in sync, {lag}", figure("haInSyncSlaveNums")),
    };
    let replication = match (runtime.table.get("raftSummary"), figure("haMasterConnected")) {
        (Some(group), _) => ("Raft group", group.clone()),
        (None, "true") => ("master", format!("connected to {}", figure("haMasterAddress"))),
        (None, "false") => ("master", "down or not connected".to_owned()),
        (None, _) => ("slaves", slaves),
    };
    let lines = [
        ("name", local(endpoints.name.clone())),
        ("NameServer", endpoints.namesrv.clone().unwrap_or("-".to_owned())),
        ("broker", endpoints.broker.clone().unwrap_or("-".to_owned())),
        ("slave", endpoints.slave.clone().unwrap_or("-".to_owned())),
        ("gRPC", endpoints.grpc.clone().unwrap_or("-".to_owned())),
        ("console", endpoints.web.clone().unwrap_or("-".to_owned())),
        ("data", local(endpoints.data_dir.display().to_string())),
        ("process", local(endpoints.pid.to_string())),
    ];
    let of_broker = [
        ("uptime", running.join(", ") + by_clock),
        (
            "messages",
            format!(
                "{} {period}; {ten_seconds}/s over 10 s, {minute}/s over 1 min, {ten_minutes}/s over 10 min",
                known(today.map(|today| today.to_string()))
            ),
        ),
        (
            "commit log",
            // Apache reports -1 while it has no file.
            format!(
                "offsets {} to {}",
                figure("commitLogMinOffset").replace("-1", "0"),
                figure("commitLogMaxOffset")
            ),
        ),
        replication,
        ("disk used", known(used)),
    ];
    let of_broker = of_broker.into_iter().filter(|_| !runtime.table.is_empty());
    // A NameServer alone has no runtime info.
    let enforcing =
        endpoints.env.contains_key(rmq_lite_tls::settings::ENABLED_VARIABLE).then(|| "enforcing".to_owned());
    let security = [
        (
            "strict",
            runtime
                .table
                .get(strict::RUNTIME_KEY)
                .map(|version| format!("behaves as Apache RocketMQ {version}")),
        ),
        ("ACL", runtime.table.get(ACL_KEY).cloned()),
        ("TLS", runtime.table.get(TLS_KEY).cloned().or(enforcing)),
    ];
    lines
        .into_iter()
        .chain(security.into_iter().filter_map(|(name, value)| Some((name, value?))))
        .chain(of_broker)
        .map(|(name, value)| format!("{name:<11}{value}\n"))
        .collect::<Vec<_>>()
        .concat()
}

/// `rmq-lite env`: lines for a shell's `eval`.
pub(super) async fn env(args: InstanceArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let FoundServer { endpoints, .. } = target.find(Ok).await?;
    if args.json {
        println!("{}", serde_json::to_string(&endpoints.env)?);
    } else {
        for (name, value) in &endpoints.env {
            println!("export {name}={}", crate::escape::shell_word(value));
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// `rmq-lite stop`: asks a server to end and waits until it has.
pub(super) async fn stop(target: &Target) -> anyhow::Result<ExitCode> {
    let not_local = "cannot find that server's process on this machine; stop it where it runs, or select it with --data-dir";
    let (server, clock) = (target.find(|server| server.file.context(not_local)).await?, Clock::new());
    let pid = server.endpoints.pid;
    crate::os::terminate(pid).with_context(|| format!("cannot signal process {pid}"))?;
    let until_ms = clock.now_ms() + STOP_LIMIT.as_millis() as i64;
    while server.is_running() {
        if clock.now_ms() >= until_ms {
            bail!("process {pid} did not exit within {} s", STOP_LIMIT.as_secs());
        }
        clock.sleep(ASK_AGAIN).await;
    }
    println!("stopped");
    Ok(ExitCode::SUCCESS)
}

/// Fails with the reason if the broker rejects messages.
fn accepts_messages(runtime: &KVTable) -> anyhow::Result<()> {
    match runtime.table.get(REFUSAL_KEY) {
        Some(reason) => bail!("the broker is not accepting messages: {reason}"),
        None => Ok(()),
    }
}

/// Requests a route from the NameServer, as a client would, and returns the broker's runtime info.
async fn runtime_info(server: &FoundServer, clock: &Clock) -> anyhow::Result<KVTable> {
    let (endpoints, life) = (&server.endpoints, Lifecycle::new());
    if server.file.is_none() {
        // Its NameServer has just responded.
        anyhow::ensure!(endpoints.broker.is_some(), "no master broker is registered with the NameServer");
    } else if let Some(address) = &endpoints.namesrv {
        let client = connect(address, clock, &life).await.context("cannot connect to the NameServer")?;
        // The template of new topics is in the route as soon as a broker has registered.
        let header = GetRouteInfoRequestHeader {
            topic: "TBW102".into(),
            accept_standard_json_only: Some(true),
            zone_mode: None,
            zone_name: None,
        };
        let answer = call(&client, Request::new(request::GET_ROUTEINFO_BY_TOPIC, &header)).await?;
        if answer.code == response::SYSTEM_ERROR {
            bail!(
                "the NameServer rejected a route request: {}",
                answer.remark.as_deref().unwrap_or_default()
            );
        }
    }
    let (mut runtime, mut unreachable) = (KVTable::default(), None);
    let mut brokers = endpoints.broker.iter().chain(endpoints.members.iter().skip(1)).peekable();
    // Of a Raft group the leader tells, or else any member that runs.
    while let Some(address) =
        brokers.next().filter(|_| runtime.table.get("raftRole").is_none_or(|role| role != "leader"))
    {
        let client = match connect(address, clock, &life).await {
            Err(cause) if brokers.peek().is_some() || !runtime.table.is_empty() => {
                unreachable = unreachable.or(Some(format!("cannot connect to {address}: {cause:#}")));
                continue;
            }
            client => client.with_context(|| format!("the broker at {address} is down"))?,
        };
        let answer = call(&client, Request::new(request::GET_BROKER_RUNTIME_INFO, &Lookup)).await?;
        if answer.code != response::SUCCESS {
            bail!("the broker rejected the status request: {}", answer.remark.as_deref().unwrap_or_default());
        }
        runtime = fastjson::from_slice(&answer.body)?;
    }
    // A follower is ready while it hears the leader, whether or not clients can reach that.
    let is_ready_follower = runtime.table.get("raftRole").is_some_and(|role| role != "leader")
        && !runtime.table.contains_key(REFUSAL_KEY);
    match unreachable {
        Some(cause) if is_ready_follower => bail!("only followers of the Raft group respond; {cause}"),
        _ => Ok(runtime),
    }
}

async fn call(client: &Client, request: Request) -> anyhow::Result<Command> {
    let answer = client.call(request, ASK_LIMIT).await;
    answer.map_err(|cause| client.tls_failure().map_or(cause.into(), |text| anyhow::anyhow!("{text}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Figures have units, and missing ones are shown as "-".
    #[test]
    fn status_for_a_person() {
        let endpoints = serde_json::json!({
            "pid": 7, "name": "default", "namesrv": "127.0.0.1:9876", "broker": "127.0.0.1:10911", "broker_fast": null,
            "broker_ha": null, "slave": null, "grpc": null, "web": null, "data_dir": "/data", "ephemeral": false,
            "startup_ms": 9, "env": {},
        });
        let endpoints: Endpoints = serde_json::from_value(endpoints).unwrap();
        let mut runtime = KVTable::default();
        for (key, value) in [
            ("runtime", "[ 0 days, 0 hours, 7 minutes, 48 seconds ]"),
            ("putTps", "1.5 0.3 0.0"),
            ("msgPutTotalTodayMorning", "27"),
            ("msgPutTotalTodayNow", "42"),
            ("commitLogMinOffset", "0"),
            ("commitLogMaxOffset", "4096"),
            ("commitLogDiskRatio", "0.868905269298735"),
            ("haSlaveNums", "0"),
        ] {
            runtime.table.insert(key.to_owned(), value.to_owned());
        }
        let told = text(&endpoints, true, &runtime);
        for line in [
            "uptime     7 minutes, 48 seconds",
            "messages   15 today; 1.5/s over 10 s, 0.3/s over 1 min, 0.0/s over 10 min",
            "commit log offsets 0 to 4096",
            "slaves     none",
            "disk used  87 %",
            "console    -",
        ] {
            assert!(told.lines().any(|told| told == line), "{line}\n{told}");
        }
        for (key, value) in [("haSlaveNums", "1"), ("haLagMs", "500"), ("clockSkewMs", "1000")] {
            runtime.table.insert(key.to_owned(), value.to_owned());
        }
        let told = text(&endpoints, true, &runtime);
        assert!(
            told.contains("delayed by 500 ms") && told.contains("48 seconds by the advanced clock"),
            "{told}"
        );
        runtime.table.insert("haMasterAddress".to_owned(), "h:10912".to_owned());
        for (is_connected, line) in
            [("true", "master     connected to h:10912"), ("false", "master     down or not")]
        {
            runtime.table.insert("haMasterConnected".to_owned(), is_connected.to_owned());
            let told = text(&endpoints, true, &runtime);
            assert!(told.contains(line) && !told.contains("slaves"), "{told}");
        }
        let told = text(&endpoints, true, &KVTable::default());
        assert_eq!(told.lines().last(), Some("process    7"), "a stopped broker has no figures");
    }
}
