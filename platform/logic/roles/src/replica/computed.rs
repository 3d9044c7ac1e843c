//! The jobs that this replica has computed, or is computing.
//!
//! A job comes several times: in the REQUEST, in the PRE-PREPARE, again in every new view, and again if nobody answers.
//! Its service time is taken once. Otherwise jobs that take longer than the timeout of a view would keep the replicas
//! busy for ever.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tally_model::{Instant, Job};

/// Jobs remembered: far more than are in flight at a time.
const MAX_REMEMBERED_JOBS: usize = 1024;

/// The time at which each recent job is done.
#[derive(Debug)]
pub(super) struct Computed {
    done_at: BTreeMap<Job, Instant>,
    /// The keys of `done_at`, oldest first.
    order: VecDeque<Job>,
    /// When each slot is free again.
    busy_until: Vec<Instant>,
}

impl Computed {
    pub(super) fn new(slots: u32) -> Self {
        Self {
            done_at: BTreeMap::new(),
            order: VecDeque::new(),
            busy_until: vec![Instant::ZERO; slots as usize],
        }
    }

    /// Returns when all `jobs` are done; a new one occupies the next free slot for its service time.
    pub(super) fn schedule_all<'a>(
        &mut self,
        now: Instant,
        jobs: impl Iterator<Item = (&'a Job, Duration)>,
    ) -> Instant {
        jobs.map(|(job, service)| self.schedule(now, job, service))
            .max()
            .unwrap_or(now)
    }

    fn schedule(&mut self, now: Instant, job: &Job, service: Duration) -> Instant {
        if let Some(&done) = self.done_at.get(job) {
            return done;
        }
        let Some(slot_free_at) = self.busy_until.iter_mut().min() else {
            return now;
        };
        let done = now.max(*slot_free_at) + service;
        *slot_free_at = done;

        self.done_at.insert(job.clone(), done);
        self.order.push_back(job.clone());
        while self.order.len() > MAX_REMEMBERED_JOBS {
            if let Some(oldest) = self.order.pop_front() {
                self.done_at.remove(&oldest);
            }
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Operation, RequestId, TaskId};

    use super::*;

    fn job(left: u32) -> Job {
        Job {
            task: TaskId {
                request: RequestId(7),
                index: 0,
            },
            operation: Operation::Add,
            expression: None,
            left: left.to_string(),
            right: "1".to_owned(),
        }
    }

    /// A repeated job keeps its time; a new one comes after it, even with the same name.
    #[test]
    fn a_job_is_computed_once() {
        let mut computed = Computed::new(1);
        let mut at = |now, left| {
            let service = Duration::from_nanos(100);
            computed
                .schedule_all(Instant::from_nanos(now), std::iter::once((&job(left), service)))
                .as_nanos()
        };
        assert_eq!(
            [at(5, 1), at(50, 1), at(60, 2), at(500, 1), at(500, 3)],
            [105, 105, 205, 105, 600]
        );
    }

    #[test]
    fn slots_compute_at_the_same_time() {
        let mut computed = Computed::new(2);
        let done =
            [1, 2, 3].map(|left| computed.schedule(Instant::ZERO, &job(left), Duration::from_nanos(100)));
        assert_eq!(done, [100, 100, 200].map(Instant::from_nanos));
    }

    /// The number of remembered jobs is limited.
    #[test]
    fn old_jobs_are_forgotten() {
        let mut computed = Computed::new(1);
        for left in 0..=MAX_REMEMBERED_JOBS as u32 {
            computed.schedule(Instant::ZERO, &job(left), Duration::ZERO);
        }
        assert_eq!(
            (computed.done_at.len(), computed.order.len()),
            (MAX_REMEMBERED_JOBS, MAX_REMEMBERED_JOBS)
        );
        assert!(!computed.done_at.contains_key(&job(0)));
    }
}
