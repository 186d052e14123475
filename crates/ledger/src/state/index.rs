//! Indexes: the counts by which a node proves that it has listed all entries with some value in a field.
//!
//! An entry's *term* in an index is the text of its [`Field`]. For each term the state has the number of entries with
//! it, so as many distinct entries under the same root are all. Which keys have a term is each node's own table, outside
//! the tree ([`State::keys_with`](super::State::keys_with)). `docs/spec/indexes.md` has the bytes.

mod caveat;
mod counting;
pub(super) mod json;
mod lookup;

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use quorate_crypto::hash::sha256;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

pub use self::counting::{Counted, close};
use self::json::Numbers;
use super::postings::CountKey;
use super::{Key, MAX_MAP_NAME, Maps, SYSTEM, Value, sealed};
use crate::encoding::limits::MAX_FIELD;

/// The system map with an [`Index`] for each [`Indexed::row`]. The empty key has the number (8) of the next index. A
/// zero byte and a number are the key of a removed index whose counts are not all deleted.
pub const INDEXES: &str = "quorate.indexes";
/// The system map with a count (8) for each [`Index::count_key`]. None is zero.
pub const COUNTS: &str = "quorate.counts";

/// What an index is on: a field of JSON values, or the first part of keys. In JSON it is the name, or null.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "Option<String>", into = "Option<String>")]
pub struct Field(String);

/// A text names no field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a field is a name, or names with dots between them such as `customer.id`, of at most {MAX_FIELD} bytes and without `=`"
)]
pub struct FieldError;

impl FromStr for Field {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<Self, FieldError> {
        let is_good =
            text.len() <= MAX_FIELD && !text.contains('=') && !text.split('.').any(str::is_empty);
        if is_good { Ok(Self(text.to_owned())) } else { Err(FieldError) }
    }
}

impl TryFrom<Option<String>> for Field {
    type Error = FieldError;

    fn try_from(name: Option<String>) -> Result<Self, FieldError> {
        name.map_or(Ok(Self::PREFIX), |name| name.parse())
    }
}

impl From<Field> for Option<String> {
    fn from(field: Field) -> Self {
        Some(field.0).filter(|name| !name.is_empty())
    }
}

impl Field {
    /// The part of a key before its first `/`.
    pub const PREFIX: Self = Self(String::new());

    /// `None` for [`Self::PREFIX`].
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        Some(self.0.as_str()).filter(|name| !name.is_empty())
    }

    /// What a page compares in a plain value: its term, or the text of any other number.
    pub(crate) fn text<'a>(&self, value: &'a [u8]) -> Option<Cow<'a, str>> {
        json::find(value, self.name().into_iter(), Numbers::All).pop()?
    }

    /// The term of a key with this plain value, if it has one.
    #[must_use]
    pub fn term<'a>(&self, key: &'a [u8], value: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        Self::terms(&[self], key, value).pop()?
    }

    /// The [term](Self::term) for each of several fields, from one scan of the value.
    pub(crate) fn terms<'a>(
        fields: &[&Self],
        key: &'a [u8],
        value: &'a [u8],
    ) -> SmallVec<Option<Cow<'a, [u8]>>, 4> {
        let mut found =
            json::find(value, fields.iter().filter_map(|it| it.name()), Numbers::Whole).into_iter();
        let terms = fields.iter().map(|field| {
            if field.name().is_none() {
                return memchr::memchr(b'/', key).map(|end| Cow::Borrowed(&key[..end]));
            }
            Some(match found.next().flatten()? {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            })
        });
        terms.collect()
    }
}

/// A field of a map.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Indexed {
    /// The name of the map.
    pub map: String,
    /// The field.
    pub field: Field,
}

impl Indexed {
    /// Its key in [`INDEXES`].
    #[must_use]
    pub fn row(&self) -> Vec<u8> {
        let length = u8::try_from(self.map.len()).unwrap_or(u8::MAX);
        [&[length][..], self.map.as_bytes(), self.field.0.as_bytes()].concat()
    }

    /// The reverse of [`Self::row`].
    #[must_use]
    pub fn of_row(row: &[u8]) -> Option<Self> {
        let (length, rest) = row.split_first().filter(|(length, _)| **length > 0)?;
        let (map, name) = str::from_utf8(rest).ok()?.split_at_checked(usize::from(*length))?;
        let field = if name.is_empty() { Field::PREFIX } else { name.parse().ok()? };
        Some(Self { map: map.to_owned(), field })
    }

    /// Checks that a group, which is `private` or not, can have this index.
    ///
    /// # Errors
    /// Why it cannot, for people.
    pub fn check(&self, private: bool) -> Result<(), String> {
        Err(if self.map.is_empty() || self.map.len() > MAX_MAP_NAME {
            format!("the name of a map must have 1 to {MAX_MAP_NAME} bytes")
        } else if self.map.starts_with(SYSTEM) || self.map == "*" {
            "an index must be on a single map, which cannot be a system map".to_owned()
        } else if self.map.contains('/') {
            "a name with `/` refers to a map of a parallel chain, and parallel chains have no indexes".to_owned()
        } else if private && sealed::is_encrypted(&self.map) && self.field != Field::PREFIX {
            "the producers of a private group read only maps whose names begin with `public:`, so any other map can \
             have only an index on the prefix of its keys"
                .to_owned()
        } else {
            return Ok(());
        })
    }

    /// The index that a state has on it.
    #[must_use]
    pub fn find(&self, state: &dyn Maps) -> Option<Index> {
        Index::decode(&state.get(INDEXES, &self.row())?)
    }
}

/// A value of [`INDEXES`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Index {
    /// No other index of the group has had it, so the counts of a removed one prove nothing.
    pub number: u64,
    /// While the index is being built: the keys from this one on are not counted.
    pub uncounted: Option<Key>,
}

impl Index {
    /// Its bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let is_ready = u8::from(self.uncounted.is_none());
        [&self.number.to_be_bytes()[..], &[is_ready], self.uncounted.as_deref().unwrap_or_default()]
            .concat()
    }

    /// Reads what [`Self::encode`] wrote.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (number, rest) = bytes.split_first_chunk()?;
        let uncounted = match rest {
            [1] => None,
            [0, key @ ..] => Some(key.into()),
            _ => return None,
        };
        Some(Self { number: u64::from_be_bytes(*number), uncounted })
    }

    /// Whether it counts all keys of its map.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.uncounted.is_none()
    }

    pub(super) fn counts(&self, key: &[u8]) -> bool {
        self.uncounted.as_ref().is_none_or(|first| key < &first[..])
    }

    /// The key of a term in [`COUNTS`].
    #[must_use]
    pub fn count_key(&self, term: &[u8]) -> CountKey {
        let mut key = [0; 40];
        key[..8].copy_from_slice(&self.number.to_be_bytes());
        key[8..].copy_from_slice(&sha256(term).0);
        key
    }
}

/// The number in a value of [`COUNTS`]; 0 without one.
#[must_use]
pub fn count_of(row: Option<&[u8]>) -> u64 {
    row.and_then(<[u8]>::first_chunk).map_or(0, |count| u64::from_be_bytes(*count))
}

/// The indexes of a state, in the order of their rows.
pub fn indexes(state: &dyn Maps) -> impl Iterator<Item = (Indexed, Index)> {
    let read = |(row, value): (Key, Value)| Indexed::of_row(&row).zip(Index::decode(&value));
    state.range(INDEXES, &[1]).filter_map(read)
}

/// The fields of a map that have an index, ready or not.
#[must_use]
pub fn fields_of(state: &dyn Maps, map: &str) -> Vec<Field> {
    let first = Indexed { map: map.to_owned(), field: Field::PREFIX }.row();
    let rows = state.range(INDEXES, &first).take_while(|(row, _)| row.starts_with(&first));
    rows.filter_map(|(row, _)| Indexed::of_row(&row)).map(|indexed| indexed.field).collect()
}

/// The key in [`INDEXES`] that stands for a removed index until its counts are deleted.
#[must_use]
pub fn removed_row(number: u64) -> Vec<u8> {
    [&[0][..], &number.to_be_bytes()].concat()
}

/// That a field has a term. Its text is `FIELD=VALUE`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Condition {
    /// The field.
    pub field: Field,
    /// The term: the content of a string, the digits of a whole number, `true` or `false`.
    pub value: String,
}

/// A text is no [`Condition`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    /// It has no `=`.
    #[error("a condition must have the form FIELD=VALUE, such as state=open")]
    Form,
    /// Its field is malformed.
    #[error(transparent)]
    Field(#[from] FieldError),
    /// It looks like another comparison.
    #[error(
        "a condition compares only for equality, with a single `=` and no spaces around it: FIELD=VALUE"
    )]
    Operator,
}

impl FromStr for Condition {
    type Err = ConditionError;

    fn from_str(text: &str) -> Result<Self, ConditionError> {
        let (field, value) = text.split_once('=').ok_or(ConditionError::Form)?;
        // No entry would have the field `qty>`, and the empty answer would pass for that of `qty>=5`.
        if field.ends_with(['<', '>', '!', '~', ' ']) {
            return Err(ConditionError::Operator);
        }
        Ok(Self { field: field.parse()?, value: value.to_owned() })
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.field.0, self.value)
    }
}

impl Condition {
    /// Whether a key with this plain value meets it.
    #[must_use]
    pub fn holds(&self, key: &[u8], value: &[u8]) -> bool {
        self.field.term(key, value).as_deref() == Some(self.value.as_bytes())
    }
}

/// Which entries of a map a reader wants.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Filter {
    /// All must hold.
    pub conditions: Vec<Condition>,
    /// How the keys begin.
    pub prefix: Vec<u8>,
}

impl Filter {
    /// Why no index counts the entries of a filter without a [sole condition](Self::sole_condition).
    pub const UNCOUNTED: &str = "an index counts the entries that meet one condition: give one FIELD=VALUE, or a prefix \
                                 that ends with its first `/`";

    /// Whether it takes a key with this plain value.
    #[must_use]
    pub fn takes(&self, key: &[u8], value: &[u8]) -> bool {
        key.starts_with(&self.prefix) && self.conditions.iter().all(|it| it.holds(key, value))
    }

    /// The conditions that all its entries meet. An index on one of them gives these entries, and perhaps more.
    pub fn implied(&self) -> impl Iterator<Item = Condition> {
        let first = Field::PREFIX
            .term(&self.prefix, &[])
            .and_then(|it| String::from_utf8(it.into_owned()).ok());
        self.conditions
            .iter()
            .cloned()
            .chain(first.map(|value| Condition { field: Field::PREFIX, value }))
    }

    /// The one condition that takes exactly what it takes.
    #[must_use]
    pub fn sole_condition(&self) -> Option<Condition> {
        let mut implied = self.implied();
        let first = implied.next().filter(|_| implied.next().is_none())?;
        let covered = if self.conditions.is_empty() { first.value.len() + 1 } else { 0 };
        (self.prefix.len() == covered).then_some(first)
    }

    /// Of the conditions with a ready index in `state`, the one with the fewest entries.
    #[must_use]
    pub fn narrowest(&self, state: &dyn Maps, map: &str) -> Option<Narrowest> {
        let counted = |condition: Condition| {
            let indexed = Indexed { map: map.to_owned(), field: condition.field.clone() };
            let index = indexed.find(state).filter(Index::is_ready)?;
            let count = count_of(
                state.get(COUNTS, &index.count_key(condition.value.as_bytes())).as_deref(),
            );
            Some(Narrowest { condition, index, count })
        };
        self.implied().filter_map(counted).min_by_key(|it| it.count)
    }
}

/// The result of [`Filter::narrowest`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Narrowest {
    /// The condition.
    pub condition: Condition,
    /// The index on its field.
    pub index: Index,
    /// How many entries meet it.
    pub count: u64,
}
