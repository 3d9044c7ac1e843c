//! The table of curl's command-line flags, with the effect of each on an imported request.
//!
//! It follows `src/tool_getparam.c` of curl 8. A flag that is not listed is reported as unknown.

/// The effect of a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Url,
    /// The scheme of URLs that have none.
    DefaultScheme,
    Method,
    Head,
    /// Sends the data in the query instead of the body.
    Get,
    Header,
    /// Adds to the body. `@FILE` reads a file and drops its line breaks.
    Data,
    /// Adds to the body; `@` has no special meaning.
    DataRaw,
    /// Adds to the body. `@FILE` reads a file unchanged.
    DataBinary,
    /// Adds a form field to the body, and percent-encodes its value.
    DataEncoded,
    /// Adds to the body, and sets `Content-Type` and `Accept` to JSON.
    Json,
    /// Adds a field to the query, and percent-encodes its value.
    Query,
    /// `name:password` for basic authentication.
    User,
    Bearer,
    Cookie,
    /// Sets the header of this name to the flag's value.
    SetHeader(&'static str),
    Referer,
    Range,
    /// Keeps `.` and `..` segments in the path.
    PathAsIs,
    Compressed,
    Connect(ConnectionOption),
    /// Starts another request, with its own flags, in the same command.
    Next,
    /// `--globoff`: braces and brackets in URLs are not expanded.
    NoGlobbing,
    /// Affects only curl's output or internals.
    Ignored,
    /// Fails the import. The text tells the user what to do instead.
    Unsupported(&'static str),
}

/// How to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionOption {
    Insecure,
    Http2,
    FollowRedirects,
    CaCertificates,
    ClientCertificate,
    ClientKey,
    /// `--max-time`: the timeout of a request.
    Timeout,
    ConnectTo,
}

use Meaning::*;

#[derive(Clone, Copy)]
pub(super) struct Flag {
    /// The long name, without the dashes.
    pub(super) name: &'static str,
    /// The short form: `H` for `-H`.
    letter: Option<char>,
    pub(super) takes_value: bool,
    pub(super) meaning: Meaning,
}

impl Flag {
    const fn short(mut self, letter: char) -> Self {
        self.letter = Some(letter);
        self
    }
}

/// A flag that takes no value.
const fn switch(name: &'static str, meaning: Meaning) -> Flag {
    Flag {
        name,
        letter: None,
        takes_value: false,
        meaning,
    }
}

/// A flag that is followed by a value.
const fn with_value(name: &'static str, meaning: Meaning) -> Flag {
    Flag {
        takes_value: true,
        ..switch(name, meaning)
    }
}

const FORM_HELP: &str =
    "save the request from the browser as HAR, or write the body with `--data-binary @file`";
const PROXY_HELP: &str = "Tally connects to the service directly: leave it out";
const AUTHENTICATION_HELP: &str = "only a password that is sent with the request (`--basic`) is known here";

const FLAGS: &[Flag] = &[
    with_value("url", Url),
    with_value("proto-default", DefaultScheme),
    with_value("request", Method).short('X'),
    switch("head", Head).short('I'),
    switch("get", Get).short('G'),
    with_value("header", Header).short('H'),
    with_value("data", Data).short('d'),
    with_value("data-ascii", Data),
    with_value("data-raw", DataRaw),
    with_value("data-binary", DataBinary),
    with_value("data-urlencode", DataEncoded),
    with_value("json", Json),
    with_value("url-query", Query),
    with_value("user", User).short('u'),
    with_value("oauth2-bearer", Bearer),
    with_value("cookie", Cookie).short('b'),
    with_value("user-agent", SetHeader("User-Agent")).short('A'),
    with_value("referer", Referer).short('e'),
    with_value("range", Range).short('r'),
    switch("compressed", Compressed),
    switch("insecure", Connect(ConnectionOption::Insecure)).short('k'),
    switch("http2", Connect(ConnectionOption::Http2)),
    switch("http2-prior-knowledge", Connect(ConnectionOption::Http2)),
    switch("location", Connect(ConnectionOption::FollowRedirects)).short('L'),
    switch("location-trusted", Connect(ConnectionOption::FollowRedirects)),
    with_value("cacert", Connect(ConnectionOption::CaCertificates)),
    with_value("cert", Connect(ConnectionOption::ClientCertificate)).short('E'),
    with_value("key", Connect(ConnectionOption::ClientKey)),
    with_value("max-time", Connect(ConnectionOption::Timeout)).short('m'),
    with_value("connect-to", Connect(ConnectionOption::ConnectTo)),
    switch("next", Next).short(':'),
    switch("globoff", NoGlobbing).short('g'),
    switch("basic", Ignored),
    switch("http1.1", Ignored),
    switch("silent", Ignored).short('s'),
    switch("show-error", Ignored).short('S'),
    switch("verbose", Ignored).short('v'),
    switch("include", Ignored).short('i'),
    switch("fail", Ignored).short('f'),
    switch("fail-with-body", Ignored),
    switch("fail-early", Ignored),
    with_value("output", Ignored).short('o'),
    with_value("output-dir", Ignored),
    switch("remote-name", Ignored).short('O'),
    switch("remote-header-name", Ignored).short('J'),
    switch("create-dirs", Ignored),
    with_value("write-out", Ignored).short('w'),
    with_value("dump-header", Ignored).short('D'),
    with_value("cookie-jar", Ignored).short('c'),
    switch("no-buffer", Ignored).short('N'),
    switch("progress-bar", Ignored).short('#'),
    switch("no-progress-meter", Ignored),
    with_value("stderr", Ignored),
    with_value("trace", Ignored),
    with_value("trace-ascii", Ignored),
    switch("trace-time", Ignored),
    switch("disable", Ignored).short('q'),
    switch("path-as-is", PathAsIs),
    switch("ipv4", Ignored).short('4'),
    switch("ipv6", Ignored).short('6'),
    with_value("connect-timeout", Ignored),
    with_value("max-redirs", Ignored),
    with_value("max-filesize", Ignored),
    with_value("limit-rate", Ignored),
    with_value("rate", Ignored),
    with_value("retry", Ignored),
    with_value("retry-delay", Ignored),
    with_value("retry-max-time", Ignored),
    switch("retry-connrefused", Ignored),
    switch("retry-all-errors", Ignored),
    with_value("keepalive-time", Ignored),
    switch("no-keepalive", Ignored),
    switch("tcp-nodelay", Ignored),
    switch("tcp-fastopen", Ignored),
    with_value("speed-limit", Ignored).short('Y'),
    with_value("speed-time", Ignored).short('y'),
    switch("parallel", Ignored).short('Z'),
    with_value("parallel-max", Ignored),
    switch("parallel-immediate", Ignored),
    switch("tlsv1.2", Ignored),
    switch("tlsv1.3", Ignored),
    switch("ssl-no-revoke", Ignored),
    switch("styled-output", Ignored),
    switch("tr-encoding", Ignored),
    with_value("form", Unsupported(FORM_HELP)).short('F'),
    with_value("form-string", Unsupported(FORM_HELP)),
    with_value("upload-file", Unsupported("write `-X PUT --data-binary @FILE`")).short('T'),
    with_value("config", Unsupported("write its flags into the command")).short('K'),
    switch("netrc", Unsupported("write `-u name:password`")).short('n'),
    with_value("netrc-file", Unsupported("write `-u name:password`")),
    with_value("proxy", Unsupported(PROXY_HELP)).short('x'),
    with_value("socks5", Unsupported(PROXY_HELP)),
    with_value("socks5-hostname", Unsupported(PROXY_HELP)),
    switch("digest", Unsupported(AUTHENTICATION_HELP)),
    switch("ntlm", Unsupported(AUTHENTICATION_HELP)),
    switch("negotiate", Unsupported(AUTHENTICATION_HELP)),
    switch("anyauth", Unsupported(AUTHENTICATION_HELP)),
    with_value("aws-sigv4", Unsupported(AUTHENTICATION_HELP)),
    with_value(
        "resolve",
        Unsupported("write `--connect-to HOST:PORT:ADDRESS:PORT`"),
    ),
    with_value("unix-socket", Unsupported("Tally connects over TCP only")),
    switch(
        "http3",
        Unsupported("HTTP/1.1 and HTTP/2 are spoken here: leave it out"),
    ),
];

/// Looks a flag up by its long name, without the dashes.
pub(super) fn by_name(name: &str) -> Option<Flag> {
    FLAGS.iter().find(|flag| flag.name == name).copied()
}

/// Looks a flag up by the letter of its short form.
pub(super) fn by_letter(letter: char) -> Option<Flag> {
    FLAGS.iter().find(|flag| flag.letter == Some(letter)).copied()
}

/// The long names of all flags.
pub(super) fn names() -> Vec<&'static str> {
    FLAGS.iter().map(|flag| flag.name).collect()
}
