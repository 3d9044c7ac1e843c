//! The order of the claims on a role, as the replies to the probes change.

use crate::ExecError;
use tally_request::Scope;

use super::*;
use crate::nodes::CommandOutput;

const EXPERIMENT: &str = r#"
version = 1
name = "x"
phases = { measure = "1s" }
target = { program = "db" }
load = [{ name = "reads", rate = "1/s", request = "GET /" }]

[[program]]
name = "db"
count = 2
command = ["db", "{{ port }}"]
roles.leader = { command = ["is-leader"] }
"#;

/// A letter for each node's reply to its probe: `L` if it leads, `f` if it follows, and `?` if it does not respond.
#[derive(Debug, Default)]
struct Replies(Mutex<&'static str>);

impl Nodes for Replies {
    fn is_running(&self, _: usize) -> bool {
        true
    }

    fn exec(
        &self,
        node: usize,
        _: &[String],
        _: Duration,
        _: &dyn Fn() -> bool,
    ) -> Result<CommandOutput, ExecError> {
        match self.0.lock().unwrap().as_bytes()[node] {
            b'L' => Ok(CommandOutput::Success(String::new())),
            b'f' => Ok(CommandOutput::Failure("it follows".to_owned())),
            _ => Err("it timed out".into()),
        }
    }
}

/// The indices of the nodes that claim to lead after these rounds of probes, the newest claim first.
fn claimants_after(rounds: &[&'static str]) -> Vec<usize> {
    let experiment = tally_config::parse(EXPERIMENT, &tally_config::Format::default()).unwrap();
    let service = experiment.service().unwrap();
    let bind = |program| Member::bind(program, &experiment, service, &Scope::default(), &|_| None).unwrap();
    let replies = Arc::new(Replies::default());
    let roles = Roles::new(
        service.programs.iter().map(bind).collect(),
        replies.clone(),
        Arc::new(RoutingTable::new(Vec::new())),
    );
    for round in rounds {
        *replies.0.lock().unwrap() = round;
        let holders = roles.probe_holders("db", "leader");
        assert_eq!(holders.map_or(0, |nodes| nodes.len()), round.matches('L').count());
    }

    let (_, mut status) = roles.update_claims(&mut roles.state()).pop_first().unwrap();
    status.claims.sort_unstable();
    let index_of = |name| {
        roles
            .members
            .iter()
            .position(|member| member.name == name)
            .unwrap()
    };
    status
        .claims
        .iter()
        .rev()
        .map(|(_, name)| index_of(*name))
        .collect()
}

#[test]
fn a_leader_that_is_elected_again_has_the_newest_claim() {
    assert_eq!(claimants_after(&["fL", "Lf", "LL"]), [1, 0]);
}

#[test]
fn a_deposed_leader_that_responds_again_keeps_its_old_claim() {
    assert_eq!(claimants_after(&["Lf", "?L", "LL"]), [1, 0]);
}

#[test]
fn a_claim_outlasts_a_probe_without_a_response_but_not_a_denial() {
    assert_eq!(claimants_after(&["Lf", "LL", "L?"]), [1, 0]);
    assert_eq!(claimants_after(&["Lf", "LL", "Lf", "L?"]), [0]);
}
