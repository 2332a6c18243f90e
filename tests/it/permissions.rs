//! Permissions of the files that a server keeps.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rmq_lite::config::{Choices, Role, Settings};
use rmq_lite::wire::code::response;

use crate::cli::Home;
use crate::kit::Rig;

/// Returns the permissions of everything below a directory, and of itself.
fn permissions(root: &Path) -> Vec<(PathBuf, u32)> {
    let (mut found, mut paths) = (Vec::new(), vec![root.to_owned()]);
    while let Some(path) = paths.pop() {
        found.push((path.clone(), path.metadata().unwrap().permissions().mode() & 0o777));
        if path.is_dir() {
            paths.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
    }
    found
}

/// A data directory that the server makes, and everything in it, is accessible only to its owner. One that exists
/// already and is open to a group stays shared with that group, because a store may be handed over that way.
#[tokio::test]
async fn the_data_directory_says_it() {
    let home = tempfile::tempdir().unwrap();
    let shared = home.path().join("shared");
    std::fs::create_dir(&shared).unwrap();
    std::fs::set_permissions(&shared, std::fs::Permissions::from_mode(0o750)).unwrap();
    for (data, dirs, files) in [(home.path().join("made/here"), 0o700, 0o600), (shared, 0o750, 0o640)] {
        let choices = Choices {
            data_dir: Some(data.clone()),
            namesrv_port: Some(0),
            broker_port: Some(0),
            headless: true,
            ..Choices::default()
        };
        let rig = Rig::with(Settings::resolve(Role::Everything, choices).unwrap()).await;
        assert_eq!(rig.send("T", 0, "body", "KEYS\u{1}k\u{2}").await.code, response::SUCCESS);
        rig.server.stop().await;
        for (path, mode) in permissions(&data) {
            let expected = if path.is_dir() { dirs } else { files };
            assert_eq!(mode, expected, "{}: {mode:o}, not {expected:o}", path.display());
        }
    }
}

#[test]
fn the_directory_of_an_ephemeral_server_is_private() {
    let home = Home::new();
    // The server may rename a file under `find`. Any other error is in the output.
    let open = r#"rmq-lite send T x > /dev/null && cd "${RMQ_LITE_RUN_DATA_DIR:?}" && LC_ALL=C find . -perm -004 2>&1 | sed "/No such file/d""#;
    assert_eq!(home.says(&format!("umask 022 && rmq-lite run -- sh -c '{open}'")), "");
}

#[test]
fn an_imported_store_is_private_unless_its_directory_was_shared() {
    let home = Home::new();
    let [file, new, shared] = ["seed.jsonl", "new", "shared"].map(|name| home.path(name));
    let server = home.start(&["--data-dir", home.path("data").to_str().unwrap()]);
    home.says("rmq-lite send T x");
    server.terminate();
    home.says(&format!("rmq-lite store export '{}' -o '{}'", home.path("data").display(), file.display()));
    home.says(&format!("mkdir -m 750 '{}'", shared.display()));
    for (top, root, mode) in [(&new, new.join("store"), 0o700), (&shared, shared.clone(), 0o750)] {
        home.says(&format!("umask 022 && rmq-lite store import '{}' '{}'", file.display(), root.display()));
        for (path, found) in permissions(top) {
            assert_eq!(found, if path.is_dir() { mode } else { mode & 0o666 }, "{}", path.display());
        }
    }
    let (root, log) = (home.path("split"), home.path("log"));
    let (to, set) = (root.display(), log.display());
    home.says(&format!(
        "umask 022 && rmq-lite store import '{}' '{to}' --set 'storePathCommitLog={set}'",
        file.display()
    ));
    assert!(permissions(&log).iter().all(|(_, mode)| mode % 0o100 == 0), "{:?}", permissions(&log));
}
