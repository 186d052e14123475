//! Reading posts: the key that decrypts them, and the rule that decides whether one is JSON.
//!
//! Light clients encrypt and sign posts themselves, so a ledger can hold any bytes. Readers keep the
//! text of a post and never convert it to a [`serde_json::Value`], which cannot hold all that JSON
//! allows: half of a surrogate pair, or a number of any size.

use quorate_crypto::recipient::{self, EncryptKey};

use crate::chain::block::{Item, ItemForm};
use crate::chain::group::{Encryption, GroupDescriptor};
use crate::chain::keyring::KeyRing;
use crate::encoding::ids::BlockId;
use crate::encoding::json::RawJson;
use crate::encoding::limits::MAX_POST_DEPTH;
use crate::encoding::proto::Trx;

/// The key that decrypts posts.
#[derive(Clone, Debug)]
pub enum Opener {
    /// The group's keys. Every member can read the posts.
    Group(KeyRing),
    /// The member's key. It can read only the posts that were encrypted to this member.
    Member(EncryptKey),
}

impl Opener {
    /// The key that decrypts the posts of a group for the member with this ring and encryption key.
    #[must_use]
    pub fn new(group: &GroupDescriptor, keys: KeyRing, member: &EncryptKey) -> Self {
        match group.encryption {
            Encryption::Public => Self::Group(keys),
            Encryption::Private => Self::Member(member.clone()),
        }
    }

    /// The content of a single post with this data, which is in `block` or else still waits. `None` if the key does not open it.
    #[must_use]
    pub fn open(&self, block: Option<BlockId>, data: &[u8]) -> Option<Vec<u8>> {
        match (self, block) {
            (Self::Group(keys), Some(block)) => keys.open(block, data),
            (Self::Group(keys), None) => keys.open_any(data).map(|(_, content)| content),
            (Self::Member(key), _) => recipient::decrypt_with(key, data).ok(),
        }
    }

    /// The content of a post that is in `block` or else still waits. `None` if the key does not open it.
    #[must_use]
    pub fn content(&self, block: Option<BlockId>, post: &Item<'_>) -> Option<Vec<u8>> {
        match (self, &post.form) {
            (Self::Group(keys), ItemForm::InBatch(item)) => item.open(keys),
            _ => self.open(block, post.stored()),
        }
    }

    /// The [trx](Item::trx) of a post, and its [content](Self::content).
    #[must_use]
    pub fn read(&self, block: Option<BlockId>, post: &Item<'_>) -> (Trx, Option<Vec<u8>>) {
        match (self, &post.form) {
            (Self::Group(keys), ItemForm::InBatch(item)) => item.opened_trx(keys),
            _ => (post.stored_trx().into_owned(), self.open(block, post.stored())),
        }
    }
}

/// The post as JSON, if it follows the grammar of RFC 8259 and has at most [`MAX_POST_DEPTH`] levels.
#[must_use]
pub fn json(post: &[u8]) -> Option<RawJson<'_>> {
    let value = RawJson::parse(post).ok()?;
    let (mut depth, mut in_string, mut escaped) = (0, false, false);
    for byte in post {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => in_string = !in_string,
            _ if in_string => {}
            b'[' | b'{' if depth == MAX_POST_DEPTH => return None,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_post_is_json_by_its_grammar_and_depth() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
        let brackets = format!(r#"["\\", "\"{}"]"#, "[".repeat(500));
        let private_key = r#"{"a":{"$serde_json::private::RawValue":"1"}}"#;
        for text in
            [r#"{"\ud83d": "\u0000"}"#, "1e999999", &nested(MAX_POST_DEPTH), &brackets, private_key]
        {
            assert_eq!(json(text.as_bytes()).map(RawJson::get), Some(text));
        }
        for bytes in [&b""[..], b"]", b"\"\xff\"", b"\"\0\"", nested(MAX_POST_DEPTH + 1).as_bytes()]
        {
            assert!(json(bytes).is_none(), "{bytes:?}");
        }
    }
}
