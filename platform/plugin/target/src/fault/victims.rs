//! Chooses victims among the platform's members, and finds their replacements.
//!
//! A replacement takes over the member's position, such as `add-1/replica-2`, with a higher incarnation number.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use tally_core::{FaultError, Injection, Pick};
use tally_model::{FaultType, Layer, MemberRole, NodeId, PlatformConfig, SetRecord, SetState};
use tally_platform_config::MemberSelector;

use crate::gateway::Client;

/// Timeout for reading the sets; long, because a busy host is no reason to skip a fault.
const READ_SETS_TIMEOUT: Duration = Duration::from_secs(5);

/// One victim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Victim {
    /// Its place; `NodeId::Control` is the control plane.
    pub node: NodeId,
    /// The incarnation of the member in that place.
    pub incarnation: u32,
    /// Its pod, if the platform made it, or `control-plane`.
    pub pod: String,
    /// Its address in the set's record; empty for the control plane.
    pub address: String,
    /// The highest set number of the victim's layer when it was chosen. A set with a higher one is new.
    pub highest_set_number: u32,
}

/// The newest record of every set that the gateway knows.
pub(super) fn current_sets(gateway: SocketAddr) -> Result<Vec<SetRecord>, FaultError> {
    let reply = Client::new(gateway, READ_SETS_TIMEOUT)
        .get("/v1/sets")
        .map_err(FaultError::of)?;
    let records: Vec<SetRecord> = serde_json::from_slice(&reply.body).map_err(FaultError::of)?;
    // A later record of a set overwrites an earlier one.
    let newest: BTreeMap<_, _> = records.into_iter().map(|set| (set.id, set)).collect();
    Ok(newest.into_values().collect())
}

/// Checks once for evidence that `victim` was replaced, and sleeps briefly if there is none: frequent reads of all
/// records would slow the repair down. The sleep does not affect recovery times, which come from the platform's events.
pub(super) fn poll_replacement(gateway: SocketAddr, victim: &Victim) -> Result<Option<String>, FaultError> {
    const PAUSE: Duration = Duration::from_millis(100);
    let evidence = replacement_evidence(&current_sets(gateway)?, victim);
    if evidence.is_none() {
        std::thread::sleep(PAUSE);
    }
    Ok(evidence)
}

/// The members that a fault hits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The candidates.
    pub members: MemberSelector,
    /// The layers that get load. A fault tests nothing unless it hits one of them. Empty if any layer will do.
    loaded: BTreeSet<Layer>,
    /// The maximum number of victims; none for a majority of the workers, however many there are by then.
    count: Option<usize>,
    seed: u64,
}

impl Selection {
    /// The victims of an injection: no more than the platform must tolerate, unless the file asks for more. Where the
    /// file leaves a choice, they are in the layers that are `loaded`.
    ///
    /// # Errors
    /// If its selector is not one of the platform's.
    pub fn of(
        platform: &PlatformConfig,
        loaded: &BTreeSet<Layer>,
        injection: &Injection<'_>,
    ) -> Result<Self, FaultError> {
        let max_sets = platform.bounds.max as usize * platform.layers().len();
        let count = match injection.selector.pick {
            Pick::One => 1,
            // As many members as a set tolerates losing, but at least one.
            Pick::Minority => usize::from(platform.max_faulty()).max(1).min(max_sets),
            Pick::Majority => Pick::Majority.victim_count(platform.replicas.into()),
            Pick::All => max_sets * usize::from(platform.replicas).max(1),
        };
        let members = MemberSelector::of(injection.selector).ok_or_else(|| injection.unsupported())?;
        let has_choice = members.member.is_none() && injection.selector.pick != Pick::All;
        let is_majority_of_workers =
            injection.selector.pick == Pick::Majority && members.role == FaultType::Worker;
        let exact_count = members.victims.map(|count| count as usize);
        Ok(Self {
            members,
            loaded: if has_choice {
                loaded.clone()
            } else {
                BTreeSet::new()
            },
            count: exact_count.or((!is_majority_of_workers).then_some(count)),
            seed: injection.seed,
        })
    }

    /// Selects `count` members of a role.
    #[cfg(test)]
    pub(super) const fn with_role(role: FaultType, count: usize) -> Self {
        Self {
            members: MemberSelector {
                role,
                operation: None,
                member: None,
                part: None,
                victims: None,
            },
            loaded: BTreeSet::new(),
            count: Some(count),
            seed: 3,
        }
    }

    /// Chooses members of the role in ready sets, those of one set before those of another, in an order given by the seed.
    ///
    /// # Errors
    /// If there is no such member.
    pub fn choose(&self, sets: &[SetRecord]) -> Result<Vec<Victim>, FaultError> {
        self.choose_sparing(sets, |_| false)
    }

    /// Like [`Self::choose`], but hits a set that `is_spared` only if the others are too few.
    pub(super) fn choose_sparing(
        &self,
        sets: &[SetRecord],
        is_spared: impl Fn(&SetRecord) -> bool,
    ) -> Result<Vec<Victim>, FaultError> {
        let named_layer = self.members.operation;
        let role = match self.members.role {
            FaultType::ControlPlane => {
                let pod = "control-plane".to_owned();
                return Ok(vec![Victim {
                    node: NodeId::Control,
                    incarnation: 0,
                    pod,
                    address: String::new(),
                    highest_set_number: 0,
                }]);
            }
            FaultType::Worker => MemberRole::Worker,
            FaultType::Leader => MemberRole::Leader,
            FaultType::Follower => MemberRole::Follower,
        };

        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        let mut ready_sets: Vec<&SetRecord> = sets
            .iter()
            .filter(|set| set.state == SetState::Ready)
            .filter(|set| named_layer.is_none_or(|named_layer| is_aimed_at(set.id.layer, named_layer)))
            .collect();
        ready_sets.sort_by_key(|set| set.id);
        ready_sets.shuffle(&mut rng);

        // An operation that no load uses was named on purpose, so any of its sets will do.
        let is_wanted = |layer: Layer| named_layer.is_none_or(|named_layer| is_aimed_at(layer, named_layer));
        let has_load = self.loaded.iter().copied().any(is_wanted);
        let is_idle = |set: &&SetRecord| has_load && !self.loaded.contains(&set.id.layer);
        // Sets with load come first. The sort is stable, so the shuffled order is otherwise kept.
        ready_sets.sort_by_key(|set| (is_idle(set), is_spared(set)));
        if ready_sets.first().is_some_and(is_idle) {
            return Err(FaultError("no set that the loads use is ready".into()));
        }

        let loaded_sets = ready_sets.iter().filter(|set| !is_idle(set)).count();
        let count = self.count.unwrap_or(Pick::Majority.victim_count(loaded_sets));
        let mut victims = Vec::new();
        for set in ready_sets {
            let mut members: Vec<_> = set
                .members()
                .filter(|member| match self.members.member {
                    Some(named) => member.node == named,
                    None => set.role_of(member.node) == Some(role),
                })
                .collect();
            members.shuffle(&mut rng);
            for member in members.into_iter().take(count - victims.len()) {
                // Incarnation 3 of `add-1/replica-2` runs in the pod `add-1-replica-2-3`.
                let name = member.node.to_string().replace('/', "-");
                victims.push(Victim {
                    node: member.node,
                    incarnation: member.incarnation,
                    pod: format!("{name}-{}", member.incarnation),
                    address: member.address.clone(),
                    highest_set_number: highest_set_number(set.id.layer, sets),
                });
            }
            if victims.len() == count {
                break;
            }
        }

        if victims.is_empty() {
            if let Some(named) = self.members.member {
                return Err(FaultError(format!("{named} is in no ready set")));
            }
            let of_operation =
                named_layer.map_or(String::new(), |operation| format!(" of operation {operation}"));
            return Err(FaultError(format!(
                "no ready set{of_operation} has a {}",
                role.name()
            )));
        }
        if self.members.victims.is_some() && victims.len() < count {
            return Err(FaultError(format!(
                "`victims` is {count}, and the ready sets have only {} with the role {}",
                victims.len(),
                role.name()
            )));
        }
        Ok(victims)
    }
}

/// Whether a fault that names `wanted` may hit the sets of `layer`. An operation stands for every layer that takes it.
fn is_aimed_at(layer: Layer, wanted: Layer) -> bool {
    match wanted.operation() {
        Some(operation) if wanted == operation.into() => layer.serves(operation),
        _ => layer == wanted,
    }
}

fn highest_set_number(layer: Layer, sets: &[SetRecord]) -> u32 {
    let in_layer = sets.iter().filter(|set| set.id.layer == layer);
    in_layer.map(|set| set.id.number).max().unwrap_or(0)
}

/// The replacement of a victim, once its set is ready again, or once another set is ready in place of one that lost too
/// many members. A set that was scaled away needs none. `sets` also has the last record of removed sets.
pub(super) fn replacement_evidence(sets: &[SetRecord], victim: &Victim) -> Option<String> {
    let set = sets.iter().find(|set| Some(set.id) == victim.node.set());
    let Some(set) = set else {
        return Some(format!("the set of {} was removed", victim.node));
    };
    let member = set.members().find(|member| member.node == victim.node);
    let member = member.filter(|member| member.incarnation > victim.incarnation);
    let Some(member) = member else {
        // The victim has no successor in its set. If that set is being removed, a new set may replace it as a whole.
        if set.state != SetState::Draining {
            return None;
        }
        let new_set = sets.iter().find(|other| {
            other.id.layer == set.id.layer
                && other.id.number > victim.highest_set_number
                && other.state == SetState::Ready
        })?;
        return Some(format!("{} was made in the place of {}", new_set.id, set.id));
    };
    let ready = matches!(set.state, SetState::Ready | SetState::Draining);
    ready.then(|| format!("{} is served by incarnation {}", victim.node, member.incarnation))
}

#[cfg(test)]
mod tests {
    use tally_model::{Epoch, Instant, Member, SetId};

    use super::*;

    fn set(number: u32, state: SetState) -> SetRecord {
        let id = SetId {
            layer: Layer::Add,
            number,
        };
        let member = |node| Member {
            node,
            incarnation: 2,
            address: String::new(),
            public_key: String::new(),
        };
        SetRecord {
            id,
            epoch: Epoch(1),
            founded: None,
            state,
            leader: 1,
            worker: Some(member(NodeId::Worker(id))),
            replicas: (0..4).map(|index| member(NodeId::Replica(id, index))).collect(),
            created: Instant::ZERO,
            ready: None,
        }
    }

    /// `role = "leader"` hits the leader, `role = "follower"` never does.
    #[test]
    fn victims_have_the_requested_role() {
        let sets = [set(0, SetState::Ready)];
        let leader = Selection::with_role(FaultType::Leader, 1).choose(&sets).unwrap();
        assert_eq!(leader[0].node, NodeId::Replica(sets[0].id, 1));
        assert_eq!(leader[0].pod, "add-0-replica-1-2");
        for seed in 0..50 {
            let followers = Selection {
                seed,
                ..Selection::with_role(FaultType::Follower, 1)
            };
            assert_ne!(
                followers.choose(&sets).unwrap()[0].node,
                NodeId::Replica(sets[0].id, 1)
            );
        }
    }

    #[test]
    fn a_majority_of_workers_takes_spared_sets_last() {
        let sets = [0, 1, 2, 3, 4].map(|number| set(number, SetState::Ready));
        for seed in 0..50 {
            let majority = Selection {
                seed,
                count: None,
                ..Selection::with_role(FaultType::Worker, 1)
            };
            let victims = majority.choose_sparing(&sets, |set| set.id.number < 3).unwrap();
            let are_spared: Vec<bool> = victims
                .iter()
                .map(|victim| victim.node.set().unwrap().number < 3)
                .collect();
            assert_eq!(are_spared, [false, false, true]);
        }
    }

    #[test]
    fn a_number_of_victims_is_met_exactly_or_not_at_all() {
        let sets = [1, 2].map(|number| set(number, SetState::Ready));
        let choose = |count: u32| {
            let mut selection = Selection::with_role(FaultType::Follower, count as usize);
            selection.members.victims = Some(count);
            selection.choose(&sets).map(|victims| victims.len())
        };
        assert_eq!(choose(4).unwrap(), 4);
        assert!(choose(7).unwrap_err().0.contains("only 6"));
    }

    #[test]
    fn an_idle_set_is_not_hit_in_place_of_a_loaded_one() {
        let mut sets = [0, 1, 2].map(|number| set(number, SetState::Ready));
        sets[2].id.layer = Layer::Call;
        let worker = NodeId::Worker(sets[2].id);
        sets[2].worker.as_mut().unwrap().node = worker;
        for seed in 0..50 {
            let selection = Selection {
                seed,
                loaded: [Layer::Call].into(),
                ..Selection::with_role(FaultType::Worker, 1)
            };
            assert_eq!(selection.choose(&sets).unwrap()[0].node, worker);
            assert!(selection.choose(&sets[..2]).is_err());
        }
    }

    #[test]
    fn an_operation_prefers_its_loaded_layers() {
        let mut sets = [0, 1, 2].map(|number| set(number, SetState::Ready));
        sets[1].id.layer = Layer::Function(0);
        sets[2].id.layer = Layer::Function(1);
        for record in &mut sets {
            record.worker.as_mut().unwrap().node = NodeId::Worker(record.id);
        }
        for seed in 0..50 {
            for (operation, expected) in [(Layer::Call, sets[2].id), (Layer::Add, sets[0].id)] {
                let mut selection = Selection {
                    seed,
                    loaded: [Layer::Function(1)].into(),
                    ..Selection::with_role(FaultType::Worker, 1)
                };
                selection.members.operation = Some(operation);
                assert_eq!(selection.choose(&sets).unwrap()[0].node, NodeId::Worker(expected));
            }
        }
    }

    /// A named member is hit even if it leads; if it does not exist, no other member is hit instead.
    #[test]
    fn a_member_can_be_selected_by_name() {
        let sets = [set(0, SetState::Ready), set(1, SetState::Ready)];
        let mut named = Selection::with_role(FaultType::Follower, 1);
        named.members.member = "add-1/replica-1".parse().ok();
        assert_eq!(named.choose(&sets).unwrap()[0].pod, "add-1-replica-1-2");
        assert!(named.choose(&sets[..1]).is_err());
    }

    /// Followers are taken from one set while it has any left, so that they form a minority of that set.
    #[test]
    fn a_minority_is_chosen_from_one_set() {
        let sets = [set(0, SetState::Ready), set(1, SetState::Ready)];
        let chosen = Selection::with_role(FaultType::Follower, 2)
            .choose(&sets)
            .unwrap();
        assert_eq!(chosen.len(), 2);
        assert_ne!(chosen[0].node, chosen[1].node);
        assert_eq!(chosen[0].node.set(), chosen[1].node.set());
    }

    /// Equal seeds hit equal victims, and sets that do not serve are left alone.
    #[test]
    fn selection_is_deterministic_and_uses_only_ready_sets() {
        let sets = [
            set(0, SetState::Draining),
            set(1, SetState::Ready),
            set(2, SetState::Ready),
        ];
        let chosen = Selection::with_role(FaultType::Worker, 2).choose(&sets).unwrap();
        assert_eq!(
            chosen,
            Selection::with_role(FaultType::Worker, 2).choose(&sets).unwrap()
        );
        assert_eq!(chosen.len(), 2);
        assert!(chosen.iter().all(|victim| victim.node.set() != Some(sets[0].id)));
        assert!(
            Selection::with_role(FaultType::Worker, 1)
                .choose(&sets[..1])
                .is_err()
        );
    }

    /// A set that lost more members than it tolerates is drained and replaced by one with another number; its last record
    /// stays readable.
    #[test]
    fn a_rebuilt_set_counts_as_a_replacement() {
        let ready = [set(0, SetState::Ready)];
        let initial = [set(0, SetState::Ready), set(1, SetState::Draining)];
        let victim = Selection::with_role(FaultType::Worker, 1)
            .choose(&initial)
            .unwrap()
            .remove(0);
        assert_eq!(replacement_evidence(&ready, &victim), None);
        assert_eq!(replacement_evidence(&[set(0, SetState::Draining)], &victim), None);
        let starting = [set(0, SetState::Draining), set(2, SetState::Starting)];
        assert_eq!(replacement_evidence(&starting, &victim), None);
        let sibling = [set(0, SetState::Draining), set(1, SetState::Ready)];
        assert_eq!(
            replacement_evidence(&sibling, &victim),
            None,
            "it was there before"
        );
        let rebuilt = [set(0, SetState::Draining), set(2, SetState::Ready)];
        let text = replacement_evidence(&rebuilt, &victim).unwrap();
        assert_eq!(text, "add-2 was made in the place of add-0");
        let fenced = [set(0, SetState::Fenced), set(2, SetState::Ready)];
        assert_eq!(replacement_evidence(&fenced, &victim), None);
    }
}
