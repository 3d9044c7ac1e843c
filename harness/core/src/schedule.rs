//! Injects the faults of a trial, each at its time on its own thread.

use std::sync::{Arc, Barrier};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use tally_history::FaultRecord;

use crate::fault::{Aim, Fault, Order, Programs, play_after};

/// How often a waiting fault checks whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// An order and its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned<A = Programs> {
    /// The fault to inject.
    pub order: Order<A>,
    /// Nanoseconds since the trial began.
    pub at: u64,
    /// The fault's schedule, if any. Faults of one schedule are never active at the same time.
    pub schedule: Option<String>,
}

impl<A> Planned<A> {
    /// Whether it may begin while the faults `open` are not healed.
    ///
    /// # Errors
    /// If one of them is of its schedule: both together could be more than the system has to tolerate.
    pub fn may_begin<'a>(
        &'a self,
        mut open: impl Iterator<Item = &'a Self>,
    ) -> Result<(), crate::FaultError> {
        match open.find(|other| self.schedule.is_some() && other.schedule == self.schedule) {
            Some(other) => Err(crate::FaultError(format!(
                "left out, because `{}` of its schedule was not over yet; lengthen `every`",
                other.order.name
            ))),
            None => Ok(()),
        }
    }
}

/// Sleeps until `due`. Returns false if `called_off` returned true before then.
pub fn sleep_until(due: Instant, called_off: &dyn Fn() -> bool) -> bool {
    while let Some(left) = due.checked_duration_since(Instant::now()) {
        if called_off() {
            return false;
        }
        std::thread::sleep(left.min(POLL_INTERVAL));
    }
    true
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

/// Injects all faults and returns their records in the given order. A cancelled trial begins no further ones.
pub fn run<'f, A: Aim + Clone + Sync, F: Fault + 'f>(
    faults: &[Planned<A>],
    start: Instant,
    called_off: &(dyn Fn() -> bool + Sync),
    now: &(dyn Fn() -> u64 + Sync),
    make: &(dyn Fn(Order<A>) -> Result<F, crate::FaultError> + Sync),
    tell: &(dyn Fn(&FaultRecord) + Sync),
) -> Vec<FaultRecord> {
    let mut turns: Vec<(usize, &Planned<A>)> = faults.iter().enumerate().collect();
    turns.sort_by_key(|(_, planned)| planned.at);
    std::thread::scope(|scope| {
        let mut begun: Vec<(usize, ScopedJoinHandle<'_, FaultRecord>)> = Vec::new();
        for moment in turns.chunk_by(|(_, one), (_, other)| one.at == other.at) {
            if !sleep_until(start + Duration::from_nanos(moment[0].1.at), called_off) {
                break;
            }
            let barrier = Arc::new(Barrier::new(moment.len()));
            for &(place, planned) in moment {
                let open = begun.iter().filter(|(_, thread)| !thread.is_finished());
                let may = planned.may_begin(open.map(|(place, _)| &faults[*place]));
                let others = Rendezvous(Arc::clone(&barrier));
                let play = move || {
                    let made = may.and_then(|()| make(planned.order.clone()));
                    let record = one(planned, now, made, others);
                    tell(&record);
                    record
                };
                begun.push((place, scope.spawn(play)));
            }
        }
        let ended = begun.into_iter();
        let mut records: Vec<_> = ended
            .filter_map(|(place, thread)| Some((place, thread.join().ok()?)))
            .collect();
        records.sort_by_key(|(place, _)| *place);
        records.into_iter().map(|(_, record)| record).collect()
    })
}

fn one<A: Aim>(
    planned: &Planned<A>,
    now: &(dyn Fn() -> u64 + Sync),
    made: Result<impl Fault, crate::FaultError>,
    others: Rendezvous,
) -> FaultRecord {
    match made {
        Ok(mut fault) => play_after(&mut fault, &planned.order, planned.at, &|| now(), || drop(others)),
        Err(problem) => {
            let Order {
                name,
                kind,
                aim,
                duration,
                ..
            } = &planned.order;
            let duration = duration.as_nanos() as u64;
            FaultRecord {
                problem: Some(problem.0),
                ..FaultRecord::planned(name, kind, aim.name(), planned.at, duration)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tally_history::Effect;

    use super::*;
    use crate::FaultError;

    /// A fault whose injection fails with the number of faults set up so far.
    struct Counting<'a>(&'a AtomicUsize);

    impl Fault for Counting<'_> {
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

    /// Runs simultaneous faults, each given by name and schedule, and returns their results.
    fn told<const N: usize>(faults: [(&str, Option<&str>); N]) -> Vec<String> {
        let faults = faults.map(|(name, schedule)| Planned {
            order: Order {
                name: name.to_owned(),
                kind: "kill".to_owned(),
                aim: Programs(Vec::new()),
                count: 1,
                duration: Duration::ZERO,
                seed: 0,
            },
            at: 0,
            schedule: schedule.map(str::to_owned),
        });
        let set_up = AtomicUsize::new(0);
        let make = |_| Ok(Counting(&set_up));
        let records = run(&faults, Instant::now(), &|| false, &|| 0, &make, &|_| ());
        records.into_iter().filter_map(|record| record.problem).collect()
    }

    #[test]
    fn faults_of_one_moment_are_all_set_up_before_the_first_is_injected() {
        assert_eq!(told([("a", None); 8]), ["8 set up"; 8]);
    }

    /// While a fault is on, the next of its schedule is left out and says why; one of no schedule begins.
    #[test]
    fn a_schedule_has_one_fault_at_a_time() {
        let told = told([("a", Some("s")), ("b", Some("s")), ("c", None)]);
        assert_eq!([&told[0], &told[2]], ["2 set up"; 2]);
        assert!(told[1].contains("`a` of its schedule"), "{told:?}");
    }
}
