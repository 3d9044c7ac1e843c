//! The six steps of every fault (as in CockroachDB's failure-injection library), and the code that runs them.

use std::time::{Duration, Instant};

use tally_history::{Effect, FaultRecord};

/// The target of the fault.
pub trait Aim {
    /// The target's name in the ledger.
    fn name(&self) -> String;
}

/// Instances of the programs with these names, or what stands in front of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Programs(pub Vec<String>);

impl Aim for Programs {
    fn name(&self) -> String {
        self.0.join(", ")
    }
}

/// The description of a fault: its kind, target and duration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order<A = Programs> {
    /// Its name in the experiment.
    pub name: String,
    /// `kill`, `pause`, or another kind that the system under test supports.
    pub kind: String,
    /// The target of the fault.
    pub aim: A,
    /// The maximum number of victims.
    pub count: usize,
    /// How long it lasts; more than 0.
    pub duration: Duration,
    /// The seed for choosing victims.
    pub seed: u64,
}

/// Why a step failed; ends up in the ledger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FaultError(pub String);

impl From<String> for FaultError {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for FaultError {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// One fault, step by step. Every step may wait, but must have a timeout.
pub trait Fault {
    /// Chooses the victims and returns their names for the record.
    ///
    /// # Errors
    /// If nothing has that role.
    fn set_up(&mut self) -> Result<String, FaultError>;

    /// Injects the fault.
    ///
    /// # Errors
    /// If the injection could not be requested.
    fn inject(&mut self) -> Result<(), FaultError>;

    /// Confirms that the fault took effect.
    ///
    /// # Errors
    /// If no effect was seen in time.
    fn confirm_effect(&mut self) -> Result<Effect, FaultError>;

    /// Waits until it is over, or ends it.
    ///
    /// # Errors
    /// If it cannot be ended.
    fn recover(&mut self) -> Result<(), FaultError>;

    /// Confirms that the victims or their replacements serve again.
    ///
    /// # Errors
    /// If they do not serve again in time.
    fn confirm_recovery(&mut self) -> Result<Effect, FaultError>;

    /// Leaves nothing behind.
    ///
    /// # Errors
    /// If something is left.
    fn clean_up(&mut self) -> Result<(), FaultError>;
}

impl<F: Fault + ?Sized> Fault for Box<F> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        (**self).set_up()
    }
    fn inject(&mut self) -> Result<(), FaultError> {
        (**self).inject()
    }
    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        (**self).confirm_effect()
    }
    fn recover(&mut self) -> Result<(), FaultError> {
        (**self).recover()
    }
    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        (**self).confirm_recovery()
    }
    fn clean_up(&mut self) -> Result<(), FaultError> {
        (**self).clean_up()
    }
}

/// Runs all six steps and records them; the clean-up runs in any case. `now` returns nanoseconds since the start of the
/// trial.
pub fn play<A: Aim>(
    fault: &mut dyn Fault,
    order: &Order<A>,
    planned: u64,
    now: &dyn Fn() -> u64,
) -> FaultRecord {
    play_after(fault, order, planned, now, || ())
}

/// Like [`play`], and calls `wait` between setting up and injecting.
pub(crate) fn play_after<A: Aim>(
    fault: &mut dyn Fault,
    order: &Order<A>,
    planned: u64,
    now: &dyn Fn() -> u64,
    wait: impl FnOnce(),
) -> FaultRecord {
    let duration = order.duration.as_nanos() as u64;
    let mut record = FaultRecord::planned(&order.name, &order.kind, order.aim.name(), planned, duration);
    if let Err(problem) = steps(fault, &mut record, now, wait) {
        record.problem = Some(problem.0);
    }
    if let Err(problem) = fault.clean_up() {
        let before = record
            .problem
            .take()
            .map_or(String::new(), |text| format!("{text}; "));
        record.problem = Some(format!("{before}clean-up: {problem}"));
    }
    record
}

fn steps(
    fault: &mut dyn Fault,
    record: &mut FaultRecord,
    now: &dyn Fn() -> u64,
    wait: impl FnOnce(),
) -> Result<(), FaultError> {
    record.target = fault.set_up()?;
    wait();
    record.requested = Some(now());
    fault.inject()?;
    record.effective = Some(fault.confirm_effect()?);
    fault.recover()?;
    record.healed = Some(fault.confirm_recovery()?);
    Ok(())
}

/// The polling interval for conditions that send no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Repeats `seen` until it returns a result; `now` returns nanoseconds since the start of the trial.
///
/// # Errors
/// The last message of `seen`, if it returned no result within `limit`.
pub fn wait_until(
    limit: Duration,
    now: &dyn Fn() -> u64,
    mut seen: impl FnMut() -> Result<Option<String>, FaultError>,
) -> Result<Effect, FaultError> {
    let until = Instant::now() + limit;
    loop {
        let last = match seen() {
            Ok(Some(evidence)) => return Ok(Effect { at: now(), evidence }),
            Ok(None) => FaultError::from("nothing was seen"),
            Err(problem) => problem,
        };
        if Instant::now() >= until {
            return Err(FaultError(format!("not confirmed within {limit:?}: {last}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
                at: 1,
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

    fn order() -> Order {
        Order {
            name: "f".into(),
            kind: "kill".into(),
            aim: Programs(vec!["store".into()]),
            count: 1,
            duration: Duration::from_secs(1),
            seed: 0,
        }
    }

    /// The six steps come in their order, and a fault that went well has no problem.
    #[test]
    fn all_six_steps_are_played_in_order() {
        let mut script = Script {
            fails_at: "",
            called: Vec::new(),
        };
        let record = play(&mut script, &order(), 5, &|| 7);
        assert_eq!(script.called, STEPS);
        assert_eq!(record.problem, None);
        assert_eq!(record.role, "store");
        assert_eq!((record.planned, record.requested), (5, Some(7)));
        assert!(record.effective.is_some() && record.healed.is_some());
    }

    /// After a failed step the later ones are not recorded as done, the reason is kept, and the clean-up runs.
    #[test]
    fn a_failed_step_is_told_and_cleaned_up_after() {
        for (index, step) in STEPS.into_iter().enumerate() {
            let mut script = Script {
                fails_at: step,
                called: Vec::new(),
            };
            let record = play(&mut script, &order(), 0, &|| 0);
            assert!(record.problem.is_some_and(|text| text.contains(step)), "{step}");
            assert_eq!(script.called.last(), Some(&"clean_up"));
            assert_eq!(record.effective.is_some(), index > 2, "{step}");
            assert_eq!(record.healed.is_some(), index > 4, "{step}");
        }
    }
}
