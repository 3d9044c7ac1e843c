//! Why a scaling policy kept its last decision.
//!
//! A decision and its line in `events.jsonl` have the reason only as text, in the form `REASON: holding SETS`. This file alone
//! decodes that form.

/// The reason of a held decision: `the depth is 1200 ms old, older than 1000 ms`.
#[derive(Clone, Debug)]
pub struct HoldReason(String);

impl HoldReason {
    /// Decodes the explanation of a held decision.
    pub fn from_stored(explanation: &str) -> Self {
        Self(Self::text_in(explanation).to_owned())
    }

    /// The part of an explanation that gives the reason. An explanation of another form is the reason as a whole.
    pub fn text_in(explanation: &str) -> &str {
        explanation
            .split_once(tally_scaling::Decision::HOLD_MARKER)
            .map_or(explanation, |(reason, _)| reason)
    }

    /// Whether both differ at most in their numbers, such as the age of a reading, which grows with every tick.
    pub fn has_same_cause(&self, other: &Self) -> bool {
        self.without_digits().eq(other.without_digits())
    }

    fn without_digits(&self) -> impl Iterator<Item = char> {
        self.0.chars().filter(|letter| !letter.is_ascii_digit())
    }
}

#[cfg(test)]
mod tests {
    use tally_scaling::{LoadForecast, Signal, policy};

    use super::*;
    use crate::{Instant, PlatformConfig, Scaler};

    #[test]
    fn the_reason_of_a_policy_survives_its_stored_form() {
        let signal = Signal {
            now: Instant::ZERO,
            arrivals: 0,
            reading: None,
            interval: None,
            start_delay: None,
            ready: 1,
            starting: 0,
        };
        let rules = PlatformConfig::default().scaling_rules();
        let reason = signal.backlog(std::time::Duration::ZERO).unwrap_err();
        let decision = policy(Scaler::ThresholdReport, rules, &LoadForecast::default()).decide(&signal);
        assert!(decision.held);
        assert_eq!(HoldReason::text_in(&decision.why), reason.to_string());
    }

    #[test]
    fn other_numbers_are_no_new_cause() {
        let stale = HoldReason::from_stored("the depth is 900 ms old: holding 2");
        assert!(stale.has_same_cause(&HoldReason::from_stored("the depth is 1300 ms old: holding 3")));
        assert!(!stale.has_same_cause(&HoldReason::from_stored("the scale is unknown: holding 2")));
    }
}
