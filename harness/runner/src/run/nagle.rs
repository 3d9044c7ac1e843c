//! Recognizes a service whose responses TCP holds back: it writes headers and body separately, and Nagle's algorithm keeps the second
//! part until the first is acknowledged.

use tally_history::WindowSummary;
use tally_reports::{Reason, Warning, WarningCode};

/// Linux's minimum delay of an ACK (`TCP_DELACK_MIN` in `include/net/tcp.h`), with a margin for the rest of the round trip.
const DELAY: std::ops::Range<u64> = 38_000_000..50_000_000;
/// Fewer responses than this give no warning.
const MIN_RESPONSES: u64 = 20;

/// A warning if half of the responses start at once but end only after a delayed ACK.
pub(super) fn held_back(window: &WindowSummary) -> Option<Warning> {
    let begun = window.first_byte.p50;
    let ended = window.service.p50;
    let rest = ended.saturating_sub(begun);
    let is_held = window.service.count >= MIN_RESPONSES && begun < DELAY.start && DELAY.contains(&rest);
    is_held.then(|| Warning {
        code: WarningCode::HeldBack,
        kind: Reason::Note,
        text: format!(
            "responses began after {:.1} ms and ended {:.0} ms later, which suggests Nagle's algorithm waiting for a delayed ACK",
            begun as f64 / 1e6,
            rest as f64 / 1e6
        ),
        remedy: "set TCP_NODELAY in the service, or write headers and body at once".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warns(count: u64, begun: u64, ended: u64) -> bool {
        let mut window = WindowSummary::default();
        (window.service.count, window.service.p50) = (count, ended * 1_000_000);
        window.first_byte.p50 = begun * 1_000_000;
        held_back(&window).is_some()
    }

    /// A slow service or a long response does not trigger the warning.
    #[test]
    fn only_the_delay_of_an_acknowledgement_is_meant() {
        assert!(warns(100, 1, 42));
        assert!(!warns(10, 1, 42), "too few responses");
        assert!(!warns(100, 41, 42), "the service takes the time");
        assert!(!warns(100, 1, 90), "a long response");
        assert!(!warns(100, 1, 3));
    }
}
