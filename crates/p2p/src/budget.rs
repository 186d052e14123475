//! The node's budget for bytes in transit: request bodies, answers, websocket messages and frames of
//! peers.
//!
//! Each [`Purpose`] has a reserve that only it can use, and all share the rest. So clients that hang
//! cannot take the room that the members of a group need, nor the other way round.
//!
//! The budget never blocks. A holder calls [`Share::grow`] for bytes that it can refuse, and
//! [`Share::force`] for bytes that exist already. Forced bytes can overdraw the budget, and then
//! all others are refused until they are gone.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::limits::{
    AMPLE_ROOM, MAX_BUFFERED_BYTES, MIN_ROOM, RESERVE_OF_CLIENTS, RESERVE_OF_PEERS,
};

/// What bytes are buffered for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// Heads, bodies and websocket messages from clients.
    Requests,
    /// Answers that clients have not taken, and the entries that streams have yet to send.
    Answers,
    /// Frames and gossip of peers, until their check is over.
    FromPeers,
    /// Frames that wait to be sent.
    ToPeers,
}

impl Purpose {
    const ALL: [Self; 4] = [Self::Requests, Self::Answers, Self::FromPeers, Self::ToPeers];

    const fn reserve(self) -> usize {
        match self {
            Self::Requests | Self::Answers => RESERVE_OF_CLIENTS,
            Self::FromPeers | Self::ToPeers => RESERVE_OF_PEERS,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Answers => "answers",
            Self::FromPeers => "from_peers",
            Self::ToPeers => "to_peers",
        }
    }
}

/// The bytes in use, by purpose.
#[derive(Clone, Copy, Debug, Default)]
struct Used([usize; Purpose::ALL.len()]);

impl Used {
    fn room(&self, purpose: Purpose) -> usize {
        let others = Purpose::ALL.into_iter().filter(|other| *other != purpose);
        let taken: usize = others.map(|other| self.0[other as usize].max(other.reserve())).sum();
        let limit = MAX_BUFFERED_BYTES.saturating_sub(taken).max(purpose.reserve());
        limit.saturating_sub(self.0[purpose as usize])
    }
}

/// The budget of one node. Clones refer to the same budget.
#[derive(Clone, Debug, Default)]
pub struct ByteBudget(Arc<Mutex<Used>>);

impl ByteBudget {
    /// An empty share.
    pub fn share(&self, purpose: Purpose) -> Share {
        Share { budget: self.clone(), purpose, bytes: 0 }
    }

    /// A share for bytes that exist already, also if they overdraw the budget.
    pub fn forced(&self, purpose: Purpose, bytes: usize) -> Share {
        let mut share = self.share(purpose);
        share.force(bytes);
        share
    }

    /// How many bytes a purpose has in use.
    pub fn used(&self, purpose: Purpose) -> usize {
        self.0.lock().0[purpose as usize]
    }

    /// How many more bytes a purpose can get now.
    pub fn room(&self, purpose: Purpose) -> usize {
        self.0.lock().room(purpose)
    }

    /// Whether the node must begin nothing large for this purpose.
    pub fn is_used_up(&self, purpose: Purpose) -> bool {
        self.room(purpose) < MIN_ROOM
    }

    /// Whether slow readers must give way, so that the budget does not get used up.
    pub fn is_tight(&self, purpose: Purpose) -> bool {
        self.room(purpose) < AMPLE_ROOM
    }

    /// Updates the metric of the bytes in use.
    pub fn report(&self) {
        for purpose in Purpose::ALL {
            metrics::gauge!("quorate_buffered_bytes", "purpose" => purpose.name())
                .set(self.used(purpose) as f64);
        }
    }
}

/// Bytes that count against the budget until this is dropped.
#[derive(Debug)]
pub struct Share {
    budget: ByteBudget,
    purpose: Purpose,
    bytes: usize,
}

impl Share {
    /// Its size in bytes.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds bytes if the budget has room for them. Returns whether it had.
    #[must_use]
    pub fn grow(&mut self, bytes: usize) -> bool {
        let mut used = self.budget.0.lock();
        let fits = bytes <= used.room(self.purpose);
        if fits {
            used.0[self.purpose as usize] += bytes;
            self.bytes += bytes;
        }
        fits
    }

    /// Adds bytes, also if they overdraw the budget.
    pub fn force(&mut self, bytes: usize) {
        self.resize(self.bytes + bytes);
    }

    /// Sets its size, also if that overdraws the budget.
    pub fn resize(&mut self, bytes: usize) {
        if bytes != self.bytes {
            let used = &mut self.budget.0.lock().0[self.purpose as usize];
            *used = *used - self.bytes + bytes;
        }
        self.bytes = bytes;
    }

    /// Ties the share to its data: it ends with the last slice of the result.
    pub fn attach(self, data: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        Bytes::from_owner(Attached { data, _share: self })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}

struct Attached<T> {
    data: T,
    _share: Share,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Attached<T> {
    fn as_ref(&self) -> &[u8] {
        self.data.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_purposes_together_get_the_budget_and_no_more() {
        for first in 0..Purpose::ALL.len() {
            let budget = ByteBudget::default();
            let order = Purpose::ALL.into_iter().cycle().skip(first).take(Purpose::ALL.len());
            let fill = |purpose| {
                let mut share = budget.share(purpose);
                while share.grow(1 << 20) {}
                share
            };
            let shares: Vec<Share> = order.map(fill).collect();
            assert_eq!(shares.iter().map(Share::bytes).sum::<usize>(), MAX_BUFFERED_BYTES);
            assert!(shares[1..].iter().all(|share| share.bytes() == share.purpose.reserve()));
            drop(shares);
            assert_eq!(Purpose::ALL.map(|purpose| budget.used(purpose)), [0; 4]);
        }
    }

    #[test]
    fn clients_that_overdraw_leave_the_peers_their_reserve() {
        let budget = ByteBudget::default();
        let _answers = budget.forced(Purpose::Answers, 2 * MAX_BUFFERED_BYTES);
        assert!(!budget.share(Purpose::Answers).grow(1));
        assert_eq!(budget.room(Purpose::FromPeers), RESERVE_OF_PEERS);
        assert_eq!(budget.room(Purpose::Requests), RESERVE_OF_CLIENTS);
    }

    #[test]
    fn a_share_ends_with_the_last_slice_of_its_data() {
        let budget = ByteBudget::default();
        let slice = budget.forced(Purpose::Requests, 3).attach(vec![1, 2, 3]).slice(2..);
        assert_eq!((&slice[..], budget.used(Purpose::Requests)), (&[3][..], 3));
        drop(slice);
        assert_eq!(budget.used(Purpose::Requests), 0);
    }
}
