//! Forwards an experiment's lies to a replica, and stores the replica's reports about them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tally_grpc::ByzantineSwitch;
use tally_roles::lies::replica::{LieSpec, Report};
use tally_wire::services::{Harm, HarmCount};
use tokio::sync::mpsc;
use tonic::Status;

/// Longest duration of a lie.
const MAX_DURATION: Duration = Duration::from_mins(10);
/// Capacity of the channel to the replica.
const SPEC_CAPACITY: usize = 16;
/// Faults whose reports are kept; the oldest one is forgotten first.
const MAX_REPORTS: usize = 64;

/// Sends Byzantine faults to the replica and holds its reports.
#[derive(Debug)]
pub(crate) struct ByzantineControl {
    spec_sender: mpsc::Sender<LieSpec>,
    reports: Mutex<Vec<Report>>,
}

impl ByzantineControl {
    /// Also returns the replica's end of the channel.
    pub(crate) fn new() -> (Self, mpsc::Receiver<LieSpec>) {
        let (spec_sender, receiver) = mpsc::channel(SPEC_CAPACITY);
        let reports = Mutex::default();
        (Self { spec_sender, reports }, receiver)
    }

    fn lock_reports(&self) -> MutexGuard<'_, Vec<Report>> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a report in place of the last one about that fault.
    pub(crate) fn record_report(&self, report: Report) {
        let mut reports = self.lock_reports();
        match reports.iter_mut().find(|known| known.name == report.name) {
            Some(known) => *known = report,
            None => {
                if reports.len() == MAX_REPORTS {
                    reports.remove(0);
                }
                reports.push(report);
            }
        }
    }
}

impl ByzantineSwitch for ByzantineControl {
    fn begin(&self, fault: &Harm, lie_json: &str) -> Result<(), Status> {
        let length = Duration::from_millis(fault.for_millis);
        if length.is_zero() || length > MAX_DURATION {
            return Err(Status::invalid_argument(
                "a lie lasts more than 0 and at most 10 minutes",
            ));
        }
        let lie = serde_json::from_str(lie_json)
            .map_err(|error| Status::invalid_argument(format!("fault `{}`: {error}", fault.name)))?;
        let spec = LieSpec {
            name: fault.name.clone(),
            lie,
            length,
            seed: fault.seed,
        };
        let sent = self.spec_sender.try_send(spec);
        sent.map_err(|_| Status::unavailable("the replica does not listen"))
    }

    fn counts(&self) -> Vec<HarmCount> {
        let to_wire = |report: &Report| HarmCount {
            name: report.name.clone(),
            seen: report.count.attempted,
            hurt: report.count.changed,
            is_over: report.is_over,
        };
        self.lock_reports().iter().map(to_wire).collect()
    }
}
