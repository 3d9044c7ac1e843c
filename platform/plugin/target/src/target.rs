//! The platform as a target of the trial loop: started on this host or on a cluster, or attached to.

use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tally_agents::AgentHosts;
use tally_base::Cause;
use tally_core::{Capabilities, Context as _};
use tally_history::Sample;
use tally_local::Options;
use tally_platform_config::PlatformExperiment;
use tally_platform_config::PlatformPlan;
use tally_platform_history::{Oracle, PlatformWriter as _};
use tally_trial::{Deployment, Load, Memory, Target, Trial, TrialError};

use crate::attached::attached;
use crate::deploy::{Arm, ClusterTarget, kind_conditions, start};
use crate::functions::Functions;
use crate::http_load::{HttpClient, HttpLoad};
use crate::load::PlatformLoad;
use crate::modules::Modules;
use crate::own_policy::with_absolute_path;
use crate::ready::wait_until_ready;
use crate::sampler::Sampler;
use crate::world::{Cluster, Local, OwnedPlatform, STORE_FILES, StartedPlatform, World};

/// How long a platform may take to come up.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// Tally's own platform.
#[derive(Clone, Debug)]
pub struct Platform {
    /// Whether to use the platform that `tally up` started, instead of starting one.
    pub attach: bool,
    /// The cluster, and the objects that make the workers there; none for this host.
    pub cluster: Option<(ClusterTarget, Arm)>,
    /// The modules that the run has read so far.
    pub modules: Modules,
}

impl Target for Platform {
    fn start<'a>(&'a self, trial: &'a Trial<'a>) -> Result<Box<dyn Deployment + 'a>, TrialError> {
        let functions = Functions::of(trial.experiment, &self.modules)?;
        let oracle = functions.oracle(trial)?;

        let config = trial.experiment.platform();
        let (world, started): (Box<dyn World>, Option<Box<dyn StartedPlatform>>) = match &self.cluster {
            Some((target, arm)) => {
                let started = start(target, config.clone(), *arm, None, trial);
                // `stop` is never called after a failed start, so the cluster objects are released here.
                if started.is_err()
                    && let Err(problem) = arm.release_metrics_adapter(target)
                {
                    trial.event(&problem.to_string());
                }
                let platform = started.map_err(TrialError::setup)?;
                (Box::new(Cluster(platform.clone())), Some(Box::new(platform)))
            }
            None if self.attach => (Box::new(Local(attached(config)?)), None),
            None => {
                let (world, owned) = start_locally(trial)?;
                (Box::new(world), Some(Box::new(owned)))
            }
        };

        let mut running = Box::new(RunningPlatform {
            sampler: Mutex::new(Sampler::new(trial, world.as_ref())),
            started: Mutex::new(started),
            is_descendant: self.cluster.is_none() && !self.attach,
            cluster: self.cluster.as_ref(),
            trial,
            world,
            functions,
            oracle,
            http: None,
        });

        if let Err(error) = running.prepare() {
            running
                .stop()
                .unwrap_or_else(|problem| trial.event(&problem.to_string()));
            return Err(error);
        }
        Ok(running)
    }
}

fn start_locally(trial: &Trial<'_>) -> Result<(Local, OwnedPlatform), TrialError> {
    let data = (trial.run.directory()).join(format!("platform-{:04}", trial.number));
    for file in STORE_FILES {
        trial.runner.remove_on_exit(&data.join(file));
    }
    let mut platform = with_absolute_path(trial.experiment.platform().clone())
        .map_err(|error| TrialError::Refused(error.to_string()))?;
    if platform.scaling.needs_forecast(platform.scaler) {
        platform.scaling.forecast = Some(trial.plan.forecast(&platform));
    }
    let options = Options {
        data: data.clone(),
        platform,
        http: None,
        daemon: false,
        timeout: START_TIMEOUT,
    };
    let platform = tally_local::Platform::start(&options).map_err(TrialError::setup)?;
    let world = Local(platform.state().clone());
    wait_until_ready(&world, &options.platform, START_TIMEOUT, trial).map_err(TrialError::setup)?;
    Ok((
        world,
        OwnedPlatform {
            platform,
            data_directory: data,
        },
    ))
}

struct RunningPlatform<'a> {
    trial: &'a Trial<'a>,
    /// Access to the platform, wherever it runs.
    world: Box<dyn World>,
    functions: Functions,
    /// The correct answers to the expressions that call functions.
    oracle: Oracle,
    /// The client of the loads that send HTTP requests, if there are any.
    http: Option<HttpClient<'a>>,
    sampler: Mutex<Sampler<'a>>,
    /// The handle that stops the platform; `None` if the trial only attached to it.
    started: Mutex<Option<Box<dyn StartedPlatform>>>,
    /// Whether the platform's processes descend from this process.
    is_descendant: bool,
    cluster: Option<&'a (ClusterTarget, Arm)>,
}

impl RunningPlatform<'_> {
    /// Checks that the faults can reach it, and deploys the functions.
    fn prepare(&mut self) -> Result<(), TrialError> {
        let (trial, world) = (self.trial, self.world.as_ref());
        world
            .check_faults(&trial.plan.faults)
            .map_err(|refusal| TrialError::Refused(refusal.to_string()))?;
        self.functions.deploy(world).map_err(TrialError::Setup)?;
        if self.functions.has_provisional_answers() {
            self.oracle = self.functions.oracle(trial)?;
        }
        let requests = trial.experiment.plugin_requests();
        self.http = requests
            .map(|requests| HttpClient::new(trial, requests, world))
            .transpose()?;
        Ok(())
    }
}

impl Deployment for RunningPlatform<'_> {
    fn endpoints(&self) -> Vec<SocketAddr> {
        vec![self.world.http()]
    }

    fn load(&self) -> Result<Box<dyn Load + '_>, TrialError> {
        if self.oracle.has_calls() {
            self.trial.writer()?.write(|writer| writer.oracle(&self.oracle));
        }
        if let Some(conditions) = self.cluster.and_then(|(target, _)| kind_conditions(target)) {
            self.trial
                .writer()?
                .write(|writer| writer.kind_conditions(conditions));
        }
        let world = self.world.as_ref();
        let current_keys = || {
            self.sampler
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .current_keys()
        };
        let expressions = PlatformLoad::new(self.trial, world, &self.oracle, current_keys)?;
        Ok(match &self.http {
            Some(http) => Box::new(HttpLoad::new(http, world, &self.functions, expressions)?),
            None => Box::new(expressions),
        })
    }

    fn agent_hosts(&self, count: u32, limit: Duration) -> Result<AgentHosts, Cause> {
        self.world.agent_hosts(count, limit)
    }

    fn is_descendant(&self) -> bool {
        self.is_descendant
    }

    fn capabilities(&self) -> Capabilities<'_> {
        self.world.capabilities(self.trial.experiment)
    }

    fn sample(&self, sample: Sample, peaks: &mut Memory) -> Option<Sample> {
        let mut sampler = self.sampler.lock().unwrap_or_else(PoisonError::into_inner);
        sampler.sample(sample, peaks)
    }

    fn maintain(&self) {
        let mut started = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = started.as_mut().and_then(|started| started.maintain()) {
            self.trial.event(&text);
        }
    }

    /// View changes, repairs and scaling are known only from the pods' logs.
    fn check_path(&self) -> Result<(), TrialError> {
        self.world.log_gaps().unreadable.map_or(Ok(()), |pod| {
            Err(TrialError::Environment(format!(
                "the log of pod {pod} is incomplete, so the platform cannot be judged"
            )))
        })
    }

    fn warnings(&self) -> Vec<(String, String)> {
        match self.world.log_gaps().polled {
            0 => Vec::new(),
            pods => vec![(
                format!(
                    "the logs of {pods} pod(s) could not be streamed and were polled, which takes CPU time and can miss a pod's last second"
                ),
                "give the nodes more inotify instances: sysctl -w fs.inotify.max_user_instances=1024".into(),
            )],
        }
    }

    fn stop(self: Box<Self>) -> Result<(), Cause> {
        drop((self.sampler, self.world));
        let started = self.started.into_inner().unwrap_or_else(PoisonError::into_inner);
        let stopped = started.map_or(Ok(()), StartedPlatform::stop);
        let released = self
            .cluster
            .map_or(Ok(()), |(target, arm)| arm.release_metrics_adapter(target));
        stopped.and(released.map_err(Cause::from))
    }
}
