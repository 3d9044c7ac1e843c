//! Judges a finished trial from its files: runs the checkers over its history of requests, evaluates the
//! expectations, and builds the trial's report.

use std::path::Path;

use tally_checkers::{CheckReport, Registry};
use tally_config::{Experiment, Plan};
use tally_history::{
    Analysis, Draw, InvalidReason, Result, TrialReader, TrialTime, TrialValidity, window_name,
};
use tally_output::Exit;
use tally_reports::ClaimState::{Unknown, Violated};
use tally_reports::{Attachment, Claim, ClaimSubject, ExpectationLine, Reason, TrialReport, Warning};
use tally_trial::TrialResult;

use super::checking::check_options;
use super::claims::{self, Extent};
use super::expectations::{Disturbance, Evaluator, measure_window};
use super::generator::{Generator, ran_dry};
use super::interference::excuse_interference;
use super::report_data::{expected_latency, memory_lines, report_correctness};
use super::verdict::verdict;
use super::warnings;
use super::watch::Stop;

/// What one trial has shown.
pub(super) struct Judgement {
    pub(super) claims: Vec<Claim>,
    pub(super) expectations: Vec<ExpectationLine>,
    pub(super) report: TrialReport,
    pub(super) check: CheckReport,
    pub(super) warnings: Vec<Warning>,
}

impl Judgement {
    pub(super) fn exit(&self) -> Exit {
        verdict(&self.claims)
    }

    pub(super) fn ran_to_end(&self) -> bool {
        self.claims
            .iter()
            .all(|claim| claim.state != Unknown(Reason::Stopped))
    }
}

/// The result of trial `number`, from its files. Unless Tally was killed in it, this also stores the latency interval
/// logs and, for a later check, the promises. `stop` is set if an expectation ended the trial early, and
/// `interrupted` if the user did.
///
/// # Errors
/// If its files cannot be read or written.
pub(super) fn assess(
    checkers: &Registry,
    experiment: &Experiment,
    plan: &Plan,
    number: u32,
    directory: &Path,
    result: TrialResult,
    stop: Option<Stop>,
    interrupted: bool,
) -> Result<Judgement> {
    let was_killed = result.was_killed;
    let (mut judgement, analysis) = judge(
        checkers,
        experiment,
        plan,
        number,
        directory,
        result,
        stop,
        interrupted,
    )?;
    if !was_killed {
        analysis.write_interval_logs(directory)?;
        analysis.verify()?;
    }
    judgement.report.incidents =
        super::incidents::gather(&TrialReader::at(directory), &judgement.report, &judgement.claims);
    Ok(judgement)
}

/// Like [`assess`], without the interval logs and the incidents, which no verdict depends on.
pub(super) fn judge(
    checkers: &Registry,
    experiment: &Experiment,
    plan: &Plan,
    number: u32,
    directory: &Path,
    result: TrialResult,
    stop: Option<Stop>,
    interrupted: bool,
) -> Result<(Judgement, Analysis)> {
    let reader = TrialReader::at(directory);
    if !result.was_killed {
        reader.keep_promises(&experiment.promises(plan))?;
    }
    let (analysis, check) = read_history(checkers, &reader, plan, &result, stop.as_ref(), interrupted)?;
    let summary = analysis.summary(measure_window(plan));

    let ended_early = interrupted || stop.is_some();
    // The window `always` is the measure phase.
    let latency_p99 = summary
        .window(window_name::ALWAYS)
        .map_or(0, |window| window.latency.p99);
    let generator = if result.was_killed {
        // The generator's own reports were lost, so the lags come from the history.
        Generator::with_lag(&analysis.lags(), &[], latency_p99, true)
    } else {
        Generator::of(&result.lanes, latency_p99, ended_early)
    };
    let validity = validity(&generator, &result, &analysis);
    let trial = Measured {
        evaluator: Evaluator {
            analysis: &analysis,
            summary: &summary,
            check: Some(&check),
            is_running: false,
            validity: &validity,
            disturbances: &Disturbance::all(experiment, plan, &generator, &result),
        },
        experiment,
        plan,
        check: &check,
        generator: &generator,
        result: &result,
        stop,
        ended_early,
    };

    let mut expectations = trial.expectations();
    let mut claims = trial.claims(&expectations);
    let interference = excuse_interference(&reader, &mut claims, &mut expectations)?;
    let mut warnings = trial.warnings(&claims, &expectations);
    // If the interference made the trial inconclusive, the excused claims already warn of it.
    if let Some(doubt) = interference
        && verdict(&claims) != Exit::Inconclusive
    {
        warnings.push(warnings::note((doubt.cause, doubt.remedy)));
    }
    let expected_latency = expected_latency(experiment, &expectations, &analysis);
    analysis.verify()?;

    let mut report = TrialReport {
        number,
        draw: Some(Draw {
            seed: plan.seed,
            plan: plan.fingerprint.clone(),
        }),
        void: validity,
        started: result.started,
        expected_latency,
        summary,
        samples: reader.series()?.0,
        attachment: Attachment::default(),
        faults: result.faults,
        correctness: Some(report_correctness(&check, &claims)),
        incidents: Vec::new(),
        workload: analysis.workload().cloned(),
        generator: generator.facts,
        host: result.host,
        memory: memory_lines(result.memory),
        extra: tally_history::Extra::default(),
    };
    for plugin in &crate::registry().reports {
        plugin.complete_trial(&mut report, &reader, &check.extra)?;
    }
    let judgement = Judgement {
        claims,
        expectations,
        report,
        check,
        warnings,
    };
    Ok((judgement, analysis))
}

/// Reads the history once, for both the statistics and the checkers.
fn read_history(
    checkers: &Registry,
    reader: &TrialReader,
    plan: &Plan,
    result: &TrialResult,
    stop: Option<&Stop>,
    interrupted: bool,
) -> Result<(Analysis, CheckReport)> {
    let ended_early = interrupted || stop.is_some();
    let mut options = check_options(plan);
    if ended_early {
        // A load that was stopped did not send every planned request.
        options.planned = None;
    }
    let faults = if result.was_killed {
        result.faults.clone()
    } else {
        reader.faults()?.0
    };
    let (mut analysis, mut check) = checkers.analyze(reader, faults, &options)?;

    if ended_early {
        analysis.cut_at_stop();
        check.excuse_outstanding();
    }
    analysis.set_measure_start(TrialTime(plan.measure_start()));
    if !interrupted {
        let planned_end = TrialTime(plan.measure_end());
        analysis.set_load_end(stop.map_or(planned_end, |stop| stop.at.min(planned_end)));
    }
    Ok((analysis, check))
}

/// Whether the trial's timings are those of the planned load.
fn validity(generator: &Generator, result: &TrialResult, analysis: &Analysis) -> TrialValidity {
    let has_run_out_of_requests = result.ran_dry || ran_dry(&result.lanes);
    let is_incomplete = result.was_killed || !result.lost_agents.is_empty() || analysis.is_torn();
    let has_workload_changed = analysis.workload().is_some_and(|workload| workload.changed);
    let reasons = [
        (!generator.facts.valid).then_some(InvalidReason::GeneratorLate),
        has_run_out_of_requests.then_some(InvalidReason::NoMoreRequests),
        is_incomplete.then_some(InvalidReason::RecordIncomplete),
        has_workload_changed.then_some(InvalidReason::SettingsChanged),
        (result.dropped_packets > 0).then_some(InvalidReason::PacketsDropped),
    ];
    TrialValidity::with(reasons.into_iter().flatten())
}

/// The evidence about one trial, from which its expectations, claims and warnings are derived.
struct Measured<'a> {
    evaluator: Evaluator<'a>,
    experiment: &'a Experiment,
    plan: &'a Plan,
    check: &'a CheckReport,
    generator: &'a Generator,
    result: &'a TrialResult,
    stop: Option<Stop>,
    ended_early: bool,
}

impl Measured<'_> {
    fn expectations(&self) -> Vec<ExpectationLine> {
        let mut lines = self.evaluator.judge(self.experiment, self.plan);
        // `stop.index` is valid for `lines` too. Only defaults are ever left out, and they come last.
        if let Some(stop) = &self.stop
            && let Some(line) = lines.get_mut(stop.expectation_index)
            && self.evaluator.validity.is_valid()
            && !matches!(line.reason, Reason::BusyMachine | Reason::Tunnel)
        {
            // The expectation that stopped the trial has failed, whatever later responses changed.
            line.held = Some(false);
            line.shown.clone_from(&stop.shown);
        }
        lines
    }

    fn claims(&self, expectations: &[ExpectationLine]) -> Vec<Claim> {
        let mut claims: Vec<Claim> = self.result.crashes.iter().map(claims::of_crash).collect();
        claims.extend(
            self.result
                .restarts
                .iter()
                .map(|clause| claims::of_restart(clause)),
        );
        claims.extend(self.result.starved.iter().map(claims::of_starved));
        claims.extend(
            self.result
                .lost_agents
                .iter()
                .map(|agent| claims::of_lost_agent(agent)),
        );
        claims.extend(self.checker_claims());

        // A system that was unhealthy before the first fault was not tested.
        if !self.stop.as_ref().is_some_and(Stop::is_before_faults) {
            claims.extend(expectations.iter().map(claims::of_expectation));
            claims.extend(claims::of_faults(&self.result.faults, self.plan.faults.len()));
        }
        if let Some(stop) = &self.stop {
            let is_unhealthy =
                stop.is_before_faults() && expectations[stop.expectation_index].held == Some(false);
            let state = if is_unhealthy {
                Violated(Reason::Unhealthy)
            } else {
                Unknown(Reason::Stopped)
            };
            claims.push(Claim::new(ClaimSubject::Trial, state, stop.sentence()).with_remedy(stop.remedy()));
        }

        claims.extend(self.invalidity_claims());
        if let Some(measured) = self.evaluator.summary.window(window_name::ALWAYS)
            && measured.counts.answered == 0
            && expectations.is_empty()
            && !self.ended_early
        {
            claims.push(claims::nothing_measured(measured.counts.offered));
        }
        claims
    }

    /// An unknown claim for each reason why the trial does not represent the planned load.
    fn invalidity_claims(&self) -> Vec<Claim> {
        let mut claims = Vec::new();
        for reason in self.evaluator.validity.reasons() {
            // A mere delay gets no claim of its own, since it matters only to the expectations that it can change.
            let is_delay = match reason {
                InvalidReason::GeneratorLate => self.generator.dropped == 0,
                InvalidReason::PacketsDropped => true,
                _ => false,
            };
            if !is_delay {
                claims.push(Claim::new(
                    ClaimSubject::Trial,
                    Unknown((*reason).into()),
                    reason.reason(),
                ));
            }
        }
        claims
    }

    fn checker_claims(&self) -> Vec<Claim> {
        let mut claims = claims::of_checkers(self.check, self.extent(), self.evaluator.slow_excuse());
        if self.is_explained_by_cpu_shortage() {
            claims::excuse_stall(&mut claims);
        }
        claims
    }

    /// Whether the only violation is a stall that a shortage of CPU can explain.
    fn is_explained_by_cpu_shortage(&self) -> bool {
        let Some(overrun) = claims::sole_stall_overrun(self.check) else {
            return false;
        };
        self.evaluator
            .disturbances
            .iter()
            .any(|disturbance| match *disturbance {
                Disturbance::Busy { length, may_time_out } => may_time_out && length >= overrun,
                _ => false,
            })
    }

    fn extent(&self) -> Extent {
        if self
            .evaluator
            .validity
            .reasons()
            .contains(&InvalidReason::RecordIncomplete)
        {
            Extent::Cut
        } else if self.ended_early {
            Extent::Stopped
        } else {
            Extent::Whole
        }
    }

    fn warnings(&self, claims: &[Claim], expectations: &[ExpectationLine]) -> Vec<Warning> {
        let Evaluator {
            analysis,
            summary,
            validity,
            ..
        } = self.evaluator;
        let mut collected = warnings::of_trial(claims, self.check, self.result);
        for reason in validity.reasons() {
            collected.extend(warnings::of_invalidity(
                *reason,
                self.generator,
                self.result,
                self.experiment.service().is_some(),
            ));
        }
        collected.extend(super::deposed::warning(self.experiment, summary).map(warnings::note));
        collected.extend(analysis.warnings().map(warnings::note));
        let lost = self.check.lost.count;
        collected.extend(super::unread_refusals::warning(self.experiment, lost).map(warnings::note));

        match (verdict(claims), self.result.host) {
            (Exit::Pass, _) => {
                let faults = &self.result.faults;
                collected.extend(warnings::of_unrecovered_fault(
                    faults,
                    TrialTime(self.plan.measure_end()),
                ));
                collected.extend(super::unread_content::warning(self.experiment, faults).map(warnings::note));
            }
            (Exit::Fail, Some(host)) if host.may_include_service && !host.contended.is_zero() => {
                // The other processes may have been the service itself, so the failure stands. Warn if it would have
                // been excused had they been unrelated.
                let disturbances = &[Disturbance::busy(host.contended, self.experiment, self.plan)];
                let if_unrelated = Evaluator {
                    disturbances,
                    ..self.evaluator
                }
                .judge(self.experiment, self.plan);
                let mut pairs = expectations.iter().zip(if_unrelated);
                if pairs.any(|(line, other)| line.held == Some(false) && other.reason == Reason::BusyMachine)
                {
                    collected.push(warnings::of_shared_host(host));
                }
            }
            _ => {}
        }
        collected.sort_by_key(|warning| warning.kind);
        collected
    }
}

#[cfg(test)]
mod tests {
    use tally_history::TrialWriter;

    use super::*;
    use crate::run::fixtures::{SERVICE, experiment, request};

    #[test]
    fn requests_that_an_interrupt_left_unsent_are_no_gap_in_the_record() {
        let (experiment, plan) = experiment("0s", SERVICE);
        for interrupted in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let mut writer = TrialWriter::create(root.path()).unwrap();
            writer.request(request(0, 0, 1, 2)).unwrap();
            writer.finish().unwrap();

            let result = TrialResult::default();
            let trial = assess(
                &Registry::default(),
                &experiment,
                &plan,
                1,
                root.path(),
                result,
                None,
                interrupted,
            )
            .unwrap();
            let has_gap = trial
                .warnings
                .iter()
                .any(|warning| warning.kind == Reason::RecordIncomplete);
            assert_eq!(has_gap, !interrupted);
        }
    }
}
