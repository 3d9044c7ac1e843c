//! The protocols that a service may speak. A new one is a file in `protocol/` and a line in [`PROTOCOLS`].

mod body_error;
mod commands;
mod driver;
pub(crate) mod grpc;
mod http;
mod postgres;
mod resp;
mod was_served;
mod websocket;

use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use tally_clients::{CodecFactory, Endpoint, FetchError, Origin, Response, fetch};
use tally_config::{Scheme, Service};
use tally_core::Unready;
use tally_request::Undecodable;
use tally_request::{
    BoundCheck, BoundRequest, Headers, Meaning, ParseError, Request, ResponseView, Scope, Status, Values,
};

use crate::transcript::excerpt;
pub(crate) use body_error::BODY_ERROR;
pub(crate) use driver::{DRIVER_KEY, DRIVER_PORT};
use was_served::WasServed;

const PROTOCOLS: &[&dyn Protocol] = &[
    &http::Http,
    &grpc::Grpc,
    &resp::RESP,
    &postgres::POSTGRES,
    &driver::DRIVER,
];

/// The protocols that experiment files may use beside HTTP and gRPC.
pub fn schemes() -> Vec<Scheme> {
    PROTOCOLS
        .iter()
        .filter_map(|protocol| protocol.scheme())
        .collect()
}

/// How requests are written, and what responses mean. The defaults are those of HTTP.
pub(crate) trait Protocol: Debug + Sync {
    /// How experiment files select it. The HTTP family is the default, and needs nothing.
    fn scheme(&self) -> Option<Scheme> {
        None
    }

    /// Its wire format.
    fn codec(&self, service: &Service, scope: &Scope) -> Result<CodecFactory, ParseError>;

    /// The readiness probe, if the experiment has none.
    fn probe(&self) -> Result<Request, ParseError>;

    /// Appends a request as the codec takes it; nothing if it cannot be written with these values.
    fn write(&self, request: &BoundRequest, values: &Values<'_>, out: &mut Vec<u8>);

    /// Like [`Self::write`], but may return an [upload](tally_clients::Source::write_sharing) instead of appending it.
    fn write_sharing(&self, request: &BoundRequest, values: &Values<'_>, out: &mut Vec<u8>) -> Vec<Bytes> {
        self.write(request, values, out);
        Vec::new()
    }

    /// A request on one line, as evidence.
    fn transcript(&self, request: &BoundRequest, values: &Values<'_>) -> String {
        excerpt(&request.body_text(values))
    }

    /// The outcome rule: the [meaning](Status::meaning) of this status says whether the request took effect, did not, or may have.
    fn status(&self, response: &Response) -> Status {
        Status::Http(response.status())
    }

    /// The protocol's own name for an error status, and the server's explanation, which may be empty.
    fn error(&self, _response: &Response) -> (Option<String>, String) {
        (None, String::new())
    }

    /// Fails if a response is not a valid one to `request`, whatever the checks say.
    fn validate(&self, _request: &BoundRequest, _response: &Response) -> Result<(), String> {
        Ok(())
    }

    /// Calls `inspect` once, on the response as checks see it, unless it is [invalid](Self::validate). What `inspect` has
    /// parsed stays with the response, so that checks, captures and metrics share one scan of the body.
    fn decode(
        &self,
        request: &BoundRequest,
        response: &Response,
        took: Duration,
        inspect: &mut dyn FnMut(&ResponseView<'_>),
    ) -> Result<(), String> {
        let headers: &Headers<'_> = &|name| response.header(name);
        let body = || response.body().map_err(|error| Undecodable(error.to_string()));
        let parsed = || response.parsed();
        let mut view = ResponseView::on_demand(response.status(), headers, &body, took).sharing(&parsed);
        // The size of a discarded body is that of its content only if it was not compressed.
        view.discarded_bytes = response
            .discarded_len()
            .filter(|_| response.header("content-encoding").is_none());
        view.is_stream = request.is_stream;
        view.is_json_lines = response.is_json_lines();
        view.may_be_utf8 = response.may_be_utf8();
        view.set_source(request, response.redirect_target());
        inspect(&view);
        Ok(())
    }

    /// Whether a response says that the login is wrong, so that waiting does not help.
    fn rejects_login(&self, _response: &Response) -> bool {
        false
    }

    /// Whether the response to a probe shows that the service is ready; if not, why.
    /// If the probe is the default one (`is_default`), any response is enough.
    fn is_ready(&self, _probe: &BoundRequest, response: &Response, is_default: bool) -> Result<(), String> {
        match self.status(response) {
            status if is_default || status.meaning() == Meaning::Done => Ok(()),
            status => Err(format!("it responds with status {status}")),
        }
    }
}

/// The protocol of the service's connections.
pub(crate) fn of(service: &Service) -> &'static dyn Protocol {
    select(service.client.protocol.as_deref(), service.is_grpc())
}

/// gRPC is selected by the request, not by the URL: the same connection can carry other HTTP/2 requests.
fn select(name: Option<&str>, is_grpc: bool) -> &'static dyn Protocol {
    let is_named = |protocol: &&dyn Protocol| {
        protocol
            .scheme()
            .is_some_and(|scheme| name == Some(scheme.names[0]))
    };
    match PROTOCOLS.iter().copied().find(is_named) {
        Some(protocol) => protocol,
        None if is_grpc => &grpc::Grpc,
        None => &http::Http,
    }
}

/// A WebSocket too is selected by the request, and begins on any connection of HTTP/1.1.
fn of_websocket(request: &Request) -> Option<&'static dyn Protocol> {
    if request.opens_websocket() {
        return Some(&websocket::WebSocket::Handshake);
    }
    request
        .needs_websocket()
        .then_some(&websocket::WebSocket::Message)
}

/// A request that is ready to be written again and again, with its protocol.
#[derive(Clone, Debug)]
pub struct PreparedRequest {
    pub(crate) protocol: &'static dyn Protocol,
    pub(crate) bound: BoundRequest,
    /// Whether it is a `GET` or a `HEAD`, which change nothing unless a step is read back.
    pub(crate) is_safe: bool,
    pub(crate) was_served: WasServed,
    /// Whether it goes to another server than the target.
    pub(crate) is_foreign: bool,
    /// The condition that recognises an error in the body of a success; see [`Service::error`].
    error_condition: Option<Box<BoundCheck>>,
    /// The condition that recognises a denial; see [`tally_config::Scenario::denied`].
    pub(crate) denial_condition: Option<Box<BoundCheck>>,
    call: body_error::Call,
}

impl PreparedRequest {
    /// Resolves what is the same for all requests to `authority`.
    ///
    /// # Errors
    /// If the request names a value that `scope` lacks.
    pub fn new(
        request: &Request,
        service: &Service,
        scope: &Scope,
        authority: &str,
    ) -> Result<Self, ParseError> {
        let mut bound = request.bind(scope, authority, &service.headers)?;
        bound.is_secure = service.url.as_ref().is_some_and(|url| url.secure);
        // Only commands have a syntax. Any other request is HTTP or gRPC, whatever the service's protocol.
        let protocol_name = request.syntax.and(service.client.protocol.as_deref());
        Ok(Self {
            protocol: of_websocket(request).unwrap_or_else(|| select(protocol_name, request.is_grpc())),
            bound,
            is_safe: matches!(request.method.name(), "GET" | "HEAD"),
            was_served: WasServed::default(),
            is_foreign: false,
            call: body_error::Call::of(request),
            denial_condition: None,
            error_condition: service
                .error
                .as_ref()
                .map(|error| error.bind(scope).map(Box::new))
                .transpose()?,
        })
    }

    /// An HTTP request to another server than the target, and so without the target's headers.
    pub(crate) fn to_origin(
        request: &Request,
        scope: &Scope,
        is_secure: bool,
        authority: &str,
    ) -> Result<Self, ParseError> {
        let mut bound = request.bind(scope, authority, &[])?;
        bound.is_secure = is_secure;
        Ok(Self {
            protocol: of_websocket(request).unwrap_or(&http::Http),
            bound,
            is_safe: matches!(request.method.name(), "GET" | "HEAD"),
            was_served: WasServed::default(),
            is_foreign: true,
            call: body_error::Call::No,
            error_condition: None,
            denial_condition: None,
        })
    }

    /// The same request to `origin`.
    pub(crate) fn readdressed(&self, origin: &Origin) -> Self {
        Self {
            bound: self.bound.readdressed(origin.is_secure, &origin.authority()),
            error_condition: self.error_condition.clone(),
            denial_condition: self.denial_condition.clone(),
            was_served: self.was_served.clone(),
            ..*self
        }
    }

    /// The origin of the captured URL that it follows with these values, if that is not its own.
    pub(crate) fn foreign_origin(&self, values: &Values<'_>) -> Option<Origin> {
        let (is_secure, authority) = self.bound.foreign_origin(values)?;
        Origin::new(is_secure, &authority)
    }

    pub(crate) fn write(&self, values: &Values<'_>, out: &mut Vec<u8>) {
        self.protocol.write(&self.bound, values, out);
    }

    /// See [`Protocol::write_sharing`].
    pub(crate) fn write_sharing(&self, values: &Values<'_>, out: &mut Vec<u8>) -> Vec<Bytes> {
        self.protocol.write_sharing(&self.bound, values, out)
    }

    pub(crate) fn transcript(&self, values: &Values<'_>) -> String {
        self.protocol.transcript(&self.bound, values)
    }

    /// Sends it outside the load, with `id` as its only value.
    ///
    /// # Errors
    /// If there is no response.
    pub fn fetch(&self, endpoint: &Endpoint, id: &str, timeout: Duration) -> Result<Response, FetchError> {
        let mut bytes = Vec::new();
        self.write(&Values { id, ..Values::NONE }, &mut bytes);
        let fetched = fetch(endpoint, &bytes, timeout);

        let shown = || self.transcript(&Values { id, ..Values::NONE });
        match &fetched {
            Ok(response) => tracing::debug!(
                "probe `{}`: {}: {}",
                shown(),
                endpoint.address,
                self.protocol.status(response)
            ),
            Err(error) => tracing::debug!("probe `{}`: {error}", shown()),
        }
        fetched
    }

    /// Checks that `response` is a success.
    ///
    /// # Errors
    /// What it is instead.
    pub fn require_success(&self, response: &Response) -> Result<(), Unready> {
        // A custom readiness probe is judged by the same rule.
        self.protocol
            .is_ready(&self.bound, response, false)
            .map_err(Unready)
    }

    /// Calls `inspect` on the response, as checks see it.
    ///
    /// # Errors
    /// If it cannot be decoded.
    pub fn decode<T>(
        &self,
        response: &Response,
        took: Duration,
        inspect: impl Fn(&ResponseView<'_>) -> T,
    ) -> Result<T, Undecodable> {
        let mut result = None;
        self.protocol
            .decode(&self.bound, response, took, &mut |decoded| {
                result = Some(inspect(decoded));
            })
            .map_err(Undecodable)?;
        result.ok_or_else(|| Undecodable("the response cannot be decoded".to_owned()))
    }
}
