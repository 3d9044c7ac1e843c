//! The report on a comparison of policies.

use tally_reports::chart::{self, Arrangement, Axis, Chart, LegendEntry, Line, Row, Rows, Style};
use tally_reports::{Detail, Document, Error, Estimate, Layout, Options, Table, Text, named_row, unit};

use super::{COST, COST_RATIO, MEASURES, MISSED, PolicyArm, PolicyCase, PolicyComparison, PolicyRow};
use crate::simulation_error::{CLUSTER_ERROR, LOCAL_ERROR};

const TITLE: &str = "Scaling policies on the same arrivals";
const MAX_CHARTED_CASES: usize = 64;
/// The number of groups that the curve of a small panel is thinned to.
const CURVE_GROUPS: usize = 90;

const METHOD: [(&str, &str); 3] = [
    (
        "Fairness",
        "Every policy drives its own simulated platform, with the same requests, arrival times and service times. All times are virtual.",
    ),
    (
        "Unit",
        "The seed. The scores of a seed are combined over the experiments first, and the tables show medians over the seeds. With six \
         seeds or more, brackets show distribution-free 95 % intervals between two order statistics.",
    ),
    (
        "The clairvoyant and the static optimum",
        "Both know the plan in advance. They are bounds, not policies to run.",
    ),
];

/// The summary for a terminal.
pub fn policies_text(comparison: &PolicyComparison, width: usize, color: bool) -> String {
    tally_reports::to_text(
        Options {
            plugins: &[],
            width,
            color,
        },
        |doc| write(doc, comparison),
    )
}

/// One self-contained page.
///
/// # Errors
/// If a chart cannot be drawn or the page is too large.
pub fn policies_html(comparison: &PolicyComparison) -> Result<String, Error> {
    tally_reports::to_html(TITLE, |doc| write(doc, comparison))
}

fn write(doc: &mut Document, comparison: &PolicyComparison) {
    doc.title(TITLE);
    for sentence in comparison.sentences() {
        doc.lead(sentence);
    }
    doc.paragraph(format!(
        "Simulated with built-in costs, which predicted {LOCAL_ERROR} and, with `cpus`, {CLUSTER_ERROR}."
    ));

    let overall_rows = comparison.rows();
    let charted_cases = doc.chart_limit(MAX_CHARTED_CASES);
    // With one case, this table repeats the next, but a page needs it for its chart.
    let detail = if comparison.cases.len() > 1 {
        Detail::Summary
    } else {
        Detail::Full
    };
    doc.section(detail, "all experiments", |doc| {
        doc.table(table(&overall_rows));
        doc.chart(|| scores_chart(&overall_rows));
    });

    for (index, case) in comparison.cases.iter().enumerate() {
        doc.section(Detail::Summary, format!("experiment {}", case.name), |doc| {
            doc.note(&case.title);
            doc.paragraph(&case.setting);
            doc.table(table(&case.rows()));
            if index < charted_cases {
                doc.chart(|| workers_chart(case));
            } else {
                doc.note("Its chart is left out to keep this page small.");
            }
        });
    }

    // A page has the intervals in its tables.
    if !doc.shows(Detail::Full)
        && overall_rows
            .iter()
            .any(|row| row.estimates[MISSED].interval.is_some())
    {
        doc.section(
            Detail::Summary,
            "medians over seeds, 95 % intervals in brackets",
            |doc| {
                doc.lines(overall_rows.iter().map(|row| {
                    let [missed, cost] =
                        [MISSED, COST].map(|measure| format_estimate(&row.estimates[measure]).join(" "));
                    format!(
                        "{}: target missed in {missed} % of windows, cost {cost} set-seconds",
                        row.policy
                    )
                }));
            },
        );
    }

    doc.section(Detail::Summary, "method", |doc| {
        doc.definitions(
            METHOD
                .into_iter()
                .chain(MEASURES.map(|measure| (measure.name, measure.meaning))),
        );
        doc.paragraph(&comparison.effort);
        doc.note(Text::from("To repeat: ").then_code(&comparison.repro));
    });
}

/// The median, and its interval if it has one.
fn format_estimate(estimate: &Estimate) -> [String; 2] {
    let interval = estimate
        .interval
        .map(|ends| format!("[{}, {}]", unit::digits(ends.low), unit::digits(ends.high)));
    [
        estimate.median.map_or_else(|| "-".into(), unit::digits),
        interval.unwrap_or_default(),
    ]
}

fn table(rows: &[PolicyRow]) -> Table {
    let cell = |[median, interval]: [String; 2]| Text::from(median).note(interval);
    let rows = rows
        .iter()
        .map(|row| named_row(&row.policy, row.estimates.iter().map(format_estimate).map(cell)));
    Table::new(
        ["policy"].into_iter().chain(MEASURES.map(|measure| measure.name)),
        rows,
    )
    .layout(Layout::Dense)
}

/// How often each missed the target, and what it cost, one row per policy.
fn scores_chart(policies: &[PolicyRow]) -> Result<Chart, Error> {
    let median_and_bounds = |estimate: &Estimate| {
        let interval = estimate.interval.map(|interval| [interval.low, interval.high]);
        let ends = interval.into_iter().flatten();
        estimate.median.into_iter().chain(ends).collect::<Vec<f64>>()
    };
    let values = |measure: usize| {
        let all = policies.iter().map(move |policy| &policy.estimates[measure]);
        all.flat_map(median_and_bounds).collect::<Vec<f64>>()
    };

    let rows = |measure: usize| -> Vec<Row> {
        let row = |policy: &PolicyRow| {
            let estimate = &policy.estimates[measure];
            Row {
                name: policy.policy.clone(),
                interval: estimate.interval.map(|interval| (interval.low, interval.high)),
                dots: estimate
                    .median
                    .map(|median| (median, Style::series(0)))
                    .into_iter()
                    .collect(),
                bars: Vec::new(),
            }
        };
        policies.iter().map(row).collect()
    };

    let missed_axis = Axis::counts(values(MISSED).into_iter().fold(1.0, f64::max));
    let mut panels = vec![
        Rows {
            rows: &rows(MISSED),
            x: [&missed_axis, &missed_axis],
            shaded: None,
            vertical_line: None,
        }
        .panel("Windows in which the target was missed, %")?,
    ];

    let ratios = values(COST_RATIO);
    if !ratios.is_empty() {
        let [wide_axis, narrow_axis] =
            [false, true].map(|narrow| Axis::factors(ratios.iter().copied(), narrow));
        panels.push(
            Rows {
                rows: &rows(COST_RATIO),
                x: [&wide_axis, &narrow_axis],
                shaded: None,
                vertical_line: Some(1.0),
            }
            .panel("Cost, as a multiple of the ideal")?,
        );
    }

    let legend = vec![
        LegendEntry::filled(Style::series(0), "dot", "median over seeds"),
        LegendEntry::line(
            Style::Series(5),
            "95 % interval of the median, with six seeds or more",
        ),
    ];
    let description = "Above: how often the objective was missed. Below: the cost. Left is better in both; a policy that is on the left in \
                       only one of them has traded one for the other.";
    Ok(Chart::new(
        "Missed targets and cost of each policy",
        description,
        panels,
        legend,
    ))
}

/// Sets against demand over time, one panel per policy on one scale.
fn workers_chart(case: &PolicyCase) -> Result<Chart, Error> {
    let points = || {
        case.arms
            .iter()
            .flat_map(|arm| arm.curves.supply.iter().chain(&arm.curves.demand))
    };
    let end = points().map(|(at, _)| *at).fold(1.0, f64::max);
    let y_axis = Axis::counts(points().map(|(_, sets)| *sets).fold(1.0, f64::max) + 0.5);
    let line = |style, curve: &[(f64, f64)]| {
        let steps: Vec<_> = curve.iter().map(|(at, value)| (*at, Some(*value))).collect();
        let point_at_end = curve.last().map(|(_, value)| (end, Some(*value)));
        let points: Vec<_> = chart::thin(&steps, CURVE_GROUPS)
            .into_iter()
            .chain(point_at_end)
            .collect();
        Line::stepped(style, points)
    };
    let panel = |arm: &PolicyArm| {
        let lines = [
            line(Style::series(0), &arm.curves.supply),
            line(Style::series(1), &arm.curves.demand),
        ];
        chart::small_panel(&arm.policy, end, &y_axis, &lines)
    };
    let panels = case.arms.iter().map(panel).collect::<Result<_, _>>()?;
    let legend = vec![
        LegendEntry::line(Style::series(0), "serving sets"),
        LegendEntry::line(Style::series(1), "demand"),
    ];
    let description = "The first seed, all layers together. Demand is the fewest sets with which at most 5 % of the tasks of each 5 s would \
                       have been late, found by serving the same tasks with every fixed number of sets. Where it is above the sets, tasks are late.";
    Ok(
        Chart::new("Workers against demand over time", description, panels, legend)
            .arranged(Arrangement::Multiples),
    )
}
