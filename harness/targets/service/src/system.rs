//! A service as a system under test: started if the experiment says how, loaded, and stopped.

use std::sync::Arc;

use tally_agents::{AgentGroup, Agents, Brief};
use tally_config::Service;
use tally_history::DataAccess;
use tally_trial::{Ended, Stage, System, Trial, TrialError};

use crate::remote::RemoteTarget;
use crate::requests::contracts;
use crate::running::RunningService;
use crate::{agent, trial};

/// A service that Tally starts or that already runs, and the load agents, if any.
#[derive(Clone, Copy, Debug)]
pub struct Local<'a>(pub &'a Service, pub Option<Agents>);

impl System for Local<'_> {
    fn play(&self, trial: &Trial<'_>, stage: &dyn Stage) -> Ended {
        play(self.0, None, self.1, trial, stage)
    }
}

/// Plays a trial of `service`, which runs `outside` if that is given.
pub fn play(
    service: &Service,
    remote: Option<Arc<dyn RemoteTarget>>,
    agents: Option<Agents>,
    trial: &Trial<'_>,
    stage: &dyn Stage,
) -> Ended {
    let scratch = trial.run.data_directory(trial.number);
    let access = (!service.programs.is_empty()).then(|| DataAccess::open(&scratch));
    let _access = match access.transpose() {
        Ok(access) => access,
        Err(error) => return TrialError::from(error).into(),
    };
    let tag = format!("{}-{}", trial.tag(), trial.number);
    let prepared = trial.record().and_then(|writer| {
        let logs = writer.directory().join("logs");
        let is_ended = || stage.is_ended();
        let running = RunningService::prepare(
            trial.experiment,
            service,
            trial.plan,
            &tag,
            (&scratch, &logs),
            &is_ended,
        )?;
        Ok::<_, TrialError>((running, writer))
    });
    let (running, writer) = match prepared {
        Ok(prepared) => prepared,
        Err(problem) => return problem.into(),
    };
    let running = match remote {
        Some(remote) => running.on(remote),
        None => running,
    };
    stage.step("the service is ready");
    tally_clients::reserve_files(service.connection.most as usize);
    let gather = |agents: Agents| {
        let connections = crate::sender::connections_for_load(trial.experiment, service, true);
        if connections < agents.count {
            return Err(TrialError::input(
                format!(
                    "`connections` leaves {connections} for {} agents, and each needs one",
                    agents.count
                ),
                "raise `connections` in [target], or use fewer agents",
            ));
        }
        let brief = Brief {
            experiment: trial.experiment,
            plan: trial.plan,
            address: running.probe().endpoint().address,
            tag: &tag,
            trial: trial.number,
            details: agent::details(&running, service, trial.plan)?,
        };
        let jobs = |longest| {
            running
                .remote
                .as_ref()
                .ok_or("the service is on no cluster")?
                .hosts(agents.count, longest, &|| stage.is_ended())
        };
        agents.gather(&brief, jobs, stage).map_err(TrialError::Setup)
    };
    let (played, left) = match agents.map(gather).transpose() {
        Ok(group) => (
            trial::play(
                &running,
                service,
                trial.plan,
                contracts(trial.experiment, service),
                group.as_ref(),
                writer,
                stage,
            ),
            group.map_or(Ok(()), AgentGroup::disband),
        ),
        Err(problem) => (Err(problem), Ok(())),
    };
    Ended {
        played,
        left: left.and(running.stop()),
    }
}
