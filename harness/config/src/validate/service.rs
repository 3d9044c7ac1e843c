//! Checks the parts of a service's experiment against each other.

use tally_workloads::Rate;

use super::{Places, as_requests};
use crate::diagnose::{Diagnostics, Place};
use crate::{Connect, Experiment, Service};

/// Checks the loads against the limits on connections and on the request rate.
pub(super) fn check(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    check_own_connections(experiment, service, places, diagnostics);

    let peak_micro_rates = (0..service.loads.len()).map(|index| {
        as_requests(
            experiment,
            index,
            experiment.loads[index].pattern.peak_rate().micro(),
        )
    });
    let peak = Rate::from_micro(peak_micro_rates.fold(0, u64::saturating_add));
    if peak > experiment.safety.max_rate {
        let largest = experiment
            .loads
            .iter()
            .zip(&places.loads)
            .max_by_key(|(load, _)| load.pattern.peak_rate());
        let place = largest.map_or_else(Place::top, |(_, table)| table.place_of("name"));
        diagnostics
            .at(&place, "F0901", format!("up to {peak} would be sent"))
            .label("most of them come from this load")
            .help(format!(
                "at most {} are allowed: lower the rate, or raise `max_rate` in [safety]",
                experiment.safety.max_rate
            ));
    }
}

/// Refuses more users with a connection of their own than there may be connections.
fn check_own_connections(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    let limit = service.connection.max_connections;
    let mut users = 0;
    for ((load, spec), table) in experiment.loads.iter().zip(&service.loads).zip(&places.loads) {
        if spec.connect == Connect::PerUser {
            users += load.pattern.max_users().unwrap_or(0);
        }
        if users > limit {
            let message = format!("{users} users would each hold a connection");
            diagnostics
                .at(&table.place_of("connect"), "F0901", message)
                .label("here")
                .help(format!(
                    "at most {limit} may be open: raise `connections` in [target]"
                ));
            return;
        }
    }
}
