//! Where agents run.

use std::net::SocketAddr;
use std::process::Command;

use tally_base::Cause;

use crate::error::GroupError;

/// The hosts of one trial's agents.
pub struct AgentHosts {
    /// For each agent, a name to show and the command whose standard streams are those of the agent.
    pub commands: Vec<(String, Command)>,
    /// Where agents reach the system under test; empty if they use the same addresses as the harness.
    pub addresses: Vec<SocketAddr>,
    /// Removes the resources that were created for the agents; the error names what is left.
    pub remove: Box<dyn FnOnce() -> Result<(), Cause> + Send + Sync>,
}

impl std::fmt::Debug for AgentHosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(&self.commands).finish()
    }
}

impl AgentHosts {
    /// Child processes of this process.
    ///
    /// # Errors
    /// If this program's file is not found.
    pub fn child_processes(count: u32) -> Result<Self, GroupError> {
        let program = std::env::current_exe().map_err(GroupError::NoProgram)?;
        let child = |_| {
            let mut command = Command::new(&program);
            command.args(["serve", "agent"]);
            ("a child process".to_owned(), command)
        };
        Ok(Self {
            commands: (0..count).map(child).collect(),
            addresses: Vec::new(),
            remove: Box::new(|| Ok(())),
        })
    }
}

/// The name of a pod, and the command that connects to its standard streams through the API server.
pub fn attach(context: &str, namespace: &str, pod: &str) -> (String, Command) {
    let mut command = Command::new("kubectl");
    command
        .args(["--context", context, "--namespace", namespace])
        .args(["attach", "--stdin", "--quiet", "--container=tally", pod]);
    (pod.to_owned(), command)
}
