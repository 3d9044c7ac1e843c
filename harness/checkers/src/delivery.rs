//! Checks that listeners got the messages of their sender, once and in order, as far as that is promised.

mod rules;

use std::collections::{BTreeMap, BTreeSet};

use tally_history::{
    CheckResult, Coverage, Deliveries, Doubt, FaultRecord, Line, Listening, Metric, Result, TrialTime, Window,
};

use self::rules::{Findings, Kind, Violation};
use crate::checker::{Checker, Trial, step};
use crate::finding::{EXAMPLES, Example, Finding};
use crate::report::{Anomaly, CheckReport, Safety};

const REORDERED: &str = "reordered";

#[expect(clippy::unnecessary_wraps, reason = "it is a `NewChecker`")]
pub(crate) fn new(trial: &Trial<'_>) -> Result<Box<dyn Checker>> {
    Ok(Box::new(Delivery(Deliveries::new(&trial.contract))))
}

struct Delivery(Deliveries);

impl Checker for Delivery {
    fn observe(&mut self, line: Line<'_>) {
        if let Line::Request(record) = line {
            self.0.add(record);
        }
    }

    fn finish(
        mut self: Box<Self>,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> Result<Option<CheckResult>> {
        if self.0.messages.is_empty() {
            return Ok(None);
        }
        self.0.finish();
        let faults: Vec<Window> = trial.faults.iter().filter_map(FaultRecord::active).collect();
        let (mut examined, mut doubt, mut coverage) = (0, None, Vec::new());
        let (mut metrics, mut counts) = (Vec::new(), BTreeMap::new());
        for (index, load) in (0..).zip(&trial.contract.loads) {
            let Some(listening) = &load.listening else {
                continue;
            };
            let found = rules::examine(&self.0, index, listening, &faults);
            examined += found.delivered;
            doubt = doubt.or_else(|| doubt_about(&load.name, &found, listening));
            coverage.extend(covered(&load.name, &found, listening, !faults.is_empty()));
            metrics.extend(listening.loses_none.then_some(Metric::Lost));
            metrics.extend(listening.duplicates_none.then_some(Metric::Duplicated));

            for (kind, violations) in &found.violations {
                let finding = finding(&load.name, *kind, violations, trial)?;
                let name = match kind {
                    Kind::Lost => "lost",
                    Kind::Duplicated => "duplicated",
                    Kind::Reordered => REORDERED,
                };
                *counts.entry(name.to_owned()).or_default() += finding.count;
                match kind {
                    Kind::Lost => report.lost.absorb(finding),
                    Kind::Duplicated => report.duplicated.absorb(finding),
                    Kind::Reordered => report.anomalies.push(Anomaly {
                        phrase: "out of order".to_owned(),
                        ..Anomaly::new(REORDERED, Safety::Broken, finding)
                    }),
                }
            }
        }
        let result = CheckResult::new(
            CheckResult::DELIVERY,
            &metrics,
            examined,
            !counts.is_empty(),
            doubt,
        );
        Ok(Some(CheckResult {
            anomalies: counts,
            ..result.covering(coverage)
        }))
    }
}

/// Why the absence of violations proves nothing for the load `name`.
fn doubt_about(name: &str, found: &Findings, listening: &Listening) -> Option<Doubt> {
    let (cause, remedy) = if found.delivered == 0 {
        (
            format!("no listener of `{name}` got a message with the `{{{{ id }}}}` of a sender"),
            "check that they subscribe, and that the server passes the id on as text; `--once` shows the steps",
        )
    } else if found.deaf > 0 && listening.loses_none {
        (
            format!(
                "{} connection(s) of `{name}` got no message for longer than `listen.within` after they were opened, so nothing shows that they were subscribed",
                found.deaf
            ),
            "if their steps do subscribe, the server has lost those messages; if it subscribes so slowly, raise `within`",
        )
    } else if found.overdue > 0 && listening.loses_none {
        (
            format!(
                "{} message(s) had not reached a listener of `{name}` when its connection ended, although later ones had",
                found.overdue
            ),
            "lengthen `phases.measure`, and the time before a fault; with `listen.fifo`, such a message is lost",
        )
    } else if found.is_cut {
        (
            format!("a listener of `{name}` got more messages between two of its steps than Tally notes"),
            "shorten its `think`",
        )
    } else if found.repeats_all {
        (
            format!("every message reached `{name}` more than once, or has its id twice"),
            "unless the server duplicates all, put `{{ id }}` only once into what it passes on, or name the right kind of message in `listen.containing`",
        )
    } else {
        return None;
    };
    Some(Doubt::new(cause, remedy))
}

/// What had to happen for the promises to the load `name` to be tested.
fn covered(name: &str, found: &Findings, listening: &Listening, has_faults: bool) -> Vec<Coverage> {
    const LONGER: &str = "keep the listeners connected for longer than `listen.within`, with a step at least that often, and lengthen `phases.measure`";
    let after_faults = if has_faults { " after the faults" } else { "" };
    let mut coverage = Vec::new();
    if listening.loses_none {
        coverage.push(Coverage::required(
            format!("deliveries owed to `{name}`{after_faults}"),
            found.owed_after_faults,
            LONGER,
        ));
    } else if has_faults {
        coverage.push(Coverage::required(
            format!("deliveries to `{name}`{after_faults}"),
            found.delivered_after_faults,
            "lengthen `phases.measure`",
        ));
    }
    if !listening.loses_none && found.missed > 0 {
        let situation = format!("messages that `{name}` missed, which only `listen.delivery` forbids");
        coverage.push(Coverage::optional(situation, found.missed));
    }
    if listening.fifo {
        let remedy = "send several messages on each connection; over HTTP, leave time for each response";
        coverage.push(Coverage::required(
            format!("deliveries to `{name}` with a known order"),
            found.ordered,
            remedy,
        ));
    }
    coverage
}

/// Counts the `violations` of one kind, and explains the first of them.
fn finding(name: &str, kind: Kind, violations: &[Violation], trial: &Trial<'_>) -> Result<Finding> {
    let mut first = violations.to_vec();
    first.sort_unstable();
    first.truncate(EXAMPLES);
    let ops = |violation: &Violation| [Some(violation.op), violation.other, Some(violation.socket.into())];
    let cited = trial.fetch(&first.iter().flat_map(ops).flatten().collect::<BTreeSet<_>>())?;
    let seconds = |at: TrialTime| format!("{:.3} s", at.as_secs_f64());
    let example = |violation: &Violation| {
        let listener = format!(
            "the listener of `{name}` that connected with request {}",
            violation.socket
        );
        let [earlier, later] = violation.times.map(seconds);
        let detail = match kind {
            Kind::Lost => format!(
                "it never reached {listener}, which got other messages from {earlier} on, and was served until {later}"
            ),
            Kind::Duplicated => format!("it reached {listener} at {earlier} and again at {later}"),
            Kind::Reordered => format!(
                "it reached {listener} at {later}, after request {}, which was sent later and arrived at {earlier}",
                violation.other.unwrap_or_default()
            ),
        };
        let evidence = ["send", "send", "connect"]
            .into_iter()
            .zip(ops(violation))
            .filter_map(|(action, op)| {
                let record = cited.get(&op?)?.record.as_ref()?;
                Some(step(action, &record.op, &record.done))
            });
        Example::new(violation.op, detail, evidence.collect())
    };
    Ok(Finding {
        count: violations.len() as u64,
        examples: first.iter().map(example).collect(),
    })
}
