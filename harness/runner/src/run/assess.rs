//! Reads a finished trial, checks and judges it.

use std::path::Path;

use tally_config::{Experiment, Plan};
use tally_history::{Draw, InvalidReason, Result, Summary, TrialReader, TrialValidity};
use tally_platform_history::PlatformReader as _;
use tally_reports::TrialReport;
use tally_trial::{Crash, TrialResult};

use super::checking::check_options;
use super::conclusion::Judgement;
use super::facts::{Facts, measure};
use super::judge::{Evidence, Generator, Judged, ran_dry, verdict, warn_of_late_answers};
use super::outcome::{generator_facts, memory_lines, report_correctness};
use super::watch::Stop;
use tally_output::Exit;

/// Inconclusive, if no request of the measure phase succeeded and no expectation could be judged.
fn measured(summary: &Summary, judged: &[Judged], warnings: &mut Vec<(String, String)>) -> Exit {
    let counts = summary
        .window("always")
        .map(|window| window.counts.clone())
        .unwrap_or_default();
    if counts.answered > 0 || judged.iter().any(|one| one.held.is_some()) {
        return Exit::Pass;
    }
    if judged.is_empty() {
        let (text, remedy) = if counts.offered == 0 {
            (
                "no request was due in the measure phase, so nothing was measured",
                "lengthen the phase, or raise the rate",
            )
        } else {
            (
                "no request succeeded, so nothing was measured",
                "look at the causes of the failures, or expect them: `refused > 0`",
            )
        };
        warnings.push((text.into(), remedy.into()));
    }
    Exit::Inconclusive
}

/// Programs that exited by themselves or did not come back are failures, even if all answers are right.
fn with_crashes(crashes: Vec<Crash>, exit: Exit, warnings: &mut Vec<(String, String)>) -> Exit {
    let failed = !crashes.is_empty();
    for crash in crashes {
        // Reports cut long warnings, and a program names the cause in its last lines.
        let mut lines: Vec<&str> = crash.text.lines().collect();
        if lines.len() > 4 {
            lines.drain(1..lines.len() - 3);
        }
        let remedy = if crash.stayed_down.is_some() {
            "read its log; if it only needs longer to recover, raise `patience`"
        } else {
            "a program that ends under load is not there for the next request"
        };
        warnings.push((lines.join("\n"), remedy.into()));
    }
    if failed { exit.worse(Exit::Fail) } else { exit }
}

/// Whether the trial's times count. `is_changed` says that somebody changed the workload's autoscaler meanwhile.
fn standing(
    generator: &Generator,
    played: &TrialResult,
    summary: &Summary,
    is_changed: bool,
) -> TrialValidity {
    let flaws = [
        (!generator.valid, InvalidReason::GeneratorLate),
        (
            played.ran_dry || ran_dry(&played.lanes),
            InvalidReason::NoMoreRequests,
        ),
        (
            !played.lost.is_empty() || summary.torn,
            InvalidReason::RecordIncomplete,
        ),
        (is_changed, InvalidReason::SettingsChanged),
    ];
    TrialValidity::with(
        flaws
            .into_iter()
            .filter_map(|(is_so, flaw)| is_so.then_some(flaw)),
    )
}

/// The result of trial `number`, from its files. Writes its interval logs beside them.
///
/// # Errors
/// If its files cannot be read, or the logs not written.
pub(super) fn assess(
    checkers: &tally_checkers::Registry,
    experiment: &Experiment,
    plan: &Plan,
    number: u32,
    directory: &Path,
    played: TrialResult,
    stop: Option<Stop>,
    interrupted: bool,
) -> Result<Judgement> {
    let reader = TrialReader::at(directory);
    let mut options = check_options(plan);
    if stop.is_some() {
        // A load that was stopped did not send every planned request.
        options.planned = None;
    }
    let (mut analysis, check) = checkers.analyze(&reader, reader.faults()?.0, &options)?;
    let ended_early = interrupted || stop.is_some();
    if ended_early {
        analysis.cut_at_stop();
    }
    analysis.write_interval_logs(directory)?;
    let summary = analysis.summary(measure(plan));
    let latency_p99 = summary.window("always").map_or(0, |window| window.latency.p99);
    let generator = Generator::of(&played.lanes, latency_p99, ended_early);
    let workload = analysis.workload().cloned();
    let is_changed = workload.as_ref().is_some_and(|workload| workload.changed);
    let standing = standing(&generator, &played, &summary, is_changed);
    let facts = Facts {
        analysis: &analysis,
        summary: &summary,
        check: Some(&check),
        so_far: false,
        standing: &standing,
    };
    let mut expectations = facts.judge(experiment, plan);
    if played
        .lanes
        .iter()
        .any(|lane| lane.open && lane.report.is_crowded())
    {
        facts.excuse_latency(experiment, plan, &mut expectations);
    }
    let mut warnings = Vec::new();
    let mut exit = Exit::Pass;
    // A platform that was unhealthy before the first fault was not tested.
    let was_tested = !stop.as_ref().is_some_and(Stop::is_before_faults);
    if let Some(stop) = &stop {
        warnings.push((stop.sentence(), stop.remedy().into()));
        let judged = &mut expectations[stop.index];
        if standing.counts() {
            // The expectation that stopped the trial failed, whatever the later answers changed.
            judged.held = Some(false);
            judged.shown.clone_from(&stop.shown);
        }
        exit = match judged.held {
            Some(false) if was_tested => Exit::Fail,
            Some(false) => Exit::Setup,
            _ => Exit::Inconclusive,
        };
    }
    let evidence = Evidence {
        check: &check,
        faults: &played.faults,
        planned_faults: if was_tested { plan.faults.len() } else { 0 },
        generator: &generator,
        standing: &standing,
        lost: &played.lost,
        ended: ended_early,
    };
    let judged = if was_tested { expectations.as_slice() } else { &[] };
    let exit = exit.worse(verdict(judged, &evidence, &mut warnings));
    let exit = if ended_early {
        exit
    } else {
        exit.worse(measured(&summary, judged, &mut warnings))
    };
    let exit = with_crashes(played.crashes, exit, &mut warnings);
    warnings.extend(played.warnings);
    warn_of_late_answers(&played.lanes, &mut warnings);
    let events = reader.events()?.0;
    warnings.extend(analysis.warnings());
    let report = TrialReport {
        number,
        draw: Some(Draw {
            seed: plan.seed,
            plan: plan.fingerprint.clone(),
        }),
        void: standing,
        summary,
        samples: reader
            .series()?
            .0
            .iter()
            .map(tally_platform_history::LayerSample::of)
            .collect(),
        events,
        faults: played.faults,
        correctness: Some(report_correctness(&check)),
        autoscalers: crate::live_hpa::against_model(&reader.autoscalers()?.0),
        workload,
        generator: generator_facts(&generator),
        memory: memory_lines(played.memory),
    };
    Ok(Judgement {
        exit,
        expectations,
        report,
        check,
        warnings,
    })
}
