//! Scaling metrics from hand-made samples, observations and sizes.

use tally_history::{Function, Metric, TrialTime, Window};
use tally_model::{Instant, Layer, Observation, Step};
use tally_platform_history::metric::{BACKLOG_TIME, QUEUE_DEPTH, SET_SECONDS};
use tally_platform_history::{LayerSample, PlatformScaling, ScaleUp};

const SECOND: u64 = 1_000_000_000;
const WHOLE: &[Window] = &[Window::ALWAYS];

fn window(from: u64, to: u64) -> [Window; 1] {
    [Window {
        from: TrialTime::from_secs(from),
        to: TrialTime::from_secs(to),
    }]
}

/// One set serves from 0 s, a second one starts at 10 s and is gone at 30 s; at 20 s nine tasks wait.
fn samples() -> Vec<LayerSample> {
    let sample = |(at, waiting, ready, starting): (u64, u64, u32, u32)| LayerSample {
        at: TrialTime::from_secs(at),
        visible: [waiting, 1, 0, 0, 0, 0],
        ready: [ready, 0, 0, 0, 0, 0],
        starting: [0, starting, 0, 0, 0, 0],
        ..LayerSample::default()
    };
    [
        (0, 0, 1, 0),
        (10, 4, 1, 1),
        (20, 8, 2, 0),
        (30, 0, 1, 0),
        (40, 0, 1, 0),
    ]
    .map(sample)
    .to_vec()
}

fn decision(layer: Layer, at: u64, sets: f64) -> Observation {
    Observation::new(Instant::from_nanos(at * SECOND), Step::Decision)
        .with_layer(layer)
        .with_value(sets)
}

fn scale_up(stages: [Option<u64>; 9]) -> ScaleUp {
    ScaleUp {
        operation: Layer::Add,
        from: None,
        to: None,
        set: None,
        stages: stages.map(|at| at.map(|at| at * SECOND)),
        metric_age: None,
    }
}

fn platform(samples: &[LayerSample], scale_ups: &[ScaleUp], events: &[Observation]) -> PlatformScaling {
    PlatformScaling::new(
        samples.to_vec(),
        scale_ups.to_vec(),
        events,
        Some(5),
        TrialTime::from_secs(40),
    )
}

/// Cost is the area under the number of sets, and depth is summed over all layers; both cover only the window.
#[test]
fn cost_and_depth_cover_only_the_window() {
    let samples = samples();
    let scaling = platform(&samples, &[], &[]);
    let number = |function, metric, spans: &[Window]| scaling.number(function, metric, spans);
    for (spans, sets) in [(WHOLE, 60.0), (&window(5, 15), 15.0), (&window(35, 50), 15.0)] {
        assert_eq!(number(Function::Value, SET_SECONDS, spans), Some(sets));
        assert_eq!(
            number(Function::Value, Metric::PodSeconds, spans),
            Some(5.0 * sets)
        );
    }
    assert_eq!(number(Function::Max, QUEUE_DEPTH, WHOLE), Some(9.0));
    assert_eq!(number(Function::Max, QUEUE_DEPTH, &window(5, 15)), Some(5.0));
    let none = number(Function::Value, SET_SECONDS, &[]).map(f64::to_bits);
    assert_eq!(none, Some(0), "nothing costs 0, which is not shown as -0");
    let unsampled = platform(&[], &[], &[]);
    for metric in [SET_SECONDS, Metric::PodSeconds, Metric::ScaleFlaps, BACKLOG_TIME] {
        let found = unsampled.number(Function::Value, metric, WHOLE);
        assert_eq!(found, None, "{}: nothing is known, which is not 0", metric.name());
    }
}

/// Flaps are counted per layer, at the time they happen; repeating the same decision is not a flap.
#[test]
fn a_change_of_direction_is_a_flap() {
    let events = [
        decision(Layer::Add, 1, 1.0),
        decision(Layer::Add, 2, 3.0),
        decision(Layer::Mul, 3, 1.0),
        decision(Layer::Add, 4, 3.0),
        decision(Layer::Add, 5, 2.0),
        decision(Layer::Mul, 6, 2.0),
        decision(Layer::Add, 7, 4.0),
    ];
    let scaling = platform(&[], &[], &events);
    let backlog_time = scaling.number(Function::Value, BACKLOG_TIME, WHOLE);
    assert_eq!(
        backlog_time.map(f64::to_bits),
        Some(0),
        "no layer was ever too deep"
    );
    let flaps = |spans: &[Window]| scaling.number(Function::Value, Metric::ScaleFlaps, spans);
    assert_eq!(flaps(WHOLE), Some(2.0));
    assert_eq!(flaps(&window(6, 9)), Some(1.0));
}

/// A rise that ended before capacity was added has no delay; a rise that was never served makes the maximum unknown.
#[test]
fn an_unserved_surge_makes_the_maximum_delay_unknown() {
    let served = scale_up([1, 2, 3, 3, 4, 5, 6, 7, 9].map(Some));
    let brief = scale_up([Some(20), Some(21), None, None, None, None, None, None, Some(22)]);
    let open = scale_up([Some(30), Some(31), None, Some(33), None, None, None, None, None]);
    let both = [served.clone(), brief.clone()];
    let scaling = platform(&[], &both, &[decision(Layer::Add, 0, 1.0)]);
    let slowest = |scaling: &PlatformScaling, metric| scaling.number(Function::Max, metric, WHOLE);
    assert_eq!(slowest(&scaling, Metric::ScaleUpDelay), Some(6e9));
    assert_eq!(slowest(&scaling, Metric::ScaleDecisionDelay), Some(2e9));
    let all = [served, brief, open];
    let scaling = platform(&[], &all, &[decision(Layer::Add, 0, 1.0)]);
    assert_eq!(slowest(&scaling, Metric::ScaleUpDelay), None);
    assert_eq!(slowest(&scaling, Metric::ScaleDecisionDelay), Some(3e9));
    let backlog = |spans: &[Window]| scaling.number(Function::Value, BACKLOG_TIME, spans);
    assert_eq!(backlog(WHOLE), Some(17e9), "7, 1, and 9 s until the end");
    assert_eq!(backlog(&window(0, 10)), Some(7e9));
}

#[test]
fn tasks_in_service_are_no_backlog() {
    let never_empty = scale_up([Some(1), Some(2), None, None, None, None, None, None, None]);
    for (operation, expected) in [(Layer::Add, 18e9), (Layer::Div, 0.0)] {
        let overload = ScaleUp {
            operation,
            ..never_empty.clone()
        };
        let scaling = platform(&samples(), &[overload], &[]);
        assert_eq!(
            scaling.number(Function::Value, BACKLOG_TIME, WHOLE),
            Some(expected)
        );
    }
}
