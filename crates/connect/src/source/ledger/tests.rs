//! The sender against a scripted node, which does what a real group does only under load.

use std::sync::Mutex;

use quorate_client::Api;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// What becomes of a request with writes.
#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Ordered,
    /// A block takes it after the next request.
    Overtaken,
    PoolFull,
    NoWriter,
}

#[derive(Default)]
struct Node {
    script: VecDeque<Fate>,
    position: Value,
    /// The key of each line that has taken effect.
    applied: Vec<String>,
    /// Each line by its id, and its status once a block has it.
    lines: Vec<(Value, Option<Value>)>,
}

impl Node {
    fn order(&mut self, from: usize) {
        for (line, status) in self.lines[from..].iter_mut().filter(|(_, status)| status.is_none()) {
            *status = Some(json!({ "status": "Invalid", "reason": "condition_failed" }));
            if line["ops"][0]["expected"] == self.position {
                self.position = line["ops"][0]["value"].clone();
                self.applied.push(line["ops"][1]["key"].as_str().expect("a key").to_owned());
                *status = Some(json!({ "status": "Committed" }));
            }
        }
    }

    fn write(&mut self, body: &str) -> Value {
        let (fate, first) = (self.script.pop_front().unwrap_or(Fate::Ordered), self.lines.len());
        let refusal = json!({ "status": "Invalid", "reason": "not_a_writer" });
        let answers = Vec::from_iter(body.lines().map(|line| {
            if fate == Fate::PoolFull {
                let error = json!({ "status": 503, "code": POOL_FULL, "message": "", "hint": "" });
                return json!({ "id": 0, "error": error });
            }
            let status = (fate == Fate::NoWriter).then(|| refusal.clone());
            self.lines.push((serde_json::from_str(line).expect("JSON"), status));
            json!({ "id": 0, "transaction_id": (self.lines.len() - 1).to_string() })
        }));
        if fate == Fate::Ordered {
            self.order(first);
            self.order(0);
        }
        json!({ "writes": answers })
    }

    /// `None` while the answer must wait for a block.
    fn answer(&mut self, request: &str, body: &str) -> Option<String> {
        if request.contains("/app/writes") {
            return Some(self.write(body).to_string());
        }
        let Some((_, id)) = request.split_once("transaction_id=") else {
            return self.position.as_str().map(str::to_owned);
        };
        let id = id.split('&').next().expect("an id");
        let mut status = self.lines[id.parse::<usize>().expect("a number")].1.clone()?;
        status["transaction_id"] = id.into();
        Some(status.to_string())
    }
}

async fn serve(socket: TcpStream, node: Arc<Mutex<Node>>) -> std::io::Result<()> {
    let (mut socket, mut head) = (BufReader::new(socket), String::new());
    while !head.ends_with("\r\n\r\n") {
        if socket.read_line(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().expect("a number"))];
    socket.read_exact(&mut body).await?;
    let body = loop {
        let answer = node.lock().expect("no panic").answer(&head, &String::from_utf8_lossy(&body));
        match answer {
            Some(answer) => break answer,
            None => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    };
    let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", body.len());
    socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await
}

/// Sends eight lines, two in a request. Returns the final LSN and the keys that were written.
async fn send(script: &[Fate]) -> Result<(u64, String)> {
    let script = script.iter().copied().collect();
    let node = Arc::new(Mutex::new(Node { script, position: "0".into(), ..Node::default() }));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let api = Api::new(&listener.local_addr().expect("an address").to_string(), None);
    let served = Arc::clone(&node);
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(socket, Arc::clone(&served)));
        }
    });
    let job = Job {
        api: &api,
        group: "g".into(),
        name: "pg".into(),
        url: String::new(),
        ca: None,
        tables: Vec::new(),
        publication: None,
        slot: None,
        hashes: false,
        snapshot_again: false,
        once: true,
        timeout: DECISION_TIME,
        progress: &|_| (),
    };
    let ledger = Ledger::new(&job);
    for lsn in 1..=8_u64 {
        let put = Put { map: "m".into(), key: lsn.to_string(), value: "v".repeat(80_000) };
        let (before, after) = (Some((lsn - 1).to_string()), lsn.to_string());
        ledger.push(Line { puts: vec![put], before, after, lsn, ts_ms: 0 }).await;
    }
    tokio::select! {
        Err(error) = ledger.run() => return Err(error),
        () = ledger.drain() => {}
    }
    let applied = node.lock().expect("no panic").applied.concat();
    Ok((ledger.final_lsn(), applied))
}

#[tokio::test]
async fn each_line_takes_effect_once_although_requests_are_overtaken_or_find_the_pool_full() {
    use Fate::{Ordered, Overtaken, PoolFull};
    for script in
        [&[Overtaken][..], &[Ordered, Overtaken, Overtaken], &[PoolFull, Ordered, PoolFull]]
    {
        assert_eq!(send(script).await.expect("all are final"), (8, "12345678".to_owned()));
    }
}

#[tokio::test]
async fn a_refusal_by_the_block_ends_the_source_with_its_reason() {
    let Err(SinkError::Lasting(error)) = send(&[Fate::Ordered, Fate::NoWriter]).await else {
        panic!("no repetition can help");
    };
    assert!(error.to_string().contains("not_a_writer"), "{error}");
}
