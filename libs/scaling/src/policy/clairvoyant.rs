//! `clairvoyant` and `static-optimum` know the plan in advance. They cannot be deployed, and serve as references for
//! the other policies.

use std::time::Duration;

use tally_base::Instant;

use crate::demand::Demand;
use crate::forecast::LoadForecast;
use crate::station::Station;
use crate::{Decision, Policy, Rules, Signal};

/// Assumed seconds that a task takes besides waiting and service.
const TASK_OVERHEAD_SECONDS: f64 = 0.010;

impl Rules {
    fn demand(&self, forecast: &LoadForecast, at: Duration, rate: f64, backlog: f64) -> Demand {
        let (service, service_variation) = forecast.service_mean_and_variation(at);
        let objective = self.objective.as_secs_f64();
        Demand {
            station: Station {
                rate,
                service,
                overhead: TASK_OVERHEAD_SECONDS,
                // Arrivals are assumed to be Poisson.
                arrival_variation: 1.0,
                service_variation,
            },
            objective,
            backlog,
            drain_time: objective.max(forecast.bucket.as_secs_f64()),
        }
    }
}

/// How many sets each interval of the plan needs: the fewest that meet the objective at its rate, given the tasks that
/// earlier intervals left waiting.
fn sets_per_interval(rules: &Rules, forecast: &LoadForecast) -> Vec<u32> {
    let length = forecast.bucket.as_secs_f64();
    let mut backlog = 0.0_f64;
    let need = |(index, &count): (usize, &u32)| {
        let at = forecast.bucket.saturating_mul(index as u32);
        let (service, _) = forecast.service_mean_and_variation(at);
        let demand = rules.demand(forecast, at, f64::from(count) / length, backlog);
        let sets = demand
            .min_slots(rules.min(), rules.max())
            .unwrap_or_else(|| rules.max());
        backlog = (backlog + f64::from(count) - f64::from(sets) * length / service).max(0.0);
        sets
    };
    forecast.arrivals.iter().enumerate().map(need).collect()
}

/// Knows when every task of the plan will come and how long it takes, but still has to wait for sets to start. It wants as
/// many sets as the most demanding interval needs until a set started now is ready, and removes sets once they are not
/// needed again before a new one could be started.
///
/// The plan's time begins with the first arrival that it sees.
#[derive(Clone, Debug)]
pub struct Clairvoyant {
    rules: Rules,
    forecast: LoadForecast,
    sets_per_interval: Vec<u32>,
    plan_start: Option<Instant>,
    wanted: u32,
}

impl Clairvoyant {
    /// Starts with the sets that the beginning of the plan needs.
    pub fn new(rules: Rules, forecast: LoadForecast) -> Self {
        Self {
            sets_per_interval: sets_per_interval(&rules, &forecast),
            plan_start: None,
            wanted: rules.min(),
            forecast,
            rules,
        }
    }

    /// The first interval in which tasks come.
    fn first_busy_interval(&self) -> Option<usize> {
        self.forecast.arrivals.iter().position(|count| *count > 0)
    }

    /// Tasks per second of the plan at this time.
    fn rate(&self, elapsed: Duration) -> f64 {
        let index = elapsed.as_nanos() / self.forecast.bucket.as_nanos().max(1);
        let count = usize::try_from(index)
            .ok()
            .and_then(|index| self.forecast.arrivals.get(index));
        count.map_or(0.0, |&count| {
            f64::from(count) / self.forecast.bucket.as_secs_f64()
        })
    }

    /// Sets needed to work off the tasks that will be waiting once sets started now are ready.
    fn sets_to_drain(&self, elapsed: Duration, lead: Duration, backlog: u64, ready: u32) -> u32 {
        let (service, _) = self.forecast.service_mean_and_variation(elapsed);
        let rate = self.rate(elapsed);
        let backlog_growth = (rate - f64::from(ready) / service) * lead.as_secs_f64();
        // The backlog includes the running tasks, one per ready set.
        let waiting = backlog as f64 - f64::from(ready) + backlog_growth;
        if waiting <= 0.0 {
            return 0;
        }
        let demand = self.rules.demand(&self.forecast, elapsed, rate, waiting);
        let min_sets = demand.min_slots(self.rules.min(), self.rules.max());
        min_sets.unwrap_or_else(|| self.rules.max())
    }

    /// The most sets needed in the window of `length` that starts at `from`.
    fn peak_need(&self, from: Duration, length: Duration) -> u32 {
        let bucket = self.forecast.bucket.as_nanos().max(1);
        let index = |time: Duration| usize::try_from(time.as_nanos() / bucket).unwrap_or(usize::MAX);
        let end = index(from.saturating_add(length))
            .saturating_add(1)
            .min(self.sets_per_interval.len());
        let start = index(from).min(end);
        let peak_need = self.sets_per_interval[start..end].iter().copied().max();
        peak_need.unwrap_or_else(|| self.rules.min())
    }
}

impl Policy for Clairvoyant {
    fn name(&self) -> String {
        "clairvoyant".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        self.plan_start = None;
        let initial_sets = self.first_busy_interval().map_or_else(
            || self.rules.min(),
            |first| self.peak_need(self.forecast.bucket * first as u32, self.rules.interval),
        );
        self.wanted = self
            .rules
            .clamp(u64::from(previous.unwrap_or(0).max(initial_sets)));
        if self.sets_per_interval.is_empty() {
            return Decision::hold(self.wanted, "there is no load forecast");
        }
        Decision::new(self.wanted, format!("the plan begins with {initial_sets} sets"))
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let Some(first) = self.first_busy_interval() else {
            return Decision::hold(self.wanted, "there is no load forecast");
        };
        if self.plan_start.is_none() && signal.arrivals > 0 {
            // The plan may open with idle intervals, which have passed by the first arrival.
            self.plan_start = Some(signal.now - self.forecast.bucket * first as u32);
        }
        let Some(plan_start) = self.plan_start else {
            return Decision::new(self.wanted, "the plan has not begun".to_owned());
        };

        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };

        let elapsed = signal.now.since(plan_start);
        let lead = signal
            .start_delay
            .unwrap_or(self.rules.interval)
            .saturating_add(self.forecast.bucket);
        let needed_soon = self.peak_need(elapsed, lead);
        let needed = needed_soon.max(self.sets_to_drain(elapsed, lead, backlog, signal.ready));
        // A set that is needed within two lead times would have to be requested again soon after its removal.
        let worth_keeping = self.peak_need(elapsed, lead.saturating_mul(2));
        let wanted = self.wanted.min(worth_keeping).max(needed);
        self.wanted = self.rules.clamp(u64::from(wanted));

        Decision::new(
            self.wanted,
            format!(
                "{needed_soon} needed within {:.1} s, depth {backlog}: {} sets",
                lead.as_secs_f64(),
                self.wanted
            ),
        )
    }
}

/// The fixed number of sets that the most demanding interval of the plan needs.
#[derive(Clone, Debug)]
pub struct StaticOptimum {
    rules: Rules,
    peak_sets: Option<u32>,
}

impl StaticOptimum {
    /// Finds the peak need of the plan.
    pub fn new(rules: Rules, forecast: &LoadForecast) -> Self {
        Self {
            peak_sets: sets_per_interval(&rules, forecast).into_iter().max(),
            rules,
        }
    }

    fn decision(&self) -> Decision {
        match self.peak_sets {
            Some(sets) => Decision::new(
                self.rules.clamp(u64::from(sets)),
                format!("the plan needs {sets} at most"),
            ),
            None => Decision::hold(self.rules.min(), "there is no load forecast"),
        }
    }
}

impl Policy for StaticOptimum {
    fn name(&self) -> String {
        "static-optimum".to_owned()
    }

    fn start(&mut self, _previous: Option<u32>) -> Decision {
        self.decision()
    }

    fn decide(&mut self, _signal: &Signal) -> Decision {
        self.decision()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Bounds;
    use crate::Reading;

    /// 50/s for 20 s, 400/s for 10 s, 50/s for 30 s; 20 ms each.
    fn forecast() -> LoadForecast {
        let mut arrivals = vec![50; 60];
        arrivals[20..30].fill(400);
        LoadForecast {
            arrivals,
            bucket: Duration::from_secs(1),
            drift: None,
            service: Some(crate::ServiceTime {
                mean: Duration::from_millis(20),
                variation: 1.0,
            }),
        }
    }

    fn rules() -> Rules {
        let (after, stale) = (Duration::from_secs(10), Duration::from_secs(1));
        Rules::new(Bounds { min: 1, max: 20 }, 4, after, stale)
    }

    /// Scales up one start delay before the burst, and down when it is over.
    #[test]
    fn the_clairvoyant_starts_before_the_burst() {
        let mut policy = Clairvoyant::new(rules(), forecast());
        assert_eq!(policy.start(None).wanted, 2);
        let mut wanted: Vec<u32> = Vec::new();
        for second in 0..60_u64 {
            // The plan began at 100 s.
            let now = Instant::ZERO + Duration::from_secs(100 + second);
            let signal = Signal {
                now,
                arrivals: 50,
                reading: Some(Reading {
                    at: now,
                    visible: 0,
                    in_flight: 0,
                }),
                interval: None,
                start_delay: Some(Duration::from_secs(4)),
                ready: wanted.last().copied().unwrap_or(2),
                starting: 0,
            };
            wanted.push(policy.decide(&signal).wanted);
        }
        assert_eq!(wanted[..15], [2; 15]);
        assert!(
            wanted[15..30].iter().all(|sets| (9..=11).contains(sets)),
            "{wanted:?}"
        );
        assert_eq!(wanted[31..], [2; 29]);
    }

    /// The static optimum is sized for the burst. Without a forecast both policies hold.
    #[test]
    fn the_static_optimum_is_that_of_the_peak() {
        let fixed = StaticOptimum::new(rules(), &forecast()).start(None);
        assert!((9..=11).contains(&fixed.wanted) && !fixed.held, "{fixed:?}");
        assert!(
            StaticOptimum::new(rules(), &LoadForecast::default())
                .start(None)
                .held
        );
        assert!(
            Clairvoyant::new(rules(), LoadForecast::default())
                .start(None)
                .held
        );
    }
}
