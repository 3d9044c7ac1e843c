//! The table that ends a run: one row for each workload.

use crate::baseline::Trials;
use crate::estimate::{MIN_TRIALS, median, median_interval};
use crate::metric::Metric;
use crate::workload::{Limit, Workload};

/// Seed of every interval, so that what is printed can be computed again.
pub(crate) const SEED: u64 = 1;

const COLUMNS: [(Metric, &str); 4] = [
    (Metric::Throughput, "requests/s"),
    (Metric::P50, "p50 ms"),
    (Metric::P99, "p99 ms"),
    (Metric::Cpu, "CPU us/request"),
];

/// Formats a number with only its significant digits.
pub(crate) fn number(value: f64) -> String {
    match value.abs() {
        large if large >= 100.0 => format!("{value:.0}"),
        medium if medium >= 10.0 => format!("{value:.1}"),
        small if small >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

/// A Markdown table with aligned columns. A workload without trials has the reason in their place.
pub(crate) fn table(results: &[(&Workload, Result<Trials, String>)]) -> String {
    let titles = COLUMNS.iter().map(|(_, title)| *title);
    let header = ["workload"].into_iter().chain(titles).chain(["trials"]);
    let mut rows: Vec<Vec<String>> = vec![header.map(str::to_owned).collect()];
    for (workload, result) in results {
        let mut row = vec![workload.name.to_owned()];
        row.extend(COLUMNS.map(|(metric, _)| {
            let values = result.as_ref().map_or(&[][..], |trials| trials.of(metric));
            cell(values, metric == workload.main)
        }));
        row.push(match result {
            Ok(trials) => trials.of(workload.main).len().to_string(),
            Err(reason) => reason.clone(),
        });
        rows.push(row);
    }
    let widths: Vec<usize> = (0..rows[0].len())
        .map(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0))
        .collect();
    rows.insert(1, widths.iter().map(|width| "-".repeat(*width)).collect());
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:<width$}"));
        format!("| {} |", cells.collect::<Vec<_>>().join(" | "))
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// A line for each workload that has a limit. Both sides of a ratio come from this run, so the machine's speed matters little.
pub(crate) fn limits(results: &[(&Workload, Result<Trials, String>)]) -> Vec<String> {
    let measured = |name: &str| {
        let (workload, trials) = results.iter().find(|(workload, _)| workload.name == name)?;
        Some(median(trials.as_ref().ok()?.of(workload.main)))
    };
    let kept = |value: f64, limit: f64| if value <= limit { "kept" } else { "exceeded" };

    let lines = results.iter().filter_map(|(workload, _)| {
        let name = workload.name;
        let ratio_to = |baseline: &str| Some(measured(name)? / measured(baseline)?);
        Some(match workload.limit? {
            Limit::Target(baseline, least) if let Some(ratio) = ratio_to(baseline) => {
                let word = if ratio >= least { "reached" } else { "missed" };
                format!("{name} / {baseline} = {ratio:.2}; target >= {least}: {word}")
            }
            Limit::RegressionRatio(baseline, most) if let Some(ratio) = ratio_to(baseline) => {
                format!("{name} / {baseline} = {ratio:.2}; regression limit {most}: {}", kept(ratio, most))
            }
            Limit::Target(baseline, _) | Limit::RegressionRatio(baseline, _) => {
                format!("{name} / {baseline}: the ratio needs both in one run")
            }
            Limit::RegressionMillis(most) => {
                let p50 = measured(name)?;
                format!(
                    "{name} = {p50:.2} ms; regression limit {most} ms, on the machine of docs/benchmarks/load.md: {}",
                    kept(p50, most)
                )
            }
        })
    });
    lines.collect()
}

fn cell(values: &[f64], with_interval: bool) -> String {
    match values {
        [] => "-".to_owned(),
        _ if with_interval && values.len() >= MIN_TRIALS => {
            let interval = median_interval(values, SEED);
            let [middle, low, high] = [interval.estimate, interval.low, interval.high].map(number);
            format!("{middle} [{low}, {high}]")
        }
        _ => number(median(values)),
    }
}
