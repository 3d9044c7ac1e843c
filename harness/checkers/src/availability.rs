//! Checks that each outage ends by its deadline.
//!
//! [`Timeline`] finds and judges the outages. This checker turns the worst into a result, with evidence or a remedy.
//! Only a proven [`Lapse`] can be a violation; the others give the result "cannot tell".

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_history::{
    Cause, CheckResult, Doubt, FINAL_READS, FaultRecord, JudgedOutage, Lapse, Line, OutageSign, Promises,
    RequestRecord, Result, Timeline, TrialTime,
};

use crate::checker::{Checker, Trial, step};
use crate::finding::{Example, Finding};
use crate::report::{Anomaly, CheckReport, Safety};

/// The name of this checker in results and claims.
pub const AVAILABILITY: &str = CheckResult::AVAILABILITY;
// The remedies that this checker suggests when it cannot tell.
const LENGTHEN_MEASURE_PHASE: &str = "if the system only needs longer to recover, lengthen `phases.measure`";
const ALLOW_REQUESTS_AFTER_LOAD: &str = "after the load, Tally needs unused rows with `rows = \"queue\"`, a `timeout` below the deadline, and to reach each step that is not `optional`";
const MOVE_FAULT: &str = "every load had ended before that fault: start it earlier, or lengthen a load";
const EXPECT_STATUS: &str = "it never succeeded: check the causes of its errors. If they are intended, expect their status with a `check`, or `success_rate >= 0%` of that load";
const STATE_DEADLINE: &str =
    "a one-way change has no deadline: expect a `time_to_recover` to require a recovery";
const DELAY_RESTART: &str =
    "move the restart beyond the deadline, to see whether the service recovers without it";
const STATE_BUDGET: &str = "check the causes of the errors. If they are acceptable, expect a `success_rate` or a longer `time_to_recover`";
const CHECK_REJECTIONS: &str = "the service rejects the requests as invalid, which may be their own fault: find out why. If it has ended their login, describe its response with `denied`; if they are meant to fail, expect a `success_rate`";
const OUTLAST_DEADLINE: &str = "check the causes of the errors; your `success_rate` can judge them if `phases.measure` lasts well beyond the deadline";
const SEPARATE_FAULTS: &str = "another fault may have prolonged the outage: move the faults apart, or expect a longer `time_to_recover`";
const SHORTEN_FAULT: &str = "if that fault takes a while to harm, end it sooner and keep it apart from others, or expect a longer `time_to_recover`";
const CHECK_REFUSALS: &str =
    "a status that a check allows is no acknowledgement: find out why the service refuses every write";
const LOG_IN: &str = "find out why the service denies access after the fault; if the load sends credentials that no `login` renews, they have to outlast it, and if logins end by themselves, set `session`";
const CHECK_CREDENTIALS: &str =
    "the service denied access before any fault too, so check the credentials, and whether it forgets logins";
const ADD_READS: &str = "add a load or a step that reads, to see whether reads recover by the deadline";
const CHECK_SERVICE: &str = "find out why the service is down";
const CHECK_PATH: &str =
    "check whether the service is down, or Tally's way to it, such as a driver or a tunnel";

pub(crate) fn new(trial: &Trial<'_>) -> Result<Box<dyn Checker>> {
    let contract = &trial.contract;
    let promises = trial.reader.promises()?;
    let checks_data = contract
        .loads
        .iter()
        .any(|load| load.model.is_some() || !load.read_backs.is_empty());
    // A plug-in's trial has no contract, and so was opened without its faults.
    let faults = if promises.is_some() {
        let (faults, _) = trial.reader.faults()?;
        faults
    } else {
        trial.faults.clone()
    };

    // Overload may be the point of a plain load test, so only its expectations judge it.
    let needs_recovery = checks_data || !faults.is_empty();
    let is_record_complete =
        (!contract.is_of_plugin() || promises.is_some()) && faults.len() >= contract.planned_faults;
    let promises = promises.unwrap_or(Promises::UNSTATED);
    Ok(Box::new(Availability {
        applies: needs_recovery && is_record_complete,
        time_allowed: promises.recovery.or(contract.outage_limit),
        has_error_budget: promises
            .loads
            .iter()
            .map(|load| load.error_budget.is_some())
            .collect(),
        timeline: Timeline::new(contract.clone(), promises),
        faults,
        last_failures: BTreeMap::new(),
        last_denials: BTreeMap::new(),
        denied_from_start: BTreeSet::new(),
        last_rejections: BTreeMap::new(),
        has_unexcused_error: false,
    }))
}

#[derive(Debug)]
struct Availability {
    /// Whether the trial has faults or checks data, and its record is complete enough to judge a recovery.
    applies: bool,
    /// How long the service may take to recover after a fault has ended.
    time_allowed: Option<Duration>,
    /// By load: whether an expectation limits its errors.
    has_error_budget: Vec<bool>,
    timeline: Timeline,
    faults: Vec<FaultRecord>,
    /// By load: the due time and the id of the last request that was not served.
    last_failures: BTreeMap<u16, (TrialTime, u64)>,
    /// By load: the due time of the last request that got a 401 or 403.
    last_denials: BTreeMap<u16, TrialTime>,
    /// The loads that were denied before the first fault, although no login had expired.
    denied_from_start: BTreeSet<u16>,
    /// By load: when the last request was due that got another client error, such as a 404.
    last_rejections: BTreeMap<u16, TrialTime>,
    /// Whether a request failed otherwise than by a timeout, at a time that no fault excuses.
    has_unexcused_error: bool,
}

impl Availability {
    /// Notes an error that no stall of the machine explains. A fault that caused no outage does not excuse it.
    fn note_error(&mut self, at: TrialTime) {
        let excuses = |fault: &FaultRecord| {
            let end = fault.end().unwrap_or(TrialTime::NEVER);
            let excused = fault.planned..=end + self.time_allowed.unwrap_or(Duration::MAX);
            excused.contains(&at) && fault.effective.is_some() && !fault.had_no_outage()
        };
        self.has_unexcused_error = self.has_unexcused_error || !self.faults.iter().any(excuses);
    }

    /// For how long the machine would have had to stall to explain that `outage` missed the deadline.
    fn stall_overrun(&self, outage: &JudgedOutage) -> Duration {
        let overrun = outage
            .lasted
            .saturating_sub(self.time_allowed.unwrap_or_default());
        if outage.has_ended {
            overrun
        } else {
            // Tally stops soon after the deadline, so the observed overrun understates an outage that has not ended.
            overrun.max(outage.lasted / 2)
        }
    }

    /// The id of a request that shows `outage`.
    fn witness(&self, outage: &JudgedOutage) -> Option<u64> {
        let failure = match outage.sign {
            OutageSign::Failures(load) | OutageSign::DeclinedWrites(load) | OutageSign::NoSuccess(load) => {
                self.last_failures.get(&load)
            }
            OutageSign::Silence | OutageSign::IntermittentReads => self.last_failures.values().max(),
            OutageSign::Unreadable(write) => return Some(write),
            OutageSign::NoLoad => None,
        };
        failure.map(|(_, id)| *id)
    }

    /// What to do about an `outage` that is no violation.
    fn remedy(&self, outage: &JudgedOutage, has_overtime: bool, is_direct: bool) -> &'static str {
        let load = match outage.sign {
            OutageSign::Failures(load) | OutageSign::DeclinedWrites(load) => load,
            OutageSign::Silence if is_direct => return CHECK_SERVICE,
            OutageSign::Silence | OutageSign::Unreadable(_) => return CHECK_PATH,
            OutageSign::IntermittentReads => return ADD_READS,
            OutageSign::NoLoad => return MOVE_FAULT,
            OutageSign::NoSuccess(_) => return EXPECT_STATUS,
        };
        // `None` is less than any time, so a denial without any failure counts too.
        let last_failure = self.last_failures.get(&load).map(|(due, _)| due);
        let is_denied = self.last_denials.get(&load) > last_failure;
        match outage.row.lapse {
            Some(Lapse::Unobserved) if self.time_allowed.is_none() => STATE_DEADLINE,
            Some(Lapse::Unobserved) if has_overtime => ALLOW_REQUESTS_AFTER_LOAD,
            Some(Lapse::Unobserved) => LENGTHEN_MEASURE_PHASE,
            Some(Lapse::EndedByRestart) => DELAY_RESTART,
            _ if is_denied && self.denied_from_start.contains(&load) => CHECK_CREDENTIALS,
            _ if is_denied => LOG_IN,
            _ if outage.sign == OutageSign::DeclinedWrites(load) => CHECK_REFUSALS,
            Some(Lapse::Proven) => CHECK_PATH,
            _ if outage.is_delayed => SHORTEN_FAULT,
            _ if outage.has_ended && outage.row.suspects.len() + outage.row.circumstances.len() > 1 => {
                SEPARATE_FAULTS
            }
            _ if self.has_error_budget.get(usize::from(load)) == Some(&true) => OUTLAST_DEADLINE,
            _ if self.last_rejections.get(&load) > last_failure => CHECK_REJECTIONS,
            _ => STATE_BUDGET,
        }
    }
}

impl Checker for Availability {
    fn observe(&mut self, line: Line<'_>) {
        if !self.applies {
            return;
        }
        self.timeline.add(line);

        match line {
            Line::Request(RequestRecord { op, done }) => {
                let due = op.intended;
                if let Some(cause) = done.outage_cause() {
                    if cause != Cause::Timeout {
                        self.note_error(done.timing.done.or(done.timing.gave_up).unwrap_or(due));
                    }
                    let last = self.last_failures.entry(op.load).or_default();
                    *last = (due, op.id).max(*last);
                } else if done.is_denial() {
                    let precedes =
                        |fault: &FaultRecord| done.timing.done.is_some_and(|at| at < fault.planned);
                    if !done.session_expired && self.faults.iter().all(precedes) {
                        self.denied_from_start.insert(op.load);
                    }
                    let last = self.last_denials.entry(op.load).or_default();
                    *last = due.max(*last);
                } else if done.cause == Some(Cause::Status) {
                    let last = self.last_rejections.entry(op.load).or_default();
                    *last = due.max(*last);
                }
            }
            Line::ReadBack(read) if read.unreadable => {
                self.note_error(read.sent.unwrap_or(read.at));
            }
            Line::ReadBack(_) | Line::Extra(_) | Line::Plugin(_) => {}
        }
    }

    fn finish(
        mut self: Box<Self>,
        trial: &Trial<'_>,
        report: &mut CheckReport,
    ) -> Result<Option<CheckResult>> {
        if !self.applies {
            return Ok(None);
        }
        let final_reads = trial.reader.document::<Vec<RequestRecord>>(FINAL_READS)?;
        for record in final_reads.iter().flatten() {
            self.timeline.add_final_read(record);
        }

        let outages = self.timeline.outages(&self.faults);
        report
            .outages
            .extend(outages.iter().map(|outage| outage.row.clone()));
        report.outages.sort_by_key(|row| row.began);
        let Some(worst) = outages.iter().find(|outage| outage.row.lapse.is_some()) else {
            report.has_recovered =
                !self.faults.is_empty() && self.faults.iter().all(|fault| fault.recovered.is_some());
            return Ok(None);
        };

        // A contract has no `outage_limit` if Tally's own path to the service may be the cause of an outage.
        let is_direct = trial.contract.outage_limit.is_some() || trial.contract.is_of_plugin();
        let text = worst.row.text.clone();
        let doubt = if worst.row.lapse == Some(Lapse::Proven) && is_direct {
            if !self.has_unexcused_error {
                report.stall_overrun = Some(self.stall_overrun(worst));
            }
            report
                .anomalies
                .push(outage_anomaly(text, self.witness(worst), trial)?);
            None
        } else {
            let has_overtime = !trial.contract.loads.is_empty();
            Some(Doubt::new(text, self.remedy(worst, has_overtime, is_direct)))
        };
        let result = CheckResult::new(AVAILABILITY, &[], report.requests, doubt.is_none(), doubt);
        Ok(Some(result))
    }
}

fn outage_anomaly(text: String, request: Option<u64>, trial: &Trial<'_>) -> Result<Anomaly> {
    let records = trial
        .fetch(&request.into_iter().collect())?
        .into_values()
        .filter_map(|lines| lines.record);
    let evidence = records
        .map(|record| step("request", &record.op, &record.done))
        .collect();
    let finding = Finding {
        count: 1,
        examples: vec![Example::new(request.unwrap_or(0), text, evidence)],
    };

    Ok(Anomaly {
        phrase: "outage beyond the deadline".to_owned(),
        ..Anomaly::new("outage", Safety::Broken, finding)
    })
}
