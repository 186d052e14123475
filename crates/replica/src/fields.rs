//! Readers of fields that accept one encoding of each value, as `Canonical` promises.

use std::collections::BTreeMap;

use quorate_ledger::encoding::codec::{CodecError, Reader};

/// A list of at most `max` pairs whose keys ascend.
pub(crate) fn read_ascending<'a, K: Ord, V>(
    reader: &mut Reader<'a>,
    what: &'static str,
    max: usize,
    read: impl FnMut(&mut Reader<'a>) -> Result<(K, V), CodecError>,
) -> Result<BTreeMap<K, V>, CodecError> {
    let pairs = reader.list(what, max, read)?;
    if pairs.is_sorted_by(|one, next| one.0 < next.0) {
        Ok(pairs.into_iter().collect())
    } else {
        Err(CodecError::Invalid(what))
    }
}
