//! A forest plot: the differences of each arm from the baseline, with their intervals.

use super::{Axis, Chart, Error, LegendEntry, Row, Rows, Style};
use crate::comparison::{ArmResult, Comparison};
use crate::metric::{Difference, MetricResult, NOISE};
use crate::table::Table;

/// One panel per metric that is compared by its ratio; none if there is no difference to show.
pub(crate) fn forest(comparison: &Comparison) -> Result<Option<Chart>, Error> {
    let is_shown = |metric: &&MetricResult| metric.relative && metric.differences.iter().any(Option::is_some);
    let metrics: Vec<&MetricResult> = comparison.numbers.iter().filter(is_shown).collect();
    // A difference is stored as a relative change (0.06), and the axis shows factors (1.06).
    let factors_of = |difference: &Difference| {
        let interval = difference.interval.map(|interval| [interval.low, interval.high]);
        let all = std::iter::once(difference.estimate).chain(interval.into_iter().flatten());
        all.map(|change| 1.0 + change).collect::<Vec<f64>>()
    };

    let differences = metrics
        .iter()
        .flat_map(|metric| metric.differences.iter().flatten());
    let factors: Vec<f64> = differences.flat_map(factors_of).collect();
    if factors.is_empty() {
        return Ok(None);
    }

    let [wide_axis, narrow_axis] = [false, true].map(|narrow| Axis::factors(factors.iter().copied(), narrow));
    let panel = |metric: &&MetricResult| {
        Rows {
            rows: &difference_rows(&comparison.arms, metric),
            x: [&wide_axis, &narrow_axis],
            shaded: Some((1.0 - NOISE, 1.0 + NOISE)),
            vertical_line: Some(1.0),
        }
        .panel(&metric.name)
    };

    let baseline = comparison.arms.first().map_or("", |arm| arm.label.as_str());
    let legend = vec![
        LegendEntry::filled(Style::series(0), "dot", "estimate"),
        LegendEntry::line(Style::Series(5), "95 % interval, if there are enough trials"),
        LegendEntry::filled(Style::Shaded, "area", "within 2 %: not counted as a difference"),
    ];

    let rows = metrics.iter().flat_map(|metric| {
        comparison
            .arms
            .iter()
            .zip(&metric.differences)
            .filter_map(|(arm, difference)| {
                let difference = difference.as_ref()?;
                Some([
                    metric.name.clone(),
                    arm.label.clone(),
                    metric.show_difference(difference),
                    difference.trials.to_string(),
                ])
            })
    });
    let table = Table::new(["metric", "arm", "difference", "trials"], rows);

    let description = format!(
        "Each metric as a multiple of its value on {baseline}. Left of the line is lower, which is better."
    );
    let panels = metrics.iter().map(panel).collect::<Result<_, _>>()?;
    Ok(Some(
        Chart::new(format!("Ratios to {baseline}"), description, panels, legend).with_data(table, None),
    ))
}

/// One row for each arm that has a difference from the first.
fn difference_rows(arms: &[ArmResult], metric: &MetricResult) -> Vec<Row> {
    let row = |(arm, difference): (&ArmResult, &Option<Difference>)| {
        let difference = difference.as_ref()?;
        Some(Row {
            name: arm.label.clone(),
            interval: difference
                .interval
                .map(|interval| (1.0 + interval.low, 1.0 + interval.high)),
            dots: vec![(1.0 + difference.estimate, Style::series(0))],
            bars: Vec::new(),
        })
    };
    arms.iter().zip(&metric.differences).filter_map(row).collect()
}
