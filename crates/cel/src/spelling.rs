//! Keeps a rule from calling a value unchanged that other readers see as changed.
//!
//! CEL compares numbers by their values, so `17 == 17.0`. But an index lists only `17`, and a client gives the two
//! different types. [`Edition::Strict`](crate::Edition::Strict) therefore remembers where a value was stored and how it
//! was spelled. An equality fails if it holds only by overlooking that a write has respelled a field.
//!
//! It fails, and is not false, because `!=` would then be true: an upgrade would let a rule accept a write that the rule
//! has refused before.

use std::sync::Arc;

use crate::{Fault, Value};

/// The differences between equal values that an index or a client notices. `1.50` and `1.5` have the same spelling.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Spelling {
    /// A number without a fraction and an exponent.
    Digits,
    /// `-0`, which an index lists apart from `0`.
    NegativeZero,
    /// A number with a fraction or an exponent.
    Fraction,
    /// A whole value that is a string of JSON.
    Quoted,
    /// A whole value that a rule does not read as JSON.
    Bare,
}

/// Identifies a field of one key's value. All elements of a list have the same place.
///
/// It is the FNV-1a hash of the names on the way, so that long names cannot make a comparison slow. A writer that crafts
/// a collision only gets its own write refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Place(u64);

impl Place {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;

    /// The place of a key's whole value.
    pub(crate) fn of(map: &str, key: &[u8]) -> Self {
        Self(Self::OFFSET_BASIS).field(map).extended(key)
    }

    pub(crate) fn field(self, name: &str) -> Self {
        self.extended(name.as_bytes())
    }

    pub(crate) fn element(self) -> Self {
        self.extended(&[0xfe])
    }

    /// No name has the bytes `fe` and `ff`, which are not UTF-8.
    fn extended(self, bytes: &[u8]) -> Self {
        let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(Self::PRIME);
        Self(bytes.iter().chain(&[0xff]).fold(self.0, step))
    }
}

/// Whether a key has a value before or after the transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Side {
    Old,
    New,
}

/// Where a stored text comes from.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub side: Side,
    /// The place of the whole text.
    pub root: Place,
    pub is_indexed: &'a dyn Fn(Place) -> bool,
}

impl Origin<'_> {
    /// Attaches a place and a spelling to a value from this text.
    pub(crate) fn mark(&self, value: Value, place: Place, spelling: Spelling) -> Value {
        let may_become_digits = self.side == Side::Old
            && matches!(&value, Value::Decimal(number) if number.is_whole())
            && !(self.is_indexed)(place);
        let mark = Mark { side: self.side, place, spelling, may_become_digits };
        match value {
            Value::Int(int) => Value::SpelledInt(int, mark),
            other => Value::Spelled(Arc::new(other), mark),
        }
    }
}

/// The place and the spelling of a stored number or text.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    side: Side,
    place: Place,
    spelling: Spelling,
    /// JavaScript and Go write `250.00` back as `250`. A client that reads the first also reads the second as that number, so
    /// only an index on the field forbids it.
    may_become_digits: bool,
}

impl Mark {
    fn is_respelled_as(&self, new: &Self) -> bool {
        let is_same_field =
            self.side == Side::Old && new.side == Side::New && self.place == new.place;
        let is_alike = self.spelling == new.spelling
            || (self.may_become_digits && new.spelling == Spelling::Digits);
        is_same_field && !is_alike && !mutated!(CelRespellingOverlooked)
    }
}

/// CEL's `==`, which fails if the values are equal and one respells a part of the other.
pub(crate) fn equal(one: &Value, other: &Value) -> Result<bool, Fault> {
    if one.equals(other) { require_kept(None, one, other).map(|()| true) } else { Ok(false) }
}

/// CEL's `in`. An element that is equal absorbs the faults of others, as in `exists`.
pub(crate) fn contains(items: &[Value], wanted: &Value) -> Result<bool, Fault> {
    let mut result = Ok(false);
    for item in items {
        match equal(item, wanted) {
            Ok(true) => return Ok(true),
            Ok(false) => {}
            fault => result = fault,
        }
    }
    result
}

/// Fails if one of two equal values respells a part of the other. The fault names the innermost `field` around that part.
pub(crate) fn require_kept(field: Option<&Value>, one: &Value, other: &Value) -> Result<(), Fault> {
    match (one, other) {
        (
            Value::Spelled(_, one) | Value::SpelledInt(_, one),
            Value::Spelled(_, other) | Value::SpelledInt(_, other),
        ) if one.is_respelled_as(other) || other.is_respelled_as(one) => {
            Err(Fault::Respelled(field.and_then(Value::as_text).cloned()))
        }
        (Value::List(one), Value::List(other)) => {
            let mut pairs = one.items.iter().zip(&other.items);
            pairs.try_for_each(|(one, other)| require_kept(field, one, other))
        }
        (Value::Map(one), Value::Map(other)) => {
            let mut pairs = one.items.iter().zip(&other.items);
            pairs.try_for_each(|((name, one), (_, other))| require_kept(Some(name), one, other))
        }
        _ => Ok(()),
    }
}
