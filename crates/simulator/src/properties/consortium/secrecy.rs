//! Gives each removed member all blocks and all wraps that were ever stored or sent, and lets it try to read.

use std::collections::BTreeMap;

use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::generation::Generation;
use quorate_ledger::chain::keyring::{KeyRing, Recipient, Wrap};
use quorate_ledger::chain::trx::decrypt_payload;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance;
use quorate_ledger::state::State;
use quorate_ledger::state::entry::{Kind, open_stored};

use super::Seat;
use crate::properties::Violation;

/// A member's secrets, and what they have opened.
#[derive(Debug)]
struct Loot {
    member: Recipient,
    keys: BTreeMap<Generation, SymmetricKey>,
    /// How many of the wraps it has tried.
    tried: usize,
}

/// What the members of a group could open after their removal.
#[derive(Debug)]
pub struct Secrecy {
    loot: Vec<Loot>,
    /// Those of the state and of all packets, for anybody.
    wraps: Vec<(Generation, Wrap)>,
    /// The last generation whose stored wraps are among them.
    stored: u32,
    /// How many blocks a removed member has failed to open.
    pub closed_blocks: u64,
}

impl Secrecy {
    /// For these members, which all have the key of the seed.
    #[must_use]
    pub fn new(seed_key: &SymmetricKey, members: &[Recipient]) -> Self {
        let loot = |member: &Recipient| Loot {
            member: member.clone(),
            keys: [(Generation::SEED, seed_key.clone())].into(),
            tried: 0,
        };
        Self {
            loot: members.iter().map(loot).collect(),
            wraps: Vec::new(),
            stored: 0,
            closed_blocks: 0,
        }
    }

    /// Notes the wraps of a packet, whoever it is for.
    pub fn overhear(&mut self, wraps: &[(Generation, Wrap)]) {
        self.wraps.extend(wraps);
    }

    /// Tries a newly final block. `state` is that after it, and `seats` are those before it; none while a new key waits.
    pub(super) fn ordered(
        &mut self,
        block: &Block,
        state: &State,
        seats: Option<&BTreeMap<Address, Seat>>,
    ) -> Result<(), Violation> {
        while let Some(key) = governance::wrapped_key(state, self.stored + 1) {
            self.stored += 1;
            self.wraps
                .extend(key.wraps.into_iter().map(|(_, wrap)| (Generation(self.stored), wrap)));
        }
        let Some(seats) = seats else { return Ok(()) };
        let is_removed =
            |address: &Address| seats.get(address).is_some_and(|it| it.removed.is_some());
        for loot in self.loot.iter_mut().filter(|loot| is_removed(&loot.member.address)) {
            for (generation, wrap) in &self.wraps[loot.tried..] {
                let commitment =
                    governance::wrapped_key(state, generation.0).map(|key| key.commitment);
                let key = commitment.and_then(|it| loot.member.unwrap(*generation, &it, wrap));
                loot.keys.extend(key.map(|key| (*generation, key)));
            }
            loot.tried = self.wraps.len();
            if let Some(what) = loot.opens(block, state) {
                let (id, held) = (block.header.id, loot.keys.keys());
                let text =
                    format!("a removed member opens {what} of block {id} with one of {held:?}");
                return Err(Violation::new("removed_reads_nothing", text));
            }
            self.closed_blocks += 1;
        }
        Ok(())
    }
}

impl Loot {
    fn opens(&self, block: &Block, state: &State) -> Option<&'static str> {
        let opens = |data: &[u8]| self.keys.values().any(|key| decrypt_payload(key, data).is_ok());
        let mut ring = KeyRing::default();
        self.keys.iter().for_each(|(generation, key)| ring.add(*generation, key.clone()));
        if block.items().any(|item| opens(&item.trx(&ring).data)) {
            return Some("a trx");
        }
        let mut values = state.all_entries().filter(|(.., entry)| {
            entry.version.block == block.header.id && entry.kind() == Kind::Sealed
        });
        values
            .find_map(|(map, key, entry)| {
                open_stored(&ring, None, map, &key, entry.stored()?).map(drop)
            })
            .map(|()| "a value")
    }
}
