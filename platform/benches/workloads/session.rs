//! One run of the benchmark: selects workloads, runs trials, compares and saves the results.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tally::Exit;

use crate::baseline::{BaselineStore, Trials};
use crate::estimate::required_baseline_exit;
use crate::flags::{Baseline, Flags};
use crate::metric::Metric;
use crate::print::{self, line, note};
use crate::summary;
use crate::trial::{Trial, TrialFailure, execute};
use crate::workload::{Scale, Workload};

/// Trials of `--quick`.
const QUICK: usize = 3;

/// What stays the same for every workload.
#[derive(Debug)]
pub(crate) struct Session {
    flags: Flags,
    baselines: BaselineStore,
    runs: PathBuf,
}

impl Session {
    /// Keeps everything under this target directory.
    pub(crate) fn new(flags: Flags, target: &Path) -> Self {
        Self {
            flags,
            baselines: BaselineStore::new(target),
            runs: target.join("tally-bench").join("runs"),
        }
    }

    /// Runs the workloads, then prints the summary table.
    pub(crate) fn run(&self, chosen: &[&Workload]) -> Exit {
        if let Err(problem) = std::fs::create_dir_all(&self.runs) {
            note(&format!("{}: {problem}", self.runs.display()));
            return Exit::Environment;
        }
        let missing = self.missing_baselines(chosen);
        if !missing.is_empty() {
            note(&format!(
                "{}; make it with --save-baseline, or use --baseline-lenient",
                missing.join("; ")
            ));
            return Exit::BadInput;
        }
        if self.flags.measure && !self.flags.quiet {
            note(&self.estimate(chosen));
        }

        let mut exit = Exit::Pass;
        let mut results = Vec::new();
        for (index, &workload) in chosen.iter().enumerate() {
            let result = if self.flags.measure {
                if !self.flags.quiet {
                    let (name, trials, count) = (workload.name, self.trials(workload), chosen.len());
                    note(&format!(
                        "Benchmarking workloads/{name} ({} of {count}): {trials} trial(s)",
                        index + 1
                    ));
                }
                self.measure(workload)
            } else {
                self.smoke(workload).map(|()| (Exit::Pass, Trials::default()))
            };
            let (code, row) = match result {
                Ok((code, trials)) => (code, Ok(trials)),
                Err(TrialFailure { exit, text }) => {
                    note(&format!("{}: {}: {text}", workload.name, exit.word()));
                    (exit, Err(exit.word().to_owned()))
                }
            };
            results.push((workload, row));
            exit = exit.worse(code);
            if matches!(code, Exit::Interrupted | Exit::Terminated) {
                break;
            }
        }
        if self.flags.measure {
            for limit in summary::limits(&results) {
                line(&limit);
            }
            line(
                "\nMedians of the trials; each workload's main metric has its 95 % interval. CPU time is the whole platform's.\n",
            );
            line(&summary::table(&results));
        }
        exit
    }

    /// How long the workloads will take, and how to get a result sooner.
    fn estimate(&self, chosen: &[&Workload]) -> String {
        let duration =
            |workload: &&Workload| workload.trial_duration(self.scale()) * self.trials(workload) as u32;
        let minutes = chosen
            .iter()
            .map(duration)
            .sum::<Duration>()
            .as_secs()
            .div_ceil(60);
        format!(
            "Measuring {} workload(s) takes about {minutes} min, and needs an idle machine. \
             `cargo bench workloads -- --quick` is shorter, and `cargo bench workloads/dependent` runs one.",
            chosen.len()
        )
    }

    const fn scale(&self) -> Scale {
        if self.flags.quick {
            Scale::Quick
        } else {
            Scale::Full
        }
    }

    fn trials(&self, workload: &Workload) -> usize {
        let usual = if self.flags.quick { QUICK } else { workload.trials };
        self.flags.trials.unwrap_or(usual)
    }

    /// The missing baselines; checked first, because running takes minutes.
    fn missing_baselines(&self, chosen: &[&Workload]) -> Vec<String> {
        let Baseline::Compare { name, lenient: false } = &self.flags.baseline else {
            return Vec::new();
        };
        let missing = |workload: &&&Workload| {
            self.flags.measure && !matches!(self.baselines.load(workload.name, name), Ok(Some(_)))
        };
        chosen
            .iter()
            .filter(missing)
            .map(|w| format!("{} has no baseline `{name}`", w.name))
            .collect()
    }

    /// Checks only the answers, not the speed.
    fn smoke(&self, workload: &Workload) -> Result<(), TrialFailure> {
        let trial = execute(&experiment(workload, Scale::Smoke)?, &self.runs)?;
        line(&format!(
            "Testing workloads/{}: {} answers, all correct",
            workload.name, trial.answered
        ));
        Ok(())
    }

    fn measure(&self, workload: &Workload) -> Result<(Exit, Trials), TrialFailure> {
        let source = experiment(workload, self.scale())?;
        let wanted = self.trials(workload);
        let mut trials = Trials::default();
        let mut invalid = 0;
        for number in 1..=wanted {
            let trial = execute(&source, &self.runs)?;
            self.print_trial(workload, number, &trial);
            // A closed loop has no schedule, so its throughput is valid even if the generator was late.
            if !trial.on_time && workload.main != Metric::Throughput {
                invalid += 1;
                continue;
            }
            for (metric, value) in trial.values {
                trials.0.entry(metric).or_default().push(value);
            }
        }
        if invalid * 2 > wanted {
            let text =
                format!("the generator was late in {invalid} of {wanted} trials; close other programs");
            return Err(TrialFailure {
                exit: Exit::Inconclusive,
                text,
            });
        }
        print::results(workload, &trials);
        if invalid > 0 {
            line(&format!(
                "  {invalid} of {wanted} trials were invalid: the generator was late"
            ));
        }
        Ok((self.compare_and_save(workload, &trials)?, trials))
    }

    fn print_trial(&self, workload: &Workload, number: usize, trial: &Trial) {
        if !self.flags.verbose {
            return;
        }
        let values: Vec<String> = trial
            .values
            .iter()
            .map(|(metric, value)| format!("{} {value:.3}", metric.name()))
            .collect();
        let sizes: Vec<String> = trial
            .memory
            .iter()
            .map(|(label, bytes)| format!("{label} {} MiB", bytes >> 20))
            .collect();
        note(&format!(
            "  {} trial {number}: {} answers, on time {}, real-time {}, {}; {}",
            workload.name,
            trial.answered,
            trial.on_time,
            trial.realtime,
            values.join(", "),
            sizes.join(", ")
        ));
    }

    /// Compares with a baseline and saves the results, as the flags ask.
    fn compare_and_save(&self, workload: &Workload, trials: &Trials) -> Result<Exit, TrialFailure> {
        let io_failure = |error: std::io::Error| TrialFailure {
            exit: Exit::Environment,
            text: error.to_string(),
        };
        let compared = |name: &str| -> Result<Option<Exit>, TrialFailure> {
            let old = self.baselines.load(workload.name, name).map_err(io_failure)?;
            Ok(old.map(|old| print::comparison(workload, name, &old, trials, self.flags.noise)))
        };
        let save = |name: &str| {
            self.baselines
                .save(workload.name, name, trials, workload.main)
                .map_err(io_failure)
        };
        match &self.flags.baseline {
            Baseline::Rolling => {
                compared("base")?;
                save("base")?;
                Ok(Exit::Pass)
            }
            Baseline::Discard => Ok(Exit::Pass),
            Baseline::Save(name) => save(name).map(|()| Exit::Pass),
            Baseline::Compare { name, lenient } => Ok(required_baseline_exit(compared(name)?, *lenient)),
        }
    }
}

fn experiment(workload: &Workload, scale: Scale) -> Result<String, TrialFailure> {
    workload.experiment(scale).map_err(|text| TrialFailure {
        exit: Exit::Bug,
        text,
    })
}
