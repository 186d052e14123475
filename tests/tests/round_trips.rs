//! What one command prints, every other takes, however the user has saved it. A node's only group needs no name.

use std::io::Write as _;

use quorate_tests::prelude::*;

/// A text as Unix, Notepad and PowerShell save it.
fn saved(text: &str) -> [Vec<u8>; 3] {
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    [text.into(), marked.into(), wide]
}

/// Runs a line at a node, with these bytes on its standard input.
fn fed(api: &Api, line: &str, input: &[u8]) -> Output {
    let mut command = program(&words(&format!("{line} --api {}", api.url())));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the program starts");
    // A command that fails may not read its input.
    let _ = child.stdin.take().expect("a pipe").write_all(input);
    child.wait_with_output().expect("the program ends")
}

#[tokio::test]
async fn commands_take_what_others_print_in_each_encoding_from_files_and_pipes() {
    let mut net = peers(1).await;
    let (api, file, proof) = (net.api("p1"), net.file("given"), net.file("proof.json"));
    let created = shown(&api, "group create --name shop --consensus bft");
    shown(&api, "kv put m k v");
    shown(&api, &format!("kv get m k --prove {proof}"));
    let anchor = shown(&api, "group anchor");
    let verify = format!("verify value {proof}");
    let anchors = [
        anchor.clone(),
        shown(&api, "group anchor --output json"),
        shown(&api, &format!("{verify} --anchor {} --output json", anchor.trim())),
    ];
    let seeds = [shown(&api, "group seed"), shown(&api, "group seed --output json"), created];
    let [proofs, operations, posts] = [
        std::fs::read_to_string(&proof).expect("the proof"),
        "[\n{\"op\": \"get\", \"map\": \"m\", \"key\": \"k\"}\n]\n".to_owned(),
        "{\n  \"a\": 1\n}\n".to_owned(),
    ]
    .map(|text| [text]);
    let table: [(&[String], &str); 12] = [
        (&anchors, "kv get m k --anchor {}"),
        (&anchors, "kv list m --anchor {}"),
        (&anchors, "kv history m k --anchor {}"),
        (&anchors, "stream --once --anchor {}"),
        (&anchors, &format!("{verify} --anchor {{}}")),
        (&anchors, &format!("verify anchors {{}} {}", anchor.trim())),
        (&seeds, "seed inspect {}"),
        (&seeds, &format!("{verify} --seed {{}}")),
        (&proofs, &format!("verify value {{}} --anchor {} --max-age 1d", anchor.trim())),
        (&operations, "kv batch {} --timeout 1min"),
        (&posts, "trx post {}"),
        (&["key,value\na,1\n".to_owned()], "kv import m {}"),
    ];
    for (row, (texts, line)) in table.into_iter().enumerate() {
        // Each command gets each encoding, each text, a file and a pipe, but not every combination.
        for turn in 0..3 {
            let bytes = &saved(&texts[(row + turn) % texts.len()])[turn];
            std::fs::write(&file, bytes).expect("a file");
            let argument = if (row + turn) % 2 == 0 { &file } else { "-" };
            let output = fed(&api, &line.replace("{}", argument), bytes);
            assert!(output.status.success(), "{line} with {argument}, turn {turn}: {output:?}");
        }
    }
    // A value is no text, so its mark stays.
    let [_, _, value] = saved("v\n");
    fed(&api, "kv put m binary -", &value).succeeded();
    assert_eq!(fed(&api, "kv get m binary", b"").stdout, value);
    fed(&api, "kv delete m binary --expected-file -", &value).succeeded();
    let twice = fed(&api, "kv cas m k - --expected-file -", b"v");
    assert!(
        String::from_utf8_lossy(&twice.stderr).contains("only one can read standard input"),
        "{twice:?}"
    );
    net.stop().await;
}

#[tokio::test]
async fn each_printed_time_of_a_block_selects_that_block() {
    let mut net = peers(1).await;
    let (api, proof) = (net.api("p1"), net.file("proof.json"));
    shown(&api, "group create --name shop --consensus bft");
    let anchor = format!("--anchor {}", shown(&api, "group anchor").trim());
    shown(&api, "kv put m k before");
    let block = object(&api, "kv put m k then")["block"].clone();
    shown(&api, &format!("kv get m k --prove {proof}"));
    let mut times = Vec::new();
    for (line, field) in [
        (format!("verify value {proof} {anchor}"), "/block_time_exact"),
        (format!("verify value {proof} {anchor}"), "/time"),
        (format!("verify block {proof} {anchor}"), "/block_time_exact"),
        (format!("kv get m k {anchor}"), "/time"),
        (format!("kv history m k {anchor}"), "/changes/0/time"),
        (format!("block get {block}"), "/TimeStamp"),
    ] {
        let value = object(&api, &line);
        let time = value.pointer(field).and_then(Value::as_str);
        times.push((time.unwrap_or_else(|| panic!("{field} in {value}")).to_owned(), line));
    }
    for line in [
        format!("verify value {proof} {anchor}"),
        format!("ledger show shop {block} --count 1"),
        "kv history m k --reverse --limit 1".to_owned(),
    ] {
        let text = shown(&api, &line);
        let is_time =
            |word: &&str| word.starts_with("20") && word.ends_with('Z') && word.contains(':');
        let time = text.split([' ', '\n', ',']).find(is_time);
        times.push((time.unwrap_or_else(|| panic!("a time in {text}")).to_owned(), line));
    }
    shown(&api, "kv put m k after");
    for (time, line) in times {
        let found = object(&api, &format!("kv get m k --at {time}"));
        assert_eq!((&found["at"], &found["value"]), (&block, &json!("then")), "{time} of {line}");
    }
    net.stop().await;
}

#[tokio::test]
async fn a_command_takes_the_only_group_and_lists_several() {
    let mut net = peers(1).await;
    let api = net.api("p1");
    let refusal = |line: &str| {
        let output = net.try_at("p1", &words(line));
        assert!(!output.status.success(), "{line}: {output:?}");
        json_of(&output)["error"]["message"].as_str().expect("a message").to_owned()
    };
    let create = |name: &str, kind: &str| {
        let made = object(&api, &format!("group create --name {name} --consensus {kind}"));
        made["group_id"].as_str().expect("an id").to_owned()
    };
    assert!(refusal("kv put m k v").contains("not in any group"));
    let shop = create("shop", "bft");
    let written = object(&api, "kv put m k shop")["transaction_id"].clone();
    let status = format!("tx status {}", written.as_str().expect("an id"));
    for line in [
        &status,
        "kv rules list",
        "kv watch m --once",
        "kv writers list",
        "group status",
        "block get 1",
        "trx post --wait {}",
        "trx post shop --wait {}",
    ] {
        shown(&api, line);
    }
    // A forgotten argument, an empty variable, and a command that nobody can take back.
    for line in [&format!("trx post {shop}"), "group status ", "group leave --yes"] {
        assert!(!fed(&api, line, b"").status.success(), "{line}");
    }
    let other = create("other", "bft");
    for line in ["kv get m k", "group status"] {
        let message = refusal(line);
        assert!([&shop, &other, "other"].iter().all(|it| message.contains(it)), "{message}");
    }
    let token = shown(&api, "token create --name app --role read --for-group shop");
    let anchor = shown(&api, "group anchor shop");
    for named in [format!("--token {}", token.trim()), format!("--anchor {}", anchor.trim())] {
        assert_eq!(shown(&api, &format!("kv get m k {named}")), "shop");
    }
    for named in ["--group shop", &format!("--group {}", &shop[..8])] {
        assert_eq!(object(&api, &format!("group status {named}"))["group_id"], shop);
    }
    let (block, anchor) = (net.dir().join("block.json").display().to_string(), anchor.trim());
    shown(&api, &format!("block get 1 --bundle {block} --anchor {anchor}"));
    let proof = std::fs::read(&block).expect("the command has written it");
    let checked = fed(&api, &format!("verify - --anchor {anchor}"), &proof).succeeded();
    assert!(checked.printed().starts_with(&format!("block 1 of group {shop} is valid")));
    assert!(checked.errors().starts_with("checking standard input as a proof of a block"));
    let named =
        quorate_with(&["group", "anchor", "--api", api.url()], &[("QUORATE_GROUP", "shop")]);
    assert!(named.succeeded().printed().starts_with("qa1_"));
    create("service", "cft");
    shown(&api, "kv put m k service");
    assert_eq!(shown(&api, "kv get m k --group service"), "service");
    net.stop().await;
}
