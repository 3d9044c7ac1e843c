//! Points out that lost writes were acknowledged by their status alone. Some HTTP services refuse a write in the body of
//! a 200, and the evidence cannot show that, because the bodies of successful writes are not stored.

use tally_config::Experiment;

/// The warning and its remedy, for a trial with `lost` writes.
pub(super) fn warning(experiment: &Experiment, lost: u64) -> Option<(String, String)> {
    let service = experiment.requested_service()?;
    let is_http = service.client.protocol.is_none() && !service.is_grpc();
    let has_read_back = service.checks.iter().any(|check| check.after.is_some());
    let checks_bodies = service.error.is_some()
        || service
            .checks
            .iter()
            .any(|check| check.after.is_none() && check.that.asks_body_content());
    (lost > 0 && is_http && has_read_back && !checks_bodies).then(|| {
        (
            "a write whose response is not checked counts as acknowledged by its status alone".to_owned(),
            "if the service refuses writes in the body of a 200, set `error` in [target]".to_owned(),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::fixtures::{SERVICE, experiment};

    #[test]
    fn a_loss_names_error_unless_the_target_has_it() {
        for (target, lost, warns) in [
            ("[target]", 6, true),
            ("[target]", 0, false),
            ("[target]\nerror = \"json('$.error')\"", 6, false),
        ] {
            let (experiment, _) = experiment("0s", &SERVICE.replace("[target]", target));
            assert_eq!(warning(&experiment, lost).is_some(), warns, "{target}, {lost}");
        }
    }
}
