//! The section on a cluster: its failovers, and when it had no leader or several.

use tally_history::{ClusterSummary, RolePeriod};

use crate::document::Document;
use crate::table::{Table, Text};
use crate::unit;

pub(super) fn cluster(doc: &mut Document, cluster: &ClusterSummary) {
    let rows = cluster.failovers.iter().map(|failover| {
        let after = |nanos: Option<u64>| {
            nanos.map_or_else(
                || "not observed".to_owned(),
                |nanos| format!("after {}", unit::nanos(nanos)),
            )
        };
        [
            failover.fault.clone(),
            failover.old_leader.clone(),
            failover.new_leader.clone().unwrap_or_else(|| "none".to_owned()),
            after(failover.time_to_new_leader),
            after(failover.time_to_first_write),
        ]
    });
    doc.table(Table::new(
        [
            "fault",
            "old leader",
            "new leader",
            "took over",
            "first acknowledged write",
        ],
        rows,
    ));

    // A term is a series of consecutive periods in which the same nodes claimed a role.
    let is_same_term = |earlier: &RolePeriod, later: &RolePeriod| {
        earlier.until.is_some() && earlier.seen.holders == later.seen.holders
    };
    let terms: Vec<_> = cluster
        .roles
        .chunk_by(is_same_term)
        .filter(|term| term[0].is_leader)
        .collect();
    // Terms with no leader or several are listed, and so is a term that is the only one.
    let notable_terms: Vec<Text> = terms
        .iter()
        .filter(|term| term[0].seen.holders.len() != 1 || terms.len() == 1)
        .map(|term| describe(term).into())
        .collect();
    let limit = doc.limit(8, 40);
    let omitted = notable_terms.len().saturating_sub(limit);
    doc.lines(notable_terms.into_iter().take(limit));
    doc.mention_omitted(omitted, "roles.jsonl");

    if !cluster.roles.is_empty() {
        doc.note("Roles are what the nodes say when they are probed, so a change is seen up to one probe late, and a write may be acknowledged before it. \
             A leader that is cut off may claim its role until it notices; only the checkers can tell whether that did harm.");
    }
}

/// Describes a term, which has at least one period: `no leader from 10.020 s for 1.3 s`.
fn describe(term: &[RolePeriod]) -> String {
    let observation = &term[0].seen;
    let until = term[term.len() - 1].until;
    let who = match &observation.holders[..] {
        [] => format!("no {}", observation.role),
        [only] => format!("{only} was {}", observation.role),
        several => format!("{} each claimed to be {}", unit::list(several), observation.role),
    };
    let length = until.map_or_else(
        || "until the end".to_owned(),
        |until| format!("for {}", unit::length(until.since(observation.at))),
    );
    let shard = observation.shard().map(|shard| format!(" of {shard}"));
    let who = who + &shard.unwrap_or_default();
    format!("{who} from {} {length}", unit::moment(observation.at))
}
