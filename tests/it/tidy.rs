//! Rules of the project that the compiler does not check, checked on the source text.

use std::fs;
use std::path::{Path, PathBuf};

mod documentation;
mod imports;

/// Returns the Rust files of all packages of the workspace.
pub fn sources() -> Vec<(PathBuf, String)> {
    [rust_files("src"), rust_files("crates")].concat()
}

fn rust_files(folder: &str) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).unwrap();
                found.push((path, text));
            }
        }
    }
    found
}

/// Returns the module of a source file, beginning with its package: `["root", "broker", "pop"]`, `["system", "os"]`.
fn module_of(path: &Path) -> Vec<String> {
    let below = path.strip_prefix(env!("CARGO_MANIFEST_DIR")).unwrap().with_extension("");
    let parts: Vec<&str> = below.iter().map(|part| part.to_str().unwrap()).collect();
    let (package, module) = match &parts[..] {
        ["crates", package, "src", module @ ..] => (*package, module),
        ["src", module @ ..] => ("root", module),
        _ => panic!("{} is outside `src`", path.display()),
    };
    let module = if module == ["lib"] { &[] } else { module };
    [&[package], module].concat().into_iter().map(str::to_owned).collect()
}

/// Says whether a file is in a package or module, such as `system/os`.
fn is_in(path: &Path, place: &str) -> bool {
    module_of(path).starts_with(&place.split('/').map(str::to_owned).collect::<Vec<_>>())
}

/// Returns the lines of product code with their numbers: those before a file's own tests.
pub fn product_lines<'a>(path: &Path, text: &'a str) -> Vec<(usize, &'a str)> {
    let is_test_file = path.components().any(|part| {
        let name = part.as_os_str().to_str().unwrap_or_default();
        ["tests", "tests.rs", "docs.rs", "contract", "contract.rs"].contains(&name)
    });
    if is_test_file {
        return Vec::new();
    }
    let end = text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len());
    text[..end].lines().enumerate().map(|(at, line)| (at + 1, line)).collect()
}

/// Time, tasks, printing and the operating system each have one place.
#[test]
fn each_thing_has_its_place() {
    let banned: &[(&str, &[&str])] = &[
        ("SystemTime::now", &["system/clock"]),
        (
            "Instant::now",
            &[
                "system/clock",
                "root/cli",
                "root/runner",
                "terminal",
                "commands",
                "mqadmin",
                "bench",
                "lessons",
            ],
        ),
        ("tokio::spawn", &["system/lifecycle"]),
        ("task::spawn_blocking", &["system/lifecycle"]),
        // These packages shadow it with the macro that escapes control characters.
        ("println!", &["root/cli", "root/runner", "terminal", "commands", "bench", "mqadmin"]),
        ("rustix", &["system/os"]),
        ("libc::", &["system/os"]),
        ("windows_sys", &["system/os"]),
        ("std::os", &["system/os"]),
        ("signal::unix", &["system/os"]),
        ("/proc", &["system/os"]),
        ("todo!", &[]),
        ("dbg!", &[]),
        ("unimplemented!", &[]),
    ];
    let mut wrong = Vec::new();
    for (path, text) in sources() {
        for (number, line) in product_lines(&path, &text) {
            let code = line.split("//").next().unwrap_or_default();
            for (word, allowed) in banned {
                if code.contains(word) && !allowed.iter().any(|place| is_in(&path, place)) {
                    wrong.push(format!("{}:{number} {word}", path.display()));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "out of place:\n{}", wrong.join("\n"));
}

/// A package that prints imports the macros that escape control characters.
#[test]
fn printing_escapes() {
    for lib in ["src/lib.rs", "crates/bench/src/lib.rs"] {
        let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(lib)).unwrap();
        assert!(text.contains("#[macro_use]\nextern crate rmq_lite_terminal;"), "{lib}");
    }
}

/// Users filter the log by `rmq_lite::…`, so a statement in another crate names its target.
#[test]
fn log_targets_are_those_of_the_library() {
    for (path, text) in rust_files("crates") {
        let code: String = product_lines(&path, &text).iter().map(|(_, line)| line.trim()).collect();
        for statement in code.split("tracing::").skip(1) {
            let (_, arguments) = statement.split_once('(').unwrap();
            assert!(arguments.starts_with("target: \"rmq_lite::"), "{}: {statement:.80}", path.display());
        }
    }
}

/// Unsafe code is in one file and in `os`, and each use has a comment that says why it is sound.
#[test]
fn unsafe_is_explained() {
    let mut wrong = Vec::new();
    for (path, text) in sources() {
        let lines: Vec<&str> = text.lines().collect();
        for (at, line) in lines.iter().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            if !(code.contains("unsafe {") || code.contains("unsafe impl") || code.contains("unsafe fn")) {
                continue;
            }
            let mark = if code.contains("unsafe fn") { "/// # Safety" } else { "SAFETY:" };
            let explained = lines[at.saturating_sub(8)..=at].iter().any(|near| near.contains(mark));
            if !(path.ends_with("store/mapped_file.rs") || is_in(&path, "system/os")) || !explained {
                wrong.push(format!("{}:{}", path.display(), at + 1));
            }
        }
    }
    assert!(wrong.is_empty(), "unexplained or misplaced unsafe:\n{}", wrong.join("\n"));
}

/// A skipped test is reported to the person who runs it: the output of `println!` would be captured if the test passes.
#[test]
fn what_is_left_out_is_heard() {
    let mut files = sources();
    files.extend(rust_files("tests/it"));
    let kept = ["println!", "print!"].map(|word| format!("{word}(\"skipped"));
    let wrong = |(_, text): &(PathBuf, String)| kept.iter().any(|word| text.contains(word));
    let wrong: Vec<_> = files.into_iter().filter(wrong).map(|(path, _)| path).collect();
    assert!(wrong.is_empty(), "kept from whoever runs the tests: {wrong:?}");
}

/// Every source file has a header.
#[test]
fn every_file_has_a_header() {
    let bare = sources().into_iter().filter(|(_, text)| !text.starts_with("//!"));
    let bare: Vec<_> = bare.map(|(path, _)| path.display().to_string()).collect();
    assert!(bare.is_empty(), "no header: {bare:?}");
}

/// Every key that the table marks as working is read somewhere; otherwise the configuration page would be wrong.
#[test]
fn keys_that_work_are_read() {
    let keys = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/config/keys");
    let (tables, others): (Vec<_>, Vec<_>) =
        sources().into_iter().partition(|(path, _)| path.starts_with(&keys));
    let lines = others.iter().flat_map(|(path, text)| product_lines(path, text));
    let words: std::collections::HashSet<_> =
        lines.flat_map(|(_, line)| line.split(|c: char| !c.is_alphanumeric() && c != '_')).collect();
    let mut working = 0;
    for line in tables.iter().flat_map(|(_, text)| text.lines()).filter(|line| line.contains(" WORKS, \"")) {
        let field = line.trim().split(':').next().unwrap();
        assert!(words.contains(field), "{field} is marked as working, and nothing reads it");
        working += 1;
    }
    assert!(working > 50, "only {working} working keys found");
}
