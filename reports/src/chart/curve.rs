//! Percentile curves: how latency, or the generator's lag, grows towards the slowest requests.

use tally_history::{Quantiles, Summary, window_name};

use super::axis::SHARES;
use super::{Axis, Chart, Error, LegendEntry, Line, Panel, Plot, Point, Style, values};
use crate::phrase;
use crate::run_report::GeneratorFacts;
use crate::table::{Table, named_row};
use crate::unit;

/// Windows that get a curve of their own if any request in them succeeded.
const WINDOWS: [&str; 4] = [
    window_name::ALWAYS,
    window_name::STEADY,
    window_name::DURING,
    window_name::AFTER,
];

/// Latency from p50 to p99.99, by window; none if no request succeeded.
pub(crate) fn percentiles(summary: &Summary) -> Result<Option<Chart>, Error> {
    let curves: Vec<(String, Quantiles)> = WINDOWS
        .into_iter()
        .filter_map(|name| summary.window(name))
        .filter(|window| window.latency.count > 0)
        // Without faults everything is steady, and the same curve twice would only hide one of them.
        .filter(|window| window.name != window_name::STEADY || !summary.faults.is_empty())
        .map(|window| (phrase::window_label(&window.name), window.latency))
        .collect();
    let Some((_, overall)) = curves.first() else {
        return Ok(None);
    };
    let show = |share, nanos| phrase::percentile(overall.count, share, nanos);
    // The share only decides whether there are enough requests. The maximum needs just one, hence 0.
    let [p50, p99, max] = [
        show(0.5, overall.p50),
        show(0.99, overall.p99),
        show(0.0, overall.max),
    ];
    let description = format!("The tail is on the right. p50: {p50}, p99: {p99}, max: {max}.");
    chart("Latency by percentile", description, &curves, None).map(Some)
}

/// The generator's lag beside its limit; none if nothing was sent.
pub(crate) fn lag(summary: &Summary, facts: &GeneratorFacts) -> Result<Option<Chart>, Error> {
    let Some(window) = summary
        .window(window_name::ALWAYS)
        .filter(|window| window.lag.count > 0)
    else {
        return Ok(None);
    };
    let mut curves = vec![("send lag".to_owned(), window.lag)];
    if window.latency.count > 0 {
        curves.push(("latency, for comparison".to_owned(), window.latency));
    }
    let description = format!(
        "How late requests were sent. p99.9: {}, max: {}. The limit for p99.9 is {}, so the generator was {}.",
        unit::nanos(facts.lag_p999),
        unit::nanos(facts.lag_max),
        unit::nanos(facts.bound),
        if facts.valid { "on time" } else { "late" }
    );
    chart(
        "Send lag of the generator",
        description,
        &curves,
        Some(facts.bound),
    )
    .map(Some)
}

/// The percentiles of a curve, without those for which there are too few requests.
fn reliable_percentiles(quantiles: &Quantiles) -> Vec<(&'static str, Point)> {
    let values = [
        quantiles.p50,
        quantiles.p75,
        quantiles.p90,
        quantiles.p95,
        quantiles.p99,
        quantiles.p999,
        quantiles.p9999,
    ];
    SHARES
        .into_iter()
        .zip(values)
        .filter(|((share, _), _)| tally_history::has_enough_samples(quantiles.count, *share))
        // At least 1 ns, because a logarithmic axis has no place for 0.
        .map(|((share, name), value)| (name, (share, Some(value.max(1) as f64))))
        .collect()
}

/// The curve: the percentiles, then the longest of the n requests at the quantile 1 - 1/n.
fn curve(quantiles: &Quantiles) -> Vec<Point> {
    let mut curve: Vec<Point> = reliable_percentiles(quantiles)
        .into_iter()
        .map(|(_, point)| point)
        .collect();
    let share_of_max = 1.0 - 1.0 / quantiles.count.max(1) as f64;
    // The axis covers only this range.
    if (0.5..=0.9999).contains(&share_of_max) {
        curve.push((share_of_max, Some(quantiles.max.max(1) as f64)));
    }
    curve
}

fn chart(
    title: &str,
    description: String,
    curves: &[(String, Quantiles)],
    limit_nanos: Option<u64>,
) -> Result<Chart, Error> {
    let lines: Vec<Line> = curves
        .iter()
        .enumerate()
        .map(|(index, (_, quantiles))| Line::straight(Style::series(index), curve(quantiles)))
        .collect();
    let level = limit_nanos.map(|limit_nanos| limit_nanos as f64);
    let y = Axis::durations(values(&lines).chain(level));
    let panel = Panel::new("", [240, 220], |size| {
        let x = Axis::nines(size.is_narrow());
        Plot {
            limit: level,
            ..Plot::new(size, &x, &y, &lines)
        }
        .draw()
    })?;
    let mut legend: Vec<LegendEntry> = curves
        .iter()
        .enumerate()
        .map(|(index, (name, _))| LegendEntry::line(Style::series(index), name))
        .collect();
    legend.extend(limit_nanos.map(|limit_nanos| {
        LegendEntry::line(
            Style::Limit,
            &format!("limit for p99.9: {}", unit::nanos(limit_nanos)),
        )
    }));
    let note = "Percentiles with too few requests are left out; each curve ends at the maximum.";
    Ok(Chart::new(title, description, vec![panel], legend).with_data(table(curves), Some(note.into())))
}

fn table(curves: &[(String, Quantiles)]) -> Table {
    let cell = |quantiles: &Quantiles, name: &str| {
        let found = reliable_percentiles(quantiles)
            .into_iter()
            .find(|(known, _)| *known == name);
        let value = found.and_then(|(_, point)| point.1);
        value.map_or_else(|| "too few".into(), |value| unit::nanos(value as u64))
    };
    let columns = || curves.iter().map(|(_, quantiles)| quantiles);
    let rows = SHARES.map(|(_, name)| {
        named_row(
            format!("p{name}"),
            columns().map(|quantiles| cell(quantiles, name)),
        )
    });
    let max = named_row("max", columns().map(|quantiles| unit::nanos(quantiles.max)));
    let head = ["percentile"]
        .into_iter()
        .chain(curves.iter().map(|(name, _)| name.as_str()));
    Table::new(head, rows.into_iter().chain([max]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The slowest request is always on the curve, and no percentile is drawn for which there are too few requests.
    #[test]
    fn a_curve_ends_with_the_worst_request() {
        for (count, known) in [(2, 1), (100, 5), (454, 5), (9_999, 6)] {
            let quantiles = Quantiles {
                count,
                p50: 5,
                max: 77,
                ..Quantiles::default()
            };
            let curve = curve(&quantiles);
            assert_eq!(curve.len(), known + 1, "{count}");
            assert_eq!(curve.last().unwrap().1, Some(77.0), "{count}");
            assert!(curve.is_sorted_by(|a, b| a.0 <= b.0 + 1e-12), "{count}");
        }
    }
}
