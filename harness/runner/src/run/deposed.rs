//! Says when a model has not tested a deposed leader, because its clients had followed the new one.

use tally_config::Experiment;
use tally_history::{RolePeriod, Summary};

/// The warning and its remedy.
pub(super) fn warning(experiment: &Experiment, summary: &Summary) -> Option<(String, String)> {
    let service = experiment
        .service()
        .filter(|service| !service.client.follow_deposed)
        .filter(|service| service.loads.iter().any(|load| load.model.is_some()))?;
    let text = rivalry(service.client.follow.as_ref()?, &summary.cluster.as_ref()?.roles)?;
    Some((
        text,
        "to test for stale reads from a deposed leader, set `follow_deposed = true`".to_owned(),
    ))
}

fn rivalry(role: &str, periods: &[RolePeriod]) -> Option<String> {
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
            rivalry("primary", &periods)
                .unwrap()
                .starts_with("`a` and `b` claimed")
        );
        assert_eq!(rivalry("primary", &periods[..1]), None);
        assert_eq!(rivalry("leader", &periods), None);
    }
}
