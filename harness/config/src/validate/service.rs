//! Checks the parts of a service's experiment against each other.

use tally_workloads::Rate;

use super::{Places, as_requests};
use crate::diagnose::{Diagnostics, Place};
use crate::{Experiment, Service};

/// Checks what was read.
pub(super) fn check(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    let peak = (0..service.loads.len())
        .map(|index| as_requests(experiment, index, experiment.loads[index].pattern.peak().micro()));
    let peak = Rate::from_micro(peak.fold(0, u64::saturating_add));
    if peak > experiment.safety.max_rate {
        let largest = experiment
            .loads
            .iter()
            .zip(&places.loads)
            .max_by_key(|(load, _)| load.pattern.peak());
        let place = largest.map_or_else(Place::top, |(_, place)| place.place_of("name"));
        diagnostics
            .at(&place, "F0901", format!("up to {peak} would be sent"))
            .label("most of them come from this load")
            .help(format!(
                "at most {} are allowed: lower the rate, or raise `max_rate` in [safety]",
                experiment.safety.max_rate
            ));
    }
}
