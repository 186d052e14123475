//! Runs the commands of docs/use/database.md, on free ports.

use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use quorate_cli::api::Api;
use quorate_cli::wait::{Polled, until};
use quorate_tests::{binary, root, run};
use tokio::process::Command;

#[test]
fn the_commands_of_the_page_lead_to_a_proven_value() {
    run(async {
        let page = std::fs::read_to_string(root().join("docs/use/database.md")).expect("the page");
        let free = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
        let apis = free.map(|socket| socket.local_addr().expect("an address").to_string());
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
        let shell = |script: &str| {
            let mut shell = Command::new("/bin/sh");
            shell.env_clear().env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()));
            shell.args(["-ec", script]).current_dir(dir.path()).kill_on_drop(true);
            shell
        };
        let mut nodes = Vec::new();
        for (api, block) in apis.iter().zip(&mut blocks) {
            nodes.push(
                shell(block).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a node"),
            );
            let api = Api::new(api, None);
            let answers = || async {
                api.node()
                    .await
                    .map_or_else(|error| Polled::NotYet(error.to_string()), Polled::Done)
            };
            until("the node", Duration::from_secs(60), answers).await.expect("it starts");
        }
        let script: String = blocks.collect();
        let (online, check) = script.trim_end().rsplit_once('\n').expect("several commands");
        let output =
            shell(&format!("{online}\necho \"$SEED\" > seed")).output().await.expect("a shell");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
        assert!(errors.contains("comparison") && errors.contains("can allow it"), "{errors}");
        for node in &mut nodes {
            node.kill().await.expect("it ends");
        }
        for (value, holds) in [("paid", true), ("shipped", false)] {
            let check = format!("SEED=$(cat seed)\n{}", check.replace("paid", value));
            let output = shell(&check).output().await.expect("a shell");
            assert_eq!(output.status.success(), holds, "{output:?}");
        }
    });
}
