//! Tests of answers that are larger than a message, against a queue that takes a mebibyte, as SQS does.

use tally_model::{AnswerMessage, Failure, Layer, Operation, Outcome};

use super::bench::{Bench, deleted};
use super::*;

/// The size limit of a message, in bytes.
const LIMIT: usize = 1 << 20;

/// A fraction of the maximum length, plus one term per operation: every task carries the fraction twice.
fn long(operations: usize) -> String {
    format!("{}/1{}", "9".repeat(1_230), "0".repeat(1_229)) + &"+1".repeat(operations - 1)
}

fn bench() -> Bench {
    let mut bench = Bench::new(|_| {});
    for layer in Layer::OPERATORS {
        bench.set(layer, 0, SetState::Ready);
    }
    bench
}

/// Answers every task and every send: a send is confirmed if the queue `takes` the bodies, and refused permanently otherwise.
/// Returns the outbound sends, each with whether it was taken, and the other commands.
fn run(
    bench: &mut Bench,
    takes: impl Fn(QueueName, &str) -> bool,
) -> (Vec<(AnswerMessage, bool)>, Vec<Command>) {
    let (mut answers, mut rest) = (Vec::new(), Vec::new());
    loop {
        let commands = bench.take();
        if commands.is_empty() {
            return (answers, rest);
        }
        for command in commands {
            match command {
                Command::Port(PortCommand::Send { token, queue, bodies }) => {
                    let taken = bodies.iter().all(|body| takes(queue, body));
                    let refusal = PortError {
                        transient: false,
                        message: "not this".into(),
                    };
                    bench.port(PortEvent::Sent(token, taken.then_some(()).ok_or(refusal)));
                    for body in bodies {
                        if queue == QueueName::Outbound {
                            answers.push((serde_json::from_str(&body).unwrap(), taken));
                        } else if taken {
                            bench.deliver(queue, body);
                        }
                    }
                }
                Command::Send {
                    to,
                    packet: Packet::Assign(task),
                } => {
                    let outcome = tally_expression::compute(&task.job);
                    bench.answered(to, task, outcome);
                }
                other => rest.push(other),
            }
        }
    }
}

fn within(limit: usize) -> impl Fn(QueueName, &str) -> bool {
    move |_, body| body.len() <= limit
}

/// A value is not sent without the certificates of its tasks. If they do not fit, the request ends once in a failure that says
/// so, and is forgotten. An answer that fits is sent whole, however many tasks it has.
#[test]
fn an_answer_larger_than_a_message_is_a_named_failure() {
    let many = "1".to_owned() + &"+1".repeat(2_000);
    for (expression, tasks, fits) in [
        (long(190), 190, true),
        (long(240), 240, false),
        (many, 2_000, true),
    ] {
        let mut bench = bench();
        let inbound = bench.request(1, &expression);
        let (answers, rest) = run(&mut bench, within(LIMIT));
        let taken: Vec<&AnswerMessage> = answers
            .iter()
            .filter(|(_, taken)| *taken)
            .map(|(a, _)| a)
            .collect();
        assert_eq!((taken.len(), answers.len()), (1, if fits { 1 } else { 2 }));
        let whole = matches!(taken[0].outcome, Outcome::Value(_));
        assert_eq!(
            (whole, taken[0].tasks.len()),
            (fits, if fits { tasks } else { 0 })
        );
        if !fits {
            assert_eq!(taken[0].outcome, Outcome::Error(Failure::AnswerTooLarge));
            let detail = taken[0].detail.clone().unwrap();
            assert!(
                detail.contains("its 240 tasks") && detail.contains("in parts"),
                "{detail}"
            );
        }
        assert_eq!(deleted(&rest, QueueName::Inbound), [inbound]);
        bench.advance(Duration::from_mins(1));
        assert!(run(&mut bench, within(LIMIT)).0.is_empty());
        assert_eq!(bench.scheduler.pending(), 0);
    }
}

/// A failure is proved by the task that failed, so it keeps its name and that task.
#[test]
fn a_failure_keeps_the_task_that_failed() {
    let mut bench = bench();
    bench.request(1, &format!("({})/(2-2)", long(240)));
    let (answers, _) = run(&mut bench, within(LIMIT));
    let (answer, taken) = answers.last().unwrap();
    assert!(*taken);
    assert_eq!(answer.outcome, Outcome::Error(Failure::DivByZero));
    let [task] = &answer.tasks[..] else {
        panic!("{} tasks", answer.tasks.len())
    };
    assert_eq!(
        (task.job.operation, task.job.right.as_str()),
        (Operation::Div, "0")
    );
    assert_eq!(task.outcome, answer.outcome);
}

/// A queue that refuses everything, because a permission is missing, does not turn values into failures. An answer refused in
/// both forms is retried whole, and one that fits any queue is never shortened.
#[test]
fn an_answer_rejected_in_both_forms_is_retried_in_full() {
    for (expression, attempts) in [(long(30), vec![30, 0]), ("1+2".to_owned(), vec![1])] {
        let mut bench = bench();
        bench.request(1, &expression);
        let sizes = |answers: &[(AnswerMessage, bool)]| -> Vec<usize> {
            answers.iter().map(|(answer, _)| answer.tasks.len()).collect()
        };
        let (answers, _) = run(&mut bench, |queue, _| queue != QueueName::Outbound);
        assert_eq!(sizes(&answers), attempts);
        bench.advance(PORT_RETRY_DELAY);
        let (answers, _) = run(&mut bench, within(LIMIT));
        assert_eq!(sizes(&answers), attempts[..1]);
        assert!(matches!(answers[0].0.outcome, Outcome::Value(_)));
    }
}
