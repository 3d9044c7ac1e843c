//! The conditions of a kind cluster that can decide a result, as its trials recorded them.

use std::collections::BTreeSet;

use tally_platform_history::{KIND_TARGET, PlatformReader as _};
use tally_reports::Arm;

use crate::figures::trial_files;

/// Whether Kubernetes' own processes had a lowered CPU weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CpuWeights {
    Lowered,
    Default,
    /// Trials differ, or some did not record it.
    Unknown,
}

impl CpuWeights {
    /// None unless the arms ran on kind.
    pub(super) fn of(arms: &[Arm]) -> Option<Self> {
        let runs = arms
            .iter()
            .flat_map(|arm| &arm.runs)
            .filter(|run| run.target == KIND_TARGET);
        Self::of_trials(runs.map(|run| Some(trial_files(run)?.kind_conditions().ok()??.cpu_weights)))
    }

    fn of_trials(are_lowered: impl IntoIterator<Item = Option<bool>>) -> Option<Self> {
        let distinct: BTreeSet<_> = are_lowered.into_iter().collect();
        Some(match (distinct.first()?, distinct.len()) {
            (Some(true), 1) => Self::Lowered,
            (Some(false), 1) => Self::Default,
            _ => Self::Unknown,
        })
    }

    /// None for the weights of a stock cluster.
    pub(super) const fn caveat(self) -> Option<&'static str> {
        match self {
            Self::Lowered => Some(
                "In all arms Kubernetes' own processes had a lowered CPU weight, which favours running pods over starting ones.",
            ),
            Self::Default => None,
            Self::Unknown => {
                Some("The cluster's CPU weights differed between the trials, or were not recorded.")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_stated_only_if_every_trial_recorded_the_same() {
        assert_eq!(CpuWeights::of_trials([]), None);
        assert_eq!(CpuWeights::of_trials([Some(true); 2]), Some(CpuWeights::Lowered));
        assert_eq!(CpuWeights::of_trials([Some(false); 2]), Some(CpuWeights::Default));
        for other in [Some(false), None] {
            assert_eq!(
                CpuWeights::of_trials([Some(true), other]),
                Some(CpuWeights::Unknown)
            );
        }
    }
}
