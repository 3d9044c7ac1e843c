//! The model of the HorizontalPodAutoscaler: rows of Kubernetes' own tests, tables computed by hand, and properties.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

mod calculation;
mod malformed;
mod memory;
mod policies;
mod properties;
mod reconcile;
mod replay;
mod rows;

use std::time::Duration;

use tally_base::Instant;
use tally_scaling::hpa::{Metric, PodReading, PodSample, PodState, TotalTarget};

/// `seconds` after a time that is late enough to subtract any age from.
pub(crate) fn at(seconds: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(1_000_000 + seconds)
}

/// An external metric of `total` with a target of 4 per replica, both in whole units.
pub(crate) fn queue(total: i64) -> Metric {
    Metric::External {
        target: TotalTarget::AverageValue(4_000),
        reading: Ok(vec![total * 1_000]),
    }
}

/// A pod in whole units.
pub(crate) const fn pod(state: PodState, usage: Option<i64>) -> PodSample {
    let usage = match usage {
        Some(usage) => Some(usage * 1_000),
        None => None,
    };
    PodSample {
        state,
        usage,
        request: None,
    }
}

/// A custom metric of pods with a target of 10 each.
pub(crate) fn pods_metric(pods: Vec<PodSample>) -> Metric {
    let superfluous = Vec::new();
    Metric::Pods {
        target: 10_000,
        reading: Ok(PodReading {
            pods,
            unmatched_samples: superfluous,
        }),
    }
}
