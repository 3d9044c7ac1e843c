//! What a chart shows under the pointer. Values are formatted here, so the page's script only picks among them.

use serde::Serialize;

use super::axis::Axis;
use super::line::{Line, Mark, Point};
use super::palette::Style;

/// The most stops on a time axis, which bounds the size of a page.
const MAX_STOPS: f64 = 240.0;

/// The start and end in seconds, and the label, of something that lasted, such as a fault.
pub(super) type Period = (f64, f64, String);

/// The values of a plot wherever the pointer can stop. Each list has an item per stop, separated by `|`, and holds
/// nothing but formatted numbers.
#[derive(Debug, Default, Serialize)]
pub(super) struct Readout {
    /// From 0 at the left edge to 1 at the right.
    places: String,
    labels: String,
    /// The seconds that a stop covers; 0 unless the axis is time.
    step: f64,
    series: Vec<Series>,
    pub(super) periods: Vec<Period>,
    /// The clock time at the left edge, in nanoseconds since the Unix epoch.
    pub(super) started: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Series {
    name: String,
    class: String,
    values: String,
}

/// The lowest and the highest value at a stop.
type Extremes = Option<(f64, f64)>;

impl Readout {
    pub(super) fn new(x: &Axis, y: &Axis, lines: &[Line], marks: &[Mark]) -> Self {
        let dots: Vec<Line> = marks
            .iter()
            .filter(|mark| matches!(mark.style, Style::Series(_)))
            .map(|mark| Line::straight(mark.style, vec![(mark.at, Some(mark.value))]))
            .collect();
        let lines: Vec<&Line> = lines.iter().chain(&dots).collect();
        let (stops, step) = stops(x, &lines);

        // A scatter plot has a line for each dot, and those of one style are one series.
        let mut merged: Vec<(&Line, Vec<Extremes>)> = Vec::new();
        for line in lines {
            let existing = merged
                .iter()
                .position(|(first, _)| first.style == line.style && first.name == line.name);
            let index = existing.unwrap_or(merged.len());
            if existing.is_none() {
                merged.push((line, vec![None; stops.len()]));
            }
            widen_extremes(line, x, &stops, &mut merged[index].1);
        }

        let series = merged.into_iter().map(|(line, extremes)| Series {
            name: line.name.clone(),
            // No prefix, since the legend may show this style as a line or as a fill.
            class: line.style.class(""),
            values: joined(&extremes, |range| {
                range.map_or_default(|(low, high)| format_range(y, low, high))
            }),
        });
        // A stop of one second is labelled `12 s`, a longer one `12 s to 16 s`.
        let labelled_span = if step > 1.0 { step } else { 0.0 };
        Self {
            places: joined(&stops, |at| {
                format!("{:.3}", x.fraction(at + step / 2.0).unwrap_or(0.0))
            }),
            labels: joined(&stops, |at| format_range(x, at, at + labelled_span)),
            step,
            series: series.collect(),
            ..Self::default()
        }
    }
}

/// The stops, and the seconds that each covers. A time axis is cut into equal intervals. Any other axis has a
/// stop at each point, which covers 0 seconds.
fn stops(x: &Axis, lines: &[&Line]) -> (Vec<f64>, f64) {
    if x.is_time() {
        let step = (x.to / MAX_STOPS).ceil().max(1.0);
        let count = (x.to / step).ceil() as u32;
        return ((0..count).map(|index| f64::from(index) * step).collect(), step);
    }

    let mut stops: Vec<f64> = lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.0)
        .collect();
    stops.sort_by(f64::total_cmp);
    stops.dedup();
    (stops, 0.0)
}

/// Widens the extremes of each stop by the values that `line` has there.
fn widen_extremes(line: &Line, x: &Axis, stops: &[f64], extremes: &mut [Extremes]) {
    for (index, &(at, value)) in line.points.iter().enumerate() {
        let Some(value) = value else {
            continue;
        };
        // A point at the very end of time only closes the last step.
        if x.is_time() && at >= x.to {
            continue;
        }
        let first_stop = stops.partition_point(|stop| *stop <= at).saturating_sub(1);
        // The value of a stepped line also applies to every stop before its next point.
        let next: Option<&Point> = if line.is_stepped {
            line.points.get(index + 1)
        } else {
            None
        };
        let end_stop = next.map_or(0, |next| stops.partition_point(|stop| *stop < next.0));

        for range in extremes
            .iter_mut()
            .take(end_stop.max(first_stop + 1))
            .skip(first_stop)
        {
            let (low, high) = range.unwrap_or((value, value));
            *range = Some((low.min(value), high.max(value)));
        }
    }
}

fn format_range(axis: &Axis, low: f64, high: f64) -> String {
    let [low, high] = [low, high].map(axis.show);
    if low == high {
        low
    } else {
        format!("{low} to {high}")
    }
}

fn joined<T: Copy>(items: &[T], show: impl Fn(T) -> String) -> String {
    items.iter().copied().map(show).collect::<Vec<_>>().join("|")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(end: f64, line: Line) -> Readout {
        Readout::new(&Axis::time(end, 4), &Axis::counts(9.0), &[line], &[])
    }

    #[test]
    fn a_step_holds_its_value_and_a_gap_has_none() {
        let points = vec![(0.0, Some(2.0)), (2.5, Some(5.0)), (4.0, None), (5.0, Some(0.0))];
        let readout = read(5.0, Line::stepped(Style::Limit, points));
        assert_eq!(readout.series[0].values, "2|2|2 to 5|5|");
    }

    #[test]
    fn one_bad_second_of_eight_hours_can_be_read() {
        let point = |second| {
            (
                f64::from(second) + 0.5,
                Some(if second == 28_700 { 0.0 } else { 9.0 }),
            )
        };
        let readout = read(
            28_800.0,
            Line::straight(Style::Limit, (0..28_800).map(point).collect()),
        );
        assert_eq!(readout.series[0].values, "9|".repeat(239) + "0 to 9");
        assert!(readout.labels.ends_with("|7:58:00 to 8:00:00"));
    }
}
