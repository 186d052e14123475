//! The text of an invitation: what a member hands to the one who shall join.
//!
//! ```text
//! text       = seed URL "&invitation=" base64url(fields check(4))
//! fields     = secret key(32) proposal(32) expiry(8) list(text)      the texts are addresses of members' nodes
//! ```
//!
//! The seed has generation 0 of the group key and the inviter's anchor, and no token. A reader of seeds skips the last
//! field, so whatever stores or checks a seed takes this text, too.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberKey;

use crate::chain::seed::{Seed, SeedError};
use crate::encoding::codec::{CodecError, Reader, Writer};
use crate::encoding::limits::{MAX_INVITATION_PEERS, MAX_PEER_ADDRESS};

const FIELD: &str = "invitation=";

/// What an invitation adds to a seed.
#[derive(Clone)]
pub struct InvitationTicket {
    /// The invitation's secret key. The ledger has its public key.
    pub secret: MemberKey,
    /// The digest of the proposal that asks the owners for the invitation.
    pub proposal: Digest,
    /// When the invitation expires, in nanoseconds since the Unix epoch.
    pub expiry: i64,
    /// Multiaddrs of members' nodes, each with its peer id.
    pub peers: Vec<String>,
}

impl fmt::Debug for InvitationTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "InvitationTicket({})", self.secret.public())
    }
}

fn check(fields: &[u8]) -> [u8; 4] {
    let digest = Hasher::new("quorate.invitation.v5").field(fields).finish();
    std::array::from_fn(|place| digest.0[place])
}

impl InvitationTicket {
    /// The text of the invitation. It leaves out the seed's URLs with their tokens, and addresses beyond the limits.
    ///
    /// # Errors
    /// As [`Seed::to_url`].
    pub fn to_text(&self, seed: &Seed) -> Result<String, SeedError> {
        let peers = self.peers.iter().filter(|address| address.len() <= MAX_PEER_ADDRESS);
        let peers: Vec<&String> = peers.take(MAX_INVITATION_PEERS).collect();
        let mut writer = Writer::bare(0, 512);
        writer.raw(self.secret.to_bytes().as_slice());
        writer.raw(&self.proposal.0);
        writer.i64(self.expiry);
        writer.list(&peers, |writer, address| writer.bytes(address.as_bytes()));
        let mut bytes = writer.finish();
        bytes.extend(check(&bytes));
        let seed = Seed { urls: Vec::new(), ..seed.clone() }.to_url()?;
        Ok(format!("{seed}&{FIELD}{}", URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// The ticket in a text that [`Seed::parse`] reads; `None` for a plain seed.
    ///
    /// # Errors
    /// [`SeedError::Invitation`].
    pub fn of(text: &str) -> Result<Option<Self>, SeedError> {
        let mut fields = text.trim().split(['?', '&']).filter_map(|pair| pair.strip_prefix(FIELD));
        let Some(field) = fields.next() else { return Ok(None) };
        let bytes = URL_SAFE_NO_PAD.decode(field).ok().filter(|_| fields.next().is_none());
        let ticket = bytes.as_deref().and_then(<[u8]>::split_last_chunk::<4>);
        let ticket = ticket.filter(|(fields, sum)| check(fields) == **sum);
        let ticket = ticket.and_then(|(fields, _)| Self::read(fields).ok());
        ticket.map(Some).ok_or(SeedError::Invitation)
    }

    fn read(fields: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::new(fields);
        let secret = MemberKey::from_bytes(&reader.array()?).ok_or(CodecError::Invalid("key"))?;
        let (proposal, expiry) = (Digest(reader.array()?), reader.i64()?);
        let address = |reader: &mut Reader<'_>| reader.text("address", MAX_PEER_ADDRESS);
        let peers = reader.list("peers", MAX_INVITATION_PEERS, address)?;
        reader.finish()?;
        Ok(Self { secret, proposal, expiry, peers })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::seed::ChainUrl;
    use crate::chain::test_support::GroupFixture;

    #[test]
    fn an_invitation_is_a_seed_without_tokens_and_is_refused_if_it_is_cut() {
        let world = GroupFixture::new();
        let urls = vec![ChainUrl::parse("http://node.example?jwt=a.b.c")];
        let seed = Seed::new(world.descriptor(), urls, Some(&world.owner));
        let peers = vec!["/ip4/127.0.0.1/tcp/7002/p2p/x".to_owned(); MAX_INVITATION_PEERS + 1];
        let secret = MemberKey::from_bytes(&[7; 32]).unwrap();
        let ticket = InvitationTicket { secret, proposal: Digest([3; 32]), expiry: 9, peers };
        let text = ticket.to_text(&seed).unwrap();
        assert_eq!(Seed::parse_verified(&text), Ok(Seed { urls: Vec::new(), ..seed.clone() }));
        let read = InvitationTicket::of(&format!("{text}\n")).unwrap().unwrap();
        assert_eq!((read.secret.public(), read.expiry), (ticket.secret.public(), 9));
        assert_eq!((read.proposal, &read.peers[..]), (ticket.proposal, &ticket.peers[1..]));

        assert!(InvitationTicket::of(&seed.to_url().unwrap()).unwrap().is_none());
        for end in text.find(FIELD).unwrap() + FIELD.len()..text.len() {
            assert_eq!(InvitationTicket::of(&text[..end]).err(), Some(SeedError::Invitation));
        }
    }
}
