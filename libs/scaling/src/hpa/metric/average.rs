//! From samples of pods to a number of replicas: the ratio to the target, and what is assumed of pods without samples.
//!
//! For example, 4 pods at 90 % with a target of 60 % give a ratio of 1.5, and so 6 replicas.

use super::{PodReading, PodTarget, Proposal};
use crate::hpa::{Calculation, Compat, PodState};

/// A sample that counts, with what its pod requested.
#[derive(Clone, Copy, Debug)]
struct Sample {
    usage: i64,
    /// None for samples of unknown pods.
    request: Option<i64>,
}

/// All samples together.
#[derive(Clone, Copy, Debug)]
struct Measured {
    /// Usage over target.
    ratio: f64,
    /// Whole percent of the request.
    utilization: Option<i32>,
    /// Milli-units per sample.
    usage: i64,
}

/// Proposes replicas for a metric of pods.
///
/// # Errors
/// There are no pods, no samples that count, or requests are missing.
pub(super) fn propose(
    target: PodTarget,
    reading: &PodReading,
    current: i32,
    calculation: &Calculation,
) -> Result<Proposal, String> {
    check_reading(target, reading)?;
    let counted = reading.pods.iter().filter(|pod| pod.group() == PodState::Counted);
    let mut samples: Vec<Sample> = counted
        .filter_map(|pod| {
            let request = pod.request;
            pod.sample().map(|usage| Sample { usage, request })
        })
        .collect();
    let counted_pods = samples.len();
    for &usage in &reading.unmatched_samples {
        samples.push(Sample { usage, request: None });
    }
    if samples.is_empty() {
        return Err("did not receive metrics for targeted pods (pods might be unready)".to_owned());
    }

    let measured = target.measure(&samples)?;
    let count = |state| reading.pods.iter().filter(|pod| pod.group() == state).count();
    // Pods without a usable sample could change the result. If there are any, cautious values are assumed for them.
    let scales_up_with_unready_pods = count(PodState::Unready) > 0 && measured.ratio > 1.0;
    let replicas = if !scales_up_with_unready_pods && count(PodState::Missing) == 0 {
        if calculation
            .tolerance
            .tolerates(measured.ratio, calculation.compat)
        {
            current
        } else {
            scale_by(measured.ratio, counted_pods)
        }
    } else {
        target.add_assumed_samples(&mut samples, reading, measured.ratio, calculation.compat);
        conservative_replicas(target, &samples, measured.ratio, current, calculation)?
    };

    Ok(Proposal {
        replicas,
        utilization: measured.utilization,
        usage: measured.usage,
    })
}

/// Rejects an unusable reading before anything is computed.
fn check_reading(target: PodTarget, reading: &PodReading) -> Result<(), String> {
    let has_samples = reading.pods.iter().any(|pod| pod.sample().is_some());
    if !has_samples && reading.unmatched_samples.is_empty() {
        return Err("unable to get metrics: no metrics returned from the metrics API".to_owned());
    }
    if reading.pods.is_empty() {
        return Err("no pods returned by selector while calculating replica count".to_owned());
    }
    let needs_requests = matches!(target, PodTarget::Utilization(_));
    match reading.pods.iter().position(|pod| pod.request.is_none()) {
        Some(index) if needs_requests => Err(format!("missing request for the resource in pod {index}")),
        _ => Ok(()),
    }
}

/// The replicas after assumed samples were filled in; never a change in the opposite direction to the one without them.
fn conservative_replicas(
    target: PodTarget,
    samples: &[Sample],
    measured_ratio: f64,
    current: i32,
    calculation: &Calculation,
) -> Result<i32, String> {
    let ratio = target.measure(samples)?.ratio;
    let reversed = (measured_ratio < 1.0 && ratio > 1.0) || (measured_ratio > 1.0 && ratio < 1.0);
    if reversed || calculation.tolerance.tolerates(ratio, calculation.compat) {
        return Ok(current);
    }
    let replicas = scale_by(ratio, samples.len());
    // This can happen when the number of samples differs from `current`, as in a rolling update.
    let contradicts_ratio = (ratio < 1.0 && replicas > current) || (ratio > 1.0 && replicas < current);
    if contradicts_ratio && calculation.compat.prevents_direction_reversal() {
        return Ok(current);
    }
    Ok(replicas)
}

/// `ceil(ratio * count)`, saturating at 32 bits.
fn scale_by(ratio: f64, count: usize) -> i32 {
    (ratio * count as f64).ceil() as i32
}

impl PodTarget {
    fn measure(self, samples: &[Sample]) -> Result<Measured, String> {
        match self {
            Self::Utilization(percent) => utilization(percent, samples),
            Self::AverageValue(target) => {
                let sum: i128 = samples.iter().map(|sample| i128::from(sample.usage)).sum();
                let usage = saturate_to_i64(sum / samples.len().max(1) as i128);
                Ok(Measured {
                    ratio: usage as f64 / target as f64,
                    utilization: None,
                    usage,
                })
            }
        }
    }

    /// Adds a sample for every pod that has none, with the assumption that changes the size less.
    fn add_assumed_samples(
        self,
        samples: &mut Vec<Sample>,
        reading: &PodReading,
        ratio: f64,
        compat: Compat,
    ) {
        for pod in &reading.pods {
            let usage = match pod.group() {
                PodState::Missing if ratio < 1.0 => Some(self.fallback_usage(pod.request, compat)),
                PodState::Missing if ratio > 1.0 || self.counts_missing_on_target(compat) => Some(0),
                PodState::Unready if ratio > 1.0 => Some(0),
                _ => None,
            };
            let request = pod.request;
            samples.extend(usage.map(|usage| Sample { usage, request }));
        }
    }

    /// The usage assumed for a missing pod when scaling down.
    fn fallback_usage(self, request: Option<i64>, compat: Compat) -> i64 {
        match self {
            Self::AverageValue(target) => target,
            Self::Utilization(percent) => {
                let percent = if compat.missing_pods_use_target() {
                    percent.max(100)
                } else {
                    100
                };
                saturate_to_i64(i128::from(request.unwrap_or(0)) * i128::from(percent) / 100)
            }
        }
    }

    /// Whether a pod without a sample counts as idle when the ratio is exactly 1.
    const fn counts_missing_on_target(self, compat: Compat) -> bool {
        matches!(self, Self::AverageValue(_)) && !compat.leaves_out_missing_on_target()
    }
}

/// The ratio of sums, in whole percent: 60.9 % is 60 %.
fn utilization(percent: i32, samples: &[Sample]) -> Result<Measured, String> {
    let with_request = samples
        .iter()
        .filter_map(|sample| sample.request.map(|request| (sample.usage, request)));
    let mut usage = 0_i128;
    let mut requested = 0_i128;
    let mut count = 0_i128;
    for (used, request) in with_request {
        usage += i128::from(used);
        requested += i128::from(request);
        count += 1;
    }
    if requested == 0 {
        return Err("no metrics returned matched known pods".to_owned());
    }

    let utilization =
        saturate_to_i64(usage * 100 / requested).clamp(i64::from(i32::MIN), i64::from(i32::MAX)) as i32;
    Ok(Measured {
        ratio: f64::from(utilization) / f64::from(percent),
        utilization: Some(utilization),
        usage: saturate_to_i64(usage / count.max(1)),
    })
}

fn saturate_to_i64(wide: i128) -> i64 {
    wide.clamp(i128::from(i64::MIN), i128::from(i64::MAX)) as i64
}
