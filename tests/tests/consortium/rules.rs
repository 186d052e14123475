//! Runs the commands of docs/start/rules.md.

use quorate_tests::prelude::*;

use super::firms::{Consortium, field};

/// The page's commands. One with the comment `# fails: TEXT` must fail with that text.
fn script(page: &str) -> String {
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let line = |line: &str| match line.split_once("# fails: ") {
        Some((command, text)) => {
            format!("{command} 2> error && exit 1\ncat error >&2; grep -qF '{text}' error\n")
        }
        None => format!("{line}\n"),
    };
    blocks.flat_map(str::lines).map(line).collect()
}

/// Runs a page with the partners as `ALICE`, `BOB` and `CAROL`, and returns what it prints.
pub(super) fn run_page(firms: &Consortium, path: &str) -> String {
    let (page, dir) =
        (std::fs::read_to_string(root().join(path)).expect("the page"), firms.net.dir());
    std::os::unix::fs::symlink(binary(), dir.join("quorate")).expect("a link");
    let mut shell = Command::new("/bin/sh");
    shell.env_clear().env("PATH", format!("{}:/usr/bin:/bin", dir.display())).current_dir(dir);
    let urls = firms.partners.iter().map(|node| firms.net.url(node));
    shell.envs(["ALICE", "BOB", "CAROL"].into_iter().zip(urls));
    let output = shell.args(["-ec", &script(&page)]).output().expect("a shell");
    let printed = output.printed();
    assert!(output.status.success(), "{printed}\n{}", output.errors());
    printed
}

#[tokio::test]
async fn no_firm_breaks_the_order_book_of_the_page() {
    let firms = Consortium::found(3, 3).await;
    let printed = run_page(&firms, "docs/start/rules.md");
    assert!(
        printed.starts_with("false\n") && printed.ends_with("the draft refuses 1 of 1 entries\n"),
        "{printed}"
    );
    assert_eq!(crate::documents::jargon_in(&printed), None, "{printed}");
    firms.level(&[]).await;
    for (key, value) in [
        ("stock bolts", "70"),
        ("orders 2001", "paid"),
        ("payments 2001", "250"),
        ("audit 0001", "order 2001 is paid"),
    ] {
        assert_eq!(firms.read("p2", &format!("kv get {key}")).trim_end(), value);
    }

    // The founder's own node does not refuse this one, so the block does, and a receipt proves that.
    let sent = firms.at("p1", "kv put orders 2001 cancelled --early");
    let id = field(&sent, "transaction_id");
    let status = firms.read("p1", &format!("tx status {id} --wait"));
    let waited = firms.refused("p1", &format!("trx get trade {id} --wait"));
    for said in [status, waited] {
        assert!(said.contains(r#"the rule for map "orders" refuses key "2001""#), "{said}");
    }
    let receipt =
        firms.net.api("p1").own(&firms.id, &format!("receipt/{id}")).await.expect("a receipt");
    assert!(receipt.to_string().contains("refused_by_rule"), "{receipt}");
    let rule = json!({ "map": "orders", "prefix": "" });
    assert_eq!(
        receipt["refused"],
        json!({ "map": "orders", "key": "2001", "rule": rule, "cause": "false" })
    );
    assert_eq!(firms.at("p1", &format!("trx get trade {id}"))["refused"], receipt["refused"]);
}
