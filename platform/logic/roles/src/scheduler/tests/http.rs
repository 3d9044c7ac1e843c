//! HTTP requests, their responses, and calls that are stopped for their time.

use std::sync::Arc;

use tally_model::function::{MAX_CALL_LOG_BYTES, Version};
use tally_model::http::{
    Headers, HttpRequest, HttpResponse, MAX_BODY_BYTES, MAX_HEAD_BYTES, MAX_REQUEST_JSON_BYTES,
};
use tally_model::{AnswerMessage, Failure, Outcome, RequestMessage};

use super::bench::Bench;
use super::limits::inbound_limit;
use super::*;
use crate::packet::CallOutput;

const SEED: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// Headers that grow most as JSON.
fn longest_headers() -> Headers {
    vec![("x".into(), "\"".repeat(MAX_HEAD_BYTES / 100)); 100]
}

fn request(headers: Headers, body_bytes: usize) -> HttpRequest {
    HttpRequest {
        method: "POST".into(),
        target: "/fn/f".into(),
        headers,
        client: "127.0.0.1".into(),
        time: Instant::ZERO,
        seed: SEED.into(),
        body: vec![0xff; body_bytes],
    }
}

fn deliver(bench: &mut Bench, id: usize, http: HttpRequest) {
    let message = RequestMessage {
        id: RequestId(id as u128),
        expression: "f()".into(),
        accepted: bench.now,
        work_key: 0,
        tag: None,
        functions: [("f".into(), Version([1; 32]))].into(),
        http: Some(Box::new(http)),
    };
    bench.deliver(QueueName::Inbound, serde_json::to_string(&message).unwrap());
}

/// A scheduler that has given the largest request to a set.
fn with_largest_request() -> (Bench, NodeId, TaskMessage) {
    let mut bench = Bench::new(|_| {});
    bench.set(Layer::Call, 1, SetState::Ready);
    deliver(&mut bench, 1, request(longest_headers(), MAX_BODY_BYTES));
    let (worker, task) = bench.assigned().pop().unwrap();
    (bench, worker, task)
}

fn end_call(bench: &mut Bench, from: NodeId, task: &TaskMessage, outcome: Outcome, output: CallOutput) {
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
}

/// Reports a call, and returns the answer that this causes.
fn report(
    bench: &mut Bench,
    from: NodeId,
    task: &TaskMessage,
    outcome: Outcome,
    output: CallOutput,
) -> Option<String> {
    end_call(bench, from, task, outcome, output);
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
    let body = report(
        &mut bench,
        worker,
        &task,
        largest_response().outcome(SEED),
        output,
    )
    .unwrap();

    // The rest is room for a certificate.
    assert!(body.len() < (1 << 20) - (64 << 10), "{}", body.len());
    let answer: AnswerMessage = serde_json::from_str(&body).unwrap();
    assert_eq!(answer.response(), Some(&largest_response()));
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
            report(
                &mut bench,
                worker,
                &task,
                largest_response().outcome(SEED),
                output
            ),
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

    bench.advance(bench.scheduler.config.call_time_limit());
    // The task has left its set by now.
    bench.event(Event::PeerLost(worker));
    let body = report(&mut bench, worker, &task, stopped.clone(), CallOutput::default()).unwrap();
    let answer: AnswerMessage = serde_json::from_str(&body).unwrap();
    assert_eq!((answer.outcome, answer.tasks.len()), (stopped, 0));
}

#[test]
fn one_replica_cannot_end_a_call_for_its_time() {
    let mut bench = Bench::new(|config| config.protocol = Protocol::Direct);
    let faulty = bench.scheduler.config.max_faulty();
    let set = bench.set_of(Layer::Call, 1, SetState::Ready, 2 * faulty + 1);
    deliver(&mut bench, 1, request(Headers::new(), 0));
    for index in 0..=2 * faulty {
        bench.event(Event::PeerUp(NodeId::Replica(set, index)));
    }
    let (_, task) = bench.assigned().pop().unwrap();
    bench.advance(bench.scheduler.config.call_time_limit());

    // The first replica reports twice.
    for index in std::iter::once(0).chain(0..=faulty) {
        let (from, stopped) = (NodeId::Replica(set, index), Outcome::Error(Failure::Deadline));
        let answer = report(&mut bench, from, &task, stopped, CallOutput::default());
        assert_eq!(answer.is_some(), index == faulty, "{index}");
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn no_receive_asks_for_more_of_the_largest_requests_than_fit() {
    let largest = request(longest_headers(), MAX_BODY_BYTES);
    let fitting = BYTES_MAX / (HTTP_BYTE_WEIGHT * largest.bytes());
    let mut bench = Bench::new(|_| {});
    let mut held = 0;
    while let Some(batch) = inbound_limit(&mut bench) {
        assert!(held + batch <= fitting, "{held} and {batch} more");
        held += 1;
        deliver(&mut bench, held, largest.clone());
    }
    assert!(held + 1 >= fitting, "{held} of {fitting}");
}

#[test]
fn calls_wait_while_the_queue_takes_no_large_responses() {
    let fitting = UNSENT_BYTES_MAX / MAX_BODY_BYTES;
    let mut bench = Bench::new(|config| config.limits.in_flight = 1);
    bench.set(Layer::Call, 1, SetState::Ready);
    for id in 0..2 * fitting {
        deliver(&mut bench, id, request(Headers::new(), 0));
    }

    let mut unconfirmed = Vec::new();
    while let Some(command) = bench.out.pop() {
        match command {
            Command::Send {
                to,
                packet: Packet::Assign(task),
            } => {
                let output = CallOutput {
                    response: Some(largest_response()),
                    log: String::new(),
                };
                end_call(&mut bench, to, &task, largest_response().outcome(SEED), output);
            }
            Command::Port(PortCommand::Send { token, .. }) => unconfirmed.push(token),
            _ => {}
        }
    }
    assert!(
        (fitting / 2..=fitting).contains(&unconfirmed.len()),
        "{}",
        unconfirmed.len()
    );

    bench.port(PortEvent::Sent(unconfirmed[0], Ok(())));
    assert_eq!(bench.assigned().len(), 1);
}
