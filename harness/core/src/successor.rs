//! Delays a fault until a new node has taken up the role that the fault is aimed at.
//!
//! For example, one fault kills the leader, and a second waits for the election and then kills the new leader.

use tally_history::Victim;

use crate::fault::FaultError;
use crate::injection::Injection;
use crate::roles::RoleSource;
use crate::selector::Selector;

/// Follows the holders of a role from one reading to the next.
#[derive(Default)]
struct Succession {
    /// The nodes that have held the role without a break since the first reading; `None` before that reading.
    incumbents: Option<Vec<String>>,
    /// The other holders, the earliest first: a deposed leader that wakes up comes after the one that replaced it.
    successors: Vec<String>,
}

impl Succession {
    /// Records the current holders of the role, and returns the earliest successor that still holds it.
    fn observe(&mut self, holders: Vec<String>) -> Option<&String> {
        let incumbents = self.incumbents.get_or_insert_with(|| holders.clone());
        incumbents.retain(|node| holders.contains(node));
        self.successors.retain(|node| holders.contains(node));

        for node in holders {
            if !incumbents.contains(&node) && !self.successors.contains(&node) {
                self.successors.push(node);
            }
        }
        self.successors.first()
    }
}

/// Waits until a new node has taken up the fault's role and the earlier faults are over. Returns all nodes, with the
/// role removed from all but that successor.
pub(crate) fn wait(
    injection: Injection<'_>,
    source: &dyn RoleSource,
    are_earlier_over: &dyn Fn() -> bool,
) -> Result<Vec<Victim>, FaultError> {
    let selector = injection.selector;
    let role = selector.node_role.as_ref().ok_or("it names no role")?;
    let mut succession = Succession::default();
    let mut nodes = Vec::new();

    let found = injection.poll(selector.successor_within.unwrap_or_default(), || {
        // A selector without a role gets the last known roles. A fresh probe would hang at a paused node.
        nodes = source.roles(&Selector::default());
        let holders = nodes
            .iter()
            .filter(|node| node.roles.contains(role) && selector.among.contains(&node.node));

        match succession.observe(holders.map(|node| node.node.clone()).collect()) {
            // Any evidence ends the polling; the cancellation is reported below.
            _ if injection.cx.is_cancelled() => Ok(Some(String::new())),
            Some(successor) if are_earlier_over() => Ok(Some(successor.clone())),
            Some(_) => Err("an earlier fault was not over".into()),
            None => Err(FaultError(format!("no node took up the role `{role}`"))),
        }
    });
    if injection.cx.is_cancelled() {
        return Err("the trial ended while it waited for a successor".into());
    }

    // The evidence that ended the polling is the successor's name.
    let successor = found?.evidence;
    for node in nodes.iter_mut().filter(|node| node.node != successor) {
        node.roles.retain(|other| other != role);
    }
    Ok(nodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_successor_is_the_earliest_holder_that_was_seen_without_the_role() {
        for (readings, expected) in [
            (&["a", "a"][..], None),
            (&["a", "ab"], Some("b")),
            (&["a", "", "a"], Some("a")),
            (&["a", "", "b", "ab"], Some("b")),
            (&["a", "ab", "a"], None),
        ] {
            let mut succession = Succession::default();
            let mut successor = None;
            for holders in readings {
                successor = succession
                    .observe(holders.chars().map(String::from).collect())
                    .cloned();
            }
            assert_eq!(successor.as_deref(), expected, "{readings:?}");
        }
    }
}
