//! `export`: writes the topics, groups, offsets and messages of a running cluster as a seed file, and changes nothing there.
//!
//! [`plan`] reads the brokers' tables, [`messages`] pulls their queues, [`redact`] hides users' data, [`omitted`] says what the
//! file lacks, and [`file`] writes it. No route is requested, because that can create a topic, and pulls use the group
//! `TOOLS_CONSUMER`, which every broker has, and commit nothing.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use rmq_lite_admin::remote::reader::QueuePosition;
use rmq_lite_client::Cluster;
use rmq_lite_system::os::Signals;
use rmq_lite_terminal::screen::Progress;
use rmq_lite_text::escape::shell_option;

use self::file::SeedFile;
use self::messages::Selection;
use self::plan::Plan;
use self::redact::Redactor;
use super::Target;
use super::admin::{parse_position, warn};
use super::table::counted;

mod file;
mod heads;
mod lite_topics;
mod messages;
mod omitted;
mod plan;
mod redact;

/// Export a running cluster's topics, groups, offsets and messages as a seed file
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite export -n ns1:9876 --last 1000 -o cluster.jsonl  # for `rmq-lite start --seed cluster.jsonl`
  rmq-lite export -n ns1:9876 --topic orders --since 1h --redact > orders.jsonl")]
pub struct ExportArgs {
    /// Only this topic, with its groups and their retries and dead letters; can be repeated
    #[arg(long, short, value_name = "TOPIC")]
    topic: Vec<String>,
    /// Only the last N messages of each topic; 0 for none
    #[arg(long, value_name = "N", conflicts_with = "since")]
    last: Option<u64>,
    /// Only messages stored in this last period, such as 1h, or since a time such as 2027-01-01T08:00:00Z
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Replace bodies, keys, message groups and the values of user properties
    #[arg(long)]
    redact: bool,
    /// File to write; it is created only when the export is complete [default: standard output]
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// `rmq-lite export`
pub(super) async fn export(args: ExportArgs, target: &dyn Target) -> anyhow::Result<ExitCode> {
    let name_servers = target.name_servers().await?;
    let selection = match (&args.since, args.last) {
        (Some(since), _) => Selection::Since(parse_since(since, target.web_beside(&name_servers)).await?),
        (None, Some(count)) => Selection::Last(count),
        (None, None) => Selection::All,
    };
    if args.output.is_none() && std::io::stdout().is_terminal() {
        bail!(
            "the export would be printed to the terminal; name a file with `-o FILE`, or redirect the output"
        );
    }
    let mut file = SeedFile::create(args.output.as_deref())?;
    // Without a handler, Ctrl-C would leave the temporary file behind.
    let mut signals = file.is_temporary().then(Signals::new).transpose()?;
    let interrupted = async {
        match &mut signals {
            Some(signals) => signals.next().await,
            None => std::future::pending().await,
        }
    };
    let notes = tokio::select! {
        notes = write(&args, &name_servers, selection, &mut file) => notes?,
        _ = interrupted => bail!("the export was interrupted, and no file was written"),
    };
    let counts = file.finish()?;
    let [messages, topics, groups, offsets] = [
        (counts.messages, "message"),
        (counts.topics, "topic"),
        (counts.groups, "group"),
        (counts.offsets, "offset"),
    ]
    .map(|(count, noun)| counted(count, noun));
    let next = args.output.map(|path| shell_option("--seed", &path.to_string_lossy()));
    let next = next.map(|flag| format!("; load the file with `rmq-lite start --ephemeral {flag}`"));
    warn(&format!("exported {messages}, {topics}, {groups} and {offsets}{}", next.unwrap_or_default()));
    for note in &notes {
        warn(note);
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the time of `--since` in milliseconds since 1970.
async fn parse_since(text: &str, web: Option<String>) -> anyhow::Result<i64> {
    let is_time = text.parse::<jiff::Timestamp>().is_ok() || rmq_lite_system::clock::parse_span(text).is_ok();
    if is_time && let QueuePosition::Time(at) = parse_position("--since", text, web.as_deref()).await? {
        return Ok(at.as_millisecond());
    }
    bail!(
        "invalid value \"{text}\" for --since; use a duration such as 1h, or a timestamp such as 2027-01-01T08:00:00Z"
    );
}

/// Writes all lines but the last; returns sentences about what the file lacks or has changed.
async fn write(
    args: &ExportArgs,
    name_servers: &str,
    selection: Selection,
    file: &mut SeedFile,
) -> anyhow::Result<Vec<String>> {
    let (cluster, progress) = (Cluster::behind(name_servers), Progress::new());
    let plan = Plan::read(&cluster, &args.topic).await?;
    let ranges = messages::select(&cluster, &plan, selection, &progress).await?;
    let redactor = args.redact.then(Redactor::default);
    file.write_tables(&plan, if args.redact { "" } else { name_servers })?;
    messages::merge(&cluster, &ranges, &progress, &mut |source, record, is_unlisted| {
        file.write_message(source, record, is_unlisted, redactor.as_ref())
    })
    .await?;
    drop(progress);
    let mut notes = plan.notes.clone();
    notes.extend(file.notes());
    notes.extend(omitted::unread_messages(&plan, &ranges));
    notes.extend(omitted::waiting_messages(&cluster, &plan).await);
    Ok(notes)
}
