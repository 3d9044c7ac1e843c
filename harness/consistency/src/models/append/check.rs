//! Checks list-append transactions against an isolation level, after Kingsbury and Alvaro ("Elle", VLDB 2020).
//!
//! Each element is appended once, so a read of a list reveals the order of its versions. That gives Adya's dependencies between
//! transactions, and each isolation level forbids certain cycles of them.
//!
//! Cycles that share transactions count once, and the shortest of the most severe kind is shown. Among thousands of
//! entangled transactions, it is the shortest that a bounded search finds.

use super::graph::{Edge, Graph, Kind, Rule};
use super::versions;
use crate::budget::Budget;
use crate::history::History;
use crate::model::Isolation;
use crate::report::{Anomaly, Dependency, Report, Violation};
use crate::symbol::Symbol;

/// The weakest level that forbids each kind of cycle.
const RULES: [(Isolation, Rule); 5] = [
    (Isolation::ReadCommitted, Rule::UpTo(Kind::WriteWrite)),
    (Isolation::ReadCommitted, Rule::UpTo(Kind::WriteRead)),
    (Isolation::SnapshotIsolation, Rule::NoAdjacentReadWrite),
    (Isolation::Serializable, Rule::UpTo(Kind::ReadWrite)),
    (Isolation::StrictSerializable, Rule::UpTo(Kind::RealTime)),
];

pub(super) fn check(history: &History, isolation: Isolation, budget: &Budget<'_>, report: &mut Report) {
    let mut edges = versions::dependencies(history, isolation, budget, report);
    if isolation == Isolation::StrictSerializable {
        add_real_time(history, &mut edges);
    }
    let graph = Graph::new(history.operations.len(), edges);
    let rules = || {
        RULES
            .iter()
            .filter(|(level, _)| *level <= isolation)
            .map(|(_, rule)| *rule)
    };
    // The last rule includes the others, so a valid history needs one pass.
    let has_cycle = rules()
        .next_back()
        .is_some_and(|rule| !graph.components(rule).is_empty());
    if has_cycle {
        // One flag per node: the transactions, and at most as many nodes from `add_real_time`.
        let mut is_reported = vec![false; 2 * history.operations.len()];
        for rule in rules() {
            for component in graph.components(rule) {
                // Skip a component that already has a cycle reported, usually under a weaker level.
                if component.nodes().any(|node| is_reported[node]) {
                    continue;
                }
                let cycle = graph.short_cycle(rule, &component);
                for edge in &cycle {
                    is_reported[edge.from as usize] = true;
                }
                report_cycle(history, &cycle, report);
            }
        }
    }
    if !history.operations.iter().any(|op| op.has_read_a_value()) {
        report.note_untested("no transaction read an appended element");
    }
}

/// Orders transactions by real time with a linear number of edges, through a chain of one extra node per commit.
fn add_real_time(history: &History, edges: &mut Vec<Edge>) {
    let ops = &history.operations;
    let mut commits: Vec<_> = (0..ops.len())
        .filter(|txn| ops[*txn].is_ok())
        .map(|txn| (ops[txn].end, txn))
        .collect();
    commits.sort_unstable();
    let edge = |from, to| Edge::new(from, to, Kind::RealTime, Symbol::NIL, Symbol::NIL);
    // The nodes for the commit times are numbered after the transactions.
    let commit_node = |rank: usize| ops.len() + rank;
    for (rank, (_, txn)) in commits.iter().enumerate() {
        edges.push(edge(*txn, commit_node(rank)));
        if rank > 0 {
            edges.push(edge(commit_node(rank - 1), commit_node(rank)));
        }
    }
    for (txn, op) in ops.iter().enumerate() {
        let earlier_commits = commits.partition_point(|(end, _)| *end < op.start);
        if earlier_commits > 0 {
            edges.push(edge(commit_node(earlier_commits - 1), txn));
        }
    }
}

fn report_cycle(history: &History, cycle: &[Edge], report: &mut Report) {
    let count = |kind| cycle.iter().filter(|edge| edge.kind == kind).count();
    let consecutive_edges = || cycle.iter().zip(cycle.iter().cycle().skip(1));
    // Adya's names classify a cycle by its read-write edges.
    let name = match count(Kind::ReadWrite) {
        0 if count(Kind::WriteRead) == 0 => "G0",
        0 => "G1c",
        1 => "G-single",
        _ if consecutive_edges().any(|(a, b)| a.kind == Kind::ReadWrite && b.kind == Kind::ReadWrite) => {
            "G2-item"
        }
        _ => "G-nonadjacent",
    };
    let anomaly = Anomaly::Cycle {
        name,
        realtime: count(Kind::RealTime) > 0,
    };
    if !report.count(anomaly) {
        return;
    }

    let dependencies = consecutive_edges().map(|(edge, next)| {
        let (from, to) = (history.name(edge.from as usize), history.name(next.from as usize));
        let element_to_key = format!(
            "{} to key {}",
            history.symbols.show(edge.element),
            history.symbols.show(edge.key)
        );
        let (kind, reason) = match edge.kind {
            Kind::WriteWrite => (
                "ww",
                format!("{from} appended {element_to_key} before {to} appended to it"),
            ),
            Kind::WriteRead => (
                "wr",
                format!("{from}'s append of {element_to_key} was read by {to}"),
            ),
            Kind::ReadWrite => (
                "rw",
                format!("{from} did not see {to}'s append of {element_to_key}"),
            ),
            Kind::RealTime => ("rt", format!("{from} committed before {to} began")),
        };
        Dependency {
            kind: kind.to_owned(),
            reason,
        }
    });
    let dependencies: Vec<_> = dependencies.collect();

    let reasons: Vec<_> = dependencies
        .iter()
        .map(|dependency| dependency.reason.as_str())
        .collect();
    report.violations.push(Violation {
        anomaly,
        sentence: format!("{}, so none of them can have been first", reasons.join(", and ")),
        operations: cycle.iter().map(|edge| edge.from as usize).collect(),
        cycle: dependencies,
    });
}
