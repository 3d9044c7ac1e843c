//! Which loads go into overtime, and what they have to show there.

use super::*;

/// The requests of the first load, each with its step and its time in ms. All succeed at once.
fn served(requests: impl IntoIterator<Item = (u16, u64)>) -> Vec<Request> {
    let request = |(step, due): (u16, u64)| Request {
        load: 0,
        step: Some(step),
        node: None,
        is_cut_off: false,
        due: ms(due),
        end: ms(due + 1),
        served: true,
    };
    requests.into_iter().map(request).collect()
}

#[test]
fn a_load_goes_on_until_each_required_step_has_worked_after_the_fault() {
    let faults = explained(&[(6_000, 7_000)], &[]);
    let before = [(0, 0), (1, 20), (0, 5_000)];
    for (after, required, is_open, passes) in [
        (vec![], vec![], true, false),
        // A success during a restart may come from the old process.
        (vec![(0, 6_100), (1, 6_200)], vec![0, 1], true, false),
        (
            vec![(1, 10_000), (1, 10_100), (1, 10_200)],
            vec![0, 1],
            true,
            false,
        ),
        // The first step is optional, or a login.
        (vec![(1, 10_000), (1, 10_100), (1, 10_200)], vec![1], false, true),
        (vec![(0, 10_000), (1, 10_100)], vec![0, 1], true, true),
        (
            vec![(0, 10_000), (1, 10_100), (0, 10_200)],
            vec![0, 1],
            false,
            true,
        ),
    ] {
        let mut timeline = recorded(&served(before.into_iter().chain(after.clone())));
        timeline.contract.loads[0].required_steps = required;
        assert_eq!(
            !timeline.undecided_loads(&faults, Duration::ZERO).is_empty(),
            is_open,
            "{after:?}"
        );
        assert_eq!(timeline.outages(&faults).is_empty(), passes, "{after:?}");
    }
}

#[test]
fn a_load_that_was_to_end_before_the_fault_stays_over_and_proves_nothing() {
    let faults = explained(&[(6_000, 7_000)], &[]);
    // It ends by its stages, or with the last of its iterations.
    for end in [Some(ms(3_000)), None] {
        let mut timeline = recorded(&served([(0, 0), (1, 2_000)]));
        timeline.contract.loads[0].end = end;
        assert!(timeline.undecided_loads(&faults, Duration::ZERO).is_empty());
        let outages = timeline.outages(&faults);
        assert_eq!(
            (outages[0].sign, outages[0].row.lapse),
            (OutageSign::NoLoad, Some(Lapse::Unobserved))
        );

        timeline.add_final_read(&served([(0, 10_000)])[0].record());
        assert!(timeline.outages(&faults).is_empty());
    }
}

#[test]
fn the_requests_under_a_fault_that_lasts_as_long_as_the_load_are_its_evidence() {
    for (kind, is_open) in [("delay", false), ("kill", true)] {
        let mut faults = explained(&[(1_000, 10_000)], &[]);
        kind.clone_into(&mut faults[0].kind);
        let timeline = recorded(&load(0, 50, failing(0..0)));
        assert_eq!(
            !timeline.undecided_loads(&faults, Duration::ZERO).is_empty(),
            is_open,
            "{kind}"
        );
    }
}

#[test]
fn a_load_goes_on_only_while_its_outage_is_open() {
    for (healed, until, expected) in [
        (3_000, 3_000, &[][..]),
        (8_500, 8_500, &[]),
        (9_500, 9_500, &[0]),
        // The other load has sent nothing to the new process either.
        (10_500, 10_000, &[0, 1]),
        // It has worked for less time than it had failed without a fault.
        (5_000, 8_000, &[0]),
        // The deadline is 5 s after the fault.
        (6_000, 10_000, &[0]),
        (3_000, 10_000, &[]),
    ] {
        let requests = [load(0, 20, failing(2_000..until)), load(1, 20, failing(0..0))];
        let faults = explained(&[(2_000, healed)], &requests);
        let open = recorded(&requests.concat()).undecided_loads(&faults, Duration::ZERO);
        assert_eq!(open, expected, "{healed} {until}");
    }
}

#[test]
fn a_restart_that_outlasts_the_load_needs_a_success_after_it() {
    let requests = [load(0, 50, failing(8_000..10_000))];
    let faults = explained(&[(2_000, 3_000), (8_000, 10_500)], &requests);
    let outages = recorded(&requests[0]).outages(&faults);
    assert_eq!(outages[0].row.lapse, Some(Lapse::Unobserved));
}

#[test]
fn errors_under_a_long_fault_have_to_be_seen_to_end() {
    let mut faults = explained(&[(0, 10_000)], &[]);
    "slow".clone_into(&mut faults[0].kind);
    for is_denial in [false, true] {
        let mut timeline = timeline(10);
        // Two of 20 requests fail, which is too few for an outage.
        for request in load(0, 500, |due| (due + 2, ![3_000, 7_000].contains(&due))) {
            let mut record = request.record();
            record.done.session_expired = is_denial && !request.served;
            timeline.add(Line::Request(&record));
        }
        assert_eq!(timeline.undecided_loads(&faults, Duration::ZERO), [0]);
        assert_eq!(timeline.outages(&faults)[0].row.lapse, Some(Lapse::Unobserved));

        for request in served((10_000..11_000).step_by(10).map(|due| (0, due))) {
            timeline.add(Line::Request(&request.record()));
        }
        assert!(timeline.undecided_loads(&faults, Duration::ZERO).is_empty());
        assert!(timeline.outages(&faults).is_empty());
    }
}

#[test]
fn a_load_goes_on_until_its_successes_after_the_fault_are_no_luck() {
    let faults = explained(&[(6_000, 7_000)], &[]);
    // The load ends at 10 s, so some of the requests after the fault are overtime.
    for (before, after, is_open) in [(50, 19, true), (50, 20, false), (8, 11, true), (8, 12, false)] {
        let times = (0..before).chain(96..96 + after);
        let timeline = recorded(&served(times.map(|tenths| (0, 100 * tenths))));
        let open = timeline.undecided_loads(&faults, Duration::ZERO);
        assert_eq!(!open.is_empty(), is_open, "{before} {after}");
    }
}

#[test]
fn a_load_goes_on_after_a_single_error_that_its_fault_excuses() {
    let faults = explained(&[(8_000, 9_000)], &[]);
    // One error in 16 requests may well be followed by 34 successes, but hardly one in four by 46.
    for (failure, is_open) in [(9_060, false), (9_300, true), (9_900, true)] {
        let timeline = recorded(&load(0, 20, |due| (due + 2, due != failure)));
        let open = timeline.undecided_loads(&faults, Duration::ZERO);
        assert_eq!(!open.is_empty(), is_open, "{failure}");
    }
}

#[test]
fn a_sparse_load_gets_the_time_to_show_that_its_errors_have_ended() {
    let mut faults = explained(&[(0, 10_000)], &[]);
    "slow".clone_into(&mut faults[0].kind);
    let under_fault = load(0, 500, |due| (due + 2, ![3_000, 7_000].contains(&due)));
    // The deadline is at 15 s.
    for (seconds, is_open) in [(10..21, true), (10..36, false)] {
        let mut timeline = recorded(&under_fault);
        for request in served(seconds.map(|second| (0, 1_000 * second))) {
            timeline.add(Line::Request(&request.record()));
        }
        let open = timeline.undecided_loads(&faults, PROOF_TIME);
        assert_eq!(!open.is_empty(), is_open);
    }
}

#[test]
fn a_node_that_never_served_is_not_excused_by_a_fault_from_the_start() {
    let mut faults = explained(&[(0, 10_000)], &[]);
    "slow".clone_into(&mut faults[0].kind);
    for is_served in [false, true] {
        let mut requests = load(0, 20, failing(0..0));
        for request in &mut requests {
            request.node = Some(1);
        }
        // The only user of the other node sends one request, so the load keeps its budget.
        (requests[5].node, requests[5].served) = (Some(0), is_served);
        let timeline = recorded(&requests);
        assert_eq!(
            timeline.undecided_loads(&faults, Duration::ZERO).is_empty(),
            is_served
        );
        assert_eq!(timeline.outages(&faults).is_empty(), is_served);
    }
}
