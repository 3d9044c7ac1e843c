//! Keeps a stored trial from passing unchecked, if an earlier release recorded it with `reads` and `writes`.
//!
//! Those keys declared how each request accessed a key of a register. Tally no longer judges that, and the trial
//! may have been unsafe.

use tally_history::{CheckResult, Doubt, Line, Metric, Result};

use crate::checker::{Checker, Trial};
use crate::report::CheckReport;

#[derive(Debug, Default)]
pub(crate) struct Accesses {
    has_any: bool,
}

impl Checker for Accesses {
    fn observe(&mut self, line: Line<'_>) {
        if let Line::Request(record) = line {
            self.has_any |= record.op.register.is_some();
        }
    }

    fn finish(self: Box<Self>, trial: &Trial<'_>, _: &mut CheckReport) -> Result<Option<CheckResult>> {
        if !self.has_any && trial.contract.loads.iter().all(|load| !load.reads_keys) {
            return Ok(None);
        }
        let doubt = Doubt::new(
            "the run has loads with `reads` or `writes`, which Tally no longer checks",
            "`tally report` shows its stored verdict; to test the service again, use `model = \"register\"`",
        );
        let metrics = [Metric::Wrong, Metric::Conflicting];
        Ok(Some(CheckResult::new(
            "register",
            &metrics,
            0,
            false,
            Some(doubt),
        )))
    }
}
