//! Faults of the control plane's disk and clock. The control plane injects them itself and reports their effect.

use std::time::Duration;

use tally_core::{Fault, FaultError, Injection};
use tally_history::Effect;
use tally_local::{DiskFault, DiskOrClockFault, Vitals};
use tally_model::PodPhase;

use super::local::Supervisor;
use super::member::Members as _;

/// Timeout for observing the effect of a restart.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for recovery, from the end of the fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Tolerance when comparing clocks, in milliseconds.
const CLOCK_TOLERANCE_MS: i64 = 500;

/// A fault of the disk or the clock of the control plane.
pub(super) struct ControlPlaneFault<'a> {
    supervisor: Supervisor,
    injection: Injection<'a>,
    fault: DiskOrClockFault,
    /// The control plane's state before the fault.
    before: Vitals,
    /// The process id of the control plane when the fault was injected.
    pid_at_injection: u32,
}

impl<'a> ControlPlaneFault<'a> {
    pub(super) fn new(supervisor: Supervisor, fault: DiskOrClockFault, injection: Injection<'a>) -> Self {
        Self {
            supervisor,
            injection,
            fault,
            before: Vitals::default(),
            pid_at_injection: 0,
        }
    }

    /// Evidence of the fault in the control plane's counters. An error says what is still missing: polling goes on, and
    /// reports the last error if it times out.
    fn check_effect(&mut self) -> Result<Option<String>, FaultError> {
        let vitals = self.supervisor.status()?.vitals;
        let before = &self.before;
        let (affected_count, description) = match self.fault {
            DiskOrClockFault::Disk(DiskFault::Full) => (
                vitals.refused.saturating_sub(before.refused),
                "a write was refused for lack of space".to_owned(),
            ),
            DiskOrClockFault::Disk(DiskFault::Fail) => (
                vitals.failed.saturating_sub(before.failed),
                "a sync failed".to_owned(),
            ),
            DiskOrClockFault::Disk(DiskFault::Slow(delay)) => (
                vitals.delayed.saturating_sub(before.delayed),
                format!("a sync was {delay:?} late"),
            ),
            DiskOrClockFault::Disk(DiskFault::PowerLoss { .. }) => {
                let lost = vitals.lost.saturating_sub(before.lost);
                if vitals.outages > before.outages && lost == 0 {
                    return Err(FaultError::from(
                        "nothing was on its way to the disk when the power went, so nothing could be lost",
                    ));
                }
                (lost, format!("{lost} bytes that were not synced are lost"))
            }
            DiskOrClockFault::Clock(ahead_millis) => {
                return check_clock(vitals.clock_millis, ahead_millis).map(Some);
            }
        };
        if affected_count == 0 {
            return Err(FaultError::from("nothing was written meanwhile"));
        }
        Ok(Some(description))
    }

    fn check_recovery(&mut self) -> Result<Option<String>, FaultError> {
        let status = self.supervisor.status()?;
        let pod = &status.control_plane.pod;
        let pid = pod.process.unwrap_or(0);
        // A gateway that returns its sets has read its store.
        if pod.phase != PodPhase::Running || self.supervisor.sets().is_err() {
            return Ok(None);
        }
        Ok(match self.fault {
            DiskOrClockFault::Disk(DiskFault::PowerLoss { .. }) => {
                (pid != self.pid_at_injection).then(|| format!("process {pid} serves in its place"))
            }
            DiskOrClockFault::Disk(_) => (status.vitals.durable > self.before.durable)
                .then(|| format!("a write of process {pid} is durable again")),
            DiskOrClockFault::Clock(_) => (status.vitals.clock_millis.abs() < CLOCK_TOLERANCE_MS)
                .then(|| format!("the clock of process {pid} is right")),
        })
    }
}

/// Evidence that the clock has the wanted offset, or an error with the offset that it has.
fn check_clock(observed_millis: i64, wanted_millis: i64) -> Result<String, FaultError> {
    let describe = |millis: i64| {
        let side = if millis < 0 { "behind" } else { "ahead" };
        format!("{:.0} s {side}", millis.unsigned_abs() as f64 / 1e3)
    };
    let evidence = format!("its clock is {}", describe(observed_millis));
    if (observed_millis - wanted_millis).abs() < CLOCK_TOLERANCE_MS {
        Ok(evidence)
    } else {
        Err(FaultError(format!("{evidence}, not {}", describe(wanted_millis))))
    }
}

impl Fault for ControlPlaneFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.before = self.supervisor.status()?.vitals;
        Ok("control-plane".to_owned())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        let Injection { kind, duration, .. } = self.injection;
        let pid = self
            .supervisor
            .operator
            .inject_disk_or_clock(kind, self.fault, duration);
        self.pid_at_injection = pid.map_err(FaultError::of)?;
        // The supervisor's timer started only when it received the request.
        self.injection.restart_duration();
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let limit = match self.fault {
            DiskOrClockFault::Disk(DiskFault::PowerLoss { cache, .. }) => cache + EFFECT_TIMEOUT,
            // These show only when something is written, which may be at any time during the fault.
            DiskOrClockFault::Disk(_) => self.injection.duration,
            DiskOrClockFault::Clock(_) => EFFECT_TIMEOUT,
        };
        let seen = self.injection.poll(limit, || self.check_effect())?;
        Ok(self.injection.effect(seen.evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        std::thread::sleep(self.injection.remaining());
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        self.injection.poll(RECOVERY_TIMEOUT, || self.check_recovery())
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        // The supervisor ends it, even if this process is gone.
        std::thread::sleep(self.injection.remaining());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::check_clock;

    #[test]
    fn a_clock_fault_without_effect_reports_the_clock() {
        assert_eq!(check_clock(-59_900, -60_000).unwrap(), "its clock is 60 s behind");
        assert_eq!(
            check_clock(0, 60_000).unwrap_err().0,
            "its clock is 0 s ahead, not 60 s ahead"
        );
    }
}
