//! The order of a comparison's trials.

use tally_config::CompareOrder;
use tally_workloads::Stream;

/// One trial to be run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    /// Which arm, from 0.
    pub arm: usize,
    /// Which pair, from 1.
    pub pair: u32,
}

/// The trials in running order. `Blocked` finishes one arm before the next. `Interleaved` runs every arm once per
/// pair, in a random order that is independent of earlier pairs.
///
/// So only chance decides which of two equal arms is hit by background load on the machine, however long that lasts and however
/// it grows. The confidence intervals assume nothing more. A fixed pattern such as ABBA gives two consecutive trials to one arm,
/// and with them the same background load. `seed` decides the order.
pub(crate) fn slots(arm_count: usize, pair_count: u32, order: CompareOrder, seed: u64) -> Vec<Slot> {
    match order {
        CompareOrder::Blocked => (0..arm_count)
            .flat_map(|arm| (1..=pair_count).map(move |pair| Slot { arm, pair }))
            .collect(),
        CompareOrder::Interleaved => {
            let mut rng = Stream::new(seed, "comparison", "order");
            let mut round = |pair| {
                let order = shuffled(arm_count, &mut rng).into_iter();
                order.map(move |arm| Slot { arm, pair })
            };
            (1..=pair_count).flat_map(&mut round).collect()
        }
    }
}

/// A random order, each with the same probability (Fisher and Yates, in Durstenfeld's form).
fn shuffled(arm_count: usize, rng: &mut Stream) -> Vec<usize> {
    let mut order: Vec<usize> = (0..arm_count).collect();
    for last in (1..arm_count).rev() {
        order.swap(last, rng.below(last as u64 + 1) as usize);
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every pair has every arm once, and which of two begins is as likely to change from one pair to the next as to stay.
    #[test]
    fn every_pair_has_an_order_of_its_own() {
        let of = |seed| slots(3, 5, CompareOrder::Interleaved, seed);
        let one = of(42);
        assert_eq!(one.len(), 15);
        assert_eq!(one, of(42));
        for (number, pair) in one.chunks(3).enumerate() {
            let mut sorted: Vec<usize> = pair.iter().map(|slot| slot.arm).collect();
            sorted.sort_unstable();
            assert_eq!(sorted, [0, 1, 2], "pair {number}");
        }
        let changes = |seed: &u64| {
            let slots = slots(2, 2, CompareOrder::Interleaved, *seed);
            slots[0].arm != slots[2].arm
        };
        let changes = (0..1_000).filter(changes).count();
        assert!((450..=550).contains(&changes), "{changes} of 1,000 change");
    }

    /// Blocked: all trials of one arm, then those of the next.
    #[test]
    fn blocked_plays_arm_after_arm() {
        let shown: Vec<(usize, u32)> = slots(2, 2, CompareOrder::Blocked, 1)
            .iter()
            .map(|slot| (slot.arm, slot.pair))
            .collect();
        assert_eq!(shown, [(0, 1), (0, 2), (1, 1), (1, 2)]);
    }
}
