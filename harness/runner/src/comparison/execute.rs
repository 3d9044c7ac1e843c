//! Plays every trial of every arm and keeps the comparison's record.

use std::path::PathBuf;

use tally_config::Experiment;
use tally_history::{ArmRecord, ComparisonStart, ComparisonWriter, PlayedTrial, RunStatus};
use tally_platform_target::Target;
use tally_platform_target::deploy::Arm as Objects;

use super::arm::Arm;
use super::order::{Turn, turns};
use crate::run::{Interrupt, Settings, play, sets};
use tally_output::{Exit, Output};

/// An experiment and its arms, read and checked.
#[derive(Debug)]
pub struct Contest {
    /// The text of the file.
    pub source: String,
    /// The arms; the others are compared with the first.
    pub arms: Vec<Arm>,
    /// The experiment of every arm in every pair.
    pub experiments: Vec<Vec<Experiment>>,
}

impl Contest {
    /// The experiment of the first arm in the first pair.
    pub fn first(&self) -> Option<&Experiment> {
        self.experiments.first()?.first()
    }

    pub(super) fn pairs(&self) -> u32 {
        self.experiments.first().map_or(0, Vec::len) as u32
    }

    /// The trials in the order in which they are played.
    pub fn turns(&self) -> Vec<Turn> {
        let order = self.first().and_then(|first| first.compare.as_ref());
        let order = order.map(|compare| compare.order).unwrap_or_default();
        let seed = self.first().map_or(0, |first| first.seed);
        turns(self.arms.len(), self.pairs(), order, seed)
    }

    fn experiment(&self, turn: Turn) -> Option<&Experiment> {
        self.experiments.get(turn.arm)?.get(turn.pair as usize - 1)
    }
}

/// What was played.
#[derive(Debug)]
pub struct Contested {
    /// The worst exit code of all trials.
    pub exit: Exit,
    /// The comparison's directory; none if it could not be made.
    pub directory: Option<PathBuf>,
}

/// Plays all trials, until the user interrupts or (with `fail_fast`) one does not pass.
pub fn play_all(
    contest: &Contest,
    settings: &Settings,
    fail_fast: bool,
    interrupt: Interrupt,
    output: &Output,
) -> Contested {
    play_rest(
        create(contest, settings),
        contest,
        settings,
        fail_fast,
        interrupt,
        output,
    )
}

/// Plays the trials that the writer's record lacks.
pub(super) fn play_rest(
    writer: Result<ComparisonWriter, String>,
    contest: &Contest,
    settings: &Settings,
    fail_fast: bool,
    interrupt: Interrupt,
    output: &Output,
) -> Contested {
    let mut writer = match writer {
        Ok(writer) => writer,
        Err(problem) => {
            output.error(&problem, Some("choose another place with --runs-dir"));
            return Contested {
                exit: Exit::Environment,
                directory: None,
            };
        }
    };
    let turns = contest.turns();
    let earlier = writer.record().trials.clone();
    let mut exit = earlier.iter().map(exit_of).fold(Exit::Pass, Exit::worse);
    for (index, turn) in turns.iter().enumerate() {
        if earlier
            .iter()
            .any(|trial| (trial.arm, trial.pair) == (turn.arm, turn.pair))
        {
            continue;
        }
        let Some(experiment) = contest.experiment(*turn) else {
            continue;
        };
        let label = &contest.arms[turn.arm].label;
        output.progress().step(&format!(
            "run {} of {}: arm {label}, trial {} of {}, seed {}",
            index + 1,
            turns.len(),
            turn.pair,
            contest.pairs(),
            experiment.seed
        ));
        let settings = of_turn(contest, *turn, settings, writer.arm(turn.arm));
        let finished = play(&contest.source, experiment, &settings, interrupt, output);
        exit = exit.worse(finished.exit);
        let written = writer.played(PlayedTrial {
            arm: turn.arm,
            pair: turn.pair,
            seed: experiment.seed,
            run: finished.directory,
            exit_code: finished.exit.code(),
        });
        if let Err(error) = written {
            output.error(
                &format!("the comparison was not recorded: {error}"),
                Some("is the disk full?"),
            );
            exit = exit.worse(Exit::Environment);
            break;
        }
        if interrupt.is_set() || (fail_fast && finished.exit != Exit::Pass) {
            break;
        }
        // An arm that cannot start in the first pair would not start in later ones either.
        let is_played = finished.report.is_some_and(|report| !report.trials.is_empty());
        if turn.pair == 1 && !is_played && matches!(finished.exit, Exit::BadInput | Exit::Setup) {
            output.note(&format!(
                "arm {label} cannot be played, so the other trials are left out"
            ));
            break;
        }
    }
    let status = match exit {
        Exit::Interrupted | Exit::Terminated => RunStatus::Interrupted,
        _ => RunStatus::Complete,
    };
    if let Err(error) = writer.finish(status, exit.code()) {
        output.error(
            &format!("the comparison was not recorded: {error}"),
            Some("is the disk full?"),
        );
        exit = exit.worse(Exit::Environment);
    }
    Contested {
        exit,
        directory: Some(writer.directory().to_owned()),
    }
}

/// The verdict of a recorded trial.
pub(super) fn exit_of(trial: &PlayedTrial) -> Exit {
    let mut all = Exit::ALL.into_iter();
    all.find(|exit| exit.code() == trial.exit_code)
        .unwrap_or(Exit::Bug)
}

/// The settings of one trial: those of the comparison, with its arm's folder and, on a cluster, the objects of the arm.
fn of_turn(contest: &Contest, turn: Turn, settings: &Settings, runs_dir: PathBuf) -> Settings {
    let target = target(contest, turn, settings);
    Settings {
        runs_dir,
        changes: changes(contest, turn, settings),
        target,
        cluster: settings
            .cluster
            .as_ref()
            .filter(|_| target != Target::Sim)
            .map(|(target, _)| {
                let label = &contest.arms[turn.arm].label;
                (target.clone(), Objects::of_label(label))
            }),
        ..settings.clone()
    }
}

/// The changes for all arms, followed by those for this arm.
fn changes(contest: &Contest, turn: Turn, settings: &Settings) -> Vec<String> {
    let own = sets(&contest.arms[turn.arm].changes);
    settings.changes.iter().cloned().chain(own).collect()
}

/// Where one trial is played.
fn target(contest: &Contest, turn: Turn, settings: &Settings) -> Target {
    if contest.arms[turn.arm].is_simulated {
        Target::Sim
    } else {
        settings.target
    }
}

pub(super) fn arm_records(contest: &Contest) -> Vec<ArmRecord> {
    let mut arms: Vec<ArmRecord> = Vec::new();
    for arm in &contest.arms {
        let record = arm.record(&arms);
        arms.push(record);
    }
    arms
}

pub(super) fn create(contest: &Contest, settings: &Settings) -> Result<ComparisonWriter, String> {
    for experiment in contest.experiments.iter().filter_map(|trials| trials.first()) {
        tally_service::register_secrets(experiment, &settings.runs_dir);
    }
    let arms = arm_records(contest);
    let start = ComparisonStart {
        name: contest.first().map_or("", |first| first.name.as_str()),
        target: settings.target.name(),
        command: &settings.command,
        experiment: contest.source.as_bytes(),
        pairs: contest.pairs(),
        arms: &arms,
    };
    ComparisonWriter::create(&settings.runs_dir, start).map_err(|error| error.to_string())
}
