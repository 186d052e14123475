//! Images: values as they are in memory, saved so that a replay can go on from them.
//!
//! An image is no lasting format. It has private fields and secret keys, and only a program whose
//! types have the same fields can load it. Loading checks the encoding, but no invariant and no
//! signature, so a node never loads an image.
//!
//! A type that is part of a replica's memory or of its inputs has `#[derive(Image)]`.

mod cft;
mod foreign;
mod standard;

use std::sync::Arc;

pub use quorate_derive::Image;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::state::State;
use quorate_ledger::state::blob::{Blob, Source as _};

/// A [`Saver`] keeps shared bytes of this length and more by reference, because that is faster than
/// a copy.
const SHARED_FROM: usize = 1024;

/// A value that can be saved and loaded without any change of its behaviour.
pub trait Image: Sized {
    /// Appends the value.
    fn save(&self, to: &mut Saver);

    /// Reads what [`Self::save`] has appended.
    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError>;

    /// Appends a list. Bytes override this with one copy.
    fn save_list(items: &[Self], to: &mut Saver) {
        to.items(items.iter());
    }

    /// Reads what [`Self::save_list`] has appended.
    fn load_list(from: &mut Loader<'_>) -> Result<Vec<Self>, ImageError> {
        from.items()
    }
}

/// Why an image cannot be loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ImageError {
    /// The bytes end early, or go on after the value.
    #[error("the bytes have another length than their value")]
    Length,
    /// The program that has saved the image had other fields or variants in this type.
    #[error("the type {0} had other fields")]
    Layout(&'static str),
    /// The bytes are no value of this type.
    #[error("a value of the type {0} is wrong")]
    Value(&'static str),
}

impl ImageError {
    /// The error for a wrong value of `T`.
    #[must_use]
    pub fn value<T>() -> Self {
        Self::Value(std::any::type_name::<T>())
    }
}

/// A large value that a [`Saver`] keeps by reference.
#[derive(Clone)]
enum Shared {
    Bytes(Arc<[u8]>),
    Blob(Blob),
    State(State),
}

/// An image that is being saved. It keeps large shared values by reference, so the thread that calls
/// [`Saver::parts`] does most of the work.
#[derive(Clone, Default)]
pub struct Saver {
    bytes: Vec<u8>,
    /// The shared values, each with the place in `bytes` where it belongs.
    shared: Vec<(usize, Shared)>,
    shared_bytes: u64,
}

impl Saver {
    /// The image of one value.
    #[must_use]
    pub fn of(value: &impl Image) -> Self {
        let mut saver = Self::with_capacity(512);
        value.save(&mut saver);
        saver
    }

    /// An empty image with room for `bytes` that are not shared.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), ..Self::default() }
    }

    /// About how many bytes the image has.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.bytes.len() as u64 + self.shared_bytes
    }

    /// How many of these bytes are not shared.
    #[must_use]
    pub const fn copied(&self) -> usize {
        self.bytes.len()
    }

    /// How many of these bytes are [shared](Self::shared_bytes) byte strings. States and snapshots do not count, because
    /// no ledger file has them.
    #[must_use]
    pub fn shared(&self) -> u64 {
        let length = |(_, shared): &(usize, Shared)| match shared {
            Shared::Bytes(bytes) => bytes.len() as u64,
            Shared::Blob(_) | Shared::State(_) => 0,
        };
        self.shared.iter().map(length).sum()
    }

    /// Appends the hash that identifies a struct or a variant.
    pub fn tag(&mut self, tag: u16) {
        self.bytes.extend_from_slice(&tag.to_le_bytes());
    }

    /// Appends a number in LEB128.
    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    /// Appends bytes after their length.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends items after their number.
    pub fn items<'a, T: Image + 'a>(&mut self, items: impl ExactSizeIterator<Item = &'a T>) {
        self.number(items.len() as u64);
        items.for_each(|item| item.save(self));
    }

    fn share(&mut self, size: u64, value: Shared) {
        self.shared.push((self.bytes.len(), value));
        self.shared_bytes += size;
    }

    /// As [`Self::bytes`], without a copy.
    pub fn shared_bytes(&mut self, bytes: &Arc<[u8]>) {
        self.number(bytes.len() as u64);
        self.share(bytes.len() as u64, Shared::Bytes(Arc::clone(bytes)));
    }

    /// Appends another image.
    pub fn append(&mut self, other: Self) {
        let start = self.bytes.len();
        self.shared.extend(other.shared.into_iter().map(|(at, value)| (start + at, value)));
        self.shared_bytes += other.shared_bytes;
        self.bytes.extend_from_slice(&other.bytes);
    }

    /// Calls `take` with the bytes of the image, as consecutive parts.
    pub fn parts<T>(&self, take: impl FnOnce(&[&[u8]]) -> T) -> T {
        if self.shared.is_empty() {
            return take(&[&self.bytes]);
        }
        let encode = |(_, shared): &(usize, Shared)| match shared {
            Shared::Bytes(_) => None,
            // The replay of a blob that the disk has lost differs, and says so.
            Shared::Blob(blob) => Some(blob.read(0..blob.size()).unwrap_or_default()),
            Shared::State(state) => Some(state.to_bytes()),
        };
        let with_length = |bytes: Vec<u8>| {
            let mut length = Self::default();
            length.number(bytes.len() as u64);
            [length.bytes, bytes]
        };
        let encoded: Vec<[Vec<u8>; 2]> =
            self.shared.iter().filter_map(encode).map(with_length).collect();
        let (mut encoded, mut done) = (encoded.iter(), 0);
        let mut parts: Vec<&[u8]> = Vec::with_capacity(2 * self.shared.len() + 1);
        for (at, shared) in &self.shared {
            parts.push(&self.bytes[done..*at]);
            done = *at;
            match shared {
                Shared::Bytes(bytes) => parts.push(bytes),
                Shared::Blob(_) | Shared::State(_) => {
                    parts.extend(encoded.next().into_iter().flatten().map(Vec::as_slice));
                }
            }
        }
        parts.push(&self.bytes[done..]);
        take(&parts)
    }

    /// The bytes of the image.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.parts(|parts| parts.concat())
    }
}

/// The bytes of an image that have not been loaded yet. All methods fail with [`ImageError`].
pub struct Loader<'a>(&'a [u8]);

impl<'a> Loader<'a> {
    /// Loads a value that takes all of `bytes`.
    pub fn whole<T: Image>(bytes: &'a [u8]) -> Result<T, ImageError> {
        let (value, rest) = Self::first(bytes)?;
        if rest.is_empty() { Ok(value) } else { Err(ImageError::Length) }
    }

    /// Loads the value with which `bytes` begin, and returns it with the bytes after it.
    pub fn first<T: Image>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), ImageError> {
        let mut loader = Self(bytes);
        Ok((T::load(&mut loader)?, loader.0))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], ImageError> {
        let (array, rest) = self.0.split_first_chunk().ok_or(ImageError::Length)?;
        self.0 = rest;
        Ok(*array)
    }

    /// Reads what [`Saver::tag`] has appended.
    pub fn tag(&mut self) -> Result<u16, ImageError> {
        self.array().map(u16::from_le_bytes)
    }

    fn number(&mut self) -> Result<u64, ImageError> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(ImageError::value::<u64>())
    }

    /// Reads a number of items. Each takes a byte or more, which bounds the number.
    fn count(&mut self) -> Result<usize, ImageError> {
        let count = usize::try_from(self.number()?).ok();
        count.filter(|count| *count <= self.0.len()).ok_or(ImageError::Length)
    }

    /// Reads what [`Saver::bytes`] has appended.
    pub fn bytes(&mut self) -> Result<&'a [u8], ImageError> {
        let count = self.count()?;
        let (bytes, rest) = self.0.split_at(count);
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads bytes and decodes them. `decode` returns `None` for wrong bytes.
    pub fn decoded<T>(&mut self, decode: impl FnOnce(&[u8]) -> Option<T>) -> Result<T, ImageError> {
        decode(self.bytes()?).ok_or_else(ImageError::value::<T>)
    }

    /// Reads what [`Saver::items`] has appended.
    fn items<T: Image>(&mut self) -> Result<Vec<T>, ImageError> {
        let mut items = Vec::new();
        for _ in 0..self.count()? {
            items.push(T::load(self)?);
        }
        Ok(items)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use quorate_ledger::state::{State, WriteSet};

    use super::{Image, ImageError, Loader, Saver};

    #[derive(Image, PartialEq, Debug)]
    #[expect(clippy::large_enum_variant, reason = "the test makes only a few")]
    enum Shape<T> {
        Empty,
        Pair(T, i64),
        Named {
            parts: BTreeMap<u16, Arc<[u8]>>,
            state: State,
            #[unsaved]
            cache: u8,
        },
    }

    fn shapes(cache: u8) -> Vec<Shape<String>> {
        let (mut state, mut writes) = (State::default(), WriteSet::new());
        writes.put("map", b"key", b"value".to_vec()).expect("a short write");
        state.apply(&writes);
        let parts = [(1, vec![1; 5].into()), (700, vec![2; 5000].into())].into();
        vec![Shape::Named { parts, state, cache }, Shape::Pair("a".into(), i64::MIN), Shape::Empty]
    }

    #[test]
    fn a_value_is_loaded_as_it_was_saved_but_for_unsaved_fields() {
        let bytes = Saver::of(&shapes(9)).to_bytes();
        assert_eq!(Loader::whole(&bytes), Ok(shapes(0)));
    }

    #[test]
    fn an_image_with_bytes_missing_or_left_over_is_refused() {
        let bytes = Saver::of(&shapes(0)).to_bytes();
        let load = |bytes: &[u8]| Loader::whole::<Vec<Shape<String>>>(bytes);
        assert!((0..bytes.len()).all(|cut| load(&bytes[..cut]).is_err()));
        assert_eq!(load(&[&bytes[..], &[0]].concat()), Err(ImageError::Length));
        assert_eq!(load(&Saver::of(&u64::MAX).to_bytes()), Err(ImageError::Length));
    }

    #[test]
    fn a_type_with_other_fields_refuses_the_image() {
        let earlier = {
            #[derive(Image)]
            struct Timer {
                due: u64,
            }
            Saver::of(&Timer { due: 1 }).to_bytes()
        };
        #[derive(Image, Debug)]
        struct Timer {
            since: u64,
        }
        let error = Loader::whole::<Timer>(&earlier).expect_err("another field");
        assert!(matches!(error, ImageError::Layout(name) if name.ends_with("Timer")), "{error}");
    }
}
