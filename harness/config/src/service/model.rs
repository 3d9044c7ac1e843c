//! `model` in `[[load]]`: the file says how each operation is sent, and Tally generates the operations.
//!
//! The history of a model's operations is checked against the guarantees that the service claims. A [`Function`]
//! declares one operation, such as `enqueue`.

mod declared;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_consistency::{AnyModel, Class, Delivery, Function, Isolation, Promises, variables};
use tally_history::Metric;
use tally_request::{Check, Name, Request, Syntax, Template};

pub(super) use self::declared::FunctionKeys;
use super::content::Content;
use crate::diagnose::Diagnostics;
use crate::document::Value;
use crate::keys::{CustomKind, Field, Flat, FromValue, HOUR, Kind, Reader, Section, Table};
use crate::{choices, keys};

/// A load with a model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelSpec {
    /// The model, with what the service promises.
    pub model: AnyModel,
    /// How to read the response to each of the load's requests, in the same order.
    pub operations: Vec<OperationSpec>,
    /// How many keys are in use at a time.
    pub keys: u32,
    /// After how many acknowledged writes a set or list is replaced by a new one.
    pub writes_per_key: u32,
    /// How many values a register has; none if they are unique.
    pub values: Option<u32>,
    /// How long a lock is held.
    pub hold: Duration,
}

impl ModelSpec {
    /// The index of an operation, and of its request.
    pub fn position(&self, function: &str) -> Option<usize> {
        self.operations
            .iter()
            .position(|operation| operation.function == function)
    }

    /// Whether its checker can count `metric`.
    pub(crate) fn detects(&self, metric: Metric) -> bool {
        self.model.detects(match metric {
            Metric::Lost => Class::Lost,
            Metric::Duplicated => Class::Duplicated,
            Metric::Wrong => Class::Wrong,
            Metric::Conflicting => Class::Conflicting,
            _ => return false,
        })
    }

    /// The declaration of each operation.
    pub fn functions(&self) -> impl Iterator<Item = &'static Function> {
        self.operations
            .iter()
            .filter_map(|operation| self.model.kind().function(&operation.function))
    }

    /// Whether an operation removes the element that it returns, as `dequeue` does.
    pub fn consumes(&self) -> bool {
        self.functions().any(Function::consumes)
    }

    /// The names under which the operations are reported; none if they are parts of transactions.
    pub fn step_names(&self) -> Vec<String> {
        if self.model.kind().has_transactions {
            return Vec::new();
        }
        self.functions()
            .map(|function| function.name.to_owned())
            .collect()
    }
}

choices! {
    pub(crate) enum DeliveryKind {
        /// No element is lost.
        AtLeast = "at-least-once",
        /// No element is delivered twice.
        AtMost = "at-most-once",
        /// No element is lost or delivered twice.
        Exactly = "exactly-once",
    }

    pub(crate) enum IsolationKind {
        /// Transactions see only committed data.
        ReadCommitted = "read-committed",
        /// Each transaction reads from one snapshot, and concurrent ones write different keys.
        Snapshot = "snapshot-isolation",
        /// Transactions appear to run one at a time.
        Serializable = "serializable",
        /// Transactions appear to run one at a time, in real-time order.
        Strict = "strict-serializable",
    }
    @instead { "repeatable-read" => "PostgreSQL's REPEATABLE READ is `snapshot-isolation`; Adya's is checked by `serializable`" }
}

keys! {
    pub(crate) struct ModelKeys in "[[load]]" {
        /// Tally generates the operations of this model, instead of sending `request`, and checks their history.
        model: Option<AnyModel>;
        /// How each operation is sent.
        functions: Flat<FunctionKeys>;
        /// model: how many keys are in use at a time; fewer keys mean more contention. Default: 4 for registers, sets and lists, otherwise 1.
        keys: Option<u32> = Kind::integer(1, 10_000);
        /// register: write only the values from 1 to this number. By default all values are unique, which reveals more.
        values: Option<u32> = Kind::integer(2, 1_000_000);
        /// set, append: after how many acknowledged writes a key is replaced by a new one. Default: 256 for a set, otherwise 16.
        writes_per_key: Option<u32> = Kind::integer(1, 10_000);
        /// set, counter: every read must contain what was acknowledged before it, not just the read after the load.
        read_your_writes: bool, default false;
        /// queue: how often an element is delivered.
        delivery: DeliveryKind, default "at-least-once";
        /// queue: elements are delivered in the order in which they were enqueued.
        fifo: bool, default false;
        /// lock: how long a client holds the lock.
        hold: Duration = Kind::duration(1, HOUR), default "10ms";
        /// lock: after this time from a client's first request, the service may give its lock to another. Default: never.
        lease: Option<Duration> = Kind::duration(10, HOUR);
        /// append: the isolation level that the service promises.
        isolation: IsolationKind, default "serializable";
    }

    pub(crate) struct OperationKeys in "an operation of a model" {
        /// The request. A string in place of the table is short for this key.
        request: Option<Request>, required;
        /// Its headers and body.
        content: Flat<Content>;
        /// How to read its response.
        response: Flat<OperationSpec>;
    }

    /// How to read the response to an operation.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct OperationSpec in "an operation of a model" {
        @derived {
            /// The name of its [`Function`].
            function: String;
        }
        /// Where the response has what was read: `json('$.items[*].id')`. Default: the body, or the rows of a query. For
        /// `acquire`: the fencing token.
        value: Option<Check>;
        /// The condition under which a successful response means that the operation took effect: `json('$.count') == 1`.
        /// Required for `cas` and `acquire`.
        applied: Option<Check>;
        /// Extracts `{{ captured }}` for the requests that follow `dequeue`, `prepare` or `acquire`. For the `read` of a
        /// register: the version that `cas` sends in place of `{{ expected }}`.
        capture: Option<Check>;
    }
}

/// A request, or a table with one.
pub(crate) struct Operation {
    request: Request,
    table: Option<Table<OperationKeys>>,
}

impl FromValue for Operation {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"GET {{ key }}\"",
        words: &[],
        tables: &[OperationKeys::SECTION],
        schema: |tables| serde_json::json!({ "oneOf": [{ "type": "string" }, tables[0]] }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        if !matches!(field.node.value, Value::Table(_)) {
            let request = Request::from_value(
                &Field {
                    kind: Kind::Text,
                    ..*field
                },
                diagnostics,
            )?;
            return Some(Self { request, table: None });
        }
        let table = Table::<OperationKeys>::from_value(
            &Field {
                kind: OperationKeys::KIND,
                ..*field
            },
            diagnostics,
        )?;
        let request =
            table
                .keys
                .content
                .0
                .apply_to_request(table.keys.request.as_ref(), &table, diagnostics)?;
        Some(Self {
            request,
            table: Some(table),
        })
    }
}

/// Whether `request` has the placeholder of this name.
pub fn has_placeholder(request: &Request, wanted: &str) -> bool {
    request
        .templates()
        .flat_map(Template::names)
        .any(|name| match name {
            Name::Variable(name) => name == wanted,
            Name::Captured => wanted == "captured",
            _ => false,
        })
}

impl Operation {
    fn to_spec(
        &self,
        function: &Function,
        has_earlier_capture: bool,
        load: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> OperationSpec {
        let name = function.name;
        let mut refuse = |message: String, help: &str| {
            load.invalid(name, "F0205", message, diagnostics)
                .label("this operation")
                .help(help.to_owned());
        };

        // A declared variable that ends in `?` is optional. The request must send the others, except that a captured
        // version can replace `expected`, and that a `body_file` is not inspected here.
        for &variable in variables() {
            let declared = function
                .variables
                .iter()
                .find(|declared| declared.trim_end_matches('?') == variable);
            let is_sent = has_placeholder(&self.request, variable);
            let is_required = declared.is_some_and(|declared| !declared.ends_with('?'));
            let is_replaced = variable == "expected" && has_placeholder(&self.request, "captured");
            if is_sent && declared.is_none() {
                refuse(format!("`{name}` has no `{variable}`"), "remove the placeholder");
            } else if is_required && !is_sent && !is_replaced && self.request.body_file.is_none() {
                refuse(
                    format!("`{name}` does not send `{{{{ {variable} }}}}`"),
                    "put the placeholder into the request",
                );
            }
        }

        let statement = self.request.body.as_ref().map_or("", Template::text);
        if name == "acquire"
            && self.request.syntax == Some(Syntax::Sql)
            && statement.to_lowercase().contains("_advisory_")
        {
            refuse(
                "an advisory lock belongs to a connection, and clients share connections".to_owned(),
                "use a driver that keeps a connection for each owner",
            );
        }
        if !has_earlier_capture && has_placeholder(&self.request, "captured") {
            refuse(
                format!("nothing is captured before `{name}`"),
                "add `capture` to `dequeue`, `prepare`, `acquire`, or for a `cas` to `read`",
            );
        }
        // An operation such as `cas` can be declined in a successful response, so the file must say how to tell.
        if !function.condition_failed_statuses.is_empty()
            && !self.table.as_ref().is_some_and(|table| table.has("applied"))
        {
            let help = format!(
                "say which response means success: `{name} = {{ request = \"...\", applied = \"body == 1\" }}`"
            );
            refuse(format!("`applied` is missing in `{name}`"), &help);
        }

        let mut response = OperationSpec::default();
        if let Some(table) = &self.table {
            let mut unused_keys = OperationSpec::SECTION.names();
            unused_keys.retain(|key| !function.response_settings.contains(key));
            table.no_effect(&unused_keys, &format!("for `{name}`"), "remove it", diagnostics);
            response = table.keys.response.0.clone();
        }
        OperationSpec {
            function: name.to_owned(),
            ..response
        }
    }
}

impl ModelKeys {
    /// The model and the requests of its operations; none if `load` has no valid model. `load_section` declares all request
    /// keys of a load; those that cannot be combined with `model` are reported.
    pub(super) fn to_spec(
        &self,
        load: &Reader,
        load_section: &Section,
        diagnostics: &mut Diagnostics,
    ) -> Option<(ModelSpec, Vec<Request>)> {
        let model_keys = Self::SECTION.names();
        load.refuse_without(&model_keys, "model", diagnostics);
        let model = self.model?.with(&self.promises(load));
        let kind = model.kind();

        let mut non_model_keys = load_section.names();
        non_model_keys.retain(|key| !model_keys.contains(key) && *key != "connect");
        load.no_effect(
            &non_model_keys,
            "with `model`",
            "each operation has its own request; common headers go into [target]",
            diagnostics,
        );

        // A model may be written in several forms, each with required and optional keys. The last form whose first
        // required key is in the load applies; the default is the first form.
        let chosen_form = kind.forms.iter().rfind(|(required, _)| load.has(required[0]));
        let (required, optional) = *chosen_form.or(kind.forms.first())?;
        let context = format!("for `model = \"{}\"`", kind.name);
        let allowed_keys = [required, optional, &["keys"]].concat();
        let inapplicable_keys: Vec<_> = model_keys
            .into_iter()
            .filter(|key| *key != "model" && !allowed_keys.contains(key))
            .collect();
        load.no_effect(
            &inapplicable_keys,
            &context,
            &format!("remove it; this load can have `{}`", allowed_keys.join("`, `")),
            diagnostics,
        );
        for key in required.iter().filter(|key| !load.has(key)) {
            load.report_incomplete(
                format!("`{key}` is missing {context}"),
                format!("say how it is sent: `{key} = \"...\"`"),
                diagnostics,
            );
        }
        self.check_combinations(load, diagnostics);

        let mut operations = Vec::<OperationSpec>::new();
        let mut requests = Vec::new();
        for function in kind.functions {
            let Some(operation) = self.functions.0.get(function.name) else {
                continue;
            };
            // What a `read` captures is available only to `cas`; other captures are available to all later operations.
            let mut capturing = operations.iter().filter(|earlier| earlier.capture.is_some());
            let has_earlier_capture =
                capturing.any(|earlier| earlier.function != "read" || function.name == "cas");
            operations.push(operation.to_spec(function, has_earlier_capture, load, diagnostics));
            requests.push(operation.request.clone());
        }

        let spec = ModelSpec {
            model,
            operations,
            keys: self.keys.unwrap_or(kind.default_keys),
            writes_per_key: self.writes_per_key.unwrap_or(kind.default_writes_per_key),
            values: self.values,
            hold: self.hold,
        };
        Some((spec, requests))
    }

    fn check_combinations(&self, load: &Reader, diagnostics: &mut Diagnostics) {
        let is_http_or_grpc = load.scheme.is_none();
        if is_http_or_grpc {
            load.refuse(
                &["begin", "commit"],
                "over HTTP, send all steps in one `transaction`",
                diagnostics,
            );
        } else {
            load.refuse_without(&["begin"], "commit", diagnostics);
            load.refuse_without(&["commit"], "begin", diagnostics);
        }
        if self.delivery != DeliveryKind::AtLeast {
            let message = "a queue with `ack` delivers an element again if that request fails";
            load.refuse_together(
                ["ack", "delivery"],
                message,
                "write `delivery = \"at-least-once\"`",
                diagnostics,
            );
        }
    }

    fn promises(&self, load: &Reader) -> Promises {
        Promises {
            read_your_writes: self.read_your_writes,
            delivery: Some(match self.delivery {
                DeliveryKind::AtLeast => Delivery::AtLeastOnce,
                DeliveryKind::AtMost => Delivery::AtMostOnce,
                DeliveryKind::Exactly => Delivery::ExactlyOnce,
            }),
            fifo: self.fifo,
            redelivers: Some(load.has("ack")),
            lease: self.lease.map(tally_base::nanos),
            isolation: Some(match self.isolation {
                IsolationKind::ReadCommitted => Isolation::ReadCommitted,
                IsolationKind::Snapshot => Isolation::SnapshotIsolation,
                IsolationKind::Serializable => Isolation::Serializable,
                IsolationKind::Strict => Isolation::StrictSerializable,
            }),
        }
    }
}
