//! Checks the Markdown pages against the tree: examples, links, anchors, and the names in `docs/design.md`.

use std::fs;
use std::path::{Path, PathBuf};

use super::{rust_files, sources};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Returns the path and text of every page.
fn pages() -> Vec<(PathBuf, String)> {
    let folders = [
        "",
        "docs",
        "docs/adr",
        "docs/reference",
        "clients/go",
        "clients/java",
        "clients/node",
        "clients/python",
        "tests/clients",
    ];
    let mut pages = Vec::new();
    for folder in folders {
        for entry in fs::read_dir(Path::new(ROOT).join(folder)).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "md") {
                let text = fs::read_to_string(&path).unwrap();
                pages.push((path, text));
            }
        }
    }
    pages
}

/// Returns a page without its fenced code blocks.
fn prose(text: &str) -> String {
    text.split("\n```").step_by(2).collect()
}

/// Returns the anchors that GitHub gives to a page's headings.
fn anchors(text: &str) -> Vec<String> {
    let mut anchors = Vec::new();
    for heading in prose(text).lines().filter(|line| line.starts_with('#')) {
        let mut anchor = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        anchors.push(anchor);
    }
    anchors
}

fn design() -> String {
    prose(&fs::read_to_string(Path::new(ROOT).join("docs/design.md")).unwrap())
}

/// An example marked `<!-- from FILE -->` is part of that file, which the tests run.
#[test]
fn examples_match_their_sources() {
    let mut examples = 0;
    for (page, text) in pages() {
        for part in text.split("<!-- from ").skip(1) {
            let (file, rest) = part.split_once(" -->\n```").unwrap();
            let (_, example) = rest.split_once('\n').unwrap();
            let (example, _) = example.split_once("\n```").unwrap();
            let source = fs::read_to_string(Path::new(ROOT).join(file)).unwrap();
            assert!(source.contains(example), "an example in {} differs from {file}", page.display());
            examples += 1;
        }
    }
    assert!(examples > 5, "only {examples} examples found");
}

/// Readers try both on one server, which rejects a second spelling if its volume ignores case.
#[test]
fn client_examples_do_not_respell_the_topic_of_the_readme() {
    let read = |page| fs::read_to_string(Path::new(ROOT).join(page)).unwrap();
    let (readme, examples) = (read("README.md"), read("docs/clients.md"));
    let topic = readme.split_once("\nrmq-lite send ").unwrap().1.split(' ').next().unwrap();
    let other = examples.split(['"', '\'']).find(|name| name.eq_ignore_ascii_case(topic) && *name != topic);
    assert_eq!(other, None);
}

#[test]
fn links_lead_to_existing_files_and_headings() {
    let mut broken = Vec::new();
    for (page, text) in pages() {
        for part in prose(&text).split("](").skip(1) {
            let link = part.split(')').next().unwrap();
            if link.contains("://") {
                continue;
            }
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_anchor = |text: String| anchors(&text).iter().any(|known| known == anchor);
            if !(target.exists() && (anchor.is_empty() || fs::read_to_string(&target).is_ok_and(has_anchor)))
            {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn anchors_follow_github() {
    let page = "# Java (gRPC)\n\n```sh\n# a comment\n```\n\n## `Node.js`\n## 安装\n";
    assert_eq!(anchors(page), ["java-grpc", "nodejs", "安装"]);
}

/// Every source file and `Type::function` in the design page exists.
#[test]
fn design_names_existing_code() {
    let files = [sources(), rust_files("tests/it")].concat();
    // The page leaves out `src`.
    let short = |path: &Path| path.iter().filter(|part| *part != "src").collect::<PathBuf>();
    let text = design();
    let mut missing = Vec::new();
    for name in text.split('`').skip(1).step_by(2) {
        let found = if let Some((owner, function)) = name.split_once("::") {
            let definitions = [format!("fn {function}("), format!("fn {function}<")];
            let defines =
                |code: &str| definitions.iter().any(|definition| code.contains(definition.as_str()));
            files.iter().any(|(_, code)| code.contains(owner) && defines(code))
        } else if Path::new(name).extension().is_some_and(|extension| extension == "rs") {
            files.iter().any(|(path, _)| short(path).ends_with(name))
        } else {
            true
        };
        if !found {
            missing.push(name);
        }
    }
    assert!(missing.is_empty(), "docs/design.md names code that does not exist: {missing:?}");
}

/// Each crate's row in the design page lists exactly the workspace crates that it depends on.
#[test]
fn design_lists_each_crates_dependencies() {
    let text = design();
    for entry in fs::read_dir(Path::new(ROOT).join("crates")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let manifest = fs::read_to_string(entry.path().join("Cargo.toml")).unwrap();
        let section = manifest.split("\n[").find(|section| section.starts_with("dependencies]")).unwrap();
        let used: Vec<&str> = section
            .lines()
            .filter_map(|line| line.strip_prefix("rmq-lite-")?.split(['.', ' ']).next())
            .collect();
        let start = format!("| `{name}` |");
        let row = text.lines().find(|line| line.starts_with(&start)).unwrap_or_default();
        let listed: Vec<&str> =
            row.split('|').nth(3).unwrap_or_default().split('`').skip(1).step_by(2).collect();
        assert!(!row.is_empty(), "docs/design.md has no row for the crate {name}");
        assert_eq!(listed, used, "the dependencies of {name} in docs/design.md");
    }
}
