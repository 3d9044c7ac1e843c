//! Makes values that satisfy a schema, from its examples where that is harmless.
//!
//! An example's id or name may belong to an item that exists, which the service might then overwrite. So names are
//! generated, and ids are those of items that the iteration created, or come from the user.
//!
//! A body has the required fields and those of its example. A value is a valid example or default, or is generated from
//! the format, the limits and the pattern.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tally_request::import::Text;
use tally_secrets::{has_credential, is_credential_field};

use crate::document::{elements, entries};
use crate::error::Reason;
use crate::fields::{Place, is_envelope};
use crate::operation::Operation;
use crate::pattern;
use crate::resource::Resources;
use crate::schema::{Kind, MAX_NAME, Schema};
use crate::words::{ends_in, is_among, is_id, quoted, variable, words};

/// The most values in the requests of one operation, and how deep they nest.
const MAX_VALUES: usize = 500;
const MAX_DEPTH: usize = 12;
/// A longer example, in bytes, is not used.
const MAX_EXAMPLE: usize = 1_000;
/// The last words of fields by which a service may find an existing item.
const NAMES: &str =
    "name username nickname login handle slug key sku title label alias identifier ref reference path";

/// A value with placeholders.
#[derive(Clone, Debug)]
pub(crate) enum Sample {
    /// A number, a boolean or `null`, or a placeholder for one.
    Bare(Text),
    Text(Text),
    List(Vec<Sample>),
    Object(Vec<(String, Sample)>),
}

/// `{{ name }}`.
pub(crate) fn placeholder(name: &str) -> Text {
    let mut text = Text::default();
    text.push_placeholder(name);
    text
}

impl Sample {
    /// The value of a variable, with the type that `schema` asks for.
    pub(crate) fn variable(name: &str, schema: &Schema<'_>) -> Self {
        match schema.kind() {
            Kind::Number => Self::Bare(placeholder(name)),
            _ => Self::Text(placeholder(name)),
        }
    }

    fn literal(value: &Value) -> Self {
        match value {
            Value::String(text) => Self::Text(text.as_str().into()),
            other => Self::Bare(other.to_string().as_str().into()),
        }
    }

    pub(crate) fn to_json(&self) -> Text {
        let string = |text: &str| Value::from(text).to_string();
        let (open, parts, close) = match self {
            Self::Bare(text) => return text.clone(),
            Self::Text(text) => {
                let without_quotes = |quoted: String| quoted[1..quoted.len() - 1].to_owned();
                (
                    "\"",
                    vec![text.map(|literal| without_quotes(string(literal)))],
                    "\"",
                )
            }
            Self::List(items) => ("[", items.iter().map(Self::to_json).collect(), "]"),
            Self::Object(fields) => {
                let field = |(name, value): &(String, Self)| {
                    let mut text = Text::from(&*format!("{}: ", string(name)));
                    text.append(value.to_json());
                    text
                };
                ("{", fields.iter().map(field).collect(), "}")
            }
        };
        let mut json = Text::from(open);
        for (index, part) in parts.into_iter().enumerate() {
            json.push_str(if index > 0 { ", " } else { "" });
            json.append(part);
        }
        json.push_str(close);
        json
    }

    /// As the value of a parameter or of a form's field. All styles of a list agree on a single element.
    pub(crate) fn to_text(&self) -> Text {
        match self {
            Self::Bare(text) | Self::Text(text) => text.clone(),
            Self::List(items) => items.first().map_or_default(Self::to_text),
            Self::Object(_) => self.to_json(),
        }
    }
}

/// What must be there before a request can be sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Needs {
    /// The resources of which the iteration must have created an item.
    pub(crate) items: BTreeSet<usize>,
    /// The environment variables for what no operation creates, each with its purpose.
    pub(crate) values: BTreeMap<String, String>,
    /// Those for credentials.
    pub(crate) credentials: BTreeMap<String, String>,
}

impl Needs {
    pub(crate) fn add(&mut self, other: &Self) {
        self.items.extend(&other.items);
        self.values.extend(other.values.clone());
        self.credentials.extend(other.credentials.clone());
    }
}

/// Makes the values of one request.
pub(crate) struct Sampler<'a, 'd> {
    resources: &'a Resources<'d>,
    operation: &'a Operation<'d>,
    /// The resource that the request creates or changes.
    subject: Option<usize>,
    /// The places in the body that get a variable of the iteration.
    given: &'a [(Place<'d>, String)],
    /// Where the current value is.
    place: Place<'d>,
    count: usize,
    pub(crate) needs: Needs,
}

impl<'a, 'd> Sampler<'a, 'd> {
    pub(crate) fn new(
        resources: &'a Resources<'d>,
        operation: &'a Operation<'d>,
        subject: Option<usize>,
    ) -> Self {
        Self {
            resources,
            operation,
            subject,
            given: &[],
            place: Vec::new(),
            count: 0,
            needs: Needs::default(),
        }
    }

    /// From now on, makes a body that has these variables at these places.
    pub(crate) const fn give(&mut self, given: &'a [(Place<'d>, String)]) {
        self.given = given;
    }

    /// Whether the property `name` of the current value is or contains one of the given places.
    pub(crate) fn is_given(&self, name: Option<&'d str>) -> bool {
        let place = [&self.place[..], &[name]].concat();
        self.given.iter().any(|(given, _)| given.starts_with(&place))
    }

    /// The variable for the key of what `name` refers to: an item of the iteration, or else one that the user names.
    pub(crate) fn reference(&mut self, name: &str) -> String {
        self.created(name).unwrap_or_else(|| {
            let purpose = format!("the `{}` of something that exists", quoted(name));
            self.needs.values.insert(variable(name), purpose);
            format!("env.{}", variable(name))
        })
    }

    fn created(&mut self, name: &str) -> Option<String> {
        let found = self.resources.referred_to(name, self.operation);
        let (resource, variable) = found.filter(|(resource, _)| Some(*resource) != self.subject)?;
        self.needs.items.insert(resource);
        Some(variable.to_owned())
    }

    /// The value of a property or a parameter, or with no `name` of a list's element.
    pub(crate) fn below(
        &mut self,
        name: Option<&'d str>,
        nodes: &[&'d Value],
        example: &'d Value,
    ) -> Result<Sample, Reason> {
        let schema = Schema::of(self.operation.document, nodes)?;
        self.place.push(name);
        let value = self.value(&schema, example);
        self.place.pop();
        value
    }

    /// A value for `schema`. `example` is its part of an example from further out, or `null`.
    pub(crate) fn value(&mut self, schema: &Schema<'d>, example: &'d Value) -> Result<Sample, Reason> {
        self.count += 1;
        if self.count > MAX_VALUES || self.place.len() > MAX_DEPTH {
            return Err(Reason::TooLarge);
        }
        if let Some((_, variable)) = self.given.iter().find(|(place, _)| *place == self.place) {
            return Ok(Sample::variable(variable, schema));
        }
        let examples = || std::iter::once(example).chain(schema.examples());
        let first =
            |test: fn(&Value) -> bool| examples().find(|example| test(example)).unwrap_or(&Value::Null);
        match schema.kind() {
            Kind::Object => self.object(schema, first(Value::is_object)),
            Kind::List => self.list(schema, first(Value::is_array)),
            Kind::Any if self.place.is_empty() || example.is_object() => {
                self.object(schema, first(Value::is_object))
            }
            Kind::Any if example.is_array() => self.list(schema, example),
            _ => self.scalar(schema, examples().find(|example| fits(schema, example))),
        }
    }

    /// Has the required properties, the given ones, and the harmless ones of the example.
    fn object(&mut self, schema: &Schema<'d>, example: &'d Value) -> Result<Sample, Reason> {
        let (properties, required) = (schema.properties()?, schema.required()?);
        let mut names = required.clone();
        let given = self
            .given
            .iter()
            .filter(|(place, _)| place.starts_with(&self.place));
        names.extend(given.filter_map(|(place, _)| *place.get(self.place.len())?));
        // Many descriptions mark nothing as required, although an item needs a name.
        let creates = |subject: usize| {
            std::ptr::eq(
                &raw const self.resources.operations[self.resources.all[subject].create],
                self.operation,
            )
        };
        if required.is_empty() && !names.is_empty() && self.subject.is_some_and(creates) {
            names.extend(
                ["name", "title"]
                    .into_iter()
                    .filter(|name| properties.contains_key(name)),
            );
        }
        let is_useful = |(name, value): &(&str, &Value)| {
            ((properties.is_empty() && name.len() <= MAX_NAME) || properties.contains_key(name))
                && !value.is_null()
                && !is_credential_field(name)
        };
        names.extend(
            entries(example)
                .take(MAX_VALUES)
                .filter(is_useful)
                .map(|(name, _)| name),
        );

        let mut fields = Vec::new();
        for name in names {
            let nodes = properties.get(name).map_or(&[][..], Vec::as_slice);
            if Schema::of(schema.document, nodes).is_ok_and(|property| property.is("readOnly")) {
                continue;
            }
            let value = if required.contains(name) || self.is_given(Some(name)) {
                Some(self.below(Some(name), nodes, &example[name])?)
            } else if is_id(name) {
                None
            } else {
                self.optional(false, |sampler| sampler.below(Some(name), nodes, &example[name]))
            };
            fields.extend(value.map(|value| (name.to_owned(), value)));
        }
        Ok(Sample::Object(fields))
    }

    /// Has one element if it may, because an empty list is often refused although the schema allows it.
    fn list(&mut self, schema: &Schema<'d>, example: &'d Value) -> Result<Sample, Reason> {
        let element =
            |sampler: &mut Self, index: usize| sampler.below(None, &[schema.get("items")], &example[index]);
        let least = schema
            .count("minItems")
            .unwrap_or(0)
            .max(usize::from(self.is_given(None)));
        let is_known = || {
            !example[0].is_null()
                || schema
                    .items()
                    .is_ok_and(|items| items.kind() == Kind::Object || items.is_fixed())
        };
        Ok(Sample::List(match least {
            0 if is_known() && schema.count("maxItems") != Some(0) => {
                Vec::from_iter(self.optional(true, |sampler| element(sampler, 0)))
            }
            _ => (0..least)
                .map(|index| element(self, index))
                .collect::<Result<_, _>>()?,
        }))
    }

    /// What `make` returns, unless it fails, needs a value from the user, or needs other items although it may not.
    fn optional(
        &mut self,
        may_need_items: bool,
        make: impl FnOnce(&mut Self) -> Result<Sample, Reason>,
    ) -> Option<Sample> {
        // Leaves the rest of the limits to what is required, also in a schema that contains itself.
        if self.count > MAX_VALUES / 2 || self.place.len() > MAX_DEPTH / 3 {
            return None;
        }
        let before = std::mem::take(&mut self.needs);
        let value = make(self)
            .ok()
            .filter(|_| self.needs.values.is_empty() && (may_need_items || self.needs.items.is_empty()));
        let further = std::mem::replace(&mut self.needs, before);
        value.inspect(|_| self.needs.add(&further))
    }

    fn scalar(&mut self, schema: &Schema<'d>, example: Option<&Value>) -> Result<Sample, Reason> {
        let mut names = self.place.iter().rev().flatten().copied();
        let (name, outer) = (names.next().unwrap_or("body"), names.next());
        let no_value = || Reason::NoValue(quoted(name));
        if schema.is_fixed() {
            return example.map(Sample::literal).ok_or_else(no_value);
        }
        if schema.kind() == Kind::Boolean {
            return Ok(Sample::literal(example.unwrap_or(&Value::Bool(false))));
        }

        // In a creation, a plain `id` is the new item's own. In `{"team": {"id": 7}}` it is the team's.
        let noun = self.subject.map(|subject| &*self.resources.all[subject].noun);
        let is_plain_id = is_id(name) && words(name).len() == 1;
        let is_own_id =
            is_plain_id && noun.is_some_and(|noun| outer.is_none_or(|outer| is_envelope(outer, noun)));
        if is_id(name) && !is_own_id {
            let name = outer
                .filter(|_| is_plain_id)
                .map_or_else(|| name.to_owned(), |outer| format!("{outer}_{name}"));
            return Ok(Sample::variable(&self.reference(&name), schema));
        }
        // A reference may also be named only after what it refers to: `"author": 7`, `"from_account": "DE02"`.
        // But a number that may be zero, or has a default, is an amount.
        let is_amount = schema.count("minimum") == Some(0) || schema.get("default").is_number();
        let may_be_key = (schema.type_name() == Some("integer") && !is_amount)
            || schema.format() == "uuid"
            || (example.is_some() && !ends_in(name, NAMES));
        if may_be_key && let Some(variable) = self.created(name) {
            return Ok(Sample::variable(&variable, schema));
        }

        let must_be_new = is_own_id || ends_in(name, NAMES) || is_credential_field(name);
        let example = example.filter(|_| {
            !must_be_new && !matches!(schema.format(), "email" | "uuid") && !ends_in(name, "email")
        });
        let value = match example {
            Some(example) => Some(Sample::literal(example)),
            None if schema.kind() == Kind::Number => number(schema, must_be_new).map(Sample::Bare),
            None => text(schema, name).map(Sample::Text),
        };
        value.ok_or_else(no_value)
    }
}

/// Whether `example` is a valid value of a text, a number or a boolean, and fit to be written into the experiment.
fn fits(schema: &Schema<'_>, example: &Value) -> bool {
    let is_valid = match (schema.kind(), example) {
        (Kind::Text | Kind::Any, Value::String(text)) => {
            text.len() <= MAX_EXAMPLE && !has_credential(text) && pattern::allows(schema, text) != Some(false)
        }
        (Kind::Number | Kind::Any, Value::Number(number)) => {
            number.as_f64().is_some_and(|number| is_in_range(schema, number))
        }
        (Kind::Boolean | Kind::Any, Value::Bool(_)) => true,
        _ => false,
    };
    let choices = elements(schema.get("enum"));
    let is_listed = || schema.document.spend(choices.len() / 16).is_ok() && choices.contains(example);
    is_valid
        && (choices.is_empty() || is_listed())
        && (schema.get("const").is_null() || schema.get("const") == example)
}

/// The lower or upper limit of a number, and whether it is excluded. OpenAPI 3.0 says that with a boolean.
fn limit(schema: &Schema<'_>, inclusive: &str, exclusive: &str) -> Option<(f64, bool)> {
    let flagged = || Some((schema.get(inclusive).as_f64()?, schema.is(exclusive)));
    schema
        .get(exclusive)
        .as_f64()
        .map(|limit| (limit, true))
        .or_else(flagged)
}

fn limits(schema: &Schema<'_>) -> [Option<(f64, bool)>; 2] {
    [
        limit(schema, "minimum", "exclusiveMinimum"),
        limit(schema, "maximum", "exclusiveMaximum"),
    ]
}

fn is_in_range(schema: &Schema<'_>, number: f64) -> bool {
    let [low, high] = limits(schema);
    low.is_none_or(|(low, is_excluded)| number > low || (number == low && !is_excluded))
        && high.is_none_or(|(high, is_excluded)| number < high || (number == high && !is_excluded))
        && (schema.type_name() != Some("integer") || number.fract() == 0.0)
}

fn number(schema: &Schema<'_>, must_be_new: bool) -> Option<Text> {
    if must_be_new {
        // Far above the ids that a service counts up, and still within 32 bits.
        let is_allowed = is_in_range(schema, 1e9) && is_in_range(schema, i32::MAX.into());
        return is_allowed.then(|| placeholder("random(1000000000, 2147483647)"));
    }
    let [low, high] = limits(schema).map(|limit| limit.map_or(0.0, |(limit, _)| limit));
    let step = schema.get("multipleOf").as_f64().filter(|step| *step > 0.0);
    let rounded = |number: f64| step.map_or(number, |step| (number / step).ceil() * step);
    let candidates = [1.0, low, low + 1.0, high, high - 1.0, low.midpoint(high)].map(rounded);
    let number = candidates
        .into_iter()
        .find(|number| number.is_finite() && is_in_range(schema, *number))?;
    Some(number.to_string().as_str().into())
}

/// A text in the schema's format. Hosts and addresses are those that RFC 2606 and RFC 5737 reserve for examples.
fn text(schema: &Schema<'_>, name: &str) -> Option<Text> {
    let around = |before: &str, after: &str| {
        let mut text = Text::from(before);
        text.push_placeholder("text(12)");
        text.push_str(after);
        text
    };
    let format = match schema.format() {
        "" if schema.get("pattern").is_string() => "",
        "" if ends_in(name, "email") => "email",
        "" if ends_in(name, "url uri") => "uri",
        format => format,
    };
    // A service may refuse a period that is empty or over.
    let is_end = (words(name).iter())
        .any(|word| is_among(word, "end ends until to due deadline expires expiry expiration"));
    Some(match format {
        "email" | "idn-email" => around("", "@example.com"),
        "uri" | "url" | "iri" | "uri-reference" => around("https://example.com/", ""),
        "hostname" | "idn-hostname" => around("", ".example.com"),
        "date-time" if is_end => placeholder("now + 1d"),
        "date-time" => placeholder("now"),
        "date" if is_end => placeholder("now.date + 1d"),
        "date" => placeholder("now.date"),
        "time" => "12:00:00Z".into(),
        "duration" => "PT1H".into(),
        "ipv4" => "192.0.2.1".into(),
        "ipv6" => "2001:db8::1".into(),
        "byte" => placeholder("text(12) | base64"),
        "decimal" | "double" | "float" | "int32" | "int64" => "1".into(),
        _ => {
            return pattern::unique(schema)
                .map(|unique| placeholder(&unique))
                .or_else(|| pattern::matching(schema));
        }
    })
}
