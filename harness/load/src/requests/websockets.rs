//! What the steps of a scenario do with the user's WebSocket, resolved once for all users.

use std::sync::Arc;

use memchr::memmem::Finder;
use tally_clients::MessageRules;
use tally_config::{Experiment, Listener, Scenario, Service};
use tally_history::Listening;
use tally_request::Request;

use super::id_parts;

/// What a step does with the WebSocket.
#[derive(Clone, Debug, Default)]
pub(crate) enum SocketUse {
    /// It is a request of HTTP.
    #[default]
    None,
    Opens(Arc<MessageRules>),
    /// It sends something, and the server answers.
    Asks,
    /// It only waits.
    Waits,
    Closes,
}

/// The uses of one scenario.
#[derive(Debug, Default)]
pub(crate) struct SocketUses {
    /// By step; empty if none opens a WebSocket.
    steps: Vec<SocketUse>,
    /// The steps whose messages some load listens for.
    pub(crate) senders: Vec<usize>,
    /// Whether the history must say what happened on each socket.
    pub(crate) is_recorded: bool,
    /// Whether a step of the iteration waits for a message that may have come before it.
    pub(crate) waits_in_iteration: bool,
}

impl SocketUses {
    /// Those of the scenario of the load with this `index`. `tag` is the prefix of `{{ id }}`.
    pub(super) fn new(
        experiment: &Experiment,
        service: &Service,
        index: usize,
        spec: &Scenario,
        tag: &str,
    ) -> Self {
        let load = &service.loads[index];
        let listeners = service
            .loads
            .iter()
            .filter_map(|other| other.scenario.as_ref()?.listen.as_ref());
        let senders =
            listeners.filter_map(|listener| listener.sender_in(&experiment.loads[index].name, load));
        let senders: Vec<usize> = senders.collect();

        let finder = |text: &str| Finder::new(text).into_owned();
        let (run, trial) = id_parts(tag);
        let of_step = |(request, step): (&Request, &tally_config::Step)| match request.method.name() {
            _ if request.opens_websocket() => SocketUse::Opens(Arc::new(MessageRules {
                answers: step.answers.clone(),
                ids: spec
                    .listen
                    .as_ref()
                    .map(|_| (finder(&format!("{run}-")), trial.to_owned())),
                containing: spec
                    .listen
                    .as_ref()
                    .and_then(|listener| listener.containing.as_deref())
                    .map(finder),
            })),
            _ if !request.needs_websocket() => SocketUse::None,
            "WAIT" => SocketUse::Waits,
            "CLOSE" => SocketUse::Closes,
            _ => SocketUse::Asks,
        };
        let mut steps: Vec<SocketUse> = load.requests.iter().zip(&spec.steps).map(of_step).collect();
        let iteration = &steps[spec.login.end..spec.teardown];
        let waits_in_iteration = iteration.iter().any(|step| matches!(step, SocketUse::Waits));
        if !load.requests.iter().any(Request::opens_websocket) {
            steps.clear();
        }
        Self {
            steps,
            is_recorded: spec.listen.is_some() || !senders.is_empty(),
            senders,
            waits_in_iteration,
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub(crate) fn of(&self, step: usize) -> &SocketUse {
        self.steps.get(step).unwrap_or(&SocketUse::None)
    }

    /// Whether one of `steps` opens the WebSocket.
    pub(crate) fn is_opened_in(&self, mut steps: std::ops::Range<usize>) -> bool {
        steps.any(|step| matches!(self.of(step), SocketUse::Opens(_)))
    }
}

/// What the checkers are told about a load that listens.
pub(super) fn contract(listener: &Listener, experiment: &Experiment, service: &Service) -> Option<Listening> {
    let mut loads = (0..).zip(experiment.loads.iter().zip(&service.loads));
    loads.find_map(|(number, (load, spec))| {
        let index = listener.sender_in(&load.name, spec)?;
        let scenario = spec.scenario.as_ref();
        let waits = scenario.is_some_and(|scenario| scenario.steps[index].wait.is_some());
        Some(Listening {
            // The history counts steps from the start of the login.
            sender: (
                number,
                scenario.map(|scenario| (index - scenario.login.start) as u16),
            ),
            is_acknowledged: waits || !spec.requests[index].needs_websocket(),
            loses_none: listener.delivery.loses_none,
            duplicates_none: listener.delivery.duplicates_none,
            fifo: listener.fifo,
            within: listener.within,
        })
    })
}
