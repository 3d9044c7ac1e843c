//! Which faults and groups are judged, and by which thresholds.

use super::trial::{Trial, quick, request, window};
use super::*;
use crate::LoadPromises;

/// The thresholds of `group`, which has a quarter of its load's requests.
fn standard(trial: &Trial, group: RequestGroup, promises: &LoadPromises) -> Standard {
    Standard::new(
        (group, 0.25),
        trial.groups()[0].slots,
        window(0, 10_000),
        promises,
    )
}

#[test]
fn a_part_of_a_load_may_have_all_of_its_errors_unless_the_baseline_shows_otherwise() {
    let step = RequestGroup::Step(0);
    for (group, budget, successes, errors, expected) in [
        (RequestGroup::Whole, 0.125, 24, (0, 0), (0.125, 0.125)),
        (step, 0.125, 24, (0, 0), (0.125, 0.5)),
        (step, 0.125, 25, (0, 0), (0.125, 0.125)),
        (step, 0.125, 50, (100, 200), (0.125, 0.5)),
        // The service may still have been starting.
        (step, 0.125, 50, (0, 200), (0.125, 0.125)),
        (step, 0.5, 24, (0, 0), (0.5, 0.9)),
        (step, 0.01, 24, (0, 0), (0.01, 0.01)),
        (step, 0.001, 24, (0, 0), (0.01, 0.01)),
    ] {
        let trial = Trial::new(20_000, &[])
            .budget(budget)
            .traffic(0..successes * 100, 100, &[errors]);
        let found = standard(&trial, group, &trial.timeline.promises.loads[0]).budget;
        let actual = (found.strict, found.lenient);
        assert_eq!(actual, expected, "{budget} {successes} {errors:?}");
    }
}

#[test]
fn a_step_has_its_own_limit_and_a_steady_limit_tightens_only_the_search() {
    let trial = Trial::new(20_000, &[]).traffic(0..5_000, 100, &[]);
    let promises = LoadPromises {
        error_budget: Some(0.2),
        max_step_errors: vec![0.1, 0.4],
        max_steady_errors: Some(0.3),
        ..LoadPromises::default()
    };
    for (step, expected) in [(0, [0.2, 0.2, 0.2]), (1, [0.3, 0.4, 0.4])] {
        let found = standard(&trial, RequestGroup::Step(step), &promises);
        let actual = [found.budget.strict, found.budget.lenient, found.error_budget];
        assert_eq!(actual, expected);
        assert!((found.budget.with_slow().strict - expected[0] - 0.1).abs() < 1e-9);
    }
}

#[test]
fn slow_is_beyond_the_noise_the_stated_limit_and_four_times_the_late_p90() {
    // Of 40 requests, the last 20 count. The second slowest of those is their p90.
    for (base, limit, expected) in [(100, 0, (552, 552)), (100, 900, (552, 900)), (0, 0, (250, 250))] {
        let trial = Trial::new(20_000, &[]).send(0..4_000, 100, |sent| {
            let latency = if sent < 2_000 { 3_000 } else { base + sent / 100 };
            request(sent, sent + latency, None)
        });
        let promises = LoadPromises {
            latency: Some(Duration::from_millis(limit)),
            ..LoadPromises::default()
        };
        let found = standard(&trial, RequestGroup::Whole, &promises);
        assert_eq!(
            (
                found.max_ordinary_wait.as_millis(),
                found.slow_threshold.as_millis()
            ),
            expected
        );
    }
}

#[test]
fn the_baseline_was_over_before_the_fault_and_has_the_warm_up_only_as_a_last_resort() {
    let trial = Trial::new(20_000, &[]).traffic(0..500, 100, &[]);
    for (from, to, expected) in [
        (100, 303, vec![100, 200, 300]),
        (100, 302, vec![100, 200]),
        (200, 250, vec![200]),
        (201, 250, vec![0, 100, 200]),
    ] {
        let slots = baseline(trial.groups()[0].slots, window(from, to));
        assert_eq!(Vec::from_iter(slots.map(|slot| in_ms(slot.first_sent))), expected);
    }
}

#[test]
fn the_kind_of_a_fault_and_of_its_target_say_what_may_follow_it() {
    // Whether it is a restart, needs settling, and is a slowdown.
    for (kind, nodes, has_restarted, expected) in [
        ("kill", 1, false, (true, true, false)),
        ("pause", 1, false, (false, false, false)),
        ("pause", 2, false, (false, true, false)),
        ("disk-full", 2, false, (false, false, false)),
        ("slow", 1, false, (false, false, true)),
        ("slow", 1, true, (true, true, false)),
    ] {
        let mut trial = Trial::new(10_000, &[(kind, 2_000, 3_000)]);
        trial.timeline.contract.nodes = vec!["n".into(); nodes];
        trial.log[0]
            .aftermath
            .restarted
            .extend(has_restarted.then(String::new));
        let fault = trial.faults()[0];
        let actual = (fault.is_restart, fault.needs_settling, fault.is_slowdown);
        assert_eq!(actual, expected, "{kind}");

        trial.timeline.contract.loads.clear();
        assert!(
            !trial.faults()[0].is_restart,
            "a plug-in's system has no restarts"
        );
    }
}

#[test]
fn nodes_are_judged_on_their_own_only_if_each_has_to_serve() {
    type Change = fn(&mut Trial);
    let rows: [(Change, u64, bool); 5] = [
        (|_| {}, 0, true),
        (|trial| trial.timeline.promises.is_pinned = false, 0, false),
        (|trial| trial.timeline.contract.shards = vec![None], 0, false),
        (
            |trial| trial.log[0].aftermath.retired = vec!["n1".into()],
            0,
            false,
        ),
        // Only the fault gives the second node the role to serve.
        (|_| {}, 2_000, false),
    ];
    for (row, (change, serves_from, are_judged)) in rows.into_iter().enumerate() {
        let mut trial = Trial::new(10_000, &[("kill", 2_000, 3_000)]);
        trial.timeline.contract.nodes = vec!["n1".into(), "n2".into()];
        change(&mut trial);
        let trial = trial.send(0..5_000, 100, |sent| {
            let node = (sent / 100 % 2) as u16;
            let mut record = quick(sent, node == 1 && sent < serves_from);
            record.op.node = Some(node);
            record
        });
        let groups = trial.groups();
        let names = groups.iter().map(|group| trial.timeline.describe(0, group.group));
        let expected = &["`a`", "`a` on n1", "`a` on n2"][..if are_judged { 3 } else { 1 }];
        assert_eq!(Vec::from_iter(names), expected, "row {row}");
        assert_eq!(groups[0].are_nodes_judged, are_judged, "row {row}");
        assert_eq!(trial.timeline.describe(2, RequestGroup::Whole), "the service");
    }
}

#[test]
fn a_step_is_judged_by_its_share_of_the_load_and_only_if_it_ever_succeeds() {
    // The first step has a quarter of the requests, and fails half of them. The second never succeeds.
    let trial = Trial::new(10_000, &[("kill", 2_000, 3_000)])
        .budget(0.125)
        .send(0..4_000, 100, |sent| {
            let mut record = quick(sent, sent % 800 != 0);
            record.op.step = Some(u16::from(sent % 400 != 0));
            record
        });
    let budgets = trial
        .groups()
        .into_iter()
        .map(|group| (group.group, group.standard.budget.lenient));
    assert_eq!(
        Vec::from_iter(budgets),
        [(RequestGroup::Whole, 0.125), (RequestGroup::Step(0), 0.5)]
    );
}
