//! Builds the contract of a trial.

use std::time::Duration;

use tally_config::{Experiment, Plan, Service, has_placeholder};
use tally_core::{DiskFault, Moment, Primitive};
use tally_history::{Contract, FaultRecord, TrialTime};

use crate::requests::contracts;

/// The contract of a trial, as far as the experiment decides it.
pub fn contract(experiment: &Experiment, service: &Service, plan: &Plan) -> Contract {
    // A lock with a fixed name may block all clients for good, even on a correct service.
    let has_fixed_lock = service.loads.iter().any(|load| {
        let acquire = load.model.as_ref().and_then(|model| model.position("acquire"));
        acquire.is_some_and(|index| !has_placeholder(&load.requests[index], "key"))
    });
    // After a one-way change, such as the loss of a quorum, a correct service may stay down.
    let is_restored = !plan.has_one_way_change();
    // An outage may also be on Tally's side: a driver may fail to reconnect, and a port-forward may break.
    let can_blame_service_for_outage =
        is_restored && service.client.driver.is_none() && !service.is_balanced() && !has_fixed_lock;
    let uses_commands = service.syntax().is_some();
    Contract {
        loads: contracts(experiment, service),
        nodes: service.routed_nodes(),
        servers: service.targets().iter().map(|node| node.name.clone()).collect(),
        measure_end: Some(TrialTime(plan.measure_end())),
        planned_faults: plan.faults.len(),
        startup_fault: startup_fault(experiment).map(str::to_owned),
        outage_limit: can_blame_service_for_outage.then(|| plan.default_deadline()),
        has_named_statuses: service.is_grpc() || uses_commands,
        ..Contract::default()
    }
}

/// How long the reads after the load wait for a service that serves nothing: the default recovery deadline if there
/// were faults and all have ended, and otherwise the drain time.
pub(crate) fn outage_timeout(plan: &Plan, faults: &[FaultRecord]) -> Duration {
    if !faults.is_empty() && faults.iter().all(|fault| fault.end().is_some()) {
        plan.default_deadline()
    } else {
        plan.phases.drain
    }
}

/// The name of the first fault that strikes while the programs start.
pub fn startup_fault(experiment: &Experiment) -> Option<&str> {
    let found = experiment.faults.iter().find(|fault| {
        let Some(Primitive::Disk(DiskFault::Crash(power_loss))) = fault.kind.primitive() else {
            return false;
        };
        power_loss.strikes_during(Moment::Startup)
    });
    found.map(|fault| fault.name.as_str())
}
