//! `visibility.jsonl`: how long after their acknowledgement a sample of the writes could be read.

use serde::{Deserialize, Serialize};

use crate::bounds::Bounds;
use crate::metric::Function;
use crate::validity::has_enough_samples;
use crate::window::Window;

/// The file's name in a trial's folder.
pub const VISIBILITY: &str = "visibility.jsonl";

/// One sampled write. It became visible between the last read that missed it and the first that found it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampledWrite {
    /// The index of its load.
    pub load: u16,
    /// When it was acknowledged, in nanoseconds since the start of the trial.
    pub acked: u64,
    /// How many writes of its load it stands for: itself, and those since the previous sample.
    pub stands_for: u64,
    /// How many nanoseconds before it the first of those was acknowledged.
    pub span: u64,
    /// The nanoseconds from its acknowledgement until the last read that missed it was sent; 0 if none did.
    pub missed_after: u64,
    /// The same until the response that showed it had arrived; none if no read found it.
    pub found_after: Option<u64>,
}

/// The delays, with their weights, of the `writes` that were acknowledged in `spans`.
///
/// The slowest of all writes is seldom in the sample: after a stall, it is the first that a sample stands for. So where
/// `function` depends on the slowest sample, the upper bounds are those of these first writes.
pub(crate) fn delays(
    writes: &[SampledWrite],
    function: Function,
    load: Option<u16>,
    spans: &[Window],
) -> Vec<(Bounds, u64)> {
    let is_selected = |write: &&SampledWrite| {
        load.is_none_or(|load| load == write.load) && Window::any_contains(spans, write.acked)
    };
    let count = writes.iter().filter(is_selected).count() as u64;
    let is_of_slowest = function == Function::Max
        || function
            .share()
            .is_some_and(|share| !has_enough_samples(count, share));
    let delay = |write: &SampledWrite| {
        let earlier = if is_of_slowest { write.span } else { 0 };
        let bounds = Bounds {
            low: write.missed_after as f64,
            high: write
                .found_after
                .map_or(f64::INFINITY, |nanos| nanos.saturating_add(earlier) as f64),
        };
        (bounds, write.stands_for.max(1))
    };
    writes.iter().filter(is_selected).map(delay).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_write_may_lie_between_two_samples() {
        let write = SampledWrite {
            span: 900,
            stands_for: 10,
            missed_after: 40,
            found_after: Some(50),
            ..SampledWrite::default()
        };
        let high = |function| delays(&[write; 30], function, None, &[Window::ALWAYS])[0].0.high as u64;
        assert_eq!(
            [Function::Median, Function::P95, Function::P99, Function::Max].map(high),
            [50, 50, 950, 950]
        );
    }
}
