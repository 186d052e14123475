//! Merges two ranges of rows, from both ends.

use std::cmp::Ordering;
use std::iter::Fuse;

use super::Key;

/// An iterator with a look at its first and its last item.
struct Ends<I: Iterator> {
    first: Option<I::Item>,
    between: Fuse<I>,
    last: Option<I::Item>,
}

impl<I: DoubleEndedIterator> Ends<I> {
    fn new(items: I) -> Self {
        Self { first: None, between: items.fuse(), last: None }
    }

    fn end(&mut self, is_back: bool) -> &mut Option<I::Item> {
        let Self { first, between, last } = self;
        let (near, far) = if is_back { (last, first) } else { (first, last) };
        if near.is_none() {
            *near =
                if is_back { between.next_back() } else { between.next() }.or_else(|| far.take());
        }
        near
    }
}

/// The rows of two ranges in key order. Where both have a key, the row of `upper` counts.
pub(super) struct Merged<A: Iterator, B: Iterator> {
    upper: Ends<A>,
    lower: Ends<B>,
}

impl<T, A, B> Merged<A, B>
where
    A: DoubleEndedIterator<Item = (Key, T)>,
    B: DoubleEndedIterator<Item = (Key, T)>,
{
    pub(super) fn new(upper: A, lower: B) -> Self {
        Self { upper: Ends::new(upper), lower: Ends::new(lower) }
    }

    fn take_end(&mut self, is_back: bool) -> Option<(Key, T)> {
        let (upper, lower) = (self.upper.end(is_back), self.lower.end(is_back));
        let order = match (&*upper, &*lower) {
            (Some((upper, _)), Some((lower, _))) if is_back => lower.cmp(upper),
            (Some((upper, _)), Some((lower, _))) => upper.cmp(lower),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        match order {
            Ordering::Less => upper.take(),
            Ordering::Equal => lower.take().and(upper.take()),
            Ordering::Greater => lower.take(),
        }
    }
}

impl<T, A, B> Iterator for Merged<A, B>
where
    A: DoubleEndedIterator<Item = (Key, T)>,
    B: DoubleEndedIterator<Item = (Key, T)>,
{
    type Item = (Key, T);

    fn next(&mut self) -> Option<(Key, T)> {
        self.take_end(false)
    }
}

impl<T, A, B> DoubleEndedIterator for Merged<A, B>
where
    A: DoubleEndedIterator<Item = (Key, T)>,
    B: DoubleEndedIterator<Item = (Key, T)>,
{
    fn next_back(&mut self) -> Option<(Key, T)> {
        self.take_end(true)
    }
}
