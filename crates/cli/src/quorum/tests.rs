use std::ffi::OsString;

use clap::Parser as _;
use quorate_node::NodeKind;
use quorate_node::config::Overrides;

use super::{adapt, settings};
use crate::args::{Cli, Command};

fn words(line: &str) -> Vec<OsString> {
    line.split_whitespace().map(OsString::from).collect()
}

/// Translates a command line of quorum into settings and notes.
fn meaning(line: &str) -> (Overrides, Vec<String>) {
    let (arguments, mut notes) = adapt(words(line)).expect("flags of quorum");
    let cli = Cli::try_parse_from(arguments).unwrap_or_else(|error| panic!("{line}: {error}"));
    let (args, kind, relay) = match cli.command {
        Command::Fullnode(args) | Command::Producernode(args) => (args, NodeKind::Full, false),
        Command::Bootstrapnode(args) => (args, NodeKind::Bootstrap, false),
        Command::Relaynode(args) => (args, NodeKind::Bootstrap, true),
        other => panic!("{line} is {other:?}"),
    };
    let (overrides, more) = settings(&args, kind, relay).expect("good flags");
    notes.extend(more);
    (overrides, notes)
}

const PEER: &str = "16Uiu2HAmGTcDnhj3KVQUwVx8SGLyKBXQwfAxNayJdEwfsnUYKK4u";

#[test]
fn a_start_script_without_a_command_runs_a_full_node() {
    let (found, notes) = meaning(&format!(
        "quorum -peername owner -listen /ip4/127.0.0.1/tcp/7002 -listen /ip4/127.0.0.1/tcp/7003/ws \
         -apilisten 127.0.0.1:8002 -peer /ip4/127.0.0.1/tcp/10666/p2p/{PEER},/ip4/10.0.0.1/tcp/1 \
         -configdir none -datadir rum/data -keystoredir keys -jsontracer trace.json -logtostderr=true \
         -debug true"
    ));
    assert_eq!(found.data_dir, Some("rum/data/owner".into()));
    assert_eq!(found.keystore_dir, Some("keys/default/owner".into()));
    assert_eq!(found.api_listen, "127.0.0.1:8002".parse().ok());
    let listen: Vec<String> = found.network_listen.iter().map(ToString::to_string).collect();
    assert_eq!(listen, ["/ip4/127.0.0.1/tcp/7002", "/ip4/127.0.0.1/tcp/7003"]);
    let peers: Vec<String> = found.network_bootstrap.iter().map(ToString::to_string).collect();
    assert_eq!(
        peers,
        [format!("/ip4/127.0.0.1/tcp/10666/p2p/{PEER}"), "/ip4/10.0.0.1/tcp/1".into()]
    );
    assert_eq!(found.log_level.as_deref(), Some("debug"));
    let named = ["--jsontracer", "--logtostderr", "--listen"];
    assert_eq!(notes.len(), named.len(), "{notes:?}");
    for (note, name) in notes.iter().zip(named) {
        assert!(note.starts_with(name), "{note}");
    }
}

#[test]
fn the_commands_of_quorum_take_flags_of_one_and_two_dashes() {
    let (full, notes) = meaning(
        "quorum fullnode --configdir none -apihost 127.0.0.1 --apiport=8002 --autoack -keystorepass p",
    );
    assert_eq!(full.data_dir, Some("./data/peer".into()));
    assert_eq!(full.api_listen, "127.0.0.1:8002".parse().ok());
    assert_eq!(full.keystore_password.as_deref(), Some("p"));
    assert_eq!(notes.len(), 1, "{notes:?}");
    let (everywhere, notes) = meaning("quorum producernode --configdir none");
    assert_eq!(everywhere.api_listen, "0.0.0.0:5215".parse().ok());
    assert!(notes[0].contains("need a token"), "{notes:?}");
    for line in [
        "quorum bootstrapnode --configdir none",
        "quorum -bootstrap -configdir none -apilisten 127.0.0.1:4216",
        "quorum -configdir none -bootstrap true -apilisten 127.0.0.1:4216",
    ] {
        let (bootstrap, _) = meaning(line);
        assert_eq!(bootstrap.data_dir, Some("./data/bootstrap".into()), "{line}");
        assert_eq!(bootstrap.api_listen, "127.0.0.1:4216".parse().ok(), "{line}");
        assert_eq!(bootstrap.network_relay, None);
    }
    let (relay, _) = meaning("quorum bootstrapnode --configdir none --autorelay");
    assert_eq!(relay.network_relay, Some(true));
}

#[test]
fn the_password_flag_has_both_of_quorums_names() {
    for start in ["quorum fullnode", "quorum bootstrapnode", "quorum relaynode", "quorum"] {
        for flag in ["--keystorepwd", "-keystorepass"] {
            let (found, _) = meaning(&format!("{start} {flag} p --configdir none"));
            assert_eq!(found.keystore_password.as_deref(), Some("p"), "{start} {flag}");
        }
    }
}

#[test]
fn the_other_commands_of_quorum_name_commands_that_exist() {
    for name in ["jwt", "db", "lightnode", "ping", "rumfile", "version"] {
        let error = adapt(words(&format!("quorum {name}"))).expect_err(name);
        let ours = error.message.split('`').nth(3).expect("a second command");
        let answer =
            Cli::try_parse_from(words(&format!("{ours} --help"))).expect_err("it only prints");
        assert_eq!(answer.exit_code(), 0, "{ours}: {answer}");
    }
}

#[test]
fn booleans_are_spelled_as_in_go() {
    let kind = |line: &str| {
        let (arguments, _) = adapt(words(line)).expect(line);
        arguments[1].to_str().expect("a command").to_owned()
    };
    for yes in ["1", "t", "T", "TRUE", "true", "True"] {
        assert_eq!(kind(&format!("quorum -bootstrap={yes}")), "bootstrapnode", "{yes}");
        assert_eq!(kind(&format!("quorum -bootstrap {yes} -peername a")), "bootstrapnode", "{yes}");
        let (found, _) = meaning(&format!("quorum -configdir none -debug={yes}"));
        assert_eq!(found.log_level.as_deref(), Some("debug"), "{yes}");
    }
    for no in ["0", "f", "F", "FALSE", "false", "False"] {
        assert_eq!(kind(&format!("quorum -bootstrap={no}")), "fullnode", "{no}");
        let (found, _) = meaning(&format!("quorum bootstrapnode -configdir none -autorelay={no}"));
        assert_eq!(found.network_relay, None, "{no}");
    }
    for flag in ["bootstrap", "debug", "autorelay", "autoack", "logtostderr", "log-compress"] {
        for other in ["yes", "on", "tRUE", "maybe", "2", ""] {
            let line = format!("quorum -{flag}={other}");
            let error = adapt(words(&line)).expect_err(&line);
            assert!(error.message.contains(flag), "{line}: {error:?}");
        }
    }
}

#[test]
fn flags_for_all_commands_may_come_before_the_command() {
    let (found, _) = meaning(
        "quorum --loglevel debug --log-max-size 10 fullnode --configdir none --peername relaynode",
    );
    assert_eq!(found.log_level.as_deref(), Some("debug"));
    assert_eq!(found.data_dir, Some("./data/relaynode".into()));
    let (relay, _) = meaning("quorum --log-max-size 10 relaynode --configdir none");
    assert_eq!(relay.network_relay, Some(true));
}

#[test]
fn what_this_node_cannot_do_is_refused_by_name() {
    for (line, name) in [
        ("quorum -backup", "--backup"),
        ("quorum fullnode --peernme a", "--peernme"),
        ("quorum --loglevel debug fullnode relaynode", "relaynode"),
    ] {
        let error = Cli::try_parse_from(adapt(words(line)).expect(line).0).expect_err(line);
        assert!(error.to_string().contains(name), "{error}");
    }
    let error = adapt(words("quorum -peername a -skippeers b")).expect_err("no such flag");
    assert!(error.message.contains("--skippeers"), "{error:?}");
    assert!(error.hint.is_some_and(|hint| hint.contains("/api/v1/forbid")));
    let named = adapt(words("quorum fullnode -apihost example.org")).expect("known flags").0;
    let parsed = Cli::try_parse_from(named);
    let Command::Fullnode(args) = parsed.expect("known flags").command else {
        panic!("a full node")
    };
    let error = settings(&args, NodeKind::Full, false).expect_err("a name needs HTTPS");
    assert!(error.hint.is_some_and(|hint| hint.contains("proxy")));
}

#[test]
fn a_command_line_of_quorate_stays_as_it_is() {
    for line in [
        "quorate",
        "quorate node run --listen /ip4/127.0.0.1/tcp/7002",
        "quorate --output json node status",
        "quorate -V",
        "quorate peer list",
    ] {
        assert_eq!(adapt(words(line)).expect(line), (words(line), Vec::new()));
    }
}

#[test]
fn the_network_comes_from_the_options_of_quorum() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = "EnableNat = true\nNetworkName = \"nevis\"\nMaxPeers = 70\n\n[SignKeyMap]\n";
    std::fs::write(dir.path().join("o1_options.toml"), text).expect("written");
    let (found, _) = meaning(&format!("quorum -peername o1 -configdir {}", dir.path().display()));
    assert_eq!((found.network_name.as_deref(), found.network_max_peers), (Some("nevis"), Some(70)));
}

#[test]
fn options_as_quorum_writes_them_are_obeyed_or_named() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = "maxpeers = 70\nnetworkname = 'nevis'\n\n[rc]\nmaxcircuits = 16\n";
    std::fs::write(dir.path().join("r_options.toml"), text).expect("written");
    let flags = format!("-peername r -apilisten 127.0.0.1:1 -configdir {}", dir.path().display());
    let (found, notes) = meaning(&format!("quorum relaynode {flags}"));
    assert_eq!((found.network_name, found.network_max_peers), (None, Some(70)));
    assert!(
        notes[0].contains("QUORATE_NETWORK_NAME=nevis") && notes[1].contains("rc "),
        "{notes:?}"
    );
}

#[test]
fn a_relay_says_where_its_defaults_differ_from_quorums() {
    let (found, notes) = meaning("quorum relaynode --configdir none");
    assert_eq!(found.api_listen, "127.0.0.1:4216".parse().ok());
    assert!(notes[0].contains("--peername") && notes[1].contains("--apiport 5215"), "{notes:?}");
}
