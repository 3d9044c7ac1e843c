//! Injects the planned faults into the service.

mod command;
mod network;

use std::time::{Duration, Instant};

use tally_config::{Disk, FaultKind, Neighbour, Plan, PlannedFault};
use tally_core::{Aim as _, BusyFault, Fault, FaultError, Order, Planned, Programs};
use tally_history::FaultRecord;
use tally_programs::{CommandFault, ProgramFault, State};

use crate::running::RunningService;

pub(crate) use command::{commands, must_be_there};

/// Plays every fault at its time; returns their ledgers.
pub(crate) fn play(
    running: &RunningService,
    plan: &Plan,
    start: Instant,
    called_off: &(dyn Fn() -> bool + Sync),
    tell: &(dyn Fn(&FaultRecord) + Sync),
) -> Vec<FaultRecord> {
    let planned: Vec<Planned> = plan.faults.iter().map(planned).collect();
    let now = || start.elapsed().as_nanos() as u64;
    let ready = |state: &State| running.probe().is_ready(state);
    let make = |order: Order| -> Result<Box<dyn Fault + '_>, FaultError> {
        let fault = plan
            .faults
            .iter()
            .find(|fault| fault.name == order.name)
            .ok_or("no such fault is planned")?;
        if let Some(remote) = &running.remote {
            return remote.fault(&fault.kind, order, &now, called_off);
        }
        if let Some((_, commands)) = running.commands.iter().find(|(name, _)| order.name == *name) {
            let fault = CommandFault::new(commands, order, &running.logs, &now, called_off);
            return Ok(Box::new(fault));
        }
        match &fault.kind {
            FaultKind::Network(network) => Ok(Box::new(network::NetworkFault::new(
                running, network, fault, order, &now, called_off,
            )?)),
            FaultKind::Neighbour(Neighbour::Busy(cores)) => Ok(Box::new(BusyFault::new(
                order.aim.name(),
                *cores,
                order.duration,
                &now,
                called_off,
            ))),
            _ => {
                let programs = running.programs.as_ref();
                let programs = programs.ok_or("only programs that Tally starts can be hit")?;
                let new =
                    ProgramFault::new(programs, order, &ready, &now)?.ready_within(running.restart_limit);
                let new = match &fault.kind {
                    FaultKind::Neighbour(Neighbour::Memory(most)) => new.with_at_most(*most),
                    FaultKind::Disk(Disk::Slow(delay)) => new.with_delay(*delay),
                    _ => new,
                };
                Ok(Box::new(new.called_off_by(called_off)))
            }
        }
    };
    tally_core::run(&planned, start, called_off, &now, &make, tell)
}

fn planned(fault: &PlannedFault) -> Planned {
    Planned {
        order: Order {
            name: fault.name.clone(),
            kind: fault.kind.name().to_owned(),
            aim: Programs(fault.among.clone()),
            count: fault.pick.of(fault.among.len()),
            duration: Duration::from_nanos(fault.end - fault.start),
            seed: fault.choice,
        },
        at: fault.start,
        schedule: fault.schedule.clone(),
    }
}
