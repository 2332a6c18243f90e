//! The stable codes of errors and findings: each has one template, and `docs/reference/error-codes.md` lists them all.
//!
//! Scans the product's sources for `coded!`. `UPDATE_DOCS=1` rewrites the page.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::web;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const PAGE: &str = "docs/reference/error-codes.md";
const INTRODUCTION: &str = r#"# Error codes

Every error response of the HTTP API and every doctor finding has a `code` and `params` beside its English `detail`.
Programs should compare the code: a released code keeps its meaning and its parameters, but the English wording may change.

```json
{"code": "too-many-faults", "params": {"max": 1000}, "detail": "a server has at most 1000 faults; remove one first"}
```

`{name}` in a template stands for `params.name`. A parameter is a string, a number, null for a clause that is left out, or
another object with `code`, `params` and `detail`. Some codes occur only nested in this way.

This page is generated from the sources by `UPDATE_DOCS=1 cargo test --test it error_codes`.

| Code | English template |
|---|---|
"#;

/// One use of `coded!`.
struct Use {
    file: PathBuf,
    code: String,
    template: String,
}

/// The compiler checks that a use lists exactly its template's parameters, so one template means one set of them.
#[test]
fn each_code_has_one_template() {
    let uses = uses();
    assert!(uses.len() > 300, "only {} uses were found", uses.len());
    let mut first_uses: BTreeMap<&str, &Use> = BTreeMap::new();
    let mut conflicts = Vec::new();
    for this in &uses {
        let first = *first_uses.entry(&this.code).or_insert(this);
        if first.template != this.template {
            conflicts.push(format!("{}: {} and {}", this.code, first.file.display(), this.file.display()));
        }
    }
    assert!(conflicts.is_empty(), "codes with several templates:\n{}", conflicts.join("\n"));
}

#[test]
fn codes_are_kebab_case() {
    let is_word = |word: &str| {
        !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    };
    for Use { file, code, .. } in uses() {
        assert!(code.split('-').all(is_word), "{code:?} in {}", file.display());
    }
}

#[test]
fn the_reference_lists_every_code() {
    let rows: BTreeSet<_> = uses().into_iter().map(|it| (it.code, it.template)).collect();
    let mut page = INTRODUCTION.to_owned();
    for (code, template) in rows {
        let text = template.replace("{{", "{").replace("}}", "}").replace('\n', " ").replace('|', "\\|");
        let (open, close) = if text.contains('`') { ("`` ", " ``") } else { ("`", "`") };
        writeln!(page, "| `{code}` | {open}{text}{close} |").unwrap();
    }
    let path = Path::new(ROOT).join(PAGE);
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let committed = fs::read_to_string(path).unwrap_or_default().replace("\r\n", "\n");
    assert!(committed == page, "{PAGE} is stale; run UPDATE_DOCS=1 cargo test --test it error_codes");
}

/// The broker's refusals keep their own codes on the way to an HTTP response.
#[tokio::test]
async fn refusals_arrive_with_their_codes() {
    let rig = web::rig().await;
    for (method, path, body, code) in [
        ("PUT", "topics/a.b", "{}", "name-illegal"),
        ("POST", "messages", r#"{"topic": "T", "body": "x", "delay": "300d"}"#, "timer-delay-illegal"),
        ("POST", "messages", r#"{"topic": "SCHEDULE_TOPIC_XXXX", "body": "x"}"#, "topic-send-forbidden"),
        ("POST", "messages", r#"{"topic": "T", "bod": "x"}"#, "error-at-line"),
    ] {
        let (_, problem) = web::change(&rig.server, method, &format!("/api/v1/{path}"), body).await;
        assert_eq!(serde_json::from_str::<Value>(&problem).unwrap()["code"], code, "{problem}");
    }
}

#[tokio::test]
async fn findings_have_codes_beside_their_sentences() {
    let rig = web::rig().await;
    web::post(&rig.server, "/api/v1/messages", r#"{"topic": "orders", "body": "x"}"#).await;
    web::post(&rig.server, "/api/v1/await", r#"{"topic": "orders", "count": 1, "timeout": "20s"}"#).await;
    let finding = &web::json(&rig.server, "/api/v1/doctor").await["findings"][0];
    let messages = json!({"code": "count-one-message", "params": {}, "detail": "1 message"});
    assert_eq!(finding["code"], "unread-topic");
    assert_eq!(finding["params"], json!({"topic": "orders", "messages": messages}));
    assert_eq!(finding["subject_text"]["params"], json!({"topic": "orders"}));
    assert_eq!(finding["remedy_text"]["detail"], finding["remedy"]);
}

fn uses() -> Vec<Use> {
    let mut uses = Vec::new();
    let mut paths = vec![Path::new(ROOT).join("src"), Path::new(ROOT).join("crates")];
    while let Some(path) = paths.pop() {
        if path.file_stem().is_some_and(|name| name == "tests" || name == "target") {
            continue;
        }
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).unwrap();
            let lines = source.lines().take_while(|line| *line != "mod tests {");
            let product: Vec<_> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            for arguments in product.join("\n").split("coded!(").skip(1) {
                let literals = || {
                    let (code, rest) = string_literal(arguments)?;
                    Some((code, string_literal(rest.trim_start().strip_prefix(',')?)?.0))
                };
                if !arguments.starts_with('@') {
                    let (code, template) = literals().unwrap_or_else(|| {
                        panic!("{}: coded! needs two plain string literals", path.display())
                    });
                    uses.push(Use { file: path.clone(), code, template });
                }
            }
        }
    }
    uses
}

/// Returns the value of the string literal at the start of `source`, and the source after it.
fn string_literal(source: &str) -> Option<(String, &str)> {
    let mut chars = source.trim_start().strip_prefix('"')?.chars();
    let mut value = String::new();
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => match chars.next()? {
                '\n' => chars = chars.as_str().trim_start().chars(),
                'n' => value.push('\n'),
                escaped @ ('"' | '\'' | '\\') => value.push(escaped),
                _ => return None,
            },
            other => value.push(other),
        }
    }
}
