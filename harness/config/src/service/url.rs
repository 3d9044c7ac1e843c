//! The URL of a service.

use std::fmt;

use serde::{Deserialize, Serialize};
use tally_request::{is_plain_text, split_at_placeholder};

use super::database_url::{DatabaseUrl, expand};
use crate::Invalid;
use crate::diagnose::Diagnostics;
use crate::keys::{Field, FromValue};

/// Stands for the default port of a scheme that has none, so that its URLs must name a port.
const NO_DEFAULT_PORT: u16 = 0;

/// Scheme, host, port and path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Url {
    /// The name of its scheme; none for HTTP, WebSocket and gRPC.
    pub scheme: Option<String>,
    /// Whether it is `https`.
    pub secure: bool,
    /// A name or an address, without brackets.
    pub host: String,
    pub port: u16,
    /// Path and query, beginning with `/`.
    pub path: String,
}

impl Url {
    /// `host:port`, as in the `Host` header: without the port that the scheme has anyway.
    pub fn authority(&self) -> String {
        let is_ipv6 = self.host.contains(':');
        let host = if is_ipv6 {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        let standard_port = if self.secure { 443 } else { 80 };
        let is_http = self.scheme.is_none();
        if is_http && self.port == standard_port {
            host
        } else {
            format!("{host}:{}", self.port)
        }
    }

    /// Reads `https://staging.example:8443/base`.
    ///
    /// # Errors
    /// What is wrong, and what to write.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        Self::parse_with(text, None)
    }

    /// `other_scheme` is the name and default port of a scheme that is allowed beside those of HTTP and gRPC.
    fn parse_with(text: &str, other_scheme: Option<(&str, u16)>) -> Result<Self, Invalid> {
        let error = |what: &str, help: &str| Err(Invalid::new(what, help));
        let example = "write `http://127.0.0.1:8080`";
        let with_scheme = if text.contains("://") {
            text.to_owned()
        } else {
            format!("http://{text}")
        };
        let Ok(uri) = with_scheme.parse::<http::Uri>() else {
            return error("this is not a valid URL", example);
        };

        let other_scheme = other_scheme.filter(|(name, _)| uri.scheme_str() == Some(name));
        let secure = match uri.scheme_str() {
            _ if other_scheme.is_some() => false,
            Some("http" | "grpc" | "ws") => false,
            Some("https" | "grpcs" | "wss") => true,
            _ => {
                return error(
                    "the scheme is not supported",
                    "use http, https, ws, wss, grpc or grpcs; in an experiment file also redis, rediss, postgres or a `driver`",
                );
            }
        };

        let Some(authority) = uri.authority() else {
            return error("this URL has no host", example);
        };
        if authority.as_str().contains('@') {
            return error(
                "a URL must not contain credentials",
                if other_scheme.is_some() {
                    "remove them; a driver can read them from its `environment`"
                } else {
                    "use a header: `authorization = \"Basic {{ env.LOGIN }}\"`"
                },
            );
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return error("this URL has no host", example);
        }

        let default_port = other_scheme.map_or(if secure { 443 } else { 80 }, |(_, port)| port);
        // `port_u16` is `None` for both a missing and an invalid port. A colon tells them apart, unless it is within
        // the brackets of an IPv6 address.
        let after_brackets = authority
            .as_str()
            .rsplit_once(']')
            .map_or(authority.as_str(), |(_, rest)| rest);
        let port = match authority.port_u16() {
            None if default_port == NO_DEFAULT_PORT => {
                return error("this URL has no port", "write `nats://127.0.0.1:4222`");
            }
            None if !after_brackets.contains(':') => default_port,
            None | Some(0) => return error("a port is from 1 to 65535", example),
            Some(port) => port,
        };

        let path = uri.path_and_query().map_or("/", http::uri::PathAndQuery::as_str);
        Ok(Self {
            scheme: other_scheme.map(|(name, _)| name.to_owned()),
            secure,
            host: host.to_owned(),
            port,
            path: path.to_owned(),
        })
    }
}

impl FromValue for Url {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let text = field.text(diagnostics)?;
        // A database's URL may also have a login, so only its address is parsed here.
        let database_url = if field.name == "url" {
            DatabaseUrl::of(field.parent)
        } else {
            None
        };
        let text = match database_url {
            Some(url) => url.map(|url| url.address),
            None if is_plain_text(text) => Ok(text.to_owned()),
            None => expand(text, &|name| field.parent.environment?(name)),
        };
        let url = text.and_then(|text| {
            let other_scheme = field.parent.scheme.and_then(|scheme| {
                let (name, _) = text.split_once("://")?;
                // A driver may speak any protocol.
                (scheme.is_called(name) || field.parent.has("driver")).then_some((name, scheme.port))
            });
            Self::parse_with(&text, other_scheme).map_err(|invalid| (invalid.problem, invalid.help))
        });
        url.map_err(|(message, help)| {
            diagnostics
                .at(&field.node.place, "F0204", message)
                .label("here")
                .help(help)
        })
        .ok()
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = self
            .scheme
            .as_deref()
            .unwrap_or(if self.secure { "https" } else { "http" });
        write!(f, "{scheme}://{}{}", self.authority(), self.path)
    }
}

impl TryFrom<String> for Url {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        // A stored URL was valid when it was written. Outside HTTP it always has a port, so it needs no default.
        let other_scheme = text.split_once("://").map(|(name, _)| (name, NO_DEFAULT_PORT));
        // Its path may have been masked since, and a placeholder is not valid in a URL.
        let (valid, masked) = split_at_placeholder(&text);
        let mut url = Self::parse(valid)
            .or_else(|_| Self::parse_with(valid, other_scheme))
            .map_err(|invalid| invalid.problem)?;
        url.path.push_str(masked);
        Ok(url)
    }
}

impl From<Url> for String {
    fn from(url: Url) -> Self {
        url.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// URLs parse in the forms that people write, and print in a form that parses again.
    #[test]
    fn urls_are_read_as_people_write_them() {
        for (text, shown) in [
            (
                "http://127.0.0.1:8080/orders?a=1",
                "http://127.0.0.1:8080/orders?a=1",
            ),
            ("localhost:80", "http://localhost/"),
            ("https://[::1]:8443", "https://[::1]:8443/"),
            ("HTTPS://Shop.example/", "https://Shop.example/"),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!(url.to_string(), shown);
            assert_eq!(Url::parse(&url.to_string()), Ok(url));
        }
        for text in [
            "",
            "ftp://x",
            "http://",
            "http://u:p@x/",
            "http://x:99999",
            "http://a b",
            "http://x:0",
        ] {
            assert!(Url::parse(text).is_err(), "{text}");
        }
    }
}
