//! The documents: the files that they name exist, and the commands they show are commands.

use quorate_tests::prelude::*;

/// The files with these extensions in the project's root and below these folders.
fn files(folders: &[&str], extensions: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut dirs: Vec<_> = folders.iter().map(|name| root().join(name)).chain([root()]).collect();
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(&dir).expect("a directory of the project") {
            let path = entry.expect("an entry").path();
            if path.is_dir() && dir != root() {
                dirs.push(path);
            } else if path.extension().is_some_and(|e| extensions.iter().any(|wanted| e == *wanted))
            {
                found.push(path);
            }
        }
    }
    found
}

/// Every Markdown file of the project.
fn documents() -> Vec<PathBuf> {
    files(&["docs"], &["md"])
}

#[test]
fn no_text_cites_a_source_that_readers_lack() {
    let folders = ["crates", "docs", "tests/src", "tests/tests", "web/src"];
    for path in
        files(&folders, &["md", "rs", "ts", "tsx"]).iter().filter(|path| !path.ends_with(file!()))
    {
        let text = std::fs::read_to_string(path).expect("a file can be read").to_lowercase();
        let mut marks = text.split("`[").skip(1).filter_map(|rest| Some(rest.split_once("]`")?.0));
        let is_section =
            |mark: &&str| mark.strip_prefix('r').unwrap_or(mark).parse::<f32>().is_ok();
        assert_eq!(marks.find(is_section), None, "{} cites a section", path.display());
        // In a document, "the reference" is docs/reference.
        let is_code = path.extension().is_some_and(|e| e != "md");
        let cites = text.replace('_', " ").contains("seed 00")
            || (is_code && text.contains("the reference"));
        assert!(!cites, "{}: name quorum, CCF or a page of the manual", path.display());
    }
}

#[test]
fn files_named_in_documents_exist() {
    let mut checked = 0;
    for document in documents() {
        let text = std::fs::read_to_string(&document).expect("a document can be read");
        for name in text.split('`').skip(1).step_by(2) {
            let ours = ["crates/", "docs/", "vectors/"].iter().any(|p| name.starts_with(p));
            let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
            if ours && plain {
                assert!(root().join(name).exists(), "{} names {name}", document.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 20, "only {checked} files were found");
}

#[test]
fn the_recipe_for_a_new_value_quotes_real_code() {
    let read = |path| std::fs::read_to_string(path).expect("a text");
    let sources = String::from_iter(files(&["crates"], &["rs"]).into_iter().map(read));
    let page = read(root().join("ARCHITECTURE.md"));
    let quotes = Vec::from_iter(page.split("   ```").skip(1).step_by(2));
    assert_eq!(quotes.len(), 4);
    for line in quotes.iter().flat_map(|quote| quote.lines().skip(1)) {
        assert!(sources.contains(line.trim()), "no source has {line}");
    }
}

/// The commands of code blocks and of `code` that begin with `quorate`.
fn commands(text: &str) -> Vec<Vec<String>> {
    let starts = text.match_indices("quorate ").filter(|(at, _)| {
        let before = text[..*at].chars().next_back();
        matches!(before, Some('`' | '\n' | ' ')) && !text[at + 8..].starts_with('-')
    });
    starts
        .filter_map(|(at, _)| {
            let words = text[at..].split(['\n', '`', '"', '\'', '|']).next()?.split_whitespace();
            let words = words.skip(1).take_while(|w| w.chars().all(|c| c.is_ascii_lowercase()));
            Some(words.map(str::to_owned).collect())
        })
        .filter(|words: &Vec<String>| !words.is_empty())
        .collect()
}

#[test]
fn commands_of_the_readme_and_the_pages_for_users_are_commands() {
    let mut checked = std::collections::BTreeSet::new();
    for name in [
        "README.md",
        "docs/reference/ledger-format.md",
        "docs/use/backup.md",
        "docs/use/bft-groups.md",
        "docs/use/bulk.md",
        "docs/use/cft-groups.md",
        "docs/use/consortium.md",
        "docs/use/database.md",
        "docs/use/first-group.md",
        "docs/use/from-quorum.md",
        "docs/use/health.md",
        "docs/use/history.md",
        "docs/use/incidents.md",
        "docs/use/losses.md",
        "docs/use/memory.md",
        "docs/use/monitoring.md",
        "docs/use/parallel-chains.md",
        "docs/use/postgres-audit.md",
        "docs/use/postgres.md",
        "docs/use/producers.md",
        "docs/use/proxy.md",
        "docs/use/choosing.md",
        "docs/use/receipts.md",
        "docs/use/running-nodes.md",
        "docs/use/tls.md",
        "docs/use/tokens.md",
        "docs/use/two-machines.md",
        "docs/use/update.md",
        "docs/use/witnesses.md",
    ] {
        let text = std::fs::read_to_string(root().join(name)).expect("a document can be read");
        for words in commands(&text) {
            let first = words[0].as_str();
            // A sentence may go on behind a command, so only as many words as name one.
            let groups = "node bootstrap group trx block consensus keys seed verify bench member kv tx witness proposal";
            let count = if groups.split(' ').any(|group| group == first) { 2 } else { 1 };
            if words.len() < count || !checked.insert(words[..count].to_vec()) {
                continue;
            }
            let mut arguments: Vec<&str> = words[..count].iter().map(String::as_str).collect();
            arguments.push("--help");
            let output = quorate(&arguments);
            assert!(output.status.success(), "{name} shows `quorate {}`", words.join(" "));
        }
    }
    assert!(checked.len() > 10, "only {checked:?} were found");
}
