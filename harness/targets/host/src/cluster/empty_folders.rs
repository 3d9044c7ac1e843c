//! The negative control of a power loss, which tests only data that is in `{{ folder }}`.
//!
//! After the read-back, the victims are stopped, and started once more with their folders as they were before the first
//! start. What the load wrote has to be gone then. All nodes of a victim's program take part, because any of them could
//! hand the data back. Afterwards the tested folders are put back, since a failed run keeps them.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use tally_core::{Context as _, DataState, DiskFault, FaultSpec, Moment, Primitive};
use tally_history::{FaultRecord, MISSED_DATA_EXTENSION, remove_data};
use tally_load::ServiceClient;
use tally_programs::{NotReady, PowerPlan, Program, Programs, State};
use tally_secrets::gate::{self, Content};
use tally_trial::{Load, TrialError};

use super::{Cluster, Node, same_program};
use crate::routes::ProxiedRoutes;

/// What the control needs during a trial.
#[derive(Debug)]
pub(super) struct EmptyFolders {
    /// Has the folders that are not in use, and the logs of the control.
    directory: PathBuf,
    /// The power losses that need the control.
    losses: Vec<FaultSpec>,
    /// The victims, once they run on their tested folders again.
    restarted: Mutex<Option<Programs>>,
}

impl EmptyFolders {
    /// `data` holds the folders of the nodes.
    pub(super) fn new(data: &Path, faults: &[FaultSpec]) -> Self {
        let tests_data = |fault: &&FaultSpec| match fault.kind.primitive() {
            Some(Primitive::Disk(DiskFault::PowerLoss(_))) => true,
            // Nothing has been written at the start, and a crash that keeps the page cache is only a kill.
            Some(Primitive::Disk(DiskFault::Crash(power))) => {
                !power.strikes_during(Moment::Startup) && power.state.data != DataState::Cached
            }
            _ => false,
        };
        Self {
            directory: data.join(".empty-folders"),
            losses: faults.iter().filter(tests_data).cloned().collect(),
            restarted: Mutex::default(),
        }
    }

    /// Where the folder of `node` waits while it is `initial` or `tested`, or has been `used` by the control.
    fn place(&self, state: &str, node: &Node) -> PathBuf {
        self.directory.join(format!("{state}.{}", node.spec.name))
    }

    /// Moves the folders of `nodes` to the place `away`, and those at the place `back` in.
    fn swap(&self, nodes: &[&Node], away: &str, back: &str) -> Result<(), TrialError> {
        let swapped = nodes.iter().try_for_each(|node| {
            let Some(folder) = &node.program.data else {
                return Ok(());
            };
            std::fs::rename(folder, self.place(away, node))?;
            std::fs::rename(self.place(back, node), folder)
        });
        swapped.map_err(|error| failed("exchange the data directories", error))
    }

    /// Ends what the control has left running, and removes its files.
    pub(super) fn remove(self) -> Result<(), String> {
        let restarted = self
            .restarted
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        let stopped = restarted
            .map_or(Ok(()), Programs::stop)
            .map_err(|left| left.to_string());
        stopped.and(remove_data(&self.directory).map_err(|error| error.to_string()))
    }
}

fn failed(action: &str, error: io::Error) -> TrialError {
    TrialError::Environment(format!("cannot {action}: {error}"))
}

impl Cluster {
    /// Whether one of `names` is a node of the same program as `node`.
    fn has_peer_among(&self, node: &Node, names: &[String]) -> bool {
        (self.nodes.iter()).any(|peer| same_program(node, peer) && names.contains(&peer.spec.name))
    }

    /// Copies the folder of a `node` that has been prepared, if the control may need it. Running `init` again would
    /// not do: it may also reset data outside the folder.
    pub(super) fn save_initial_folder(&self, node: &Node) -> Result<(), TrialError> {
        let control = &self.empty_folders;
        let may_be_hit = |loss: &FaultSpec| self.has_peer_among(node, &loss.selector.among);
        let (Some(folder), true) = (&node.program.data, control.losses.iter().any(may_be_hit)) else {
            return Ok(());
        };
        let copy = || {
            std::fs::create_dir_all(&control.directory)?;
            // `cp` keeps owners, modes, links and holes.
            let mut command = Command::new("cp");
            let done = command
                .args(["-a", "--"])
                .arg(folder)
                .arg(control.place("initial", node))
                .output()?;
            let complaint = || io::Error::other(String::from_utf8_lossy(&done.stderr).trim().to_owned());
            done.status.success().then_some(()).ok_or_else(complaint)
        };
        copy().map_err(|error| {
            failed(
                &format!("copy the data directory of `{}` with `cp`", node.spec.name),
                error,
            )
        })
    }

    /// The nodes that have lost power while there was data to lose.
    pub(crate) fn power_loss_victims(&self, faults: &[FaultRecord]) -> Vec<String> {
        let needs_control =
            |fault: &&FaultRecord| (self.empty_folders.losses.iter()).any(|loss| loss.name == fault.name);
        let traces = faults
            .iter()
            .filter(needs_control)
            .flat_map(|fault| &fault.aftermath.traces);
        traces.map(|trace| trace.node.clone()).collect()
    }

    /// Runs the control, and records beside the logs of the `victims` if it does not show that they had the data.
    pub(crate) fn locate_data(
        &self,
        victims: &[String],
        load: &dyn Load,
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
    ) -> Result<(), TrialError> {
        let control = &self.empty_folders;
        client
            .trial
            .step("restarting with empty data directories, to see that the data was in them");
        // The roles from here on are no part of the trial.
        *self.observer.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let all = self.nodes.iter().enumerate();
        let (indices, nodes): (Vec<usize>, Vec<&Node>) =
            all.filter(|(_, node)| self.has_peer_among(node, victims)).unzip();
        self.programs.end(&indices);

        control.swap(&nodes, "tested", "initial")?;
        let doubt = match self.start_again(&nodes, client, routes) {
            Ok(_running) => load.finds_data().map(|is_kept| {
                is_kept.then(|| {
                    "after a restart with an empty folder, the service still had the data".to_owned()
                })
            }),
            Err(why) => Ok(Some(format!(
                "with an empty folder, it did not start as it had at first ({why})"
            ))),
        };
        control.swap(&nodes, "used", "tested")?;

        let mut scenarios = client
            .service
            .loads
            .iter()
            .filter_map(|load| load.scenario.as_ref());
        if scenarios.any(|scenario| scenario.teardown < scenario.steps.len()) {
            // If they do not start, the teardown fails and says so.
            *control.restarted.lock().unwrap_or_else(PoisonError::into_inner) =
                self.start_again(&nodes, client, routes).ok();
        }

        let Some(reason) = doubt? else { return Ok(()) };
        victims.iter().try_for_each(|victim| {
            let marker = client.logs.join(format!("{victim}.{MISSED_DATA_EXTENSION}"));
            gate::write_file(&marker, Content::Text, &reason).map_err(|error| failed("record a doubt", error))
        })
    }

    /// Starts `nodes` on the real disk, and waits until they are ready. Their `setup` could delete data, so it is left
    /// out unless a later one of them waits for it.
    fn start_again(
        &self,
        nodes: &[&Node],
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
    ) -> Result<Programs, String> {
        let on_real_disk = |node: &&Node| Program {
            breakable_disk: false,
            power: PowerPlan::default(),
            ..node.program.clone()
        };
        let is_ready = |state: &State| {
            let node = nodes.iter().find(|node| node.spec.name == state.program);
            node.map_or(Ok(()), |node| self.probe_node(node, client, routes))
        };

        let mut programs = Programs::default();
        let mut awaited: Option<&Node> = None;
        for stage in nodes.chunk_by(|node, next| !node.spec.is_awaited || same_program(node, next)) {
            if let Some(node) = awaited {
                (self.startup(client).set_up(node.spec.group())).map_err(|error| error.to_string())?;
            }
            let added: Vec<Program> = stage.iter().map(on_real_disk).collect();
            (programs.add(&added, &self.empty_folders.directory)).map_err(|error| error.to_string())?;
            let ready = programs.until_ready(client.service.ready_timeout, &is_ready, &|| {
                client.trial.is_cancelled()
            });
            // These logs are not kept, so their paths are left out.
            ready.map_err(|error| match error {
                NotReady::Ended(crash) => format!(
                    "{}: {}",
                    crash.ended,
                    crash.lines.last().map_or("", String::as_str)
                ),
                NotReady::Silent { reason, .. } => reason,
            })?;
            awaited = stage.last().copied();
        }
        Ok(programs)
    }
}
