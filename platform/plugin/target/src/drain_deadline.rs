//! Decides how long to wait for missing answers after the last request.
//!
//! A late answer cannot be told from a lost one without waiting long enough. The drain phase is the minimum. The platform
//! may itself wait longer before it tries again: for the visibility timeout if a process with a task died, and for a set
//! that does not start. So an answer is lost if none at all came for all of that together. If answers keep coming too
//! slowly, the wait ends as well, and those that the platform still works on are late.

use std::time::{Duration, Instant};

use tally_model::Timing;

/// The whole wait lasts at most this many silence periods.
const SILENCES: u32 = 3;

/// Why the wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Over {
    /// No answer came for longer than the platform may itself wait before it tries again.
    Silent,
    /// Answers still come.
    StillAnswering,
}

/// The state of the wait for missing answers.
#[derive(Clone, Copy, Debug)]
pub(super) struct DrainDeadline {
    silence: Duration,
    last: Instant,
    until: Instant,
    answered: u64,
    /// Whether the wait was shortened; further answers then do not extend it.
    is_shortened: bool,
}

impl DrainDeadline {
    /// Begins to wait at `now`.
    pub(super) fn new(now: Instant, drain: Duration, timing: &Timing) -> Self {
        let silence = drain.max(timing.visibility + timing.start_timeout);
        Self {
            silence,
            last: now + silence * SILENCES,
            until: now + silence,
            answered: 0,
            is_shortened: false,
        }
    }

    /// Limits the wait to `time`, counted from the first call.
    pub(super) fn shorten(&mut self, now: Instant, time: Duration) {
        self.is_shortened = true;
        self.until = self.until.min(now + time);
    }

    /// Whether the wait is over at `now`, with that many requests `answered` so far.
    pub(super) fn over(&mut self, now: Instant, answered: u64) -> Option<Over> {
        if answered > self.answered && !self.is_shortened {
            self.answered = answered;
            self.until = now + self.silence;
        }
        if now >= self.until {
            return Some(Over::Silent);
        }
        (now >= self.last).then_some(Over::StillAnswering)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn deadline(now: Instant) -> DrainDeadline {
        let timing = Timing {
            visibility: SECOND * 6,
            start_timeout: SECOND * 4,
            ..Timing::default()
        };
        DrainDeadline::new(now, SECOND, &timing)
    }

    /// The wait ends after a silence as long as the platform itself may wait.
    #[test]
    fn silence_ends_the_wait() {
        let start = Instant::now();
        let mut deadline = deadline(start);
        assert_eq!(deadline.over(start, 5), None);
        assert_eq!(deadline.over(start + SECOND * 9, 5), None);
        assert_eq!(deadline.over(start + SECOND * 9, 6), None);
        assert_eq!(deadline.over(start + SECOND * 18, 6), None);
        assert_eq!(deadline.over(start + SECOND * 19, 6), Some(Over::Silent));
    }

    /// A platform that keeps answering, but too slowly, is late and not silent.
    #[test]
    fn answers_without_end_are_not_silence() {
        let start = Instant::now();
        let mut deadline = deadline(start);
        for second in 0..30_u32 {
            assert_eq!(deadline.over(start + SECOND * second, u64::from(second)), None);
        }
        assert_eq!(deadline.over(start + SECOND * 30, 30), Some(Over::StillAnswering));
    }

    /// After an interrupt no answer prolongs the wait.
    #[test]
    fn an_interrupted_run_does_not_wait_longer() {
        let start = Instant::now();
        let mut deadline = deadline(start);
        assert_eq!(deadline.over(start, 7), None);
        for second in 0..2 {
            let now = start + SECOND * second;
            deadline.shorten(now, SECOND * 2);
            assert_eq!(deadline.over(now, 8 + u64::from(second)), None);
        }
        deadline.shorten(start + SECOND * 2, SECOND * 2);
        assert_eq!(deadline.over(start + SECOND * 2, 20), Some(Over::Silent));
    }
}
