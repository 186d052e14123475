//! Timestamps and durations: their texts, and the calendar in UTC.

use crate::{Fault, Type, Value};

pub(crate) const SECOND: i128 = 1_000_000_000;
pub(crate) const MINUTE: i128 = 60 * SECOND;
pub(crate) const HOUR: i128 = 60 * MINUTE;
pub(crate) const DAY: i128 = 24 * HOUR;

/// The days from 1970 to the first day of a year, from year 0 on.
const fn year_start(year: i128) -> i128 {
    let before = year + 399;
    365 * before + before / 4 - before / 100 + before / 400 - 865_259
}

fn month_lengths(year: i128) -> [i128; 12] {
    [31, year_start(year + 1) - year_start(year) - 337, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
}

/// A day of the calendar. All fields but the year count from 0.
pub(crate) struct Date {
    pub year: i128,
    pub month: i128,
    pub day: i128,
    pub day_of_year: i128,
}

impl Date {
    pub(crate) fn of(time: i128) -> Self {
        let days = time.div_euclid(DAY);
        // 400 years have 146,097 days, so this is at most one year off.
        let near = 1970 + (400 * days).div_euclid(146_097);
        let year =
            [near + 1, near].into_iter().find(|year| year_start(*year) <= days).unwrap_or(near - 1);
        let day_of_year = days - year_start(year);
        let (mut month, mut day) = (0, day_of_year);
        for length in month_lengths(year) {
            if day < length {
                break;
            }
            (month, day) = (month + 1, day - length);
        }
        Self { year, month, day, day_of_year }
    }
}

pub(crate) fn timestamp(time: i128) -> Result<Value, Fault> {
    let range = year_start(1) * DAY..year_start(10_000) * DAY;
    range.contains(&time).then_some(Value::Timestamp(time)).ok_or(Fault::Range(Type::Timestamp))
}

pub(crate) fn duration(length: i128) -> Result<Value, Fault> {
    length.try_into().map(Value::Duration).map_err(|_| Fault::Range(Type::Duration))
}

struct Text<'a>(&'a str);

impl<'a> Text<'a> {
    fn take(&mut self, text: &str) -> Option<()> {
        self.0.strip_prefix(text).map(|rest| self.0 = rest)
    }

    fn digits(&mut self) -> &'a str {
        let digits;
        (digits, self.0) = self.0.split_at(self.0.bytes().take_while(u8::is_ascii_digit).count());
        digits
    }

    /// A number of exactly `width` digits below `end`, and the text that follows it.
    fn field(&mut self, width: usize, end: i128, next: &str) -> Option<i128> {
        let digits = self.digits();
        self.take(next)?;
        digits.parse().ok().filter(|number| digits.len() == width && *number < end)
    }
}

/// So many parts of `unit` as these digits behind a point say, rounded down. Digits after the 18th do not count.
fn fraction(digits: &str, unit: i128) -> i128 {
    let digits = &digits[..digits.len().min(18)];
    digits.parse::<i128>().unwrap_or(0) * unit / 10_i128.pow(digits.len() as u32)
}

/// RFC 3339, with capital letters and without leap seconds.
pub(crate) fn read_timestamp(text: &str) -> Option<i128> {
    let mut text = Text(text);
    let (year, month) = (text.field(4, 10_000, "-")?, text.field(2, 13, "-")?);
    let (lengths, month) = (month_lengths(year), usize::try_from(month - 1).ok()?);
    let day = text.field(2, lengths[month] + 1, "T").filter(|day| *day > 0)? - 1;
    let mut time = (year_start(year) + lengths[..month].iter().sum::<i128>() + day) * DAY;
    time += text.field(2, 24, ":")? * HOUR
        + text.field(2, 60, ":")? * MINUTE
        + text.field(2, 60, "")? * SECOND;
    if text.take(".").is_some() {
        time += fraction(Some(text.digits()).filter(|digits| !digits.is_empty())?, SECOND);
    }
    if text.take("Z").is_none() {
        let sign = text.take("+").map(|()| 1).or_else(|| text.take("-").map(|()| -1))?;
        time -= sign * (text.field(2, 24, ":")? * HOUR + text.field(2, 60, "")? * MINUTE);
    }
    text.0.is_empty().then_some(time)
}

/// A sign and numbers with units, such as `-1h30.5m`; or `0`.
pub(crate) fn read_duration(text: &str) -> Option<i128> {
    const UNITS: [(&str, i128); 6] =
        [("ns", 1), ("us", 1000), ("ms", 1_000_000), ("s", SECOND), ("m", MINUTE), ("h", HOUR)];
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let mut text = Text(text.strip_prefix(['-', '+']).unwrap_or(text));
    if text.0 == "0" {
        return Some(0);
    }
    let mut sum: i128 = 0;
    loop {
        let (whole, part) = (text.digits(), text.take(".").map_or("", |()| text.digits()));
        let (_, unit) = UNITS.into_iter().find(|(name, _)| text.take(name).is_some())?;
        let count: i128 =
            if whole.is_empty() && !part.is_empty() { 0 } else { whole.parse().ok()? };
        sum = sum.checked_add(count.checked_mul(unit)?)?.checked_add(fraction(part, unit))?;
        if text.0.is_empty() {
            return Some(sign * sum);
        }
    }
}

/// Nanoseconds as the digits behind a point, without zeros at the end.
fn fraction_text(nanos: i128) -> String {
    format!(".{nanos:09}").trim_end_matches('0').trim_end_matches('.').to_owned()
}

pub(crate) fn timestamp_text(time: i128) -> String {
    let (Date { year, month, day, .. }, clock) = (Date::of(time), time.rem_euclid(DAY));
    let (hour, minute, second) = (clock / HOUR, clock % HOUR / MINUTE, clock % MINUTE / SECOND);
    let (month, day, part) = (month + 1, day + 1, fraction_text(clock % SECOND));
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{part}Z")
}

pub(crate) fn duration_text(length: i64) -> String {
    let (sign, length) = (if length < 0 { "-" } else { "" }, i128::from(length).abs());
    format!("{sign}{}{}s", length / SECOND, fraction_text(length % SECOND))
}
