//! Launches the platform for a trial: as processes, as pods, or in virtual time.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tally_config::{Access, Experiment, Plan, Touch};
use tally_platform_config::{PlatformExperiment, calls_modules};
use tally_platform_target::deploy::{Arm, ClusterTarget, ETCD_IMAGE, IMAGE};
use tally_platform_target::simulate::Simulated;
use tally_platform_target::{Functions, Location, Modules, attached, register_variables};
use tally_runner::run::{Launch, Launcher, Settings};
use tally_simulated::Costs;
use tally_trial::{System, TrialError};

/// Where and how the platform runs.
#[derive(Clone, Debug)]
pub(crate) struct Platform {
    pub(crate) target: Location,
    /// Use the platform that `up` started.
    pub(crate) attach: bool,
    /// What things cost in virtual time.
    pub(crate) costs: Costs,
    /// The directory whose calibration, if it has one, overrides those costs.
    pub(crate) runs_dir: Option<PathBuf>,
    /// The cluster of `kind` and `kube`, and the objects that run the workers there.
    pub(crate) cluster: Option<(ClusterTarget, Arm)>,
    /// The modules of functions, which all trials and arms of a run share.
    pub(crate) modules: Modules,
}

impl Platform {
    pub(crate) fn at(target: Location) -> Self {
        Self {
            target,
            attach: false,
            costs: Costs::default(),
            runs_dir: None,
            cluster: None,
            modules: Modules::default(),
        }
    }

    /// Default settings with this launcher.
    pub(crate) fn into_settings(self, runs_dir: &Path) -> Settings {
        Settings {
            plugin_launcher: Some(Arc::new(Self {
                runs_dir: Some(runs_dir.to_owned()),
                ..self
            })),
            ..Settings::new(runs_dir, &tally_commands::Services)
        }
    }
}

impl Launcher for Platform {
    fn location(&self, _: &Experiment) -> &'static str {
        self.target.name()
    }

    fn check(&self, experiment: &Experiment) -> Result<(), TrialError> {
        if self.target == Location::Sim && calls_modules(experiment) {
            return Err(TrialError::Refused(
                crate::unsupported::NO_SIMULATED_FUNCTIONS.to_owned(),
            ));
        }

        // Only a refusal is a problem of the input. Other errors are left for the trial to report.
        if self.attach
            && let Err(problem @ TrialError::Refused(_)) = attached(experiment.platform())
        {
            return Err(problem);
        }
        Ok(())
    }

    fn check_inputs(&self, experiment: &Experiment, plan: &Plan) -> Result<(), TrialError> {
        tally_commands::Services.check_inputs(experiment, plan)?;
        Functions::of(experiment, &self.modules)?;
        Ok(())
    }

    fn register_secrets(&self, experiment: &Experiment, runs: &Path) -> Vec<String> {
        // A value that is also in a request keeps the name of its variable.
        let mut variables = register_variables(experiment);
        for variable in tally_commands::Services.register_secrets(experiment, runs) {
            if !variables.contains(&variable) {
                variables.push(variable);
            }
        }
        variables
    }

    fn touches(&self, experiment: &Experiment) -> Vec<Touch> {
        let mut touches = Vec::new();
        if let Some(program) = &experiment.platform().scaling.program {
            touches.push(Touch::new(Access::Run, program, "as the autoscaler"));
        }
        if self.attach {
            touches.push(Touch::new(
                Access::Load,
                "the platform of `tally up`",
                "it gets the load, the faults and meanwhile the `scaler`, and keeps any functions of the file",
            ));
        }
        let Some((cluster, arm)) = &self.cluster else {
            return touches;
        };

        let mut list_as_created =
            |object: String, detail| touches.push(Touch::new(Access::Create, object, detail));
        let context = &cluster.context;
        list_as_created(
            format!("the namespaces tally-* on {context}"),
            "with their cluster roles and volumes; they stay until `tally down`. It replaces the platform of an earlier run, and refuses if one may hold your functions and answers",
        );
        if *arm == Arm::HpaQueue {
            list_as_created(
                format!("the external metrics API of {context}"),
                "only if the cluster has none",
            );
        }
        if let Some(name) = &cluster.kind_cluster {
            if matches!(arm, Arm::HpaCpu | Arm::HpaCpuSized) {
                list_as_created(
                    format!("metrics-server on {context}"),
                    "downloaded only if the cluster is Tally's own and has no resource metrics; it stays",
                );
            }
            list_as_created(
                format!("the kind cluster {name}"),
                "if it is missing, with its node image and kubeconfig context; it stays",
            );
            list_as_created(
                format!("the images {IMAGE} and {ETCD_IMAGE}"),
                "in Docker and on the nodes; they stay",
            );
        }
        touches
    }

    fn target<'a>(&'a self, launch: Launch<'a>) -> Box<dyn System + 'a> {
        if self.target == Location::Sim {
            return Box::new(Simulated {
                costs: self.costs,
                runs_dir: self.runs_dir.as_deref(),
                modules: &self.modules,
                interrupt: launch.interrupt,
                watch: launch.watch,
            });
        }
        Box::new(tally_platform_target::Platform {
            attach: self.attach,
            cluster: self.cluster.clone(),
            modules: self.modules.clone(),
        })
    }

    fn flags(&self, experiment: &Experiment) -> Vec<String> {
        let mut flags = Vec::new();
        // `tally sim --start-delay` has no counterpart among the flags of `run`, so it is repeated as `--set`.
        let pod_start = self.costs.pod_start;
        if experiment.platform().scaling.start_delay.is_none() && pod_start != Costs::default().pod_start {
            flags.extend([
                "--set".to_owned(),
                format!("platform.start_delay={}ms", pod_start.as_millis()),
            ]);
        }
        // The run's copy of the experiment is in another folder, so the paths of modules must be absolute.
        for (name, module) in experiment.functions() {
            let module = std::env::current_dir().unwrap_or_default().join(module);
            let key = experiment.function_options(name).map_or("", |_| ".path");
            flags.extend([
                "--set".to_owned(),
                format!("platform.functions.{name}{key}={}", module.display()),
            ]);
        }
        flags.extend(["--target".to_owned(), self.target.name().to_owned()]);
        flags
    }

    fn for_arm(&self, label: &str, is_simulated: bool) -> Option<Arc<dyn Launcher>> {
        let cluster = if is_simulated { None } else { self.cluster.clone() };
        Some(Arc::new(Self {
            target: if is_simulated { Location::Sim } else { self.target },
            cluster: cluster.map(|(cluster, _)| (cluster, Arm::of_label(label))),
            ..self.clone()
        }))
    }
}
