//! Stabilisation: earlier recommendations limit the current one.

use std::time::Duration;

use tally_base::Instant;

use super::{Behavior, Compat, History, Reason};

/// Without behavior: the largest recommendation of the window, its end included. Remembers `proposal`.
pub fn down_only(history: &mut History, now: Instant, proposal: i32, window: Duration) -> i32 {
    let recent = history
        .recommended()
        .iter()
        .filter(|entry| now.since(entry.at) <= window);
    let stabilized = recent.map(|entry| entry.replicas).fold(proposal, i32::max);
    history.record_recommendation(now, proposal, |age| age > window);
    stabilized
}

/// With behavior: scales up to at most the smallest recommendation in the scale-up window, and down to at least the largest in
/// the scale-down window. Remembers `proposal`, and returns the reason to report if the result differs from it.
pub fn both_directions(
    history: &mut History,
    now: Instant,
    current: i32,
    proposal: i32,
    behavior: &Behavior,
    compat: Compat,
) -> (i32, Reason) {
    let up_window = behavior.up.window;
    let down_window = behavior.down.window;
    let younger_than = |window: Duration| {
        let entries = history.recommended().iter();
        entries
            .filter(move |entry| now.since(entry.at) < window)
            .map(|entry| entry.replicas)
    };
    let scale_up_to = younger_than(up_window).fold(proposal, i32::min);
    let scale_down_to = younger_than(down_window).fold(proposal, i32::max);

    let grows = proposal >= current;
    let stabilized = if compat.uses_both_directions() {
        current.max(scale_up_to).min(scale_down_to)
    } else if grows {
        scale_up_to
    } else {
        scale_down_to
    };

    history.record_recommendation(now, proposal, |age| age > up_window && age > down_window);
    let reason = if grows {
        Reason::ScaleUpStabilized
    } else {
        Reason::ScaleDownStabilized
    };
    (stabilized, reason)
}
