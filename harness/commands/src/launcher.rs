//! Chooses the target that runs a service.

use std::path::Path;
use std::time::Duration;

use tally_base::Cause;
use tally_config::{Environment, Experiment, Plan, Service, TargetKind, Touch};
use tally_container_target::{DockerTarget, compose_footprint, register_compose_secrets};
use tally_host::{ProgramsTarget, UrlTarget};
use tally_kubernetes_target::KubernetesTarget;
use tally_runner::run::{Launch, Launcher};
use tally_trial::{AgentHosts, System, Trial, TrialError};

/// Launches the targets that `[target]` describes.
#[derive(Clone, Copy, Debug)]
pub struct Services;

impl Launcher for Services {
    fn check_inputs(&self, experiment: &Experiment, plan: &Plan) -> Result<(), TrialError> {
        let Some(service) = experiment.requested_service() else {
            return Ok(());
        };
        tally_host::check_files(experiment, service, plan)?;
        // Called only for its errors about the Compose file.
        compose_footprint(experiment, service)?;
        tally_kubernetes_target::check_files(service)
    }

    fn register_secrets(&self, experiment: &Experiment, runs: &Path) -> Vec<String> {
        // Those of the experiment come first, so that they get the names that `repro.sh` asks for.
        let credential_variables = tally_load::register_secrets(experiment, runs);
        register_compose_secrets(experiment, runs);
        credential_variables
    }

    fn may_hold_secrets(&self, service: &Service, file: &Path) -> bool {
        // The triggers of a ScaledObject may hold passwords.
        service.manifest() == Some(file)
            && tally_kubernetes_target::mentions_scaled_object(&service.file(file))
    }

    fn touches(&self, experiment: &Experiment) -> Vec<Touch> {
        // An error can be ignored here, because `check_inputs` reports it.
        experiment
            .service()
            .and_then(|service| compose_footprint(experiment, service).ok())
            .unwrap_or_default()
    }

    fn location(&self, experiment: &Experiment) -> &'static str {
        match experiment.service() {
            Some(service) if service.kind().environment == Environment::Kubernetes => "kube",
            _ => "local",
        }
    }

    fn target<'a>(&'a self, launch: Launch<'a>) -> Box<dyn System + 'a> {
        let Some(service) = launch.experiment.service() else {
            unreachable!("only a plug-in reads a file without [target], and it has a launcher")
        };
        match service.kind() {
            kind if kind.environment == Environment::Docker => Box::new(DockerTarget(service)),
            kind if kind.environment == Environment::Kubernetes => Box::new(KubernetesTarget(service)),
            kind if *kind == TargetKind::URL => Box::new(UrlTarget(service)),
            _ => Box::new(ProgramsTarget(service)),
        }
    }

    fn agent_hosts(&self, trial: &Trial<'_>, count: u32, limit: Duration) -> Result<AgentHosts, Cause> {
        let service = trial.experiment.service().ok_or("no service is tested")?;
        tally_kubernetes_target::start_agents(service, count, limit, trial)
    }
}
