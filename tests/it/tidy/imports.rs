//! The direction of imports: layers in the root package, and no cycles anywhere. Cargo rules out cycles between packages.
//!
//! An import is a path in a `use` or in the code. Method calls are not imports, and a module may use its parent's own items.

use std::collections::{BTreeMap, BTreeSet};

use super::{module_of, product_lines, sources};

/// The top-level modules of the root package by layer, the lowest first; modules of one layer do not use each other.
const LAYERS: &[&[&str]] = &[
    &["changed_names", "collect", "joined"],
    &["config"],
    &["store"],
    &["ha", "raft"],
    &["namesrv"],
    &["broker"],
    &["inspect", "proxy"],
    &["metrics"],
    &["web"],
    &["server"],
    &["server_file", "testing"],
    &["runner"],
    &["cli", "deprecated"],
    &["main"],
];

/// A path that begins with its package.
type Module = Vec<String>;
/// For each module, the siblings that it or its descendants import.
type Graph = BTreeMap<Module, BTreeSet<Module>>;

#[test]
fn imports_point_downwards() {
    let layer = |module: &Module| {
        let found = LAYERS.iter().position(|layer| layer.contains(&&*module[1]));
        found.unwrap_or_else(|| panic!("{} is in no layer", module[1]))
    };
    let graph = graph(&code());
    let top = graph.iter().filter(|(module, _)| module.len() == 2 && module[0] == "root");
    let edges: Vec<_> = top.flat_map(|(user, used)| used.iter().map(move |used| (user, used))).collect();
    assert!(edges.len() > 20, "only {} imports found", edges.len());
    let wrong: Vec<_> = edges.into_iter().filter(|(user, used)| layer(used) >= layer(user)).collect();
    assert!(wrong.is_empty(), "imports from the same or a higher layer: {wrong:?}");
}

#[test]
fn no_modules_import_each_other() {
    let cycles = in_cycles(&graph(&code()));
    assert!(cycles.is_empty(), "in an import cycle: {cycles:#?}");
}

/// The check sees nested lists, paths in code, descendants, and names that a parent re-exports.
#[test]
fn cycles_are_found() {
    let code = [
        ("p", "mod a; use c::Three;"),
        ("p/a", "use super::{b::{One, Two as Other}, d};"),
        ("p/b", ""),
        ("p/b/inner", "fn f() { crate::Three::new() }"),
        ("p/c", "use crate::a::*;"),
        ("p/d", "pub(in crate::a) fn f() {}"),
    ];
    let code = code.map(|(module, code)| (module.split('/').map(str::to_owned).collect(), code.to_owned()));
    assert_eq!(in_cycles(&graph(&code.into())), ["p::a", "p::b", "p::c"]);
}

/// Returns the product code of each module, without comments.
fn code() -> BTreeMap<Module, String> {
    let code = |(path, text): (std::path::PathBuf, String)| {
        let lines = product_lines(&path, &text).into_iter().map(|(_, line)| line.split("//").next().unwrap());
        (module_of(&path), lines.collect::<Vec<_>>().join("\n"))
    };
    sources().into_iter().map(code).collect()
}

fn graph(code: &BTreeMap<Module, String>) -> Graph {
    let absolute = |module: &Module, path: &str| -> Option<Module> {
        let mut parts = path.split("::").map(str::to_owned).peekable();
        let mut base = module.clone();
        match &**parts.peek()? {
            "crate" => base.truncate(1),
            "self" | "super" => {}
            child if code.contains_key(&[module, &[child.to_owned()][..]].concat()) => {}
            _ => return None,
        }
        while let Some(keyword) = parts.next_if(|part| ["crate", "self", "super"].contains(&&**part)) {
            base.truncate(base.len() - usize::from(keyword == "super"));
        }
        Some(base.into_iter().chain(parts).collect())
    };
    let imports: BTreeMap<&Module, Vec<Module>> = code
        .iter()
        .map(|(module, code)| {
            (module, paths(code).iter().filter_map(|path| absolute(module, path)).collect())
        })
        .collect();
    let mut graph = Graph::new();
    for (user, paths) in &imports {
        for used in paths.iter().map(|path| defining_module(path, &imports)) {
            let common = user.iter().zip(used).take_while(|(one, other)| one == other).count();
            if common < user.len() && common < used.len() {
                graph.entry(user[..=common].to_vec()).or_default().insert(used[..=common].to_vec());
            }
        }
    }
    graph
}

/// Returns the module in which the item of a path is defined, following re-exports to descendants.
fn defining_module<'a>(path: &'a [String], imports: &'a BTreeMap<&Module, Vec<Module>>) -> &'a [String] {
    let length = (1..=path.len()).rfind(|length| imports.contains_key(&path[..*length].to_vec())).unwrap();
    let module = &path[..length];
    let is_source = |other: &&Module| {
        other.starts_with(module) && other.len() > length + 1 && other.last() == path.get(length)
    };
    match imports[&module.to_vec()].iter().find(is_source) {
        Some(source) if source != path => defining_module(source, imports),
        _ => module,
    }
}

/// Returns the paths in code, with the lists of `use` expanded.
fn paths(code: &str) -> Vec<String> {
    let code = code.replace("pub(in crate::", "pub(in ").replace("pub(in super::", "pub(in ");
    let (mut paths, mut prefixes, mut word) = (Vec::new(), Vec::<String>::new(), String::new());
    for letter in code.chars() {
        if letter.is_alphanumeric() || matches!(letter, '_' | ':') {
            word.push(letter);
            continue;
        }
        let path = prefixes.last().cloned().unwrap_or_default() + &word;
        if letter == '{' && word.ends_with("::") {
            prefixes.push(path);
        } else if !word.is_empty() && path.contains("::") {
            paths.push(path.trim_end_matches("::self").trim_end_matches(':').to_owned());
        }
        if letter == '}' {
            prefixes.pop();
        }
        word.clear();
    }
    paths
}

/// Returns the modules that import themselves through others.
fn in_cycles(graph: &Graph) -> Vec<String> {
    let reaches_itself = |start: &&Module| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![*start]);
        while let Some(module) = next.pop() {
            next.extend(graph.get(module).into_iter().flatten().filter(|used| seen.insert(*used)));
        }
        seen.contains(start)
    };
    graph.keys().filter(reaches_itself).map(|module| module.join("::")).collect()
}
