//! `record` and `replay`: what clients asked of a broker, kept as JSON lines and asked again.
//!
//! A replay sends the requests in their order, each client's over a connection of its own, to a server that should be as the
//! first one was. Time passes on the server's clock as it did then, not for whoever waits. Pulls and pops may be held by the
//! server, so nobody waits for their answers. Calls by gRPC are made again by gRPC ([`grpc`]).

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::ops::ControlFlow;
use std::path::Path;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use self::grpc::GrpcClient;
use super::args::{RecordArgs, ReplayArgs};
use super::instance;
use crate::broker::requests::{Recorded, RecordedAnswer, RecordedRequest};
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::proxy;
use crate::remoting::client::Client;
use crate::server::http;
use crate::wire::code::{SENDS, request, response};
use crate::wire::command::Request;
use crate::wire::fields::FieldList;

mod grpc;

/// How long a recording that was ended waits for the requests before its end.
const LAST_LIMIT: Duration = Duration::from_secs(3);
/// Limit of one answer.
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// Gaps between requests that are let pass on the server's clock; shorter ones are not worth a call.
const GAP_MS: i64 = 10;
/// What is said of requests whose answers nobody waits for.
const NOT_WAITED_FOR: &str = "not waited for";
/// Requests that a server may hold until there is something to say.
const HELD: [i32; 4] =
    [request::PULL_MESSAGE, request::LITE_PULL_MESSAGE, request::POP_MESSAGE, request::NOTIFICATION];

/// `rmq-lite record FILE`: until Ctrl-C, or until the server ends. What was asked before Ctrl-C is in the file.
pub(super) async fn record(args: RecordArgs) -> anyhow::Result<ExitCode> {
    let (web, broker) = (instance::web(&args.instance)?, instance::broker(&args.instance)?);
    let (clock, life) = (Clock::new(), Lifecycle::new());
    // Address of the connection over which we ask something ourselves, to hear when we have heard everything before it.
    let own = OnceLock::new();
    let cannot = || format!("cannot write {}", args.file.display());
    let mut out = BufWriter::new(File::create(&args.file).with_context(cannot)?);
    eprintln!("recording to {} until Ctrl-C", args.file.display());
    let mut count = 0;
    let lines = http::lines(&web, "/api/v1/requests", |line| {
        let Ok(mut recorded) = serde_json::from_str::<Recorded>(line) else {
            bail!("requests came faster than they could be written: {line}");
        };
        if let Recorded::Request(request) = &mut recorded {
            if own.get() == Some(&request.client) {
                return Ok(ControlFlow::Break(()));
            }
            if args.redact {
                redact(request);
            }
            count += 1;
        }
        serde_json::to_writer(&mut out, &recorded)?;
        out.write_all(b"\n").with_context(cannot)?;
        out.flush().with_context(cannot)?;
        Ok(ControlFlow::Continue(()))
    });
    let interrupted = async {
        let _ = tokio::signal::ctrl_c().await;
        let Ok(client) = Client::connect(&*broker, &clock, &life).await else { return };
        let _ = own.set(client.local_address().to_string());
        client.oneway(Request { code: request::GET_BROKER_RUNTIME_INFO, ..Request::default() });
        clock.sleep(LAST_LIMIT).await;
    };
    tokio::select! {
        ended = lines => ended?,
        () = interrupted => {}
    }
    println!("{count} requests are in {}", args.file.display());
    Ok(ExitCode::SUCCESS)
}

/// Makes the bodies of messages unreadable; lengths stay, so that messages get the same places.
fn redact(recorded: &mut RecordedRequest) {
    if recorded.request == "SendMessage" {
        let message = STANDARD.decode(&recorded.body).unwrap_or_default();
        recorded.body = STANDARD.encode(grpc::redact(&message));
        return;
    }
    let code = code_of(&recorded.request);
    if !code.is_some_and(|code| SENDS.contains(&code)) {
        return;
    }
    let mut body = STANDARD.decode(&recorded.body).unwrap_or_default();
    if code == Some(request::SEND_BATCH_MESSAGE) {
        // Each message: its length, three numbers, the length of the body, the body, and the properties.
        let mut at = 0;
        while let Some(length) = number(&body, at).filter(|length| *length > 0) {
            let bytes = number(&body, at + 16).unwrap_or(0);
            body.iter_mut().skip(at + 20).take(bytes).for_each(|byte| *byte = b'x');
            at += length;
        }
    } else {
        body.fill(b'x');
    }
    recorded.body = STANDARD.encode(body);
}

fn number(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}

fn code_of(name: &str) -> Option<i32> {
    name.parse().ok().or_else(|| request::ALL.iter().find(|(known, _)| *known == name).map(|(_, code)| *code))
}

/// `rmq-lite replay FILE`: 0 when every request was answered. Tells which were answered otherwise than at first.
pub(super) async fn replay(args: ReplayArgs) -> anyhow::Result<ExitCode> {
    let (web, broker) = (instance::web(&args.instance)?, instance::broker(&args.instance)?);
    let (clock, life) = (Clock::new(), Lifecycle::new());
    let mut clients: BTreeMap<String, Client> = BTreeMap::new();
    let mut grpc_clients: BTreeMap<String, GrpcClient> = BTreeMap::new();
    let mut answers: BTreeMap<String, u64> = BTreeMap::new();
    let mut last_ms = None;
    let (requests, former) = read(&args.file)?;
    for (number, recorded) in requests.into_iter().enumerate() {
        let gap_ms = recorded.at_ms - last_ms.replace(recorded.at_ms).unwrap_or(recorded.at_ms);
        if let Some(speed) = args.speed {
            clock.sleep(Duration::from_secs_f64(gap_ms.max(0) as f64 / 1_000.0 / speed)).await;
        } else if gap_ms >= GAP_MS {
            http::ask(&web, "/api/v1/clock", Some(&json!({"advance": format!("{gap_ms}ms")}))).await?;
        }
        if proxy::REQUESTS.iter().any(|(method, _)| *method == recorded.request) {
            if !grpc_clients.contains_key(&recorded.client) {
                let client = GrpcClient::connect(&instance::grpc(&args.instance)?, &life).await;
                grpc_clients
                    .insert(recorded.client.clone(), client.context("the gRPC port cannot be reached")?);
            }
            let client = grpc_clients.get_mut(&recorded.client).expect("it was just added");
            let call = client.call(&recorded)?;
            if recorded.request == "ReceiveMessage" {
                life.spawn_until_cancelled("receive", async { drop(call.await) });
                *answers.entry(NOT_WAITED_FOR.to_owned()).or_default() += 1;
                continue;
            }
            let answer = tokio::time::timeout(CALL_LIMIT, call).await.map_err(anyhow::Error::from);
            let answer =
                answer.flatten().with_context(|| format!("request {}, {}", number + 1, recorded.request));
            *answers.entry(answer?).or_default() += 1;
            continue;
        }
        let code = code_of(&recorded.request)
            .with_context(|| format!("request {}: there is no {}", number + 1, recorded.request))?;
        if !clients.contains_key(&recorded.client) {
            let client = Client::connect(&*broker, &clock, &life).await;
            clients.insert(recorded.client.clone(), client.context("the broker cannot be reached")?);
        }
        let request = Request {
            code,
            fields: FieldList::of(recorded.fields.iter().map(|(name, value)| (&**name, &**value))),
            body: STANDARD.decode(&recorded.body)?.into(),
        };
        let client = &clients[&recorded.client];
        if recorded.oneway || HELD.contains(&code) {
            client.oneway(request);
            *answers.entry(NOT_WAITED_FOR.to_owned()).or_default() += 1;
            continue;
        }
        let answer = match client.call(request, CALL_LIMIT).await {
            Ok(answer) => response::name(answer.code).map_or(answer.code.to_string(), str::to_owned),
            Err(cause) => bail!("request {}, {}: {cause}", number + 1, recorded.request),
        };
        let former = former.get(&(recorded.client, recorded.number));
        if let Some(former) = former.filter(|former| **former != answer) {
            println!("request {}, {}: {answer}, and at first {former}", number + 1, recorded.request);
        }
        *answers.entry(answer).or_default() += 1;
    }
    for (answer, count) in answers {
        println!("{count:>8}  {answer}");
    }
    Ok(ExitCode::SUCCESS)
}

/// The code that each request was answered, by its client and number.
type Answered = BTreeMap<(String, i32), String>;

fn read(file: &Path) -> anyhow::Result<(Vec<RecordedRequest>, Answered)> {
    let open = File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let (mut requests, mut answered) = (Vec::new(), Answered::new());
    for (at, line) in BufReader::new(open).lines().enumerate() {
        let recorded = serde_json::from_str(&line?);
        match recorded.with_context(|| format!("{}, line {}", file.display(), at + 1))? {
            Recorded::Request(request) => requests.push(request),
            Recorded::Answer(RecordedAnswer { client, answers, code: Some(code), .. }) => {
                answered.insert((client, answers), code);
            }
            Recorded::Answer(_) => {}
        }
    }
    Ok((requests, answered))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redacted(request: &str, body: &[u8]) -> Vec<u8> {
        let mut recorded = RecordedRequest {
            at_ms: 0,
            client: String::new(),
            request: request.to_owned(),
            number: 0,
            oneway: false,
            fields: BTreeMap::new(),
            body: STANDARD.encode(body),
        };
        redact(&mut recorded);
        STANDARD.decode(recorded.body).unwrap()
    }

    /// Bodies are gone, also those in a batch, and nothing else; what is no batch changes nothing.
    #[test]
    fn bodies_are_redacted() {
        assert_eq!(redacted("SEND_MESSAGE_V2", b"secret"), b"xxxxxx");
        assert_eq!(redacted("HEART_BEAT", b"{}"), b"{}");
        let one = |body: &[u8]| {
            let head = [(22 + body.len() as u32 + 1), 0, 7, 0, body.len() as u32].map(u32::to_be_bytes);
            [&head.concat(), body, &[0, 1, b'p']].concat()
        };
        let batch = [one(b"secret"), one(b"more")].concat();
        assert_eq!(redacted("SEND_BATCH_MESSAGE", &batch), [one(b"xxxxxx"), one(b"xxxx")].concat());
        for broken in [&b"\0\0"[..], b"\0\0\0\0", &batch[..20], &[0xff; 40]] {
            assert_eq!(redacted("SEND_BATCH_MESSAGE", broken).len(), broken.len());
        }
    }
}
