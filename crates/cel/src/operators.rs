//! Operators and functions with two operands, and their costs.

use std::cmp::Ordering;

use crate::{Budget, Edition, Fault, Type, Value, spelling, time};

/// The units for decimal arithmetic, beside those for its operands. A quotient takes 20 divisions of 128 bits.
pub(crate) const DECIMAL_ARITHMETIC: u64 = 32;
/// The units for each part that `split` makes.
const PART: u64 = 3;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Operator {
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    In,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Index,
    Contains,
    StartsWith,
    EndsWith,
    Split,
    /// The evaluator answers it and [`Self::After`], because they need the scope.
    Get,
    After,
}

impl Operator {
    /// The operators between their operands, from the weakest binding to the strongest.
    pub(crate) const LEVELS: [&[Self]; 3] = [
        &[
            Self::Equal,
            Self::Unequal,
            Self::Less,
            Self::AtMost,
            Self::Greater,
            Self::AtLeast,
            Self::In,
        ],
        &[Self::Add, Self::Subtract],
        &[Self::Multiply, Self::Divide, Self::Remainder],
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Equal => "==",
            Self::Unequal => "!=",
            Self::Less => "<",
            Self::AtMost => "<=",
            Self::Greater => ">",
            Self::AtLeast => ">=",
            Self::In => "in",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
            Self::Index => "[]",
            Self::Contains => "contains",
            Self::StartsWith => "startsWith",
            Self::EndsWith => "endsWith",
            Self::Split => "split",
            Self::Get => "get",
            Self::After => "after",
        }
    }

    pub(crate) fn named(name: &str, is_method: bool) -> Option<Self> {
        let all: &[Self] = if is_method {
            &[Self::Contains, Self::StartsWith, Self::EndsWith, Self::Split]
        } else {
            &[Self::Get, Self::After]
        };
        all.iter().copied().find(|operator| operator.name() == name)
    }

    pub(crate) const fn is_arithmetic(self) -> bool {
        matches!(self, Self::Add | Self::Subtract | Self::Multiply | Self::Divide | Self::Remainder)
    }

    fn cost(self, left: &Value, right: &Value) -> u64 {
        match self {
            Self::In if matches!((left, right), (Value::Decimal(_), Value::List(_))) => {
                4 * right.size()
            }
            Self::In if right.kind() == Type::List => right.size(),
            Self::In => left.size(),
            Self::Index => right.size(),
            Self::Add => left.size() + right.size(),
            // A search can look at each byte twice, and one by one.
            Self::Contains | Self::Split => 2 * (left.size() + right.size()),
            _ if [left, right].iter().any(|it| matches!(it, Value::Decimal(_))) => {
                left.size().min(right.size()) + 4
            }
            _ => left.size().min(right.size()),
        }
    }

    pub(crate) fn apply(
        self,
        left: &Value,
        right: &Value,
        edition: Edition,
        budget: &mut Budget,
    ) -> Result<Value, Fault> {
        use Value::{Bool, Decimal, Double, Duration, Int, List, Map, String, Timestamp};
        let spelled = [left, right];
        let plain = spelled.map(Value::plain);
        let [left, right] = [&*plain[0], &*plain[1]];
        budget.charge(self.cost(left, right))?;
        let types = || Fault::Types(self.name(), left.kind(), Some(right.kind()));
        let order = |holds: fn(Ordering) -> bool| {
            Ok(Bool(left.order(right).map_err(|()| types())?.is_some_and(holds)))
        };
        let int = |result: Option<i64>| result.map(Int).ok_or(Fault::Range(Type::Int));
        match (self, left, right) {
            (Self::Equal, ..) => spelling::equal(spelled[0], spelled[1]).map(Bool),
            (Self::Unequal, ..) => {
                spelling::equal(spelled[0], spelled[1]).map(|equal| Bool(!equal))
            }
            (Self::Less, ..) => order(Ordering::is_lt),
            (Self::AtMost, ..) => order(Ordering::is_le),
            (Self::Greater, ..) => order(Ordering::is_gt),
            (Self::AtLeast, ..) if mutated!(CelAtLeastIsGreater) => order(Ordering::is_gt),
            (Self::AtLeast, ..) => order(Ordering::is_ge),
            (Self::In, _, List(list)) => spelling::contains(&list.items, spelled[0]).map(Bool),
            (Self::In, Bool(_) | Int(_) | Double(_) | Decimal(_) | String(_), Map(map)) => {
                Ok(Bool(map.get(left).is_some()))
            }
            (Self::Index, List(list), Int(_) | Double(_) | Decimal(_)) => {
                let index = right.as_int().and_then(|index| usize::try_from(index).ok());
                index.and_then(|index| list.items.get(index)).cloned().ok_or(Fault::NoElement)
            }
            (Self::Index, Map(map), String(name)) => {
                map.get(right).cloned().ok_or_else(|| Fault::NoField(name.clone()))
            }
            (Self::Index, Map(map), _) => map.get(right).cloned().ok_or(Fault::NoElement),
            (Self::Add, Int(a), Int(b)) if mutated!(CelOverflowWraps) => {
                Ok(Int(a.wrapping_add(*b)))
            }
            (Self::Add, Int(a), Int(b)) => int(a.checked_add(*b)),
            (Self::Subtract, Int(a), Int(b)) => int(a.checked_sub(*b)),
            (Self::Multiply, Int(a), Int(b)) => int(a.checked_mul(*b)),
            (Self::Divide | Self::Remainder, Int(_), Int(0)) => Err(Fault::DivisionByZero),
            (Self::Divide, Int(a), Int(b)) => int(a.checked_div(*b)),
            (Self::Remainder, Int(a), Int(b)) => int(a.checked_rem(*b)),
            (Self::Add, Double(a), Double(b)) => Ok(Double(a + b)),
            (Self::Subtract, Double(a), Double(b)) => Ok(Double(a - b)),
            (Self::Multiply, Double(a), Double(b)) => Ok(Double(a * b)),
            (Self::Divide, Double(a), Double(b)) => Ok(Double(a / b)),
            (Self::Add, String(a), String(b)) => Ok([&**a, &**b].concat().as_str().into()),
            (Self::Add, List(a), List(b)) => Value::list([&a.items[..], &b.items[..]].concat()),
            (Self::Add, Timestamp(at), Duration(by)) | (Self::Add, Duration(by), Timestamp(at)) => {
                time::timestamp(at + i128::from(*by))
            }
            (Self::Subtract, Timestamp(at), Duration(by)) => time::timestamp(at - i128::from(*by)),
            (Self::Subtract, Timestamp(a), Timestamp(b)) => time::duration(a - b),
            (Self::Add, Duration(a), Duration(b)) => {
                time::duration(i128::from(*a) + i128::from(*b))
            }
            (Self::Subtract, Duration(a), Duration(b)) => {
                time::duration(i128::from(*a) - i128::from(*b))
            }
            (Self::Contains, String(text), String(part)) => Ok(Bool(text.contains(&**part))),
            (Self::StartsWith, String(text), String(part)) => Ok(Bool(text.starts_with(&**part))),
            (Self::EndsWith, String(text), String(part)) => Ok(Bool(text.ends_with(&**part))),
            (Self::Split, String(text), String(separator)) => split(text, separator, budget),
            (Self::Add | Self::Subtract | Self::Multiply | Self::Divide, ..)
                if edition.is_exact() =>
            {
                let (left, right) = left.as_decimal().zip(right.as_decimal()).ok_or_else(types)?;
                budget.charge(DECIMAL_ARITHMETIC)?;
                left?.compute(self, &*right?).map(Value::from)
            }
            _ => Err(types()),
        }
    }
}

/// As in CEL's extension for strings, an empty separator gives the characters, and an empty text has one part.
fn split(text: &str, separator: &str, budget: &mut Budget) -> Result<Value, Fault> {
    if text.is_empty() {
        budget.charge(PART)?;
        return Value::list(vec![text.into()]);
    }
    let parts = text.split(separator).filter(|part| !(separator.is_empty() && part.is_empty()));
    let paid = parts.map(|part| budget.charge(PART).map(|()| Value::from(part)));
    Value::list(paid.collect::<Result<_, _>>()?)
}
