//! Checks that WebSockets fit the target, and that listeners have something to listen to.

use tally_request::Request;

use super::Places;
use crate::diagnose::Diagnostics;
use crate::{Experiment, Service};

pub(super) fn check(
    experiment: &Experiment,
    service: &Service,
    places: &Places,
    diagnostics: &mut Diagnostics,
) {
    // Invalid steps were dropped, and one mistake is reported once.
    if diagnostics.count() > 0 {
        return;
    }
    for (spec, table) in service.loads.iter().zip(&places.loads) {
        let opens = spec.requests.iter().any(Request::opens_websocket);
        if opens && (service.connection.http2 || service.is_grpc()) {
            diagnostics
                .at(&table.place, "F0210", "a WebSocket needs HTTP/1.1")
                .label("this load opens one")
                .help("remove `http = \"2\"` from `[target]`, and test gRPC in a file of its own");
        }

        let Some(listener) = spec
            .scenario
            .as_ref()
            .and_then(|scenario| scenario.listen.as_ref())
        else {
            continue;
        };
        let mut loads = experiment.loads.iter().zip(&service.loads);
        let (message, help) = if !opens || !spec.requests.iter().any(Request::needs_websocket) {
            (
                "a listener needs a WebSocket, and a step on it".to_owned(),
                "add `login.request = \"WS /path\"`, `steps = [{ ping = true }]` and `think = \"250ms\"`",
            )
        } else if !loads.any(|(load, spec)| listener.sender_in(&load.name, spec).is_some()) {
            (
                format!(
                    "`{}` is no load or step that sends `{{{{ id }}}}`",
                    listener.to.escape_debug()
                ),
                "name one, and put the built-in `{{ id }}` into its message: listeners know a message by that",
            )
        } else {
            continue;
        };
        table
            .invalid("listen", "F0507", message, diagnostics)
            .label("here")
            .help(help);
    }
}
