//! The lessons of `rmq-lite demo`, each with a real process at a pseudo-terminal, in both languages. A lesson checks its own
//! claims. Their page is tested in `tests/ui`, their snippets and commands in `tests/clients/lessons`.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::Client;
use rmq_lite::wire::code::request::PULL_MESSAGE;
use rustix::process::{Pid, Signal, kill_process};

use crate::environment::{SHELL, command, isolate, path_with_program};
use crate::kit::{LIMIT, request};
use crate::pty::{Terminal, screen};

mod hosted;

/// A part of the prompt below each step.
const ASKED: &str = "q: quit";

/// Asserts that a step and its prompt fit 80 × 24, with the cursor in the last row.
fn assert_fits(step: &str) {
    assert!(step.lines().count() < 24, "{} rows:\n{step}", step.lines().count());
    for line in step.lines() {
        assert!(console::measure_text_width(line) <= 80, "too long: {line}");
    }
}

/// Returns the step that is on the screen, from its heading to its prompt.
fn current_step(terminal: &Terminal) -> String {
    let shown = terminal.screen();
    let is_heading = |line: &&str| line.contains(", step ") || line.contains("，第 ");
    let heading = shown.lines().rfind(|line| !line.starts_with(' ') && is_heading(line)).unwrap();
    shown[shown.rfind(heading).unwrap()..].to_owned()
}

/// Steps through a lesson at 80 × 24 and keeps its recording. Checks each step in each code language, and in English pastes its
/// commands into a shell. Returns what stays on the screen.
fn stepped(name: &str, steps: usize, language: &str) -> String {
    let (prompt, labels) = if language == "en" {
        (ASKED, ["claim", "action", "result", "why"])
    } else {
        ("q：退出", ["论断", "做法", "结果", "原因"])
    };
    let mut terminal = Terminal::run(&format!("demo {name} --fast --step --lang {language}"), 80);
    for number in 1..=steps {
        let heading = if language == "en" {
            format!(", step {number} of {steps}: ")
        } else {
            format!("，第 {number} 步，共 {steps} 步：")
        };
        let next = if number == 1 { "" } else { "\r" };
        for (key, code) in [(next, "Java"), ("c", "Go"), ("c", "Python"), ("c", "Java")] {
            terminal.answer(key, prompt);
            let step = current_step(&terminal);
            assert_fits(&step);
            assert!(step.contains('│'), "no drawing: {step}");
            assert_eq!(terminal.screen().matches(&heading).count(), 1, "{heading} in {step}");
            for label in labels.into_iter().chain(["Java", "Go", "Python"]) {
                let expected = usize::from(labels.contains(&label) || label == code);
                assert_eq!(step.matches(&format!("\n  {label}  ")).count(), expected, "{label} in {step}");
            }
        }
        if language == "en" {
            paste_commands(&current_step(&terminal), terminal.home.path());
        }
    }
    assert_eq!(terminal.end("\r"), Some(0), "{}", terminal.screen());
    terminal.keep(&format!("{name}-{language}-80"));
    terminal.screen()
}

/// Runs the lines of a step that are commands, unchanged, in a shell.
fn paste_commands(step: &str, home: &Path) {
    let commands: Vec<_> =
        step.lines().filter(|line| line.starts_with("  rmq-lite ") || line.starts_with("  curl ")).collect();
    assert!(!commands.is_empty(), "no command: {step}");
    for line in commands {
        let mut shell = Command::new(SHELL);
        let done =
            isolate(&mut shell, home).env("PATH", path_with_program()).args(["-c", line]).output().unwrap();
        let is_missing = line.starts_with("  curl ") && done.status.code() == Some(127);
        let output = String::from_utf8_lossy(&done.stdout) + String::from_utf8_lossy(&done.stderr);
        let has_worked = done.status.success() && !output.is_empty() && !output.contains("Exception");
        assert!(has_worked || is_missing, "{line}: {output}");
    }
}

/// Runs a lesson without waiting, with `--explain` and all code languages, which a wide terminal shows side by side.
fn explained(name: &str, language: &str, columns: u16) {
    let line = format!("demo {name} --auto --fast --explain --code java,go,python --lang {language}");
    let mut terminal = Terminal::run(&line, columns);
    let (code, shown) = (terminal.end(""), terminal.screen());
    terminal.keep(&format!("{name}-{language}-{columns}-explain"));
    assert_eq!(code, Some(0), "{shown}");
    // Also the lines that were drawn over.
    for line in terminal.output.lines().map(screen) {
        assert!(console::measure_text_width(&line) <= columns.into(), "too long: {line}");
    }
    assert_eq!(shown.lines().any(|line| line.contains("Java  ") && line.ends_with("Python")), columns == 200);
}

/// Runs a lesson in both languages; returns the English screen.
fn both(name: &str, steps: usize) -> String {
    explained(name, "zh", 80);
    explained(name, "en", 200);
    stepped(name, steps, "zh");
    stepped(name, steps, "en")
}

/// Runs a command at the server of a lesson, and returns what it prints.
fn beside(lesson: &Terminal, line: &str) -> String {
    let ended = command(&format!("{line} --name demo"), lesson.home.path()).output().unwrap();
    assert!(ended.status.success(), "{line}: {ended:?}");
    String::from_utf8(ended.stdout).unwrap()
}

/// Steps of orders are mixed up over several queues, and in order with one queue for each order, whoever consumes it.
#[test]
fn ordered() {
    let told = both("ordered", 7);
    assert!(told.contains("consumer-1 │ A·create C·create A·pay C·pay †"), "{told}");
    assert!(told.contains("queue 0    │ D·create·✓ F·create·✓ D·pay·✗ F·pay·… D·ship·… F·ship·…"), "{told}");
}

/// No money is lost, whoever dies.
#[test]
fn transaction() {
    let told = both("transaction", 5);
    assert!(told.contains("│ half: t1; op: - ") && told.contains("; op: t1 t2 t3 t4 t5"), "{told}");
}

/// A message that always fails goes through all retries to the dead letters, and back.
#[test]
fn retry() {
    let told = both("retry", 5);
    assert!(told.contains("│ 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h"), "{told}");
}

/// Delayed messages come when they should.
#[test]
fn delay() {
    both("delay", 5);
}

/// Every member of a broadcast group gets every message, and nobody remembers anything for it.
#[test]
fn broadcast() {
    both("broadcast", 5);
}

/// Queues move between the members of a group, and each message still goes to one of them, or to two when its queue moves.
#[test]
fn rebalance() {
    let told = both("rebalance", 5);
    assert!(told.contains("driver-1   │ 0·6 0·7 †"), "{told}");
}

/// A pile is worked off by as many consumers as there are queues with messages.
#[test]
fn backlog() {
    let told = both("backlog", 5);
    assert!(told.contains("2 s instead of 6 s"), "{told}");
}

/// Messages of one queue are lent to several consumers, and come again if they are not acknowledged in time.
#[test]
fn pop() {
    both("pop", 5);
}

/// Higher priorities overtake lower ones, but only for consumers that pop.
#[test]
fn priority() {
    let told = both("priority", 5);
    assert!(told.contains("│ B·2 D·2 C·1 A·0 E·0"), "{told}");
}

/// Each consumer receives its own lite topics. The lesson has no steps for the reader's client.
#[test]
fn lite() {
    let told = both("lite", 5);
    assert!(told.contains("│ cem-1 cem-2"), "{told}");
    let mut terminal = Terminal::run("demo lite --bring consumer", 80);
    assert_eq!(terminal.end(""), Some(2));
    assert!(terminal.screen().contains("remove `--bring`"), "{}", terminal.screen());
}

/// Each missing link loses a message, and the whole chain none.
#[test]
fn zero_loss() {
    let told = both("zero-loss", 6);
    assert!(told.contains("before     │ p1 p2\n  after      │ p1\n"), "{told}");
}

/// A slave serves readers, and has all that a SYNC_MASTER has acknowledged.
#[test]
fn ha() {
    let told = both("ha", 6);
    assert!(told.contains("master     │ t1 t2 t3 t4 †\n  slave      │ t1 t2 t3\n"), "{told}");
}

/// Two of three brokers elect a leader and lose nothing; one alone takes no messages.
#[test]
fn failover() {
    let told = both("failover", 6);
    assert_eq!(told.matches("│ b1 b2 b3 b4 b5\n").count(), 2, "{told}");
}

/// `b` shows the step before, and the server is as it was then: a consumer that has died since lives again.
#[test]
fn going_back() {
    let mut terminal = Terminal::run("demo ordered --fast --step", 80);
    terminal.answer("", ASKED);
    assert!(terminal.answer("b", ASKED).contains("step 1 of 7: Round robin"));
    for title in ["step 2 of 7", "step 3 of 7", "step 4 of 7: A consumer crashes"] {
        assert!(terminal.answer("x\r", ASKED).contains(title));
    }
    assert!(!beside(&terminal, "client list").contains("consumer-1"));
    let again = terminal.answer("b", ASKED);
    assert!(again.contains("step 3 of 7") && again.matches("  result  ").count() == 1, "{again}");
    assert!(beside(&terminal, "client list").contains("consumer-1"));
    assert!(terminal.answer("\r", ASKED).contains("C·pay was redelivered"));
    assert!(terminal.answer("r", ASKED).contains("step 1 of 7"));
    assert_eq!(terminal.end("q"), Some(0));
    terminal.keep("going-back");
}

#[test]
fn a_disturbed_lesson_names_the_likely_cause() {
    let mut terminal = Terminal::run("demo broadcast --fast --step", 200);
    terminal.answer("", ASKED);
    beside(&terminal, "send prices x");
    assert_eq!(terminal.end("\r"), Some(1));
    assert!(terminal.screen().contains("If you have changed the lesson's topics"), "{}", terminal.screen());
}

/// At a terminal a message is seen waiting, then in its queue, then at its consumer, and only the last picture stays. The lesson
/// waits for a key without being told to, and a signal leaves the terminal as it was.
#[test]
fn drawings_move() {
    let mut terminal = Terminal::run("demo delay", 80);
    let shown = terminal.answer("", ASKED);
    let lines = terminal.output.lines().map(screen);
    let places: Vec<_> =
        lines.filter_map(|line| Some(line.strip_suffix("│ tea")?.trim().to_owned())).collect();
    assert_eq!(places[..4], ["pending", "queue 0", "queue 0", "phone"]);
    assert!(
        shown.contains("ms.\n  pending    │\n  queue 0    │ tea\n  phone      │ tea\n  result"),
        "{shown}"
    );
    kill_process(Pid::from_child(&terminal.child), Signal::INT).unwrap();
    assert_eq!(terminal.end(""), Some(130));
}

/// `--explain` names the frames of a step, and its bytes are those in the files.
#[test]
fn frames_and_bytes() {
    let mut terminal = Terminal::run("demo ordered --fast --step --explain", 200);
    terminal.answer("", ASKED);
    let shown = terminal.answer("\r", ASKED);
    for text in [
        "shop > SEND_MESSAGE_V2 (310), 12 ×",
        "b(topic)=orders ",
        "< SUCCESS (0)",
        "new records: 12 × orders.",
        "body create",
    ] {
        assert!(shown.contains(text), "{text} in {shown}");
    }
    assert!(!shown.contains("PULL_MESSAGE"), "those of the step before: {shown}");
    let status: serde_json::Value = serde_json::from_str(&beside(&terminal, "status --json")).unwrap();
    let store = Path::new(status["data_dir"].as_str().unwrap()).join("broker");
    let lines: Vec<_> = shown.lines().map(str::trim).collect();
    let mut places = Vec::new();
    for (line, next) in lines.iter().zip(&lines[1..]) {
        let Some((file, at)) = line.split_once(" @ ") else { continue };
        let hex = next.split(' ').next().unwrap();
        let mut bytes = [0; 8];
        let opened = std::fs::File::open(store.join(file)).unwrap();
        opened.read_exact_at(&mut bytes[8 - hex.len() / 2..], at.parse().unwrap()).unwrap();
        assert_eq!(u64::from_str_radix(hex, 16), Ok(u64::from_be_bytes(bytes)), "{line}");
        assert_ne!(bytes, [0; 8], "{line}");
        places.push((file.split('/').next().unwrap(), at));
    }
    assert!(
        places.iter().map(|place| place.0).eq(["commitlog", "consumequeue", "index", "index"]),
        "{shown}"
    );
    assert_eq!(
        shown.matches(&format!("physicalOffset {}\n", places[0].1)).count(),
        3,
        "all point to the record"
    );
    assert_eq!(terminal.end("q"), Some(0));
}

/// A client that does something else than was asked is told what, and may try again.
#[test]
fn mistakes_of_brought_clients() {
    for (lesson, line, mistake) in [
        ("ordered --bring producer", "send others 1 --key A", r#"topic "others"; expected "orders""#),
        ("ordered --bring producer", "send orders 1 --key \u{1b}[2J", "has the key \".[2J\""),
        ("ordered --bring producer", "send orders 2 --key A", "Expected event 1 of order A"),
        ("ordered --bring producer", "send orders 1 --key A --count 2", "Order A is in queues"),
        ("failover --bring producer", "send bids 2 --key A", "Expected 1, but received \"2\""),
        ("ha --bring producer", "send others 1 --key A", r#"topic "others"; expected "tickets""#),
        ("delay --bring producer", "send reminders 1 --key A", "A was delivered immediately"),
        ("zero-loss --bring producer", "send payments 1 --key A", "A is not a half message"),
        ("transaction --bring producer", "send transfers 1 --key B --transaction commit", "B was committed"),
        (
            "transaction --bring producer",
            "send transfers 1 --key C --transaction commit",
            "before the transaction check",
        ),
        ("retry --bring consumer", "consume invoices --group printers --count 3", "returned success for B"),
    ] {
        let mut terminal = Terminal::run(&format!("demo {lesson} --fast --step"), 200);
        terminal.answer("", "Start your client now");
        beside(&terminal, line);
        let told = terminal.answer("", ASKED);
        assert!(told.contains(mistake), "{line}: {told}");
        assert_eq!(terminal.end("q"), Some(1));
        assert!(terminal.screen().contains("this claim does not hold: Your "));
    }
    let mut terminal = Terminal::run("demo delay --bring consumer --fast --step --lang zh", 80);
    for (keys, group, verdict) in [("", "others", "它在消费者组“others”里"), ("\r", "phones", "完成了任务")]
    {
        terminal.answer(keys, "现在请启动");
        beside(&terminal, &format!("consume reminders --group {group} --count 3"));
        assert!(terminal.answer("", "q：退出").contains(verdict), "{}", terminal.screen());
    }
    terminal.answer("\r", "做法");
    beside(&terminal, "consume reminders --group phones --count 1");
    assert!(terminal.answer("", "q：退出").contains("只收到了 E"), "{}", terminal.screen());
    assert_eq!(terminal.end("\r"), Some(0));
    terminal.keep("bring-zh");
}

/// A consumer that reads all queues by itself is told that one of them is another member's.
#[tokio::test]
async fn brought_consumers_have_to_share() {
    let mut terminal = Terminal::run("demo zero-loss --bring consumer --fast --step", 200);
    terminal.answer("", "Start your client now");
    let status: serde_json::Value = serde_json::from_str(&beside(&terminal, "status --json")).unwrap();
    let client =
        Client::connect(status["broker"].as_str().unwrap(), &Clock::new(), &Lifecycle::new()).await.unwrap();
    let pull = request(PULL_MESSAGE, &[("consumerGroup", "ledger"), ("topic", "payments"), ("queueId", "1")]);
    client.call(pull, LIMIT).await.unwrap();
    let told = terminal.answer("", ASKED);
    assert!(
        told.contains("reads queue 1, which is assigned to another member of group \"ledger\""),
        "{told}"
    );
}

/// A client is judged in its later steps, too, and `b` takes it back to the first.
#[test]
fn later_steps_of_brought_clients() {
    let mut terminal = Terminal::run("demo transaction --bring consumer --fast --step", 200);
    terminal.answer("", "Start your client now");
    beside(&terminal, "consume transfers --group bens-bank --count 3");
    terminal.answer("", ASKED);
    terminal.answer("\r", "  action  ");
    beside(&terminal, "consume transfers --group bens-bank --count 1");
    assert!(terminal.answer("", ASKED).contains("Your consumer received only F"), "{}", terminal.screen());
    assert!(terminal.answer("b", "Start your client now").contains("step 1 of 2: Your consumer"));

    let mut terminal = Terminal::run("demo failover --bring producer --fast --step", 200);
    terminal.answer("", "Start your client now");
    for number in 1..=3 {
        beside(&terminal, &format!("send bids {number}"));
    }
    terminal.answer("", ASKED);
    beside(&terminal, "send bids 5");
    assert!(terminal.answer("\r", ASKED).contains("Expected 4, but received \"5\""), "{}", terminal.screen());
    assert_eq!(terminal.end("q"), Some(1));
}

/// The first step of `--bring`, with its task and its `export` lines, also fits 80 × 24.
#[test]
fn tasks_of_brought_clients_fit() {
    for lesson in ["ordered", "transaction", "broadcast", "pop", "ha"] {
        for client in ["producer", "consumer"] {
            for (language, last_line) in [("en", "Start your client now"), ("zh", "现在请启动")] {
                let line = format!("demo {lesson} --bring {client} --fast --step --lang {language}");
                let mut terminal = Terminal::run(&line, 80);
                terminal.answer("", last_line);
                assert_fits(&current_step(&terminal));
            }
        }
    }
}
