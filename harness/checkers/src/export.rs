//! Collects the histories of a trial for export.
//!
//! The operations alone may not show why a trial's result was "cannot tell". That reason is exported with them, so
//! that checking the export gives the same verdict as the trial.

use std::time::Duration;

use tally_consistency::History;
use tally_consistency::jepsen::Reservation;
use tally_history::{CheckResult, Result, TrialReader, Validity};

use crate::checker::Options;
use crate::model::{check_history, histories, model_result};
use crate::registry::Registry;

/// The history of one load.
#[derive(Debug)]
pub struct Exported {
    /// The name of the load.
    pub load: String,
    /// Its operations.
    pub history: History,
    /// Why the trial could not tell, unless the operations show that themselves.
    pub doubt: Option<Reservation>,
}

/// The history of each load with a model.
///
/// # Errors
/// If the trial cannot be read.
pub fn exports(reader: &TrialReader, registry: &Registry) -> Result<Vec<Exported>> {
    let models = histories(reader, registry.plugins())?;
    // Only the doubts are wanted, which need no search.
    let options = Options {
        time_limit: Duration::ZERO,
        ..Options::default()
    };
    let results = registry.check(reader, &options)?.checkers;
    let result_of = |name: &str| results.iter().find(|result| result.checker == name);

    let mut exports = Vec::new();
    for (load, history, is_misread) in models {
        let history_doubt = model_result(&load, &check_history(&history, &options, &|| {}), None).doubt;
        // The doubt about a history whose responses Tally may have misread is always exported.
        let history_doubt = if is_misread {
            None
        } else {
            history_doubt.map(|history_doubt| history_doubt.cause)
        };
        let doubt = result_of(&format!("{load}: {}", history.model()))
            .and_then(|result| reservation(result, history_doubt.as_deref(), is_misread));
        exports.push(Exported { load, history, doubt });
    }
    Ok(exports)
}

/// The doubt of `result`, to be stored with an exported history. A doubt whose cause is `history_doubt` is left out: it
/// comes from checking the operations alone, and may not arise again with more time or another promise.
fn reservation(result: &CheckResult, history_doubt: Option<&str>, is_misread: bool) -> Option<Reservation> {
    let mut result = result.clone();
    let doubt_cause = result.doubt.as_ref().map(|doubt| doubt.cause.as_str());
    if doubt_cause.is_some() && doubt_cause == history_doubt {
        // Without that doubt, missing coverage may raise another.
        result.doubt = None;
        result.validity = Validity::Valid;
        result.require_coverage();
    }
    result.doubt.map(|doubt| Reservation {
        cause: doubt.cause,
        remedy: doubt.remedy,
        is_misread,
    })
}
