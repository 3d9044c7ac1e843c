//! The text of an answer, and its replacement if no queue accepts it.
//!
//! An answer contains operands, outcome and certificate of every task, so that it can be verified. For a long expression
//! with long numbers that may exceed the size of a message. A value without its proofs would be worthless, so such a
//! request ends in `answer_too_large`. A failure needs the proof of one task only, and keeps it.

use tally_model::{AnswerMessage, AnswerOutput, Failure, Outcome};

/// A size that every queue accepts, because a request may be this long.
const ALWAYS_ACCEPTED_BYTES: usize = 64 * 1024;
/// Initial capacity. With certificates most answers have some hundred bytes, and a buffer that starts small would be copied
/// several times.
const INITIAL_CAPACITY: usize = 1_000;

/// An answer that is not durable yet.
#[derive(Debug)]
pub(super) struct Answer {
    full: String,
    /// The shortened form, sent instead of the full one.
    short: Option<String>,
    /// Whether the full one has logs, which are dropped first if it is refused.
    has_logs: bool,
}

impl Answer {
    pub(super) fn of(answer: &AnswerMessage) -> Self {
        Self {
            full: to_json(answer),
            short: None,
            has_logs: answer
                .output
                .as_ref()
                .is_some_and(|output| !output.logs.is_empty()),
        }
    }

    /// The text to send now.
    pub(super) fn body(&self) -> &str {
        self.short.as_ref().unwrap_or(&self.full)
    }

    /// Handles a permanent refusal by the queue: drops the logs first, and then shortens the answer. Returns true if
    /// there is now a smaller form to send at once, and false if the send should be retried later.
    pub(super) fn shrink_after_refusal(&mut self) -> bool {
        if std::mem::take(&mut self.has_logs)
            && let Some(full) = without_logs(&self.full)
        {
            self.full = full;
            return true;
        }

        // If a small or already shortened answer is refused, size is not the cause, so the retry sends the full one.
        let may_be_too_large = self.short.is_none() && self.full.len() > ALWAYS_ACCEPTED_BYTES;
        self.short = if may_be_too_large {
            shortened_answer(&self.full)
        } else {
            None
        };
        self.short.is_some()
    }
}

fn without_logs(body: &str) -> Option<String> {
    let mut answer: AnswerMessage = serde_json::from_str(body).ok()?;
    answer.output.as_mut()?.logs.clear();
    // Omit an output that held nothing but logs.
    answer
        .output
        .take_if(|output| **output == AnswerOutput::default());
    Some(to_json(&answer))
}

/// The same answer in a shorter form; none if nothing can be left out.
fn shortened_answer(body: &str) -> Option<String> {
    let mut answer: AnswerMessage = serde_json::from_str(body).ok()?;
    let task_count = answer.tasks.len();
    match answer.outcome.value() {
        Ok(_) => {
            answer.detail = Some(format!(
                "the answer is {} bytes with the certificates of its {task_count} tasks, more than the queue of answers takes; \
                 send the expression in parts, or with shorter numbers",
                body.len()
            ));
            answer.outcome = Outcome::Error(Failure::AnswerTooLarge);
            answer.tasks.clear();
            answer.output = None;
        }
        Err(failure) => {
            let failed_index = answer
                .tasks
                .iter()
                .position(|task| task.outcome.value() == Err(failure));
            let failed_task = failed_index.map(|index| answer.tasks.swap_remove(index));
            answer.tasks = failed_task.into_iter().collect();
        }
    }

    (answer.tasks.len() < task_count).then(|| to_json(&answer))
}

fn to_json(answer: &AnswerMessage) -> String {
    let mut bytes = Vec::with_capacity(INITIAL_CAPACITY);
    let written = serde_json::to_writer(&mut bytes, answer);
    written
        .ok()
        .and_then(|()| String::from_utf8(bytes).ok())
        .unwrap_or_default()
}
