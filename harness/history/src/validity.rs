//! Which results may be reported: which trials' times count, how many requests a percentile needs, and which trials enter a
//! confidence interval.
//!
//! There is one rule: **the timings of an invalid trial are never reported.** What it proves beyond doubt, such as a lost write or a wrong
//! response, still counts. Verdicts, `abort`, tables, pages, comparisons and policies all follow this module.

use serde::{Deserialize, Serialize};

/// The document of a trial that names each agent whose reports are incomplete. Without such an agent, it does not exist.
pub const LOST_AGENTS: &str = "lost-agents.json";

/// Why the times of a trial are not those of the planned load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InvalidReason {
    /// Requests were sent later than they were due, or never.
    GeneratorLate,
    /// A closed-loop load ran out of planned requests before its time was over.
    NoMoreRequests,
    /// Some requests or responses are missing in the record.
    RecordIncomplete,
    /// The autoscaler of a workload was changed while it was tested.
    SettingsChanged,
    /// The switch between the nodes dropped packets although no fault asked for it.
    PacketsDropped,
}

impl InvalidReason {
    /// The reason in words, to follow "cannot tell:".
    pub const fn reason(self) -> &'static str {
        match self {
            Self::GeneratorLate => "the generator was late",
            Self::NoMoreRequests => "a closed load had no more requests",
            Self::RecordIncomplete => "the record is not complete",
            Self::SettingsChanged => "the autoscaler was changed during the trial",
            Self::PacketsDropped => "Tally dropped or held up the traffic of the nodes",
        }
    }
}

/// Whether a trial counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TrialValidity(Vec<InvalidReason>);

impl TrialValidity {
    /// The validity of a trial that is invalid for these reasons, without duplicates.
    pub fn with(reasons: impl IntoIterator<Item = InvalidReason>) -> Self {
        let mut reasons: Vec<InvalidReason> = reasons.into_iter().collect();
        reasons.sort_unstable();
        reasons.dedup();
        Self(reasons)
    }

    /// True if its times may be judged, compared and put in a headline.
    pub const fn is_valid(&self) -> bool {
        self.0.is_empty()
    }

    /// Why the trial is invalid; empty if it is valid.
    pub fn reasons(&self) -> &[InvalidReason] {
        &self.0
    }

    /// Why it does not count, in words; none if it does.
    pub fn reason(&self) -> Option<String> {
        let words: Vec<&str> = self.0.iter().map(|reason| reason.reason()).collect();
        (!words.is_empty()).then(|| words.join(", "))
    }
}

/// True if at least one of `count` values lies beyond `share` of them (0.99 for p99). With fewer values the percentile is
/// just the largest one.
pub fn has_enough_samples(count: u64, share: f64) -> bool {
    const ROUNDING_TOLERANCE: f64 = 1e-9;
    let values_beyond = count as f64 * (1.0 - share);
    values_beyond >= 1.0 - ROUNDING_TOLERANCE
}

/// The source of a trial's random numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draw {
    pub seed: u64,
    /// Fingerprint of its plan.
    pub plan: String,
}

/// The independent trials: those whose random numbers differ from earlier ones. `draw` is none for a trial on real
/// hardware, whose times always differ; in virtual time they follow from the random numbers.
pub fn independent<T, D: PartialEq>(trials: Vec<T>, draw: impl Fn(&T) -> Option<D>) -> Vec<T> {
    let mut seen: Vec<D> = Vec::new();
    let mut kept = Vec::new();
    for trial in trials {
        if let Some(draw) = draw(&trial) {
            if seen.contains(&draw) {
                continue;
            }
            seen.push(draw);
        }
        kept.push(trial);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One reason is enough, and each is reported once.
    #[test]
    fn an_invalid_trial_does_not_count() {
        assert!(TrialValidity::default().is_valid());
        assert_eq!(TrialValidity::default().reason(), None);
        let late = TrialValidity::with([
            InvalidReason::NoMoreRequests,
            InvalidReason::GeneratorLate,
            InvalidReason::GeneratorLate,
        ]);
        assert!(!late.is_valid());
        assert_eq!(
            late.reason().unwrap(),
            "the generator was late, a closed load had no more requests"
        );
    }

    /// p99 needs a hundred values, the median two, the maximum one.
    #[test]
    fn a_percentile_needs_a_value_beyond_it() {
        for (share, fewest) in [(0.0, 1), (0.5, 2), (0.9, 10), (0.99, 100), (0.999, 1_000)] {
            assert!(has_enough_samples(fewest, share), "{share}");
            assert!(!has_enough_samples(fewest - 1, share), "{share}");
        }
    }

    /// Simulated trials with equal random numbers count once, measured ones every time.
    #[test]
    fn equal_draws_are_one_trial() {
        let drawn = independent(vec![1, 1, 2, 1, 2], |seed| Some(*seed));
        assert_eq!(drawn, [1, 2]);
        let measured = independent(vec![1, 1, 2], |_| None::<u32>);
        assert_eq!(measured, [1, 1, 2]);
    }
}
