//! Divides the requests of a plan among agents, the load generators of a distributed run, and among sending threads. Each
//! of n agents sends every n-th request.
//!
//! Requests are numbered by due time, so all agents have the same load at every moment.

/// One of `parts` interleaved parts of the request numbers. Part 1 of 3 has the numbers 1, 4, 7 and so on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    index: u32,
    parts: u32,
}

impl Share {
    /// Everything.
    pub const ALL: Self = Self { index: 0, parts: 1 };

    /// Part `index` (from 0) of `parts`; none if there is no such part.
    pub const fn new(index: u32, parts: u32) -> Option<Self> {
        if index < parts {
            Some(Self { index, parts })
        } else {
            None
        }
    }

    /// Which part, from 0.
    pub const fn index(self) -> u32 {
        self.index
    }

    /// How many parts there are, at least 1.
    pub const fn parts(self) -> u32 {
        self.parts
    }

    /// How many of the numbers below `total` are in this part.
    #[inline]
    pub const fn len(self, total: u64) -> u64 {
        total
            .saturating_sub(self.index as u64)
            .div_ceil(self.parts as u64)
    }

    /// The request number at `position` (from 0) within this part.
    #[inline]
    pub const fn nth(self, position: u64) -> u64 {
        position
            .saturating_mul(self.parts as u64)
            .saturating_add(self.index as u64)
    }

    /// Like [`Self::len`] for the iterations of a closed loop. Those are numbered in rounds of all its `users`, of which this part
    /// has every n-th. So a part with more users has more iterations.
    pub const fn len_by_users(self, total: u64, users: u64) -> u64 {
        total / users * self.len(users) + self.len(total % users)
    }

    /// Like [`Self::nth`] for the `total` iterations of [`Self::len_by_users`]. This part must have one of the `users`.
    ///
    /// Each complete round is rotated. Otherwise a part could get the same rows of a table for ever, and since parts run at their own
    /// pace, those that the service is slow on would be sent far too seldom.
    #[inline]
    pub const fn nth_by_users(self, position: u64, users: u64, total: u64) -> u64 {
        /// 2^64 divided by the golden ratio. Its multiples are spread evenly over any arithmetic sequence of rounds.
        const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;
        let own = self.len(users);
        let (round, place) = (position / own, self.nth(position % own));
        if round >= total / users {
            return round * users + place;
        }
        let rotation = ((round.wrapping_mul(GOLDEN) >> 32) * users) >> 32;
        round * users + (place + rotation) % users
    }

    /// This part divided into `pieces` interleaved ones.
    pub fn split(self, pieces: u32) -> impl Iterator<Item = Self> {
        (0..pieces).map(move |piece| Self {
            index: self.index + piece * self.parts,
            parts: self.parts * pieces,
        })
    }

    /// The index of the part that has request `n`, if there are `parts` parts (at least 1).
    pub const fn part_of_request(n: u64, parts: u32) -> u32 {
        (n % parts as u64) as u32
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The parts together contain every number once, in order, in the part that `holder` names; their sizes differ by
        /// at most 1.
        #[test]
        fn all_parts_are_everything_once(total in 0_u64..5_000, of in 1_u32..70) {
            let parts: Vec<Share> = (0..of).filter_map(|index| Share::new(index, of)).collect();
            let mut union = Vec::new();
            for part in &parts {
                let numbers: Vec<u64> = (0..part.len(total)).map(|place| part.nth(place)).collect();
                prop_assert!(numbers.is_sorted());
                prop_assert!(numbers.iter().all(|n| Share::part_of_request(*n, of) == part.index()));
                union.extend(numbers);
            }
            union.sort_unstable();
            prop_assert_eq!(union, (0..total).collect::<Vec<_>>());
            let sizes = parts.iter().map(|part| part.len(total));
            prop_assert!(sizes.clone().max().unwrap_or(0) - sizes.min().unwrap_or(0) <= 1);
        }

        #[test]
        fn all_parts_have_every_iteration_once(total in 0_u64..2_000, of in 1_u32..9, users in 1_u64..20) {
            let of_part = |part: Share| (0..part.len_by_users(total, users)).map(move |place| part.nth_by_users(place, users, total));
            let mut union: Vec<u64> = Share::ALL.split(of).flat_map(of_part).collect();
            union.sort_unstable();
            prop_assert_eq!(union, (0..total).collect::<Vec<_>>());
        }
    }

    /// However far each part gets, the load has its mix of rows.
    #[test]
    fn each_part_takes_every_row_about_equally_often() {
        for (parts, users) in [(2, 4), (4, 4), (4, 9), (3, 12), (8, 16)] {
            for (part, rows) in Share::ALL
                .split(parts)
                .flat_map(|part| (2..13).map(move |rows| (part, rows)))
            {
                let mut counts = vec![0_u64; rows as usize];
                for position in 0..6_000 {
                    counts[(part.nth_by_users(position, users, u64::MAX) % rows) as usize] += 1;
                }
                let is_even = counts
                    .iter()
                    .all(|count| (count * rows).abs_diff(6_000) < 6_000 / 5);
                assert!(is_even, "{part:?} of {users} users: {counts:?}");
            }
        }
    }

    /// An index beyond the last part, or a total of zero parts, is refused.
    #[test]
    fn a_part_that_is_not_there_is_refused() {
        assert_eq!(Share::new(3, 3), None);
        assert_eq!(Share::new(0, 0), None);
        assert_eq!(Share::new(0, 1), Some(Share::ALL));
    }
}
