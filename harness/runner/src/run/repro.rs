//! Writes `repro.sh`, which runs the stored experiment again with the same flags, from any folder.

use std::path::Path;

use tally_agents::Agents;
use tally_config::{Experiment, Service};

use super::report_data::shell_line;
use super::settings::Settings;

/// Changed values of a file as `--set` flags; seed and trials have flags of their own.
pub fn set_flags<'a>(pairs: impl IntoIterator<Item = &'a (String, String)>) -> Vec<String> {
    let pairs = pairs.into_iter();
    pairs
        .filter(|(key, _)| key != "seed" && key != "trials")
        .flat_map(|(key, value)| ["--set".to_owned(), format!("{key}={value}")])
        .collect()
}

/// The script of run `id`.
pub(super) fn script(id: &str, plan: &str, experiment: &Experiment, settings: &Settings) -> String {
    let launcher = settings.launcher(experiment);
    let target = launcher.location(experiment);
    let mut flags = settings.changes.clone();
    flags.extend(launcher.flags(experiment));
    flags.extend(["--seed".to_owned(), experiment.seed.to_string()]);
    flags.extend(["--trials".to_owned(), experiment.trials.max(1).to_string()]);
    if experiment.compare.is_some() {
        flags.push("--no-compare".to_owned());
    }
    if let Some(service) = experiment.service() {
        flags.extend(set_flags(&absolute_path_overrides(service)));
    }
    flags.extend(settings.agents.into_iter().flat_map(Agents::flags));

    // Masked before they are quoted, because a placeholder has spaces.
    let flags: Vec<String> = flags
        .iter()
        .map(|flag| tally_secrets::mask(flag).into_owned())
        .collect();
    // `${run%/*/*}` is the runs directory, two levels above the run.
    format!(
        "#!/bin/sh\n\
         # Repeats {id}: seed {}, plan {plan}, target {target}.\n\
         # It takes the experiment that is stored beside it, records beside this run, and adds the flags it is given.\n\
         run=$(CDPATH='' cd -- \"$(dirname -- \"$0\")\" && pwd -P) || exit\n\
         tally={}\n\
         [ -x \"$tally\" ] || tally=tally\n\
         TALLY_RUNS_DIR=${{TALLY_RUNS_DIR:-${{run%/*/*}}}} exec \"$tally\" run \"$run/experiment.toml\" {} \"$@\"\n",
        experiment.seed,
        shell_line(&[own_program_path()]),
        shell_line(&flags)
    )
}

/// Keys and values for `--set` that make paths absolute: the programs' working directories, and the files that a run
/// does not copy. They are relative to the original experiment file, and would not resolve from the stored copy.
fn absolute_path_overrides(service: &Service) -> Vec<(String, String)> {
    let experiment_folder = std::env::current_dir().unwrap_or_default().join(&service.folder);
    // The nodes of a group come from one table of the file, so the first stands for all.
    let groups = service.programs.chunk_by(|one, next| one.group() == next.group());
    let programs = groups
        .map(|nodes| &nodes[0])
        .chain(&service.client.driver)
        .map(|program| {
            let key = match program.group() {
                // A driver has no name.
                "service" | "" => "target.working_dir".to_owned(),
                name => format!("program.{name}.working_dir"),
            };
            let folder = match &program.folder {
                Some(folder) if begins_with_path(folder.text()) => folder.text().into(),
                Some(folder) => experiment_folder.join(folder.text()),
                None => experiment_folder.clone(),
            };
            (key, folder)
        });

    let files = service
        .files_in_place()
        .map(|(key, file)| (format!("target.{key}"), experiment_folder.join(file)));
    let paths = programs.chain(files);
    paths
        .map(|(key, path)| (key, path.display().to_string()))
        .collect()
}

/// Whether `template` begins with the data directory or an environment variable, which bring their own root.
fn begins_with_path(template: &str) -> bool {
    let name = template.strip_prefix("{{").map(str::trim_start);
    name.is_some_and(|name| name.starts_with("folder") || name.starts_with("env."))
}

/// The command that runs the script of a run.
pub(super) fn command(directory: &Path) -> String {
    let script = directory.join("repro.sh").display().to_string();
    shell_line(&["sh".to_owned(), script])
}

/// The path of this program, if it is `tally`; benchmarks run experiments too.
fn own_program_path() -> String {
    let own = std::env::current_exe().ok();
    let own = own.filter(|path| path.file_name().is_some_and(|name| name == "tally"));
    own.map_or_else(|| "tally".to_owned(), |path| path.display().to_string())
}
