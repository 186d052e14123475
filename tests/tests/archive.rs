//! Nodes that are lost with everything they had, and come back from their archive.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use quorate_cli::cluster::{Cluster, Group, Role, note};
use quorate_cli::wait::{Polled, until};
use quorate_tests::{binary, json_of, network, quorate_with, run};
use serde_json::json;

const LIMIT: Duration = Duration::from_secs(60);

struct Lost {
    cluster: Cluster,
    archive: String,
}

impl Lost {
    /// One node with an archive.
    async fn node() -> Self {
        let mut cluster = network();
        let archive = cluster.dir().join("archive").display().to_string();
        cluster.set_settings(&[("archive.to", &archive), ("service.ledger.chunk_size", "10KB")]);
        cluster.start_peers(1).await.expect("a node");
        Self { cluster, archive }
    }

    fn try_run(&self, arguments: &[&str]) -> Output {
        let api = self.cluster.node("p1").api().url().to_owned();
        let password =
            [("QUORATE_KEYSTORE_PASSWORD", self.cluster.password()), ("QUORATE_API", &api)];
        quorate_with(&[arguments, &["--output", "json"]].concat(), &password)
    }

    fn run(&self, arguments: &[&str]) -> serde_json::Value {
        let output = self.try_run(arguments);
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        json_of(&output)
    }

    /// Kills the node, removes its disk, and restores it from the archive.
    fn lose_and_restore(&mut self) -> serde_json::Value {
        self.cluster.node_mut("p1").kill();
        let dir = self.dir();
        fs::remove_dir_all(&dir).expect("removed");
        assert!(
            !self
                .try_run(&["restore", "--from-archive", &dir, "--data-dir", &dir])
                .status
                .success()
        );
        self.run(&["restore", "--from-archive", &self.archive, "--data-dir", &dir])
    }

    fn dir(&self) -> String {
        self.cluster.node("p1").dir().display().to_string()
    }

    async fn start(&mut self) {
        self.cluster.node_mut("p1").start().expect("the node starts again");
        self.cluster.ready().await.expect("the node is ready again");
    }
}

#[test]
fn the_only_producer_comes_back_with_its_ledger() {
    run(async {
        let mut lost = Lost::node().await;
        let group = Group::create(lost.cluster.node("p1"), "archived").await.expect("a group");
        let api = lost.cluster.node("p1").api();
        let first = api.post_content(&group.id, &note("in the archive")).await.expect("posted");
        group.packaged(&api, std::slice::from_ref(&first), LIMIT).await.expect("ordered");
        let sent = lost.run(&["archive"]);
        assert!(sent["groups"][&group.id]["last"].as_u64() >= Some(1), "{sent}");
        assert!(Path::new(&lost.archive).join(&group.id).join("manifest").is_dir());

        let restored = lost.lose_and_restore();
        assert_eq!(restored["groups"][0]["role"], "only_producer", "{restored}");
        lost.start().await;
        let api = lost.cluster.node("p1").api();
        until("it has the blocks of the archive", LIMIT, || async {
            let status = api.own(&group.id, "status").await.unwrap_or_default();
            let done = status["head"].as_u64() >= sent["groups"][&group.id]["last"].as_u64();
            if done { Polled::Done(()) } else { Polled::NotYet(status.to_string()) }
        })
        .await
        .expect("in time");
        lost.run(&["restore", "--resume", &group.id]);
        let second = api.post_content(&group.id, &note("after the loss")).await.expect("posted");
        group.packaged(&api, &[first, second], LIMIT).await.expect("one ledger has both");
        lost.cluster.stop().await.expect("it stops well");
    });
}

/// Files of a directory of the archive whose names begin so.
fn files(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("one").path());
    let mut found: Vec<_> = entries
        .filter(|path| path.file_name().is_some_and(|n| n.to_string_lossy().starts_with(prefix)))
        .collect();
    found.sort();
    found
}

/// What can happen to a file of an archive.
type Damage = fn(&Path);

/// Overwrites four bytes in the middle.
fn overwrite(file: &Path) {
    let mut bytes = fs::read(file).expect("readable");
    let middle = bytes.len() / 2;
    bytes[middle..middle + 4].iter_mut().for_each(|byte| *byte = !*byte);
    fs::write(file, bytes).expect("written");
}

#[test]
fn a_damaged_archive_begins_no_second_history() {
    run(async {
        let mut lost = Lost::node().await;
        let group =
            Group::create_of("bft", lost.cluster.node("p1"), "damaged").await.expect("a group");
        let api = lost.cluster.node("p1").api();
        let head = async || {
            let status = api.own(&group.id, "status").await.unwrap_or_default();
            status["head"].as_u64().unwrap_or_default()
        };
        // The producer stores a state after 256 blocks.
        while head().await < 260 {
            api.post_content(&group.id, &note("in the archive")).await.expect("posted");
        }
        let sent = lost.run(&["archive"]);
        let last = sent["groups"][&group.id]["last"].as_u64().expect("a block");
        assert!(sent["groups"][&group.id]["state"].is_string(), "{sent}");
        lost.cluster.node_mut("p1").kill();
        let dir = lost.dir();
        fs::remove_dir_all(&dir).expect("removed");

        let restore = ["restore", "--from-archive", &lost.archive, "--data-dir", &dir];
        let archive = Path::new(&lost.archive).join(&group.id);
        let blocks = files(&archive, "blocks_").pop().expect("blocks");
        let line = files(&archive.join("manifest"), "").pop().expect("a line");
        let genesis = archive.join("genesis");
        let cut = |file: &Path| fs::write(file, &fs::read(file).expect("there")[..9]).expect("cut");
        let remove = |file: &Path| fs::remove_file(file).expect("removed");
        let faults: [(&Path, Damage, &str); 7] = [
            (&blocks, overwrite, "blocks_"),
            (&blocks, cut, "blocks_"),
            (&blocks, remove, "blocks_"),
            (&line, cut, "manifest/"),
            (&line, remove, "manifest"),
            (&genesis, cut, "genesis"),
            (&genesis, remove, "genesis"),
        ];
        for (file, damage, named) in faults {
            let whole = fs::read(file).expect("readable");
            damage(file);
            let refused = lost.try_run(&restore);
            let why = json_of(&refused)["error"]["message"].to_string();
            assert!(why.contains(named) && why.contains("damaged"), "{named}: {why}");
            assert_eq!(refused.status.code(), Some(1), "{named}: {refused:?}");
            assert!(files(Path::new(&dir), "").is_empty(), "{named}: nothing looks restored");
            fs::write(file, whole).expect("written");
        }

        // Without the state the node executes all blocks again.
        files(&archive.join("states"), "").iter().for_each(|file| overwrite(file));
        let restored = lost.run(&restore);
        let why = restored["groups"][0]["without_state"].to_string();
        assert!(why.contains("states/"), "{restored}");

        let whole = fs::read(&blocks).expect("readable");
        overwrite(&blocks);
        lost.start().await;
        assert!(!lost.try_run(&["archive"]).status.success());
        let resume = ["restore", "--resume", &group.id];
        let refused = lost.try_run(&resume);
        let why = json_of(&refused).to_string();
        assert!(!refused.status.success() && why.contains("blocks_"), "{why}");
        fs::write(&blocks, whole).expect("written");
        lost.run(&["archive"]);
        lost.run(&resume);
        let api = lost.cluster.node("p1").api();
        let post = api.post_content(&group.id, &note("after the loss")).await.expect("posted");
        group.packaged(&api, &[post], LIMIT).await.expect("ordered");
        let status = api.own(&group.id, "status").await.expect("a status");
        assert!(status["head"].as_u64() > Some(last), "one history: {status}");
        lost.cluster.stop().await.expect("it stops well");
    });
}

#[test]
fn a_part_without_the_promised_blocks_is_named() {
    run(async {
        let mut lost = Lost::node().await;
        let group = Group::create(lost.cluster.node("p1"), "forged").await.expect("a group");
        let api = lost.cluster.node("p1").api();
        let post = api.post_content(&group.id, &note("good")).await.expect("posted");
        group.packaged(&api, &[post], LIMIT).await.expect("ordered");
        let sent = lost.run(&["archive"]);
        let first = sent["groups"][&group.id]["last"].as_u64().expect("a block") + 1;
        let dir = Path::new(&lost.archive).join(&group.id);
        fs::write(dir.join("empty"), "").expect("written");
        let part = json!({
            "format": 1, "first": first, "last": first + 5, "file": "empty", "bytes": 0,
            "sha256": "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
        });
        let line = dir.join(format!("manifest/{first:012}.json"));
        fs::write(line, part.to_string()).expect("written");
        let refused = lost.try_run(&["archive"]);
        let why = json_of(&refused).to_string();
        assert!(
            !refused.status.success() && why.contains("empty in the archive is damaged"),
            "{why}"
        );
        lost.cluster.stop().await.expect("it stops well");
    });
}

#[test]
fn a_service_of_one_node_comes_back_with_its_maps() {
    run(async {
        let mut lost = Lost::node().await;
        let group = lost.run(&["group", "create", "--name", "service", "--consensus", "cft"]);
        let group = group["group_id"].as_str().expect("an id").to_owned();
        let long = "x".repeat(4000);
        for key in 0..8 {
            lost.run(&["kv", "put", "colours", &key.to_string(), &long]);
        }
        lost.run(&["kv", "put", "colours", "sky", "blue"]);
        let sent = lost.run(&["archive"]);
        assert!(
            sent["groups"][&group]["last"].as_u64() > Some(1),
            "some files are complete: {sent}"
        );

        let restored = lost.lose_and_restore();
        assert_eq!(restored["groups"][0]["role"], "only_service_node", "{restored}");
        lost.start().await;
        for closed in
            [&["kv", "get", "colours", "sky", "--group", &group], &["group", "status", &group][..]]
        {
            let refused = lost.try_run(closed);
            let hint = json_of(&refused)["error"]["hint"].to_string();
            assert!(hint.contains("quorate recover"), "{closed:?}: {hint}");
        }
        lost.cluster.stop().await.expect("it stops well");
        let dir = lost.dir();
        lost.run(&["recover", "--data-dir", &dir, "--group", &group, "--yes"]);
        lost.start().await;
        for (key, value) in [("0", long.as_str()), ("sky", "blue")] {
            let found = lost.run(&["kv", "get", "colours", key]);
            assert!(found.to_string().contains(value), "{key}: {found}");
        }
        lost.cluster.stop().await.expect("it stops well");
    });
}

#[test]
fn old_blocks_are_removed_only_if_the_archive_has_them() {
    run(async {
        let mut lost = Lost::node().await;
        let group = Group::create(lost.cluster.node("p1"), "pruned").await.expect("a group");
        let api = lost.cluster.node("p1").api();
        let post = api.post_content(&group.id, &note("old")).await.expect("posted");
        group.packaged(&api, &[post], LIMIT).await.expect("ordered");
        lost.run(&["archive"]);
        let prune = ["group", "prune", &group.id];
        let refused = |named: &str| {
            let output = lost.try_run(&prune);
            let why = json_of(&output).to_string();
            assert!(!output.status.success() && why.contains(named), "{named}: {why}");
        };
        let blocks = files(&Path::new(&lost.archive).join(&group.id), "blocks_").remove(0);
        let whole = fs::read(&blocks).expect("readable");
        fs::write(&blocks, &whole[1..]).expect("written");
        refused("blocks_");
        fs::write(&blocks, whole).expect("written");
        refused("nothing to remove");
        fs::remove_dir_all(&lost.archive).expect("removed");
        refused(&lost.archive);
        lost.cluster.stop().await.expect("it stops well");
    });
}

#[test]
fn a_node_without_an_archive_says_so() {
    run(async {
        let mut cluster = network();
        cluster.start_peers(1).await.expect("a node");
        let api = cluster.node("p1").api().url().to_owned();
        let refused = quorate_with(&["archive"], &[("QUORATE_API", &api)]);
        let why = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(!refused.status.success() && why.contains("archive.to"), "{why}");
        cluster.stop().await.expect("it stops well");
    });
}

#[test]
fn an_empty_mount_point_or_another_disk_is_not_the_archive() {
    run(async {
        let mut lost = Lost::node().await;
        let group = Group::create(lost.cluster.node("p1"), "unmounted").await.expect("a group");
        lost.run(&["trx", "post", &group.id, r#"{"n": 1}"#, "--wait"]);
        lost.run(&["archive"]);
        lost.cluster.node_mut("p1").kill();
        let (archive, away) = (PathBuf::from(&lost.archive), lost.cluster.dir().join("away"));
        fs::rename(&archive, &away).expect("moved");
        lost.start().await;
        let refused = |why: &str| {
            for command in [
                &["archive"][..],
                &["group", "prune", &group.id],
                &["restore", "--resume", &group.id],
            ] {
                let said = json_of(&lost.try_run(command));
                assert!(said["error"]["message"].to_string().contains(why), "{command:?}: {said}");
            }
        };
        refused("no longer there");
        fs::create_dir(&archive).expect("the node has not made it");
        refused("no longer there");
        assert!(files(&archive, "").is_empty());
        fs::write(archive.join("archive-id"), "other").expect("written");
        refused("another archive");

        fs::remove_dir_all(&archive).expect("removed");
        fs::rename(&away, &archive).expect("moved back");
        lost.run(&["archive"]);
        // The operator gives the archive up, as the message says.
        fs::remove_dir_all(&archive).expect("removed");
        fs::remove_file(Path::new(&lost.dir()).join("archive.json")).expect("removed");
        lost.run(&["archive"]);
        assert_eq!(files(&archive.join(&group.id), "blocks_").len(), 1);
    });
}

#[test]
fn a_restored_node_tells_what_was_written_when() {
    run(async {
        let mut lost = Lost::node().await;
        let group =
            Group::create_of("bft", lost.cluster.node("p1"), "history").await.expect("a group");
        let api = lost.cluster.node("p1").api();
        lost.run(&["consensus", "change", &group.id, "--epoch-tick", "500", "--wait"]);
        // The archive gets the state after block 256.
        while api.own(&group.id, "status").await.expect("a status")["head"].as_u64() < Some(280) {
            api.post_content(&group.id, &note("old")).await.expect("posted");
        }
        lost.run(&["trx", "post", &group.id, r#"{"n": 1}"#, "--wait"]);
        let stream = ["stream", &group.id, "--from", "genesis", "--once"];
        let history = lost.try_run(&stream).stdout;
        assert!(
            String::from_utf8_lossy(&history).contains("quorate.views"),
            "the change has written"
        );
        assert!(lost.run(&["archive"])["groups"][&group.id]["state"].is_string());
        let piped = lost.try_run(&["backup", "-"]);
        assert!(piped.status.success());
        let work = lost.cluster.dir().to_owned();
        fs::write(work.join("backup"), piped.stdout).expect("written");

        for source in [&["-"][..], &["--from-archive", "moved"]] {
            lost.cluster.node_mut("p1").kill();
            let failed = lost.try_run(&["backup", "-"]);
            assert!(!failed.status.success() && failed.stdout.is_empty(), "{failed:?}");
            fs::remove_dir_all(lost.dir()).expect("removed");
            fs::rename(&lost.archive, work.join("moved")).expect("moved");
            let restored = Command::new(binary())
                .args(["restore", "--data-dir", &lost.dir()])
                .args(source)
                .env("QUORATE_KEYSTORE_PASSWORD", lost.cluster.password())
                .current_dir(&work)
                .stdin(fs::File::open(work.join("backup")).expect("there"))
                .output()
                .expect("it starts");
            assert!(restored.status.success(), "{restored:?}");
            // The cluster starts its nodes with its own settings.
            fs::rename(work.join("moved"), &lost.archive).expect("moved back");
            lost.start().await;
            lost.run(&["archive"]);
            assert!(lost.try_run(&stream).stdout == history, "another history after {source:?}");
        }
        let settings =
            fs::read_to_string(Path::new(&lost.dir()).join("quorate.toml")).expect("there");
        let settings: toml::Table = settings.parse().expect("TOML");
        assert_eq!(settings["archive"]["to"].as_str(), work.join("moved").to_str());
    });
}

#[test]
fn an_archive_needs_no_hard_links() {
    run(async {
        let mut cluster = network();
        let source = "#include <errno.h>\nint link() { errno = EPERM; return -1; }\nint linkat() { return link(); }";
        fs::write(cluster.dir().join("fat.c"), source).expect("written");
        let arguments = ["-shared", "-fPIC", "-o", "fat.so", "fat.c"];
        let built = Command::new("gcc").args(arguments).current_dir(cluster.dir()).status();
        assert!(built.expect("gcc starts").success());
        let archive = cluster.dir().join("archive").display().to_string();
        cluster.set_settings(&[("archive.to", &archive)]);
        let wrapper = ["env".to_owned(), format!("LD_PRELOAD={}/fat.so", cluster.dir().display())];
        cluster.spawn_wrapped("p1", Role::Producer, &wrapper).expect("a node");
        cluster.ready().await.expect("it is ready");
        let mut lost = Lost { cluster, archive };
        let group = Group::create(lost.cluster.node("p1"), "on FAT").await.expect("a group");
        lost.run(&["trx", "post", &group.id, r#"{"n": 1}"#, "--wait"]);
        assert_eq!(lost.run(&["archive"])["groups"][&group.id]["last"], 1);
        assert_eq!(lost.lose_and_restore()["groups"][0]["group_id"], group.id);
    });
}
