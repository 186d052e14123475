//! The Rust client while its node is away: behind a gateway that fails requests as a restart does.

use std::collections::VecDeque;
use std::io::{Cursor, Seek as _, SeekFrom, Write as _};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_client::calls::detached::Destination;
use quorate_client::group::{Group, Options};
use quorate_client::{Api, KvApi};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};

use super::super::firms::{Consortium, field};
use super::{MIB, random};

#[derive(Clone, Copy, Debug)]
enum Fault {
    Status(u16),
    /// Closes the connection after so many bytes of the request's body.
    CutRequest(u64),
    /// Closes it after so many bytes of the answer.
    CutAnswer(u64),
}

/// The coming faults, each for the next request that has this text.
type Faults = Arc<Mutex<VecDeque<(&'static str, Fault)>>>;

async fn gateway(node: String, faults: Faults) -> Api {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let api = Api::new(&listener.local_addr().expect("bound").to_string(), None);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, node.replace("http://", ""), Arc::clone(&faults)));
        }
    });
    api
}

async fn serve(mut near: TcpStream, node: String, faults: Faults) -> std::io::Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(char::from(near.read_u8().await?));
    }
    let fault = {
        let mut faults = faults.lock().expect("no panic");
        let is_due = faults.front().is_some_and(|(text, _)| head.contains(*text));
        if is_due { faults.pop_front().map(|(_, fault)| fault) } else { None }
    };
    if let Some(Fault::Status(status)) = fault {
        let answer =
            format!("HTTP/1.1 {status} No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        near.write_all(answer.as_bytes()).await?;
        return copy(&mut near, &mut sink()).await.map(drop);
    }
    let mut far = TcpStream::connect(node).await?;
    far.write_all(head.replacen("\r\n", "\r\nconnection: close\r\n", 1).as_bytes()).await?;
    match fault {
        Some(Fault::CutRequest(bytes)) => copy(&mut near.take(bytes), &mut far).await.map(drop),
        Some(Fault::CutAnswer(bytes)) => copy(&mut far.take(bytes), &mut near).await.map(drop),
        _ => copy_bidirectional(&mut near, &mut far).await.map(drop),
    }
}

#[tokio::test]
async fn reads_and_uploads_outlast_a_restart() {
    let mut firms = Consortium::found(1, 1).await;
    let anchor = field(&firms.at("p1", "group anchor trade"), "anchor").to_owned();
    let faults = Faults::default();
    let api = gateway(firms.net.url("p1"), Arc::clone(&faults)).await;
    let mut group = Group::open(api.clone(), &anchor, Options::default()).expect("an anchor");
    let to = Destination { map: "files", key: b"invoice", readers: None };
    let bytes = random(MIB + 50_000);
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(&bytes).expect("written");
    file.seek(SeekFrom::Start(7)).expect("a file seeks");

    for file in [None, Some(file)] {
        faults.lock().expect("no panic").extend([
            ("/uploads", Fault::Status(503)),
            ("PUT ", Fault::CutRequest(1000)),
            ("PUT ", Fault::Status(502)),
            ("/proof", Fault::CutAnswer(0)),
            ("/proof", Fault::Status(504)),
            ("/detached", Fault::CutAnswer(MIB as u64 + 20_000)),
            ("/detached", Fault::Status(502)),
            ("/detached", Fault::CutAnswer(20_000)),
        ]);
        let written = match file {
            Some(file) => group.put_detached(to, file, None).await,
            None => group.put_detached(to, Cursor::new(bytes[7..].to_vec()), None).await,
        };
        written.expect("written");
        let mut found = group.get_detached(to.map, to.key).await.expect("verified");
        assert!(found.download.bytes().await.expect("read") == bytes[7..]);
        assert!(faults.lock().expect("no panic").is_empty(), "{faults:?}");
    }

    // A refusal ends a read at once, and any failure does when the patience is used up.
    for (status, patience_ms, attempts) in [(403, 30_000, 1), (502, 0, 1), (502, 1, 2)] {
        faults.lock().expect("no panic").extend(vec![("GET ", Fault::Status(status)); attempts]);
        let kv = KvApi::new(api.clone().with_patience(Duration::from_millis(patience_ms)), None);
        let error = kv.copies(to.map, to.key).await.map(drop).expect_err("it gives up");
        assert_eq!(error.status(), Some(status));
    }

    firms.net.kill("p1");
    let (read, ()) = tokio::join!(group.get(to.map, to.key), firms.net.restart("p1"));
    assert!(read.expect("the read waits for the node").value.is_some());
}
