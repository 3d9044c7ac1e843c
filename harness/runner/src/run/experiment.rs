//! Runs one experiment from its file to its verdict: run directory, trials, checks, expectations, report.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_base::Cause;
use tally_config::{COPIES, Experiment, Plan};
use tally_history::{Document, Environment, RunStart, RunWriter, keep_data};

use super::conclusion::{Finished, Trials, conclude};
use super::failure::{exit_of, no_place_for_runs};
use super::interrupt::Interrupt;
use super::repeat::of_trial;
use super::repro;
use super::settings::Settings;
use super::trial::TrialRun;
use tally_output::{CommandError, Exit, Output};

/// Runs every trial and writes a run directory with the verdict.
pub fn execute(
    source: &str,
    experiment: &Experiment,
    settings: &Settings,
    interrupt: Interrupt,
    output: &Output,
) -> Finished {
    let launcher = settings.launcher(experiment);
    // Checked before the run folder is created, or a refused run would become the latest one.
    if let Err(problem) = launcher.check(experiment) {
        tally_load::register_secrets(experiment, &settings.runs_dir);
        return Finished::without_run(output.report(CommandError::bad_input(problem)));
    }

    let credential_variables = launcher.register_secrets(experiment, &settings.runs_dir);
    tally_load::register_unused_secrets(source, experiment, &settings.runs_dir);
    if !credential_variables.is_empty() {
        output.note_once(&format!(
            "credentials are not stored with the run: to repeat it with repro.sh, set {}",
            credential_variables.join(" and ")
        ));
    }

    let plan = Arc::new(Plan::expand(experiment, &crate::registry().format));
    // Only bad input is refused here. If the machine lacks something, the trial finds out and records it.
    if let Err(problem) = launcher.check_inputs(experiment, &plan)
        && exit_of(&problem) == Exit::BadInput
    {
        return Finished::without_run(output.report(CommandError::bad_input(problem)));
    }

    let mut progress = output.progress();
    progress.step(&format!(
        "{}: seed {}, plan {}, {}, {} fault(s)",
        experiment.name,
        experiment.seed,
        plan.fingerprint,
        describe_load_size(experiment, &plan),
        plan.faults.len()
    ));
    let run = match create_run_directory(source, experiment, &plan, settings) {
        Ok(run) => run,
        Err(cause) => return Finished::without_run(output.report(no_place_for_runs(cause))),
    };

    let mut judgements = Vec::new();
    let mut problems = Vec::new();
    let mut data = Vec::new();
    let mut exit = Exit::Pass;
    for number in 1..=experiment.trials.max(1) {
        let trial_experiment = of_trial(experiment, number);
        let plan = if number == 1 {
            Arc::clone(&plan)
        } else {
            Arc::new(Plan::expand(&trial_experiment, &crate::registry().format))
        };
        let trial_run = TrialRun {
            experiment: &trial_experiment,
            plan: &plan,
            run: &run,
            settings,
            interrupt,
            number,
        };
        match trial_run.run_and_judge(&mut progress) {
            Ok(judgement) => {
                exit = exit.worse(judgement.exit());
                judgements.push(judgement);
            }
            Err((trial_exit, problem)) => {
                let error = CommandError::Stopped {
                    exit: trial_exit,
                    message: problem.clone(),
                };
                exit = exit.worse(output.report(error));
                problems.push((number, problem));
            }
        }

        for kept in keep_data(&run.data_directory(number)) {
            progress.event(&format!("data kept in {}", kept.display()));
            data.push(kept.display().to_string());
        }
        if let Some(interrupted) = interrupt.exit() {
            exit = exit.worse(interrupted);
            break;
        }
    }
    drop(progress);

    let results = Trials {
        judgements,
        problems,
        kept_data_directories: data,
        exit,
    };
    conclude(experiment, &plan, run, results, settings, output)
}

/// Creates the directory with all that is needed to repeat the run: the experiment, `repro.sh` and copies of input
/// files.
fn create_run_directory(
    source: &str,
    experiment: &Experiment,
    plan: &Plan,
    settings: &Settings,
) -> Result<RunWriter, Cause> {
    let launcher = settings.launcher(experiment);
    let start = RunStart {
        seed: experiment.seed,
        plan: &plan.fingerprint,
        target: launcher.location(experiment),
        command: &settings.command,
        experiment: source.as_bytes(),
    };
    let profile = if cfg!(debug_assertions) {
        "debug"
    } else {
        "release"
    };
    let environment = Environment::observe(profile);

    let run = RunWriter::create(
        &settings.runs_dir,
        &experiment.name,
        start,
        experiment,
        plan,
        environment,
    )?
    .with_plugins(crate::registry().history.plugins());
    let script = repro::script(&run.id(), &plan.fingerprint, experiment, settings);
    run.write_text(Document::Repro, &script)?;
    run.write_json(Document::Footprint, &settings.footprint(experiment))?;
    if let Some(service) = experiment.requested_service() {
        let named = service
            .files()
            .map(|file| (service.file(file), launcher.may_hold_secrets(service, file)));
        let of_rows = tally_load::files_of_rows(service)
            .into_iter()
            .map(|path| (path, false));
        // Several loads may name one file. A pipe must not be read here.
        let files: BTreeMap<_, _> = named.chain(of_rows).filter(|(path, _)| path.is_file()).collect();
        let (mut copied, mut originals) = (Vec::new(), Vec::new());
        for (path, may_hold_secrets) in files {
            if may_hold_secrets || tally_load::holds_secrets(service, &path) {
                originals.push(std::path::absolute(&path).unwrap_or(path).display().to_string());
            } else {
                copied.push(path);
            }
        }
        run.copy_files(COPIES, copied.into_iter())?;
        if !originals.is_empty() {
            run.write_json(Document::Originals, &originals)?;
        }
    }

    if let Some(service) = experiment.service() {
        let copies_directory = run.directory().join(COPIES);
        tally_load::keep_imports(service, &copies_directory)
            .map_err(|error| format!("{}: {error}", copies_directory.display()))?;
    }
    Ok(run)
}

/// How much load a plan has: `200 request(s), 8 user(s)`.
fn describe_load_size(experiment: &Experiment, plan: &Plan) -> String {
    let specs = experiment
        .requested_service()
        .into_iter()
        .flat_map(|service| &service.loads);
    let scenarios = specs.zip(&plan.loads).filter(|(spec, _)| spec.scenario.is_some());
    let iterations: u64 = scenarios.map(|(_, load)| load.requests).sum();
    let users = plan.closed.iter().map(|load| u64::from(load.users)).sum();
    // An entry of the schedule is an iteration if its load has a scenario, and a request otherwise.
    let counts = [
        (plan.schedule.len() as u64 - iterations, "request"),
        (iterations, "iteration"),
        (users, "user"),
    ];
    let parts = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, noun)| format!("{count} {noun}(s)"));
    parts
        .reduce(|all, part| format!("{all}, {part}"))
        .unwrap_or_else(|| "no request".to_owned())
}
