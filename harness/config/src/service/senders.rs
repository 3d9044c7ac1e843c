//! Finds the request whose messages a load listens for.

use tally_request::Name;

use super::request::RequestSpec;
use super::scenario::Listener;

impl Listener {
    /// The index of the request of the load `name` that sends its messages: the first with `{{ id }}` that `to` names.
    pub fn sender_in(&self, name: &str, load: &RequestSpec) -> Option<usize> {
        let step_name = match self.to.strip_prefix(name)? {
            "" => None,
            rest => Some(rest.strip_prefix('.')?),
        };
        let sends_id = |index: &usize| {
            let request = &load.requests[*index];
            let has_id = request
                .templates()
                .any(|text| text.names().any(|name| *name == Name::Id));
            !request.opens_websocket() && (has_id || request.body_file.is_some())
        };
        let Some(scenario) = &load.scenario else {
            let is_one_request = load.requests.len() == 1 && load.model.is_none() && step_name.is_none();
            return is_one_request.then_some(0).filter(sends_id);
        };
        let mut iteration = (scenario.login.end..scenario.teardown).filter(sends_id);
        let first = iteration.find(|index| step_name.is_none_or(|name| scenario.steps[*index].name == name));
        first.filter(|_| !scenario.variables().iter().any(|name| name == "id"))
    }
}
