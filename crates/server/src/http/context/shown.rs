//! The proposals that this node has shown to its operator since its start.
//!
//! A proposer can make two proposals whose ids begin alike, and let the harmless one expire after an owner has read
//! it. So a beginning stands for a proposal only if the node has shown that one under it, and no other.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use quorate_crypto::hash::Digest;

use crate::limits::MAX_SHOWN_PROPOSALS;

/// The fewest digits of a short id.
const SHORTEST: usize = 4;

/// Their ids. The set forgets none, because a proposer could then push the harmless one out.
#[derive(Default)]
pub struct Shown(Mutex<BTreeSet<Digest>>);

impl Shown {
    pub fn note(&self, id: Digest) {
        let mut ids = self.0.lock();
        if ids.len() < MAX_SHOWN_PROPOSALS {
            ids.insert(id);
        }
    }

    /// The shortest beginning of a shown id that no other shown one has.
    pub fn short_id(&self, id: &Digest) -> Option<String> {
        let ids = self.0.lock();
        let mut text = ids.get(id)?.to_string();
        let neighbours = ids.range(..id).next_back().into_iter().chain(ids.range(id..).nth(1));
        let shared = |other: &Digest| {
            other.to_string().bytes().zip(text.bytes()).take_while(|(a, b)| a == b).count()
        };
        let length = neighbours.map(|other| shared(other) + 1).fold(SHORTEST, usize::max);
        text.truncate(length);
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_beginning_stands_only_for_the_one_shown_proposal_that_has_it() {
        let (shown, harmless) = (Shown::default(), Digest([0xab; 32]));
        let mut forged = harmless;
        forged.0[2] = 0xa0;
        shown.note(harmless);
        assert_eq!(shown.short_id(&harmless).as_deref(), Some("abab"));
        assert_eq!(shown.short_id(&forged), None);
        shown.note(forged);
        assert_eq!(shown.short_id(&harmless).as_deref(), Some("ababab"));
        assert_eq!(shown.short_id(&forged).as_deref(), Some("ababa0"));
    }
}
