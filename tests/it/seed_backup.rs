//! `--seed` on a persistent store that has data.

use std::fs;

use crate::cli::Home;

const STORE: &str = "RMQ_LITE_DATA_DIR=data";

fn home() -> Home {
    let home = Home::new();
    fs::write(home.path("seed.yaml"), "[{topic: seeded, body: from the seed}]").unwrap();
    home
}

/// Returns the paths of the backups in a store, oldest first.
fn backups_in(home: &Home, root: &str) -> Vec<String> {
    let names =
        fs::read_dir(home.path(root)).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap());
    let mut paths: Vec<_> =
        names.filter(|name| name.starts_with("before-seed")).map(|name| format!("{root}/{name}")).collect();
    paths.sort();
    paths
}

fn backups(home: &Home) -> Vec<String> {
    backups_in(home, "data/broker")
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
        assert!(
            warning.contains("--seed replaced the data")
                && warning.contains(backup.rsplit('/').next().unwrap()),
            "{warning}"
        );
        let text = fs::read_to_string(home.path(backup)).unwrap();
        for body in ["first", "second", "delayed", "undecided"] {
            assert!(text.contains(&format!(r#""text":"{body}""#)), "{body}: {text}");
        }

        let server = home.start(&["--data-dir", "data", "--seed", backup]);
        let unread = home.says(&format!("{STORE} rmq-lite consume orders --group billing"));
        // A kill loses the offsets that were not saved yet.
        assert!(unread.contains("second") && (is_killed || !unread.contains("first")), "{unread}");
        server.terminate();
        assert!(run_seeded(&home).contains("replaced"), "the data that came back is no seed");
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

#[test]
fn imported_data_is_saved() {
    let home = home();
    run_seeded(&home);
    home.says("rmq-lite run --data-dir other -- rmq-lite send more imported");
    home.says("rmq-lite store export other -o more.jsonl");
    home.says("rmq-lite store import more.jsonl data");
    run_seeded(&home);
    assert!(fs::read_to_string(home.path(&backups(&home)[0])).unwrap().contains("imported"));
}

#[test]
fn store_outside_a_temporary_directory_is_saved() {
    let home = home();
    home.says("rmq-lite run --set storePathRootDir=outside -- rmq-lite send orders kept");
    home.says("rmq-lite run --set storePathRootDir=outside --seed seed.yaml -- true");
    let backup = &backups_in(&home, "outside")[0];
    assert!(home.says(&format!("rmq-lite run --seed {backup} -- rmq-lite tail orders")).contains("kept"));
}

#[test]
fn rejected_seed_leaves_no_backup_and_no_marker() {
    let home = home();
    let run = format!("{STORE} rmq-lite run --set mappedFileSizeCommitLog=1048576");
    fs::write(home.path("large.yaml"), format!("[{{topic: large, body: {}}}]", "x".repeat(2 << 20))).unwrap();
    home.says(&format!("{run} -- rmq-lite send orders kept"));
    assert!(home.refuses(&format!("{run} --seed large.yaml -- true")).contains("nothing was changed"));
    assert_eq!(backups(&home), [""; 0]);
    assert!(home.says(&format!("{run} --seed seed.yaml -- true 2>&1")).contains("replaced"));
}

#[test]
fn backup_has_only_the_passwords_that_were_stored() {
    let home = home();
    fs::write(home.path("users.yaml"), "users: [{name: alice, password: stored-secret}]").unwrap();
    let run = format!("{STORE} rmq-lite run --user root:configured-secret");
    for flags in ["--seed users.yaml", "", "--seed seed.yaml"] {
        home.says(&format!("{run} {flags} -- true"));
    }
    let text = fs::read_to_string(home.path(&backups(&home)[0])).unwrap();
    assert!(text.contains("stored-secret") && !text.contains("configured-secret"), "{text}");
}
