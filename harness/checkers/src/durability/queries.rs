//! Tells the queries that write from those that only read.
//!
//! A read-back covers every request of its loads, and some services do write on a `GET` or a `SELECT`. So such a query counts as a
//! write once one of its items has been found. Until then, a miss proves nothing.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{Contract, Doubt, Found, Op};

use super::ledger::{Ledger, Write};

const READING_VERBS: [&str; 3] = ["GET", "HEAD", "SELECT"];

/// The requests of the experiment that are read back, although their verb only reads.
#[derive(Debug, Default)]
pub(super) struct Queries {
    /// By load and request, as written in the experiment.
    numbers: BTreeMap<(u16, String), u32>,
    /// Those whose items were missed and never found.
    without_effect: BTreeSet<u32>,
}

impl Queries {
    /// The number of the query that `op` is an instance of, if it is one.
    pub(super) fn number(&mut self, op: &Op) -> Option<u32> {
        let verb = op.function.split_whitespace().next()?;
        if !READING_VERBS.iter().any(|known| known.eq_ignore_ascii_case(verb)) {
            return None;
        }

        let next = self.numbers.len() as u32;
        Some(*self.numbers.entry((op.load, op.function.clone())).or_insert(next))
    }

    /// Learns from the read-backs which queries have shown no effect.
    pub(super) fn find_effects(&mut self, ledger: &mut Ledger, contract: &Contract) {
        if self.numbers.is_empty() {
            return;
        }

        let mut missed = BTreeSet::new();
        let mut found = BTreeSet::new();
        for (write, reads) in ledger.joined() {
            // A scenario of several steps declares its writes.
            let load = contract.loads.get(usize::from(write.load));
            let is_declared = load.is_some_and(|load| load.steps.len() > 1);
            let Some(query) = write.query.filter(|_| !is_declared) else {
                continue;
            };

            for read in reads {
                match read.found {
                    Found::Kept | Found::Doubled => found.insert(query),
                    Found::Gone | Found::Changed => missed.insert(query),
                    Found::Unknown => continue,
                };
            }
        }
        self.without_effect = &missed - &found;
    }

    pub(super) fn may_only_read(&self, write: Write) -> bool {
        write
            .query
            .is_some_and(|query| self.without_effect.contains(&query))
    }

    pub(super) fn doubt(&self, contract: &Contract) -> Option<Doubt> {
        let mut queries = self.numbers.iter();
        let ((load, request), _) = queries.find(|(_, number)| self.without_effect.contains(number))?;
        let load = &contract.loads.get(usize::from(*load))?.name;

        Some(Doubt::new(
            format!("no read-back found anything that `{request}` of the load `{load}` had stored"),
            "if that request is no write, keep it in another load, and name the load that writes in `load` of the check",
        ))
    }
}
