//! Runs the commands of docs/start/database.md and the example of the README, on free ports.

use quorate_client::calls::ledger::{Claimed, ProofRequest};
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::proofs::anchored::Claim;
use quorate_ledger::state::entry::ShownEntry;
use quorate_tests::prelude::*;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::strangers::{bytes_in, contains, signed_write};

use crate::documents::jargon_in;

/// The three nodes of the tutorial.
struct Tutorial {
    nodes: Vec<Child>,
    /// The API of Alice's node.
    alice: Api,
    dir: TempDir,
    /// The page's blocks of commands after those that start the nodes.
    blocks: Vec<String>,
}

impl Tutorial {
    async fn start() -> Self {
        let page =
            std::fs::read_to_string(root().join("docs/start/database.md")).expect("the page");
        let apis =
            [listener(), listener(), listener()].map(|(_, port)| format!("127.0.0.1:{port}"));
        let page = page
            .replace("127.0.0.1:8002", &apis[0])
            .replace("127.0.0.1:8003", &apis[1])
            .replace("127.0.0.1:8004", &apis[2])
            .replace("tcp/7002", "tcp/0")
            .replace("tcp/7003", "tcp/0")
            .replace("tcp/7004", "tcp/0")
            .replace("quorate node run", "exec quorate node run --keystore-cost 4")
            .replace("# fails", "&& exit 1");
        let mut blocks = page.split("```").filter_map(|block| block.strip_prefix("sh\n"));
        let dir = tempfile::tempdir().expect("a directory");
        std::os::unix::fs::symlink(binary(), dir.path().join("quorate")).expect("a link");
        let alice = Api::new(&apis[0], None);
        let mut this = Self { nodes: Vec::new(), alice, dir, blocks: Vec::new() };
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
        shell.env_clear().env("PATH", path_from(self.dir.path()));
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
    let output = tutorial
        .output(&format!(
            "{online}\nquorate group seed trade --api $ALICE > seed; echo $ANCHOR > anchor"
        ))
        .await;
    let errors = output.errors();
    assert!(output.status.success(), "{errors}");
    assert!(errors.contains("comparison") && errors.contains("can allow it"), "{errors}");
    assert_eq!(jargon_in(&(output.printed() + &errors)), None, "{output:?}");
    anchor_and_file_open_nothing_else(&tutorial).await;
    tutorial.stop_nodes().await;
    for (claim, holds) in
        [("1001 --value paid", true), ("1001 --value shipped", false), ("tracking/1001", false)]
    {
        let check = format!("ANCHOR=$(cat anchor)\n{}", check.replace("1001 --value paid", claim));
        let output = tutorial.output(&check).await;
        assert_eq!(output.status.success(), holds, "{output:?}");
        assert_eq!(jargon_in(&(output.printed() + &output.errors())), None, "{output:?}");
    }
}

/// The auditor reaches Alice's node, even without a token, and tries all that it has got as a key.
async fn anchor_and_file_open_nothing_else(tutorial: &Tutorial) {
    let read = |name| std::fs::read_to_string(tutorial.dir.path().join(name)).expect("a file");
    let (seed, anchor) = (Seed::parse(&read("seed")).expect("a seed"), read("anchor"));
    let file = bytes_in(&serde_json::from_str(&read("order.json")).expect("JSON"));
    let known = [anchor.parse::<Anchor>().expect("an anchor").to_bytes(), file].concat();
    let (api, id) = (&tutorial.alice, seed.group.id.to_string());
    let ring = api.own(&id, "keys").await.expect("the group's keys");
    let digits = |one: &Value| hex::decode(one["key"].as_str().expect("a key")).expect("digits");
    let keys = Vec::from_iter(ring["keys"].as_array().expect("a list").iter().map(digits));

    // No join, and no generation of the group's key.
    assert!(keys.len() == 2 && !keys.iter().any(|key| contains(&known, key)));
    assert_eq!(
        api.join_group(&anchor, false).await.err().and_then(|error| error.status()),
        Some(400)
    );

    // No other value, also for one who has its ciphertext.
    let other = api.prove(&id, &ProofRequest::of(Claimed::Value("orders", b"tracking/1001"))).await;
    let other = other.expect("a proof").file.proof.decode("proof").expect("a proof");
    let Claim::Values { part, .. } = &other.claim else { panic!("the proof of a value") };
    let part = part.check(&other.basis.block().state_root().expect("a root")).expect("it holds");
    let shown = part.get("orders", b"tracking/1001").expect("shown").expect("a value").shown;
    let opens = |key: &[u8]| ShownEntry { disclosed: key.to_vec(), ..shown.clone() }.open().is_ok();
    assert!(opens(&shown.disclosed) && !known.windows(32).any(opens));

    // No write: not with a key that a proof discloses, and in a closed group not even with the group's.
    let auditor = MemberKey::generate(&mut rand::rng());
    let send = async |key: &SymmetricKey| {
        let write = signed_write(&auditor, (&id, key), ("notes", "1001", "forged"));
        api.post::<Value>(&format!("/api/v1/node/{id}/trx"), &write).await
    };
    let disclosed = SymmetricKey(shown.disclosed.as_slice().try_into().expect("32 bytes"));
    send(&disclosed).await.expect_err("it is not the group's key");
    let in_force = SymmetricKey::from_slice(&keys[1]).expect("32 bytes");
    assert_eq!(send(&in_force).await.err().and_then(|error| error.status()), Some(403));
}

/// Whether a printed line is the shown one. A word with `…` stands for any, and so does a block's number.
/// A `…` that ends the line stands for all further words.
fn is_shown_as(printed: &str, shown: &str) -> bool {
    let [printed, shown] = [printed, shown].map(|line| line.split(' ').collect::<Vec<_>>());
    let is_free =
        |at: usize| shown[at].contains('…') || (at > 0 && shown[at - 1].ends_with("block"));
    let is_cut = shown.last() == Some(&"…") && printed.len() > shown.len();
    (is_cut || printed.len() == shown.len())
        && (0..shown.len()).all(|at| printed[at] == shown[at] || is_free(at))
}

/// Whether the printed lines are the shown ones, among which a lone `…` stands for any number of lines.
fn are_shown_as(printed: &[&str], shown: &[&str]) -> bool {
    match shown {
        [] => printed.is_empty(),
        ["…", rest @ ..] => (0..=printed.len()).any(|at| are_shown_as(&printed[at..], rest)),
        [line, rest @ ..] => printed
            .split_first()
            .is_some_and(|(first, others)| is_shown_as(first, line) && are_shown_as(others, rest)),
    }
}

/// Runs the README's `console` block in a consortium that has agreed on the rule of the tutorial.
#[tokio::test]
async fn the_readme_shows_what_its_commands_print() {
    let page = std::fs::read_to_string(root().join("README.md")).expect("the page");
    let example = page.split("```").find_map(|block| block.strip_prefix("console\n"));
    let (commands, shown): (Vec<_>, Vec<_>) =
        example.expect("an example").lines().partition(|line| line.starts_with("$ "));
    let commands: Vec<_> = commands.iter().map(|line| &line[2..]).collect();
    let mut tutorial = Tutorial::start().await;
    let rule = tutorial.blocks.iter().find(|block| block.contains("kv rules set"));
    let rule = rule.expect("the rule");
    let script = format!(
        "export QUORATE_GROUP=trade\n{{ {}{rule} }} > /dev/null\nexec 2>&1\n{}",
        tutorial.blocks[..2].concat(),
        commands.join("\n").replace("# fails", "&& exit 1")
    );
    let output = tutorial.output(&script).await;
    tutorial.stop_nodes().await;
    assert!(output.status.success(), "{output:?}");
    let printed = output.printed();
    let lines = Vec::from_iter(printed.lines());
    assert!(are_shown_as(&lines, &shown), "the README does not show this output:\n{printed}");
}
