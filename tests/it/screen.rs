//! What a person at a terminal sees, through a pseudo-terminal, beside what a script gets: progress, colours, tables, questions
//! and completions.

use crate::cli::Home;
use crate::kit::left_out;

/// Gives the group `g` two dead letters.
const DEAD_LETTERS: &str = "rmq-lite group create g --retries 0 && rmq-lite send t x --count 2 && rmq-lite consume t -g g --count 2 --nack";

/// Says whether a program is installed; if not, the test says that it is left out.
pub fn has(home: &Home, program: &str) -> bool {
    let is_there = home.shell(&format!("command -v {program}")).output().unwrap().status.success();
    if !is_there {
        left_out(&format!("{program} is missing"));
    }
    is_there
}

/// Returns what a terminal of so many columns shows of a command while something is typed.
pub fn seen(home: &Home, columns: usize, line: &str, typed: &str) -> String {
    let mut script = home.shell(r#"printf %s "$TYPED" | script -qc "$LINE" /dev/null"#);
    script
        .env("LINE", format!("stty rows 50 cols {columns}; {line}"))
        .env("TYPED", typed)
        .env("TERM", "xterm");
    String::from_utf8(script.output().unwrap().stdout).unwrap().replace("\r\n", "\n")
}

fn has_colour(text: &str) -> bool {
    text.split("\u{1b}[")
        .skip(1)
        .any(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').starts_with('m'))
}

/// Long jobs draw a bar at a terminal and print plain lines elsewhere; before the delay they show nothing.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs `script` of util-linux")]
fn progress() {
    let home = Home::new();
    if !has(&home, "script") {
        return;
    }
    let both = |command: &str, phase: &str| {
        let line = format!("RMQ_LITE_PROGRESS_DELAY=0 rmq-lite {command}");
        let (drawn, plain) = (seen(&home, 80, &line, ""), home.says(&format!("{line} 2>&1 >/dev/null")));
        assert!(
            drawn.contains(phase) && drawn.contains(['░', '█']) && drawn.contains("\u{1b}[2K"),
            "{drawn:?}"
        );
        assert!(plain.contains(&format!("{phase}: ")) && plain.contains(" %, "), "{plain}");
        assert!(!plain.contains(['\u{1b}', '\r']), "{plain:?}");
    };
    let server = home.start(&[]);
    both("bench producer --rate 100 --duration 3 --connections 1", "load");
    home.says(DEAD_LETTERS);
    both("dlq export g -o letters.jsonl", "exporting");
    both("dlq resend g --all", "sending");
    home.says("rmq-lite stop");
    drop(server);
    both("store check", "checking messages");
    both("store export -o all.jsonl", "exporting");
    both("store import all.jsonl copy", "importing");
    assert_eq!(home.says("RMQ_LITE_PROGRESS_DELAY=3600 rmq-lite store check 2>&1 >/dev/null"), "");
    let start = seen(
        &home,
        80,
        "RMQ_LITE_PROGRESS_DELAY=0 rmq-lite start --free-ports --until-stdin-closes </dev/null",
        "",
    );
    let (before, after) = start.split_once("is ready").unwrap();
    assert!(before.contains("checking messages ░") && !after.contains('░'), "{start:?}");
}

/// `dlq` says when it leaves letters out, and ends quietly when nobody reads on, as after `| head`.
#[test]
fn dead_letters_in_a_pipe() {
    let home = Home::new();
    let _server = home.start(&[]);
    home.says(DEAD_LETTERS);
    for command in ["show g", "export g"] {
        assert!(home.says(&format!("rmq-lite dlq {command} --max 1 2>&1")).contains("there may be more"));
        let (_, closed) = std::io::pipe().unwrap();
        let output = home.shell(&format!("rmq-lite dlq {command}")).stdout(closed).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }
}

/// Messages, help, log lines and exercises have colours only at a terminal, and not with `NO_COLOR`.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs `script` of util-linux")]
fn colours() {
    let home = Home::new();
    if !has(&home, "script") {
        return;
    }
    let _server = home.start(&[]);
    home.says("rmq-lite send orders x --key order-1");
    for command in
        ["tail orders", "--help", "start --ephemeral --free-ports --until-stdin-closes", "demo exercise 1"]
    {
        let line = format!("rmq-lite {command} </dev/null");
        assert!(has_colour(&seen(&home, 80, &format!("NO_COLOR= {line}"), "")), "{line}");
        assert!(!has_colour(&seen(&home, 80, &format!("NO_COLOR=1 {line}"), "")), "{line}");
        assert!(!has_colour(&home.says(&format!("{line} 2>&1; true"))), "{line}");
    }
}

/// Tables fit 80 and 200 columns, and a deletion waits for a yes.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs `script` of util-linux")]
fn tables_and_questions() {
    let home = Home::new();
    if !has(&home, "script") {
        return;
    }
    let _server = home.start(&[]);
    home.says(
        "rmq-lite send orders 'two books' --key 订单-1 --tag new && rmq-lite consume orders -g billing",
    );
    let commands = [
        "topic list",
        "topic show orders",
        "group show billing",
        "offset show billing",
        "broker list",
        "message list --topic orders",
    ];
    for columns in [80, 200] {
        let shown = seen(&home, columns, &format!("rmq-lite {}", commands.join("; rmq-lite ")), "");
        assert!(shown.lines().all(|line| console::measure_text_width(line) <= columns), "{shown}");
        let message = shown.lines().find(|line| line.contains("two books")).unwrap();
        assert_eq!(message.contains("订单-1"), columns == 200, "{shown}");
    }
    for (answer, stays) in [("\n", true), ("y\n", false)] {
        assert!(seen(&home, 80, "rmq-lite topic delete orders", answer).contains("Continue? [y/N]"));
        assert_eq!(home.says("rmq-lite topic list").contains("orders"), stays);
    }
}

/// Each shell completes commands, and the topics and groups that the server has now, also of a server that the line names.
#[test]
#[cfg_attr(windows, ignore = "needs Unix shells")]
fn completions() {
    // Bash 3.2, which macOS has, cannot source a pipe and has no negative indexes.
    let bash = r#"eval "$(rmq-lite completions bash)"; LINE=${LINE//=/ = }; COMP_WORDS=(${LINE//:/ : }); COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _clap_complete_rmq_lite rmq-lite "${COMP_WORDS[COMP_CWORD]}"; echo "${COMPREPLY[@]}""#;
    // Outside its line editor zsh cannot offer anything, so what would be offered is printed.
    let zsh = r"compdef() { completer=$1 }; _describe() { for it; do [[ $it != [a-z]* ]] || print -l ${${(P)it}%%:*}; done }
        source <(rmq-lite completions zsh); words=(${=LINE}); CURRENT=$#words; $completer; true";
    let fish = "rmq-lite completions fish | source; complete -C $LINE | cut -f 1";
    let home = Home::new();
    let (_usual, other) = (home.start(&[]), home.start(&["--name", "other"]));
    home.says("rmq-lite topic create orders && rmq-lite group create billing && rmq-lite topic create organs --name other");
    for (shell, script) in [("bash", bash), ("zsh", zsh), ("fish --no-config", fish)] {
        if !has(&home, shell.split(' ').next().unwrap()) {
            continue;
        }
        for (line, word) in [
            ("topic cr", "create"),
            ("topic show or", "orders"),
            ("tail or", "orders"),
            ("consume orders --group bi", "billing"),
            ("offset reset billing --topic or", "orders"),
            ("topic show --name other or", "organs"),
            (&format!("topic show -n {} or", other.text("namesrv")), "organs"),
            ("topic show --name=other or", "organs"),
            ("topic show --name nobody or", ""),
        ] {
            let mut asked = home.shell(&format!(r#"{shell} -c "$SCRIPT" 2>&1"#));
            let told = asked.env("SCRIPT", script).env("LINE", format!("rmq-lite {line}")).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&told.stdout).trim(), word, "{shell}: {line}");
        }
    }
}
