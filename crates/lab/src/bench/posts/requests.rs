//! The requests of a load, and the ids in their answers.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_cli::cluster::Group;
use quorate_cli::commands::seed;
use quorate_cli::error::Result;
use rand::Rng as _;
use serde::Deserialize;
use uuid::Uuid;

use crate::bench::figures::failed;
use crate::bench::signed::{PostTemplate, posts};
use crate::bench::state::network::{ops, put};

/// Posts that light clients sign in advance for each second. It must exceed their throughput.
const SIGNED_PER_SECOND: usize = 10_000;

/// How clients hand in their posts or writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Requests {
    /// So many posts in a request.
    Lines(usize),
    /// One in a request.
    Single,
    /// One in a request, which its client has signed.
    Signed,
    /// One at a time, to a group that is idle otherwise.
    Lone,
    /// So many writes to random keys as one trx.
    Ops(usize),
    /// So many writes to random keys, each with an id and a result of its own.
    Writes(usize),
}

pub type Bodies = Box<dyn Iterator<Item = Vec<u8>>>;
/// Appends a post or a trx to a body.
type Append = Box<dyn Fn(&mut Vec<u8>)>;

impl Requests {
    /// The posts or writes in a request.
    pub const fn count(self) -> usize {
        match self {
            Self::Lines(count) | Self::Ops(count) | Self::Writes(count) => count,
            Self::Single | Self::Signed | Self::Lone => 1,
        }
    }

    /// The posts or writes that share an id.
    pub const fn per_id(self) -> usize {
        if let Self::Ops(count) = self { count } else { 1 }
    }

    /// The number of connections. A write keeps its own until it is in a block.
    pub const fn connections(self) -> usize {
        match self {
            Self::Lines(_) => 16,
            Self::Single | Self::Signed => 512,
            Self::Ops(_) | Self::Writes(_) => 256,
            Self::Lone => 1,
        }
    }

    /// The path of the requests, and bodies for so many seconds. A post has `size` bytes, and a map `keys` keys.
    pub fn bodies(
        self,
        group: &Group,
        size: usize,
        keys: u64,
        seconds: usize,
    ) -> Result<(String, Bodies)> {
        let (id, count) = (&group.id, self.count());
        let repeated = |path: &str, add: Append| -> (String, Bodies) {
            let body = move || {
                let mut body = Vec::new();
                (0..count / self.per_id()).for_each(|_| add(&mut body));
                body
            };
            (format!("/api/v1/group/{id}/{path}"), Box::new(std::iter::repeat_with(body)))
        };
        let post = |before: &'static str, after: &'static str| {
            Box::new(move |body: &mut Vec<u8>| {
                body.extend([before, &random_post(size), after].concat().into_bytes());
            })
        };
        let write = Box::new(move |body: &mut Vec<u8>| {
            body.extend(ops((0..self.per_id()).map(|_| put(rand::random_range(0..keys)))));
            body.push(b'\n');
        });
        Ok(match self {
            Self::Lines(_) => repeated("posts", post("", "\n")),
            Self::Single | Self::Lone => repeated("content", post(r#"{"data":"#, "}")),
            Self::Ops(_) => repeated("app/batch", write),
            Self::Writes(_) => repeated("app/writes", write),
            Self::Signed => {
                let known = seed::verified(&group.seed)?.group;
                let template =
                    PostTemplate { group: known.id, cipher: &known.cipher_key, size, members: 64 };
                let signed = posts(template, seconds * SIGNED_PER_SECOND).into_iter();
                let bodies = Vec::from_iter(signed.map(|post| post.body.to_string().into_bytes()));
                (format!("/api/v1/node/{id}/trx"), Box::new(bodies.into_iter()))
            }
        })
    }
}

/// A JSON object of so many bytes, nearly all of them random.
fn random_post(size: usize) -> String {
    let mut random = vec![0; size];
    rand::rng().fill_bytes(&mut random);
    format!(r#"{{"t":"{}"}}"#, &STANDARD.encode(random)[..size.saturating_sub(8)])
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Accepted {
    #[serde(alias = "transaction_id")]
    trx_id: Option<Uuid>,
    trx_ids: Vec<Uuid>,
    /// A write that the node has refused has no id.
    writes: Vec<Self>,
}

/// The ids of what an answer acknowledges.
pub fn acknowledged(answer: &[u8]) -> Result<Vec<Uuid>> {
    let Accepted { trx_id, mut trx_ids, writes } =
        serde_json::from_slice(answer).map_err(failed)?;
    trx_ids.extend(writes.iter().filter_map(|write| write.trx_id).chain(trx_id));
    Ok(trx_ids)
}
