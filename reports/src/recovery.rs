//! The recovery of different systems side by side. They share neither load nor settings, so each gets its own median and
//! interval, and no difference is estimated.

use serde::Serialize;
use tally_history::{FaultRecord, Function, Metric};

use crate::arm::Arm;
use crate::chart::{Axis, Chart, LegendEntry, Row, Rows, Style};
use crate::document::Detail::{Brief, Full};
use crate::document::Document;
use crate::error::Error;
use crate::metric::Estimate;
use crate::run_report::{Correctness, TrialReport};
use crate::table::{Layout, Table, Text, Tone};
use crate::{row, unit};

/// The columns, with their meanings.
const TIME_COLUMNS: [(&str, &str); 4] = [
    (
        "outage",
        "The longest time in which no request succeeded, on any node.",
    ),
    (
        "new leader",
        "From the fault until another node claimed the role. Only for systems whose roles Tally probes.",
    ),
    (
        "first write",
        "From the fault until writes were acknowledged again, not counting a leader that was replaced.",
    ),
    (
        "recovered",
        "From the fault until the last errors on any node, and the last stall of all requests, ended.",
    ),
];

/// How several systems recovered from faults of the same names.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RecoveryComparison {
    /// The title of the report, which names the systems.
    pub title: String,
    /// One for each arm.
    pub systems: Vec<SystemResult>,
    /// By fault, and then by system.
    pub faults: Vec<FaultRecovery>,
    /// What to know before trusting the numbers.
    pub notes: Vec<String>,
}

/// One system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SystemResult {
    /// The label of its arm.
    pub label: String,
    /// The titles of its experiments, which should state its timeouts, each with a link to a run.
    pub experiments: Vec<(String, Option<String>)>,
    /// Requests that were lost, wrong, duplicated or conflicting, in all its trials.
    pub violations: u64,
}

/// One system after one fault. A time is none if it is not measured for this system or fault.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultRecovery {
    /// The name of the fault.
    pub fault: String,
    /// The label of the system.
    pub system: String,
    /// The valid trials in which the fault was verified.
    pub trials: usize,
    /// The longest time in which no request succeeded. All times are in nanoseconds.
    pub answer_gap: Estimate,
    /// Until another node claimed to lead.
    pub time_to_new_leader: Option<Estimate>,
    /// Until writes were acknowledged again.
    pub time_to_first_write: Option<Estimate>,
    /// Until the last outage had ended.
    pub time_to_recover: Estimate,
}

fn trials(arm: &Arm) -> impl Iterator<Item = &TrialReport> {
    arm.runs.iter().flat_map(|run| &run.report.trials)
}

/// The name of a fault without the number of its repetition: `crash` for `crash#2`.
fn base_name(name: &str) -> &str {
    name.split('#').next().unwrap_or(name)
}

/// An end that was never observed counts as later than all others; leaving it out would flatter the system.
fn estimate(values: Vec<Option<f64>>) -> Estimate {
    let all = Estimate::of(values.iter().map(|value| value.or(Some(f64::INFINITY))).collect());
    Estimate {
        values,
        median: all.median.filter(|median| median.is_finite()),
        interval: all.interval.filter(|interval| interval.high.is_finite()),
    }
}

impl FaultRecovery {
    /// How `arm` recovered from the fault called `name`; none if no trial of it had that fault.
    fn of(arm: &Arm, name: &str) -> Option<Self> {
        let is_this_fault = |fault: &&FaultRecord| base_name(&fault.name) == name;
        let mut faults = trials(arm).flat_map(|trial| &trial.faults);
        if !faults.any(|fault| is_this_fault(&fault)) {
            return None;
        }

        let mut valid_trials: Vec<&TrialReport> = arm
            .runs
            .iter()
            .flat_map(|run| run.report.valid_trials())
            .collect();
        // Keeps the trials that have this fault, and in which every repetition of it took effect.
        valid_trials.retain(|trial| {
            let mut repetitions = trial.faults.iter().filter(is_this_fault).peekable();
            repetitions.peek().is_some() && repetitions.all(|fault| fault.effective.is_some())
        });

        let estimate_of = |metric| {
            estimate(
                valid_trials
                    .iter()
                    .map(|trial| trial.summary.of_fault(Function::Max, metric, name))
                    .collect(),
            )
        };
        let mut failovers = valid_trials
            .iter()
            .flat_map(|trial| &trial.summary.cluster)
            .flat_map(|cluster| &cluster.failovers);
        let has_failover = failovers.any(|failover| base_name(&failover.fault) == name);

        Some(Self {
            fault: name.to_owned(),
            system: arm.label.clone(),
            trials: valid_trials.len(),
            answer_gap: estimate_of(Metric::AnswerGap),
            time_to_new_leader: has_failover.then(|| estimate_of(Metric::TimeToNewLeader)),
            time_to_first_write: has_failover.then(|| estimate_of(Metric::TimeToFirstWrite)),
            time_to_recover: estimate_of(Metric::TimeToRecover),
        })
    }

    /// In the order of [`TIME_COLUMNS`].
    fn times(&self) -> [Option<&Estimate>; 4] {
        [
            Some(&self.answer_gap),
            self.time_to_new_leader.as_ref(),
            self.time_to_first_write.as_ref(),
            Some(&self.time_to_recover),
        ]
    }
}

impl RecoveryComparison {
    /// Each arm is a system.
    pub fn of(arms: &[Arm]) -> Self {
        let mut names = Vec::new();
        let mut systems = Vec::new();
        let mut notes = Vec::new();
        for arm in arms {
            for name in trials(arm)
                .flat_map(|trial| &trial.faults)
                .map(|fault| base_name(&fault.name))
            {
                if !names.contains(&name) {
                    names.push(name);
                }
            }

            let mut experiments: Vec<_> = arm
                .runs
                .iter()
                .map(|run| (run.report.title.clone(), run.page.clone()))
                .collect();
            experiments.dedup_by(|(title, _), (previous_title, _)| title == previous_title);
            let violations = trials(arm)
                .flat_map(|trial| &trial.correctness)
                .map(Correctness::lost_or_corrupted)
                .sum();
            systems.push(SystemResult {
                label: arm.label.clone(),
                experiments,
                violations,
            });
            notes.extend(caveats(arm));
        }

        let faults: Vec<_> = names
            .iter()
            .flat_map(|name| arms.iter().filter_map(|arm| FaultRecovery::of(arm, name)))
            .collect();
        if faults.iter().any(|fault| fault.trials < 6) {
            notes.push("An interval needs six valid trials.".to_owned());
        }

        let labels: Vec<&String> = arms.iter().map(|arm| &arm.label).collect();
        Self {
            title: format!("Recovery of {}", unit::list(&labels)),
            systems,
            faults,
            notes,
        }
    }

    /// Writes the report.
    pub fn write(&self, doc: &mut Document) {
        doc.title(&self.title);
        for system in self.systems.iter().filter(|system| system.violations > 0) {
            let text = format!(
                "{} requests were lost, wrong, duplicated or conflicting on {}.",
                unit::count(system.violations),
                system.label
            );
            doc.lead(Text::badge(Tone::Bad, "unsafe").then(text));
        }
        doc.lead("Medians over the trials, with 95 % intervals. Recovery depends mostly on each system's timeouts, so this compares configurations, not algorithms.");

        let rows = self.systems.iter().flat_map(|system| {
            system.experiments.iter().map(|(title, page)| {
                row![
                    &system.label,
                    Text::default().then_link(title, if doc.shows(Full) { page.clone() } else { None })
                ]
            })
        });
        doc.table(Table::new(["system", "configuration"], rows).layout(Layout::Words));

        for (index, systems) in self.faults.chunk_by(|a, b| a.fault == b.fault).enumerate() {
            doc.section(Brief, format!("fault: {}", systems[0].fault), |doc| {
                let rows = systems.iter().map(|recovery| {
                    row![&recovery.system, recovery.trials.to_string()]
                        .into_iter()
                        .chain(recovery.times().map(|time| cell(time, doc.shows(Full))))
                });
                doc.table(
                    Table::new(
                        ["system", "trials"]
                            .into_iter()
                            .chain(TIME_COLUMNS.map(|(name, _)| name)),
                        rows,
                    )
                    .layout(Layout::Dense),
                );
                if index < doc.chart_limit(16) {
                    doc.chart(|| chart(systems));
                }
            });
        }

        doc.section(Brief, "caveats", |doc| doc.warnings(&self.notes));
        doc.section(Full, "method", |doc| {
            doc.definitions(TIME_COLUMNS);
            doc.note("If a fault repeats within a trial, its slowest recovery counts. An end that was not observed counts as later than all others.");
        });
    }
}

/// What to know before trusting the times of `arm`.
fn caveats(arm: &Arm) -> Vec<String> {
    let mut notes = Vec::new();
    let all = trials(arm).count();
    let invalid = trials(arm).filter(|trial| !trial.validity().is_valid()).count();
    if invalid > 0 {
        notes.push(format!(
            "{invalid} of {all} trials of {} are invalid, so their timings are left out.",
            arm.label
        ));
    }

    for run in arm.runs.iter().filter(|run| run.report.exit_code != 0) {
        notes.push(format!("{} did not pass: {}.", run.id, run.report.verdict));
    }
    for run in &arm.runs {
        if let Some(change) = &run.changed_files {
            notes.push(format!("{}: {change}.", run.id));
        }
    }

    if arm.is_simulated() {
        notes.push(format!("{} ran in virtual time.", arm.label));
    }
    notes
}

/// The median of a time, its interval, and the number of trials in which its end was never observed.
fn cell(time: Option<&Estimate>, is_page: bool) -> Text {
    let Some(time) = time.filter(|time| !time.values.is_empty()) else {
        return "not measured".into();
    };
    let show = |nanos: f64| unit::nanos(nanos as u64);
    let mut details = Vec::from_iter(
        time.interval
            .map(|interval| format!("[{}, {}]", show(interval.low), show(interval.high))),
    );
    let missing = time.values.iter().filter(|value| value.is_none()).count();
    if missing > 0 {
        details.push(format!("(never in {missing})"));
    }
    let median = time.median.map_or_else(|| "not observed".to_owned(), show);
    let details = details.join(" ");
    if is_page {
        Text::from(median).note(details)
    } else {
        format!("{median} {details}").trim_end().into()
    }
}

fn chart(systems: &[FaultRecovery]) -> Result<Option<Chart>, Error> {
    let times = systems.iter().flat_map(FaultRecovery::times).flatten();
    let Some(longest) = times
        .flat_map(|time| &time.values)
        .flatten()
        .copied()
        .reduce(f64::max)
    else {
        return Ok(None);
    };

    // The axis extends 5 % beyond the longest time.
    let axis_seconds = (longest / 1e9 * 1.05).max(0.001);
    let [wide_axis, narrow_axis] = [8, 4].map(|ticks| Axis::span(axis_seconds, ticks));
    let mut panels = Vec::new();
    for (index, (name, _)) in TIME_COLUMNS.into_iter().enumerate() {
        let row = |recovery: &FaultRecovery| {
            let time = recovery.times()[index]?;
            Some(Row {
                name: recovery.system.clone(),
                interval: time
                    .interval
                    .map(|interval| (interval.low / 1e9, interval.high / 1e9)),
                dots: Vec::from_iter(time.median.map(|median| (median / 1e9, Style::series(0)))),
                bars: Vec::new(),
            })
        };
        let rows: Vec<Row> = systems.iter().filter_map(row).collect();
        if !rows.is_empty() {
            panels.push(
                Rows {
                    rows: &rows,
                    x: [&wide_axis, &narrow_axis],
                    shaded: None,
                    vertical_line: None,
                }
                .panel(name)?,
            );
        }
    }

    let legend = vec![
        LegendEntry::filled(Style::series(0), "dot", "median"),
        LegendEntry::line(Style::Series(5), "95 % interval"),
    ];
    Ok(Some(Chart::new(
        format!("After {}", systems[0].fault),
        "Further left is sooner.",
        panels,
        legend,
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_that_never_recovered_counts_as_the_slowest() {
        let some = estimate(vec![
            Some(1.0),
            Some(2.0),
            Some(3.0),
            Some(4.0),
            Some(5.0),
            Some(6.0),
            None,
        ]);
        assert_eq!((some.median, some.interval), (Some(4.0), None));
        assert_eq!(estimate(vec![Some(1.0), None, None]).median, None);
    }
}
