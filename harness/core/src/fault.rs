//! The six steps of every fault, as in CockroachDB's failure-injection library.
//!
//! The steps are: set up, inject, confirm the effect, recover, confirm the recovery, and clean up.

use tally_history::{Aftermath, Effect, FaultScope};

/// Why a step failed; written to the fault log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FaultError(pub String);

impl FaultError {
    /// Wraps any error, for `map_err`.
    pub fn of(error: impl std::fmt::Display) -> Self {
        Self(error.to_string())
    }

    /// The error of a pause that did not hold its `victim` until the end.
    pub fn woken(victim: &str) -> Self {
        Self(format!(
            "something else resumed `{victim}` before the pause was over; turn off what does that, such as a watchdog"
        ))
    }
}

impl From<String> for FaultError {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for FaultError {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// One fault, step by step. Every step may wait, but must have a timeout.
pub trait Fault {
    /// Chooses the victims and returns their names for the record.
    ///
    /// # Errors
    /// If there is no victim.
    fn set_up(&mut self) -> Result<String, FaultError>;

    /// The nodes and links that it hit; called once it is injected.
    fn scope(&self) -> FaultScope {
        FaultScope::default()
    }

    /// Injects the fault.
    ///
    /// # Errors
    /// If the injection could not be requested.
    fn inject(&mut self) -> Result<(), FaultError>;

    /// Confirms that the fault took effect.
    ///
    /// # Errors
    /// If no effect was seen in time.
    fn confirm_effect(&mut self) -> Result<Effect, FaultError>;

    /// Waits until it is over, or ends it.
    ///
    /// # Errors
    /// If it cannot be ended.
    fn recover(&mut self) -> Result<(), FaultError>;

    /// Confirms that the victims or their replacements serve again.
    ///
    /// # Errors
    /// If they do not serve again in time.
    fn confirm_recovery(&mut self) -> Result<Effect, FaultError>;

    /// What it did to files and requests; called last.
    fn aftermath(&mut self) -> Aftermath {
        Aftermath::default()
    }

    /// Leaves nothing behind.
    ///
    /// # Errors
    /// If something is left.
    fn clean_up(&mut self) -> Result<(), FaultError>;
}
