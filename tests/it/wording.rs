//! User-facing text uses the terms of Apache RocketMQ's documentation, not paraphrases of them.
//!
//! Scans the string literals of the product's Rust sources, the console's texts, the OpenAPI document, the READMEs and
//! the manual. Only phrases that are wrong in every context are listed.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The term to use, and the phrases that it replaces, in lower case.
const TERMS: &[(&str, &[&str])] = &[
    ("create", &["makes one", "made again", "made anew"]),
    ("search, filter", &["those looked for"]),
    ("consumer group, producer group", &["consumes as", "sends as"]),
    ("reset offsets", &["go on there", "go on elsewhere", "to go on?"]),
    ("failed", &["in vain"]),
    ("dead letter, discarded", &["gave up on", "given up on", "gives up on"]),
    ("purge, move, rename", &["set aside", "sets aside"]),
    ("half message, open transaction", &["without a decision", "nobody has decided"]),
    ("transaction check", &["the server's question"]),
    ("delayed message", &["waits and comes later", "what waits"]),
    ("rebalance", &["divides the queues again", "divide the queues again"]),
    ("details", &["what is known of"]),
    ("offset message ID", &["place in the log"]),
    ("advance the clock", &["let time pass", "lets time pass", "made to pass", "go there"]),
    ("inject a fault", &["order a fault", "orders a fault", "fault is ordered", "fault was ordered"]),
    ("fault", &["mishap", "mishaps"]),
    ("restart", &["begin anew", "begins anew", "began anew"]),
    ("fix", &["mend", "mends", "mended"]),
    ("skipped", &["passed over"]),
    ("duration", &["span of time"]),
    ("does not accept messages", &["takes no messages"]),
    ("a noun that names the subject", &["whoever"]),
    ("消费者组", &["消费组"]),
    ("位点已提交", &["位点已越过"]),
    ("快进时钟", &["让时间过去"]),
];

#[test]
fn user_facing_text_uses_standard_terms() {
    let mut paths = Vec::new();
    let pages = ["README.md", "README.zh-CN.md", "CHANGELOG.md", "CONTRIBUTING.md"];
    for entry in ["src", "crates", "ui", "docs", "clients"].iter().chain(&pages) {
        collect_files(Path::new(ROOT).join(entry), &mut paths);
    }
    let (mut problems, mut texts) = (Vec::new(), 0);
    for path in paths {
        let name = path.strip_prefix(ROOT).unwrap().to_str().unwrap().replace('\\', "/");
        let Some(select) = selector(&name) else { continue };
        let source = fs::read_to_string(&path).unwrap();
        let ranges = select(&source);
        texts += ranges.len();
        problems.extend(violations(&source, &ranges).iter().map(|problem| format!("{name}:{problem}")));
    }
    assert!(texts > 3_000, "only {texts} texts were found");
    assert!(problems.is_empty(), "nonstandard terms:\n{}", problems.join("\n"));
}

#[test]
fn only_user_facing_text_is_reported() {
    let rust = r##"// "in vain"
        let (quote, mend) = ('"', lock.expect("in vain"));
        fn f<'a>(_: &'a str) { warn!("a recommended \"commend\", consumed In \
            vain"); }
        r#"a "mishap" "#;
#[cfg(test)]
mod tests { "in vain" }"##;
    assert_eq!(
        violations(rust, &rust_literals(rust)),
        [r#"3: replace "in vain" with: failed"#, r#"5: replace "mishap" with: fault"#]
    );
    let script = "// in vain\nhtml`<b>${say`Go on there`}</b>`";
    assert_eq!(
        violations(script, &console_texts(script)),
        [r#"2: replace "go on there" with: reset offsets"#]
    );
    let page = "消费者组\n每个消费组";
    assert_eq!(violations(page, &whole_file(page)), [r#"2: replace "消费组" with: 消费者组"#]);
}

fn collect_files(path: PathBuf, files: &mut Vec<PathBuf>) {
    let name = path.file_stem().unwrap().to_string_lossy();
    if name.starts_with('.') || ["tests", "target", "vendor", "node_modules"].contains(&&*name) {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            collect_files(entry.unwrap().path(), files);
        }
    } else if path.is_file() {
        files.push(path);
    }
}

/// Finds the user-facing parts of a file.
type Selector = fn(&str) -> Vec<Range<usize>>;

fn selector(name: &str) -> Option<Selector> {
    match name.rsplit_once('.')?.1 {
        "rs" => Some(rust_literals),
        "js" if name.starts_with("ui/chinese") => Some(whole_file),
        "js" if name.starts_with("ui/") => Some(console_texts),
        "json" if name == "src/web/openapi.json" => Some(whole_file),
        "md" => Some(whole_file),
        _ => None,
    }
}

fn whole_file(source: &str) -> Vec<Range<usize>> {
    std::iter::once(0..source.len()).collect()
}

/// Returns the templates that are tagged with `say`, each up to its next backtick.
fn console_texts(source: &str) -> Vec<Range<usize>> {
    let starts = source.match_indices("say`").map(|(at, tag)| at + tag.len());
    starts.filter_map(|start| Some(start..start + source[start..].find('`')?)).collect()
}

/// Returns the string literals before a file's own tests, except those that only explain the code.
fn rust_literals(source: &str) -> Vec<Range<usize>> {
    let source = source.split("\nmod tests {").next().unwrap();
    let (bytes, mut literals, mut at) = (source.as_bytes(), Vec::new(), 0);
    while at < bytes.len() {
        match &bytes[at..] {
            [b'/', b'/', ..] => at += source[at..].find('\n').unwrap_or(bytes.len()),
            [b'\'', b'"', b'\'', ..] => at += 3,
            [b'\'', b'\\', _, b'\'', ..] => at += 4,
            [b'"', ..] => {
                let before = source[..at].trim_end_matches('#');
                let is_raw = before.ends_with('r');
                let closing = format!("\"{}", &source[before.len()..at]);
                let mut end = at + 1;
                while end < bytes.len() && !bytes[end..].starts_with(closing.as_bytes()) {
                    end += if bytes[end] == b'\\' && !is_raw { 2 } else { 1 };
                }
                if !before.trim_end().ends_with(".expect(") {
                    literals.push(at + 1..end.min(bytes.len()));
                }
                at = end + closing.len();
            }
            _ => at += 1,
        }
    }
    literals
}

/// Returns the line and the correction for each listed phrase within `ranges`.
fn violations(source: &str, ranges: &[Range<usize>]) -> Vec<String> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let mut found = Vec::new();
    for range in ranges {
        // Joins the lines, so that a phrase is also found across a line break.
        let (mut text, mut line_starts) = (String::new(), Vec::new());
        for line in source[range.clone()].lines() {
            line_starts.push(text.len());
            text += &line.trim_end_matches('\\').trim().to_ascii_lowercase();
            text.push(' ');
        }
        for (term, phrases) in TERMS {
            for (at, phrase) in phrases.iter().flat_map(|phrase| text.match_indices(*phrase)) {
                let in_word =
                    text[..at].ends_with(is_letter) || text[at + phrase.len()..].starts_with(is_letter);
                if !in_word || !phrase.is_ascii() {
                    let line = source[..range.start].matches('\n').count()
                        + line_starts.partition_point(|start| *start <= at);
                    found.push(format!("{line}: replace \"{phrase}\" with: {term}"));
                }
            }
        }
    }
    found
}
