//! `kalman`: estimates rate, trend and service time of a layer, and wants the fewest sets that will be enough by the time
//! sets started now are ready.
//!
//! Designed for Tally after the idea of DC2 (Gandhi et al., ICAC 2014); see `docs/platform/scaling-policies.md`.

use std::time::Duration;

use crate::contention::Contention;
use crate::demand::Demand;
use crate::observed::Observed;
use crate::peak::Peak;
use crate::reserve::Reserve;
use crate::saturation::Saturation;
use crate::scale_down::ScaleDown;
use crate::shortfall::Shortfall;
use crate::station::Station;
use crate::surge::Surge;
use crate::{Decision, Policy, Rules, Signal};

/// See the module.
#[derive(Clone, Debug)]
pub struct Kalman {
    rules: Rules,
    observed: Observed,
    surge: Surge,
    reserve: Reserve,
    /// Sets for the expected rate, and how they are removed.
    steady: u32,
    scale_down: ScaleDown,
    /// Sets that were needed lately, those for a backlog included.
    recent: Peak<u32>,
    saturation: Saturation,
    contention: Contention,
    shortfall: Shortfall,
    wanted: u32,
}

/// The inputs of a decision, in seconds and tasks.
#[derive(Clone, Copy, Debug)]
struct Outlook {
    /// From now until a set that is asked for now is ready, and the next decision.
    lead: Duration,
    /// Tasks per second then, on the high side.
    rate: f64,
    /// The rate of a surge that the filter does not know yet; otherwise 0.
    surge: f64,
    /// Tasks that will wait then.
    backlog: f64,
    /// Sets are idle beside waiting tasks: what these wait for is not a set.
    elsewhere: bool,
}

impl Kalman {
    /// Standard deviations added to the forecast of the rate, and to the estimate of the service time. More of either misses the
    /// objective less often, and costs more sets.
    const RATE_CAUTION: f64 = 0.45;
    const SERVICE_CAUTION: f64 = 0.6;
    /// How many times `scale_down_after` the sets for a past surge are kept.
    const RESERVE: u32 = 8;
    /// Sets are tried until there are more than this many times those that the rate would keep busy.
    const MOST_TRIED: f64 = 3.2;

    /// Starts at the minimum.
    pub fn new(rules: Rules) -> Self {
        Self {
            observed: Observed::new(&rules),
            surge: Surge::default(),
            reserve: Reserve::default(),
            steady: rules.min(),
            scale_down: ScaleDown::default(),
            recent: Peak::default(),
            saturation: Saturation::default(),
            contention: Contention::default(),
            shortfall: Shortfall::default(),
            wanted: rules.min(),
            rules,
        }
    }

    fn outlook(&self, signal: &Signal, backlog: u64, surge: f64) -> Outlook {
        let interval = self.rules.interval;
        let start = signal.start_delay.unwrap_or(interval);
        let lead = start.saturating_add(interval.saturating_mul(2));
        let steps = lead.as_secs_f64() / interval.as_secs_f64();
        let steps = (steps.ceil() as u32).min(MOST_STEPS);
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
            rate: self.observed.rate(steps, Self::RATE_CAUTION),
            surge,
            backlog: waiting,
            elsewhere: self.saturation.is_elsewhere(service),
        }
    }

    fn needed(&self, outlook: &Outlook) -> (u32, bool) {
        let station = self
            .observed
            .station(outlook.rate.max(outlook.surge), Self::SERVICE_CAUTION);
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
                .max(self.rules.interval.saturating_mul(3))
                .as_secs_f64(),
        };
        let fewest = demand.fewest(self.rules.min(), self.rules.max());
        let needed = fewest.unwrap_or(self.rules.max());
        (needed, fewest.is_some())
    }

    /// The most sets on a host where each start costs those that work: enough for the present rate at the undisturbed service time, with
    /// none for a trend or a backlog.
    fn most_when_full(&self, signal: &Signal) -> Option<u32> {
        let service = self.contention.undisturbed(signal.now)?.service(0.0);
        let busy = (self.observed.rate(0, 0.0) * service).ceil() as u32;
        Some(busy.max(signal.ready).max(self.wanted))
    }

    /// Where trying ends. On a noisy host every further set seems to help sooner or later. A layer that falls short keeps at least
    /// one set busy, however short its tasks once were.
    fn most_on_trial(&self, signal: &Signal) -> u32 {
        let service = self
            .contention
            .undisturbed(signal.now)
            .unwrap_or(&self.observed.service);
        let busy = self.observed.rate(0, 0.0) * service.service(0.0);
        ((Self::MOST_TRIED * busy.max(1.0)) as u32).saturating_add(1)
    }

    /// The most sets until it is known what the present starts cost: none are added for a trend or a backlog. The first starts of all
    /// do little more than double the layer, if they are slow ones.
    fn most_while_unknown(&self, signal: &Signal, outlook: &Outlook) -> Option<u32> {
        let present = Outlook {
            rate: self.observed.rate(0, Self::RATE_CAUTION),
            backlog: 0.0,
            ..*outlook
        };
        let for_rate = (self.contention.is_unknown(signal)).then(|| self.needed(&present).0);
        let is_slow = signal
            .start_delay
            .is_some_and(|delay| delay > self.rules.interval);
        let doubled = signal.ready.saturating_mul(2).saturating_add(1);
        let at_first = (is_slow && !self.contention.has_watched()).then_some(doubled);
        let most = for_rate.into_iter().chain(at_first).min()?;
        Some(most.max(self.wanted))
    }

    fn explain(&self, outlook: &Outlook, backlog: u64, needed: u32, enough: bool) -> String {
        let short = match (outlook.elsewhere, enough) {
            (true, _) => ", more would be idle",
            (false, false) => ", and they are not enough",
            (false, true) => "",
        };
        format!(
            "{:.1}/s in {:.1} s, service {:.1} ms, depth {backlog}: {needed} needed{short}, {} sets",
            outlook.rate.max(outlook.surge),
            outlook.lead.as_secs_f64(),
            self.observed.service.service(0.0) * 1000.0,
            self.wanted
        )
    }

    /// How many sets to have if `needed` would be enough now. Sets for the expected rate go late and in steps. Those for a backlog go
    /// as soon as new ones could have started. Those that a past surge kept busy stay longest.
    fn keep(&mut self, signal: &Signal, outlook: &Outlook, needed: u32, backlog: u64) -> u32 {
        let (now, busy) = (signal.now, backlog > 0 || signal.arrivals > 0);
        let calm = Outlook {
            surge: 0.0,
            backlog: 0.0,
            ..*outlook
        };
        let steady = self.needed(&calm).0.min(needed);
        let after = self.rules.scale_down_after;
        let window = after.max(outlook.lead.saturating_mul(2));
        self.steady = self.scale_down.next(now, self.steady, steady, window, busy);
        let recent = self.recent.add(now, needed, outlook.lead);
        let service = self.contention.undisturbed(now).unwrap_or(&self.observed.service);
        let reserve = (self.reserve.rate() * service.service(0.0)).ceil() as u32;
        // Sets that have been started stay while tasks wait for them.
        let working = if signal.is_crowded(backlog) {
            signal.ready
        } else {
            0
        };
        // Neither starts any.
        let reserve = reserve.max(working).min(self.wanted);
        self.rules.clamp(u64::from(self.steady.max(recent).max(reserve)))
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
        self.steady = self.wanted;
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let learned = self.observed.learn(signal);
        let seen = learned.and_then(|interval| Ok((interval, signal.backlog(self.rules.stale_after)?)));
        let (interval, backlog) = match seen {
            Ok(seen) => seen,
            Err(reason) => return Decision::hold(self.wanted, &reason),
        };
        self.saturation.observe(backlog, signal.ready, interval.as_ref());
        let load = &self.observed.load;
        let surge = self
            .surge
            .observe(signal.now, signal.arrivals, load, self.rules.interval);
        let memory = self.rules.scale_down_after.saturating_mul(Self::RESERVE);
        self.reserve
            .observe(signal.now, surge.is_some(), interval.as_ref(), memory);
        let outlook = self.outlook(signal, backlog, surge.unwrap_or(0.0));
        let (needed, enough) = self.needed(&outlook);
        self.contention.observe(
            signal,
            backlog,
            interval.as_ref(),
            &self.observed.service,
            surge.is_some(),
        );
        let fewer = self.most_when_full(signal).filter(|most| *most < needed);
        let (needed, enough) = fewer.map_or((needed, enough), |fewer| (fewer, true));
        let most = if outlook.elsewhere {
            Some(self.wanted)
        } else {
            self.most_while_unknown(signal, &outlook)
        };
        let needed = most.map_or(needed, |most| needed.min(most));
        self.shortfall.observe(signal, backlog, interval.as_ref());
        let tried = self.shortfall.worth_trying().min(self.most_on_trial(signal));
        let is_tried = (outlook.elsewhere || fewer.is_some()) && tried > needed;
        let needed = if is_tried { tried } else { needed };
        self.wanted = self.keep(signal, &outlook, needed, backlog);
        let why = self.explain(&outlook, backlog, needed, enough);
        let because = match (is_tried, fewer) {
            (true, _) => "; one more is tried, because the backlog stays",
            (false, Some(_)) => "; starts slow the others down",
            (false, None) => "",
        };
        Decision::new(self.wanted, why + because)
    }
}
