//! Where agents run.

use std::process::Command;

/// Places for agents, made for one trial.
pub trait AgentHosts: Send + Sync {
    /// Where agents reach what is tested, if not where the harness does.
    fn address(&self) -> Option<std::net::SocketAddr> {
        None
    }
    /// For each agent, a name to show and the command whose standard streams are those of the agent.
    ///
    /// # Errors
    /// If the program of the agents is not found.
    fn commands(&self) -> Result<Vec<(String, Command)>, String>;
    /// Removes what was made for them.
    ///
    /// # Errors
    /// What is left.
    fn leave(self: Box<Self>) -> Result<(), String>;
}

/// Children of this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChildProcesses {
    pub agents: u32,
}

impl AgentHosts for ChildProcesses {
    fn commands(&self) -> Result<Vec<(String, Command)>, String> {
        let program =
            std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let seat = |_| {
            let mut command = Command::new(&program);
            command.args(["serve", "agent"]);
            ("a child process".to_owned(), command)
        };
        Ok((0..self.agents).map(seat).collect())
    }

    fn leave(self: Box<Self>) -> Result<(), String> {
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
