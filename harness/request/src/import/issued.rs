//! Follows the cookies and tokens that a server issued during a recording, so that a replay gets its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;
use tally_secrets::is_credential_field;

/// A hidden field or a `<meta>` tag: its name, the attribute with the value, and the value.
static FIELD: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r#"name="([\w-]+)"[^<>]*?\s(value|content)="([^"&]+)""#).ok());

/// Where a replay finds a value.
#[derive(Debug)]
enum Source {
    Cookie(String),
    /// In the response to the request with this index.
    Response {
        request: usize,
        variable: String,
        capture: String,
    },
}

/// What one server has issued so far.
#[derive(Debug, Default)]
pub(super) struct Issued {
    cookies: BTreeSet<String>,
    by_value: BTreeMap<String, Source>,
    /// The captures that later requests need: the index of the request, the variable and the expression.
    pub(super) captures: BTreeSet<(usize, String, String)>,
}

impl Issued {
    /// Notes a `Set-Cookie` header. Some browsers join several with line breaks.
    pub(super) fn note_cookies(&mut self, header: &str) {
        for (name, value) in header
            .lines()
            .filter_map(|line| line.split(';').next()?.trim().split_once('='))
        {
            self.cookies.insert(name.to_owned());
            if is_plain(&name.replace('.', "")) {
                self.by_value
                    .insert(value.to_owned(), Source::Cookie(name.to_owned()));
            }
        }
    }

    /// Notes the credentials in the body of the response to `request`.
    pub(super) fn note_body(&mut self, request: usize, body: &str) {
        let mut found = Vec::new();
        let json = serde_json::from_str(body).unwrap_or(Value::Null);
        let mut open = vec![("$".to_owned(), &json)];
        while let Some((path, value)) = open.pop() {
            for (name, value) in value
                .as_object()
                .into_iter()
                .flatten()
                .filter(|(name, _)| is_plain(name))
            {
                let path = if name.contains('-') {
                    format!("{path}[\"{name}\"]")
                } else {
                    format!("{path}.{name}")
                };
                match value.as_str() {
                    Some(text) => found.push((name.as_str(), text, format!("json('{path}')"))),
                    None => open.push((path, value)),
                }
            }
        }
        for field in FIELD.iter().flat_map(|pattern| pattern.captures_iter(body)) {
            let (_, [name, attribute, value]) = field.extract();
            found.push((
                name,
                value,
                format!(r#"regex('name="{name}"[^<>]*?{attribute}="([^"]+)"')"#),
            ));
        }
        for (name, value, capture) in found {
            if is_credential_field(name) || ["access", "jwt", "_csrf"].contains(&name) {
                let name = name.replace(|c: char| !c.is_ascii_alphabetic(), "_");
                let variable = format!("{}_{}", name.trim_matches('_'), request + 1);
                self.by_value.insert(
                    value.to_owned(),
                    Source::Response {
                        request,
                        variable,
                        capture,
                    },
                );
            }
        }
    }

    /// A `Cookie` header without the cookies that the jar of a replay will have.
    pub(super) fn without_issued(&self, header: &str) -> String {
        let is_older = |pair: &&str| !self.cookies.contains(pair.split('=').next().unwrap_or_default());
        header
            .split(';')
            .map(str::trim)
            .filter(is_older)
            .collect::<Vec<_>>()
            .join("; ")
    }

    /// The placeholder for `value`, if the server issued it.
    pub(super) fn placeholder(&mut self, value: &str) -> Option<String> {
        Some(match self.by_value.get(value)? {
            Source::Cookie(name) => format!("cookie.{name}"),
            Source::Response {
                request,
                variable,
                capture,
            } => {
                self.captures
                    .insert((*request, variable.clone(), capture.clone()));
                variable.clone()
            }
        })
    }
}

/// Whether a name can be written in a placeholder or a path as it is.
fn is_plain(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}
