//! [`Heights`], a set of block heights that is stored as ranges.

use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// A set of block heights, as inclusive ranges that are sorted, and neither overlap nor touch.
///
/// Collect one from any ranges. Deserializing doesn't check the order, so the rules do.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Heights(Vec<(u64, u64)>);

impl FromIterator<RangeInclusive<u64>> for Heights {
    fn from_iter<I: IntoIterator<Item = RangeInclusive<u64>>>(ranges: I) -> Self {
        let ranges = ranges.into_iter().filter(|range| !range.is_empty());
        let sorted: BTreeSet<_> = ranges.map(RangeInclusive::into_inner).collect();
        let mut merged: Vec<(u64, u64)> = Vec::new();
        for (first, last) in sorted {
            match merged.last_mut() {
                Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => merged.push((first, last)),
            }
        }
        Self(merged)
    }
}

impl Heights {
    /// Returns whether the set includes `height`.
    pub fn contains(&self, height: u64) -> bool {
        let index = self.0.partition_point(|(_, last)| *last < height);
        self.0.get(index).is_some_and(|(first, _)| *first <= height)
    }

    /// Returns whether the set has no height.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the ranges in ascending order.
    pub fn ranges(&self) -> impl ExactSizeIterator<Item = RangeInclusive<u64>> {
        self.0.iter().map(|(first, last)| *first..=*last)
    }

    /// Returns the range from the lowest height to the highest, or `None` if the set is empty.
    pub fn span(&self) -> Option<RangeInclusive<u64>> {
        Some(self.0.first()?.0..=self.0.last()?.1)
    }

    /// Returns the heights in `range` that the set doesn't include.
    #[must_use]
    pub fn complement_in(&self, range: RangeInclusive<u64>) -> Self {
        let range = Self::from_iter([range]);
        Self::select(&[self, &range], |height| range.contains(height) && !self.contains(height))
    }

    /// Returns the set plus the heights in `ranges`.
    #[must_use]
    pub fn with(&self, ranges: impl IntoIterator<Item = RangeInclusive<u64>>) -> Self {
        self.ranges().chain(ranges).collect()
    }

    /// Returns the set minus the heights in `ranges`.
    #[must_use]
    pub fn without(&self, ranges: impl IntoIterator<Item = RangeInclusive<u64>>) -> Self {
        let other = Self::from_iter(ranges);
        Self::select(&[self, &other], |height| self.contains(height) && !other.contains(height))
    }

    /// Returns a superset with at most `limit` ranges, but at least one, by joining the closest
    /// neighbors.
    #[must_use]
    pub fn coarsened_to(&self, limit: usize) -> Self {
        let Some(span) = self.span() else { return Self::default() };
        let mut holes = self.complement_in(span).0;
        holes.sort_by_key(|(first, last)| last.saturating_sub(*first));
        holes.truncate(self.0.len().saturating_sub(limit));
        self.ranges().chain(holes.into_iter().map(|(first, last)| first..=last)).collect()
    }

    /// Returns the heights that at least `count` of `sets` include.
    pub(crate) fn common_to(sets: &[&Self], count: usize) -> Self {
        Self::select(sets, |height| sets.iter().filter(|set| set.contains(height)).count() >= count)
    }

    /// Returns whether the ranges are sorted, and neither overlap nor touch.
    pub(crate) fn is_canonical(&self) -> bool {
        *self == self.ranges().collect::<Self>()
    }

    /// Returns the heights of `sets` for which `is_wanted` holds. It is called once for each run of
    /// heights that belong to the same sets.
    fn select(sets: &[&Self], is_wanted: impl Fn(u64) -> bool) -> Self {
        let ranges = sets.iter().flat_map(|set| &set.0);
        let bounds = ranges.flat_map(|(first, last)| [Some(*first), last.checked_add(1)]);
        let starts: BTreeSet<u64> = bounds.flatten().collect();
        let ends = starts.iter().skip(1).map(|next| next.saturating_sub(1)).chain([u64::MAX]);
        let runs = starts.iter().zip(ends).map(|(first, last)| *first..=last);
        runs.filter(|run| is_wanted(*run.start())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Heights;
    use proptest::prelude::*;

    /// Sets of heights below 40. Some of the generated ranges are empty.
    fn heights() -> impl Strategy<Value = Heights> {
        prop::collection::vec((0..36_u64, 0..5_u64), 0..8).prop_map(|ranges| {
            let range = |(first, length): (u64, u64)| {
                first..=first.saturating_add(length).saturating_sub(1)
            };
            ranges.into_iter().map(range).collect::<Heights>()
        })
    }

    proptest! {
        #[test]
        fn operations_agree_with_their_definitions(
            sets in [heights(), heights(), heights()],
            count in 1..=3_usize,
        ) {
            let [set, other, _] = &sets;
            let (union, difference) = (set.with(other.ranges()), set.without(other.ranges()));
            let common = Heights::common_to(&sets.each_ref(), count);
            let complement = set.complement_in(5..=30);
            let coarse = set.coarsened_to(count);
            prop_assert!([&common, &complement, &coarse].into_iter().all(Heights::is_canonical));
            prop_assert_eq!(coarse.ranges().len(), set.ranges().len().min(count));
            for height in 0..45 {
                let is_member = set.ranges().any(|range| range.contains(&height));
                let members = sets.iter().filter(|set| set.contains(height)).count();
                prop_assert_eq!(set.contains(height), is_member);
                prop_assert_eq!(common.contains(height), members >= count);
                let is_outside = (5..=30).contains(&height) && !is_member;
                prop_assert_eq!(complement.contains(height), is_outside);
                prop_assert!(coarse.contains(height) || !is_member);
                prop_assert_eq!(union.contains(height), is_member || other.contains(height));
                prop_assert_eq!(difference.contains(height), is_member && !other.contains(height));
            }
        }
    }

    #[test]
    fn the_highest_height_does_not_overflow() {
        let top = Heights(vec![(u64::MAX, u64::MAX)]);
        assert_eq!(Heights::common_to(&[&top], 1), top);
        assert_eq!(top.complement_in(0..=u64::MAX).complement_in(0..=u64::MAX), top);
    }

    #[test]
    fn unsorted_touching_and_reversed_ranges_are_not_canonical() {
        for ranges in [vec![(5, 6), (1, 2)], vec![(1, 2), (3, 4)], vec![(2, 1)]] {
            assert!(!Heights(ranges).is_canonical());
        }
    }
}
