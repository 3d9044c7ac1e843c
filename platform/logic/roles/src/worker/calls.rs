//! A worker's calls of users' functions, which its driver runs.

use tally_model::{Failure, Instant, Outcome, TaskId, TaskMessage};

use super::{TaskDurations, WorkerRole, to_control};
use crate::member::{Execution, MemberCommand};
use crate::packet::{Packet, TaskDone};

impl WorkerRole {
    /// Starts a call here and at the replicas. A replica that misses the packet runs the call when it is proposed.
    pub(super) fn start_call(&mut self, now: Instant, task: TaskMessage, out: &mut Vec<MemberCommand>) {
        self.announce_to_replicas(&task, out);
        out.push(MemberCommand::Call(task.job.clone()));
        self.calls.insert(task.job.task, (now, task));
    }

    /// Proposes a call that ran to its end, or reports one that exceeded its time limit. A call that could not be run
    /// here goes back to the scheduler.
    pub(super) fn on_called(
        &mut self,
        now: Instant,
        id: TaskId,
        execution: Option<Execution>,
        out: &mut Vec<MemberCommand>,
    ) {
        let Some((arrived, task)) = self.calls.remove(&id) else {
            return;
        };
        let Some(execution) = execution else {
            self.tasks_in_flight.remove(&id);
            out.push(to_control(Packet::Busy(id)));
            return;
        };

        let worked = execution.worked;
        let waited = now.since(arrived).saturating_sub(worked);
        if execution.is_out_of_time() {
            self.tasks_in_flight.remove(&id);
            out.push(to_control(Packet::Done(Box::new(TaskDone {
                job: task.job,
                outcome: Outcome::Error(Failure::Deadline),
                certificate: None,
                votes: 0,
                members: 0,
                worked,
                waited,
                output: execution.output,
            }))));
            return;
        }

        let durations = TaskDurations { waited, worked };
        self.compute_and_submit(
            now,
            task,
            Some(execution.outcome),
            execution.output,
            durations,
            out,
        );
    }
}
