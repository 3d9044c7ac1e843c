//! The results of a comparison, as its `results.json` stores them.

use serde::{Deserialize, Serialize};
use tally_history::Extra;

use crate::metric::{Difference, MetricResult};
use crate::statistics::Interval;
use crate::table::{Layout, Table, Text};
use crate::verdict::Verdict;
use crate::{phrase, row};

/// The most values shown for one expectation on one arm.
const MAX_SHOWN_VALUES: usize = 10;

/// A comparison of arms.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// `tally_history::SCHEMA_VERSION`.
    pub schema_version: u32,
    /// Name of the experiment.
    pub name: String,
    /// The title of the experiment and the labels of the arms.
    pub title: String,
    /// None for stored runs that are compared without gates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<ComparisonVerdict>,
    /// What was found, in plain sentences.
    pub sentences: Vec<String>,
    /// True if the arms are a user's services, and not the system of a plug-in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_service: bool,
    /// Whether trials are paired across arms.
    pub pairing: Pairing,
    /// The arms; the first is the baseline.
    pub arms: Vec<ArmResult>,
    /// The experiment's expectations, with their result on each arm.
    #[serde(default)]
    pub expectations: Vec<ExpectationResults>,
    /// The result of each gate on each arm but the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gates: Vec<GateResult>,
    /// The metrics.
    pub numbers: Vec<MetricResult>,
    /// Settings that differ between the arms: what is compared.
    pub settings: Vec<Differing>,
    /// Differences in the environment.
    pub environment: Vec<Differing>,
    /// What to know before trusting the numbers.
    pub notes: Vec<String>,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

/// The verdict of all trials and gates together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparisonVerdict {
    /// Its word: `PASS`.
    pub word: String,
    pub exit_code: u8,
}

/// Whether trials are paired across arms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Pairing {
    /// Trials of one pair had the same plan, and each plan ran once on each arm, or the arms were interleaved.
    Paired,
    /// The trials are independent samples.
    Unpaired,
}

/// One gate on one arm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GateResult {
    /// As written: `p99 > +10%`.
    pub fail_if: String,
    /// The label of the arm.
    pub arm: String,
    /// Whether the arm is shown to be within the limit, or beyond it or broken; none if neither is shown.
    pub passed: Option<bool>,
    /// It is undecided, and further trials may decide it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_more_trials: bool,
    /// The difference from the baseline, in the unit of the gate's limit: 0.1 is 10 %.
    pub estimate: Option<f64>,
    /// Its bounds, each of which holds with 95 % confidence.
    pub interval: Option<Interval>,
    /// How many trials, or pairs of trials, it rests on.
    pub trials: usize,
    /// The result in words.
    pub shown: String,
}

/// One arm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ArmResult {
    /// Its name.
    pub label: String,
    /// Its trials that are compared.
    pub trials: Vec<TrialLine>,
    /// Requests that were lost, wrong, duplicated or conflicting, over all trials; none if a trial was not checked.
    pub unsafe_answers: Option<u64>,
    /// Accepted requests, over all trials.
    pub accepted: u64,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
}

/// One trial that is compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialLine {
    pub run: String,
    /// The page of that run, as a link from the folder of the comparison; none if it was not written to a folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
    pub seed: u64,
    /// The fingerprint of its schedule of requests.
    pub plan: String,
    /// The verdict of its run.
    pub verdict: String,
    /// Whether the trial is valid; if not, none of its metrics is compared.
    pub valid: bool,
    /// Why the trial is invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub void: Option<String>,
}

impl TrialLine {
    /// Whether its run passed.
    pub(crate) fn passed(&self) -> bool {
        Verdict::from_word(&self.verdict) == Verdict::Pass
    }
}

/// A setting, or a fact of the machine, with its value on each arm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Differing {
    /// `target.command`, `kernel`.
    pub name: String,
    /// Per arm; several values of one arm are joined by ` / `.
    pub values: Vec<String>,
}

/// An expectation of the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectationResults {
    /// As written: `p99(latency) < 800ms`.
    pub text: String,
    /// The window it is about: `always`, `steady`; empty is `always`.
    pub when: String,
    /// Its results by arm; empty for an arm without this expectation.
    pub arms: Vec<Vec<ExpectationOutcome>>,
}

/// An expectation in one run of an arm. With `--against` each run is one trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectationOutcome {
    pub run: String,
    /// Whether it held; none if it could not be evaluated.
    pub held: Option<bool>,
    /// What was measured, or why nothing was.
    pub shown: String,
}

impl ExpectationResults {
    /// Whether it held on an arm: true if in all runs, false if it failed in any, none if some are unknown and none failed.
    pub fn held(&self, arm: usize) -> Option<bool> {
        let outcomes = self.arms.get(arm).map_or(&[][..], Vec::as_slice);
        if outcomes.iter().any(|outcome| outcome.held == Some(false)) {
            return Some(false);
        }
        (!outcomes.is_empty() && outcomes.iter().all(|outcome| outcome.held == Some(true))).then_some(true)
    }
}

impl Comparison {
    /// The trials of `arm` that count against the verdict, each with the word for it. One that only has invalid timings counts
    /// unless gates have decided without it.
    pub(crate) fn objections<'a>(
        &self,
        arm: &'a ArmResult,
    ) -> impl Iterator<Item = (&'a TrialLine, &'a str)> + Clone + use<'a> {
        let is_undecided = |word: &str| Verdict::from_word(word) == Verdict::Undecided;
        let counts_invalid = (self.verdict.as_ref()).is_some_and(|verdict| is_undecided(&verdict.word));
        let is_replaced = !counts_invalid && !self.gates.is_empty();
        arm.trials
            .iter()
            .filter_map(move |trial| match (trial.valid, trial.passed()) {
                (false, true) if counts_invalid => Some((trial, "INCONCLUSIVE")),
                (false, false) if is_replaced && is_undecided(&trial.verdict) => None,
                (_, passed) => (!passed).then_some((trial, trial.verdict.as_str())),
            })
    }

    /// What the verdict rests on, in one clause.
    pub(crate) fn verdict_reason(&self) -> String {
        let objections =
            || (self.arms.iter()).flat_map(|arm| self.objections(arm).map(move |found| (arm, found)));
        let of_trial = |(arm, (trial, word)): (&ArmResult, (&TrialLine, &str))| match &trial.void {
            Some(why) if Verdict::from_word(word) == Verdict::Undecided => {
                format!("a trial of {} is invalid: {why}", arm.label)
            }
            _ => format!("the verdict of a trial of {} is {word}", arm.label),
        };
        let of_gate = |passed| {
            let gate = self.gates.iter().find(|gate| gate.passed == passed)?;
            let verb = if passed.is_some() {
                "fails"
            } else {
                "is undecided at"
            };
            Some(format!(
                "{} {verb} the gate `{}`: {}",
                gate.arm, gate.fail_if, gate.shown
            ))
        };
        let with_verdict = |verdict| {
            objections()
                .find(|(_, (_, word))| Verdict::from_word(word) == verdict)
                .map(of_trial)
        };
        let reason = match self
            .verdict
            .as_ref()
            .map(|verdict| Verdict::from_word(&verdict.word))
        {
            Some(Verdict::Pass) if self.gates.is_empty() => Some(
                "every trial passed; without a gate, a difference between arms does not count".to_owned(),
            ),
            Some(Verdict::Pass) => Some("every arm is shown to be within every gate".to_owned()),
            Some(Verdict::Fail) => of_gate(Some(false)).or_else(|| with_verdict(Verdict::Fail)),
            Some(Verdict::Undecided) => of_gate(None).or_else(|| with_verdict(Verdict::Undecided)),
            other => other.and_then(with_verdict),
        };
        reason.unwrap_or_else(|| "not every trial has a result".to_owned())
    }

    /// Finds a metric by its key.
    pub fn metric(&self, key: &str) -> Option<&MetricResult> {
        self.numbers.iter().find(|metric| metric.key == key)
    }

    /// The row of [`Self::differences_table`] for one metric of an arm; none if neither it nor the baseline has a value.
    pub fn difference_row(metric: &MetricResult, arm: usize) -> Option<Vec<Text>> {
        if metric.median(0).is_none() && metric.median(arm).is_none() {
            return None;
        }
        let difference = metric.differences.get(arm).and_then(Option::as_ref);
        Some(row![
            &metric.name,
            metric.show_median(0),
            metric.show_median(arm),
            difference.map_or_default(|found| metric.show_difference(found)),
            difference.map_or_default(Difference::verdict_text),
        ])
    }

    /// A table of one arm beside the baseline.
    pub fn differences_table(baseline: &str, arm: &str, rows: impl IntoIterator<Item = Vec<Text>>) -> Table {
        Table::new(["metric", baseline, arm, "difference [95 %]", "verdict"], rows).layout(Layout::Verdicts)
    }

    /// `held`, `held in all 10 trials`, `failed in 3 of 10 trials`; none if the arm does not have the expectation.
    pub(crate) fn describe_outcome(&self, expected: &ExpectationResults, arm: usize) -> Option<String> {
        let outcomes = expected.arms.get(arm)?;
        let held = expected.held(arm);
        let (_, word) = phrase::tone_and_word(held);
        // A stored run with several trials evaluated them together.
        let is_per_trial = self.arms.get(arm)?.trials.len() == outcomes.len();
        let noun = if is_per_trial { "trials" } else { "runs" };
        let agreeing = outcomes.iter().filter(|outcome| outcome.held == held).count();
        match outcomes.len() {
            0 => None,
            1 => Some(word.to_owned()),
            total if agreeing == total => Some(format!("{word} in all {total} {noun}")),
            total => Some(format!("{word} in {agreeing} of {total} {noun}")),
        }
    }

    /// The distinct values that decided the result, each linked to the page of the first trial that had it.
    pub(crate) fn deciding_values(&self, expected: &ExpectationResults, arm: usize) -> Text {
        let held = expected.held(arm);
        let mut distinct: Vec<(&ExpectationOutcome, usize)> = Vec::new();
        for outcome in expected.arms[arm].iter().filter(|outcome| outcome.held == held) {
            match distinct
                .iter_mut()
                .find(|(known, _)| known.shown == outcome.shown)
            {
                Some((_, times)) => *times += 1,
                None => distinct.push((outcome, 1)),
            }
        }
        let mut text = Text::default();
        for (index, (outcome, times)) in distinct.iter().take(MAX_SHOWN_VALUES).enumerate() {
            let trial = self.arms[arm]
                .trials
                .iter()
                .find(|trial| trial.run == outcome.run);
            let page = trial.and_then(|trial| trial.page.clone());
            text = text
                .then(if index > 0 { "; " } else { "" })
                .then_link(&outcome.shown, page);
            if distinct.len() > 1 && *times > 1 {
                text = text.then(format!(" ({times} times)"));
            }
        }
        if distinct.len() > 2 {
            text.summary = format!("{} values", distinct.len());
        }
        match distinct.len().saturating_sub(MAX_SHOWN_VALUES) {
            0 => text,
            more => text.then(format!("; and {more} more")),
        }
    }
}
