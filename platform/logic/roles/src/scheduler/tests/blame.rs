//! Sets that answer nothing, or wrongly.

use tally_model::{Layer, PlatformConfig, SetRecord, Work, WorkDistribution, WorkKind};

use super::*;

const SET: SetId = SetId {
    layer: Layer::Add,
    number: 0,
};

/// The members blamed within 16 s when a worker is full (`is_full`) or silent; with `answers` its set answers now and then.
fn blamed(
    is_full: bool,
    answers: bool,
    change: impl Fn(&mut SetRecord),
    configure: impl Fn(&mut PlatformConfig),
) -> Vec<NodeId> {
    let mut bench = Bench::new(|config| {
        config.protocol = Protocol::Pbft;
        configure(config);
    });
    let set = bench.set_of(Layer::Add, 0, SetState::Ready, 4);
    let mut record = bench.scheduler.sets.record(set).unwrap().clone();
    change(&mut record);
    bench.store(&record);
    bench.requested("1+2");
    let mut raised = Vec::new();
    // A full worker is asked again every 200 ms, one that says nothing after 5 s.
    for _ in 0..160 {
        if answers {
            bench.scheduler.silence.reset(set);
        }
        bench.advance(Duration::from_millis(100));
        let mut assigned = Vec::new();
        for command in bench.take() {
            match command {
                Command::Observe(o) if o.step == Step::FaultRaised => raised.extend(o.node),
                Command::Send {
                    to,
                    packet: Packet::Assign(task),
                } => assigned.push((to, task)),
                _ => {}
            }
        }
        for (worker, task) in assigned.into_iter().filter(|_| is_full) {
            bench.busy(worker, &task);
        }
    }
    raised
}

/// A set that lets every task expire, or refuses all of them, is reported with one replica more than its protocol tolerates and
/// with its worker, so that it is rebuilt. A set that answers now and then is only slow, and keeps its members.
#[test]
fn an_unresponsive_set_is_rebuilt() {
    let rebuilt = [
        NodeId::Replica(SET, 0),
        NodeId::Replica(SET, 1),
        NodeId::Worker(SET),
    ];
    assert_eq!(blamed(false, false, |_| {}, |_| {}), rebuilt);
    assert_eq!(blamed(true, false, |_| {}, |_| {}), rebuilt);
    assert_eq!(blamed(false, true, |_| {}, |_| {}), []);
    assert_eq!(blamed(true, true, |_| {}, |_| {}), []);
}

#[test]
fn a_set_that_compiles_is_rebuilt_only_after_minutes() {
    let mut bench = Bench::new(|config| config.protocol = Protocol::Pbft);
    let set = bench.set_of(Layer::Add, 0, SetState::Ready, 4);
    let versions = vec![tally_model::function::Version([1; 32])];
    bench.event(Event::Compiling { set, versions });
    bench.requested("1+2");
    let is_fault =
        |command: &Command| matches!(command, Command::Observe(seen) if seen.step == Step::FaultRaised);
    let first_fault = (1..400).find(|_| {
        bench.advance(Duration::from_secs(1));
        bench.take().iter().any(is_fault)
    });
    assert!(matches!(first_fault, Some(300..)), "{first_fault:?}");
}

/// The leader is among the blamed members, whatever its index: in `collect` no other member can stop a set alone.
#[test]
fn the_leader_is_blamed_first() {
    let rebuilt = [
        NodeId::Replica(SET, 3),
        NodeId::Replica(SET, 0),
        NodeId::Worker(SET),
    ];
    assert_eq!(blamed(false, false, |record| record.leader = 3, |_| {}), rebuilt);
}

/// After the leader come the members that were replaced least often, so that a silent member is not passed over forever while
/// honest ones are replaced again and again.
#[test]
fn already_replaced_members_are_blamed_last() {
    let replaced = |record: &mut SetRecord| {
        record.leader = 2;
        record.replicas[0].incarnation = 5;
        record.replicas[1].incarnation = 1;
    };
    let rebuilt = [
        NodeId::Replica(SET, 2),
        NodeId::Replica(SET, 3),
        NodeId::Worker(SET),
    ];
    assert_eq!(blamed(false, false, replaced, |_| {}), rebuilt);
}

/// If a job's service time may exceed the task timeout, a missing answer does not yet count as silence.
#[test]
fn a_long_service_time_is_not_silence() {
    let slow = |config: &mut PlatformConfig| {
        config.work = [Some(Work {
            kind: WorkKind::Delay,
            mean: Duration::from_secs(1),
            distribution: WorkDistribution::Exponential,
            replicas: false,
            processor: 0,
        }); 4];
    };
    assert_eq!(blamed(false, false, |_| {}, slow), []);
    assert_eq!(blamed(true, false, |_| {}, slow), []);
}

/// A worker that answered wrongly gets no tasks until it is replaced or the blame expires, so its answers cannot make the
/// scheduler send it more.
#[test]
fn a_worker_is_quarantined_after_a_wrong_answer() {
    let mut bench = Bench::new(|config| config.protocol = Protocol::Collect);
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.requested("1+2");
    let (worker, task) = bench.assigned().remove(0);
    for _ in 0..3 {
        bench.done(worker, task.clone(), "4");
        assert_eq!(bench.assigned(), []);
    }
    let mut wanted = 0;
    for _ in 0..12 {
        bench.advance(Duration::from_secs(1));
        wanted += bench.assigned().len();
    }
    assert_eq!(wanted, 1, "tried again after ten seconds");
}

/// With replicas, an answer without a certificate that verifies counts for nothing.
#[test]
fn an_uncertified_answer_is_refused() {
    let mut bench = Bench::new(|config| config.protocol = Protocol::Collect);
    bench.set(Layer::Add, 0, SetState::Ready);
    bench.requested("1+2");
    let (worker, task) = bench.assigned().remove(0);
    bench.done(worker, task, "4");
    let commands = bench.take();
    let refused = |c: &Command| matches!(c, Command::Observe(o) if o.step == Step::CertificateRefused);
    assert!(commands.iter().any(refused));
    // Nothing is answered; the worker, who should have checked, is blamed.
    let sent: Vec<_> = commands
        .iter()
        .filter_map(|c| match c {
            Command::Port(PortCommand::Send { queue, .. }) => Some(*queue),
            _ => None,
        })
        .collect();
    assert_eq!(sent, [QueueName::Faults]);
}
