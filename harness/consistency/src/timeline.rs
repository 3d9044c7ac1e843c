//! The times of a trial's faults. Generators use them to write something just before each fault, so that a loss can
//! show.

pub(crate) const MILLISECOND: u64 = 1_000_000;

/// A fault is imminent from this long before its start, which leaves time for several requests even at a low rate.
const FAULT_LEAD_TIME: u64 = 2_000 * MILLISECOND;

/// A fault of the plan. Times are nanoseconds since the start of the trial.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// When generators begin to prepare for the fault. It is early enough for one more iteration to begin and be
    /// acknowledged before `start`.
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
    /// When the load ends. No iteration begins from then on.
    pub load_end: u64,
}

impl Timeline {
    /// How many faults have been announced by `now`.
    pub(crate) fn announced_count(&self, now: u64) -> usize {
        self.faults.partition_point(|fault| fault.announced <= now)
    }

    /// How many faults have reached their planned start by `now`.
    pub(crate) fn started_count(&self, now: u64) -> usize {
        self.faults.partition_point(|fault| fault.start <= now)
    }

    /// Whether a fault is about to start.
    pub(crate) fn is_fault_imminent(&self, now: u64) -> bool {
        self.started_count(now + FAULT_LEAD_TIME) > self.started_count(now)
    }

    /// Whether a fault is about to start, or has not ended.
    pub(crate) fn is_fault_imminent_or_active(&self, now: u64) -> bool {
        self.started_count(now + FAULT_LEAD_TIME) > self.ended
    }
}
