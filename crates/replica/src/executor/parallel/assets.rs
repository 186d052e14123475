//! Assets: how much each member has, in a group and in its parallel chains.
//!
//! When a member moves an amount to a chain, the group holds that amount until it comes back. So
//! the members of a chain together never have more than the group holds for the chain, and the
//! total never changes.
//!
//! | map | key | value |
//! |---|---|---|
//! | `quorate.assets` | asset, 0, member key (33) | amount (8) |
//! | `quorate.assets.issued` | asset | how much there is in all (8) |
//! | `quorate.assets.held` | asset, 0, title | what the group holds for a chain (8) |
//! | `quorate.parallel.transfers` | title, 0, block id (8) | transfers of the block that wait until the chain's block is final ([`Transfers`]) |
//!
//! The state of a chain also has the map `quorate.assets`.

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::parallel::derive::Moved;
use quorate_ledger::parallel::{MAX_TITLE, Payment, Results, Title, key};
use quorate_ledger::state::{Maps, StateView, Value};

pub use crate::limits::MAX_TRANSFERS;

/// The map with the balances.
pub const ASSETS: &str = "quorate.assets";
/// The map with the total of each asset.
const ISSUED: &str = "quorate.assets.issued";
/// The map with the amounts that the group holds for chains.
pub const HELD: &str = "quorate.assets.held";
/// The map with transfers that wait until a chain's block is final.
const TRANSFERS: &str = "quorate.parallel.transfers";

fn amount(value: Option<&Value>) -> u64 {
    let read = |value: &Value| u64::from_be_bytes(value[..].try_into().expect("8 bytes"));
    value.map_or(0, read)
}

/// Changes an amount. Returns `false` and changes nothing if the result would be below 0 or too
/// large.
fn change(state: &mut StateView<'_>, map: &str, key: &[u8], by: i128) -> Result<bool, WriteError> {
    let new = i128::from(amount(state.get(map, key).as_ref())) + by;
    let Ok(new) = u64::try_from(new) else { return Ok(false) };
    if new == 0 {
        state.delete(map, key)?;
    } else {
        state.put(map, key, new.to_be_bytes())?;
    }
    Ok(true)
}

/// How much of an asset a member has.
#[must_use]
pub fn balance(state: &dyn Maps, asset: &Title, member: &MemberPublicKey) -> u64 {
    amount(state.get(ASSETS, &key(asset, member.as_bytes())).as_ref())
}

/// The assets that a group has issued.
pub fn issued(state: &dyn Maps) -> impl Iterator<Item = Title> {
    state.range(ISSUED, &[]).filter_map(|(name, _)| std::str::from_utf8(&name).ok()?.parse().ok())
}

/// Each asset that a group holds for a chain, with the title of that chain.
pub fn in_chains(state: &dyn Maps) -> impl Iterator<Item = (Title, Title)> {
    state.range(HELD, &[]).filter_map(|(key, _)| {
        let (asset, chain) = std::str::from_utf8(&key).ok()?.split_once('\0')?;
        Some((asset.parse().ok()?, chain.parse().ok()?))
    })
}

/// Moves an amount within one ledger. Returns `false` and changes nothing if the sender has too
/// little.
pub(crate) fn carry_out(state: &mut StateView<'_>, moved: &Moved) -> Result<bool, WriteError> {
    let by = i128::from(moved.amount);
    if let Some(from) = &moved.from
        && !change(state, ASSETS, &key(&moved.asset, from.as_bytes()), -by)?
    {
        return Ok(false);
    }
    if let Some(to) = &moved.to {
        // This cannot overflow, because the total of each asset is at most `u64::MAX`.
        return change(state, ASSETS, &key(&moved.asset, to.as_bytes()), by);
    }
    Ok(true)
}

/// Issues an amount of an asset. Returns `false` and changes nothing if the total would be too
/// large.
pub(super) fn issue(state: &mut StateView<'_>, payment: &Payment) -> Result<bool, WriteError> {
    let Payment { asset, to, amount } = payment;
    if !change(state, ISSUED, asset.as_str().as_bytes(), i128::from(*amount))? {
        return Ok(false);
    }
    let moved = Moved { asset: asset.clone(), from: None, to: Some(*to), amount: *amount };
    carry_out(state, &moved)
}

/// A transfer that waits until the chain's block is final.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Transfer {
    /// Name of the asset.
    asset: Title,
    /// Who receives the amount in the group: the receiver of a withdrawal, or the sender of a
    /// deposit that fails.
    to: MemberPublicKey,
    /// How much.
    amount: u64,
    /// Whether the transfer goes from the chain to the group (a withdrawal).
    back: bool,
}

/// The transfers between the group and a chain in one block, in their order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Transfers(Vec<Transfer>);

impl Transfers {
    fn of(state: &StateView<'_>, title: &Title, block: BlockId) -> Self {
        let value = state.get(TRANSFERS, &key(title, &block.0.to_be_bytes()));
        let read =
            |value: &Value| Self::from_bytes(value).expect("the executor writes what it can read");
        value.as_ref().map(read).unwrap_or_default()
    }

    /// How many transfers wait.
    pub(super) fn count(state: &StateView<'_>, title: &Title, block: BlockId) -> usize {
        Self::of(state, title, block).0.len()
    }
}

impl Canonical for Transfers {
    const MAX_BYTES: usize = 1 + 4 + MAX_TRANSFERS * (4 + MAX_TITLE + 33 + 8 + 1);

    fn write(&self, writer: &mut Writer) {
        writer.list(&self.0, |writer, transfer| {
            writer.bytes(transfer.asset.as_str().as_bytes());
            transfer.to.write(writer);
            writer.u64(transfer.amount);
            writer.u8(u8::from(transfer.back));
        });
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let transfers = reader.list("transfers", MAX_TRANSFERS, |reader| {
            let asset = reader.text("asset", MAX_TITLE)?;
            let asset = asset.parse().map_err(|_| CodecError::Invalid("asset"))?;
            let to = MemberPublicKey::read(reader)?;
            Ok(Transfer { asset, to, amount: reader.u64()?, back: reader.bool()? })
        });
        Ok(Self(transfers?))
    }
}

/// Begins a transfer. Returns `false` and changes nothing if the sender has too little, or if the
/// block has too many transfers already.
pub(super) fn begin(
    state: &mut StateView<'_>,
    title: &Title,
    block: BlockId,
    sender: MemberPublicKey,
    payment: &Payment,
    back: bool,
) -> Result<bool, WriteError> {
    let Payment { asset, to, amount } = payment.clone();
    let mut transfers = Transfers::of(state, title, block);
    if transfers.0.len() >= MAX_TRANSFERS {
        return Ok(false);
    }
    if !back {
        let moved = Moved { asset: asset.clone(), from: Some(sender), to: None, amount };
        if !carry_out(state, &moved)? {
            return Ok(false);
        }
        change(state, HELD, &key(&asset, title.as_str().as_bytes()), i128::from(amount))?;
    }
    let to = if back { to } else { sender };
    transfers.0.push(Transfer { asset, to, amount, back });
    state.put(TRANSFERS, key(title, &block.0.to_be_bytes()), transfers.to_bytes())?;
    Ok(true)
}

/// Completes the transfers of a block when the chain's block that was made from it is final:
/// withdrawals arrive, and deposits that failed come back.
pub(super) fn settle(
    state: &mut StateView<'_>,
    title: &Title,
    block: BlockId,
    results: &Results,
) -> Result<(), WriteError> {
    let transfers = Transfers::of(state, title, block);
    if transfers.0.is_empty() {
        return Ok(());
    }
    state.delete(TRANSFERS, key(title, &block.0.to_be_bytes()))?;
    // The chain's block begins with these transfers, in the same order (DER-5).
    for (place, Transfer { asset, to, amount, back }) in transfers.0.into_iter().enumerate() {
        let done = results.0.get(place) == Some(&true);
        if done != back {
            continue;
        }
        let held = key(&asset, title.as_str().as_bytes());
        // If the members of a chain agree on withdrawing more than the group holds for the chain,
        // they get nothing, because the rest belongs to others.
        if change(state, HELD, &held, -i128::from(amount))? {
            carry_out(state, &Moved { asset, from: None, to: Some(to), amount })?;
        }
    }
    Ok(())
}
