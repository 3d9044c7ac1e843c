//! Sets of numbers that are stored as ranges, so that the pages of a large file take one entry.

use std::collections::BTreeMap;
use std::ops::Range;

/// The size of a page of the kernel's cache, and of a block of the file systems that the disk imitates.
pub(crate) const PAGE: u64 = 4096;

/// The pages that these bytes touch.
pub(crate) const fn pages_touched(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE..bytes.end.div_ceil(PAGE)
}

/// The pages that these bytes fill.
pub(crate) fn pages_filled(bytes: &Range<u64>) -> Range<u64> {
    let first = bytes.start.div_ceil(PAGE);
    first..first.max(bytes.end / PAGE)
}

/// The end of each range by its start. They neither overlap nor touch.
#[derive(Clone, Debug, Default)]
pub(crate) struct RangeSet(BTreeMap<u64, u64>);

impl RangeSet {
    pub(crate) fn contains(&self, number: u64) -> bool {
        let before = self.0.range(..=number).next_back();
        before.is_some_and(|(_, end)| number < *end)
    }

    /// Where the last part of the set within `range` ends.
    pub(crate) fn end_within(&self, range: Range<u64>) -> Option<u64> {
        let (_, end) = self.0.range(..range.end).next_back()?;
        Some(range.end.min(*end)).filter(|end| *end > range.start)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    pub(crate) fn insert(&mut self, mut range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        // Absorb every stored range that overlaps or touches the new one.
        while let Some((&start, &end)) = self.0.range(..=range.end).next_back()
            && end >= range.start
        {
            self.0.remove(&start);
            range = start.min(range.start)..end.max(range.end);
        }
        self.0.insert(range.start, range.end);
    }

    pub(crate) fn remove(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        while let Some((&start, &end)) = self.0.range(..range.end).next_back()
            && end > range.start
        {
            self.0.remove(&start);
            // Put back what sticks out on either side, if anything.
            self.insert(start..range.start);
            self.insert(range.end..end);
        }
    }

    /// The parts of `range` that are not in the set, in order.
    pub(crate) fn gaps(&self, range: Range<u64>) -> Vec<Range<u64>> {
        // Walks backwards: each gap lies between the end of a stored range and the start of the next.
        let mut gaps = Vec::new();
        let mut gap_end = range.end;
        let before_end = self.0.range(..range.end).rev();
        for (&start, &end) in before_end.take_while(|(_, end)| **end > range.start) {
            gaps.push(end..gap_end);
            gap_end = start;
        }
        gaps.push(range.start..gap_end);
        gaps.retain(|gap| !gap.is_empty());
        gaps.reverse();
        gaps
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn it_behaves_like_a_list_of_flags(steps in prop::collection::vec((any::<bool>(), 0..20_u64, 0..8_u64), 1..20)) {
            let (mut set, mut flags) = (RangeSet::default(), [false; 28]);
            for (inserts, start, length) in steps {
                let range = start..start + length;
                let absent: Vec<_> = range.clone().filter(|number| !flags[*number as usize]).collect();
                prop_assert_eq!(set.gaps(range.clone()).into_iter().flatten().collect::<Vec<_>>(), absent);

                flags[range.start as usize..range.end as usize].fill(inserts);
                if inserts { set.insert(range) } else { set.remove(range) }
                prop_assert!((0..28).all(|number| set.contains(number) == flags[number as usize]));
            }
        }
    }
}
