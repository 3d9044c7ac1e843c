//! Judges a run that Tally itself calls disturbed, by a late generator or a busy machine, on what that cannot change.

use serde_json::Value;
use tally_config::{Function, Metric, MetricRef, Sample, parse_condition};

/// What the reports (`results.json`) of one command show apart from timing.
#[derive(Debug, Default)]
pub(crate) struct Untimed {
    /// Whether the generator was late in any trial, or a busy machine may explain a missed timing.
    pub(crate) late: bool,
    /// Reasons other than lateness for which the run may be inconclusive.
    pub(crate) other_flaws: Vec<String>,
    /// What fails the run however punctual the generator is.
    pub(crate) failures: Vec<String>,
    /// What cannot be judged without a punctual generator.
    pub(crate) unjudged: Vec<String>,
}

/// The reasons of claims that a disturbance has left unknown.
const DISTURBANCES: [&str; 3] = ["generator-late", "crowded", "busy-machine"];

fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

impl Untimed {
    pub(crate) fn of(reports: &[Value]) -> Self {
        let mut found = Self::default();
        for report in reports {
            found.add(report);
        }
        found
    }

    fn add(&mut self, report: &Value) {
        // A comparison or a search is inconclusive over a late trial, even if all its claims held.
        self.late |= items(&report["trials"]).any(|trial| trial["generator"]["valid"] == false);
        for claim in items(&report["claims"]).filter(|claim| claim["state"] != "held") {
            let text = claim["text"].to_string();
            if claim["state"] == "violated" {
                self.failures.push(text);
            } else if DISTURBANCES.iter().any(|reason| claim["reason"] == *reason) {
                self.late = true;
                self.unjudged
                    .extend((claim["subject"] == "checker").then_some(text));
            } else {
                self.other_flaws.push(text);
            }
        }

        for line in items(&report["expectations"]) {
            let text = line["text"].as_str().unwrap();
            let mut per_trial = items(&report["trials"]).map(|trial| holds(line, trial));
            let held = line["held"].as_bool().or_else(|| {
                let failed = per_trial.clone().any(|held| held == Some(false));
                let judged = failed || per_trial.all(|held| held.is_some());
                judged.then_some(!failed)
            });
            match held {
                Some(true) => {}
                Some(false) => self.failures.push(format!("`{text}` does not hold")),
                None => self.unjudged.push(format!("`{text}`")),
            }
        }
    }
}

/// Evaluates an expectation on the correctness counts and the success rate of a trial; none if it needs more.
fn holds(line: &Value, trial: &Value) -> Option<bool> {
    let condition =
        parse_condition(line["text"].as_str()?, &tally_platform_config::format().metrics()).ok()?;
    let whole = matches!(line["when"].as_str()?, "" | "always" | "measure");
    // Lateness decides which requests meet a fault.
    let undisturbed = whole && items(&trial["faults"]).next().is_none();
    let measured = items(&trial["summary"]["windows"]).find(|window| window["name"] == "always")?;
    let count = |name: &str| measured["counts"][name].as_f64();
    // The default expectation leaves these out, and a line does not say whether it is one.
    let has_exempt = ["session_expired", "tolerated"]
        .map(count)
        .iter()
        .flatten()
        .any(|count| *count > 0.0);
    let lookup = |metric: &MetricRef| match metric.sample {
        // Lateness does not explain that every request failed.
        Sample::One(Metric::SuccessRate)
            if !has_exempt && count("sent")? > 0.0 && count("answered")? == 0.0 =>
        {
            Some(0.0)
        }
        Sample::One(Metric::SuccessRate) if undisturbed && !has_exempt && count("sent")? > 0.0 => {
            Some(count("answered")? / count("sent")?)
        }
        Sample::One(what) if what.is_safety() && metric.function != Function::Rate => {
            trial["correctness"][what.name()].as_f64()
        }
        _ => None,
    };
    condition.evaluate(&lookup).held
}
