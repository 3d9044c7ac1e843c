//! Tests what the reports of the lanes say about the load generator.

use std::time::Duration;

use tally_trial::LaneReport;

use crate::run::generator::{Generator, ran_dry};

const MILLI: u64 = 1_000_000;

/// A lane that sent 100 requests, `late` of them 50 ms late.
pub(super) fn lane(open: bool, late: u64, dropped: u64) -> LaneReport {
    let mut report = tally_clients::Report::default();
    (report.sent, report.dropped) = (100, dropped);
    for number in 0..100 {
        report
            .lag
            .record(if number < late { 50 * MILLI } else { 1 })
            .unwrap();
    }
    LaneReport {
        agent: None,
        open,
        report,
    }
}

#[test]
fn late_requests_are_those_beyond_the_bound_and_those_that_an_open_load_dropped() {
    for (lanes, latency_millis, valid, late_requests, dropped) in [
        (vec![lane(true, 1, 0)], 1, true, 1, 0),
        (vec![lane(true, 1, 0), lane(false, 2, 0)], 1, false, 3, 0),
        (vec![lane(true, 9, 0)], 1_000, true, 0, 0),
        (vec![lane(true, 1, 4), lane(false, 0, 7)], 1, false, 5, 4),
    ] {
        let generator = Generator::of(&lanes, latency_millis * MILLI, false);
        assert_eq!(
            (generator.facts.valid, generator.late_requests, generator.dropped),
            (valid, late_requests, dropped)
        );
    }
}

#[test]
fn latency_excuses_no_lag_if_an_open_lane_crowded_the_service() {
    for (open, crowded_seconds, crowded) in [(true, 1, true), (true, 0, false), (false, 1, false)] {
        let mut lane = lane(open, 9, 0);
        lane.report.crowded = Duration::from_secs(crowded_seconds);
        let facts = Generator::of(&[lane], 1_000 * MILLI, false).facts;
        assert_eq!((facts.crowded, facts.valid), (crowded, !crowded));
    }
}

#[test]
fn a_generator_kept_up_if_it_sent_everything_within_a_tenth_of_the_load() {
    let mut generator = Generator::of(&[], 0, false);
    for (lag, dropped, kept_up) in [
        (2_000 * MILLI, 0, true),
        (2_000 * MILLI + 1, 0, false),
        (0, 1, false),
    ] {
        (generator.facts.lag_max, generator.dropped) = (lag, dropped);
        assert_eq!(
            generator.kept_up(Duration::from_secs(20)),
            kept_up,
            "{lag}, {dropped}"
        );
    }
}

#[test]
fn each_agent_has_the_figures_of_its_own_lanes() {
    let lanes = [(2, 0), (1, 5), (2, 0)].map(|(agent, late)| LaneReport {
        agent: Some(agent),
        ..lane(true, late, 0)
    });
    let agents = Generator::of(&lanes, 0, false).facts.agents;
    let figures: Vec<_> = agents
        .iter()
        .map(|facts| (facts.agent, facts.sent, facts.lag_max / MILLI))
        .collect();
    assert_eq!(figures, [(1, 100, 50), (2, 200, 0)]);
}

#[test]
fn a_generator_is_realtime_if_it_has_lanes_and_all_of_them_are() {
    let mut realtime = lane(true, 0, 0);
    realtime.report.realtime = true;
    let lanes = [realtime, lane(true, 0, 0)];
    let is_realtime = [0, 1, 2].map(|count| Generator::of(&lanes[..count], 0, false).facts.realtime);
    assert_eq!(is_realtime, [false, true, false]);
}

#[test]
fn a_scripted_or_idle_load_has_not_run_dry() {
    for (scripted, sent, is_dry) in [(false, 1, true), (true, 1, false), (false, 0, false)] {
        let mut lane = lane(false, 0, 0);
        (lane.report.scripted, lane.report.sent) = (scripted, sent);
        assert_eq!(ran_dry(&[lane]), is_dry, "{scripted}, {sent}");
    }
}
