//! Banks and counters.

use rand::RngExt;
use rand::seq::SliceRandom;
use serde_json::json;
use tally_consistency::jepsen::{Conventions, read};
use tally_consistency::models::bank::Bank;
use tally_consistency::models::counter::Counter;
use tally_consistency::{Anomaly, AnyModel, KINDS, Outcome};

use crate::jepsen::check_text;
use crate::{Op, agrees, check, for_seeds, is_linearizable, names, op, random_op};

const BANK: AnyModel = AnyModel::Bank(Bank {});

const fn counter(read_your_writes: bool) -> AnyModel {
    AnyModel::Counter(Counter { read_your_writes })
}

fn last(value: impl Into<serde_json::Value>) -> Op {
    Op {
        is_final: true,
        ..op("read", value, 90, 91)
    }
}

#[test]
fn every_model_is_stored_under_its_name_and_has_a_key_for_each_operation() {
    for kind in KINDS {
        assert_eq!(json!(AnyModel::named(kind.name))["name"], kind.name);
        for function in kind.functions {
            assert!(
                kind.has_optional_key(function.name)
                    || kind
                        .forms
                        .iter()
                        .any(|(required, _)| required.contains(&function.name)),
                "{function:?}"
            );
        }
    }
}

/// With several reads, the bounds are weaker than linearizability.
#[test]
fn a_counter_matches_exhaustive_search_on_one_read_and_never_blames_a_linearizable_history() {
    let step = |sum: &i64, op: &Op| match op.function {
        "add" => vec![sum + op.value.as_i64().unwrap()],
        _ => Vec::from_iter((op.value == *sum).then_some(*sum)),
    };
    for_seeds(|rng| {
        let (reads, first) = (rng.random_range(1..4), [1, 1, -1, 2][rng.random_range(0..4)]);
        let mut ops: Vec<_> = [first, 1, 1].map(|amount| random_op(rng, "add", amount)).into();
        for _ in 0..reads {
            let value = rng.random_range(0..4);
            ops.push(random_op(rng, "read", value));
        }
        let is_valid = is_linearizable(&ops, &0, &step);
        (is_valid || (reads, first) == (1, 1)) && agrees(rng, counter(true), &ops, is_valid)
    });
}

#[test]
fn a_counter_counts_its_lost_adds_and_may_lag_unless_it_promises_otherwise() {
    let with = |reads: &[Op]| [&[0, 2, 4].map(|at| op("add", 1, at, at + 1))[..], reads].concat();
    assert_eq!(
        check(counter(false), &with(&[last(1)])).counts,
        [(Anomaly::Lost, 2)].into()
    );
    assert_eq!(
        check(counter(false), &with(&[last(6)])).counts,
        [(Anomaly::Duplicated, 3)].into()
    );
    let lagging = with(&[op("read", 1, 8, 9), last(3)]);
    assert!(check(counter(false), &lagging).counts.is_empty());
    assert_eq!(names(&check(counter(true), &lagging)), ["stale"]);
    assert!(check(counter(false), &lagging[..4]).undecided.is_some());
    let unknown = Op {
        outcome: Outcome::Unknown,
        ..op("add", 1, 6, 7)
    };
    assert_eq!(
        names(&check(
            counter(false),
            &with(&[unknown, op("read", 4, 8, 9), last(3)])
        )),
        ["lost"]
    );
}

fn accounts() -> Vec<Op> {
    (0..3)
        .map(|account| op("write", json!({ "account": account, "amount": 50 }), 0, 0))
        .collect()
}

#[test]
fn a_bank_accepts_any_outcome_of_unknown_transfers_in_any_order_but_no_other_total() {
    for_seeds(|rng| {
        let (mut ops, mut balances) = (accounts(), [50; 3]);
        for _ in 0..6 {
            let (from, to, amount) = (
                rng.random_range(0..3),
                rng.random_range(0..3),
                rng.random_range(1..40),
            );
            let transfer = random_op(
                rng,
                "transfer",
                json!({ "from": from, "to": to, "amount": amount }),
            );
            if transfer.outcome == Outcome::Ok || (transfer.outcome == Outcome::Unknown && rng.random()) {
                balances[from] -= amount;
                balances[to] += amount;
            }
            ops.push(transfer);
        }
        let error = rng.random_range(-1..=1);
        balances[0] += error;
        balances.shuffle(rng);
        ops.push(last(balances.to_vec()));
        agrees(rng, BANK, &ops, error == 0)
    });
}

#[test]
fn a_bank_notices_a_lost_transfer_or_account_but_excuses_a_replica_that_lags() {
    let transfer = op("transfer", json!({ "from": 0, "to": 1, "amount": 5 }), 1, 2);
    for (read, expected) in [
        (last([50, 50, 50]), "wrong-balance"),
        (last([40, 60, 50]), "wrong-balance"),
        (last([50]), "wrong-total"),
        (op("read", [45, 55], 3, 4), "wrong-total"),
        (op("read", [50], 3, 4), ""),
    ] {
        let ops = [accounts(), vec![transfer.clone(), read]].concat();
        assert_eq!(names(&check(BANK, &ops)).concat(), expected, "{ops:?}");
    }
}

#[test]
fn a_bank_history_of_jepsen_needs_no_opening_balances() {
    let event = |f: &str, value: &str| {
        ["invoke", "ok"]
            .map(|kind| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
            .concat()
    };
    let text = event("transfer", "{:from 0 :to 1 :amount 5}") + &event("read", "{0 95, 1 5}").repeat(2);
    let found = |text: &str, initial| {
        check_text(
            text,
            BANK,
            &Conventions {
                initial,
                ..Conventions::default()
            },
        )
    };
    let valid = found(&text, json!(null));
    assert!(valid.counts.is_empty() && valid.undecided.is_none(), "{valid:?}");
    assert_eq!(
        found(&text, json!("90")).counts,
        [(Anomaly::WrongTotal, 2)].into()
    );
    assert_eq!(
        found(&(event("read", "{0 95, 1 nil}") + &text), json!(null)).counts,
        [(Anomaly::WrongTotal, 1)].into()
    );
    let error = read(&event("transfer", "{:from 0}"), BANK, &Conventions::default()).unwrap_err();
    assert!(error.message.contains("`amount`, `from`, `to`"), "{error}");
}

#[test]
fn unknown_transfers_do_not_hide_a_lost_one() {
    let transfer = |amount| op("transfer", json!({ "from": 0, "to": 1, "amount": amount }), 1, 2);
    let back = Op {
        outcome: Outcome::Unknown,
        ..op("transfer", json!({ "from": 1, "to": 0, "amount": 9 }), 3, 4)
    };
    for (balances, expected) in [
        ([50, 50, 50], "wrong-balance"),
        ([45, 55, 50], ""),
        ([54, 46, 50], ""),
    ] {
        let ops = [accounts(), vec![transfer(5), back.clone(), last(balances)]].concat();
        assert_eq!(names(&check(BANK, &ops)).concat(), expected, "{balances:?}");
    }
}

#[test]
fn read_your_writes_says_nothing_about_an_add_in_progress() {
    let ops = [
        op("add", 1, 0, 9),
        op("read", 1, 1, 2),
        op("read", 0, 3, 4),
        last(1),
    ];
    assert!(check(counter(true), &ops).counts.is_empty());
}
