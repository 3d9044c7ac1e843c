//! Points out what is valid in an experiment, but may not do what its author expects.

use tally_config::{Experiment, Service};
use tally_output::Output;

pub(crate) fn point_out(experiment: &Experiment, output: &Output) {
    crate::habits::warn_of_placeholders(experiment, output);
    for pitfall in tally_runner::registry().format.plugin_pitfalls(experiment) {
        output.note_once(&format!("warning: {pitfall}"));
    }
    if let Some(service) = experiment.service() {
        note_removed_headers(service, output);
    }
}

/// An empty header is sent as such, unless it has the name of an inherited one.
fn note_removed_headers(service: &Service, output: &Output) {
    let of_loads = service.loads.iter().map(|load| (Some(load), &load.requests[..]));
    let read_backs = service.checks.iter().flat_map(|check| &check.after);
    let of_checks = read_backs.map(|after| (None, std::slice::from_ref(&after.request)));
    for (load, requests) in of_loads.chain(of_checks) {
        let scenario = load.and_then(|load| load.scenario.as_ref());
        let is_inherited = |name: &str| {
            let mut headers = scenario
                .iter()
                .flat_map(|scenario| &scenario.headers)
                .chain(&service.headers);
            headers.any(|(other, value)| other.eq_ignore_ascii_case(name) && !value.text().is_empty())
        };
        for (name, value) in requests.iter().flat_map(|request| &request.headers) {
            if value.text().is_empty() && is_inherited(name) {
                output.note_once(&format!(
                    "`{name} = \"\"` removes the inherited header; to send it empty, write `\" \"`"
                ));
            }
        }
    }
}
