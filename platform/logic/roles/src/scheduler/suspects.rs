//! Requests in the dead-letter queue: finds out whether they made their receivers crash.
//!
//! A queue counts receives without a delete, whatever the reason. A control plane that was killed five times leaves the same
//! count as a request that crashed it five times. So a request in the dead-letter queue is only suspected, and gets a test run:
//! the scheduler stores that the run begins, and then computes the whole request at once, by itself, with nothing else in
//! between. A request that passes is then computed normally, and its receives do not count any more. A request whose test runs
//! crashed as many schedulers in a row as a queue allows receives is given up.

use std::collections::VecDeque;

use tally_model::{
    CertifiedTask, Dispatch, Failure, Instant, Layer, Observation, Outcome, Precondition, Put, QueueName,
    Receipt, RequestId, RequestMessage, SetId, Step,
};

use super::answer::Answer;
use super::receipts::Receipts;
use super::requests::{Admitted, Held, Progress, Requests};
use super::{Command, RECEIVE_LIMIT, Scheduler};
use crate::port::{PortCommand, PortError};

/// Prefix of the keys that count the test runs that began and did not end, by request.
const TEST_RUN_PREFIX: &str = "hearing/";

/// A set without members, for results that are not certified.
const PLACEHOLDER_SET: SetId = SetId {
    layer: Layer::Add,
    number: 0,
};

#[derive(Debug)]
struct Suspect {
    message: RequestMessage,
    receipts: Receipts,
    /// Test runs that did not end, including the next one.
    attempts: u32,
    /// The store failed while `attempts` was written, so the write may have succeeded.
    write_indeterminate: bool,
}

/// Suspected requests. They are tested one at a time.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    waiting: VecDeque<Suspect>,
    /// The suspect whose test run is being recorded, with the token of the write.
    recording: Option<(u64, Suspect)>,
}

impl Suspects {
    /// How many more suspects may wait.
    pub(super) fn room(&self) -> usize {
        RECEIVE_LIMIT.saturating_sub(self.waiting.len())
    }

    pub(super) fn is_test_run_write(&self, token: u64) -> bool {
        self.recording
            .as_ref()
            .is_some_and(|(recording, _)| *recording == token)
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Suspect> {
        let recording = self.recording.as_mut().map(|(_, suspect)| suspect);
        recording.into_iter().chain(&mut self.waiting)
    }

    /// Returns the receipts whose lease ends by `expiring_by`, and records `new_lease_end` for them.
    pub(super) fn renew_leases(&mut self, expiring_by: Instant, new_lease_end: Instant) -> Vec<Receipt> {
        self.all_mut()
            .flat_map(|suspect| suspect.receipts.renew_leases(expiring_by, new_lease_end))
            .collect()
    }
}

impl Scheduler {
    /// A request was received too often. If it is pending or answered, it needs no test run.
    pub(super) fn on_dead_request(
        &mut self,
        now: Instant,
        message: RequestMessage,
        receipt: Receipt,
        out: &mut Vec<Command>,
    ) {
        let receipts = Receipts::of(receipt, now + self.config.timing.visibility);
        if self.requests.knows(&message) {
            self.admit_dead_letter(message, receipts, out);
            return;
        }

        let existing = self
            .suspects
            .all_mut()
            .find(|suspect| suspect.message.id == message.id);
        match existing {
            Some(suspect) => suspect.receipts.add(receipts),
            None => self.suspects.waiting.push_back(Suspect {
                message,
                receipts,
                attempts: 1,
                write_indeterminate: false,
            }),
        }
        self.begin_next_test_run(out);
    }

    /// Accepts a request whose message is in the dead-letter queue. Returns its id if it is new.
    fn admit_dead_letter(
        &mut self,
        message: RequestMessage,
        receipts: Receipts,
        out: &mut Vec<Command>,
    ) -> Option<RequestId> {
        let held = Held {
            inbound: Receipts::default(),
            dead: receipts.clone(),
        };
        match self.requests.admit(message, held) {
            Admitted::New(id) => return Some(id),
            Admitted::Duplicate => {}
            Admitted::Finished => receipts.delete(QueueName::Dead, out),
        }
        None
    }

    /// Begins the next test run if there is room for the request's tasks.
    pub(super) fn begin_next_test_run(&mut self, out: &mut Vec<Command>) {
        let was_full = self.suspects.room() == 0;
        if self.suspects.recording.is_none()
            && self.requests.room() > 0
            && let Some(suspect) = self.suspects.waiting.pop_front()
        {
            self.record_test_run(suspect, Precondition::Absent, out);
            if was_full {
                self.receive_dead_letters(out);
            }
        }
    }

    fn record_test_run(&mut self, suspect: Suspect, when: Precondition, out: &mut Vec<Command>) {
        let token = self.new_token();
        out.push(Command::Port(PortCommand::Put {
            token,
            key: key_of_test_run(suspect.message.id),
            value: suspect.attempts.to_string(),
            when,
        }));
        self.suspects.recording = Some((token, suspect));
    }

    /// Handles the result of recording the test run.
    pub(super) fn on_test_run_recorded(
        &mut self,
        now: Instant,
        result: Result<Put, PortError>,
        out: &mut Vec<Command>,
    ) {
        let Some((_, mut suspect)) = self.suspects.recording.take() else {
            return;
        };
        let result = match result {
            // The earlier write succeeded although the store reported a failure; it is not another test run.
            Ok(Put::Refused(Some(earlier)))
                if suspect.write_indeterminate && earlier.value == suspect.attempts.to_string() =>
            {
                Ok(Put::Written(earlier.version))
            }
            result => result,
        };

        match result {
            Ok(Put::Written(_)) => {
                // The test is whether this returns. If it crashes the process, the record stays and counts the crash.
                dry_run(self.config.dispatch, now, &suspect.message);
                self.delete_test_run_record(suspect.message.id, out);
                if let Some(id) = self.admit_dead_letter(suspect.message, suspect.receipts, out) {
                    self.advance_request(now, id, out);
                }
            }
            // A record exists, so earlier test runs began and never ended.
            Ok(Put::Refused(Some(earlier))) => {
                let crashes = earlier.value.parse().unwrap_or(0_u32);
                if crashes < self.config.limits.receives.max(1) {
                    suspect.attempts = crashes + 1;
                    self.record_test_run(suspect, Precondition::Version(earlier.version), out);
                    return;
                }
                self.give_up(now, suspect, crashes, out);
            }
            // The record was deleted in the meantime, so the count starts again.
            Ok(Put::Refused(None)) => {
                suspect.attempts = 1;
                self.record_test_run(suspect, Precondition::Absent, out);
                return;
            }
            Err(_) => {
                suspect.write_indeterminate = true;
                self.suspects.waiting.push_front(suspect);
                self.retry_later(now);
                return;
            }
        }

        self.begin_next_test_run(out);
    }

    /// Ends a request with a named failure, so that its client gets an outcome. Its message and the record of its test runs
    /// are deleted when that is durable.
    fn give_up(&mut self, now: Instant, suspect: Suspect, crashes: u32, out: &mut Vec<Command>) {
        let Some(id) = self.admit_dead_letter(suspect.message, suspect.receipts, out) else {
            return;
        };
        let outcome = Outcome::Error(Failure::DeadLettered);
        let detail = format!("{crashes} schedulers in a row ended while they worked on nothing else");
        if self.requests.force_outcome(id, outcome, &detail) {
            out.push(Command::Observe(
                Observation::new(now, Step::DeadLettered).with_request(id),
            ));
            self.advance_request(now, id, out);
        }
    }

    pub(super) fn delete_test_run_record(&mut self, id: RequestId, out: &mut Vec<Command>) {
        let token = self.new_token();
        out.push(Command::Port(PortCommand::DeleteKey {
            token,
            key: key_of_test_run(id),
            when: Precondition::Any,
        }));
    }
}

fn key_of_test_run(id: RequestId) -> String {
    format!("{TEST_RUN_PREFIX}{id}")
}

/// Computes the whole request at once and serialises its answer, since either step may be what crashes a scheduler.
fn dry_run(dispatch: Dispatch, now: Instant, message: &RequestMessage) -> Option<Answer> {
    let mut requests = Requests::new(dispatch);
    requests.admit(message.clone(), Held::default());
    loop {
        let tasks = match requests.advance(now, message.id) {
            Progress::Ready(tasks) => tasks,
            Progress::Answered(answer) => return Some(Answer::of(&answer)),
            Progress::Waiting => return None,
        };
        for task in tasks {
            let certified = CertifiedTask {
                outcome: tally_expression::compute(&task.job),
                job: task.job,
                set: PLACEHOLDER_SET,
                certificate: None,
                fallback: false,
                ready: now,
                dispatched: now,
                done: now,
            };
            requests.fold_result(certified.job.task, certified, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_run_goes_as_far_as_the_text_of_the_answer() {
        let message = RequestMessage {
            id: RequestId(1),
            expression: "(1000+1)*777".into(),
            accepted: Instant::ZERO,
            work_key: 0,
            tag: None,
            functions: Default::default(),
            http: None,
        };
        let answer = dry_run(Dispatch::Whole, Instant::ZERO, &message).unwrap();
        assert!(answer.body().contains("777777"), "{}", answer.body());
    }
}
