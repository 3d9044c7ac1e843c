//! The report on a history that was checked from a file.

use serde::Serialize;
use tally_history::{CheckResult, FaultRecord, Step};

use crate::chart::{self, Clock};
use crate::document::{Detail, Document};
use crate::run_report::Violation;
use crate::service::validity_badge;
use crate::unit;

/// The result of `tally check --model` for one file.
#[derive(Debug, Serialize)]
pub struct CheckedHistory {
    /// Its name.
    pub file: String,
    /// The verdict and the counts.
    #[serde(flatten)]
    pub result: CheckResult,
    /// The first violations of each kind.
    pub violations: Vec<Violation>,
    /// What the times of their operations are.
    pub clock: Clock,
    /// The faults that the history records (in Jepsen's terms, the events of the nemesis).
    #[serde(skip)]
    pub faults: Vec<FaultRecord>,
}

impl CheckedHistory {
    /// Writes the report.
    pub fn write(&self, doc: &mut Document) {
        let result = &self.result;
        let badge = validity_badge(result.validity);
        let examined = format!(
            "{}, {} operations examined{}",
            result.checker,
            unit::count(result.examined),
            result.anomalies_in_words()
        );
        if doc.shows(Detail::Full) {
            doc.title(&self.file);
            doc.lead(badge.then(examined));
        } else {
            doc.lines([badge.then(format!("{}: {examined}", self.file))]);
        }
        doc.warnings(
            result
                .doubt
                .iter()
                .map(|doubt| format!("{}; {}", doubt.cause, doubt.remedy)),
        );
        let max_violations = doc.limit(3, doc.chart_limit(24));
        for violation in self.violations.iter().take(max_violations) {
            doc.section(Detail::Summary, &violation.kind, |doc| {
                doc.paragraph(&violation.detail);
                let has_chart = doc.chart(|| chart::violation(violation, &self.faults, self.clock));
                if !has_chart {
                    doc.lines(
                        violation
                            .evidence
                            .iter()
                            .filter_map(|step| self.describe_step(step)),
                    );
                }
            });
        }
    }

    fn describe_step(&self, step: &Step) -> Option<String> {
        let model = step.model.as_ref()?;
        let from = self.clock.show(step.sent?);
        let to = step
            .done
            .map_or_else(|| "the end".to_owned(), |done| self.clock.show(done));
        Some(format!(
            "{}, client {}, {from} to {to}: {}",
            step.name(),
            model.client?,
            model.summary
        ))
    }
}
