//! Refuses settings that have no effect on the chosen target, by name.

use std::time::Duration;

use tally_config::Experiment;
use tally_model::{Limits, PlatformConfig, Scaler, Scaling};
use tally_platform_config::PlatformExperiment;
use tally_platform_config::{CLUSTER_ONLY, LOCAL_ONLY, MemberSelector, calls_modules};

use tally_output::CommandError;
use tally_platform_target::{Location, own_policy};

pub(crate) const NO_SIMULATED_FUNCTIONS: &str = "the modules of functions do not run in virtual time";

/// How many function pods fit into the memory quota of deploy/base/quotas.yaml.
const MAX_FUNCTION_PODS: usize = 62;

/// Refuses experiments that `tally sim` cannot run as they are written.
pub(crate) fn check_for_simulation<'a>(
    experiments: impl IntoIterator<Item = &'a Experiment>,
) -> Result<(), CommandError> {
    CommandError::if_any(experiments.into_iter().flat_map(|experiment| {
        let all = comparison_refusal(experiment)
            .into_iter()
            .chain(refusals(experiment, Location::Sim));
        all.map(|refusal| refusal.context(&experiment.name))
    }))
}

fn comparison_refusal(experiment: &Experiment) -> Option<CommandError> {
    let compare = experiment.compare.as_ref()?;
    Some(CommandError::refusal(
        format!(
            "the arms {} of [compare] are not run here",
            compare.arms.join(", ")
        ),
        "run them with `tally run FILE`; add `--target sim` for virtual time",
    ))
}

/// The settings and faults of an experiment that have no effect on `target`.
pub(crate) fn refusals(experiment: &Experiment, target: Location) -> Vec<CommandError> {
    let mut unsupported = Vec::new();
    if let Some(service) = experiment.service() {
        let problem = match target {
            Location::Local => None,
            Location::Sim => Some(
                "only Tally's own platform can run in virtual time, not a service of your own".to_owned(),
            ),
            Location::Kind | Location::Kube => Some(format!(
                "{} runs where its file says, not on --target {}",
                service.kind().noun,
                target.name()
            )),
        };
        if let Some(problem) = problem {
            unsupported.push(CommandError::refusal(
                problem,
                "run it with `tally run`, without --target",
            ));
        }
        return unsupported;
    }

    if target == Location::Local && experiment.platform().scaling.spares > Some(0) {
        unsupported.push(CommandError::refusal(
            "`spares` of [platform] are pods, and local processes start at once",
            "run it with --set platform.spares=0, or with --target kind or sim",
        ));
    }
    if target != Location::Local {
        unsupported.extend(local_only_fault_refusals(experiment));
    }

    match target {
        Location::Local | Location::Sim => {
            unsupported.extend(cluster_only_fault_refusals(experiment));
            if let Err(problem) = own_policy::program(experiment.platform()) {
                let help = "`scaler` names a program from the folder that you are in, such as ./mine.py";
                unsupported.push(CommandError::refusal(problem, help));
            }
        }
        Location::Kind | Location::Kube => {
            if target == Location::Kind {
                unsupported.extend(pod_quota_refusal(experiment.platform()));
            }
            if let Some(program) = &experiment.platform().scaling.program {
                unsupported.push(CommandError::refusal(
                    format!("{program} runs on this machine, and the platform's pods do not"),
                    "run it without --target, or in virtual time with --target sim",
                ));
            }
        }
    }

    if target == Location::Sim {
        unsupported.extend(http_limit_refusals(&experiment.platform().limits));
        if experiment.plugin_requests().is_some() {
            unsupported.push(CommandError::refusal(
                "a load sends `request`, and nothing goes over HTTP in virtual time",
                "run it with `tally run`, locally or with --target kind",
            ));
        } else if calls_modules(experiment) {
            let help = "run it with `tally run`, or give each function a service time: `{ mean = \"20ms\" }`";
            unsupported.push(CommandError::refusal(NO_SIMULATED_FUNCTIONS, help));
        }
    } else {
        unsupported.extend(cpu_count_refusal(&experiment.platform().scaling));
    }
    unsupported
}

/// With a pool of workers for each function, refuses more initial pods than the quota admits: they would never start.
fn pod_quota_refusal(platform: &PlatformConfig) -> Option<CommandError> {
    let functions = platform.function_layers.len();
    let sets = match platform.scaler {
        Scaler::Fixed(sets) => sets,
        _ => platform.bounds.min,
    };
    let spares = platform.scaling.spares.unwrap_or(0) as usize;
    let pods = functions * (sets * platform.members_per_set()) as usize + spares;
    (pods > MAX_FUNCTION_PODS).then(|| {
        let problem = format!(
            "{functions} functions would start with {pods} pods, and kind has room for {MAX_FUNCTION_PODS}"
        );
        let help = "start with fewer sets (`min`, `fixed-N`) or replicas, or run it with --target sim";
        CommandError::refusal(problem, help)
    })
}

/// Faults that exist only on this machine.
fn local_only_fault_refusals(experiment: &Experiment) -> impl Iterator<Item = CommandError> {
    let faults = experiment.faults.iter();
    let faults = faults.filter(|fault| LOCAL_ONLY.contains(&fault.kind.info().needs));
    faults.map(|fault| {
        let (name, kind) = (&fault.name, fault.kind.name());
        CommandError::refusal(
            format!("fault `{name}` is of kind `{kind}`, which needs a platform on this machine"),
            "run it with `tally run`, without --target",
        )
    })
}

/// Faults that exist only on a cluster.
fn cluster_only_fault_refusals(experiment: &Experiment) -> impl Iterator<Item = CommandError> {
    experiment.faults.iter().filter_map(|fault| {
        let what = match MemberSelector::of(&fault.selector).and_then(|members| members.part) {
            Some(part) => format!("a separate {part}"),
            None if CLUSTER_ONLY.contains(&fault.kind.info().needs) => {
                format!("kind `{}`", fault.kind.name())
            }
            None => return None,
        };
        Some(CommandError::refusal(
            format!("fault `{}` needs {what}, which is only on a cluster", fault.name),
            "run it with --target kind",
        ))
    })
}

/// Settings of the simulated machine, which have no effect on a real one.
fn cpu_count_refusal(scaling: &Scaling) -> Option<CommandError> {
    scaling.processors.map(|count| {
        CommandError::refusal(
            format!("`cpus = {count}` of [platform] is about virtual time, and this machine has its own"),
            "leave it out, or run it with --target sim",
        )
    })
}

/// Limits on connections and HTTP requests, which virtual time does not have.
fn http_limit_refusals(limits: &Limits) -> Vec<CommandError> {
    let default = Limits::default();
    let bytes = |bytes: usize| format!("{bytes}B");
    let number = |number: usize| number.to_string();
    let millis = |wait: Duration| format!("{}ms", wait.as_millis());

    // Each row has a key, its configured value and its default.
    let all = [
        ("body", bytes(limits.body), bytes(default.body)),
        ("headers", bytes(limits.headers), bytes(default.headers)),
        (
            "connections",
            number(limits.connections),
            number(default.connections),
        ),
        (
            "head_timeout",
            millis(limits.head_timeout),
            millis(default.head_timeout),
        ),
        (
            "body_timeout",
            millis(limits.body_timeout),
            millis(default.body_timeout),
        ),
        (
            "idle_timeout",
            millis(limits.idle_timeout),
            millis(default.idle_timeout),
        ),
        ("wait", millis(limits.wait), millis(default.wait)),
    ];

    let changed = all
        .into_iter()
        .filter(|(_, configured, default)| configured != default);
    changed
        .map(|(key, _, default)| {
            CommandError::refusal(
                format!("`{key}` of [platform] has no effect in virtual time, where nothing goes over HTTP"),
                format!("leave it out, or run it as if it were: --set platform.{key}={default}"),
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn experiment_with(lines: &str) -> Experiment {
        let text = format!(
            "version = 1\nname = \"x\"\ntrials = 6\nphases = {{ measure = \"9s\", drain = \"60s\" }}\n{lines}\n\
             [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"9/s\"\nexpr = {{ kind = \"flat\" }}\n"
        );
        tally_config::parse(&text, tally_platform_config::format())
            .unwrap_or_else(|problems| panic!("{problems:#?}"))
    }

    /// Each setting is refused, with a remedy that can be typed, on the targets where it has no effect, and accepted on the
    /// others.
    #[test]
    fn unsupported_settings_are_rejected_by_name() {
        let everywhere = [Location::Local, Location::Sim, Location::Kind, Location::Kube];
        for (lines, named, unsupported_on) in [
            ("", "", &[][..]),
            ("[platform]\nconnections = 9", "`connections`", &[Location::Sim]),
            ("[platform]\nbody = \"2KiB\"", "`body`", &[Location::Sim]),
            (
                "[platform]\nidle_timeout = \"1s\"",
                "`idle_timeout`",
                &[Location::Sim],
            ),
            (
                "[platform]\ncpus = 2",
                "`cpus",
                &[Location::Local, Location::Kind, Location::Kube],
            ),
            (
                "[[fault]]\nname = \"f\"\nkind = \"pod-delete\"\nrole = \"worker\"\nat = \"1s\"\nfor = \"1s\"",
                "fault `f`",
                &everywhere[..2],
            ),
            (
                "[[fault]]\nname = \"f\"\nkind = \"disk-full\"\nrole = \"control-plane\"\nat = \"1s\"\nfor = \"1s\"",
                "fault `f`",
                &everywhere[1..],
            ),
        ] {
            let experiment = experiment_with(lines);
            for target in everywhere {
                let refusals = refusals(&experiment, target);
                assert_eq!(
                    !refusals.is_empty(),
                    unsupported_on.contains(&target),
                    "{lines} on {target:?}: {refusals:?}"
                );
                assert!(
                    refusals.iter().all(|refusal| refusal.to_string().contains(named)),
                    "{refusals:?}"
                );
            }
        }
        let quotas = include_str!("../../../../deploy/base/quotas.yaml");
        assert!(quotas.contains(&format!("limits.memory: {MAX_FUNCTION_PODS}Gi")));
        for (functions, scaler, is_refused) in [
            (12, "threshold", false),
            (13, "threshold", true),
            (7, "fixed-2", true),
        ] {
            let declared: Vec<String> = (0..functions)
                .map(|n| format!("functions.f{n}.mean = '1s'"))
                .collect();
            let experiment = experiment_with(&format!(
                "[platform]\npools = 'per-function'\nscaler = '{scaler}'\n{}",
                declared.join("\n")
            ));
            assert_eq!(!refusals(&experiment, Location::Kind).is_empty(), is_refused);
        }
        let mut service = experiment_with("");
        service.target = tally_config::parse(
            "version = 1\nname = \"x\"\nphases = { measure = \"9s\" }\n[target]\nurl = \"http://127.0.0.1:1\"\n\
             [[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"9/s\"\nrequest = \"GET /\"\n", tally_platform_config::format())
        .unwrap()
        .target;
        let refused = everywhere.map(|target| !refusals(&service, target).is_empty());
        assert_eq!(refused, [false, true, true, true]);
        let compared = experiment_with("[compare]\narms = [\"hpa\", \"fixed-2\"]");
        assert!(
            comparison_refusal(&compared)
                .is_some_and(|refusal| refusal.to_string().contains("arms hpa, fixed-2"))
        );
        assert!(comparison_refusal(&experiment_with("")).is_none());
        let [refusal] =
            &http_limit_refusals(&experiment_with("[platform]\nconnections = 9").platform().limits)[..]
        else {
            panic!("one is changed");
        };
        let set = refusal
            .help()
            .unwrap()
            .rsplit_once("--set ")
            .and_then(|(_, set)| set.split_once('='));
        let (key, value) = set
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .unwrap();
        assert!(http_limit_refusals(&{
            let text = "version = 1\nname = \"x\"\nphases = { measure = \"9s\" }\n[platform]\nconnections = 9\n[[load]]\nname = \"l\"\n\
                        pattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"flat\" }\n";
            tally_config::parse_with(text, &[(key, value)], tally_platform_config::format()).unwrap().platform().limits
        })
        .is_empty());
    }
}
