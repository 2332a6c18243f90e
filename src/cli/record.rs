//! `record`: keeps the requests of a broker's clients as JSON lines, for [`replay`](mod@replay) to send again.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

pub(super) use self::replay::{admin_flag, has_admin_flag, replay};
use super::args::RecordArgs;
use super::target::Target;
use crate::broker::requests::{Recorded, RecordedRequest};
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::os::Signals;
use crate::wire::code::{SENDS, request};
use crate::wire::command::Request;
use rmq_lite_client::{access, http};

mod grpc;
mod replay;

/// How long a recording that was ended waits for the requests before its end.
const LAST_LIMIT: Duration = Duration::from_secs(3);
/// Requests whose body is a message, beside [`SENDS`].
const REPLIES: [i32; 2] = [request::SEND_REPLY_MESSAGE, request::SEND_REPLY_MESSAGE_V2];

/// `rmq-lite record FILE`: until it is told to stop, or until the server ends. What was asked before is in the file.
pub(super) async fn record(args: RecordArgs, target: &Target) -> anyhow::Result<ExitCode> {
    let (web, broker) = (target.web().await?, target.broker().await?);
    let (clock, life, mut signals) = (Clock::new(), Lifecycle::new(), Signals::new()?);
    // Address of the connection over which we ask something ourselves, to hear when we have heard everything before it.
    let own = OnceLock::new();
    let cannot = || format!("cannot write {}", args.file.display());
    let mut out = BufWriter::new(File::create(&args.file).with_context(cannot)?);
    eprintln!("recording to {} until Ctrl-C", args.file.display());
    let mut count = 0;
    let lines = http::lines(&web, "/api/v1/requests", |line| {
        let Ok(mut recorded) = serde_json::from_str::<Recorded>(line) else {
            bail!("requests arrived faster than they could be written: {line}");
        };
        if let Recorded::Request(request) = &mut recorded {
            // A gRPC client can have the same address at the same time.
            if own.get() == Some(&request.client) && request.code() == Some(request::GET_BROKER_RUNTIME_INFO)
            {
                return Ok(ControlFlow::Break(()));
            }
            if args.redact {
                // A server of an earlier release passes credentials on.
                request.remove_credentials();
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
        signals.next().await;
        let Ok(client) = access::connect(&broker, &clock, &life).await else { return };
        let _ = own.set(client.local_address().to_string());
        client.oneway(Request { code: request::GET_BROKER_RUNTIME_INFO, ..Request::default() });
        clock.sleep(LAST_LIMIT).await;
    };
    let ended = tokio::select! {
        ended = lines => ended,
        () = interrupted => Ok(()),
    };
    if let Some(http::Error::Closed) = ended.as_ref().err().and_then(anyhow::Error::downcast_ref) {
        bail!(
            "{}; recorded {count} requests to {}, but the last ones may be missing",
            http::Error::Closed,
            args.file.display()
        );
    }
    ended?;
    println!("recorded {count} requests to {}", args.file.display());
    Ok(ExitCode::SUCCESS)
}

/// Makes the bodies of messages unreadable; lengths stay, so that messages get the same places.
fn redact(recorded: &mut RecordedRequest) {
    if recorded.request == "SendMessage" {
        let message = STANDARD.decode(&recorded.body).unwrap_or_default();
        recorded.body = STANDARD.encode(grpc::redact(&message));
        return;
    }
    let code = recorded.code();
    if !code.is_some_and(|code| SENDS.contains(&code) || REPLIES.contains(&code)) {
        return;
    }
    let mut body = STANDARD.decode(&recorded.body).unwrap_or_default();
    if recorded.is_batch() {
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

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
        assert_eq!(redacted("SEND_REPLY_MESSAGE", b"secret"), b"xxxxxx");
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
