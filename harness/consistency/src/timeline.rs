//! Where a load with a model stands among the faults of its trial, so that it can give each of them something to lose.

pub(crate) const MILLISECOND: u64 = 1_000_000;

/// A fault is imminent from this long before its start: several requests even at a low rate.
const FAULT_LEAD_TIME: u64 = 2_000 * MILLISECOND;

/// A fault of the plan. Times are nanoseconds since the start of the trial.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// An iteration begins after this time that can still be acknowledged before the start.
    pub announced: u64,
    /// Its planned start.
    pub start: u64,
    /// Its planned end.
    pub end: u64,
}

/// The faults of a trial.
#[derive(Debug)]
pub struct Timeline {
    /// In the order of their starts.
    pub faults: Vec<Window>,
    /// How many have really ended. That can be long after their planned end, as a restart takes time.
    pub ended: usize,
    /// No iteration begins from then on.
    pub load_end: u64,
}

impl Timeline {
    pub(crate) fn announced(&self, now: u64) -> usize {
        self.faults.partition_point(|fault| fault.announced <= now)
    }

    pub(crate) fn started(&self, now: u64) -> usize {
        self.faults.partition_point(|fault| fault.start <= now)
    }

    /// Whether a fault is about to start.
    pub(crate) fn is_imminent(&self, now: u64) -> bool {
        self.started(now + FAULT_LEAD_TIME) > self.started(now)
    }

    /// Whether a fault is about to start, or has not ended.
    pub(crate) fn is_near(&self, now: u64) -> bool {
        self.started(now + FAULT_LEAD_TIME) > self.ended
    }
}
