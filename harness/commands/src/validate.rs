//! `tally validate EXPERIMENT...`, and the functions with which all commands read and check an experiment file.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use tally_config::{Experiment, Plan, Service};
use tally_runner::run::Launcher as _;

use crate::launcher::Services;
use crate::source::{self, Source};
use tally_output::{CommandError, Exit, Output};

/// The flags of `tally validate`.
#[derive(Debug, Args)]
pub(crate) struct Validate {
    /// Experiment files, or names from the catalog.
    #[arg(required = true, value_name = "EXPERIMENT")]
    pub(crate) files: Vec<PathBuf>,
}

/// Checks every file and reports all of its problems.
pub(crate) fn run(args: &Validate, output: &Output) -> Exit {
    let mut exit = Exit::Pass;
    let mut names = Vec::new();
    for file in &args.files {
        let loaded = load(file, &[], output);
        let loaded = loaded.and_then(|loaded| validate_arms(file, loaded, output));
        match loaded.and_then(|loaded| validate_files(file, loaded)) {
            Ok((_, experiment)) => {
                output.line(&format!("ok     {}  ({})", file.display(), experiment.title));
                let spare_ports = experiment.service().into_iter().flat_map(Service::spare_ports);
                for name in spare_ports {
                    output.note(&format!(
                        "`port.{name}` names no program, so it gets a spare port"
                    ));
                }
                names.push(experiment.name);
            }
            Err(error) => exit = exit.worse(output.report(error)),
        }
    }
    if exit == Exit::Pass {
        output.document(&json!({ "valid": names }));
        output.note(&format!(
            "next: tally run {}",
            args.files
                .iter()
                .map(|file| file.display().to_string())
                .collect::<Vec<_>>()
                .join(" ")
        ));
    }
    exit
}

/// Checks the files that the experiment refers to, such as data tables. Returns `loaded` unchanged if they are usable.
pub(crate) fn validate_files(file: &Path, loaded: (String, Experiment)) -> Loaded {
    let (_, experiment) = &loaded;
    // An experiment without a service belongs to the plug-in, which has its own check.
    if experiment.service().is_none()
        && let Some(check) = tally_runner::registry().check_files
    {
        check(experiment).map_err(|error| CommandError::bad_input(error).context(file.display()))?;
    }
    if experiment.requested_service().is_none() {
        return Ok(loaded);
    }

    let checked = Services.check_inputs(
        experiment,
        &Plan::without_fingerprint(experiment, &tally_runner::registry().format),
    );
    // The error may quote a secret, which must be registered in order to be masked.
    if checked.is_err() {
        Services.register_secrets(experiment, Path::new(""));
    }
    checked.map_err(|error| {
        error
            .refusal_or(CommandError::environment)
            .context(file.display())
    })?;
    Ok(loaded)
}

/// Checks each arm that the `[compare]` table defines. Returns `loaded` unchanged if all are valid.
fn validate_arms(file: &Path, loaded: (String, Experiment), output: &Output) -> Loaded {
    let (_, experiment) = &loaded;
    if let Some(compare) = &experiment.compare {
        for (arm, changes) in compare.arms.iter().zip(&compare.changes) {
            load(file, changes, output)
                .and_then(|variant| validate_files(file, variant))
                .map_err(in_arm(arm))?;
        }
    }
    Ok(loaded)
}

/// Adds to an error in which arm it arose.
pub(crate) fn in_arm(label: &str) -> impl FnOnce(CommandError) -> CommandError {
    move |error| error.with_note(format!("that was arm `{label}`"))
}

/// Adds the contents of the loads' files to the fingerprint.
pub(super) fn fingerprint_files(service: &mut Service) -> Result<(), CommandError> {
    tally_load::fingerprint_files(service).map_err(|error| error.refusal_or(CommandError::bad_input))
}

/// The TOML source and the parsed experiment.
type Loaded = Result<(String, Experiment), CommandError>;

/// Reads and parses an experiment, a file or one of the catalog, with overrides.
///
/// # Errors
/// If it cannot be used.
pub fn load(file: &Path, overrides: &[(String, String)], output: &Output) -> Loaded {
    load_variant(None, file, overrides, output)
}

/// Like [`load`], with the file's changes for comparisons with a live autoscaler.
///
/// # Errors
/// As [`load`].
pub(crate) fn load_live(file: &Path, overrides: &[(String, String)], output: &Output) -> Loaded {
    load_variant(Some("live"), file, overrides, output)
}

/// The folder that an experiment's paths are relative to. Links are resolved now, because one such as `runs/orders/latest` may
/// point elsewhere by the time the files are read.
fn folder_of(file: &Path) -> PathBuf {
    let folder = file.parent().map_or_default(Path::to_path_buf);
    let absolute = std::path::absolute(&folder).ok();
    match folder.canonicalize() {
        Ok(resolved) if absolute.is_some_and(|absolute| absolute != resolved) => resolved,
        _ => folder,
    }
}

/// Tells `service` where its experiment is. If that is a stored run, it may list files that are elsewhere.
pub(crate) fn set_folder(service: &mut Service, folder: PathBuf) {
    let listed = std::fs::read(folder.join(tally_history::Document::Originals.file_name()));
    service.originals = listed
        .ok()
        .and_then(|json| serde_json::from_slice(&json).ok())
        .unwrap_or_default();
    service.folder = folder;
}

/// The format of an experiment in `folder`.
pub(crate) fn format_in(folder: &Path) -> tally_config::Format {
    tally_runner::registry()
        .format
        .clone()
        .with_compose(tally_container_target::compose_services, folder)
}

/// Like [`load`]. `variant` names a table of the file, such as `[live]`, whose changes are applied too.
fn load_variant(
    variant: Option<&str>,
    file: &Path,
    overrides: &[(String, String)],
    output: &Output,
) -> Loaded {
    let Source { name, text } = source::read(file, output)?;
    let parsed = tally_config::parse_variant(&text, overrides, variant, &format_in(&folder_of(file)));
    let mut experiment = parsed.map_err(|problems| {
        let error = CommandError::invalid(&name, &text, problems);
        let note = format!("{error}. Nothing was run.");
        error.with_note(note)
    })?;
    crate::pitfalls::point_out(&experiment, output);
    if let Some(service) = experiment.requested_service_mut() {
        set_folder(service, folder_of(file));
        fingerprint_files(service)?;
        if let Some(line) = &service.outside_base_path {
            // Secrets are not registered yet, and a query may have some.
            let line = line.split('?').next().unwrap_or_default();
            output.note_once(&format!(
                "a request repeats the path of `url`, so all paths are sent as written, also `{line}`"
            ));
        }
        // Only HTTP and gRPC URLs are stored without a scheme.
        let has_http_query = service
            .url
            .as_ref()
            .is_some_and(|url| url.scheme.is_none() && url.path.contains('?'));
        if has_http_query {
            output.note_once("the query of `url` is not sent: put it into the requests");
        }
    }
    Ok((text, experiment))
}
