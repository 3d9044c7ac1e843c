//! Connects the autoscaler to the user's scaling program.

use std::time::Duration;

use tally_base::Cause;
use tally_roles::autoscaler::ExternalScalers;
use tally_scaling::ExternalScaler;
use tally_supervisor::{Coprocess, Script};

/// Runs `script` once for each layer. Each decision waits up to `timeout` for it.
pub fn external_scalers(script: Script, timeout: Duration) -> ExternalScalers {
    ExternalScalers::new(move |_| Box::new(ScalerScript(script.clone().coprocess(timeout))))
}

#[derive(Debug)]
struct ScalerScript(Coprocess);

impl ExternalScaler for ScalerScript {
    fn ask(&mut self, question: &str) -> Result<Option<String>, Cause> {
        Ok(self.0.ask(question)?)
    }
}
