//! `kalman`: estimates rate, trend and service time of a layer, and wants the fewest sets that will be enough by the time
//! sets started now are ready.
//!
//! Designed for Tally after the idea of DC2 (Gandhi et al., ICAC 2014); see `docs/scaling-policies.md`.

use std::time::Duration;

use crate::contention::Contention;
use crate::demand::Demand;
use crate::observed::Observed;
use crate::scale_down::ScaleDown;
use crate::service::ServiceFilter;
use crate::station::Station;
use crate::strain::Strain;
use crate::{Decision, Policy, Rules, Signal};

/// See the module.
#[derive(Clone, Debug)]
pub struct Kalman {
    rules: Rules,
    observed: Observed,
    scale_down: ScaleDown,
    strain: Strain,
    contention: Contention,
    wanted: u32,
}

/// The inputs of a decision, in seconds and tasks.
#[derive(Clone, Copy, Debug)]
struct Outlook {
    /// From now until a set that is asked for now is ready, and the next decision.
    lead: Duration,
    /// Tasks per second then, on the high side.
    rate: f64,
    /// Tasks that will wait then.
    backlog: f64,
    /// Sets are idle beside waiting tasks: what these wait for is not a set.
    elsewhere: bool,
}

impl Kalman {
    /// Standard deviations added to the estimates of rate and service time, so that each is too low in one case of five.
    /// The load is their product, which is too low in one case of eight if both are as uncertain.
    const CAUTION: f64 = 0.84;
    /// Seconds that a backlog may last on a full machine.
    const SLOW_DRAIN: f64 = 15.0;

    /// Starts at the minimum.
    pub fn new(rules: Rules) -> Self {
        Self {
            observed: Observed::new(&rules),
            scale_down: ScaleDown::default(),
            strain: Strain::default(),
            contention: Contention::default(),
            wanted: rules.min(),
            rules,
        }
    }

    fn outlook(&self, signal: &Signal, backlog: u64) -> Outlook {
        let interval = self.rules.interval;
        let start = signal.start_delay.unwrap_or(interval);
        let lead = start.saturating_add(interval.saturating_mul(2));
        let steps = lead.as_secs_f64() / interval.as_secs_f64();
        let steps = (steps.ceil() as u32).min(MOST_STEPS);
        let surge = self.observed.surge(signal.now).unwrap_or(0.0);
        let service = self.observed.service.service(0.0);
        let mut waiting = backlog as f64 - f64::from(signal.ready);
        for step in 0..steps {
            let later = interval.saturating_mul(step);
            let sets = if later < start {
                signal.ready
            } else {
                signal.ready.saturating_add(signal.starting)
            };
            let rate = self.observed.rate(step, 0.0).max(surge);
            waiting += (rate - f64::from(sets) / service) * interval.as_secs_f64();
            waiting = waiting.max(0.0);
        }
        Outlook {
            lead,
            rate: self.observed.rate(steps, Self::CAUTION).max(surge),
            backlog: waiting,
            elsewhere: self.strain.is_elsewhere(service),
        }
    }

    fn needed(&self, outlook: &Outlook) -> (u32, bool) {
        let station = self.observed.station(outlook.rate, Self::CAUTION);
        let (station, waiting) = if outlook.elsewhere {
            // No number of sets shortens this wait, so they are counted as if there were none.
            (Station { path: 0.0, ..station }, 0.0)
        } else {
            (station, outlook.backlog)
        };
        let demand = Demand {
            station,
            objective: self.rules.objective.as_secs_f64(),
            backlog: waiting,
            drain: self
                .rules
                .objective
                .max(self.rules.interval.saturating_mul(2))
                .as_secs_f64(),
        };
        let fewest = demand.fewest(self.rules.min(), self.rules.max());
        let needed = fewest.unwrap_or(self.rules.max());
        (needed, fewest.is_some())
    }

    /// The sets for the present load on a machine where each start costs those that work: none for a trend or a surge, and few for the backlog.
    fn needed_when_full(&self, service: &ServiceFilter, backlog: u64) -> u32 {
        let demand = Demand {
            station: Station {
                rate: self.observed.rate(0, 0.0),
                service: service.service(0.0),
                path: 0.0,
                // A stalled machine delivers tasks in bunches, whatever the load.
                arrival_variation: 1.0,
                service_variation: service.variation(),
            },
            objective: self.rules.objective.as_secs_f64(),
            backlog: backlog as f64,
            drain: Self::SLOW_DRAIN,
        };
        demand
            .fewest(self.rules.min(), self.rules.max())
            .unwrap_or(self.rules.max())
    }

    fn explain(&self, outlook: &Outlook, backlog: u64, needed: u32, enough: bool) -> String {
        let short = match (outlook.elsewhere, enough) {
            (true, _) => ", more would be idle",
            (false, false) => ", and they are not enough",
            (false, true) => "",
        };
        format!(
            "{:.1}/s in {:.1} s, service {:.1} ms, depth {backlog}: {needed} needed{short}, {} sets",
            outlook.rate,
            outlook.lead.as_secs_f64(),
            self.observed.service.service(0.0) * 1000.0,
            self.wanted
        )
    }

    /// How long sets are kept after they were last needed.
    fn window(&self, lead: Duration) -> Duration {
        self.rules.scale_down_after.max(lead.saturating_mul(2))
    }
}

/// The most intervals that it looks ahead.
const MOST_STEPS: u32 = 256;

impl Policy for Kalman {
    fn name(&self) -> String {
        "kalman".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        *self = Self::new(self.rules);
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let learned = self.observed.learn(signal);
        let seen = learned.and_then(|interval| Ok((interval, signal.backlog(self.rules.stale_after)?)));
        let (interval, backlog) = match seen {
            Ok(seen) => seen,
            Err(reason) => return Decision::hold(self.wanted, &reason),
        };
        self.strain.observe(backlog, signal.ready, interval.as_ref());
        let outlook = self.outlook(signal, backlog);
        let (needed, enough) = self.needed(&outlook);
        self.contention.observe(signal, &self.observed.service);
        let full = self
            .contention
            .undisturbed(signal.now)
            .map(|service| self.needed_when_full(service, backlog));
        let fewer = full.filter(|fewer| *fewer < needed);
        let (needed, enough) = fewer.map_or((needed, enough), |fewer| (fewer, true));
        let busy = backlog > 0 || signal.arrivals > 0;
        let next = self
            .scale_down
            .next(signal.now, self.wanted, needed, self.window(outlook.lead), busy);
        self.wanted = self.rules.clamp(u64::from(next));
        let why = self.explain(&outlook, backlog, needed, enough);
        Decision::new(
            self.wanted,
            why + fewer.map_or("", |_| "; starts slow the others down"),
        )
    }
}
