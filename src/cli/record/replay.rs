//! `replay`: sends the requests of a recording to a server again.
//!
//! Requests go in their order, each client's over a connection of its own, to a server that should be as the first one was. Time
//! passes on the server's clock as it did then. Pulls and pops may be held by the server, so their responses are not awaited.
//!
//! A recording is often somebody else's file. It is checked as a whole before anything is sent, and admin requests, which can
//! delete topics and change the configuration, are left out unless `--admin` is given.
//!
//! Recorded credentials are redacted, so every request is signed again as the user of the command.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rmq_lite_client::denial::Denial;
use rmq_lite_client::{access, http};
use rmq_lite_protocol::signature::{ACCESS_KEY, SIGNATURE};

use super::grpc::GrpcClient;
use crate::broker::requests::{RecordedAnswer, RecordedRequest};
use crate::cli::args::ReplayArgs;
use crate::cli::print_line;
use crate::cli::target::Target;
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::remoting::client::Client;
use crate::remoting::routes::Lane;
use crate::web::api::clock::{ClockRequest, ClockState};
use crate::wire::code::{request, response};
use crate::wire::command::{Command, FRAME_BYTES_MAX, Request};
use crate::wire::fields::{FieldList, shorten};
use crate::{escape, proxy};

/// The flag that lets admin requests through.
const ADMIN: &str = "admin";
/// Limit of one response.
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// Gaps between requests by which the server's clock is advanced; shorter ones are not worth a call.
const GAP_MS: i64 = 10;
/// Longest pause between two requests, which is as far as the server's clock moves at once.
const PAUSE_DAYS_MAX: u32 = 365;
/// Longest line of a recording; the longest request takes a third of it.
const LINE_BYTES_MAX: u64 = 64 << 20;
/// Bytes of a frame that are kept free for the fixed part of its header.
const HEADER_BYTES: usize = 256;
/// Stands in for the code of a response that is not awaited.
const NOT_WAITED_FOR: &str = "response not awaited";
/// Requests that a server may hold until it has messages.
const HELD: [i32; 4] =
    [request::PULL_MESSAGE, request::LITE_PULL_MESSAGE, request::POP_MESSAGE, request::NOTIFICATION];

/// Describes `--admin`. It is no field of [`ReplayArgs`], which other programs build by naming all its fields.
pub(in crate::cli) fn admin_flag() -> clap::Arg {
    let help =
        "Also send admin requests, which can delete topics, reset offsets and change the configuration";
    clap::Arg::new(ADMIN).long(ADMIN).action(clap::ArgAction::SetTrue).help(help)
}

/// Says whether the matches of `replay` have `--admin`.
pub(in crate::cli) fn has_admin_flag(matches: &clap::ArgMatches) -> bool {
    matches.get_flag(ADMIN)
}

/// `rmq-lite replay FILE`: 0 when every request that was sent got a response. Reports responses that differ from the recorded ones.
pub(in crate::cli) async fn replay(
    args: ReplayArgs,
    target: &Target,
    sends_admin: bool,
) -> anyhow::Result<ExitCode> {
    let (web, broker) = (target.web().await?, target.broker().await?);
    let Recording { requests, responses, .. } = read(&args.file, args.speed)?;
    let (clock, life) = (Clock::new(), Lifecycle::new());
    let mut clients: BTreeMap<String, Client> = BTreeMap::new();
    let mut grpc_clients: BTreeMap<String, GrpcClient> = BTreeMap::new();
    // Clients whose last request may not have left this process yet.
    let mut unconfirmed = BTreeSet::new();
    let (mut answers, mut left_out) = (BTreeMap::<String, u64>::new(), BTreeMap::<String, u64>::new());
    for (index, (pause, recorded)) in requests.into_iter().enumerate() {
        if args.speed.is_some() {
            clock.sleep(pause).await;
        } else if pause.as_millis() as i64 >= GAP_MS {
            let request =
                ClockRequest { advance: Some(format!("{}ms", pause.as_millis())), ..ClockRequest::default() };
            http::post::<ClockState>(&web, "/api/v1/clock", &request).await?;
        }
        let which = || format!("request {}, {}", index + 1, recorded.request);
        let former = responses.get(&index);
        // A denial is a result like any other only if the recorded request had it too.
        let check_access = |answer: &str, remark: &str| {
            let is_denied = Denial::in_text(remark).is_some() && former.is_none_or(|former| former != answer);
            ensure!(!is_denied, "{} was denied: {remark}", which());
            Ok(())
        };
        let Some(code) = recorded.code() else {
            if !grpc_clients.contains_key(&recorded.client) {
                let client = GrpcClient::connect(&target.grpc().await?, &life).await;
                grpc_clients
                    .insert(recorded.client.clone(), client.context("cannot connect to the gRPC port")?);
            }
            let client = grpc_clients.get_mut(&recorded.client).expect("it was just added");
            let call = client.call(&recorded).with_context(which)?;
            let answer = if recorded.request == "ReceiveMessage" {
                life.spawn_until_cancelled("receive", async { drop(call.await) });
                NOT_WAITED_FOR.to_owned()
            } else {
                let answer = tokio::time::timeout(CALL_LIMIT, call).await.map_err(anyhow::Error::from);
                let (answer, message) = answer.flatten().with_context(which)?;
                check_access(&answer, &message)?;
                answer
            };
            *answers.entry(answer).or_default() += 1;
            continue;
        };
        // A request that this broker does not know may be an admin request of another one.
        if !sends_admin && recorded.lane().is_none_or(|lane| lane == Lane::Admin) {
            *left_out.entry(recorded.request).or_default() += 1;
            continue;
        }
        if !clients.contains_key(&recorded.client) {
            let client = access::connect(&broker, &clock, &life).await;
            clients.insert(recorded.client.clone(), client.context("cannot connect to the broker")?);
        }
        let client = &clients[&recorded.client];
        let request =
            Request { code, fields: fields(&recorded), body: STANDARD.decode(&recorded.body)?.into() };
        if recorded.oneway || HELD.contains(&code) {
            send_oneway(client, request).await.with_context(which)?;
            unconfirmed.insert(recorded.client);
            *answers.entry(NOT_WAITED_FOR.to_owned()).or_default() += 1;
            continue;
        }
        let Command { code, remark, .. } = client.call(request, CALL_LIMIT).await.with_context(which)?;
        let answer = response::name(code).map_or(code.to_string(), str::to_owned);
        check_access(&answer, remark.as_deref().unwrap_or_default())?;
        unconfirmed.remove(&recorded.client);
        if let Some(former) = former.filter(|former| **former != answer) {
            print_line(format_args!(
                "{}: the response is {answer}, but {} was recorded",
                which(),
                escape::line(former)
            ))?;
        }
        *answers.entry(answer).or_default() += 1;
    }
    for client in unconfirmed {
        // The broker reads a connection in order, so this response confirms that it has every request before it.
        let last = Request { code: request::GET_BROKER_RUNTIME_INFO, ..Request::default() };
        let answer = clients[&client].call(last, CALL_LIMIT).await;
        let remark = answer.context("the broker may not have received the last requests")?.remark;
        let remark = remark.as_deref().unwrap_or_default();
        // The user may lack the permission for this request alone.
        ensure!(
            Denial::in_text(remark).is_none_or(|it| it == Denial::Authorization),
            "the requests were denied: {remark}"
        );
    }
    if !left_out.is_empty() {
        let names: Vec<_> = left_out.iter().map(|(name, count)| format!("{name} ({count})")).collect();
        eprintln!("rmq-lite: skipped admin requests: {}. Add --admin to send them.", names.join(", "));
    }
    for (answer, count) in answers {
        print_line(format_args!("{count:>8}  {answer}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Sends a request without awaiting a response; waits while the connection's buffer is full.
async fn send_oneway(client: &Client, request: Request) -> anyhow::Result<()> {
    let sent = async {
        while !client.oneway(request.clone()) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(CALL_LIMIT, sent).await.map_err(|_| anyhow!("the broker stopped reading requests"))
}

/// Returns a request's fields without its credentials.
fn fields(recorded: &RecordedRequest) -> FieldList {
    let fields = recorded.fields.iter().map(|(name, value)| (&**name, &**value));
    FieldList::of(fields.filter(|(name, _)| ![ACCESS_KEY, SIGNATURE, "SecurityToken"].contains(name)))
}

/// The checked content of a file.
#[derive(Default)]
struct Recording {
    /// Each request with the pause before it.
    requests: Vec<(Duration, RecordedRequest)>,
    /// The code of each response, by the index of its request.
    responses: BTreeMap<usize, String>,
    /// The index of the latest request with each address and number; a later connection may use both again.
    latest: BTreeMap<(String, i32), usize>,
}

fn read(file: &Path, speed: Option<f64>) -> anyhow::Result<Recording> {
    let cannot = || format!("cannot read {}", file.display());
    let mut reader = BufReader::new(File::open(file).with_context(cannot)?);
    let (mut recording, mut line) = (Recording::default(), Vec::new());
    for number in 1_u64.. {
        line.clear();
        if reader.by_ref().take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut line).with_context(cannot)? == 0 {
            break;
        }
        recording.add(&line, speed).with_context(|| format!("{}, line {number}", file.display()))?;
    }
    Ok(recording)
}

impl Recording {
    fn add(&mut self, line: &[u8], speed: Option<f64>) -> anyhow::Result<()> {
        ensure!(line.len() as u64 <= LINE_BYTES_MAX, "a line may have at most {LINE_BYTES_MAX} bytes");
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii();
        if line.is_empty() {
            return Ok(());
        }
        if let Ok(RecordedAnswer { client, answers, code, remark, .. }) = serde_json::from_slice(line) {
            // The response to a gRPC call has only a remark.
            let code = code.or_else(|| Denial::in_text(&remark?).map(|_| "UNAUTHORIZED".to_owned()));
            self.responses.extend(self.latest.remove(&(client, answers)).zip(code));
            return Ok(());
        }
        let Ok(recorded) = serde_json::from_slice::<RecordedRequest>(line) else {
            bail!(
                "this is not a line that `rmq-lite record` writes; a request is a JSON object with \"at_ms\", \"client\" and \
                 \"request\""
            );
        };
        let is_grpc = proxy::REQUESTS.iter().any(|(method, _)| *method == recorded.request);
        ensure!(is_grpc || recorded.code().is_some(), "unknown request {:?}", shorten(&recorded.request));
        let body = STANDARD.decode(&recorded.body).ok().context("\"body\" is not base64")?;
        ensure!(
            body.len() + fields(&recorded).as_json().len() + HEADER_BYTES <= FRAME_BYTES_MAX,
            "a request may have at most {FRAME_BYTES_MAX} bytes"
        );
        let gap_ms =
            self.requests.last().map_or(0, |(_, last)| recorded.at_ms.saturating_sub(last.at_ms).max(0));
        let pause_ms = gap_ms as f64 / speed.unwrap_or(1.0);
        ensure!(
            pause_ms <= f64::from(PAUSE_DAYS_MAX) * 86_400_000.0,
            "the pause before this request would be longer than {PAUSE_DAYS_MAX} days; check \"at_ms\" and --speed"
        );
        self.latest.insert((recorded.client.clone(), recorded.number), self.requests.len());
        self.requests.push((Duration::from_micros((pause_ms * 1_000.0) as u64), recorded));
        Ok(())
    }
}
