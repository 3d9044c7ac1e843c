//! The requests that a load sends to a service: one, several in rotation, or those of a file.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tally_request::{Check, Request, Template};
use tally_workloads::Fingerprint;

use super::content::Content;
use super::model::{ModelKeys, ModelSpec};
use super::scenario::{self, Addressed, ResponseKeys, Scenario, ScenarioKeys};
use super::variables::{
    counters, initially_set, model_variables, reject_undeclared, report_parse_error, require_in_request,
};
use crate::diagnose::Diagnostics;
use crate::document::Value;
use crate::keys::{Field, Flat, FromValue, Kind, Reader, Table};
use crate::{Iterations, ServiceCheck, Think, Url, choices, keys};

/// The requests of a load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestSpec {
    /// Sent in rotation; at least one, unless `targets` supplies them.
    pub requests: Vec<Request>,
    /// A file of requests, in the formats of vegeta.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub targets: Option<PathBuf>,
    /// The data table that supplies a row of values to each request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
    /// How users go through the requests, if they are not sent in rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario: Option<Scenario>,
    /// The model whose operations the requests are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<ModelSpec>,
    /// The think time, unless the load's pattern holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub think: Option<Think>,
    /// A hash of what its files contain; see [`RequestSpec::set_contents`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<String>,
    /// The limits on its iterations.
    #[serde(default, skip_serializing_if = "Iterations::is_default")]
    pub iterations: Iterations,
    /// How many of a million checked responses may fail their checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerate: Option<u32>,
    /// Whether its connections are shared, or belong to one user or iteration.
    #[serde(default, skip_serializing_if = "Connect::is_shared")]
    pub connect: Connect,
    /// Whether every exchange is kept in full, for `--once`.
    #[serde(skip)]
    pub is_traced: bool,
    /// Whether to skip the extra iterations that try out the read-backs. `tally hunt` skips them to observe what the
    /// very first write does to the disk.
    #[serde(skip)]
    pub is_unrehearsed: bool,
}

impl RequestSpec {
    /// The samples of custom metrics that its steps take.
    pub fn samples(&self) -> impl Iterator<Item = &scenario::Capture> {
        self.scenario.iter().flat_map(Scenario::samples)
    }

    /// The files with request bodies. A name may have placeholders.
    pub fn body_files(&self) -> impl Iterator<Item = &Path> {
        self.requests.iter().flat_map(|request| {
            let parts = request.parts.iter().filter_map(|part| part.file.as_deref());
            parts.chain(request.body_file.as_deref())
        })
    }

    /// The names of the steps that are measured, in the order in which the history numbers them.
    pub fn step_names(&self) -> Vec<String> {
        if let Some(model) = &self.model {
            return model.step_names();
        }
        let steps = self.scenario.iter().flat_map(Scenario::measured_steps);
        steps.map(|step| step.name.clone()).collect()
    }

    /// The variables that the `body_file` of the request with this `index` may use.
    pub fn file_variables(&self, index: usize) -> Vec<String> {
        if self.model.is_some() {
            return model_variables();
        }
        let steps = self.scenario.iter().map(|scenario| &scenario.steps[index]);
        steps
            .flat_map(|step| step.file_variables.split_whitespace())
            .map(str::to_owned)
            .collect()
    }

    /// Records what its files contain. The fingerprint then covers their contents instead of their paths.
    pub fn set_contents(
        &mut self,
        requests: &[Request],
        columns: &[String],
        rows: impl Iterator<Item = String>,
    ) {
        let mut hash = Fingerprint::default();
        // Streamed into the hash, because a single string would hold a copy of a body file for each step that sends it.
        hash.add_written_fact("part", |out| {
            let _cannot_fail = serde_json::to_writer(out, &(requests, columns));
        });
        for row in rows {
            hash.add_fact("part", &row);
        }
        self.contents = Some(hash.finish());
    }

    /// The JSON that stands for these requests in the fingerprint. Paths are left out once the contents of the files
    /// are hashed.
    pub(super) fn fingerprint_json(&self) -> String {
        let mut spec = self.clone();
        // Groups change nothing that is sent.
        if let Some(scenario) = &mut spec.scenario {
            scenario.groups.clear();
        }
        if spec.contents.is_some() {
            let bodies = spec.requests.iter_mut().flat_map(|request| {
                request
                    .parts
                    .iter_mut()
                    .filter_map(|part| part.file.as_mut())
                    .chain(&mut request.body_file)
            });
            let data = spec.data.as_mut().map(|data| &mut data.file);
            for path in bodies.chain(data).chain(&mut spec.targets) {
                *path = PathBuf::new();
            }
        }
        serde_json::to_string(&spec).unwrap_or_default()
    }
}

keys! {
    /// A table of values.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Data in "[[load]]" {
        /// A CSV, JSON or JSON Lines file that supplies one row per request or iteration, or with `login` one per user. The path is relative to the experiment file.
        file as "data": PathBuf, optional;
        /// The order in which the rows of `data` are used.
        order as "rows": RowOrder, default "circular";
        /// The names of the columns of `data`, if it is a CSV file without a header: `["user", "password"]`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        columns: Vec<String>;
    }
}

choices! {
    /// The order in which the rows of a table are used.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum RowOrder {
        /// In order, starting over after the last row.
        Circular = "circular",
        /// In order, each row once. A table with too few rows is refused before anything is sent; a closed load ends with the last row, and the trial is inconclusive.
        Queue = "queue",
        /// At random, drawn from the seed.
        Random = "random",
    }
}

choices! {
    /// Whether the connections of a load are shared, or belong to one user or iteration.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum Connect {
        /// A request takes any idle connection, so users that think need few of them.
        Shared = "shared",
        /// Each user has its own, as a browser or a phone does. At a rate, they are closed after each iteration.
        PerUser = "per-user",
        /// Each iteration opens its own, and closes them at its end.
        PerIteration = "per-iteration",
    }
}

impl Default for Connect {
    fn default() -> Self {
        crate::defaults::<RequestKeys>().connect
    }
}

impl Connect {
    /// Whether requests take any connection.
    pub const fn is_shared(&self) -> bool {
        matches!(self, Self::Shared)
    }
}

#[allow(clippy::derivable_impls, reason = "`choices!` takes no `#[default]`")]
impl Default for RowOrder {
    fn default() -> Self {
        Self::Circular
    }
}

keys! {
    pub(crate) struct RequestKeys in "[[load]]" {
        /// The method and path of the request to your service: `POST /orders`. Placeholders: `{{ id }}`, `{{ n }}`,
        /// `{{ row.COLUMN }}`, `{{ env.VARIABLE }}`.
        request: Option<Addressed>;
        /// Its headers and body.
        content: Flat<Content>;
        /// Its checks and metrics.
        response: Flat<ResponseKeys>;
        /// The limits on its iterations.
        iterations: Flat<Iterations>;
        /// Whether users share their connections. A balancer that picks a server per connection sees only as many clients as there are connections.
        connect: Connect, default "shared";
        /// Several requests that are sent in rotation, instead of `request`.
        requests: Vec<Table<ListedRequest>>;
        /// A scenario.
        scenario: Flat<ScenarioKeys>;
        /// Its table of values.
        data: Option<Flat<Data>>;
        /// A file of requests in one of vegeta's formats, sent in rotation instead of `request`.
        targets: Option<PathBuf>;
        /// A model.
        model: Flat<ModelKeys>;
    }

    pub(crate) struct ListedRequest in "[[load.requests]]" {
        /// The method and path: `POST /orders`.
        request: Option<Request>, required;
        /// Its headers and body.
        content: Flat<Content>;
    }
    @instead { "name" | "check" | "weight" | "capture" | "think" => "it is a key of a step: write `steps` instead of `requests`" }
}

impl RequestKeys {
    /// The `check` of the load `name`, unless it belongs to the only step of its scenario.
    pub(crate) fn to_check(
        &self,
        name: &str,
        spec: &RequestSpec,
        load: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Option<ServiceCheck> {
        let conditions = self.response.0.check.as_ref()?;
        let is_single_step = spec.scenario.is_some() && !load.has("steps");
        if is_single_step {
            return None;
        }
        let is_grpc = spec.requests.iter().any(Request::is_grpc);
        Some(ServiceCheck {
            name: name.to_owned(),
            that: conditions.to_check(load, is_grpc, diagnostics)?,
            load: Some(name.to_owned()),
            after: None,
        })
    }

    /// Combines the keys of `load`. `target` is the URL of the service, if the file has it.
    pub(crate) fn to_spec(
        &self,
        load: &Reader,
        target: Option<&Url>,
        diagnostics: &mut Diagnostics,
    ) -> Option<RequestSpec> {
        let model = self.model.0.to_spec(load, Self::SECTION, diagnostics);
        if load.has("model") {
            return model.map(|(model, requests)| RequestSpec {
                requests,
                model: Some(model),
                connect: self.connect,
                ..RequestSpec::default()
            });
        }

        load.refuse_without(&["on_failure"], "steps", diagnostics);
        load.refuse_without(&["relogin", "denied", "session"], "login", diagnostics);
        load.refuse_without(&["rows", "columns"], "data", diagnostics);
        let sends_commands = load.scheme.is_some();
        if sends_commands {
            load.refuse(
                &["targets"],
                "it only applies to HTTP: use `request` with `data`",
                diagnostics,
            );
        }

        // A single request also runs as a scenario if it uses a counter such as `vu`, or goes to another server.
        let is_scenario = scenario::KEYS.iter().any(|key| load.has(key))
            || !counters(load).is_empty()
            || self
                .request
                .as_ref()
                .is_some_and(|addressed| addressed.other_origin(target).is_some());
        let spec = if is_scenario {
            let load_keys = scenario::LoadLevelKeys {
                scenario: &self.scenario.0,
                request: self.request.as_ref(),
                content: &self.content.0,
                response: &self.response.0,
            };
            let (scenario, requests) = scenario::read(&load_keys, target, load, diagnostics);
            RequestSpec {
                requests,
                scenario: Some(scenario),
                ..RequestSpec::default()
            }
        } else {
            self.to_plain_spec(load, diagnostics)?
        };

        Some(RequestSpec {
            data: self.data.clone().map(|Flat(data)| data),
            iterations: self.iterations.0,
            connect: self.connect,
            tolerate: self.response.0.tolerate.map(|share| share.0),
            ..spec
        })
    }

    /// A load whose requests are independent of each other.
    fn to_plain_spec(&self, load: &Reader, diagnostics: &mut Diagnostics) -> Option<RequestSpec> {
        require_in_request(load, &initially_set(load), diagnostics);
        let single_request = self.request.as_ref().map(|addressed| &addressed.request);
        let mut requests = Vec::new();
        requests.extend(self.content.0.apply_to_request(single_request, load, diagnostics));
        for table in &self.requests {
            let content = &table.keys.content.0;
            requests.extend(content.apply_to_request(table.keys.request.as_ref(), table, diagnostics));
        }

        let mut sources = ["request", "requests", "targets"]
            .into_iter()
            .filter(|key| load.has(key));
        let Some(first) = sources.next() else {
            load.report_incomplete(
                "`request` is missing in [[load]]",
                "add `request = \"GET /\"`: the method and path to send",
                diagnostics,
            );
            return None;
        };
        if let Some(second) = sources.next() {
            let message = format!("a load has `{first}` or `{second}`, not both");
            load.refuse_together(
                [first, second],
                &message,
                "leave one of them out, or write two loads",
                diagnostics,
            );
            return None;
        }
        if first == "requests" && requests.is_empty() {
            load.invalid("requests", "F0205", "the list of requests is empty", diagnostics)
                .label("empty")
                .help("write `[[load.requests]]` with `request = \"GET /\"` below it");
        }

        Some(RequestSpec {
            requests,
            targets: self.targets.clone(),
            ..RequestSpec::default()
        })
    }
}

impl FromValue for Template {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // A number or a boolean is accepted as its text.
        let text_node = field.node.coerced_to_text();
        let template = Self::parse(field.element(&text_node).text(diagnostics)?);
        report_parse_error(
            reject_undeclared(template, field.parent, Self::unknown_variables),
            field.node,
            diagnostics,
        )
    }
}

impl FromValue for Check {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let text = field.text(diagnostics)?;
        let check = match field.parent.scheme {
            Some(scheme) => Self::of_commands(text, scheme.syntax),
            None => Self::parse(text),
        };
        report_parse_error(
            reject_undeclared(check, field.parent, Self::unknown_variables),
            field.node,
            diagnostics,
        )
    }
}

impl FromValue for Request {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let text = field.text(diagnostics)?;
        let request = field
            .parent
            .scheme
            .map_or_else(|| Self::parse(text), |scheme| scheme.parse(text));
        let unknown_variables = |_: &Self, known: &[String]| {
            Template::parse(text).map_or_default(|line| line.unknown_variables(known))
        };
        report_parse_error(
            reject_undeclared(request, field.parent, unknown_variables),
            field.node,
            diagnostics,
        )
    }
}

/// A header or an environment variable.
impl FromValue for (String, Template) {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // The characters that HTTP allows in the name of a header (RFC 9110, "token").
        let is_token_byte = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
        if field.name.is_empty() || !field.name.bytes().all(is_token_byte) {
            let what = if matches!(field.kind, Kind::Headers) {
                "header"
            } else {
                "variable"
            };
            let message = format!("`{}` is not a valid {what} name", field.name.escape_debug());
            diagnostics
                .at(&field.node.place, "F0301", message)
                .label("its name")
                .help("letters, digits, `-` and `_`");
            return None;
        }
        Some((field.name.to_owned(), Template::from_value(field, diagnostics)?))
    }
}

/// A program and its arguments; never empty.
#[derive(Clone, Debug)]
pub struct CommandLine(pub Vec<Template>);

impl FromValue for CommandLine {
    const KIND: Kind = Kind::Texts;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let words: Vec<Template> = Vec::from_value(field, diagnostics)?;
        let Value::Array(items) = &field.node.value else {
            return None;
        };
        if items.is_empty() {
            diagnostics
                .at(&field.node.place, "F0205", "the command is empty")
                .label("empty")
                .help("write the program first: `[\"./orders\", \"--port\", \"{{ port }}\"]`");
        }
        // An invalid word was reported and left out.
        let are_all_valid = words.len() == items.len();
        (!words.is_empty() && are_all_valid).then_some(Self(words))
    }
}
