//! Tests of the report's mode: layers and dependent tasks are polled periodically, and not in between.

use super::bench::Bench;
use super::*;
use crate::port::LONG_WAIT;

const PERIOD: Duration = Duration::from_millis(100);
const LAYER: QueueName = QueueName::Layer(Layer::Add);

fn report() -> Bench {
    Bench::new(|config| {
        config.dispatch = Dispatch::Report;
        config.timing.report_poll = PERIOD;
    })
}

/// The wait of each receive from the layer that was issued since the last call.
fn waits(bench: &mut Bench) -> Vec<Duration> {
    let waits = bench.out.iter().filter_map(|command| match command {
        Command::Port(PortCommand::Receive { queue, wait, .. }) if *queue == LAYER => Some(*wait),
        _ => None,
    });
    let waits = waits.collect();
    bench
        .out
        .retain(|command| !matches!(command, Command::Port(PortCommand::Receive { .. })));
    waits
}

/// The layer is polled at every tick and never in between, so a task enqueued between two ticks is dispatched at the next.
#[test]
fn a_task_goes_out_at_the_next_tick() {
    let mut bench = report();
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.advance(PERIOD);
    assert_eq!(waits(&mut bench), [Duration::ZERO], "a tick");
    bench.port(PortEvent::Received(LAYER, Ok(Vec::new())));
    bench.advance(PERIOD / 4);
    bench.request(1, "1+2");
    let sent = bench.confirm_sends();
    bench.set(Layer::Add, 1, SetState::Ready);
    bench.advance(PERIOD / 4);
    assert_eq!(waits(&mut bench), [], "between two ticks");
    assert!(bench.assigned().is_empty());
    bench.advance(PERIOD / 2);
    assert_eq!(waits(&mut bench), [Duration::ZERO], "the next tick");
    for (queue, body) in sent {
        bench.deliver(queue, body);
    }
    assert_eq!(waits(&mut bench), [], "once in a tick");
    assert_eq!(bench.assigned().len(), 1);
}

/// A failed port call is retried soon, but a layer is polled only at the next tick.
#[test]
fn a_failed_poll_waits_for_the_next_tick() {
    let mut bench = Bench::new(|config| {
        config.dispatch = Dispatch::Report;
        config.timing.report_poll = PORT_RETRY_DELAY * 3;
    });
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.advance(PORT_RETRY_DELAY * 3);
    assert_eq!(waits(&mut bench), [Duration::ZERO]);
    let error = PortError {
        transient: true,
        message: "lost".into(),
    };
    bench.port(PortEvent::Received(LAYER, Err(error)));
    bench.advance(PORT_RETRY_DELAY * 2);
    assert_eq!(waits(&mut bench), []);
    bench.advance(PORT_RETRY_DELAY);
    assert_eq!(waits(&mut bench), [Duration::ZERO]);
}

/// A dependent task is found ready by the tick after its operands are known, and is on its layer for the one after that.
#[test]
fn a_dependent_task_waits_for_a_poll() {
    let mut bench = report();
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.requested("1+2+3");
    let (worker, task) = bench.assigned().remove(0);
    bench.done(worker, task, "3");
    bench.advance(PERIOD / 2);
    assert!(bench.confirm_sends().is_empty(), "not polled yet");
    bench.advance(PERIOD / 2);
    let sent = bench.confirm_sends();
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0].0, LAYER);
}

/// Other modes queue no tasks, and wait for those that a stored platform has left, to delete them.
#[test]
fn other_modes_long_poll_the_layers() {
    let mut bench = Bench::new(|_| {});
    bench.set(Layer::Add, 0, SetState::Ready);
    assert_eq!(waits(&mut bench), [LONG_WAIT]);
    bench.port(PortEvent::Received(LAYER, Ok(Vec::new())));
    assert_eq!(waits(&mut bench), [LONG_WAIT]);
}
