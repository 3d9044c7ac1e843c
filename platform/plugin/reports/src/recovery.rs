//! Compares a baseline and the platform fault by fault, and each fault with a control. All windows are equally long, so a slow
//! repair does not widen the window in which the outage is measured.
//!
//! The measure phase of each trial is split into windows: first the control, then one for each fault. A liar is a
//! process that a fault makes return wrong results.

mod repair;
mod trial;

use serde::Serialize;
use tally_reports::{Arm, Comparison, Document, MetricResult, Table, Text, Unit, named_row, unit};

use crate::arms::is_deployment;
use crate::figures::{compare_paired, difference_row, metric_sentence, show_median};
use crate::settings::StoredSettings;
pub(crate) use repair::downtimes;
pub(crate) use trial::is_wrong;
use trial::{Trial, WindowResult};

/// The files of a compared run lack what a recovery is computed from.
#[derive(Debug, thiserror::Error)]
#[error("{run}: {source}")]
pub struct UnreadableRun {
    run: String,
    source: Box<dyn std::error::Error + Send + Sync>,
}

/// The key and name of a duration, and its value in a window.
type Measure = (&'static str, &'static str, fn(&WindowResult) -> Option<u64>);

const OUTAGE: Measure = ("outage", "longest wait", |window| window.outage);
const PAUSE: Measure = ("pause", "pause in responses", |window| window.pause);
const QUORUM: Measure = ("time_to_quorum", "time to quorum", |window| window.time_to_quorum);
const REDUNDANCY: Measure = ("time_to_redundancy", "time to full redundancy", |window| {
    window.time_to_redundancy
});

/// Indices of windows.
const CONTROL: usize = 0;
const FIRST_FAULT: usize = 1;

const DEFINITIONS: [&str; 5] = [
    "The longest wait is that of the slowest request of the window; in the control, that is ordinary latency. ",
    "The pause is the longest time without any response. ",
    "The time to quorum ends when a PBFT set can order tasks again: it has a worker, and 2f+1 replicas in a view. ",
    "Full redundancy is back when a new process takes part in place of each victim; a victim that is not replaced before the next window has no such time. ",
    "Each interval covers 95 % on its own.",
];

/// The recovery of two arms. Every pair of values has the baseline first.
#[derive(Debug, Serialize)]
pub struct Recovery {
    arms: [String; 2],
    pod_seconds: MetricResult,
    /// The control, then the faults.
    windows: Vec<ComparedWindow>,
    /// Accepted requests without an outcome, over all trials.
    lost: [u64; 2],
    /// The lost and the wrong answers of each trial.
    #[serde(skip)]
    per_trial: [MetricResult; 2],
    #[serde(skip)]
    exit_codes: Vec<u8>,
}

#[derive(Debug, Serialize)]
struct ComparedWindow {
    name: String,
    outage: MetricResult,
    pause: MetricResult,
    time_to_quorum: MetricResult,
    time_to_redundancy: MetricResult,
    /// For each arm, outage and pause compared with its own control.
    against_control: [[MetricResult; 2]; 2],
    /// The number of trials in which the fault took effect.
    victims: [usize; 2],
    /// The number of those in which the victim was replaced within the window.
    replaced: [usize; 2],
    wrong: [u64; 2],
    #[serde(skip)]
    has_liar: bool,
}

/// Compares two windows, each given by the trials of an arm and its index.
fn compare_windows((key, name, value): Measure, sides: [(&[Trial], usize); 2]) -> MetricResult {
    let values: [Vec<Option<f64>>; 2] = sides.map(|(trials, index)| {
        let valid_value = |trial: &Trial| {
            if !trial.is_valid {
                return None;
            }
            value(&trial.windows[index]).map(|nanos| nanos as f64)
        };
        trials.iter().map(valid_value).collect()
    });
    compare_paired(key, name, Unit::Nanoseconds, values.into())
}

fn metric_row(prefix: &str, metric: &MetricResult) -> Option<Vec<Text>> {
    let mut row = difference_row(&format!("{prefix}: "), metric, 1)?;
    if metric.key == QUORUM.0 {
        row[1] = "needs none".into();
        if metric.median(1) == Some(0.0) {
            row[2] = "not lost".into();
        }
    }
    Some(row)
}

impl ComparedWindow {
    fn of(name: &str, index: usize, arms: [&[Trial]; 2]) -> Self {
        let between_arms = |measure| compare_windows(measure, arms.map(|trials| (trials, index)));
        let count = |holds: fn(&WindowResult) -> bool| {
            arms.map(|trials| trials.iter().filter(|trial| holds(&trial.windows[index])).count())
        };
        Self {
            name: name.replace('-', " "),
            outage: between_arms(OUTAGE),
            pause: between_arms(PAUSE),
            time_to_quorum: between_arms(QUORUM),
            time_to_redundancy: between_arms(REDUNDANCY),
            against_control: arms.map(|trials| {
                [OUTAGE, PAUSE].map(|measure| compare_windows(measure, [(trials, CONTROL), (trials, index)]))
            }),
            victims: count(|window| window.fault.is_some()),
            replaced: count(|window| window.time_to_redundancy.is_some()),
            wrong: arms.map(|trials| trials.iter().map(|trial| trial.windows[index].wrong).sum()),
            has_liar: count(WindowResult::has_liar) != [0; 2],
        }
    }

    const fn times(&self) -> [&MetricResult; 4] {
        [
            &self.outage,
            &self.pause,
            &self.time_to_quorum,
            &self.time_to_redundancy,
        ]
    }

    /// Its rows in the table of totals. Replaced victims are listed only if some were not replaced.
    fn totals(&self) -> Vec<Vec<Text>> {
        let mut rows = Vec::new();
        if self.replaced != self.victims {
            let shares = [0, 1].map(|arm| format!("{} of {}", self.replaced[arm], self.victims[arm]));
            rows.push(named_row(format!("{}: victims replaced", self.name), shares));
        }
        if self.has_liar || self.wrong != [0; 2] {
            rows.push(named_row(
                format!("{}: wrong answers", self.name),
                self.wrong.map(unit::count),
            ));
        }
        rows
    }
}

impl Recovery {
    /// Reads the histories of two arms, whose runs are in the order of their pairs. `broken_by_lies` lists the expectations
    /// that an arm without replicas may fail when its worker lies.
    ///
    /// # Errors
    /// If a run cannot be read.
    pub fn read(baseline: &Arm, platform: &Arm, broken_by_lies: &[String]) -> Result<Self, UnreadableRun> {
        let faults = platform
            .runs
            .first()
            .map_or_default(|run| StoredSettings::decode(&run.settings).fault_names);
        let read = |arm: &Arm| -> Result<Vec<Trial>, UnreadableRun> {
            arm.runs
                .iter()
                .map(|run| {
                    Trial::read(run, &faults, broken_by_lies, is_deployment(arm)).map_err(|source| {
                        UnreadableRun {
                            run: run.id.clone(),
                            source,
                        }
                    })
                })
                .collect()
        };
        let trials = [read(baseline)?, read(platform)?];
        let trials = trials.each_ref().map(Vec::as_slice);
        let names = std::iter::once("no fault").chain(faults.iter().map(String::as_str));
        let costs: [Vec<Option<f64>>; 2] =
            trials.map(|trials| trials.iter().map(|trial| trial.pod_seconds).collect());
        let per_trial = |key, name, count: fn(&Trial) -> u64| {
            let counts: [Vec<Option<f64>>; 2] =
                trials.map(|trials| trials.iter().map(|trial| Some(count(trial) as f64)).collect());
            compare_paired(key, name, Unit::Count, counts.into())
        };
        Ok(Self {
            lost: trials.map(|trials| trials.iter().map(|trial| trial.lost).sum()),
            per_trial: [
                per_trial("lost", "lost answers in a trial", |trial| trial.lost),
                per_trial("wrong", "wrong answers in a trial", |trial| {
                    trial.windows.iter().map(|window| window.wrong).sum()
                }),
            ],
            arms: [baseline.label.clone(), platform.label.clone()],
            pod_seconds: compare_paired(
                "pod_seconds",
                "pod-seconds, with spares",
                Unit::SetSeconds,
                costs.into(),
            ),
            windows: names
                .enumerate()
                .map(|(index, name)| ComparedWindow::of(name, index, trials))
                .collect(),
            exit_codes: trials
                .into_iter()
                .flatten()
                .map(|trial| trial.exit_code)
                .collect(),
        })
    }

    /// The exit code of every trial. That a lying worker without replicas gives wrong answers is a result here, not a violation.
    pub fn exit_codes(&self) -> &[u8] {
        &self.exit_codes
    }

    /// The last window, if it is one in which a quorum had to be regained.
    fn lost_quorum(&self) -> Option<&ComparedWindow> {
        self.windows
            .last()
            .filter(|window| window.time_to_quorum.median(1).is_some())
    }

    /// What clients saw of the first fault and of a lost quorum, in plain sentences.
    pub(crate) fn finding(&self, situation: &str, baseline: &str) -> Option<String> {
        let mut text = metric_sentence(situation, &self.windows.get(FIRST_FAULT)?.outage, baseline);
        if let Some(window) = self.lost_quorum() {
            text += &format!(
                " When the quorum was lost, it was {} against {}, and PBFT ordered again after {}.",
                show_median(&window.outage, 1),
                show_median(&window.outage, 0),
                show_median(&window.time_to_quorum, 1)
            );
        }
        Some(text)
    }

    /// A median would hide a loss in a single trial.
    pub(crate) fn totals_sentence(&self) -> String {
        let [baseline_wrong, wrong] = self.wrong_answers();
        let [baseline_lost, lost] = self.lost.map(unit::count);
        format!(
            "Added up over all trials, clients got {wrong} wrong answers against {baseline_wrong}, and lost {lost} against {baseline_lost}."
        )
    }

    fn wrong_answers(&self) -> [String; 2] {
        [0, 1].map(|arm| unit::count(self.windows.iter().map(|window| window.wrong[arm]).sum()))
    }

    /// Its rows in the summary of an evaluation. The counts of lost and wrong answers are there if a member lied, or if any
    /// trial had one.
    pub(crate) fn summary(&self, title: &str) -> Vec<Vec<Text>> {
        let waits = self
            .windows
            .iter()
            .skip(FIRST_FAULT)
            .map(|window| (window, &window.outage));
        let repair = self
            .lost_quorum()
            .map(|window| (window, &window.time_to_redundancy));
        let times = waits
            .chain(repair)
            .filter_map(|(window, metric)| metric_row(&format!("{title}, {}", window.name), metric));

        let has_wrong = self
            .windows
            .iter()
            .any(|window| window.has_liar || window.wrong != [0; 2]);
        let counts = self.per_trial.iter().zip([self.lost != [0; 2], has_wrong]);
        let shown = counts.filter(|(_, is_shown)| *is_shown);
        times
            .chain(shown.filter_map(|(metric, _)| metric_row(title, metric)))
            .collect()
    }

    /// The row of the longest wait in the window with this name.
    pub(crate) fn wait_row(&self, title: &str, window: &str) -> Option<Vec<Text>> {
        let compared = self.windows.iter().find(|compared| compared.name == window)?;
        metric_row(&format!("{title}, {window}"), &compared.outage)
    }

    /// The times of all windows, each with the name of its window.
    pub(crate) fn times(&self) -> impl Iterator<Item = (&str, &MetricResult)> {
        self.windows
            .iter()
            .flat_map(|window| window.times().map(|metric| (window.name.as_str(), metric)))
    }

    /// Writes the tables. Several arms may be compared with one baseline: only the first comparison (`is_first`)
    /// explains the terms and shows the effects on the baseline.
    pub(crate) fn write(&self, doc: &mut Document, is_first: bool) {
        if is_first {
            doc.paragraph(DEFINITIONS.into_iter().fold(Text::default(), Text::then));
        }
        let rows = self
            .times()
            .filter_map(|(window, metric)| metric_row(window, metric));
        doc.table(Comparison::differences_table(&self.arms[0], &self.arms[1], rows));
        let totals = [
            named_row("lost answers", self.lost.map(unit::count)),
            named_row("wrong answers", self.wrong_answers()),
        ];
        doc.table(Table::new(
            ["total of all trials", &self.arms[0], &self.arms[1]],
            totals
                .into_iter()
                .chain(self.windows.iter().flat_map(ComparedWindow::totals)),
        ));

        for (arm, label) in self.arms.iter().enumerate().skip(usize::from(!is_first)) {
            doc.paragraph(format!(
                "The effect of each fault on {label}, compared with its own control:"
            ));
            doc.table(self.effects(arm));
        }
        let lies_fooled_baseline = self
            .windows
            .iter()
            .any(|window| window.has_liar && window.wrong[0] > 0);
        if is_first && lies_fooled_baseline {
            doc.paragraph(format!(
                "Without replicas, a lying worker makes the trials of {} UNSAFE. That is expected, and does not affect the exit code.",
                self.arms[0]
            ));
        }
    }

    fn effects(&self, arm: usize) -> Table {
        let rows = self.windows.iter().skip(FIRST_FAULT).flat_map(|window| {
            window.against_control[arm]
                .iter()
                .filter_map(|metric| metric_row(&window.name, metric))
        });
        Comparison::differences_table("no fault", "with the fault", rows)
    }
}
