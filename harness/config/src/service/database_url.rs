//! The URL of a database as its own clients take it: with a login, with libpq's parameters, or from the environment.
//!
//! Follows "Connection URIs" in PostgreSQL's manual. No message repeats a value, because any part may be a misplaced password.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use tally_request::{Name, Piece, Scope, Template, Within, pieces};

use crate::document::{Node, Value};
use crate::keys::Reader;

/// An error message, and the help text that says how to fix it.
pub(crate) type Problem = (String, String);

/// libpq parameters that Tally can safely ignore, each with the values for which that is true. An empty list allows any
/// value.
const IGNORED_PARAMETERS: &[(&str, &[&str])] = &[
    ("channel_binding", &["disable", "prefer"]),
    ("client_encoding", &["auto", "utf8", "utf-8"]),
    ("connect_timeout", &[]),
    ("fallback_application_name", &[]),
    ("gssencmode", &["disable", "prefer"]),
    ("keepalives", &[]),
    ("keepalives_count", &[]),
    ("keepalives_idle", &[]),
    ("keepalives_interval", &[]),
    ("load_balance_hosts", &[]),
    ("sslcompression", &[]),
    ("sslnegotiation", &["postgres"]),
    ("sslsni", &["1"]),
    ("target_session_attrs", &["any", "prefer-standby"]),
    ("tcp_user_timeout", &[]),
];
const SUPPORTED_PARAMETERS: &str =
    "host port user password dbname application_name options sslmode sslrootcert sslcert sslkey";
/// How much of the name of an unsupported parameter a message shows.
const MAX_SHOWN_NAME_CHARS: usize = 40;
const SSL_MODES: [&str; 6] = [
    "disable",
    "allow",
    "prefer",
    "require",
    "verify-ca",
    "verify-full",
];

/// The URL of a database, split into its parts.
pub(crate) struct DatabaseUrl {
    /// The URL without its login, and with `sslmode` as its only parameter.
    pub(crate) address: String,
    /// The decoded parts, by the names of libpq's parameters.
    parts: BTreeMap<String, String>,
}

fn problem<T>(message: impl Into<String>, help: &str) -> Result<T, Problem> {
    Err((message.into(), help.to_owned()))
}

fn decode(text: &str) -> Result<String, Problem> {
    match percent_decode_str(text).decode_utf8() {
        Ok(text) if !text.contains('\0') => Ok(text.into_owned()),
        _ => problem(
            "the URL has an escape that is not UTF-8 text",
            "write `%` itself as `%25`",
        ),
    }
}

/// Fills in the variables of `written`. Those in the login and in parameters are percent-encoded, so they may hold any text.
pub(crate) fn expand(written: &str, environment: &dyn Fn(&str) -> Option<String>) -> Result<String, Problem> {
    // The default of a variable may be a URL itself. So the delimiters are searched for in `outline`, a copy of the
    // same length whose placeholders are replaced by spaces.
    let mut outline = written.to_owned();
    for Piece { start, written } in pieces(written).filter(|piece| !piece.is_text()) {
        outline.replace_range(start..start + written.len(), &" ".repeat(written.len()));
    }
    let (before_query, query) = written.split_at(outline.find('?').unwrap_or(written.len()));
    let outline = &outline[..before_query.len()];
    let login_start = outline.find("://").map_or(0, |scheme| scheme + "://".len());
    let login_end = outline
        .rfind('@')
        .filter(|login_end| *login_end >= login_start)
        .unwrap_or(login_start);

    let mut text = String::new();
    for (part, escaping) in [
        (&before_query[..login_start], Within::Text),
        (&before_query[login_start..login_end], Within::Form),
        (&before_query[login_end..], Within::Text),
        (query, Within::Form),
    ] {
        let template = Template::parse(part).map_err(|error| (error.message, error.help))?;
        let mut scope = Scope::default();
        for name in template.names() {
            let name = match name {
                Name::Environment(name) => name,
                Name::Port(_) => {
                    return problem(
                        "`url` cannot name a port that Tally assigns",
                        "to send the load to a [[program]], replace `url` with `program = \"NAME\"` in [target], and add `port = \"NAME\"` if it has several; to keep `url`, give the program a fixed port: `ports = { http = 8080 }`",
                    );
                }
                _ => {
                    return problem(
                        "`url` is the same for all requests",
                        "its only placeholder is `{{ env.VARIABLE }}`",
                    );
                }
            };
            let value = environment(name).map(|value| (name.clone(), value));
            scope.environment.extend(value);
        }
        let bound = template
            .bind(&scope, escaping)
            .map_err(|error| (error.message, error.help))?;
        text.push_str(bound.fixed().unwrap_or_default());
    }
    Ok(text.trim().to_owned())
}

/// The URL that decides the protocol and the login: the value itself, or the first of a list.
pub(crate) fn first_url(urls: &Node) -> &Node {
    match &urls.value {
        Value::Array(items) => items.first().unwrap_or(urls),
        _ => urls,
    }
}

impl DatabaseUrl {
    /// Reads `url` of `target`; none if it is not a database's, or is for a driver.
    pub(crate) fn of(target: &Reader) -> Option<Result<Self, Problem>> {
        let scheme = target.scheme?;
        if target.has("driver") {
            return None;
        }
        let text = expand(first_url(target.node("url")?).text()?, &|name| {
            target.environment?(name)
        });
        Some(text.and_then(|text| Self::parse(&text, scheme.is_libpq)))
    }

    /// Splits `text`. Only a URL that `is_libpq` may have parameters.
    fn parse(text: &str, is_libpq: bool) -> Result<Self, Problem> {
        let Some((scheme, rest)) = text.split_once("://") else {
            return problem(
                "this is not a URL",
                "write `postgres://USER@HOST:5432/DATABASE` or `redis://HOST:6379`",
            );
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (login, server) = authority.rsplit_once('@').unwrap_or(("", authority));
        // An unescaped `/` or `?` in a password ends the authority early, which leaves the `@` in the path or the
        // query.
        if login.is_empty()
            && (path.contains('@') || query.split('=').next().is_some_and(|name| name.contains('@')))
        {
            return problem(
                "the URL has `@` after its host",
                "in a password, write `/` as `%2F` and `?` as `%3F`",
            );
        }

        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        // The colons inside an IPv6 address, `[::1]`, do not introduce a port.
        let (host, port) = server
            .rsplit_once(':')
            .filter(|(_, port)| !port.ends_with(']'))
            .unwrap_or((server, ""));
        let mut parts = BTreeMap::new();
        for (name, value) in [
            ("user", user),
            ("password", password),
            ("host", host),
            ("port", port),
            ("dbname", path),
        ] {
            parts.insert(name.to_owned(), decode(value)?);
        }

        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let unsupported = || problem("the URL has an unsupported parameter", "remove it");
            if !is_libpq {
                return unsupported();
            }
            let Some((name, value)) = parameter.split_once('=') else {
                return unsupported();
            };
            let (name, value) = match (decode(name)?, decode(value)?) {
                // libpq accepts this spelling for compatibility with JDBC.
                (name, value) if name == "ssl" && value == "true" => {
                    ("sslmode".to_owned(), "require".to_owned())
                }
                parameter => parameter,
            };
            check_parameter(&name, &value)?;
            parts.insert(name, value);
        }
        parts.retain(|_, value| !value.is_empty());

        let mut url = Self {
            address: String::new(),
            parts,
        };
        let mode = url.get("sslmode").map(|mode| format!("?sslmode={mode}"));
        url.address = format!("{scheme}://{}/{path}{}", url.server()?, mode.unwrap_or_default());
        Ok(url)
    }

    /// A part, by the name of libpq's parameter for it.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.parts.get(name).map(String::as_str)
    }

    /// The parts that all nodes of a cluster share.
    pub(crate) fn without_server(mut self) -> BTreeMap<String, String> {
        self.parts.retain(|name, _| name != "host" && name != "port");
        self.parts
    }

    /// `host:port`, or only the host.
    fn server(&self) -> Result<String, Problem> {
        let port = self.get("port").map_or_default(|port| format!(":{port}"));
        // In libpq, a missing host means a Unix socket, and so does a directory (`/`) or an abstract name (`@`).
        match self.get("host").filter(|host| !host.starts_with(['/', '@'])) {
            None => problem(
                "Tally does not connect to Unix sockets",
                "name a host, such as `localhost`",
            ),
            Some(host) if host.contains(',') || port.contains(',') => problem(
                "the URL has several hosts",
                "write a list, with one URL for each node",
            ),
            // An IPv6 address from the parameter `host` has no brackets yet.
            Some(host) if host.contains(':') && !host.starts_with('[') => Ok(format!("[{host}]{port}")),
            Some(host) => Ok(format!("{host}{port}")),
        }
    }
}

fn check_parameter(name: &str, value: &str) -> Result<(), Problem> {
    let is_ignored = IGNORED_PARAMETERS.iter().any(|(known, values)| {
        *known == name && (values.is_empty() || values.iter().any(|known| known.eq_ignore_ascii_case(value)))
    });
    if name == "sslmode" && !SSL_MODES.contains(&value) {
        return problem(
            "unknown `sslmode`",
            &format!("write one of {}", SSL_MODES.join(", ")),
        );
    }
    if is_ignored || SUPPORTED_PARAMETERS.split(' ').any(|known| known == name) {
        return Ok(());
    }

    let help = match name {
        "hostaddr" => "use `connect_to` in [target]",
        "target_session_attrs" => "remove it; in a cluster, `follow` in [target] selects the primary",
        "channel_binding" => {
            "Tally has no channel binding: remove it; `sslmode=verify-full` also authenticates the server"
        }
        "service" | "passfile" => {
            "put the connection's values into the URL, and use `password = \"{{ env.PGPASSWORD }}\"`"
        }
        _ => "remove it; a setting of the server goes into `options=-c%20NAME%3DVALUE`",
    };
    let name: String = name.chars().take(MAX_SHOWN_NAME_CHARS).collect();
    problem(
        format!("the URL's parameter `{}` is not supported", name.escape_debug()),
        help,
    )
}

/// The password of the URL that is `written` in the file.
pub(super) fn password(written: &str, scope: &Scope) -> Option<String> {
    let text = expand(written, &|name| scope.environment.get(name).cloned()).ok()?;
    DatabaseUrl::parse(&text, true).ok()?.parts.remove("password")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(written: &str) -> String {
        let environment = |name: &str| match name {
            "URL" => Some("postgres://ann:a%2Fb@db:6432/shop?sslmode=prefer\n".to_owned()),
            "PASSWORD" => Some("p@ss/w?rd&% {{".to_owned()),
            _ => None,
        };
        match expand(written, &environment).and_then(|text| DatabaseUrl::parse(&text, text.starts_with('p')))
        {
            Ok(url) => {
                let login =
                    ["user", "password", "dbname", "options"].map(|name| url.get(name).unwrap_or("-"));
                format!("{} {}", url.address, login.join(" "))
            }
            Err((message, _)) => message,
        }
    }

    #[test]
    fn urls_are_read_as_libpq_reads_them() {
        for (written, expected) in [
            ("postgresql://ann@db", "postgresql://db/ ann - - -"),
            (
                "postgres://[::1]/my%20shop",
                "postgres://[::1]/my%20shop - - my shop -",
            ),
            (
                "postgres:///?host=::1&port=5433&user=a%40b&dbname=shop&ssl=true&connect_timeout=5",
                "postgres://[::1]:5433/?sslmode=require a@b - shop -",
            ),
            (
                "postgres://db/?options=-c%20a%3D1&user=a@b",
                "postgres://db/ a@b - - -c a=1",
            ),
            ("redis://:sesame@db:1/2", "redis://db:1/2 - sesame 2 -"),
            (
                "{{ env.URL }}",
                "postgres://db:6432/shop?sslmode=prefer ann a/b shop -",
            ),
            (
                "postgres://a:{{ env.PASSWORD }}@db",
                "postgres://db/ a p@ss/w?rd&% {{ - -",
            ),
            (
                "postgres://db?password={{ env.PASSWORD }}",
                "postgres://db/ - p@ss/w?rd&% {{ - -",
            ),
            ("{{ env.NONE }}", "the environment has no `NONE`"),
            ("postgres://db/{{ n }}", "`url` is the same for all requests"),
            ("postgres:///shop", "Tally does not connect to Unix sockets"),
            ("postgres://%2Ftmp/shop", "Tally does not connect to Unix sockets"),
            ("postgres://a:1,b:2/shop", "the URL has several hosts"),
            ("postgres://ann:12/34@db/shop", "the URL has `@` after its host"),
            ("postgres://db?sslmode=on", "unknown `sslmode`"),
            (
                "postgres://db?channel_binding=require",
                "the URL's parameter `channel_binding` is not supported",
            ),
            (
                "redis://db?sslmode=require",
                "the URL has an unsupported parameter",
            ),
        ] {
            assert_eq!(read(written), expected, "{written}");
        }
    }
}
