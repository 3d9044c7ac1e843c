//! Latency against the request rate, within a trial and over the runs of a capacity search.

use tally_history::{Second, Summary, Window, window_name};

use super::{Axis, Chart, Error, LegendEntry, Line, Panel, Plot, Style, items_per_row, supports_p99, values};
use crate::statistics::median;
use crate::table::{Table, named_row};
use crate::unit;

const TITLE: &str = "Latency against rate";
/// The most dots of one series.
const MAX_DOTS: usize = 60;

/// A dot for each measured second outside the faults; none if there are fewer than two.
pub(crate) fn latency_against_rate(summary: &Summary) -> Result<Option<Chart>, Error> {
    let spans = summary
        .window(window_name::STEADY)
        .map_or(&[][..], |window| &window.spans);
    let is_steady = |second: &&Second| {
        let whole_second = Window::of_second(second.second);
        second.answered > 0
            && spans
                .iter()
                .any(|span| span.intersect(whole_second) == whole_second)
    };
    let mut seconds: Vec<&Second> = summary.seconds.iter().filter(is_steady).collect();
    if seconds.len() < 2 {
        return Ok(None);
    }

    seconds.sort_by_key(|second| second.offered);
    let seconds_per_dot = items_per_row(seconds.len(), MAX_DOTS);
    let dot = |group: &[&Second]| {
        let median_of = |value_of: fn(&Second) -> u64| {
            median(
                &group
                    .iter()
                    .map(|second| value_of(second) as f64)
                    .collect::<Vec<_>>(),
            )
        };
        (
            median_of(|second| second.offered).unwrap_or(0.0),
            [median_of(|second| second.p50), median_of(|second| second.p99)],
        )
    };
    let dots: Vec<_> = seconds.chunks(seconds_per_dot).map(dot).collect();

    // With few requests, the p99 of a second is its maximum.
    let names = ["p50", if supports_p99(seconds) { "p99" } else { "max" }];
    let dot_meaning = if seconds_per_dot == 1 {
        "one second".to_owned()
    } else {
        format!("the median of {seconds_per_dot} seconds with a similar rate")
    };
    let description = format!(
        "Each dot is {dot_meaning}, outside the faults. Latency that climbs with the rate shows saturation."
    );
    let legend = names
        .iter()
        .enumerate()
        .map(|(index, name)| LegendEntry::filled(Style::series(index), "dot", name));
    let chart = Chart::new(
        TITLE,
        description,
        vec![panel(&dots, Vec::new(), &[])?],
        legend.collect(),
    );

    let rows = dots.iter().map(|(rate, latencies)| {
        named_row(
            unit::digits(*rate),
            latencies.map(|nanos| unit::nanos(nanos.unwrap_or(0.0) as u64)),
        )
    });
    Ok(Some(chart.with_data(
        Table::new(["requests/s"].into_iter().chain(names), rows),
        None,
    )))
}

/// p50, p95 and p99 by ascending rate. The rates from `fails_at` upwards are shaded.
pub(crate) fn rate_curve(dots: &[(f64, [Option<f64>; 3])], fails_at: Option<f64>) -> Result<Chart, Error> {
    let (mut lines, mut legend) = (Vec::new(), Vec::new());
    for (index, name) in ["p50", "p95", "p99"].into_iter().enumerate() {
        lines.push(Line::straight(
            Style::series(index),
            dots.iter()
                .map(|(rate, latencies)| (*rate, latencies[index]))
                .collect(),
        ));
        legend.push(LegendEntry::line(Style::series(index), name));
    }
    legend.extend(fails_at.map(|_| LegendEntry::filled(Style::Shaded, "area", "does not hold")));
    let panel = panel(dots, lines, fails_at.map(|from| (from, f64::MAX)).as_slice())?;
    Ok(Chart::new(
        TITLE,
        "Each dot is the last valid run at a constant rate, on a logarithmic scale.",
        vec![panel],
        legend,
    ))
}

pub(super) fn rate_axis(rates: impl Iterator<Item = f64>) -> Axis {
    let mut x = Axis::counts(rates.fold(0.0, f64::max));
    // Room for the last label.
    x.to *= 1.03;
    x.show = |rate| format!("{} requests/s", unit::digits(rate));
    for (_, label) in &mut x.ticks {
        label.push_str("/s");
    }
    x
}

/// Draws `lines` and `dots`, each a rate with its latencies. The ranges of rates in `outside` are shaded.
fn panel<const N: usize>(
    dots: &[(f64, [Option<f64>; N])],
    mut lines: Vec<Line>,
    outside: &[(f64, f64)],
) -> Result<Panel, Error> {
    // A line with a single point is drawn as a dot.
    for (rate, latencies) in dots {
        lines.extend(
            latencies
                .iter()
                .enumerate()
                .map(|(index, latency)| Line::straight(Style::series(index), vec![(*rate, *latency)])),
        );
    }
    let x = rate_axis(dots.iter().map(|(rate, _)| *rate));
    let y = Axis::durations(values(&lines));
    Panel::new("", [240, 220], |size| {
        Plot {
            shaded: outside,
            ..Plot::new(size, &x, &y, &lines)
        }
        .draw()
    })
}
