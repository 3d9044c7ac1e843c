//! Which tasks a set is given, and when: from memory, late, and in turns.

use tally_model::function::Version;
use tally_model::{Layer, Operation, Outcome, Pools, RequestMessage, Work, WorkDistribution, WorkKind};

use super::bench::Bench;
use super::*;

const SLOW: Duration = Duration::from_millis(400);
const BRIEF: Duration = Duration::from_micros(50);

/// A platform with one set that takes calls: of a shared pool, or of the layer of calls.
fn with_one_set(pools: Pools) -> (Bench, Layer) {
    let mut bench = Bench::new(|config| config.pools = pools);
    let layer = bench.scheduler.config.layer_of(Operation::Call);
    bench.set(layer, 1, SetState::Ready);
    bench.take();
    (bench, layer)
}

/// Submits one request for each id, which calls `function`.
fn call(bench: &mut Bench, function: &str, ids: std::ops::Range<u128>) {
    for id in ids {
        let message = RequestMessage {
            id: RequestId(id),
            expression: format!("{function}({id})"),
            accepted: bench.now,
            work_key: 0,
            tag: None,
            functions: [(function.into(), Version([1; 32]))].into(),
            http: None,
        };
        bench.deliver(QueueName::Inbound, serde_json::to_string(&message).unwrap());
    }
}

fn finish(bench: &mut Bench, (from, task): (NodeId, TaskMessage), worked: Duration) {
    let done = TaskDone {
        job: task.job,
        outcome: Outcome::Value("1".into()),
        certificate: None,
        votes: 0,
        members: 0,
        worked,
        waited: Duration::ZERO,
        output: None,
    };
    bench.event(Event::Packet {
        from,
        packet: Packet::Done(Box::new(done)),
    });
}

/// However many tasks a request has, the scheduler sends one message for it and deletes one. The report's mode also sends
/// and deletes one for each task.
#[test]
fn tasks_cost_no_queue_operations() {
    let messages = |dispatch| {
        let mut bench = Bench::new(|config| config.dispatch = dispatch);
        for layer in Layer::OPERATORS {
            bench.set(layer, 1, SetState::Ready);
        }
        bench.request(1, "((3+5)*(4/2))");

        let (mut sent, mut deleted) = (0, 0);
        for _ in 0..10 {
            for (queue, body) in bench.confirm_sends() {
                sent += 1;
                bench.deliver(queue, body);
            }
            let is_delete = |command: &&Command| matches!(command, Command::Port(PortCommand::Delete { .. }));
            deleted += bench.out.iter().filter(is_delete).count();
            for (worker, task) in bench.assigned() {
                let outcome = tally_expression::compute(&task.job);
                bench.answered(worker, task, outcome);
            }
            bench.advance(Duration::from_millis(100));
        }
        (sent, deleted)
    };
    assert_eq!(messages(Dispatch::Event), (1, 1));
    assert_eq!(messages(Dispatch::Report), (4, 4));
}

#[test]
fn other_roles_are_told_the_depth_before_the_arrivals() {
    let (mut bench, layer) = with_one_set(Pools::Shared);
    call(&mut bench, "slow", 0..4);
    bench.take();
    call(&mut bench, "slow", 4..5);

    let commands = bench.take();
    let expected = Depth {
        visible: 2,
        in_flight: 3,
    };
    let depth = commands.iter().position(
        |command| matches!(command, Command::Depth { layer: told, depth } if *told == layer && *depth == expected),
    );
    let arrival = commands
        .iter()
        .position(|command| matches!(command, Command::Enqueued { count: 1, .. }));
    assert!(depth.is_some() && depth < arrival, "{commands:?}");
}

#[test]
fn a_set_of_a_shared_pool_takes_every_operation() {
    let (mut bench, _) = with_one_set(Pools::Shared);
    bench.request(1, "((3+5)*(4/2))-1");
    let answer = bench.run_to_answer();
    assert!(answer.contains("\"outcome\":\"15\""), "{answer}");
    assert_eq!(answer.matches("\"set\":\"shared-1\"").count(), 4, "{answer}");
}

#[test]
fn a_call_goes_only_to_the_layer_of_its_function() {
    let mut bench = Bench::new(|config| {
        config.pools = Pools::PerFunction;
        config.function_layers = vec!["a".into(), "b".into()];
    });
    let [of_b, of_others] =
        [Layer::Function(1), Layer::Call].map(|layer| bench.set(layer, 1, SetState::Ready));
    for (id, function) in (0..).zip(["a", "b", "c"]) {
        call(&mut bench, function, id..id + 1);
    }

    let workers: Vec<NodeId> = bench.assigned().into_iter().map(|(worker, _)| worker).collect();
    assert_eq!(workers, [of_b, of_others].map(NodeId::Worker));
    assert_eq!(bench.scheduler.tasks.depth(Layer::Function(0)).visible, 1);
}

#[test]
fn a_set_gets_one_task_more_than_it_has_slots() {
    for slots in [1, 16] {
        let mut bench = Bench::new(|config| {
            config.pools = Pools::Shared;
            config.slots = slots;
            config.work[Operation::Add.index()] = Some(Work {
                kind: WorkKind::Delay,
                mean: SLOW,
                distribution: WorkDistribution::Fixed,
                replicas: false,
                processor: 0,
            });
        });
        bench.set(Layer::Shared, 1, SetState::Ready);
        for id in 0..30 {
            bench.request(id, "1+2");
        }
        assert_eq!(bench.assigned().len(), slots as usize + 1);

        bench.request(30, "1*2");
        assert_eq!(
            bench.assigned().len(),
            1,
            "a task without a service time needs no slot"
        );
    }
}

#[test]
fn a_new_set_takes_waiting_calls_at_once() {
    for pools in [Pools::PerOperation, Pools::Shared] {
        let (mut bench, layer) = with_one_set(pools);
        call(&mut bench, "slow", 0..30);
        assert_eq!(bench.assigned().len(), 3, "two run and one waits");

        let new = NodeId::Worker(bench.set(layer, 2, SetState::Ready));
        let workers: Vec<NodeId> = bench.assigned().into_iter().map(|(worker, _)| worker).collect();
        assert_eq!(workers, [new; 3]);
    }
}

#[test]
fn a_backlog_of_one_function_does_not_delay_another() {
    for pools in [Pools::PerOperation, Pools::Shared] {
        let (mut bench, _) = with_one_set(pools);
        call(&mut bench, "slow", 0..70);
        bench.take();
        call(&mut bench, "brief", 70..71);
        assert_eq!(bench.assigned().len(), 1);
    }
}

/// Five functions have a backlog at a set with room for four slow calls.
#[test]
fn functions_with_a_backlog_take_turns() {
    let (mut bench, _) = with_one_set(Pools::Shared);
    for (first, function) in (0..).step_by(20).zip(["a", "b", "c", "d", "e"]) {
        call(&mut bench, function, first..first + 20);
    }
    let mut running = bench.assigned();
    assert_eq!(running.len(), 4);

    let mut order = String::new();
    for _ in 0..15 {
        finish(&mut bench, running.remove(0), SLOW);
        for (worker, task) in bench.assigned() {
            order.push_str(&task.job.left[..1]);
            running.push((worker, task));
        }
    }
    assert_eq!(order, "abcde".repeat(3));
}

#[test]
fn a_set_gets_many_calls_only_while_they_are_brief() {
    let (mut bench, layer) = with_one_set(Pools::PerOperation);
    call(&mut bench, "f", 0..100);
    let mut running = bench.assigned();
    for assignment in running.split_off(0) {
        finish(&mut bench, assignment, BRIEF);
    }
    running = bench.assigned();
    assert_eq!(running.len(), 32);

    for assignment in running {
        finish(&mut bench, assignment, SLOW);
    }
    assert_eq!(bench.scheduler.tasks.depth(layer).in_flight, 3);
}

#[test]
fn a_set_that_compiles_a_function_gets_its_calls_only_if_all_do() {
    let (mut bench, layer) = with_one_set(Pools::PerOperation);
    let [old, new] = [1, 2].map(|number| bench.set(layer, number, SetState::Ready));
    let compile = |bench: &mut Bench, set, bytes: &[u8]| {
        let versions = bytes.iter().map(|byte| Version([*byte; 32])).collect();
        bench.event(Event::Compiling { set, versions });
    };
    let sets =
        |bench: &mut Bench| Vec::from_iter(bench.assigned().into_iter().filter_map(|(node, _)| node.set()));

    compile(&mut bench, old, &[2]);
    compile(&mut bench, new, &[2, 1]);
    call(&mut bench, "f", 0..5);
    assert_eq!(sets(&mut bench), [old; 3]);

    compile(&mut bench, new, &[]);
    assert_eq!(sets(&mut bench), [new; 2]);

    compile(&mut bench, old, &[1]);
    compile(&mut bench, new, &[1]);
    call(&mut bench, "f", 5..6);
    assert_eq!(sets(&mut bench), [new]);
}
