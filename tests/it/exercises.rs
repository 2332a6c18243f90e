//! The dialogue of `rmq-lite demo exercise`, and that shortcuts solve nothing. `ExerciseTest` solves each with the Java client.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use crate::cli::Home;
use crate::screen::{has, seen};

/// In both languages each exercise fits a terminal, is not solved at the start, and gives one hint at a time.
#[test]
fn tasks_and_hints() {
    let home = Home::new();
    if !has(&home, "script") {
        return;
    }
    for (language, labels) in [
        ("en", ["task", "hint 1", "not yet", "hint 2", "hint 3", "no more hints", "exit 1"]),
        ("zh", ["任务", "提示 1", "未完成", "提示 2", "提示 3", "没有更多提示", "exit 1"]),
    ] {
        assert_eq!(home.says(&format!("rmq-lite demo exercise --lang {language}")).lines().count(), 8);
        for number in 1..=8 {
            let line = format!("rmq-lite demo exercise {number} --lang {language}; echo exit $?");
            let shown = seen(&home, 80, &format!("NO_COLOR=1 {line}"), "h\n\nh\nh\nh\nq\n");
            let places =
                labels.map(|label| shown.find(label).unwrap_or_else(|| panic!("no {label}: {shown}")));
            assert!(places.is_sorted(), "{shown}");
            assert!(shown.lines().all(|line| console::measure_text_width(line) <= 80), "{shown}");
        }
    }
    assert_eq!(home.says("ls -A"), "", "it leaves something behind");
    assert!(home.refuses("rmq-lite demo exercise 9").contains("1..=8"));
    assert!(home.refuses("rmq-lite demo exercise 1 --starter .").contains("name a new directory"));
}

/// The right reports do not pass unless the work behind them was done as the task says.
#[test]
fn shortcuts_do_not_pass() {
    let steps = "for key in A B C; do for step in create pay ship finish; do rmq-lite send done $step --key $key; done; done";
    let payments = "for key in p1 p2 p3 p4 p5; do rmq-lite send done x --key $key; done";
    for (number, attempt, said) in [
        (2, &*format!("rmq-lite consume orders -g warehouse; {steps}"), "right by luck"),
        (3, payments, "No consumer of the group billing has received p1"),
        (3, &format!("rmq-lite consume payments -g billing --count 6; {payments}"), "not all is committed"),
        (4, "rmq-lite consume orders -g shipping; rmq-lite send done x --key order-2", "that are not paid"),
        (5, "rmq-lite send invoices 12.50 --key invoice-7", "has not come back"),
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
