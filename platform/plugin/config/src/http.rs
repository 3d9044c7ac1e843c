//! The loads that send HTTP requests to functions. The harness reads their keys; this finds out whom they address.

use std::collections::BTreeSet;
use std::time::Duration;

use tally_config::{Diagnostics, Experiment, Reader, RequestSpec, quoted};
use tally_expression::code::UNKNOWN_FUNCTION;
use tally_model::Layer;
use tally_model::http::PATH_PREFIX;
use tally_request::{Request, split_at_placeholder};

use crate::experiment::{PlatformExperiment as _, Settings};

/// How much longer than the gateway's `wait` a client waits. It then gets the gateway's 504, which names the accepted request.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(5);

/// See [`tally_config::Plugin::http_timeout`].
pub(crate) fn timeout(settings: &Settings) -> Option<Duration> {
    let serves_http = settings.function_options.values().any(|options| options.http);
    serves_http.then(|| settings.platform.limits.wait + TIMEOUT_MARGIN)
}

/// Whom the path of a request addresses.
enum Addressee<'a> {
    Function(&'a str),
    /// A placeholder decides it.
    AnyFunction,
    /// The path is not below that of the functions.
    Gateway,
}

fn addressee(request: &Request) -> Addressee<'_> {
    let (literal, variable) = split_at_placeholder(request.path.text());
    let has_placeholder = !variable.is_empty();
    match literal.strip_prefix(PATH_PREFIX) {
        Some(rest) => match rest.split_once(['/', '?']) {
            Some((name, _)) => Addressee::Function(name),
            None if has_placeholder => Addressee::AnyFunction,
            None => Addressee::Function(rest),
        },
        None if has_placeholder && PATH_PREFIX.starts_with(literal) => Addressee::AnyFunction,
        None => Addressee::Gateway,
    }
}

fn http_functions(experiment: &Experiment) -> impl Iterator<Item = &str> {
    let names = experiment.functions().keys().map(String::as_str);
    names.filter(|name| experiment.serves_http(name))
}

/// Whether a load may send a request to the function `name`.
fn may_address(spec: &RequestSpec, name: &str) -> bool {
    let may_be_for_function = |request| match addressee(request) {
        Addressee::Function(addressed) => addressed == name,
        Addressee::AnyFunction => true,
        Addressee::Gateway => false,
    };
    spec.targets.is_some() || spec.requests.iter().any(may_be_for_function)
}

/// The layers to which the HTTP loads may send tasks.
pub fn http_layers(experiment: &Experiment) -> BTreeSet<Layer> {
    let loads = experiment
        .plugin_requests()
        .map_or(&[][..], |requests| &requests.loads);
    http_functions(experiment)
        .filter(|name| loads.iter().any(|spec| may_address(spec, name)))
        .map(|name| experiment.platform().layer_of_function(name))
        .collect()
}

/// Reports the first request of each load that goes to no function that the file deploys for HTTP.
pub(crate) fn validate(experiment: &Experiment, tables: &[Reader], diagnostics: &mut Diagnostics) {
    let loads = experiment
        .plugin_requests()
        .into_iter()
        .flat_map(|requests| &requests.loads);
    for (spec, table) in loads.zip(tables) {
        let problem = spec.requests.iter().find_map(|request| match addressee(request) {
            Addressee::Function(name) if !experiment.serves_http(name) => {
                Some(format!("no function `{name}` is deployed for HTTP"))
            }
            Addressee::Gateway => Some(format!(
                "the path of a request does not begin with `{PATH_PREFIX}`"
            )),
            Addressee::Function(_) | Addressee::AnyFunction => None,
        });
        if let Some(message) = problem {
            let paths: Vec<_> = http_functions(experiment)
                .map(|name| format!("{PATH_PREFIX}{name}"))
                .collect();
            let key = ["requests", "steps"].into_iter().find(|key| table.has(key));
            table
                .invalid(key.unwrap_or("request"), UNKNOWN_FUNCTION, message, diagnostics)
                .label("requested here")
                .help(format!(
                    "the functions with `http = true` are at {}",
                    quoted(paths.iter().map(String::as_str), " and ")
                ));
        }
    }
}
