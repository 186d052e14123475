//! Values, their sizes, and how they compare.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use smol_str::SmolStr;

use crate::limits::MAX_DEPTH;
use crate::spelling::Mark;
use crate::{Decimal, Fault, budget};

/// 2^63, the first double above all ints.
pub(crate) const INT_END: f64 = 9_223_372_036_854_775_808.0;

/// The least size of a decimal. A comparison with another kind of number converts that one first.
const DECIMAL: u64 = 4;

/// A value of an expression. It prints as JSON.
#[derive(Clone, Debug)]
pub enum Value {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// An exact integer.
    Int(i64),
    /// IEEE 754.
    Double(f64),
    /// A stored number that is no int, or what is computed from one. Its type is `double`.
    Decimal(Arc<Decimal>),
    /// A text. A short one needs no memory of its own, and copies share a long one.
    String(SmolStr),
    /// A key or a stored value that is not UTF-8. Only `==`, `!=`, `size` and `sha256` take it.
    Bytes(Arc<[u8]>),
    /// A list.
    List(Arc<Nested<Value>>),
    /// A map, sorted by key: bools, then ints, then strings by their bytes.
    Map(Arc<Nested<(Value, Value)>>),
    /// Nanoseconds since 1970, within the years 1 to 9999.
    Timestamp(i128),
    /// Nanoseconds.
    Duration(i64),
    /// What `type` returns.
    Type(Type),
    /// A number or a string that remembers how it was stored. Only equality tells it from the plain value.
    Spelled(Arc<Value>, Mark),
    /// The same for an int. Most stored numbers are ints, and reading one so allocates nothing.
    SpelledInt(i64, Mark),
}

/// The elements of a list or a map. It knows its size, so that an operator can pay before it works.
#[derive(Debug)]
pub struct Nested<T> {
    pub(crate) items: Vec<T>,
    size: u64,
    depth: u8,
}

/// The type of a value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[expect(missing_docs, reason = "the variants of `Value` explain them")]
pub enum Type {
    Null,
    Bool,
    Int,
    Double,
    String,
    Bytes,
    List,
    Map,
    Timestamp,
    Duration,
    Type,
}

impl Type {
    /// The types that have a name in expressions.
    pub(crate) const NAMED: [Self; 9] = [
        Self::Null,
        Self::Bool,
        Self::Int,
        Self::Double,
        Self::String,
        Self::Bytes,
        Self::List,
        Self::Map,
        Self::Type,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Null => "null_type",
            Self::Bool => "bool",
            Self::Int => "int",
            Self::Double => "double",
            Self::String => "string",
            Self::Bytes => "bytes",
            Self::List => "list",
            Self::Map => "map",
            Self::Timestamp => "timestamp",
            Self::Duration => "duration",
            Self::Type => "type",
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == Self::Null { "null" } else { self.name() })
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::String(text.into())
    }
}

impl From<Decimal> for Value {
    fn from(number: Decimal) -> Self {
        Self::Decimal(Arc::new(number))
    }
}

fn measure<'a>(values: impl Iterator<Item = &'a Value>) -> Result<(u64, u8), Fault> {
    let (size, depth) = values.fold((1_u64, 0), |(size, depth), value| {
        (size.saturating_add(value.size()), value.depth().max(depth))
    });
    if depth < MAX_DEPTH { Ok((size, depth + 1)) } else { Err(Fault::TooDeep) }
}

impl Value {
    pub(crate) fn list(items: Vec<Self>) -> Result<Self, Fault> {
        let (size, depth) = measure(items.iter())?;
        Ok(Self::List(Arc::new(Nested { items, size, depth })))
    }

    pub(crate) fn map(mut items: Vec<(Self, Self)>) -> Result<Self, Fault> {
        let is_key = |key: &Self| matches!(key.kind(), Type::Bool | Type::Int | Type::String);
        if let Some((key, _)) = items.iter().find(|(key, _)| !is_key(key)) {
            return Err(Fault::Types("a map's key", key.kind(), None));
        }
        items.sort_unstable_by(|one, other| one.0.key_order(&other.0));
        if items.windows(2).any(|pair| pair[0].0.key_order(&pair[1].0).is_eq())
            && !mutated!(CelDuplicateKeys)
        {
            return Err(Fault::DuplicateKey);
        }
        let (size, depth) = measure(items.iter().flat_map(|(key, value)| [key, value]))?;
        Ok(Self::Map(Arc::new(Nested { items, size, depth })))
    }

    /// A string, or bytes if they are not UTF-8.
    pub(crate) fn text(bytes: &[u8]) -> Self {
        str::from_utf8(bytes).map_or_else(|_| Self::Bytes(bytes.into()), Self::from)
    }

    /// The value without its spelling.
    pub(crate) fn plain(&self) -> Cow<'_, Self> {
        match self {
            Self::Spelled(value, _) => Cow::Borrowed(&**value),
            Self::SpelledInt(int, _) => Cow::Owned(Self::Int(*int)),
            _ => Cow::Borrowed(self),
        }
    }

    pub(crate) fn as_text(&self) -> Option<&SmolStr> {
        if let Cow::Borrowed(Self::String(text)) = self.plain() { Some(text) } else { None }
    }

    /// The type.
    #[must_use]
    pub fn kind(&self) -> Type {
        match self {
            Self::Spelled(value, _) => value.kind(),
            Self::Null => Type::Null,
            Self::Bool(_) => Type::Bool,
            Self::Int(_) | Self::SpelledInt(..) => Type::Int,
            Self::Double(_) | Self::Decimal(_) => Type::Double,
            Self::String(_) => Type::String,
            Self::Bytes(_) => Type::Bytes,
            Self::List(_) => Type::List,
            Self::Map(_) => Type::Map,
            Self::Timestamp(_) => Type::Timestamp,
            Self::Duration(_) => Type::Duration,
            Self::Type(_) => Type::Type,
        }
    }

    /// One unit, and those of its text or its elements.
    pub(crate) fn size(&self) -> u64 {
        match self {
            Self::Spelled(value, _) => value.size(),
            Self::String(text) => 1 + budget::of_bytes(text.len()),
            Self::Bytes(bytes) => 1 + budget::of_bytes(bytes.len()),
            Self::Decimal(number) => DECIMAL + budget::of_bytes(number.digits().len()),
            Self::List(list) => list.size,
            Self::Map(map) => map.size,
            _ => 1,
        }
    }

    /// The elements of a list, or the keys of a map. Other values have none.
    pub(crate) fn elements(&self) -> impl Iterator<Item = &Self> {
        let (items, entries): (&[Self], &[(Self, Self)]) = match self {
            Self::List(list) => (&list.items, &[]),
            Self::Map(map) => (&[], &map.items),
            _ => (&[], &[]),
        };
        items.iter().chain(entries.iter().map(|(key, _)| key))
    }

    /// A number as a decimal; `None` for other types.
    pub(crate) fn as_decimal(&self) -> Option<Result<Cow<'_, Decimal>, Fault>> {
        match self {
            Self::Spelled(value, _) => value.as_decimal(),
            Self::Int(int) | Self::SpelledInt(int, _) => {
                Some(Ok(Cow::Owned(Decimal::of_int(*int))))
            }
            Self::Double(double) => Some(Decimal::of_double(*double).map(Cow::Owned)),
            Self::Decimal(number) => Some(Ok(Cow::Borrowed(number))),
            _ => None,
        }
    }

    fn depth(&self) -> u8 {
        match self {
            Self::List(list) => list.depth,
            Self::Map(map) => map.depth,
            _ => 0,
        }
    }

    fn key_order(&self, other: &Self) -> Ordering {
        // All keys in JSON are plain strings, and each object is sorted when it is read.
        if let (Self::String(one), Self::String(other)) = (self, other) {
            // Most names differ in their first bytes, which compare without a call.
            let (one, other) = (one.as_bytes(), other.as_bytes());
            return one.first().cmp(&other.first()).then_with(|| one.cmp(other));
        }
        self.kind()
            .cmp(&other.kind())
            .then_with(|| self.order(other).ok().flatten().unwrap_or(Ordering::Equal))
    }

    /// The int that equals this number.
    pub(crate) fn as_int(&self) -> Option<i64> {
        match *self.plain() {
            Self::Int(int) => Some(int),
            Self::Decimal(ref number) => number.truncated().ok().filter(|_| number.is_whole()),
            Self::Double(double) => Some(double as i64)
                .filter(|int| int_to_double(*int, double) == Some(Ordering::Equal)),
            _ => None,
        }
    }

    /// CEL's `==`: values of different types differ, but ints and doubles compare as numbers.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::String(one), Self::String(other)) => one == other,
            (Self::Bytes(one), Self::Bytes(other)) => one == other,
            (Self::Type(one), Self::Type(other)) => one == other,
            (Self::List(one), Self::List(other)) if mutated!(CelLastElementUncompared) => one
                .items
                .iter()
                .zip(&other.items)
                .rev()
                .skip(1)
                .all(|(one, other)| one.equals(other)),
            (Self::List(one), Self::List(other)) => {
                one.items.len() == other.items.len()
                    && one.items.iter().zip(&other.items).all(|(one, other)| one.equals(other))
            }
            (Self::Map(one), Self::Map(other)) => {
                let mut pairs = one.items.iter().zip(&other.items);
                one.items.len() == other.items.len()
                    && pairs.all(|(one, other)| one.0.equals(&other.0) && one.1.equals(&other.1))
            }
            _ => self.order(other) == Ok(Some(Ordering::Equal)),
        }
    }

    /// `Ok(None)` beside NaN, and `Err` for types without a common order.
    pub(crate) fn order(&self, other: &Self) -> Result<Option<Ordering>, ()> {
        Ok(match (&*self.plain(), &*other.plain()) {
            (Self::Bool(one), Self::Bool(other)) => Some(one.cmp(other)),
            (Self::Int(one), Self::Int(other)) | (Self::Duration(one), Self::Duration(other)) => {
                Some(one.cmp(other))
            }
            (Self::Double(one), Self::Double(other)) => one.partial_cmp(other),
            (Self::Int(one), Self::Double(other)) => int_to_double(*one, *other),
            (Self::Double(one), Self::Int(other)) => {
                int_to_double(*other, *one).map(Ordering::reverse)
            }
            (Self::Decimal(_), Self::Double(other)) if !other.is_finite() => 0.0.partial_cmp(other),
            (Self::Decimal(one), _) => {
                Some((**one).cmp(&*other.as_decimal().ok_or(())?.map_err(drop)?))
            }
            (_, Self::Decimal(_)) => other.order(self)?.map(Ordering::reverse),
            (Self::String(one), Self::String(other)) => Some(one.cmp(other)),
            (Self::Timestamp(one), Self::Timestamp(other)) => Some(one.cmp(other)),
            _ => return Err(()),
        })
    }
}

impl Nested<(Value, Value)> {
    pub(crate) fn get(&self, key: &Value) -> Option<&Value> {
        let int = key.as_int().map(Value::Int);
        let key = int.as_ref().unwrap_or(key);
        let place = self.items.binary_search_by(|(known, _)| known.key_order(key)).ok()?;
        Some(&self.items[place].1)
    }
}

/// Compares exactly. Converting the int would round it from 2^53 on.
fn int_to_double(int: i64, double: f64) -> Option<Ordering> {
    if double >= INT_END {
        return Some(Ordering::Less);
    }
    match (int as f64).partial_cmp(&double)? {
        Ordering::Equal => Some(int.cmp(&(double as i64))),
        unequal => Some(unequal),
    }
}
