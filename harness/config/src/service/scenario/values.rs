//! Parses the values of a scenario's keys: probabilities, loop bounds, requests with a full URL, and lists of
//! conditions.

use serde_json::json;
use tally_condition::Quantity;
use tally_request::{Check, Name, Request, Template};

use super::{MAX_PASSES, Repeat};
use crate::diagnose::Diagnostics;
use crate::document::{Node, Value};
use crate::keys::{CustomKind, DAY, Field, FromValue, Kind, Reader};
use crate::service::Url;
use crate::service::variables::{condition, report_parse_error};

/// A probability of 100%, in millionths.
pub(super) const CERTAIN: u32 = 1_000_000;

/// A share, written `0.05` or `"5%"`.
#[derive(Clone, Copy, Debug)]
pub struct Millionths(pub u32);

impl FromValue for Millionths {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"5%\"",
        words: &[],
        tables: &[],
        schema: |_| json!({ "type": ["number", "string"], "minimum": 0, "maximum": 1, "pattern": "^[0-9.]+ ?%$" }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let share = match field.node.text() {
            None => f64::from_value(field, diagnostics)?,
            Some(text) => match Quantity::parse(&text.replace(' ', "")) {
                Some(Quantity::Share(share) | Quantity::Number(share)) => share,
                // Any other text fails the range check below.
                _ => f64::NAN,
            },
        };
        if !(0.0..=1.0).contains(&share) {
            return field.out_of_bounds(
                "a number from 0 to 1, or a percentage such as \"5%\"",
                diagnostics,
            );
        }
        Some(Self((share * f64::from(CERTAIN)).round() as u32))
    }
}

impl FromValue for Repeat {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "10",
        words: &[],
        tables: &[],
        schema: |_| json!({ "type": ["integer", "string"], "minimum": 1, "maximum": MAX_PASSES }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let node = field.node.coerced_to_text();
        let text = node.text().unwrap_or_default();
        let (least, most) = text.split_once("..").unwrap_or((text, text));
        if let Ok(least) = least.trim().parse()
            && let Ok(most @ 1..=MAX_PASSES) = most.trim().parse()
            && least <= most
        {
            return Some(Self::Times(least, most));
        }
        if let Some(time) = crate::units::duration(text)
            && (1..=DAY.into()).contains(&time.as_millis())
        {
            return Some(Self::For(time));
        }
        let bounds = "a count from 1 to 1000000, a range such as \"2..5\", or a duration of at most 24h; `each` takes a variable";
        field.out_of_bounds(bounds, diagnostics)
    }
}

/// A request, which may have a whole URL in place of its path.
pub(crate) struct Addressed {
    /// The scheme, host and port, if the request has a whole URL.
    pub(crate) origin: Option<Template>,
    pub(crate) request: Request,
}

impl Addressed {
    /// Its origin, unless that is the `target`'s.
    pub(crate) fn other_origin(&self, target: Option<&Url>) -> Option<&Template> {
        let origin = self.origin.as_ref()?;
        let server = |url: &Url| (url.secure, url.host.to_lowercase(), url.port);
        let is_target = Url::parse(origin.text()).is_ok_and(|url| Some(server(&url)) == target.map(server));
        if is_target { None } else { Some(origin) }
    }
}

impl FromValue for Addressed {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let text = field.text(diagnostics)?.trim_end();
        // A URL later in the line, as in `GET /login?next=http://shop`, is part of the path.
        let follows_method = |origin_start: &usize| {
            text[..*origin_start]
                .trim()
                .chars()
                .all(|c| c.is_ascii_alphabetic())
        };
        let origin_start = ["http://", "https://", "ws://", "wss://"]
            .iter()
            .find_map(|scheme| text.find(scheme).filter(follows_method));
        let is_http = field.parent.scheme.is_none();
        let Some(origin_start) = origin_start.filter(|_| is_http) else {
            return Some(Self {
                origin: None,
                request: Request::from_value(field, diagnostics)?,
            });
        };

        let host_start = text.find("://")? + "://".len();
        let origin_end = text[host_start..]
            .find(['/', '?'])
            .map_or(text.len(), |length| host_start + length);
        let origin = report_parse_error(
            Template::parse(&text[origin_start..origin_end]),
            field.node,
            diagnostics,
        )?;

        let problem = if origin
            .names()
            .any(|name| !matches!(name, Name::Environment(_) | Name::Port(_)))
        {
            Some((
                "the host and port must be the same for all requests".to_owned(),
                "their only placeholders are `env.VARIABLE` and `port.NAME`".to_owned(),
            ))
        } else if origin.names().next().is_none() {
            Url::parse(origin.text())
                .err()
                .map(|invalid| (invalid.problem, invalid.help))
        } else {
            // It cannot be parsed until its placeholders have values.
            None
        };
        if let Some((message, help)) = problem {
            diagnostics
                .at(
                    &field.node.place_of_range(origin_start, origin_end),
                    "F0204",
                    message,
                )
                .label("here")
                .help(help);
        }

        // The origin is replaced by spaces, so that a diagnostic about the path still points at the right column.
        let path = text[origin_end..]
            .strip_prefix('/')
            .unwrap_or(&text[origin_end..]);
        let method = &text[..origin_start];
        let padding = " ".repeat(text.len() - path.len() - method.len() - "/".len());
        let line = format!("{method}{padding}/{path}");
        let mut node = field.node.clone();
        if let Value::Text { text, .. } = &mut node.value {
            *text = line;
        }
        let request = Request::from_value(&field.element(&node), diagnostics)?;
        if request.is_grpc() {
            diagnostics
                .at(&node.place, "F0210", "a gRPC call cannot go to another server")
                .label("here")
                .help("name only the method");
        }

        Some(Self {
            origin: Some(origin),
            request: Request {
                is_absolute: true,
                ..request
            },
        })
    }
}

/// One condition, or a list of them that must all hold.
pub(crate) struct Conditions(Vec<(String, Node)>);

impl FromValue for Conditions {
    const KIND: Kind = Kind::Custom(&CustomKind {
        example: "\"status == 200\"",
        words: &[],
        tables: &[],
        schema: |_| json!({ "oneOf": [{ "type": "string" }, { "type": "array", "items": { "type": "string" } }] }),
    });

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let read = |node| FromValue::from_value(&field.element(node), diagnostics);
        Some(Self(field.node.elements().iter().filter_map(read).collect()))
    }
}

impl Conditions {
    /// All of them as one condition.
    pub(crate) fn to_check(
        &self,
        table: &Reader,
        is_grpc: bool,
        diagnostics: &mut Diagnostics,
    ) -> Option<Check> {
        let read = |(text, node): &(String, Node)| condition(text, node, table, is_grpc, diagnostics);
        let mut all: Vec<Check> = self.0.iter().filter_map(read).collect();
        if all.len() < 2 {
            return all.pop();
        }
        let parts: Vec<String> = all.iter().map(|check| format!("({})", check.text())).collect();
        report_parse_error(
            Check::try_from(parts.join(" && ")),
            table.node("check")?,
            diagnostics,
        )
    }
}
