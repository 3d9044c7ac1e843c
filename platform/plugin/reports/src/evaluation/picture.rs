//! The picture of a topic: load, pods and latency over time, with a column for each arm.
//!
//! It shows one pair of trials. Bursts and syncs come at other times in each pair, so a median over time would erase them.

use tally_history::{Second, TrialTime, window_name};
use tally_platform_history::{LayerSample, Operation};
use tally_reports::chart::{Chart, Column, LegendEntry, Line, Measure, Point, Style, side_by_side};
use tally_reports::{Arm, ComparedRun, Error, TrialReport};

use crate::figures::burst::ordered_sets;
use crate::figures::critical_path::timed_requests;
use crate::figures::lost_node::has_failed;
use crate::figures::{platform_config, requests};
use crate::metrics::events;
use crate::recovery::{downtimes, is_wrong};

const MEASURED: Style = Style::Series(0);
const ORDERED: Style = Style::Series(1);
const CRITICAL_PATH: Style = Style::Series(2);

/// The index of the pair with the median ratio of the second arm's p99 latency to the first's; of two, the higher. Only
/// pairs of valid trials count, and without any it is the first.
pub(super) fn typical_pair(arms: &[Arm]) -> usize {
    let p99 = |arm: &Arm, pair: usize| {
        let trial = arm
            .runs
            .get(pair)?
            .report
            .trials
            .first()
            .filter(|trial| trial.validity().is_valid())?;
        Some(trial.summary.window(window_name::ALWAYS)?.latency.p99 as f64)
    };
    let ratio = |pair| {
        let all: Vec<f64> = arms.iter().map(|arm| p99(arm, pair)).collect::<Option<_>>()?;
        Some((pair, all.get(1)? / all.first()?))
    };
    let mut ratios: Vec<_> = (0..arms.first().map_or(0, |arm| arm.runs.len()))
        .filter_map(ratio)
        .collect();
    ratios.sort_by(|(_, one), (_, other)| one.total_cmp(other));
    ratios.get(ratios.len() / 2).map_or(0, |(pair, _)| *pair)
}

/// Draws the trials of the pair with the index `pair`.
///
/// The gateway's count of pods is stale while its control plane is down, so a lost node shows failures in their place.
pub(super) fn picture(
    title: &str,
    arms: &[Arm],
    pair: usize,
    shows_critical_path: bool,
    loses_node: bool,
) -> Result<Chart, Error> {
    let shown: Vec<(&str, &ComparedRun, &TrialReport)> = arms
        .iter()
        .filter_map(|arm| {
            let run = arm.runs.get(pair)?;
            Some((arm.label.as_str(), run, run.report.trials.first()?))
        })
        .collect();
    let trials = || shown.iter().map(|(_, _, trial)| trial);
    let has_faults = trials().any(|trial| !trial.faults.is_empty());
    let has_wrong_answers = has_faults
        && trials()
            .filter_map(|trial| trial.correctness.as_ref())
            .any(|counts| counts.wrong > 0);
    let shows_orders = !has_faults && !shows_critical_path;

    let mut measures = vec![
        Measure::Count("load, requests/s"),
        Measure::Count(match (loses_node, has_faults) {
            (true, _) => "failed requests/s",
            (false, true) => "healthy pods",
            (false, false) => "ready pods",
        }),
        Measure::Time("longest wait, by second sent"),
    ];
    measures.extend(has_wrong_answers.then_some(Measure::Count("wrong answers/s")));
    let mut columns = Vec::new();
    for &(label, run, trial) in &shown {
        let per_second =
            |value: fn(&Second) -> Option<u64>| by_second(trial.summary.seconds.iter().map(value));
        let load = Line::stepped(MEASURED, per_second(|second| Some(second.offered)));
        let waits = Line::stepped(
            MEASURED,
            per_second(|second| (second.max > 0).then_some(second.max)),
        );
        let orders = shows_orders.then(|| ordered_pods(run, trial)).flatten();
        let bound = shows_critical_path
            .then(|| longest_critical_paths(run, trial))
            .flatten();
        let mut plots = vec![
            vec![load],
            if loses_node {
                count_by_second(run, trial, has_failed).into_iter().collect()
            } else {
                orders.into_iter().chain(pods(run, trial)).collect()
            },
            bound.into_iter().chain([waits]).collect(),
        ];
        plots.extend(has_wrong_answers.then(|| count_by_second(run, trial, is_wrong).into_iter().collect()));
        columns.push(Column { label, trial, plots });
    }

    let legend = [
        shows_orders.then(|| LegendEntry::line(ORDERED, "pods ordered")),
        shows_critical_path.then(|| LegendEntry::line(CRITICAL_PATH, "longest critical path")),
    ];
    let chart = Chart::new(
        title,
        "One trial of each arm, over time.",
        Vec::new(),
        legend.into_iter().flatten().collect(),
    );
    side_by_side(chart, &measures, &columns)
}

fn by_second(values: impl IntoIterator<Item = Option<u64>>) -> Vec<Point> {
    (0..)
        // A last point without a value closes the last step.
        .zip(values.into_iter().chain([None]))
        .map(|(second, value)| (f64::from(second), value.map(|value| value as f64)))
        .collect()
}

fn point(at: TrialTime, value: f64) -> Point {
    (at.as_secs_f64(), Some(value))
}

/// Samples count whole sets, so under faults the pods are those before the first one, less the victims.
fn pods(run: &ComparedRun, trial: &TrialReport) -> Option<Line> {
    let config = platform_config(run)?;
    let ready =
        |sample| f64::from(LayerSample::of(sample).ready.iter().sum::<u32>() * config.members_per_set());
    if trial.faults.is_empty() {
        return Some(Line::stepped(
            MEASURED,
            trial
                .samples
                .iter()
                .map(|sample| point(sample.at, ready(sample)))
                .collect(),
        ));
    }
    let before = trial
        .samples
        .iter()
        .rfind(|sample| sample.at < trial.faults[0].planned)?;
    let (at_start, end) = (ready(before), trial.samples.last()?.at);
    let downtimes = downtimes(config.protocol, trial);
    let mut changes: Vec<TrialTime> = downtimes
        .iter()
        .flat_map(|down| [down.from, down.to.min(end)])
        .chain([TrialTime::START, end])
        .collect();
    changes.sort_unstable();
    let healthy = |at| {
        point(
            at,
            at_start
                - downtimes
                    .iter()
                    .filter(|down| (down.from..down.to).contains(&at))
                    .count() as f64,
        )
    };
    Some(Line::stepped(
        MEASURED,
        changes.into_iter().map(healthy).collect(),
    ))
}

fn ordered_pods(run: &ComparedRun, trial: &TrialReport) -> Option<Line> {
    let config = platform_config(run)?;
    let mut sets = ordered_sets(&config, events(trial));
    // Everything before the trial has time zero, and only its outcome is of interest.
    sets.drain(..sets.iter().rposition(|(at, _)| *at == TrialTime::START)?);
    sets.push((trial.samples.last()?.at, sets.last()?.1));
    let pods = sets
        .into_iter()
        .map(|(at, sets)| point(at, sets * f64::from(config.members_per_set())));
    Some(Line::stepped(ORDERED, pods.collect()))
}

const fn second_of(nanos: u64) -> usize {
    (nanos / 1_000_000_000) as usize
}

fn longest_critical_paths(run: &ComparedRun, trial: &TrialReport) -> Option<Line> {
    let mut seconds = vec![None; trial.summary.seconds.len()];
    for request in timed_requests(run)? {
        let longest = seconds.get_mut(second_of(request.due))?;
        *longest = Some(request.critical_path).max(*longest);
    }
    Some(Line::stepped(CRITICAL_PATH, by_second(seconds)))
}

/// The requests for which `counts` holds, by the second in which they were due.
fn count_by_second(run: &ComparedRun, trial: &TrialReport, counts: fn(&Operation) -> bool) -> Option<Line> {
    let mut seconds = vec![0; trial.summary.seconds.len()];
    for request in requests(run)?.into_iter().filter(counts) {
        *seconds.get_mut(second_of(request.intended))? += 1;
    }
    Some(Line::stepped(MEASURED, by_second(seconds.into_iter().map(Some))))
}
