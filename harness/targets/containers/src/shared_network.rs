//! Handles guests: containers that use the network namespace of the host or of another container (the owner), as a
//! sidecar with `network_mode: service:db` does. Network faults identify a node by its address, so they cannot tell a
//! guest from its owner.

use std::time::Duration;

use tally_core::NetworkFault;

use crate::engine::Instance;
use crate::fleet::Fleet;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The node whose network `guest` uses. `None` if it has its own, or uses one that is no node's, such as the host's.
fn owner_of(fleet: &Fleet, guest: &Instance) -> Option<usize> {
    if !guest.shares_network {
        return None;
    }
    // `sandbox` is the id of the container or pod that owns the network namespace, so a guest has that of its owner.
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

/// Refuses a fault that could hit a guest or miss one of a guest's links. `possible_victims` are the nodes among which
/// the fault chooses. The error is the problem and its remedy.
pub(crate) fn check(
    fleet: &Fleet,
    fault: &NetworkFault,
    possible_victims: &[String],
) -> Result<(), (String, String)> {
    let instances = fleet.instances();
    for (guest, instance) in fleet
        .names
        .iter()
        .zip(&instances)
        .filter(|(_, instance)| instance.shares_network)
    {
        if possible_victims.contains(guest) {
            return Err((
                format!("`{guest}` has no network of its own, so the fault would hit others too"),
                "give it one, or add `from = \"clients\"`".to_owned(),
            ));
        }

        let owner = owner_of(fleet, instance).map(|node| &fleet.names[node]);
        if let Some(peer) = possible_victims
            .iter()
            .find_map(|victim| missed_peer(fleet, fault, victim, guest, owner))
        {
            // Naming the owner too puts both on the same side of the fault. That cannot help if the missed link is the
            // one between the guest and its owner.
            let help = match owner {
                Some(owner) if owner != peer => format!("name `{owner}` with it, whose network it uses"),
                _ => "give it one, or list the other nodes in `from`".to_owned(),
            };
            return Err((
                format!("`{guest}` has no network of its own, so the fault would miss its link to `{peer}`"),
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
    // The victim's own guest is meant to be cut off with it, unless the fault is limited to that guest's connections.
    let is_limited_to_guest = fault.from.as_ref() == Some(guest);
    if owner == Some(victim) && !is_limited_to_guest {
        return None;
    }

    // What the fault does to the connections that `node` opens to `peer`, and to those that `peer` opens to `node`.
    // Each is `None` if the fault leaves those connections alone.
    let affected_directions = |node: &str, peer: &str| {
        [(node, peer), (peer, node)]
            .map(|(client, server)| fault.direction_on(client, server, |name| name == victim))
    };
    fleet.names.iter().filter(|peer| *peer != guest).find(|peer| {
        let intended = affected_directions(guest, peer);
        let should_be_affected = intended.iter().any(Option::is_some);
        // Without an owner, the guest's packets have no node's address, so the fault cannot match them.
        should_be_affected && owner.is_none_or(|owner| affected_directions(owner, peer) != intended)
    })
}
