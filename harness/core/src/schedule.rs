//! The faults of a plan, and their injection: each at its time, on its own thread.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tally_history::{FaultRecord, TrialTime};

use crate::capability::Capabilities;
use crate::context::Context;
use crate::fault::FaultError;
use crate::injection::{Injection, sleep_until};
use crate::kind::FaultKind;
use crate::selector::Selector;
use crate::{roles, successor};

/// A phase of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Load, not measured.
    Warmup,
    /// Load and faults, measured.
    Measure,
    /// No new requests.
    Drain,
}

/// A fault of a plan. Times are nanoseconds since the start of the trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultSpec {
    /// Its name; for a repeated fault with the number of the occurrence: `crash#2`.
    pub name: String,
    /// What it does.
    pub kind: FaultKind,
    /// Its victims.
    #[serde(flatten)]
    pub selector: Selector,
    /// The schedule that drew it. Faults of one schedule are never active at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// When it is injected.
    pub start: u64,
    /// When it ends.
    pub end: u64,
    /// The phase in which it starts.
    pub phase: Phase,
    /// The seed for choosing victims.
    #[serde(rename = "choice")]
    pub seed: u64,
}

impl FaultSpec {
    /// Whether this is an occurrence of the fault `name` of the experiment file, as `crash#2` is of `crash`.
    pub fn is_occurrence_of(&self, name: &str) -> bool {
        self.name.split('#').next() == Some(name)
    }

    /// What its fault is built with.
    pub fn injection<'a>(&'a self, cx: &'a dyn Context) -> Injection<'a> {
        let duration = Duration::from_nanos(self.end - self.start);
        let mut injection = Injection::new(&self.name, &self.selector, duration, cx);
        injection.kind = self.kind.info().stored_name;
        injection.planned = TrialTime(self.start);
        injection.seed = self.seed;
        injection
    }

    /// Whether it may begin while the faults `active` have not ended.
    ///
    /// # Errors
    /// If an active fault belongs to the same schedule: both together could be more than the system has to tolerate.
    pub fn may_begin<'a>(&self, mut active: impl Iterator<Item = &'a Self>) -> Result<(), FaultError> {
        match active.find(|other| self.schedule.is_some() && other.schedule == self.schedule) {
            Some(other) => Err(FaultError(format!(
                "left out, because `{}` of its schedule was not over yet; lengthen `every`",
                other.name
            ))),
            None => Ok(()),
        }
    }
}

/// A barrier that lets simultaneous faults all choose their victims before the first is injected, because that one may kill a
/// process which the others must query. Dropping this waits at the barrier, so a fault that fails early does not block the
/// others.
struct Rendezvous(Arc<Barrier>);

impl Drop for Rendezvous {
    fn drop(&mut self) {
        self.0.wait();
    }
}

/// Injects all faults into a deployment, in a trial that began at `start`, and returns their records in the given order.
/// `on_record` gets each as soon as its fault is over. A cancelled trial begins no further faults.
pub fn run_faults(
    faults: &[FaultSpec],
    capabilities: &Capabilities<'_>,
    start: Instant,
    cx: &dyn Context,
    on_record: &(dyn Fn(&FaultRecord) + Sync),
) -> Vec<FaultRecord> {
    let mut by_time: Vec<(usize, &FaultSpec)> = faults.iter().enumerate().collect();
    by_time.sort_by_key(|(_, spec)| spec.start);
    let is_over: &Vec<_> = &faults.iter().map(|_| AtomicBool::new(false)).collect();

    std::thread::scope(|scope| {
        let mut threads: Vec<(usize, ScopedJoinHandle<'_, FaultRecord>)> = Vec::new();
        for simultaneous in by_time.chunk_by(|(_, one), (_, other)| one.start == other.start) {
            let (_, first) = simultaneous[0];
            let due = start + Duration::from_nanos(first.start);
            // `sleep_until` does not check for cancellation if the fault is already due.
            if !sleep_until(due, &|| cx.is_cancelled()) || cx.is_cancelled() {
                break;
            }
            let barrier = Arc::new(Barrier::new(simultaneous.len()));
            for &(index, spec) in simultaneous {
                let active = threads.iter().filter(|(_, thread)| !thread.is_finished());
                let allowed = spec.may_begin(active.map(|(index, _)| &faults[*index]));
                let rendezvous = Rendezvous(Arc::clone(&barrier));
                let run = move || {
                    let are_earlier_over = || {
                        faults.iter().zip(is_over).all(|(other, is_over)| {
                            other.start >= spec.start || is_over.load(Ordering::Acquire)
                        })
                    };
                    let record = run_one(spec, capabilities, cx, allowed, rendezvous, &are_earlier_over);
                    is_over[index].store(true, Ordering::Release);
                    on_record(&record);
                    record
                };
                threads.push((index, scope.spawn(run)));
            }
        }
        threads.sort_by_key(|(index, _)| *index);
        let joined = threads.into_iter().map(|(_, thread)| thread.join());
        // A fault whose thread panicked has no record. The runner passes no trial with fewer records than planned faults.
        joined.filter_map(Result::ok).collect()
    })
}

/// Chooses the victims of one fault and runs it. A fault that cannot begin still gets a record, which says why.
/// `allowed` is the result of [`FaultSpec::may_begin`].
fn run_one(
    spec: &FaultSpec,
    capabilities: &Capabilities<'_>,
    cx: &dyn Context,
    mut allowed: Result<(), FaultError>,
    rendezvous: Rendezvous,
    are_earlier_over: &dyn Fn() -> bool,
) -> FaultRecord {
    let mut injection = spec.injection(cx);
    let mut rendezvous = Some(rendezvous);
    let mut nodes = Vec::new();
    match &capabilities.role_source {
        // The fault is aimed at the next holder of a role, such as the leader that is about to be elected.
        Some(source) if spec.selector.successor_within.is_some() => {
            // Passes the barrier now, so that simultaneous faults do not wait for the successor too.
            drop(rendezvous.take());
            allowed = allowed.and_then(|()| {
                nodes = successor::wait(injection, &**source, are_earlier_over)?;
                injection.planned = injection.now();
                Ok(())
            });
        }
        Some(source) => nodes = source.roles(&spec.selector),
        None => {}
    }

    let victims = roles::resolve(&spec.selector, &nodes, spec.seed);
    let built = allowed.and_then(|()| {
        injection.selector = victims.as_ref().map_err(Clone::clone)?;
        spec.kind.build(capabilities, injection)
    });
    let mut record = match built {
        // Dropping the rendezvous waits until the simultaneous faults have chosen their victims too.
        Ok(mut fault) => injection.run_after(&mut *fault, || {
            drop(rendezvous);
            cx.fault_begins(&spec.name);
        }),
        Err(FaultError(why)) => FaultRecord {
            problem: Some(why),
            ..injection.planned_record()
        },
    };
    record.aftermath.one_way = spec.kind.is_one_way();
    roles::annotate(&mut record, &spec.selector, &nodes);
    if let Some(role) = capabilities.role_name_of {
        record.role = role(&spec.selector);
    }
    if let Some(problem) = &record.problem {
        let problem = &*tally_secrets::mask(problem);
        tracing::info!(fault = record.name, problem, "a fault was not confirmed");
    }
    record
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use tally_history::Effect;

    use super::*;
    use crate::{Built, Capability, Fault, FaultAction, KindInfo, Silent};

    /// A fault whose injection fails with the number of faults set up so far.
    #[derive(Clone, Default)]
    struct Counting(Arc<AtomicUsize>);

    impl FaultAction for Counting {
        fn info(&self) -> KindInfo {
            KindInfo::new("counting", Capability::Host, "")
        }

        fn build<'a>(&self, _: &'a Capabilities<'_>, _: Injection<'a>) -> Built<'a> {
            Ok(Box::new(self.clone()))
        }
    }

    impl Fault for Counting {
        fn set_up(&mut self) -> Result<String, FaultError> {
            Ok(self.0.fetch_add(1, Ordering::SeqCst).to_string())
        }
        fn inject(&mut self) -> Result<(), FaultError> {
            Err(FaultError(format!("{} set up", self.0.load(Ordering::SeqCst))))
        }
        fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
            Err("not injected".into())
        }
        fn recover(&mut self) -> Result<(), FaultError> {
            Ok(())
        }
        fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
            self.confirm_effect()
        }
        fn clean_up(&mut self) -> Result<(), FaultError> {
            Ok(())
        }
    }

    /// Runs simultaneous faults, each given by name and schedule, and returns their errors.
    fn errors<const N: usize>(faults: [(&str, Option<&str>); N]) -> Vec<String> {
        let kind = FaultKind::new(Counting::default(), "counting".into());
        let faults = faults.map(|(name, schedule)| FaultSpec {
            name: name.to_owned(),
            kind: kind.clone(),
            selector: Selector::default(),
            schedule: schedule.map(str::to_owned),
            start: 0,
            end: 0,
            phase: Phase::Measure,
            seed: 0,
        });
        let (nothing, cx) = (Capabilities::default(), Silent(|| 0, || false));
        let records = run_faults(&faults, &nothing, Instant::now(), &cx, &|_| ());
        records.into_iter().filter_map(|record| record.problem).collect()
    }

    #[test]
    fn faults_of_one_moment_are_all_set_up_before_the_first_is_injected() {
        assert_eq!(errors([("a", None); 8]), ["8 set up"; 8]);
    }

    /// While a fault is on, the next of its schedule is left out and says why; one of no schedule begins.
    #[test]
    fn a_schedule_has_one_fault_at_a_time() {
        let errors = errors([("a", Some("s")), ("b", Some("s")), ("c", None)]);
        assert_eq!([&errors[0], &errors[2]], ["2 set up"; 2]);
        assert!(errors[1].contains("`a` of its schedule"), "{errors:?}");
    }
}
