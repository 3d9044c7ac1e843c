//! `keda`: the event-driven autoscaler, which scales a layer to zero and back and leaves the rest to an `hpa`.

use std::time::Duration;

use tally_base::Instant;

use crate::hpa::HpaPolicy;
use crate::{Decision, HpaMetric, HpaRules, Policy, Rules, Signal};

/// KEDA's `ScaledObject` with its defaults. It polls the depth every 30 s, starts the first set if there are tasks, and
/// may scale to zero after 300 s without any. Between one set and the maximum, an `hpa` decides every 15 s.
#[derive(Clone, Debug)]
pub struct Keda {
    rules: Rules,
    hpa: HpaPolicy,
    wanted: u32,
    next_poll: Option<Instant>,
    last_active: Option<Instant>,
}

impl Keda {
    /// `pollingInterval`.
    pub const POLLING_INTERVAL: Duration = Duration::from_secs(30);
    /// `cooldownPeriod`.
    pub const COOLDOWN_PERIOD: Duration = Duration::from_mins(5);

    /// With these bounds; a minimum of zero lets it scale the layer to zero.
    pub fn new(rules: Rules) -> Self {
        Self {
            hpa: HpaPolicy::new(Self::active_rules(rules)),
            wanted: rules.min(),
            next_poll: None,
            last_active: None,
            rules,
        }
    }

    /// The rules of its HorizontalPodAutoscaler, which never goes below one.
    fn active_rules(rules: Rules) -> Rules {
        let hpa = HpaRules {
            target: None,
            metric: HpaMetric::Queue,
            period: HpaRules::default().period,
            ..rules.hpa
        };
        let mut active_rules = rules.with_at_least_one_set();
        active_rules.hpa = hpa;
        active_rules
    }

    /// Polls the trigger. Returns a decision if that activates or deactivates the layer.
    fn poll(&mut self, now: Instant, backlog: u64) -> Option<Decision> {
        self.next_poll = Some(now + Self::POLLING_INTERVAL);
        if backlog > 0 {
            self.last_active = Some(now);
            if self.wanted > 0 {
                return None;
            }
            return Some(self.scale_to(1, format!("depth {backlog}: active")));
        }
        let idle_for = self.last_active.map(|last| now.since(last));
        let cooldown_elapsed = idle_for.is_none_or(|idle_for| idle_for > Self::COOLDOWN_PERIOD);
        let may_deactivate = self.wanted > 0 && self.rules.min() == 0 && cooldown_elapsed;
        if !may_deactivate {
            return None;
        }
        Some(self.scale_to(0, "nothing to do for the cooldown period".to_owned()))
    }

    fn scale_to(&mut self, sets: u64, why: String) -> Decision {
        self.wanted = self.rules.clamp(sets);
        self.hpa.set_wanted(self.wanted);
        Decision::new(self.wanted, format!("{why}: {}", self.wanted))
    }
}

impl Policy for Keda {
    fn name(&self) -> String {
        "keda".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        self.next_poll = None;
        self.last_active = None;
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        let _ = self.hpa.start(Some(self.wanted));
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };
        let is_poll_due = self.next_poll.is_none_or(|next| signal.now >= next);
        if is_poll_due && let Some(decision) = self.poll(signal.now, backlog) {
            return decision;
        }
        if self.wanted == 0 {
            self.hpa.skip_reconcile(signal.now);
            return Decision::new(0, format!("depth {backlog}: asleep until the next poll"));
        }
        let decision = self.hpa.decide(signal);
        self.wanted = self.rules.clamp(u64::from(decision.wanted));
        Decision {
            wanted: self.wanted,
            ..decision
        }
    }
}
