//! Every replica of a stream in NATS gets every event, whichever server is killed.

use async_nats::jetstream::stream::{Config, Stream};
use async_nats::jetstream::{self, Context};
use quorate_tests::prelude::*;
use tempfile::TempDir;

use super::source::{SourceNode, becomes};
use super::{free_port, start};

/// Writes of one round: four of the command's batches.
const WRITES: u64 = 2_000;
/// A server that stays down for longer forgets the ids of messages.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(200);

/// Three servers, whose names are their indices.
struct Servers {
    processes: [Option<Process>; 3],
    /// The ports for clients, routes and monitoring.
    ports: [[String; 3]; 3],
    dir: TempDir,
}

impl Servers {
    fn new() -> Self {
        let ports = [(); 3].map(|()| [(); 3].map(|()| free_port()));
        let dir = tempfile::tempdir().expect("a folder");
        let mut servers = Self { processes: [None, None, None], ports, dir };
        (0..3).for_each(|index| servers.start(index));
        servers
    }

    fn urls(&self, kind: usize) -> String {
        self.ports.each_ref().map(|ports| format!("nats://127.0.0.1:{}", ports[kind])).join(",")
    }

    fn start(&mut self, index: usize) {
        let [client, route, monitor] = &self.ports[index];
        let line = format!(
            "-js -sd {index} -n {index} -a 127.0.0.1 -p {client} -m {monitor} --cluster_name c \
             --cluster nats://127.0.0.1:{route} --routes {}",
            self.urls(1)
        );
        let mut command = Command::new("nats-server");
        self.processes[index] = Some(start(command.args(line.split(' ')).current_dir(&self.dir)));
    }

    async fn context(&self) -> Result<Context, async_nats::Error> {
        let urls: Vec<_> = self.urls(0).split(',').map(str::to_owned).collect();
        let mut context = jetstream::new(async_nats::connect(urls).await?);
        context.set_timeout(Duration::from_secs(5));
        Ok(context)
    }

    /// Makes a stream unless it exists, and returns it with the index of its leader. It waits until both followers are
    /// current, so that the next kill leaves two servers that can elect a leader.
    async fn stream(&self, name: &str, subject: &str) -> (Stream, usize) {
        let config = Config {
            name: name.to_owned(),
            subjects: vec![subject.to_owned()],
            num_replicas: 3,
            duplicate_window: DUPLICATE_WINDOW,
            ..Config::default()
        };
        let find = async || -> Result<_, async_nats::Error> {
            let stream = self.context().await?.get_or_create_stream(config.clone()).await?;
            let whole = stream.cached_info().cluster.clone().filter(|cluster| {
                cluster.replicas.iter().filter(|follower| follower.current).count() == 2
            });
            let leader = whole.and_then(|cluster| cluster.leader);
            Ok(leader.map(|leader| (stream, leader.parse().expect("an index"))))
        };
        wait(&format!("three current replicas of {name}"), || async { look(find().await) }).await
    }

    /// The numbers of messages and bytes that one server has of the stream `events`.
    async fn stored(&self, index: usize) -> Option<(u64, u64)> {
        let api = Api::new(&format!("http://127.0.0.1:{}", self.ports[index][2]), None);
        let all: Value = api.get("/jsz?streams=true").await.ok()?;
        let streams = all["account_details"][0]["stream_detail"].as_array()?;
        let state = &streams.iter().find(|stream| stream["name"] == "events")?["state"];
        state["messages"].as_u64().zip(state["bytes"].as_u64())
    }
}

#[tokio::test]
#[ignore = "needs nats-server: make test-services"]
async fn each_replica_has_each_event_once_after_a_server_is_killed_within_a_batch() {
    let is_long = std::env::var("QUORATE_TEST_FORM").as_deref() == Ok("long");
    let roles = ["follower", "leader", "leader of the position"];
    let victims = roles.iter().cycle().take(if is_long { 9 } else { 1 });
    let (mut servers, source) = (Servers::new(), SourceNode::start("cft").await);
    let subject = format!("quorate.events.{}.>", source.id);
    let sink = format!("nats --stream events --map m --timeout 5 --url {}", servers.urls(0));
    let mut written = 0;
    for victim in victims {
        let keys = written..written + WRITES;
        let put = |n| json!({ "op": "put", "map": "m", "key": format!("{n:06}"), "value": "v" });
        let batch = json!({ "ops": keys.map(put).collect::<Vec<_>>() });
        let api = Api::new(&source.api, None);
        api.post::<Value>("/app/batch?wait=committed", &batch).await.expect("committed");
        let (_, leader) = servers.stream("events", &subject).await;
        let (_, position) = servers.stream("events-position", "quorate.position.events").await;
        let index = match *victim {
            "follower" => (0..3).find(|n| ![leader, position].contains(n)).expect("a third"),
            "leader" => leader,
            _ => position,
        };

        let _copying = source.keep_copying(&sink);
        let has_begun = async {
            while servers.stored(index).await.is_none_or(|(count, _)| count <= written) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(LIMIT, has_begun).await.expect("the copy begins");
        servers.processes[index] = None;
        written += WRITES;
        let (other, all) = ((index + 1) % 3, written.to_string());
        becomes(&all, async || servers.stored(other).await.unwrap_or_default().0.to_string()).await;
        tokio::time::sleep(2 * DUPLICATE_WINDOW).await;
        servers.start(index);
        let whole = format!("{:?}", servers.stored(other).await);
        for replica in 0..3 {
            becomes(&whole, async || format!("{:?}", servers.stored(replica).await)).await;
        }
    }

    let (stream, _) = servers.stream("events", &subject).await;
    let line = format!("stream {} --from genesis --once --map m --output json", source.id);
    let told = source.command(&line).stdout;
    let told = String::from_utf8(told).expect("text");
    assert_eq!(told.lines().count() as u64, written);
    for (sequence, line) in (1..).zip(told.lines()) {
        let message = stream.get_raw_message(sequence).await.expect("a message");
        let [found, told] = [&message.payload[..], line.as_bytes()]
            .map(|json| serde_json::from_slice::<Value>(json).expect("JSON"));
        assert_eq!(found, told, "message {sequence}");
        // The kill may fall between two batches, where this condition does no harm.
        assert!(message.headers.get("Nats-Expected-Last-Msg-Id").is_none());
    }
}
