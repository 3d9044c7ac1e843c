//! Thins the lines of a chart, so that the page of any trial stays small but no peak disappears.

use super::palette::Style;

/// A point: seconds (or whatever runs to the right), and a value if there is one.
pub type Point = (f64, Option<f64>);

/// A series.
#[derive(Clone, Debug)]
pub struct Line {
    pub(super) style: Style,
    pub(super) points: Vec<Point>,
    /// True if a value holds until the next one.
    pub(super) is_stepped: bool,
    /// What the pointer calls it; if empty, what the legend calls its style.
    pub(super) name: String,
}

impl Line {
    /// Straight from point to point.
    pub fn straight(style: Style, points: Vec<Point>) -> Self {
        Self {
            style,
            points,
            is_stepped: false,
            name: String::new(),
        }
    }

    /// A value holds until the next one.
    pub fn stepped(style: Style, points: Vec<Point>) -> Self {
        Self {
            style,
            points,
            is_stepped: true,
            name: String::new(),
        }
    }

    pub(super) fn named(self, name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..self
        }
    }
}

/// The values of all points of `lines`.
pub fn values(lines: &[Line]) -> impl Iterator<Item = f64> {
    let points = lines.iter().flat_map(|line| &line.points);
    points.filter_map(|point| point.1)
}

/// A mark on a chart.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    pub style: Style,
    /// Its value on the x axis, usually seconds.
    pub at: f64,
    /// Its height.
    pub value: f64,
}

/// `points` in at most `groups` groups, each as its lowest and its highest value in the order in which they came. A group without
/// a value stays a gap.
pub fn thin(points: &[Point], groups: usize) -> Vec<Point> {
    if points.len() <= groups * 2 {
        return points.to_vec();
    }
    let mut thinned = Vec::with_capacity(groups * 2);
    for group in points.chunks(points.len().div_ceil(groups.max(1))) {
        let with_value = || {
            group
                .iter()
                .filter_map(|(at, value)| value.map(|value| (*at, value)))
        };
        let low = with_value().min_by(|(_, a), (_, b)| a.total_cmp(b));
        // The last of several highest, so that a flat group keeps both its ends.
        let high = with_value().max_by(|(_, a), (_, b)| a.total_cmp(b));
        match (low, high) {
            (Some((low_at, low)), Some((high_at, high))) => {
                let mut extremes = [(low_at, Some(low)), (high_at, Some(high))];
                if low_at > high_at {
                    extremes.reverse();
                }
                thinned.extend(extremes);
            }
            _ => thinned.extend(group.first().map(|(at, _)| (*at, None))),
        }
    }
    thinned
}

/// How many of `count` items to merge per row so that a table has at most `max_rows` rows.
pub fn items_per_row(count: usize, max_rows: usize) -> usize {
    count.div_ceil(max_rows).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However far a series is thinned, its highest and its lowest value are still there and time still runs forward.
    #[test]
    fn thinning_keeps_every_extreme() {
        let points: Vec<Point> = (0..3_600)
            .map(|n| (f64::from(n), Some(f64::from((n * 7_919) % 3_571))))
            .collect();
        for groups in [1, 7, 120, 480] {
            let thinned = thin(&points, groups);
            assert!(thinned.len() <= groups * 2);
            let values = || thinned.iter().filter_map(|(_, value)| *value);
            assert_eq!(values().fold(0.0, f64::max), 3_570.0);
            assert_eq!(values().fold(9e9, f64::min), 0.0);
            assert!(thinned.is_sorted_by(|a, b| a.0 <= b.0));
        }
    }

    /// A stretch in which nothing was measured stays a gap instead of becoming a line.
    #[test]
    fn thinning_keeps_gaps() {
        let points: Vec<Point> = (0..100)
            .map(|n| (f64::from(n), (!(40..60).contains(&n)).then_some(1.0)))
            .collect();
        assert!(thin(&points, 10).iter().any(|(_, value)| value.is_none()));
    }
}
