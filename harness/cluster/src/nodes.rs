//! What a target provides for its nodes.

use std::fmt::Debug;
use std::time::Duration;

/// Why a command has no exit code: the target's own error, whose type differs between targets.
pub type ExecError = Box<dyn std::error::Error + Send + Sync>;

/// The nodes of a running target, in the order of its members.
pub trait Nodes: Debug + Send + Sync {
    /// False while a fault has killed or paused the node.
    fn is_running(&self, node: usize) -> bool;

    /// Notes that a fault has killed the node for good, so that the target does not wait for it.
    fn retire(&self, _node: usize) {}

    /// Whether the node has a label, which is written `KEY=VALUE`.
    fn has_label(&self, _node: usize, _label: &str) -> bool {
        false
    }

    /// Runs a command beside the node: as its user, and on its network.
    ///
    /// # Errors
    /// If it cannot be started, times out or is cancelled.
    fn exec(
        &self,
        node: usize,
        command: &[String],
        timeout: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<CommandOutput, ExecError>;
}

/// How a command ended.
#[derive(Debug)]
pub enum CommandOutput {
    /// Its standard output.
    Success(String),
    /// Its exit status and its last lines, in words.
    Failure(String),
}
