//! Workloads of posts to a `poa` or `bft` group.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_cli::cluster::Group;
use quorate_cli::commands::seed;
use quorate_cli::error::Result;
use rand::Rng as _;

use super::Workload;
use crate::bench::failed;
use crate::bench::signed::{PostTemplate, posts};
use crate::bench::wire::Request;

/// One post in a request, which the node signs. `payload` makes the JSON of the post with a number.
pub fn single<'a>(group: &Group, payload: impl Fn(usize) -> Vec<u8> + 'a) -> Workload<'a> {
    let path = format!("/api/v1/group/{}/content", group.id);
    Workload::new(1, move |number| {
        Request::post(&path, [br#"{"data":"#.as_slice(), &payload(number as usize), b"}"].concat())
    })
}

/// `count` random posts of `size` bytes in a request, which the node signs.
pub fn many(group: &Group, count: usize, size: usize) -> Workload<'static> {
    let path = format!("/api/v1/group/{}/posts", group.id);
    Workload::new(count, move |_| {
        Request::post(&path, String::from_iter((0..count).map(|_| random(size) + "\n")))
    })
}

/// One post of `size` bytes in a request. This function signs all `count` posts with the keys of so
/// many light clients, so that no load measures the signing.
pub fn signed(
    group: &Group,
    count: usize,
    size: usize,
    members: usize,
) -> Result<Workload<'static>> {
    let known = seed::verified(&group.seed)?.group;
    let template = PostTemplate { group: known.id, cipher: &known.cipher_key, size, members };
    let (path, signed) = (format!("/api/v1/node/{}/trx", group.id), posts(template, count));
    let requests =
        Vec::from_iter(signed.into_iter().map(|it| Request::post(&path, it.body.to_string())));
    Ok(Workload::fallible(1, move |number| {
        requests
            .get(number as usize)
            .cloned()
            .ok_or_else(|| failed("the benchmark ran out of pre-signed posts"))
    }))
}

/// A JSON object of so many bytes, nearly all of them random.
pub fn random(size: usize) -> String {
    let mut random = vec![0; size];
    rand::rng().fill_bytes(&mut random);
    format!(r#"{{"t":"{}"}}"#, &STANDARD.encode(random)[..size.saturating_sub(8)])
}
