//! Posts and values that a receiver's JSON parser rejects.

use quorate_ledger::encoding::json::RawJson;
use quorate_tests::prelude::*;

use super::{Setup, sink};
use crate::services::source::succeeds;

const MANUAL: &str = include_str!("../../../docs/apps/streams.md");

#[tokio::test]
async fn no_post_or_value_stops_the_receiver_of_the_manual() {
    let setup = Setup::start().await;
    let (api, mut alice) = (Api::new(&setup.node.api, None), setup.client(None));
    let number = format!(r#"{{"n":{}}}"#, "9".repeat(4400));
    let nested = format!(r#"{{"n":{}{}}}"#, "[".repeat(20_000), "]".repeat(20_000));
    let reserved = r#"{"$serde_json::private::RawValue":1}"#;
    let posts = [reserved, number.as_str(), r#"{"s":"\ud800"}"#];
    for post in posts {
        let post = RawJson::parse(post.as_bytes()).expect("JSON");
        api.post_content(&setup.node.id, &post).await.expect("accepted");
    }
    for value in
        [number.as_str(), nested.as_str(), reserved, "no JSON", "[]", r#"{"state":"paid"}"#]
    {
        alice.put("orders", "1", value).await.expect("written");
    }
    alice.put("orders", "1", [0xff_u8]).await.expect("written");
    alice.delete("orders", "1").await.expect("deleted");
    alice.put("m", "1", r#"{"state":"other"}"#).await.expect("written");

    let mut command =
        sink(&setup.node.api, &setup.node.id, &setup.receiver, setup.directory.path());
    succeeds(&command.arg("--once").output().expect("it starts"), "copied");
    let requests = setup.receiver.take();
    let events = Vec::from_iter(requests.iter().map(super::Request::json));
    let contents = events.iter().filter_map(|event| event["data"]["content"].as_str());
    let mut contents = Vec::from_iter(contents);
    contents.sort_unstable();
    assert_eq!(contents, posts);

    let bodies = setup.directory.path().join("bodies");
    let lines = Vec::from_iter(requests.iter().map(|request| request.body.as_str()));
    std::fs::write(&bodies, lines.join("\n")).expect("written");
    let example = MANUAL.split("```python\n").nth(1).and_then(|rest| rest.split("```").next());
    let script = format!(
        "{}\nimport sys\norders = [order_in(json.loads(body)) for body in open(sys.argv[1], 'rb')]\n\
         print([order['state'] for order in orders if order and 'state' in order])",
        example.expect("an example")
    );
    let output = Command::new("python3").args(["-c", &script]).arg(bodies).output();
    succeeds(&output.expect("Python starts"), "['paid']");
}
