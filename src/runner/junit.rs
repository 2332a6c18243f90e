//! The report of `run --junit`: a JUnit test suite in which the command is one test, and each finding a failed one.

use std::ffi::OsString;
use std::io;
use std::process::ExitStatus;

use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};

use super::report::Report;
use crate::escape;

/// Most injected events that are listed.
const EVENTS_MAX: usize = 100;

/// Returns the whole XML document.
pub(crate) fn suite(command: &[OsString], status: ExitStatus, report: &Report) -> String {
    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
    write_suite(&mut xml, command, status, report).expect("writing to memory cannot fail");
    String::from_utf8(xml.into_inner()).expect("the document is written from strings") + "\n"
}

fn write_suite(
    xml: &mut Writer<Vec<u8>>,
    command: &[OsString],
    status: ExitStatus,
    report: &Report,
) -> io::Result<()> {
    let findings = report.findings().count();
    let [tests, failures] =
        [findings + 1, findings + usize::from(!status.success())].map(|count| count.to_string());
    xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    let attributes = [("name", "rmq-lite"), ("tests", &tests), ("failures", &failures)];
    xml.create_element("testsuite").with_attributes(attributes).write_inner_content(|xml| {
        let command = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
        let (mut message, mut details) = (status.to_string(), Vec::new());
        if let Some(chaos) = &report.chaos {
            message = format!("{message}; {}", chaos.headline());
            details =
                report.injected(EVENTS_MAX).iter().map(|event| escape::line(event).into_owned()).collect();
            details.push(format!("to repeat the run: {}", chaos.command));
        }
        write_case(xml, &command, (!status.success()).then_some((&message, &details.join("\n"))))?;
        for (test, finding) in report.findings() {
            let test = test.map_or_default(|test| format!("{test}: "));
            let name = format!("{test}{}, {}", finding.id, finding.subject);
            write_case(
                xml,
                &name,
                Some((&finding.detail, &format!("{}\n{}", finding.remedy, finding.docs))),
            )?;
        }
        Ok(())
    })?;
    Ok(())
}

/// Writes a test case; `failure` is its message and its details.
fn write_case(xml: &mut Writer<Vec<u8>>, name: &str, failure: Option<(&str, &str)>) -> io::Result<()> {
    let case =
        xml.create_element("testcase").with_attributes([("classname", "rmq-lite"), ("name", &legal(name))]);
    let Some((message, details)) = failure else { return case.write_empty().map(drop) };
    case.write_inner_content(|xml| {
        let failure = xml.create_element("failure").with_attribute(("message", &*legal(message)));
        failure.write_text_content(BytesText::new(&legal(details))).map(drop)
    })?;
    Ok(())
}

/// Replaces the characters that XML 1.0 forbids with JSON escapes.
fn legal(text: &str) -> String {
    escape::lines(text).replace('\u{fffe}', r"\ufffe").replace('\u{ffff}', r"\uffff")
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
