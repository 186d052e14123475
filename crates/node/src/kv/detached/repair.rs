//! Fetches the values that this node lacks, and looks for damage in those that it has.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::governance::detached::Entry;
use tokio::time::{Instant, sleep, timeout};

use super::context::Context;
use super::peers::{self, Failure, Large, Peer};
use crate::detached::shelf::Shelf;
use crate::detached::wire::{Id, Row};
use crate::detached::{DetachedError, Result, blocking};
use crate::groups::blocks::Group;
use crate::limits::MAX_PARCELS;

/// The first and the longest pause after a round in which the node has got nothing.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(10));
/// The node reads all its values after each start, and then after each such time.
const SCRUB_EVERY: Duration = Duration::from_secs(7 * 24 * 3_600);
/// After each read the search for damage rests so many times as long, which leaves the disk to others.
const REST: u32 = 3;

/// Runs as long as the group is open. Small values have their own round, so that none waits behind a large one.
pub async fn run(group: &Arc<Group>) {
    let shelf = group.detached.ready.wait().await;
    tokio::join!(
        fetch_all(group, shelf, false),
        fetch_all(group, shelf, true),
        scrub(group, shelf)
    );
}

async fn fetch_all(group: &Arc<Group>, shelf: &Arc<Shelf>, large: bool) {
    let (mut wanted, mut pause) = (group.detached.wanted.subscribe(), PAUSES.0);
    loop {
        let (mut from, mut has_got, mut lacks) = (Bound::Unbounded, false, false);
        while let page @ [.., last] = &page_of(group, from, large)[..] {
            let got = fetch_page(group, shelf, page).await.unwrap_or_default();
            (from, has_got, lacks) =
                (Bound::Excluded(*last), has_got || got > 0, lacks || got < page.len());
        }
        pause = if has_got || !lacks { PAUSES.0 } else { (2 * pause).min(PAUSES.1) };
        if lacks {
            sleep(PAUSES.0).await;
            drop(timeout(pause, wanted.changed()).await);
        } else {
            drop(wanted.changed().await);
        }
    }
}

fn page_of(group: &Group, from: Bound<Row>, large: bool) -> Vec<Row> {
    let missing = group.detached.missing.lock();
    let rows = missing.range((from, Bound::Unbounded)).filter(|(_, lack)| lack.is_large == large);
    rows.take(if large { 1 } else { MAX_PARCELS }).map(|(row, _)| *row).collect()
}

/// Returns how many of these values the node has afterwards.
async fn fetch_page(group: &Arc<Group>, shelf: &Arc<Shelf>, rows: &[Row]) -> Result<usize> {
    let (context, rows) = (Context::of(group)?, rows.to_vec());
    let entries = blocking(move || {
        let entries =
            rows.iter().filter_map(|(series, version)| series.entry(context.state(), *version));
        Ok(Vec::from_iter(entries.filter(|entry| !entry.is_erased(context.state()))))
    });
    fetch(group, shelf, &entries.await?).await
}

/// Asks each reader of these values once, until the node has all. Returns how many it has afterwards.
pub async fn fetch(group: &Arc<Group>, shelf: &Arc<Shelf>, entries: &[Entry]) -> Result<usize> {
    let mut lacking = Vec::from_iter(entries.iter().map(|entry| (Id::of(entry), entry)));
    let strike_off = |lacking: &mut Vec<(Id, &Entry)>| {
        let mut missing = group.detached.missing.lock();
        lacking.retain(|(id, entry)| {
            let is_here = shelf.name(id);
            if is_here {
                missing.remove(&(entry.series, entry.version));
            }
            !is_here
        });
    };
    strike_off(&mut lacking);
    for (account, key) in peers::candidates(group, &Context::of(group)?, |_| true) {
        let wanted =
            BTreeMap::from_iter(lacking.iter().filter(|(_, it)| it.is_for(&account)).copied());
        if wanted.is_empty() {
            continue;
        }
        let ended = async { Peer::open(group, key).await?.fetch(shelf, wanted).await }.await;
        peers::note(group, account, &ended);
        strike_off(&mut lacking);
        if let Err(Failure::Own(error @ DetachedError::Disk(_))) = ended {
            *group.detached.failure.lock() = Some(error.clone());
            return Err(error);
        }
    }
    Ok(entries.len() - lacking.len())
}

async fn scrub(group: &Group, shelf: &Arc<Shelf>) {
    loop {
        let mut last = None;
        while let Some(id) = shelf.next(last) {
            if check(group, shelf, id).await.is_ok_and(|is_sound| !is_sound) {
                group.detached.note_damage(id.series);
            }
            last = Some(id);
        }
        sleep(SCRUB_EVERY).await;
    }
}

/// Reads a value. `false`: its slot is damaged, or its file is gone.
async fn check(group: &Group, shelf: &Arc<Shelf>, id: Id) -> Result<bool> {
    let (began, store) = (Instant::now(), Arc::clone(shelf));
    let is_large = blocking(move || Ok(store.record(&id)?.map(|it| it.parcel.is_large()))).await?;
    sleep(began.elapsed() * REST).await;
    if is_large != Some(true) {
        return Ok(is_large.is_some());
    }
    let Some(large) = Large::open(shelf, id).await? else { return Ok(false) };
    if !shelf.has(&id) {
        // A read may have failed only once, and an only reader has no peer that would complete the value.
        if let Some(_claim) = shelf.claim(id)
            && large.lacking().await?.is_empty()
        {
            large.complete().await?;
        }
        return Ok(true);
    }
    for piece in 0..large.manifest.pieces() {
        let began = Instant::now();
        if large.read(group, piece).await?.is_none() {
            break;
        }
        sleep(began.elapsed() * REST).await;
    }
    Ok(true)
}
