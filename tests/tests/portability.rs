//! What macOS lacks, taken away on Linux: `/proc`, `/sys`, a generous limit on open files, and apt.
#![cfg(target_os = "linux")]

use std::os::unix::fs::PermissionsExt as _;

use quorate_tests::prelude::*;
use rustix::process::{Pid, Signal, kill_process};

/// The words before a command that run it without `/proc` and `/sys`, after a line of the shell.
fn without_proc(line: &str) -> Vec<String> {
    // Only on Linux does Rust's standard library need that link.
    let script = format!(
        "mount -t tmpfs none /proc; mount -t tmpfs none /sys; mkdir /proc/self; ln -s \"$0\" /proc/self/exe
         ulimit -Sn 256; {line}; exec \"$0\" \"$@\""
    );
    let words = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-ec", &script];
    words.map(str::to_owned).to_vec()
}

fn run_without_proc(program: &Path, line: &str) -> Output {
    let wrapper = without_proc(":");
    let mut command = Command::new(&wrapper[0]);
    command.args(&wrapper[1..]).arg(program.canonicalize().expect("it exists"));
    command.args(words(line)).output().expect("unshare starts")
}

#[tokio::test]
async fn without_proc_a_node_works_and_handles_only_signals_that_were_not_ignored() {
    let mut net = network();
    net.add_wrapped("p1", Role::Producer, &without_proc("trap '' HUP")).await;
    let (api, group) = (net.api("p1"), net.group("bft", "portable", &["p1"]).await);
    let pid = net.node("p1").pid().and_then(|pid| Pid::from_raw(pid.try_into().ok()?));
    let pid = pid.expect("it runs");

    kill_process(pid, Signal::HUP).expect("sent");
    post_ordered(&group, &api, &note("alive")).await;
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()));
    let status = status.expect("the test still sees /proc");
    let is_caught = |signal: Signal| {
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).expect("a mask");
        u64::from_str_radix(mask.trim(), 16).expect("hex") & (1 << (signal.as_raw() - 1)) != 0
    };
    assert_eq!([Signal::HUP, Signal::TERM].map(is_caught), [false, true]);

    let (_, metrics) = get(&api, "/metrics").await;
    let has = |name: &str| metrics.lines().any(|line| line.starts_with(name));
    assert!(has("quorate_disk_free_bytes ") && has("quorate_state_memory_bytes{"), "{metrics}");
    assert!(!has("process_resident_memory_bytes") && !has("quorate_memory_limit_bytes"));
    assert_eq!(get(&api, "/readyz").await.0, 200);
    net.stop().await;
}

#[test]
#[ignore = "slow"]
fn without_proc_the_demo_completes() {
    run_without_proc(binary(), "dev --consortium --exit").succeeded();
}

#[test]
fn without_proc_a_benchmark_says_that_it_requires_linux() {
    let output =
        run_without_proc(&lab_binary(), "bench posts single --nodes 1 --seconds 1 --rate 1");
    assert!(!output.status.success());
    assert!(output.errors().contains("requires Linux"), "{}", output.errors());
}

/// Runs `.ci/setup` on a machine that has only these programs. Each is a name and a line of the shell.
fn setup(programs: &[(&str, &str)], arguments: &str) -> Output {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, line) in programs {
        // Another process writes the file: a test that forks meanwhile would keep it open, and so not executable.
        let (file, text) = (dir.path().join(name), format!("#!/bin/sh\n{line}\n"));
        says(Command::new("sh").args(["-c", "printf %s \"$1\" >\"$0\""]).arg(&file).arg(text));
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o755)).expect("ours");
    }
    let mut script = Command::new("/bin/bash");
    script.arg(root().join(".ci/setup")).args(words(arguments)).env("PATH", dir.path());
    script.output().expect("bash starts")
}

#[test]
fn without_apt_setup_uses_homebrew_or_names_what_is_missing() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).expect("the Makefile");
    let tools = makefile.lines().find_map(|line| line.strip_prefix("RUST_TOOLS := "));
    let tools = tools.expect("the tools of `make test`");
    let mut mac = ["cargo", "gcc", "make", "git", "curl", "ps"].map(|name| (name, "")).to_vec();
    mac.push(("openssl", "echo LibreSSL 3.3.6"));

    assert_eq!(setup(&mac, "build").succeeded().printed(), "", "`make demo` needs nothing more");
    let refused = setup(&mac, tools);
    assert!(!refused.status.success());
    assert!(refused.errors().contains("nginx age openssl@3 jq"), "{}", refused.errors());

    mac.push(("brew", "echo brew \"$@\""));
    let installed = setup(&mac, tools).succeeded().printed();
    assert!(installed.contains("brew install nginx age openssl@3 jq"), "{installed}");
    assert!(setup(&mac, "network").errors().contains("requires Debian"));
}
