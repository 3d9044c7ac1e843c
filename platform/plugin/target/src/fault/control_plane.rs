//! Faults of the control plane's disk and clock. The control plane injects them itself and reports their effect.

use std::time::{Duration, Instant};

use tally_core::{Fault, FaultError, wait_until};
use tally_history::Effect;
use tally_local::{DiskFault, DiskOrClockFault, Vitals};
use tally_model::PodPhase;

use super::Order;
use super::local::LocalField;
use super::victims::SetSource;

/// How long the effect of a restart may take to be seen.
const EFFECT: Duration = Duration::from_secs(10);
/// How long after its end a fault may take to be healed.
const HEALED: Duration = Duration::from_secs(30);
/// Tolerance when comparing clocks, in milliseconds.
const EXACT: i64 = 500;

/// A fault of the disk or the clock of the control plane.
pub(crate) struct ControlPlaneFault<'a> {
    field: LocalField,
    order: Order,
    fault: DiskOrClockFault,
    now: &'a (dyn Fn() -> u64 + Sync),
    /// The control plane's state before the fault.
    before: Vitals,
    process: u32,
    asked: u64,
    over: Instant,
}

impl std::fmt::Debug for ControlPlaneFault<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControlPlaneFault")
            .field("order", &self.order)
            .finish_non_exhaustive()
    }
}

impl<'a> ControlPlaneFault<'a> {
    /// Creates the fault for `order`; `now` returns nanoseconds since the trial began.
    pub(crate) fn new(
        field: LocalField,
        order: Order,
        fault: DiskOrClockFault,
        now: &'a (dyn Fn() -> u64 + Sync),
    ) -> Self {
        Self {
            field,
            order,
            fault,
            now,
            before: Vitals::default(),
            process: 0,
            asked: 0,
            over: Instant::now(),
        }
    }

    fn effect_seen(&mut self) -> Result<Option<String>, FaultError> {
        let vitals = self.field.status()?.vitals;
        let before = &self.before;
        let (count, what) = match self.fault {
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
            DiskOrClockFault::Clock(ahead) => {
                let is_wrong = (vitals.clock_millis - ahead).abs() < EXACT;
                let seconds = vitals.clock_millis as f64 / 1e3;
                let side = if seconds < 0.0 { "behind" } else { "ahead" };
                let told = format!("its clock is {:.0} s {side}", seconds.abs());
                (u64::from(is_wrong), told)
            }
        };
        if count == 0 {
            return Err(FaultError::from("nothing was written meanwhile"));
        }
        Ok(Some(what))
    }

    fn healing_seen(&mut self) -> Result<Option<String>, FaultError> {
        let status = self.field.status()?;
        let pod = &status.control_plane.pod;
        let process = pod.process.unwrap_or(0);
        // A gateway that returns its sets has read its store.
        if pod.phase != PodPhase::Running || self.field.sets().is_err() {
            return Ok(None);
        }
        Ok(match self.fault {
            DiskOrClockFault::Disk(DiskFault::PowerLoss { .. }) => {
                (process != self.process).then(|| format!("process {process} serves in its place"))
            }
            DiskOrClockFault::Disk(_) => (status.vitals.durable > self.before.durable)
                .then(|| format!("a write of process {process} is durable again")),
            DiskOrClockFault::Clock(_) => (status.vitals.clock_millis.abs() < EXACT)
                .then(|| format!("the clock of process {process} is right")),
        })
    }
}

impl Fault for ControlPlaneFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.before = self.field.status()?.vitals;
        Ok("control-plane".to_owned())
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.asked = (self.now)();
        self.process = self
            .field
            .inject_disk_or_clock(&self.order.kind, self.fault, self.order.duration)?;
        self.over = Instant::now() + self.order.duration;
        Ok(())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let limit = match self.fault {
            DiskOrClockFault::Disk(DiskFault::PowerLoss { cache, .. }) => cache + EFFECT,
            DiskOrClockFault::Disk(_) => self.order.duration,
            DiskOrClockFault::Clock(_) => EFFECT,
        };
        let now = self.now;
        let seen = wait_until(limit, &|| now(), || self.effect_seen())?;
        // The effect came between injection and now. Taking the earlier time makes detection and recovery times upper bounds.
        Ok(Effect {
            at: self.asked,
            ..seen
        })
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        std::thread::sleep(self.over.saturating_duration_since(Instant::now()));
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let now = self.now;
        wait_until(HEALED, &|| now(), || self.healing_seen())
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        // The supervisor ends it, also if this process is gone.
        std::thread::sleep(self.over.saturating_duration_since(Instant::now()));
        Ok(())
    }
}
