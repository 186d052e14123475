//! Runs the commands of docs/use/database.md and of the README's first screen, on free ports.

use quorate_tests::prelude::*;
use tempfile::TempDir;
use tokio::process::{Child, Command};

/// The two nodes of the tutorial.
struct Tutorial {
    nodes: Vec<Child>,
    dir: TempDir,
    /// The page's blocks of commands after those that start the nodes.
    blocks: Vec<String>,
}

impl Tutorial {
    async fn start() -> Self {
        let page = std::fs::read_to_string(root().join("docs/use/database.md")).expect("the page");
        let apis = [listener(), listener()].map(|(_, port)| format!("127.0.0.1:{port}"));
        let page = page
            .replace("127.0.0.1:8002", &apis[0])
            .replace("127.0.0.1:8003", &apis[1])
            .replace("tcp/7002", "tcp/0")
            .replace("tcp/7003", "tcp/0")
            .replace("quorate node run", "exec quorate node run --keystore-cost 4")
            .replace("# fails", "&& exit 1");
        let mut blocks = page.split("```").filter_map(|block| block.strip_prefix("sh\n"));
        let dir = tempfile::tempdir().expect("a directory");
        std::os::unix::fs::symlink(binary(), dir.path().join("quorate")).expect("a link");
        let mut this = Self { nodes: Vec::new(), dir, blocks: Vec::new() };
        for (api, block) in apis.iter().zip(&mut blocks) {
            let node = this.shell(block).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
            this.nodes.push(node.expect("a node"));
            let api = Api::new(api, None);
            wait("the node", || async { look(api.groups().await.map(Some)) }).await;
        }
        this.blocks = blocks.map(str::to_owned).collect();
        this
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.env_clear().env("PATH", format!("{}:/usr/bin:/bin", self.dir.path().display()));
        shell.args(["-ec", script]).current_dir(self.dir.path()).kill_on_drop(true);
        shell
    }

    async fn output(&self, script: &str) -> Output {
        self.shell(script).output().await.expect("a shell")
    }

    async fn stop_nodes(&mut self) {
        for node in &mut self.nodes {
            node.kill().await.expect("it ends");
        }
    }
}

#[tokio::test]
async fn the_commands_of_the_page_lead_to_a_proven_value() {
    let mut tutorial = Tutorial::start().await;
    let script = tutorial.blocks.concat();
    let (online, check) = script.trim_end().rsplit_once('\n').expect("several commands");
    let output = tutorial.output(&format!("{online}\necho \"$SEED\" > seed")).await;
    let errors = output.errors();
    assert!(output.status.success(), "{errors}");
    assert!(errors.contains("comparison") && errors.contains("can allow it"), "{errors}");
    tutorial.stop_nodes().await;
    for (value, holds) in [("paid", true), ("shipped", false)] {
        let check = format!("SEED=$(cat seed)\n{}", check.replace("paid", value));
        let output = tutorial.output(&check).await;
        assert_eq!(output.status.success(), holds, "{output:?}");
    }
}

/// Whether a printed line is the shown one. A word with `…` stands for any, and so does a block's number.
fn is_shown_as(printed: &str, shown: &str) -> bool {
    let [printed, shown] = [printed, shown].map(|line| line.split(' ').collect::<Vec<_>>());
    let is_free = |at: usize| shown[at].contains('…') || (at > 0 && shown[at - 1] == "block");
    printed.len() == shown.len()
        && (0..shown.len()).all(|at| printed[at] == shown[at] || is_free(at))
}

#[tokio::test]
async fn the_readme_shows_what_its_commands_print() {
    let readme = std::fs::read_to_string(root().join("README.md")).expect("the README");
    let example = readme.split("```").find_map(|block| block.strip_prefix("console\n"));
    let (commands, shown): (Vec<_>, Vec<_>) =
        example.expect("an example").lines().partition(|line| line.starts_with("$ "));
    let commands: Vec<_> = commands.iter().map(|line| &line[2..]).collect();
    let mut tutorial = Tutorial::start().await;
    let script = format!(
        "{{ {} }} > /dev/null\nexport QUORATE_GROUP=$GROUP\nexec 2>&1\n{}",
        tutorial.blocks[0],
        commands.join("\n")
    );
    let output = tutorial.output(&script).await;
    tutorial.stop_nodes().await;
    let printed = output.printed();
    assert!(output.status.success() && printed.lines().count() == shown.len(), "{output:?}");
    for (printed, shown) in printed.lines().zip(shown) {
        assert!(is_shown_as(printed, shown), "the README has {shown:?} for {printed:?}");
    }
}
