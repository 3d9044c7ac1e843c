//! The sections on one trial.

use tally_history::{InvalidReason, Sample, Second, WindowSummary, window_name};

use super::{breakdown, checks, cluster, evidence, faults, incidents, workload};
use crate::chart::{self, Timeline};
use crate::document::Detail::{Brief, Full, Summary};
use crate::document::Document;
use crate::plugin::{Sections, Slot, Subject};
use crate::run_report::{AgentFacts, GeneratorFacts, Memory, TrialReport};
use crate::table::{Table, Text, Tone, named_row};
use crate::{phrase, row, unit};

const COLUMNS: [&str; 8] = [
    "requests",
    "succeeded",
    "errors",
    "p50",
    "p95",
    "p99",
    "p99.9",
    "max",
];

/// A trial, and its place in the report.
pub(super) struct Shown<'a> {
    pub(super) trial: &'a TrialReport,
    pub(super) system: &'a dyn Sections,
    /// False if the run has more trials, and so an [`overview`].
    pub(super) is_only_trial: bool,
    /// Whether the page opens with it. Its topics do not repeat what is shown there.
    pub(super) is_featured: bool,
}

/// Writes the sections on one topic of a trial.
pub(super) type Topic = fn(&mut Document, &Shown<'_>);

/// The topic whose view also shows the response gaps of the whole run.
pub(super) const FAULTS_TOPIC: &str = "faults";

/// The topics of a trial, under their names in a page's navigation.
pub(super) const TOPICS: [(&str, Topic); 7] = [
    ("cluster", nodes),
    ("latency", latency),
    ("load", load),
    ("scaling", scaling),
    (FAULTS_TOPIC, fault_log),
    ("correctness", correctness),
    ("resources", resources),
];

fn nodes(doc: &mut Document, &Shown { trial, .. }: &Shown<'_>) {
    if let Some(nodes) = &trial.summary.cluster {
        doc.section(Brief, "cluster", |doc| {
            doc.chart(|| chart::tracks(&Timeline::of(trial), trial));
            cluster::cluster(doc, nodes);
        });
    }
}

/// Warns if the history of `trial` is incomplete.
pub(super) fn warn_if_truncated(doc: &mut Document, trial: &TrialReport) {
    if trial.summary.torn {
        doc.paragraph(
            Text::badge(Tone::Doubtful, "truncated")
                .then("the history ends early, so this is only its first part"),
        );
    }
}

fn latency(doc: &mut Document, shown: &Shown<'_>) {
    let trial = shown.trial;
    let summary = &trial.summary;
    doc.section(Brief, "latency", |doc| {
        warn_if_truncated(doc, trial);
        doc.chart(|| chart::latency(&Timeline::of(trial), &summary.seconds));
        // In a short report on several trials, the overview stands in for these tables.
        if shown.is_only_trial || doc.shows(Full) {
            warn_if_invalid(doc, trial, shown.system.subject(), "");
            windows(doc, trial);
            if let Some(window) = summary.window("")
                && summary.breakdown.is_some()
            {
                breakdown::averages(doc, window);
            }
        }
        let (label, latency_of): (_, fn(&Second) -> u64) = if chart::supports_p99(&summary.seconds) {
            ("p99 per second", |second| second.p99)
        } else {
            ("max per second", |second| second.max)
        };
        doc.sparkline(
            label,
            summary.seconds.iter().map(latency_of).collect(),
            unit::nanos,
        );
        doc.chart(|| chart::percentiles(summary));
        if summary.breakdown.is_some() {
            doc.chart(|| chart::latency_against_rate(summary));
        }
    });
}

fn load(doc: &mut Document, shown: &Shown<'_>) {
    let Shown { trial, system, .. } = *shown;
    let summary = &trial.summary;
    let timeline = Timeline::of(trial);

    doc.section(Brief, "load", |doc| {
        doc.chart(|| chart::throughput(&timeline, &summary.seconds));
        if let Some(window) = summary.window("") {
            if summary.breakdown.is_some() {
                breakdown::traffic(doc, window);
            }
            outcomes(doc, window);
            if !shown.is_featured {
                super::errors::causes(doc, window);
            }
        }
        if let Some(breakdown) = &summary.breakdown {
            doc.chart(|| chart::errors(&timeline, "cause", breakdown.errors.iter().collect()));
            super::users::users(doc, breakdown, &timeline);
        }
        system.trial(doc, Slot::Load, trial);
    });
    if let Some(groups) = &summary.breakdown {
        breakdown::groups(doc, groups, &timeline, shown.is_featured);
    }
}

fn scaling(doc: &mut Document, &Shown { trial, system, .. }: &Shown<'_>) {
    system.trial(doc, Slot::BeforeFaults, trial);
    if let Some(summary) = &trial.workload {
        doc.section(Summary, "scaling of the workload", |doc| {
            workload::workload(doc, summary, &Timeline::of(trial));
        });
    }
}

fn fault_log(
    doc: &mut Document,
    &Shown {
        trial,
        system,
        is_featured,
        ..
    }: &Shown<'_>,
) {
    doc.section(Brief, format!("faults ({})", trial.faults.len()), |doc| {
        faults::log(doc, trial, system.subject());
        super::aftermath::tables(doc, trial);
        system.trial(doc, Slot::Faults, trial);
    });
    doc.section(Brief, incidents::HEADING, |doc| {
        // The overview has the decisive incidents of the featured trial.
        incidents::list(doc, trial, |incident| !(is_featured && incident.is_decisive));
    });
}

fn correctness(doc: &mut Document, shown: &Shown<'_>) {
    let Shown { trial, system, .. } = *shown;
    if !shown.is_featured {
        doc.section(Summary, "checks", |doc| checks::checks(doc, trial));
    }

    doc.section(Summary, "correctness", |doc| match &trial.correctness {
        Some(correctness) => {
            system.trial(doc, Slot::Correctness, trial);
            // A cluster has these tracks in its own section.
            if trial.summary.cluster.is_none()
                && !trial.faults.is_empty()
                && !correctness.violations.is_empty()
            {
                doc.chart(|| chart::tracks(&Timeline::of(trial), trial));
            }
            evidence::gaps_and_violations(doc, correctness, &trial.faults, shown.is_featured);
        }
        None => doc.paragraph(Text::badge(Tone::Doubtful, "not checked")),
    });
}

fn resources(doc: &mut Document, &Shown { trial, system, .. }: &Shown<'_>) {
    let summary = &trial.summary;
    system.trial(doc, Slot::AfterCorrectness, trial);
    doc.section(Summary, "programs", |doc| {
        breakdown::programs(doc, &summary.programs, &Timeline::of(trial));
    });
    doc.section(Summary, "load generator", |doc| {
        generator(doc, &trial.generator);
        if let Some(host) = &trial.host {
            doc.note(format!("During the load, {}.", host.describe()));
        }
        doc.chart(|| chart::lag(summary, &trial.generator));
    });
    doc.section(Summary, "memory", |doc| {
        let rows = trial
            .memory
            .iter()
            .filter(|memory| summary.programs.is_empty() || !is_largest_program(memory))
            .map(|memory| row![&memory.label, unit::bytes(memory.bytes)]);
        doc.table(Table::new(["process", "peak RSS"], rows));
    });
}

/// Whether this is the entry that the table of programs makes redundant. Stored results identify it only by its label.
fn is_largest_program(memory: &Memory) -> bool {
    memory.label == Sample::LARGEST_PROGRAM_LABEL
}

/// One row per trial.
pub(super) fn overview(doc: &mut Document, trials: &[TrialReport], subject: &Subject) {
    for trial in trials.iter().take(doc.limit(20, 200)) {
        warn_if_invalid(doc, trial, subject, &format!("trial {}: ", trial.number));
    }
    let rows = trials
        .iter()
        .filter_map(|trial| Some((label(trial), trial.summary.window("")?)));
    doc.table(window_table("", rows.collect()));
}

/// The name of a trial in a table.
pub(super) fn label(trial: &TrialReport) -> String {
    let mark = if trial.validity().is_valid() {
        ""
    } else {
        " (invalid)"
    };
    format!("trial {}{mark}", trial.number)
}

/// Warns above the timings of an invalid trial.
pub(super) fn warn_if_invalid(doc: &mut Document, trial: &TrialReport, subject: &Subject, prefix: &str) {
    if let Some(reason) = trial.validity().reason() {
        // The text says what still counts, so that an expectation listed nearby as held does not seem to contradict it.
        let name = subject.name;
        let text = if trial.validity().reasons() == [InvalidReason::GeneratorLate] {
            format!("{prefix}{reason}, so its timings are only upper bounds for the {name}")
        } else {
            format!(
                "{prefix}{reason}, so its timings say nothing about the {name}. Checks of correctness still count"
            )
        };
        doc.paragraph(Text::badge(Tone::Doubtful, "invalid").then(text));
    }
}

/// Where a time window lies relative to a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FaultPhase {
    Before,
    During,
    After,
}

/// The part of a trial that a window of its summary covers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WindowKind {
    /// The time in which no fault had an effect.
    Steady,
    AllFaults(FaultPhase),
    OneFault(FaultPhase),
    Other,
}

impl WindowKind {
    /// Parses a name such as `during` or `during:crash`, because stored summaries identify a window only by its name.
    fn from_name(name: &str) -> Self {
        let prefix = name.split_once(':').map(|(prefix, _fault)| prefix);
        let phase = match prefix.unwrap_or(name) {
            window_name::BEFORE => FaultPhase::Before,
            window_name::DURING => FaultPhase::During,
            window_name::AFTER => FaultPhase::After,
            window_name::STEADY => return Self::Steady,
            _ => return Self::Other,
        };
        if prefix.is_some() {
            Self::OneFault(phase)
        } else {
            Self::AllFaults(phase)
        }
    }
}

/// One row per window that had requests and does not merely repeat another.
fn windows(doc: &mut Document, trial: &TrialReport) {
    let has_faults = !trial.faults.is_empty() || !trial.summary.faults.is_empty();
    let mut shown: Vec<(WindowKind, &WindowSummary)> = Vec::new();
    for window in &trial.summary.windows {
        let kind = WindowKind::from_name(&window.name);
        let is_relevant = match kind {
            WindowKind::OneFault(FaultPhase::Before | FaultPhase::After) => doc.shows(Full),
            // Without faults, these equal the whole measurement.
            WindowKind::Steady | WindowKind::AllFaults(FaultPhase::Before) => has_faults,
            _ => true,
        };
        if is_relevant && window.counts.offered > 0 {
            shown.push((kind, window));
        }
    }

    // With one fault, `during` repeats `during:NAME`, and so do `before` and `after`.
    let fault_count = shown
        .iter()
        .filter(|(kind, _)| *kind == WindowKind::OneFault(FaultPhase::During))
        .count();
    let is_repetition = |kind: WindowKind, window: &WindowSummary| match kind {
        WindowKind::AllFaults(phase) if fault_count == 1 => shown.iter().any(|(other_kind, other)| {
            *other_kind == WindowKind::OneFault(phase) && other.counts.offered == window.counts.offered
        }),
        _ => false,
    };
    let rows = shown
        .iter()
        .filter(|(kind, window)| !is_repetition(*kind, window));
    let rows = rows.map(|(_, window)| (phrase::window_label(&window.name), *window));
    doc.table(window_table("window", rows.collect()));
}

fn window_table(first_heading: &'static str, rows: Vec<(String, &WindowSummary)>) -> Table {
    let rows = rows.into_iter().map(|(name, window)| window_row(name, window));
    Table::new([first_heading].into_iter().chain(COLUMNS), rows)
}

/// The row of [`COLUMNS`].
fn window_row(name: String, window: &WindowSummary) -> Vec<Text> {
    let counts = &window.counts;
    let latency = &window.latency;
    let shares = [counts.answered, counts.refused + counts.failed + counts.timeout];
    let shares = shares.map(|count| unit::share(count, counts.offered));
    let times = [
        (0.5, latency.p50),
        (0.95, latency.p95),
        (0.99, latency.p99),
        (0.999, latency.p999),
        // Quantile 0 here means that one sample is enough.
        (0.0, latency.max),
    ];
    let times = times.map(|(quantile, nanos)| phrase::percentile(latency.count, quantile, nanos));
    named_row(
        name,
        [unit::count(counts.offered)]
            .into_iter()
            .chain(shares)
            .chain(times),
    )
}

pub(super) fn outcomes_and_errors(doc: &mut Document, window: &WindowSummary) {
    outcomes(doc, window);
    super::errors::causes(doc, window);
}

fn outcomes(doc: &mut Document, window: &WindowSummary) {
    let counts = &window.counts;
    let always_listed = [(counts.offered, "in all"), (counts.answered, "succeeded")];
    let listed_if_any = [
        (
            counts.refused + counts.failed + counts.timeout,
            "ended in an error",
        ),
        (counts.undecided, "not evaluated"),
        (counts.late, "sent late (by over 5 ms)"),
        (counts.dropped, "never sent"),
        (counts.recovered, "succeeded after a retry"),
        (
            counts.session_expired,
            "met an expired login or a WebSocket that a fault had cut",
        ),
        (counts.followed_redirect, "followed a redirect"),
        (counts.resent, "resent because an idle connection closed"),
    ];
    let parts = always_listed
        .into_iter()
        .chain(listed_if_any.into_iter().filter(|(count, _)| *count > 0));
    let parts: Vec<String> = parts
        .map(|(count, name)| format!("{} {name}", unit::count(count)))
        .collect();
    if doc.shows(Summary) {
        doc.paragraph(format!("requests: {}", parts.join(", ")));
    }
}

fn generator(doc: &mut Document, facts: &GeneratorFacts) {
    let badge = if facts.valid {
        Text::badge(Tone::Good, "on time")
    } else {
        Text::badge(Tone::Doubtful, "late, trial invalid")
    };
    // With fewer than a thousand requests, p99.9 is the single latest request.
    let is_excused = facts.valid && facts.lag_p999 > facts.bound;
    let excuse = if is_excused {
        "; one late request does not count"
    } else {
        ""
    };

    let lags = [
        facts.lag_p50,
        facts.lag_p99,
        facts.lag_p999,
        facts.bound,
        facts.lag_max,
    ];
    let [p50, p99, p999, limit, max] = lags.map(unit::nanos);
    doc.paragraph(badge.then(format!(
        "send lag p50 {p50}, p99 {p99}, p99.9 {p999} (limit {limit}{excuse}), max {max}"
    )));
    if let Some(cost) = cpu_cost_note(facts) {
        doc.note(cost);
    }

    if !facts.agents.is_empty() {
        let count = facts.agents.len();
        doc.paragraph(format!(
            "Agents sent the load in equal shares; the lag above is that of the {count} that reported theirs."
        ));
    }
    doc.lines(facts.agents.iter().map(|agent: &AgentFacts| {
        let [p50, p99, p999, max] =
            [agent.lag_p50, agent.lag_p99, agent.lag_p999, agent.lag_max].map(unit::nanos);
        let sent = unit::count(agent.sent);
        format!(
            "agent {}: {sent} sent, lag p50 {p50}, p99 {p99}, p99.9 {p999}, max {max}",
            agent.agent
        )
    }));
}

/// What sending cost; none in a simulation, which has no generator.
fn cpu_cost_note(facts: &GeneratorFacts) -> Option<String> {
    let priority = if facts.realtime { "with" } else { "without" };
    let standby = match facts.relieved as usize {
        0 => String::new(),
        count => format!(
            " Its standby thread sent {} while the main thread was delayed.",
            unit::plural(count, "request")
        ),
    };
    let seconds = unit::digits(facts.cpu_seconds);
    (facts.cpu_seconds > 0.0).then(|| {
        format!("The generator used {seconds} s of CPU time {priority} real-time priority.{standby}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page shows the generator's cost for real runs, and the second thread's share if it sent anything.
    #[test]
    fn the_page_says_what_sending_took() {
        let cost = |cpu_seconds, realtime, relieved| {
            cpu_cost_note(&GeneratorFacts {
                realtime,
                relieved,
                cpu_seconds,
                ..GeneratorFacts::default()
            })
        };
        assert_eq!(cost(-0.0, false, 0), None);
        assert_eq!(
            cost(0.5, true, 0).unwrap(),
            "The generator used 0.5 s of CPU time with real-time priority."
        );
        let one = cost(0.5, false, 1).unwrap();
        assert!(
            one.contains("without real-time priority. Its standby thread sent 1 request "),
            "{one}"
        );
        assert!(cost(0.5, false, 1_200).unwrap().contains("sent 1,200 requests"));
    }
}
