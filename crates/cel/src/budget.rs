//! What an evaluation may still cost.

use crate::Fault;

/// Units of cost. One unit is a step, a value, or 16 bytes of text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget(u64);

impl Budget {
    /// A budget of so many units.
    #[must_use]
    pub const fn new(units: u64) -> Self {
        Self(units)
    }

    /// The units that are left.
    #[must_use]
    pub const fn left(self) -> u64 {
        self.0
    }

    /// Takes units.
    ///
    /// # Errors
    /// [`Fault::Budget`] if fewer are left. Then none are left.
    pub fn charge(&mut self, units: u64) -> Result<(), Fault> {
        let left = self.0.checked_sub(units);
        self.0 = left.unwrap_or(0);
        left.map(drop).ok_or(Fault::Budget)
    }
}

/// The units for reading a text as a double. With more than 19 digits, rounding can need long arithmetic.
pub(crate) fn of_double(text: &str) -> u64 {
    let digits =
        text.bytes().take_while(|it| !matches!(it, b'e' | b'E')).filter(u8::is_ascii_digit);
    let is_long = digits.skip_while(|digit| *digit == b'0').nth(19).is_some();
    text.len() as u64 + if is_long { 512 } else { 0 }
}

/// The units for so many bytes of text.
pub(crate) const fn of_bytes(length: usize) -> u64 {
    length as u64 / 16
}
