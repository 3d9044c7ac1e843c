//! `kill` with `restart = false`: a kill whose restart is due long after the trial.

use std::time::Duration;

use tally_core::{Built, Capabilities, Fault, FaultError, Injection, Primitive, ProcessFault, RoleSource};
use tally_history::{Aftermath, Effect, FaultRecord, FaultScope};

/// Longer than any trial.
const NEVER: Duration = Duration::from_hours(24 * 365);

pub(super) fn build<'a>(capabilities: &'a Capabilities<'_>, injection: Injection<'a>) -> Built<'a> {
    let mut endless = injection;
    endless.duration = NEVER;
    Ok(Box::new(Removal {
        nodes: capabilities
            .role_source
            .as_deref()
            .ok_or_else(|| injection.unsupported())?,
        kill: capabilities.build_primitive(&Primitive::Process(ProcessFault::Kill), endless)?,
        injection,
        victims: String::new(),
        is_kill_confirmed: false,
    }))
}

struct Removal<'a> {
    kill: Box<dyn Fault + 'a>,
    nodes: &'a dyn RoleSource,
    injection: Injection<'a>,
    /// The names of the victims in one string, as the fault log has them.
    victims: String,
    is_kill_confirmed: bool,
}

impl Fault for Removal<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        self.victims = self.kill.set_up()?;
        Ok(self.victims.clone())
    }

    fn scope(&self) -> FaultScope {
        self.kill.scope()
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        self.kill.inject()
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        let effect = self.kill.confirm_effect()?;
        self.is_kill_confirmed = true;
        for victim in FaultRecord::names_in(&self.victims) {
            self.nodes.retire(victim);
        }
        Ok(effect)
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.injection.wait();
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        Ok(self.injection.recovery(format!(
            "not restarted: the trial goes on without {}",
            self.victims
        )))
    }

    fn aftermath(&mut self) -> Aftermath {
        if !self.is_kill_confirmed {
            return Aftermath::default();
        }
        let retired = FaultRecord::names_in(&self.victims).map(str::to_owned);
        Aftermath {
            retired: retired.collect(),
            ..Aftermath::default()
        }
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        // Cleaning up the kill would undo it, and the victims must stay dead.
        if self.is_kill_confirmed {
            Ok(())
        } else {
            self.kill.clean_up()
        }
    }
}
