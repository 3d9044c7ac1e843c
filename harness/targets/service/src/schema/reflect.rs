//! Asks a gRPC server for its methods (server reflection), if no file describes them.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tally_clients::{Endpoint, fetch};
use tally_config::{Service, Url};
use tally_request::{Code, Files, Request, Schema, Scope, Template, Values};

use crate::grpc_answer;
use tally_trial::TrialError;

/// How long one answer may take, if other calls have a shorter timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum files to fetch by reflection; a server with more needs its `.proto` files.
const MOST: usize = 2_000;
/// Older servers have the same service under the second name.
const VERSIONS: [&str; 2] = ["v1", "v1alpha"];
const HELP: &str = "say where its methods are described: `proto = \"orders.proto\"` in [target], or --proto";

/// The methods of the server at `endpoint`.
pub(crate) fn ask(
    service: &Service,
    url: &Url,
    endpoint: &Endpoint,
    scope: &Scope,
) -> Result<Schema, TrialError> {
    let mut told = Err(String::new());
    for version in VERSIONS {
        let asking = BoundLoad {
            service,
            url,
            endpoint,
            scope: Scope {
                schema: Some(super::reflection(version)?),
                timeout: scope.timeout.max(MIN_TIMEOUT),
                ..scope.clone()
            },
            line: format!("GRPC grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"),
        };
        match asking.schema() {
            Err(Refusal::Unknown) => told = Err("it has no reflection".to_owned()),
            Err(Refusal::Other(why)) => {
                told = Err(why);
                break;
            }
            Ok(schema) => return Ok(schema),
        }
    }
    told.map_err(|why| TrialError::input(format!("{url} does not tell its methods: {why}"), HELP))
}

/// Why a question has no answer.
enum Refusal {
    /// The server does not know the service.
    Unknown,
    Other(String),
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

struct BoundLoad<'a> {
    service: &'a Service,
    url: &'a Url,
    endpoint: &'a Endpoint,
    scope: Scope,
    line: String,
}

impl BoundLoad<'_> {
    /// All files of all services, and what they import.
    fn schema(&self) -> Result<Schema, Refusal> {
        let answer = self.question(&json!({ "listServices": "*" }))?;
        let services = answer
            .pointer("/listServicesResponse/service")
            .and_then(Value::as_array);
        let names = services
            .into_iter()
            .flatten()
            .filter_map(|service| service["name"].as_str());
        let mut files = Files::default();
        for name in names.filter(|name| !name.starts_with("grpc.reflection.")) {
            self.take(&json!({ "fileContainingSymbol": name }), &mut files)?;
        }
        let mut asked = BTreeSet::new();
        let next = |files: &Files, asked: &BTreeSet<String>| {
            let missing = files.missing().find(|name| !asked.contains(*name));
            missing.map(str::to_owned)
        };
        while let Some(missing) = next(&files, &asked) {
            self.take(&json!({ "fileByFilename": missing }), &mut files)?;
            asked.insert(missing);
            if asked.len() > MOST {
                return Err(format!("it has more than {MOST} files").into());
            }
        }
        Ok(files.reflected_schema()?)
    }

    fn take(&self, question: &Value, files: &mut Files) -> Result<(), Refusal> {
        let answer = self.question(question)?;
        let found = answer
            .pointer("/fileDescriptorResponse/fileDescriptorProto")
            .and_then(Value::as_array);
        for file in found.into_iter().flatten().filter_map(Value::as_str) {
            files.add(file)?;
        }
        Ok(())
    }

    fn question(&self, question: &Value) -> Result<Value, Refusal> {
        let flaw = |flaw: tally_request::Flaw| Refusal::Other(flaw.to_string());
        let mut request = Request::parse(&self.line).map_err(flaw)?;
        request.body = Some(Template::literal(&question.to_string()));
        let request = request
            .bind(&self.scope, &self.url.authority(), &self.service.headers)
            .map_err(flaw)?;
        let mut bytes = Vec::new();
        request.write(
            &Values {
                id: "methods",
                n: 0,
                row: &[],
                captured: "",
            },
            &mut bytes,
        );
        let answer = fetch(self.endpoint, &bytes, self.scope.timeout).map_err(|error| error.to_string())?;
        let Some(call) = request.call() else {
            return Err(Refusal::Unknown);
        };
        match grpc_answer::code(&answer) {
            Code::OK => {}
            Code::UNIMPLEMENTED => return Err(Refusal::Unknown),
            code => return Err(format!("{}: {}", code.name(), grpc_answer::text(&answer)).into()),
        }
        let json =
            grpc_answer::with_answer(&answer, call, self.scope.timeout, |answer| answer.json().cloned())?;
        let json = json.ok_or_else(|| "its answer cannot be read".to_owned())?;
        match json
            .pointer("/errorResponse/errorMessage")
            .and_then(Value::as_str)
        {
            Some(why) => Err(format!("asked for {question}, it says: {why}").into()),
            None => Ok(json),
        }
    }
}
