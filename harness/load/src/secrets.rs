//! Registers the secrets of an experiment, so that everything which writes text masks them.

use std::path::Path;

use serde::Serialize;
use tally_config::Experiment;
use tally_secrets::Secret;

/// Registers the secrets of `experiment`, whose runs go to `runs`. Call it before anything is recorded.
///
/// The stored experiment has environment variables in place of credentials that the user typed literally. Returns their
/// names.
pub fn register_secrets(experiment: &Experiment, runs: &Path) -> Vec<String> {
    if experiment.service().is_none() {
        return Vec::new();
    }
    let found = register(experiment, experiment, runs);
    let is_literal_of_experiment =
        |secret: &Secret| secret.typed && found.iter().any(|candidate| candidate.value == secret.value);
    let literals = tally_secrets::registered()
        .into_iter()
        .filter(is_literal_of_experiment);
    literals.map(|secret| secret.variable).collect()
}

/// Finds, registers and returns the secrets in `part`: the experiment, alone or with the requests from its files.
pub(crate) fn register(part: &impl Serialize, experiment: &Experiment, runs: &Path) -> Vec<Secret> {
    let folder = experiment.service().map(|service| &service.folder);
    // Reports and `repro.sh` must show these names and paths unmasked. `discover` takes them as one text.
    let public_names = (
        &experiment.name,
        runs,
        folder,
        std::env::current_dir().ok(),
        std::env::current_exe().ok(),
    );
    let part = serde_json::to_value(part).unwrap_or_default();
    let found = tally_secrets::discover(
        &part,
        &|name| std::env::var(name).ok(),
        &format!("{public_names:?}"),
    );
    tally_secrets::register(found.iter().cloned());
    found
}
