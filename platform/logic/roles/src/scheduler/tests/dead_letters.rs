//! Tests of messages that were received too often.

use tally_model::{
    AnswerMessage, Failure, Layer, Operation, Outcome, Precondition, Put, QueueName, RequestId,
    RequestMessage, SetState, Versioned,
};

use super::bench::{Bench, deleted};
use super::*;
use crate::port::PortError;

fn request() -> String {
    let message = RequestMessage {
        id: RequestId(5),
        expression: "1+2".into(),
        accepted: Instant::ZERO,
        work_key: 0,
        tag: None,
        functions: Default::default(),
        http: None,
    };
    serde_json::to_string(&message).unwrap()
}

/// Token and body of each send to `outbound`.
fn outbound(commands: &[Command]) -> Vec<(u64, String)> {
    let sent = |command: &Command| match command {
        Command::Port(PortCommand::Send { token, queue, bodies }) if *queue == QueueName::Outbound => {
            Some((*token, bodies[0].clone()))
        }
        _ => None,
    };
    commands.iter().filter_map(sent).collect()
}

/// The writes that record a test run: token, key, value, precondition.
fn writes_of_test_runs(commands: &[Command]) -> Vec<(u64, String, String, Precondition)> {
    let write = |command: &Command| match command {
        Command::Port(PortCommand::Put {
            token,
            key,
            value,
            when,
        }) if key.starts_with("hearing/") => Some((*token, key.clone(), value.clone(), *when)),
        _ => None,
    };
    commands.iter().filter_map(write).collect()
}

/// Token, value and precondition of the write that begins the only test run.
fn started_test_run(bench: &mut Bench) -> (u64, String, Precondition) {
    let commands = bench.take();
    assert!(outbound(&commands).is_empty(), "answered before its test run");
    let mut writes_of_test_runs = writes_of_test_runs(&commands);
    assert_eq!(writes_of_test_runs.len(), 1, "{commands:?}");
    let (token, key, value, when) = writes_of_test_runs.remove(0);
    assert_eq!(key, format!("hearing/{}", RequestId(5)));
    (token, value, when)
}

fn earlier(value: &str, version: u64) -> Put {
    Put::Refused(Some(Versioned {
        value: value.into(),
        version,
    }))
}

/// Receives that ended because the receiver died say nothing about a request: it gets a test run, and is computed.
#[test]
fn a_request_that_outlived_its_receivers_is_computed() {
    let mut bench = Bench::new(|_| {});
    bench.set(Layer::Add, 0, SetState::Ready);
    let dead = bench.deliver(QueueName::Dead, request());
    let (token, value, when) = started_test_run(&mut bench);
    assert_eq!((value.as_str(), when), ("1", Precondition::Absent));
    bench.port(PortEvent::PutDone(token, Ok(Put::Written(7))));
    let forgotten = |command: &Command| matches!(command, Command::Port(PortCommand::DeleteKey { key, .. }) if key.starts_with("hearing/"));
    assert!(bench.out.iter().any(forgotten), "its note stays: {:?}", bench.out);
    let answer = bench.run_to_answer();
    assert!(answer.contains("\"outcome\":\"3\""), "{answer}");
    assert_eq!(deleted(&bench.take(), QueueName::Dead), [dead]);
}

/// More suspects than may wait are left in the queue, and are received as soon as there is room again.
#[test]
fn the_dead_letter_queue_is_read_again_when_there_is_room() {
    let mut bench = Bench::new(|_| {});
    let receives = |command: &Command| {
        matches!(
            command,
            Command::Port(PortCommand::Receive {
                queue: QueueName::Dead,
                ..
            })
        )
    };
    bench.deliver(QueueName::Dead, request());
    let (token, ..) = started_test_run(&mut bench);
    let mut message: RequestMessage = serde_json::from_str(&request()).unwrap();
    for _ in 0..RECEIVE_LIMIT {
        bench.take();
        message.id.0 += 1;
        bench.deliver(QueueName::Dead, serde_json::to_string(&message).unwrap());
    }
    assert!(!bench.take().iter().any(receives), "there is no room");
    bench.port(PortEvent::PutDone(token, Ok(Put::Written(7))));
    assert!(bench.take().iter().any(receives), "the rest stays there for ever");
}

/// The message of a suspected request stays invisible until the request is done.
#[test]
fn a_suspected_request_keeps_its_lease() {
    let mut bench = Bench::new(|_| {});
    let dead = bench.deliver(QueueName::Dead, request());
    let (token, ..) = started_test_run(&mut bench);
    bench.port(PortEvent::PutDone(token, Ok(Put::Written(7))));
    bench.take();
    bench.advance(Duration::from_secs(25));
    let extended = |command: &Command| matches!(command, Command::Port(PortCommand::Extend { queue: QueueName::Dead, receipts, .. }) if *receipts == [dead.clone()]);
    assert!(bench.take().iter().any(extended));
}

/// A record that was written although the store reported a failure does not count as a crashed test run.
#[test]
fn a_record_that_was_written_after_all_counts_once() {
    let mut bench = Bench::new(|config| config.limits.receives = 2);
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.deliver(QueueName::Dead, request());
    let (token, ..) = started_test_run(&mut bench);
    bench.port(PortEvent::PutDone(token, Ok(earlier("1", 3))));
    let (token, value, _) = started_test_run(&mut bench);
    assert_eq!(value, "2");
    let error = PortError {
        transient: true,
        message: "disk".into(),
    };
    bench.port(PortEvent::PutDone(token, Err(error)));
    bench.advance(Duration::from_secs(1));
    let (token, value, _) = started_test_run(&mut bench);
    assert_eq!(value, "2");
    bench.port(PortEvent::PutDone(token, Ok(earlier("2", 4))));
    let answer = bench.run_to_answer();
    assert!(answer.contains("\"outcome\":\"3\""), "{answer}");
}

/// A request whose test runs keep crashing the scheduler ends in a failure, so that its client gets an outcome. Its message, the
/// only copy of the request, is deleted only when the answer is durable; a redelivery meanwhile changes nothing.
#[test]
fn a_request_that_crashes_its_schedulers_fails() {
    let mut bench = Bench::new(|config| config.limits.receives = 2);
    bench.deliver(QueueName::Dead, request());
    let (token, ..) = started_test_run(&mut bench);
    bench.port(PortEvent::PutDone(token, Ok(earlier("1", 3))));
    let (token, value, when) = started_test_run(&mut bench);
    assert_eq!((value.as_str(), when), ("2", Precondition::Version(3)));
    bench.port(PortEvent::PutDone(token, Ok(earlier("2", 4))));
    let commands = bench.take();
    let answers = outbound(&commands);
    assert_eq!(answers.len(), 1);
    assert!(answers[0].1.contains("error:dead_lettered"), "{}", answers[0].1);
    bench.deliver(QueueName::Dead, request());
    let error = PortError {
        transient: true,
        message: "disk".into(),
    };
    bench.port(PortEvent::Sent(answers[0].0, Err(error)));
    let mut later = bench.take();
    assert!(outbound(&later).is_empty(), "one answer is on its way");
    bench.advance(Duration::from_secs(1));
    later.extend(bench.take());
    assert!(deleted(&commands, QueueName::Dead).is_empty());
    assert!(deleted(&later, QueueName::Dead).is_empty());
    let (token, _) = outbound(&later)[0];
    bench.port(PortEvent::Sent(token, Ok(())));
    assert_eq!(
        deleted(&bench.take(), QueueName::Dead).len(),
        2,
        "both deliveries"
    );
    let late = bench.deliver(QueueName::Dead, request());
    let commands = bench.take();
    assert!(outbound(&commands).is_empty(), "answered once");
    assert_eq!(deleted(&commands, QueueName::Dead), [late]);
}

/// Test runs happen one at a time, so that a crash identifies the request that caused it; a store failure delays the run.
#[test]
fn one_suspect_is_tested_at_a_time() {
    let mut bench = Bench::new(|_| {});
    bench.deliver(QueueName::Dead, request());
    let (token, ..) = started_test_run(&mut bench);
    bench.deliver(
        QueueName::Dead,
        request()
            .replace("1+2", "3")
            .replace(&RequestId(5).to_string(), &RequestId(6).to_string()),
    );
    assert_eq!(writes_of_test_runs(&bench.take()).len(), 0);
    let error = PortError {
        transient: true,
        message: "disk".into(),
    };
    bench.port(PortEvent::PutDone(token, Err(error)));
    bench.advance(Duration::from_secs(1));
    let (token, ..) = started_test_run(&mut bench);
    bench.port(PortEvent::PutDone(token, Ok(Put::Written(1))));
    let next = writes_of_test_runs(&bench.take());
    assert_eq!(next[0].1, format!("hearing/{}", RequestId(6)));
}

/// A copy in the dead-letter queue changes nothing for a request that another copy brought; its durable answer settles both.
#[test]
fn dead_letter_and_inbound_copies_are_one_request() {
    let mut bench = Bench::new(|_| {});
    bench.set(Layer::Add, 0, SetState::Ready);
    let inbound = bench.request(5, "1+2");
    let dead = bench.deliver(QueueName::Dead, request());
    assert!(writes_of_test_runs(&bench.out).is_empty());
    let answer = bench.run_to_answer();
    assert!(answer.contains("\"outcome\":\"3\""), "{answer}");
    let commands = bench.take();
    assert_eq!(deleted(&commands, QueueName::Inbound), [inbound]);
    assert_eq!(deleted(&commands, QueueName::Dead), [dead]);
}

/// A task that was received too often is enqueued again while its request needs it, and is discarded after that.
#[test]
fn a_dead_lettered_task_is_redriven_while_needed() {
    let mut bench = Bench::new(|config| config.dispatch = Dispatch::Report);
    bench.request(5, "1+2");
    let (layer, task) = bench.confirm_sends().remove(0);
    bench.take();
    let dead = bench.deliver(QueueName::Dead, task.clone());
    assert!(deleted(&bench.out, QueueName::Dead).is_empty());
    assert_eq!(bench.confirm_sends(), [(layer, task.clone())]);
    assert_eq!(deleted(&bench.take(), QueueName::Dead), [dead]);
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.deliver(layer, task.clone());
    bench.run_to_answer();
    let late = bench.deliver(QueueName::Dead, task);
    assert_eq!(deleted(&bench.take(), QueueName::Dead), [late]);
}

/// A dead-lettered answer is sent to `outbound` again; the dead letter is deleted when that send is durable.
#[test]
fn a_dead_lettered_answer_is_kept_until_redriven() {
    let mut bench = Bench::new(|_| {});
    let answer = AnswerMessage {
        id: RequestId(5),
        outcome: Outcome::Value("3".into()),
        tasks: Vec::new(),
        accepted: Instant::ZERO,
        folded: Instant::ZERO,
        tag: None,
        detail: None,
        output: None,
    };
    let body = serde_json::to_string(&answer).unwrap();
    let dead = bench.deliver(QueueName::Dead, body.clone());
    let commands = bench.take();
    let (token, sent) = outbound(&commands).remove(0);
    assert_eq!(sent, body);
    assert!(deleted(&commands, QueueName::Dead).is_empty());
    bench.port(PortEvent::Sent(token, Ok(())));
    assert_eq!(deleted(&bench.take(), QueueName::Dead), [dead]);
}

/// A late task whose request has ended meanwhile is thrown away, and its room goes to the next one of its layer.
#[test]
fn an_obsolete_task_frees_capacity_on_timeout() {
    let mut bench = Bench::new(|config| config.limits.in_flight = 1);
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.set(Layer::Div, 0, SetState::Ready);
    bench.request(5, "(1/0)+(1+2)");
    for (queue, body) in bench.confirm_sends() {
        bench.deliver(queue, body);
    }
    let mut assigned = bench.assigned();
    assigned.retain(|(_, task)| task.job.operation == Operation::Div);
    let (worker, division) = assigned.remove(0);
    bench.answered(worker, division, Outcome::Error(Failure::DivByZero));
    assert_eq!(
        bench.confirm_sends()[0].0,
        QueueName::Outbound,
        "the left side decides"
    );
    bench.request(6, "3+4");
    assert_eq!(bench.assigned(), [], "the obsolete addition fills the set");

    bench.advance(Duration::from_secs(6));
    let requests: Vec<RequestId> = bench
        .assigned()
        .iter()
        .map(|(_, task)| task.job.task.request)
        .collect();
    assert_eq!(requests, [RequestId(6)]);
}

#[test]
fn a_request_that_outlives_its_module_is_given_up() {
    use tally_model::function::Version;

    let mut bench = Bench::new(|_| {});
    let message = RequestMessage {
        id: RequestId(1),
        expression: "f()".into(),
        accepted: bench.now,
        work_key: 0,
        tag: None,
        functions: [("f".into(), Version([1; 32]))].into(),
        http: None,
    };
    bench.deliver(QueueName::Inbound, serde_json::to_string(&message).unwrap());

    bench.event(Event::ModuleGone(Version([2; 32])));
    assert!(bench.confirm_sends().is_empty());
    bench.event(Event::ModuleGone(Version([1; 32])));
    assert!(bench.confirm_sends()[0].1.contains("error:dead_lettered"));
}
