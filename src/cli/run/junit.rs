//! The report of `run --junit`: a JUnit test suite in which the command is one test, and each finding a failed one.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::process::ExitStatus;

use super::report::Report;
use crate::escape;

/// Returns the whole XML document.
pub(super) fn suite(command: &[OsString], status: ExitStatus, report: &Report) -> String {
    let findings = report.findings().count();
    let (tests, failures) = (findings + 1, findings + usize::from(!status.success()));
    let mut text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuite name=\"rmq-lite\" tests=\"{tests}\" failures=\"{failures}\">\n"
    );
    let command = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let exit = status.to_string();
    test_case(&mut text, &command, (!status.success()).then_some((exit.as_str(), "")));
    for (test, finding) in report.findings() {
        let test = test.map(|test| format!("{test}: ")).unwrap_or_default();
        let name = format!("{test}{}, {}", finding.id, finding.subject);
        test_case(
            &mut text,
            &name,
            Some((&finding.detail, &format!("{}\n{}", finding.remedy, finding.docs))),
        );
    }
    text + "</testsuite>\n"
}

/// Appends a test case; `failure` is its message and its details.
fn test_case(text: &mut String, name: &str, failure: Option<(&str, &str)>) {
    let _ = write!(text, "  <testcase classname=\"rmq-lite\" name=\"{}\"", xml(name));
    let _ = match failure {
        None => writeln!(text, "/>"),
        Some((message, details)) => {
            writeln!(
                text,
                ">\n    <failure message=\"{}\">{}</failure>\n  </testcase>",
                xml(message),
                xml(details)
            )
        }
    };
}

/// Escapes text for an attribute or an element. Characters that XML 1.0 forbids are written as JSON escapes.
fn xml(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in escape::lines(text).chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            // A parser turns these two into spaces if an attribute has them literally.
            '\n' => escaped.push_str("&#10;"),
            '\t' => escaped.push_str("&#9;"),
            '\u{fffe}' | '\u{ffff}' => {
                let _ = write!(escaped, "\\u{:04x}", u32::from(c));
            }
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn a_finding_cannot_end_its_element() {
        let command = ["mvn".into(), "test".into()];
        let text = suite(&command, ExitStatus::from_raw(1 << 8), &Report::example("t", "100% of\n\"a\" & b"));
        for part in [
            "<testsuite name=\"rmq-lite\" tests=\"2\" failures=\"2\">",
            "name=\"mvn test\">\n    <failure message=\"exit status: 1\"></failure>",
            "topic &lt;a&gt;\">\n    <failure message=\"100% of&#10;&quot;a&quot; &amp; b\">look",
        ] {
            assert!(text.contains(part), "{text}");
        }
        let text = suite(&command, ExitStatus::from_raw(0), &Report::default());
        assert!(
            text.contains("tests=\"1\" failures=\"0\"") && text.contains("name=\"mvn test\"/>"),
            "{text}"
        );
    }
}
