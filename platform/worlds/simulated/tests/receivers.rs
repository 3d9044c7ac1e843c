//! A request is not given up because the processes that receive it die.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

use std::time::Duration;

use tally_model::{Outcome, PlatformConfig, Protocol, Work, WorkDistribution, WorkKind};
use tally_simulated::{Options, Sometimes, Timeline, TimelineRequest, World};

const REQUESTS: u64 = 200;
const EVERY: Duration = Duration::from_millis(10);

fn expected(text: &str) -> Outcome {
    match tally_expression::parse(text) {
        Ok(expression) => expression.evaluate(),
        Err(error) => Outcome::Error(error.failure),
    }
}

fn timeline() -> Timeline {
    let schedule = (0..REQUESTS).map(|n| TimelineRequest {
        n,
        due: EVERY * n as u32,
        expression: format!("({n}+1)*(2-{n})/3"),
        work_key: n,
    });
    Timeline {
        schedule: Box::new(schedule),
        users: Vec::new(),
        closed_loop_end: Duration::ZERO,
        drain_start: EVERY * REQUESTS as u32,
        tag: "test".to_owned(),
        timeout: Duration::from_secs(30),
    }
}

/// Every request is computed, although the control plane crashes more often than the receive limit of a message.
#[test]
fn requests_survive_repeated_receiver_crashes() {
    let mut config = PlatformConfig {
        protocol: Protocol::None,
        ..PlatformConfig::default()
    };
    config.limits.receives = 2;
    config.work = [Some(Work {
        kind: WorkKind::Delay,
        mean: Duration::from_millis(50),
        distribution: WorkDistribution::Fixed,
        replicas: false,
        processor: 0,
    }); 4];
    let options = Options {
        oracle: Some(expected),
        ..Options::new(config, 21)
    };
    let mut world = World::new(options).unwrap();
    world.settle(Duration::from_secs(20)).unwrap();
    world.submit_timeline(timeline());
    for tick in 0..600 {
        if tick % 5 == 4 && tick < 60 {
            world.kill_control();
        }
        world.advance(Duration::from_millis(100));
        if !world.has_more_requests() && world.open_requests() == 0 {
            break;
        }
    }
    assert!(world.control_status().1 > 4, "{:?}", world.control_status());
    let requests = world.take_finished();
    assert_eq!(requests.len() as u64, REQUESTS);
    for request in requests {
        let answer = request.answer.as_ref().unwrap();
        assert_eq!(
            answer.outcome,
            expected(&request.expression),
            "{}",
            request.expression
        );
    }
    assert_eq!(world.violation(), None);
    let dead_letters = world.coverage().unwrap().count(Sometimes::DeadLetter);
    assert!(
        dead_letters > 0,
        "nobody was received too often, so nothing was shown"
    );
}
