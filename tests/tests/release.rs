//! The version names the commit, wherever the sources come from and wherever users look.

// A crate of macros cannot export functions.
#[path = "../../crates/commit/src/source.rs"]
mod source;

use quorate_cli::output::text;
use quorate_tests::prelude::*;

#[test]
fn clones_worktrees_and_archives_know_their_commit() {
    let dir = tempfile::tempdir().expect("a directory");
    let shell = |script: &str| {
        let mut command = Command::new("sh");
        command.env_clear().env("PATH", std::env::var_os("PATH").expect("a path"));
        let output = command.args(["-ec", script]).current_dir(&dir).output().expect("a shell");
        assert!(output.status.success(), "{output:?}");
        output.printed().trim().to_owned()
    };
    let describe = |path: &str| source::describe(&dir.path().join(path));
    std::fs::copy(root().join(".gitattributes"), dir.path().join(".gitattributes"))
        .expect("a file");
    let first = shell(
        "mkdir -p crates/commit archive copy; echo '$Format:%ct %H$' >crates/commit/archived.txt
         git init -q; git config user.name a; git config user.email a@example.org
         git add .; git commit -qm first; git worktree add -q tree; git pack-refs --all
         git archive HEAD | tar -xC archive; cp -r crates copy; git log --format='%ct %H'",
    );
    assert_eq!(describe("copy").0, "", "the surrounding repository is not that of the copy");
    assert_eq!(describe("archive").0, first);
    for tree in ["tree", "."] {
        let (found, watched) = describe(tree);
        assert_eq!(found, first);
        let read = |file: &PathBuf| std::fs::read(file).ok();
        let before: Vec<_> = watched.iter().map(read).collect();
        shell(&format!("echo >>{tree}/crates/commit/archived.txt"));
        assert_eq!(describe(tree).0, format!("{first} modified"));
        let second =
            shell(&format!("cd {tree}; git commit -qam next; git log -1 --format='%ct %H'"));
        assert_eq!(describe(tree).0, second);
        assert!(watched.iter().map(read).ne(before), "cargo would miss the commit in {tree}");
    }
}

#[tokio::test]
async fn the_command_the_api_and_the_metrics_name_the_same_release() {
    let mut cluster = peers(1).await;
    let api = cluster.api("p1");
    let node = api.node().await.expect("it answers").json;
    let (release, commit) = (text(&node, "release"), text(&node, "commit"));
    assert_eq!(commit.is_empty(), source::describe(&root()).0.is_empty(), "{node}");
    assert!(release.contains(commit.get(..7).unwrap_or_default()), "{node}");
    assert!(text(&node, "node_version").ends_with(release), "{node}");
    // Tests run the program in the profile of `make demo`.
    let version = format!("quorate {release} ({})\n", quorate_node::release::QUICK_BUILD);
    assert_eq!(quorate(&["--version"]).printed(), version);
    let (_, metrics) = get(&api, "/metrics").await;
    let line = format!("quorate_build_info{{version={release:?},commit={commit:?}}} 1");
    assert!(metrics.contains(&line), "no {line}");
    cluster.stop().await;
}

#[test]
fn only_building_the_program_needs_cargo() {
    let setup = |what: &[&str]| {
        let mut script = Command::new("/bin/bash");
        script.arg(root().join(".ci/setup")).args(what).env("PATH", "/nowhere");
        script.output().expect("bash runs")
    };
    assert!(setup(&[]).status.success());
    assert!(String::from_utf8_lossy(&setup(&["build"]).stderr).contains("no cargo"));
}
