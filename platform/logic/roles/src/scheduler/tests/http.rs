//! HTTP requests, their responses, and calls that are stopped for their time.

use std::sync::Arc;

use tally_model::function::{MAX_CALL_LOG_BYTES, MAX_CALL_TIME, Version};
use tally_model::http::{HttpRequest, HttpResponse, MAX_BODY_BYTES, MAX_HEAD_BYTES, MAX_REQUEST_JSON_BYTES};
use tally_model::{AnswerMessage, Failure, Outcome, RequestMessage};

use super::bench::Bench;
use super::*;
use crate::packet::CallOutput;

/// Headers that grow most as JSON.
fn longest_headers() -> Vec<(String, String)> {
    vec![("x".into(), "\"".repeat(MAX_HEAD_BYTES / 100)); 100]
}

/// A scheduler that has given the largest request to a set.
fn with_largest_request() -> (Bench, NodeId, TaskMessage) {
    let mut bench = Bench::new(|_| {});
    bench.set(Layer::Call, 1, SetState::Ready);
    let http = HttpRequest {
        method: "POST".into(),
        target: "/fn/f".into(),
        headers: longest_headers(),
        client: "127.0.0.1".into(),
        time: bench.now,
        seed: "0".repeat(64),
        body: vec![0xff; MAX_BODY_BYTES],
    };
    let message = RequestMessage {
        id: RequestId(1),
        expression: "f()".into(),
        accepted: bench.now,
        work_key: 0,
        tag: None,
        functions: [("f".into(), Version([1; 32]))].into(),
        http: Some(Box::new(http)),
    };
    bench.deliver(QueueName::Inbound, serde_json::to_string(&message).unwrap());
    let (worker, task) = bench.assigned().pop().unwrap();
    (bench, worker, task)
}

/// Reports a call, and returns the answer that this causes.
fn report(
    bench: &mut Bench,
    from: NodeId,
    task: &TaskMessage,
    outcome: Outcome,
    output: CallOutput,
) -> Option<String> {
    let done = TaskDone {
        job: task.job.clone(),
        outcome,
        certificate: None,
        votes: 0,
        members: 0,
        worked: Duration::ZERO,
        waited: Duration::ZERO,
        output: Some(Arc::new(output)),
    };
    let packet = Packet::Done(Box::new(done));
    bench.event(Event::Packet { from, packet });
    let mut sent = bench.confirm_sends().into_iter();
    sent.find(|(queue, _)| *queue == QueueName::Outbound)
        .map(|(_, body)| body)
}

fn largest_response() -> HttpResponse {
    HttpResponse {
        status: 200,
        headers: longest_headers(),
        body: vec![0xff; MAX_BODY_BYTES],
    }
}

#[test]
fn the_largest_exchange_fits_a_message_of_sqs() {
    let (mut bench, worker, task) = with_largest_request();
    assert!(task.job.is_http() && task.job.right.len() <= MAX_REQUEST_JSON_BYTES);
    let output = CallOutput {
        response: Some(largest_response()),
        log: "\u{1}".repeat(MAX_CALL_LOG_BYTES),
    };
    let body = report(&mut bench, worker, &task, largest_response().outcome(), output).unwrap();

    // The rest is room for a certificate.
    assert!(body.len() < (1 << 20) - (64 << 10), "{}", body.len());
    let answer: AnswerMessage = serde_json::from_str(&body).unwrap();
    assert!(answer.response() == Some(&largest_response()));
    assert_eq!(answer.output.unwrap().logs[0].function, "f");
}

#[test]
fn a_response_that_is_not_the_certified_one_is_refused() {
    let mut altered = largest_response();
    altered.body[0] = 0;
    for response in [None, Some(altered)] {
        let (mut bench, worker, task) = with_largest_request();
        let output = CallOutput {
            response,
            log: String::new(),
        };
        assert_eq!(
            report(&mut bench, worker, &task, largest_response().outcome(), output),
            None
        );
    }
}

#[test]
fn a_call_is_out_of_time_only_once_it_can_have_run_for_so_long() {
    let (mut bench, worker, task) = with_largest_request();
    let stopped = Outcome::Error(Failure::Deadline);
    assert_eq!(
        report(&mut bench, worker, &task, stopped.clone(), CallOutput::default()),
        None
    );

    bench.advance(MAX_CALL_TIME);
    // The task has left its set by now.
    bench.event(Event::PeerLost(worker));
    let body = report(&mut bench, worker, &task, stopped.clone(), CallOutput::default()).unwrap();
    let answer: AnswerMessage = serde_json::from_str(&body).unwrap();
    assert_eq!((answer.outcome, answer.tasks.len()), (stopped, 0));
}
