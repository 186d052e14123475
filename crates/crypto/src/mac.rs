//! HMAC-SHA-256: says that a text was written by whoever holds the key (access tokens), and derives keys and salts.
//!
//! Each write to a map derives a salt and a key from short messages. So this uses the crate `sha2`, whose calls
//! cost less than those of AWS-LC.

use hmac::{Hmac, KeyInit as _, Mac as _};

use crate::hash::{Messages, count, outruns_double, sha256};

/// The bytes of a block of SHA-256.
const BLOCK: usize = 64;

/// Counts the blocks of the inner and the outer hash of a message of so many bytes.
fn count_tag(length: usize) {
    count(length);
    count(32);
}

/// A key. `Debug` does not show it.
#[derive(Clone)]
pub struct MacKey {
    keyed: Hmac<sha2::Sha256>,
    /// The key as RFC 2104 pads it.
    block: [u8; BLOCK],
}

impl std::fmt::Debug for MacKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MacKey")
    }
}

impl MacKey {
    /// The key with these bytes, of any length.
    ///
    /// # Panics
    /// Never: HMAC takes keys of any length.
    #[must_use]
    pub fn new(key: &[u8]) -> Self {
        // The key makes the first block of both hashes.
        count_tag(0);
        let (hashed, mut block) = ((key.len() > BLOCK).then(|| sha256(key)), [0; BLOCK]);
        let key = hashed.as_ref().map_or(key, |hashed| &hashed.0);
        block[..key.len()].copy_from_slice(key);
        Self { keyed: Hmac::new_from_slice(key).expect("HMAC takes keys of any length"), block }
    }

    /// The tag of a message.
    #[must_use]
    pub fn tag(&self, message: &[u8]) -> [u8; 32] {
        count_tag(message.len());
        self.keyed.clone().chain_update(message).finalize().into_bytes().into()
    }

    /// The tag of a label, a zero byte and the parts. The parts have no lengths, so a label must fix them.
    #[must_use]
    pub fn derive(&self, label: &str, parts: &[&[u8]]) -> [u8; 32] {
        count_tag(label.len() + 1 + parts.iter().map(|part| part.len()).sum::<usize>());
        let mut context = self.keyed.clone();
        context.update(label.as_bytes());
        context.update(&[0]);
        parts.iter().for_each(|part| context.update(part));
        context.finalize().into_bytes().into()
    }

    /// [`Self::derive`] for each of many messages.
    pub fn derive_each(
        &self,
        label: &str,
        messages: impl ExactSizeIterator<Item: AsRef<[u8]>>,
    ) -> Vec<[u8; 32]> {
        // The library for many hashes cannot begin behind the key's block.
        if !outruns_double(messages.len()) {
            return messages.map(|message| self.derive(label, &[message.as_ref()])).collect();
        }
        let [inner, outer] = [0x36, 0x5c].map(|pad| self.block.map(|byte| byte ^ pad));
        let mut all = Messages::with_capacity(messages.len(), 2 * BLOCK);
        messages.for_each(|message| all.push(&[&inner, label.as_bytes(), &[0], message.as_ref()]));
        all.take_digests().iter().for_each(|hash| all.push(&[&outer, &hash.0]));
        all.drain().map(|tag| tag.0).collect()
    }

    /// The first half of [`Self::derive`].
    #[must_use]
    pub fn salt(&self, label: &str, parts: &[&[u8]]) -> [u8; 16] {
        let tag = self.derive(label, parts);
        std::array::from_fn(|place| tag[place])
    }

    /// Whether a tag is the message's; takes as long for a wrong one as for the right one.
    #[must_use]
    pub fn verify(&self, message: &[u8], tag: &[u8]) -> bool {
        count_tag(message.len());
        self.keyed.clone().chain_update(message).verify_slice(tag).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::MacKey;

    #[test]
    fn many_messages_get_the_tags_that_they_get_alone() {
        for (length, count) in [(0, 0), (32, 1), (32, 300), (64, 17), (65, 17)] {
            let key = MacKey::new(&vec![7; length]);
            let messages = Vec::from_iter((0..count).map(|number| vec![number as u8; number % 70]));
            let alone = Vec::from_iter(messages.iter().map(|it| key.derive("label", &[it])));
            assert_eq!(key.derive_each("label", messages.iter()), alone);
        }
    }

    /// RFC 4231, test case 2.
    #[test]
    fn the_tag_is_that_of_the_rfc() {
        let key = MacKey::new(b"Jefe");
        let message = b"what do ya want for nothing?";
        let tag = key.tag(message);
        let expected = "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843";
        assert_eq!(hex::encode(tag), expected);
        assert!(key.verify(message, &tag));
        assert!(!key.verify(message, &tag[..31]));
        assert!(!key.verify(b"what do ya want for nothing!", &tag));
        assert_eq!(key.derive("what", &[b"do", b" ya"]), key.tag(b"what\0do ya"));
        assert_eq!(key.salt("what", &[b"do"]), key.tag(b"what\0do")[..16]);
        assert!(!MacKey::new(b"Jeff").verify(message, &tag));
    }
}
