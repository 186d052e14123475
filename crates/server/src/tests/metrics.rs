//! `/metrics`, the table of metrics, the code and docs/reference/metrics.md agree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use axum::body::Body;
use axum::http::Request;
use quorate_node::telemetry::catalog::METRICS;

use super::TestNode;

/// The metrics in the tables of the manual, each with the text of its column `type`.
fn documented() -> BTreeMap<String, String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).expect("the page");
    let mut found = BTreeMap::new();
    for row in text.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = row.split('|').collect();
        for series in cells[1].split('`').skip(1).step_by(2) {
            let name = series.split('{').next().expect("a name");
            found.insert(name.to_owned(), cells[2].trim().to_owned());
        }
    }
    found
}

/// The names that the sources below `dir` give to the macros of `metrics`.
fn recorded(dir: &Path, names: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            recorded(&path, names);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(path).expect("a source");
            for kind in ["gauge", "counter", "histogram"] {
                let call = format!("metrics::{kind}!(");
                let calls = text.split(&call).skip(1);
                let named = calls.filter_map(|rest| rest.trim_start().strip_prefix('"'));
                names.extend(named.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
            }
        }
    }
}

#[tokio::test]
async fn every_metric_has_its_help_and_its_row_in_the_manual() {
    let host = TestNode::start(&[]).await;
    host.create_of("bft").await;
    host.create_of("cft").await;
    let request = Request::get("/metrics").body(Body::empty()).expect("a request");
    let answer = host.call([127, 0, 0, 1], request).await;
    let lines: Vec<&str> = std::str::from_utf8(answer.body()).expect("a text").lines().collect();

    let documented = documented();
    let mut existing = BTreeSet::new();
    assert!(lines[0].starts_with("# HELP "), "{}", lines[0]);
    for pair in lines.windows(2) {
        let Some(typed) = pair[1].strip_prefix("# TYPE ") else { continue };
        let (name, kind) = typed.split_once(' ').expect("a name and a type");
        assert!(pair[0].starts_with(&format!("# HELP {name} ")), "{name} has no HELP line");
        assert!(documented.get(name).is_some_and(|cell| cell.contains(kind)), "{name}: {kind}");
        assert!(existing.insert(name.to_owned()), "{name} comes twice");
    }
    // Many metrics exist only after a rare event.
    for sources in ["src", "../node/src", "../p2p/src", "../connect/src"] {
        recorded(&Path::new(env!("CARGO_MANIFEST_DIR")).join(sources), &mut existing);
    }
    let table: BTreeSet<String> = METRICS.iter().map(|(name, _)| (*name).to_owned()).collect();
    assert_eq!(table.len(), METRICS.len(), "the table has a name twice");
    for (place, names) in [("code", existing), ("reference", documented.into_keys().collect())] {
        let odd: Vec<&String> = table.symmetric_difference(&names).collect();
        assert!(odd.is_empty(), "the table and the {place} differ in {odd:?}");
    }
    host.stop().await;
}
