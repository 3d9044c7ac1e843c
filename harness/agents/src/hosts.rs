//! Where agents run.

use std::process::Command;

/// The hosts on which agents run, created for one trial.
pub trait AgentHosts: Send + Sync {
    /// The address at which agents reach the system under test, if it differs from the harness's.
    fn address(&self) -> Option<std::net::SocketAddr> {
        None
    }
    /// For each agent, a name to show and the command whose standard streams are those of the agent.
    ///
    /// # Errors
    /// If the program of the agents is not found.
    fn commands(&self) -> Result<Vec<(String, Command)>, String>;
    /// Removes the resources that were created for the agents.
    ///
    /// # Errors
    /// Names what could not be removed.
    fn remove(self: Box<Self>) -> Result<(), String>;
}

/// Runs this many agents as child processes of this process.
#[derive(Clone, Copy, Debug)]
pub struct ChildProcesses(pub u32);

impl AgentHosts for ChildProcesses {
    fn commands(&self) -> Result<Vec<(String, Command)>, String> {
        let program =
            std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let spawn = |_| {
            let mut command = Command::new(&program);
            command.args(["serve", "agent"]);
            ("a child process".to_owned(), command)
        };
        Ok((0..self.0).map(spawn).collect())
    }

    fn remove(self: Box<Self>) -> Result<(), String> {
        Ok(())
    }
}

/// The name of a pod, and the command that connects to its standard streams through the API server.
pub fn attach(context: &str, namespace: &str, pod: &str) -> (String, Command) {
    let mut command = Command::new("kubectl");
    command
        .args(["--context", context, "--namespace", namespace])
        .args(["attach", "--stdin", "--quiet", pod]);
    (pod.to_owned(), command)
}
