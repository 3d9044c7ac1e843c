//! Faults in processes: kill, pause and wrong answers, each with a duration after which it ends by itself.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tally_supervisor::{Process, Signal, signal};
use tally_wire::services::ActiveFault;

/// The maximum duration of a fault.
pub(super) const DURATION_MAX: Duration = Duration::from_mins(10);

/// What can be done to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// SIGKILL.
    Kill,
    /// SIGSTOP, and SIGCONT when it is over.
    Pause,
    /// SIGUSR1, which makes the process answer wrongly, and SIGUSR2 at the end.
    Corrupt,
}

impl Kind {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        match name {
            "kill" => Some(Self::Kill),
            "pause" => Some(Self::Pause),
            "corrupt" => Some(Self::Corrupt),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
struct InjectedFault {
    kind: String,
    pod: String,
    process: u32,
    until: Instant,
}

/// The active faults.
#[derive(Clone, Debug, Default)]
pub(super) struct Faults {
    active: Arc<Mutex<Vec<InjectedFault>>>,
}

impl Faults {
    /// Lists a fault as active.
    pub(super) fn mark_active(&self, kind: &str, pod: &str, process: u32, until: Instant) {
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        active.retain(|fault| fault.until > Instant::now());
        active.push(InjectedFault {
            kind: kind.to_owned(),
            pod: pod.to_owned(),
            process,
            until,
        });
    }

    /// Injects a fault now; it ends after `duration`.
    pub(super) fn inject(&self, kind: Kind, pod: &str, process: u32, duration: Duration) {
        let (name, fault_signal) = match kind {
            Kind::Kill => ("kill", Signal::KILL),
            Kind::Pause => ("pause", Signal::STOP),
            Kind::Corrupt => ("corrupt", Signal::USR1),
        };
        // Identify the process now, so that the end of the fault cannot hit another one that reuses its id.
        let victim = Process::read(process);
        signal(process, fault_signal);
        let until = Instant::now() + duration;
        self.mark_active(name, pod, process, until);

        let active = Arc::clone(&self.active);
        tokio::spawn(async move {
            tokio::time::sleep_until(until.into()).await;
            let mut active = active.lock().unwrap_or_else(PoisonError::into_inner);
            active.retain(|fault| fault.until > Instant::now());
            // Two faults of one kind on one process count as one, until the later end.
            let still_active = active
                .iter()
                .any(|fault| fault.process == process && fault.kind == name);
            if !still_active && let Some(victim) = victim {
                end_fault(kind, &victim);
            }
        });
    }

    /// The faults that are active now.
    pub(super) fn list(&self) -> Vec<ActiveFault> {
        let now = Instant::now();
        let active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        let unexpired = active.iter().filter(|fault| fault.until > now);
        unexpired
            .map(|fault| ActiveFault {
                kind: fault.kind.clone(),
                pod: fault.pod.clone(),
                process: fault.process,
                remaining_millis: (fault.until - now).as_millis() as u64,
            })
            .collect()
    }
}

/// Ends a fault, unless its victim has exited: another process may have its id by now.
fn end_fault(kind: Kind, victim: &Process) {
    if !victim.is_still_running() {
        return;
    }
    match kind {
        Kind::Pause => signal(victim.id, Signal::CONT),
        Kind::Corrupt if is_corrupt(victim.id) => signal(victim.id, Signal::USR2),
        Kind::Kill | Kind::Corrupt => {}
    }
}

/// Whether the name of a process shows that it answers wrongly.
pub(super) fn is_corrupt(process: u32) -> bool {
    tally_supervisor::has_name(process, tally_process::node::CORRUPT_NAME)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_reuses_the_id_of_a_victim_is_not_resumed() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let process = Process::read(child.id()).unwrap();
        let is_stopped = || Process::read(process.id).unwrap().is_stopped();
        signal(process.id, Signal::STOP);
        while !is_stopped() {
            std::thread::yield_now();
        }

        let mut predecessor = process.clone();
        predecessor.start_ticks -= 1;
        let stays_stopped = [&predecessor, &process].map(|victim| {
            end_fault(Kind::Pause, victim);
            is_stopped()
        });
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(stays_stopped, [true, false]);
    }
}
