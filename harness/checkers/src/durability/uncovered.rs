//! The acknowledged requests whose read-backs say nothing about them, because no check can see what they do.
//!
//! An example is a step that updates a field which none of the checks compares. A miss of its read-back is no lost
//! write.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{Change, Contract, Doubt, Found, Op, Rehearsal};

use super::ledger::{Ledger, Write};

/// In a stored trial without a rehearsal, a request with one of these verbs counts as a read unless a read-back found
/// an item of it. This keeps the verdict that the trial had when it ran.
const READS_OF_OLDER_TRIALS: [&str; 3] = ["GET", "HEAD", "SELECT"];

#[derive(Debug, Default)]
pub(super) struct Uncovered {
    rehearsal: Option<Rehearsal>,
    /// Numbers the requests that may be uncovered. The key is the load and the request as written in the experiment.
    numbers: BTreeMap<(u16, String), u32>,
    /// The numbers of the requests that turned out to be writes.
    covered: BTreeSet<u32>,
}

impl Uncovered {
    pub(super) fn new(rehearsal: Option<Rehearsal>) -> Self {
        Self {
            rehearsal,
            ..Self::default()
        }
    }

    /// The number of the request that `op` is an instance of, if that may be uncovered.
    pub(super) fn assign_number(&mut self, op: &Op) -> Option<u32> {
        let may_be_uncovered = match &self.rehearsal {
            Some(rehearsal) => rehearsal.unseen_steps.contains(&(op.load, op.step?)),
            None => {
                let verb = op.function.split_whitespace().next()?;
                READS_OF_OLDER_TRIALS
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(verb))
            }
        };
        if !may_be_uncovered {
            return None;
        }
        let next_number = self.numbers.len() as u32;
        let request = (op.load, op.function.clone());
        Some(*self.numbers.entry(request).or_insert(next_number))
    }

    /// Without a rehearsal, learns from the read-backs which requests wrote.
    pub(super) fn learn_covered_requests(&mut self, ledger: &mut Ledger, contract: &Contract) {
        if self.rehearsal.is_some() || self.numbers.is_empty() {
            return;
        }
        for (write, reads) in ledger.writes_with_reads() {
            // A scenario of several steps declares its writes.
            let load = contract.loads.get(usize::from(write.load));
            let is_declared = load.is_some_and(|load| load.steps.len() > 1);
            let was_found = || {
                reads
                    .iter()
                    .any(|read| matches!(read.found, Found::Kept | Found::Doubled))
            };
            if let Some(number) = write.request_number
                && (is_declared || was_found())
            {
                self.covered.insert(number);
            }
        }
    }

    pub(super) fn contains(&self, write: Write) -> bool {
        write
            .request_number
            .is_some_and(|number| !self.covered.contains(&number))
    }

    /// How many rehearsed steps left the item as it was for every check. Whatever else they store is not read back.
    pub(super) fn idle_steps(&self) -> u64 {
        let mut is_idle = BTreeMap::new();
        for seen in self.rehearsal.iter().flat_map(|rehearsal| &rehearsal.changes) {
            *is_idle
                .entry((&seen.load, &seen.step))
                .or_insert(seen.step.is_some()) &= seen.change == Change::Unchanged;
        }
        is_idle.values().filter(|is_idle| **is_idle).count() as u64
    }

    pub(super) fn doubt(&self, contract: &Contract) -> Option<Doubt> {
        if let Some(rehearsal) = &self.rehearsal {
            return rehearsal.doubts.first().cloned();
        }

        let mut requests = self.numbers.iter();
        let ((load, request), _) = requests.find(|(_, number)| !self.covered.contains(number))?;
        let load = &contract.loads.get(usize::from(*load))?.name;
        Some(Doubt::new(
            format!("no read-back found anything that `{request}` of the load `{load}` had stored"),
            "if that request is no write, keep it in another load, and name the load that writes in `load` of the check",
        ))
    }
}
