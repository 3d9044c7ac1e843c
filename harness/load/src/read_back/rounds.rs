//! The loop of every read-back, whether it looks for the writes of requests, of scenarios or of a model.

use std::time::Duration;

use tally_trial::TrialError;

use super::Reader;

/// The pause between two rounds doubles from the first of these to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));

/// What follows a round of reads.
pub(crate) enum Round {
    /// Everything is settled, or the time is up.
    Done,
    /// There was progress, so the next one follows at once.
    Again,
    /// The service needs time. A round begins at `deadline`, and from then on the pauses are short.
    Wait { deadline: u64 },
}

impl Reader<'_> {
    /// Repeats `round` until it is done, or the trial is cancelled. `tick` shows progress meanwhile.
    pub(crate) fn in_rounds(
        &self,
        tick: &dyn Fn(),
        mut round: impl FnMut() -> Result<Round, TrialError>,
    ) -> Result<(), TrialError> {
        let mut pause = PAUSES.0;
        let stop = || {
            tick();
            self.cx.is_cancelled()
        };
        while !stop() {
            match round()? {
                Round::Done => break,
                Round::Again => {}
                Round::Wait { deadline } => {
                    let left = Duration::from_nanos(deadline.saturating_sub(self.transport.now()));
                    self.transport
                        .sleep(if left.is_zero() { PAUSES.0 } else { pause.min(left) }, &stop);
                    pause = (pause * 2).min(PAUSES.1);
                }
            }
        }
        Ok(())
    }
}
