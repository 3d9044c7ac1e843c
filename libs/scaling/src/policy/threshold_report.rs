//! `threshold-report`: a baseline that takes the original design literally. Every enqueue checks the layer's depth, and
//! adds a set if it is above the threshold.
//!
//! That design is "Serverless Platform from Scratch", which Tally's platform implements; see `docs/report-map.md`.

use crate::{Decision, Policy, Rules, Signal};

/// Every enqueue that sees a depth above the threshold asks for one more set, so a burst of B tasks asks for about B - 4
/// at the default threshold of 4.
/// Sets that are starting do not count, and none is ever removed. The maximum is a safety limit that the design does not
/// have.
#[derive(Clone, Debug)]
pub struct ThresholdReport {
    rules: Rules,
    wanted: u32,
}

impl ThresholdReport {
    /// Starts at the minimum.
    pub const fn new(rules: Rules) -> Self {
        Self {
            rules,
            wanted: rules.min(),
        }
    }
}

impl Policy for ThresholdReport {
    fn name(&self) -> String {
        "threshold-report".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        Decision::first(self.wanted, previous)
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };

        let threshold = u64::from(self.rules.threshold);
        // A signal covers several enqueues. If 5 of them raised the depth to 6 and the threshold is 4, then only the
        // last 2 saw a depth above it.
        let triggers = signal.arrivals.min(backlog.saturating_sub(threshold));
        let requested = u64::from(self.wanted).saturating_add(triggers);
        self.wanted = self.rules.clamp(requested);

        let why = if triggers == 0 {
            format!(
                "depth {backlog}, {} enqueues, none above {threshold}",
                signal.arrivals
            )
        } else {
            format!(
                "{triggers} enqueues saw more than {threshold}: {requested} asked, {} sets",
                self.wanted
            )
        };
        Decision::new(self.wanted, why)
    }
}
