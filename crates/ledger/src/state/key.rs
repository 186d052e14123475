//! Keys of maps.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// Keys that are not longer need no memory of their own, so that a search in a tree of keys stays in
/// the nodes of the tree.
const SHORT: usize = 30;

/// A key, in the order of its bytes.
#[derive(Clone)]
pub struct Key(Bytes);

/// A write copies all keys in the nodes on its way, so a copy allocates nothing.
#[derive(Clone)]
enum Bytes {
    Short { length: u8, padded: [u8; SHORT] },
    Long(Arc<[u8]>),
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        (**self).cmp(&**other)
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Bytes::Short { length, padded } => &padded[..usize::from(*length)],
            Bytes::Long(bytes) => bytes,
        }
    }
}

// `Ord` and `Eq` of keys are those of their bytes.
impl Borrow<[u8]> for Key {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl From<&[u8]> for Key {
    fn from(bytes: &[u8]) -> Self {
        if bytes.len() > SHORT {
            return Self(Bytes::Long(bytes.into()));
        }
        let mut padded = [0; SHORT];
        padded[..bytes.len()].copy_from_slice(bytes);
        Self(Bytes::Short { length: bytes.len() as u8, padded })
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use super::{Key, SHORT};

    #[test]
    fn short_and_long_keys_compare_as_their_bytes() {
        let texts =
            Vec::from_iter((0..SHORT + 3).flat_map(|length| [vec![0_u8; length], vec![1; length]]));
        for one in &texts {
            let key = Key::from(&one[..]);
            assert_eq!(*key, **one);
            for other in &texts {
                let other_key = Key::from(&other[..]);
                assert_eq!((key.cmp(&other_key), key == other_key), (one.cmp(other), one == other));
            }
        }
    }
}
