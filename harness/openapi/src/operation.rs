//! The operations of a description, with the differences between Swagger 2.0 and OpenAPI 3 removed.

use serde_json::Value;

use crate::document::{Document, elements, entries};
use crate::error::{LeftOut, Reason};
use crate::schema::Schema;
use crate::words::{is_among, quoted, words};

const METHODS: [&str; 8] = [
    "get", "post", "put", "patch", "delete", "head", "options", "trace",
];
/// Verbs that make a `GET` a write, and a `POST` something other than a creation.
const ACTIONS: &str = "abort activate add approve cancel clear copy create deactivate delete destroy disable drop enable \
    flush kill logoff logout move purge reboot reload remove rename reset restart restore revoke rollback rotate send set \
    shutdown signout start stop terminate truncate unsubscribe update upgrade wipe";

pub(crate) struct Operation<'d> {
    pub(crate) document: &'d Document,
    /// In upper case.
    pub(crate) method: String,
    pub(crate) path: &'d str,
    /// See [`shape`].
    pub(crate) shape: String,
    pub(crate) node: &'d Value,
    path_item: &'d Value,
}

/// A parameter outside the body, or a field of a form in Swagger 2.0.
#[derive(Clone, Copy)]
pub(crate) struct Parameter<'d> {
    pub(crate) name: &'d str,
    /// `path`, `query`, `header`, `cookie`, `body` or `formData`.
    pub(crate) place: &'d str,
    pub(crate) node: &'d Value,
}

impl<'d> Parameter<'d> {
    pub(crate) fn is_required(self) -> bool {
        self.node["required"] == true
    }

    /// In Swagger 2.0, a parameter is its own schema.
    pub(crate) fn schema(self) -> &'d Value {
        self.node.get("schema").unwrap_or(self.node)
    }
}

/// The operations in the order of their paths, and the paths that cannot be read.
pub(crate) fn all(document: &Document) -> (Vec<Operation<'_>>, Vec<LeftOut>) {
    let (mut operations, mut unreadable) = (Vec::new(), Vec::new());
    // Keys without a slash are extensions.
    for (path, item) in entries(&document.root()["paths"]).filter(|(path, _)| path.starts_with('/')) {
        match document.resolve(item) {
            Ok(path_item) => {
                let methods = METHODS.into_iter().filter(|method| path_item[method].is_object());
                operations.extend(methods.map(|method| Operation {
                    document,
                    method: method.to_uppercase(),
                    path,
                    shape: shape(path),
                    node: &path_item[method],
                    path_item,
                }));
            }
            Err(reason) => unreadable.push(LeftOut {
                operation: quoted(path),
                reason,
            }),
        }
    }
    (operations, unreadable)
}

/// Splits a path into its literal parts, each with the name of the parameter that follows it.
pub(crate) fn pieces(path: &str) -> Vec<(&str, Option<&str>)> {
    // A fragment only lets a description list a path twice.
    let mut rest = path.split('#').next().unwrap_or(path);
    let mut pieces = Vec::new();
    while let Some((literal, after)) = rest.split_once('{')
        && let Some((name, after)) = after.split_once('}')
    {
        pieces.push((literal, Some(name)));
        rest = after;
    }
    pieces.push((rest, None));
    pieces
}

/// A path without the names of its parameters, a final slash or `.json`: `/orders/{id}/` is `/orders/{}`.
pub(crate) fn shape(path: &str) -> String {
    let literals: Vec<&str> = pieces(path).into_iter().map(|(literal, _)| literal).collect();
    let shape = literals.join("{}");
    shape.trim_end_matches('/').trim_end_matches(".json").to_owned()
}

/// Whether `shape` is `ancestor` or lies below it.
pub(crate) fn is_within(shape: &str, ancestor: &str) -> bool {
    let rest = shape.strip_prefix(ancestor);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl<'d> Operation<'d> {
    /// `POST /orders`, for messages.
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.method, quoted(self.path))
    }

    pub(crate) fn id(&self) -> &'d str {
        self.node["operationId"].as_str().unwrap_or_default()
    }

    /// The segments of its path that have no parameter, the last one first.
    pub(crate) fn literal_segments(&self) -> impl Iterator<Item = &str> {
        let segments = self.shape.rsplit('/');
        segments.filter(|segment| !segment.is_empty() && !segment.contains("{}"))
    }

    pub(crate) fn path_parameters(&self) -> Vec<&'d str> {
        pieces(self.path)
            .into_iter()
            .filter_map(|(_, name)| name)
            .collect()
    }

    /// Whether its id or its summary has one of these words.
    pub(crate) fn mentions(&self, list: &str) -> bool {
        let texts = [self.id(), self.node["summary"].as_str().unwrap_or_default()];
        texts
            .into_iter()
            .flat_map(words)
            .any(|word| is_among(&word, list))
    }

    /// Whether its path ends in a command, such as `/shutdown` or `/deleteFiles`.
    fn is_action(&self) -> bool {
        self.literal_segments().next().is_some_and(begins_with_action)
    }

    /// Whether a `POST` may be a creation, and is not called something else.
    pub(crate) fn may_create(&self) -> bool {
        let is_other = self.mentions("update updates replace replaces delete deletes reset resets");
        !self.is_action() && (!is_other || self.mentions("create creates add adds new upsert"))
    }

    /// Whether it changes nothing. Some services act on a `GET` too.
    pub(crate) fn only_reads(&self) -> bool {
        is_among(&self.method, "GET HEAD OPTIONS") && !self.is_action() && !begins_with_action(self.id())
    }

    /// Its own parameters, and those of its path that it does not replace.
    pub(crate) fn parameters(&self) -> Result<Vec<Parameter<'d>>, Reason> {
        let mut parameters: Vec<Parameter<'d>> = Vec::new();
        for node in [self.node, self.path_item]
            .into_iter()
            .flat_map(|node| elements(&node["parameters"]))
        {
            self.document.spend(1 + parameters.len() / 16)?;
            let node = self.document.resolve(node)?;
            let [name, place] = ["name", "in"].map(|key| node[key].as_str().unwrap_or_default());
            if !parameters
                .iter()
                .any(|known| (known.name, known.place) == (name, place))
            {
                parameters.push(Parameter { name, place, node });
            }
        }
        Ok(parameters)
    }

    /// Its response to a success: that of a creation, or else the first.
    pub(crate) fn response(&self) -> Result<&'d Value, Reason> {
        let responses = &self.node["responses"];
        let first_success = || entries(responses).find(|(status, _)| status.starts_with('2'));
        let response = responses
            .get("201")
            .or_else(|| first_success().map(|(_, response)| response));
        self.document.resolve(response.unwrap_or(&Value::Null))
    }

    /// The schema of that response as it is written, or `null`.
    pub(crate) fn response_node(&self) -> Result<&'d Value, Reason> {
        let response = self.response()?;
        let json = entries(&response["content"]).find(|(media, _)| is_json(media));
        Ok(&json.map_or(response, |(_, content)| content)["schema"])
    }

    pub(crate) fn response_schema(&self) -> Result<Schema<'d>, Reason> {
        Schema::of(self.document, &[self.response_node()?])
    }

    /// Its request body, if it has one.
    pub(crate) fn body(&self) -> Result<Option<Body<'d>>, Reason> {
        let document = self.document;
        let parameters = self.parameters()?;
        let mut offers: Vec<(&str, &Value)> =
            entries(&document.resolve(&self.node["requestBody"])?["content"]).collect();
        if let Some(parameter) = parameters.iter().find(|parameter| parameter.place == "body") {
            let consumes = self.node.get("consumes").unwrap_or(&document.root()["consumes"]);
            let media_types = elements(consumes).iter().filter_map(Value::as_str);
            offers.extend(media_types.map(|media| (media, parameter.node)));
            if offers.is_empty() {
                offers.push((JSON, parameter.node));
            }
        }
        document.spend(offers.len())?;

        let best = offers
            .into_iter()
            .min_by_key(|(media, _)| (Encoding::of(media).is_none(), Encoding::of(media), *media != JSON));
        let Some((media, content)) = best else {
            let fields: Vec<_> = parameters
                .into_iter()
                .filter(|parameter| parameter.place == "formData")
                .collect();
            return Ok((!fields.is_empty()).then_some(Body::Fields(fields)));
        };
        Ok(Some(Body::Content {
            // A range such as `*/*` cannot be sent.
            media: if media.contains('*') { JSON } else { media },
            encoding: Encoding::of(media).ok_or_else(|| Reason::MediaType(quoted(media)))?,
            schema: Schema::of(document, &[&content["schema"]])?,
            example: example(document, content),
        }))
    }
}

/// The example of a parameter or of a media type, or `null`.
pub(crate) fn example<'d>(document: &'d Document, node: &'d Value) -> &'d Value {
    let first = entries(&node["examples"]).next();
    let first = first.and_then(|(_, example)| document.resolve(example).ok());
    first.map_or(&node["example"], |example| &example["value"])
}

fn begins_with_action(name: &str) -> bool {
    words(name).first().is_some_and(|word| is_among(word, ACTIONS))
}

/// The media type that Tally sends JSON as by default.
pub(crate) const JSON: &str = "application/json";

/// JSON Patch is a list of commands, and does not have the item's fields.
fn is_json(media: &str) -> bool {
    (media.contains("json") && !media.contains("json-patch")) || media == "*/*"
}

/// What a request's body may be.
pub(crate) enum Body<'d> {
    Content {
        media: &'d str,
        encoding: Encoding,
        schema: Schema<'d>,
        example: &'d Value,
    },
    /// A form in Swagger 2.0.
    Fields(Vec<Parameter<'d>>),
}

/// How a body is written, in the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Encoding {
    Json,
    Form,
    Text,
}

impl Encoding {
    fn of(media: &str) -> Option<Self> {
        match media.split(';').next().unwrap_or(media) {
            media if is_json(media) => Some(Self::Json),
            "application/x-www-form-urlencoded" => Some(Self::Form),
            "text/plain" | "application/octet-stream" => Some(Self::Text),
            _ => None,
        }
    }
}
