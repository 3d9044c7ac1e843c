//! `[[expect]]`: a condition, and the part of a trial to which it applies.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_history::Selection;

use crate::diagnose::{Diagnostics, Place, did_you_mean};
use crate::document::Node;
use crate::keys::{HOUR, Kind, Table};
use crate::{Condition, Evaluation, Metric, MetricRef, keys, parse_condition};

/// The part of a trial to which an expectation applies.
///
/// A request belongs to the part in which it was due. The correctness counters (see [`crate::Metric::is_safety`]) always
/// cover the whole trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum When {
    /// The measure phase.
    #[default]
    Measure,
    /// The measure phase up to the first fault; the warm-up if that is empty. If it is false when that fault is due, nothing is
    /// injected and the trial ends.
    Before,
    /// While a fault lasts: any, or the one named.
    During(Option<String>),
    /// From the end of a fault to the next one, or to the end of the measure phase.
    After(Option<String>),
    /// The measure phase, excluding the faults.
    Steady,
    /// The whole trial, warm-up and drain included.
    Always,
}

impl std::fmt::Display for When {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Measure => f.write_str("measure"),
            Self::Before => f.write_str("before"),
            Self::During(None) => f.write_str("during"),
            Self::During(Some(fault)) => write!(f, "during:{fault}"),
            Self::After(None) => f.write_str("after"),
            Self::After(Some(fault)) => write!(f, "after:{fault}"),
            Self::Steady => f.write_str("steady"),
            Self::Always => f.write_str("always"),
        }
    }
}

/// Something that must hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Expectation {
    /// The given name, or else the condition's text.
    pub name: String,
    /// The condition as written.
    pub that: String,
    /// The parsed condition.
    pub condition: Condition,
    /// The part of the trial that it applies to.
    pub when: When,
    /// The requests that it applies to.
    #[serde(default, skip_serializing_if = "Selection::is_all")]
    pub selection: Selection,
    /// Whether the trial is stopped as failed when the expectation does not hold during the load.
    pub abort: bool,
    /// How long it may fail without interruption before `abort` stops the trial.
    pub grace: Duration,
    /// Whether Tally added it, to enforce an [`ErrorLimit`](crate::ErrorLimit).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_default: bool,
}

impl Expectation {
    /// Whether it holds. `lookup` returns a metric over this expectation's window in seconds, bytes, shares (0 to 1) or
    /// counts, and `None` without data. An expectation without data never holds.
    pub fn evaluate(&self, lookup: &dyn Fn(&MetricRef) -> Option<f64>) -> Evaluation {
        self.condition.evaluate(lookup)
    }

    /// The condition with the requests that it applies to: `p95(latency) < 200ms [load shopper.read]`.
    pub fn text(&self) -> String {
        if self.selection.is_all() {
            self.that.clone()
        } else {
            format!("{} [{}]", self.that, self.selection)
        }
    }

    /// Whether it is about iterations.
    pub fn counts_iterations(&self) -> bool {
        let mut metrics = self.metrics().into_iter().flat_map(MetricRef::metrics);
        metrics.any(|metric| matches!(metric, Metric::Iterations | Metric::IterationDuration))
    }

    /// Whether it is about groups of steps as a whole.
    pub fn uses_group_duration(&self) -> bool {
        let mut metrics = self.metrics().into_iter().flat_map(MetricRef::metrics);
        metrics.any(|metric| metric == Metric::GroupDuration)
    }

    /// The metrics it needs.
    pub fn metrics(&self) -> Vec<&MetricRef> {
        self.condition.metrics()
    }
}

keys! {
    pub(crate) struct ExpectKeys in "[[expect]]" {
        /// A condition such as `p99(latency) < 800ms && lost == 0`.
        that: Option<(String, Node)> = Kind::Condition, required;
        /// The part of the trial: before, during, after, steady, measure, always, during:FAULT or after:FAULT. If a `before`
        /// condition is false when the first fault is due, nothing is injected.
        when: String, default "measure";
        /// Only the requests of this load, or of one of its steps: `shopper`, `shopper.read`.
        load: Option<String>;
        /// Only the requests that were sent to this node of a cluster.
        node: Option<String>;
        /// Only the responses with this status: `"503"`, `"5xx"`, or a code such as `"UNAVAILABLE"`.
        status: Option<String>;
        /// The name shown in reports. Default: the condition.
        name: Option<String> = Kind::Label;
        /// Stop and fail the trial as soon as the condition is false.
        abort: bool, default false;
        /// With `abort`: how long the condition may stay false.
        grace: Duration = Kind::duration(0, HOUR), default "0s";
    }
}

/// Reads one table. `faults` are the names of the file's faults.
pub(crate) fn read(
    table: &Table<ExpectKeys>,
    faults: &[&str],
    metrics: &[Metric],
    diagnostics: &mut Diagnostics,
) -> Option<Expectation> {
    let keys = &table.keys;
    let when = parse_when(&keys.when, &table.place_of("when"), faults, diagnostics);
    if !keys.abort {
        let help = "remove it, or add `abort = true`";
        table.no_effect(&["grace"], "without `abort = true`", help, diagnostics);
    }

    let (that, node) = keys.that.as_ref()?;
    let condition = match parse_condition(that, metrics) {
        Ok(condition) => condition,
        Err(problems) => {
            for problem in problems {
                node.report(problem, diagnostics);
            }
            return None;
        }
    };
    // An invalid `when` returns only now, so that the problems of both keys are reported.
    let when = when?;

    let per_fault = condition
        .metrics()
        .into_iter()
        .find(|metric| metric.is_per_fault());
    if let (When::Before | When::Steady, Some(metric)) = (&when, per_fault) {
        let message = format!("`{metric}` is measured per fault, and `{when}` contains no fault");
        table
            .invalid("when", "F0507", message, diagnostics)
            .label("contains no fault")
            .help("leave `when` out, or write `during` or `after`");
    }

    Some(Expectation {
        name: keys.name.as_ref().unwrap_or(that).clone(),
        that: that.clone(),
        condition,
        when,
        selection: Selection {
            load: keys.load.clone(),
            node: keys.node.clone(),
            status: keys.status.clone(),
        },
        abort: keys.abort,
        grace: keys.grace,
        is_default: false,
    })
}

/// Parses a value of `when`, such as `steady` or `during:crash`, and checks that the fault it refers to exists.
fn parse_when(text: &str, place: &Place, faults: &[&str], diagnostics: &mut Diagnostics) -> Option<When> {
    let (word, fault) = text
        .split_once(':')
        .map_or((text, None), |(word, fault)| (word, Some(fault)));
    let words = ["before", "during", "after", "steady", "measure", "always"];
    let when = match (word, fault) {
        ("measure", None) => When::Measure,
        ("before", None) => When::Before,
        ("steady", None) => When::Steady,
        ("always", None) => When::Always,
        ("during", fault) => When::During(fault.map(str::to_owned)),
        ("after", fault) => When::After(fault.map(str::to_owned)),
        _ => {
            let help = match did_you_mean(word, words) {
                Some(suggestion) if suggestion != word => format!("did you mean `{suggestion}`?"),
                _ => format!("one of {}, during:FAULT, after:FAULT", words.join(", ")),
            };
            diagnostics
                .at(
                    place,
                    "F0206",
                    format!("`{}` is not a part of a trial", text.escape_debug()),
                )
                .label("unknown")
                .help(help);
            return None;
        }
    };

    // Only `during` and `after` need a fault: the named one, or else any.
    let (When::During(name) | When::After(name)) = &when else {
        return Some(when);
    };
    let help = match name {
        None if faults.is_empty() => "add a `[[fault]]`, or leave `when` out".to_owned(),
        Some(name) if !faults.contains(&name.as_str()) => match did_you_mean(name, faults.iter().copied()) {
            Some(suggestion) => format!("did you mean `{word}:{suggestion}`?"),
            None if faults.is_empty() => "this file has no faults".to_owned(),
            None => format!("the faults are {}", faults.join(", ")),
        },
        _ => return Some(when),
    };

    let message = name.as_ref().map_or_else(
        || "there is no fault".to_owned(),
        |name| format!("there is no fault `{}`", name.escape_debug()),
    );
    diagnostics
        .at(place, "F0507", message)
        .label("refers to nothing")
        .help(help);
    None
}
