//! The URL schemes of the protocols outside the HTTP family.

use tally_request::Syntax;

use crate::document::{Entry, Value};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Scheme {
    /// Without `://`.
    pub(crate) name: &'static str,
    /// The default port.
    pub(crate) port: u16,
    pub(crate) is_secure: bool,
    pub(crate) syntax: Syntax,
}

const fn scheme(name: &'static str, port: u16, is_secure: bool, syntax: Syntax) -> Scheme {
    Scheme {
        name,
        port,
        is_secure,
        syntax,
    }
}

pub(crate) const SCHEMES: [Scheme; 7] = [
    scheme("redis", 6379, false, Syntax::Resp),
    scheme("rediss", 6379, true, Syntax::Resp),
    scheme("valkey", 6379, false, Syntax::Resp),
    scheme("valkeys", 6379, true, Syntax::Resp),
    scheme("postgres", 5432, false, Syntax::Sql),
    scheme("postgresql", 5432, false, Syntax::Sql),
    scheme("driver", 0, false, Syntax::Driver),
];

/// The scheme that `[target]` chooses. It is looked up first, because it decides how other keys are read.
pub(crate) fn scheme_of(file: &[Entry]) -> Option<Scheme> {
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
        Some(_) => "driver",
        None => of_url
            .or_else(|| node("protocol")?.text())
            .filter(|name| *name != "driver")?,
    };
    SCHEMES.iter().find(|scheme| scheme.name == name).copied()
}
