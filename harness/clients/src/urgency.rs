//! Learns from the responses so far how promptly the sending thread must act. Most of its CPU time goes into waking up and spinning.
//!
//! The thread reads a response as soon as it arrives, or defers the read until it wakes for its next send and takes the
//! response's time from the kernel's timestamp. In a closed loop with many requests in flight, it sleeps briefly while
//! responses gather, and then reads them with one wake-up and few system calls.

/// At the start, reads are deferred only after this many consecutive reads that could have waited.
const FIRST_PROMPT_READS: u32 = 64;
/// After a read that could not have waited, this many are prompt again. So deferring delays at most one request in a
/// thousand, which moves no p99.
const PROMPT_READS_AFTER_URGENT_READ: u32 = 1_000;
/// A response time, in nanoseconds, below which some tens of microseconds of lag would show.
const FAST_RESPONSE_NS: u64 = 1_000_000;
/// A service counts as slow after this many responses in a row that took longer.
const SLOW_RESPONSES: u32 = 64;
/// Responses gather for at most this fraction of the mean service time. Those that share a connection get the timestamp of the last,
/// so this also bounds the error of their times.
const SERVICE_TIME_PER_GATHERING: u64 = 50;
const MAX_GATHERING_NS: u64 = 100_000;
/// A shorter sleep costs more than it saves.
const MIN_GATHERING_NS: u64 = 15_000;
/// The mean service time is that of about this many responses.
const RESPONSES_PER_MEAN: u64 = 64;
/// After a response that came in parts, none gather for this many responses: its server may wait for each part to be read, and
/// the events of a stream are timed one by one.
const WHOLE_RESPONSES_TO_GATHER: u32 = 256;

#[derive(Debug)]
pub(crate) struct Urgency {
    mean_service_ns: u64,
    whole_responses_in_a_row: u32,
    prompt_reads_left: u32,
    slow_responses_in_a_row: u32,
}

impl Urgency {
    pub(crate) const fn new() -> Self {
        Self {
            mean_service_ns: 0,
            whole_responses_in_a_row: 0,
            prompt_reads_left: FIRST_PROMPT_READS,
            slow_responses_in_a_row: 0,
        }
    }

    /// Notes a read that could have been deferred without changing any measured time.
    pub(crate) const fn on_deferrable_read(&mut self) {
        self.prompt_reads_left = self.prompt_reads_left.saturating_sub(1);
    }

    /// Stops deferring reads for a while, because a request depended on the thread reacting to its socket at once.
    pub(crate) const fn require_prompt_reads(&mut self) {
        self.prompt_reads_left = PROMPT_READS_AFTER_URGENT_READ;
    }

    /// Whether responses may stay unread until the thread wakes for its next send.
    pub(crate) const fn may_defer_reads(&self) -> bool {
        self.prompt_reads_left == 0
    }

    /// A response came this many nanoseconds after its request was sent.
    pub(crate) const fn on_response(&mut self, service_time: u64) {
        self.mean_service_ns =
            (self.mean_service_ns * (RESPONSES_PER_MEAN - 1) + service_time) / RESPONSES_PER_MEAN;
        self.whole_responses_in_a_row = self.whole_responses_in_a_row.saturating_add(1);
        self.slow_responses_in_a_row = if service_time < FAST_RESPONSE_NS {
            0
        } else {
            self.slow_responses_in_a_row.saturating_add(1)
        };
    }

    /// Notes that only a part of a request could be written, or of a response read.
    pub(crate) const fn on_partial_transfer(&mut self) {
        self.whole_responses_in_a_row = 0;
    }

    /// For how many nanoseconds the responses to `in_flight` requests may gather; none unless at least two are expected in that time.
    pub(crate) fn gathering_ns(&self, in_flight: u32) -> Option<u64> {
        let sleep = (self.mean_service_ns / SERVICE_TIME_PER_GATHERING).min(MAX_GATHERING_NS);
        // By Little's law, responses come at `in_flight` per mean service time.
        let is_worth_it =
            sleep >= MIN_GATHERING_NS && sleep * u64::from(in_flight) >= 2 * self.mean_service_ns;
        (is_worth_it && self.whole_responses_in_a_row >= WHOLE_RESPONSES_TO_GATHER).then_some(sleep)
    }

    /// Whether sending to the microsecond is worth its cost.
    pub(crate) const fn is_service_fast(&self) -> bool {
        self.slow_responses_in_a_row < SLOW_RESPONSES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_gather_only_briefly_and_only_if_many_are_in_flight() {
        let after = |service_ns: u64| {
            let mut urgency = Urgency::new();
            for _ in 0..1_000 {
                urgency.on_response(service_ns);
            }
            urgency
        };
        for service_ns in [50_000, 900_000, 2_000_000, 30_000_000] {
            for in_flight in [1, 16, 99, 160, 5_000] {
                if let Some(sleep) = after(service_ns).gathering_ns(in_flight) {
                    assert!(sleep <= MAX_GATHERING_NS && 50 * sleep <= service_ns && in_flight >= 100);
                }
            }
        }
        let mut urgency = after(2_000_000);
        assert!(urgency.gathering_ns(160).is_some());
        urgency.on_partial_transfer();
        assert_eq!(urgency.gathering_ns(160), None);
    }

    #[test]
    fn at_most_one_read_in_a_thousand_is_deferred_to_its_harm() {
        for period in [1, 50, 65, 100, 999, 1_001, 5_000] {
            let mut urgency = Urgency::new();
            let mut harmed = 0;
            for read in 1..=100_000 {
                if read % period == 0 {
                    harmed += u32::from(urgency.may_defer_reads());
                    urgency.require_prompt_reads();
                } else {
                    urgency.on_deferrable_read();
                }
            }
            assert!(harmed <= 100, "{harmed} with every {period}th");
            assert_eq!(harmed > 0, period > FIRST_PROMPT_READS);
        }
    }

    #[test]
    fn one_fast_response_makes_a_service_fast() {
        let mut urgency = Urgency::new();
        for _ in 0..SLOW_RESPONSES {
            assert!(urgency.is_service_fast());
            urgency.on_response(FAST_RESPONSE_NS);
        }
        assert!(!urgency.is_service_fast());
        urgency.on_response(FAST_RESPONSE_NS - 1);
        assert!(urgency.is_service_fast());
    }
}
