//! The summary for a terminal: verdict first, then what it rests on.

mod compare;
mod correctness;
mod expected;
mod faults;
mod grid;
mod live_hpa;
mod paint;
mod policies;
mod reaction;
mod workload;

use tally_history::WindowSummary;

use crate::chart::bears_p99;
use crate::phrase::{self, Tone};
use crate::run_report::{ExpectationLine, RunReport, TrialReport};
use crate::unit;
pub use compare::comparison_text;
use correctness::correctness;
pub use grid::grid;
pub use live_hpa::hpa_text;
use paint::Paint;
pub use policies::policies_text;

/// Most lines of lists that the caller fills, and of windows.
const LINES: usize = 40;
/// Most trials shown line by line.
const TRIALS: usize = 20;

/// A summary of at most `width` columns where words can be wrapped; with `color`, ANSI colours for symbols and headings. Symbols
/// never stand without their word.
pub fn text(report: &RunReport, width: usize, color: bool) -> String {
    let mut page = Paint::new(width.clamp(40, 200), color);
    head(report, &mut page);
    expectations(report, &mut page);
    latency(report, &mut page);
    for trial in report.trials.iter().take(TRIALS) {
        let several = report.trials.len() > 1;
        if several {
            page.gap();
            page.heading(&format!("trial {}", trial.number));
        }
        one(trial, &mut page);
    }
    if report.trials.len() > TRIALS {
        page.line(&format!("and {} more trials", report.trials.len() - TRIALS));
    }
    faults::gaps(report, &mut page);
    tail(report, &mut page);
    page.finish()
}

fn head(report: &RunReport, page: &mut Paint) {
    let counted = phrase::expectations(report);
    page.verdict(
        Tone::of_verdict(&report.verdict),
        &report.verdict,
        &counted,
        &format!("exit {}", report.exit_code),
    );
    page.wrapped(2, &report.sentence);
    page.wrapped(
        2,
        &format!(
            "run {}   seed {}   target {}   plan {}",
            report.run_id, report.seed, report.target, report.plan
        ),
    );
}

fn expectations(report: &RunReport, page: &mut Paint) {
    if report.expectations.is_empty() {
        return;
    }
    page.gap();
    page.heading("expectations");
    let lines = report.expectations.iter().take(LINES);
    // Long conditions stand alone, what was measured under them, so that they do not tear the columns apart.
    let long = |line: &ExpectationLine| line.text.chars().count() > grid::WIDEST;
    let cells: Vec<Vec<String>> = lines
        .clone()
        .map(|line| {
            if long(line) {
                return vec![marked(line)];
            }
            vec![marked(line), line.text.clone(), line.shown.clone(), over(line)]
        })
        .collect();
    let widest = lines
        .clone()
        .map(|line| marked(line).chars().count())
        .max()
        .unwrap_or(0);
    for (line, row) in lines.zip(grid(&cells, &[])) {
        let tone = Tone::of(line.held);
        if long(line) {
            let pad = widest.saturating_sub(marked(line).chars().count()) + 2;
            page.toned(
                tone,
                phrase::held(line),
                &format!("{}{}", " ".repeat(pad), line.text),
            );
            page.wrapped(widest + 4, &format!("{}  {}", line.shown, over(line)));
        } else {
            page.row(tone, &marked(line), &row);
        }
    }
    if report.expectations.len() > LINES {
        page.line(&format!("and {} more", report.expectations.len() - LINES));
    }
}

fn marked(line: &ExpectationLine) -> String {
    format!("{} {}", Tone::of(line.held).icon(), phrase::held(line))
}

/// The window of an expectation, if it is not the whole measurement.
fn over(line: &ExpectationLine) -> String {
    let when = phrase::window(&line.when);
    if when == phrase::window("") {
        String::new()
    } else {
        when
    }
}

/// One row per window, or per trial if there are several.
fn latency(report: &RunReport, page: &mut Paint) {
    let several = report.trials.len() > 1;
    let rows: Vec<(String, &WindowSummary)> = if several {
        report
            .trials
            .iter()
            .take(TRIALS)
            .filter_map(|trial| Some((phrase::trial(trial), trial.summary.window("")?)))
            .collect()
    } else {
        let windows = report.trials.iter().flat_map(|trial| &trial.summary.windows);
        windows
            .filter(|window| window.counts.offered > 0)
            // Windows before and after single faults are shown only on the HTML page.
            .filter(|window| !window.name.starts_with("before:") && !window.name.starts_with("after:"))
            // Skips a window that repeats the same numbers under another name.
            .filter(|window| {
                !matches!(window.name.as_str(), "steady" | "before") || !report.trials[0].faults.is_empty()
            })
            .filter(|window| window.name != "during" || report.trials[0].faults.len() != 1)
            .take(LINES)
            .map(|window| (phrase::window(&window.name), window))
            .collect()
    };
    if rows.is_empty() {
        return;
    }
    // A narrow terminal gets the columns that people ask for first.
    let all = ["", "offered", "answered", "p50", "p90", "p99", "p99.9", "longest"];
    let chosen: &[usize] = if page.width() < 90 {
        &[0, 2, 3, 5, 7]
    } else {
        &[0, 1, 2, 3, 4, 5, 6, 7]
    };
    let mut cells: Vec<Vec<String>> = vec![all.map(str::to_owned).to_vec()];
    cells.extend(rows.iter().map(|(name, window)| numbers(name, window)));
    let cells: Vec<Vec<String>> = cells
        .into_iter()
        .map(|row| {
            chosen
                .iter()
                .filter_map(|column| row.get(*column).cloned())
                .collect()
        })
        .collect();
    page.gap();
    page.heading("latency, from due to answered");
    for void in phrase::void(report).iter().take(TRIALS) {
        page.toned(Tone::Doubtful, "void", &format!(": {void}"));
    }
    for row in grid(&cells, &[1, 2, 3, 4, 5, 6, 7]) {
        page.line(&row);
    }
}

fn numbers(name: &str, window: &WindowSummary) -> Vec<String> {
    let quantiles = window.latency;
    let time = |share: f64, nanos: u64| phrase::percentile(quantiles.count, share, nanos);
    vec![
        name.to_owned(),
        unit::count(window.counts.offered),
        unit::share(window.counts.answered, window.counts.offered),
        time(0.5, quantiles.p50),
        time(0.9, quantiles.p90),
        time(0.99, quantiles.p99),
        time(0.999, quantiles.p999),
        time(0.0, quantiles.max),
    ]
}

fn one(trial: &TrialReport, page: &mut Paint) {
    page.gap();
    if trial.summary.torn {
        page.toned(
            Tone::Doubtful,
            "cut short",
            ": the history ends in the middle, so this is a prefix",
        );
    }
    sparks(trial, page);
    requests(trial, page);
    reaction::reaction(trial, page);
    live_hpa::live_hpa(trial, page);
    workload::workload(trial, page);
    faults::ledger(trial, page);
    correctness(trial, page);
    generator(trial, page);
    if !trial.memory.is_empty() {
        let cells: Vec<Vec<String>> = trial
            .memory
            .iter()
            .take(LINES)
            .map(|memory| vec![memory.label.clone(), unit::bytes(memory.bytes)])
            .collect();
        page.gap();
        page.heading("memory, resident at most");
        for row in grid(&cells, &[1]) {
            page.line(&row);
        }
    }
}

/// Two lines that show where things went wrong.
fn sparks(trial: &TrialReport, page: &mut Paint) {
    let room = page.width().saturating_sub(40).clamp(10, 60);
    let seconds = &trial.summary.seconds;
    let (name, values): (_, Vec<u64>) = if bears_p99(seconds) {
        (
            "p99 per second",
            seconds.iter().map(|second| second.p99).collect(),
        )
    } else {
        (
            "max per second",
            seconds.iter().map(|second| second.max).collect(),
        )
    };
    let longest = values.iter().copied().max().unwrap_or(0);
    if longest > 0 {
        page.line(&format!(
            "{name:<17}{}  up to {}",
            grid::spark(&values, room),
            unit::nanos(longest)
        ));
    }
    let depths: Vec<u64> = trial
        .samples
        .iter()
        .map(|sample| sample.visible.iter().sum())
        .collect();
    if let Some(deepest) = depths.iter().max().filter(|depth| **depth > 0) {
        page.line(&format!(
            "tasks waiting    {}  up to {}",
            grid::spark(&depths, room),
            unit::count(*deepest)
        ));
    }
}

fn requests(trial: &TrialReport, page: &mut Paint) {
    let Some(window) = trial.summary.window("") else {
        return;
    };
    let counts = &window.counts;
    let mut parts = vec![
        format!("{} offered", unit::count(counts.offered)),
        format!("{} accepted", unit::count(counts.accepted)),
        format!("{} answered", unit::count(counts.answered)),
        format!("{} refused", unit::count(counts.refused)),
    ];
    for (count, name) in [
        (counts.failed, "failed"),
        (
            counts.timeout,
            if trial.is_of_service() {
                "without a response"
            } else {
                "without an outcome"
            },
        ),
        (counts.undecided, "not evaluated"),
        (counts.late, "sent late (by over 5 ms)"),
        (counts.dropped, "never sent"),
        (counts.recovered, "answered after a retry"),
        (counts.resent, "resent as an idle connection closed"),
    ] {
        if count > 0 {
            parts.push(format!("{} {name}", unit::count(count)));
        }
    }
    page.wrapped(2, &format!("requests: {}", parts.join(", ")));
    if !window.failures.is_empty() {
        page.wrapped(2, &format!("failures: {}", phrase::failures(&window.failures)));
    }
}

fn generator(trial: &TrialReport, page: &mut Paint) {
    let facts = &trial.generator;
    let (tone, word) = if facts.valid {
        (Tone::Good, "on time")
    } else {
        (Tone::Doubtful, "late, trial void")
    };
    // With fewer than a thousand requests, p99.9 is the single latest request.
    let one = if facts.valid && facts.lag_p999 > facts.bound {
        "; one late request does not count"
    } else {
        ""
    };
    page.gap();
    page.heading("generator");
    page.toned(
        tone,
        word,
        &format!(
            ": send lag p50 {}, p99 {}, p99.9 {} (bound {}{one}), longest {}",
            unit::nanos(facts.lag_p50),
            unit::nanos(facts.lag_p99),
            unit::nanos(facts.lag_p999),
            unit::nanos(facts.bound),
            unit::nanos(facts.lag_max)
        ),
    );
    for line in phrase::agents(facts) {
        page.line(&line);
    }
}

fn tail(report: &RunReport, page: &mut Paint) {
    // If nothing was played, the sentence at the top has said why.
    let is_said =
        report.trials.is_empty() && matches!(&report.warnings[..], [only] if only.code == "not-played");
    if !report.warnings.is_empty() && !is_said {
        page.gap();
        page.heading(&format!("warnings ({})", report.warnings.len()));
        for warning in report.warnings.iter().take(LINES) {
            page.wrapped(2, &format!("! {}", phrase::warning(warning)));
        }
    }
    if !report.next.is_empty() || !report.repro.is_empty() {
        page.gap();
    }
    for directory in report.data.iter().take(LINES) {
        page.line(&format!("data:  {directory}"));
    }
    for command in report.next.iter().take(LINES) {
        page.line(&format!("next:  {command}"));
    }
    if !report.repro.is_empty() {
        page.line(&format!("repro: {}", report.repro));
    }
}
