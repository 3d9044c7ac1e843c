//! The metrics of a comparison: how each is computed per trial, its median on every arm, and its difference from the baseline.

use serde::{Deserialize, Serialize};
use tally_history::Function::{self, Max, Median, Value};
use tally_history::{Metric, Scaling, Window};

use crate::run_report::TrialReport;
use crate::statistics::{self, Interval, Shift};
use crate::table::{Text, Tone};
use crate::unit;

/// The precision of measurements on one machine. A relative difference is called better or worse only if its whole
/// interval lies beyond this.
pub(crate) const NOISE: f64 = 0.02;
/// The fewest pairs that give a 95 % interval.
const MIN_PAIRS: usize = 6;

/// The unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    Nanoseconds,
    /// Pods or worker sets, times seconds.
    SetSeconds,
    /// A share from 0 to 1.
    Share,
    Bytes,
    /// A plain count.
    Count,
}

/// A metric by which arms are compared.
#[derive(Debug)]
pub struct ComparedMetric {
    /// Its stable name in JSON.
    pub(crate) key: &'static str,
    pub(crate) name: &'static str,
    unit: Unit,
    pub(crate) value_of: fn(&TrialReport) -> Option<f64>,
}

impl ComparedMetric {
    /// `key` is its name in JSON, `name` that in tables, and `value_of` its value for a trial.
    pub const fn new(
        key: &'static str,
        name: &'static str,
        unit: Unit,
        value_of: fn(&TrialReport) -> Option<f64>,
    ) -> Self {
        Self {
            key,
            name,
            unit,
            value_of,
        }
    }

    /// True if arms are compared by their ratio, otherwise by their difference.
    const fn is_relative(&self) -> bool {
        matches!(self.unit, Unit::Nanoseconds | Unit::SetSeconds | Unit::Bytes)
    }

    /// The only share is the success rate.
    const fn lower_is_better(&self) -> bool {
        !matches!(self.unit, Unit::Share)
    }
}

/// The metrics of every trial. The summary starts with the first.
pub(crate) const METRICS: [ComparedMetric; 3] = [
    ComparedMetric::new("latency_p99", "p99 latency", Unit::Nanoseconds, |trial| {
        trial.summary.reliable_number(Function::P99, Metric::Latency)
    }),
    ComparedMetric::new("latency_p50", "p50 latency", Unit::Nanoseconds, |trial| {
        trial.summary.reliable_number(Median, Metric::Latency)
    }),
    ComparedMetric::new("success_rate", "success rate", Unit::Share, |trial| {
        trial.summary.number(Value, Metric::SuccessRate, "")
    }),
];

/// What the programs that Tally started have used, together.
pub(crate) const PROGRAM_METRICS: [ComparedMetric; 2] = [
    ComparedMetric::new(
        "cpu_per_request",
        "CPU per request",
        Unit::Nanoseconds,
        cpu_per_request,
    ),
    ComparedMetric::new("peak_memory", "peak memory", Unit::Bytes, |trial| {
        let programs = trial.summary.programs.iter();
        Some(
            programs
                .filter_map(|program| program.rss.iter().max())
                .sum::<u64>() as f64,
        )
    }),
];

/// The CPU use in the whole seconds of the measure phase, for each request that succeeded.
fn cpu_per_request(trial: &TrialReport) -> Option<f64> {
    let window = trial.summary.window("")?;
    let from = window.spans.first()?.from;
    let seconds = Window {
        from,
        to: from + window.length,
    }
    .whole_seconds();
    let mut cpus = 0.0;
    for program in &trial.summary.programs {
        let percents = program
            .cpu_percent
            .iter()
            .take(seconds.end as usize)
            .skip(seconds.start as usize);
        cpus += percents.clone().sum::<u64>() as f64 / 100.0 / percents.len() as f64;
    }
    // Without a whole second or a success the result is no number, and a program that never ran has no ratio.
    Some(cpus * 1e9 / window.goodput()?).filter(|nanos| nanos.is_normal())
}

/// The metrics of trials with faults.
pub(crate) const FAULT_METRICS: [ComparedMetric; 2] = [
    ComparedMetric::new("time_to_recover", "time to recover", Unit::Nanoseconds, |trial| {
        trial.summary.number(Max, Metric::TimeToRecover, "")
    }),
    ComparedMetric::new(
        "answer_gap",
        "longest gap in responses",
        Unit::Nanoseconds,
        |trial| trial.summary.number(Max, Metric::AnswerGap, ""),
    ),
];

/// The metrics of trials in which a cluster lost its leader.
pub(crate) const FAILOVER_METRICS: [ComparedMetric; 2] = [
    ComparedMetric::new(
        "time_to_new_leader",
        "time to a new leader",
        Unit::Nanoseconds,
        |trial| trial.summary.number(Max, Metric::TimeToNewLeader, ""),
    ),
    ComparedMetric::new(
        "time_to_first_write",
        "time to the first write",
        Unit::Nanoseconds,
        |trial| trial.summary.number(Max, Metric::TimeToFirstWrite, ""),
    ),
];

/// The metrics of a Kubernetes workload: what its pods cost, and how soon it scaled up.
pub(crate) const WORKLOAD_METRICS: [ComparedMetric; 4] = [
    ComparedMetric::new("pod_seconds", "pod-seconds", Unit::SetSeconds, |trial| {
        scaling(trial)?.number(Value, Metric::PodSeconds, &[Window::ALWAYS])
    }),
    ComparedMetric::new(
        "rise_to_decision",
        "load to decision",
        Unit::Nanoseconds,
        |trial| median_delay(trial, Metric::ScaleDecisionDelay),
    ),
    ComparedMetric::new("rise_to_ready", "load to a new pod", Unit::Nanoseconds, |trial| {
        median_delay(trial, Metric::ScaleUpDelay)
    }),
    ComparedMetric::new("flaps", "changes of direction", Unit::Count, |trial| {
        scaling(trial)?.number(Value, Metric::ScaleFlaps, &[Window::ALWAYS])
    }),
];

fn scaling(trial: &TrialReport) -> Option<Scaling> {
    Some(trial.workload.as_ref()?.scaling(&trial.summary))
}

/// The median over the scale-ups whose end was observed.
fn median_delay(trial: &TrialReport, metric: Metric) -> Option<f64> {
    let times = scaling(trial)?
        .durations(metric, &[Window::ALWAYS])
        .into_iter()
        .flatten();
    statistics::median(&times.map(|nanos| nanos as f64).collect::<Vec<f64>>())
}

/// What the interval of a difference shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Significance {
    /// The whole interval lies on the better side, beyond the noise.
    Better,
    /// The whole interval lies on the worse side, beyond the noise.
    Worse,
    /// The interval holds differences within the noise.
    NoDifferenceShown,
    /// There are too few trials for an interval.
    CannotTell,
}

/// A value per arm and trial; none where it was not observed.
pub(crate) type Values = Vec<Vec<Option<f64>>>;

/// One metric on one arm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    /// Per trial; none where it was not observed.
    pub values: Vec<Option<f64>>,
    /// The median of those observed.
    pub median: Option<f64>,
    /// Its 95 % interval; none below six trials.
    pub interval: Option<Interval>,
}

/// One arm against the first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Difference {
    /// Relative: 0.06 is 6 % more than the first arm. Otherwise in the metric's unit.
    pub estimate: f64,
    /// Its confidence interval: 95 % jointly with the arm's other metrics if there are enough trials, otherwise 95 % on its own;
    /// none if there are too few trials even for that.
    pub interval: Option<Interval>,
    /// How many trials, or pairs of trials, it rests on.
    pub trials: usize,
    /// What the interval shows.
    pub verdict: Significance,
}

impl Difference {
    pub(crate) fn verdict_text(&self) -> Text {
        match self.verdict {
            Significance::Better => Text::badge(Tone::Good, "better"),
            Significance::Worse => Text::badge(Tone::Bad, "worse"),
            Significance::NoDifferenceShown => self.undecided_text().into(),
            Significance::CannotTell => "cannot tell".into(),
        }
    }

    /// For an interval that reaches into the noise. If it excludes zero, "no difference" could hide a large one.
    pub(crate) fn undecided_text(&self) -> String {
        // Equal sums can differ by this much.
        const ROUNDING_ERROR: f64 = 1e-9;
        let direction = match self.interval {
            Some(interval) if interval.low > ROUNDING_ERROR => "higher",
            Some(interval) if interval.high < -ROUNDING_ERROR => "lower",
            _ => return "no difference shown".to_owned(),
        };
        format!("{direction}, maybe within {} %", unit::digits(NOISE * 100.0))
    }
}

/// One metric on all arms.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MetricResult {
    /// `latency_p99`.
    pub key: String,
    /// `p99 latency`.
    pub name: String,
    pub unit: Unit,
    /// Which way is better.
    pub lower_is_better: bool,
    /// True if differences are relative.
    pub relative: bool,
    /// Per arm.
    pub arms: Vec<Estimate>,
    /// Per arm; none for the first, and where a side was never observed.
    pub differences: Vec<Option<Difference>>,
}

impl MetricResult {
    /// The median on an arm.
    pub fn median(&self, arm: usize) -> Option<f64> {
        self.arms.get(arm)?.median
    }

    /// `210 ms`, `99.2 %`.
    pub(crate) fn show(&self, value: f64) -> String {
        match self.unit {
            Unit::Nanoseconds => unit::nanos(value.round().max(0.0) as u64),
            Unit::Share => format!("{} %", unit::digits(value * 100.0)),
            Unit::Bytes => unit::bytes(value as u64),
            Unit::SetSeconds | Unit::Count => unit::digits(value),
        }
    }

    /// The median on an arm, or why there is none.
    pub fn show_median(&self, arm: usize) -> String {
        match self.median(arm) {
            Some(median) => self.show(median),
            // A percentile is withheld if it rests on too few requests.
            None if self.key.starts_with("latency_") => "too few".to_owned(),
            None => "not observed".to_owned(),
        }
    }

    /// A difference with its interval: `-78 % [-81, -75]`, `+2 [+1, +4]`.
    pub(crate) fn show_difference(&self, difference: &Difference) -> String {
        let is_percentage = self.relative || self.unit == Unit::Share;
        let sign = |value: f64| if value > 0.0 { "+" } else { "" };
        let signed = |value: f64| {
            let value = if is_percentage { value * 100.0 } else { value };
            format!("{}{}", sign(value), unit::digits(value))
        };
        // Beyond a factor of ten, a percentage is hard to read. An estimate of 9 is +900 %, or ten times.
        if self.relative && difference.estimate >= 9.0 {
            let factor = |value: f64| unit::digits(value + 1.0);
            let interval = difference
                .interval
                .map(|interval| format!(" [{}, {}]", factor(interval.low), factor(interval.high)));
            return format!(
                "{} times{}",
                factor(difference.estimate),
                interval.unwrap_or_default()
            );
        }
        let suffix = if self.relative {
            " %"
        } else if is_percentage {
            " points"
        } else {
            ""
        };
        let interval = difference
            .interval
            .map(|interval| format!(" [{}, {}]", signed(interval.low), signed(interval.high)));
        format!(
            "{}{suffix}{}",
            signed(difference.estimate),
            interval.unwrap_or_default()
        )
    }

    /// Compares every arm with the first. `values` is indexed by arm, then by trial; with `paired`, trials with the
    /// same index are a pair. `family_sizes` has, for each arm, the number of metrics whose intervals must hold jointly;
    /// it defaults to 1.
    pub fn of(metric: &ComparedMetric, values: Values, paired: bool, family_sizes: &[usize]) -> Self {
        let base = values.first().cloned().unwrap_or_default();
        let differences = values.iter().enumerate().map(|(arm, other)| {
            let family_size = family_sizes.get(arm).copied().unwrap_or(1);
            let (shift, trials) = shift(metric.is_relative(), &base, other, paired, family_size)?;
            (arm > 0).then(|| difference(metric, shift, trials))
        });
        Self {
            key: metric.key.to_owned(),
            name: metric.name.to_owned(),
            unit: metric.unit,
            lower_is_better: metric.lower_is_better(),
            relative: metric.is_relative(),
            differences: differences.collect(),
            arms: values.into_iter().map(Estimate::of).collect(),
        }
    }
}

/// For each arm, how many metrics differ from the first arm at all. Those that are the same in every trial, such as a share of
/// 100 %, cannot differ by chance.
pub(crate) fn family_sizes(metrics: &[Values]) -> Vec<usize> {
    let arm_count = metrics.iter().map(Vec::len).max().unwrap_or(0);
    let varies = |values: &Values, arm: usize| {
        let (Some(base), Some(other)) = (values.first(), values.get(arm)) else {
            return false;
        };
        let mut observed = base.iter().chain(other).flatten();
        observed
            .next()
            .is_some_and(|first| observed.any(|other| other != first))
    };
    let family_size = |arm| metrics.iter().filter(|values| varies(values, arm)).count();
    (0..arm_count).map(family_size).collect()
}

impl Estimate {
    /// The median and interval of the values that were observed.
    pub fn of(values: Vec<Option<f64>>) -> Self {
        let seen: Vec<f64> = values.iter().flatten().copied().collect();
        Self {
            values,
            median: statistics::median(&seen),
            interval: statistics::median_interval(&seen),
        }
    }
}

/// The scale on which a difference is a ratio, if it `is_relative`.
fn scaled(is_relative: bool, value: f64) -> f64 {
    if is_relative {
        // Zero has no logarithm.
        value.max(f64::MIN_POSITIVE).ln()
    } else {
        value
    }
}

/// The difference in each pair that has both values; the logarithm of their ratio, if it `is_relative`.
pub(crate) fn paired_differences(is_relative: bool, base: &[Option<f64>], other: &[Option<f64>]) -> Vec<f64> {
    let pairs = base
        .iter()
        .zip(other)
        .filter_map(|(base, other)| base.zip(*other));
    pairs
        .map(|(base, other)| scaled(is_relative, other) - scaled(is_relative, base))
        .collect()
}

/// The shift on the scale of the comparison (logarithms for ratios), and the trials it rests on.
pub(crate) fn shift(
    is_relative: bool,
    base: &[Option<f64>],
    other: &[Option<f64>],
    paired: bool,
    family_size: usize,
) -> Option<(Shift, usize)> {
    if paired {
        let differences = paired_differences(is_relative, base, other);
        return Some((
            statistics::paired_shift(&differences, family_size)?,
            differences.len(),
        ));
    }
    let observed = |values: &[Option<f64>]| {
        values
            .iter()
            .flatten()
            .map(|value| scaled(is_relative, *value))
            .collect::<Vec<_>>()
    };
    let (base, other) = (observed(base), observed(other));
    Some((
        statistics::unpaired_shift(&base, &other, family_size)?,
        base.len().min(other.len()),
    ))
}

fn difference(metric: &ComparedMetric, shift: Shift, trials: usize) -> Difference {
    // Turns the logarithm of a ratio into a relative difference: ln(1.06) becomes 0.06.
    let unscaled = |value: f64| {
        if metric.is_relative() {
            value.exp_m1()
        } else {
            value
        }
    };
    let interval = shift.interval.map(|interval| interval.map(unscaled));
    Difference {
        estimate: unscaled(shift.estimate),
        interval,
        trials,
        verdict: verdict(metric, interval),
    }
}

fn verdict(metric: &ComparedMetric, interval: Option<Interval>) -> Significance {
    let Some(interval) = interval else {
        return Significance::CannotTell;
    };
    let noise = if metric.is_relative() { NOISE } else { 0.0 };
    let is_higher = interval.low > noise;
    let is_lower = interval.high < -noise;
    if !is_higher && !is_lower {
        return Significance::NoDifferenceShown;
    }
    let is_worse = if metric.lower_is_better() {
        is_higher
    } else {
        !is_higher
    };
    if is_worse {
        Significance::Worse
    } else {
        Significance::Better
    }
}

/// How many more pairs would give an interval; 0 if there are enough.
pub(crate) const fn missing_pairs(trials: usize) -> usize {
    MIN_PAIRS.saturating_sub(trials)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(key: &str, base: &[f64], other: &[f64], paired: bool) -> Difference {
        let metric = METRICS.iter().find(|metric| metric.key == key).unwrap();
        let some = |values: &[f64]| values.iter().copied().map(Some).collect::<Vec<_>>();
        let number = MetricResult::of(metric, vec![some(base), some(other)], paired, &[]);
        assert_eq!(number.differences[0], None, "the first arm is the baseline");
        number.differences[1].clone().unwrap()
    }

    const SIX: [f64; 6] = [100.0, 130.0, 90.0, 110.0, 105.0, 98.0];

    #[test]
    fn a_difference_in_every_pair_is_named_even_if_one_is_within_the_noise() {
        let words = |first_factor: f64, factor: f64| {
            let mut other = SIX.map(|value| value * factor);
            other[0] = SIX[0] * first_factor;
            let difference = number("latency_p99", &SIX, &other, true);
            assert_eq!(difference.verdict, Significance::NoDifferenceShown);
            difference.undecided_text()
        };
        assert_eq!(words(1.015, 1.3), "higher, maybe within 2 %");
        assert_eq!(words(0.985, 0.7), "lower, maybe within 2 %");
        assert_eq!(words(0.99, 1.3), "no difference shown");
        assert_eq!(words(1.0 + 1e-12, 1.0 + 1e-12), "no difference shown");
    }

    /// Half the latency is better, half the success rate is worse, the same is no difference, and five trials cannot tell.
    #[test]
    fn words_follow_the_interval_and_the_direction() {
        let times = |factor: f64| SIX.map(|value| value * factor);
        for (key, factor, expected) in [
            ("latency_p99", 0.5, Significance::Better),
            ("latency_p99", 1.5, Significance::Worse),
            ("latency_p99", 1.0, Significance::NoDifferenceShown),
            ("latency_p99", 1.01, Significance::NoDifferenceShown),
            ("success_rate", 0.5, Significance::Worse),
            ("success_rate", 1.001, Significance::Better),
        ] {
            let found = number(key, &SIX, &times(factor), true);
            assert_eq!(found.verdict, expected, "{key} {factor}");
            if key == "latency_p99" {
                assert!((found.estimate - (factor - 1.0)).abs() < 1e-9);
            }
        }
        let five = number("latency_p99", &SIX[..5], &times(0.5)[..5], true);
        assert_eq!(
            (five.verdict, five.interval, missing_pairs(five.trials)),
            (Significance::CannotTell, None, 1)
        );
        let stored = number("latency_p99", &SIX[..4], &times(0.5)[..4], false);
        assert_eq!(
            stored.verdict,
            Significance::Better,
            "four against four unpaired are enough"
        );
    }

    /// A difference that may lie within the noise is not called better or worse, however significant it is.
    #[test]
    fn a_difference_has_to_leave_the_noise() {
        let spread = [1.01, 1.03, 1.05, 1.06, 1.08, 1.09];
        let times = |more: f64| {
            let pairs = SIX.iter().zip(spread);
            pairs
                .map(|(base, factor)| base * factor * more)
                .collect::<Vec<f64>>()
        };
        let word = |more| number("latency_p99", &SIX, &times(more), true).verdict;
        assert_eq!(
            [1.0, 1.02].map(word),
            [Significance::NoDifferenceShown, Significance::Worse]
        );
    }

    /// What is the same in every trial is not counted among the numbers that may differ by chance.
    #[test]
    fn what_never_differs_widens_no_interval() {
        let same = vec![vec![Some(1.0); 3]; 3];
        let one = vec![
            vec![Some(1.0), None],
            vec![Some(1.0), None],
            vec![Some(2.0), None],
        ];
        assert_eq!(family_sizes(&[same, one.clone(), one]), [0, 0, 2]);
    }

    /// A pair counts only if both sides were seen; what was never observed has no difference.
    #[test]
    fn what_was_not_seen_is_not_compared() {
        let metric = &METRICS[0];
        let base = vec![Some(1.0), None, Some(2.0)];
        let number = MetricResult::of(
            metric,
            vec![base.clone(), vec![None, Some(1.0), Some(4.0)], vec![None; 3]],
            true,
            &[],
        );
        let [none, some, never] = &number.differences[..] else {
            panic!()
        };
        assert_eq!(none, &None);
        assert_eq!(
            some.as_ref().map(|found| (found.trials, found.estimate.round())),
            Some((1, 1.0))
        );
        assert_eq!(never, &None);
        assert_eq!(number.arms[2].median, None);
    }
}
