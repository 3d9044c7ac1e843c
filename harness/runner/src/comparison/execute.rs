//! Runs every trial of every arm and keeps the comparison's record.

use std::path::PathBuf;

use tally_base::Cause;
use tally_config::{CompareOrder, Experiment};
use tally_history::{ArmRecord, ArmTrial, ComparisonStart, ComparisonWriter, Gate, RunStatus};

use super::arm::Arm;
use super::decision::{exit_of, needs_another_pair};
use super::order::{Slot, slots};
use crate::run::{Finished, Interrupt, Settings, execute, no_place_for_runs, not_recorded, set_flags};
use tally_output::{Exit, Output};

/// An experiment and its arms, read and checked.
#[derive(Debug)]
pub struct ComparisonPlan {
    /// The text of the file.
    pub source: String,
    /// The arms; the others are compared with the first.
    pub arms: Vec<Arm>,
    /// The experiment of each trial, indexed by arm and then by pair.
    pub experiments: Vec<Vec<Experiment>>,
    /// The limits on the differences from the first arm.
    pub gates: Vec<Gate>,
    /// How many of the last pairs run only while a gate is undecided.
    pub spare_pairs: u32,
}

impl ComparisonPlan {
    /// The experiment of the first arm in the first pair.
    pub fn first_experiment(&self) -> Option<&Experiment> {
        self.experiments.first()?.first()
    }

    pub(super) fn pair_count(&self) -> u32 {
        self.experiments.first().map_or(0, Vec::len) as u32 - self.spare_pairs
    }

    /// The trials in the order in which they are run.
    pub fn slots(&self) -> Vec<Slot> {
        let compare = self.first_experiment().and_then(|first| first.compare.as_ref());
        let order = compare.map_or_default(|compare| compare.order);
        let seed = self.first_experiment().map_or(0, |first| first.seed);
        slots(self.arms.len(), self.pair_count(), order, seed)
    }

    /// The trials of the spare pairs. They run pair by pair whatever the order of the others, so that each can decide.
    fn spare_slots(&self) -> impl Iterator<Item = Slot> {
        let seed = self.first_experiment().map_or(0, |first| first.seed);
        let all = slots(
            self.arms.len(),
            self.pair_count() + self.spare_pairs,
            CompareOrder::Interleaved,
            seed,
        );
        all.into_iter().filter(|slot| slot.pair > self.pair_count())
    }

    fn experiment(&self, slot: Slot) -> Option<&Experiment> {
        // Pairs are numbered from 1.
        self.experiments.get(slot.arm)?.get(slot.pair as usize - 1)
    }
}

/// The result of running all arms.
#[derive(Debug)]
pub struct ComparisonRun {
    /// The worst exit code of all trials, except those with invalid timings that a gate has replaced.
    pub exit: Exit,
    /// The comparison's directory; none if it could not be made.
    pub directory: Option<PathBuf>,
}

/// Runs the planned trials and those that the gates need, until the user interrupts or (with `fail_fast`) one does not pass.
pub fn run_comparison(
    plan: &ComparisonPlan,
    settings: &Settings,
    fail_fast: bool,
    interrupt: Interrupt,
    output: &Output,
) -> ComparisonRun {
    run_rest(
        create_record(plan, settings),
        plan,
        settings,
        fail_fast,
        interrupt,
        output,
    )
}

/// Makes a run with an invalid `trial` inconclusive: a comparison is about timings, even if the experiment expects nothing of them.
/// Returns whether the gates leave it out instead.
fn judge_timing(finished: &mut Finished, plan: &ComparisonPlan, trial: &str, output: &Output) -> bool {
    let mut trials = finished.report.iter().flat_map(|report| &report.trials);
    if trials.all(|trial| trial.validity().is_valid()) {
        return false;
    }
    finished.exit = finished.exit.worse(Exit::Inconclusive);
    let is_spoiled = finished.exit == Exit::Inconclusive && !plan.gates.is_empty();
    output.note(&if is_spoiled {
        format!("{trial} is invalid, so the gates leave its pair out")
    } else {
        format!("{trial} is invalid, so this run cannot pass; `tally compare` judges the others")
    });
    is_spoiled
}

/// Runs the trials that the writer's record lacks.
pub(super) fn run_rest(
    writer: Result<ComparisonWriter, Cause>,
    plan: &ComparisonPlan,
    settings: &Settings,
    fail_fast: bool,
    interrupt: Interrupt,
    output: &Output,
) -> ComparisonRun {
    let mut writer = match writer {
        Ok(writer) => writer,
        Err(cause) => {
            return ComparisonRun {
                exit: output.report(no_place_for_runs(cause)),
                directory: None,
            };
        }
    };

    let planned = plan.slots();
    let recorded_trials = writer.record().trials.clone();
    let mut exit = recorded_trials.iter().map(exit_of).fold(Exit::Pass, Exit::worse);
    for (index, slot) in planned.iter().copied().chain(plan.spare_slots()).enumerate() {
        let is_spare = index >= planned.len();
        let needs_pair = || {
            needs_another_pair(
                &settings.runs_dir,
                writer.directory(),
                &plan.gates,
                plan.pair_count(),
            )
        };
        if is_spare && index % plan.arms.len() == 0 && (exit != Exit::Pass || !needs_pair()) {
            break;
        }
        if recorded_trials
            .iter()
            .any(|trial| (trial.arm, trial.pair) == (slot.arm, slot.pair))
        {
            continue;
        }

        let Some(experiment) = plan.experiment(slot) else {
            continue;
        };
        let label = &plan.arms[slot.arm].label;
        let (pair, seed) = (slot.pair, experiment.seed);
        output.progress().step(&if is_spare {
            let most = plan.pair_count() + plan.spare_pairs;
            format!("a gate needs more trials: arm {label}, trial {pair} of at most {most}, seed {seed}")
        } else {
            let (run, runs, pairs) = (index + 1, planned.len(), plan.pair_count());
            format!("run {run} of {runs}: arm {label}, trial {pair} of {pairs}, seed {seed}")
        });

        let settings = arm_settings(&plan.arms[slot.arm], settings, writer.arm_directory(slot.arm));
        let mut finished = execute(&plan.source, experiment, &settings, interrupt, output);
        let is_spoiled = judge_timing(&mut finished, plan, &format!("trial {pair} of {label}"), output);
        if !is_spoiled {
            exit = exit.worse(finished.exit);
        }

        let written = writer.add_trial(ArmTrial {
            arm: slot.arm,
            pair: slot.pair,
            seed: experiment.seed,
            run: finished.directory,
            exit_code: finished.exit.code(),
        });
        if let Err(error) = written {
            exit = exit.worse(output.report(not_recorded("the comparison was not recorded", error)));
            break;
        }

        if interrupt.is_set() || (fail_fast && finished.exit != Exit::Pass && !is_spoiled) {
            break;
        }
        // An arm that cannot start in the first pair would not start in later ones either.
        let has_run_trial = finished.report.is_some_and(|report| !report.trials.is_empty());
        if slot.pair == 1 && !has_run_trial && matches!(finished.exit, Exit::BadInput | Exit::Setup) {
            output.note(&format!(
                "arm {label} cannot run, so the remaining trials are skipped"
            ));
            break;
        }
    }

    let status = match exit {
        Exit::Interrupted | Exit::Terminated => RunStatus::Interrupted,
        _ => RunStatus::Complete,
    };
    if let Err(error) = writer.finish(status, exit.code()) {
        exit = exit.worse(output.report(not_recorded("the comparison was not recorded", error)));
    }
    ComparisonRun {
        exit,
        directory: Some(writer.directory().to_owned()),
    }
}

impl ComparisonPlan {
    /// Everything that any arm touches and that Tally did not create.
    pub fn footprint(&self, settings: &Settings) -> tally_config::Footprint {
        let mut footprint = tally_config::Footprint::default();
        for (arm, trials) in self.arms.iter().zip(&self.experiments) {
            if let Some(first) = trials.first() {
                footprint.extend(arm_settings(arm, settings, PathBuf::new()).footprint(first));
            }
        }
        footprint
    }
}

/// The settings of one trial: those of the comparison, with the folder, changes and launcher of its arm.
fn arm_settings(arm: &Arm, settings: &Settings, runs_dir: PathBuf) -> Settings {
    let plugin = settings.plugin_launcher.as_ref();
    let arm_launcher = plugin.and_then(|plugin| plugin.for_arm(&arm.label, arm.is_simulated));
    Settings {
        runs_dir,
        changes: [settings.changes.clone(), set_flags(&arm.changes)].concat(),
        agents: if arm.is_simulated { None } else { settings.agents },
        plugin_launcher: arm_launcher.or_else(|| plugin.cloned()),
        ..settings.clone()
    }
}

pub(super) fn arm_records(plan: &ComparisonPlan) -> Vec<ArmRecord> {
    let mut arms: Vec<ArmRecord> = Vec::new();
    for arm in &plan.arms {
        let record = arm.record(&arms);
        arms.push(record);
    }
    arms
}

pub(super) fn create_record(plan: &ComparisonPlan, settings: &Settings) -> Result<ComparisonWriter, Cause> {
    for experiment in plan.experiments.iter().filter_map(|trials| trials.first()) {
        settings
            .launcher(experiment)
            .register_secrets(experiment, &settings.runs_dir);
    }
    if let Some(first) = plan.first_experiment() {
        tally_load::register_unused_secrets(&plan.source, first, &settings.runs_dir);
    }
    let arms = arm_records(plan);
    let start = ComparisonStart {
        name: plan.first_experiment().map_or("", |first| first.name.as_str()),
        target: plan
            .first_experiment()
            .map_or("", |first| settings.launcher(first).location(first)),
        command: &settings.command,
        experiment: plan.source.as_bytes(),
        pairs: plan.pair_count(),
        arms: &arms,
    };
    Ok(ComparisonWriter::create(&settings.runs_dir, start)?)
}
