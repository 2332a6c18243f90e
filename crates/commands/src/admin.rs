//! What `topic`, `group`, `offset` and the other commands about a cluster share: its flags, the output, and confirmations.
//!
//! They call the same [`Admin`] as the HTTP API, so `--json` prints the types that `/api/v1` returns.

use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use rmq_lite_admin::remote::RemoteBackend;
use rmq_lite_admin::remote::reader::QueuePosition;
use rmq_lite_admin::{Admin, Problem};
use rmq_lite_client::denial::unless_failed;
use rmq_lite_client::http;
use rmq_lite_system::clock::{Clock, parse_span};
use rmq_lite_terminal::NameServerOf;
use rmq_lite_terminal::print_line;
use rmq_lite_text::{CodedText, escape};
use serde::{Deserialize, Serialize};

use super::Target;

/// Selects the cluster and the output format.
#[derive(Clone, Debug, Args)]
pub struct AdminArgs {
    /// NameServer addresses, separated by `;`
    #[arg(long, short = 'n', value_name = "LIST", global = true)]
    pub namesrv: Option<String>,
    /// Which server's, instead.
    #[command(flatten)]
    pub server: NameServerOf,
    /// Print JSON, in the format of the HTTP API
    #[arg(long, global = true)]
    pub json: bool,
}

/// The cluster of a command.
pub(super) struct Session {
    pub(super) admin: Admin,
    pub(super) remote: Arc<RemoteBackend>,
    /// The URL of the server's HTTP API, if it is known.
    pub(super) web: Option<String>,
    json: bool,
}

impl AdminArgs {
    /// Runs a command against the selected cluster.
    pub(super) async fn run(
        &self,
        target: &dyn Target,
        command: impl AsyncFnOnce(&Session) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let name_servers = target.name_servers().await?;
        let web = target.web_beside(&name_servers);
        let remote = Arc::new(RemoteBackend::for_command(&name_servers));
        let session = Session { admin: Admin::new(remote.clone()), remote, web, json: self.json };
        let outcome = command(&session).await;
        for broker in session.remote.brokers_without_master().await {
            let broker = escape::line(&broker);
            warn(&format!(
                "broker \"{broker}\" has no master; its slave answered, and may lack the latest changes"
            ));
        }
        outcome.map_err(with_list_command)?;
        for reason in session.remote.unreachable_brokers().await {
            warn(&format!("the results omit an unreachable broker: {reason}"));
        }
        let unknown = session.remote.unknown_consumers().await;
        if let Some(reason) = unknown.first() {
            warn(&format!("some groups ({}) may wrongly appear offline: {reason}", unknown.len()));
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Session {
    /// Prints a response as JSON, or else as `text` formats it.
    pub(super) fn print<T: Serialize>(
        &self,
        response: &T,
        text: impl FnOnce(&T) -> String,
    ) -> anyhow::Result<()> {
        if self.json {
            print_line(serde_json::to_string(response)?)
        } else {
            print_line(text(response).trim_end())
        }
    }
}

/// Names the command that lists topics or groups, when a name is unknown and no other one is similar.
fn with_list_command(error: anyhow::Error) -> anyhow::Error {
    let text = error.downcast_ref().map(Problem::text).filter(|text| !text.as_str().ends_with('?'));
    let noun = match text.map(CodedText::code) {
        Some("topic-not-found") => "topic",
        Some("group-not-found") => "group",
        _ => return error,
    };
    anyhow!("{error}{}", or_list_command(&CodedText::default(), noun))
}

/// Returns the suggestion of a similar name, or else the command that lists all names.
pub(super) fn or_list_command(suggestion: &CodedText, noun: &str) -> String {
    match suggestion.as_str() {
        "" => format!("; run `rmq-lite {noun} list` to see all {noun}s"),
        suggestion => suggestion.to_owned(),
    }
}

/// Prints a warning.
pub(super) fn warn(text: &str) {
    eprintln!("rmq-lite: {text}");
}

/// Fails unless the user confirms `effect`, now or with `--yes`.
pub(super) fn confirm(yes: bool, effect: &str) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        bail!("{effect}; nothing was changed, add --yes to confirm");
    }
    eprint!("{effect}. Continue? [y/N] ");
    let mut reply = String::new();
    std::io::stdin().read_line(&mut reply)?;
    if !reply.trim().to_lowercase().starts_with('y') {
        bail!("nothing was changed");
    }
    Ok(())
}

/// Parses the position in a flag. A span such as `2h` counts back from the server's clock, which may have been advanced.
pub(super) async fn parse_position(
    flag: &str,
    text: &str,
    web: Option<&str>,
) -> anyhow::Result<QueuePosition> {
    #[derive(Deserialize)]
    struct ServerClock {
        now_ms: i64,
    }
    match (text, text.parse(), text.parse()) {
        ("earliest" | "begin", ..) => return Ok(QueuePosition::Begin),
        ("latest" | "end", ..) => return Ok(QueuePosition::End),
        (_, Ok(offset), _) => return Ok(QueuePosition::Offset(offset)),
        (.., Ok(at)) => return Ok(QueuePosition::Time(at)),
        _ => {}
    }
    let Ok(span) = parse_span(text) else {
        bail!(
            "invalid value \"{text}\" for {flag}; use earliest, latest, a timestamp such as 2027-01-01T08:00:00Z, \
             a duration such as 2h, or an offset"
        );
    };
    let clock = match web {
        Some(web) => {
            unless_failed(http::get::<ServerClock>(web, "/api/v1/clock").await).with_context(|| {
                format!("cannot read the server's clock for {flag}, which also takes a timestamp")
            })?
        }
        None => None,
    };
    let now_ms = clock.map_or_else(|| Clock::new().now_ms(), |clock| clock.now_ms);
    Ok(QueuePosition::Time(jiff::Timestamp::from_millisecond(now_ms - span.as_millis() as i64)?))
}
