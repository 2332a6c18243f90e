//! `doctor`: prints the findings of a running server, or explains a kind of finding.

use std::process::ExitCode;

use clap::Arg;
use clap::builder::PossibleValuesParser;
use rmq_lite_client::http;

use super::args::InstanceArgs;
use super::print_line;
use super::target::Target;
use crate::broker::doctor::{Finding, Severity};
use crate::escape;
use crate::web::api::doctor::Findings;

/// The manual's page, embedded so that `--explain` needs neither a checkout nor a server.
const PAGE: &str = include_str!("../../docs/doctor.md");

/// Returns each kind of finding with its explanation, from the rows of the page's tables.
fn explanations() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGE.lines().filter_map(|line| line.strip_prefix("| `")?.strip_suffix(" |")?.split_once("` | "))
}

/// Defines `--explain`. It is not a field of [`InstanceArgs`], whose fields are a released interface.
pub(super) fn explain_flag() -> Arg {
    Arg::new("explain")
        .long("explain")
        .value_name("KIND")
        .value_parser(PossibleValuesParser::new(explanations().map(|(kind, _)| kind)))
        .hide_possible_values(true)
        .conflicts_with("json")
        .help("Explain a kind of finding, such as dead-letters; needs no server")
}

/// Returns the kind that `--explain` names on the command line, with its explanation.
fn requested_explanation() -> Option<(&'static str, &'static str)> {
    let matches = super::command().try_get_matches().ok()?;
    let requested = matches.subcommand_matches("doctor")?.get_one::<String>("explain")?;
    explanations().find(|(kind, _)| *kind == requested.as_str())
}

/// `rmq-lite doctor`: 0 when there is no error; warnings and notes do not count.
pub(super) async fn doctor(args: InstanceArgs, target: &Target) -> anyhow::Result<ExitCode> {
    if let Some((kind, explanation)) = requested_explanation() {
        print_line(format!("{kind}: {explanation}"))?;
        return Ok(ExitCode::SUCCESS);
    }
    let web = target.web().await?;
    let response: Findings = http::get(&web, "/api/v1/doctor").await?;
    let findings: Vec<_> = response.findings.iter().map(|coded| &coded.finding).collect();
    if args.json {
        print_line(serde_json::to_string(&response)?)?;
    } else if findings.is_empty() {
        print_line("no problems found")?;
    } else {
        print_line(findings.iter().copied().map(text).collect::<String>().trim_end())?;
        if let Some(option) = target.option() {
            print_line(format!("\nTo run a suggested command against this server, add {option}"))?;
        }
    }
    let has_error = findings.iter().any(|finding| finding.severity == Severity::Error);
    Ok(if has_error { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Returns the lines of one finding: severity and problem, remedy, and where to read more.
fn text(finding: &Finding) -> String {
    let severity = format!("{:?}", finding.severity).to_lowercase();
    let [detail, remedy, docs] =
        [&finding.detail, &finding.remedy, &finding.docs].map(|part| escape::line(part));
    format!("{severity}: {detail}\n  {remedy}\n  details: {docs}\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_finding_has_lines_for_its_detail_remedy_and_docs() {
        let finding = json!({"id": "of-a-newer-server", "severity": "warning", "subject": "a", "detail": "a fails",
            "remedy": "fix a", "docs": "page#a", "evidence": {}});
        assert_eq!(
            text(&serde_json::from_value(finding).unwrap()),
            "warning: a fails\n  fix a\n  details: page#a\n"
        );
    }
}
