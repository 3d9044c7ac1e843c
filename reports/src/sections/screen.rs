//! A run on one screen: the verdict, what it rests on, and one table. Every list is cut, and keeps what went wrong.

use tally_history::{Counts, Group, Quantiles, window_name};

use super::{breakdown, evidence, faults, headline, incidents, run, trial, workload};
use crate::document::Detail::Brief;
use crate::document::Document;
use crate::plugin::{Plugins, Slot};
use crate::run_report::{RunReport, TrialReport};
use crate::service::sections_of;
use crate::table::{Table, Text, Tone, named_row};
use crate::{phrase, unit};

const MAX_EXPECTATIONS: usize = 8;
const MAX_FAULTS: usize = 3;
const MAX_ROWS: usize = 6;
const MAX_WARNINGS: usize = 3;
/// The columns of the terminal that the numbers of the table take.
const NUMBERS_WIDTH: usize = 60;

pub(crate) fn screen(doc: &mut Document, report: &RunReport, plugins: Plugins<'_>, width: usize) {
    headline::headline(doc, report);
    if let Some(worst) = report.worst_trial() {
        let system = sections_of(plugins, report.trials.iter());
        if let Some(caveat) = system.caveat(worst) {
            doc.paragraph(caveat);
        }
        doc.section(Brief, "", |doc| {
            let (lines, omitted) = worst_of(&report.expectations, MAX_EXPECTATIONS, |line| {
                // Failed expectations rank first, then those that could not be evaluated.
                match line.held {
                    Some(false) => 0,
                    None => 1,
                    Some(true) => 2,
                }
            });
            run::expectations(doc, &lines);
            doc.mention_verbose_only(omitted, "expectation");

            if report.trials.len() > 1 {
                doc.paragraph(format!("trial {} of {}:", worst.number, report.trials.len()));
            }
            system.trial(doc, Slot::Correctness, worst);

            let (shown, omitted) = worst_of(&worst.faults, MAX_FAULTS, |fault| {
                // `false` sorts first: unverified faults, then suspects of a loss, then those without a recovery.
                // Among equals, the longest wait comes first.
                let mut suspects = worst
                    .correctness
                    .iter()
                    .flat_map(crate::Correctness::suspected_faults);
                (
                    faults::why_unverified(fault).is_none(),
                    suspects.all(|name| *name != fault.name),
                    fault.recovered.is_some(),
                    std::cmp::Reverse(faults::longest_wait(worst, fault)),
                )
            });
            for fault in shown {
                doc.paragraph(faults::summary_line(worst, fault));
            }
            doc.mention_verbose_only(omitted, "fault");
            evidence::first_violation(doc, worst, width);
            incidents::first(doc, worst);
        });

        doc.section(Brief, "", |doc| match &report.trials[..] {
            [only] => {
                trial::warn_if_invalid(doc, only, system.subject(), "");
                let name_width = width.saturating_sub(NUMBERS_WIDTH).clamp(18, 44);
                trial_results(doc, only, name_width);
            }
            several => {
                trials_table(doc, several);
                if let Some(whole) = worst
                    .summary
                    .window("")
                    .filter(|whole| !whole.failures.is_empty())
                {
                    doc.paragraph(format!("in trial {}:", worst.number));
                    trial::outcomes_and_errors(doc, whole);
                }
            }
        });
    }
    run::warnings(doc, report, MAX_WARNINGS);
}

/// The `limit` items of the lowest rank, in their original order, and how many were left out.
fn worst_of<T, Rank: Ord>(items: &[T], limit: usize, rank: impl Fn(&T) -> Rank) -> (Vec<&T>, usize) {
    let mut indices: Vec<usize> = (0..items.len()).collect();
    indices.sort_by_key(|index| rank(&items[*index]));
    indices.truncate(limit);
    indices.sort_unstable();
    (
        indices.into_iter().map(|index| &items[index]).collect(),
        items.len().saturating_sub(limit),
    )
}

fn latency_table(rows: Vec<Vec<Text>>) -> Table {
    Table::new(["", "requests", "succeeded", "p50", "p95", "p99", "max"], rows)
}

fn latency_row(name: &str, counts: &Counts, latency: &Quantiles) -> Vec<Text> {
    let times = [
        (0.5, latency.p50),
        (0.95, latency.p95),
        (0.99, latency.p99),
        // Quantile 0 here means that one sample is enough.
        (0.0, latency.max),
    ];
    let times = times.map(|(quantile, nanos)| phrase::percentile(latency.count, quantile, nanos));
    let counts = [
        unit::count(counts.offered),
        unit::share(counts.answered, counts.offered),
    ];
    named_row(name, counts.into_iter().chain(times))
}

fn trials_table(doc: &mut Document, trials: &[TrialReport]) {
    let (shown, omitted) = worst_of(trials, MAX_ROWS, TrialReport::soundness);
    let rows = shown.into_iter().filter_map(|trial| {
        let window = trial.summary.window("")?;
        Some(latency_row(&trial::label(trial), &window.counts, &window.latency))
    });
    doc.table(latency_table(rows.collect()));
    doc.mention_verbose_only(omitted, "trial");
}

/// The requests of a trial in all, by fault window, and by endpoint under names of at most `width` characters.
fn trial_results(doc: &mut Document, trial: &TrialReport, width: usize) {
    let summary = &trial.summary;
    let Some(whole) = summary.window("") else {
        return;
    };

    let mut rows = vec![latency_row("total", &whole.counts, &whole.latency)];
    // A few faults have a row each, since a slow dependency and a dead one have nothing in common.
    let mut names = vec![window_name::STEADY.to_owned()];
    if (2..=MAX_ROWS).contains(&trial.faults.len()) {
        names.extend(
            trial
                .faults
                .iter()
                .map(|fault| format!("{}:{}", window_name::DURING, fault.name)),
        );
    } else {
        names.push(window_name::DURING.to_owned());
    }
    let windows = names.iter().filter_map(|name| summary.window(name));
    let windows = windows.filter(|window| !trial.faults.is_empty() && window.counts.offered > 0);
    rows.extend(windows.map(|window| {
        latency_row(
            &breakdown::shortened(&phrase::window_label(&window.name), width),
            &window.counts,
            &window.latency,
        )
    }));

    let endpoints = summary.breakdown.as_ref().map(|all| &all.endpoints[..]);
    // A single endpoint would only repeat the total.
    let endpoints = endpoints.filter(|all| all.len() > 1).unwrap_or_default();
    let (shown, omitted) = worst_of(endpoints, MAX_ROWS, |Group { counts, latency, .. }| {
        // The endpoints with the most failures rank first, then the slowest.
        std::cmp::Reverse((counts.offered.saturating_sub(counts.answered), latency.p95))
    });
    rows.extend(shown.into_iter().map(|group| {
        let is_unique = endpoints.iter().filter(|other| other.name == group.name).count() == 1;
        let name = if is_unique {
            &breakdown::step_label(group, endpoints)
        } else {
            &group.request
        };
        latency_row(&breakdown::shortened(name, width), &group.counts, &group.latency)
    }));
    doc.table(latency_table(rows));
    doc.mention_verbose_only(omitted, "endpoint");

    if let Some(throughput) = breakdown::throughput(whole) {
        let sent = if trial.generator.valid {
            "; sent on time"
        } else {
            ""
        };
        doc.paragraph(format!("{throughput}{sent}"));
    }
    if let Some(breakdown) = &summary.breakdown {
        super::users::summary_lines(doc, breakdown);
    }
    for series in summary.scraped.iter().take(MAX_ROWS) {
        let values = series.per_second.iter().flatten().copied();
        if let Some((highest, last)) = values.clone().reduce(f64::max).zip(values.last()) {
            let mut line = format!(
                "metric.{}: at most {}, and {} at the end",
                series.name,
                unit::digits(highest),
                unit::digits(last)
            );
            if series.failed > 0 {
                line += &format!("; {} failed", unit::plural(series.failed as usize, "scrape"));
            }
            doc.paragraph(line);
        }
    }
    trial::outcomes_and_errors(doc, whole);
    if summary.torn {
        doc.paragraph(Text::badge(Tone::Doubtful, "truncated").then("the history ends early"));
    }
    if let Some(summary) = &trial.workload {
        doc.paragraph(workload::sentence(summary));
    }
}
