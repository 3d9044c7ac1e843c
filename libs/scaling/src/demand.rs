//! Finds the fewest slots that handle the expected load of a layer in time.

use crate::station::Station;

/// The highest allowed utilization of a slot.
const MAX_UTILIZATION: f64 = 0.95;
/// Share of the tasks that may take longer than the objective.
const MAX_LATE_FRACTION: f64 = 0.05;
/// If service times alone exceed the objective: the smallest drop in the fraction of late tasks that justifies more
/// slots.
const MIN_IMPROVEMENT: f64 = 0.01;

/// The expected load of a layer, and what counts as good enough. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Demand {
    /// The load and the service times.
    pub(crate) station: Station,
    /// The objective for the p95 task latency, from ready to completed.
    pub(crate) objective: f64,
    /// The predicted backlog when new sets become ready.
    pub(crate) backlog: f64,
    /// The time allowed for draining that backlog.
    pub(crate) drain_time: f64,
}

impl Demand {
    /// The fewest slots from `min` to `max` that are enough; none if even `max` are not.
    pub(crate) fn min_slots(&self, min: u32, max: u32) -> Option<u32> {
        let lower_bound = self.station.load() / MAX_UTILIZATION;
        let first = (lower_bound.ceil().max(f64::from(min)) as u32).min(max);
        (first..=max).find(|&slots| self.is_met_by(slots))
    }

    /// Whether this many slots stay within the utilization limit, meet the objective, and drain the backlog in time.
    pub(crate) fn is_met_by(&self, slots: u32) -> bool {
        let station = &self.station;
        let count = f64::from(slots);
        let spare_slots = count - station.load();
        if station.load() > MAX_UTILIZATION * count || (slots == 0 && self.backlog > 0.0) {
            return false;
        }
        if station.rate == 0.0 && self.backlog <= 0.0 {
            return true;
        }

        // Tasks that no number of slots could finish in time do not count.
        let idle_station = Station {
            rate: 0.0,
            ..*station
        };
        let unavoidably_late = idle_station.tail_probability(self.objective, 1);
        let allowed_late = MAX_LATE_FRACTION.max(unavoidably_late + MIN_IMPROVEMENT);
        let drains_in_time =
            self.backlog <= 0.0 || self.backlog * station.service <= self.drain_time * spare_slots;
        drains_in_time && station.tail_probability(self.objective, slots) <= allowed_late
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn demand(rate: f64, service: f64, backlog: f64) -> Demand {
        Demand {
            station: Station {
                rate,
                service,
                overhead: 0.005,
                arrival_variation: 1.0,
                service_variation: 1.0,
            },
            objective: 0.5,
            backlog,
            drain_time: 2.0,
        }
    }

    /// Utilization, objective and backlog each require a number of sets; the largest wins.
    #[test]
    fn the_fewest_sets_follow_from_load_objective_and_backlog() {
        assert_eq!(demand(0.0, 0.02, 0.0).min_slots(1, 8), Some(1));
        assert_eq!(demand(0.0, 0.02, 0.0).min_slots(0, 8), Some(0));
        // 2 Erlang: 3 sets are busy for two thirds of their time, and quick enough.
        assert_eq!(demand(100.0, 0.02, 0.0).min_slots(1, 64), Some(3));
        // 300 tasks of 20 ms are 6 s of work; draining them in 2 s on top of 2 Erlang takes 5 sets.
        assert_eq!(demand(100.0, 0.02, 300.0).min_slots(1, 64), Some(5));
        assert_eq!(demand(1_000.0, 0.02, 0.0).min_slots(1, 8), None);
        // Tasks of 1 s cannot meet an objective of 0.5 s, which is no reason to scale to the maximum.
        assert_eq!(
            demand(1.0, 1.0, 0.0).min_slots(1, 64).filter(|sets| *sets < 10),
            demand(1.0, 1.0, 0.0).min_slots(1, 64)
        );
    }

    proptest! {
        /// Feasibility is monotonic in the number of sets, and `min_slots` returns the first feasible number.
        #[test]
        fn feasibility_is_monotonic_in_the_number_of_sets(
            rate in 0.0..400.0_f64, service in 0.001..0.5_f64, backlog in 0.0..500.0_f64,
            objective in 0.01..3.0_f64, variation in 0.0..10.0_f64, min in 0..4_u32,
        ) {
            let mut demand = demand(rate, service, backlog);
            demand.objective = objective;
            demand.station.service_variation = variation;
            let met: Vec<bool> = (0..=64).map(|sets| demand.is_met_by(sets)).collect();
            prop_assert!(met.is_sorted(), "{met:?}");
            let first = (min..=64).find(|sets| met[*sets as usize]);
            prop_assert_eq!(demand.min_slots(min, 64), first);
        }
    }
}
