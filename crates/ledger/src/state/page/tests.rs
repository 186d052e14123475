//! The cases of `vectors/pages.json`, which the clients in Python and TypeScript also pass.

use super::{Comparison, Cursor, Order, PageQuery};

#[derive(serde::Deserialize)]
struct Vectors {
    /// Classes of JSON values with equal ranks, the least first.
    ascending: Vec<Vec<String>>,
    /// JSON values without a rank.
    unranked: Vec<String>,
    /// A JSON value, an operator, a bound, and whether the comparison holds.
    comparisons: Vec<(String, String, String, bool)>,
    /// A field, whether the order descends, a key, a JSON value, and the cursor.
    cursors: Vec<(Option<String>, bool, String, String, String)>,
}

fn vectors() -> Vectors {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../vectors/pages.json");
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

fn object(json: &str) -> Vec<u8> {
    format!(r#"{{"f":{json}}}"#).into_bytes()
}

#[test]
fn values_and_their_cursors_have_the_order_of_the_vectors() {
    let Vectors { mut ascending, unranked, .. } = vectors();
    for descending in [false, true] {
        let order = Order { field: "f".parse().ok(), descending };
        let mut places = Vec::new();
        for (class, values) in ascending.iter().chain([&unranked]).enumerate() {
            for value in values.iter().map(|json| object(json)) {
                let cursor: Cursor = order.cursor(b"k", &value).to_string().parse().unwrap();
                places.push((class, order.place(b"k", &value)));
                places.push((class, order.place_of_cursor(&cursor)));
                assert_eq!(order.place(b"k", &value) > order.place(b"l", &value), descending);
            }
        }
        for one in &places {
            for other in &places {
                assert_eq!(one.1.cmp(&other.1), one.0.cmp(&other.0), "{one:?} {other:?}");
            }
        }
        ascending.reverse();
    }
}

#[test]
fn comparisons_and_cursors_are_those_of_the_vectors() {
    let Vectors { comparisons, cursors, .. } = vectors();
    for (json, operator, bound, holds) in comparisons {
        let comparison: Comparison = format!("f{operator}{bound}").parse().unwrap();
        assert_eq!(comparison.holds(&object(&json)), holds, "{json} {comparison}");
    }
    for (field, descending, key, json, expected) in cursors {
        let order = Order { field: field.map(|name| name.parse().unwrap()), descending };
        assert_eq!(order.cursor(key.as_bytes(), &object(&json)).to_string(), expected);
    }
}

#[test]
fn malformed_comparisons_cursors_and_limits_are_refused() {
    let long = format!("f>{}", "9".repeat(1024));
    for text in ["f", "f>", ">5", "f >5", "f> 5", "f<>5", "f>==5", "f=>5", "f>\"a\"", &long] {
        assert!(text.parse::<Comparison>().is_err(), "{text}");
    }
    for text in ["", "00000000", "00000000.6", "00000000.6b.31.31", "eu/1001"] {
        assert!(text.parse::<Cursor>().is_err(), "{text}");
    }
    let after = Some(Order { field: None, descending: true }.cursor(b"k", b""));
    assert!(PageQuery { after, ..PageQuery::default() }.validate().is_err());
    for (limit, is_valid) in [(0, false), (1, true), (1000, true), (1001, false)] {
        assert_eq!(PageQuery { limit, ..PageQuery::default() }.validate().is_ok(), is_valid);
    }
}
