//! Writes the state of a broker as the evidence of a failed test: `findings.txt` and `messages.txt` for people, and
//! `state.jsonl` for `start --seed`. Under `run --chaos`, `injected.txt` lists the events since the last reset.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use anyhow::Context as _;

use crate::broker::Broker;
use crate::broker::doctor::Finding;
use crate::broker::message::search::{MessageState, Search, Wanted};
use crate::escape;
use crate::inspect::seed;

/// Characters of each message's body in `messages.txt`.
const BODY_CHARS_MAX: usize = 200;

/// Writes the files to `directory`, which is created if it is missing. Blocks.
pub(crate) fn write_state(broker: &Broker, findings: &[Finding], directory: &Path) -> anyhow::Result<()> {
    let write = || {
        fs::create_dir_all(directory)?;
        let create = |name: &str| File::create(directory.join(name)).map(BufWriter::new);
        write_findings(findings, create("findings.txt")?)?;
        write_messages(broker, create("messages.txt")?)?;
        if let Some(chaos) = broker.faults().chaos() {
            let mut file = create("injected.txt")?;
            chaos.since_reset().latest.iter().try_for_each(|event| write_line(&mut file, event))?;
            file.flush()?;
        }
        let mut state = create("state.jsonl")?;
        seed::print(&broker.take_snapshot(), &broker.store().options().message_delay_level_ms, &mut state)?;
        anyhow::Ok(state.flush()?)
    };
    write().with_context(|| format!("cannot write the evidence to {}", directory.display()))
}

fn write_findings(findings: &[Finding], mut file: impl Write) -> io::Result<()> {
    for Finding { id, severity, detail, remedy, .. } in findings {
        write_line(&mut file, &format!("{severity:?} {id}: {detail}"))?;
        write_line(&mut file, &format!("  {remedy}"))?;
    }
    file.flush()
}

/// Writes the messages of the application's topics, each with its timeline.
fn write_messages(broker: &Broker, mut file: impl Write) -> io::Result<()> {
    for topic in broker.application_topic_names() {
        let wanted = Wanted { topic: topic.clone(), ..Wanted::default() };
        let mut search = Search::new(wanted, MessageState::Stored, None, 0);
        search.look(broker);
        let steps = broker.steps(search.there().map(|found| (search.topic(), &*found.id)));
        for (found, steps) in search.there().zip(steps) {
            let body: String = found.body.chars().take(BODY_CHARS_MAX).collect();
            let (tag, keys) = (found.tag.as_deref().unwrap_or("none"), found.keys.join(" "));
            write_line(&mut file, &format!("{topic} {}, tag {tag}, keys {keys}: {body}", found.id))?;
            for step in steps {
                write_line(&mut file, &format!("    {step}"))?;
            }
        }
        if search.is_full() {
            let listed = search.there().count();
            write_line(
                &mut file,
                &format!("(only the first {listed} of {topic} are listed; state.jsonl has all)"),
            )?;
        }
    }
    file.flush()
}

/// Writes one line, whatever users' text is in it.
fn write_line(file: &mut impl Write, line: &str) -> io::Result<()> {
    writeln!(file, "{}", escape::line(line))
}
