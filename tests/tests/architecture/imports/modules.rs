//! Reads the modules of a crate, and finds the module that each path in them names.
//!
//! A path is followed through imports and re-exports, also those with `*`, to the module that defines its item. An
//! arrow without a path stays unseen: a call of a method, an `impl`, or what a parent's own items do for its children.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::Code;
use super::tokens::Token::{self, Group, Sign, Text, Word};
use super::tokens::tokens;

/// For each module of a folder, the others that it imports, each with a file and a path that does so.
pub type Arrows = BTreeMap<String, BTreeMap<String, String>>;

/// The segments of a path. Those of a module begin below `crate`.
type Segments = Vec<String>;

/// Gives the text of a file, by its path below `src`.
type Files<'a> = &'a dyn Fn(&Path) -> Option<String>;

#[derive(Default)]
struct Module {
    file: PathBuf,
    is_test: bool,
    /// The names of the items that it defines.
    items: BTreeSet<String>,
    /// The path behind each name that it imports.
    imports: BTreeMap<String, Segments>,
    /// The paths from which it imports `*`.
    globs: Vec<Segments>,
    /// Each path in it, and whether that is under `#[cfg(test)]`.
    paths: BTreeSet<(Segments, bool)>,
}

/// All modules of a crate.
#[derive(Default)]
pub struct Crate(BTreeMap<Segments, Module>);

/// The place of some tokens in a crate.
#[derive(Clone)]
struct Place<'a> {
    files: Files<'a>,
    module: Segments,
    file: PathBuf,
    /// The folder with the files of the module's children.
    folder: PathBuf,
    is_test: bool,
    /// Whether the tokens are within an item of the module.
    is_inner: bool,
}

impl Crate {
    /// Reads `lib.rs` and all modules that it declares.
    pub fn read(files: Files<'_>) -> Self {
        let (mut all, module, file, folder) = (Self::default(), vec![], "lib.rs".into(), "".into());
        all.read_module(
            &Place { files, module, file, folder, is_test: false, is_inner: false },
            None,
        );
        all
    }

    /// Reads a module from its file, unless it is `inline`.
    fn read_module(&mut self, place: &Place<'_>, inline: Option<&[Token<'_>]>) {
        let module =
            Module { file: place.file.clone(), is_test: place.is_test, ..Module::default() };
        self.0.insert(place.module.clone(), module);
        if let Some(tokens) = inline {
            return self.scan(place, tokens);
        }
        let text = (place.files)(&place.file);
        let mut text =
            text.as_deref().unwrap_or_else(|| panic!("{} is missing", place.file.display()));
        self.scan(place, &tokens(&mut text));
        assert!(text.is_empty(), "the brackets of {} do not match", place.file.display());
    }

    fn scan(&mut self, outer: &Place<'_>, mut rest: &[Token<'_>]) {
        // Attributes set these two for one item.
        let (mut is_test, mut other_file) = (outer.is_test, None);
        while let [first, after @ ..] = rest {
            let module = self.0.get_mut(&outer.module).expect("`read_module` has added it");
            let mut ends_item = matches!(first, Sign(";" | ",") | Group('{', _));
            rest = match (first, after) {
                (Sign("#"), [Group('[', attribute), after @ ..]) => {
                    match &attribute[..] {
                        [Word("cfg"), Group(_, condition)] => is_test |= needs_test(condition),
                        [Word("path"), _, Text(file)] => other_file = Some(*file),
                        _ => {}
                    }
                    after
                }
                (Word("mod"), [Word(name), body, after @ ..]) => {
                    let inline = if let Group(_, tokens) = body { Some(&tokens[..]) } else { None };
                    let place = outer.child(name, inline.is_some(), other_file);
                    self.read_module(&Place { is_test, ..place }, inline);
                    ends_item = true;
                    after
                }
                (Word("use"), [Word(_) | Sign("$") | Group('{', _), ..]) => {
                    let end = after.iter().position(|token| *token == Sign(";")).expect("a `;`");
                    module.import(&[], &after[..end], is_test);
                    &after[end..]
                }
                (Word(keyword), [Word(name), after @ ..])
                    if DEFINING.contains(keyword) && !matches!(*name, "fn" | "crate" | "super") =>
                {
                    module.items.extend((!outer.is_inner).then(|| (*name).to_owned()));
                    after
                }
                // A field, a method, or the rest of a path that begins with a type in angle brackets.
                (Sign("." | "::"), [Word(_), after @ ..])
                    if !matches!(after, [Sign("::"), Word(_), ..]) =>
                {
                    after
                }
                (Word(word), mut after) => {
                    let mut path = vec![(*word).to_owned()];
                    while let [Sign("::"), Word(next), further @ ..] = after {
                        path.push((*next).to_owned());
                        after = further;
                    }
                    // A lone word in lower case may be a variable with the name of a module or function.
                    let is_called = matches!(after, [Group('(', _) | Sign("::" | "!"), ..]);
                    if path.len() > 1 || is_called || word.starts_with(char::is_uppercase) {
                        module.paths.insert((path, is_test));
                    }
                    after
                }
                (Group(_, tokens), _) => {
                    self.scan(&Place { is_test, is_inner: true, ..outer.clone() }, tokens);
                    after
                }
                _ => after,
            };
            if ends_item {
                (is_test, other_file) = (outer.is_test, None);
            }
        }
    }

    /// The arrows between the modules of a folder, which is written like `/chain/block`.
    pub fn arrows(&self, folder: &str, code: Code) -> Arrows {
        let parent = Vec::from_iter(folder.split('/').skip(1).map(str::to_owned));
        let child = |module: &[String]| module.strip_prefix(&parent[..])?.first().cloned();
        let counts = |is_test: bool| !is_test || code == Code::WithTests;
        let mut arrows = Arrows::new();
        for (name, module) in self.0.iter().filter(|(_, module)| counts(module.is_test)) {
            let Some(from) = child(name) else { continue };
            let imported = arrows.entry(from.clone()).or_default();
            for (path, _) in module.paths.iter().filter(|(_, is_test)| counts(*is_test)) {
                let mut search = Search { all: self, open: BTreeSet::new(), passed: Vec::new() };
                let end =
                    search.follow(name, path).map(|(Named::Module(end) | Named::Item(end))| end);
                let named = search.passed.iter().chain(&end).filter_map(|module| child(module));
                for to in named.filter(|to| *to != from) {
                    let place = || format!("{}: {}", module.file.display(), path.join("::"));
                    imported.entry(to).or_insert_with(place);
                }
            }
        }
        arrows
    }
}

/// The keywords before the name of an item.
const DEFINING: [&str; 7] = ["const", "enum", "fn", "static", "struct", "trait", "type"];

/// Whether the condition of a `cfg` holds only in tests.
fn needs_test(condition: &[Token<'_>]) -> bool {
    match condition {
        [Word("all"), Group(_, parts)] => parts.contains(&Word("test")),
        _ => condition == [Word("test")],
    }
}

impl Place<'_> {
    /// The place of a child module. `other_file` is the value of its `#[path]`.
    fn child(&self, name: &str, is_inline: bool, other_file: Option<&str>) -> Self {
        let folder = self.folder.join(name);
        let (file, folder) = match other_file {
            _ if is_inline => (self.file.clone(), folder),
            Some(other) => (
                self.file.with_file_name(other),
                self.file.with_file_name(other).with_file_name(""),
            ),
            None if (self.files)(&folder.join("mod.rs")).is_some() => {
                (folder.join("mod.rs"), folder)
            }
            None => (folder.with_extension("rs"), folder),
        };
        let module = [&self.module[..], &[name.to_owned()]].concat();
        Self { module, file, folder, is_inner: false, ..*self }
    }
}

impl Module {
    /// Notes the tree of a `use` that follows the segments `before`.
    fn import(&mut self, before: &[String], tree: &[Token<'_>], is_test: bool) {
        let (mut path, mut alias) = (before.to_vec(), None);
        for (at, token) in tree.iter().enumerate() {
            match token {
                Group(_, trees) => {
                    let trees =
                        trees.split(|token| *token == Sign(",")).filter(|it| !it.is_empty());
                    return trees.for_each(|tree| self.import(&path, tree, is_test));
                }
                Word("self") if !path.is_empty() => {}
                Word(name) if tree[..at].ends_with(&[Word("as")]) => {
                    alias = Some((*name).to_owned())
                }
                Word("as") => {}
                Word(name) => path.push((*name).to_owned()),
                _ => {}
            }
        }
        if tree.ends_with(&[Sign("*")]) {
            self.globs.push(path.clone());
        } else if let Some(name) = alias.or_else(|| path.last().cloned()) {
            self.imports.insert(name, path.clone());
        }
        self.paths.insert((path, is_test));
    }
}

/// What a path names.
enum Named {
    Module(Segments),
    /// An item of this module.
    Item(Segments),
}

/// The search for what one path names.
struct Search<'a> {
    all: &'a Crate,
    /// The names that it is looking up, each with its module. Imports with `*` may form a circle.
    open: BTreeSet<(Segments, String)>,
    /// The modules through whose imports it has found the way.
    passed: Vec<Segments>,
}

impl Search<'_> {
    /// What a path in the module `from` names. `None` if that is not of this crate.
    fn follow(&mut self, from: &[String], path: &[String]) -> Option<Named> {
        let mut at = from.to_vec();
        for (n, name) in path.iter().enumerate() {
            match name.as_str() {
                "crate" => at.clear(),
                "super" => at.truncate(at.len().saturating_sub(1)),
                "self" => {}
                _ => match self.look_up(&at, name) {
                    Some(Named::Module(next)) => at = next,
                    // A macro or another crate defines the item.
                    None if n > 0 => return Some(Named::Item(at)),
                    item => return item,
                },
            }
        }
        Some(Named::Module(at))
    }

    /// What a name stands for in the module `at`.
    fn look_up(&mut self, at: &[String], name: &str) -> Option<Named> {
        let (module, child) = (&self.all.0[at], [at, &[name.to_owned()]].concat());
        if self.all.0.contains_key(&child) {
            return Some(Named::Module(child));
        }
        if module.items.contains(name) {
            return Some(Named::Item(at.to_vec()));
        }
        let question = (at.to_vec(), name.to_owned());
        if !self.open.insert(question.clone()) {
            return None;
        }
        let found = match module.imports.get(name) {
            Some(path) => self.follow(at, path),
            None => module.globs.iter().find_map(|glob| match self.follow(at, glob)? {
                Named::Module(source) => self.look_up(&source, name),
                Named::Item(_) => None,
            }),
        };
        self.open.remove(&question);
        self.passed.extend(found.is_some().then_some(question.0));
        found
    }
}
