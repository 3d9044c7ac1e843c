//! Runs loads with a model on another engine than the one with sockets, so that a simulation tests the real generator.

use tally_clients::Script;
use tally_config::{Experiment, Plan, Service, Share};
use tally_history::{InitialState, RequestRecord};
use tally_request::Scope;
use tally_trial::TrialError;

use super::{ModelLoad, ModelUsers, read_final_state};
use crate::lane::{Numbers, Requests};
use crate::outcome::Completed;
use crate::read_back::Reader;
use crate::users;

/// Sends the requests of a script until it has none left, and reports the number of faults that have ended as it goes.
pub type Engine<'a> = dyn Fn(&mut dyn Script, &dyn Fn(usize)) + 'a;

/// Runs each load with a model on `engine`, one after the other, and records it with the recorder of `reader`. Returns the reads
/// that follow the loads.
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
    let models = ModelLoad::all(
        experiment,
        plan,
        service,
        loads,
        &Scope::default(),
        InitialState::Empty,
    )?;

    let numbers = Numbers::of(plan, loads);
    let mut final_reads = Vec::new();
    for requests in Requests::all(loads, &numbers, Share::ALL) {
        let Some(model) = models.iter().find(|model| Some(model.load) == requests.load()) else {
            continue;
        };
        users::run_with(
            &requests,
            model.load,
            service.loads[usize::from(model.load)].think,
            &mut ModelUsers::new(model),
            &|done: Completed| recorder.request(done.which, done.record, done.captured),
            |script| engine(script, &|ended| model.on_faults_ended(ended)),
        );
        final_reads.extend(read_final_state(model, reader, &|_, _| {})?);
    }
    Ok(final_reads)
}
