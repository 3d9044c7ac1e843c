//! Decides whether the service came back after its faults. One that stays down has failed, whatever else the trial shows.

use std::time::{Duration, Instant};

use tally_config::Service;
use tally_history::FaultRecord;
use tally_programs::{NotReady, Programs, State, last_lines};

use crate::running::RunningService;

/// The words that mark such a failure among the crashes of a trial.
pub const STAYED_DOWN: &str = "did not come back after";
/// The shortest wait for a service that Tally did not start: its `patience` is meant for one that is up already.
const EXTERNAL_PATIENCE: Duration = Duration::from_secs(30);
/// Interval for polling whether it is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Describes what did not come back. Call it once the load and all faults are over, so that neither can be the cause.
pub(crate) fn stayed_down(
    running: &RunningService,
    service: &Service,
    faults: &[FaultRecord],
    called_off: &dyn Fn() -> bool,
) -> Option<String> {
    let effective = || faults.iter().filter(|fault| fault.effective.is_some());
    let unhealed = effective().find(|fault| fault.healed.is_none());
    let fault = &unhealed.or_else(|| effective().next_back())?.name;
    // A workload's own faults judge its pods.
    if running.remote.is_some() || faults.iter().any(|fault| may_still_be_on(running, fault)) {
        return None;
    }
    let (who, patience, reason, lines) = match &running.programs {
        Some(programs) => {
            let ready = |state: &State| running.probe().is_ready(state);
            // A program that exited is reported by `exits`.
            let NotReady::Silent {
                program, reason, log, ..
            } = programs.until_ready(service.patience, &ready, called_off).err()?
            else {
                return None;
            };
            let lines = last_lines(&log).map(|lines| (log, lines));
            (format!("`{program}`"), service.patience, reason, lines)
        }
        None => {
            let patience = service.patience.max(EXTERNAL_PATIENCE);
            let reason = until_ready(running, patience, called_off).err()?;
            let log = running.save_runtime_log();
            let lines = log.and_then(|log| last_lines(&log).map(|lines| (log, lines)));
            ("the service".to_owned(), patience, reason, lines)
        }
    };
    if called_off() {
        return None;
    }
    let log = lines.map_or_else(String::new, |(log, lines)| {
        format!(
            "; its last lines, from {}:\n    {}",
            log.display(),
            lines.join("\n    ")
        )
    });
    Some(format!(
        "{who} {STAYED_DOWN} `{fault}`: still not ready {patience:?} after the load had ended ({reason}){log}"
    ))
}

/// Describes the programs that exited by themselves.
pub(crate) fn exits(programs: &Programs, faults: &[FaultRecord]) -> Vec<String> {
    let crashes = programs.crashed().into_iter();
    let described = crashes.map(|crash| {
        let mut unhealed = faults
            .iter()
            .filter(|fault| fault.effective.is_some() && fault.healed.is_none());
        match unhealed.find(|fault| fault.target.split(", ").any(|victim| victim == crash.program)) {
            Some(fault) => format!("`{}` {STAYED_DOWN} `{}`: {crash}", crash.program, fault.name),
            None => crash.to_string(),
        }
    });
    described.collect()
}

/// Whether `fault` is made of commands that may have failed to undo it. Then the service is not to blame for being down.
fn may_still_be_on(running: &RunningService, fault: &FaultRecord) -> bool {
    let Some((_, commands)) = running.commands.iter().find(|(name, _)| *name == fault.name) else {
        return false;
    };
    // The runtime did start the container, and it exited again at once.
    let exited_again = commands.proves.is_some()
        && fault
            .problem
            .as_deref()
            .is_some_and(tally_programs::outlasted_undo);
    fault.requested.is_some() && fault.healed.is_none() && !exited_again
}

fn until_ready(
    running: &RunningService,
    patience: Duration,
    called_off: &dyn Fn() -> bool,
) -> Result<(), String> {
    let until = Instant::now() + patience;
    loop {
        let ready = running.probe().ask();
        if ready.is_ok() || Instant::now() >= until || called_off() {
            return ready;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
