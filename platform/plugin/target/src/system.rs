//! Starts the platform for a trial, plays it, and stops the platform.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tally_agents::{AgentGroup, Agents, Brief};
use tally_local::Options;
use tally_trial::{Ended, Stage, System, Trial, TrialError};

use super::attached::attached;
use super::deploy::{Arm, ClusterTarget, start};
use super::own_policy::placed;
use super::ready::wait_until_ready;
use super::trial::{Setup, play};
use super::world::{Cluster, Local, Owned, STORE, StartedPlatform, World};

/// How long a platform may take to come up.
const START: Duration = Duration::from_mins(1);

/// Tally's own platform.
#[derive(Clone, Debug)]
pub struct Platform {
    /// Use the one that `up` started.
    pub attach: bool,
    /// The load agents; none if this process sends.
    pub agents: Option<Agents>,
    /// The cluster, and the objects that make the workers there; none for this machine.
    pub cluster: Option<(ClusterTarget, Arm)>,
}

/// A running platform; the second value is set if it must be stopped after the trial.
type Running = (Box<dyn World>, Option<Box<dyn StartedPlatform>>);

impl System for Platform {
    fn play(&self, trial: &Trial<'_>, stage: &dyn Stage) -> Ended {
        let data = trial.folder("platform");
        for file in STORE {
            stage.owns(&data.join(file));
        }
        let (world, mut own) = match self.start(trial, &data, stage) {
            Ok(running) => running,
            Err(problem) => return problem.into(),
        };
        // If this process is ending, its supervisor is not restarted.
        let mut tend = || match &mut own {
            Some(own) if !stage.is_leaving() => own.tend(),
            _ => None,
        };
        let (played, left) = match self.gather(trial, world.as_ref(), stage) {
            Ok(group) => {
                let setup = Setup {
                    number: trial.number,
                    plan: Arc::clone(trial.plan),
                    platform: &trial.experiment.platform,
                    world: world.as_ref(),
                    tag: trial.tag(),
                    stage,
                    group,
                };
                let played = trial.record().and_then(|writer| play(&setup, writer, &mut tend));
                (played, setup.group.map_or(Ok(()), AgentGroup::disband))
            }
            Err(problem) => (Err(TrialError::Setup(problem)), Ok(())),
        };
        drop(world);
        Ended {
            played,
            // The platform is stopped whatever the trial's result.
            left: left.and(own.map_or(Ok(()), StartedPlatform::stop)),
        }
    }
}

impl Platform {
    fn gather(
        &self,
        trial: &Trial<'_>,
        world: &dyn World,
        stage: &dyn Stage,
    ) -> Result<Option<AgentGroup>, String> {
        let tag = trial.tag();
        let brief = Brief {
            experiment: trial.experiment,
            plan: trial.plan,
            address: world.http(),
            details: serde_json::Value::Null,
            tag: &tag,
            trial: trial.number,
        };
        let gather =
            |agents: Agents| agents.gather(&brief, |longest| world.hosts(agents.count, longest), stage);
        self.agents.map(gather).transpose()
    }

    fn start(&self, trial: &Trial<'_>, data: &Path, stage: &dyn Stage) -> Result<Running, TrialError> {
        let asked = &trial.experiment.platform;
        let is_ended = || stage.is_ended();
        if let Some((target, arm)) = &self.cluster {
            let mut started = Err(String::new());
            stage.progress(&mut |progress| started = start(target, asked.clone(), *arm, &is_ended, progress));
            let platform = started.map_err(TrialError::Setup)?;
            return Ok((Box::new(Cluster::of(&platform)), Some(Box::new(platform))));
        }
        if self.attach {
            return Ok((Box::new(Local(attached(asked)?)), None));
        }
        let mut platform = placed(asked.clone()).map_err(TrialError::Refused)?;
        if platform.scaling.needs_the_plan(platform.scaler) {
            platform.scaling.forecast = Some(trial.plan.forecast(&platform));
        }
        let options = Options {
            data: data.to_owned(),
            platform,
            http: None,
            daemon: false,
            timeout: START,
        };
        let platform =
            tally_local::Platform::start(&options).map_err(|error| TrialError::Setup(error.to_string()))?;
        let world = Local(platform.state().clone());
        let mut ready = Ok(());
        stage.progress(&mut |progress| {
            ready = wait_until_ready(&world, &options.platform, START, &is_ended, progress);
        });
        ready.map_err(TrialError::Setup)?;
        let owned = Owned {
            platform,
            data: options.data,
        };
        Ok((Box::new(world), Some(Box::new(owned))))
    }
}
