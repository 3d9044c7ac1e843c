//! Decides whether a service starts without data.

use tally_config::{Feature, Program, Service};
use tally_history::InitialState;
use tally_request::{Name, Template};

/// What may be assumed about the service's data before the first request.
pub(crate) fn initial_state(service: &Service) -> InitialState {
    let mut placeholders = service
        .programs
        .iter()
        .flat_map(Program::templates)
        .flat_map(Template::names);
    if !service.kind().has(Feature::FreshStart) {
        InitialState::Unknown
    } else if placeholders.any(|name| *name == Name::Folder) {
        // A program is given `{{ folder }}`, the new data directory.
        InitialState::Empty
    } else {
        InitialState::PresumedEmpty
    }
}
