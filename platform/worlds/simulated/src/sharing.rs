//! All processes on one host: threads with work compete for its CPUs.
//!
//! Only in a world with [`Costs::host`](crate::Costs::host); everywhere else state machines take no time.

use std::time::Duration;

use tally_substrate::PodIndex;

use crate::pods::{PodEvent, PodRequest};
use crate::state::{Job, Thread};
use crate::world::World;
use crate::world_event::{Station, WorldEvent};

/// The steps of a start. Pods that start together take turns, step by step.
const STEPS: u32 = 8;

impl World {
    /// Lets a thread do a job that takes as long as an event.
    pub(crate) fn compute(&mut self, thread: Thread, job: Job) {
        let Some(shared) = &mut self.shared else { return };
        let takes = shared.costs.event;
        shared.cpus.add(self.now, thread, takes, job);
        self.arm_processors();
    }

    /// Starts a pod as soon as it is its turn.
    pub(crate) fn start_pod(&mut self, pod: PodIndex) {
        match &mut self.shared {
            Some(shared) => shared.waiting.push_back(pod),
            None => self.comes_up(pod),
        }
        self.start_next();
    }

    /// A pod runs or is gone: another may start.
    pub(crate) fn started(&mut self, pod: PodIndex) {
        let Some(shared) = &mut self.shared else { return };
        shared.starting.remove(&pod);
        shared.waiting.retain(|waits| *waits != pod);
        self.start_next();
    }

    /// Removes the threads and jobs of a pod that is gone.
    pub(crate) fn stops_computing(&mut self, pod: PodIndex) {
        self.threads_end([Thread::Pod(pod), Thread::Spin(pod)]);
        self.started(pod);
    }

    fn start_next(&mut self) {
        while let Some(shared) = &mut self.shared
            && shared.starting.len() < shared.costs.starting.max(1)
            && let Some(pod) = shared.waiting.pop_front()
        {
            shared.starting.insert(pod);
            self.continue_start(pod, STEPS);
        }
        self.arm_processors();
    }

    /// Gives the next of `left` steps to all threads that start pods, unless the pod is gone.
    fn continue_start(&mut self, pod: PodIndex, left: u32) {
        let Some(shared) = self
            .shared
            .as_mut()
            .filter(|shared| shared.starting.contains(&pod))
        else {
            return;
        };
        let starters = shared.costs.starters.max(1);
        let takes = shared.costs.pod_start / (starters * STEPS);
        for number in 0..starters {
            // All have equal work and equal shares, so they end together.
            let job = if number == 0 {
                Job::Start(pod, left - 1)
            } else {
                Job::Nothing
            };
            shared.cpus.add(self.now, Thread::Starter(number), takes, job);
        }
    }

    fn comes_up(&mut self, pod: PodIndex) {
        self.agenda
            .push(self.now + self.costs.pod_start, WorldEvent::PodRuns(pod));
    }

    /// A pod spends `takes` on signing its messages before it does anything else.
    pub(crate) fn sign(&mut self, pod: PodIndex, takes: Duration, wishes: Vec<PodRequest>, of_twin: bool) {
        let Some(shared) = &mut self.shared else { return };
        let job = Job::Say(pod, wishes, of_twin);
        shared.cpus.interject(self.now, Thread::Pod(pod), takes, job);
        self.arm_processors();
    }

    /// Starts or stops a pod's busy loop. The loop runs until a point in time, so a smaller share does not prolong it.
    pub(crate) fn spins(&mut self, pod: PodIndex, spins: bool) {
        let Some(shared) = &mut self.shared else { return };
        if spins {
            shared.cpus.spin(self.now, Thread::Spin(pod));
        } else {
            shared.cpus.end(self.now, Thread::Spin(pod));
        }
        self.arm_processors();
    }

    /// Removes threads and all their jobs.
    pub(crate) fn threads_end(&mut self, threads: impl IntoIterator<Item = Thread>) {
        let Some(shared) = &mut self.shared else { return };
        for thread in threads {
            shared.cpus.end(self.now, thread);
        }
        self.arm_processors();
    }

    fn arm_processors(&mut self) {
        let Some(shared) = &mut self.shared else { return };
        let Some(at) = shared.cpus.next() else {
            return;
        };
        if shared.armed.is_none_or(|armed| at < armed) {
            shared.armed = Some(at);
            self.agenda.push(at, WorldEvent::Wake(Station::Cpus));
        }
    }

    /// Handles the jobs that have finished.
    pub(crate) fn computed(&mut self) {
        let now = self.now;
        let Some(shared) = self.shared.as_mut().filter(|shared| shared.armed == Some(now)) else {
            return;
        };
        shared.armed = None;
        while let Some(job) = self.shared.as_mut().and_then(|shared| shared.cpus.take(now)) {
            self.follow(job);
        }
        self.arm_processors();
    }

    fn follow(&mut self, job: Job) {
        match job {
            Job::Tell(event) if self.control.paused => {
                let life = self.control.life;
                self.control.held.push(WorldEvent::Role(life, event));
            }
            Job::Tell(event) => self.on_role_event(event),
            Job::Wake(role) => self.wake_role(role),
            Job::Turn(pod, PodEvent::Wake) => self.wake_pod(pod),
            Job::Turn(pod, event) => self.turned(pod, event),
            Job::Say(pod, mut wishes, of_twin) => self.grant(pod, &mut wishes, self.now, of_twin),
            Job::Start(pod, 0) => self.comes_up(pod),
            Job::Start(pod, left) => self.continue_start(pod, left),
            Job::Nothing => {}
        }
    }
}
