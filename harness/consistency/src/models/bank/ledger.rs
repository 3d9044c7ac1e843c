//! The balances that a bank can have after transfers of which some have an unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

/// Limits the work of trying every combination of uncertain transfers, counted in computed balances. For a bank that
/// Tally generated, it allows 16 uncertain transfers.
const MAX_BALANCES: u128 = (super::ACCOUNTS as u128) << 16;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The balance of each account, without the uncertain transfers.
    certain: BTreeMap<i64, i128>,
    /// For each transfer with an unknown outcome, its changes as `(account, amount)`.
    uncertain: Vec<Vec<(i64, i128)>>,
}

impl Ledger {
    /// Enters a transfer, `[amount, from, to]`, or the opening of an account, `[amount, account]`.
    pub(super) fn enter(&mut self, numbers: &[i64], is_certain: bool) {
        let changes = match *numbers {
            [amount, from, to] => vec![(from, -i128::from(amount)), (to, amount.into())],
            [amount, account] => vec![(account, amount.into())],
            _ => return,
        };
        for (account, amount) in &changes {
            // An account gets an entry even if only uncertain transfers touch it.
            *self.certain.entry(*account).or_default() += if is_certain { *amount } else { 0 };
        }
        if !is_certain {
            self.uncertain.push(changes);
        }
    }

    /// Whether every combination of the uncertain transfers is tried. If not, they easily hide a lost one.
    pub(super) fn can_try_all_outcomes(&self) -> bool {
        // The cap on the exponent prevents an overflow.
        let combinations = 1_u128 << self.uncertain.len().min(64);
        self.certain.len() as u128 * combinations <= MAX_BALANCES
    }

    /// Why the accounts cannot have these `balances`, in any order.
    pub(super) fn discrepancy(&self, balances: &[i64]) -> Option<String> {
        match self.out_of_range(balances) {
            Some((account, (low, high))) if low == high => {
                Some(format!("its transfers leave account {account} with {low}"))
            }
            Some((account, (low, high))) => Some(format!(
                "its transfers leave account {account} with {low} to {high}"
            )),
            None if balances.len() != self.certain.len()
                || !self.can_try_all_outcomes()
                || self.can_reach(balances) =>
            {
                None
            }
            None => Some(format!(
                "its transfers cannot leave these, whichever of the {} with an unknown outcome took effect",
                self.uncertain.len()
            )),
        }
    }

    /// Whether some subset of the uncertain transfers leads to `balances`.
    fn can_reach(&self, balances: &[i64]) -> bool {
        let sorted = |mut balances: Vec<i128>| {
            balances.sort_unstable();
            balances
        };
        let wanted = sorted(balances.iter().copied().map(i128::from).collect());
        let mut accounts = self.certain.clone();
        // For each uncertain transfer: 1 while it is applied to `accounts`, otherwise -1.
        let mut signs = vec![-1; self.uncertain.len()];
        // In a Gray code, each combination differs from the last in one transfer.
        (0..1_u64 << signs.len()).any(|step| {
            // Step 0 gives an index out of range, and so tries the combination without any transfer.
            let changed = step.trailing_zeros() as usize;
            if let Some(sign) = signs.get_mut(changed) {
                *sign = -*sign;
                for (account, amount) in &self.uncertain[changed] {
                    *accounts.entry(*account).or_default() += *sign * amount;
                }
            }
            sorted(accounts.values().copied().collect()) == wanted
        })
    }

    /// Matches each account with one of `balances` in its possible range, and returns an account that gets none, as
    /// `(account, (lowest, highest))`. Accounts are matched in the order of their upper bounds, each with the lowest
    /// balance that fits. This greedy order finds a complete matching whenever there is one.
    fn out_of_range(&self, balances: &[i64]) -> Option<(i64, (i128, i128))> {
        let mut ranges: BTreeMap<_, _> = self
            .certain
            .iter()
            .map(|(account, balance)| (*account, (*balance, *balance)))
            .collect();
        for &(account, amount) in self.uncertain.iter().flatten() {
            let (low, high) = ranges.entry(account).or_default();
            *low += amount.min(0);
            *high += amount.max(0);
        }
        // The index keeps equal balances apart.
        let mut unmatched: BTreeSet<(i128, usize)> =
            balances.iter().copied().map(i128::from).zip(0..).collect();
        let mut accounts = Vec::from_iter(ranges);
        accounts.sort_by_key(|(_, (_, high))| *high);
        accounts.into_iter().find(|(_, (low, high))| {
            let fitting = unmatched.range((*low, 0)..=(*high, usize::MAX)).next().copied();
            fitting.and_then(|fitting| unmatched.take(&fitting)).is_none()
        })
    }
}
