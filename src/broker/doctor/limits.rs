//! Bounds the doctor's work and the size of its findings: clients choose how many names there are and how long they are.

use std::cell::Cell;

use serde_json::{Value, json};

use super::{Look, OF_A_KIND_MAX, Symptom};
use rmq_lite_text::coded::truncate;
use rmq_lite_text::{CodedText, coded};

/// Work that one search may do, counted roughly in bytes read; it takes some tenths of a second.
const WORK_MAX: usize = 64 << 20;
/// Bytes of a finding's sentence.
const SENTENCE_BYTES_MAX: usize = 2_048;
/// Bytes of a text in a finding's evidence.
const EVIDENCE_TEXT_BYTES_MAX: usize = 1_024;
/// Items of a list in a finding's evidence.
const EVIDENCE_ITEMS_MAX: usize = 200;
/// Bytes of a tag or a property name that a finding shows.
const NAME_BYTES_MAX: usize = 255;

/// The work that is left to one search.
pub(super) struct WorkBudget(Cell<usize>);

impl WorkBudget {
    pub(super) fn new() -> Self {
        Self(Cell::new(WORK_MAX))
    }

    /// Charges work, and says whether the search may go on.
    pub(super) fn spend(&self, work: usize) -> bool {
        self.0.set(self.0.get().saturating_sub(work));
        !self.is_spent()
    }

    /// Charges the test whether one name is a misspelling of the other.
    pub(super) fn compare(&self, one: &str, other: &str) -> bool {
        self.spend(if super::spelling::have_similar_length(one, other) { 16 * (one.len() + 16) } else { 4 })
    }

    pub(super) fn is_spent(&self) -> bool {
        self.0.get() == 0
    }
}

/// Things of which only a part was checked.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Skipped {
    Subscriptions,
    Topics,
    HalfMessages,
    /// A kind has as many findings as are ever listed.
    Findings,
}

/// Checks that were cut short. It runs after all others.
pub(super) fn check_incomplete(look: &Look<'_>) -> Vec<Symptom> {
    let unchecked = |skipped: CodedText| {
        let detail = coded!(
            "check-incomplete",
            "the doctor reached its work limit and did not check all {skipped}",
            skipped
        );
        let remedy = coded!(
            "remedy-run-test-alone",
            "run the failing test alone, on a server with fewer topics and subscriptions"
        );
        (skipped, detail, remedy)
    };
    let found = |skipped: &Skipped| {
        let (subject, detail, remedy) = match skipped {
            Skipped::Subscriptions => unchecked(coded!("subject-subscriptions", "subscriptions")),
            Skipped::Topics => unchecked(coded!("subject-topics", "topics")),
            Skipped::HalfMessages => {
                let (subject, detail, _) = unchecked(coded!("subject-half-messages", "half messages"));
                (
                    subject,
                    detail,
                    coded!(
                        "remedy-end-half-messages",
                        "commit or roll back the half messages, or reset the server"
                    ),
                )
            }
            Skipped::Findings => (
                coded!("subject-findings", "findings"),
                coded!(
                    "findings-cut",
                    "the doctor lists only {max} findings of a kind, and there may be more",
                    max = OF_A_KIND_MAX
                ),
                coded!(
                    "remedy-fix-listed-findings",
                    "fix the listed ones, or delete unused topics and groups"
                ),
            ),
        };
        Symptom { evidence: json!({"skipped": subject.as_str()}), subject, detail, remedy }
    };
    look.skipped.borrow().iter().map(found).collect()
}

impl Symptom {
    /// Shortens long texts and lists. The remedy stays whole, because it may be a command.
    pub(super) fn shortened(mut self) -> Self {
        self.subject = self.subject.truncated(SENTENCE_BYTES_MAX);
        self.detail = self.detail.truncated(SENTENCE_BYTES_MAX);
        shorten_evidence(&mut self.evidence);
        self
    }
}

/// Returns as much of a tag or a property name as a finding shows.
pub(super) fn short_name(name: &str) -> String {
    let end = name.floor_char_boundary(NAME_BYTES_MAX);
    format!("{}{}", &name[..end], if end < name.len() { "…" } else { "" })
}

fn shorten_evidence(value: &mut Value) {
    match value {
        Value::String(text) => truncate(text, EVIDENCE_TEXT_BYTES_MAX),
        Value::Array(items) => {
            items.truncate(EVIDENCE_ITEMS_MAX);
            items.iter_mut().for_each(shorten_evidence);
        }
        Value::Object(members) => members.values_mut().for_each(shorten_evidence),
        _ => {}
    }
}
