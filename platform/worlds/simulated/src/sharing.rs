//! All processes on one host: threads with work compete for its CPUs.
//!
//! Only in a world with [`Costs::host`](crate::Costs::host); everywhere else state machines take no time.
//!
//! The model follows a cluster: at most six pods start at once, workers have a tenth of the CPU weight of other roles,
//! and start-ups outweigh both.

use std::time::Duration;

use tally_substrate::PodIndex;

use crate::pods::{PodCommand, PodEvent};
use crate::state::{Job, Thread};
use crate::world::World;
use crate::world_event::{WakeTarget, WorldEvent};

/// The CPU work of a pod's start is split into this many steps, so that concurrent starts interleave.
const STEPS_PER_START: u32 = 8;

impl World {
    /// The CPU time that the shared host has spent so far; none without one.
    pub fn cpu_time(&self) -> Option<Duration> {
        self.host.as_ref().map(|host| host.cpus.cpu_time_used(self.now))
    }

    /// Queues a job on a thread, at the CPU cost of one event.
    pub(crate) fn submit_job(&mut self, thread: Thread, job: Job) {
        let Some(host) = &mut self.host else { return };
        let cpu_time = host.costs.cpu_per_event;
        host.cpus.add_job(self.now, thread, cpu_time, job);
        self.schedule_cpu_wake();
    }

    /// Starts a pod as soon as a start slot is free.
    pub(crate) fn start_pod(&mut self, pod: PodIndex) {
        match &mut self.host {
            Some(host) => host.waiting.push_back(pod),
            None => self.schedule_pod_running(pod),
        }
        self.start_waiting_pods();
    }

    /// Frees the start slot of a pod that is now running or gone.
    pub(crate) fn release_start_slot(&mut self, pod: PodIndex) {
        let Some(host) = &mut self.host else { return };
        host.starting.remove(&pod);
        host.waiting.retain(|waiting| *waiting != pod);
        self.start_waiting_pods();
    }

    /// Removes the threads and jobs of a pod that is gone.
    pub(crate) fn remove_pod_threads(&mut self, pod: PodIndex) {
        self.remove_threads([Thread::Pod(pod), Thread::Spin(pod)]);
        self.release_start_slot(pod);
    }

    fn start_waiting_pods(&mut self) {
        while let Some(host) = &mut self.host
            && host.starting.len() < host.costs.max_concurrent_starts.max(1)
            && let Some(pod) = host.waiting.pop_front()
        {
            host.starting.insert(pod);
            self.continue_start(pod, STEPS_PER_START);
        }
        self.schedule_cpu_wake();
    }

    /// Gives the next of `steps_left` steps to all threads that start pods, unless the pod is gone.
    fn continue_start(&mut self, pod: PodIndex, steps_left: u32) {
        let Some(host) = self.host.as_mut().filter(|host| host.starting.contains(&pod)) else {
            return;
        };
        let starters = host.costs.pod_start_threads.max(1);
        let cpu_time = host.costs.pod_start / (starters * STEPS_PER_START);
        for number in 0..starters {
            // All threads have equal work and equal shares, so they finish together. Only the first reports the step
            // as done.
            let job = if number == 0 {
                Job::Start(pod, steps_left - 1)
            } else {
                Job::StartShare
            };
            host.cpus
                .add_job(self.now, Thread::Starter(number), cpu_time, job);
        }
    }

    fn schedule_pod_running(&mut self, pod: PodIndex) {
        self.event_queue
            .push(self.now + self.costs.pod_start, WorldEvent::PodRuns(pod));
    }

    /// A pod spends `cpu_time` on signing its messages before it does anything else.
    pub(crate) fn submit_signing_job(
        &mut self,
        pod: PodIndex,
        cpu_time: Duration,
        commands: Vec<PodCommand>,
        from_twin: bool,
    ) {
        let Some(host) = &mut self.host else { return };
        let job = Job::Signed(pod, commands, from_twin);
        host.cpus.preempt(self.now, Thread::Pod(pod), cpu_time, job);
        self.schedule_cpu_wake();
    }

    /// Starts or stops a pod's busy loop. The loop runs until a point in time, so a smaller share does not prolong it.
    pub(crate) fn set_spinning(&mut self, pod: PodIndex, spinning: bool) {
        let Some(host) = &mut self.host else { return };
        if spinning {
            host.cpus.spin(self.now, Thread::Spin(pod));
        } else {
            host.cpus.remove_thread(self.now, Thread::Spin(pod));
        }
        self.schedule_cpu_wake();
    }

    /// Removes threads and all their jobs.
    pub(crate) fn remove_threads(&mut self, threads: impl IntoIterator<Item = Thread>) {
        let Some(host) = &mut self.host else { return };
        for thread in threads {
            host.cpus.remove_thread(self.now, thread);
        }
        self.schedule_cpu_wake();
    }

    /// Schedules a wake-up for the end of the next job, unless one is due by then already.
    fn schedule_cpu_wake(&mut self) {
        let Some(host) = &mut self.host else { return };
        let Some(at) = host.cpus.next_job_end() else {
            return;
        };
        if host.wake_at.is_none_or(|armed| at < armed) {
            host.wake_at = Some(at);
            self.event_queue.push(at, WorldEvent::Wake(WakeTarget::Cpus));
        }
    }

    /// Handles the jobs that have finished.
    pub(crate) fn on_cpu_deadline(&mut self) {
        let now = self.now;
        // A wake-up for any other time than the scheduled one is stale.
        let Some(host) = self.host.as_mut().filter(|host| host.wake_at == Some(now)) else {
            return;
        };
        host.wake_at = None;
        while let Some(job) = self
            .host
            .as_mut()
            .and_then(|host| host.cpus.take_finished_job(now))
        {
            self.on_job_done(job);
        }
        self.schedule_cpu_wake();
    }

    fn on_job_done(&mut self, job: Job) {
        match job {
            Job::RoleEvent(event) if self.control.paused => {
                let generation = self.control.generation;
                self.control.held_events.push(WorldEvent::Role(generation, event));
            }
            Job::RoleEvent(event) => self.on_role_event(event),
            Job::Wake(role) => self.wake_role(role),
            Job::PodEvent(pod, PodEvent::Wake) => self.wake_pod(pod),
            Job::PodEvent(pod, event) => self.on_pod_event(pod, event),
            Job::Signed(pod, mut commands, from_twin) => {
                self.execute_pod_commands(pod, &mut commands, self.now, from_twin);
            }
            Job::Start(pod, 0) => self.schedule_pod_running(pod),
            Job::Start(pod, steps_left) => self.continue_start(pod, steps_left),
            Job::StartShare => {}
        }
    }
}
