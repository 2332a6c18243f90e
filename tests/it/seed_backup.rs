//! `--seed` on a persistent store that has data.

use std::fs;

use crate::cli::Home;

const STORE: &str = "RMQ_LITE_DATA_DIR=data";

fn home() -> Home {
    let home = Home::new();
    fs::write(home.path("seed.yaml"), "[{topic: seeded, body: from the seed}]").unwrap();
    home
}

fn backups(home: &Home) -> Vec<String> {
    let names =
        fs::read_dir(home.path("data")).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("before-seed-")).collect()
}

fn run_seeded(home: &Home) -> String {
    home.says(&format!("{STORE} rmq-lite run --log off --seed seed.yaml -- rmq-lite send seeded more 2>&1"))
}

#[test]
fn replaced_data_is_saved_as_a_seed() {
    for (flags, is_killed) in [(&[][..], false), (&["--slave", "--set", "flushDiskType=SYNC_FLUSH"], true)] {
        let home = home();
        let mut server = home.start(&[&["--data-dir", "data"], flags].concat());
        for words in [
            "topic create orders --queues 1",
            "send orders first",
            "send orders second",
            "consume orders --group billing --count 1",
            "send orders delayed --delay 1h",
            "send orders undecided --transaction pending",
        ] {
            home.says(&format!("{STORE} rmq-lite {words}"));
        }
        if is_killed {
            server.child.kill().unwrap();
            server.child.wait().unwrap();
        } else {
            server.terminate();
        }

        let warning = run_seeded(&home);
        let [backup] = &backups(&home)[..] else { panic!("{warning}") };
        assert!(warning.contains("--seed replaced the data") && warning.contains(backup), "{warning}");
        let text = fs::read_to_string(home.path("data").join(backup)).unwrap();
        for body in ["first", "second", "delayed", "undecided"] {
            assert!(text.contains(&format!(r#""text":"{body}""#)), "{body}: {text}");
        }

        let server = home.start(&["--data-dir", "data", "--seed", &format!("data/{backup}")]);
        let unread = home.says(&format!("{STORE} rmq-lite consume orders --group billing"));
        // A kill loses the offsets that were not saved yet.
        assert!(unread.contains("second") && (is_killed || !unread.contains("first")), "{unread}");
        server.terminate();
    }
}

#[test]
fn only_the_data_of_an_unseeded_start_is_saved() {
    let home = home();
    home.says(&format!("{STORE} rmq-lite run -- true"));
    for _ in 0..2 {
        assert!(!run_seeded(&home).contains("replaced"));
    }
    assert_eq!(backups(&home), [""; 0]);
    for count in 1..=2 {
        home.says(&format!("{STORE} rmq-lite run -- rmq-lite send orders kept"));
        assert!(run_seeded(&home).contains("replaced"));
        assert_eq!(backups(&home).len(), count);
    }
}
