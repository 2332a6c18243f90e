//! `run`: a server around a command, and what there is to tell when the command has failed.
//!
//! A failure is told on standard error; where a CI system asks for it also as a job summary with annotations, as JUnit's
//! XML, and as a directory that holds all that the server knew ([`Evidence`]).

use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};

use anyhow::Context as _;
use serde_json::Value;
use tempfile::TempDir;
use tokio::signal::unix::SignalKind;

use super::args::RunArgs;
use super::misused;
use super::start::{Running, Signals};
use crate::broker::Broker;
use crate::broker::doctor::{Finding, Severity};
use crate::broker::message::search::{MessageState, Search, Wanted};
use crate::config::Settings;
use crate::inspect::seed;
use crate::server::http;

/// Most findings that are printed after a command has failed.
const FINDINGS_MAX: usize = 20;
/// Characters of a body that are printed of each message.
const BODY_SHOWN: usize = 200;

/// Runs a server around a command and returns the command's exit code.
pub(super) async fn run(settings: Settings, args: RunArgs, evidence: Option<Evidence>) -> ExitCode {
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(cause) => return misused(&cause),
    };
    let server = match Running::start(&settings).await {
        Ok(server) => server,
        Err(code) => return code,
    };
    let ended = match order_faults(&server, args.fault.as_deref()).await {
        Ok(()) => command(&server, &args.command, &mut signals).await,
        Err(cause) => Err(misused(&format_args!("{cause:#}"))),
    };
    let broker = server.server.broker();
    let has_failed = !ended.as_ref().is_ok_and(ExitStatus::success);
    let findings = broker.as_ref().filter(|_| has_failed).map(|broker| broker.findings_at_the_end());
    let findings = findings.unwrap_or_default();
    if ended.is_ok() && has_failed {
        tell(&findings);
        told(tell_github(&findings));
    }
    if let (Some(file), Ok(status)) = (&args.junit, &ended) {
        let written = fs::write(file, junit(&args.command, *status, &findings));
        told(written.with_context(|| format!("cannot write {}", file.display())));
    }
    let (wanted, unwanted) = if ended.is_ok() && has_failed { (evidence, None) } else { (None, evidence) };
    let kept = wanted.zip(broker).map(|(evidence, broker)| evidence.keep(&broker, &findings));
    server.stop(&mut signals).await;
    // Until now the server has written there.
    drop(unwanted);
    if let Some(kept) = kept {
        told(kept.map(|dir| eprintln!("rmq-lite: all that the server knew is in {}", dir.display())));
    }
    ended.map_or_else(|code| code, exit_code)
}

/// Says what went wrong beside the command, which does not change how `run` ends.
fn told(done: anyhow::Result<()>) {
    if let Err(cause) = done {
        eprintln!("rmq-lite: {cause:#}");
    }
}

/// Orders the faults of a file, which has one as `/api/v1/faults` takes it, or a list of them.
async fn order_faults(server: &Running, file: Option<&Path>) -> anyhow::Result<()> {
    let Some(file) = file else { return Ok(()) };
    let name = || format!("cannot order the faults of {}", file.display());
    let text = fs::read_to_string(file).with_context(name)?;
    let faults = match serde_json::from_str(&text).with_context(name)? {
        Value::Array(faults) => faults,
        one => vec![one],
    };
    let web =
        server.endpoints().web.as_deref().context("--fault needs the HTTP interface, without --headless")?;
    for fault in faults {
        http::ask(web, "/api/v1/faults", Some(&fault)).await.with_context(name)?;
    }
    Ok(())
}

/// Runs the command to its end; the error is the exit code when it cannot be run.
async fn command(
    server: &Running,
    command: &[OsString],
    signals: &mut Signals,
) -> Result<ExitStatus, ExitCode> {
    let Some((program, arguments)) = command.split_first() else { return Err(ExitCode::from(2)) };
    let child = tokio::process::Command::new(program)
        .args(arguments)
        .envs(&server.endpoints().env)
        .kill_on_drop(true)
        .spawn();
    let mut child =
        child.map_err(|cause| misused(&format_args!("cannot run {}: {cause}", program.display())))?;
    loop {
        tokio::select! {
            ended = child.wait() => return ended.map_err(|_| ExitCode::FAILURE),
            // A terminal sends its signals to the command as well; a supervisor's is passed on.
            name = signals.next() => if name == SignalKind::terminate() {
                let pid = child.id().and_then(|pid| rustix::process::Pid::from_raw(pid as i32));
                if let Some(pid) = pid {
                    let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
                }
            },
        }
    }
}

/// Passes on how a command ended, a signal as shells do: 128 and its number.
fn exit_code(status: ExitStatus) -> ExitCode {
    use std::os::unix::process::ExitStatusExt;
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
    ExitCode::from(code as u8)
}

/// Tells what a command that has failed left undone or did wrong on the server, because that is often why.
fn tell(findings: &[Finding]) {
    if findings.is_empty() {
        return;
    }
    eprintln!("rmq-lite: the command has failed. On the server");
    for finding in findings.iter().take(FINDINGS_MAX) {
        eprintln!("  - {}\n    {}", finding.detail, finding.remedy);
    }
    if findings.len() > FINDINGS_MAX {
        eprintln!("  and {} more", findings.len() - FINDINGS_MAX);
    }
}

/// In a job of GitHub Actions adds the findings to its summary, and annotates the job with errors and warnings.
fn tell_github(findings: &[Finding]) -> anyhow::Result<()> {
    if findings.is_empty() || std::env::var_os("GITHUB_ACTIONS").is_none_or(|value| value != "true") {
        return Ok(());
    }
    for finding in findings.iter().filter(|finding| finding.severity != Severity::Note).take(FINDINGS_MAX) {
        eprintln!("{}", annotation(finding));
    }
    let Some(file) = std::env::var_os("GITHUB_STEP_SUMMARY") else { return Ok(()) };
    let mut summary =
        "### RocketMQ after the failed command\n\n| found | what to do |\n|---|---|\n".to_owned();
    for finding in findings {
        let cell = |text: &str| text.replace('|', "\\|").replace('\n', " ");
        let _ = writeln!(summary, "| {} | {} |", cell(&finding.detail), cell(&finding.remedy));
    }
    let mut file = File::options().append(true).create(true).open(file)?;
    file.write_all(summary.as_bytes()).context("cannot write the job's summary")
}

fn annotation(finding: &Finding) -> String {
    let escaped = |text: &str| text.replace('%', "%25").replace('\n', "%0A");
    let level = if finding.severity == Severity::Error { "error" } else { "warning" };
    format!(
        "::{level} title=rmq-lite {}::{}; {}",
        finding.id,
        escaped(&finding.detail),
        escaped(&finding.remedy)
    )
}

/// Returns a suite of JUnit's XML: the command is one test, and each finding one that has failed.
fn junit(command: &[OsString], status: ExitStatus, findings: &[Finding]) -> String {
    let escaped = |text: &str| {
        let text = text.replace(|c: char| c.is_control() && c != '\n', "?").replace('&', "&amp;");
        text.replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
    };
    let command = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let mut tests = vec![(command, (!status.success()).then(|| (status.to_string(), String::new())))];
    let found = |it: &Finding| {
        (
            format!("{}, {}", it.id, it.subject),
            Some((it.detail.clone(), format!("{}\n{}", it.remedy, it.docs))),
        )
    };
    tests.extend(findings.iter().map(found));
    let failures = tests.iter().filter(|(_, failure)| failure.is_some()).count();
    let mut text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuite name=\"rmq-lite\" tests=\"{}\" failures=\"{failures}\">\n",
        tests.len()
    );
    for (name, failure) in tests {
        let _ = write!(text, "  <testcase classname=\"rmq-lite\" name=\"{}\"", escaped(&name));
        let _ = match failure {
            None => writeln!(text, "/>"),
            Some((what, more)) => writeln!(
                text,
                ">\n    <failure message=\"{}\">{}</failure>\n  </testcase>",
                escaped(&what),
                escaped(&more)
            ),
        };
    }
    text + "</testsuite>\n"
}

/// A directory for all that the server knew, which goes again unless the command fails. The server has its log and, if it was
/// given no other place, its store there from the beginning.
pub(super) struct Evidence {
    dir: TempDir,
}

impl Evidence {
    /// Makes a new directory in `parent`, which is made, too, if it is missing.
    pub(super) fn in_directory(parent: &Path) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        Ok(Self { dir: tempfile::Builder::new().prefix("run-").tempdir_in(parent)? })
    }

    /// Returns the place for the server's data.
    pub(super) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Makes the file for the server's log.
    pub(super) fn log(&self) -> io::Result<File> {
        File::create(self.dir.path().join("server.log"))
    }

    /// Adds what is not there yet, and returns the directory.
    fn keep(self, broker: &Broker, findings: &[Finding]) -> anyhow::Result<PathBuf> {
        let dir = self.dir.keep();
        let mut text = String::new();
        for Finding { id, severity, detail, remedy, .. } in findings {
            let _ = writeln!(text, "{severity:?} {id}: {detail}\n  {remedy}");
        }
        fs::write(dir.join("findings.txt"), text)?;
        fs::write(dir.join("messages.txt"), messages(broker))?;
        let mut state = io::BufWriter::new(File::create(dir.join("state.jsonl"))?);
        seed::print(&broker.take_snapshot(), &broker.store.options().message_delay_level_ms, &mut state)?;
        state.flush()?;
        Ok(dir)
    }
}

/// Returns the messages of every topic of an application, each with what happened to it.
fn messages(broker: &Broker) -> String {
    let mut text = String::new();
    for config in broker.topics.all().iter().filter(|config| !broker.topics.is_system(&config.topic_name)) {
        let topic = &config.topic_name;
        let wanted = Wanted { topic: topic.clone(), ..Wanted::default() };
        let mut search = Search::new(wanted, MessageState::Stored, None, 0);
        search.look(broker);
        let steps = broker.steps(search.there().map(|found| (search.topic(), &*found.id)));
        for (found, steps) in search.there().zip(steps) {
            let body: String = found.body.chars().take(BODY_SHOWN).collect();
            let tag = found.tag.as_deref().unwrap_or("none");
            let keys = found.keys.join(" ");
            let _ = writeln!(text, "{topic} {}, tag {tag}, keys {keys}: {body}", found.id);
            for step in steps {
                let _ = writeln!(text, "    {step}");
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    fn finding(severity: Severity) -> Finding {
        Finding {
            id: "misspelt-topic",
            severity,
            subject: "topic <a>".to_owned(),
            detail: "100% of\n\"a\" & b".to_owned(),
            remedy: "look".to_owned(),
            docs: "page".to_owned(),
            evidence: Value::Null,
        }
    }

    /// What a finding says cannot end the line or the element that it is in.
    #[test]
    fn machines_read_findings() {
        let found = [finding(Severity::Error)];
        let line = "::error title=rmq-lite misspelt-topic::100%25 of%0A\"a\" & b; look";
        assert_eq!(annotation(&found[0]), line);
        let command = ["mvn".into(), "test".into()];
        let text = junit(&command, ExitStatus::from_raw(1 << 8), &found);
        assert!(text.contains("<testsuite name=\"rmq-lite\" tests=\"2\" failures=\"2\">"), "{text}");
        assert!(
            text.contains("name=\"mvn test\">\n    <failure message=\"exit status: 1\"></failure>"),
            "{text}"
        );
        assert!(
            text.contains("topic &lt;a&gt;\">\n    <failure message=\"100% of\n&quot;a&quot; &amp; b\">look")
        );
        let text = junit(&command, ExitStatus::from_raw(0), &[]);
        assert!(
            text.contains("tests=\"1\" failures=\"0\"") && text.contains("name=\"mvn test\"/>"),
            "{text}"
        );
    }
}
