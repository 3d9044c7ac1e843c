//! `tally serve agent`: the agent's side of the pipes.
//!
//! The agent reads instructions from standard input and writes its results to standard output. It receives an
//! assignment, reports that it is ready, waits for the start time, sends its requests, and exits when it is dismissed.

use std::io::{BufRead, BufReader};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tally_base::Cause;
use tally_config::Plan;
use tally_core::{Context, Silent};

use crate::error::AgentError;
use crate::message::{Assignment, Data, Frame, Instruction, LaneReport, Status};
use crate::outbox::Outbox;
use crate::trial_start::{TrialStart, wall};

/// Capacity of the channel for instructions; the harness sends one at a time.
const INSTRUCTION_QUEUE_CAPACITY: usize = 16;

/// Follows the instructions of the harness at the other end of the standard streams until the harness closes them. `work` sends
/// the load.
///
/// # Errors
/// The error that stopped it; the harness gets the same text.
pub fn serve(work: impl FnOnce(Assignment, &Harness) -> Result<(), Cause>) -> Result<(), Cause> {
    let instructions = spawn_instruction_reader();
    // Nothing is written before the first instruction, because the harness attaches to a pod's standard output only later.
    let Ok(first) = instructions.recv() else {
        return Err(AgentError::Disconnected.into());
    };
    let outbox = Outbox::new(std::io::stdout());
    let harness = Harness {
        instructions: Mutex::new(instructions),
        outbox,
        on_update: OnceLock::new(),
        lease: OnceLock::new(),
    };
    let result = match first {
        Instruction::Assign(assignment) => work(*assignment, &harness),
        _ => Err(AgentError::NotAssigned.into()),
    };
    let Harness {
        instructions, outbox, ..
    } = harness;
    let instructions = instructions.into_inner().unwrap_or_else(PoisonError::into_inner);
    if let Err(error) = &result {
        outbox.emit_status(Status::Error(error.to_string()));
    }
    outbox.close();
    // Waits until the harness has read everything: the output may pass through other processes, which drop it when this one
    // ends.
    while let Ok(instruction) = instructions.recv() {
        if matches!(instruction, Instruction::Dismiss) {
            break;
        }
    }
    result
}

/// Reads instructions from standard input into a channel, which closes at end of input.
fn spawn_instruction_reader() -> Receiver<Instruction> {
    let (sender, instructions) = sync_channel(INSTRUCTION_QUEUE_CAPACITY);
    std::thread::spawn(move || {
        for line in BufReader::new(std::io::stdin()).lines() {
            let Ok(line) = line else { return };
            let instruction = match serde_json::from_str(&line) {
                Ok(instruction) => instruction,
                // The error's text is not logged, because it may quote a secret.
                Err(error) => {
                    return tracing::error!(
                        column = error.column(),
                        "an instruction cannot be parsed: is the harness of another version?"
                    );
                }
            };
            if sender.send(instruction).is_err() {
                return;
            }
        }
    });
    instructions
}

/// See [`Harness::on_update`].
type OnUpdate = Box<dyn Fn(serde_json::Value) -> Result<Option<Duration>, Cause> + Send + Sync>;

/// The harness, as an agent sees it.
pub struct Harness {
    instructions: Mutex<Receiver<Instruction>>,
    outbox: Outbox,
    on_update: OnceLock<OnUpdate>,
    /// How long the load may go on without an instruction. Set by the first update that can go stale, such as pod
    /// addresses.
    lease: OnceLock<Duration>,
}

impl std::fmt::Debug for Harness {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Harness").finish_non_exhaustive()
    }
}

impl Harness {
    fn next_instruction(&self) -> Option<Instruction> {
        self.instructions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .recv()
            .ok()
    }

    /// Like [`next_instruction`](Self::next), but returns `None` if the lease runs out while the agent `is_sending`.
    fn next_within_lease(&self, is_sending: impl Fn() -> bool) -> Option<Instruction> {
        let Some(lease) = self.lease.get() else {
            return self.next_instruction();
        };

        let instructions = self.instructions.lock().unwrap_or_else(PoisonError::into_inner);
        match instructions.recv_timeout(*lease) {
            Err(RecvTimeoutError::Timeout) if is_sending() => {
                self.outbox.emit_status(Status::Error(format!(
                    "it stopped sending, because the addresses of the nodes were not confirmed for {lease:?}"
                )));
                None
            }
            Err(RecvTimeoutError::Timeout) => instructions.recv().ok(),
            received => received.ok(),
        }
    }

    /// Registers `apply` to be called with each update, before the start and during the load. `apply` returns how long
    /// the update is valid, or `None` for no limit. If it fails, or an update expires, the agent counts as lost.
    pub fn on_update(
        &self,
        apply: impl Fn(serde_json::Value) -> Result<Option<Duration>, Cause> + Send + Sync + 'static,
    ) {
        self.on_update.get_or_init(|| Box::new(apply));
    }

    fn apply_update(&self, update: serde_json::Value) {
        let Some(apply) = self.on_update.get() else { return };
        match apply(update) {
            Ok(Some(lease)) => {
                self.lease.get_or_init(|| lease);
            }
            Ok(None) => {}
            Err(error) => self.outbox.emit_status(Status::Error(error.to_string())),
        }
    }

    /// Reports that the agent is ready for `plan`, and waits for the start time; none if the trial was cancelled.
    ///
    /// # Errors
    /// If the harness is gone, or its instruction came too late.
    pub fn start(&self, plan: &Plan) -> Result<Option<TrialStart>, AgentError> {
        self.outbox.emit_status(Status::Ready(plan.hash()));
        loop {
            match self.next_instruction().ok_or(AgentError::Disconnected)? {
                Instruction::Clock => self.outbox.emit_status(Status::Clock(wall())),
                Instruction::Update(update) => self.apply_update(update),
                Instruction::Start(at) => {
                    return Ok(Some(TrialStart::at(at).ok_or(AgentError::StartedLate)?));
                }
                Instruction::Stop | Instruction::Finish | Instruction::Dismiss => return Ok(None),
                Instruction::Assign(_) => return Err(AgentError::AssignedTwice),
            }
        }
    }

    /// Runs `send` on another thread and reports its result. Returns when the harness finishes the trial or disconnects;
    /// that, or an instruction to stop, cancels `send`.
    ///
    /// # Errors
    /// If `send` panics.
    pub fn run<E: ToString>(
        &self,
        start: TrialStart,
        send: impl FnOnce(&dyn Context) -> Result<Vec<LaneReport>, E> + Send,
    ) -> Result<(), AgentError> {
        let stop = AtomicBool::new(false);
        let now = || start.elapsed();
        let is_cancelled = || stop.load(Ordering::Acquire);
        let cx = Silent(now, is_cancelled);
        std::thread::scope(|scope| {
            let sending = scope.spawn(|| match send(&cx) {
                Ok(lanes) => {
                    for LaneReport { open, report, .. } in lanes {
                        let report = Box::new(report);
                        self.outbox.emit_status(Status::Lane { open, report });
                    }
                    self.outbox.emit_status(Status::Sent);
                }
                Err(error) => self.outbox.emit_status(Status::Error(error.to_string())),
            });
            while let Some(instruction) = self.next_within_lease(|| !sending.is_finished()) {
                match instruction {
                    Instruction::Update(update) => self.apply_update(update),
                    Instruction::Stop => stop.store(true, Ordering::Release),
                    Instruction::Finish | Instruction::Dismiss => break,
                    Instruction::Assign(_) | Instruction::Clock | Instruction::Start(_) => {}
                }
            }
            stop.store(true, Ordering::Release);
            sending.join().map_err(|_| AgentError::Panicked)
        })
    }

    /// Reports the result of a request to the harness.
    pub fn emit(&self, data: Data) {
        self.outbox.emit(&Frame::Data(data));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn an_agent_stops_sending_when_its_addresses_expire() {
        let (silent_harness, instructions) = sync_channel(1);
        let (mut reports, output) = std::io::pipe().unwrap();
        let harness = Harness {
            instructions: Mutex::new(instructions),
            outbox: Outbox::new(output),
            on_update: OnceLock::new(),
            lease: OnceLock::new(),
        };
        harness.on_update(|_| Ok(Some(Duration::from_millis(1))));
        silent_harness.send(Instruction::Update(0.into())).unwrap();

        let endless = |cx: &dyn Context| {
            while !cx.is_cancelled() {
                std::thread::yield_now();
            }
            Ok::<_, String>(Vec::new())
        };
        harness.run(TrialStart::after(Duration::ZERO), endless).unwrap();
        harness.outbox.close();

        let mut reported = Vec::new();
        reports.read_to_end(&mut reported).unwrap();
        assert!(String::from_utf8_lossy(&reported).contains("were not confirmed"));
    }
}
