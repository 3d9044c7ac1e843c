//! Banks: transfers between the accounts of a key keep their total, and in the end the balances follow from the transfers.
//!
//! A read may list the balances in any order, as a query without `ORDER BY` does.

mod ledger;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::budget::Budget;
use crate::call::{Call, Ended, Reply};
use crate::exposure::{CONCURRENCY_REMEDY, Exposure, races};
use crate::function::{Function, Returns};
use crate::generator::{Draw, Generator, Moment, Refusal, Workload};
use crate::history::EntryError;
use crate::history::{Action, Entry, History, Numeric, Operation, Outcome, integer};
use crate::model::{Kind, Model};
use crate::report::{Anomaly, Class, Report};
use crate::rotation::Writes;
use crate::symbol::Symbols;
use ledger::Ledger;

const READ: &Function = &Function::read(Returns::Amounts);
const WRITE: &Function = &Function {
    variables: &["key", "value", "account"],
    ..Function::write(
        "write",
        "bank: creates `{{ account }}` in `{{ key }}` with the balance `{{ value }}`.",
    )
};
const TRANSFER: &Function = &Function {
    variables: &["key", "value", "from", "to"],
    ..Function::write(
        "transfer",
        "bank: moves `{{ value }}` from the account `{{ from }}` of `{{ key }}` to the account `{{ to }}`.",
    )
};

pub(crate) const KIND: &Kind = &Kind {
    functions: &[READ, WRITE, TRANSFER],
    forms: &[(&["write", "transfer", "read"], &[])],
    default_keys: 1,
    needs_final_reads: true,
    ..Kind::new(
        "bank",
        "Transfers between accounts keep the total, and each takes effect once.",
    )
};

/// The accounts of a bank: few enough that most pairs of transfers share an account.
const ACCOUNTS: u64 = 5;
/// With this balance and [`MAX_AMOUNT`], an overdraft takes some hundred million transfers, and the total fits a
/// 32-bit column.
const OPENING_BALANCE: u64 = 1_000_000;
const MAX_AMOUNT: u64 = 100;
/// The most transfers that are shown with a bad read.
const MAX_CITED_TRANSFERS: usize = 4;

/// Each key is a group of accounts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bank {}

/// The keys of a write's value, in the order of its numbers.
fn fields(function: &str) -> &'static [&'static str] {
    if function == TRANSFER.name {
        &["amount", "from", "to"]
    } else {
        &["amount", "account"]
    }
}

/// The amount of `call`, followed by its accounts.
fn numbers(call: &Call) -> [i64; 3] {
    [call.value, call.operands[0], call.operands[1]].map(u64::cast_signed)
}

fn to_map(function: &str, numbers: &[i64]) -> Value {
    fields(function)
        .iter()
        .copied()
        .zip(numbers.iter().copied())
        .collect()
}

impl Model for Bank {
    fn promise(&self) -> String {
        "constant total".to_owned()
    }

    fn detects(&self, class: Class) -> bool {
        class == Class::Wrong
    }

    fn generator(&self, workload: &Workload) -> Result<Box<dyn Generator>, Refusal> {
        Ok(Box::new(Clients {
            wanted_banks: workload.keys as usize,
            ..Clients::default()
        }))
    }

    fn argument(&self, call: &Call) -> Value {
        if call.function == READ {
            Value::Null
        } else {
            to_map(call.function.name, &numbers(call))
        }
    }

    fn decode(&self, entry: &Entry<'_>, _: &mut Symbols) -> Result<Option<Action>, EntryError> {
        let Some(function) = KIND.function(entry.function) else {
            return Ok(None);
        };
        let numbers = if function == READ {
            let balances = match entry.result() {
                Value::Null => Some(Vec::new()),
                Value::Array(all) => all.iter().map(integer).collect(),
                Value::Object(all) => all
                    .values()
                    .filter(|balance| !balance.is_null())
                    .map(integer)
                    .collect(),
                _ => None,
            };
            balances.ok_or("a read must return a map or a list of integer balances")?
        } else {
            let names = fields(function.name);
            let numbers: Option<_> = names.iter().map(|name| integer(&entry.value[name])).collect();
            numbers.ok_or_else(|| {
                EntryError::Value(format!(
                    "the value of `{}` must be a map with the integers `{}`",
                    function.name,
                    names.join("`, `")
                ))
            })?
        };
        Ok(Some(Action::numeric(function, numbers)))
    }

    fn encode(&self, operation: &Numeric) -> Value {
        if operation.is_write {
            return to_map(operation.function, &operation.numbers);
        }
        operation
            .numbers
            .iter()
            .enumerate()
            .map(|(at, balance)| (at.to_string(), *balance))
            .collect()
    }

    fn describe(&self, operation: &Numeric) -> String {
        match (operation.is_write, &operation.numbers[..]) {
            (true, [amount, from, to]) => format!("transfer {amount} from {from} to {to}"),
            (true, [amount, account]) => format!("open account {account} with {amount}"),
            (_, balances) => format!("read: {} in {} account(s)", sum(balances), balances.len()),
        }
    }

    fn check(&self, history: &History, _: &Budget<'_>, report: &mut Report) {
        let mut is_tested = false;
        for indices in history.by_key() {
            is_tested |= check_key(history, &indices, report);
        }
        if !is_tested {
            report.note_untested("no bank was read after a transfer, with a total to compare with");
        }
    }

    fn exposure(&self, history: &History) -> Exposure {
        let mut coverage = Exposure {
            across_fault_name: "transfers from before FAULT read after it",
            ..Exposure::new("transfers that were read back")
        };
        for indices in history.by_key() {
            let ops = || {
                indices
                    .iter()
                    .map(|at| &history.operations[*at])
                    .filter(|op| op.is_ok())
            };
            let Some(final_read_start) = ops().filter(|op| op.is_final).map(|op| op.start).max() else {
                continue;
            };
            if final_ledger(history, &indices).can_try_all_outcomes() {
                coverage.retained.extend(
                    ops()
                        .filter(|op| is_transfer(op))
                        .map(|op| (op.end, final_read_start)),
                );
            } else {
                coverage.blame_unknown_outcomes();
            }
        }
        let concurrent_transfers = races(history, are_transfers_on_one_account);
        coverage.require(
            "concurrent transfers on an account",
            concurrent_transfers,
            CONCURRENCY_REMEDY,
        );
        let reads_during_transfers = races(history, |a, b| {
            a.is_write() != b.is_write() && (is_transfer(a) || is_transfer(b))
        });
        coverage.require(
            "reads during a transfer",
            reads_during_transfers,
            CONCURRENCY_REMEDY,
        );
        coverage
    }

    fn has_plausible_reads(&self, history: &History) -> bool {
        history
            .operations
            .iter()
            .any(|op| !op.is_write() && shows_transfer(op.numbers()))
    }
}

/// Whether a read of a generated bank has one balance for each account, and not all of them are the same.
fn shows_transfer(balances: &[i64]) -> bool {
    balances.len() as u64 == ACCOUNTS && balances.iter().any(|balance| *balance != balances[0])
}

fn is_transfer(op: &Operation) -> bool {
    op.function() == TRANSFER.name
}

fn are_transfers_on_one_account(a: &Operation, b: &Operation) -> bool {
    if !is_transfer(a) || !is_transfer(b) {
        return false;
    }
    // The numbers of a transfer are `[amount, from, to]`.
    a.numbers()[1..]
        .iter()
        .any(|account| b.numbers()[1..].contains(account))
}

fn sum(balances: &[i64]) -> i128 {
    balances.iter().copied().map(i128::from).sum()
}

/// The writes to one bank, as of its first final read.
fn final_ledger(history: &History, indices: &[usize]) -> Ledger {
    let all = || indices.iter().map(|at| &history.operations[*at]);
    let final_read_start = all()
        .filter(|op| op.is_ok() && op.is_final)
        .map(|op| op.start)
        .min();
    let mut ledger = Ledger::default();
    for op in all().filter(|op| op.is_write() && op.outcome != Outcome::Fail) {
        let is_certain = final_read_start.is_some_and(|final_read_start| op.end < final_read_start);
        ledger.enter(op.numbers(), is_certain);
    }
    ledger
}

/// Checks the reads of one bank. Returns whether a violation could have shown.
fn check_key(history: &History, indices: &[usize], report: &mut Report) -> bool {
    let all = || {
        indices
            .iter()
            .map(|at| (*at, &history.operations[*at]))
            .filter(|(_, op)| op.outcome != Outcome::Fail)
    };

    let reads = || all().filter(|(_, op)| op.is_ok() && !op.is_write());
    let openings = || all().map(|(_, op)| op).filter(|op| op.function() == WRITE.name);
    let opening_balances: Vec<i64> = openings().map(|op| op.numbers()[0]).collect();
    let total = if opening_balances.is_empty() {
        stated_total(history).or_else(|| most_frequent_total(reads().map(|(_, op)| op)))
    } else if openings().all(Operation::is_ok) {
        Some(sum(&opening_balances))
    } else {
        // An account may or may not exist, so the total is unknown.
        None
    };
    let Some(total) = total else { return false };

    let ledger = final_ledger(history, indices);
    let initial_values = BTreeSet::from_iter(&opening_balances);
    for (read, op) in reads() {
        let balances = op.numbers();
        let found = sum(op.numbers());
        // A replica that lags may not have all accounts yet, but then it has no transfer either.
        if !op.is_final
            && balances.len() < opening_balances.len()
            && balances.iter().all(|balance| initial_values.contains(balance))
        {
            continue;
        }

        let names = || (history.name(read), history.subject(read));
        if found != total {
            report.add(Anomaly::WrongTotal, || {
                let (name, bank) = names();
                let count = balances.len();
                let latest = all()
                    .rev()
                    .filter(|(_, other)| is_transfer(other) && other.start <= op.end);
                (
                    format!(
                        "{name} found a total of {found} in {count} account(s) of {bank}, instead of {total}"
                    ),
                    [read]
                        .into_iter()
                        .chain(latest.take(MAX_CITED_TRANSFERS).map(|(at, _)| at))
                        .collect(),
                )
            });
        } else if op.is_final
            && !opening_balances.is_empty()
            && let Some(why) = ledger.discrepancy(balances)
        {
            report.add(Anomaly::WrongBalance, || {
                let (name, bank) = names();
                let found = format!("{name} found other balances in {bank} at the end, although {why}");
                (found + ": one was lost, repeated or wrongly applied", vec![read])
            });
        }
    }

    let first_transfer_end = all()
        .filter(|(_, op)| is_transfer(op))
        .map(|(_, op)| op.end)
        .min();
    first_transfer_end.is_some_and(|first_transfer_end| reads().any(|(_, op)| first_transfer_end < op.start))
}

/// The total, if the history gives one as its initial value.
fn stated_total(history: &History) -> Option<i128> {
    history.symbols.text(history.initial).parse().ok()
}

/// Jepsen's histories do not have the total, so it is taken to be the most frequent one. That needs two reads.
fn most_frequent_total<'a>(reads: impl Iterator<Item = &'a Operation>) -> Option<i128> {
    let mut totals: Vec<_> = reads.map(|op| sum(op.numbers())).collect();
    if totals.len() < 2 {
        return None;
    }
    totals.sort_unstable();
    Some(totals.chunk_by(PartialEq::eq).max_by_key(|same| same.len())?[0])
}

/// The generator: it opens banks one account at a time, and then sends transfers and reads.
#[derive(Debug, Default)]
struct Clients {
    wanted_banks: usize,
    /// The banks in use.
    active_keys: Vec<u32>,
    /// The banks whose accounts were all created, with their transfers.
    banks: BTreeMap<u32, (Ledger, Writes)>,
    next_key: u32,
    has_read_transfer: bool,
    iterations: u64,
}

impl Clients {
    /// Handles the end of a write that creates an account. Returns the write for the next account, if one is needed.
    fn continue_opening(&mut self, write: &Call, ended: &Ended) -> Option<Call> {
        // A write that may yet take effect would reset a balance, so its bank is never used.
        let is_applied_once = ended.applied().is_some() && ended.repeats == 0;
        if !is_applied_once || self.active_keys.len() == self.wanted_banks {
            return None;
        }
        let next_account = write.operands[0] + 1;
        if next_account < ACCOUNTS {
            return Some(Call {
                operands: [next_account, 0],
                ..write.clone()
            });
        }

        self.active_keys.push(write.key);
        let (ledger, _) = self.banks.entry(write.key).or_default();
        for account in 0..ACCOUNTS {
            ledger.enter(&[OPENING_BALANCE, account].map(u64::cast_signed), true);
        }
        None
    }

    fn mark_pending(&mut self, call: Call) -> Call {
        if call.function == TRANSFER
            && let Some((_, transfers)) = self.banks.get_mut(&call.key)
        {
            transfers.send();
        }
        call
    }

    /// A random transfer between two different accounts; none until a bank is open.
    fn draw_transfer(&self, draw: &mut Draw<'_>) -> Option<Call> {
        let last_index = self.active_keys.len().checked_sub(1)?;
        let key = self.active_keys[draw(last_index as u64) as usize];
        let from = draw(ACCOUNTS - 1);
        let to = (from + 1 + draw(ACCOUNTS - 2)) % ACCOUNTS;
        Some(Call {
            operands: [from, to],
            ..Call::new(TRANSFER, key, 1 + draw(MAX_AMOUNT - 1))
        })
    }
}

impl Generator for Clients {
    fn next(&mut self, at: Moment<'_>, draw: &mut Draw<'_>) -> Call {
        let wants_new_bank = self.active_keys.len() < self.wanted_banks && draw(1) == 0;
        let transfer = match self.draw_transfer(draw) {
            Some(transfer) if !wants_new_bank => transfer,
            _ => {
                self.next_key += 1;
                return Call::new(WRITE, self.next_key - 1, OPENING_BALANCE);
            }
        };
        let (_, transfers) = &self.banks[&transfer.key];
        if transfers.must_stop(at) {
            self.active_keys.retain(|key| *key != transfer.key);
            return Call::new(READ, transfer.key, 0);
        }
        self.iterations += 1;
        // Reads and transfers alternate until a read has shown a transfer. Then one operation in three is a read.
        let is_read = if self.has_read_transfer {
            draw(2) == 0
        } else {
            self.iterations % 2 == 1
        };
        if is_read {
            Call::new(READ, transfer.key, 0)
        } else {
            self.mark_pending(transfer)
        }
    }

    fn observe(&mut self, at: Moment<'_>, call: &Call, ended: &Ended) -> Option<(Call, u64)> {
        match call.function {
            READ => self.has_read_transfer |= shows_transfer(&ended.applied()?.amounts),
            TRANSFER => {
                let (ledger, transfers) = self.banks.get_mut(&call.key)?;
                transfers.complete(at, ended);
                let uncertain_attempts = ended.repeats + u32::from(ended.is_unknown());
                for _ in 0..uncertain_attempts {
                    ledger.enter(&numbers(call), false);
                }
                if ended.applied().is_some() {
                    ledger.enter(&numbers(call), true);
                }
            }
            _ => return self.continue_opening(call, ended).map(|write| (write, 0)),
        }
        None
    }

    /// In turn, two transfers from one account to different ones, and a transfer with a read.
    fn race(&mut self, number: u32, draw: &mut Draw<'_>) -> Option<[Call; 2]> {
        let first = self.draw_transfer(draw)?;
        let other = (0..ACCOUNTS).find(|account| !first.operands.contains(account))?;
        let second = if number.is_multiple_of(2) {
            Call::new(READ, first.key, 0)
        } else {
            Call {
                operands: [first.operands[0], other],
                ..first.clone()
            }
        };
        Some([first, second].map(|call| self.mark_pending(call)))
    }

    fn final_reads(&self) -> Vec<Call> {
        self.banks.keys().map(|key| Call::new(READ, *key, 0)).collect()
    }

    fn missing(&self, key: u32, reply: &Reply) -> usize {
        // Balances do not show how many transfers are missing, so any discrepancy counts as one.
        let bank = self.banks.get(&key);
        usize::from(bank.is_some_and(|(ledger, _)| ledger.discrepancy(&reply.amounts).is_some()))
    }
}
