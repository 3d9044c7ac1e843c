//! Runs one active policy, and its shadows on the same signals.

use std::sync::Arc;

use crate::{Decision, LoadForecast, Policy, Rules, Scaler, Signal, policy};

/// What the policies of a [`PolicySet`] decided on one signal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decisions {
    /// The decision that is carried out.
    pub active: Decision,
    /// What the shadows would have done, by name, in the order they were given.
    pub shadows: Vec<(Arc<str>, Decision)>,
}

/// The policies of one layer (a task queue with its workers). All see every signal; only `active` acts.
#[derive(Debug)]
pub struct PolicySet {
    active: Box<dyn Policy>,
    shadows: Vec<(Arc<str>, Box<dyn Policy>)>,
}

impl PolicySet {
    /// `active` decides, `shadows` are only recorded.
    pub fn new(active: Scaler, shadows: &[Scaler], rules: Rules, forecast: &LoadForecast) -> Self {
        Self::with_active(policy(active, rules, forecast), shadows, rules, forecast)
    }

    /// Like `new`, but takes an active policy that is already built.
    pub fn with_active(
        active: Box<dyn Policy>,
        shadows: &[Scaler],
        rules: Rules,
        forecast: &LoadForecast,
    ) -> Self {
        Self {
            active,
            shadows: shadows
                .iter()
                .map(|&scaler| {
                    let shadow = policy(scaler, rules, forecast);
                    (shadow.name().into(), shadow)
                })
                .collect(),
        }
    }

    /// See [`Policy::start`]. Shadows start where the active policy does.
    pub fn start(&mut self, previous: Option<u32>) -> Decisions {
        let active = self.active.start(previous);
        let shadows = self
            .shadows
            .iter_mut()
            .map(|(name, shadow)| (Arc::clone(name), shadow.start(Some(active.wanted))))
            .collect();
        Decisions { active, shadows }
    }

    /// See [`Policy::decide`].
    pub fn decide(&mut self, signal: &Signal) -> Decisions {
        let active = self.active.decide(signal);
        let shadows = self
            .shadows
            .iter_mut()
            .map(|(name, shadow)| (Arc::clone(name), shadow.decide(signal)))
            .collect();
        Decisions { active, shadows }
    }
}
