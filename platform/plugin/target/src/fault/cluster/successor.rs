//! Finds the pod that Kubernetes started in place of a killed or deleted pod, as evidence of recovery.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use tally_model::{SetRecord, SetState};
use tally_platform_cluster::PodSummary;

/// Whether `address` belongs to `pod`.
pub(super) fn has_address(pod: &PodSummary, address: &str) -> bool {
    let address = address.parse().map(|address: SocketAddr| address.ip());
    let ip = pod.ip.as_deref().map(str::parse::<IpAddr>);
    !pod.gone && matches!((address, ip), (Ok(address), Some(Ok(ip))) if address == ip)
}

/// Whether tasks are sent to that pod.
pub(super) fn is_in_ready_set(sets: &[SetRecord], pod: &PodSummary) -> bool {
    let mut ready = sets.iter().filter(|set| set.state == SetState::Ready);
    ready.any(|set| set.members().any(|member| has_address(pod, &member.address)))
}

/// Finds the ready replacement of `victim`: the same pod after a restart or, if that pod is gone, a pod of the same
/// kind that is not in `existing_uids`. Removes it from `pods`, so that it cannot replace a second victim.
pub(super) fn take_successor(
    pods: &mut Vec<PodSummary>,
    victim: &PodSummary,
    existing_uids: &BTreeSet<String>,
) -> Option<PodSummary> {
    let kind = |pod: &PodSummary| {
        (
            pod.namespace.clone(),
            pod.component.clone(),
            pod.operation.clone(),
        )
    };
    let still_exists = pods.iter().any(|pod| pod.uid == victim.uid && !pod.gone);
    let index = pods.iter().position(|pod| {
        let is_replacement = if still_exists {
            pod.uid == victim.uid && pod.restarts > victim.restarts
        } else {
            !existing_uids.contains(&pod.uid)
        };
        pod.ready && is_replacement && kind(pod) == kind(victim)
    })?;
    Some(pods.swap_remove(index))
}

/// Describes a successor for the fault log.
pub(super) fn describe_successor(pod: &PodSummary) -> String {
    format!(
        "{} serves as {} (restarts: {})",
        pod.name, pod.component, pod.restarts
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(uid: &str, restarts: u32) -> PodSummary {
        PodSummary {
            name: "worker-add-x".into(),
            uid: uid.into(),
            component: "worker".into(),
            operation: Some("add".into()),
            ready: true,
            restarts,
            ..PodSummary::default()
        }
    }

    fn has_successor(pods: &[PodSummary]) -> bool {
        let existing_uids = BTreeSet::from(["a".to_owned(), "sibling".to_owned()]);
        take_successor(&mut pods.to_vec(), &pod("a", 0), &existing_uids).is_some()
    }

    /// A pod is not its own successor. Neither is one that is not ready, is of another kind, or existed before.
    #[test]
    fn successor_is_a_ready_pod_that_is_new_or_restarted() {
        let unready = PodSummary {
            ready: false,
            ..pod("b", 0)
        };
        let other = PodSummary {
            operation: Some("mul".into()),
            ..pod("b", 0)
        };
        for candidate in [pod("a", 0), unready, other, pod("sibling", 0), pod("sibling", 1)] {
            assert!(!has_successor(std::slice::from_ref(&candidate)), "{candidate:?}");
        }
        assert!(!has_successor(&[pod("a", 0), pod("b", 0)]), "it is still there");
        assert!(has_successor(&[pod("b", 0)]));
        assert!(has_successor(&[pod("a", 1), pod("sibling", 0)]));
    }

    /// Two lost pods need two successors.
    #[test]
    fn one_pod_cannot_replace_two() {
        let existing_uids = BTreeSet::from(["a".to_owned()]);
        let mut pods = vec![pod("b", 0)];
        assert!(take_successor(&mut pods, &pod("a", 0), &existing_uids).is_some());
        assert_eq!(take_successor(&mut pods, &pod("a", 0), &existing_uids), None);
    }

    /// A pod is found by the address in its set's record, and takes tasks only while that set is ready.
    #[test]
    fn a_pod_of_a_deployment_is_found_by_its_address() {
        let worker = PodSummary {
            ip: Some("10.0.0.7".into()),
            ..pod("a", 0)
        };
        assert!(has_address(&worker, "10.0.0.7:7000"));
        assert!(!has_address(&worker, "10.0.0.8:7000") && !has_address(&worker, ""));
        assert!(!has_address(&pod("a", 0), "10.0.0.7:7000"));
    }
}
