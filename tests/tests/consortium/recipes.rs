//! The files of `examples/recipes`: their examples, their length, and four of them on real nodes.

use quorate_client::group::{Group, Options, Signer, Write};
use quorate_crypto::hash::sha256;
use quorate_tests::prelude::*;

use super::firms::{Consortium, PATIENT, field, name_of};
use super::indexes::keys;
use super::rules::{run_text, section};

/// The lines of a page, on which a reviewer sees all rules of a recipe with their comments.
const PAGE_LINES: usize = 60;
/// The characters of a line of that page.
const PAGE_COLUMNS: usize = 120;

const AUCTION: &str = "Alice GmbH:1";
const SALT: &str = "5d1c0e7b9a424f36b8e1c7a90f3d6b24";
const BILL: &str = "Alice GmbH:BL1";
/// The product that the manual recalls.
const GTIN: &str = "09521234000013";

fn folder() -> PathBuf {
    root().join("examples/recipes")
}

fn recipes() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder()).expect("the folder of the recipes");
    let paths = Vec::from_iter(entries.map(|entry| entry.expect("an entry").path()));
    assert_eq!(paths.len(), 9, "{paths:?}");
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
fn the_rules_of_each_recipe_fit_on_a_page_or_two() {
    for path in recipes() {
        let text = std::fs::read_to_string(&path).expect("a recipe");
        let (before, examples) = text.split_once("\n[[example]]").expect("examples");
        assert!(!examples.contains("[map."), "{} has rules among its examples", path.display());
        let lines = before[before.find("[map.").expect("rules")..].lines().count();
        let pages = if path.ends_with("bill-of-lading.toml") { 2 } else { 1 };
        assert!(lines <= pages * PAGE_LINES, "{} has {lines} lines of rules", path.display());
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

async fn apply(firms: &Consortium, recipes: &[&str]) {
    for name in recipes {
        firms.agree(&format!("kv rules apply '{}'", folder().join(name).display()));
    }
    firms.level(&[]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn racing_members_break_neither_the_token_nor_the_auction() {
    let firms = Consortium::found(4, 4).await;
    apply(&firms, &["token.toml", "auction.toml"]).await;
    three_firms_race_for_one_balance(&firms).await;
    three_firms_race_through_an_auction(&firms).await;
}

/// Runs the commands of one section of the manual, and returns what they print.
fn run_section(firms: &Consortium, title: &str) -> String {
    std::os::unix::fs::symlink(root().join("examples"), firms.net.dir().join("examples"))
        .expect("a link");
    run_text(firms, &section("docs/details/recipes.md", title))
}

fn anchor_of(firms: &Consortium) -> String {
    field(&firms.at("p1", "group anchor trade"), "anchor").to_owned()
}

/// The value of a bill that is not surrendered.
fn bill(holder: &str, offer: u32, receiver: &str) -> Value {
    json!({
        "containers": ["CSQU3054383"],
        "holder": holder,
        "offer": offer,
        "receiver": receiver,
        "surrendered": false,
    })
}

/// The transaction with which a node makes the offer in `value`. `source` is the last part of `kv upload`.
fn offer(firms: &Consortium, node: &str, key: &str, value: &Value, source: &str) -> Value {
    let copy = format!("{key}@{}", value["offer"]);
    let reader = field(value, "receiver");
    let line = format!("kv upload documents '{copy}' --reader '{reader}' {source}");
    let reference = firms.command(node, &line).output().expect("the binary starts").succeeded();
    json!([
        put("bills", key, &value.to_string())[0],
        put("documents", &copy, reference.printed().trim_end())[0],
    ])
}

#[tokio::test]
async fn the_bill_of_the_manual_passes_from_holder_to_holder_unchanged() {
    let mut firms = Consortium::found(3, 3).await;
    let anchor = anchor_of(&firms);
    let printed = run_section(&firms, "Pass on a private document");
    assert_eq!(printed.matches("400 boxes of bolts").count(), 2, "{printed}");
    firms.level(&[]).await;

    let surrendered = firms.at("p2", &format!("kv get bills '{BILL}'"));
    assert!(field(&surrendered, "value").contains(r#""surrendered": true"#), "{surrendered}");
    for (copy, writer, outsider) in [(1, "p1", "p3"), (2, "p2", "p1"), (3, "p3", "p2")] {
        let refusal = firms.refused(outsider, &format!("kv get documents '{BILL}@{copy}'"));
        assert!(refusal.contains("can read"), "{refusal}");
        let refusal = firms.refused(writer, &format!("kv erase documents '{BILL}@{copy}'"));
        assert!(refusal.contains("cannot be replaced, deleted or erased"), "{refusal}");
    }
    let refusal = firms.refused("p1", &format!("kv delete bills '{BILL}'"));
    assert!(refusal.contains("A bill cannot be deleted"), "{refusal}");

    let prove = format!("kv get documents '{BILL}@3' --prove surrendered.json");
    assert!(firms.read("p1", &prove).contains("400 boxes of bolts"));
    firms.net.stop().await;
    std::fs::write(firms.net.file("issued"), "400 boxes of bolts").expect("a file");
    std::fs::write(firms.net.file("edited"), "900 boxes of bolts").expect("a file");
    let verify = format!("verify surrendered.json --anchor {anchor} --file");
    firms.at("p1", &format!("{verify} issued"));
    firms.refused("p1", &format!("{verify} edited"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_bill_with_the_most_containers_has_one_holder_after_a_race() {
    let firms = Consortium::found(3, 3).await;
    apply(&firms, &["bill-of-lading.toml"]).await;
    // The check digits of ALCU000000 to ALCU000049, by ISO 6346.
    let check_digits = "17283940504050617283728394050605061728392839405061".chars().enumerate();
    let containers = Vec::from_iter(check_digits.map(|(n, digit)| format!("ALCU{n:06}{digit}")));
    let full = |holder: &str, offer: u32, receiver: &str| {
        let mut value = bill(holder, offer, receiver);
        value["containers"] = json!(containers);
        value
    };
    let issue = offer(&firms, "p1", BILL, &full("Alice GmbH", 1, "Bob Ltd"), "boxes");
    send(&firms, &[("p1", issue)]);

    // The holder withdraws the offer while the receiver accepts it.
    let closed = |node| (node, put("bills", BILL, &full(name_of(node), 1, "").to_string()));
    let first = race(&firms, &["p1", "p2"].map(closed), "Only the holder and the receiver");
    let [holder] = first[..] else { panic!("{first:?}") };
    firms.level(&[]).await;

    let source = format!("--from documents '{BILL}@1'");
    let receivers = ["p1", "p2", "p3"].into_iter().filter(|node| *node != holder);
    let offers = Vec::from_iter(receivers.map(|receiver| {
        let value = full(name_of(holder), 2, name_of(receiver));
        (holder, offer(&firms, holder, BILL, &value, &source))
    }));
    assert_eq!(race(&firms, &offers, "The holder can only withdraw").len(), 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_removed_firm_leaves_no_allowance_and_no_offer() {
    let mut firms = Consortium::found(1, 3).await;
    firms.admit("p2", "writer").await;
    firms.admit("p3", "writer").await;
    apply(&firms, &["token.toml", "bill-of-lading.toml"]).await;
    let balance = |firm: &str, amount: i64| add("balances", firm, amount);
    let issue =
        json!([add("supply", "total", 200), balance("Bob Ltd", 100), balance("Carol SA", 100)]);
    send(&firms, &[("p1", issue), ("p2", json!([add("allowances", "Bob Ltd:Carol SA", 70)]))]);
    send(&firms, &[("p3", json!([add("allowances", "Carol SA:Bob Ltd", 70)]))]);
    let key = "Carol SA:BL1";
    send(&firms, &[("p3", offer(&firms, "p3", key, &bill("Carol SA", 1, "Bob Ltd"), "boxes"))]);

    // Carol's application signs its own writes, so it does not need her node.
    let anchor = anchor_of(&firms);
    let open = |node: &str, options: Options| {
        Group::open(firms.net.api(node), &anchor, options).expect("an anchor")
    };
    let signer = Signer::generate();
    let name = "shop".parse().expect("a name");
    open("p3", Options::default()).register(&signer, name).await.expect("an application");
    firms.level(&["p2", "p3"]).await;
    let mut shop = open("p1", Options { signer: Some(signer), ..Options::default() });
    let carol_spends = [
        Write::add("allowances", "Bob Ltd:Carol SA", -10),
        Write::add("balances", "Bob Ltd", -10),
        Write::add("balances", "Alice GmbH", 10),
    ];
    let bob_spends = json!([
        add("allowances", "Carol SA:Bob Ltd", -10),
        balance("Carol SA", -10),
        balance("Alice GmbH", 10),
    ]);
    shop.batch(&carol_spends, None).await.expect("Carol is a member");
    send(&firms, &[("p2", bob_spends.clone())]);

    firms.agree("group remove trade 'Carol SA'");
    firms.level(&["p2"]).await;
    let refusal = shop.batch(&carol_spends, None).await.expect_err("Carol is removed").to_string();
    assert!(refusal.contains("member"), "{refusal}");
    assert!(race(&firms, &[("p2", bob_spends)], "balance of a removed firm is frozen").is_empty());
    let refusal = firms.refused("p1", "group invite trade --name 'Carol SA' --role writer");
    assert!(refusal.contains("name"), "{refusal}");
    assert_stored(&firms, "balances", "Alice GmbH", "20").await;

    let closed = |holder: &str| [("p2", put("bills", key, &bill(holder, 1, "").to_string()))];
    assert!(race(&firms, &closed("Bob Ltd"), "offer of a removed firm").is_empty());
    send(&firms, &closed("Carol SA"));
}

/// An event with one item of each product, whose serial number has the greatest length.
fn event(time: &str, products: &[&str]) -> String {
    let item = |gtin: &&str| format!("https://id.gs1.org/01/{gtin}/21/{}", "7".repeat(20));
    let value = json!({
        "eventTime": time,
        "bizStep": "packing",
        "readPoint": "9521234001003",
        "epcList": Vec::from_iter(products.iter().map(item)),
        "products": products,
    });
    value.to_string()
}

/// A product number with its check digit.
fn gtin(number: u32) -> String {
    let digits = format!("09521234{number:05}");
    let weighted = digits.bytes().zip([3, 1].into_iter().cycle());
    let sum: u32 = weighted.map(|(digit, weight)| u32::from(digit - b'0') * weight).sum();
    format!("{digits}{}", (10 - sum % 10) % 10)
}

#[tokio::test]
#[ignore = "slow"]
async fn the_recall_of_the_manual_is_complete_however_a_firm_spells_its_events() {
    let mut firms = Consortium::found(3, 3).await;
    let anchor = anchor_of(&firms);
    let printed = run_section(&firms, "Recall a product");
    assert!(printed.contains(r#"of map "events" has exactly 2 rows"#), "{printed}");
    firms.level(&[]).await;

    // The same clock time in a zone further east is an earlier instant.
    let first = firms.at("p2", "kv get events 'Bob Ltd:1'");
    let first: Value = serde_json::from_str(field(&first, "value")).expect("JSON");
    let ago = |hours: u32| field(&first, "eventTime").replace('Z', &format!("+{hours:02}:00"));
    let record = |id: &str, value: &str| ("p3", put("events", &format!("Carol SA:{id}"), value));
    let plain = event(&ago(4), &[GTIN]);
    let escaped = plain.replace(GTIN, r"\u00309521234000013").replace("products", r"\u0070roducts");
    let most = Vec::from_iter((1..=100).rev().map(gtin));
    let most = Vec::from_iter(most.iter().map(String::as_str));
    let recorded = [
        record("early", &event(&ago(6), &[GTIN])),
        record("first", &event(&ago(5), &[GTIN])),
        record("escaped", &format!("\t{escaped}\r\n")),
        record("fraction", &event(&ago(3).replace('+', ".00000000000000000001+"), &[GTIN])),
        record("most", &event(&ago(2), &most)),
        record("late", &event(&ago(1), &[GTIN])),
        record("other", &event(&ago(4), &[&gtin(2)])),
    ];
    send(&firms, &recorded);

    let hidden = [
        format!("\u{feff}{plain}"),
        format!("{plain} x"),
        format!(r#"{},"products":[]}}"#, plain.trim_end_matches('}')),
        plain.replace(&format!(r#"["{GTIN}"]"#), &format!(r#"[["{GTIN}"]]"#)),
        event(&ago(4), &[&format!("{GTIN}\n")]),
        event(&ago(4), &[&GTIN.replace('9', "\u{ff19}")]),
        event(&ago(4).replace('T', " "), &[GTIN]),
        event(&ago(4).replace("+04:00", "+0400"), &[GTIN]),
        event(&ago(24), &[GTIN]),
    ];
    let hidden = hidden.map(|value| record("hidden", &value));
    assert!(race(&firms, &hidden, r#"map "events""#).is_empty());

    let recall = |product: &str| {
        let period = format!("--where eventTime>={} --where eventTime<{}", ago(5), ago(1));
        format!("--index by_product --where products={product} {period}")
    };
    firms.at("p3", &format!("kv list events {} --prove period.json", recall(GTIN)));
    firms.net.stop().await;
    let verify = format!("verify period.json --anchor {anchor} --map events");
    let proved = firms.at("p3", &format!("{verify} {}", recall(GTIN)));
    assert_eq!(keys(&proved), "Carol SA:first Carol SA:escaped Carol SA:fraction Carol SA:most");
    assert_eq!(proved["whole"], true, "{proved}");
    assert_eq!(proved["unplaced"], 0, "{proved}");
    firms.refused("p3", &format!("{verify} {}", recall(&gtin(2))));
}
