//! Connects to a service: finds the address that answers, and whether the service is ready.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use tally_load::{Endpoint, Response, fetch};
use tally_plan::{Service, Url};
use tally_programs::State;
use tally_request::{Call, Code, Meaning, Request, Scope, Status, Values};

use crate::questions::flawed;
use crate::{address, grpc_answer, schema};
use tally_trial::Problem;

/// How long one question whether the service is ready may take, if its requests have a shorter timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The standard health check. A server need not implement it: any gRPC answer shows that the server is up.
const HEALTH: &str = "GRPC grpc.health.v1.Health/Check";

/// The addresses of a service, and the request that asks whether it is ready.
#[derive(Debug)]
pub(crate) struct Probe {
    /// One for each address that the service may have.
    endpoints: Vec<Endpoint>,
    /// The one that answered.
    chosen: OnceLock<usize>,
    ready: Vec<u8>,
    /// At least the timeout of other requests, or a slow service would never be ready.
    timeout: Duration,
    /// The method that the probe calls, if it is a gRPC call.
    call: Option<Call>,
    /// See `tally_plan::Connection`.
    pub(crate) redirects: u8,
    pub(crate) max_answer: u64,
    /// Any answer will do.
    undemanding: bool,
    /// The program that is asked; others are ready when they take connections.
    program: String,
}

impl Probe {
    pub(crate) fn new(
        service: &Service,
        url: &Url,
        addresses: &[SocketAddr],
        scope: &Scope,
    ) -> Result<Self, Problem> {
        let endpoints = addresses
            .iter()
            .map(|address| address::endpoint(service, url, *address));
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
            endpoints: endpoints.collect::<Result<_, _>>()?,
            chosen: OnceLock::new(),
            ready,
            timeout,
            call: request.call().cloned(),
            redirects: service.connection.redirects,
            max_answer: service.connection.max_answer,
            undemanding: service.ready.is_none(),
            program: service
                .programs
                .last()
                .map(|program| program.name.clone())
                .unwrap_or_default(),
        })
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoints[self.chosen.get().copied().unwrap_or_default()]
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
        let mut why: Vec<String> = Vec::new();
        for (place, endpoint) in self.endpoints.iter().enumerate() {
            if self.chosen.get().is_some_and(|chosen| *chosen != place) {
                continue;
            }
            match fetch(endpoint, &self.ready, self.timeout) {
                Ok(answer) => {
                    self.judge(&answer)?;
                    let _ = self.chosen.set(place);
                    return Ok(());
                }
                Err(error) => why.push(error.to_string()),
            }
        }
        Err(if why.is_empty() {
            "it has no address".to_owned()
        } else {
            why.join("; ")
        })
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
