//! Counts what a search has tried. A fault counts only if it took effect in a run that could be checked.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use tally_history::{FaultRecord, TrialTime};

use super::allowed::POWER_LOSS;
use super::case::Case;
use super::runner::Run;
use super::sites::SiteCoverage;

type Counts = BTreeMap<String, u64>;

/// The summary that `tally hunt` prints, and the `coverage` of its JSON document.
#[derive(Debug, Default, Serialize)]
pub(super) struct Coverage {
    /// How many cases were drawn, including invalid ones. A later search continues with the next seed.
    #[serde(skip)]
    pub(super) seeds_used: u32,
    pub(super) runs: u64,
    /// The runs that could have shown a violation.
    pub(super) checked: u64,
    /// The confirmed faults, by kind.
    pub(super) faults: Counts,
    /// Faults whose effect or end was not confirmed.
    unconfirmed: u64,
    /// The last of them, with the reason.
    #[serde(skip)]
    last_unconfirmed: String,
    /// The faults of the file that took effect in no checked run, each with the last reason.
    pub(super) untested: BTreeMap<String, String>,
    /// The disk errors after which the next fault came before the service had recovered, by kind and site.
    recovery_not_seen: Counts,
    /// How often each target was hit.
    victims: Counts,
    /// The faults that hit a node which had just taken up its role.
    successors: Counts,
    /// Power losses, by the state in which they left the disk and by their trigger.
    crash_states: Counts,
    /// Operations, by checker.
    examined: Counts,
    /// Why the last unchecked run could not be checked.
    doubt: Option<String>,
    /// For each program, which of its sites were hit by a fault.
    pub(super) sites: Vec<SiteCoverage>,
    /// Why no site could be observed.
    pub(super) unobserved: Option<String>,
    /// The kinds of fault that apply to the target, and that the file lacks.
    pub(super) omitted: Vec<&'static str>,
}

fn add_count(counts: &mut Counts, name: &str, count: u64) {
    *counts.entry(name.to_owned()).or_default() += count;
}

/// Whether the outage of `fault` lasted until a later fault, whose restart may be what ended it.
pub(super) fn outlasts_next(fault: &FaultRecord, all: &[FaultRecord]) -> bool {
    let later = all.iter().filter(|other| other.planned >= fault.planned_end());
    let next_fault_at = later.filter_map(|other| Some(other.effective.as_ref()?.at)).min();
    let recovered = fault
        .recovered
        .as_ref()
        .map_or(TrialTime::NEVER, |recovered| recovered.at);
    next_fault_at.is_some_and(|next_fault_at| next_fault_at < recovered)
}

impl Coverage {
    pub(super) fn of(original: &Case) -> Self {
        let names = original.faults.iter().map(|fault| fault.origin().to_owned());
        Self {
            untested: names
                .map(|name| (name, "no run with it could be checked".to_owned()))
                .collect(),
            ..Self::default()
        }
    }

    pub(super) fn add_unchecked(&mut self, why: &str) {
        self.runs += 1;
        self.doubt = Some(why.to_owned());
    }

    pub(super) fn add(&mut self, case: &Case, run: &Run) {
        if let Some(doubt) = &run.doubt {
            return self.add_unchecked(doubt);
        }

        self.runs += 1;
        self.checked += 1;
        for result in run
            .trial
            .correctness
            .iter()
            .flat_map(|correctness| &correctness.checkers)
        {
            add_count(&mut self.examined, &result.checker, result.examined);
        }

        for fault in &case.faults {
            let record = run.trial.faults.iter().find(|record| record.name == fault.name);
            let problem = record.and_then(|record| record.problem.as_deref());
            let record = record.filter(|record| record.effective.is_some());
            if record.is_some() {
                self.untested.remove(fault.origin());
            } else if let Some(reason) = self.untested.get_mut(fault.origin()) {
                problem.unwrap_or("it was not injected").clone_into(reason);
            }

            // A fault that never healed counts only if the run failed, as when the service did not come back.
            let Some(record) = record.filter(|record| record.healed.is_some() || run.finding.is_some())
            else {
                self.unconfirmed += 1;
                self.last_unconfirmed = format!(
                    "`{}`: {}",
                    fault.origin(),
                    problem.unwrap_or("it was not injected")
                );
                continue;
            };

            let kind = fault.kind();
            add_count(&mut self.faults, kind, 1);
            if fault.is_disk_error() && outlasts_next(record, &run.trial.faults) {
                let words = ["kind", "on", "file"]
                    .into_iter()
                    .filter_map(|key| fault.text_of(key));
                add_count(
                    &mut self.recovery_not_seen,
                    &words.collect::<Vec<_>>().join(" "),
                    1,
                );
            }
            if fault.successor_within().is_some() {
                add_count(&mut self.successors, kind, 1);
            }

            for victim in record.targets_except_callers() {
                add_count(&mut self.victims, victim, 1);
            }

            if kind == POWER_LOSS {
                add_count(
                    &mut self.crash_states,
                    fault.text_of("state").unwrap_or("synced"),
                    1,
                );
                // `names = "kept"` and `during = "load"` are the defaults, so they are not listed.
                for key in ["names", "on", "during"] {
                    if let Some(value) = fault
                        .text_of(key)
                        .filter(|value| !["kept", "load"].contains(value))
                    {
                        add_count(&mut self.crash_states, &format!("{key} {value}"), 1);
                    }
                }
            }
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "searched {} run(s)", self.runs)?;
        let rows = [
            ("faults", &self.faults),
            ("victims", &self.victims),
            ("on a new leader", &self.successors),
            ("crash states", &self.crash_states),
            ("operations checked", &self.examined),
            ("recovery not seen", &self.recovery_not_seen),
        ];
        for (label, counts) in rows.into_iter().filter(|(_, counts)| !counts.is_empty()) {
            let counts: Vec<String> = counts
                .iter()
                .map(|(name, count)| format!("{name}: {count}"))
                .collect();
            write!(f, "\n  {label:<20}{}", counts.join(", "))?;
        }

        if !self.recovery_not_seen.is_empty() {
            write!(
                f,
                "\n  the next fault came first; to see whether the service needs a restart, run such an error alone"
            )?;
        }
        if self.checked > 0 && self.examined.is_empty() {
            write!(
                f,
                "\n  the file has no check and no model, so only crashes could be found"
            )?;
        }

        if self.unconfirmed > 0 {
            write!(
                f,
                "\n  {} more fault(s) were not confirmed; the last: {}",
                self.unconfirmed, self.last_unconfirmed
            )?;
        }
        if self.checked > 0 {
            for (name, reason) in &self.untested {
                write!(f, "\n  `{name}` was not tested: {reason}")?;
            }
        }
        if let Some(doubt) = &self.doubt {
            write!(
                f,
                "\n  {} run(s) could not be checked; the last: {doubt}",
                self.runs - self.checked
            )?;
        }

        if !self.omitted.is_empty() {
            write!(f, "\n  {:<20}{}", "not in the file", self.omitted.join(", "))?;
        }
        if let Some(why) = &self.unobserved {
            write!(f, "\n  no fault was aimed at a disk call: {why}")?;
        }
        self.sites.iter().try_for_each(|sites| write!(f, "\n{sites}"))
    }
}
