//! Downloads a description, from a host that may be loaded.

use std::time::Duration;

use tally_clients::{FetchError, fetch};
use tally_config::Invalid;
use tally_config::{Experiment, Url};
use tally_load::address;
use tally_request::Scope;
use tally_tables::TableError;
use tally_trial::TrialError;
use toml::Value;

/// A framework may build its description on the first request, which takes a while for a large API.
const TIMEOUT: Duration = Duration::from_secs(30);
const BY_HAND: &str = "download the description, and import the file";

/// Whether the argument is a URL, and not the name of a file.
pub(super) fn is_url(source: &str) -> bool {
    source.starts_with("http://") || source.starts_with("https://")
}

/// The origin of `url`, and the text that it returns. No redirect is followed, because that could leave the host.
pub(super) fn download(url: &str, allowed_hosts: &[String]) -> Result<(String, String), TableError> {
    let url = Url::parse(url).map_err(|Invalid { problem, help }| TableError::new(problem, help))?;
    let scheme = if url.secure { "https" } else { "http" };
    let origin = format!("{scheme}://{}", url.authority());
    let experiment = as_experiment(&origin, allowed_hosts)?;
    let service = experiment
        .service()
        .ok_or_else(|| TableError::new("names no service", ""))?;
    let refused = |error| match error {
        TrialError::Input { what, .. } => TableError::new(
            what,
            format!("if it is yours to load, give --allow-host {}", url.host),
        ),
        other => TableError::new(other.to_string(), BY_HAND),
    };

    let request = format!(
        "GET {} HTTP/1.1\r\nHost: {}\r\nAccept: application/json, */*\r\nUser-Agent: tally\r\n\r\n",
        url.path,
        url.authority()
    );
    let mut outcome = Err(TableError::new("its host has no address", ""));
    // `localhost` has two addresses, and a server may listen on either.
    for address in address::addresses(service, &url).map_err(refused)? {
        let endpoint = address::endpoint(service, &url, address, &Scope::default());
        let endpoint = endpoint.map_err(|error| TableError::new(error.to_string(), BY_HAND))?;
        let fetched = fetch(&endpoint, request.as_bytes(), TIMEOUT);
        let is_unreached = matches!(fetched, Err(FetchError::Refused { .. }));
        outcome = fetched.map_err(|error| TableError::new(error.to_string(), "is the service running?"));
        if !is_unreached {
            break;
        }
    }

    let response = outcome?;
    if response.status() != 200 {
        return Err(TableError::new(
            format!("the status is {}", response.status()),
            BY_HAND,
        ));
    }
    let body = response
        .body()
        .map_err(|error| TableError::new(error.to_string(), BY_HAND))?;
    Ok((origin, tally_tables::text(body)?))
}

/// An experiment that loads `origin`, so that the download obeys the same rules as a run.
fn as_experiment(origin: &str, allowed_hosts: &[String]) -> Result<Experiment, TableError> {
    let (url, hosts) = (Value::from(origin), Value::from(allowed_hosts.to_vec()));
    let safety = (!allowed_hosts.is_empty()).then(|| format!("safety.hosts = {hosts}"));
    let load = "load = [{ name = 'get', rate = '10/s', request = 'GET /' }]";
    super::written::parse(&format!(
        "version = 1\nname = 'download'\nphases.measure = '10s'\ntarget.url = {url}\n{load}\n{}",
        safety.unwrap_or_default()
    ))
}
