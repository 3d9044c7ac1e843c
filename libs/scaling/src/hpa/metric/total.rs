//! From one number for all pods to a number of replicas.

use super::{Proposal, TotalTarget};
use crate::hpa::{Calculation, Scale};

/// All series together, at most `i64::MAX`.
pub(super) fn sum(series: &[i64]) -> i64 {
    series.iter().fold(0, |sum, &value| sum.saturating_add(value))
}

/// Proposes replicas for an object metric or an external metric.
///
/// # Errors
/// If the target is a `Value` and there are no pods.
pub(super) fn propose(
    target: TotalTarget,
    usage: i64,
    scale: &Scale,
    calculation: &Calculation,
) -> Result<Proposal, String> {
    match target {
        TotalTarget::Value(target) => by_value(target, usage, scale, calculation),
        TotalTarget::AverageValue(target) => Ok(by_average(target, usage, scale, calculation)),
    }
}

/// The ratio times only those replicas that are ready, which can ask for fewer replicas although the ratio is above 1.
/// Where no pod exists, ready or not, there is nothing to multiply: that is an error, which leaves the size as it is.
fn by_value(target: i64, usage: i64, scale: &Scale, calculation: &Calculation) -> Result<Proposal, String> {
    let ratio = usage as f64 / target as f64;
    let replicas = if scale.requested == 0 {
        // When scaling from zero, there are no replicas to multiply by.
        ratio.ceil() as i32
    } else if calculation.tolerance.tolerates(ratio, calculation.compat) {
        scale.requested
    } else if scale.existing == 0 {
        let reason = "no pods returned by selector while calculating replica count";
        return Err(format!("unable to calculate ready pods: {reason}"));
    } else {
        (ratio * f64::from(scale.ready)).ceil() as i32
    };
    Ok(Proposal {
        replicas,
        utilization: None,
        usage,
    })
}

/// Enough replicas that each has at most the target. Without replicas the ratio is infinite, or NaN if the usage is zero.
fn by_average(target: i64, usage: i64, scale: &Scale, calculation: &Calculation) -> Proposal {
    let existing = f64::from(scale.existing);
    let ratio = usage as f64 / (target as f64 * existing);
    let replicas = if calculation.tolerance.tolerates(ratio, calculation.compat) {
        scale.existing
    } else {
        (usage as f64 / target as f64).ceil() as i32
    };
    Proposal {
        replicas,
        utilization: None,
        usage: (usage as f64 / existing).ceil() as i64,
    }
}
