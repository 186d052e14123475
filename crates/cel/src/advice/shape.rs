//! What is known of a value before any write.

use std::ops::{BitAnd, BitOr};
use std::rc::Rc;

use crate::{Type, Value};

/// The size of the largest computed constant that a review follows. With names for values, each level of a rule could
/// otherwise double a constant.
const FOLLOWED_SIZE: u64 = 256;

/// A set of types.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Types(u16);

impl Types {
    pub const ALL: Self = Self(u16::MAX);
    pub const NUMBER: Self = Self::of(&[Type::Int, Type::Double]);
    pub const TEXT: Self = Self::of(&[Type::String, Type::Bytes]);
    /// JSON has no times and no types.
    pub const STORED: Self = Self::of(&[Type::Timestamp, Type::Duration, Type::Type]).others();

    pub const fn of(kinds: &[Type]) -> Self {
        match kinds {
            [] => Self(0),
            [first, rest @ ..] => Self(1 << *first as u16 | Self::of(rest).0),
        }
    }

    pub const fn others(self) -> Self {
        Self(!self.0)
    }

    pub const fn has(self, kind: Type) -> bool {
        self.meets(Self::of(&[kind]))
    }

    pub const fn meets(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// The types whose values can equal one of these.
    pub fn comparable(self) -> Self {
        if self.meets(Self::NUMBER) { self | Self::NUMBER } else { self }
    }

    /// One value of each type. Those that people expect come first.
    pub fn samples(self) -> impl Iterator<Item = Value> {
        let nested = [Value::list(Vec::new()), Value::map(Vec::new())];
        let plain = [
            "1".into(),
            Value::Int(1),
            Value::Double(1.0),
            Value::Bool(true),
            Value::Timestamp(0),
            Value::Duration(1),
            Value::Type(Type::Int),
            Value::Bytes([].into()),
            Value::Null,
        ];
        nested.into_iter().flatten().chain(plain).filter(move |sample| self.has(sample.kind()))
    }

    /// The type that stands for the set in a message.
    pub fn usual(self) -> Type {
        self.samples().next().map_or(Type::Null, |sample| sample.kind())
    }
}

impl From<Type> for Types {
    fn from(kind: Type) -> Self {
        Self::of(&[kind])
    }
}

impl BitOr for Types {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Types {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

/// What is known of a value beside its types.
#[derive(Clone, Debug, Default)]
pub(super) enum Detail {
    #[default]
    Nothing,
    Constant(Value),
    /// A stored value, or a part of one.
    Stored,
    /// A list of any length.
    Elements(Rc<Shape>),
    /// A list that the rule writes out.
    Tuple(Rc<[Shape]>),
    Sender,
    SenderField(&'static str),
    /// An element of `writes`.
    Write,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Shape {
    pub types: Types,
    pub detail: Detail,
    /// Whether a writer chooses between int and double, by how it spells a number.
    pub is_spelled: bool,
}

impl Shape {
    pub fn of(types: impl Into<Types>) -> Self {
        Self { types: types.into(), ..Self::default() }
    }

    pub fn with(self, detail: Detail) -> Self {
        Self { detail, ..self }
    }

    pub fn stored() -> Self {
        Self { types: Types::STORED, detail: Detail::Stored, is_spelled: true }
    }

    pub fn constant(value: Value) -> Self {
        Self::of(value.kind()).with(Detail::Constant(value))
    }

    /// The result of an operator on constants.
    pub fn computed(value: Value) -> Self {
        if value.size() > FOLLOWED_SIZE { Self::of(value.kind()) } else { Self::constant(value) }
    }

    pub fn list_of(element: Self) -> Self {
        Self::of(Type::List).with(Detail::Elements(Rc::new(element)))
    }

    pub const fn value(&self) -> Option<&Value> {
        if let Detail::Constant(value) = &self.detail { Some(value) } else { None }
    }

    /// One of these. Without any it is anything, so that an empty list causes no further finding.
    pub fn one_of(all: impl IntoIterator<Item = Self>) -> Self {
        let either = |one: Self, other: Self| Self {
            is_spelled: one.is_spelled || other.is_spelled,
            ..Self::of(one.types | other.types)
        };
        all.into_iter().reduce(either).unwrap_or_else(|| Self::of(Types::ALL))
    }

    /// An element of this list, or a key of this map.
    pub fn element(&self) -> Self {
        match &self.detail {
            Detail::Stored => Self::stored(),
            Detail::Elements(element) => Self::clone(element),
            Detail::Tuple(all) => Self::one_of(all.iter().cloned()),
            Detail::Constant(all) => Self::one_of(all.elements().map(|it| Self::of(it.kind()))),
            _ => Self::of(Types::ALL),
        }
    }
}
