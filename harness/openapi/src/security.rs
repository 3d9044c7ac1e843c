//! Turns the security schemes of an operation into environment variables.

use serde_json::Value;
use tally_request::import::Text;

use crate::document::{elements, entries};
use crate::error::Reason;
use crate::operation::Operation;
use crate::words::{quoted, variable};

/// A value that authenticates a request.
pub(crate) struct Credential<'d> {
    /// `header`, `query` or `cookie`.
    pub(crate) place: &'d str,
    pub(crate) name: &'d str,
    pub(crate) value: Text,
    pub(crate) variable: String,
    pub(crate) purpose: String,
    /// Of several alternatives, the lowest is taken. Tokens come first, because checking a password is slow on purpose.
    rank: u8,
}

/// The alternatives that `operation` accepts, each a map of schemes that are needed together.
fn alternatives<'d>(operation: &Operation<'d>) -> &'d [Value] {
    elements(
        operation
            .node
            .get("security")
            .unwrap_or(&operation.document.root()["security"]),
    )
}

/// Whether `operation` refuses a request without credentials.
pub(crate) fn is_required(operation: &Operation<'_>) -> bool {
    let alternatives = alternatives(operation);
    !alternatives.is_empty()
        && alternatives
            .iter()
            .take(16)
            .all(|schemes| entries(schemes).next().is_some())
}

/// The credentials to send with `operation`, even if they are optional: without them it may not show a private item.
pub(crate) fn credentials<'d>(operation: &Operation<'d>) -> Result<Vec<Credential<'d>>, Reason> {
    let document = operation.document;
    let root = document.root();
    let schemes = root
        .get("securityDefinitions")
        .unwrap_or(&root["components"]["securitySchemes"]);
    let usable = alternatives(operation).iter().take(16).filter_map(|alternative| {
        let credential = |(name, _)| Credential::of(document.resolve(&schemes[name]).ok()?);
        let all: Vec<_> = entries(alternative)
            .take(16)
            .map(credential)
            .collect::<Option<_>>()?;
        (!all.is_empty()).then_some(all)
    });
    match usable.min_by_key(|all| (all.len(), all[0].rank)) {
        None if is_required(operation) => Err(Reason::Security),
        best => Ok(best.unwrap_or_default()),
    }
}

impl<'d> Credential<'d> {
    fn of(scheme: &'d Value) -> Option<Self> {
        let key = |key: &str| scheme[key].as_str().unwrap_or_default();
        let authorization = |prefix: &str, variable: &str, filter: &str, purpose: &str, rank| {
            let mut value = Text::from(prefix);
            value.push_placeholder(&format!("env.{variable}{filter}"));
            Some(Self {
                place: "header",
                name: "authorization",
                value,
                variable: variable.to_owned(),
                purpose: purpose.to_owned(),
                rank,
            })
        };
        match (key("type"), &*key("scheme").to_lowercase()) {
            ("oauth2" | "openIdConnect", _) | ("http", "bearer") => {
                authorization("Bearer ", "API_TOKEN", "", "the bearer token", 0)
            }
            ("basic", _) | ("http", "basic") => {
                authorization("Basic ", "API_LOGIN", " | base64", "`USER:PASSWORD`", 2)
            }
            ("apiKey", _) => {
                let (place, name) = (key("in"), key("name"));
                let is_authorization = name.eq_ignore_ascii_case("authorization");
                let (what, rank) = match place {
                    "header" if is_authorization => (
                        "the whole value, with any prefix such as `Token`, of the header",
                        1,
                    ),
                    "header" => ("the header", 3),
                    "query" => ("the query parameter", 4),
                    "cookie" => ("the cookie", 5),
                    _ => return None,
                };
                let mut value = Text::default();
                value.push_placeholder(&format!("env.{}", variable(name)));
                Some(Self {
                    place,
                    name,
                    value,
                    variable: variable(name),
                    purpose: format!("{what} `{}`", quoted(name)),
                    rank,
                })
            }
            _ => None,
        }
    }
}
