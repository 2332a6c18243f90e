//! `rmq-lite compact`: compacts a topic of a running server now.

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command};
use rmq_lite_client::http;
use rmq_lite_terminal::ServerFlags;

use super::target::Target;
use crate::web::api::compaction::CompactedTopic;

pub(super) const NAME: &str = "compact";

/// Describes the command. It is not a variant of [`super::Command`], which is exported.
pub(super) fn command() -> Command {
    let topic = Arg::new("topic").value_name("TOPIC").required(true);
    let topic =
        topic.value_parser(|name: &str| crate::broker::name::validate_topic(name).map(|()| name.to_owned()));
    ServerFlags::add_to(Command::new(NAME))
        .about("Compact a topic now: keep only the newest message of each key")
        .arg(topic.help("A topic that was created with cleanup.policy=COMPACTION"))
        .arg(Arg::new("json").long("json").action(ArgAction::SetTrue).help("Print JSON"))
        .after_help("Examples:\n  rmq-lite compact prices")
}

pub(super) async fn compact(matches: &ArgMatches, target: &Target) -> anyhow::Result<ExitCode> {
    // These are the only characters of a valid name that a URL reserves.
    let topic =
        matches.get_one::<String>("topic").map_or("", String::as_str).replace('%', "%25").replace('|', "%7C");
    let path = format!("/api/v1/topics/{topic}/compact");
    let done: CompactedTopic = http::post(&target.web().await?, &path, &serde_json::Map::new()).await?;
    if matches.get_flag("json") {
        println!("{}", serde_json::to_string(&done)?);
    } else {
        let CompactedTopic { topic, removed, messages } = done;
        println!("compacted topic \"{topic}\": {removed} removed, {messages} remaining");
    }
    Ok(ExitCode::SUCCESS)
}
