//! Tests what is concluded from observations and answers.

use proptest::prelude::*;
use tally_model::{Instant, Layer};

use super::*;

fn fault(role: &str, target: &str) -> FaultRecord {
    FaultRecord {
        name: "f".into(),
        kind: "kill".into(),
        role: role.into(),
        target: target.into(),
        scope: tally_history::FaultScope::default(),
        aftermath: tally_history::Aftermath::default(),
        recovered_by_load: [].into(),
        failing_by_load: [].into(),
        planned: TrialTime(90),
        duration: Duration::from_micros(1),
        requested: Some(TrialTime(95)),
        effective: Some(Effect {
            at: TrialTime(100),
            evidence: "gone".into(),
        }),
        symptom: None,
        detected: None,
        recovered: None,
        healed: Some(Effect {
            at: TrialTime(900),
            evidence: "back".into(),
        }),
        problem: None,
    }
}

fn observation(at: u64, step: Step, node: &str) -> Observation {
    Observation::new(Instant::from_nanos(at), step).with_node(node.parse().unwrap())
}

/// Neither a role that starts nor the answer to an earlier request shows that etcd has a leader.
#[test]
fn etcd_has_recovered_when_a_new_request_is_answered() {
    let observations = [observation(120, Step::RoleStarted, "control")];
    let answered = [(10, Some(20)), (90, Some(130)), (110, Some(650))];
    let answered = answered.map(|(intended, done)| Answered {
        intended: TrialTime(intended),
        done: done.map(TrialTime),
        sets: Vec::new(),
    });
    let times = |answered: &[Answered]| {
        let mut records = [fault("control-plane", "etcd")];
        explain(&mut records, &observations, answered);
        [&records[0].detected, &records[0].recovered].map(|effect| effect.as_ref().map(|effect| effect.at.0))
    };
    assert_eq!(times(&answered), [None, Some(650)]);
    assert_eq!(times(&answered[..2]), [None, None]);
}

/// Observations of other nodes, or from before the fault, explain nothing.
#[test]
fn only_later_observations_of_the_victim_count() {
    let set = SetId {
        layer: Layer::Add,
        number: 0,
    };
    let observations = [
        observation(50, Step::FaultRaised, "add-0/worker"),
        observation(150, Step::FaultRaised, "add-1/worker"),
        observation(200, Step::FaultRaised, "add-0/worker"),
        Observation::new(Instant::from_nanos(700), Step::SetReady).with_set(set),
    ];
    let answered = [
        Answered {
            intended: TrialTime(10),
            done: Some(TrialTime(20)),
            sets: vec![set],
        },
        Answered {
            intended: TrialTime(300),
            done: Some(TrialTime(800)),
            sets: vec![set],
        },
    ];
    let mut records = [fault("worker", "add-0/worker")];
    explain(&mut records, &observations, &answered);
    assert_eq!(records[0].detected.as_ref().map(|effect| effect.at.0), Some(200));
    assert_eq!(records[0].recovered.as_ref().map(|effect| effect.at.0), Some(800));
}

/// A set that is ready but answers nothing has not recovered: the first answer of the set that takes over counts.
#[test]
fn a_set_that_answers_nothing_has_not_recovered() {
    let set = |number| SetId {
        layer: Layer::Add,
        number,
    };
    let observations = [
        observation(200, Step::FaultRaised, "add-0/replica-1"),
        observation(300, Step::PodReady, "add-0/replica-1"),
    ];
    let answered = |done, number| Answered {
        intended: TrialTime(110),
        done: Some(TrialTime(done)),
        sets: vec![set(number)],
    };
    let mut records = [fault("follower", "add-0/replica-1")];
    explain(&mut records, &observations, &[answered(150, 0), answered(800, 1)]);
    assert_eq!(records[0].recovered.as_ref().map(|effect| effect.at.0), Some(800));
}

/// The time until a repaired set is needed is no part of its recovery, but the time that a request waits for it is.
#[test]
fn an_idle_set_has_recovered_when_nothing_waits_for_it() {
    let observations = [
        observation(200, Step::FaultRaised, "add-1/worker"),
        observation(300, Step::PodReady, "add-1/worker"),
    ];
    let answered = |intended, done, number| Answered {
        intended: TrialTime(intended),
        done: Some(TrialTime(done)),
        sets: vec![SetId {
            layer: Layer::Add,
            number,
        }],
    };
    for (needed, recovered) in [(8_990, 320), (110, 9_000)] {
        let mut records = [fault("worker", "add-1/worker")];
        explain(
            &mut records,
            &observations,
            &[answered(310, 320, 0), answered(needed, 9_000, 1)],
        );
        assert_eq!(
            records[0].recovered.as_ref().map(|effect| effect.at.0),
            Some(recovered)
        );
    }
}

/// A rebuilt set has a new number, so only the detection and the end of its fault can be observed.
#[test]
fn a_rebuilt_set_recovers_when_the_fault_heals() {
    let observations = [observation(200, Step::FaultRaised, "add-0/worker")];
    let mut records = [fault("worker", "add-0/worker")];
    explain(&mut records, &observations, &[]);
    let healed = records[0].healed.as_ref().map(|effect| effect.at.0);
    assert!(healed.is_some());
    assert_eq!(records[0].recovered.as_ref().map(|effect| effect.at.0), healed);
}

/// A fault that was neither noticed nor repaired stays open.
#[test]
fn nothing_is_filled_in_without_evidence() {
    let mut records = [fault("worker", "add-0/worker")];
    records[0].healed = None;
    explain(&mut records, &[], &[]);
    assert_eq!(records[0].detected, None);
    assert_eq!(records[0].recovered, None);
}

/// The control plane is back with the first answer after its restart.
#[test]
fn a_control_plane_recovers_with_the_first_answer() {
    let observations = [observation(600, Step::RoleStarted, "control")];
    let answered = [
        Answered {
            intended: TrialTime(10),
            done: Some(TrialTime(20)),
            sets: Vec::new(),
        },
        Answered {
            intended: TrialTime(110),
            done: Some(TrialTime(650)),
            sets: Vec::new(),
        },
    ];
    let mut records = [fault("control-plane", "control-plane")];
    explain(&mut records, &observations, &answered);
    assert_eq!(records[0].detected.as_ref().map(|effect| effect.at.0), Some(600));
    assert_eq!(records[0].recovered.as_ref().map(|effect| effect.at.0), Some(650));
    // A slow disk was over before another fault ended the process.
    let healed = Some(Effect {
        at: TrialTime(500),
        evidence: "durable again".into(),
    });
    let mut records = [FaultRecord {
        kind: "disk-slow".into(),
        healed,
        ..fault("control-plane", "control-plane")
    }];
    explain(&mut records, &observations, &answered);
    assert_eq!(records[0].detected, None);
}

/// An answer that a set computed before it was lost may be read much later. That is no sign of its repair.
#[test]
fn a_stale_answer_from_a_lost_set_does_not_count_as_recovery() {
    let observations = [
        observation(200, Step::FaultRaised, "add-0/worker"),
        observation(250, Step::DrainStarted, "add-0/worker"),
    ];
    let answered = |done, number| Answered {
        intended: TrialTime(10),
        done: Some(TrialTime(done)),
        sets: vec![SetId {
            layer: Layer::Add,
            number,
        }],
    };
    for read in [910, 9_000] {
        let mut records = [fault("worker", "add-0/worker")];
        explain(
            &mut records,
            &observations,
            &[answered(950, 1), answered(read, 0)],
        );
        assert_eq!(records[0].recovered.as_ref().map(|effect| effect.at.0), Some(950));
    }
}

fn answer(intended: u64, done: u64, set: &str) -> Answered {
    Answered {
        intended: TrialTime(intended),
        done: Some(TrialTime(done)),
        sets: vec![set.parse().unwrap()],
    }
}

fn pause(target: &str) -> FaultRecord {
    FaultRecord {
        kind: "pause".into(),
        ..fault("follower", target)
    }
}

fn recovered(record: FaultRecord, observations: &[Observation], answered: &[Answered]) -> Option<u64> {
    let mut records = [record];
    explain(&mut records, observations, answered);
    records[0].recovered.as_ref().map(|effect| effect.at.0)
}

#[test]
fn a_victim_that_is_being_replaced_has_not_recovered_when_its_fault_ends() {
    let mut observations = vec![
        observation(200, Step::FaultRaised, "add-0/replica-1"),
        observation(210, Step::CallAccepted, "add-0/replica-1"),
    ];
    let answered = [answer(910, 920, "add-0"), answer(5_010, 5_020, "add-0")];
    assert_eq!(
        recovered(pause("add-0/replica-1"), &observations, &answered),
        None
    );
    observations.push(observation(5_000, Step::PodReady, "add-0/replica-1"));
    assert_eq!(
        recovered(pause("add-0/replica-1"), &observations, &answered),
        Some(5_020)
    );
}

#[test]
fn a_set_that_is_given_up_just_after_its_fault_recovers_with_its_successor() {
    let observations = [
        observation(950, Step::FaultRaised, "add-0/replica-1"),
        observation(955, Step::CallAccepted, "add-0/replica-1"),
        observation(960, Step::DrainStarted, "add-0/worker"),
    ];
    let victims = || pause("add-0/replica-1, add-0/replica-2");
    let mut answered = [answer(110, 910, "add-0"), answer(970, 9_000, "add-1")];
    assert_eq!(recovered(victims(), &observations, &answered), Some(9_000));
    (answered[1].done, answered[1].sets) = (None, Vec::new());
    assert_eq!(recovered(victims(), &observations, &answered), None);
}

proptest! {
    /// Of three victims, the platform may have reported only some before it gave their set up.
    #[test]
    fn the_length_of_a_fault_does_not_matter_once_its_set_is_given_up(
        reported in 1..=3_usize,
        last_step in prop::sample::select(vec![Step::DrainStarted, Step::SetDeleted]),
        healed_at in 300..20_000_u64,
    ) {
        let victims = ["add-0/replica-1", "add-0/replica-2", "add-0/replica-3"];
        let mut observations = Vec::new();
        for victim in &victims[..reported] {
            observations.extend([Step::FaultRaised, Step::CallAccepted].map(|step| observation(200, step, victim)));
        }
        observations.push(observation(250, last_step, "add-0/worker"));
        let answered: Vec<_> = (5..300).map(|tick| answer(tick * 100 - 10, tick * 100, "add-1")).collect();
        let mut record = pause(&victims.join(", "));
        record.healed.as_mut().unwrap().at = TrialTime(healed_at);
        prop_assert_eq!(recovered(record, &observations, &answered), Some(500));
    }
}

/// The set may still hold tasks, which wait for the victim.
#[test]
fn a_scale_down_does_not_end_an_unnoticed_stall() {
    let observations = [observation(250, Step::DrainStarted, "add-0/worker")];
    let answered = [answer(290, 300, "add-1"), answer(940, 950, "add-1")];
    assert_eq!(
        recovered(pause("add-0/worker"), &observations, &answered),
        Some(950)
    );
}

#[test]
fn the_detection_of_a_later_fault_is_not_that_of_an_unnoticed_one() {
    let mut kill = fault("follower", "add-0/replica-1");
    kill.effective.as_mut().unwrap().at = TrialTime(5_000);
    let observations = [
        observation(5_100, Step::FaultRaised, "add-0/replica-1"),
        observation(5_200, Step::PodReady, "add-0/replica-1"),
    ];
    let answered = [answer(500, 910, "add-0"), answer(5_210, 5_220, "add-0")];
    let mut records = [pause("add-0/replica-1"), kill];
    explain(&mut records, &observations, &answered);
    let times = records.map(|record| [record.detected, record.recovered].map(|effect| Some(effect?.at.0)));
    assert_eq!(times, [[None, Some(910)], [Some(5_100), Some(5_220)]]);
}

#[test]
fn an_unnoticed_stall_of_an_idle_set_proves_nothing() {
    for kind in ["pause", "slow", "silence", "partition"] {
        for (set, is_confirmed) in [("mul-0", false), ("add-0", true), ("add-1", false)] {
            let mut records = [pause("add-0/worker")];
            records[0].kind = kind.into();
            explain(&mut records, &[], &[answer(500, 510, set)]);
            assert_eq!(records[0].problem.is_none(), is_confirmed, "{kind} {set}");
        }
    }
}

#[test]
fn a_late_answer_from_another_set_may_have_waited_for_the_victim() {
    for (set, is_confirmed) in [("mul-0", false), ("add-1", true)] {
        let mut records = [pause("add-0/worker")];
        explain(
            &mut records,
            &[],
            &[answer(10, 20, set), answer(500, 9_000_000, set)],
        );
        assert_eq!(records[0].problem.is_none(), is_confirmed, "{set}");
        assert_eq!(records[0].has_idle_victim(), is_confirmed, "{set}");
    }
}

#[test]
fn a_noticed_fault_of_an_idle_set_is_confirmed_with_a_note() {
    let observations = [observation(200, Step::FaultRaised, "add-0/worker")];
    for kind in ["kill", "pause"] {
        for (set, is_idle) in [("mul-0", true), ("add-1", true), ("add-0", false)] {
            let mut records = [fault("worker", "add-0/worker")];
            records[0].kind = kind.into();
            explain(&mut records, &observations, &[answer(950, 960, set)]);
            assert_eq!(records[0].problem, None);
            assert_eq!(records[0].has_idle_victim(), is_idle, "{kind} {set}");
        }
    }
}

/// Prompt answers that did not need `add-0` during [`fault`]: those of other sets, and its own before and after.
fn unrelated_answers() -> impl Strategy<Value = Vec<Answered>> {
    let request = prop_oneof![
        (0..2_000_u64).prop_map(|due| answer(due, due + 10, "mul-0")),
        (0..2_000_u64).prop_map(|due| answer(due, due + 10, "add-1")),
        (0..90_u64).prop_map(|due| answer(due, due + 10, "add-0")),
        (1_101..2_000_u64).prop_map(|due| answer(due, due + 10, "add-0")),
    ];
    prop::collection::vec(request, 0..20)
}

/// The completed record of a fault of the worker of `add-0`.
fn explained(kind: &str, is_noticed: bool, answered: &[Answered]) -> FaultRecord {
    let raised = is_noticed.then(|| observation(200, Step::FaultRaised, "add-0/worker"));
    let mut record = fault("worker", "add-0/worker");
    record.kind = kind.into();
    explain(std::slice::from_mut(&mut record), raised.as_slice(), answered);
    record
}

const KILL_AND_STALLS: [&str; 5] = ["kill", "pause", "slow", "silence", "partition"];

proptest! {
    #[test]
    fn an_idle_victim_is_always_reported(answered in unrelated_answers(), is_noticed in any::<bool>()) {
        for kind in KILL_AND_STALLS {
            let record = explained(kind, is_noticed, &answered);
            let tested_repair = is_noticed || kind == "kill";
            prop_assert_eq!(record.has_idle_victim(), tested_repair, "{}", kind);
            prop_assert_eq!(record.problem.is_none(), tested_repair, "{}", kind);
        }
    }

    /// A request without an answer names no set, so it may have needed the victim.
    #[test]
    fn one_request_that_may_have_needed_the_victim_makes_it_busy(
        mut answered in unrelated_answers(),
        due in 90..=900_u64,
        is_answered in any::<bool>(),
        is_noticed in any::<bool>(),
    ) {
        let mut request = answer(due, due + 10, "add-0");
        if !is_answered {
            (request.done, request.sets) = (None, Vec::new());
        }
        answered.push(request);
        for kind in KILL_AND_STALLS {
            let record = explained(kind, is_noticed, &answered);
            prop_assert!(!record.has_idle_victim() && record.problem.is_none(), "{:?}", record);
        }
    }
}

#[test]
fn under_an_http_load_a_fault_counts_only_if_that_load_went_through_its_set() {
    let request = |intended, number| Answered {
        intended: TrialTime(intended),
        done: Some(TrialTime(intended + 10)),
        sets: vec![SetId {
            layer: Layer::Call,
            number,
        }],
    };
    let slow_in_other_set = Answered {
        done: Some(TrialTime(9_000_000)),
        ..request(300, 2)
    };
    for (victim, http, counts) in [
        ("call-1/worker", vec![request(300, 1)], true),
        ("call-1/worker", vec![], false),
        ("call-1/worker", vec![request(10, 1), request(5_000, 1)], false),
        ("call-1/worker", vec![request(10, 1), request(300, 2)], false),
        // Another set has finished what the victim may have begun.
        (
            "call-1/worker",
            vec![request(10, 1), slow_in_other_set.clone()],
            true,
        ),
        ("call-1/worker", vec![request(10, 2), slow_in_other_set], false),
        ("add-1/worker", vec![request(300, 1)], false),
    ] {
        let promises = Promises {
            measure: tally_history::Window::ALWAYS,
            recovery: None,
            is_pinned: false,
            loads: Vec::new(),
        };
        let impact = Impact {
            // An expression in the same set does not stand in for the HTTP load.
            answered: vec![request(300, 1)],
            ..Impact::new(promises)
        };
        let traffic = HttpTraffic {
            layers: [Layer::Call].into(),
            requests: http,
        };
        let mut records = [fault("worker", victim)];
        impact.explain_with_http(&mut records, &[], &traffic);
        assert_eq!(records[0].problem.is_none(), counts, "{victim} {traffic:?}");
    }
}
