//! Checks the parts of a service's experiment against each other.

use tally_workloads::Rate;

use super::Places;
use crate::diagnose::{Diagnostics, Place, one_of};
use crate::{Experiment, Service};

/// Checks what was read.
pub(super) fn check(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    let loads = experiment.loads.iter().map(|load| load.name.as_str());
    for check in &service.checks {
        let unknown = check
            .load
            .as_deref()
            .filter(|load| !loads.clone().any(|name| name == *load));
        if let Some(load) = unknown {
            diagnostics
                .at(
                    &Place::top(),
                    "F0507",
                    format!(
                        "check `{}` refers to the load `{load}`, which does not exist",
                        check.name
                    ),
                )
                .help(one_of(load, loads.clone().collect::<Vec<_>>()));
        }
    }
    let peak = experiment.loads.iter().map(|load| load.pattern.peak().micro());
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
