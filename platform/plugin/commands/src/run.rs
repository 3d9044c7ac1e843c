//! What the platform adds to `tally run`: `--target`, `--attach`, and the arms that `--against` can compare.

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;

use tally_agents::Agents;
use tally_commands::Global;
use tally_commands::run::{Run, RunPlugin, states_key};
use tally_config::Experiment;
use tally_model::PlatformConfig;
use tally_output::{CommandError, Exit, Output};
use tally_platform_config::{PlatformExperiment, drain_on_shared_pool};
use tally_platform_target::deploy::{self, Bundle, ClusterTarget};
use tally_platform_target::{Location, changes_for_shared_pool};
use tally_runner::comparison::Arm;
use tally_runner::run::{Launcher, Settings, set_flags};

use crate::args::RunFlags;
use crate::launcher::Platform;
use crate::on_cluster::{cleanup_hint, install_for_runs};
use crate::{arms, unsupported};

pub(crate) fn run(
    bundle: Bundle,
    args: &Run,
    flags: &RunFlags,
    global: &Global,
    output: &Output,
) -> Result<Exit, CommandError> {
    let Some(target) = Location::from_name(&flags.target) else {
        let help = "there are `local`, `sim`, `kind` and `kube`";
        return Err(CommandError::refusal(
            format!("unknown target `{}`", flags.target),
            help,
        ));
    };
    let plugin = PlatformRun {
        bundle,
        flags,
        target,
        cluster: OnceCell::new(),
        cluster_arms: RefCell::default(),
    };
    tally_commands::run::run(args, Some(&plugin), global, output)
}

struct PlatformRun<'a> {
    bundle: Bundle,
    flags: &'a RunFlags,
    target: Location,
    /// The cluster on which `prepare` installed the platform, kept for the cleanup hint.
    cluster: OnceCell<ClusterTarget>,
    /// The arms of all comparisons that the cluster must be able to run.
    cluster_arms: RefCell<Vec<deploy::Arm>>,
}

impl RunPlugin for PlatformRun<'_> {
    fn refusals(
        &self,
        experiment: &Experiment,
        agents: Option<Agents>,
        output: &Output,
    ) -> Vec<CommandError> {
        let name = &experiment.name;
        let unsupported = unsupported::refusals(experiment, self.target).into_iter();
        let mut refusals: Vec<_> = unsupported.map(|refusal| refusal.context(name)).collect();
        let is_service = experiment.service().is_some();
        match (agents, self.target) {
            (Some(_), Location::Sim) => refusals.push(CommandError::refusal(
                "agents send real requests, and the target is `sim`",
                "remove --agents and --in-cluster, or use --target local or kind",
            )),
            (Some(_), _) if experiment.plugin_requests().is_some() => refusals.push(CommandError::refusal(
                format!("{name}: agents cannot send the HTTP load of functions, because this process compares its responses"),
                "remove --agents and --in-cluster",
            )),
            (Some(agents), Location::Local) if agents.in_cluster && !is_service => {
                refusals.push(CommandError::refusal(
                    format!(
                        "--in-cluster needs a cluster, and `{}` does not run on one",
                        experiment.name
                    ),
                    "add --target kind; --agents N alone sends from N processes of this machine",
                ));
            }
            _ => {}
        }
        if self.flags.attach && is_service {
            let problem = "--attach is for Tally's platform, and a file tests a service of your own";
            refusals.push(CommandError::refusal(problem, "leave it out"));
        }
        if !experiment.policies().is_empty() {
            let policy = experiment.platform().scaler;
            output.note(&format!(
                "{name}: `{policy}` drives; the `policies` of [platform] are compared by `tally sim`"
            ));
        }
        refusals
    }

    /// Parses the arms, and adds the experiment's own settings as an arm unless the list `is_complete`. Also returns
    /// whether any arm uses a live autoscaler.
    fn arms(
        &self,
        names: &[String],
        is_complete: bool,
        experiment: &Experiment,
        output: &Output,
    ) -> Result<(Vec<Arm>, bool), CommandError> {
        if self.flags.attach {
            return Err(CommandError::refusal(
                "a comparison needs a platform for each arm",
                "leave out --attach: every trial of every arm gets a platform of its own",
            ));
        }
        let named_arms = Arm::parse_all(names, experiment, &|text| arms::parse(text, self.target.name()))
            .map_err(CommandError::Several)?;
        let on_cluster = named_arms.iter().filter(|arm| !arm.is_simulated);
        self.cluster_arms
            .borrow_mut()
            .extend(on_cluster.map(|arm| deploy::Arm::of_label(&arm.label)));

        let has_live_autoscaler = named_arms.iter().any(arms::uses_live_hpa);
        let all_arms = if is_complete {
            named_arms
        } else {
            arms::with_experiment_arm(named_arms, experiment)
        };
        Ok((
            arms::make_comparable(all_arms, experiment, output),
            has_live_autoscaler,
        ))
    }

    /// With `--attach`, the overrides that adapt experiments to the shared pool of a plain `tally up`, so that their
    /// records name the pool that they ran on. There are none if an experiment explicitly asks for another pool.
    fn changes(
        &self,
        experiments: &[(String, Experiment)],
        overrides: &[(String, String)],
        output: &Output,
    ) -> Vec<(String, String)> {
        let shared = PlatformConfig::shared_pool();
        let asks_for_another_pool = experiments.iter().any(|(text, experiment)| {
            let is_stated = |key: &str| states_key(text, overrides, "platform", key);
            (is_stated("pools") || is_stated("slots"))
                && (experiment.platform().pools, experiment.platform().slots) != (shared.pools, shared.slots)
        });
        if !self.flags.attach || asks_for_another_pool {
            return Vec::new();
        }
        let platforms: Vec<_> = experiments
            .iter()
            .map(|(_, experiment)| experiment.platform())
            .collect();
        let mut changes = changes_for_shared_pool(&platforms);
        if changes.is_empty() {
            return changes;
        }
        output.note(&format!(
            "this run uses the settings of the running platform, as if with {}",
            set_flags(&changes).join(" ")
        ));

        // A change applies to every file, so it takes the longest drain and shortens none.
        if experiments
            .iter()
            .any(|(_, experiment)| drain_on_shared_pool(experiment) > experiment.phases.drain)
        {
            let longest = experiments
                .iter()
                .map(|(_, experiment)| drain_on_shared_pool(experiment))
                .max();
            let seconds = longest.unwrap_or_default().as_nanos().div_ceil(1_000_000_000);
            output.note(&format!(
                "it drains for up to {seconds} s, because a shared pool waits four times `task_timeout` for a silent member"
            ));
            changes.push(("phases.drain".to_owned(), format!("{seconds}s")));
        }
        changes
    }

    fn preview(&self) -> Arc<dyn Launcher> {
        let flags = deploy::Flags {
            context: self.flags.cluster.context.clone(),
            gateway: self.flags.cluster.gateway,
            // A dry run changes nothing, so it may name any context.
            any_context: true,
        };
        let cluster = deploy::resolve(&self.flags.target, &flags, self.bundle)
            .ok()
            .flatten();
        Arc::new(Platform {
            attach: self.flags.attach,
            cluster: cluster.map(|cluster| (cluster, deploy::Arm::Own)),
            ..Platform::at(self.target)
        })
    }

    fn prepare(&self, settings: &mut Settings, output: &Output) -> Result<(), CommandError> {
        let RunFlags {
            target,
            attach,
            cluster,
        } = self.flags;
        let mut platform = Platform {
            attach: *attach,
            runs_dir: Some(settings.runs_dir.clone()),
            ..Platform::at(self.target)
        };
        if matches!(self.target, Location::Kind | Location::Kube) {
            let installed =
                install_for_runs(self.bundle, target, cluster, &self.cluster_arms.borrow(), output)?;
            platform.cluster = Some((self.cluster.get_or_init(|| installed).clone(), deploy::Arm::Own));
        }
        settings.changes.extend(cluster.flags());
        if *attach {
            settings.changes.push("--attach".to_owned());
        }
        settings.plugin_launcher = Some(Arc::new(platform));
        Ok(())
    }

    fn finish(&self, output: &Output) {
        if let Some(cluster) = self.cluster.get() {
            output.note(&cleanup_hint(cluster));
        }
    }
}
