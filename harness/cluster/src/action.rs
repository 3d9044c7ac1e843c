//! Runs a probe or a setup step against one node.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tally_clients::{Endpoint, Response, error_code};
use tally_config::{NodeAction, NodeCall, Service, Url};
use tally_load::{PreparedRequest, address, flawed, scope};
use tally_request::{BoundCheck, Check, CheckOutcome, ParseError, Request, ResponseView, Scope, Values};
use tally_trial::TrialError;

use crate::nodes::{CommandOutput, Nodes};

/// The errors of PostgreSQL and Redis between opening their port and being able to serve.
const STARTING_ERROR_CODES: [&str; 2] = ["57P03", "LOADING"];

/// Why an action did not succeed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The node responded with an error, or the condition does not hold.
    Refused(String),
    /// It is still starting, and did not carry out the request.
    Starting(String),
    /// It did not respond, or Tally cannot evaluate the response.
    Unknown(String),
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(why) | Failure::Starting(why) | Failure::Unknown(why) => why,
        }
    }
}

/// A [`NodeAction`] with its values filled in.
#[derive(Debug)]
pub(crate) struct Action {
    pub(crate) spec: NodeAction,
    call: Call,
    condition: Option<BoundCheck>,
}

#[derive(Debug)]
enum Call {
    Request(Box<(PreparedRequest, Endpoint)>),
    Command(Vec<String>),
    Label(String),
}

/// The result of a call, and how long the call took.
pub(crate) enum Reply {
    Response(Response, Duration),
    Exited(CommandOutput, Duration),
}

impl Action {
    /// A request goes to `address`, and names the node's own `url` if it has one. `place` names the action in errors.
    pub(crate) fn bind(
        spec: &NodeAction,
        service: &Service,
        url: Option<&Url>,
        address: Option<SocketAddr>,
        scope: &Scope,
        place: &str,
    ) -> Result<Self, TrialError> {
        let bind_request = |request: &Request, service: &Service| {
            let no_port = || {
                TrialError::input(
                    format!("{place}: the program has no port"),
                    "put `{{ port }}` into its command, or declare `ports`",
                )
            };
            let address = address.ok_or_else(no_port)?;
            let base = service.url.clone().unwrap_or_else(|| scope::loopback_url(0));
            let url = Url {
                host: url.unwrap_or(&base).host.clone(),
                port: address.port(),
                ..base
            };
            let request = PreparedRequest::new(request, service, scope, &url.authority())
                .map_err(|error| flawed(place, error))?;
            Ok::<_, TrialError>(Call::Request(Box::new((
                request,
                address::endpoint(service, &url, address, scope)?,
            ))))
        };

        let call = match &spec.call {
            NodeCall::Request(request) => bind_request(request, service)?,
            NodeCall::Http(request) => bind_request(request, &plain_http(service))?,
            NodeCall::Label(label) => Call::Label(label.clone()),
            NodeCall::Command(words) => Call::Command(scope::render_words(words, scope, place)?),
        };

        let condition = spec
            .that
            .as_ref()
            .map(|condition| with_ports(condition, scope)?.bind(scope))
            .transpose();
        Ok(Self {
            spec: spec.clone(),
            call,
            condition: condition.map_err(|error| flawed(place, error))?,
        })
    }

    /// Whether the two differ at most in their conditions, so that one reply serves both.
    pub(crate) fn has_same_call(&self, other: &Self) -> bool {
        (&self.spec.call, &self.spec.port) == (&other.spec.call, &other.spec.port)
    }

    pub(crate) fn call(
        &self,
        nodes: &dyn Nodes,
        node: usize,
        timeout: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Reply, Failure> {
        let begun = Instant::now();
        let reply = match &self.call {
            Call::Request(call) => {
                let (request, endpoint) = &**call;
                let response = request
                    .fetch(endpoint, "probe", timeout)
                    .map_err(|error| error.to_string());
                response.map(|response| Reply::Response(response, begun.elapsed()))
            }
            // A test for a label is reported like a command that prints nothing.
            Call::Label(label) if nodes.has_label(node, label) => Ok(Reply::Exited(
                CommandOutput::Success(String::new()),
                Duration::ZERO,
            )),
            Call::Label(label) => Ok(Reply::Exited(
                CommandOutput::Failure(format!("it has no label `{label}`")),
                Duration::ZERO,
            )),
            Call::Command(command) => {
                tracing::debug!(
                    node,
                    "running {}",
                    tally_secrets::redact(&tally_secrets::mask(&command.join(" ")))
                );
                nodes
                    .exec(node, command, timeout, is_cancelled)
                    .map(|exited| Reply::Exited(exited, begun.elapsed()))
                    .map_err(|error| error.to_string())
            }
        };
        reply.map_err(Failure::Unknown)
    }

    /// Succeeds if the call succeeded and the condition holds. The output of a command is checked as if it were the
    /// body of a response with status 200.
    pub(crate) fn judge(&self, reply: &Reply) -> Result<(), Failure> {
        let check_condition = |view: &ResponseView<'_>| {
            let Some(condition) = &self.condition else {
                return Ok(());
            };
            match condition.judge(view, &Values::NONE) {
                CheckOutcome::Passed => Ok(()),
                CheckOutcome::Undecided(why) => Err(Failure::Unknown(why)),
                CheckOutcome::Failed(why) | CheckOutcome::Gone(why) | CheckOutcome::NotJson(why) => {
                    Err(Failure::Refused(why))
                }
            }
        };
        match (reply, &self.call) {
            (Reply::Exited(CommandOutput::Failure(why), _), _) => Err(Failure::Refused(why.clone())),
            (Reply::Exited(CommandOutput::Success(output), latency), _) => check_condition(
                &ResponseView::new(200, &|_| None, output.trim_end().as_bytes(), *latency),
            ),
            (Reply::Response(response, latency), Call::Request(call)) => {
                let (request, _) = &**call;
                // An error status is a failure, unless the condition tests the status itself.
                if !self.condition.as_ref().is_some_and(BoundCheck::asks_status) {
                    let is_starting =
                        error_code(response).is_some_and(|code| STARTING_ERROR_CODES.contains(&code));
                    request
                        .require_success(response)
                        .map_err(|why| why.0)
                        .map_err(if is_starting {
                            Failure::Starting
                        } else {
                            Failure::Refused
                        })?;
                }
                request
                    .decode(response, *latency, check_condition)
                    .map_err(|error| Failure::Unknown(error.0))?
            }
            (Reply::Response(..), Call::Command(_) | Call::Label(_)) => {
                unreachable!("a command gets no response")
            }
        }
    }
}

/// A condition with the ports in its strings filled in, such as that of `'127.0.0.1:{{ port }}'`.
///
/// A condition is no template: one of its strings may have a `{{` as text. So `}}` closes the nearest `{{`, and not the
/// first, as it does in [`tally_request::pieces`].
fn with_ports(condition: &Check, scope: &Scope) -> Result<Check, ParseError> {
    let mut parts = condition.text().split("{{");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let filled = part.split_once("}}").and_then(|(name, rest)| {
            let port = match name.trim() {
                // The default port is the first one.
                "port" => scope.ports.first()?.1,
                name => scope::port(scope, name.strip_prefix("port.")?)?,
            };
            Some(format!("{port}{rest}"))
        });
        // Any other placeholder stays as it was written.
        text += &filled.unwrap_or_else(|| ["{{", part].concat());
    }
    Check::try_from(text)
}

/// The service without its protocol, TLS and credentials.
fn plain_http(service: &Service) -> Service {
    Service {
        url: None,
        client: Default::default(),
        headers: Vec::new(),
        loads: Vec::new(),
        connection: tally_config::Connection::default(),
        ..service.clone()
    }
}
