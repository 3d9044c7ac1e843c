//! Connects the autoscaler to the user's scaling program.

use std::time::Duration;

use tally_roles::autoscaler::Advisers;
use tally_scaling::Adviser;
use tally_supervisor::{Coprocess, Script};

/// Runs `script` once for each layer. Each decision waits up to `timeout` for it.
pub fn advisers(script: Script, timeout: Duration) -> Advisers {
    Advisers::new(move |_| Box::new(ScriptAdviser(script.clone().coprocess(timeout))))
}

#[derive(Debug)]
struct ScriptAdviser(Coprocess);

impl Adviser for ScriptAdviser {
    fn ask(&mut self, question: &str) -> Result<Option<String>, String> {
        self.0.ask(question)
    }
}
