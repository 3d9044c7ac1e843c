//! Checks that every interrupted write is either complete or absent.
//!
//! If a check has `atomic`, Tally reads such writes back. Finding a part of the write, or two copies of it, is a
//! violation.

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{
    Cause, CheckResult, Coverage, Doubt, FaultRecord, Found, Line, Metric, Result, TrialTime,
};

use crate::checker::{Checker, Trial};
use crate::durability::steps;
use crate::finding::{EXAMPLES, Example, Finding};
use crate::report::CheckReport;

#[derive(Debug, Default)]
pub(crate) struct Atomicity {
    /// The ids of the writes, by what was found.
    writes: BTreeMap<Found, BTreeSet<u64>>,
    /// The id of each request whose connection was reset, and when it was sent.
    resets: Vec<(u64, TrialTime)>,
}

/// Whether a fault had ended a process at that time. A relay or a proxy then resets writes that reach no service.
fn is_down(faults: &[FaultRecord], at: TrialTime) -> bool {
    faults.iter().any(|fault| {
        fault.recorded_kind().ends_process()
            && fault.effective.as_ref().is_some_and(|effect| effect.at < at)
            && fault.healed.as_ref().is_none_or(|healed| at < healed.at)
    })
}

impl Checker for Atomicity {
    fn observe(&mut self, line: Line<'_>) {
        match line {
            Line::ReadBack(read) if read.interrupted => {
                self.writes.entry(read.found).or_default().insert(read.n);
            }
            Line::Request(record) if record.done.cause == Some(Cause::Reset) => {
                if let Some(sent) = record.done.timing.sent {
                    self.resets.push((record.op.id, sent));
                }
            }
            _ => {}
        }
    }

    fn finish(
        mut self: Box<Self>,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> Result<Option<CheckResult>> {
        let mut checks = trial.contract.loads.iter().flat_map(|load| &load.read_backs);
        if !checks.any(|check| check.atomic) {
            return Ok(None);
        }

        self.discard_undelivered_writes(&trial.faults);

        let partial = self.finding(Found::Changed, trial)?;
        let doubled = self.finding(Found::Doubled, trial)?;
        let violated = partial.count + doubled.count > 0;
        report.wrong.absorb(partial);
        report.duplicated.absorb(doubled);

        let unread = self.finding(Found::Unknown, trial)?;
        let doubt = unread.examples.first().map(|first| {
            Doubt::new(
                format!("request {} could not be read back: {}", first.n, first.detail),
                "read back so that a missing item always gets the same reply",
            )
        });
        let conclusively_read: BTreeSet<_> = self
            .writes
            .iter()
            .filter(|(found, _)| **found != Found::Unknown)
            .flat_map(|(_, ids)| ids)
            .collect();
        let examined = conclusively_read.len() as u64;
        let metrics = [Metric::Wrong, Metric::Duplicated];
        if examined > 0 || doubt.is_some() {
            let coverage = [("complete", Found::Kept), ("absent", Found::Gone)].map(|(name, found)| {
                Coverage::optional(name, self.writes.get(&found).map_or(0, BTreeSet::len) as u64)
            });
            let result = CheckResult::new(CheckResult::ATOMICITY, &metrics, examined, violated, doubt);
            return Ok(Some(result.covering(coverage.into())));
        }

        let remedy =
            "strike while a write is in progress: raise the rate, or give a power loss `on = \"sync\"`";
        let doubt = Doubt::new(
            "`atomic` was not tested, because no interrupted write was read back",
            remedy,
        );
        let result = CheckResult::new(CheckResult::ATOMICITY, &metrics, 0, false, Some(doubt));
        Ok(Some(result.covering(vec![Coverage::required(
            "interrupted writes",
            0,
            remedy,
        )])))
    }
}

impl Atomicity {
    /// Forgets the absent writes that were reset while the service was down. They never reached it, so they test nothing.
    fn discard_undelivered_writes(&mut self, faults: &[FaultRecord]) {
        let Some(absent) = self.writes.get_mut(&Found::Gone) else {
            return;
        };
        for (id, sent) in &self.resets {
            if is_down(faults, *sent) {
                absent.remove(id);
            }
        }
    }

    /// Counts the writes whose read-back had the result `found`, and explains the first of them.
    fn finding(&self, found: Found, trial: &Trial<'_>) -> Result<Finding> {
        let Some(ids) = self.writes.get(&found) else {
            return Ok(Finding::default());
        };
        let cited = trial.fetch(&ids.iter().copied().take(EXAMPLES).collect())?;
        let examples = cited.iter().filter_map(|(id, lines)| {
            let read = lines.read_backs.iter().find(|read| read.found == found)?;
            let detail = format!(
                "{}; it was not acknowledged, and must be complete or absent",
                read.detail
            );
            Some(Example::new(*id, detail, steps(lines, &[read], trial)))
        });
        Ok(Finding {
            count: ids.len() as u64,
            examples: examples.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tally_history::Effect;

    use super::*;

    #[test]
    fn only_a_write_that_was_sent_to_a_dead_process_is_discounted() {
        for (kind, sent, expected) in [
            ("kill", 9, false),
            ("kill", 15, true),
            ("kill", 21, false),
            ("reset", 15, false),
        ] {
            let mut fault = FaultRecord::planned("f", kind, "store", TrialTime(10), Duration::from_nanos(10));
            [fault.effective, fault.healed] = [10, 20].map(TrialTime).map(|at| {
                let evidence = String::new();
                Some(Effect { at, evidence })
            });
            assert_eq!(
                is_down(&[fault], TrialTime(sent)),
                expected,
                "{kind}, sent at {sent}"
            );
        }
    }
}
