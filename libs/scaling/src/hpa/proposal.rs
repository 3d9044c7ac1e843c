//! Several metrics: the one that asks for most counts, and an invalid one prevents scaling down.

use super::{Calculation, Metric, MetricError, Proposal, Reason, Scale, Selector};

/// What all metrics together ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposals {
    /// The largest valid proposal.
    pub replicas: i32,
    /// One per metric, in their order.
    pub each: Vec<Result<Proposal, MetricError>>,
}

/// Asks every metric.
///
/// # Errors
/// The first invalid metric, if all are invalid, or if any is and the others ask for fewer replicas than there are;
/// or the selector does not find the pods.
pub fn propose(
    metrics: &[Metric],
    scale: &Scale,
    calculation: &Calculation,
) -> Result<Proposals, MetricError> {
    check(scale.selector, calculation)?;
    let each: Vec<_> = metrics
        .iter()
        .map(|metric| metric.propose(scale, calculation))
        .collect();
    let largest = each.iter().flatten().map(|proposal| proposal.replicas).max();
    let invalid = each.iter().find_map(|proposal| proposal.as_ref().err());

    match (largest, invalid) {
        (None, None) => Err(MetricError {
            reason: Reason::InvalidMetricSourceType,
            message: "no metric is configured".to_owned(),
        }),
        (None, Some(first)) => Err(first.clone()),
        (Some(replicas), Some(first))
            if replicas < scale.spec && calculation.compat.holds_on_any_invalid() =>
        {
            Err(first.clone())
        }
        (Some(replicas), _) => Ok(Proposals { replicas, each }),
    }
}

fn check(selector: Selector, calculation: &Calculation) -> Result<(), MetricError> {
    let (reason, message) = match selector {
        Selector::Invalid => (Reason::InvalidSelector, "the selector of the target is invalid"),
        Selector::Ambiguous if calculation.compat.detects_ambiguity() => (
            Reason::AmbiguousSelector,
            "pods by this selector are controlled by several autoscalers",
        ),
        Selector::Valid | Selector::Ambiguous => return Ok(()),
    };
    Err(MetricError {
        reason,
        message: message.to_owned(),
    })
}
