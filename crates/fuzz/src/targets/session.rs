//! Changes one request, answer or file of a recorded [session](crate::fixtures::session).
//!
//! An input has the step, the number of the exchange or file within it, and [changes](crate::edit).

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{CONTROLS, percent_encode};
use reqwest::Method;

use super::crypto::is_costly;
use crate::edit::{self, edited};
use crate::fixtures::node::RUNTIME;
use crate::fixtures::proxy::Exchange;
use crate::fixtures::session::{Session, Step};
use crate::fixtures::write;
use crate::input::id_of;

/// A command that has got a wrong answer may wait for a better one. The target ends it after this time.
const PATIENCE: Duration = Duration::from_millis(300);

thread_local! {
    static SESSION: Session = Session::record(&[
        ("$TAKEOVER", STANDARD.encode(&super::salted::seeds()[11][1..])),
        ("$CHECKPOINT", super::tlog::CASE["checkpoint"].as_str().expect("a note").to_owned()),
    ]);
}

fn with_step(input: &[u8], change: impl FnOnce(&Session, &Step, usize, &[u8])) {
    let Some((&[high, low, number], changes)) = input.split_first_chunk() else { return };
    SESSION.with(|session| {
        if let Some(step) = session.steps.iter().find(|step| id_of(&step.line) == [high, low]) {
            change(session, step, number.into(), changes);
        }
    });
}

/// One input for each number below a step's `count`.
fn seeds(count: fn(&Step) -> usize) -> Vec<Vec<u8>> {
    let of_step = |step: &Step| {
        let [high, low] = id_of(&step.line);
        (0..count(step) as u8).map(move |number| [&[high, low, number][..], &edit::NONE].concat())
    };
    SESSION.with(|session| session.steps.iter().flat_map(of_step).collect())
}

/// The requests whose repetition makes the node host no further group, chain or open upload.
fn repeatable(step: &Step) -> impl Iterator<Item = &Exchange> {
    let founds = step.line.starts_with("group create") || step.line.starts_with("para create");
    step.exchanges
        .iter()
        .filter(|it| !it.uri.path().ends_with("/app/resumable"))
        .filter(move |it| !founds && (it.method != Method::GET || it.uri.query().is_some()))
}

/// Even numbers change the query of a request, and odd ones its body. The path stays.
pub fn request(input: &[u8]) {
    with_step(input, |session, step, number, changes| {
        let Some(Exchange { method, uri, headers, body, .. }) = repeatable(step).nth(number / 2)
        else {
            return;
        };
        let mut parts = [uri.query().unwrap_or_default().as_bytes().to_vec(), body.to_vec()];
        parts[number % 2] = edited(&parts[number % 2], changes);
        let ([query, body], mut headers) = (parts, headers.clone());
        // The node would answer with the result of the recorded write.
        headers.remove("idempotency-key");
        let target = format!("{}?{}", uri.path(), percent_encode(&query, CONTROLS));
        let request = session.node.request(method.clone(), &target).headers(headers).body(body);
        super::http::assert_answered(request, uri.path());
    });
}

pub fn request_seeds() -> Vec<Vec<u8>> {
    seeds(|step| 2 * repeatable(step).count())
}

fn restore_files(step: &Step) {
    for (path, contents) in &step.files {
        let _ = std::fs::remove_file(path);
        contents.iter().for_each(|contents| write(path, contents));
    }
}

fn repeat(Session { proxy, .. }: &Session, step: &Step, exchanges: Vec<Exchange>) {
    proxy.play(exchanges);
    RUNTIME.block_on(async {
        tokio::select! {
            () = proxy.exhausted.notified() => {}
            _ = tokio::time::timeout(PATIENCE, step.run(proxy)) => {}
        }
    });
}

pub fn answer(input: &[u8]) {
    with_step(input, |session, step, number, changes| {
        let mut exchanges = step.exchanges.clone();
        let Some(Exchange { answer, .. }) = exchanges.get_mut(number) else { return };
        let changed = edited(&answer.blocking_lock(), changes);
        *answer = Arc::new(changed.into());
        restore_files(step);
        repeat(session, step, exchanges);
    });
}

pub fn answer_seeds() -> Vec<Vec<u8>> {
    seeds(|step| step.exchanges.len())
}

pub fn saved(input: &[u8]) {
    with_step(input, |session, step, number, changes| {
        let Some((path, Some(genuine))) = step.files.get(number) else { return };
        let contents = edited(genuine, changes);
        if !edit::in_base64(&contents).any(|(_, bytes)| is_costly(&bytes)) {
            restore_files(step);
            write(path, contents);
            repeat(session, step, step.exchanges.clone());
        }
    });
}

pub fn saved_seeds() -> Vec<Vec<u8>> {
    seeds(|step| step.files.len())
}
