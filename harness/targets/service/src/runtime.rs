//! Finds a service in its runtime, such as Docker. `harness/config/src/runtime.rs` lists the runtimes and their keys.

mod docker;

use tally_config::{Managed, Runtime, Url};
use tally_core::ProcessFault;
use tally_programs::Commands;
use tally_trial::TrialError;

/// A service that was found in its runtime. Nothing here changes it.
pub(crate) trait Instance {
    /// Where it takes requests.
    fn url(&self) -> &Url;

    /// The command that prints the end of its log.
    fn log_command(&self) -> Vec<String>;

    /// The commands that begin, end and prove a fault of a kind that the runtime lists. A process of its own runs them, so the fault
    /// ends even if Tally is killed. The proof must hold within 5 s and until the end; `undo` may take 10 s, and may be run twice.
    fn fault(&self, fault: ProcessFault) -> Result<Commands, TrialError>;
}

/// Finds a service; `url` is that of the experiment, if it has one.
pub(crate) fn find(managed: &Managed, url: Option<&Url>) -> Result<Box<dyn Instance>, TrialError> {
    Ok(match managed.runtime {
        Runtime::Docker => Box::new(docker::Container::find(managed, url)?),
    })
}
