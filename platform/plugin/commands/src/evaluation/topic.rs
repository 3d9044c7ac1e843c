//! A topic of `tally evaluate`, and the experiments that it expands to.

use std::time::Duration;

use tally_config::Experiment;
use tally_model::sync_phase;
use tally_platform_cluster::timing_for_pods;
use tally_platform_config::PlatformExperiment as _;
use tally_platform_reports::{FurtherWait, OtherBaseline, Venue};
use tally_runner::comparison::{Arm, ComparisonPlan};
use tally_runner::run::seed;

/// An arm's label, and the values that it changes. On a cluster, a label such as `hpa-queue` or `highly-available` selects Kubernetes objects.
pub(super) type ArmSpec = (&'static str, &'static [(&'static str, &'static str)]);

/// An arm that sets this key is left out on local processes, which have no spares.
pub(super) const SPARES: &str = "platform.spares";

/// When the load `surge` of an experiment rises.
const SURGE_AT: Duration = Duration::from_secs(2);

/// One comparison of the evaluation.
#[derive(Debug)]
pub(crate) struct Topic {
    /// Its name on the command line.
    pub name: &'static str,
    pub(super) title: &'static str,
    pub(super) question: Question,
    /// The experiment, with the settings that all arms share.
    pub(super) source: fn() -> String,
    /// How the sentence with its result begins.
    pub(super) situation: &'static str,
    /// What the first arm is, in that sentence.
    pub(super) baseline: &'static str,
    /// The later arms that are baselines too.
    pub(super) other_baselines: &'static [OtherBaseline],
    /// The waits of later arms that the summary shows.
    pub(super) further_waits: &'static [FurtherWait],
    /// What is run.
    pub(super) description: &'static str,
    /// The arms on a cluster. With `None`, the topic is simulated on every target.
    pub(super) cluster_arms: Option<Arms>,
    /// The arms in the simulation and on local processes, where Kubernetes is modelled. With `None`, the topic needs a
    /// cluster.
    pub(super) modelled_arms: Option<Arms>,
    /// The default number of trials of each arm.
    pub(super) default_trials: u32,
    /// Keys of the comparison's numbers that the report shows.
    pub(super) metric_keys: &'static [&'static str],
    /// How many of them the summary shows.
    pub(super) metrics_in_summary: usize,
}

/// What a topic measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Question {
    Latency,
    /// Latency and cost under steady load.
    Cost,
    /// The same under changing load.
    Scaling,
    /// How soon pods are ordered, serve and are released.
    Reaction,
    /// What clients see of kills, and how soon they are repaired.
    Repair,
    /// The same, also for a member that hangs and one that lies.
    Recovery,
    /// The same again, with pods that start as slowly as on kind.
    Masking,
    /// What clients see when a node of a kind cluster dies.
    LostNode,
}

/// A topic's arms at one venue, with the text that introduces them in the report.
#[derive(Debug)]
pub(crate) struct Arms {
    /// The tuned baseline, the platform's arm of the summary, then the others.
    pub(super) all: &'static [ArmSpec],
    pub(super) description: &'static str,
}

impl Topic {
    /// Whether its faults are compared one by one.
    pub(super) fn is_recovery(&self) -> bool {
        matches!(
            self.question,
            Question::Repair | Question::Recovery | Question::Masking
        )
    }

    /// Whether its baseline is expected to give wrong answers.
    pub(super) fn has_liar(&self) -> bool {
        matches!(self.question, Question::Recovery | Question::Masking)
    }

    /// Whether it kills a node. It then needs a kind cluster of its own, and runs only if it is asked for alone.
    pub(crate) fn loses_node(&self) -> bool {
        self.question == Question::LostNode
    }

    pub(super) fn plots_cost(&self) -> bool {
        matches!(self.question, Question::Cost | Question::Scaling)
    }

    /// Where it runs in an evaluation on `requested_venue`.
    pub(super) const fn venue(&self, requested_venue: Venue) -> Venue {
        if self.cluster_arms.is_some() {
            requested_venue
        } else {
            Venue::Simulation
        }
    }

    /// Its arms at `venue`, or `None` if it cannot run there.
    pub(crate) const fn arms(&self, venue: Venue) -> Option<&Arms> {
        match (venue, &self.cluster_arms) {
            (Venue::Cluster, Some(arms)) => Some(arms),
            _ => self.modelled_arms.as_ref(),
        }
    }

    pub(super) fn describe_method(&self, venue: Venue) -> String {
        format!(
            "{} {}",
            self.description,
            self.arms(venue).map_or("", |arms| arms.description)
        )
    }

    /// The experiment of every arm and pair.
    pub(super) fn plan(&self, requested_venue: Venue, trials: Option<u32>) -> Result<ComparisonPlan, String> {
        let venue = self.venue(requested_venue);
        let base_experiment = self.parse(&[])?;
        let mut plan = ComparisonPlan {
            source: (self.source)(),
            experiments: Vec::new(),
            arms: Vec::new(),
            gates: Vec::new(),
            spare_pairs: 0,
        };

        for (label, changes) in self.arms(venue).into_iter().flat_map(|arms| arms.all) {
            if venue == Venue::Processes && changes.iter().any(|(key, _)| *key == SPARES) {
                continue;
            }
            let mut changes: Vec<_> = changes.iter().map(|(key, value)| change(key, value)).collect();
            if venue == Venue::Simulation {
                // The machine whose costs were fitted to a kind cluster.
                changes.push(change("platform.cpus", 2));
                if matches!(
                    self.question,
                    Question::Reaction | Question::Repair | Question::Masking
                ) {
                    // The start of a pod on kind, fitted to the topic `burst`. The topics of the other questions were
                    // tuned and released without it.
                    changes.push(change("platform.start_delay", "2s"));
                }
                if matches!(self.question, Question::Repair | Question::Masking) {
                    // A wait that ends with a timer must be as long as on a cluster.
                    changes.extend(timeouts_of_pods(&base_experiment));
                }
            }

            let pairs = (0..trials.unwrap_or(self.default_trials)).map(|pair| {
                self.parse(
                    &[
                        changes.clone(),
                        self.changes_of_pair(&base_experiment, venue, pair),
                    ]
                    .concat(),
                )
            });
            plan.experiments.push(pairs.collect::<Result<_, _>>()?);
            plan.arms.push(Arm {
                label: (*label).to_owned(),
                changes,
                is_simulated: venue != requested_venue,
            });
        }
        Ok(plan)
    }

    fn changes_of_pair(
        &self,
        base_experiment: &Experiment,
        venue: Venue,
        pair: u32,
    ) -> Vec<(String, String)> {
        let seed = seed(base_experiment.seed, pair);
        let mut changes = vec![change("seed", seed), change("trials", 1)];

        // The other venues delay the whole load by a part of the HPA's sync period. Here the surge moves instead.
        if venue == Venue::Processes && matches!(self.question, Question::Scaling | Question::Reaction) {
            let period = base_experiment.platform().scaling.hpa.period;
            let times = [
                ("load.surge.at", SURGE_AT + sync_phase(period, seed)),
                ("phases.measure", base_experiment.phases.measure + period),
            ];
            changes.extend(times.map(|(key, time)| change(key, format!("{}ms", time.as_millis()))));
        }
        changes
    }

    fn parse(&self, changes: &[(String, String)]) -> Result<Experiment, String> {
        tally_platform_config::parse_live(&(self.source)(), changes, tally_platform_config::format()).map_err(
            |problems| {
                let messages: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
                format!("{}: {}", self.name, messages.join("; "))
            },
        )
    }
}

/// The changes that a cluster makes to the timeouts of `experiment`.
fn timeouts_of_pods(experiment: &Experiment) -> Vec<(String, String)> {
    let platform = experiment.platform();
    let (_, timeouts) = timing_for_pods(platform.timing, &platform.stated_timeouts);
    timeouts
        .into_iter()
        .map(|(key, timeout)| change(&format!("platform.{key}"), format!("{}ms", timeout.as_millis())))
        .collect()
}

fn change(key: &str, value: impl std::fmt::Display) -> (String, String) {
    (key.to_owned(), value.to_string())
}
