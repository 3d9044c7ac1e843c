//! Asks the members of etcd which of them leads.

use std::time::Duration;

use serde::Deserialize;
use tally_core::FaultError;
use tally_platform_cluster::{Operator, PodSummary, STORE_NAMESPACE};
use tally_platform_config::ETCD;

use super::process::forward;
use crate::gateway::Client;

/// Where a member serves its clients (deploy/base/store/etcd.yaml).
const CLIENT_PORT: u16 = 2_379;
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// A member's response to `Maintenance.Status`. etcd's JSON has 64-bit numbers as strings, and leaves out zeros.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    header: Header,
    /// The id of the member that it takes for the leader; none during an election.
    leader: Option<String>,
    raft_term: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Header {
    member_id: String,
}

impl Status {
    fn term(&self) -> Option<u64> {
        self.raft_term.as_ref()?.parse().ok()
    }
}

/// The pod of the leader, and the evidence that it leads.
pub(super) fn leader(operator: &Operator) -> Result<(PodSummary, String), FaultError> {
    let mut pods = operator.pods();
    pods.retain(|pod| pod.namespace == STORE_NAMESPACE && pod.component == ETCD && pod.ready);

    // All at once, because each tunnel delays the fault.
    let replies: Vec<Result<Status, FaultError>> = std::thread::scope(|scope| {
        let ask = |pod| scope.spawn(move || status(operator.context(), pod));
        let threads: Vec<_> = pods.iter().map(ask).collect();
        let replies = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
        replies
            .map(|reply| reply.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    });

    let Some((index, term)) = find_leader(&replies) else {
        let mut problem = format!(
            "none of the {} ready member(s) of etcd says that it leads",
            pods.len()
        );
        for FaultError(reason) in replies.iter().filter_map(|reply| reply.as_ref().err()) {
            problem = format!("{problem}; {reason}");
        }
        return Err(FaultError(problem));
    };
    let pod = pods.swap_remove(index);
    let evidence = format!("{} reported that it led etcd in term {term}", pod.name);
    Ok((pod, evidence))
}

fn status(context: &str, pod: &PodSummary) -> Result<Status, FaultError> {
    let tunnel = forward(context, pod, CLIENT_PORT)?;
    let ask = || -> Result<Status, Box<dyn std::error::Error>> {
        let mut client = Client::new(tunnel.address, STATUS_TIMEOUT);
        let reply = client.post("/v3/maintenance/status", b"{}")?;
        Ok(serde_json::from_slice(&reply.body)?)
    };
    ask().map_err(|error| FaultError(format!("{} gave no status: {error}", pod.name)))
}

/// The index of the member that names itself as the leader in the latest term, and that term. A deposed leader may not
/// know of its successor yet.
fn find_leader(replies: &[Result<Status, FaultError>]) -> Option<(usize, u64)> {
    let latest_term = replies.iter().flatten().filter_map(Status::term).max()?;
    let leads = |status: &Status| {
        status.term() == Some(latest_term) && status.leader.as_ref() == Some(&status.header.member_id)
    };
    let index = replies.iter().position(|reply| reply.as_ref().is_ok_and(leads))?;
    Some((index, latest_term))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members 1, 2 and so on, each with the leader that it names (0 for none) and its term.
    fn leader_of(members: &[(u8, u8)]) -> Option<(usize, u64)> {
        let reply = |(id, &(leader, term)): (u8, &(u8, u8))| {
            let leader = (leader > 0).then(|| leader.to_string());
            let json = serde_json::json!({
                "header": { "member_id": id.to_string() }, "leader": leader, "raftTerm": term.to_string(),
            });
            serde_json::from_value(json).map_err(FaultError::of)
        };
        find_leader(&(1..).zip(members).map(reply).collect::<Vec<_>>())
    }

    #[test]
    fn the_leader_names_itself_in_the_latest_term() {
        assert_eq!(leader_of(&[(2, 5), (2, 5), (2, 5)]), Some((1, 5)));
        assert_eq!(leader_of(&[(1, 9), (3, 10), (3, 10)]), Some((2, 10)), "deposed");
        assert_eq!(leader_of(&[(1, 9), (0, 10), (0, 10)]), None, "an election");
        assert_eq!(leader_of(&[(3, 5), (3, 5)]), None, "the leader is silent");
        assert_eq!(leader_of(&[]), None);
    }
}
