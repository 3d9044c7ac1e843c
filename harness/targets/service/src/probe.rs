//! Connects to a service: finds the address that answers, and whether the service is ready.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use tally_clients::{Endpoint, Options, Response, fetch};
use tally_config::{Experiment, Service, Url};
use tally_programs::State;
use tally_request::{Call, Code, Meaning, Request, Scope, Status, Values};

use crate::requests::flawed;
use crate::{address, grpc_answer, schema, sender};
use tally_trial::TrialError;

/// How long one question whether the service is ready may take, if its requests have a shorter timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The standard health check. A server need not implement it: any gRPC answer shows that the server is up.
const HEALTH: &str = "GRPC grpc.health.v1.Health/Check";

/// The addresses of a service, and the request that asks whether it is ready.
#[derive(Debug)]
pub(crate) struct Probe {
    /// One for each address that the service may have.
    endpoints: Vec<Endpoint>,
    /// The first that answered, with the others that get load.
    chosen: OnceLock<Endpoint>,
    ready: Vec<u8>,
    /// At least the timeout of other requests, or a slow service would never be ready.
    timeout: Duration,
    /// The method that the probe calls, if it is a gRPC call.
    call: Option<Call>,
    /// The generator options for the first address.
    options: Options,
    /// Any answer will do.
    undemanding: bool,
    /// The program that is asked; others are ready when they take connections.
    program: String,
}

impl Probe {
    pub(crate) fn new(
        experiment: &Experiment,
        service: &Service,
        url: &Url,
        addresses: &[SocketAddr],
        scope: &Scope,
    ) -> Result<Self, TrialError> {
        let endpoints = addresses
            .iter()
            .map(|address| address::endpoint(service, url, *address));
        let endpoints: Vec<Endpoint> = endpoints.collect::<Result<_, _>>()?;
        let Some(first) = endpoints.first().cloned() else {
            return Err(TrialError::Setup(format!("{url} has no address")));
        };
        let usual = || {
            let line = if service.is_called() { HEALTH } else { "GET /" };
            Request::parse(line).map_err(|flaw| flawed("a request", flaw))
        };
        let request = match &service.ready {
            Some(request) => request.clone(),
            None => usual()?,
        };
        let timeout = service.connection.timeout.max(MIN_TIMEOUT);
        let mut scope = Scope {
            timeout,
            ..scope.clone()
        };
        if request.line() == HEALTH {
            scope.schema = Some(schema::health()?);
        }
        let request = request.bind(&scope, &url.authority(), &service.headers);
        let request = request.map_err(|flaw| flawed("`ready` of [target]", flaw))?;
        let mut ready = Vec::new();
        request.write(
            &Values {
                id: "ready",
                n: 0,
                row: &[],
                captured: "",
            },
            &mut ready,
        );
        Ok(Self {
            endpoints,
            chosen: OnceLock::new(),
            ready,
            timeout,
            call: request.call().cloned(),
            options: sender::options(experiment, service, first, None),
            undemanding: service.ready.is_none(),
            program: service
                .programs
                .last()
                .map(|program| program.name.clone())
                .unwrap_or_default(),
        })
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        self.chosen.get().unwrap_or(&self.options.endpoint)
    }

    /// The generator options for the service; see [`sender::options`].
    pub(crate) fn options(&self) -> Options {
        Options {
            endpoint: self.endpoint().clone(),
            ..self.options.clone()
        }
    }

    /// Checks whether an instance of a program is usable; the error says why not.
    pub(crate) fn is_ready(&self, state: &State) -> Result<(), String> {
        if state.program == self.program {
            return self.ask();
        }
        let Some(port) = state.port else { return Ok(()) };
        let mut why = String::new();
        for address in address::own(port) {
            match std::net::TcpStream::connect_timeout(&address, MIN_TIMEOUT) {
                Ok(_) => return Ok(()),
                Err(error) => why = format!("port {port}: {error}"),
            }
        }
        Err(why)
    }

    /// Asks whether the service is ready, at every address until one answers.
    pub(crate) fn ask(&self) -> Result<(), String> {
        let chosen = self.chosen.get();
        let is_used = |endpoint: &&Endpoint| {
            chosen.is_none_or(|chosen| {
                chosen.address == endpoint.address || chosen.others.contains(&endpoint.address)
            })
        };
        let mut why: Vec<String> = Vec::new();
        for endpoint in self.endpoints.iter().filter(is_used) {
            match fetch(endpoint, &self.ready, self.timeout) {
                Ok(answer) => {
                    self.judge(&answer)?;
                    self.chosen.get_or_init(|| self.with_others(endpoint));
                    return Ok(());
                }
                Err(error) => why.push(error.to_string()),
            }
        }
        Err(why.join("; "))
    }

    /// Adds the name's other addresses that are ready. Those of the other IP version are usually the same machines, and are left out.
    fn with_others(&self, first: &Endpoint) -> Endpoint {
        let is_other = |other: &&Endpoint| {
            other.address != first.address && other.address.is_ipv4() == first.address.is_ipv4()
        };
        let if_ready = |other: &Endpoint| {
            let answer = fetch(other, &self.ready, self.timeout).map_err(|error| error.to_string());
            let ready = answer.and_then(|answer| self.judge(&answer));
            let ready = ready.inspect_err(|why| {
                tracing::warn!("{} gets no load, because it is not ready: {why}", other.address);
            });
            ready.ok().map(|()| other.address)
        };
        let others = std::thread::scope(|scope| {
            let others = self.endpoints.iter().filter(is_other);
            let asking: Vec<_> = others.map(|other| scope.spawn(move || if_ready(other))).collect();
            asking
                .into_iter()
                .filter_map(|thread| thread.join().ok().flatten())
                .collect()
        });
        Endpoint {
            others,
            ..first.clone()
        }
    }

    /// Whether an answer says that the service is ready; if not, why.
    fn judge(&self, answer: &Response) -> Result<(), String> {
        let Some(call) = &self.call else {
            let is_ready = self.undemanding || answer.status() < 400;
            let why = || format!("it answers with status {}", answer.status());
            return is_ready.then_some(()).ok_or_else(why);
        };
        if !grpc_answer::speaks(answer) {
            return Err(format!(
                "it speaks HTTP/2, but not gRPC: the status is {}, and there is none of gRPC",
                answer.status()
            ));
        }
        let code = grpc_answer::code(answer);
        if code != Code::OK {
            let text = grpc_answer::text(answer);
            // A server that has no health service, or denies access to it, is still up.
            let is_there = self.undemanding && Status::Grpc(code).meaning() != Meaning::Unknown;
            return is_there
                .then_some(())
                .ok_or_else(|| format!("it answers with {}: {text}", code.name()));
        }
        if self.undemanding {
            let health = grpc_answer::with_answer(answer, call, Duration::ZERO, |answer| {
                let status = answer.json().and_then(|json| json.get("status"));
                status.and_then(|status| status.as_str()).map(str::to_owned)
            })?;
            match health.as_deref() {
                Some("SERVING") | None => {}
                Some(other) => return Err(format!("it says of itself that it is {other}")),
            }
        }
        Ok(())
    }
}
