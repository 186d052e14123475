//! Logs that cannot be written, passwords and files as people write them, and few open files.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::OwnedFd;

use quorate_tests::prelude::*;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, tcgetattr};

const PASSWORD: &str = "test";

/// The program with a keystore that is quick to open.
fn quick(arguments: &[&str]) -> Command {
    let mut command = program(arguments);
    command.env("QUORATE_KEYSTORE_WORK_FACTOR", "4");
    command
}

/// Starts `p1` by a line of the shell, in which `"$@"` is the node's command.
fn spawn_by(net: &mut Net, line: &str) {
    let wrapper = ["sh", "-c", line, "sh"].map(str::to_owned);
    net.spawn_wrapped("p1", Role::Producer, &wrapper).expect("the shell starts");
}

/// A network of `p1`, started as by [`spawn_by`].
async fn started_by(line: &str) -> Net {
    let mut net = network();
    spawn_by(&mut net, line);
    net.ready().await.expect("the node is ready");
    net
}

/// A network of `p1`, and the pipe into which that node writes its log.
async fn logging_to_a_pipe(level: &str) -> (Net, File) {
    let mut net = network();
    let pipe = net.file("pipe");
    says(Command::new("mkfifo").arg(&pipe));
    net.set_log(level);
    spawn_by(&mut net, &format!("exec \"$@\" 2>'{pipe}'"));
    let log = File::open(pipe).expect("the shell opens the other end");
    net.ready().await.expect("the node is ready");
    (net, log)
}

fn log_of(net: &Net) -> String {
    std::fs::read_to_string(net.node("p1").log_path()).expect("a log")
}

/// The error of a node that does not start because one of these ports of the loopback interface is taken.
fn refused(data: &Path, api: u16, peers: u16) -> String {
    let mut command = quick(&["node", "run", "--output", "json", "--log", "off", "--data-dir"]);
    command.arg(data).env("QUORATE_KEYSTORE_PASSWORD", PASSWORD);
    command.args(["--api-listen", &format!("127.0.0.1:{api}")]);
    command.args(["--listen", &format!("/ip4/127.0.0.1/tcp/{peers}")]);
    let ended = command.output().expect("it ends");
    assert_eq!(ended.status.code(), Some(1));
    json_of(&ended)["error"]["message"].as_str().expect("a text").to_owned()
}

async fn works(api: &Api) {
    let made = api.create_group("operations", "quorate_dev", "poa", false).await;
    let group = made.expect("a group is made").group_id;
    let trx = api.post_content(&group, &note("hello")).await.expect("accepted");
    wait("a post in a block", || async { look(api.trx(&group, &trx).await) }).await;
}

async fn lost_lines(api: &Api) -> u64 {
    let (_, text) = get(api, "/metrics").await;
    let line = text.lines().find_map(|line| line.strip_prefix("quorate_log_lines_lost_total "));
    line.expect("the metric is there from the start").parse().expect("a number")
}

/// A copied command line, or an old process that still runs.
#[test]
fn ports_of_other_processes_are_refused_at_the_start() {
    let dir = tempfile::tempdir().expect("a directory");
    let ((_api, api), (_peers, peers)) = (listener(), listener());
    // The API's port first: without it no keystore is made and no other node called.
    let why = refused(dir.path(), api, peers);
    assert!(why.contains(&format!("127.0.0.1:{api}: ")) && why.contains("in use"), "{why}");
    assert!(!dir.path().join("keystore").exists());
    let why = refused(dir.path(), 0, peers);
    assert!(why.contains(&format!("/tcp/{peers}")) && why.contains("in use"), "{why}");
}

/// An error while logging must not end the thread that logs.
#[tokio::test]
async fn a_node_outlives_the_reader_of_its_log() {
    let (mut net, log) = logging_to_a_pipe("info").await;
    let api = net.api("p1");
    assert_eq!(lost_lines(&api).await, 0);
    drop(log);
    works(&api).await;
    assert!(lost_lines(&api).await > 0, "lines were lost, and counted");
    net.stop().await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "requires Linux")]
async fn a_node_outlives_the_disk_of_its_log() {
    let mut net = started_by("exec \"$@\" 2>/dev/full").await;
    works(&net.api("p1")).await;
    assert!(lost_lines(&net.api("p1")).await > 0);
    net.stop().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_reader_that_stands_still_does_not_hold_a_node_up() {
    let (mut net, mut log) = logging_to_a_pipe("trace").await;
    let api = net.api("p1");
    wait("a full pipe and a full queue", || async {
        // Each group waits for an epoch, so several at once fill the log sooner.
        futures::future::join_all((0..8).map(|_| works(&api))).await;
        match lost_lines(&api).await {
            0 => Polled::NotYet("no line is lost".to_owned()),
            lost => Polled::Done(lost),
        }
    })
    .await;
    // The log's reader reads again.
    let reader = std::thread::spawn(move || {
        let mut text = String::new();
        log.read_to_string(&mut text).expect("whole lines of text");
        text
    });
    works(&api).await;
    net.stop().await;
    let text = reader.join().expect("the log is read");
    assert!(text.contains("lines were lost"), "the log says so itself");
}

#[tokio::test]
async fn levels_are_accepted_as_people_write_them_and_typing_errors_are_not() {
    for (level, speaks) in [("Information", true), ("WARNING", false)] {
        let mut net = network();
        net.set_log(level);
        net.add("p1", Role::Producer).await;
        net.stop().await;
        let text = log_of(&net);
        assert_eq!(text.contains("node started"), speaks, "{level}: {text}");
    }
    let dir = tempfile::tempdir().expect("a directory");
    let line = "node run --log wanr --output json --data-dir";
    let refused = quick(&words(line))
        .arg(dir.path())
        .env("QUORATE_KEYSTORE_PASSWORD", PASSWORD)
        .output()
        .expect("it ends");
    assert_eq!(refused.status.code(), Some(2));
    let error = json_of(&refused)["error"]["message"].to_string();
    assert!(error.contains("`wanr` is not a log level; use error, warn"), "{error}");
}

fn check_keys(data: &Path, password: &Path) -> Output {
    let mut command = quick(&["keys", "check", "--output", "json", "--data-dir"]);
    command.arg(data).arg("--password-file").arg(password).output().expect("it ends")
}

#[tokio::test]
async fn the_password_file_wins_and_is_read_as_text() {
    let dir = tempfile::tempdir().expect("a directory");
    let (windows, plain) = (dir.path().join("windows"), dir.path().join("plain"));
    std::fs::write(&windows, "\u{feff}from the file\r\n").expect("written");
    std::fs::write(&plain, "from the file").expect("written");
    let mut net = started_by(&format!("exec \"$@\" --password-file '{}'", utf8(&windows))).await;
    net.stop().await;
    let data = net.node("p1").dir().to_owned();
    for file in [&windows, &plain] {
        let checked = check_keys(&data, file);
        assert_eq!(json_of(&checked)["ok"], true);
    }
    std::fs::write(&plain, net.password()).expect("written");
    assert!(!check_keys(&data, &plain).status.success(), "the environment's is not used");
}

/// A person at a terminal.
pub struct Terminal {
    master: OwnedFd,
    shown: String,
}

impl Terminal {
    /// The terminal, and what a program takes for standard input or error.
    pub fn open() -> (Self, impl Fn() -> File) {
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
        grantpt(&master).expect("allowed");
        unlockpt(&master).expect("allowed");
        let name = ptsname(&master, Vec::new()).expect("it has a name");
        let end = move || {
            let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
            File::from(rustix::fs::open(name.as_c_str(), flags, Mode::empty()).expect("there"))
        };
        (Self { master, shown: String::new() }, end)
    }

    /// Waits for a question, or any other text.
    pub fn asked(&mut self, question: &str) {
        let mut bytes = [0; 1024];
        while !self.shown.contains(question) {
            let read = rustix::io::read(&self.master, &mut bytes).expect("the program asks");
            self.shown.push_str(&String::from_utf8_lossy(&bytes[..read]));
        }
        self.shown.clear();
    }

    fn types(&self, answer: &str) {
        let mut typed = File::from(self.master.try_clone().expect("another handle"));
        typed.write_all(format!("{answer}\n").as_bytes()).expect("typed");
    }

    /// Waits for a question, and types the answer.
    pub fn answer(&mut self, question: &str, answer: &str) {
        self.asked(question);
        self.types(answer);
    }

    /// As [`Terminal::answer`], once the terminal no longer echoes input.
    fn answer_unseen(&mut self, question: &str, answer: &str) {
        self.asked(question);
        self.types_unseen(answer);
    }

    fn types_unseen(&self, answer: &str) {
        while tcgetattr(&self.master).expect("modes").local_modes.contains(LocalModes::ECHO) {
            std::thread::sleep(Duration::from_millis(5));
        }
        self.types(answer);
    }

    /// Answers every prompt that contains `word`, and confirms every question, until the programs close the terminal.
    /// Returns all that it has shown.
    #[cfg(target_os = "linux")]
    pub fn answer_all_unseen(mut self, word: &str, answer: &str) -> String {
        let mut bytes = [0; 1024];
        while let Ok(read @ 1..) = rustix::io::read(&self.master, &mut bytes) {
            self.shown.push_str(&String::from_utf8_lossy(&bytes[..read]));
            let line = self.shown.rsplit('\n').next().unwrap_or_default();
            if line.contains(word) && line.ends_with(": ") {
                self.types_unseen(answer);
            } else if self.shown.ends_with("[y/N]\r\n") {
                self.types("y");
            }
        }
        self.shown
    }
}

#[tokio::test]
async fn on_a_terminal_a_node_asks_for_the_password() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let questions: [&[(&str, &str)]; 2] = [
        &[("new password", "one"), ("again", "two"), ("new password", "one"), ("again", "one")],
        &[("password of the keystore", "one")],
    ];
    for questions in questions {
        let (mut terminal, end) = Terminal::open();
        let mut command = quick(&["node", "run", "--output", "json", "--log", "off"]);
        command.args(["--api-listen", "127.0.0.1:0", "--listen", "/ip4/127.0.0.1/tcp/0"]);
        command.arg("--data-dir").arg(&data);
        command.stdin(end()).stderr(end()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the node starts");
        for (question, answer) in questions {
            terminal.answer_unseen(question, answer);
        }
        let mut line = String::new();
        let stdout = child.stdout.take().expect("a pipe");
        BufReader::new(stdout).read_line(&mut line).expect("readable");
        assert!(line.contains("peer_id"), "{line}");
        child.kill().expect("it runs");
        child.wait().expect("it has ended");
    }
    // So do commands that open the keystore themselves.
    let (mut terminal, end) = Terminal::open();
    let mut command = quick(&["backup", "--data-dir"]);
    command.arg(&data).arg(dir.path().join("node.backup")).stdin(end()).stderr(end());
    let mut child = command.stdout(Stdio::null()).spawn().expect("it starts");
    terminal.answer_unseen("password of the keystore", "one");
    assert!(child.wait().expect("it ends").success());
    let password = dir.path().join("password");
    std::fs::write(&password, "one\n").expect("written");
    assert!(check_keys(&data, &password).status.success());
}

#[tokio::test]
async fn a_certificate_verifies_as_mail_and_editors_leave_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let mut net = peers(1).await;
    let node = net.api("p1");
    let api = node.url();
    let made = node.create_group("service", "quorate_dev", "cft", false).await;
    let seed = made.expect("a group is made").seed;
    let put = ["kv", "put", "public:m", "k", "v", "--api", api, "--output", "json"];
    let trx = json_of(&quorate(&put))["transaction_id"].as_str().expect("an id").to_owned();
    let (receipt, plain) = (path("receipt"), path("plain.pem"));
    shown(&node, &format!("tx receipt {trx} --out {receipt} --service-cert {plain}"));
    let pem = std::fs::read_to_string(&plain).expect("a certificate");
    let crlf = pem.replace('\n', "\r\n");
    let utf16: Vec<u8> =
        format!("\u{feff}{crlf}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let verify = |certificate: &[u8]| {
        let file = path("other.pem");
        std::fs::write(&file, certificate).expect("written");
        quorate(&["verify", "receipt", &receipt, "--service-cert", &file])
    };
    for form in [
        pem.clone().into_bytes(),
        crlf.clone().into_bytes(),
        format!("{pem}\n\n").into_bytes(),
        format!("our ledger's service\n{pem}").into_bytes(),
        format!("\u{feff}{crlf}").into_bytes(),
        utf16,
    ] {
        let said = verify(&form);
        let error = said.errors();
        assert!(said.status.success(), "{error}\n{}", String::from_utf8_lossy(&form));
    }
    for (form, why) in [("", "contains no PEM certificate"), (&*format!("{pem}{pem}"), "several")] {
        let said = verify(form.as_bytes());
        assert_eq!(said.status.code(), Some(2));
        assert!(said.errors().contains(why));
    }
    // A receipt and a seed that an editor has saved.
    let text = std::fs::read_to_string(&receipt).expect("JSON");
    std::fs::write(&receipt, format!("\u{feff}{text}\r\n")).expect("written");
    assert!(verify(pem.as_bytes()).status.success());
    std::fs::write(path("seed"), format!("\u{feff}{seed}\r\n")).expect("written");
    let shown = quorate(&["seed", "inspect", &path("seed"), "--output", "json"]);
    assert_eq!(json_of(&shown)["signature_valid"], true);
    net.stop().await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "requires Linux")]
async fn a_node_takes_all_the_open_files_it_may_have_and_says_when_they_are_few() {
    let mut net = started_by("ulimit -Sn 100 && ulimit -Hn 500 && exec \"$@\"").await;
    let (api, pid) = (net.api("p1"), net.node("p1").pid().expect("it runs"));
    let limits = std::fs::read_to_string(format!("/proc/{pid}/limits"));
    let limits = limits.expect("Linux says what the limits are");
    let files = limits.lines().find(|line| line.starts_with("Max open files"));
    let soft = files.and_then(|line| line.split_whitespace().nth(3));
    assert_eq!(soft, Some("500"));
    let open = || {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd"));
        files.expect("Linux shows the open files").count()
    };
    let before = open();
    for kind in ["poa", "cft", "poa", "cft"] {
        api.create_group("many", "quorate_dev", kind, false).await.expect("a group");
    }
    // docs/operate/nodes.md promises that so many are enough for as many groups as a node may have.
    assert!(open() <= before + 4 * 8, "{} more for four groups", open() - before);
    net.stop().await;
    let text = log_of(&net);
    assert!(text.contains("low limit on open files"), "{text}");
    // With too few open files the node cannot open all groups, and abandons none for that. How few
    // that are depends on the machine, so the limit grows until the node opens everything.
    let mut refused = 0_usize;
    for limit in 10..500 {
        let line = format!(
            "ulimit -n {limit} && exec \"$0\" node run --output json --exit-with-parent --data-dir \"$1\" \
             --api-listen 127.0.0.1:0 --listen /ip4/127.0.0.1/tcp/0"
        );
        let mut shell = Command::new("sh");
        shell.args(["-c", &line]).arg(binary()).arg(net.data_dir("p1")).env_clear();
        shell.env("QUORATE_KEYSTORE_PASSWORD", net.password()).stdin(Stdio::piped());
        let ended = shell.output().expect("it ends with its standard input");
        let log = ended.errors().to_lowercase();
        let said = ended.printed().to_lowercase() + &log;
        assert!(!said.contains("rejoin") && !said.contains("doctor"), "{limit}: {said}");
        refused += usize::from(log.contains("a group is not open"));
        if !said.contains("too many open files") {
            break;
        }
    }
    assert!(refused > 0, "groups need open files");
}

#[tokio::test]
async fn signals_that_were_ignored_at_the_start_stay_ignored() {
    let mut cluster = network();
    let wrapper = ["sh", "-c", "trap '' INT HUP && exec \"$0\" \"$@\""].map(str::to_owned);
    cluster.add_wrapped("p1", Role::Producer, &wrapper).await;
    let node = cluster.node("p1");
    let group = Group::create(node, "nohup").await.expect("a group");
    let pid = node.pid().and_then(|pid| Pid::from_raw(pid.try_into().ok()?)).expect("it runs");
    for signal in [Signal::HUP, Signal::INT] {
        kill_process(pid, signal).expect("sent");
        let post = node.api().post_content(&group.id, &note("alive")).await.expect("accepted");
        group.packaged(&node.api(), &[post], LIMIT).await.expect("ordered");
    }
    cluster.stop().await;
}
