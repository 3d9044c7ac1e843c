//! Scaling policies on the same arrivals: their scores per seed, and what follows from them.
//!
//! The seed is the unit: what a policy scored on the cases of one seed is combined first, then medians and intervals
//! are taken over the seeds.
//!
//! Policies are measured against the ideal: the policy `clairvoyant`, which knows all arrivals in advance.

mod report;

use serde::Serialize;
use tally_platform_history::elasticity::{Regret, Scores, gap_closed, regret};
use tally_reports::Estimate;
use tally_reports::unit::{self, list, plural};

pub use report::{policies_html, policies_text};

/// What a policy did with one seed of a case.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PolicyRun {
    pub seed: u64,
    /// The combined scores of all layers that had tasks.
    pub scores: Scores,
    /// Requests that were accepted and have no answer.
    pub unanswered: u64,
    /// Those of them that the platform was still working on; the others are lost.
    #[serde(default)]
    pub overdue: u64,
    /// Answers that differ from the reference evaluation.
    pub wrong: u64,
    /// Requests that were not accepted.
    pub refused: u64,
    /// Requests that ended for another reason than arithmetic, such as their deadline.
    pub failed: u64,
}

/// Sets over time, all layers together: seconds since the plan began, and a number that holds until the next.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Curves {
    /// Sets that serve.
    pub supply: Vec<(f64, f64)>,
    /// The fewest sets that would have met the objective.
    pub demand: Vec<(f64, f64)>,
}

/// One policy on one case.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PolicyArm {
    /// Its name.
    pub policy: String,
    /// Seed by seed, the same seeds in every arm.
    pub runs: Vec<PolicyRun>,
    /// Supply and demand with the first seed.
    pub curves: Curves,
}

/// One experiment, at one point of a sweep.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PolicyCase {
    /// Name of the experiment, and the point of the sweep.
    pub name: String,
    /// The title of the experiment.
    pub title: String,
    /// Its settings in words: objective, start delay.
    pub setting: String,
    /// One per policy, in the same order in every case.
    pub arms: Vec<PolicyArm>,
}

/// All results.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PolicyComparison {
    /// Format of this document: 1.
    pub schema_version: u32,
    /// The experiments; there is at least one.
    pub cases: Vec<PolicyCase>,
    /// The resources used, in words.
    pub effort: String,
    /// The command that repeats it.
    pub repro: String,
}

/// One policy in a table: one estimate per [`MEASURES`].
#[derive(Clone, Debug, PartialEq, Serialize)]
struct PolicyRow {
    policy: String,
    estimates: Vec<Estimate>,
}

/// A column.
#[derive(Debug)]
struct Measure {
    name: &'static str,
    /// What it is, for the page.
    meaning: &'static str,
    /// Computes the value from a policy's scores and the clairvoyant policy's; none if it needs those and there are none.
    compute: fn(&Scores, Option<&Scores>) -> Option<f64>,
}

/// Indices into [`MEASURES`] of a policy's main scores.
const MISSED: usize = 0;
const COST: usize = 1;
/// The cost divided by that of the clairvoyant policy.
const COST_RATIO: usize = 3;

/// The columns of every table, the two main scores first.
const MEASURES: [Measure; 11] = [
    Measure {
        name: "target missed, % of windows",
        meaning: "V: share of the 5 s windows with tasks in which more than 5 % of the tasks took longer than the objective; mean over layers and cases.",
        compute: |scores, _| Some(scores.violations),
    },
    Measure {
        name: "cost, set-seconds",
        meaning: "K: replica-seconds, which are how long sets existed, starting and ending ones included; sum over layers and cases.",
        compute: |scores, _| Some(scores.cost),
    },
    Measure {
        name: "missed more than the ideal, points",
        meaning: "Regret: the share of missed windows minus what the ideal, the policy `clairvoyant`, missed on the same seed; at least 0.",
        compute: |scores, ideal| Some(regret_against(scores, ideal?).violations),
    },
    Measure {
        name: "cost, times the ideal",
        meaning: "The cost divided by that of the ideal on the same seed.",
        compute: |scores, ideal| Some(regret_against(scores, ideal?).cost).filter(|ratio| ratio.is_finite()),
    },
    Measure {
        name: "sets missing, %",
        meaning: "SPEC accuracy, under-provisioned: sets that were missing as a share of those needed, averaged over time.",
        compute: |scores, _| Some(scores.elasticity.under_accuracy),
    },
    Measure {
        name: "excess sets, %",
        meaning: "SPEC accuracy, over-provisioned: sets beyond those needed as a share of those needed, averaged over time.",
        compute: |scores, _| Some(scores.elasticity.over_accuracy),
    },
    Measure {
        name: "time with too few, %",
        meaning: "SPEC timeshare, under-provisioned: the time with too few sets.",
        compute: |scores, _| Some(scores.elasticity.under_time),
    },
    Measure {
        name: "time with too many, %",
        meaning: "SPEC timeshare, over-provisioned: the time with too many sets.",
        compute: |scores, _| Some(scores.elasticity.over_time),
    },
    Measure {
        name: "instability, %",
        meaning: "SPEC instability: windows in which supply and demand did not move the same way.",
        compute: |scores, _| Some(scores.elasticity.instability),
    },
    Measure {
        name: "changes of direction",
        meaning: "How often the desired number changed direction; sum over layers and cases.",
        compute: |scores, _| Some(scores.flaps),
    },
    Measure {
        name: "p99 task latency, s",
        meaning: "From ready to answered; the maximum over layers and cases.",
        compute: |scores, _| Some(scores.p99),
    },
];

/// The reference policy that others are compared with.
const IDEAL_POLICY: &str = "clairvoyant";
/// The three configurations of the model of the HorizontalPodAutoscaler that are the baseline.
const BASELINES: [&str; 3] = ["hpa", "hpa-cpu80", "hpa-cpu50"];
/// The policies that know the plan in advance, so they cannot be used in practice.
const ORACLES: [&str; 2] = [IDEAL_POLICY, "static-optimum"];

fn regret_against(scores: &Scores, ideal: &Scores) -> Regret {
    regret((scores.violations, scores.cost), (ideal.violations, ideal.cost))
}

/// Scores per seed of each policy.
type PerSeed = Vec<(String, Vec<Scores>)>;

fn rows(policies: &PerSeed) -> Vec<PolicyRow> {
    let ideal = policies.iter().find(|(policy, _)| policy == IDEAL_POLICY);
    let row = |(policy, seeds): &(String, Vec<Scores>)| PolicyRow {
        policy: policy.clone(),
        estimates: MEASURES
            .iter()
            .map(|measure| {
                let value = |(index, scores): (usize, &Scores)| {
                    (measure.compute)(scores, ideal.and_then(|(_, seeds)| seeds.get(index)))
                };
                Estimate::of(seeds.iter().enumerate().map(value).collect())
            })
            .collect(),
    };
    policies.iter().map(row).collect()
}

impl PolicyCase {
    fn per_seed(&self) -> PerSeed {
        let scores = |arm: &PolicyArm| arm.runs.iter().map(|run| run.scores).collect();
        let arms = self.arms.iter();
        arms.map(|arm| (arm.policy.clone(), scores(arm))).collect()
    }

    /// The rows for this case alone.
    fn rows(&self) -> Vec<PolicyRow> {
        rows(&self.per_seed())
    }
}

impl PolicyComparison {
    /// The scores of all cases together, by seed.
    fn per_seed(&self) -> PerSeed {
        let cases: Vec<PerSeed> = self.cases.iter().map(PolicyCase::per_seed).collect();
        let Some(first) = cases.first() else {
            return Vec::new();
        };
        let combine = |arm: usize, seed: usize| {
            let scores_in = |case: &PerSeed| {
                let (_, seeds) = case.get(arm)?;
                seeds.get(seed).copied()
            };
            Scores::combine(&cases.iter().filter_map(scores_in).collect::<Vec<_>>())
        };
        let policy = |(arm, (policy, seeds)): (usize, &(String, Vec<Scores>))| {
            let seeds = (0..seeds.len()).map(|seed| combine(arm, seed)).collect();
            (policy.clone(), seeds)
        };
        first.iter().enumerate().map(policy).collect()
    }

    /// The rows over all cases.
    fn rows(&self) -> Vec<PolicyRow> {
        rows(&self.per_seed())
    }

    /// How many seeds each case ran with.
    fn seed_count(&self) -> usize {
        let arm = self.cases.first().and_then(|case| case.arms.first());
        arm.map_or(0, |arm| arm.runs.len())
    }

    /// Accepted requests without an answer, wrong answers, requests that were not accepted, and those that ended by their
    /// deadline.
    pub fn error_counts(&self) -> [u64; 4] {
        let arms = self.cases.iter().flat_map(|case| &case.arms);
        arms.flat_map(|arm| &arm.runs)
            .fold([0; 4], |[unanswered, wrong, refused, failed], run| {
                [
                    unanswered + run.unanswered,
                    wrong + run.wrong,
                    refused + run.refused,
                    failed + run.failed,
                ]
            })
    }

    /// What stands out, losses included; the numbers are those of the tables.
    fn sentences(&self) -> Vec<String> {
        let mut sentences = vec![format!(
            "{} in virtual time, {} each, {}.",
            plural(self.cases.len(), "experiment"),
            plural(self.seed_count(), "seed"),
            plural(self.cases.first().map_or(0, |case| case.arms.len()), "policy")
        )];
        let rows = self.rows();
        let runnable = rows.iter().filter(|row| !ORACLES.contains(&row.policy.as_str()));
        let scored = runnable.filter_map(|row| Some((row, row.median(MISSED)?)));
        if let Some((best, missed)) = scored.min_by(|(_, left), (_, right)| left.total_cmp(right)) {
            sentences.push(format!(
                "Of the policies that do not know the plan, {} missed the target least: in {} % of windows{}.{}",
                best.policy,
                unit::digits(missed),
                best.cost_clause(),
                best.median(COST_RATIO)
                    .map_or("", |_| " The ideal is the policy `clairvoyant`, which knows it.")
            ));
        }
        sentences.extend(self.gap_sentence("kalman", &rows));
        sentences.extend(self.identical_policies());
        let [unanswered, wrong, refused, failed] = self.error_counts();
        sentences.push(format!(
            "Accepted requests without an answer: {unanswered}. Wrong answers: {wrong}. Requests not accepted: {refused}. Past their deadline: {failed}."
        ));
        sentences
    }

    /// Which share of the gap between the best baseline and the ideal a policy closes, and every case in which it loses.
    fn gap_sentence(&self, policy: &str, rows: &[PolicyRow]) -> Option<String> {
        let missed = |rows: &[PolicyRow], name: &str| {
            let found = rows.iter().find(|row| row.policy == name);
            found.and_then(|row| row.median(MISSED))
        };
        let best_baseline = |rows: &[PolicyRow]| {
            let known = BASELINES
                .iter()
                .filter_map(|name| Some((*name, missed(rows, name)?)));
            known.min_by(|(_, left), (_, right)| left.total_cmp(right))
        };
        let policy_missed = missed(rows, policy)?;
        let ideal_missed = missed(rows, IDEAL_POLICY)?;
        let (name, baseline_missed) = best_baseline(rows)?;
        let closed_share = gap_closed(policy_missed, baseline_missed, ideal_missed)?;
        let losses: Vec<String> = self
            .cases
            .iter()
            .filter_map(|case| {
                let rows = case.rows();
                let policy_missed = missed(&rows, policy)?;
                let (name, baseline_missed) = best_baseline(&rows)?;
                (policy_missed > baseline_missed).then(|| {
                    let (policy_missed, baseline_missed) =
                        (unit::digits(policy_missed), unit::digits(baseline_missed));
                    format!(
                        "{} ({policy_missed} % of windows against {baseline_missed} % of {name})",
                        case.name
                    )
                })
            })
            .collect();
        let losses = if losses.is_empty() {
            "It loses to none of the three in any case.".to_owned()
        } else {
            format!("It loses in {}.", losses.join(", "))
        };
        let cost_clause = rows.iter().find(|row| row.policy == policy)?.cost_clause();
        Some(format!(
            "{policy} closes {} % of the gap between the best of three autoscaler configurations ({name}) and the ideal{cost_clause}. {losses}",
            unit::digits(closed_share * 100.0),
        ))
    }

    /// Policies that did the same in every run, and why.
    fn identical_policies(&self) -> Vec<String> {
        let policy_count = self.cases.first().map_or(0, |case| case.arms.len());
        let name = |arm: usize| self.cases[0].arms[arm].policy.as_str();
        let have_equal_runs = |arm: usize, other: usize| {
            let mut cases = self.cases.iter();
            cases.all(|case| case.arms[arm].runs == case.arms[other].runs)
        };
        let mut sentences = Vec::new();
        for arm in 0..policy_count {
            // A group of equal policies is reported once, at its first member.
            if (0..arm).any(|earlier| have_equal_runs(earlier, arm)) {
                continue;
            }
            let others: Vec<&str> = (arm + 1..policy_count)
                .filter(|other| have_equal_runs(arm, *other))
                .map(name)
                .collect();
            if others.is_empty() {
                continue;
            }
            let names = [&[name(arm)], &others[..]].concat();
            let reason = if names.contains(&"keda") && names.contains(&"hpa") {
                "KEDA decides between no set and one, and leaves the rest to the autoscaler that `hpa` models; no layer went to zero here"
            } else {
                "they chose the same number of sets in every run"
            };
            sentences.push(format!("{} have equal rows: {reason}.", list(&names)));
        }
        sentences
    }
}

impl PolicyRow {
    /// The median over the seeds.
    fn median(&self, measure: usize) -> Option<f64> {
        self.estimates.get(measure)?.median
    }

    /// `, at 6.3 times the cost of the ideal`; without the ideal the cost itself.
    fn cost_clause(&self) -> String {
        match (self.median(COST_RATIO), self.median(COST)) {
            (Some(ratio), _) => format!(", at {} times the cost of the ideal", unit::digits(ratio)),
            (None, Some(cost)) => format!(", at a cost of {} set-seconds", unit::digits(cost)),
            (None, None) => String::new(),
        }
    }
}

#[cfg(test)]
mod tests;
