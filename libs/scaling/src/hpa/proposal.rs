//! Several metrics: the one that asks for most counts, and an invalid one prevents scaling down.

use super::{Calculation, Metric, MetricError, Proposal, Reason, Scale, Selector};

/// What all metrics together ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposals {
    /// The largest valid proposal.
    pub replicas: i32,
    /// One per metric, in their order.
    pub per_metric: Vec<Result<Proposal, MetricError>>,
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
    check_selector(scale.selector, calculation)?;
    let each: Vec<_> = metrics
        .iter()
        .map(|metric| metric.propose(scale, calculation))
        .collect();
    let largest = each.iter().flatten().map(|proposal| proposal.replicas).max();
    let first_error = each.iter().find_map(|proposal| proposal.as_ref().err());

    match (largest, first_error) {
        (None, None) => Err(MetricError {
            reason: Reason::InvalidMetricSourceType,
            message: "no metric is configured".to_owned(),
        }),
        (None, Some(error)) => Err(error.clone()),
        // The invalid metric might have asked for more replicas, so scaling down is unsafe.
        (Some(replicas), Some(error))
            if replicas < scale.requested && calculation.compat.invalid_metric_blocks_scale_down() =>
        {
            Err(error.clone())
        }
        (Some(replicas), _) => Ok(Proposals {
            replicas,
            per_metric: each,
        }),
    }
}

fn check_selector(selector: Selector, calculation: &Calculation) -> Result<(), MetricError> {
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
