//! The work of an agent that loads a service.
//!
//! The harness calls [`details`] to pack what the agent needs, and the agent runs [`work`]. The agent may be on another
//! host, so it receives the content of every file instead of its path.

pub(crate) mod items;
mod refusal;
pub(crate) mod tokens;
pub(crate) mod updates;

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tally_agents::{Assignment, Data, Harness, SealingKey};
use tally_clients::{Endpoint, Origins};
use tally_config::{Connection, Plan, Service, Url};
use tally_request::{Schema, Scope};
use tally_supervisor::poll_until;
use tally_trial::TrialError;

use crate::client::{ServiceClient, id_prefix};
use crate::inputs::{self, Input};
use crate::lane::Numbers;
use crate::requests::BoundLoads;
use crate::sender::{self, Sender};
use crate::{address, origins};
pub use refusal::refuse_agents;
use updates::Updates;

/// How long a new pod may take to reach the service: network policies are applied with a delay.
const REACH_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The kind of [`Data`] that holds a completed request.
const COMPLETED_REQUEST_KIND: u8 = 1;

/// What an agent needs beside the experiment.
#[derive(Serialize, Deserialize)]
struct Details {
    url: Url,
    inputs: Vec<Input>,
    /// Only the variables that the experiment names.
    environment: BTreeMap<String, String>,
    /// What to mask before evidence is truncated.
    secrets: Vec<tally_secrets::Secret>,
    /// The ports that templates can name.
    ports: Vec<(String, u16)>,
    /// The encoded gRPC schema.
    schema: Option<Vec<u8>>,
    /// The content of [`tls_files`].
    tls: Vec<Vec<u8>>,
    /// Encrypts the reported items, which may hold users' credentials.
    key: SealingKey,
    /// Whether the agent runs as a Kubernetes pod.
    is_in_cluster: bool,
}

fn tls_files(connection: &mut Connection) -> impl Iterator<Item = &mut PathBuf> {
    let identity = connection
        .identity
        .iter_mut()
        .flat_map(|(certificate, key)| [certificate, key]);
    connection.authorities.iter_mut().chain(identity)
}

/// Whether `text` has `env.NAME` as a whole word.
fn mentions_variable(text: &str, name: &str) -> bool {
    let word = format!("env.{name}");
    let mut rests = text.split(&word).skip(1);
    rests.any(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
}

/// Collects the details of an assignment.
pub(crate) fn details(client: &ServiceClient<'_>, key: SealingKey) -> Result<serde_json::Value, TrialError> {
    let service = &client.service;
    let plan = client.trial.plan;
    if let Some((what, help)) = client
        .trial
        .agents
        .and_then(|agents| refuse_agents(client.trial.experiment, agents))
    {
        return Err(TrialError::input(what, help));
    }

    let encoding_error = |error: serde_json::Error| {
        TrialError::Setup(format!("the assignment of the agents cannot be encoded: {error}"))
    };
    let inputs = inputs::read(service, plan, &client.url.authority())?;
    let requests = crate::body_files::searchable(inputs.iter().flat_map(|input| &input.requests));
    // Serialising puts all templates into one text, which can be searched for `env.NAME`.
    let text = serde_json::to_string(&(service, requests)).map_err(encoding_error)?;
    let mut environment = client.scope.environment.clone();
    environment.retain(|name, _| mentions_variable(&text, name));

    let mut connection = service.connection.clone();
    let tls = tls_files(&mut connection).map(|file| {
        std::fs::read(service.file(file))
            .map_err(|error| TrialError::Setup(format!("{}: {error}", file.display())))
    });

    let details = Details {
        url: client.url.clone(),
        key,
        is_in_cluster: client.trial.is_in_cluster(),
        inputs,
        environment,
        secrets: tally_secrets::registered(),
        ports: client.scope.ports.clone(),
        schema: client.scope.schema.as_ref().map(Schema::encode),
        tls: tls.collect::<Result<_, _>>()?,
    };
    serde_json::to_value(details).map_err(encoding_error)
}

/// The target and the other origins. Certificates can only be loaded from files, so they are written to temporary ones.
fn endpoints(
    service: &Service,
    details: &Details,
    address: std::net::SocketAddr,
) -> Result<(Endpoint, Origins), String> {
    let mut service = service.clone();
    // Dropping a temporary file deletes it, so these are kept until the endpoints are built.
    let mut files = Vec::new();
    for (path, content) in tls_files(&mut service.connection).zip(&details.tls) {
        let file =
            tempfile::NamedTempFile::new().and_then(|file| std::fs::write(&file, content).map(|()| file));
        let file = file.map_err(|error| format!("a certificate cannot be stored: {error}"))?;
        *path = file.path().to_owned();
        files.push(file);
    }
    let scope = Scope {
        environment: details.environment.clone(),
        ports: details.ports.clone(),
        ..Scope::default()
    };
    let other_origins =
        origins::resolve(&service, &details.url, &scope).map_err(|error| error.to_string())?;
    let target =
        address::endpoint(&service, &details.url, address, &scope).map_err(|error| error.to_string())?;
    Ok((target, other_origins))
}

/// Fails if this pod cannot connect to every address. The harness has found the service ready, so requests that failed
/// for this reason must not count against the service.
fn check_reach(endpoint: &Endpoint) -> Result<(), String> {
    let begun = Instant::now();
    for address in std::iter::once(&endpoint.address).chain(&endpoint.others) {
        // Network policies do not apply to loopback, so waiting would not help there.
        let give_up = || begun.elapsed() >= REACH_TIMEOUT || address.ip().is_loopback();
        let connect = || TcpStream::connect_timeout(address, REACH_TIMEOUT);
        if let Err(error) = poll_until(RETRY_PAUSE, give_up, connect) {
            return Err(format!(
                "its pod cannot reach {address} ({error}), although the service is ready: check the address that it listens on, and any NetworkPolicy or firewall"
            ));
        }
    }
    Ok(())
}

/// Runs an agent's assignment.
///
/// # Errors
/// The error that stopped it.
pub fn work(assignment: Assignment, harness: &Harness) -> Result<(), tally_base::Cause> {
    let share = assignment.share()?;
    let experiment = &assignment.experiment;
    let service = experiment.service().ok_or("no service is tested")?;
    let details: Details = serde_json::from_value(assignment.details)
        .map_err(|_| "its assignment comes from another version of Tally")?;
    tally_secrets::register(details.secrets.iter().cloned());

    let (mut endpoint, origins) = endpoints(service, &details, assignment.address)?;
    endpoint.others = assignment.others;
    let endpoint = address::name_nodes(endpoint, service);
    if details.is_in_cluster {
        check_reach(&endpoint)?;
    }

    let scope = Scope {
        environment: details.environment,
        ports: details.ports,
        schema: details.schema.as_deref().map(Schema::decode).transpose()?,
        timeout: service.connection.timeout,
        ..Scope::default()
    };

    let plan = Plan::expand(experiment, &tally_config::Format::default());
    let authority = details.url.authority();
    let loads = BoundLoads::bind(
        experiment,
        service,
        &plan,
        details.inputs,
        &scope,
        &authority,
        &id_prefix(&assignment.tag, assignment.trial),
    )?;
    let numbers = Numbers::of(&plan, &loads);

    tally_clients::reserve_files(service.connection.max_connections as usize);
    let membership = std::sync::Arc::new(tally_clients::Membership::default());
    crate::routing::discover_shards(service, &endpoint, &membership);
    let mut options = tally_clients::Options {
        membership: Some(membership),
        origins: loads.keep_origins(origins),
        ..sender::options(experiment, service, endpoint, Some(share))
    };
    let updates = Updates::subscribe(harness, &loads, &mut options, service.client.follow.is_some());

    let Some(trial_start) = harness.start(&plan)? else {
        return Ok(());
    };
    updates.apply_setup(&loads, &options);

    let (_feed, new_tokens) = tally_secrets::TokenFeed::open();
    let new_tokens = std::sync::Mutex::new(new_tokens);
    let report_sealed = || {
        tokens::report(&new_tokens, &details.key, harness);
        items::report(&loads, &details.key, harness);
    };
    let sender = Sender {
        logins: &crate::scenario::Logins::default(),
        // `refuse_agents` rules out loads with a model.
        models: &[],
        service,
        plan: &plan,
        numbers: &numbers,
        loads: &loads,
        options,
        share,
        max_rate: experiment.safety.max_rate,
        start: trial_start.instant,
        // If serialising failed, the harness would notice the empty body.
        on_complete: &|mut done| {
            if done.record.done.needs_read_back {
                let load = loads.load(done.position.load);
                done.reply_form = load.reply_forms.noted(done.step_and_number(load));
            }
            report_sealed();
            harness.emit(Data {
                kind: COMPLETED_REQUEST_KIND,
                body: serde_json::to_vec(&done).unwrap_or_default(),
            });
        },
    };
    harness.run(trial_start, |cx| {
        // An agent shows no progress, so it does not read this counter.
        let started_requests = AtomicU64::new(0);
        sender.send(cx, &started_requests).inspect(|_| report_sealed())
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_variables_that_are_named_leave_this_host() {
        let text = "Bearer {{ env.TOKEN_2 }} HOME";
        assert_eq!(
            ["TOKEN_2", "TOKEN", "HOME"].map(|name| mentions_variable(text, name)),
            [true, false, false]
        );
    }
}
