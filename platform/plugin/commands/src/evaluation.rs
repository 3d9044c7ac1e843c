//! The evaluation: the platform beside its Kubernetes baselines under many functions, bursts, dependent expressions, scaling and faults.
//!
//! Each topic is an ordinary comparison. All of them are recorded below one directory, where a later call finds the trials that
//! are done.
//!
//! Some topics make a worker return wrong results (lie). The baseline has no replicas to mask that, so its wrong
//! answers are expected and do not decide the exit code.

mod functions;
pub(crate) mod lost_node;
mod merge;
mod topic;
mod topics;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tally_base::Cause;
use tally_commands::overwrite::{self, Kind};
use tally_config::{Expectation, Metric, MetricRef};
use tally_history::write_documents;
use tally_output::{CommandError, Exit, Output};
use tally_platform_reports::{
    Evaluation, EvaluationSection, Recovery, Venue, evaluation_html, evaluation_markdown, evaluation_metrics,
};
use tally_platform_target::Location;

use tally_runner::comparison::{
    ComparisonPlan, PAGE, count_finished_trials, link, resume_all, write_comparison,
};
use tally_runner::run::{Interrupt, Settings};
pub(crate) use topic::Topic;
pub(crate) use topics::{ALL, TOPICS, select};

/// A rough allowance for starting and stopping the pods of one trial.
const POD_OVERHEAD: Duration = Duration::from_secs(30);
/// What a trial that kills a node needs on top: a switch of the manifests, and the return of the node.
const LOST_NODE_OVERHEAD: Duration = Duration::from_secs(45);
/// The same as [`POD_OVERHEAD`] for local processes.
const PROCESS_OVERHEAD: Duration = Duration::from_secs(3);
/// A guess of how much faster than real time a simulated trial is run, recorded and checked.
const SIMULATION_SPEED: u32 = 100;

/// The comparisons of an evaluation, ready to run.
#[derive(Debug)]
pub(crate) struct Schedule {
    venue: Venue,
    /// Where the trials are recorded.
    root: PathBuf,
    plans: Vec<(&'static Topic, ComparisonPlan)>,
}

/// What is left of one topic.
#[derive(Debug)]
pub(crate) struct Remaining {
    /// The topic's name.
    pub topic: &'static str,
    /// Where it runs.
    pub venue: Venue,
    /// The labels of its arms, the baseline first.
    pub arms: Vec<String>,
    /// Trials of all arms together.
    pub trials: usize,
    /// Those of them that an earlier call finished.
    pub finished_trials: usize,
    /// A rough estimate for the others.
    pub estimated_time: Duration,
}

impl Schedule {
    /// `trials` of each arm of each topic, recorded below `runs_dir`.
    ///
    /// # Errors
    /// If the number of trials is not valid in an experiment.
    pub(crate) fn new(
        topics: &[&'static Topic],
        target: Location,
        trials: Option<u32>,
        runs_dir: &Path,
    ) -> Result<Self, String> {
        let plan = |topic: &&'static Topic| Ok((*topic, topic.plan(venue_of(target), trials)?));
        Ok(Self {
            venue: venue_of(target),
            root: runs_dir.join(format!("evaluation-{}", target.name())),
            plans: topics.iter().map(plan).collect::<Result<_, String>>()?,
        })
    }

    /// Where the trials are recorded.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Leaves out the topic with this name.
    pub(crate) fn skip(&mut self, name: &str) {
        self.plans.retain(|(topic, _)| topic.name != name);
    }

    /// What is left to run.
    pub(crate) fn remaining(&self) -> Vec<Remaining> {
        let remaining_of = |(topic, plan): &(&'static Topic, ComparisonPlan)| {
            let trials = plan.slots().len();
            let done = count_finished_trials(plan, &self.root);
            let load_duration = plan
                .first_experiment()
                .map_or(Duration::ZERO, |first| first.phases.warmup + first.phases.measure);
            let venue = topic.venue(self.venue);
            let per_trial = match venue {
                Venue::Simulation => load_duration / SIMULATION_SPEED,
                Venue::Processes => load_duration + PROCESS_OVERHEAD,
                Venue::Cluster if topic.loses_node() => load_duration + POD_OVERHEAD + LOST_NODE_OVERHEAD,
                Venue::Cluster => load_duration + POD_OVERHEAD,
            };
            Remaining {
                topic: topic.name,
                venue,
                arms: plan.arms.iter().map(|arm| arm.label.clone()).collect(),
                trials,
                finished_trials: done,
                estimated_time: per_trial * (trials - done) as u32,
            }
        };
        self.plans.iter().map(remaining_of).collect()
    }

    /// Runs the missing trials and compares the arms. There is no evaluation unless every topic has all its trials.
    pub(crate) fn run(
        &self,
        settings: &Settings,
        output_dir: &Path,
        interrupt: Interrupt,
        output: &Output,
    ) -> (Exit, Option<Vec<EvaluationSection>>) {
        let settings = Settings {
            runs_dir: self.root.clone(),
            ..settings.clone()
        };
        let estimates: Vec<Duration> = self.remaining().iter().map(|left| left.estimated_time).collect();

        let started = Instant::now();
        let mut exit = Exit::Pass;
        let mut sections = Vec::new();
        for (index, (topic, plan)) in self.plans.iter().enumerate() {
            let estimated_so_far: Duration = estimates[..index].iter().sum();
            let estimated_remaining: Duration = estimates[index..].iter().sum();
            // The topics so far show how far off the estimate is on this machine.
            let correction = if estimated_so_far.is_zero() {
                1.0
            } else {
                started.elapsed().div_duration_f64(estimated_so_far)
            };
            if !estimates[index].is_zero() {
                output.note(&format!(
                    "{}: {} left in all",
                    topic.title,
                    format_estimate(estimated_remaining.mul_f64(correction))
                ));
            }

            let result = resume_all(plan, &settings, interrupt, output);
            let worst = exit.worse(result.exit);
            let is_complete = count_finished_trials(plan, &self.root) == plan.slots().len();
            let is_usable = is_complete && !interrupt.is_set();
            let Some(directory) = result.directory.filter(|_| is_usable) else {
                // Only the finished comparison tells what is expected of the baseline from a violation.
                let may_be_expected = match result.exit {
                    Exit::Unsafe => topic.has_liar(),
                    Exit::Fail => topic.loses_node(),
                    _ => false,
                };
                let unfinished_exit = if may_be_expected {
                    exit.worse(interrupt.exit().unwrap_or(Exit::Inconclusive))
                } else {
                    worst
                };
                return (unfinished_exit.worse(Exit::Inconclusive), None);
            };

            match self.section(topic, plan, &directory, output_dir) {
                Ok(section) => {
                    exit = if result.exit == Exit::Unsafe && topic.has_liar() {
                        // The exit codes of a recovery do not count the wrong answers of a lying worker without replicas.
                        worst_recovery_exit(exit, &section)
                    } else if topic.loses_node() && matches!(result.exit, Exit::Fail | Exit::Inconclusive) {
                        exit.worse(lost_node::worst_exit(plan, &section.arms))
                    } else {
                        worst
                    };
                    sections.push(section);
                }
                Err(cause) => {
                    let error = CommandError::inconclusive(cause).context(topic.name);
                    return (worst.worse(output.report(error)), None);
                }
            }
        }
        (exit, Some(sections))
    }

    /// Compares the arms of the finished comparison in `directory`.
    fn section(
        &self,
        topic: &Topic,
        plan: &ComparisonPlan,
        directory: &Path,
        output_dir: &Path,
    ) -> Result<EvaluationSection, Cause> {
        let (mut comparison, arms) = write_comparison(&self.root, directory)?;
        // The evaluation's own metrics replace the general ones with the same key.
        for metric in evaluation_metrics(&arms, topic.metric_keys) {
            comparison.numbers.retain(|other| other.key != metric.key);
            comparison.numbers.push(metric);
        }

        // Each arm is compared with the first, which is the baseline.
        let compared_arms = if topic.is_recovery() {
            arms.get(1..).unwrap_or_default()
        } else {
            &[]
        };
        let broken_by_lies = expectations_about_wrong_answers(plan);
        let recoveries = compared_arms
            .iter()
            .map(|arm| Recovery::read(&arms[0], arm, &broken_by_lies));
        // If none of the selected topics is normally in the summary, each contributes its first number.
        let has_summary = self.plans.iter().any(|(topic, _)| topic.metrics_in_summary > 0);
        Ok(EvaluationSection {
            name: topic.name,
            title: topic.title,
            situation: topic.situation,
            baseline: topic.baseline,
            other_baselines: topic.other_baselines,
            further_waits: topic.further_waits,
            method: topic.describe_method(self.venue),
            venue: topic.venue(self.venue),
            plots_cost: topic.plots_cost(),
            metric_keys: topic.metric_keys,
            summary_metric_count: if has_summary { topic.metrics_in_summary } else { 1 },
            recoveries: recoveries.collect::<Result<_, _>>()?,
            comparison,
            arms,
            // Only a report that lies beside the trials links to their pages.
            page_link: if output_dir == self.root {
                link(output_dir, &directory.join(PAGE))
            } else {
                None
            },
        })
    }
}

/// The worst of `so_far` and the exit codes of the section's recoveries.
fn worst_recovery_exit(so_far: Exit, section: &EvaluationSection) -> Exit {
    let occurred = Exit::ALL.into_iter().filter(|exit| {
        section
            .recoveries
            .iter()
            .any(|arm| arm.exit_codes().contains(&exit.code()))
    });
    occurred.fold(so_far, Exit::worse)
}

/// The expectations that use the metric `wrong`, by the text that identifies them in reports.
fn expectations_about_wrong_answers(plan: &ComparisonPlan) -> Vec<String> {
    let uses_wrong = |expectation: &&Expectation| {
        let mut metrics = expectation.metrics().into_iter().flat_map(MetricRef::metrics);
        metrics.any(|metric| metric == Metric::Wrong)
    };
    let expectations = plan
        .first_experiment()
        .into_iter()
        .flat_map(|experiment| &experiment.expectations);
    expectations.filter(uses_wrong).map(Expectation::text).collect()
}

pub(crate) const fn venue_of(target: Location) -> Venue {
    match target {
        Location::Sim => Venue::Simulation,
        Location::Local => Venue::Processes,
        Location::Kind | Location::Kube => Venue::Cluster,
    }
}

/// Rounds up to whole minutes, as in `about 25 min`.
pub(crate) fn format_estimate(time: Duration) -> String {
    match time.as_secs().div_ceil(60) {
        minutes @ 0..60 => format!("about {} min", minutes.max(1)),
        minutes => format!("about {} h {} min", minutes / 60, minutes % 60),
    }
}

const REPORT_PAGE: &str = "evaluation.html";

/// Checks that writing the report would replace only files of an earlier evaluation on the same kind of target.
pub(crate) fn check_output_dir(
    topics: &[&Topic],
    venue: Venue,
    output_dir: &Path,
) -> Result<(), CommandError> {
    let charts = topics.iter().flat_map(|topic| {
        [
            (".svg", Kind::Chart),
            ("-arms.svg", Kind::Chart),
            ("-cost.svg", Kind::Chart),
            (".csv", Kind::Figures),
        ]
        .map(|(ending, kind)| (format!("{}{ending}", topic.name), kind))
    });
    let documents = [
        ("README.md".to_owned(), Kind::Evaluation),
        (REPORT_PAGE.to_owned(), Kind::Page),
    ];
    let files = charts.chain(documents);
    overwrite::check_documents(files.map(|(name, kind)| (output_dir.join(name), kind)))?;

    // A forgotten `--target` must not replace hours of measurements with a simulation.
    let earlier = std::fs::read_to_string(output_dir.join("README.md")).unwrap_or_default();
    if earlier.is_empty() || merge::has_title_of(venue, &earlier) {
        return Ok(());
    }
    Err(CommandError::refusal(
        format!(
            "{} has the report of another kind of target",
            output_dir.display()
        ),
        "check --target, choose another place with --out, or remove that report",
    ))
}

/// Writes the page, the Markdown and its charts; returns the path of the page. The Markdown keeps the other topics of an
/// earlier report.
///
/// # Errors
/// If a file cannot be written.
pub(crate) fn write_report_files(evaluation: &Evaluation, output_dir: &Path) -> Result<PathBuf, Cause> {
    let mut files = evaluation_markdown(evaluation)?;
    if let Some((name, text)) = files.iter_mut().find(|(name, _)| name == "README.md") {
        let path = output_dir.join(name);
        match std::fs::read_to_string(&path) {
            Ok(earlier) => *text = merge::keep_other_topics(text, &earlier),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("{}: {error}", path.display()).into()),
        }
    }
    files.push((REPORT_PAGE.to_owned(), evaluation_html(evaluation)?));
    for (name, text) in files {
        write_documents(output_dir, &[(&name, text)])?;
    }
    Ok(output_dir.join(REPORT_PAGE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lying_worker_excuses_only_the_expectation_about_wrong_answers() {
        let plan = TOPICS
            .iter()
            .find(|topic| topic.has_liar())
            .unwrap()
            .plan(Venue::Cluster, None)
            .unwrap();
        assert_eq!(
            expectations_about_wrong_answers(&plan),
            ["lost == 0 && wrong == 0 && conflicting == 0 && duplicated == 0"]
        );
    }
}
