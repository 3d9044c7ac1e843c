//! Parses the arms of a comparison on the platform, as in `--against hpa,protocol=none`.
//!
//! Each arm becomes a label and overrides of the experiment's settings. The predefined baselines stand for ordinary
//! Kubernetes, with plain pods: workers that no replicas check.

use tally_config::Experiment;
use tally_model::{Protocol, Scaler};
use tally_output::{CommandError, Output};
use tally_platform_config::PlatformExperiment;
use tally_platform_target::Location;
use tally_runner::comparison::Arm;

/// A named baseline that is not a scaler.
struct Baseline {
    name: &'static str,
    /// Values of the experiment that it changes, as for `--set`. Baselines are plain pods.
    changes: &'static [(&'static str, &'static str)],
    /// For arms that need a cluster: which objects they use, and what to use instead elsewhere.
    cluster: Option<ClusterRequirement>,
    /// The reason why other arms have no replicas unless they ask for them; none if they may have them.
    unreplicated_reason: Option<&'static str>,
}

/// The parts of the error message for a baseline that is run without the cluster that it needs.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ClusterRequirement {
    description: &'static str,
    alternative: &'static str,
}

const HPA: ClusterRequirement = ClusterRequirement {
    description: "a live HorizontalPodAutoscaler",
    alternative: "or compare with `hpa`, its model",
};
const HPA_UNREPLICATED_REASON: &str = "the pods of a live HorizontalPodAutoscaler have no replicas";
const PLAIN_PODS: (&str, &str) = ("platform.protocol", "none");
/// Plain pods that a live autoscaler scales. The platform's own policy is only recorded.
const DEPLOYMENT_CHANGES: &[(&str, &str)] = &[PLAIN_PODS, ("platform.scaler", "fixed-1")];

const BASELINES: [Baseline; 4] = [
    Baseline {
        name: "hpa-cpu",
        changes: DEPLOYMENT_CHANGES,
        cluster: Some(HPA),
        unreplicated_reason: Some(HPA_UNREPLICATED_REASON),
    },
    Baseline {
        name: "hpa-queue",
        changes: DEPLOYMENT_CHANGES,
        cluster: Some(HPA),
        unreplicated_reason: Some(HPA_UNREPLICATED_REASON),
    },
    Baseline {
        name: "kubelet",
        changes: DEPLOYMENT_CHANGES,
        cluster: Some(ClusterRequirement {
            description: "recovery by the kubelet's restarts",
            alternative: "nothing stands in for it here",
        }),
        unreplicated_reason: None,
    },
    Baseline {
        name: "whole",
        changes: &[PLAIN_PODS, ("platform.dispatch", "whole")],
        cluster: None,
        unreplicated_reason: Some("one worker computes a whole expression, without replicas"),
    },
];

/// `hpa` changes the scaler, `whole` and other baselines change several values, `protocol=none` changes that value,
/// `sim` runs the arm in virtual time, and `+` joins several. The values are checked later, with the experiment.
pub(crate) fn parse(text: &str, target: &str) -> Result<Arm, CommandError> {
    let label = text.trim().to_owned();
    if label.is_empty() || label.chars().count() > Arm::MAX_LABEL {
        let help = format!(
            "write names of 1 to {} characters, separated by commas: `--against hpa,fixed-4`",
            Arm::MAX_LABEL
        );
        return Err(CommandError::refusal(
            format!("`{}` is not an arm", label.escape_debug()),
            help,
        ));
    }
    let mut changes = Vec::new();
    let mut is_simulated = false;
    for part in label.split('+').map(str::trim) {
        if let Some(baseline) = baseline(part) {
            baseline.check_target(target)?;
            let changed = baseline.changes.iter();
            changes.extend(changed.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
            continue;
        }
        if part == Location::Sim.name() {
            is_simulated = true;
            continue;
        }
        changes.push(match part.split_once('=') {
            Some((key, value)) => (format!("platform.{}", key.trim()), value.trim().to_owned()),
            None => ("platform.scaler".to_owned(), part.to_owned()),
        });
    }
    Ok(Arm {
        label,
        changes,
        is_simulated,
    })
}

/// Removes replicas, unless the arm itself names a protocol.
fn without_replicas(mut arm: Arm) -> Arm {
    let (key, value) = PLAIN_PODS;
    if arm.changes.iter().all(|(changed, _)| changed != key) {
        arm.changes.push((key.to_owned(), value.to_owned()));
    }
    arm
}

/// Gives the `kubelet` arm as many pods as the fixed policy of the experiment.
fn match_fixed_size(mut arm: Arm, scaler: Scaler) -> Arm {
    let is_kubelet = arm.label.split('+').any(|part| part.trim() == "kubelet");
    if is_kubelet && matches!(scaler, Scaler::Fixed(_)) {
        for (key, value) in &mut arm.changes {
            if key == "platform.scaler" {
                *value = scaler.to_string();
            }
        }
    }
    arm
}

/// The reason why other arms have no replicas, if this arm is a baseline of plain pods.
fn unreplicated_reason(arm: &Arm) -> Option<&'static str> {
    let parts = arm.label.split('+').map(str::trim);
    parts
        .filter_map(baseline)
        .find_map(|baseline| baseline.unreplicated_reason)
}

/// Whether a live HorizontalPodAutoscaler scales it.
pub(crate) fn uses_live_hpa(arm: &Arm) -> bool {
    let mut baselines = arm.label.split('+').map(str::trim).filter_map(baseline);
    baselines.any(|baseline| baseline.cluster == Some(HPA))
}

fn baseline(name: &str) -> Option<&'static Baseline> {
    BASELINES.iter().find(|baseline| baseline.name == name)
}

impl Baseline {
    /// Rejects an arm that cannot run on `target`.
    fn check_target(&self, target: &str) -> Result<(), CommandError> {
        match self.cluster {
            Some(ClusterRequirement {
                description,
                alternative,
            }) if !matches!(target, "kind" | "kube") => Err(CommandError::refusal(
                format!(
                    "arm `{}` is {description} and needs a cluster; the target is `{target}`",
                    self.name
                ),
                format!("run it with `--target kind`, {alternative}"),
            )),
            _ => Ok(()),
        }
    }
}

/// Adds the file's own settings, named after their scaler, unless they are among the arms.
pub(crate) fn with_experiment_arm(mut arms: Vec<Arm>, experiment: &Experiment) -> Vec<Arm> {
    let scaler = serde_json::to_value(experiment.platform().scaler).unwrap_or_default();
    let experiment_arm = Arm::unchanged(tally_platform_reports::scaler_name(&scaler));
    if arms.iter().all(|arm| arm.label != experiment_arm.label) {
        arms.push(experiment_arm);
    }
    arms
}

/// Makes arms comparable. `kubelet` keeps as many pods as the fixed policy beside it. Baselines are plain pods without
/// replicas, so beside them other arms have replicas only if they ask for them; otherwise the comparison would measure the
/// cost of replication.
pub(crate) fn make_comparable(arms: Vec<Arm>, experiment: &Experiment, output: &Output) -> Vec<Arm> {
    let resize = |arm| match_fixed_size(arm, experiment.platform().scaler);
    let arms: Vec<Arm> = arms.into_iter().map(resize).collect();
    if experiment.platform().protocol == Protocol::None {
        return arms;
    }
    let Some(reason) = arms.iter().find_map(unreplicated_reason) else {
        return arms;
    };
    output.note(&format!(
        "{reason}, so no arm has any here; an arm such as `threshold+protocol=pbft` does"
    ));
    arms.into_iter().map(without_replicas).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An experiment with more lines.
    fn experiment_with(lines: &str) -> Experiment {
        let text = format!(
            "version = 1\nname = \"x\"\ntrials = 6\nphases = {{ measure = \"9s\", drain = \"60s\" }}\n{lines}\n"
        );
        tally_config::parse(&text, tally_platform_config::format())
            .unwrap_or_else(|problems| panic!("{problems:#?}"))
    }

    const PLATFORM: &str =
        "[[load]]\nname = \"l\"\npattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"flat\" }";

    fn parse(list: &str, target: &str) -> Result<Vec<Arm>, Vec<String>> {
        let list: Vec<String> = list.split(',').map(str::to_owned).collect();
        let messages =
            |problems: Vec<CommandError>| problems.into_iter().map(|problem| problem.to_string()).collect();
        Arm::parse_all(&list, &experiment_with(PLATFORM), &|text| {
            super::parse(text, target)
        })
        .map_err(messages)
    }

    /// A name changes the scaler, `key=value` that key, and `+` joins several changes.
    #[test]
    fn arms_parse_into_experiment_overrides() {
        let arms = parse("hpa,protocol=none, fixed-4+replicas=7", "local").unwrap();
        let shown: Vec<String> = arms
            .iter()
            .map(|arm| {
                let changes = arm.changes.iter().map(|(key, value)| format!("{key}={value}"));
                format!("{}: {}", arm.label, changes.collect::<Vec<_>>().join(" "))
            })
            .collect();
        assert_eq!(
            shown,
            [
                "hpa: platform.scaler=hpa",
                "protocol=none: platform.protocol=none",
                "fixed-4+replicas=7: platform.scaler=fixed-4 platform.replicas=7",
            ]
        );
    }

    /// Arms that need a cluster are rejected without one, with the reason, and all problems are reported at once.
    #[test]
    fn every_problem_is_reported_at_once() {
        let problems = parse("hpa-cpu,,hpa,hpa,kubelet", "local").unwrap_err();
        assert_eq!(
            problems,
            [
                "arm `hpa-cpu` is a live HorizontalPodAutoscaler and needs a cluster; the target is `local`",
                "`` is not an arm",
                "arm `hpa` is named twice",
                "arm `kubelet` is recovery by the kubelet's restarts and needs a cluster; the target is `local`",
            ]
        );
        assert!(parse("hpa-cpu,hpa-queue", "kind").is_ok());
        let many: Vec<String> = (1..=21).map(|n| format!("fixed-{n}")).collect();
        assert!(parse(&many.join(","), "local").is_err());
    }

    /// Whole expressions need no cluster, and can be joined with a scaler or with virtual time.
    #[test]
    fn whole_arm_is_valid_on_every_target() {
        for target in ["local", "kind", "kube", "sim"] {
            let arms = parse("whole,kalman+whole,sim+whole", target).unwrap();
            let shown: Vec<String> = arms[0].changes.iter().map(|(k, v)| format!("{k}={v}")).collect();
            assert_eq!(shown, ["platform.protocol=none", "platform.dispatch=whole"]);
            assert!(arms.iter().all(|arm| arm.changes.ends_with(&arms[0].changes)));
            assert!(arms[2].is_simulated);
        }
    }

    /// Beside baselines of plain pods, only arms that name a protocol have replicas.
    #[test]
    fn an_arm_keeps_the_protocol_that_it_names() {
        let arms = parse("hpa-queue,kalman,kalman+protocol=vote", "kind").unwrap();
        let unreplicated: Vec<bool> = arms
            .iter()
            .map(|arm| unreplicated_reason(arm).is_some())
            .collect();
        assert_eq!(unreplicated, [true, false, false]);
        let all_unreplicated = |list: &str| {
            parse(list, "kind")
                .unwrap()
                .iter()
                .all(|arm| unreplicated_reason(arm).is_some())
        };
        assert!(all_unreplicated("hpa-cpu,whole,kalman + whole"));
        assert!(
            !all_unreplicated("kubelet"),
            "what it is compared with may have replicas"
        );
        let protocol = |arm: Arm| {
            let changes = without_replicas(arm).changes;
            let protocols = changes.into_iter().filter(|(key, _)| key == "platform.protocol");
            protocols.map(|(_, value)| value).collect::<Vec<_>>()
        };
        let protocols: Vec<_> = arms.into_iter().map(protocol).collect();
        assert_eq!(protocols, [["none"], ["none"], ["vote"]]);
    }

    /// The `kubelet` arm has as many pods as the policy beside it, if that is a fixed number.
    #[test]
    fn kubelet_arm_matches_the_size_of_a_fixed_policy() {
        let scaler = |own| {
            let kubelet = match_fixed_size(parse("kubelet", "kind").unwrap().remove(0), own);
            let scalers = kubelet
                .changes
                .into_iter()
                .filter(|(key, _)| key == "platform.scaler");
            scalers.map(|(_, value)| value).collect::<Vec<_>>()
        };
        assert_eq!(scaler(Scaler::Fixed(2)), ["fixed-2"]);
        assert_eq!(scaler(Scaler::Threshold), ["fixed-1"]);
        let other = parse("hpa", "kind").unwrap().remove(0);
        assert_eq!(match_fixed_size(other.clone(), Scaler::Fixed(2)), other);
    }
}
