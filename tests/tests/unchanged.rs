//! What a rule calls unchanged is unchanged for an index and for the clients.
//!
//! The executor's judge meets all pairs of generated values. `vectors/unchanged.json` has the pairs that it accepts, and
//! the tests of the Python and TypeScript clients read both values of each.

use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::maps::{GROUP, REVISION, RULES};
use quorate_ledger::governance::{Coverage, rule_value};
use quorate_ledger::state::index::{INDEXES, Index, Indexed};
use quorate_ledger::state::{State, StateView, WriteSet};
use quorate_replica::executor::values::{self, Case, Judge};
use quorate_replica::limits::MAX_TRX_UNITS;
use serde_json::{Value, json};

const MAP: &str = "public:orders";

/// The ways to freeze the field `a.b`.
const FREEZING: [&str; 9] = [
    "changesOnly(['free'])",
    "changesOnly(old.a, new.a, [])",
    "new == old",
    "new.a.b == old.a.b",
    "!(old.a != new.a)",
    "[dyn(new.a.b), 1] in [[old.a.b, 1]]",
    "old.a.all(name, new.a[name] == old.a[name])",
    "writes.all(w, w.new.a == w.old.a)",
    "new.a == get('public:orders', key).a",
];

fn indexed() -> Indexed {
    Indexed { map: MAP.to_owned(), field: "a.b".parse().expect("a field") }
}

/// Equal values in many spellings, and texts at the edges of what readers take for JSON.
fn texts() -> Vec<String> {
    let zeros = |count| "0".repeat(count);
    let mut fields = Vec::new();
    for digits in ["0", "-0", "17", "9007199254740993", "123456789012345678901234567890"] {
        fields.extend(["", ".0", ".00", "e0", ".0E+00"].map(|end| format!("{digits}{end}")));
    }
    fields.extend([897, 1000].map(|count| format!("17.{}", zeros(count))));
    fields.push(format!("17e{}", zeros(1000)));
    let others = r#"1.7e1 170e-1 30.40 30.4 304e-1 0e9999 0e-99999 0e1000000000 "17" "\u00317" "😀" "\ud83d\ude00"
        "\ud800" "\ufffd" true "true" null [17] [17.0] 18,"b":17 17,"b":18 17,"\u0062":17.0"#;
    fields.extend(others.split_whitespace().map(str::to_owned));
    let mut texts = Vec::from_iter(fields.iter().map(|it| format!(r#"{{"a":{{"b":{it}}}}}"#)));

    let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
    let long = format!("1{}", zeros(1000));
    for free in [&*nested(47), &*nested(101), &*long, "0e1000000000", r#""\ud800""#, "NaN"] {
        texts.push(format!(r#"{{"free":{free},"a":{{"b":17}}}}"#));
    }
    texts.push(" {\"\\u0061\" : {\"b\":\n17}}\n".to_owned());
    texts.push("\u{feff}{\"a\":{\"b\":17}}".to_owned());
    for whole in ["17", "17.0", "17e0", "null", "paid", r#"{"a":{"b":17},"c":"\ud800"}"#] {
        texts.extend([whole.to_owned(), json!(whole).to_string()]);
    }
    texts
}

/// The places of the old and the new text of each write that a rule accepts.
fn accepted(texts: &[String], rule: &str, revision: Revision, has_index: bool) -> Vec<[usize; 2]> {
    let empty = State::new();
    let mut state = StateView::new(&empty);
    state.put(GROUP, REVISION, [revision.0]).expect("a row");
    state.put(RULES, Coverage::all().row(), rule_value(rule)).expect("a row");
    if has_index {
        let index = Index { number: 0, uncounted: None };
        state.put(INDEXES, indexed().row(), index.encode()).expect("a row");
    }
    let key = quorate_crypto::member::MemberKey::from_bytes(&[7; 32]).expect("a key");
    let sender = &Sender::Key(key.public());
    let edition = values::edition(&state);
    let mut judge = Judge::default();
    let mut pairs = Vec::new();
    for (old, stored) in texts.iter().enumerate() {
        state.put(MAP, "k", stored.as_bytes()).expect("a value");
        let case =
            Case { edition, state: &state, private: false, time_ns: 0, sender: sender.into() };
        for (new, written) in texts.iter().enumerate() {
            let mut writes = WriteSet::new();
            writes.put(MAP, "k", written.as_bytes()).expect("a value");
            if judge.objection(&case, &writes, MAX_TRX_UNITS).is_none() {
                pairs.push([old, new]);
            }
        }
    }
    pairs
}

#[test]
fn from_revision_2_on_no_write_moves_a_frozen_field_to_another_list() {
    let texts = texts();
    let term = |place: usize| indexed().field.term(b"k", texts[place].as_bytes());
    let moves = |[old, new]: &[usize; 2]| term(*old) != term(*new);
    for rule in FREEZING {
        let before = accepted(&texts, rule, Revision::LASTING, true);
        assert!(before.iter().any(moves), "revision 1 is frozen: {rule}");
        let pairs = accepted(&texts, rule, Revision::EXACT, true);
        assert!(pairs.iter().any(|[old, new]| old != new), "{rule}");
        for pair in &pairs {
            let shown = pair.map(|place| &texts[place]);
            assert!(!moves(pair) && before.contains(pair), "{rule}: {shown:?}");
        }
    }
}

#[test]
fn the_vectors_for_the_clients_have_all_writes_that_a_freezing_rule_accepts() {
    let texts = texts();
    let rule = FREEZING.join(" || ");
    let pairs = |has_index| accepted(&texts, &rule, Revision::EXACT, has_index);
    let made = json!({ "texts": texts, "with_index": pairs(true), "without_index": pairs(false) });
    let path = "../vectors/unchanged.json";
    if std::env::var_os("QUORATE_BLESS").is_some() {
        std::fs::write(path, format!("{made}\n")).expect("the vectors");
    }
    let stored = std::fs::read(path).expect("the vectors");
    let stored: Value = serde_json::from_slice(&stored).expect("JSON");
    assert!(stored == made, "the vectors differ: QUORATE_BLESS=1 writes them");
}
