//! Axes: the position of a value, and labels at round values.
//!
//! A place is a value's coordinate on the axis: the value itself on a linear scale, its logarithm on a logarithmic one.

use std::ops::Range;

use plotters::coord::ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter};

use crate::unit;

/// The approximate width of a character of a label, in pixels.
const CHAR_WIDTH: u32 = 7;

/// How values are spread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scale {
    Linear,
    /// Linear, in seconds of a trial.
    Time,
    /// By decimal logarithm; only values above 0 have a place.
    Log,
    /// By the number of nines, so 0.9, 0.99 and 0.999 are evenly spaced; values are shares from 0.5 to 0.9999.
    Nines,
}

/// One axis.
#[derive(Clone, Debug)]
pub struct Axis {
    scale: Scale,
    /// The ends of the axis, as positions on its scale.
    pub(crate) from: f64,
    pub(crate) to: f64,
    /// Places and labels.
    pub(crate) ticks: Vec<(f64, String)>,
    /// Formats a value for the pointer.
    pub(super) show: fn(f64) -> String,
}

/// The shares that the percentile axis names.
pub(crate) const SHARES: [(f64, &str); 7] = [
    (0.5, "50"),
    (0.75, "75"),
    (0.9, "90"),
    (0.95, "95"),
    (0.99, "99"),
    (0.999, "99.9"),
    (0.9999, "99.99"),
];

impl Axis {
    /// From 0 to `end` seconds with at most `max_steps` steps.
    pub(crate) fn time(end: f64, max_steps: usize) -> Self {
        const STEPS: [u64; 19] = [
            1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 21_600, 43_200, 86_400,
            864_000,
        ];
        let step = STEPS
            .into_iter()
            .find(|step| end / *step as f64 <= max_steps as f64)
            .unwrap_or(86_400_000);
        let label = |second: u64| match step {
            0..60 => format!("{second} s"),
            60..3_600 => format!("{} min", second / 60),
            _ => format!("{} h", second / 3_600),
        };
        Self {
            scale: Scale::Time,
            show: elapsed,
            from: 0.0,
            to: end,
            ticks: (0..=(end / step as f64) as u64)
                .map(|n| ((n * step) as f64, label(n * step)))
                .collect(),
        }
    }

    /// From 0 to `end` seconds, however short, with at most `max_steps` steps.
    pub fn span(end: f64, max_steps: usize) -> Self {
        let magnitude = 10f64.powf((end / max_steps as f64).log10().floor());
        let steps = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * magnitude);
        let step = steps
            .into_iter()
            .find(|step| end / step <= max_steps as f64)
            .unwrap_or(end);
        let label = |at: f64| (at, unit::nanos((at * 1e9).round() as u64));
        Self {
            scale: Scale::Linear,
            show: |seconds| unit::nanos((seconds * 1e9) as u64),
            from: 0.0,
            to: end,
            ticks: (0..=(end / step) as u64)
                .map(|n| label(n as f64 * step))
                .collect(),
        }
    }

    /// From `from` to `to` seconds of a trial, with at most `max_steps` steps.
    pub(crate) fn between(from: f64, to: f64, max_steps: usize) -> Self {
        let from_zero = Self::time(to - from, max_steps);
        let step = from_zero.ticks.get(1).map_or(1.0, |(at, _)| *at);
        let places = ((from / step).ceil() as u64..=(to / step) as u64).map(|n| n as f64 * step);
        Self {
            // The pointer's readout needs a time axis that begins at 0.
            scale: Scale::Linear,
            from,
            to,
            ticks: places
                .take(max_steps + 1)
                .map(|at| (at, format!("{at} s")))
                .collect(),
            ..from_zero
        }
    }

    /// Any numbers, small and negative ones too, with 0 among them. Only the ends are labelled.
    pub(crate) fn numbers(values: impl Iterator<Item = f64>) -> Self {
        let (min, max) = values.fold((0.0, 0.0), |(min, max): (f64, f64), value| {
            (min.min(value), max.max(value))
        });
        // The next multiple of its own power of ten: 0.23 becomes 0.3.
        let rounded_up = |size: f64| {
            let magnitude = 10f64.powf(size.log10().floor());
            if size > 0.0 {
                (size / magnitude).ceil() * magnitude
            } else {
                0.0
            }
        };
        let from = if min < 0.0 { -rounded_up(-min) } else { 0.0 };
        let to = if min < max { rounded_up(max) } else { 1.0 };
        Self {
            scale: Scale::Linear,
            show: unit::digits,
            from,
            to,
            ticks: vec![(from, unit::digits(from)), (to, unit::digits(to))],
        }
    }

    /// From 0 to at least `max`, in at most four steps of a round, whole number.
    pub fn counts(max: f64) -> Self {
        let max = if max.is_finite() { max.max(1.0) } else { 1.0 };
        let magnitude = 10f64.powf((max / 4.0).log10().floor());
        let step = [1.0, 2.0, 5.0, 10.0]
            .into_iter()
            .map(|factor| factor * magnitude)
            .find(|step| max / step <= 4.0)
            .unwrap_or(magnitude * 10.0)
            .max(1.0);
        let steps = (max / step).ceil();
        Self {
            scale: Scale::Linear,
            show: unit::digits,
            from: 0.0,
            to: steps * step,
            ticks: (0..=steps as u64)
                .map(|n| (n as f64 * step, unit::count((n as f64 * step).round() as u64)))
                .collect(),
        }
    }

    /// Durations in nanoseconds on a logarithmic scale that holds all of `values` above 0.
    pub(crate) fn durations(values: impl IntoIterator<Item = f64>) -> Self {
        let mut low = f64::INFINITY;
        let mut high = 0f64;
        for value in values
            .into_iter()
            .filter(|value| *value > 0.0 && value.is_finite())
        {
            low = low.min(value);
            high = high.max(value);
        }
        if high == 0.0 {
            // There are no values, so the empty chart covers 1 ms to 1 s.
            (low, high) = (1e6, 1e9);
        }

        let round_values_of_decade = |exponent: i32| -> Vec<f64> {
            [1.0, 2.0, 5.0]
                .into_iter()
                .map(|factor| factor * 10f64.powi(exponent))
                .collect()
        };
        let exponents = low.log10().floor() as i32 - 1..=high.log10().ceil() as i32 + 1;
        let round_values: Vec<f64> = exponents.flat_map(round_values_of_decade).collect();

        // A little beyond both ends, so that no line runs along the frame.
        let from = round_values
            .iter()
            .copied()
            .rfind(|value| *value < low * 0.99)
            .unwrap_or(low);
        let to = round_values
            .iter()
            .copied()
            .find(|value| *value > high * 1.01)
            .unwrap_or(high);

        let decades = (to / from).log10();
        // Beyond three decades, only powers of ten get a label.
        let has_label = |value: f64| {
            let mantissa = value / 10f64.powf(value.log10().floor());
            // The mantissa of a power of ten is 1, or nearly 10 after a rounding error.
            decades <= 3.2 || !(1.5..=9.5).contains(&mantissa)
        };

        Self {
            scale: Scale::Log,
            show: |nanos| unit::nanos(nanos as u64),
            from: from.log10(),
            to: to.log10(),
            ticks: round_values
                .into_iter()
                .filter(|value| *value >= from * 0.99 && *value <= to * 1.01 && has_label(*value))
                .map(|value| (value.log10(), unit::nanos(value.round() as u64)))
                .collect(),
        }
    }

    /// One place per name, the first at the top.
    pub(crate) fn names(names: impl ExactSizeIterator<Item = String>) -> Self {
        let count = names.len();
        Self {
            scale: Scale::Linear,
            show: unit::digits,
            from: -0.5,
            to: count as f64 - 0.5,
            ticks: names
                .enumerate()
                .map(|(index, name)| ((count - 1 - index) as f64, name))
                .collect(),
        }
    }

    /// The positions of the names, in their order.
    pub(crate) fn places(&self) -> impl Iterator<Item = f64> {
        self.ticks.iter().map(|(place, _)| *place)
    }

    /// A logarithmic axis of ratios that holds all of `values`, centred on 1; with fewer labels if `narrow`.
    pub fn factors(values: impl IntoIterator<Item = f64>, narrow: bool) -> Self {
        const LABELLED_FACTORS: [(f64, &str); 8] = [
            (1.1, "10 %"),
            (1.5, "1.5x"),
            (2.0, "2x"),
            (5.0, "5x"),
            (10.0, "10x"),
            (100.0, "100x"),
            (1_000.0, "1,000x"),
            (1e4, "10,000x"),
        ];

        let finite = values
            .into_iter()
            .filter(|value| *value > 0.0 && value.is_finite());
        // The axis reaches at least 15 % to each side, plus a margin. A half is as far from the centre as a double.
        let max_factor = finite.fold(1.15f64, |largest, value| largest.max(value).max(1.0 / value)) * 1.02;
        let in_range = LABELLED_FACTORS
            .into_iter()
            .filter(|(factor, _)| *factor <= max_factor);
        let labelled: Vec<(f64, &str)> = in_range
            .filter(|(factor, _)| has_room(*factor, max_factor, narrow))
            .collect();

        let below = labelled
            .iter()
            .rev()
            .map(|(factor, name)| (-factor.log10(), format!("-{name}")));
        let above = labelled
            .iter()
            .map(|(factor, name)| (factor.log10(), format!("+{name}")));
        let label = |(place, name): (f64, String)| {
            // A third is labelled "1/3x", not "-3x".
            let name = if name.ends_with('x') {
                name.replace('-', "1/").replace('+', "")
            } else {
                name
            };
            (place, name)
        };
        let ticks = below.chain([(0.0, "same".to_owned())]).chain(above).map(label);

        Self {
            scale: Scale::Log,
            show: unit::digits,
            from: -max_factor.log10(),
            to: max_factor.log10(),
            ticks: ticks.collect(),
        }
    }

    /// Shares of requests from 50 % to 99.99 %, by nines; a narrow one names fewer.
    pub(crate) fn nines(narrow: bool) -> Self {
        let place = |share: f64| -(1.0 - share).log10();
        Self {
            scale: Scale::Nines,
            show: |share| format!("p{}", (share * 1e4).round() / 100.0),
            from: place(0.5),
            to: place(0.9999),
            ticks: SHARES
                .into_iter()
                .filter(|(_, name)| !narrow || !matches!(*name, "75" | "95"))
                .map(|(share, name)| (place(share), format!("{name} %")))
                .collect(),
        }
    }

    /// The position of `value`; none if it has none on this scale. Values beyond an end are clamped to it.
    pub(crate) fn place(&self, value: f64) -> Option<f64> {
        let place = match self.scale {
            Scale::Linear | Scale::Time => value,
            Scale::Log if value > 0.0 => value.log10(),
            Scale::Nines if value < 1.0 => -(1.0 - value).log10(),
            Scale::Log | Scale::Nines => return None,
        };
        place.is_finite().then(|| place.clamp(self.from, self.to))
    }

    /// The position of `value`, from 0 at one end to 1 at the other.
    pub(super) fn fraction(&self, value: f64) -> Option<f64> {
        Some((self.place(value)? - self.from) / (self.to - self.from))
    }

    pub(super) fn is_time(&self) -> bool {
        self.scale == Scale::Time
    }

    /// Pads the labels to `width` pixels, so that plots above each other begin at the same place.
    pub(crate) fn pad_labels(&mut self, width: u32) {
        let characters = (width / CHAR_WIDTH) as usize;
        for (_, label) in &mut self.ticks {
            *label = format!("{label:>characters$}");
        }
    }

    /// Width of the widest label in pixels, at a font size of 12 pixels.
    pub(crate) fn label_width(&self) -> u32 {
        let widest = self.ticks.iter().map(|(_, label)| label.chars().count()).max();
        widest.unwrap_or(0) as u32 * CHAR_WIDTH
    }
}

/// `12 s`, `7:59:30`.
fn elapsed(seconds: f64) -> String {
    match seconds as u64 {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds => format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60),
    }
}

/// True if a tick at `factor` has room on an axis that reaches `max_factor`. Ticks near the middle are left out, more of them on a
/// narrow axis, and a long axis keeps only the powers of ten.
fn has_room(factor: f64, max_factor: f64, narrow: bool) -> bool {
    let share = factor.ln() / max_factor.ln();
    let is_power_of_ten = factor >= 10.0 && (factor.log10() - factor.log10().round()).abs() < 1e-9;
    let min_share = if narrow { 0.3 } else { 0.12 };
    let is_short_axis = max_factor < 15.0;
    let crowds_2x_label = narrow && factor == 1.5 && max_factor > 1.9;
    share >= min_share && (is_short_axis || is_power_of_ten) && !crowds_2x_label
}

/// For plotters an axis is a range of places that names its ticks itself.
impl Ranged for Axis {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, place: &f64, pixels: (i32, i32)) -> i32 {
        let share = (place - self.from) / (self.to - self.from);
        pixels.0 + (f64::from(pixels.1 - pixels.0) * share).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        // Light points are the minor grid lines of plotters, which these charts do not have.
        if hint.weight().allow_light_points() {
            return Vec::new();
        }
        self.ticks.iter().map(|(place, _)| *place).collect()
    }

    fn range(&self) -> Range<f64> {
        self.from..self.to
    }
}

impl ValueFormatter<f64> for Axis {
    fn format_ext(&self, place: &f64) -> String {
        let tick = self.ticks.iter().find(|(tick, _)| tick == place);
        tick.map_or_default(|(_, label)| label.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(axis: &Axis) -> String {
        let labels: Vec<&str> = axis.ticks.iter().map(|(_, label)| label.as_str()).collect();
        labels.join(" ")
    }

    /// Ticks are few, at round values, and hold the data between them.
    #[test]
    fn ticks_stand_at_round_values() {
        for (axis, expected) in [
            (Axis::time(60.0, 8), "0 s 10 s 20 s 30 s 40 s 50 s 60 s"),
            (
                Axis::time(3_600.0, 8),
                "0 min 10 min 20 min 30 min 40 min 50 min 60 min",
            ),
            (Axis::time(1.0, 4), "0 s 1 s"),
            (Axis::counts(0.0), "0 1"),
            (Axis::counts(7.0), "0 2 4 6 8"),
            (Axis::counts(412.0), "0 200 400 600"),
            (Axis::durations([2.5e6, 9.11e9]), "10 ms 100 ms 1 s 10 s"),
            (Axis::durations([12e6, 180e6]), "10 ms 20 ms 50 ms 100 ms 200 ms"),
            (Axis::durations([]), "1 ms 10 ms 100 ms 1 s"),
            (Axis::nines(true), "50 % 90 % 99 % 99.9 % 99.99 %"),
        ] {
            assert_eq!(labels(&axis), expected);
        }
    }

    /// Nothing is drawn outside the frame, and a value without a place is not drawn at all.
    #[test]
    fn every_place_is_inside() {
        let axis = Axis::durations([1e6, 1e9]);
        for value in [1.0, 1e5, 1e7, 1e12] {
            let place = axis.place(value).unwrap();
            assert!(axis.from <= place && place <= axis.to, "{value}");
        }
        assert_eq!(axis.place(0.0), None);
        assert_eq!(axis.place(f64::NAN), None);
    }
}
