//! Decides how long to wait for missing answers after the last request.
//!
//! Only waiting long enough tells a late answer from a lost one. After a crash, the platform may need the queue's
//! visibility timeout to redeliver a task, plus the start timeout to replace a worker. The idle timeout is that sum, or
//! the drain phase if that is longer.
//!
//! If no answer arrives for a whole idle timeout, the missing answers count as lost, unless the configured service
//! times explain the silence. If answers keep trickling in, a hard deadline ends the wait, and the requests that are
//! still in progress count as overdue.

use std::time::Duration;

use tally_model::{Instant, Timing};

use crate::pending_work::PendingWork;

/// The whole wait lasts at most this many idle timeouts.
const MAX_IDLE_PERIODS: u32 = 3;

/// Why the wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DrainEnd {
    /// No answer came for longer than the platform may itself wait before it tries again.
    Idle,
    /// The hard deadline passed while answers were still arriving.
    StillAnswering,
}

/// The state of the wait for missing answers.
#[derive(Clone, Copy, Debug)]
pub struct DrainDeadline {
    idle_timeout: Duration,
    /// How long the queue waits before it redelivers a task.
    visibility: Duration,
    hard_deadline: Instant,
    idle_deadline: Instant,
    answered: u64,
    /// Whether the wait was shortened; further answers then do not extend it.
    is_shortened: bool,
}

impl DrainDeadline {
    /// Begins to wait at `now`.
    pub fn new(now: Instant, drain: Duration, timing: &Timing) -> Self {
        let idle_timeout = drain.max(timing.visibility + timing.start_timeout);
        Self {
            idle_timeout,
            visibility: timing.visibility,
            hard_deadline: now + idle_timeout * MAX_IDLE_PERIODS,
            idle_deadline: now + idle_timeout,
            answered: 0,
            is_shortened: false,
        }
    }

    /// How long the drain phase must be, in seconds, for silence to prove that `pending` is lost. None if the idle
    /// timeout is already long enough.
    pub fn needed_drain_seconds(&self, pending: PendingWork) -> Option<u64> {
        let needed = self.visibility + pending.max_silence();
        (needed > self.idle_timeout).then_some(needed.as_secs() + 1)
    }

    /// Limits the wait to `time`, counted from the first call.
    pub fn shorten(&mut self, now: Instant, time: Duration) {
        self.is_shortened = true;
        self.idle_deadline = self.idle_deadline.min(now + time);
    }

    /// Takes the number of requests `answered` so far; new answers restart the idle timeout. Returns why the wait
    /// is over, if it is.
    pub fn advance(&mut self, now: Instant, answered: u64) -> Option<DrainEnd> {
        if answered > self.answered && !self.is_shortened {
            self.answered = answered;
            self.idle_deadline = now + self.idle_timeout;
        }
        if now >= self.idle_deadline {
            return Some(DrainEnd::Idle);
        }
        (now >= self.hard_deadline).then_some(DrainEnd::StillAnswering)
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{PlatformConfig, Work, WorkDistribution, WorkKind};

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

    /// The wait ends when no answer has arrived for the platform's longest retry delay.
    #[test]
    fn idle_timeout_ends_the_wait() {
        let start = Instant::ZERO;
        let mut deadline = deadline(start);
        assert_eq!(deadline.advance(start, 5), None);
        assert_eq!(deadline.advance(start + SECOND * 9, 5), None);
        assert_eq!(deadline.advance(start + SECOND * 9, 6), None);
        assert_eq!(deadline.advance(start + SECOND * 18, 6), None);
        assert_eq!(deadline.advance(start + SECOND * 19, 6), Some(DrainEnd::Idle));
    }

    /// A platform that keeps answering, but too slowly, is late, not idle.
    #[test]
    fn slow_answers_end_the_wait_at_the_hard_deadline() {
        let start = Instant::ZERO;
        let mut deadline = deadline(start);
        for second in 0..30_u32 {
            assert_eq!(deadline.advance(start + SECOND * second, u64::from(second)), None);
        }
        assert_eq!(
            deadline.advance(start + SECOND * 30, 30),
            Some(DrainEnd::StillAnswering)
        );
    }

    #[test]
    fn silence_shows_a_loss_unless_the_pending_work_explains_it() {
        let work = |mean, distribution| Work {
            kind: WorkKind::Delay,
            mean,
            distribution,
            replicas: false,
            processor: 0,
        };
        let platform = PlatformConfig {
            slots: 1,
            work: [Some(work(SECOND, WorkDistribution::Fixed)); 4],
            functions: [
                ("long".to_owned(), work(SECOND * 120, WorkDistribution::Fixed)),
                ("random".to_owned(), work(SECOND, WorkDistribution::Exponential)),
                (
                    "short".to_owned(),
                    work(SECOND / 50, WorkDistribution::Exponential),
                ),
            ]
            .into(),
            ..PlatformConfig::default()
        };
        let needed = |expressions: &[&str]| {
            let mut pending = PendingWork::default();
            for expression in expressions {
                pending.include(&platform, expression);
            }
            deadline(Instant::ZERO).needed_drain_seconds(pending)
        };
        assert_eq!(needed(&["long(1)", "short(1)"]), Some(247));
        assert_eq!(needed(&["random(1)"]), Some(47));
        assert_eq!(needed(&["(1+2)*3"; 10]), Some(21));

        // Neither their number nor a long function that is not pending excuses short requests.
        assert_eq!(needed(&["short(1)"; 500]), None);
        assert_eq!(needed(&["1+2"; 500]), None);
    }

    /// After an interrupt no answer prolongs the wait.
    #[test]
    fn an_interrupted_run_does_not_wait_longer() {
        let start = Instant::ZERO;
        let mut deadline = deadline(start);
        assert_eq!(deadline.advance(start, 7), None);
        for second in 0..2 {
            let now = start + SECOND * second;
            deadline.shorten(now, SECOND * 2);
            assert_eq!(deadline.advance(now, 8 + u64::from(second)), None);
        }
        deadline.shorten(start + SECOND * 2, SECOND * 2);
        assert_eq!(deadline.advance(start + SECOND * 2, 20), Some(DrainEnd::Idle));
    }
}
