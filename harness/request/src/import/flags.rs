//! Flags of curl: what each means for a request (curl 8, `src/tool_getparam.c`).

/// The effect of a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Url,
    Method,
    Head,
    Get,
    Header,
    /// A body; `@` names a file, of which the ends of lines are left out.
    Data,
    DataRaw,
    DataBinary,
    DataEncoded,
    Json,
    Query,
    User,
    Bearer,
    Cookie,
    /// The header of this name.
    Named(&'static str),
    Referer,
    Range,
    PathAsIs,
    Compressed,
    Connect(ConnectionOption),
    Next,
    /// `--globoff`: braces and brackets in URLs are not expanded.
    Literal,
    /// Ignored: it affects only curl's output or internals.
    Nothing,
    /// Unsupported; the text says what to do instead.
    Not(&'static str),
}

/// How to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionOption {
    Insecure,
    Http2,
    Location,
    Authorities,
    Certificate,
    Key,
    /// `--max-time`: the timeout of a request.
    Patience,
    ConnectTo,
}

use Meaning::*;

/// A flag's long name, its letter (a space if it has none), whether it takes a value, and its effect.
pub(super) type Flag = (&'static str, char, bool, Meaning);

const NO_FORM: &str =
    "save the request from the browser as HAR, or write the body with `--data-binary @file`";
const NO_PROXY: &str = "Tally connects to the service directly: leave it out";
const NO_LOGIN: &str = "only a password that is sent with the request (`--basic`) is known here";

#[rustfmt::skip]
const FLAGS: &[Flag] = &[
    ("url", ' ', true, Url), ("request", 'X', true, Method), ("head", 'I', false, Head), ("get", 'G', false, Get),
    ("header", 'H', true, Header), ("data", 'd', true, Data), ("data-ascii", ' ', true, Data),
    ("data-raw", ' ', true, DataRaw), ("data-binary", ' ', true, DataBinary), ("data-urlencode", ' ', true, DataEncoded),
    ("json", ' ', true, Json), ("url-query", ' ', true, Query), ("user", 'u', true, User),
    ("oauth2-bearer", ' ', true, Bearer), ("cookie", 'b', true, Cookie), ("user-agent", 'A', true, Named("User-Agent")),
    ("referer", 'e', true, Referer), ("range", 'r', true, Range),
    ("compressed", ' ', false, Compressed), ("insecure", 'k', false, Connect(ConnectionOption::Insecure)), ("http2", ' ', false, Connect(ConnectionOption::Http2)),
    ("http2-prior-knowledge", ' ', false, Connect(ConnectionOption::Http2)), ("location", 'L', false, Connect(ConnectionOption::Location)),
    ("location-trusted", ' ', false, Connect(ConnectionOption::Location)), ("cacert", ' ', true, Connect(ConnectionOption::Authorities)), ("cert", 'E', true, Connect(ConnectionOption::Certificate)),
    ("key", ' ', true, Connect(ConnectionOption::Key)), ("max-time", 'm', true, Connect(ConnectionOption::Patience)), ("connect-to", ' ', true, Connect(ConnectionOption::ConnectTo)),
    ("next", ':', false, Next), ("globoff", 'g', false, Literal),
    ("basic", ' ', false, Nothing), ("http1.1", ' ', false, Nothing), ("silent", 's', false, Nothing),
    ("show-error", 'S', false, Nothing), ("verbose", 'v', false, Nothing), ("include", 'i', false, Nothing),
    ("fail", 'f', false, Nothing), ("fail-with-body", ' ', false, Nothing), ("fail-early", ' ', false, Nothing),
    ("output", 'o', true, Nothing), ("output-dir", ' ', true, Nothing), ("remote-name", 'O', false, Nothing),
    ("remote-header-name", 'J', false, Nothing), ("create-dirs", ' ', false, Nothing), ("write-out", 'w', true, Nothing),
    ("dump-header", 'D', true, Nothing), ("cookie-jar", 'c', true, Nothing), ("no-buffer", 'N', false, Nothing),
    ("progress-bar", '#', false, Nothing), ("no-progress-meter", ' ', false, Nothing), ("stderr", ' ', true, Nothing),
    ("trace", ' ', true, Nothing), ("trace-ascii", ' ', true, Nothing), ("trace-time", ' ', false, Nothing),
    ("disable", 'q', false, Nothing), ("path-as-is", ' ', false, PathAsIs), ("ipv4", '4', false, Nothing),
    ("ipv6", '6', false, Nothing), ("connect-timeout", ' ', true, Nothing), ("max-redirs", ' ', true, Nothing),
    ("max-filesize", ' ', true, Nothing), ("limit-rate", ' ', true, Nothing), ("rate", ' ', true, Nothing),
    ("retry", ' ', true, Nothing), ("retry-delay", ' ', true, Nothing), ("retry-max-time", ' ', true, Nothing),
    ("retry-connrefused", ' ', false, Nothing), ("retry-all-errors", ' ', false, Nothing),
    ("keepalive-time", ' ', true, Nothing), ("no-keepalive", ' ', false, Nothing), ("tcp-nodelay", ' ', false, Nothing),
    ("tcp-fastopen", ' ', false, Nothing), ("speed-limit", 'Y', true, Nothing), ("speed-time", 'y', true, Nothing),
    ("parallel", 'Z', false, Nothing), ("parallel-max", ' ', true, Nothing), ("parallel-immediate", ' ', false, Nothing),
    ("tlsv1.2", ' ', false, Nothing), ("tlsv1.3", ' ', false, Nothing), ("ssl-no-revoke", ' ', false, Nothing),
    ("styled-output", ' ', false, Nothing), ("proto-default", ' ', true, Nothing), ("tr-encoding", ' ', false, Nothing),
    ("form", 'F', true, Not(NO_FORM)), ("form-string", ' ', true, Not(NO_FORM)),
    ("upload-file", 'T', true, Not("write `-X PUT --data-binary @FILE`")),
    ("config", 'K', true, Not("write its flags into the command")),
    ("netrc", 'n', false, Not("write `-u name:password`")), ("netrc-file", ' ', true, Not("write `-u name:password`")),
    ("proxy", 'x', true, Not(NO_PROXY)), ("socks5", ' ', true, Not(NO_PROXY)), ("socks5-hostname", ' ', true, Not(NO_PROXY)),
    ("digest", ' ', false, Not(NO_LOGIN)), ("ntlm", ' ', false, Not(NO_LOGIN)), ("negotiate", ' ', false, Not(NO_LOGIN)),
    ("anyauth", ' ', false, Not(NO_LOGIN)), ("aws-sigv4", ' ', true, Not(NO_LOGIN)),
    ("resolve", ' ', true, Not("write `--connect-to HOST:PORT:ADDRESS:PORT`")),
    ("unix-socket", ' ', true, Not("Tally connects over TCP only")),
    ("http3", ' ', false, Not("HTTP/1.1 and HTTP/2 are spoken here: leave it out")),
];

/// The flag of a long name, without its dashes.
pub(super) fn long(name: &str) -> Option<Flag> {
    FLAGS.iter().find(|(long, ..)| *long == name).copied()
}

/// The flag of a letter.
pub(super) fn short(letter: char) -> Option<Flag> {
    FLAGS
        .iter()
        .find(|(_, short, ..)| *short == letter && letter != ' ')
        .copied()
}

/// Every long name.
pub(super) fn names() -> Vec<&'static str> {
    FLAGS.iter().map(|(long, ..)| *long).collect()
}
