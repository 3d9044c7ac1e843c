//! Victims that the platform replaces before their counts can be read.

use std::collections::VecDeque;

use tally_core::{Selector, Silent};
use tally_model::{Epoch, FaultType, Instant as Moment, Layer, Member, NodeId, SetId, SetRecord, SetState};
use tally_roles::lies::Lie;

use super::*;

const SET: SetId = SetId {
    layer: Layer::Add,
    number: 1,
};
const FIRST: NodeId = NodeId::Replica(SET, 1);

/// A set whose followers report these numbers of false messages, one per request, and are gone after the last.
struct ScriptedMembers([VecDeque<u64>; 2]);

impl Members for ScriptedMembers {
    fn sets(&mut self) -> Result<Vec<SetRecord>, FaultError> {
        let member = |node| Member {
            node,
            incarnation: 0,
            address: String::new(),
            public_key: String::new(),
        };
        let replicas = 0..=self.0.iter().filter(|counts| !counts.is_empty()).count().max(1) as u8;
        Ok(vec![SetRecord {
            id: SET,
            epoch: Epoch(1),
            founded: None,
            state: SetState::Ready,
            leader: 0,
            worker: Some(member(NodeId::Worker(SET))),
            replicas: replicas
                .map(|index| member(NodeId::Replica(SET, index)))
                .collect(),
            created: Moment::ZERO,
            ready: None,
        }])
    }

    fn apply_faults(&mut self, victim: &Victim, _: Vec<MemberHarm>) -> Result<Vec<HarmCount>, FaultError> {
        let counts = &mut self.0[usize::from(victim.node != FIRST)];
        let hurt = counts
            .pop_front()
            .ok_or(format!("`{}` does not run", victim.pod))
            .map_err(FaultError)?;
        Ok(vec![HarmCount {
            name: "wrong".into(),
            seen: hurt,
            hurt,
            is_over: false,
        }])
    }
}

/// Injects a Byzantine fault and confirms it. The platform raised a fault about `node` for each of `raised`,
/// `seconds` after the injection.
fn confirm(counts: [&[u64]; 2], raised: &[(NodeId, i64, &str)]) -> Result<String, FaultError> {
    let waits = raised.is_empty() && !counts[1].is_empty();
    let duration = Duration::from_millis(if waits { 600_000 } else { 1 });
    let (selector, cx) = (Selector::default(), Silent(|| 0, || false));
    let injection = Injection::new("wrong", &selector, duration, &cx);
    let observations = || {
        let to_observation = |(node, seconds, note): &(NodeId, i64, &str)| {
            let at = wall_clock().saturating_add_signed(seconds * 1_000_000_000);
            let raised = Observation::new(Moment::from_nanos(at), Step::FaultRaised);
            raised.with_node(*node).with_note((*note).to_owned())
        };
        raised.iter().map(to_observation).collect()
    };
    let members = ScriptedMembers(counts.map(|counts| counts.iter().copied().collect()));
    let (lie, followers) = (
        MessageFault::Lie(Lie::Wrong),
        Selection::with_role(FaultType::Follower, 2),
    );
    let mut fault = MemberFault::new(members, lie, followers, injection, &observations);
    fault.set_up()?;
    fault.inject()?;
    Ok(fault.confirm_effect()?.evidence)
}

const ACCUSATION: &str = "type III by add-1/worker: answered otherwise than f+1 others";

#[test]
fn an_accusation_confirms_the_fault_of_a_replica_replaced_at_once() {
    // In the second case it is gone even before it has acknowledged the request.
    for counts in [&[0][..], &[]] {
        let evidence = confirm([counts, &[]], &[(FIRST, 1, ACCUSATION)]).unwrap();
        assert!(
            evidence.contains("add-1/worker: answered otherwise"),
            "{evidence}"
        );
    }
}

#[test]
fn a_missing_victim_alone_does_not_confirm_the_fault() {
    for raised in [
        &[][..],
        &[(FIRST, 1, "type III from admin")],
        &[(
            FIRST,
            1,
            "type III by add-1/worker: no vote within the quorum timeout",
        )],
        &[(FIRST, -3_600, ACCUSATION)],
        &[(NodeId::Replica(SET, 0), 1, ACCUSATION)],
    ] {
        for counts in [&[0][..], &[]] {
            let error = confirm([counts, &[]], raised).unwrap_err();
            assert!(error.0.contains("does not run"), "{raised:?}: {error}");
        }
    }
}

#[test]
fn a_count_is_kept_after_its_victim_is_replaced() {
    for counts in [[&[0, 2][..], &[0, 0, 0, 1]], [&[0, 0, 0, 1], &[0, 2]]] {
        assert_eq!(confirm(counts, &[]).unwrap(), "3 of 3 messages were false");
    }
}
