//! `tally serve agent`: the agent's end of the pipe.

use std::io::{BufRead, BufReader};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Mutex, PoisonError};

use tally_config::Plan;
use tally_trial::LaneReport;

use crate::message::{Assignment, Data, Frame, Note, Order};
use crate::outbox::Outbox;
use crate::{TrialStart, wall};

/// The error message for when the harness has closed the pipe.
const ALONE: &str = "the harness is gone";
/// Capacity of the order channel; the harness sends only one order at a time.
const ORDERS: usize = 16;

/// Follows the orders of the harness at the other end of the standard streams until the harness closes them. `work` sends
/// the load.
///
/// # Errors
/// The problem that stopped it; the harness gets the same text.
pub fn serve(work: impl FnOnce(Assignment, &Harness) -> Result<(), String>) -> Result<(), String> {
    let orders = listen();
    // Nothing is written before the first order, because the harness attaches to a pod's standard output only later.
    let Ok(first) = orders.recv() else {
        return Err(ALONE.into());
    };
    let outbox = Outbox::new(std::io::stdout());
    let harness = Harness {
        orders: Mutex::new(orders),
        outbox,
    };
    let worked = match first {
        Order::Assign(assignment) => work(*assignment, &harness),
        _ => Err("the first order is not an assignment".into()),
    };
    let Harness { orders, outbox } = harness;
    let orders = orders.into_inner().unwrap_or_else(PoisonError::into_inner);
    if let Err(trouble) = &worked {
        outbox.note(Note::Trouble(trouble.clone()));
    }
    outbox.close();
    // Waits until the harness has read everything: the output may pass through other processes, which drop it when this one
    // ends.
    while let Ok(order) = orders.recv() {
        if matches!(order, Order::Dismiss) {
            break;
        }
    }
    worked
}

/// Reads orders from standard input into a channel, which closes at end of input.
fn listen() -> Receiver<Order> {
    let (heard, orders) = sync_channel(ORDERS);
    std::thread::spawn(move || {
        for line in BufReader::new(std::io::stdin()).lines() {
            let Ok(line) = line else { return };
            let order = match serde_json::from_str(&line) {
                Ok(order) => order,
                // The error's text is not logged, because it may quote a secret.
                Err(error) => {
                    return tracing::error!(
                        column = error.column(),
                        "an order cannot be read: is the harness of another version?"
                    );
                }
            };
            if heard.send(order).is_err() {
                return;
            }
        }
    });
    orders
}

/// The harness, as an agent sees it.
#[derive(Debug)]
pub struct Harness {
    orders: Mutex<Receiver<Order>>,
    outbox: Outbox,
}

impl Harness {
    fn next(&self) -> Option<Order> {
        self.orders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .recv()
            .ok()
    }

    /// Reports that the agent is ready for `plan`, and waits for the start time; none if the trial was cancelled.
    ///
    /// # Errors
    /// If the harness is gone, or its order came too late.
    pub fn start(&self, plan: &Plan) -> Result<Option<TrialStart>, String> {
        self.outbox.note(Note::Ready(plan.hash()));
        loop {
            match self.next().ok_or(ALONE)? {
                Order::Clock => self.outbox.note(Note::Clock(wall())),
                Order::Start(at) => {
                    return Ok(Some(
                        TrialStart::at(at).ok_or("the order to start came after the start")?,
                    ));
                }
                Order::Stop | Order::Finish | Order::Dismiss => return Ok(None),
                Order::Assign(_) => return Err("a second assignment".into()),
            }
        }
    }

    /// Follows orders until the harness sends `Finish` or disconnects. Sets `stop` when no more requests are to be sent.
    pub fn obey(&self, stop: &AtomicBool) {
        while let Some(order) = self.next() {
            match order {
                Order::Stop => stop.store(true, Ordering::Release),
                Order::Finish | Order::Dismiss => break,
                Order::Assign(_) | Order::Clock | Order::Start(_) => {}
            }
        }
        stop.store(true, Ordering::Release);
    }

    /// Reports the result of a request to the harness.
    pub fn tell(&self, data: Data) {
        self.outbox.tell(&Frame::Data(data));
    }

    /// Reports that all requests were sent, or the problem that prevented it. The harness waits for this message.
    pub fn sent(&self, lanes: Result<Vec<LaneReport>, tally_trial::TrialError>) {
        match lanes {
            Ok(lanes) => {
                for LaneReport { open, report, .. } in lanes {
                    self.outbox.note(Note::Lane {
                        open,
                        report: Box::new(report),
                    });
                }
                self.outbox.note(Note::Sent);
            }
            Err(problem) => self.outbox.note(Note::Trouble(problem.to_string())),
        }
    }
}
