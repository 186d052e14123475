//! Operators and functions with one operand, and their costs.

use quorate_crypto::hash::sha256;

use crate::time::{self, DAY, Date, HOUR, MINUTE, SECOND};
use crate::value::INT_END;
use crate::{Budget, Decimal, Fault, Type, Value, sum};

/// The units for making a text of a value, and for the calendar.
const FORMATTING: u64 = 16;
/// The units for making a text of a double. It takes up to 17 attempts, some with long arithmetic.
const FORMATTING_DOUBLE: u64 = 256;
/// The units for a hash: its last block, and its text.
const HASH: u64 = 32;
/// The units for hashing 16 bytes, on a processor without instructions for it.
const HASHED_SIZE: u64 = 4;
const MILLISECOND: i128 = SECOND / 1000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Function {
    Not,
    Negate,
    Size,
    Type,
    Dyn,
    Decimal,
    Sha256,
    Sum,
    /// The evaluator answers it, because it needs the scope.
    IsMember,
    Convert(Type),
    /// A part of a timestamp in UTC, or a duration in such a unit.
    Part(Part),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    FullYear,
    Month,
    Date,
    DayOfMonth,
    DayOfWeek,
    DayOfYear,
    Hours,
    Minutes,
    Seconds,
    Milliseconds,
}

const NAMES: [(&str, Function); 25] = [
    ("!", Function::Not),
    ("-", Function::Negate),
    ("size", Function::Size),
    ("type", Function::Type),
    ("dyn", Function::Dyn),
    ("decimal", Function::Decimal),
    ("sha256", Function::Sha256),
    ("sum", Function::Sum),
    ("isMember", Function::IsMember),
    ("bool", Function::Convert(Type::Bool)),
    ("int", Function::Convert(Type::Int)),
    ("double", Function::Convert(Type::Double)),
    ("string", Function::Convert(Type::String)),
    ("timestamp", Function::Convert(Type::Timestamp)),
    ("duration", Function::Convert(Type::Duration)),
    ("getFullYear", Function::Part(Part::FullYear)),
    ("getMonth", Function::Part(Part::Month)),
    ("getDate", Function::Part(Part::Date)),
    ("getDayOfMonth", Function::Part(Part::DayOfMonth)),
    ("getDayOfWeek", Function::Part(Part::DayOfWeek)),
    ("getDayOfYear", Function::Part(Part::DayOfYear)),
    ("getHours", Function::Part(Part::Hours)),
    ("getMinutes", Function::Part(Part::Minutes)),
    ("getSeconds", Function::Part(Part::Seconds)),
    ("getMilliseconds", Function::Part(Part::Milliseconds)),
];

impl Function {
    pub(crate) fn named(name: &str, is_method: bool) -> Option<Self> {
        let (_, function) = NAMES.into_iter().find(|(known, _)| *known == name)?;
        (function == Self::Size || matches!(function, Self::Part(_) | Self::Sum) == is_method)
            .then_some(function)
    }

    pub(crate) fn name(self) -> &'static str {
        NAMES.into_iter().find(|(_, known)| *known == self).map_or("", |(name, _)| name)
    }

    fn cost(self, value: &Value) -> u64 {
        match (self, value) {
            (Self::Convert(Type::Double), Value::String(text)) => crate::budget::of_double(text),
            (Self::Convert(Type::Double), Value::Decimal(number)) => {
                FORMATTING + crate::budget::of_double(number.digits())
            }
            (Self::Convert(_) | Self::Negate, Value::Decimal(_)) => FORMATTING + value.size(),
            (Self::Convert(kind), _) if kind == value.kind() => 0,
            (Self::Convert(_) | Self::Decimal, Value::String(text)) => text.len() as u64,
            (Self::Convert(Type::String), Value::Double(_)) => FORMATTING_DOUBLE,
            (Self::Convert(Type::String) | Self::Part(_) | Self::Decimal, _) => FORMATTING,
            (Self::Size, Value::String(_)) => value.size(),
            (Self::Sha256, Value::String(_) | Value::Bytes(_)) => HASH + HASHED_SIZE * value.size(),
            _ => 0,
        }
    }

    pub(crate) fn apply(self, value: &Value, budget: &mut Budget) -> Result<Value, Fault> {
        let plain = value.plain();
        let value = if self == Self::Dyn { value } else { &*plain };
        budget.charge(self.cost(value))?;
        let count = |count: usize| Some(Ok(Value::Int(count as i64)));
        let result = match (self, value) {
            (Self::Not, Value::Bool(truth)) => Some(Ok(Value::Bool(!truth))),
            (Self::Negate, Value::Int(int)) => {
                Some(int.checked_neg().map(Value::Int).ok_or(Fault::Range(Type::Int)))
            }
            (Self::Negate, Value::Double(double)) => Some(Ok(Value::Double(-double))),
            (Self::Negate, Value::Decimal(number)) => Some(Ok(number.negated().into())),
            (Self::Decimal, Value::Decimal(_)) | (Self::Dyn, _) => Some(Ok(value.clone())),
            (Self::Decimal, Value::String(text)) => Some(Decimal::read(text).map(Value::from)),
            (Self::Decimal, _) => value.as_decimal().map(|it| Ok(it?.into_owned().into())),
            (Self::Size, Value::String(text)) => count(text.chars().count()),
            (Self::Size, Value::Bytes(bytes)) => count(bytes.len()),
            (Self::Size, Value::List(list)) => count(list.items.len()),
            (Self::Size, Value::Map(map)) => count(map.items.len()),
            (Self::Sha256, Value::String(text)) => Some(Ok(hash(text.as_bytes()))),
            (Self::Sha256, Value::Bytes(bytes)) => Some(Ok(hash(bytes))),
            (Self::Sum, Value::List(_)) => Some(sum::of(value, budget)),
            (Self::Type, _) => Some(Ok(Value::Type(value.kind()))),
            (Self::Convert(kind), _) => convert(value, kind),
            (Self::Part(part), _) => part.of(value).map(|part| Ok(Value::Int(part as i64))),
            _ => None,
        };
        result.unwrap_or_else(|| Err(Fault::Types(self.name(), value.kind(), None)))
    }
}

impl Part {
    fn of(self, value: &Value) -> Option<i128> {
        Some(match (value, self) {
            (&Value::Timestamp(time), Self::FullYear) => Date::of(time).year,
            (&Value::Timestamp(time), Self::Month) => Date::of(time).month,
            (&Value::Timestamp(time), Self::Date) => Date::of(time).day + 1,
            (&Value::Timestamp(time), Self::DayOfMonth) => Date::of(time).day,
            (&Value::Timestamp(time), Self::DayOfYear) => Date::of(time).day_of_year,
            // Sunday is 0, and 1970 began on a Thursday.
            (&Value::Timestamp(time), Self::DayOfWeek) => (time.div_euclid(DAY) + 4).rem_euclid(7),
            (&Value::Timestamp(time), Self::Hours) => time.rem_euclid(DAY) / HOUR,
            (&Value::Timestamp(time), Self::Minutes) => time.rem_euclid(HOUR) / MINUTE,
            (&Value::Timestamp(time), Self::Seconds) => time.rem_euclid(MINUTE) / SECOND,
            (&Value::Timestamp(time), Self::Milliseconds) => time.rem_euclid(SECOND) / MILLISECOND,
            (&Value::Duration(length), Self::Hours) => i128::from(length) / HOUR,
            (&Value::Duration(length), Self::Minutes) => i128::from(length) / MINUTE,
            (&Value::Duration(length), Self::Seconds) => i128::from(length) / SECOND,
            (&Value::Duration(length), Self::Milliseconds) => {
                i128::from(length) % SECOND / MILLISECOND
            }
            _ => return None,
        })
    }
}

/// SHA-256 in lower-case hexadecimal digits.
fn hash(bytes: &[u8]) -> Value {
    sha256(bytes).to_string().as_str().into()
}

/// `None` if CEL has no such conversion.
fn convert(value: &Value, kind: Type) -> Option<Result<Value, Fault>> {
    let text = |text: String| Ok(text.as_str().into());
    Some(match (value, kind) {
        (Value::Decimal(number), Type::Double) => number.rounded().map(Value::Double),
        (Value::Decimal(number), Type::Int) => number.truncated().map(Value::Int),
        (Value::Decimal(number), Type::String) => text(number.to_string()),
        _ if value.kind() == kind => Ok(value.clone()),
        (Value::String(text), _) => read(text, kind).unwrap_or(Err(Fault::Form(kind))),
        (&Value::Double(double), Type::Int) if double.abs() < INT_END => {
            Ok(Value::Int(double as i64))
        }
        (Value::Double(_), Type::Int) => Err(Fault::Range(Type::Int)),
        (Value::Timestamp(time), Type::Int) => Ok(Value::Int(time.div_euclid(SECOND) as i64)),
        (&Value::Int(int), Type::Double) => Ok(Value::Double(int as f64)),
        (&Value::Int(seconds), Type::Timestamp) => time::timestamp(i128::from(seconds) * SECOND),
        (Value::Bool(_) | Value::Int(_), Type::String) => text(value.to_string()),
        (&Value::Double(double), Type::String) => text(double_text(double)),
        (&Value::Timestamp(time), Type::String) => text(time::timestamp_text(time)),
        (&Value::Duration(length), Type::String) => text(time::duration_text(length)),
        _ => return None,
    })
}

/// `None` if the text has not the form of the type.
fn read(text: &str, kind: Type) -> Option<Result<Value, Fault>> {
    Some(match (kind, text) {
        (Type::Bool, "1" | "t" | "true" | "TRUE" | "True") => Ok(Value::Bool(true)),
        (Type::Bool, "0" | "f" | "false" | "FALSE" | "False") => Ok(Value::Bool(false)),
        (Type::Int, _) => Ok(Value::Int(text.parse().ok()?)),
        (Type::Double, "NaN") => Ok(Value::Double(f64::NAN)),
        (Type::Double, "Infinity") => Ok(Value::Double(f64::INFINITY)),
        (Type::Double, "-Infinity") => Ok(Value::Double(f64::NEG_INFINITY)),
        (Type::Double, _) => Ok(Value::Double(finite(text)?)),
        (Type::Timestamp, _) => time::timestamp(time::read_timestamp(text)?),
        (Type::Duration, _) => time::duration(time::read_duration(text)?),
        _ => return None,
    })
}

/// The double nearest to a decimal number. IEEE 754 leaves no choice, so every compiler finds the same.
pub(crate) fn finite(text: &str) -> Option<f64> {
    text.parse().ok().filter(|double: &f64| double.is_finite())
}

/// The double, rounded to the fewest digits that read as it, and laid out as in JavaScript. The library's own shortest form
/// may round a tie either way, so it could change with the compiler.
pub(crate) fn double_text(double: f64) -> String {
    let (sign, size) = (if double.is_sign_negative() { "-" } else { "" }, double.abs());
    let rounded =
        (0..17).map(|places| format!("{size:.places$e}")).find(|text| finite(text) == Some(size));
    let Some((mantissa, exponent)) = rounded.as_ref().and_then(|text| text.split_once('e')) else {
        return if double.is_nan() { "NaN".to_owned() } else { format!("{sign}Infinity") };
    };
    format!("{sign}{}", laid_out(&mantissa.replace('.', ""), exponent.parse().unwrap_or_default()))
}

/// The number `D.IGITS` times ten to the power of `exponent`, as JavaScript lays it out.
pub(crate) fn laid_out(digits: &str, exponent: i64) -> String {
    let places = exponent.unsigned_abs() as usize;
    match exponent {
        -6..0 => format!("0.{}{digits}", "0".repeat(places - 1)),
        0..21 if digits.len() > places + 1 => {
            format!("{}.{}", &digits[..=places], &digits[places + 1..])
        }
        0..21 => format!("{digits:0<width$}", width = places + 1),
        _ if digits.len() > 1 => format!("{}.{}e{exponent:+}", &digits[..1], &digits[1..]),
        _ => format!("{digits}e{exponent:+}"),
    }
}
