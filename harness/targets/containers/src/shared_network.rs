//! Handles guests: containers that use the network namespace of the host or of another container (the owner), as a
//! sidecar with `network_mode: service:db` does. Network faults identify a node by its address, so they cannot tell a
//! guest from its owner.

use std::time::Duration;

use tally_core::NetworkFault;

use crate::engine::Instance;
use crate::fleet::Fleet;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The node whose network `guest` uses.
fn owner_of(fleet: &Fleet, guest: &Instance) -> Option<usize> {
    if !guest.shares_network {
        return None;
    }
    fleet
        .instances()
        .iter()
        .position(|other| !other.shares_network && other.sandbox == guest.sandbox)
}

/// Returns when the owner of a node's network has exited; never, if there is no owner. That exit breaks the connections
/// of real clients, but not Tally's tunnel over loopback, which the caller must then close.
pub(crate) async fn until_orphaned(fleet: &Fleet, node: usize) {
    let Some(owner) = owner_of(fleet, &fleet.engine.instance(node)) else {
        return std::future::pending().await;
    };

    let first_incarnation = fleet.engine.instance(owner).incarnation;
    while fleet
        .live_instance(owner)
        .is_some_and(|current| current.incarnation == first_incarnation)
    {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Refuses a fault on one of `candidates` that would miss some of its links. The error is the problem and its remedy.
pub(crate) fn check(
    fleet: &Fleet,
    fault: &NetworkFault,
    candidates: &[String],
) -> Result<(), (String, String)> {
    let instances = fleet.instances();
    for (name, instance) in fleet
        .names
        .iter()
        .zip(&instances)
        .filter(|(_, instance)| instance.shares_network)
    {
        if candidates.contains(name) {
            return Err((
                format!("`{name}` has no network of its own, so the fault would hit others too"),
                "give it one, or add `from = \"clients\"`".to_owned(),
            ));
        }

        let owner = owner_of(fleet, instance).map(|node| &fleet.names[node]);
        if let Some(peer) = candidates
            .iter()
            .find_map(|victim| missed_peer(fleet, fault, victim, name, owner))
        {
            let help = match owner.filter(|owner| *owner != peer) {
                Some(owner) => format!("name `{owner}` with it, whose network it uses"),
                None => "give it one, or list the other nodes in `from`".to_owned(),
            };
            return Err((
                format!("`{name}` has no network of its own, so the fault would miss its link to `{peer}`"),
                help,
            ));
        }
    }
    Ok(())
}

/// Finds a node whose link to `guest` the fault should affect but would miss. The guest's packets are treated like
/// those of its `owner`, so the fault works only if it is meant to treat both alike.
fn missed_peer<'a>(
    fleet: &'a Fleet,
    fault: &NetworkFault,
    victim: &String,
    guest: &String,
    owner: Option<&String>,
) -> Option<&'a String> {
    // The victim's own guest is meant to be cut off with it, unless `from` names that guest as the other side.
    if owner == Some(victim) && fault.from.as_ref() != Some(guest) {
        return None;
    }

    // What the fault does to the connections that `node` opens to `peer`, and to those that `peer` opens to `node`.
    let affected_directions = |node: &str, peer: &str| {
        [(node, peer), (peer, node)].map(|(from, to)| fault.direction_on(from, to, |name| name == victim))
    };
    fleet.names.iter().filter(|peer| *peer != guest).find(|peer| {
        let wanted = affected_directions(guest, peer);
        let should_be_affected = wanted != [None, None];
        should_be_affected && owner.is_none_or(|owner| affected_directions(owner, peer) != wanted)
    })
}
