//! The keys of a scenario.

use std::time::Duration;

use tally_request::Check;

use super::values::{Addressed, Conditions, Millionths};
use super::websocket::{Listener, WebSocketKeys};
use super::{Effect, Repeat, Stream};
use crate::diagnose::Diagnostics;
use crate::document::Node;
use crate::keys::{CustomKind, DAY, Field, Flat, FromValue, Kind, Table};
use crate::service::content::Content;
use crate::service::structured::Structured;
use crate::think::Think;
use crate::{choices, keys};

/// The kind of a key that holds nested steps. A constant declaration cannot refer to itself, so the value stays
/// unparsed until the enclosing step is read.
const NESTED: Kind = Kind::Custom(&CustomKind {
    example: "[{ request = \"GET /\" }]",
    words: &[],
    tables: &[],
    schema: |_| serde_json::json!({ "$ref": "#/properties/load/items/properties/login" }),
});

choices! {
    pub(crate) enum OnFailure {
        /// The iteration ends.
        Stop = "stop",
        /// The user goes on, up to a step that needs a value which the failed one did not capture.
        Continue = "continue",
    }
}

keys! {
    pub(crate) struct ScenarioKeys in "[[load]]" {
        /// A scenario, instead of `request`: the steps of one iteration, in order. The load's `headers` apply to each step by which their variables are set.
        steps: Vec<Table<EntryKeys>>;
        /// One step or a list, which each user takes before its first iteration, and again when the login has expired.
        login: Option<Steps>;
        /// Whether a user logs in again after a 401, a 403 or a redirect that no check accepts, and repeats that request if it had no effect.
        relogin: bool, default true;
        /// The condition under which a response is a [denial](../guides/logins.md#an-expired-login), like a 401: `body contains 'Please sign in'`.
        denied: Option<(String, Node)>;
        /// After how long a login may end, if the service does not state that itself. An earlier [denial](../guides/logins.md#an-expired-login) is an error.
        session: Option<Duration> = Kind::duration(1, 365 * DAY);
        /// One step or a list, taken once before the load and not measured. All users get its variables.
        setup: Option<Steps>;
        /// One step or a list, taken once after the read-back, with the variables and cookies of `setup`.
        teardown: Option<Steps>;
        /// Begin each iteration without cookies, as a new visitor. Not with `login`.
        clear_cookies: bool, default false;
        /// Variables that are set at the start of each iteration: `set.sku = "{{ uuid }}"`.
        set: Vec<Variable<Structured>> = Kind::Values;
        /// What follows a failed step. Default: `stop`.
        on_failure: Option<OnFailure>;
        /// The steps are guesses, as those of an [import](../guides/importing.md#from-an-openapi-description). One that never works in the rehearsal ends the trial before its load, as inconclusive.
        inferred: bool, default false;
        /// The users [listen](../guides/grpc-and-streams.md#check-delivery) on their WebSockets for the messages of a load: `listen.to = "chat"`.
        listen: Option<Listener>;
    }

    pub(crate) struct EntryKeys in "[[load.steps]]" {
        /// Its name in reports, and in `load = "LOAD.STEP"` of checks and expectations. Steps of one name count together, and a group
        /// names those of its steps that have no name; `group_duration` times the group as a whole. Default: `step-1` and so on.
        name: Option<String> = Kind::Label;
        /// Its request.
        step: Flat<StepKeys>;
        /// Variables that are set before the request: `set.title = "{{ text(12) }}"`.
        set: Vec<Variable<Structured>> = Kind::Values;
        /// The pause after it, instead of the load's `think`.
        think: Option<Think>;
        /// A group of steps, instead of `request`.
        steps: Option<Node> = NESTED;
        /// Send the requests of `steps` at once, six at a time.
        parallel: bool, default false;
        /// A weighted choice, instead of `request`: the user takes one of these steps.
        one_of: Option<Node> = NESTED;
        /// In `one_of`: how often this step is taken, relative to the others.
        weight: u32 = Kind::integer(1, 1_000_000), default 1;
        /// The probability that it is taken. Default: always.
        chance: Option<Millionths>;
        /// Take it only under this condition on variables and on the latest response: `status == 200 && item`.
        condition as "if": Option<(String, Node)>;
        /// The step or steps to take if `if` is false. Without `if`, when `chance` skips it.
        otherwise as "else": Option<Node> = NESTED;
        /// Take it `10` times, `"2..5"` times, or for `"30s"`.
        repeat: Option<Repeat>;
        /// Take it for each value of a range or a list: `each.page = "1..5"`, `each.item = "{{ items }}"`.
        each: Vec<Variable<Structured>> = Kind::Values;
        /// Repeat it as long as this condition holds before it.
        as_long_as as "while": Option<(String, Node)>;
        /// Repeat it until this condition holds after it. If `repeat` runs out first, that is a failed check.
        until: Option<(String, Node)>;
        /// What follows if it fails. Default: as in its group or load.
        on_failure: Option<OnFailure>;
        /// The run can pass even if no user reaches it.
        optional: bool, default false;
    }
    @instead {
        "url" | "path" | "method" | "get" | "post" => "put the method and path in `request`: `request = \"POST /orders\"`",
        "json" => "use `body`: `body = { key = \"{{ id }}\" }`",
        "query" | "params" | "qs" => "put the query in `request`: `GET /search?q={{ row.word }}`",
        "sleep" | "pause" => "use `think`",
        "loop" | "count" | "times" | "during" => "use `repeat`",
        "for" | "foreach" | "for_each" | "over" => "use `each.NAME`",
        "when" | "ifTrue" => "use `if`",
        "expect" | "assert" | "status" => "use `check`: `check = \"status == 200\"`",
        "batch" | "resources" => "use `parallel = true` with `steps`",
    }

    pub(crate) struct StepKeys in "[[load.steps]]" {
        /// The request: `GET /items/{{ item }}`. A whole URL, or a captured one, sends it to another server. `WS /chat` opens the user's [WebSocket](../guides/grpc-and-streams.md#websockets).
        request: Option<Addressed>;
        /// Its headers and body.
        content: Flat<Content>;
        /// What it does on the user's WebSocket, instead of `request`.
        websocket: Flat<WebSocketKeys>;
        /// Its checks and metrics.
        response: Flat<ResponseKeys>;
        /// Variables that are taken from the response: `capture.item = "json('$.id')"`, or `header(...)`, `cookie(...)`, `regex(...)`.
        capture: Vec<Variable<Check>> = Kind::Pairs;
        /// What the step does to the item that checks with `when = "after"` read back.
        effect: Option<Effect>;
        /// How many redirects to follow. Default: as in `[target]`.
        redirects: Option<u8> = Kind::integer(0, 50);
    }

    pub(crate) struct ResponseKeys in "a request" {
        /// A condition on each response, or a list of them: `status == 201`.
        check: Option<Conditions>;
        /// The share of the checked responses that may fail their checks. Default: none.
        tolerate: Option<Millionths>;
        /// Custom metrics, each a number, `duration` or a condition: `metric.hits = "count('$.results')"`. A list takes several samples.
        metric: Vec<Sampled> = Kind::Headers;
        /// Where a response of server-sent events ends: `{ last = "[DONE]" }`. One that ends earlier is an error.
        stream: Option<Table<Stream>>;
    }
}

/// The name of a variable, and how it gets its value.
pub(crate) struct Variable<T> {
    pub(super) name: String,
    pub(super) value: T,
    pub(super) node: Node,
}

impl<T: FromValue> FromValue for Variable<T> {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // `id` is the only built-in name that a scenario may redefine.
        if !Check::is_variable_name(field.name) && field.name != "id" {
            let message = format!("`{}` cannot name a variable", field.name.escape_debug());
            let help = "use letters, digits and `_`, and no built-in name such as `n`, `status` or `count`: `item_count`";
            diagnostics
                .at(&field.node.place, "F0301", message)
                .label("its name")
                .help(help);
        }
        Some(Self {
            name: field.name.to_owned(),
            value: T::from_value(field, diagnostics)?,
            node: field.node.clone(),
        })
    }
}

/// The name of a custom metric, and the expression of a sample.
pub(crate) struct Sampled {
    pub(crate) name: String,
    /// Its unparsed text, and its node for diagnostics.
    pub(crate) expression: (String, Node),
}

impl FromValue for Sampled {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let is_name_char = |c: char| c.is_alphanumeric() || "_-".contains(c);
        if !(1..=100).contains(&field.name.len()) || !field.name.chars().all(is_name_char) {
            let message = format!("`{}` cannot name a metric", field.name.escape_debug());
            diagnostics
                .at(&field.node.place, "F0301", message)
                .label("its name")
                .help("use up to 100 letters, digits, `_` and `-`");
        }
        Some(Self {
            name: field.name.to_owned(),
            expression: FromValue::from_value(field, diagnostics)?,
        })
    }
}

/// One step, or a list of them.
pub(crate) struct Steps(pub(super) Vec<Table<EntryKeys>>);

impl FromValue for Steps {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "{ request = \"POST /token\" }",
        words: &[],
        tables: &[EntryKeys::SECTION],
        schema: |tables| serde_json::json!({ "oneOf": [tables[0], { "type": "array", "items": tables[0] }] }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let nodes = field.node.elements();
        Some(Self(
            nodes
                .iter()
                .filter_map(|node| Table::from_value(&field.element(node), diagnostics))
                .collect(),
        ))
    }
}
