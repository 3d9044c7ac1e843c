//! Warns that a consistency test did not cover a node that still claims to lead after another has taken over.
//!
//! Such a node may serve stale reads. Clients that follow the leader's role move to its newest holder, so they do not
//! see those reads unless `follow_deposed` is set.

use tally_config::Experiment;
use tally_history::{RolePeriod, Summary};

/// The warning and its remedy.
pub(super) fn warning(experiment: &Experiment, summary: &Summary) -> Option<(String, String)> {
    let service = experiment.service()?;
    let checks_consistency = service.loads.iter().any(|load| load.model.is_some());
    if service.client.follow_deposed || !checks_consistency {
        return None;
    }

    let followed_role = service.client.follow.as_ref()?;
    let periods = &summary.cluster.as_ref()?.roles;
    let text = describe_rival_leaders(followed_role, periods)?;
    Some((
        text,
        "to test for stale reads from a deposed leader, set `follow_deposed = true`".to_owned(),
    ))
}

/// Names the first nodes that claimed the leader role `role` at the same time; none if that never happened.
fn describe_rival_leaders(role: &str, periods: &[RolePeriod]) -> Option<String> {
    let mut leaders = periods
        .iter()
        .filter(|period| period.is_leader && period.seen.role == role);
    let rivals = &leaders.find(|period| period.seen.holders.len() > 1)?.seen.holders;
    Some(format!(
        "`{}` claimed the role `{role}` at once, and only the newest holder was tested",
        rivals.join("` and `")
    ))
}

#[cfg(test)]
mod tests {
    use tally_history::RoleObservation;

    use super::*;

    #[test]
    fn only_simultaneous_holders_of_the_followed_role_are_named() {
        let periods = [&["a"][..], &["a", "b"]].map(|holders| RolePeriod {
            seen: RoleObservation {
                role: "primary".to_owned(),
                holders: holders.iter().map(ToString::to_string).collect(),
                ..RoleObservation::default()
            },
            until: None,
            is_leader: true,
        });
        assert!(
            describe_rival_leaders("primary", &periods)
                .unwrap()
                .starts_with("`a` and `b` claimed")
        );
        assert_eq!(describe_rival_leaders("primary", &periods[..1]), None);
        assert_eq!(describe_rival_leaders("leader", &periods), None);
    }
}
