//! The node whose group the tests copy.

use quorate_ledger::encoding::json::RawJson;
use quorate_tests::prelude::*;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

/// One node with one group.
pub struct SourceNode {
    pub cluster: Net,
    /// `None` for a `cft` group and for a consortium.
    pub group: Option<Group>,
    pub id: String,
    pub api: String,
    is_cft: bool,
    copies_posts: bool,
}

impl SourceNode {
    /// A group that has only what [`batches_ordered`] sends, and the ids of that.
    pub async fn with_batches() -> (Self, Vec<String>) {
        let source = Self { copies_posts: false, ..Self::start("bft").await };
        let group = source.group.as_ref().expect("a group");
        let ids = batches_ordered(group, &group.owner().api).await;
        (source, ids)
    }

    /// A node with a new group. If that has blocks, sinks without a selection of their own copy only its posts, so that
    /// a test need not count the system's writes in block 1.
    pub async fn start(protocol: &str) -> Self {
        let cluster = peers(1).await;
        let (id, group) = if protocol == "cft" {
            (cluster.service("copied").await.id, None)
        } else {
            let group = cluster.group(protocol, "copied", &["p1"]).await;
            (group.id.clone(), Some(group))
        };
        Self {
            api: cluster.url("p1"),
            cluster,
            group,
            id,
            is_cft: protocol == "cft",
            copies_posts: protocol != "cft",
        }
    }

    /// A consortium whose founder has this name, and its anchor.
    pub async fn consortium(founder: &str) -> (Self, String) {
        let cluster = peers(1).await;
        let created = cluster.api("p1").create_consortium("copied", "test", founder).await;
        let created = created.expect("a group").answer;
        let api = cluster.url("p1");
        let source = Self {
            api,
            cluster,
            group: None,
            id: created.group_id,
            is_cft: false,
            copies_posts: false,
        };
        (source, created.anchor.expect("an anchor"))
    }

    /// Posts a JSON text, and waits for its block.
    pub async fn post_json(&self, json: &str) {
        let (api, post) = (self.cluster.api("p1"), RawJson::parse(json.as_bytes()));
        let trx = api.post_content(&self.id, &post.expect("JSON")).await.expect("accepted");
        let group = self.group.as_ref().expect("a group with blocks");
        group.packaged(&api, &[trx], LIMIT).await.expect("ordered");
    }

    /// Posts `{"n": WORD}` for each word, each in a block of its own.
    pub async fn post(&self, words: &str) {
        for word in words.split(' ') {
            self.post_json(&format!(r#"{{"n": "{word}"}}"#)).await;
        }
    }

    /// Runs a command at the node. `line` has its arguments, separated by spaces.
    pub fn command(&self, line: &str) -> Output {
        quorate(&line.split_whitespace().chain(["--api", &self.api]).collect::<Vec<_>>())
    }

    /// Writes the key `k` of the map `m` until one block has two of the writes. Returns their number.
    pub fn overwrite_in_one_block(&self) -> usize {
        let kv = |line: &str| self.command(&format!("kv {line} --group {}", self.id));
        let count = (3..60).step_by(3).find(|_| {
            ["put m k 1 --early", "put m k 2 --early", "put m k 3"]
                .into_iter()
                .for_each(|line| succeeds(&kv(line), ""));
            String::from_utf8_lossy(&kv("history m k").stdout).contains("-1  k = ")
        });
        count.expect("a block has two writes")
    }

    fn with_selection(&self, line: &str) -> String {
        let has_selection = ["--map", "--prefix", "--type"].iter().any(|flag| line.contains(flag));
        if self.copies_posts && !has_selection {
            format!("{line} --type post")
        } else {
            line.to_owned()
        }
    }

    /// Runs `quorate sink` with `--once`.
    pub fn copy(&self, line: &str) -> Output {
        self.command(&format!("sink {} {} --once", self.with_selection(line), self.id))
    }

    /// Starts `quorate sink` as a service.
    pub fn keep_copying(&self, line: &str) -> Copying {
        let line = self.with_selection(line);
        let mut command = Command::new(binary());
        command.arg("sink").args(line.split_whitespace()).args([&self.id, "--api", &self.api]);
        Copying::start(&mut command)
    }

    /// Makes a backup of the stopped node.
    pub async fn back_up(&mut self) {
        self.cluster.stop_node("p1").await;
        self.offline(&["backup", &self.backup()]);
        self.cluster.restart("p1").await;
    }

    /// Replaces the node's data by the backup.
    pub async fn restore(&mut self) {
        self.cluster.kill("p1");
        std::fs::remove_dir_all(self.cluster.node("p1").dir()).expect("removed");
        self.offline(&["restore", &self.backup()]);
        if self.is_cft {
            self.offline(&["recover", "--yes"]);
        }
        self.cluster.restart("p1").await;
    }

    fn backup(&self) -> String {
        self.cluster.file("backup")
    }

    fn offline(&self, arguments: &[&str]) {
        let dir = self.cluster.data_dir("p1");
        self.cluster.with_password(&[arguments, &["--data-dir", &dir]].concat()).succeeded();
    }
}

/// A running `quorate sink` or `quorate source`.
pub struct Copying {
    pub process: Process,
    notes: NamedTempFile,
}

impl Copying {
    pub fn start(command: &mut Command) -> Self {
        let notes = NamedTempFile::new().expect("a file");
        let child = command.stderr(notes.reopen().expect("open")).spawn().expect("it starts");
        Self { process: Process(child), notes }
    }

    /// Waits until the command has written a text to standard error.
    pub async fn notes(&self, text: &str) {
        let notes = async || std::fs::read_to_string(self.notes.path()).expect("readable");
        wait_for(text, notes, |notes| notes.contains(text)).await;
    }
}

impl Drop for Copying {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", std::fs::read_to_string(self.notes.path()).unwrap_or_default());
        }
    }
}

/// Waits until `look` returns the expected text.
pub async fn becomes(expected: &str, look: impl AsyncFn() -> String) {
    wait_for(expected, look, |found| found == expected).await;
}

/// Asserts that a command has succeeded and written a text.
#[track_caller]
pub fn succeeds(output: &Output, text: &str) {
    let said = output.printed() + &output.errors();
    assert!(output.status.success() && said.contains(text), "{text}: {output:?}");
}

/// Asserts that a command has failed at its first attempt, with a text and advice.
#[track_caller]
pub fn fails(output: &Output, text: &str) {
    let said = output.errors();
    assert!(said.contains(text) && said.contains("try: "), "{text}: {output:?}");
    let has_retried = said.contains("trying again") || said.contains("retrying");
    assert!(!output.status.success() && !has_retried, "{output:?}");
}

/// A process of the test that is stopped until this is dropped.
pub struct Paused(Pid);

impl Paused {
    pub fn new(id: u32) -> Self {
        let pid = Pid::from_raw(id.try_into().expect("an id")).expect("an id");
        kill_process(pid, Signal::STOP).expect("it runs");
        Self(pid)
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        // It may have ended.
        let _ = kill_process(self.0, Signal::CONT);
    }
}
