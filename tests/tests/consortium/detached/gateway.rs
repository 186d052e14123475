//! A proxy that fails chosen requests, as `vectors/transfer-cases.json` describes.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};

use quorate_tests::prelude::*;
use tokio::io::{
    AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy, sink,
};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};

use super::super::firms::field;

pub static CASES: LazyLock<Value> = LazyLock::new(|| {
    let text = std::fs::read(root().join("vectors/transfer-cases.json")).expect("the cases");
    serde_json::from_slice(&text).expect("JSON")
});

/// The items of a list that may be absent.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[derive(Clone)]
pub enum Fault {
    /// Answers in the node's place, with this code or as a proxy does.
    Status(u16, Option<&'static str>),
    /// Closes the connection after so many bytes of the request's body.
    CutRequest(u64),
    /// Closes it after so many bytes of the answer's body; with 0 before the head.
    CutAnswer(u64),
    /// Changes the byte after so many of the request's body.
    FlipRequest(u64),
    IgnoreRange,
    /// Runs before the gateway passes the request on.
    Act(Arc<dyn Fn() + Send + Sync>),
}

#[derive(Default)]
struct Plan {
    faults: VecDeque<(&'static str, Fault)>,
    requests: BTreeMap<&'static str, u64>,
    downloaded: u64,
}

#[derive(Clone)]
pub struct Gateway {
    address: String,
    node: String,
    plan: Arc<Mutex<Plan>>,
}

impl Gateway {
    pub async fn before(node: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let gateway = Self { address, node: node.replace("http://", ""), plan: Arc::default() };
        let serving = gateway.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serving.clone().serve(stream));
            }
        });
        gateway
    }

    pub fn api(&self) -> Api {
        Api::new(&self.address, None)
    }

    /// Resets the counts, and queues faults. Each is for a step, or for a part of a path that begins with a slash.
    pub fn plan(&self, faults: impl IntoIterator<Item = (&'static str, Fault)>) {
        *self.lock() = Plan { faults: faults.into_iter().collect(), ..Plan::default() };
    }

    pub fn has_applied_all(&self) -> bool {
        self.lock().faults.is_empty()
    }

    pub fn requests(&self, step: &str) -> u64 {
        self.lock().requests.get(step).copied().unwrap_or_default()
    }

    pub fn downloaded(&self) -> u64 {
        self.lock().downloaded
    }

    fn lock(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().expect("no panic")
    }

    /// Counts a request, and returns its step and its fault.
    fn note(&self, head: &str) -> (&'static str, Option<Fault>) {
        let words = Vec::from_iter(head.splitn(3, ' '));
        let [method, path, _] = words[..] else { panic!("no request: {head}") };
        let step = items(&CASES["steps"]).find(|step| {
            items(&step["methods"]).any(|it| it.as_str() == Some(method))
                && items(&step["paths"]).filter_map(Value::as_str).any(|it| path.contains(it))
        });
        let step = step.map_or("other", |step| field(step, "name"));
        let mut plan = self.lock();
        *plan.requests.entry(step).or_default() += 1;
        let fits = |aim: &str| aim == step || (aim.starts_with('/') && path.contains(aim));
        let is_due = plan.faults.front().is_some_and(|(aim, _)| fits(aim));
        (step, if is_due { plan.faults.pop_front().map(|(_, fault)| fault) } else { None })
    }

    async fn serve(self, client: TcpStream) -> io::Result<()> {
        let (request, mut to_client) = client.into_split();
        let mut request = BufReader::new(request);
        let mut head = read_head(&mut request).await?;
        let (step, fault) = self.note(&head);
        match &fault {
            Some(Fault::Status(status, code)) => {
                to_client.write_all(refusal(*status, *code).as_bytes()).await?;
                return copy(&mut request, &mut sink()).await.map(drop);
            }
            Some(Fault::IgnoreRange) => head = head.replace("\nrange:", "\nx-ignored:"),
            Some(Fault::Act(act)) => act(),
            _ => {}
        }
        let (answer, mut to_node) = TcpStream::connect(&self.node).await?.into_split();
        to_node.write_all(head.replacen("\r\n", "\r\nconnection: close\r\n", 1).as_bytes()).await?;
        let upstream = async {
            if let Some(Fault::CutRequest(after) | Fault::FlipRequest(after)) = &fault {
                copy(&mut (&mut request).take(*after), &mut to_node).await?;
                if matches!(fault, Some(Fault::CutRequest(_))) {
                    return Ok(());
                }
                let byte = request.read_u8().await?;
                to_node.write_u8(!byte).await?;
            }
            copy(&mut request, &mut to_node).await.map(drop)
        };
        let most = if let Some(Fault::CutAnswer(after)) = &fault { *after } else { u64::MAX };
        let downstream = async {
            let mut answer = BufReader::new(answer);
            let head = read_head(&mut answer).await?;
            if most > 0 {
                to_client.write_all(head.as_bytes()).await?;
            }
            let mut body = answer.take(most);
            let mut part = Vec::with_capacity(1 << 16);
            while body.read_buf(&mut part).await? > 0 {
                if step == "download" {
                    self.lock().downloaded += part.len() as u64;
                }
                to_client.write_all(&part).await?;
                part.clear();
            }
            Ok::<_, io::Error>(())
        };
        tokio::select! {
            ended = upstream => ended,
            ended = downstream => ended,
        }
    }
}

async fn read_head(stream: &mut BufReader<OwnedReadHalf>) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(head)
}

fn refusal(status: u16, code: Option<&str>) -> String {
    let body = code.map(|code| json!({ "error": { "code": code, "message": code } }).to_string());
    let body = body.unwrap_or_default();
    format!(
        "HTTP/1.1 {status} No\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}
