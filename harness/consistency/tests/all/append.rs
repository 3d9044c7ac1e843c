//! Transactions.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tally_consistency::Isolation::{
    self, ReadCommitted, Serializable, SnapshotIsolation, StrictSerializable,
};
use tally_consistency::models::append::Append;
use tally_consistency::{AnyModel, Budget, Outcome};

use super::{Op, agrees, check, for_seeds, history, is_linearizable, names, op, random_op};

const LEVELS: [Isolation; 4] = [ReadCommitted, SnapshotIsolation, Serializable, StrictSerializable];

type Database = [Vec<Value>; 2];

/// Runs a transaction on the last of `states`, by the state-based definitions of Crooks et al. ("Seeing is Believing", 2017).
fn commit(isolation: Isolation, states: &[Database], txn: &Op) -> Option<Database> {
    let latest = states.last().unwrap();
    let run = |visible: &[Database]| {
        let mut next = latest.clone();
        for step in txn.value.as_array().unwrap() {
            let key = step[1].as_u64().unwrap() as usize;
            let is_allowed = match step[2].as_array() {
                None => {
                    next[key].push(step[2].clone());
                    visible.last().unwrap()[key] == latest[key]
                }
                Some(_) if txn.outcome == Outcome::Unknown => true,
                Some(list) if next[key] != latest[key] => *list == next[key],
                Some(list) => visible.iter().any(|state| state[key] == *list),
            };
            is_allowed.then_some(())?;
        }
        Some(next)
    };
    match isolation {
        ReadCommitted => run(states),
        SnapshotIsolation => states.chunks(1).find_map(run),
        Serializable | StrictSerializable => run(std::slice::from_ref(latest)),
    }
}

/// Transactions that read from old snapshots, and now and then return garbled lists; then a read of everything.
fn sloppy_history(rng: &mut ChaCha8Rng) -> Vec<Op> {
    let (mut states, mut ops, mut element) = (vec![Database::default()], Vec::new(), 0);
    for _ in 0..rng.random_range(2..6) {
        let (mut next, mut view) = (
            states.last().unwrap().clone(),
            states[rng.random_range(0..states.len())].clone(),
        );
        let steps = (0..rng.random_range(1..4)).map(|_| {
            let key = rng.random_range(0..2);
            if rng.random() {
                element += 1;
                let place = next[key].len().saturating_sub(rng.random_ratio(1, 20).into());
                next[key].insert(place, json!(element));
                view[key] = next[key].clone();
                return json!(["append", key, element]);
            }
            match rng.random_range(0..30) {
                0 => view[key].push(json!(rng.random_range(1..6))),
                1 => drop(view[key].pop()),
                2..5 => view[key] = next[key].clone(),
                _ => {}
            }
            json!(["r", key, view[key]])
        });
        let steps: Value = steps.collect();
        let txn = random_op(rng, "txn", steps);
        if txn.outcome == Outcome::Ok || rng.random_ratio(1, 3) {
            states.push(next);
        }
        ops.push(txn);
    }
    let last = states.last().unwrap();
    ops.push(op("txn", json!([["r", 0, last[0]], ["r", 1, last[1]]]), 40, 41));
    ops
}

#[test]
fn verdicts_match_exhaustive_search() {
    for isolation in LEVELS {
        for_seeds(|rng| {
            let mut ops = sloppy_history(rng);
            // Without the last read, the order of some appends is unknown; only snapshot isolation depends on it.
            if isolation != SnapshotIsolation && rng.random() {
                ops.pop();
            }
            let mut timed = ops.clone();
            for op in timed.iter_mut().filter(|_| isolation != StrictSerializable) {
                op.start = 0;
            }
            let is_valid = is_linearizable(&timed, &vec![Database::default()], &|states, txn| {
                Vec::from_iter(commit(isolation, states, txn).map(|next| [&states[..], &[next]].concat()))
            });
            agrees(rng, AnyModel::Append(Append { isolation }), &ops, is_valid)
        });
    }
}

/// Consecutive transactions, separated by `|`: `x+1` appends, `x=12` reads `[1 2]`, and `!` aborts.
fn transactions(text: &str) -> Vec<Op> {
    let step = |word: &str| match &word[1..2] {
        "+" => json!(["append", word[..1], word[2..]]),
        _ => json!(["r", word[..1], word[2..].chars().collect::<Vec<_>>()]),
    };
    let all = text.split('|').zip(0..).map(|(txn, n)| Op {
        outcome: if txn.contains('!') {
            Outcome::Fail
        } else {
            Outcome::Ok
        },
        ..op(
            "txn",
            txn.replace('!', "")
                .split_whitespace()
                .map(step)
                .collect::<Value>(),
            2 * n,
            2 * n + 1,
        )
    });
    all.collect()
}

#[test]
fn each_anomaly_has_its_name_from_the_level_that_forbids_it() {
    for (name, level, size, text) in [
        ("G0", ReadCommitted, 2, "x+1 y+1 | x+2 y+2 | x=12 y=21"),
        ("G1a", ReadCommitted, 2, "x+1 ! | x=1"),
        ("G1b", ReadCommitted, 2, "x+1 x+2 | x=1"),
        ("G1c", ReadCommitted, 2, "x+1 y=1 | y+1 x=1"),
        ("internal", ReadCommitted, 1, "x+1 x="),
        ("unexpected", ReadCommitted, 1, "x=1"),
        ("duplicated", ReadCommitted, 2, "x+1 | x=11"),
        ("incompatible-order", ReadCommitted, 2, "x+1 | x+2 | x=12 | x=21"),
        ("G-single", SnapshotIsolation, 2, "x+1 y+1 | x=1 y="),
        (
            "G-nonadjacent",
            SnapshotIsolation,
            4,
            "x+1 | y+1 | x=1 y= | x= y=1",
        ),
        ("lost-update", SnapshotIsolation, 2, "x= x+1 | x= x+2"),
        ("G2-item", Serializable, 2, "x= y+1 | y= x+1"),
        ("G-single-realtime", StrictSerializable, 2, "x+1 | y+1 | y=1 | x="),
    ] {
        for isolation in LEVELS.into_iter().filter(|isolation| *isolation <= level) {
            let report = check(AnyModel::Append(Append { isolation }), &transactions(text));
            assert_eq!(
                names(&report),
                Vec::from_iter((isolation == level).then_some(name)),
                "{text}"
            );
            assert!(
                report
                    .violations
                    .iter()
                    .all(|violation| violation.operations.len() == size),
                "{report:?}"
            );
        }
    }
}

#[test]
fn a_final_read_shows_a_loss_at_any_level() {
    let mut ops = transactions("x+1 | x+2 | x=1");
    ops[2].is_final = true;
    assert_eq!(
        names(&check(
            AnyModel::Append(Append {
                isolation: ReadCommitted
            }),
            &ops
        )),
        ["lost"]
    );
}

#[test]
fn repeated_elements_and_exhausted_budgets_are_undecided() {
    let model = AnyModel::Append(Append {
        isolation: Serializable,
    });
    let report = check(model, &transactions("x+1 | x+1 | x=11"));
    assert!(report.counts.is_empty() && report.undecided.is_some());
    let budget = Budget {
        memory: 0,
        ..Budget::default()
    };
    let report = tally_consistency::check(&history(model, &transactions("x+1 | x=1 | x+2")), &budget);
    assert_eq!(
        report.undecided.unwrap().cause,
        "the search for dependencies ran out of memory after 0 of 1 key(s)"
    );
}
