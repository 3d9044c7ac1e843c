//! What a topic that kills a node needs of its target, and how its trials decide the exit code.

use tally_config::{Expectation, Metric, MetricRef, When};
use tally_output::{CommandError, Exit};
use tally_platform_target::Location;
use tally_platform_target::deploy::{ClusterTarget, LOST_NODE_WORKERS, kind_workers};
use tally_reports::{Arm, Claim, ClaimSubject};
use tally_runner::comparison::ComparisonPlan;
use tally_runner::run::verdict;

use super::Topic;

/// Refuses such a topic on another target than kind, and beside other topics.
pub(crate) fn check_selection(topics: &[&Topic], target: Location) -> Result<(), CommandError> {
    let Some(Topic { name, .. }) = topics.iter().find(|topic| topic.loses_node()) else {
        return Ok(());
    };
    let problem = if target != Location::Kind {
        "kills a node, which Tally can do only on kind"
    } else if topics.len() > 1 {
        "runs alone, because it needs a larger cluster than the others"
    } else {
        return Ok(());
    };
    Err(CommandError::refusal(
        format!("the topic `{name}` {problem}"),
        format!("run `TALLY_KIND_CLUSTER=tally-ha tally evaluate --target kind --only {name}`"),
    ))
}

/// Refuses a cluster with too few workers, before anything is changed on it. `command` is that of this evaluation.
pub(crate) fn check_cluster(cluster: &ClusterTarget, command: &str) -> Result<(), CommandError> {
    let name = cluster.kind_cluster.as_deref().unwrap_or_default();
    let Some(workers) = kind_workers(name).filter(|workers| *workers < LOST_NODE_WORKERS) else {
        return Ok(());
    };
    let problem = format!(
        "losing a node needs {LOST_NODE_WORKERS} worker nodes, and the kind cluster {name} has {workers}"
    );
    let help = format!(
        "this creates another cluster: `TALLY_KIND_WORKERS={LOST_NODE_WORKERS} TALLY_KIND_CLUSTER={name}-ha {command}`"
    );
    Err(CommandError::environment(problem).with_help(help.as_str()))
}

/// The worst exit code of the trials, not counting that the baseline was slow or unavailable without its node.
pub(super) fn worst_exit(plan: &ComparisonPlan, arms: &[Arm]) -> Exit {
    let excused = expectations_about_availability(plan);
    let mut worst = Exit::Pass;
    for (index, arm) in arms.iter().enumerate() {
        let excused = if index == 0 { &excused[..] } else { &[] };
        for report in arm.runs.iter().map(|run| &run.report) {
            let recorded = Exit::ALL.into_iter().find(|exit| exit.code() == report.exit_code);
            worst = worst.worse(exit_without(
                excused,
                recorded.unwrap_or(Exit::Bug),
                &report.claims,
            ));
            if report.trials.iter().any(|trial| !trial.validity().is_valid()) {
                worst = worst.worse(Exit::Inconclusive);
            }
        }
    }
    worst
}

/// The exit code of a run if it had not had the `excused` expectations.
fn exit_without(excused: &[String], recorded: Exit, claims: &[Claim]) -> Exit {
    // Something other than a claim decided it.
    if verdict(claims) != recorded {
        return recorded;
    }
    let is_excused =
        |claim: &Claim| claim.subject == ClaimSubject::Expectation && excused.contains(&claim.name);
    verdict(claims.iter().filter(|claim| !is_excused(claim)))
}

/// The expectations about only latency and success rate, other than preconditions, by the text that identifies them.
fn expectations_about_availability(plan: &ComparisonPlan) -> Vec<String> {
    let is_about_availability = |expectation: &&Expectation| {
        let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
        expectation.when != When::Before
            && metrics.all(|metric| matches!(metric, Metric::Latency | Metric::SuccessRate))
    };
    let experiments = plan.first_experiment().into_iter();
    let expectations = experiments.flat_map(|experiment| &experiment.expectations);
    expectations
        .filter(is_about_availability)
        .map(Expectation::text)
        .collect()
}

#[cfg(test)]
mod tests {
    use tally_platform_reports::Venue;
    use tally_reports::{ClaimState, Reason};

    use super::*;
    use crate::evaluation::TOPICS;

    #[test]
    fn the_baseline_may_be_slow_and_unavailable_but_nothing_else() {
        let topic = TOPICS.iter().find(|topic| topic.loses_node()).unwrap();
        let excused = expectations_about_availability(&topic.plan(Venue::Cluster, None).unwrap());
        assert_eq!(
            excused,
            ["success_rate >= 90%", "p99(latency) < 15s", "max(latency) < 30s"]
        );

        let claim = |subject, state| Claim::new(subject, state, "");
        let slow = claim(ClaimSubject::Expectation, ClaimState::Violated(Reason::Missed)).named(&excused[2]);
        let lost = claim(ClaimSubject::Checker, ClaimState::Violated(Reason::Unsafe));
        let no_kill = claim(ClaimSubject::Fault, ClaimState::Unknown(Reason::FaultUnconfirmed));
        for (other, recorded, expected) in [
            (None, Exit::Fail, Exit::Pass),
            (Some(lost), Exit::Unsafe, Exit::Unsafe),
            (Some(no_kill), Exit::Fail, Exit::Inconclusive),
            (None, Exit::Bug, Exit::Bug),
        ] {
            let claims: Vec<Claim> = other.into_iter().chain([slow.clone()]).collect();
            assert_eq!(exit_without(&excused, recorded, &claims), expected);
            assert_eq!(exit_without(&[], recorded, &claims), recorded);
        }
    }
}
