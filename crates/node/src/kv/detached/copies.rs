//! Tells who holds the detached values of a key, and who has confirmed their erasure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_client::answers::detached::{Copies, CopyState, Erased, Holder, VersionCopies};
use quorate_client::at::format_time;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{self, BlobId, BlobIndex as _, Entry, Erasure, Series};
use quorate_replica::detached::wire::Row;
use tokio::time::timeout;

use super::context::{Context, with_blocks};
use super::peers;
use crate::detached::{DetachedError, blocking};
use crate::groups::blocks::Group;
use crate::kv::{Caller, Consistency, Error, Local, Store, blocks, deadline};
use crate::limits::MAX_LISTED_VERSIONS;

/// How long the other nodes have for their answers.
const PATIENCE: Duration = Duration::from_secs(3);

/// A key that a member has or had, and so a node.
struct Node {
    key: Address,
    account: Address,
    removed: Option<BlockId>,
    /// Whether this node has or had the key.
    is_own: bool,
    /// The number up to which the key's node has confirmed all erasures.
    confirmed: u64,
}

/// What the state has about a key.
struct Found {
    /// The latest first.
    versions: Vec<(Entry, Option<Erasure>)>,
    nodes: Vec<Node>,
    /// See [`Copies::left`].
    left: u64,
}

impl Found {
    fn of(group: &Group, context: &Context, map: &str, key: &[u8]) -> Self {
        let state = context.state();
        let own_keys = Vec::from_iter(group.all_keys().map(|keys| keys.member.public().address()));
        // Only this node knows that its current key also confirms erasures for its earlier keys.
        let own_confirmed = own_keys.iter().map(|key| detached::confirmed(state, key)).max();
        let entries = Series::all(state, map, key).flat_map(|series| series.entries(state));
        let mut versions =
            Vec::from_iter(entries.map(|entry| (entry.clone(), entry.erasure(context.state()))));
        versions.sort_by_key(|(entry, _)| std::cmp::Reverse(entry.version));
        let firms = governance::standings(state).filter(|(_, standing)| standing.sponsor.is_none());
        let node = |(key, standing): (Address, governance::Standing)| Node {
            key,
            account: governance::first_address(state, &key),
            removed: standing.removed,
            is_own: own_keys.contains(&key),
            confirmed: own_confirmed
                .filter(|_| own_keys.contains(&key))
                .unwrap_or_else(|| detached::confirmed(state, &key)),
        };
        let mut nodes = Vec::from_iter(firms.map(node));
        nodes.sort_by_cached_key(|node| (context.name(&node.key), node.removed));
        let erased_in = Series::all(state, map, key).map(|series| series.erased_in(state)).max();
        let kept = versions.iter().filter(|(_, erasure)| erasure.is_none());
        let left = kept.filter(|(entry, _)| Some(entry.version.block) <= erased_in).count() as u64;
        Self { versions, nodes, left }
    }

    /// The entries whose bytes a member must hold.
    fn due(&self, account: &Address) -> Vec<&Entry> {
        let kept = self.versions.iter().filter(|(_, erasure)| erasure.is_none());
        kept.map(|(entry, _)| entry).filter(|entry| entry.is_for(account)).collect()
    }
}

/// What the nodes that answer say that they hold, by the address of each node's key.
async fn held(
    group: &Arc<Group>,
    context: &Context,
    found: &Found,
) -> BTreeMap<(Address, Row), bool> {
    let row = |entry: &Entry| (entry.series, entry.version);
    let ask = async |(account, key): (Address, MemberPublicKey)| {
        let rows = Vec::from_iter(found.due(&account).into_iter().map(row));
        let said = timeout(PATIENCE, peers::holds(group, key, &rows)).await;
        let Ok(Ok(said)) = said else { return Vec::new() };
        Vec::from_iter(rows.into_iter().map(|row| (key.address(), row)).zip(said))
    };
    let mut held =
        BTreeMap::from_iter(join_all(context.others().into_iter().map(ask)).await.concat());
    if let Ok(store) = group.detached.store().await {
        for node in found.nodes.iter().filter(|node| node.is_own) {
            let due = found.due(&node.account).into_iter();
            held.extend(due.map(|entry| ((node.key, row(entry)), store.has(&BlobId::of(entry)))));
        }
    }
    held
}

fn shown(context: &Context, found: &Found, held: &BTreeMap<(Address, Row), bool>) -> Copies {
    let mut copies = Copies { left: found.left, ..Copies::default() };
    for (entry, erasure) in &found.versions {
        let may_have = |node: &&Node| {
            entry.is_for(&node.account)
                && node.removed.is_none_or(|block| block >= entry.version.block)
        };
        let holder = |node: &Node| {
            let said = held.get(&(node.key, (entry.series, entry.version)));
            let state = match (erasure, said) {
                (Some(it), _) if node.confirmed >= it.number => CopyState::Confirmed,
                (Some(_), _) => CopyState::Unconfirmed,
                (None, Some(true)) => CopyState::Held,
                (None, Some(false)) => CopyState::Missing,
                (None, None) => CopyState::Unknown,
            };
            Holder { member: context.name(&node.key), former: node.removed.is_some(), state }
        };
        let holders = Vec::from_iter(found.nodes.iter().filter(may_have).map(holder));
        for holder in holders.iter().filter(|it| it.state != CopyState::Confirmed) {
            if holder.former {
                copies.former += u64::from(holder.state != CopyState::Missing);
            } else {
                copies.pending += u64::from(holder.state != CopyState::Held);
            }
        }
        *if erasure.is_some() { &mut copies.erased } else { &mut copies.kept } += 1;
        if copies.versions.len() < MAX_LISTED_VERSIONS {
            let erased = |it: Erasure| Erased {
                by: context.name(&it.eraser),
                block: it.block.0,
                time: format_time(it.time),
            };
            copies.versions.push(VersionCopies {
                version: entry.version.to_string(),
                writer: context.name(&entry.series.writer),
                size: entry.size,
                commitment: entry.commitment.to_string(),
                erased: erasure.map(erased),
                holders,
            });
        }
    }
    copies
}

impl<C: Caller> Store<C> {
    /// The group as it is after a look at the producers' heads, if this node's state has no detached value of a key.
    pub(super) async fn context_with(&self, map: &str, key: &[u8]) -> Result<Context, Error> {
        let group = with_blocks(&self.group)?;
        let has_some = |context: &Context| Series::all(context.state(), map, key).next().is_some();
        if !has_some(&Context::of_holder(group)?) {
            blocks::catch_up(group, &Local, Some(Consistency::Linearizable), None, deadline(None))
                .await?;
        }
        Ok(Some(Context::of_holder(group)?).filter(has_some).ok_or(DetachedError::NotDetached)?)
    }

    /// The detached values that a key has had, each with the nodes of its readers.
    pub async fn copies(&self, map: &str, key: &[u8]) -> Result<Copies, Error> {
        let context = self.context_with(map, key).await?;
        let group = Arc::clone(with_blocks(&self.group)?);
        let map = map.to_owned();
        let key = key.to_vec();
        let (found, context) =
            blocking(move || Ok((Found::of(&group, &context, &map, &key), context))).await?;
        let held = held(with_blocks(&self.group)?, &context, &found).await;
        Ok(blocking(move || Ok(shown(&context, &found, &held))).await?)
    }
}
