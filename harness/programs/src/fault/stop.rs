//! Confirms that the victims of a fault have shut down, and runs a rolling restart, which stops them one at a time.

use std::time::Instant;

use tally_core::{Fault as _, FaultError, HoldKind, Stop, sleep_until};
use tally_history::{Shutdown, TrialTime};

use super::{EFFECT_TIMEOUT, ProgramFault};
use crate::programs::{Phase, ShutdownView, View};

impl ProgramFault<'_> {
    /// Waits for the end of every victim. The grace period of a paused one counts from the end of its pause.
    fn await_exits(&self, stop: Stop) -> Result<Vec<View>, FaultError> {
        let limit = stop.grace + EFFECT_TIMEOUT;
        let has_time_left = |view: View| matches!(view.last_hold, Some((HoldKind::Pause, until)) if Instant::now() < until + limit);
        loop {
            let result = self.await_victims("stopped", limit, |before, now| now.kills > before.kills);
            let mut views = self.victims.iter().map(|victim| self.programs.view(victim.index));
            let has_crashed = views.clone().any(|view| view.phase == Phase::Ended);
            if result.is_ok() || has_crashed || !views.any(has_time_left) {
                return result;
            }
        }
    }

    /// Waits until every victim is gone, and returns how each ended.
    pub(super) fn await_shutdown(&mut self, stop: Stop) -> Result<Vec<String>, FaultError> {
        let views = self.await_exits(stop)?;
        let mut evidence = Vec::new();
        for (victim, now) in self.victims.iter().zip(views) {
            let label = &victim.label;
            let signal = stop.signal.name();
            Self::prove_gone(victim, &now)?;
            // The recorded shutdown belongs to this fault only if no other kill came in between.
            let shutdown = now
                .shutdown
                .filter(|shutdown| shutdown.kills_before == victim.before.kills);
            let ShutdownView { took, killed, .. } =
                shutdown.ok_or_else(|| format!("another fault killed `{label}` before it had shut down"))?;
            evidence.push(if killed {
                format!("`{label}` still ran {took:.1?} after {signal}, and was killed")
            } else {
                format!(
                    "`{label}` exited {took:.1?} after {signal} ({})",
                    now.ended.unwrap_or_default()
                )
            });

            let trial_now = self.injection.now();
            let exited = now.killed_at.map_or(trial_now, |at| trial_now - at.elapsed());
            // A paused victim gets the signal when it resumes.
            let resumed = now
                .resumed_at
                .map_or(TrialTime::START, |at| trial_now - at.elapsed());
            self.aftermath.shutdowns.push(Shutdown {
                node: label.clone(),
                signalled: self.instructed_at.max(resumed),
                // Not `signalled + took`: that could be too early, and leave out the last requests.
                exited,
                killed,
                ..Shutdown::default()
            });
        }
        Ok(evidence)
    }

    /// Stops each waiting victim once the one before is ready again. One that does not come back halts the restart.
    pub(super) fn continue_rolling_restart(&mut self, stop: Stop) -> Result<(), FaultError> {
        let pause_between_victims = stop.rolling.unwrap_or_default();
        for mut next in std::mem::take(&mut self.waiting) {
            self.await_running_again()?;
            // Nothing is lost here: the evidence of the recovery begins with the interim evidence so far.
            self.interim_evidence = vec![self.confirm_recovery()?.evidence];
            let cx = self.injection.cx;
            sleep_until(Instant::now() + pause_between_victims, &|| cx.is_cancelled());
            if cx.is_cancelled() {
                return Err(FaultError(format!(
                    "the trial ended before the turn of `{}`",
                    next.label
                )));
            }
            next.before = self.programs.view(next.index);
            next.tree = self.programs.tree(next.index);
            self.victims = vec![next];
            self.instruct()?;
            let stopped = self.await_shutdown(stop)?;
            self.interim_evidence.extend(stopped);
        }
        Ok(())
    }
}
