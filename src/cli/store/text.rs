//! What the `store` commands print for a person.

use std::fmt::Write as _;

use rmq_lite_commands::table::counted;

use crate::inspect::check::{Finding, Report, Severity};

/// Prints the result of a check: the findings, then what was checked and the verdict.
pub(super) fn print_report(report: &Report) {
    println!("store {}", report.root.display());
    for finding in &report.findings {
        println!("{}", finding_text(finding, &report.root));
    }
    if report.more_findings > 0 {
        println!("  … and {} more", report.more_findings);
    }
    let figures = &report.figures;
    println!(
        "  {} in {}, physical offsets {} to {} in {}",
        counted(figures.messages, "message"),
        counted(figures.topics, "topic"),
        figures.log_begins,
        figures.log_ends,
        counted(figures.log_files, "file")
    );
    if let (Some(oldest), Some(newest)) = (figures.oldest_ms, figures.newest_ms) {
        println!("  stored from {} to {}", time(oldest), time(newest));
    }
    println!(
        "  {} (entries: {}); {} (entries: {})",
        counted(figures.queues, "consume queue"),
        figures.queue_entries,
        counted(figures.index_files, "index file"),
        figures.index_entries
    );
    println!("{}", verdict(report));
}

fn verdict(report: &Report) -> String {
    if report.clean {
        return match report.findings.len() as u64 + report.more_findings {
            0 => "clean: no problems found".to_owned(),
            notes => format!("clean: no problems found, but see the {} above", counted(notes, "note")),
        };
    }
    let lost: i64 = report.bad_ranges.iter().map(|range| range.to - range.from).sum();
    let mut text = format!("found {}", counted(report.damages, "problem"));
    if lost > 0 {
        let _ = write!(text, "; {lost} bytes of the commit log hold no readable message");
    } else {
        text.push_str("; every message in the commit log is readable");
    }
    text
}

fn finding_text(finding: &Finding, root: &std::path::Path) -> String {
    let mark = match finding.severity {
        Severity::Damage => "DAMAGE",
        Severity::Note => "note  ",
    };
    let file = finding.file.strip_prefix(root).unwrap_or(&finding.file);
    let mut text = format!("  {mark} {}", file.display());
    if let Some(position) = finding.position {
        let _ = write!(text, " at byte {position}");
    }
    let _ = write!(text, ": {}", finding.what);
    if let (Some(expected), Some(found)) = (&finding.expected, &finding.found) {
        let _ = write!(text, "\n         expected {expected}\n         found    {found}");
    }
    text
}

/// Returns a time in the machine's time zone.
pub(super) fn time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(
        |_| format!("{ms} ms"),
        |stamp| stamp.to_zoned_datetime(jiff::tz::TimeZone::system()).strftime("%F %T%.3f").to_string(),
    )
}
