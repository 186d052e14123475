//! The files of `examples/recipes`: their examples, their length, and two of them on real nodes.

use quorate_crypto::hash::sha256;
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, name_of};

/// The lines of a page, on which a reviewer sees all rules of a recipe with their comments.
const PAGE_LINES: usize = 60;
/// The characters of a line of that page.
const PAGE_COLUMNS: usize = 120;

const AUCTION: &str = "Alice GmbH:1";
const SALT: &str = "5d1c0e7b9a424f36b8e1c7a90f3d6b24";

fn folder() -> PathBuf {
    root().join("examples/recipes")
}

fn recipes() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder()).expect("the folder of the recipes");
    let paths = Vec::from_iter(entries.map(|entry| entry.expect("an entry").path()));
    assert_eq!(paths.len(), 7, "{paths:?}");
    paths
}

/// `--strict` also fails for a check that refuses no example.
#[test]
fn each_recipe_passes_its_examples_without_a_warning() {
    for path in recipes() {
        let tested = told(&["kv", "rules", "test", utf8(&path), "--strict"]);
        assert_eq!(tested["warnings"], json!([]), "{}", path.display());
        assert!(tested["examples"].as_u64() > Some(10), "{}: {tested}", path.display());
    }
}

#[test]
fn the_rules_of_each_recipe_fit_on_a_page() {
    for path in recipes() {
        let text = std::fs::read_to_string(&path).expect("a recipe");
        let (before, examples) = text.split_once("\n[[example]]").expect("examples");
        assert!(!examples.contains("[map."), "{} has rules among its examples", path.display());
        let lines = before[before.find("[map.").expect("rules")..].lines().count();
        assert!(lines <= PAGE_LINES, "{} has {lines} lines of rules", path.display());
        let too_wide = before.lines().find(|line| line.chars().count() > PAGE_COLUMNS);
        assert_eq!(too_wide, None, "{}", path.display());
    }
}

#[test]
fn the_manual_lists_each_recipe() {
    let page = std::fs::read_to_string(root().join("docs/apps/recipes.md")).expect("the page");
    for path in recipes() {
        let link = utf8(path.strip_prefix(root()).expect("a path in the project"));
        assert!(page.contains(&format!("(../../{link})")), "the page lacks {link}");
    }
}

/// Sends each node its transaction at the same time, and returns the nodes whose transactions the group has accepted.
/// Each other transaction must be refused with `message`.
fn race<'a>(firms: &Consortium, transactions: &[(&'a str, Value)], message: &str) -> Vec<&'a str> {
    let mut running = Vec::new();
    for (node, operations) in transactions {
        let mut command = firms.command(node, &format!("kv batch '{operations}' {PATIENT}"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        running.push((*node, command.spawn().expect("the program starts")));
    }
    let mut accepted = Vec::new();
    for (node, child) in running {
        let output = child.wait_with_output().expect("the program ends");
        if output.status.success() {
            accepted.push(node);
        } else {
            assert!(output.errors().contains(message), "{node}: {output:?}");
        }
    }
    accepted
}

/// Sends transactions at the same time, all of which the group must accept.
#[track_caller]
fn send(firms: &Consortium, transactions: &[(&str, Value)]) {
    assert_eq!(race(firms, transactions, "no refusal is expected").len(), transactions.len());
}

fn add(map: &str, key: &str, amount: i64) -> Value {
    json!({ "op": "add", "map": map, "key": key, "amount": amount })
}

/// A transaction with one put.
fn put(map: &str, key: &str, value: &str) -> Value {
    json!([{ "op": "put", "map": map, "key": key, "value": value }])
}

async fn assert_stored(firms: &Consortium, map: &str, key: &str, value: &str) {
    firms.level(&[]).await;
    for node in &firms.partners {
        assert_eq!(firms.at(node, &format!("kv get {map} '{key}'"))["value"], value, "{node}");
    }
}

async fn three_firms_race_for_one_balance(firms: &Consortium) {
    let balance = |node: &str, amount: i64| add("balances", name_of(node), amount);
    let allowance =
        |node: &str, amount: i64| add("allowances", &format!("Bob Ltd:{}", name_of(node)), amount);
    let issue = json!([add("supply", "total", 100), balance("p2", 100)]);
    let grant = json!([allowance("p3", 70), allowance("p4", 70)]);
    send(firms, &[("p1", issue), ("p2", grant)]);

    let payments = |amount: i64| {
        let debit = balance("p2", -amount);
        let credit = balance("p1", amount);
        [
            ("p2", json!([debit, credit])),
            ("p3", json!([debit, credit, allowance("p3", -amount)])),
            ("p4", json!([debit, credit, allowance("p4", -amount)])),
        ]
    };
    send(firms, &payments(10));
    let paid = race(firms, &payments(60), "cannot fall below 0");
    assert_eq!(paid.len(), 1, "{paid:?}");

    assert_stored(firms, "balances", "Alice GmbH", "90").await;
    assert_stored(firms, "balances", "Bob Ltd", "10").await;
    let left = if paid == ["p3"] { "0" } else { "60" };
    assert_stored(firms, "allowances", "Bob Ltd:Carol SA", left).await;
}

/// All bidders take each step, so no step waits for a deadline.
async fn three_firms_race_through_an_auction(firms: &Consortium) {
    let auction = |sealing: bool| {
        let value = json!({
            "item": "Lathe",
            "bidders": ["Bob Ltd", "Carol SA", "Dave Inc"],
            "sealing": sealing,
            "seals_until": "2200-01-01T00:00:00Z",
            "bids_until": "2200-01-02T00:00:00Z",
        });
        put("auctions", AUCTION, &value.to_string())
    };
    let key = |node: &str| format!("{AUCTION}@{}", name_of(node));
    let seal = |(node, amount): (&'static str, i64)| {
        let hash = sha256(format!("{}:{amount}:{SALT}", key(node)).as_bytes());
        (node, put("seals", &key(node), &hash.to_string()))
    };
    let reveal = |(node, amount): (&'static str, i64)| {
        (node, put("bids", &key(node), &json!({ "amount": amount, "salt": SALT }).to_string()))
    };
    let result =
        |node: &str, price: i64| json!({ "winner": name_of(node), "price": price }).to_string();
    let bids = [("p2", 800), ("p3", 500), ("p4", 800)];
    let claims = bids.map(|(node, price)| (node, put("results", AUCTION, &result(node, price))));

    send(firms, &[("p1", auction(true))]);
    send(firms, &bids.map(seal));
    let ended = race(firms, &bids.map(|(node, _)| (node, auction(false))), "The only change");
    assert_eq!(ended.len(), 1, "{ended:?}");

    let carol_lies = [("p2", 800), ("p3", 801), ("p4", 800)].map(reveal);
    assert_eq!(race(firms, &carol_lies, "does not match its seal"), ["p2", "p4"]);
    assert!(race(firms, &claims, "The result must wait").is_empty());
    send(firms, &[reveal(("p3", 500))]);

    assert!(race(firms, &claims[1..], "The highest bid wins").is_empty());
    // Which check refuses a loser now depends on whether Bob's result is first.
    assert_eq!(race(firms, &claims, r#"map "results""#), ["p2"]);
    assert_stored(firms, "results", AUCTION, &result("p2", 800)).await;
}

#[tokio::test]
async fn racing_members_break_neither_the_token_nor_the_auction() {
    let firms = Consortium::found(4, 4).await;
    for name in ["token.toml", "auction.toml"] {
        firms.agree(&format!("kv rules apply '{}'", folder().join(name).display()));
    }
    firms.level(&[]).await;
    three_firms_race_for_one_balance(&firms).await;
    three_firms_race_through_an_auction(&firms).await;
}
