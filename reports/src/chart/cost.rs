//! Latency against cost, with a dot for each trial.

use super::{Axis, Chart, Error, LegendEntry, Mark, Panel, Plot, Style};
use crate::metric::MetricResult;

/// Plots two metrics of the same trials against each other; `labels` names their arms.
///
/// # Errors
/// If it cannot be drawn, which is a bug.
pub fn latency_against_cost(
    labels: &[&str],
    latency: &MetricResult,
    cost: &MetricResult,
) -> Result<Chart, Error> {
    let mut marks = Vec::new();
    let mut legend = Vec::new();
    for (index, label) in labels.iter().enumerate() {
        let style = Style::series(index);
        let trials = cost.arms[index].values.iter().zip(&latency.arms[index].values);
        marks.extend(trials.filter_map(|(&trial_cost, &trial_latency)| {
            Some(Mark {
                style,
                at: trial_cost?,
                value: trial_latency?,
            })
        }));
        legend.push(LegendEntry::filled(style, "dot", label));
    }

    let x = Axis::counts(marks.iter().map(|mark| mark.at).fold(1.0, f64::max));
    let y = Axis::durations(marks.iter().map(|mark| mark.value));
    let label = format!("{} against {}", latency.name, cost.name);
    let panel = Panel::new(&label, [300, 240], |size| {
        Plot {
            marks: &marks,
            ..Plot::new(size, &x, &y, &[])
        }
        .draw()
    })?;

    let description = "Each dot is a trial. Lower is faster, and further left is cheaper.";
    Ok(Chart::new(
        "Latency against cost",
        description,
        vec![panel],
        legend,
    ))
}
