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
    let folders =
        ["crates", "docs", "tests/src", "tests/tests", "web/src", "clients/typescript/src/verify"];
    for path in
        files(&folders, &["md", "rs", "ts", "tsx"]).iter().filter(|path| !path.ends_with(file!()))
    {
        let text = std::fs::read_to_string(path).expect("a file can be read").to_lowercase();
        let mut marks = text.split("`[").skip(1).filter_map(|rest| Some(rest.split_once("]`")?.0));
        let is_section =
            |mark: &&str| mark.strip_prefix('r').unwrap_or(mark).parse::<f32>().is_ok();
        assert_eq!(marks.find(is_section), None, "{} cites a section", path.display());
        // In a document, "the reference" is docs/reference. A detached value has one, too.
        let is_code = path.extension().is_some_and(|e| e != "md")
            && !utf8(path).contains("detached")
            && !text.contains("detached");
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

/// The anchor that a git host gives a heading.
fn anchor_of(heading: &str) -> String {
    let kept = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
    kept.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

#[test]
fn pages_that_messages_alerts_and_comments_name_exist() {
    let mut checked = 0;
    for path in files(&["crates", "deploy", "packaging"], &["rs", "yml", "yaml", "toml"]) {
        let text = std::fs::read_to_string(&path).expect("a file can be read");
        for (at, _) in text.match_indices("docs/") {
            let is_end = |c: char| !c.is_ascii_alphanumeric() && !"/.#_-".contains(c);
            let name = text[at..].split(is_end).next().unwrap_or_default().trim_end_matches('.');
            let (name, anchor) = name.split_once('#').unwrap_or((name, ""));
            if Path::new(name).extension().is_some_and(|it| it == "md") {
                let page = std::fs::read_to_string(root().join(name)).unwrap_or_default();
                let mut headings = page.lines().filter(|line| line.starts_with('#'));
                let exists = headings.any(|line| anchor.is_empty() || anchor_of(line) == anchor);
                assert!(exists, "{} names {name}#{anchor}", path.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 50, "only {checked} pages were found");
}

/// The first of the words that a new user should not need.
pub fn jargon_in(text: &str) -> Option<&str> {
    let is_jargon = |word: &&str| {
        ["format", "seed", "view"].contains(&word.to_lowercase().trim_end_matches('s'))
    };
    text.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c)).find(is_jargon)
}

#[test]
fn the_first_pages_need_no_words_of_the_protocols() {
    for page in files(&["docs/start", "docs/concepts"], &["md"]) {
        let text = std::fs::read_to_string(&page).expect("a page can be read");
        assert!(page.parent() == Some(&root()) || jargon_in(&text).is_none(), "{}", page.display());
    }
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
        // Outside code, the word is the product's name in a sentence.
        let is_code = text[..*at].matches('`').count() % 2 == 1;
        is_code && matches!(before, Some('`' | '\n' | ' ')) && !text[at + 8..].starts_with('-')
    });
    starts
        .filter_map(|(at, _)| {
            let words = text[at..].split(['\n', '`', '"', '\'', '|']).next()?.split_whitespace();
            // The service's user has the program's name.
            let words = words
                .skip_while(|w| *w == "quorate")
                .take_while(|w| w.chars().all(|c| c.is_ascii_lowercase()));
            Some(words.map(str::to_owned).collect())
        })
        .filter(|words: &Vec<String>| !words.is_empty())
        .collect()
}

#[test]
fn commands_of_the_readme_and_the_pages_for_users_are_commands() {
    let mut checked = std::collections::BTreeSet::new();
    for name in files(
        &[
            "docs/start",
            "docs/concepts",
            "docs/apps",
            "docs/govern",
            "docs/operate",
            "docs/older",
            "docs/origins",
            "docs/details",
        ],
        &["md"],
    ) {
        let text = std::fs::read_to_string(&name).expect("a document can be read");
        for words in commands(&text) {
            let first = words[0].as_str();
            // A sentence may go on behind a command, so only as many words as name one.
            let groups = "node bootstrap group trx block consensus keys seed verify member kv tx witness proposal";
            let count = if groups.split(' ').any(|group| group == first) { 2 } else { 1 };
            if words.len() < count || !checked.insert(words[..count].to_vec()) {
                continue;
            }
            let mut arguments: Vec<&str> = words[..count].iter().map(String::as_str).collect();
            arguments.push("--help");
            let output = quorate(&arguments);
            assert!(output.status.success(), "{name:?} shows `quorate {}`", words.join(" "));
        }
    }
    assert!(checked.len() > 10, "only {checked:?} were found");
}
