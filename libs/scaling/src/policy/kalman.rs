//! `kalman`: estimates rate, trend and service time of a layer, and wants the fewest sets that will be enough by the time
//! sets started now are ready.
//!
//! Designed for Tally after the idea of DC2 (Gandhi et al., ICAC 2014); see `docs/platform/scaling-policies.md`.

use std::time::Duration;

use crate::contention::Contention;
use crate::demand::Demand;
use crate::observed::Estimator;
use crate::peak::SlidingMax;
use crate::reserve::Reserve;
use crate::saturation::Saturation;
use crate::scale_down::ScaleDown;
use crate::shortfall::Shortfall;
use crate::surge::Surge;
use crate::{Decision, Policy, Rules, Signal};

/// The `kalman` policy.
#[derive(Clone, Debug)]
pub struct Kalman {
    rules: Rules,
    estimator: Estimator,
    surge: Surge,
    reserve: Reserve,
    /// The sets for the expected rate, which `scale_down` reduces.
    steady: u32,
    scale_down: ScaleDown,
    /// The recent peak of needed sets, including those for a backlog.
    recent: SlidingMax<u32>,
    saturation: Saturation,
    contention: Contention,
    shortfall: Shortfall,
    wanted: u32,
}

/// The inputs of a decision, in seconds and tasks.
#[derive(Clone, Copy, Debug)]
struct Prediction {
    /// The lead time: until a set requested now is ready and the next decision is made.
    lead: Duration,
    /// The arrival rate after the lead time, with a safety margin.
    rate: f64,
    /// The rate of a surge that the filter does not know yet; otherwise 0.
    surge: f64,
    /// The backlog after the lead time.
    backlog: f64,
    /// Sets are idle although tasks are waiting, so they are not the bottleneck.
    other_bottleneck: bool,
}

impl Kalman {
    /// Standard deviations added to the forecast of the rate, and to the estimate of the service time. More of either misses the
    /// objective less often, and costs more sets.
    const RATE_MARGIN: f64 = 0.45;
    const SERVICE_MARGIN: f64 = 0.6;
    /// How many times `scale_down_after` the sets for a past surge are kept.
    const RESERVE_WINDOW_FACTOR: u32 = 8;
    /// Trials stop once there are more than this multiple of the sets that the arrival rate would keep busy.
    const MAX_TRIAL_FACTOR: f64 = 3.2;

    /// Starts at the minimum.
    pub fn new(rules: Rules) -> Self {
        Self {
            estimator: Estimator::new(&rules),
            surge: Surge::default(),
            reserve: Reserve::default(),
            steady: rules.min(),
            scale_down: ScaleDown::default(),
            recent: SlidingMax::default(),
            saturation: Saturation::default(),
            contention: Contention::default(),
            shortfall: Shortfall::default(),
            wanted: rules.min(),
            rules,
        }
    }

    fn prediction(&self, signal: &Signal, backlog: u64, surge: f64) -> Prediction {
        let interval = self.rules.interval;
        let start = signal.start_delay.unwrap_or(interval);
        let lead = start.saturating_add(interval.saturating_mul(2));
        let steps = lead.as_secs_f64() / interval.as_secs_f64();
        let steps = (steps.ceil() as u32).min(MAX_STEPS);

        let service = self.estimator.service.service(0.0);
        let mut waiting = backlog as f64 - f64::from(signal.ready);
        for step in 0..steps {
            let later = interval.saturating_mul(step);
            let sets = if later < start {
                signal.ready
            } else {
                signal.ready.saturating_add(signal.starting)
            };
            let rate = self.estimator.rate(step, 0.0).max(surge);
            waiting += (rate - f64::from(sets) / service) * interval.as_secs_f64();
            waiting = waiting.max(0.0);
        }

        Prediction {
            lead,
            rate: self.estimator.rate(steps, Self::RATE_MARGIN),
            surge,
            backlog: waiting,
            other_bottleneck: self.saturation.has_other_bottleneck(service),
        }
    }

    fn needed(&self, prediction: &Prediction) -> (u32, bool) {
        let rate = prediction.rate.max(prediction.surge);
        let mut station = self.estimator.station(rate, Self::SERVICE_MARGIN);
        let mut waiting = prediction.backlog;
        if prediction.other_bottleneck {
            // No number of sets shortens this wait, so sizing ignores it.
            station.overhead = 0.0;
            waiting = 0.0;
        }

        let demand = Demand {
            station,
            objective: self.rules.objective.as_secs_f64(),
            backlog: waiting,
            drain: self
                .rules
                .objective
                .max(self.rules.interval.saturating_mul(3))
                .as_secs_f64(),
        };

        let min_sets = demand.min_sets(self.rules.min(), self.rules.max());
        let needed = min_sets.unwrap_or(self.rules.max());
        (needed, min_sets.is_some())
    }

    /// The cap on a saturated host, where each start slows the running sets: enough for the current rate at the
    /// baseline service time, with none for a trend or a backlog.
    fn saturation_cap(&self, signal: &Signal) -> Option<u32> {
        let service = self.contention.baseline_if_saturated(signal.now)?.service(0.0);
        let busy = (self.estimator.rate(0, 0.0) * service).ceil() as u32;
        Some(busy.max(signal.ready).max(self.wanted))
    }

    /// The cap on trials, because on a noisy host every extra set eventually seems to help. A layer that falls behind
    /// keeps at least one set busy, however short its tasks used to be.
    fn trial_cap(&self, signal: &Signal) -> u32 {
        let service = self
            .contention
            .baseline_if_saturated(signal.now)
            .unwrap_or(&self.estimator.service);
        let busy = self.estimator.rate(0, 0.0) * service.service(0.0);
        ((Self::MAX_TRIAL_FACTOR * busy.max(1.0)) as u32).saturating_add(1)
    }

    /// The cap until the effect of the current starts is known: no sets are added for a trend or a backlog. If starts
    /// are slow, the very first scale-up is limited to about double.
    fn ramp_up_cap(&self, signal: &Signal, prediction: &Prediction) -> Option<u32> {
        let present = Prediction {
            rate: self.estimator.rate(0, Self::RATE_MARGIN),
            backlog: 0.0,
            ..*prediction
        };
        let for_rate = (self.contention.is_effect_unknown(signal)).then(|| self.needed(&present).0);
        let is_slow = signal
            .start_delay
            .is_some_and(|delay| delay > self.rules.interval);
        let doubled = signal.ready.saturating_mul(2).saturating_add(1);
        let initial_cap = (is_slow && !self.contention.has_observed_start()).then_some(doubled);
        let cap = for_rate.into_iter().chain(initial_cap).min()?;
        Some(cap.max(self.wanted))
    }

    fn explain(&self, prediction: &Prediction, backlog: u64, needed: u32, enough: bool) -> String {
        let note = match (prediction.other_bottleneck, enough) {
            (true, _) => ", more would be idle",
            (false, false) => ", and they are not enough",
            (false, true) => "",
        };
        format!(
            "{:.1}/s in {:.1} s, service {:.1} ms, depth {backlog}: {needed} needed{note}, {} sets",
            prediction.rate.max(prediction.surge),
            prediction.lead.as_secs_f64(),
            self.estimator.service.service(0.0) * 1000.0,
            self.wanted
        )
    }

    /// Delays scaling down to `needed`. Sets for the expected rate are removed late and in steps, and those for a
    /// backlog after one lead time. Those that a past surge kept busy stay longest.
    fn stabilize(&mut self, signal: &Signal, prediction: &Prediction, needed: u32, backlog: u64) -> u32 {
        let now = signal.now;
        let busy = backlog > 0 || signal.arrivals > 0;
        let steady_state = Prediction {
            surge: 0.0,
            backlog: 0.0,
            ..*prediction
        };
        let steady = self.needed(&steady_state).0.min(needed);
        let after = self.rules.scale_down_after;
        let window = after.max(prediction.lead.saturating_mul(2));
        self.steady = self.scale_down.next(now, self.steady, steady, window, busy);

        let recent = self.recent.add(now, needed, prediction.lead);
        let service = self
            .contention
            .baseline_if_saturated(now)
            .unwrap_or(&self.estimator.service);
        let reserve = (self.reserve.rate() * service.service(0.0)).ceil() as u32;
        // Sets that have been started stay while tasks wait for them.
        let working = if signal.is_backlogged(backlog) {
            signal.ready
        } else {
            0
        };

        // Both only keep existing sets, and never add one.
        let reserve = reserve.max(working).min(self.wanted);
        self.rules.clamp(u64::from(self.steady.max(recent).max(reserve)))
    }
}

/// The longest prediction horizon, in intervals.
const MAX_STEPS: u32 = 256;

impl Policy for Kalman {
    fn name(&self) -> String {
        "kalman".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        *self = Self::new(self.rules);
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        self.steady = self.wanted;
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let learned = self.estimator.learn(signal);
        let inputs = learned.and_then(|interval| Ok((interval, signal.backlog(self.rules.stale_after)?)));
        let (interval, backlog) = match inputs {
            Ok(inputs) => inputs,
            Err(reason) => return Decision::hold(self.wanted, &reason),
        };

        self.saturation.observe(backlog, signal.ready, interval.as_ref());
        let load = &self.estimator.load;
        let surge = self
            .surge
            .observe(signal.now, signal.arrivals, load, self.rules.interval);
        let retention = self
            .rules
            .scale_down_after
            .saturating_mul(Self::RESERVE_WINDOW_FACTOR);
        self.reserve
            .observe(signal.now, surge.is_some(), interval.as_ref(), retention);

        let prediction = self.prediction(signal, backlog, surge.unwrap_or(0.0));
        let (needed, enough) = self.needed(&prediction);
        self.contention.observe(
            signal,
            backlog,
            interval.as_ref(),
            &self.estimator.service,
            surge.is_some(),
        );

        let capped = self.saturation_cap(signal).filter(|cap| *cap < needed);
        let (needed, enough) = capped.map_or((needed, enough), |capped| (capped, true));
        let cap = if prediction.other_bottleneck {
            Some(self.wanted)
        } else {
            self.ramp_up_cap(signal, &prediction)
        };
        let needed = cap.map_or(needed, |cap| needed.min(cap));

        self.shortfall.observe(signal, backlog, interval.as_ref());
        let trial = self.shortfall.trial_size().min(self.trial_cap(signal));
        let is_trial = (prediction.other_bottleneck || capped.is_some()) && trial > needed;
        let needed = if is_trial { trial } else { needed };

        self.wanted = self.stabilize(signal, &prediction, needed, backlog);
        let why = self.explain(&prediction, backlog, needed, enough);
        let suffix = match (is_trial, capped) {
            (true, _) => "; one more is tried, because the backlog stays",
            (false, Some(_)) => "; starts slow the others down",
            (false, None) => "",
        };
        Decision::new(self.wanted, why + suffix)
    }
}
