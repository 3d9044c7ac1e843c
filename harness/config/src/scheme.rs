//! What it takes to read an experiment file for a protocol outside the HTTP family.

use tally_request::{ParseError, Request, Syntax};

use crate::document::{Entry, Value};

/// A protocol's part of the file format.
#[derive(Clone, Copy, Debug)]
pub struct Scheme {
    /// Its URL schemes, which are also the values of `protocol`. Stored runs have the first.
    pub names: &'static [&'static str],
    /// Its URL schemes with TLS.
    pub secure_names: &'static [&'static str],
    /// The queries that its URL may have, each with whether it turns TLS on.
    pub queries: &'static [(&'static str, bool)],
    /// The default port; 0 if there is none.
    pub port: u16,
    /// The syntax of its requests.
    pub syntax: Syntax,
    /// Commands that are refused, in groups with their remedy.
    pub unsupported: &'static [(&'static [&'static str], &'static str)],
}

impl Scheme {
    /// The name of the protocol that the key `driver` selects.
    pub const DRIVER: &str = "driver";

    /// A protocol of words, without TLS.
    pub const fn new(names: &'static [&'static str], port: u16) -> Self {
        Self {
            names,
            secure_names: &[],
            queries: &[],
            port,
            syntax: Syntax::Words,
            unsupported: &[],
        }
    }

    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.names.contains(&name) || self.secure_names.contains(&name)
    }

    pub(crate) fn parse(&self, text: &str) -> Result<Request, ParseError> {
        let request = Request::command(text, self.syntax)?;
        for command in self.syntax.split(text)? {
            let begins_with = |name: &str| {
                name.split(' ').enumerate().all(|(index, part)| {
                    command
                        .get(index)
                        .is_some_and(|word| word.text().eq_ignore_ascii_case(part))
                })
            };
            for (names, help) in self.unsupported {
                if let Some(name) = names.iter().find(|name| begins_with(name)) {
                    return Err(ParseError {
                        start: 0,
                        end: text.len(),
                        message: format!("`{name}` is not supported"),
                        help: (*help).to_owned(),
                    });
                }
            }
        }
        Ok(request)
    }
}

/// The scheme that `[target]` chooses. It is looked up first, because it decides how other keys are read.
pub(crate) fn scheme_of(file: &[Entry], schemes: &[Scheme]) -> Option<Scheme> {
    let Value::Table(target) = &file.iter().find(|entry| entry.key == "target")?.node.value else {
        return None;
    };
    let node = |key: &str| {
        target
            .iter()
            .find(|entry| entry.key == key)
            .map(|entry| &entry.node)
    };
    let of_url = node("url").and_then(|url| Some(url.text()?.split_once("://")?.0));
    let name = match node("driver") {
        Some(_) => Scheme::DRIVER,
        None => of_url
            .or_else(|| node("protocol")?.text())
            .filter(|name| *name != Scheme::DRIVER)?,
    };
    schemes.iter().find(|scheme| scheme.is_called(name)).copied()
}
