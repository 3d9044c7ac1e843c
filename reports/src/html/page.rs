//! What the template is given: the run as a whole.

use serde::Serialize;
use tally_history::{Function, Metric};

use super::trial::{TrialPage, trial};
use crate::error::Error;
use crate::phrase::{self, Tone};
use crate::run_report::{Correctness, RunReport, TrialReport};
use crate::unit;

/// Most lines of lists that the caller fills.
const LINES: usize = 200;
/// Shown in place of a percentile that has too few requests.
const FEW: &str = "too few requests";

/// A symbol, its colour and its word.
#[derive(Debug, Serialize)]
pub(super) struct Badge {
    pub(super) class: &'static str,
    pub(super) icon: &'static str,
    pub(super) word: String,
}

impl Badge {
    pub(super) fn new(tone: Tone, word: &str) -> Self {
        Self {
            class: tone.class(),
            icon: tone.icon(),
            word: word.to_owned(),
        }
    }
}

#[derive(Debug, Serialize)]
struct Expectation {
    badge: Badge,
    text: String,
    when: String,
    shown: String,
}

/// One number in large letters.
#[derive(Debug, Serialize)]
struct Headline {
    name: &'static str,
    value: String,
    note: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Page {
    verdict: Badge,
    exit_code: u8,
    counted: String,
    name: String,
    title: String,
    sentence: String,
    facts: Vec<(&'static str, String)>,
    expectations: Vec<Expectation>,
    headlines: Vec<Headline>,
    warnings: Vec<(String, String, String)>,
    overview: Vec<Vec<String>>,
    trials: Vec<TrialPage>,
    /// See [`TrialPage`].
    platform: bool,
    left_out: usize,
    environment: Vec<(String, String)>,
    data: Vec<String>,
    next: Vec<String>,
    repro: String,
}

/// The whole page, with charts of the first `charted` trials; the others are in the table of trials.
pub(super) fn page(report: &RunReport, charted: usize) -> Result<Page, Error> {
    let expectation = |line: &crate::ExpectationLine| Expectation {
        badge: Badge::new(Tone::of(line.held), phrase::held(line)),
        text: line.text.clone(),
        when: phrase::window(&line.when),
        shown: line.shown.clone(),
    };
    let warning =
        |warning: &crate::Warning| (warning.code.clone(), warning.text.clone(), warning.remedy.clone());
    Ok(Page {
        verdict: Badge::new(Tone::of_verdict(&report.verdict), &report.verdict),
        exit_code: report.exit_code,
        counted: phrase::expectations(report),
        name: report.name.clone(),
        title: report.title.clone(),
        sentence: report.sentence.clone(),
        facts: facts(report),
        expectations: report.expectations.iter().take(LINES).map(expectation).collect(),
        headlines: headlines(report),
        warnings: report.warnings.iter().take(LINES).map(warning).collect(),
        overview: overview(&report.trials),
        trials: report
            .trials
            .iter()
            .take(charted)
            .map(trial)
            .collect::<Result<_, _>>()?,
        platform: !report.trials.iter().any(TrialReport::is_of_service),
        left_out: report.trials.len().saturating_sub(charted),
        environment: report.environment.iter().take(LINES).cloned().collect(),
        data: report.data.iter().take(LINES).cloned().collect(),
        next: report.next.iter().take(LINES).cloned().collect(),
        repro: report.repro.clone(),
    })
}

fn facts(report: &RunReport) -> Vec<(&'static str, String)> {
    vec![
        ("run", report.run_id.clone()),
        ("seed", report.seed.to_string()),
        ("target", report.target.clone()),
        ("plan", report.plan.clone()),
        ("trials", report.trials.len().to_string()),
    ]
}

/// The median over the trials that count (the trial is the unit: requests of one trial are not independent), and the range if there are
/// several.
fn over_trials(
    report: &RunReport,
    name: &'static str,
    missing: &str,
    of: impl Fn(&TrialReport) -> Option<f64>,
    show: impl Fn(f64) -> String,
) -> Headline {
    let counting = report.counting();
    let mut values: Vec<f64> = counting.iter().filter_map(|trial| of(trial)).collect();
    values.sort_by(f64::total_cmp);
    let all = report.trials.len();
    let (Some(low), Some(high)) = (values.first(), values.last()) else {
        let void = report.trials.iter().find_map(|trial| trial.standing().reason());
        return Headline {
            name,
            value: "cannot tell".into(),
            note: void
                .filter(|_| counting.is_empty())
                .unwrap_or_else(|| missing.into()),
        };
    };
    let middle = f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2]);
    let note = match (all, values.len()) {
        (1, _) => String::new(),
        (_, 1) => format!("of 1 of {all} trials"),
        (_, known) if known == all => format!("median of {all} trials, {} to {}", show(*low), show(*high)),
        (_, known) => format!(
            "median of {known} of {all} trials, {} to {}",
            show(*low),
            show(*high)
        ),
    };
    Headline {
        name,
        value: show(middle),
        note,
    }
}

fn headlines(report: &RunReport) -> Vec<Headline> {
    let metric = |function: Function, metric: Metric| {
        move |trial: &TrialReport| trial.summary.decided(function, metric)
    };
    let duration = |value: f64| unit::nanos(value as u64);
    let mut headlines = vec![
        over_trials(
            report,
            "half answered within",
            FEW,
            metric(Function::Median, Metric::Latency),
            duration,
        ),
        over_trials(
            report,
            "99 % answered within",
            FEW,
            metric(Function::P99, Metric::Latency),
            duration,
        ),
        over_trials(
            report,
            "longest",
            FEW,
            metric(Function::Max, Metric::Latency),
            duration,
        ),
        over_trials(
            report,
            "answered per second",
            FEW,
            metric(Function::Value, Metric::Goodput),
            unit::digits,
        ),
    ];
    let sum = |of: fn(&tally_history::Counts) -> u64| {
        let windows = report.trials.iter().filter_map(|trial| trial.summary.window(""));
        windows.map(|window| of(&window.counts)).sum::<u64>()
    };
    let (offered, answered) = (sum(|counts| counts.offered), sum(|counts| counts.answered));
    headlines.push(Headline {
        name: "answered",
        value: unit::share(answered, offered),
        note: format!("{} of {} offered", unit::count(answered), unit::count(offered)),
    });
    headlines.extend(not_kept(report));
    if report.trials.iter().any(|trial| !trial.faults.is_empty()) {
        // A service does not report detecting a fault.
        let of_service = report.trials.iter().any(TrialReport::is_of_service);
        for (name, of_faults) in [
            (
                "slowest to notice a fault",
                tally_platform_history::metric::TIME_TO_DETECT,
            ),
            ("slowest recovery", Metric::TimeToRecover),
            ("longest without an answer in a fault", Metric::AnswerGap),
        ]
        .into_iter()
        .skip(usize::from(of_service))
        {
            headlines.push(over_trials(
                report,
                name,
                "not seen",
                metric(Function::Max, of_faults),
                duration,
            ));
        }
    }
    headlines
}

/// For a service that was read back: the acknowledged requests that it did not keep.
fn not_kept(report: &RunReport) -> Option<Headline> {
    let found = || {
        let found = report
            .trials
            .iter()
            .filter_map(|trial| trial.correctness.as_ref());
        found.filter(|found| found.is_of_service() && found.reads > 0)
    };
    let accepted: u64 = found().map(|found| found.accepted).sum();
    (found().count() > 0).then(|| Headline {
        name: "acknowledged and not kept",
        value: unit::count(found().map(Correctness::not_kept).sum()),
        note: format!("of {}", unit::count(accepted)),
    })
}

/// One row per trial, if there are several.
fn overview(trials: &[TrialReport]) -> Vec<Vec<String>> {
    if trials.len() < 2 {
        return Vec::new();
    }
    let row = |trial: &TrialReport| {
        let window = trial.summary.window("");
        let counts = window.map(|window| window.counts.clone()).unwrap_or_default();
        let latency = window.map(|window| window.latency).unwrap_or_default();
        vec![
            trial.number.to_string(),
            unit::count(counts.offered),
            unit::share(counts.answered, counts.offered),
            phrase::percentile(latency.count, 0.5, latency.p50),
            phrase::percentile(latency.count, 0.99, latency.p99),
            phrase::percentile(latency.count, 0.0, latency.max),
            trial.faults.len().to_string(),
            if trial.standing().counts() {
                "valid"
            } else {
                "void"
            }
            .to_owned(),
        ]
    };
    trials.iter().take(LINES).map(row).collect()
}
