//! The input of every policy.

use std::time::Duration;

use tally_base::Instant;

/// Why a policy cannot decide on a signal, and holds its last decision.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum SignalError {
    /// The queue did not respond.
    #[error("the depth of the layer is unknown")]
    NoReading,
    /// The newest reading is too old.
    #[error("the depth is {} ms old, older than {} ms", age.as_millis(), limit.as_millis())]
    StaleReading {
        age: Duration,
        /// The age that it may have.
        limit: Duration,
    },
    /// The scheduler has been silent for this long.
    #[error("no report of the layer's work for {} ms", .0.as_millis())]
    NoReport(Duration),
    /// The report cannot be parsed. Every layer gets a copy of this, so it has the parser's error as text.
    #[error("the report cannot be read: {0}")]
    Unreadable(String),
    /// The report's time went backwards.
    #[error("the report is older than the one before")]
    OutOfOrder,
    /// A total is lower than in the report before.
    #[error("the counters of the report went backwards")]
    CountersFell,
    /// The interval has no length.
    #[error("the report covers no time")]
    EmptyInterval,
    /// This sum of squares is negative or not finite.
    #[error("the squares of the service times are {0}")]
    ImpossibleSquares(f64),
    /// The waiting time exceeds the latency, of which it is a part.
    #[error("tasks waited longer than they took")]
    ImpossibleWait,
}

/// The depth of a layer at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// When it was read.
    pub at: Instant,
    /// Tasks that wait.
    pub visible: u64,
    /// Tasks that are being worked on.
    pub in_flight: u64,
}

/// A layer's statistics between two reports of the scheduler, which sees every arrival and completion.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Interval {
    /// The time between the two reports.
    pub length: Duration,
    /// Tasks that became ready.
    pub arrivals: u64,
    /// Tasks that completed.
    pub completions: u64,
    /// Service times of the completed tasks, added up: the time that workers were busy for them.
    pub busy: Duration,
    /// The sum of the squared service times, in seconds squared.
    pub busy_squares: f64,
    /// The total time that the completed tasks waited for a worker.
    pub waiting: Duration,
    /// Their total latency, from ready to completed.
    pub response: Duration,
}

impl Interval {
    /// This interval joined with the next one.
    #[must_use]
    pub fn merge(&self, next: &Self) -> Self {
        Self {
            length: self.length.saturating_add(next.length),
            arrivals: self.arrivals.saturating_add(next.arrivals),
            completions: self.completions.saturating_add(next.completions),
            busy: self.busy.saturating_add(next.busy),
            busy_squares: self.busy_squares + next.busy_squares,
            waiting: self.waiting.saturating_add(next.waiting),
            response: self.response.saturating_add(next.response),
        }
    }

    /// Validates the statistics.
    ///
    /// # Errors
    /// It has no length, or its numbers contradict each other.
    fn check(&self) -> Result<(), SignalError> {
        if self.length.is_zero() {
            return Err(SignalError::EmptyInterval);
        }
        if !self.busy_squares.is_finite() || self.busy_squares < 0.0 {
            return Err(SignalError::ImpossibleSquares(self.busy_squares));
        }
        if self.response < self.waiting {
            return Err(SignalError::ImpossibleWait);
        }
        Ok(())
    }
}

/// The state of one layer and its sets at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Signal {
    /// When the decision is made.
    pub now: Instant,
    /// Tasks enqueued since the previous signal and contained in the reading.
    pub arrivals: u64,
    /// The newest reading; none if the queue did not respond.
    pub reading: Option<Reading>,
    /// The layer's statistics if there is a new report, or why that report is invalid.
    pub interval: Option<Result<Interval, SignalError>>,
    /// The p90 time from requested to ready among recently started sets; none if no set was started.
    pub start_delay: Option<Duration>,
    /// Sets that take tasks.
    pub ready: u32,
    /// Sets that are being created or repaired and will take tasks soon.
    pub starting: u32,
}

impl Signal {
    /// The newest interval, if there is one that can be used.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn usable_interval(&self) -> Result<Option<Interval>, SignalError> {
        match &self.interval {
            None => Ok(None),
            Some(Err(error)) => Err(error.clone()),
            Some(Ok(interval)) => interval.check().map(|()| Some(*interval)),
        }
    }

    /// Tasks that wait or are being worked on, in the layer's newest reading.
    ///
    /// # Errors
    /// Why a policy cannot decide: there is no reading, or it is older than `stale_after`.
    pub fn backlog(&self, stale_after: Duration) -> Result<u64, SignalError> {
        let reading = self.reading.ok_or(SignalError::NoReading)?;
        let age = self.now.since(reading.at);
        if age > stale_after {
            return Err(SignalError::StaleReading {
                age,
                limit: stale_after,
            });
        }
        Ok(reading.visible.saturating_add(reading.in_flight))
    }
}
