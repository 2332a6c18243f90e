//! The dialogue of `rmq-lite demo exercise`, and that shortcuts solve nothing. `ExerciseTest` solves each with both Java clients.

#[cfg(unix)]
mod terminal;

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use crate::cli::Home;

const STEPS: &str = "for key in A B C; do for step in create pay ship finish; do rmq-lite send done $step --key $key; done; done";
const PAYMENTS: &str = "for key in p1 p2 p3 p4 p5; do rmq-lite send done x --key $key; done";

/// All eight are listed, and invalid arguments are rejected.
#[test]
fn list_and_refusals() {
    let home = Home::new();
    for language in ["en", "zh"] {
        assert_eq!(home.says(&format!("rmq-lite demo exercise --lang {language}")).lines().count(), 8);
    }
    assert!(home.refuses("rmq-lite demo exercise 9").contains("1..=8"));
    assert!(home.refuses("rmq-lite demo exercise 1 --starter .").contains("choose a new directory"));
}

/// The right reports do not pass unless the work behind them was done as the task says.
#[test]
fn shortcuts_do_not_pass() {
    for (number, attempt, said) in [
        (2, &*format!("rmq-lite consume orders -g warehouse; {STEPS}"), "only by chance"),
        (3, PAYMENTS, r#"group "billing" has received p1"#),
        (
            3,
            &format!("rmq-lite consume payments -g billing --count 6; {PAYMENTS}"),
            "some offsets are not committed",
        ),
        (4, "rmq-lite consume orders -g shipping; rmq-lite send done x --key order-2", "unpaid orders"),
        (5, "rmq-lite send invoices 12.50 --key invoice-7", "has not been resent"),
        (6, "rmq-lite send reminders x --key order-1", "after 0 minutes"),
        (
            8,
            r"rmq-lite consume sales -g shop; printf 'stock\nmail' | rmq-lite send done - --key s1",
            "independently",
        ),
    ] {
        let home = Home::new();
        let mut shell = home.shell(&format!("rmq-lite demo exercise {number}"));
        let mut exercise = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(exercise.stdout.take().unwrap()).lines().map(Result::unwrap);
        let export = lines.find_map(|line| line.strip_prefix("  server").map(str::to_owned)).unwrap();
        home.says(&format!("set -e; {export}; {attempt}"));
        exercise.stdin.take().unwrap().write_all(b"\n").unwrap();
        let told: String = lines.collect();
        assert!(told.contains(said), "{number}: {told}");
        assert_eq!(exercise.wait().unwrap().code(), Some(1));
    }
}

#[test]
fn variables_do_not_lead_an_exercise_to_a_persistent_store() {
    let home = Home::new();
    for key in ["storePathRootDir", "storePathCommitLog"] {
        home.refuses(&format!("echo q | RMQ_LITE_{key}=kept rmq-lite demo exercise 3"));
        assert!(!home.path("kept").exists(), "{key}");
    }
}

#[test]
fn a_second_exercise_warns_that_its_name_is_taken() {
    let home = Home::new();
    let mut shell = home.shell("rmq-lite demo exercise 1");
    let mut first = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(first.stdout.take().unwrap()).lines().map(Result::unwrap);
    lines.find(|line| line.starts_with("  server")).unwrap();
    assert!(home.refuses("echo q | rmq-lite demo exercise 2").contains("another exercise is running"));
    drop(first.stdin.take());
    first.wait().unwrap();
    assert_eq!(home.refuses("echo q | rmq-lite demo exercise 2"), "");
}
