//! Processor sharing: each running thread gets a share of the CPUs by its weight, and at most one whole CPU.
//!
//! There are no ticks. A virtual clock counts the CPU time of a thread that always runs. The end of a job is a fixed
//! value of that clock, however many threads come and go meanwhile.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use tally_model::{Instant, nanos};

/// CPU time is counted in these fractions of a nanosecond; 64 bits of them last for 200 days.
const UNITS_PER_NANO: u64 = 1_024;
/// The weight of a normal thread over a light one: roles request 100 millicores and workers 10 (deploy/base).
const NORMAL_THREAD_WEIGHT: u128 = 10;

/// The indices of the two classes of threads.
const NORMAL: usize = 0;
const LIGHT: usize = 1;

#[derive(Debug)]
struct JobQueue<J> {
    /// The end of the first job, as a value of [`Cpus::virtual_time`].
    end: u64,
    /// Jobs with the CPU time that they need.
    jobs: VecDeque<(u64, J)>,
}

/// The CPUs of one host, with all threads `T` that compute and their jobs `J`.
#[derive(Debug)]
pub(crate) struct Cpus<T, J> {
    count: u32,
    /// The time up to which `virtual_time` and `used` are computed.
    updated_at: Instant,
    /// The virtual clocks: the CPU time of a thread that has run since the beginning, for normal and for light threads.
    virtual_time: [u64; 2],
    /// The CPU time of all threads until `updated_at`.
    used: Duration,
    /// Whether a thread is light, which means that it has a tenth of the normal weight.
    is_light: fn(T) -> bool,
    queues: BTreeMap<T, JobQueue<J>>,
    /// For each class, when the running job of each thread ends, earliest first.
    ends: [BTreeSet<(u64, T)>; 2],
    /// Threads that spin until a point in time, however little CPU time they get.
    spinning: BTreeSet<T>,
}

impl<T: Copy + Ord, J> Cpus<T, J> {
    /// `count` idle CPUs; at least one.
    pub(crate) fn new(count: u32) -> Self {
        Self {
            count: count.max(1),
            updated_at: Instant::ZERO,
            virtual_time: [0; 2],
            used: Duration::ZERO,
            is_light: |_| false,
            queues: BTreeMap::new(),
            ends: Default::default(),
            spinning: BTreeSet::new(),
        }
    }

    /// Gives threads for which `is_light` is true a tenth of the weight of the others.
    pub(crate) fn with_light(self, is_light: fn(T) -> bool) -> Self {
        Self { is_light, ..self }
    }

    /// The index of the thread's class in `virtual_time` and `ends`.
    fn class(&self, thread: T) -> usize {
        if (self.is_light)(thread) { LIGHT } else { NORMAL }
    }

    /// The part of a CPU that a thread of each class gets, as numerator and denominator.
    fn shares(&self) -> [(u128, u128); 2] {
        let mut threads = self.ends.each_ref().map(|ends| ends.len() as u128);
        for thread in &self.spinning {
            threads[self.class(*thread)] += 1;
        }
        let [normal, light] = threads;
        let count = u128::from(self.count);
        let total_weight = NORMAL_THREAD_WEIGHT * normal + light;
        if normal + light <= count {
            [(1, 1); 2]
        } else if count * NORMAL_THREAD_WEIGHT >= total_weight {
            // A normal thread cannot use more than one CPU, so the light ones share the rest.
            [(1, 1), (count - normal, light)]
        } else {
            [
                (count * NORMAL_THREAD_WEIGHT, total_weight),
                (count, total_weight),
            ]
        }
    }

    /// The CPU time of all threads so far.
    pub(crate) fn cpu_time_used(&self, now: Instant) -> Duration {
        let threads = self.ends[NORMAL].len() + self.ends[LIGHT].len() + self.spinning.len();
        self.used + now.since(self.updated_at) * self.count.min(threads as u32)
    }

    fn advance_to(&mut self, now: Instant) {
        self.used = self.cpu_time_used(now);
        let passed = u128::from(nanos(now.since(self.updated_at))) * u128::from(UNITS_PER_NANO);
        for (class, (numerator, denominator)) in self.shares().into_iter().enumerate() {
            self.virtual_time[class] += (passed * numerator / denominator) as u64;
        }
        self.updated_at = now;
    }

    /// Appends a job that needs `cpu_time` to a thread's queue.
    pub(crate) fn add_job(&mut self, now: Instant, thread: T, cpu_time: Duration, job: J) {
        self.advance_to(now);
        let cpu_time = nanos(cpu_time).saturating_mul(UNITS_PER_NANO);
        if let Some(queue) = self.queues.get_mut(&thread) {
            queue.jobs.push_back((cpu_time, job));
            return;
        }
        let end = self.virtual_time[self.class(thread)].saturating_add(cpu_time);
        let jobs = VecDeque::from([(cpu_time, job)]);
        self.queues.insert(thread, JobQueue { end, jobs });
        self.ends[self.class(thread)].insert((end, thread));
    }

    /// Puts a job at the front of a thread's queue.
    pub(crate) fn preempt(&mut self, now: Instant, thread: T, cpu_time: Duration, job: J) {
        let Some(mut queue) = self.remove_queue(now, thread) else {
            self.add_job(now, thread, cpu_time, job);
            return;
        };
        // The interrupted job keeps its progress.
        if let Some((cpu_time_left, _)) = queue.jobs.front_mut() {
            *cpu_time_left = queue.end.saturating_sub(self.virtual_time[self.class(thread)]);
        }
        let cpu_time = nanos(cpu_time).saturating_mul(UNITS_PER_NANO);
        queue.jobs.push_front((cpu_time, job));
        queue.end = self.virtual_time[self.class(thread)].saturating_add(cpu_time);
        self.ends[self.class(thread)].insert((queue.end, thread));
        self.queues.insert(thread, queue);
    }

    fn remove_queue(&mut self, now: Instant, thread: T) -> Option<JobQueue<J>> {
        self.advance_to(now);
        let queue = self.queues.remove(&thread)?;
        self.ends[self.class(thread)].remove(&(queue.end, thread));
        Some(queue)
    }

    /// Removes a thread and all its jobs.
    pub(crate) fn remove_thread(&mut self, now: Instant, thread: T) {
        self.remove_queue(now, thread);
        self.spinning.remove(&thread);
    }

    /// A thread computes from now on until it is removed, without a job.
    pub(crate) fn spin(&mut self, now: Instant, thread: T) {
        self.advance_to(now);
        self.spinning.insert(thread);
    }

    /// When the next job ends, if no thread starts or stops before.
    pub(crate) fn next_job_end(&self) -> Option<Instant> {
        let nanos_left_by_class =
            self.shares()
                .into_iter()
                .enumerate()
                .filter_map(|(class, (numerator, denominator))| {
                    let (end, _) = self.ends[class].first()?;
                    let left = u128::from(end.saturating_sub(self.virtual_time[class])) * denominator;
                    Some(left.div_ceil(numerator * u128::from(UNITS_PER_NANO)))
                });
        Some(self.updated_at + Duration::from_nanos(nanos_left_by_class.min()? as u64))
    }

    /// Takes a job that is done, and begins the next of its thread.
    pub(crate) fn take_finished_job(&mut self, now: Instant) -> Option<J> {
        self.advance_to(now);
        let (_, thread) = *[NORMAL, LIGHT].into_iter().find_map(|class| {
            let earliest = self.ends[class].first();
            earliest.filter(|(end, _)| *end <= self.virtual_time[class])
        })?;
        let mut queue = self.remove_queue(now, thread)?;
        let done = queue.jobs.pop_front();
        if let Some((cpu_time, _)) = queue.jobs.front() {
            queue.end = self.virtual_time[self.class(thread)].saturating_add(*cpu_time);
            self.ends[self.class(thread)].insert((queue.end, thread));
            self.queues.insert(thread, queue);
        }
        done.map(|(_, job)| job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_used_is_that_of_the_jobs() {
        let mut cpus = Cpus::new(2);
        for thread in 0..4_u8 {
            cpus.add_job(at(5), thread, Duration::from_millis(10), ());
        }
        while let Some(end) = cpus.next_job_end() {
            cpus.take_finished_job(end);
        }
        assert_eq!(cpus.cpu_time_used(at(100)).as_millis(), 40);
    }

    const fn at(millis: u64) -> Instant {
        Instant::from_nanos(millis * 1_000_000)
    }

    /// The millisecond in which each job ends on `count` CPUs. A job is given as thread, start and length.
    fn ends(count: u32, jobs: &[(u8, u64, u64)]) -> Vec<(usize, u64)> {
        let mut cpus = Cpus::new(count);
        let mut ended = Vec::new();
        let mut arrivals = (0..).zip(jobs).peekable();
        loop {
            let next = cpus.next_job_end();
            if let Some((job, (thread, begins, cpu_time))) =
                arrivals.next_if(|(_, (_, begins, _))| next.is_none_or(|next| at(*begins) <= next))
            {
                cpus.add_job(at(*begins), *thread, Duration::from_millis(*cpu_time), job);
                continue;
            }
            let Some(now) = next else { return ended };
            while let Some(job) = cpus.take_finished_job(now) {
                ended.push((job, now.as_nanos().div_ceil(1_000_000)));
            }
        }
    }

    /// A single thread runs at full speed, three on two CPUs at two thirds, and a new thread slows the others from then
    /// on.
    #[test]
    fn threads_get_equal_shares_of_at_most_one_cpu() {
        assert_eq!(ends(2, &[(0, 5, 10), (1, 5, 10)]), [(0, 15), (1, 15)]);
        assert_eq!(
            ends(2, &[(0, 0, 10), (1, 0, 10), (2, 0, 20)]),
            [(0, 15), (1, 15), (2, 25)]
        );
        assert_eq!(ends(1, &[(0, 0, 10), (1, 5, 10)]), [(0, 15), (1, 20)]);
    }

    #[test]
    fn a_light_thread_gets_a_tenth_or_what_is_left() {
        for (count, end) in [(1, 11), (2, 1)] {
            let mut cpus = Cpus::new(count).with_light(|thread| thread == 1);
            cpus.spin(at(0), 0);
            cpus.add_job(at(0), 1, Duration::from_millis(1), ());
            assert_eq!(cpus.next_job_end(), Some(at(end)));
        }
    }

    /// A thread does one job after the other, however many CPUs there are.
    #[test]
    fn a_thread_does_one_job_after_the_other() {
        assert_eq!(
            ends(4, &[(0, 0, 10), (0, 0, 10), (1, 0, 5)]),
            [(2, 5), (0, 10), (1, 20)]
        );
    }

    /// A preempting job runs first, and the interrupted job keeps its progress.
    #[test]
    fn a_preempting_job_runs_first() {
        let mut cpus = Cpus::new(1);
        cpus.add_job(at(0), 0, Duration::from_millis(10), "long");
        cpus.preempt(at(4), 0, Duration::from_millis(3), "urgent");
        assert_eq!(cpus.next_job_end(), Some(at(7)));
        assert_eq!(cpus.take_finished_job(at(7)), Some("urgent"));
        assert_eq!(cpus.take_finished_job(at(12)), None);
        assert_eq!(cpus.take_finished_job(at(13)), Some("long"));
    }

    /// A spinning thread takes its share from the others until it ends; an ended thread takes nothing.
    #[test]
    fn spinning_threads_consume_their_share() {
        let mut cpus = Cpus::new(1);
        cpus.add_job(at(0), 0, Duration::from_millis(10), ());
        cpus.add_job(at(0), 1, Duration::from_millis(10), ());
        cpus.remove_thread(at(0), 1);
        cpus.spin(at(0), 2);
        assert_eq!(cpus.next_job_end(), Some(at(20)));
        cpus.remove_thread(at(10), 2);
        assert_eq!(cpus.next_job_end(), Some(at(15)));
    }
}
