//! Asks a gRPC server for its methods (server reflection), if no file describes them.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tally_clients::Endpoint;
use tally_config::{Service, Url};
use tally_request::{Code, Files, Request, Schema, Scope, Template};

use crate::protocol::{PreparedRequest, grpc};
use tally_trial::TrialError;

/// Reflection gets at least this long to respond, even if the configured timeout is shorter.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum files to fetch by reflection; a server with more needs its `.proto` files.
const MAX_FILES: usize = 2_000;
/// Older servers have the same service under the second name.
const VERSIONS: [&str; 2] = ["v1", "v1alpha"];
const HELP: &str = "say where its methods are described: `proto = \"orders.proto\"` in [target], or --proto. \
    If reflection needs a token, put it into `headers` of [target]";

/// The methods of the server at `endpoint`.
pub(crate) fn ask(
    service: &Service,
    url: &Url,
    endpoint: &Endpoint,
    scope: &Scope,
) -> Result<Schema, TrialError> {
    let mut reason = String::new();
    for version in VERSIONS {
        let reflection = Reflection {
            service,
            url,
            endpoint,
            scope: Scope {
                schema: Some(super::reflection(version)?),
                timeout: scope.timeout.max(MIN_TIMEOUT),
                ..scope.clone()
            },
            request_line: format!("GRPC grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"),
        };
        match reflection.schema() {
            Err(QueryError::Unimplemented) => reason = "it has no reflection".to_owned(),
            Err(QueryError::Refused(why) | QueryError::Other(why)) => {
                reason = why;
                break;
            }
            Ok(schema) => return Ok(schema),
        }
    }

    Err(TrialError::input(
        format!("{url} does not describe its methods: {reason}"),
        HELP,
    ))
}

enum QueryError {
    /// The server does not know the service.
    Unimplemented,
    /// The server responded that it cannot supply what was asked for.
    Refused(String),
    Other(String),
}

impl From<tally_request::SchemaError> for QueryError {
    fn from(error: tally_request::SchemaError) -> Self {
        Self::Other(error.to_string())
    }
}

impl From<String> for QueryError {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

struct Reflection<'a> {
    service: &'a Service,
    url: &'a Url,
    endpoint: &'a Endpoint,
    scope: Scope,
    request_line: String,
}

impl Reflection<'_> {
    /// The files of all services, and what they import, as far as the server has them. A method that is called must be
    /// complete, but servers often lack other services, and imports that only define options.
    fn schema(&self) -> Result<Schema, QueryError> {
        let response = self.query(&json!({ "listServices": "*" }))?;
        let services = response
            .pointer("/listServicesResponse/service")
            .and_then(Value::as_array);
        let names = services
            .into_iter()
            .flatten()
            .filter_map(|service| service["name"].as_str());
        let mut files = Files::default();
        let mut refusal = None;
        let mut fetch = |query: Value, files: &mut Files| match self.fetch_files(&query, files) {
            Err(QueryError::Refused(why)) => {
                refusal.get_or_insert(why);
                Ok(false)
            }
            other => other.map(|()| true),
        };
        let mut has_service = false;
        for name in names.filter(|name| !name.starts_with("grpc.reflection.")) {
            has_service |= fetch(json!({ "fileContainingSymbol": name }), &mut files)?;
        }

        // Each import is requested only once, so the loop ends even if the server does not supply it.
        let mut requested = BTreeSet::new();
        let next_missing_import = |files: &Files, requested: &BTreeSet<String>| {
            let missing = files.missing().find(|name| !requested.contains(*name));
            missing.map(str::to_owned)
        };
        while let Some(missing) = next_missing_import(&files, &requested) {
            fetch(json!({ "fileByFilename": missing }), &mut files)?;
            requested.insert(missing);
            if requested.len() > MAX_FILES {
                return Err(format!("it has more than {MAX_FILES} files").into());
            }
        }
        files.forget_missing();
        match (files.reflected_schema(), refusal) {
            (Ok(_), Some(refusal)) if !has_service => Err(refusal.into()),
            (Err(why), Some(refusal)) => Err(format!("{refusal}, and {why}").into()),
            (schema, _) => Ok(schema?),
        }
    }

    fn fetch_files(&self, query: &Value, files: &mut Files) -> Result<(), QueryError> {
        let response = self.query(query)?;
        let descriptors = response
            .pointer("/fileDescriptorResponse/fileDescriptorProto")
            .and_then(Value::as_array);
        for file in descriptors.into_iter().flatten().filter_map(Value::as_str) {
            files.add(file)?;
        }
        Ok(())
    }

    fn query(&self, query: &Value) -> Result<Value, QueryError> {
        let invalid = |invalid: tally_request::ParseError| QueryError::Other(invalid.to_string());
        let mut request = Request::parse(&self.request_line).map_err(invalid)?;
        request.body = Some(Template::literal(&query.to_string()));
        let request = PreparedRequest::new(&request, self.service, &self.scope, &self.url.authority())
            .map_err(invalid)?;
        let response = request
            .fetch(self.endpoint, "methods", self.scope.timeout)
            .map_err(|error| error.to_string())?;
        if grpc::code(&response) == Code::UNIMPLEMENTED {
            return Err(QueryError::Unimplemented);
        }
        if let (Some(code), text) = request.protocol.error(&response) {
            let why = format!("{code}: {text}");
            // Some servers end the call instead of sending an `errorResponse`.
            let is_refusal = grpc::code(&response) == Code::NOT_FOUND;
            return Err(if is_refusal {
                QueryError::Refused(why)
            } else {
                why.into()
            });
        }
        let json = request
            .decode(&response, self.scope.timeout, |decoded| decoded.json().cloned())
            .map_err(|why| why.0)?;
        let json = json.ok_or_else(|| "its response cannot be read".to_owned())?;
        match json
            .pointer("/errorResponse/errorMessage")
            .and_then(Value::as_str)
        {
            Some(why) => Err(QueryError::Refused(format!("the query {query} failed: {why}"))),
            None => Ok(json),
        }
    }
}
