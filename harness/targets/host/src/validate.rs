//! Validates the programs and the commands of faults, without starting anything.

use tally_config::{Experiment, Plan, Service};
use tally_trial::TrialError;

use crate::cluster::Node;
use crate::routes::ProxiedRoutes;
use crate::{disks, fault, listed};

/// Checks the files and the commands of `service`.
///
/// # Errors
/// What is wrong, and where.
pub fn check_files(experiment: &Experiment, service: &Service, plan: &Plan) -> Result<(), TrialError> {
    disks::require_fuse(experiment)?;
    tally_load::check_files(experiment, service, plan, |scope| {
        let scratch = tempfile::tempdir()
            .map_err(|error| TrialError::Setup(format!("no temporary directory: {error}")))?;
        fault::prepare_commands(service, plan, scope, scratch.path())?;
        // Nothing is dialled here, so any address will do.
        listed::members(experiment, service, scope, &|_| Some(([127, 0, 0, 1], 1).into()))?;
        for program in &service.programs {
            Node::bind(
                program,
                experiment,
                service,
                &ProxiedRoutes::default(),
                scope,
                scratch.path(),
            )?;
        }
        Ok(())
    })
}
