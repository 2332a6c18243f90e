//! `doctor`: tells what is wrong with the way in which clients use a running server.

use std::process::ExitCode;

use rmq_lite_client::http;

use super::args::InstanceArgs;
use super::{instance, print_line};
use crate::broker::doctor::{Finding, Severity};
use crate::escape;
use crate::web::api::doctor::Findings;

/// `rmq-lite doctor`: 0 when there is no error; warnings and notes do not count.
pub(super) async fn doctor(args: InstanceArgs) -> anyhow::Result<ExitCode> {
    let web = instance::web(&args.instance)?;
    let response: Findings = http::get(&web, "/api/v1/doctor").await?;
    let findings: Vec<_> = response.findings.iter().map(|coded| &coded.finding).collect();
    if args.json {
        print_line(serde_json::to_string(&response)?)?;
    } else if findings.is_empty() {
        print_line("all is well")?;
    } else {
        print_line(findings.iter().copied().map(text).collect::<String>().trim_end())?;
    }
    let has_error = findings.iter().any(|finding| finding.severity == Severity::Error);
    Ok(if has_error { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Returns what is printed of one finding: how bad it is, what it is, what to do, and where to read more.
fn text(finding: &Finding) -> String {
    let severity = format!("{:?}", finding.severity).to_lowercase();
    let [detail, remedy, docs] =
        [&finding.detail, &finding.remedy, &finding.docs].map(|part| escape::line(part));
    format!("{severity}: {detail}\n  {remedy}\n  {docs}\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_finding_has_lines_for_its_detail_remedy_and_docs() {
        let finding = json!({"id": "of-a-newer-server", "severity": "warning", "subject": "a", "detail": "a fails",
            "remedy": "fix a", "docs": "page#a", "evidence": {}});
        assert_eq!(text(&serde_json::from_value(finding).unwrap()), "warning: a fails\n  fix a\n  page#a\n");
    }
}
