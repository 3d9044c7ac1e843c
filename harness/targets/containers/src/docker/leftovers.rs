//! Finds the Compose projects that earlier trials have left in Docker. That happens when Tally dies together with its
//! guard, as in a cancelled CI job or a reboot.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::PROJECT_LABEL;
use super::guard::Guard;
use crate::command::{docker, inspect, output, run};
use crate::error::EngineError;
use crate::json::{items, text};
use crate::owner::{Liveness, OWNER_LABEL, liveness};

/// How long Docker may take to show that it is there. Commands that are not about Docker also look for leftovers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A project of Tally's whose run is not seen to be alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leftover {
    /// The name of the project.
    pub project: String,
    /// Whether its run has certainly ended. If not, it ran on another machine, in another container or with an older Tally.
    pub is_abandoned: bool,
}

impl Leftover {
    /// Removes its containers, networks, volumes and image tags.
    ///
    /// # Errors
    /// If some are left.
    pub fn remove(&self) -> Result<(), EngineError> {
        Guard::start(Some(&self.project))?.finish()
    }
}

/// What the objects of one project say about its run.
#[derive(Default)]
struct ProjectState {
    /// The first owner label found; empty if there is none.
    owner: String,
    has_running_container: bool,
}

/// Whether `name` has the form that Tally gives to the project of a trial.
fn is_trial_project(name: &str) -> bool {
    let id = name.strip_prefix("tally-").unwrap_or_default();
    id.len() == 12 && id.chars().all(|c| c.is_ascii_hexdigit())
}

/// The leftovers in Docker; none if there is no Docker.
///
/// # Errors
/// If Docker stops answering.
pub fn find_leftovers() -> Result<Vec<Leftover>, EngineError> {
    let begun = Instant::now();
    let answer = run(&mut docker(&["version"]), &|| begun.elapsed() > ANSWER_TIMEOUT);
    if !answer.is_ok_and(|answer| answer.status.success()) {
        return Ok(Vec::new());
    }

    let project_filter = &*format!("--filter=label={PROJECT_LABEL}");
    let mut projects: BTreeMap<String, ProjectState> = BTreeMap::new();
    for (kind, flags) in [
        ("container", &["--all", project_filter][..]),
        ("network", &[project_filter]),
        ("volume", &[project_filter]),
        ("image", &["--filter=reference=tally-*"]),
    ] {
        let ids = output(docker(&[kind, "ls", "--quiet"]).args(flags))?;
        for object in inspect(kind, ids.lines())? {
            // Networks and volumes have their labels at the top level, containers and images under `Config`.
            let labels = object.get("Labels").unwrap_or(&object["Config"]["Labels"]);
            let repositories = items(&object["RepoTags"]).filter_map(|tag| text(tag).split(':').next());
            let names: Vec<&str> = match kind {
                // A trial's images are tagged `PROJECT:NAME`.
                "image" => repositories.collect(),
                _ => vec![text(&labels[PROJECT_LABEL])],
            };
            for name in names.into_iter().filter(|name| is_trial_project(name)) {
                let state = projects.entry(name.to_owned()).or_default();
                if state.owner.is_empty() {
                    text(&labels[OWNER_LABEL]).clone_into(&mut state.owner);
                }
                state.has_running_container |= object["State"]["Running"] == true;
            }
        }
    }

    let leftovers = projects.into_iter().filter_map(|(project, state)| {
        let is_abandoned = match liveness(&state.owner) {
            Liveness::Alive => return None,
            Liveness::Dead => true,
            // A trial's containers do not restart after a reboot, so running ones may belong to a clone of this
            // machine.
            Liveness::OfEarlierBoot => !state.has_running_container,
            Liveness::Unknown => false,
        };
        Some(Leftover {
            project,
            is_abandoned,
        })
    });
    Ok(leftovers.collect())
}
