//! The cases of a comparison of scaling policies: every file, at every point of the sweep, with every seed.

use std::path::Path;

use tally_config::Experiment;
use tally_model::{PlatformConfig, Scaler, Scaling};
use tally_platform_config::PlatformExperiment;
use tally_platform_target::own_policy;

use crate::args::Sim;
use crate::policies::{Case, PolicyPlan};
use tally_output::CommandError;

/// Values of an experiment that are changed, as for `--set`.
pub(super) type Changes = Vec<(String, String)>;

/// The maximum number of points in a sweep.
const MAX_POINTS: usize = 1_000;

/// The policies of `--policies` and the points of `--sweep`.
#[derive(Debug)]
pub(super) struct PolicyChoice {
    policies: Vec<Scaler>,
    /// The user's own scaling program, if it is among the policies.
    program: Option<String>,
    points: Vec<Changes>,
    has_sweep: bool,
}

impl PolicyChoice {
    /// Reads the flags.
    ///
    /// # Errors
    /// All problems, each with its remedy.
    pub(super) fn read(args: &Sim) -> Result<Self, CommandError> {
        let mut problems = Vec::new();
        // Policy names never contain a slash, so a slash marks a program.
        let (programs, names): (Vec<String>, Vec<String>) =
            args.policies.iter().cloned().partition(|name| name.contains('/'));
        let (mut policies, unknown) = parse_policies(&names);
        if !unknown.is_empty() {
            problems.push(CommandError::refusal(
                format!("not a policy: {}", unknown.join(", ")),
                format!(
                    "there are {}, fixed-N and all; a program of your own has a path, such as ./mine.py",
                    Scaler::NAMES.join(", ")
                ),
            ));
        }
        if programs.len() > 1 {
            problems.push(CommandError::refusal(
                format!("{} programs in one comparison", programs.len()),
                "name one here; `tally run --target sim --against ./one.py,./two.py` compares several",
            ));
        }
        if !programs.is_empty() {
            policies.push(Scaler::Program);
        }
        let points = sweep_points(&args.sweep).unwrap_or_else(|found| {
            problems.push(found);
            Vec::new()
        });
        CommandError::if_any(problems)?;
        Ok(Self {
            policies,
            program: programs.into_iter().next(),
            points,
            has_sweep: !args.sweep.is_empty(),
        })
    }

    /// The points of the sweep; a single one without changes if there is no sweep.
    pub(super) fn points(&self) -> &[Changes] {
        &self.points
    }

    /// The comparison that flags or files ask for; none if every file is to be run as it is. `loaded` has the experiments
    /// with every seed at every point.
    ///
    /// # Errors
    /// If a file has faults, or the user's scaling program cannot be used.
    pub(super) fn plan(
        &self,
        loaded: &[(&Changes, Vec<Experiment>)],
        args: &Sim,
    ) -> Result<Option<PolicyPlan>, CommandError> {
        let mut policies = self.policies.clone();
        let experiments = || loaded.iter().filter_map(|(_, seeds)| seeds.first());
        if policies.is_empty() {
            let mut from_files: Vec<Scaler> = experiments()
                .flat_map(|experiment| experiment.policies())
                .copied()
                .collect();
            // A sweep is always a comparison, so without any list of policies it uses the scaler of each file.
            if from_files.is_empty() && self.has_sweep {
                from_files.extend(experiments().map(|experiment| experiment.platform().scaler));
            }
            for policy in from_files {
                if !policies.contains(&policy) {
                    policies.push(policy);
                }
            }
        }
        if policies.is_empty() {
            return Ok(None);
        }

        // This configuration serves only to check the program before anything runs.
        let with_program = PlatformConfig {
            scaling: Scaling {
                program: self.program.clone(),
                ..Scaling::default()
            },
            ..PlatformConfig::default()
        };
        let unusable = own_policy::program(&with_program).err().map(|error| {
            CommandError::refusal(
                error,
                "`--policies` names a program from the folder that you are in",
            )
        });
        let with_faults = experiments()
            .filter(|experiment| !experiment.faults.is_empty())
            .map(|experiment| {
                CommandError::refusal(
                    format!(
                        "{} has faults, and a comparison of policies runs none",
                        experiment.name
                    ),
                    "leave the file out, or run it with `tally run --target sim`",
                )
            });
        CommandError::if_any(unusable.into_iter().chain(with_faults))?;

        let to_case = |(point, seeds): &(&Changes, Vec<Experiment>)| {
            let mut seeds = seeds.clone();
            if self.program.is_some() {
                for experiment in &mut seeds {
                    experiment.edit_platform(|platform| platform.scaling.program.clone_from(&self.program));
                }
            }
            Case::new(point, seeds)
        };
        Ok(Some(PolicyPlan {
            cases: loaded.iter().map(to_case).collect(),
            policies,
            reproduction_command: reproduction_command(args),
        }))
    }
}

/// Parses policy names; returns the distinct policies and the unknown names.
fn parse_policies(list: &[String]) -> (Vec<Scaler>, Vec<String>) {
    let (mut policies, mut unknown) = (Vec::new(), Vec::new());
    for name in list.iter().map(|name| name.trim()) {
        let found: Vec<Scaler> = match name {
            "all" => Scaler::ALL.to_vec(),
            name => Scaler::from_name(name).into_iter().collect(),
        };
        if found.is_empty() {
            unknown.push(format!("`{}`", name.escape_debug()));
        }
        for policy in found {
            if !policies.contains(&policy) {
                policies.push(policy);
            }
        }
    }
    (policies, unknown)
}

/// Every combination of the values of a sweep; a single one without changes if there is no sweep.
fn sweep_points(sweep: &[String]) -> Result<Vec<Changes>, CommandError> {
    let mut problems = Vec::new();
    let mut points: Vec<Changes> = vec![Vec::new()];
    for flag in sweep {
        let pair = flag.split_once('=').filter(|(key, values)| {
            !key.trim().is_empty() && values.split(',').all(|value| !value.trim().is_empty())
        });
        let Some((key, values)) = pair else {
            let help = "write --sweep platform.start_delay=100ms,2s";
            problems.push(CommandError::refusal(
                format!("--sweep {flag} is not a key with values"),
                help,
            ));
            continue;
        };
        let extended = points.iter().flat_map(|point| {
            values.split(',').map(move |value| {
                let change = (key.trim().to_owned(), value.trim().to_owned());
                point.iter().cloned().chain([change]).collect()
            })
        });
        // One point over the limit is enough to report it below, without building a huge product.
        points = extended.take(MAX_POINTS + 1).collect();
    }
    if points.len() > MAX_POINTS {
        problems.push(CommandError::refusal(
            format!("the sweep has more than {MAX_POINTS} points"),
            "name fewer values",
        ));
    }
    CommandError::if_any(problems).map(|()| points)
}

/// The command line that reproduces the comparison.
fn reproduction_command(args: &Sim) -> String {
    let mut words = vec!["tally".to_owned(), "sim".to_owned()];
    words.extend(args.files.iter().map(|file| display_path(file)));
    let mut add_flag = |name: &str, value: &str| words.extend([name.to_owned(), value.to_owned()]);
    if !args.policies.is_empty() {
        add_flag("--policies", &args.policies.join(","));
    }
    for (name, value) in [
        ("--seeds", args.seeds.map(|seeds| seeds.to_string())),
        ("--seed", args.seed.map(|seed| seed.to_string())),
        ("--minutes", args.minutes.map(|minutes| minutes.to_string())),
        ("--start-delay", args.start_delay.clone()),
    ] {
        if let Some(value) = value {
            add_flag(name, &value);
        }
    }
    for pair in &args.set {
        add_flag("--set", pair);
    }
    for sweep in &args.sweep {
        add_flag("--sweep", sweep);
    }
    tally_runner::run::shell_line(&words)
}

fn display_path(file: &Path) -> String {
    file.display().to_string()
}
