//! Lets the generated loads go on in virtual time, for as long as the rule keeps them open.

use std::time::Duration;

use tally_history::{FaultRecord, LONGEST_PROOF_TIME, Line, RequestRecord, Timeline};

use super::case::{Arrivals, Case};
use super::record::in_ms;

/// The milliseconds between two checks of whether an outage is still undecided.
const REVIEW_INTERVAL: u64 = 100;

/// When the client stopped waiting, in milliseconds.
fn end(record: &RequestRecord) -> u64 {
    let timing = record.done.timing;
    in_ms(timing.done.or(timing.gave_up).unwrap())
}

impl Case {
    /// The requests that follow those of the `load`. `timeline` gets each when it has ended.
    pub(super) fn overtime(
        &self,
        load: &[RequestRecord],
        faults: &[FaultRecord],
        deadline: Duration,
        timeline: &mut Timeline,
    ) -> Vec<RequestRecord> {
        let Some(healed) = self.all_faults().map(|(fault, _)| fault.end).max() else {
            return Vec::new();
        };
        let mut now = load.iter().map(end).fold(healed, u64::max);
        let overdue_from = (healed + deadline.as_millis() as u64).max(now);
        let until = overdue_from + LONGEST_PROOF_TIME.as_millis() as u64;
        let open_loads = |timeline: &Timeline, now: u64| {
            let overdue = Duration::from_millis(now.saturating_sub(overdue_from));
            timeline.undecided_loads(faults, overdue)
        };
        let nodes = u64::from(self.nodes);
        let senders = match self.arrivals {
            Arrivals::Users(users_per_node) => users_per_node * nodes,
            Arrivals::Constant | Arrivals::Poisson => nodes,
        };
        let pause = senders * 1_000 / self.rate;

        let mut records = Vec::new();
        while self.has_overtime && now < until && !open_loads(timeline, now).is_empty() {
            let mut due: Vec<u64> = (0..senders)
                .map(|sender| now + pause * sender / senders)
                .collect();
            let mut in_flight = Vec::new();
            let mut open = open_loads(timeline, now);
            while !open.is_empty() && now < until {
                // The healthy load has one request in each interval.
                if open.contains(&1) {
                    let id = load.len() + records.len() + in_flight.len();
                    in_flight.push(self.request(id, 1, (now / REVIEW_INTERVAL % nodes) as u16, now));
                }
                now += REVIEW_INTERVAL;
                for (sender, due) in due.iter_mut().enumerate().filter(|_| open.contains(&0)) {
                    while *due < now {
                        let id = load.len() + records.len() + in_flight.len();
                        let record = self.request(id, 0, sender as u16 % self.nodes, *due);
                        let is_waiting = matches!(self.arrivals, Arrivals::Users(_));
                        *due = pause + if is_waiting { end(&record) } else { *due };
                        in_flight.push(record);
                    }
                }
                for record in in_flight.extract_if(.., |record| end(record) <= now) {
                    timeline.add(Line::Request(&record));
                    records.push(record);
                }
                let still_open = open_loads(timeline, now);
                open.retain(|load| still_open.contains(load));
            }

            for record in in_flight {
                now = now.max(end(&record));
                timeline.add(Line::Request(&record));
                records.push(record);
            }
        }
        records
    }
}
