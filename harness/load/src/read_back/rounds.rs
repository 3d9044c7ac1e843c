//! The loop of every read-back, whether it looks for the writes of requests, of scenarios or of a model.
//!
//! Rounds are repeated with exponential backoff.

use std::time::Duration;

use tally_trial::TrialError;

use super::Reader;

/// The pause between two rounds doubles from this up to [`MAX_PAUSE`].
const MIN_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// What follows a round of reads.
pub(crate) enum Round {
    /// Everything is settled, or the time is up.
    Done,
    /// There was progress, so the next one follows at once.
    Again,
    /// The service needs time, so a pause follows. The pause ends at `deadline` at the latest; after the deadline,
    /// each pause is [`MIN_PAUSE`].
    Wait { deadline: u64 },
}

impl Reader<'_> {
    /// Repeats `round` until it is done, or the trial is cancelled. `report_progress` shows progress meanwhile.
    pub(crate) fn in_rounds(
        &self,
        report_progress: &dyn Fn(),
        mut round: impl FnMut() -> Result<Round, TrialError>,
    ) -> Result<(), TrialError> {
        let mut pause = MIN_PAUSE;
        let should_stop = || {
            report_progress();
            self.cx.is_cancelled()
        };
        while !should_stop() {
            match round()? {
                Round::Done => break,
                Round::Again => {}
                Round::Wait { deadline } => {
                    let time_left = Duration::from_nanos(deadline.saturating_sub(self.transport.now()));
                    let wait = if time_left.is_zero() {
                        MIN_PAUSE
                    } else {
                        pause.min(time_left)
                    };
                    self.transport.sleep(wait, &should_stop);
                    pause = (pause * 2).min(MAX_PAUSE);
                }
            }
        }
        Ok(())
    }
}
