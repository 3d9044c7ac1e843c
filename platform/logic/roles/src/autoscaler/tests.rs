//! What the autoscaler polls, decides and writes.

use tally_model::{Bounds, Depth, Layer, Precondition, Step, Versioned};

use super::*;

fn at(millis: u64) -> Instant {
    Instant::ZERO + Duration::from_millis(millis)
}

fn config(min: u32) -> PlatformConfig {
    PlatformConfig {
        bounds: Bounds { min, max: 8 },
        ..PlatformConfig::default()
    }
}

/// An autoscaler that the test drives: it supplies every event and sees every command.
struct Bench {
    autoscaler: Autoscaler,
    out: Vec<Command>,
}

impl Bench {
    /// Begins at time 0 with these values of `scale/add`, and no sets.
    fn new(autoscaler: Autoscaler, previous: Option<u32>) -> Self {
        let mut bench = Self {
            autoscaler,
            out: Vec::new(),
        };
        let target = previous.map(|wanted| ScaleTarget {
            wanted,
            why: String::new(),
            at: at(0),
        });
        let change = target.map(|target| Change {
            key: scale_key(Layer::Add),
            value: Some(Versioned {
                value: serde_json::to_string(&target).unwrap(),
                version: 1,
            }),
        });
        bench.autoscaler.wake(at(0), &mut bench.out);
        let changes = change.into_iter().collect();
        bench.deliver(0, PortEvent::Changed(SCALE_PREFIX.to_owned(), changes));
        bench.deliver(0, PortEvent::Changed(SETS_PREFIX.to_owned(), Vec::new()));
        bench
    }

    fn deliver(&mut self, millis: u64, event: PortEvent) {
        self.autoscaler
            .handle(at(millis), Event::Port(event), &mut self.out);
    }

    fn depth(&mut self, millis: u64, visible: u64) {
        let depth = Depth {
            visible,
            in_flight: 0,
        };
        self.deliver(millis, PortEvent::Depth(QueueName::Layer(Layer::Add), Ok(depth)));
    }

    fn enqueued(&mut self, millis: u64, count: u64) {
        let layer = Layer::Add;
        let event = Event::Enqueued { layer, count };
        self.autoscaler.handle(at(millis), event, &mut self.out);
    }

    /// Answers all writes and returns what was written under `scale/add`.
    fn written(&mut self, works: bool) -> Vec<u32> {
        let mut written = Vec::new();
        for command in std::mem::take(&mut self.out) {
            let Command::Port(PortCommand::Put {
                token,
                key,
                value,
                when,
            }) = command
            else {
                continue;
            };
            assert_eq!(when, Precondition::Any);
            if key == scale_key(Layer::Add) {
                written.push(serde_json::from_str::<ScaleTarget>(&value).unwrap().wanted);
            }
            let error = PortError {
                transient: true,
                message: String::new(),
            };
            let result = if works { Ok(Put::Written(1)) } else { Err(error) };
            self.deliver(0, PortEvent::PutDone(token, result));
        }
        written
    }

    fn depth_polls(&self) -> usize {
        let add = QueueName::Layer(Layer::Add);
        let requested = |command: &&Command| **command == Command::Port(PortCommand::Depth { queue: add });
        self.out.iter().filter(requested).count()
    }

    fn steps(&self) -> Vec<(Step, Instant)> {
        let observations = self.out.iter().filter_map(|command| match command {
            Command::Observe(observation) => Some(observation),
            Command::Port(_) => None,
        });
        observations
            .filter(|observation| observation.operation == Some(Layer::Add))
            .map(|observation| (observation.step, observation.at))
            .collect()
    }
}

/// The first process writes the policy's initial decision; a restarted one finds it and writes nothing.
#[test]
fn the_first_decision_is_the_minimum_the_fixed_number_or_the_last_one() {
    let cases = [
        (Scaler::Threshold, None, vec![1]),
        (Scaler::Threshold, Some(5), vec![]),
        (Scaler::Threshold, Some(99), vec![8]),
        (Scaler::ThresholdReport, None, vec![1]),
        (Scaler::Fixed(3), None, vec![3]),
        (Scaler::Fixed(3), Some(5), vec![3]),
    ];
    for (scaler, previous, expected) in cases {
        let config = PlatformConfig { scaler, ..config(1) };
        let mut bench = Bench::new(Autoscaler::new(&config), previous);
        assert_eq!(bench.written(true), expected, "{scaler:?} after {previous:?}");
    }
}

/// An enqueue triggers a depth query at once; many enqueues trigger at most one per ten milliseconds, one at a time.
#[test]
fn enqueues_trigger_rate_limited_polls() {
    let mut bench = Bench::new(Autoscaler::new(&config(1)), None);
    bench.depth(1, 0);
    bench.out.clear();
    bench.enqueued(20, 1);
    assert_eq!(bench.depth_polls(), 1, "at once");
    for millis in 20..30 {
        bench.enqueued(millis, 1);
    }
    assert_eq!(bench.depth_polls(), 1, "one poll at a time");
    bench.depth(24, 1);
    bench.enqueued(25, 1);
    assert_eq!(bench.depth_polls(), 1);
    let deadline = bench.autoscaler.deadline().unwrap();
    assert_eq!((deadline.at, deadline.reason), (at(30), "enqueued"));
    bench.autoscaler.wake(at(30), &mut bench.out);
    assert_eq!(bench.depth_polls(), 2);
}

/// One episode of overload has one beginning, dated to the enqueue that caused it, one visible metric, and one end.
#[test]
fn an_episode_is_observed_once_from_its_cause_to_its_end() {
    let mut bench = Bench::new(Autoscaler::new(&config(1)), Some(1));
    bench.depth(1, 0);
    bench.out.clear();
    bench.enqueued(50, 9);
    bench.depth(53, 9);
    bench.enqueued(70, 9);
    bench.depth(72, 18);
    bench.autoscaler.wake(at(100), &mut bench.out);
    bench.depth(101, 0);
    bench.autoscaler.wake(at(200), &mut bench.out);
    bench.depth(201, 0);
    let expected = [
        (Step::Onset, at(50)),
        (Step::OverThreshold, at(50)),
        (Step::MetricVisible, at(53)),
        (Step::Decision, at(53)),
        (Step::Decision, at(72)),
        (Step::BacklogDrained, at(101)),
    ];
    assert_eq!(bench.steps(), expected);
    assert_eq!(bench.written(true), [3], "one write at a time");
    assert_eq!(bench.written(true), [5], "then the newest");
}

/// The onset is the first enqueue after the layer was last seen empty, however long before the threshold was crossed. An enqueue
/// during a depth query is dated to the query's answer, so that no episode begins before the previous one has ended.
#[test]
fn the_onset_is_the_first_enqueue_of_the_busy_period() {
    let mut bench = Bench::new(Autoscaler::new(&config(1)), Some(1));
    bench.depth(1, 0);
    bench.out.clear();
    bench.enqueued(20, 1);
    bench.depth(21, 1);
    bench.enqueued(35, 1);
    bench.depth(36, 1);
    bench.autoscaler.wake(at(100), &mut bench.out);
    bench.enqueued(101, 1);
    bench.depth(102, 0);
    bench.enqueued(140, 8);
    bench.depth(141, 9);
    let expected = [
        (Step::Onset, at(102)),
        (Step::OverThreshold, at(140)),
        (Step::MetricVisible, at(141)),
        (Step::Decision, at(141)),
    ];
    assert_eq!(bench.steps(), expected);
}

/// A write that failed is made again; a queue that fails or never answers holds the decision.
#[test]
fn port_errors_neither_lose_nor_change_a_decision() {
    let mut bench = Bench::new(Autoscaler::new(&config(1)), None);
    assert_eq!(bench.written(false), [1]);
    bench.autoscaler.wake(at(100), &mut bench.out);
    assert_eq!(bench.written(false), [1]);
    bench.depth(101, 20);
    assert_eq!(bench.written(true), [5]);
    let error = PortError {
        transient: true,
        message: String::new(),
    };
    bench.autoscaler.wake(at(200), &mut bench.out);
    bench.deliver(201, PortEvent::Depth(QueueName::Layer(Layer::Add), Err(error)));
    for millis in (300..5_000).step_by(100) {
        bench.autoscaler.wake(at(millis), &mut bench.out);
    }
    assert!(bench.depth_polls() > 1, "polling continues after a lost response");
    assert_eq!(bench.written(true), [0; 0]);
}

/// Decisions of shadow policies are recorded as observations, and never written to the store.
#[test]
fn shadows_are_observed_only() {
    let mut config = config(1);
    config.scaling.shadows = vec![Scaler::ThresholdReport];
    let mut bench = Bench::new(Autoscaler::new(&config), Some(1));
    bench.depth(1, 0);
    bench.out.clear();
    bench.enqueued(50, 10);
    bench.depth(53, 10);
    let shadows = bench
        .steps()
        .iter()
        .filter(|(step, _)| *step == Step::ShadowDecision)
        .count();
    assert_eq!(shadows, 1);
    assert_eq!(bench.written(true), [3]);
}

#[test]
fn an_idle_layer_is_polled_once_a_second_until_a_task_arrives() {
    let mut bench = Bench::new(Autoscaler::new(&config(1)), None);
    bench.depth(0, 0);
    let polls_in = |bench: &mut Bench, ticks: std::ops::Range<u64>| {
        ticks
            .filter(|tick| {
                bench.out.clear();
                bench.autoscaler.wake(at(tick * 100), &mut bench.out);
                let is_polled = bench.depth_polls() > 0;
                if is_polled {
                    bench.depth(tick * 100, 0);
                }
                is_polled
            })
            .count()
    };
    assert_eq!(polls_in(&mut bench, 1..50), 49);
    assert_eq!(polls_in(&mut bench, 50..150), 10);
    bench.enqueued(14_950, 1);
    bench.depth(14_950, 0);
    assert_eq!(polls_in(&mut bench, 150..160), 10);
}

#[test]
fn the_layer_of_calls_sleeps_until_a_call_and_returns_to_zero() {
    let layer = Layer::Call;
    let queue = QueueName::Layer(layer);
    let poll = Command::Port(PortCommand::Depth { queue });
    let mut bench = Bench::new(Autoscaler::new(&config(1)), None);
    bench.autoscaler.wake(at(100), &mut bench.out);
    assert!(!bench.out.contains(&poll));

    bench
        .autoscaler
        .handle(at(200), Event::Enqueued { layer, count: 1 }, &mut bench.out);
    assert!(bench.out.contains(&poll));
    bench.deliver(
        201,
        PortEvent::Depth(
            queue,
            Ok(Depth {
                visible: 1,
                in_flight: 0,
            }),
        ),
    );

    let mut report = LoadReport::starting_at(at(0));
    for second in 0..90 {
        let millis = second * 1_000 + 202;
        report.at = at(millis);
        let change = Change {
            key: LOAD_KEY.to_owned(),
            value: Some(Versioned {
                value: serde_json::to_string(&report).unwrap(),
                version: 1,
            }),
        };
        bench.deliver(millis, PortEvent::Changed(LOAD_PREFIX.to_owned(), vec![change]));
        bench.deliver(millis, PortEvent::Depth(queue, Ok(Depth::default())));
        if second == 0 {
            report.record_arrivals(layer, 1);
        }
    }

    let decisions = bench.out.iter().filter_map(|command| match command {
        Command::Observe(seen) if seen.step == Step::Decision && seen.operation == Some(layer) => {
            Some((seen.at, seen.value?))
        }
        _ => None,
    });
    assert_eq!(
        decisions.collect::<Vec<_>>(),
        [(at(200), 0.0), (at(201), 1.0), (at(72_202), 0.0)]
    );
}

#[test]
fn the_layer_of_calls_has_an_idle_set_only_while_it_has_to_keep_one() {
    let mut bench = Bench::new(Autoscaler::new(&config(1)), None);
    let mut decide = |keeps_set, seconds: std::ops::Range<u64>| {
        bench.autoscaler.handle(
            at(seconds.start * 1_000),
            Event::KeepCallSet(keeps_set),
            &mut bench.out,
        );
        for second in seconds {
            bench.deliver(
                second * 1_000,
                PortEvent::Depth(QueueName::Layer(Layer::Call), Ok(Depth::default())),
            );
        }
        let decisions = bench.out.drain(..).filter_map(|command| match command {
            Command::Observe(seen) if seen.step == Step::Decision && seen.operation == Some(Layer::Call) => {
                seen.value
            }
            _ => None,
        });
        decisions.map(|sets| sets as u32).next_back()
    };
    assert_eq!(decide(true, 0..60), Some(1));
    assert_eq!(decide(false, 60..120), Some(0));
}
