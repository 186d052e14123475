//! Cuts lists into parts that fit into one packet or answer each.

use std::sync::Arc;

use crate::limits::{MAX_STREAMED_BLOCKS, STREAMED_BYTES};

/// Reads the records with the first of these numbers, as many as fit in one answer.
pub(crate) fn read_each<E>(
    numbers: &[u64],
    read: impl Fn(u64) -> Result<Option<Arc<[u8]>>, E>,
) -> Result<Vec<Option<Arc<[u8]>>>, E> {
    let (mut records, mut size) = (Vec::new(), 0);
    for number in numbers.iter().take(MAX_STREAMED_BLOCKS) {
        let record = read(*number)?;
        size += record.as_ref().map_or(0, |bytes| bytes.len());
        records.push(record);
        if size >= STREAMED_BYTES {
            break;
        }
    }
    Ok(records)
}

/// How much of a list one packet takes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    /// Largest number of items.
    pub(crate) items: usize,
    /// Largest sum of their sizes, in bytes. An item that is larger gets a packet of its own.
    pub(crate) bytes: usize,
}

impl Capacity {
    /// The items in their order, in as few parts as possible. No part is empty. This reads at most
    /// one item beyond the part that it returns.
    pub(crate) fn split<T>(
        self,
        items: impl IntoIterator<Item = T>,
        size: impl Fn(&T) -> usize,
    ) -> impl Iterator<Item = Vec<T>> {
        let mut items = items.into_iter().map(move |item| (size(&item), item)).peekable();
        std::iter::from_fn(move || {
            let (mut bytes, first) = items.next()?;
            let mut part = vec![first];
            while part.len() < self.items
                && let Some((size, item)) = items.next_if(|(size, _)| bytes + size <= self.bytes)
            {
                bytes += size;
                part.push(item);
            }
            Some(part)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Capacity;

    #[test]
    fn parts_keep_both_limits_and_a_large_item_travels_alone() {
        let capacity = Capacity { items: 3, bytes: 10 };
        let parts: Vec<_> = capacity.split([1, 1, 1, 4, 6, 1, 11, 2], |size| *size).collect();
        assert_eq!(parts, [vec![1, 1, 1], vec![4, 6], vec![1], vec![11], vec![2]]);
        assert_eq!(capacity.split([0; 0], |size| *size).count(), 0);
        assert_eq!(capacity.split(5.., |size| *size).next(), Some(vec![5]));
    }
}
