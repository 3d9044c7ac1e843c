//! Chooses the victims of a fault by their role, when the fault fires.

use tally_history::{FaultRecord, Victim};

use crate::context::Context;
use crate::fault::FaultError;
use crate::selector::{Pick, Selector};

/// A target whose nodes have roles, such as `leader`.
pub trait RoleSource: Send + Sync {
    /// Every node with its roles. They are probed now if `selector` has a role; otherwise they are the last known ones.
    fn roles(&self, selector: &Selector) -> Vec<Victim>;

    /// Notes that a node is gone for good: clients leave it, and nothing waits for it.
    fn retire(&self, node: &str);

    /// Runs the `step` of the fault with this name on a node, and returns the evidence of its effect.
    ///
    /// # Errors
    /// If it fails, or its proof does not show a change.
    fn step(&self, fault: &str, node: &str, cx: &dyn Context) -> Result<String, FaultError>;
}

/// The candidates that have `role`, and those that do not.
fn partition_by_role<'a>(
    selector: &'a Selector,
    role: &String,
    nodes: &[Victim],
) -> (Vec<&'a str>, Vec<&'a str>) {
    let has_role = |name: &&str| {
        nodes
            .iter()
            .any(|node| node.node == *name && node.roles.contains(role))
    };
    selector.among.iter().map(String::as_str).partition(has_role)
}

/// Narrows a selector with a role to its victims. The size of a minority or majority is computed from all candidates;
/// the holders of the role are chosen first.
pub(crate) fn resolve(selector: &Selector, nodes: &[Victim], seed: u64) -> Result<Selector, FaultError> {
    let Some(role) = &selector.node_role else {
        return Ok(selector.clone());
    };
    let (mut holders, mut others) = partition_by_role(selector, role, nodes);
    if holders.is_empty() {
        return Err(FaultError(format!(
            "no node of `{}` had the role `{role}` when the fault was due",
            selector.name()
        )));
    }
    let count = match selector.pick {
        // With a role, "all" means all of its holders.
        Pick::All => holders.len(),
        pick => pick.victim_count(selector.among.len()),
    };
    // The seed decides who comes first in each group, so the same roles give the same victims.
    for names in [&mut holders, &mut others] {
        let first = seed % names.len().max(1) as u64;
        names.rotate_left(first as usize);
    }
    let victims = holders.into_iter().chain(others).take(count);
    Ok(Selector::among(victims.map(str::to_owned).collect(), Pick::All))
}

/// Adds the victims' roles to the record, and says so if several nodes had the role that was selected.
pub(crate) fn annotate(record: &mut FaultRecord, selector: &Selector, nodes: &[Victim]) {
    let is_victim = |node: &&Victim| {
        record.scope.victims.iter().any(|victim| victim.node == node.node)
            || record.targets().any(|name| name == node.node)
    };
    let victims: Vec<Victim> = nodes.iter().filter(is_victim).cloned().collect();
    if !victims.is_empty() {
        record.scope.victims = victims;
    }
    let Some(role) = &selector.node_role else { return };
    record.role = role.clone();
    let (holders, _) = partition_by_role(selector, role, nodes);
    if holders.len() > 1
        && let Some(effect) = &mut record.effective
    {
        effect.evidence += &format!(
            "; {} nodes had the role `{role}`: {}",
            holders.len(),
            holders.join(", ")
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn victims(leaders: &str, pick: Pick, seed: u64) -> Result<String, FaultError> {
        let names = ["a", "b", "c", "d", "e"].map(str::to_owned);
        let nodes = names.clone().map(|node| Victim {
            roles: Vec::from_iter(leaders.contains(&node).then(|| "leader".to_owned())),
            node,
        });
        let selector = Selector {
            node_role: Some("leader".to_owned()),
            ..Selector::among(names.into(), pick)
        };
        resolve(&selector, &nodes, seed).map(|resolved| resolved.among.concat())
    }

    #[test]
    fn holders_of_the_role_are_hit_first() {
        assert_eq!(victims("c", Pick::One, 7).unwrap(), "c");
        assert_eq!(victims("c", Pick::Minority, 1).unwrap(), "cb");
        assert_eq!(victims("c", Pick::Majority, 0).unwrap(), "cab");
        assert_eq!(victims("bd", Pick::All, 0).unwrap(), "bd");
        assert_eq!(
            [0, 1].map(|seed| victims("bd", Pick::One, seed).unwrap()),
            ["b", "d"]
        );
        assert!(victims("", Pick::One, 0).unwrap_err().0.contains("no node"));
    }
}
