//! One occurrence of a fault: its parameters, its timing, and the run through its six steps.

use std::time::{Duration, Instant};

use tally_history::{Effect, FaultRecord, TrialTime};

use crate::context::Context;
use crate::fault::{Fault, FaultError};
use crate::selector::Selector;

/// The polling interval for conditions that send no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How often a sleep checks whether the trial was cancelled.
const CANCEL_INTERVAL: Duration = Duration::from_millis(20);

/// What every fault is built with.
#[derive(Clone, Copy)]
pub struct Injection<'a> {
    /// The fault's name in the plan.
    pub name: &'a str,
    /// The name of its kind in the fault log.
    pub kind: &'a str,
    /// Its victims.
    pub selector: &'a Selector,
    /// When it is due.
    pub planned: TrialTime,
    /// How long it lasts.
    pub duration: Duration,
    /// The seed of everything that it draws.
    pub seed: u64,
    /// The trial's clock and cancellation.
    pub cx: &'a dyn Context,
    /// When the fault was requested.
    requested: TrialTime,
    /// When the fault's duration is over.
    end: Instant,
}

impl std::fmt::Debug for Injection<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Injection({})", self.name)
    }
}

impl<'a> Injection<'a> {
    /// An injection that is due at once, with seed 0 and a kind of the same name.
    pub fn new(name: &'a str, selector: &'a Selector, duration: Duration, cx: &'a dyn Context) -> Self {
        Self {
            name,
            kind: name,
            selector,
            planned: TrialTime::START,
            duration,
            seed: 0,
            cx,
            requested: TrialTime::START,
            end: Instant::now(),
        }
    }

    /// Chooses as many consecutive candidates as the selector's `pick` asks for. The seed decides which is the first.
    pub fn victims(&self) -> Vec<&'a str> {
        let candidates = &self.selector.among;
        let first = (self.seed % candidates.len().max(1) as u64) as usize;
        let victims = candidates
            .iter()
            .cycle()
            .skip(first)
            .take(self.selector.pick.victim_count(candidates.len()));
        victims.map(String::as_str).collect()
    }

    /// The error of a target that cannot inject this fault.
    pub fn unsupported(&self) -> FaultError {
        FaultError(format!("this target does not support `{}`", self.kind))
    }

    /// Notes that the fault is requested now, and starts its duration.
    pub fn begin(&mut self) {
        self.requested = self.now();
        self.restart_duration();
    }

    /// Counts the duration from now: for a fault whose timer only starts once the target has received the request.
    pub fn restart_duration(&mut self) {
        self.end = Instant::now() + self.duration;
    }

    /// The current instant of the trial.
    pub fn now(&self) -> TrialTime {
        TrialTime(self.cx.now())
    }

    /// The time since the start of the trial.
    pub fn trial_time(&self) -> Duration {
        self.now().since(TrialTime::START)
    }

    /// How much of the duration is left; zero before [`begin`](Self::begin).
    pub fn remaining(&self) -> Duration {
        self.end.saturating_duration_since(Instant::now())
    }

    /// Sleeps until the duration is over or the trial is cancelled.
    pub fn wait(&self) {
        sleep_until(self.end, &|| self.cx.is_cancelled());
    }

    /// The proof of effect. The effect came between the request and now; dating it to the request makes the times to detect and
    /// to recover upper bounds.
    pub const fn effect(&self, evidence: String) -> Effect {
        let at = self.requested;
        Effect { at, evidence }
    }

    /// The proof of recovery, dated now.
    pub fn recovery(&self, evidence: String) -> Effect {
        let at = self.now();
        Effect { at, evidence }
    }

    /// Polls `observe` until it returns evidence, and dates that to the moment it was seen.
    ///
    /// # Errors
    /// The last error of `observe`, if it returned no evidence within `limit`.
    pub fn poll(
        self,
        limit: Duration,
        mut observe: impl FnMut() -> Result<Option<String>, FaultError>,
    ) -> Result<Effect, FaultError> {
        let deadline = Instant::now() + limit;
        loop {
            let last_error = match observe() {
                Ok(Some(evidence)) => {
                    let at = self.now();
                    return Ok(Effect { at, evidence });
                }
                Ok(None) => FaultError::from("nothing was seen"),
                Err(error) => error,
            };
            if Instant::now() >= deadline {
                return Err(FaultError(format!(
                    "not confirmed within {limit:?}: {last_error}"
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// The fault's record before anything is done.
    pub fn planned_record(&self) -> FaultRecord {
        FaultRecord::planned(
            self.name,
            self.kind,
            self.selector.name(),
            self.planned,
            self.duration,
        )
    }

    /// Runs all six steps of `fault` and records them; the clean-up runs in any case.
    pub fn run(&self, fault: &mut dyn Fault) -> FaultRecord {
        self.run_after(fault, || ())
    }

    /// Like [`run`](Self::run), and calls `before_injecting` between setting up and injecting.
    pub(crate) fn run_after(&self, fault: &mut dyn Fault, before_injecting: impl FnOnce()) -> FaultRecord {
        let mut record = self.planned_record();
        // A closure, so that a failed step skips the later ones but not the clean-up.
        let steps = || {
            record.target = fault.set_up()?;
            before_injecting();
            record.requested = Some(self.now());
            tracing::info!(
                "fault `{}`: injecting {} into {}",
                self.name,
                self.kind,
                record.target
            );
            fault.inject()?;
            record.scope = fault.scope();
            let effect = record.effective.insert(fault.confirm_effect()?);
            tracing::info!("fault `{}` took effect: {}", self.name, effect.evidence);

            fault.recover()?;
            let healed = record.healed.insert(fault.confirm_recovery()?);
            tracing::info!("fault `{}` has ended: {}", self.name, healed.evidence);
            Ok(())
        };
        let step_error = steps().err().map(|FaultError(why)| why);
        let clean_up_error = fault.clean_up().err().map(|error| format!("clean-up: {error}"));
        record.aftermath = fault.aftermath();
        record.problem = step_error
            .into_iter()
            .chain(clean_up_error)
            .reduce(|first, then| format!("{first}; {then}"));
        record
    }
}

/// Sleeps until `due`. Returns false if `is_cancelled` returned true before then.
pub fn sleep_until(due: Instant, is_cancelled: &dyn Fn() -> bool) -> bool {
    while let Some(left) = due.checked_duration_since(Instant::now()) {
        if is_cancelled() {
            return false;
        }
        std::thread::sleep(left.min(CANCEL_INTERVAL));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Silent;
    use crate::selector::Pick;

    /// A fault that fails at a chosen step and remembers what was called.
    struct Script {
        fails_at: &'static str,
        called: Vec<&'static str>,
    }

    impl Script {
        fn step(&mut self, name: &'static str) -> Result<(), FaultError> {
            self.called.push(name);
            if self.fails_at == name {
                Err(FaultError(format!("{name} failed")))
            } else {
                Ok(())
            }
        }

        fn effect(&mut self, name: &'static str) -> Result<Effect, FaultError> {
            self.step(name).map(|()| Effect {
                at: TrialTime(1),
                evidence: name.into(),
            })
        }
    }

    impl Fault for Script {
        fn set_up(&mut self) -> Result<String, FaultError> {
            self.step("set_up").map(|()| "add-0/worker".into())
        }
        fn inject(&mut self) -> Result<(), FaultError> {
            self.step("inject")
        }
        fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
            self.effect("confirm_effect")
        }
        fn recover(&mut self) -> Result<(), FaultError> {
            self.step("recover")
        }
        fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
            self.effect("confirm_recovery")
        }
        fn clean_up(&mut self) -> Result<(), FaultError> {
            self.step("clean_up")
        }
    }

    const STEPS: [&str; 6] = [
        "set_up",
        "inject",
        "confirm_effect",
        "recover",
        "confirm_recovery",
        "clean_up",
    ];

    fn run(script: &mut Script) -> FaultRecord {
        let selector = Selector::among(vec!["store".into()], Pick::One);
        let mut injection = Injection::new("f", &selector, Duration::from_secs(1), &Silent(|| 7, || false));
        injection.planned = TrialTime(5);
        injection.run(script)
    }

    /// The six steps come in their order, and a fault that went well has no problem.
    #[test]
    fn all_six_steps_run_in_order() {
        let mut script = Script {
            fails_at: "",
            called: Vec::new(),
        };
        let record = run(&mut script);
        assert_eq!(script.called, STEPS);
        assert_eq!(record.problem, None);
        assert_eq!(record.role, "store");
        assert_eq!(
            (record.planned, record.requested),
            (TrialTime(5), Some(TrialTime(7)))
        );
        assert!(record.effective.is_some() && record.healed.is_some());
    }

    /// After a failed step the later ones are not recorded as done, the reason is kept, and the clean-up runs.
    #[test]
    fn a_failed_step_is_recorded_and_cleaned_up_after() {
        for (index, step) in STEPS.into_iter().enumerate() {
            let mut script = Script {
                fails_at: step,
                called: Vec::new(),
            };
            let record = run(&mut script);
            assert!(record.problem.is_some_and(|text| text.contains(step)), "{step}");
            assert_eq!(script.called.last(), Some(&"clean_up"));
            assert_eq!(record.effective.is_some(), index > 2, "{step}");
            assert_eq!(record.healed.is_some(), index > 4, "{step}");
        }
    }
}
