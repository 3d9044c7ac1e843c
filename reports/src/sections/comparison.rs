//! The report on a comparison: the result, a chart of all arms, and then the numbers.

use crate::arm::{Arm, ArmTrials};
use crate::chart::{self, Chart};
use crate::compare::{sections_of_arms, short_fingerprint, valid_trials};
use crate::comparison::{Comparison, Differing, ExpectationResults, Pairing};
use crate::document::Detail::{Brief, Full, Summary};
use crate::document::Document;
use crate::error::Error;
use crate::metric::MetricResult;
use crate::plugin::Plugins;
use crate::table::{Layout, Table, Text, Tone, named_row};
use crate::verdict::Verdict;
use crate::{phrase, row, unit};

const METHOD: [(&str, &str); 6] = [
    (
        "Unit",
        "The trial. Requests of one trial are not independent, so each metric is computed per trial and arms are compared over trials.",
    ),
    (
        "Fairness",
        "Arms are compared only if they have the same workload fingerprint, phases and planned faults.",
    ),
    (
        "Medians and their intervals",
        "The interval of a median lies between two order statistics and covers at least 95 %, whatever the distribution. It needs six trials.",
    ),
    (
        "Differences",
        "Durations and costs are compared by their ratio, shares and counts by their difference. Paired trials (same plan) use the \
         Hodges-Lehmann estimate with the Wilcoxon signed-rank interval, which needs six pairs; unpaired trials use Mann-Whitney rank sums. \
         With about ten trials or more, the intervals of all metrics of an arm cover 95 % jointly. With fewer, each is as wide as the \
         trials allow and covers 95 % on its own.",
    ),
    (
        "Verdicts",
        "Better or worse: the whole interval lies on that side, for ratios by more than 2 %. No difference shown: it does not. Cannot \
         tell: there are too few trials for an interval.",
    ),
    (
        "Latency",
        "From the scheduled time of a request to its response, over the successful requests of the measure phase.",
    ),
];

pub(crate) fn comparison(doc: &mut Document, comparison: &Comparison, arms: &[Arm], plugins: Plugins<'_>) {
    let system = sections_of_arms(arms, plugins);
    let trials_by_arm = valid_trials(arms, plugins);
    let charted_arms = &trials_by_arm[..trials_by_arm.len().min(doc.chart_limit(24))];

    if let Some(verdict) = &comparison.verdict {
        let tone = Verdict::from_word(&verdict.word).tone();
        doc.verdict(
            tone,
            &verdict.word,
            comparison.verdict_reason(),
            verdict.exit_code,
        );
    }
    doc.title(&comparison.title);
    // The last sentence is about correctness; if it reports a violation, it is moved to the front.
    let is_violated = comparison
        .arms
        .iter()
        .any(|arm| arm.unsafe_answers.is_some_and(|count| count > 0));
    let mut sentences = comparison.sentences.iter();
    let violation = if is_violated { sentences.next_back() } else { None };
    for sentence in violation.into_iter().chain(sentences.next()) {
        doc.lead(sentence);
    }
    if let Some(caveat) = trials_by_arm
        .iter()
        .flat_map(|arm| &arm.trials)
        .find_map(|entry| system.caveat(entry.trial))
    {
        doc.paragraph(caveat);
    }

    // Gates and caveats come first on a page, which is read from the top. In a terminal they come last, where they stay
    // on the screen.
    if doc.shows(Full) {
        gates(doc, comparison);
    }
    doc.chart(|| overview_chart(arms, plugins));
    for sentence in sentences {
        doc.paragraph(sentence);
    }
    if doc.shows(Full) {
        doc.facts(facts(comparison, arms));
        doc.section(Full, "caveats", |doc| doc.warnings(&comparison.notes));
    }

    let baseline = comparison.arms.first().map_or("", |arm| arm.label.as_str());
    doc.section(Brief, format!("differences from {baseline}"), |doc| {
        differences(doc, comparison, baseline);
    });
    doc.section(Summary, "medians over the trials", |doc| medians(doc, comparison));
    doc.section(Brief, "expectations by arm", |doc| expectations(doc, comparison));
    doc.section(Full, "latency", |doc| {
        latency(doc, charted_arms, trials_by_arm.len());
    });
    system.comparison(doc, comparison, charted_arms);

    doc.section(Summary, "settings that differ", |doc| {
        differing_values(
            doc,
            comparison,
            &comparison.settings,
            "None: the arms are the same, so any difference between them is noise.",
        );
    });
    doc.section(Summary, "differences in the environment", |doc| {
        differing_values(
            doc,
            comparison,
            &comparison.environment,
            "None: all arms ran on the same machine and build of Tally.",
        );
    });

    doc.section(Full, "trials", |doc| doc.table(trial_table(comparison)));
    let method = METHOD.iter().chain(system.subject().comparison_method);
    doc.section(Full, "method", |doc| doc.definitions(method.copied()));
    if !doc.shows(Full) {
        doc.section(Brief, "caveats", |doc| doc.warnings(&comparison.notes));
        doc.section(Brief, "gates", |doc| gates(doc, comparison));
    }
}

/// The chart that opens a comparison: load, ready workers and latency of all arms on one time axis.
///
/// # Errors
/// If it cannot be drawn, which is a bug.
fn overview_chart(arms: &[Arm], plugins: Plugins<'_>) -> Result<Chart, Error> {
    let system = sections_of_arms(arms, plugins);
    chart::overview(
        &valid_trials(arms, plugins),
        &|trial, time| match &trial.workload {
            Some(workload) => {
                let (_, [_desired, _existing, ready]) = workload.sizes.iter().rfind(|(at, _)| *at <= time)?;
                Some(f64::from(*ready))
            }
            None => system.ready_workers(trial, time),
        },
    )
}

fn gates(doc: &mut Document, comparison: &Comparison) {
    let rows = comparison.gates.iter().map(|gate| {
        let (tone, _) = phrase::tone_and_word(gate.passed);
        let word = gate
            .passed
            .map_or("cannot tell", |passed| if passed { "passed" } else { "failed" });
        let arms = format!("{} against {}", gate.arm, comparison.arms[0].label);
        row![
            Text::badge(tone, word),
            Text::from("fail if ").then_code(&gate.fail_if),
            arms,
            &gate.shown
        ]
    });
    doc.table(Table::new(["result", "gate", "arm", "difference [bounds]"], rows).layout(Layout::Words));
}

fn facts(comparison: &Comparison, arms: &[Arm]) -> Vec<(&'static str, String)> {
    let mut targets: Vec<&str> = arms
        .iter()
        .flat_map(|arm| arm.runs.iter().map(|run| run.target.as_str()))
        .collect();
    targets.sort_unstable();
    targets.dedup();
    let trial_counts: Vec<usize> = comparison.arms.iter().map(|arm| arm.trials.len()).collect();
    let (least, most) = (
        trial_counts.iter().min().copied(),
        trial_counts.iter().max().copied(),
    );
    let count = match (least, most) {
        (Some(least), Some(most)) if least == most => least.to_string(),
        (least, most) => format!("{} to {}", least.unwrap_or(0), most.unwrap_or(0)),
    };
    let pairing = match comparison.pairing {
        Pairing::Paired => "paired by plan",
        Pairing::Unpaired => "not paired",
    };
    vec![
        ("experiment", comparison.name.clone()),
        ("target", targets.join(", ")),
        ("arms", comparison.arms.len().to_string()),
        ("trials per arm", format!("{count}, {pairing}")),
    ]
}

fn differences(doc: &mut Document, comparison: &Comparison, baseline: &str) {
    /// The number of trials goes between the difference and the verdict.
    const TRIALS_COLUMN: usize = 4;

    let max_arms = doc.limit(8, 64);
    for (index, arm) in comparison.arms.iter().enumerate().skip(1).take(max_arms) {
        let rows = comparison.numbers.iter().filter_map(|metric| {
            let mut row = Comparison::difference_row(metric, index)?;
            let trials = metric.differences[index]
                .as_ref()
                .map(|difference| difference.trials.to_string());
            row.insert(TRIALS_COLUMN, trials.unwrap_or_default().into());
            Some(row)
        });
        let mut table = Comparison::differences_table(baseline, &arm.label, rows);
        table.head.insert(TRIALS_COLUMN, "n".into());
        if doc.shows(Full) && comparison.arms.len() > 4 {
            doc.fold(&arm.label, false, |doc| doc.table(table));
        } else {
            doc.table(table);
        }
    }
    // The baseline has no table of its own, so it does not count as omitted.
    doc.mention_omitted(comparison.arms.len().saturating_sub(max_arms + 1), "results.json");
    doc.note("Values are medians over the trials. A difference is estimated from n trials or pairs, so it need not equal the ratio of the medians.");
    doc.chart(|| chart::forest(comparison));
}

/// One row per arm. Below each median is its interval, or else the range of the trials.
fn medians(doc: &mut Document, comparison: &Comparison) {
    let cell = |metric: &MetricResult, arm: usize| {
        let mut values: Vec<f64> = metric.arms[arm].values.iter().flatten().copied().collect();
        values.sort_by(f64::total_cmp);
        Text::from(metric.show_median(arm)).note(match (metric.arms[arm].interval, &values[..]) {
            (Some(interval), _) => format!("[{}, {}]", metric.show(interval.low), metric.show(interval.high)),
            (None, [low, .., high]) => format!("{} to {}", metric.show(*low), metric.show(*high)),
            (None, _) => String::new(),
        })
    };
    let metrics = || comparison.numbers.iter();
    let rows = comparison.arms.iter().enumerate();
    let rows = rows.map(|(index, arm)| named_row(&arm.label, metrics().map(|metric| cell(metric, index))));
    let head = ["arm"]
        .into_iter()
        .chain(metrics().map(|metric| metric.name.as_str()));
    doc.table(Table::new(head, rows).layout(Layout::Dense));
    doc.note("Below each median is its 95 % interval in brackets, or the range of the trials.");
}

fn expectations(doc: &mut Document, comparison: &Comparison) {
    // A terminal shows no header, so the cell must explain itself: `on ARM`.
    let arm_prefix = if doc.shows(Full) { "" } else { "on " };
    let rows_of = |expectation: &ExpectationResults| {
        let name = match phrase::window_label_unless_whole(&expectation.when) {
            scope if scope.is_empty() => Text::code(&expectation.text),
            scope => Text::code(&expectation.text).then(format!(" ({scope})")),
        };
        let mut rows = Vec::new();
        let mut held_on = Vec::new();
        for (index, arm) in comparison.arms.iter().enumerate() {
            let held = expectation.held(index);
            // A short report names all arms on which it held in one row.
            if held == Some(true) && !doc.shows(Full) {
                held_on.push(&arm.label);
            } else if let Some(outcome) = comparison.describe_outcome(expectation, index) {
                let (tone, _) = phrase::tone_and_word(held);
                let badge = Text::badge(tone, &outcome);
                rows.push(row![
                    badge,
                    name.clone(),
                    format!("{arm_prefix}{}", arm.label),
                    comparison.deciding_values(expectation, index)
                ]);
            }
        }

        if !held_on.is_empty() {
            let arms = format!("on {}", unit::list(&held_on));
            rows.push(row![Text::badge(Tone::Good, "held"), name, arms, ""]);
        }
        rows
    };

    let rows: Vec<Vec<Text>> = comparison.expectations.iter().flat_map(rows_of).collect();
    doc.table(Table::new(["result", "expectation", "arm", "measured"], rows).layout(Layout::Words));
}

fn latency(doc: &mut Document, charted: &[ArmTrials<'_>], arm_count: usize) {
    doc.chart(|| chart::latency_of_arms(charted));
    if arm_count > charted.len() {
        let omitted = unit::plural(arm_count - charted.len(), "arm");
        doc.note(format!(
            "The panels of the last {omitted} are left out to keep this page small."
        ));
    }
}

fn differing_values(doc: &mut Document, comparison: &Comparison, rows: &[Differing], if_none: &str) {
    let head = [""]
        .into_iter()
        .chain(comparison.arms.iter().map(|arm| arm.label.as_str()));
    doc.table(Table::new(
        head,
        rows.iter().map(|row| named_row(&row.name, &row.values)),
    ));
    if rows.is_empty() {
        doc.note(if_none);
    }
}

fn trial_table(comparison: &Comparison) -> Table {
    let rows = comparison.arms.iter().flat_map(|arm| {
        arm.trials.iter().map(|trial| {
            let run = Text::default().then_link(&trial.run, trial.page.clone());
            let validity = if trial.valid { "valid" } else { "invalid" };
            row![
                &arm.label,
                run,
                trial.seed.to_string(),
                short_fingerprint(&trial.plan),
                &trial.verdict,
                validity
            ]
        })
    });
    Table::new(["arm", "run", "seed", "plan", "verdict", "timings"], rows).layout(Layout::Words)
}
