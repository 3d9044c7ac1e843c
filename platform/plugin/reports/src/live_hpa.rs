//! Compares the decisions of a live HorizontalPodAutoscaler with those of Tally's model of it.

mod replay;

use serde::{Deserialize, Serialize};
use tally_model::Layer;
use tally_reports::chart::{Axis, Chart, LegendEntry, Line, MAX_DATA_ROWS, Mark, Style, Timeline};
use tally_reports::{Detail, Document, Error, Layout, Table, Text, Tone, TrialReport, grid, unit};

use crate::layers::layer_label;
pub use replay::compare_with_model;

/// One live HorizontalPodAutoscaler, and the model's decisions on the same inputs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveAutoscaler {
    /// The object's name.
    pub name: String,
    /// The layer it scales.
    pub operation: Layer,
    /// The version of its cluster: `v1.20.2`.
    pub version: String,
    /// Its reconciles, in time order.
    #[serde(rename = "looks")]
    pub reconciles: Vec<LiveReconcile>,
    /// Why its decisions cannot be recomputed; empty if they can.
    pub problem: String,
}

/// One reconcile: its inputs, and the decisions of the live autoscaler and of the model.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveReconcile {
    /// When, in nanoseconds since the trial began; below 0 before it.
    pub at: i64,
    /// The value of the metric; none if it could not be read.
    pub read: Option<f64>,
    /// The desired replicas before this reconcile.
    #[serde(rename = "asked")]
    pub desired: i32,
    /// The current replicas.
    #[serde(rename = "there")]
    pub current: i32,
    /// Pods that the live autoscaler wanted; none if unknown.
    pub live: Option<i32>,
    /// Pods that the model wanted; none if it decided nothing.
    pub model: Option<i32>,
    /// The fields in which the decisions differ, in words; none if the live decision is unknown.
    pub mismatches: Option<Vec<String>>,
}

/// Counts of reconciles by whether the live autoscaler and the model agree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Agreement {
    /// Both decided the same.
    pub matching: usize,
    /// They decided differently.
    pub differing: usize,
    /// The live decision is unknown.
    pub unknown: usize,
}

impl std::iter::Sum for Agreement {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            matching: sum.matching + one.matching,
            differing: sum.differing + one.differing,
            unknown: sum.unknown + one.unknown,
        })
    }
}

impl LiveAutoscaler {
    /// Counts its reconciles by whether the model agrees.
    pub fn agreement(&self) -> Agreement {
        let count = |predicate: fn(&LiveReconcile) -> bool| {
            self.reconciles
                .iter()
                .filter(|reconcile| predicate(reconcile))
                .count()
        };
        Agreement {
            matching: count(|reconcile| reconcile.mismatches.as_ref().is_some_and(Vec::is_empty)),
            differing: count(LiveReconcile::differs),
            unknown: count(|reconcile| reconcile.mismatches.is_none()),
        }
    }
}

impl LiveReconcile {
    /// Whether both are known to have decided differently.
    pub fn differs(&self) -> bool {
        self.mismatches
            .as_ref()
            .is_some_and(|mismatches| !mismatches.is_empty())
    }
}

/// The most differing reconciles that a summary lists for one autoscaler.
const MAX_DIFFERING_ROWS: usize = 8;

/// The columns of [`LiveReconcile::row`].
const COLUMNS: [&str; 7] = [
    "at",
    "metric",
    "desired",
    "current",
    "live wants",
    "model wants",
    "difference",
];

impl LiveAutoscaler {
    /// The result in one sentence.
    fn summary(&self) -> String {
        let subject = format!("{} of Kubernetes {}", self.name, self.version);
        if !self.problem.is_empty() {
            return format!("{subject} cannot be replayed: {}.", self.problem);
        }
        let Agreement {
            matching,
            differing,
            unknown,
        } = self.agreement();
        let unknown = match unknown {
            0 => String::new(),
            unknown => format!("; {unknown} more could not be compared"),
        };
        format!(
            "{subject}: the model matches {matching} of {} HPA decisions{unknown}.",
            matching + differing
        )
    }
}

/// Selects at most `limit` reconciles in time order, preferring those that differ. Also returns a sentence about the omitted ones,
/// empty if there are none.
fn select_reconciles<'a>(
    reconciles: impl Iterator<Item = &'a LiveReconcile>,
    limit: usize,
) -> (Vec<&'a LiveReconcile>, String) {
    let (mut listed, others): (Vec<&LiveReconcile>, Vec<&LiveReconcile>) =
        reconciles.partition(|reconcile| reconcile.differs());
    listed.extend(others);
    let unlisted = listed.split_off(listed.len().min(limit));
    listed.sort_by_key(|reconcile| reconcile.at);
    let differing_count = unlisted.iter().filter(|reconcile| reconcile.differs()).count();
    let omitted = match unlisted.len() {
        0 => String::new(),
        omitted => {
            format!("{omitted} more, {differing_count} of which differ, are listed by `tally hpa-replay`.")
        }
    };
    (listed, omitted)
}

impl LiveReconcile {
    /// One row of the table of reconciles.
    fn row(&self) -> Vec<String> {
        let pods = |count: Option<i32>| count.map_or_else(|| "-".to_owned(), |count| count.to_string());
        vec![
            format!("{:.1} s", self.at as f64 / 1e9),
            self.read.map_or_else(|| "unavailable".to_owned(), unit::digits),
            self.desired.to_string(),
            self.current.to_string(),
            pods(self.live),
            pods(self.model),
            match &self.mismatches {
                None => "unknown".to_owned(),
                Some(mismatches) if mismatches.is_empty() => "none".to_owned(),
                Some(mismatches) => mismatches.join("; "),
            },
        ]
    }
}

fn table(reconciles: Vec<&LiveReconcile>) -> Table {
    Table::new(COLUMNS, reconciles.into_iter().map(LiveReconcile::row)).layout(Layout::Verdicts)
}

/// For a terminal: the result for each autoscaler, followed by all its reconciles.
pub fn hpa_text(autoscalers: &[LiveAutoscaler]) -> Vec<String> {
    let mut lines = Vec::new();
    for autoscaler in autoscalers {
        lines.push(tally_reports::sanitize(&format!(
            "{}: {}",
            autoscaler.operation,
            autoscaler.summary()
        )));
        let mut rows: Vec<Vec<String>> = autoscaler.reconciles.iter().map(LiveReconcile::row).collect();
        if !rows.is_empty() {
            rows.insert(0, COLUMNS.map(str::to_owned).to_vec());
            let numeric_columns = [0, 1, 2, 3, 4, 5];
            lines.extend(grid(&rows, &numeric_columns));
        }
    }
    lines
}

/// The autoscalers of a trial, with the reconciles in which the model differs.
pub(crate) fn section(doc: &mut Document, trial: &TrialReport) {
    let autoscalers: Vec<LiveAutoscaler> = trial.extra.get("autoscalers");
    for autoscaler in autoscalers.iter().take(Layer::OPERATORS.len()) {
        let badge = match autoscaler.agreement() {
            Agreement { differing: 1.., .. } => Text::badge(Tone::Doubtful, "differs"),
            Agreement { matching: 0, .. } => Text::badge(Tone::Doubtful, "not compared"),
            _ => Text::badge(Tone::Good, "matches"),
        };
        doc.paragraph(badge.then(format!("{}, {}", autoscaler.operation, autoscaler.summary())));
        doc.chart(|| chart(&Timeline::of(trial), autoscaler));
        // On a page, the chart has the table of all reconciles.
        if !doc.shows(Detail::Full) {
            let (differing, omitted) = select_reconciles(
                autoscaler
                    .reconciles
                    .iter()
                    .filter(|reconcile| reconcile.differs()),
                MAX_DIFFERING_ROWS,
            );
            doc.table(table(differing));
            doc.paragraph(omitted);
        }
    }
    if !autoscalers.is_empty() {
        doc.note(
            "The model gets the metric and the replica counts of each live reconcile (hpa.jsonl), and keeps its own stabilization window. \
             A difference is a finding about the model and does not change the verdict.",
        );
    }
}

/// Desired pods over time; none if the autoscaler never reconciled.
fn chart(timeline: &Timeline, autoscaler: &LiveAutoscaler) -> Result<Option<Chart>, Error> {
    // The chart starts with the last reconcile before the trial.
    let count_before_trial = autoscaler
        .reconciles
        .iter()
        .take_while(|reconcile| reconcile.at < 0)
        .count();
    let reconciles = &autoscaler.reconciles[count_before_trial.saturating_sub(1)..];
    if reconciles.is_empty() {
        return Ok(None);
    }

    let seconds = |reconcile: &LiveReconcile| (reconcile.at.max(0) as f64 / 1e9).min(timeline.end);
    let line = |style, wanted_pods: fn(&LiveReconcile) -> Option<i32>| {
        let mut points: Vec<_> = reconciles
            .iter()
            .map(|reconcile| (seconds(reconcile), wanted_pods(reconcile).map(f64::from)))
            .collect();
        // The last desired count holds until the end.
        if let Some(last) = reconciles.last() {
            points.push((timeline.end, wanted_pods(last).map(f64::from)));
        }
        Line::stepped(style, points)
    };
    let lines = [
        line(Style::Series(0), |reconcile| reconcile.live),
        line(Style::Series(1), |reconcile| reconcile.model),
    ];

    let differing = reconciles
        .iter()
        .filter(|reconcile| reconcile.differs())
        .map(|reconcile| Mark {
            style: Style::Decision,
            at: seconds(reconcile),
            value: f64::from(reconcile.model.or(reconcile.live).unwrap_or(0)),
        });
    let marks: Vec<Mark> = differing.collect();

    let peak = reconciles
        .iter()
        .flat_map(|reconcile| [reconcile.live, reconcile.model])
        .flatten()
        .max();
    // Half a pod of room above, for the marks.
    let y_axis = Axis::counts(f64::from(peak.unwrap_or(1)) + 0.5);
    let legend = timeline.legend([
        LegendEntry::line(Style::Series(0), "live"),
        LegendEntry::line(Style::Series(1), "model"),
        LegendEntry::filled(Style::Decision, "triangle", "a reconcile in which they differ"),
    ]);

    let title = format!(
        "{}: desired pods of the live HPA and of the model",
        layer_label(autoscaler.operation)
    );
    let panel = timeline.panel("", [130, 130], &y_axis, &lines, &marks)?;
    let (shown, omitted) = select_reconciles(autoscaler.reconciles.iter(), MAX_DATA_ROWS);
    let chart = Chart::new(
        title,
        "Each step is a reconcile that changed the desired number.",
        vec![panel],
        legend,
    );
    Ok(Some(chart.with_data(table(shown), Some(omitted))))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If there are too many reconciles, those that differ are kept, in time order, and the omitted ones are counted.
    #[test]
    fn truncation_keeps_differing_reconciles() {
        let reconcile = |at, differs: bool| LiveReconcile {
            at,
            read: None,
            desired: 1,
            current: 1,
            live: None,
            model: None,
            mismatches: Some(vec![String::new(); usize::from(differs)]),
        };
        let reconciles = [
            reconcile(1, false),
            reconcile(2, true),
            reconcile(3, false),
            reconcile(4, true),
        ];
        let listed = |limit| {
            let (reconciles, omitted) = select_reconciles(reconciles.iter(), limit);
            let at: Vec<i64> = reconciles.iter().map(|reconcile| reconcile.at).collect();
            (at, omitted)
        };
        assert_eq!(listed(4), (vec![1, 2, 3, 4], String::new()));
        assert_eq!(listed(3).0, [1, 2, 4]);
        assert!(listed(3).1.starts_with("1 more, 0 of which differ"));
        assert_eq!(listed(1).0, [2]);
        assert!(listed(1).1.starts_with("3 more, 1 of which differ"));
    }
}
