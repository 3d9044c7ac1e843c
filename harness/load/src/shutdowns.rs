//! Counts the requests that were in flight while a node shut down, and those that it dropped.
//!
//! A request is in flight if it was open at any time between the signal and the exit, unless its connection was
//! refused. So one that was sent after the signal counts too: a server that stops accepting but keeps its socket open,
//! as gunicorn does, resets the connections in its listen backlog when it exits.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tally_core::{Capability, FaultSpec};
use tally_history::{Cause, FaultRecord, Meaning, Outcome, RequestRecord, Shutdown, Status, TrialTime};

/// A node that exits within this time of the last response may only have been waiting for it.
const EXIT_MARGIN: Duration = Duration::from_secs(1);

/// One request.
#[derive(Debug)]
struct Flight {
    sent: TrialTime,
    end: TrialTime,
    /// The index of the target node that it was sent to, if known.
    node: Option<u16>,
    /// The connection was refused, so the service never had the request.
    is_refused: bool,
    /// The request got no response, or an error that leaves its outcome unknown.
    is_dropped: bool,
}

impl Flight {
    /// Three words: `sent`, `end`, and the rest. In the third, bit 0 is `is_dropped`, bit 1 is `is_refused`, and the
    /// higher bits are the node plus one, or 0 for none.
    fn encode(&self) -> [[u8; 8]; 3] {
        let node = self.node.map_or(0, |node| u64::from(node) + 1);
        let node_and_flags = node << 2 | u64::from(self.is_refused) << 1 | u64::from(self.is_dropped);
        [self.sent.0, self.end.0, node_and_flags].map(u64::to_le_bytes)
    }

    fn decode(words: [[u8; 8]; 3]) -> Self {
        let [sent, end, node_and_flags] = words.map(u64::from_le_bytes);
        Self {
            sent: TrialTime(sent),
            end: TrialTime(end),
            node: (node_and_flags >> 2).checked_sub(1).map(|node| node as u16),
            is_refused: node_and_flags & 2 != 0,
            is_dropped: node_and_flags & 1 != 0,
        }
    }

    /// Whether the request was in flight during `shutdown` and may have needed that node. `targets` are the nodes that
    /// receive requests directly; any request may depend on a node that is not among them.
    fn overlaps(&self, shutdown: &Shutdown, targets: &[&str]) -> bool {
        let target = self.node.and_then(|node| targets.get(usize::from(node)));
        let needs_node = target
            .is_none_or(|target| *target == shutdown.node || !targets.contains(&shutdown.node.as_str()));
        needs_node && !self.is_refused && self.sent < shutdown.exited && self.end > shutdown.signalled
    }
}

/// The requests of the load. They are kept in a temporary file, because the times of the shutdowns are known only
/// afterwards.
#[derive(Debug)]
pub(crate) struct Flights {
    /// When the first `stop` is due. Requests that end earlier are not kept.
    first_stop: TrialTime,
    /// The first I/O error replaces the writer, and [`Self::count`] reports it.
    file: Mutex<io::Result<BufWriter<File>>>,
}

impl Flights {
    /// None if no fault shuts a node down.
    pub(crate) fn new(faults: &[FaultSpec], directory: &Path) -> Option<Self> {
        let stops = faults
            .iter()
            .filter(|fault| fault.kind.info().needs == Capability::Shutdown);
        Some(Self::since(
            stops.map(|fault| TrialTime(fault.start)).min()?,
            directory,
        ))
    }

    fn since(first_stop: TrialTime, directory: &Path) -> Self {
        Self {
            first_stop,
            file: Mutex::new(tempfile::tempfile_in(directory).map(BufWriter::new)),
        }
    }

    pub(crate) fn add(&self, RequestRecord { op, done }: &RequestRecord) {
        let Some(end) = done
            .timing
            .done
            .or(done.timing.gave_up)
            .filter(|end| *end >= self.first_stop)
        else {
            return;
        };
        let could_not_connect = matches!(
            done.cause,
            Some(Cause::Refused | Cause::NoConnection | Cause::Tls)
        );
        // With an unknown outcome, an earlier attempt reached the service and was cut off.
        let is_refused = could_not_connect && done.outcome != Outcome::Unknown;
        let is_dropped = match done.cause {
            // Tally itself ended the request, which says nothing about the node.
            Some(Cause::Stopped) => return,
            Some(Cause::Reset | Cause::Timeout) => true,
            _ => {
                could_not_connect
                    || (done.outcome != Outcome::Ok
                        && done.status.map(Status::meaning) == Some(Meaning::Unknown))
            }
        };
        self.push(&Flight {
            sent: done.timing.sent.unwrap_or(end),
            end,
            node: op.node,
            is_refused,
            is_dropped,
        });
    }

    fn push(&self, flight: &Flight) {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(writer) = &mut *file
            && let Err(error) = writer.write_all(flight.encode().as_flattened())
        {
            *file = Err(error);
        }
    }

    fn for_each(&self, mut each: impl FnMut(Flight)) -> io::Result<()> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let writer = file.as_mut().map_err(|error| error.kind())?;
        writer.rewind()?;

        let mut reader = BufReader::new(writer.get_ref());
        let mut words = [[0; 8]; 3];
        while !reader.fill_buf()?.is_empty() {
            reader.read_exact(words.as_flattened_mut())?;
            each(Flight::decode(words));
        }
        Ok(())
    }

    /// Fills in the counts of every shutdown. A request that spans several counts for the last.
    pub(crate) fn count(&self, faults: &mut [FaultRecord], targets: &[&str]) {
        let mut shutdowns: Vec<&mut Shutdown> = faults
            .iter_mut()
            .flat_map(|fault| &mut fault.aftermath.shutdowns)
            .collect();
        let mut last_request_end = TrialTime::START;
        let mut was_last_request_served = false;
        let read_result = self.for_each(|flight| {
            if let Some(shutdown) = shutdowns
                .iter_mut()
                .rfind(|shutdown| flight.overlaps(shutdown, targets))
            {
                shutdown.in_flight += 1;
                shutdown.dropped += u64::from(flight.is_dropped);
            }
            if flight.end >= last_request_end {
                last_request_end = flight.end;
                was_last_request_served = !flight.is_dropped;
            }
        });

        for fault in faults
            .iter_mut()
            .filter(|fault| !fault.aftermath.shutdowns.is_empty())
        {
            if let Err(error) = &read_result {
                fault
                    .problem
                    .get_or_insert(format!("the requests in flight could not be counted: {error}"));
            }
            // A shutdown was not tested if it began after the load, or if the node served until the load ended and
            // exited much later.
            if let Some(late) = fault.aftermath.shutdowns.iter().find(|shutdown| {
                shutdown.signalled > last_request_end
                    || (was_last_request_served && shutdown.exited > last_request_end + EXIT_MARGIN)
            }) {
                fault.problem.get_or_insert(format!(
                    "the load had ended before `{}` was stopped; lengthen `measure`",
                    late.node
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tally_history::{Completion, Op, Timing};

    use super::*;

    /// Counts a shutdown of `node` that takes 100 ns, beside requests to the nodes `a` and `b`.
    fn counted(node: &str, signalled: u64) -> (u64, u64, bool) {
        let flights = Flights::since(TrialTime::START, &std::env::temp_dir());
        for (node, sent, end, outcome, cause, status) in [
            (0, 10, 90, Outcome::Unknown, Some(Cause::Reset), 0),
            (0, 90, 150, Outcome::Ok, None, 200),
            (0, 90, 150, Outcome::Fail, Some(Cause::Status), 404),
            (0, 90, 210, Outcome::Unknown, Some(Cause::Reset), 0),
            (0, 150, 151, Outcome::Fail, Some(Cause::Refused), 0),
            (1, 150, 160, Outcome::Unknown, Some(Cause::Status), 502),
            (1, 210, 220, Outcome::Unknown, Some(Cause::Status), 502),
        ] {
            let (sent, end) = (TrialTime(sent), TrialTime(end));
            let timing = Timing {
                sent: Some(sent),
                done: Some(end),
                ..Timing::default()
            };
            flights.add(&RequestRecord {
                op: Op {
                    node: Some(node),
                    ..Op::new(0, 0, "GET /", sent)
                },
                done: Completion {
                    cause,
                    ..Completion::new(outcome, (status > 0).then_some(Status::Http(status)), timing)
                },
            });
        }
        let mut faults = [FaultRecord::planned(
            "deploy",
            "stop",
            node,
            TrialTime::START,
            Duration::ZERO,
        )];
        faults[0].aftermath.shutdowns.push(Shutdown {
            node: node.into(),
            signalled: TrialTime(signalled),
            exited: TrialTime(signalled + 100),
            ..Shutdown::default()
        });
        flights.count(&mut faults, &["a", "b"]);
        let shutdown = &faults[0].aftermath.shutdowns[0];
        (shutdown.in_flight, shutdown.dropped, faults[0].problem.is_some())
    }

    #[test]
    fn a_target_answers_for_its_own_requests_and_a_dependency_for_all() {
        assert_eq!(counted("a", 100), (3, 1, false));
        assert_eq!(counted("database", 100), (4, 2, false));
    }

    #[test]
    fn requests_that_could_not_be_kept_leave_the_fault_unconfirmed() {
        let mut faults = [FaultRecord::planned(
            "deploy",
            "stop",
            "a",
            TrialTime::START,
            Duration::ZERO,
        )];
        faults[0].aftermath.shutdowns.push(Shutdown::default());
        Flights::since(TrialTime::START, Path::new("/dev/null")).count(&mut faults, &[]);
        assert!(
            faults[0]
                .problem
                .as_ref()
                .unwrap()
                .contains("could not be counted")
        );
    }

    #[test]
    fn a_shutdown_after_the_load_proves_nothing() {
        assert_eq!(counted("a", 300), (0, 0, true));
    }

    #[test]
    fn nor_does_one_in_which_the_node_served_until_the_load_ended() {
        for is_dropped in [false, true] {
            let flight = Flight {
                sent: TrialTime(5),
                end: TrialTime(6),
                node: None,
                is_refused: false,
                is_dropped,
            };
            let flights = Flights::since(TrialTime::START, &std::env::temp_dir());
            flights.push(&flight);
            let mut faults = [FaultRecord::planned(
                "deploy",
                "stop",
                "a",
                TrialTime::START,
                Duration::ZERO,
            )];
            faults[0].aftermath.shutdowns.push(Shutdown {
                exited: TrialTime::START + 2 * EXIT_MARGIN,
                ..Shutdown::default()
            });
            flights.count(&mut faults, &[]);
            assert_eq!(faults[0].problem.is_none(), is_dropped);
        }
    }
}
