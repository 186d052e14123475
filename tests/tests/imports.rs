//! No circle of imports crosses the top-level modules of `node`, so that each can be read without those above it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_tests::root;

use crate::architecture::rust_files;

/// For each top-level module, the others that it names.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// The words and signs of a source file, without its comments.
fn tokens(text: &str) -> Vec<&str> {
    let is_sign = |c: char| !c.is_alphanumeric() && c != '_';
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let pieces = code.flat_map(|line| line.split_inclusive(is_sign));
    let split = pieces.map(|piece| piece.split_at(piece.trim_end_matches(is_sign).len()));
    split.flat_map(<[&str; 2]>::from).filter(|token| !token.trim().is_empty()).collect()
}

/// The names of the crate's root that a file uses, by `crate::` or by `super::`. Its module is `depth` levels down.
fn named(text: &str, depth: usize) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    // Rustfmt ends an inline module with the first closing brace in column 0.
    let mut parts = vec![];
    let mut rest = text;
    while let Some((before, inline)) = rest.split_once("\nmod tests {") {
        let (inline, after) = inline.split_once("\n}").unwrap_or((inline, ""));
        parts.extend([(before, depth), (inline, depth + 1)]);
        rest = after;
    }
    parts.push((rest, depth));
    for (text, depth) in parts {
        let (tokens, up) = (tokens(text), ["super", ":", ":"].repeat(depth));
        for at in 0..tokens.len() {
            let rest = &tokens[at..];
            let path = rest.strip_prefix(&["crate", ":", ":"]).or(rest.strip_prefix(&up[..]));
            let Some(path) = path else { continue };
            let mut braces = 0;
            for (token, before) in path.iter().zip(["{"].iter().chain(path)) {
                match (*token, *before) {
                    ("{", _) => braces += 1,
                    ("}", _) => braces -= 1,
                    (name, "{" | ",") if braces <= 1 => drop(names.insert(name.to_owned())),
                    _ => {}
                }
                if braces == 0 {
                    break;
                }
            }
        }
    }
    names
}

/// A circle that `path` leads to, with its first module repeated at the end.
fn circle<'a>(graph: &'a Graph, path: &[&'a str], done: &mut BTreeSet<&'a str>) -> Option<String> {
    let (last, before) = path.split_last()?;
    if let Some(start) = before.iter().position(|module| module == last) {
        return Some(path[start..].join(" -> "));
    }
    let next = graph.get(*last).filter(|_| done.insert(last))?;
    next.iter().find_map(|next| circle(graph, &[path, &[next.as_str()]].concat(), done))
}

fn any_circle(graph: &Graph) -> Option<String> {
    graph.keys().find_map(|first| circle(graph, &[first], &mut BTreeSet::new()))
}

#[test]
fn the_modules_of_node_import_each_other_in_no_circle() {
    let src = root().join("crates/node/src");
    let mut files = Vec::new();
    for file in rust_files(&src).into_iter().filter(|file| *file != src.join("lib.rs")) {
        let path = file.strip_prefix(&src).expect("a source").with_extension("");
        let path = path.to_str().expect("UTF-8").trim_end_matches("/mod");
        let text = std::fs::read_to_string(&file).expect("a source file can be read");
        let top = path.split('/').next().expect("a module").to_owned();
        files.push((top, named(&text, path.split('/').count())));
    }
    let mut graph: Graph = files.iter().map(|(top, _)| (top.clone(), BTreeSet::new())).collect();
    for (top, names) in files {
        // The root re-exports only names of the module `node`.
        let module = |name| if graph.contains_key(&name) { name } else { "node".to_owned() };
        let others: Vec<_> = names.into_iter().map(module).filter(|name| *name != top).collect();
        graph.entry(top).or_default().extend(others);
    }
    assert!(graph["node"].contains("groups"), "{graph:?}");
    assert_eq!(any_circle(&graph), None);
}

#[test]
fn every_form_of_import_counts_and_a_circle_is_named() {
    let text = "use crate::{a, b::{x, y}, c::z};\n// crate::x\nuse super::{x, y};\nfn f() { super::super::d::x() }\n\
                mod tests {\n    use super::super::x;\n    use super::super::super::e;\n}\n";
    assert_eq!(Vec::from_iter(named(text, 2)), ["a", "b", "c", "d", "e"]);
    let arrows = [("a", "b"), ("b", "c"), ("c", "b")];
    let graph = arrows.map(|(from, to)| (from.to_owned(), [to.to_owned()].into())).into();
    assert_eq!(any_circle(&graph).as_deref(), Some("b -> c -> b"));
}
