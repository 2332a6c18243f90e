//! Runs the commands of `docs/reference/interview-questions.md` in order, against one server.

use std::path::Path;

use crate::cli::Home;

/// Says whether a line has these words; `…` stands for any others, and for numbers that change.
fn has(line: &str, shown: &str) -> bool {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = words(line);
    let mut rest = &*line;
    shown.split('…').all(|part| {
        let after = rest.split_once(&words(part)).map(|(_, after)| after);
        rest = after.unwrap_or_default();
        after.is_some()
    })
}

/// Each answer comes with commands that work, and that print what the page shows, or nothing where it shows nothing.
#[test]
fn answers_can_be_seen() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/interview-questions.md");
    let page = std::fs::read_to_string(page).unwrap();
    let home = Home::new();
    let _server = home.start(&["--slave", "--name", "interview"]);
    for question in page.split("\n## ").skip(1) {
        assert!(question.contains("\n    $ rmq-lite "), "nothing to type: {question}");
        for example in question.split("\n    $ ").skip(1) {
            let (command, rest) = example.split_once('\n').unwrap_or((example, ""));
            let shown: Vec<_> = rest.lines().take_while(|line| line.starts_with("    ")).collect();
            let done = home.shell(command).env("RMQ_LITE_NAME", "interview").output().unwrap();
            let said = String::from_utf8(done.stdout).unwrap();
            assert!(done.status.success(), "{command}: {said}{}", String::from_utf8_lossy(&done.stderr));
            assert_eq!(shown.is_empty(), said.is_empty(), "{command}: {said}");
            let mut lines = said.lines();
            for shown in shown {
                assert!(lines.any(|line| has(line, shown)), "{command} does not print {shown:?}: {said}");
            }
        }
    }
}
