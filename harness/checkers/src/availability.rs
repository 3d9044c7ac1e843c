//! Checks that the service recovers from each fault within its deadline.
//!
//! [`Timeline`] judges the requests of the load. This checker adds the evidence of the reads after the load, which can
//! show a service that stays silent or whose reads keep failing. Each outage has a [`Lapse`], which says how certain
//! it is that the deadline was missed. Only a proven lapse can be a violation; the others give the result "cannot
//! tell".

use std::collections::BTreeMap;

use tally_history::{
    Cause, CheckResult, Doubt, FINAL_READS, Lapse, Line, Promises, ReadBack, RequestRecord, Result,
    SETTLING_TIME, Timeline, Unrecovered,
};

use crate::checker::{Checker, Trial, step};
use crate::finding::{Example, Finding};
use crate::intermittent_reads::IntermittentReads;
use crate::report::{Anomaly, CheckReport, Safety};

/// The name of this checker in results and claims.
pub const AVAILABILITY: &str = CheckResult::AVAILABILITY;
// The remedies that this checker suggests when it cannot tell.
const LENGTHEN_MEASURE_PHASE: &str = "if the system only needs longer to recover, lengthen `phases.measure`";
const ALLOW_REQUESTS_AFTER_LOAD: &str = "after the load, Tally needs unused rows with `rows = \"queue\"`, a `timeout` below the deadline, and to reach each step that is not `optional`";
const STATE_DEADLINE: &str =
    "a one-way change has no deadline: expect a `time_to_recover` to require a recovery";
const DELAY_RESTART: &str =
    "move the restart beyond the deadline, to see whether the service recovers without it";
const STATE_BUDGET: &str = "check the causes of the errors; more requests before the fault can prove that they are not routine. If they are acceptable, expect a `success_rate` or a longer `time_to_recover`";
const CHECK_REFUSALS: &str =
    "a status that a check allows is no acknowledgement: find out why the service refuses every write";
const LOG_IN: &str = "find out why the service denies access after the fault; if the load sends credentials, they have to outlast it or come from a `login`";
const ADD_READS: &str = "add a load or a step that reads, to see whether reads recover by the deadline";
const CHECK_PATH: &str = "check whether the service is down, or Tally's way to it: a driver has to reconnect";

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
        (contract.has_coverage || promises.is_some()) && faults.len() >= contract.planned_faults;
    let has_promises = promises.is_some();
    let promises = promises.unwrap_or(Promises::UNSTATED);
    let stated_budgets = promises.loads.iter().filter_map(|load| load.error_budget);
    let error_budget = stated_budgets.fold(0.0, f64::max);
    Ok(Box::new(Availability {
        applies: needs_recovery && is_record_complete,
        has_promises,
        deadline: promises.recovery.or(contract.outage_limit),
        timeline: Timeline::new(contract.clone(), promises),
        faults,
        last: LatestEvents::default(),
        has_unexcused_error: false,
        unreadable: None,
        intermittent_reads: IntermittentReads::default(),
        error_budget,
    }))
}

#[derive(Debug)]
struct Availability {
    /// Whether the trial has faults or checks data, and its record is complete enough to judge a recovery.
    applies: bool,
    /// Whether the trial has a `promises.json`, which older trials lack.
    has_promises: bool,
    /// The nanoseconds that the service may take to recover after a fault has ended.
    deadline: Option<u64>,
    timeline: Timeline,
    faults: Vec<tally_history::FaultRecord>,
    last: LatestEvents,
    /// Whether a request failed otherwise than by a timeout, at a time that no fault excuses.
    has_unexcused_error: bool,
    /// The first read-back that was given up for server errors, beyond the deadline.
    unreadable: Option<ReadBack>,
    intermittent_reads: IntermittentReads,
    /// The largest share of any load's requests that may fail.
    error_budget: f64,
}

/// The latest times at which things happened, in nanoseconds.
#[derive(Debug, Default)]
struct LatestEvents {
    /// The arrival of a response from a working service.
    served_at: Option<u64>,
    /// The sending of a request that was not served. A timeout says nothing about any later time.
    unserved_sent_at: u64,
    /// Like `unserved_sent_at`, but without the requests whose connection was refused.
    unrefused_sent_at: u64,
    /// By load: the due time and the id of the last request that was not served.
    failure_by_load: BTreeMap<u16, (u64, u64)>,
    /// By load: the due time of the last request that got a 401 or 403.
    denial_by_load: BTreeMap<u16, u64>,
}

impl LatestEvents {
    /// `outage` is why the request was not served, or none if it was.
    fn record_attempt(&mut self, outage: Option<Cause>, sent: u64, end: u64) {
        match outage {
            None => self.served_at = self.served_at.max(Some(end)),
            Some(Cause::Refused) => self.unserved_sent_at = self.unserved_sent_at.max(sent),
            Some(_) => {
                self.unserved_sent_at = self.unserved_sent_at.max(sent);
                self.unrefused_sent_at = self.unrefused_sent_at.max(sent);
            }
        }
    }

    fn record_request(&mut self, RequestRecord { done, .. }: &RequestRecord) {
        let outage = done.outage_cause();
        let gave_up_in_outage = done.timing.gave_up.filter(|_| outage.is_some());
        let end = done.timing.done.or(gave_up_in_outage);
        if let Some((sent, end)) = done.timing.sent.zip(end)
            && !done.elsewhere
        {
            self.record_attempt(outage, sent, end);
        }
    }
}

/// An outage in words.
struct Outage {
    lapse: Lapse,
    text: String,
    /// What to do if it is not proven.
    remedy: &'static str,
    has_ended: bool,
    /// Nanoseconds since the end of its fault.
    lasted: u64,
    /// The id of a request that shows it.
    request: Option<u64>,
}

fn format_seconds(nanos: u64) -> String {
    format!("{:.1} s", nanos as f64 / 1e9)
}

impl Availability {
    /// Whether `at` lies between the planned start of a fault and its recovery deadline. As in the timeline, only
    /// faults that took effect count.
    fn is_excused(&self, at: u64) -> bool {
        let mut effective = self.faults.iter().filter(|fault| fault.effective.is_some());
        effective.any(|fault| {
            let is_within_deadline = match (fault.end(), self.deadline) {
                (Some(end), Some(deadline)) => at <= end.saturating_add(deadline),
                _ => true,
            };
            fault.planned <= at && is_within_deadline
        })
    }

    fn last_effective_fault(&self) -> Option<&tally_history::FaultRecord> {
        let effective = self.faults.iter().filter(|fault| fault.effective.is_some());
        effective.max_by_key(|fault| fault.end())
    }

    /// For how many nanoseconds the machine would have had to stall to explain that `outage` missed the deadline.
    fn stall_overrun(&self, outage: &Outage) -> u64 {
        let overrun = outage.lasted.saturating_sub(self.deadline.unwrap_or(0));
        if outage.has_ended {
            overrun
        } else {
            // Tally stops soon after the deadline, so the observed overrun understates an outage that has not ended.
            overrun.max(outage.lasted / 2)
        }
    }

    /// The outage if nothing at all was served any more, not even a read after the load.
    fn total_outage(&self) -> Option<Outage> {
        // A fault that never ended excuses the silence, so there is then no outage.
        let last_fault_end = self
            .faults
            .iter()
            .try_fold(0, |end, fault| Some(fault.end()?.max(end)))?;
        let last_served_at = self.last.served_at?;
        let silent_since = self
            .timeline
            .first_failure_after(last_served_at)?
            .max(last_fault_end);
        let tried_for_ns = self
            .last
            .unserved_sent_at
            .checked_sub(silent_since)
            .filter(|tried_for_ns| *tried_for_ns >= SETTLING_TIME)?;

        let is_late = self.deadline.is_some_and(|deadline| {
            self.last.unrefused_sent_at >= last_served_at.max(last_fault_end).saturating_add(deadline)
        });
        Some(Outage {
            lapse: if is_late { Lapse::Proven } else { Lapse::Unobserved },
            remedy: CHECK_PATH,
            text: format!(
                "nothing was served from {} into the trial on, though Tally tried for {} without a fault",
                format_seconds(last_served_at),
                format_seconds(tried_for_ns)
            ),
            has_ended: false,
            lasted: tried_for_ns,
            request: self.last.failure_by_load.values().max().map(|(_, id)| *id),
        })
    }

    /// The outage if a read-back that worked before the faults only gets server errors since.
    fn failing_reads(&self) -> Option<Outage> {
        let read = self.unreadable.as_ref()?;
        let fault = self.last_effective_fault()?;
        let lasted = read.at.saturating_sub(fault.end()?);
        let transcript = read.transcript.as_ref()?;
        Some(Outage {
            lapse: Lapse::Proven,
            text: format!(
                "read-backs still got server errors {} after `{}` had ended, beyond the deadline of {}: {} -> {}",
                format_seconds(lasted),
                fault.name,
                format_seconds(self.deadline?),
                transcript.request,
                transcript.response
            ),
            remedy: CHECK_PATH,
            has_ended: false,
            lasted,
            request: Some(read.n),
        })
    }

    /// The outage if every write could be read in the end, but only among server errors that were not seen to end.
    fn partly_failing_reads(&self) -> Option<Outage> {
        let (errors, reads) = self.intermittent_reads.unrecovered(self.error_budget)?;
        let fault = self.last_effective_fault()?;
        Some(Outage {
            lapse: Lapse::Suspected,
            text: format!(
                "{errors} of {reads} read-backs after `{}` got server errors, which were not seen to end",
                fault.name
            ),
            remedy: ADD_READS,
            has_ended: false,
            lasted: self.last.served_at?.saturating_sub(fault.end()?),
            request: None,
        })
    }

    /// The outage that the requests of the load show. `has_overtime` says that Tally kept sending after the planned
    /// end of the load while an outage lasted.
    fn outage_under_load(&self, has_overtime: bool) -> Option<Outage> {
        let Unrecovered {
            lapse,
            load,
            lane,
            fault,
            lasted,
            failed,
            served,
            is_declining,
            has_ended,
        } = self.timeline.unrecovered(&self.faults)?;
        // Trials that are older than `promises.json` passed if their load ended this soon, and keep their verdicts.
        if !self.has_promises && lapse == Lapse::Unobserved && lasted < SETTLING_TIME {
            return None;
        }

        let failure = self.last.failure_by_load.get(&load);
        let last_denial_due = self.last.denial_by_load.get(&load).copied();
        let last_failure_due = failure.map(|(due, _)| *due);
        // `None` is less than any time, so a denial without any failure counts too.
        let is_denied = last_denial_due > last_failure_due;
        let symptom = if is_declining {
            "acknowledged no write".to_owned()
        } else if served == 0 {
            "served no request".to_owned()
        } else {
            format!("failed {failed} of {} requests", failed + served)
        };
        let outage = format!(
            "{lane} {symptom} in the {} after `{fault}` had ended",
            format_seconds(lasted)
        );

        let (text, remedy) = match lapse {
            Lapse::Unobserved => {
                let remedy = match self.deadline {
                    None => STATE_DEADLINE,
                    Some(_) if has_overtime => ALLOW_REQUESTS_AFTER_LOAD,
                    Some(_) => LENGTHEN_MEASURE_PHASE,
                };
                let text = format!("no request shows that {lane} recovered from `{fault}` in time");
                (text, remedy)
            }
            Lapse::EndedByRestart => (
                format!("{outage}, and served again only after a later restart"),
                DELAY_RESTART,
            ),
            Lapse::Suspected | Lapse::Proven => {
                let remedy = if is_denied {
                    LOG_IN
                } else if is_declining {
                    CHECK_REFUSALS
                } else if lapse == Lapse::Proven {
                    CHECK_PATH
                } else {
                    STATE_BUDGET
                };
                let deadline = format_seconds(self.deadline?);
                (format!("{outage}, beyond the deadline of {deadline}"), remedy)
            }
        };
        Some(Outage {
            lapse,
            text,
            remedy,
            has_ended,
            lasted,
            request: failure.map(|(_, id)| *id),
        })
    }
}

impl Checker for Availability {
    fn observe(&mut self, line: Line<'_>) {
        if !self.applies {
            return;
        }
        self.timeline.add(line);

        match line {
            Line::Request(record @ RequestRecord { op, done }) => {
                self.last.record_request(record);
                if let Some(cause) = done.outage_cause() {
                    let ended = done.timing.done.or(done.timing.gave_up).unwrap_or(op.intended);
                    if cause != Cause::Timeout && !self.has_unexcused_error {
                        self.has_unexcused_error = !self.is_excused(ended);
                    }

                    let last = self.last.failure_by_load.entry(op.load).or_default();
                    *last = (op.intended, op.id).max(*last);
                } else if done.is_denial() {
                    let last = self.last.denial_by_load.entry(op.load).or_default();
                    *last = op.intended.max(*last);
                }
            }
            Line::ReadBack(read) => {
                let sent = read.sent.unwrap_or(read.at);
                self.last.record_attempt(read.outage, sent, read.at);
                self.intermittent_reads.add(read);
                if read.unreadable && !self.is_excused(sent) {
                    self.has_unexcused_error = true;
                    if self.unreadable.as_ref().is_none_or(|first| read.at < first.at) {
                        self.unreadable = Some(read.clone());
                    }
                }
            }
            Line::Extra(_) | Line::Plugin(_) => {}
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
            self.last.record_request(record);
        }
        for (load, budget) in self.timeline.measured_budgets(&self.faults) {
            let millionths = (budget * 1e6) as u32;
            report.error_budgets.insert(load, millionths);
            self.error_budget = self.error_budget.max(budget);
        }

        let has_overtime = !trial.contract.loads.is_empty();
        // The most certain outage is reported. In a tie, the later entry wins.
        let outages = [
            self.partly_failing_reads(),
            self.failing_reads(),
            self.total_outage(),
            self.outage_under_load(has_overtime),
        ];
        let Some(outage) = outages.into_iter().flatten().max_by_key(|outage| outage.lapse) else {
            report.has_recovered =
                !self.faults.is_empty() && self.faults.iter().all(|fault| fault.recovered.is_some());
            return Ok(None);
        };
        // A contract has no `outage_limit` if Tally's own path to the service may be the cause of an outage. A plug-in
        // has no contract, and reaches its system directly.
        let is_direct = trial.contract.outage_limit.is_some() || !trial.contract.has_coverage;
        if outage.lapse == Lapse::Proven && is_direct {
            if !self.has_unexcused_error {
                report.stall_overrun = Some(self.stall_overrun(&outage));
            }
            report.anomalies.push(outage_anomaly(outage, trial)?);
            return Ok(Some(CheckResult::new(
                AVAILABILITY,
                &[],
                report.requests,
                true,
                None,
            )));
        }
        let doubt = Doubt::new(outage.text, outage.remedy);
        Ok(Some(CheckResult::new(
            AVAILABILITY,
            &[],
            report.requests,
            false,
            Some(doubt),
        )))
    }
}

fn outage_anomaly(outage: Outage, trial: &Trial<'_>) -> Result<Anomaly> {
    let records = trial
        .fetch(&outage.request.into_iter().collect())?
        .into_values()
        .filter_map(|lines| lines.record);
    let evidence = records
        .map(|record| step("request", &record.op, &record.done))
        .collect();
    let finding = Finding {
        count: 1,
        examples: vec![Example::new(outage.request.unwrap_or(0), outage.text, evidence)],
    };

    Ok(Anomaly {
        phrase: "outage beyond the deadline".to_owned(),
        ..Anomaly::new("outage", Safety::Broken, finding)
    })
}
