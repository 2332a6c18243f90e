//! Generates the tables of conveniences in `docs/strict.md` and `docs/doctor.md`, and checks the record of uses.

use std::fmt::Write as _;
use std::path::Path;

use super::table::{Convenience, ROWS};
use super::uses::{USES_MAX, Uses};

/// Compares the first table after a heading with `table`; with `UPDATE_DOCS=1` replaces it.
fn check(page: &str, heading: &str, table: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let section = text.find(heading).unwrap();
    let start = section + text[section..].find("\n|").unwrap() + 1;
    let end = text[start..].find("\n\n").map_or(text.len(), |length| start + length + 1);
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, [&text[..start], table, &text[end..]].concat()).unwrap();
    } else {
        assert_eq!(&text[start..end], table, "run `UPDATE_DOCS=1 cargo test` to update {page}");
    }
}

#[test]
fn the_manual_has_every_convenience() {
    let mut differences = "| Default mode | Apache and strict mode | Doctor |\n|---|---|---|\n".to_owned();
    let mut kinds = "| Kind | Meaning |\n|---|---|\n".to_owned();
    for (index, row) in ROWS.iter().enumerate() {
        assert_eq!(row.convenience as usize, index);
        let id = row.report.as_ref().map(|report| format!("`{}`", report.id));
        writeln!(differences, "| {} | {} | {} |", row.here, row.apache, id.as_deref().unwrap_or("none"))
            .unwrap();
        if let Some(id) = id {
            writeln!(kinds, "| {id} | {}. On Apache: {}. |", row.here, row.apache).unwrap();
        }
    }
    check("docs/strict.md", "## Differences", &differences);
    check("docs/doctor.md", "## Conveniences", &kinds);
}

#[test]
fn uses_are_bounded_and_survive_a_reset() {
    let uses = Uses::default();
    let record = |name: &str| uses.record(Convenience::LongDelay, name, "");
    let recent = || uses.all().into_iter().filter(|it| it.is_recent).map(|it| it.name).collect::<Vec<_>>();
    for name in ["a", "a", "b", "not\na name"] {
        record(name);
    }
    assert_eq!(recent(), ["a", "b"]);
    uses.reset();
    record("b");
    assert_eq!((recent(), uses.all().len(), uses.is_incomplete()), (vec!["b".to_owned()], 2, false));
    for number in 0..2 * USES_MAX {
        record(&number.to_string());
    }
    assert_eq!((recent().len(), uses.all().len(), uses.is_incomplete()), (USES_MAX, USES_MAX, true));
    uses.reset();
    record("c");
    assert_eq!(recent(), ["c"]);
}
