//! Runs loads with a model on another engine than the one with sockets, so that a simulation tests the real generator.

use std::sync::{Mutex, PoisonError};

use tally_clients::Script;
use tally_config::{Experiment, Plan, Service, Share};
use tally_history::{Line, RequestRecord, Timeline, TrialTime};
use tally_request::Scope;
use tally_trial::TrialError;

use super::{ModelLoad, ModelUsers, read_final_state};
use crate::contract::contract;
use crate::lane::{Numbers, Requests};
use crate::outcome::Completed;
use crate::overtime::{Overtime, Unused, overdue_from};
use crate::read_back::Reader;
use crate::users;

/// Overtime is sent in intervals of this many nanoseconds. Whether to go on is decided only between them, when all
/// requests are recorded, so that the same seed gives the same run.
const OVERTIME_REVIEW_INTERVAL: u64 = 1_000_000_000;

/// Sends the requests of a script until it has none left, and reports the number of faults that have ended as it goes.
pub type Engine<'a> = dyn Fn(&mut dyn Script, &dyn Fn(usize)) + 'a;

/// Runs each load with a model on `engine`, one after the other and with its overtime, and records it with the recorder
/// of `reader`. Returns the reads that follow the loads.
///
/// # Errors
/// If a load is invalid, or the transport fails.
pub fn run_models(
    experiment: &Experiment,
    service: &Service,
    plan: &Plan,
    reader: &Reader<'_>,
    engine: &Engine<'_>,
) -> Result<Vec<RequestRecord>, TrialError> {
    let loads = reader.loads;
    let recorder = reader.recorder;
    let models = ModelLoad::all(experiment, plan, service, loads, &Scope::default())?;

    let promises = experiment.promises(plan);
    let recovery_limit = promises.recovery;
    let timeline = Mutex::new(Timeline::new(contract(experiment, service, plan), promises));
    let lock_timeline = || timeline.lock().unwrap_or_else(PoisonError::into_inner);
    let unused = Unused::of(plan);
    let numbers = Numbers::of(plan, loads);
    let mut final_reads = Vec::new();
    for requests in Requests::all(loads, &numbers, Share::ALL) {
        let Some(model) = models.iter().find(|model| Some(model.load) == requests.load()) else {
            continue;
        };
        let send = |requests: &Requests<'_>| {
            let is_overtime = requests.overtime.is_some();
            let record = |done: Completed| {
                unused.mark_used(done.position);
                lock_timeline().add(Line::Request(&done.record));
                if is_overtime {
                    recorder.overtime_request(done.position, done.record);
                } else {
                    recorder.request(done.position, done.record);
                }
            };
            users::run_with(
                requests,
                model.load,
                service.loads[usize::from(model.load)].think,
                &mut ModelUsers::new(model),
                &record,
                |script| engine(script, &|ended| model.on_faults_ended(ended)),
            );
        };
        send(&requests);

        let mut interval_start = reader.transport.now();
        let overdue_at = overdue_from(plan, reader.faults, recovery_limit, TrialTime(interval_start));
        let give_up_at = (overdue_at + tally_history::LONGEST_PROOF_TIME).0;
        let open_loads =
            |now: u64| lock_timeline().undecided_loads(reader.faults, TrialTime(now).since(overdue_at));
        while interval_start < give_up_at && open_loads(interval_start).contains(&model.load) {
            let overtime = Overtime::new(
                plan,
                model.load,
                interval_start,
                give_up_at.min(interval_start + OVERTIME_REVIEW_INTERVAL),
                &unused,
            );
            send(&Requests::of_overtime(loads, &numbers, &overtime));
            interval_start = overtime.until.max(reader.transport.now());
        }
        final_reads.extend(read_final_state(model, reader, &|_, _| {})?);
    }
    Ok(final_reads)
}
