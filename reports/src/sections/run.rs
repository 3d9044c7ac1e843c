//! The report on a run: the verdict first, then what it rests on.
//!
//! An HTML page opens with the worst trial, called the featured trial, and has a view for each topic. Text and
//! Markdown list the trials in order.

use tally_history::{Counts, FaultRecord, Function, Metric};

use super::trial::{FAULTS_TOPIC, Shown, TOPICS, Topic};
use super::{breakdown, checks, errors, evidence, faults, headline, incidents, trial};
use crate::document::Detail::{Brief, Full, Summary};
use crate::document::Document;
use crate::incident::{EventKind, Incident, without_log_lines};
use crate::metric::FAULT_METRICS;
use crate::plugin::{Plugins, Sections, Subject};
use crate::run_report::{Correctness, ExpectationLine, RunReport, TrialReport};
use crate::service::sections_of;
use crate::statistics::median;
use crate::table::{Layout, Table, Text};
use crate::warning::{Warning, WarningCode};
use crate::{chart, phrase, row, unit};

const METHOD: [(&str, &str); 8] = [
    (
        "Load",
        "The seed fixes the scheduled time of every request before the run. In an open workload, slow responses do not slow the load down.",
    ),
    (
        "Latency",
        "From the scheduled time of a request, not the time it was sent, to its response. Successful requests count, and those that \
         failed only a check of their duration; errors are counted separately. Percentiles come from histograms with three significant digits.",
    ),
    (
        "Windows",
        "A request belongs to the window that contains its scheduled time. The window of a fault lasts from its effect until it has ended \
         and the system has recovered. Warm-up and drain are drawn but not measured.",
    ),
    (
        "Send lag",
        "From the scheduled time of a request until it is handed to the kernel. A trial is invalid if the p99.9 lag exceeds the larger \
         of 5 ms and 10 % of the p99 latency.",
    ),
    (
        "Faults",
        "A fault with a tick was observed on the target when it took effect and, unless it is one-way, when it ended.",
    ),
    (
        "Charts",
        "Long series are reduced to the minimum and maximum of each interval, so no peak is hidden. A gap means that nothing was measured.",
    ),
    (
        "Limits",
        "The load generator and the system under test share a machine unless the environment says otherwise. Requests within a trial are \
         not independent: compare trials, not requests.",
    ),
    (
        "Files",
        "The run directory has plan.json, resolved.json, env.json, check.json, results.json, and BLAKE3SUMS over all files. Each \
         trials/NNNN has history.jsonl.zst (every request), faults.jsonl, series.jsonl, latency.hdr and lag.hdr.",
    ),
];

pub(crate) fn run(doc: &mut Document, report: &RunReport, plugins: Plugins<'_>) {
    let system = sections_of(plugins, report.trials.iter());
    headline::headline(doc, report);
    if let Some(caveat) = report.trials.iter().find_map(|trial| system.caveat(trial)) {
        doc.paragraph(caveat);
    }

    if doc.shows(Full) {
        page(doc, report, system);
    } else {
        linear_report(doc, report, system);
    }
}

/// One trial after the other. Warnings come late, because the end stays on a terminal's screen.
fn linear_report(doc: &mut Document, report: &RunReport, system: &dyn Sections) {
    const MAX_TRIALS: usize = 20;
    let is_only = report.trials.len() == 1;

    run_identity(doc, report);
    doc.section(Brief, "expectations", |doc| {
        expectations(doc, &Vec::from_iter(&report.expectations));
    });
    trials_section(doc, report, system.subject(), MAX_TRIALS);

    for trial in report.trials.iter().take(MAX_TRIALS) {
        let shown = Shown {
            trial,
            system,
            is_only_trial: is_only,
            is_featured: false,
        };
        write_trial_part(doc, &shown, |doc, shown| {
            for (_, topic) in TOPICS {
                topic(doc, shown);
            }
        });
    }

    response_gaps_section(doc, report);
    warnings(doc, report, usize::MAX);
    next_steps(doc, report);
}

/// An overview, and a view for each topic.
fn page(doc: &mut Document, report: &RunReport, system: &dyn Sections) {
    let subject = system.subject();
    let featured = report.worst_trial();
    let all = report.trials.iter().map(|trial| Shown {
        trial,
        system,
        is_only_trial: report.trials.len() == 1,
        is_featured: featured.is_some_and(|worst| std::ptr::eq(worst, trial)),
    });
    let mut shown: Vec<Shown<'_>> = all.collect();
    shown.sort_by_key(|shown_trial| !shown_trial.is_featured);
    shown.truncate(doc.chart_limit(6));

    doc.view("overview", |doc| overview(doc, report, subject));
    doc.view("trials", |doc| {
        trials_section(doc, report, subject, shown.len());
        // The first is the featured trial, whose timeline is in the overview.
        for shown_trial in shown.iter().skip(1) {
            write_trial_part(doc, shown_trial, |doc, shown_trial| {
                doc.chart(|| chart::timeline(shown_trial.trial));
            });
        }
    });

    for (name, topic) in TOPICS {
        doc.view(name, |doc| {
            for shown_trial in &shown {
                write_trial_part(doc, shown_trial, topic);
            }
            if name == FAULTS_TOPIC {
                response_gaps_section(doc, report);
            }
        });
    }

    doc.view("run", |doc| {
        next_steps(doc, report);
        doc.section(Full, "environment", |doc| {
            run_identity(doc, report);
            let rows = report.environment.iter().map(|(name, value)| [name, value]);
            doc.table(Table::new(["name", "value"], rows).layout(Layout::Words));
        });
        doc.section(Full, "method", |doc| {
            doc.definitions(METHOD.iter().chain(subject.run_method).copied());
        });
    });
}

/// What a page opens with: the evidence for the verdict and the timeline, then the incidents and the tables of the worst trial.
fn overview(doc: &mut Document, report: &RunReport, subject: &Subject) {
    let worst = report.worst_trial();
    let heading_suffix = match worst {
        Some(worst) if report.trials.len() > 1 => format!(" from trial {}", worst.number),
        _ => String::new(),
    };

    if let Some(worst) = worst {
        doc.section(Full, format!("evidence{heading_suffix}"), |doc| {
            evidence::featured_violation(doc, worst);
        });
        doc.section(Full, format!("timeline{heading_suffix}"), |doc| {
            trial::warn_if_truncated(doc, worst);
            trial::warn_if_invalid(doc, worst, subject, "");
            doc.chart(|| chart::timeline(worst));
        });
        doc.section(Full, incidents::HEADING, |doc| {
            incidents::list(doc, worst, |incident| incident.is_decisive);
        });
    }
    doc.section(Full, "expectations", |doc| {
        expectations(doc, &Vec::from_iter(&report.expectations));
    });
    warnings(doc, report, usize::MAX);
    let Some(worst) = worst else {
        return;
    };

    doc.tiles(tiles(report, subject));

    if let Some(groups) = &worst.summary.breakdown {
        doc.section(Full, format!("endpoints{heading_suffix}"), |doc| {
            breakdown::table(doc, breakdown::Dimension::Endpoint, &groups.endpoints);
        });
    }
    doc.section(Full, format!("checks{heading_suffix}"), |doc| {
        checks::checks(doc, worst);
    });
    if let Some(whole) = worst.summary.window("") {
        doc.section(Full, format!("errors{heading_suffix}"), |doc| {
            errors::causes(doc, whole);
        });
    }
}

/// Writes a part of a trial, in a fold if the run has several.
fn write_trial_part(doc: &mut Document, shown: &Shown<'_>, write: Topic) {
    if shown.is_only_trial {
        write(doc, shown);
    } else {
        doc.fold(
            format!("trial {}", shown.trial.number),
            shown.is_featured,
            |doc| write(doc, shown),
        );
    }
}

/// A row for each of several trials, of which the report has `detailed` in full.
fn trials_section(doc: &mut Document, report: &RunReport, subject: &Subject, detailed: usize) {
    if report.trials.len() > 1 {
        doc.section(Brief, "trials", |doc| {
            trial::overview(doc, &report.trials, subject);
            doc.mention_omitted(report.trials.len().saturating_sub(detailed), "results.json");
        });
    }
}

fn response_gaps_section(doc: &mut Document, report: &RunReport) {
    doc.section(Summary, "longest gap in responses, over repeated faults", |doc| {
        faults::response_gaps(doc, report);
    });
}

fn next_steps(doc: &mut Document, report: &RunReport) {
    doc.section(Brief, "next steps", |doc| {
        let line = |label: &str, text: &String| Text::from(label).then_code(text);
        let mut lines: Vec<Text> = report.data.iter().map(|path| line("data:  ", path)).collect();
        if doc.shows(Summary) {
            lines.extend(report.next.iter().map(|command| line("next:  ", command)));
            if !report.repro.is_empty() {
                lines.push(line("repro: ", &report.repro));
            }
        }
        doc.lines(lines);
    });
}

fn run_identity(doc: &mut Document, report: &RunReport) {
    let mut facts = vec![
        ("run", report.run_id.clone()),
        ("seed", report.seed.to_string()),
        ("target", report.target.clone()),
        ("plan", report.plan.clone()),
    ];
    if doc.shows(Full) {
        facts.push(("trials", report.trials.len().to_string()));
        facts.push(("exit code", report.exit_code.to_string()));
    }
    doc.facts(facts);
}

pub(super) fn expectations(doc: &mut Document, lines: &[&ExpectationLine]) {
    const WINDOW_COLUMN: usize = 3;

    let rows = lines.iter().map(|line| {
        let (tone, word) = phrase::tone_and_word(line.held);
        row![
            Text::badge(tone, word),
            Text::code(&line.text),
            &line.shown,
            phrase::window_label_unless_whole(&line.when)
        ]
    });
    let mut table = Table::new(["result", "expectation", "measured", "window"], rows).layout(Layout::Words);
    if doc.shows(Full) {
        // A page fills the window column also for the whole measurement, which other formats leave blank.
        for (row, line) in table.rows.iter_mut().zip(lines) {
            row[WINDOW_COLUMN] = phrase::window_label(&line.when).into();
        }
    }
    doc.short_table(table, "expectations");
    if lines.is_empty() {
        doc.note("The experiment expects nothing.");
    }
}

pub(super) fn warnings(doc: &mut Document, report: &RunReport, max_shown: usize) {
    // If nothing ran, the sentence at the top already says why.
    if report.trials.is_empty()
        && matches!(&report.warnings[..], [only] if only.code == WarningCode::NotPlayed)
        && !doc.shows(Full)
    {
        return;
    }
    // The incident above has the line that names the cause, and the last lines may be only a backtrace.
    let incidents = report.trials.iter().flat_map(|trial| &trial.incidents);
    let mut events = incidents
        .filter(|incident| incident.is_decisive)
        .flat_map(Incident::telling_events);
    let has_shown_log = !doc.shows(Summary) && events.any(|event| event.kind == EventKind::Log);
    let item = |warning: &Warning| {
        let Warning {
            code, text, remedy, ..
        } = warning;
        let text = if has_shown_log {
            without_log_lines(text)
        } else {
            text
        };
        let needs_no_semicolon = remedy.is_empty() || text.ends_with(['.', '?', '!']);
        let item = Text::from(text)
            .then(if needs_no_semicolon { " " } else { "; " })
            .then(remedy);
        item.note(code.label())
    };
    let heading = format!("warnings ({})", report.warnings.len());
    doc.section(Brief, heading, |doc| {
        doc.warnings(report.warnings.iter().take(max_shown).map(item));
        doc.mention_verbose_only(report.warnings.len().saturating_sub(max_shown), "warning");
    });
}

/// The key figures that a page shows in large type.
fn tiles(report: &RunReport, subject: &Subject) -> Vec<(&'static str, Text)> {
    let duration = |nanos: f64| unit::nanos(nanos as u64);
    let request_tile = |function, metric, show: fn(f64) -> String| {
        median_tile(
            report,
            "too few requests",
            |trial| trial.summary.reliable_number(function, metric),
            show,
        )
    };
    let sum = |count_of: fn(&Counts) -> u64| {
        let windows = report.trials.iter().filter_map(|trial| trial.summary.window(""));
        windows.map(|window| count_of(&window.counts)).sum::<u64>()
    };
    let offered = sum(|counts| counts.offered);
    let succeeded = sum(|counts| counts.answered);
    let success_note = format!("{} of {} requests", unit::count(succeeded), unit::count(offered));

    let mut tiles = vec![
        (
            "p50 latency",
            request_tile(Function::Median, Metric::Latency, duration),
        ),
        (
            "p95 latency",
            request_tile(Function::P95, Metric::Latency, duration),
        ),
        (
            "p99 latency",
            request_tile(Function::P99, Metric::Latency, duration),
        ),
        (
            "max latency",
            request_tile(Function::Max, Metric::Latency, duration),
        ),
        (
            "successful requests/s",
            request_tile(Function::Value, Metric::Goodput, unit::digits),
        ),
        (
            "succeeded",
            Text::from(unit::share(succeeded, offered)).note(success_note),
        ),
    ];

    // Each tile names its window, because an expectation above the tiles may be about another window.
    for (_, tile) in &mut tiles {
        prefix_note_with_window(tile, &phrase::window_label(""));
    }

    let checked = report
        .trials
        .iter()
        .filter_map(|trial| trial.correctness.as_ref());
    let has_unread = checked
        .clone()
        .any(|correctness| correctness.unread_note().is_some());
    let read_back = checked.filter(|correctness| subject.needs_read_back && correctness.reads > 0);
    if read_back.clone().next().is_some() {
        let count: u64 = read_back.map(Correctness::lost_or_corrupted).sum();
        // Lost writes come before all other figures.
        let position = if count > 0 { 0 } else { tiles.len() };
        tiles.insert(
            position,
            (
                faults::LOST_WRITES,
                Text::from(unit::count(count)).note(if has_unread {
                    "of those that were read back; not all were"
                } else {
                    "whole run, with warm-up"
                }),
            ),
        );
    }

    if report.trials.iter().any(|trial| !trial.faults.is_empty()) {
        for metric in subject.fault_metrics.iter().chain(&FAULT_METRICS) {
            let mut tile = median_tile(report, "not observed", metric.value_of, duration);
            let mut faults = report.trials.iter().flat_map(|trial| &trial.faults);
            if metric.key == Metric::TimeToRecover.name() && faults.all(FaultRecord::had_no_outage) {
                tile = Text::from("no outage").note("clients saw no run of errors and no stall");
            } else {
                if let [only] = &report.trials[..]
                    && metric.key == Metric::TimeToRecover.name()
                    && tile.note.is_empty()
                {
                    let timed = only.faults.iter().zip(&only.summary.faults);
                    let slowest = timed.max_by_key(|(_, times)| times.time_to_recover);
                    tile.note = slowest
                        .and_then(|(fault, _)| faults::recovery_since_end(fault))
                        .unwrap_or_default();
                }
                prefix_note_with_window(&mut tile, "in the worst fault");
            }
            tiles.push((metric.name, tile));
        }
    }
    tiles
}

fn prefix_note_with_window(tile: &mut Text, window: &str) {
    tile.note = if tile.note.is_empty() {
        window.to_owned()
    } else {
        format!("{window}: {}", tile.note)
    };
}

/// The median over the valid trials, with their range. The trial is the unit, because its requests are not independent.
fn median_tile(
    report: &RunReport,
    reason_if_missing: &str,
    value_of: impl Fn(&TrialReport) -> Option<f64>,
    show: fn(f64) -> String,
) -> Text {
    let valid_trials = report.valid_trials();
    let mut values: Vec<f64> = valid_trials.iter().filter_map(|trial| value_of(trial)).collect();
    values.sort_by(f64::total_cmp);
    let Some(middle) = median(&values) else {
        let invalid_reason = report.trials.iter().find_map(|trial| trial.validity().reason());
        let reason = if valid_trials.is_empty() {
            invalid_reason
        } else {
            None
        };
        return Text::from("cannot tell").note(reason.unwrap_or_else(|| reason_if_missing.into()));
    };
    let range = format!("{} to {}", show(values[0]), show(values[values.len() - 1]));
    Text::from(show(middle)).note(match (report.trials.len(), values.len()) {
        (1, _) => String::new(),
        (all, 1) => format!("from 1 of {all} trials"),
        (all, known) if known == all => format!("median of {all} trials, {range}"),
        (all, known) => format!("median of {known} of {all} trials, {range}"),
    })
}
