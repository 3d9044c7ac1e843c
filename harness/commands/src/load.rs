//! `tally load URL`: writes an experiment file from its flags and runs it like any other.

use std::path::{Path, PathBuf};

use clap::Args;
use tally_config::Invalid;
use tally_config::Url;
use tally_request::{MAX_BODY, Request, Within, body_text, pieces, split_url};
use toml::{Table, Value};

use crate::experiment_file::{connect_to, file as render_file, save, table, text};
use crate::global::Global;
use crate::launcher::Services;
use crate::overwrite::{self, Kind};
use crate::run::run_all;
use crate::validate::fingerprint_files;
use tally_output::{CommandError, Exit, Output};
use tally_runner::run::Settings;

/// The flags of `tally load`.
#[derive(Clone, Debug, Args)]
pub(crate) struct Load {
    /// The URL to request: `http://127.0.0.1:8080/orders`. It may contain values: `/orders/{{ id }}`, `{{ row.user }}`. For a gRPC service,
    /// the method to call: `grpc://127.0.0.1:50051/shop.Orders/Create`. With `ws://` or `wss://`, each request sends the body on an open
    /// WebSocket and waits for the next message; without a body, it only opens one.
    #[arg(value_name = "URL")]
    pub(crate) url: String,
    /// Request rate: `200/s`, `50/1s`.
    #[arg(long, value_name = "RATE", default_value = "50/s", conflicts_with = "users")]
    pub(crate) rate: String,
    /// Closed loop instead of a rate: this many virtual users, each sending its next request after the previous response.
    #[arg(long, value_name = "N")]
    pub(crate) users: Option<u32>,
    /// Search for the highest rate at which the expectations hold, starting at --rate. Each attempt lasts --for.
    #[arg(long, conflicts_with_all = ["users", "save", "junit"])]
    pub(crate) find_rate: bool,
    /// Never send more than this. Default: `20000/s`.
    #[arg(long, value_name = "RATE")]
    pub(crate) max_rate: Option<String>,
    /// Duration of the measured load.
    #[arg(long = "for", value_name = "TIME", default_value = "10s")]
    pub(crate) length: String,
    /// Duration of the warm-up, which is not measured.
    #[arg(long, value_name = "TIME", default_value = "0s")]
    pub(crate) warmup: String,
    /// A threshold; the exit code is 1 if it fails: `p99(latency) < 300ms`. `success_rate >= 99%` is added unless one names `success_rate` or `error_rate`.
    #[arg(long, value_name = "CONDITION")]
    pub(crate) expect: Vec<String>,
    /// A check on every response: `status == 201 && json('$.key') == id`. Default: the status is below 400.
    #[arg(long, value_name = "CONDITION")]
    pub(crate) check: Vec<String>,
    /// HTTP method. Default: GET, or POST with a body.
    #[arg(
        short = 'X',
        long = "request",
        value_name = "METHOD",
        help_heading = "Request"
    )]
    pub(crate) method: Option<String>,
    /// A header, `Name: value`; may be repeated. `Name:` removes a default header.
    #[arg(short = 'H', long = "header", value_name = "HEADER", help_heading = "Request")]
    pub(crate) headers: Vec<String>,
    /// The body, or `@FILE` to send a text or binary file (`@-` for standard input).
    #[arg(
        short = 'd',
        long = "data-raw",
        alias = "data-binary",
        value_name = "BODY",
        help_heading = "Request"
    )]
    pub(crate) body: Option<String>,
    /// A table with a row for each request, CSV or JSON Lines: `{{ row.COLUMN }}`.
    #[arg(long, value_name = "FILE", help_heading = "Request")]
    pub(crate) data: Option<PathBuf>,
    /// A vegeta targets file, whose requests are sent round-robin; URL then gives only the host.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["method", "body", "data"], help_heading = "Request")]
    pub(crate) targets: Option<PathBuf>,
    /// gRPC: the service's `.proto` file, or a set of descriptors from `protoc` or `buf`. The body is then the message as JSON.
    #[arg(long, alias = "protoset", value_name = "FILE", conflicts_with_all = ["method", "targets"], help_heading = "Request")]
    pub(crate) proto: Option<PathBuf>,
    /// gRPC: a directory to search for imports, besides the file's own and its parents.
    #[arg(long, value_name = "DIR", requires = "proto", help_heading = "Request")]
    pub(crate) import_path: Vec<PathBuf>,
    /// Request timeout.
    #[arg(long, value_name = "TIME", default_value = "10s", help_heading = "Connection")]
    pub(crate) timeout: String,
    /// Maximum number of connections.
    #[arg(long, value_name = "N", default_value_t = 1024, help_heading = "Connection")]
    pub(crate) connections: u32,
    /// Certificate authorities in PEM, instead of the system's.
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    pub(crate) cacert: Option<PathBuf>,
    /// A client certificate in PEM.
    #[arg(long, value_name = "FILE", requires = "key", help_heading = "Connection")]
    pub(crate) cert: Option<PathBuf>,
    /// The client certificate's private key in PEM.
    #[arg(long, value_name = "FILE", requires = "cert", help_heading = "Connection")]
    pub(crate) key: Option<PathBuf>,
    /// Skip TLS certificate verification.
    #[arg(short = 'k', long, help_heading = "Connection")]
    pub(crate) insecure: bool,
    /// Follow redirects on the same server or to a host of --allow-host, up to 10 for a request.
    #[arg(short = 'L', long, help_heading = "Connection")]
    pub(crate) location: bool,
    /// Connect to this address instead of the URL's host: `127.0.0.1:8443`, or as for curl `HOST:PORT:HOST:PORT`.
    #[arg(long, value_name = "HOST:PORT", help_heading = "Connection")]
    pub(crate) connect_to: Option<String>,
    /// Use HTTP/2.
    #[arg(long, help_heading = "Connection")]
    pub(crate) http2: bool,
    /// Allow load on this remote host. Name only hosts that you may test.
    #[arg(long, value_name = "HOST", help_heading = "Connection")]
    pub(crate) allow_host: Vec<String>,
    /// Name of the run and of its folder.
    #[arg(long, default_value = "load")]
    pub(crate) name: String,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Write the equivalent experiment file instead of running it.
    #[arg(long = "out", value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,
    /// Write the verdict as JUnit XML, for CI systems.
    #[arg(long, value_name = "FILE", conflicts_with = "save")]
    pub(crate) junit: Option<PathBuf>,
    /// Keep the data directories of the programs even if the run passes.
    #[arg(long, conflicts_with = "save", requires = "command")]
    pub(crate) keep_data: bool,
    /// Serve live figures to Prometheus; a port alone is on loopback.
    #[arg(long, value_name = "[IP:]PORT", value_parser = crate::metrics::address, conflicts_with = "save")]
    pub(crate) metrics: Option<std::net::SocketAddr>,
    /// The server to start before the load and stop after it: `-- ./my-server --port 8080`.
    #[arg(last = true, value_name = "PROGRAM")]
    pub(crate) command: Vec<String>,
}

/// How often `--location` follows redirects.
pub(super) const MAX_REDIRECTS: i64 = 10;

/// The largest file of `-d @FILE` that is copied into the experiment; a larger one is named by `body_file`.
const MAX_INLINE_BODY: usize = 256 << 10;
/// Help for those who know `--data` from curl.
const DATA_HELP: &str =
    "unlike in curl, `--data` names a table of values; a body is `-d '...'` or `-d @FILE`";

/// Runs the experiment, or writes it to a file.
pub(crate) fn run(args: &Load, global: &Global, output: &Output) -> Result<Exit, CommandError> {
    if let Some(file) = &args.junit {
        overwrite::check(file, Kind::Junit)?;
    }
    let text = experiment(args)?;
    let mut experiment = tally_config::parse(&text, &tally_runner::registry().format)
        .map_err(|problems| CommandError::invalid("your flags, as an experiment", &text, problems))?;
    if args.data.is_some() && args.body.is_none() && !text.contains("row.") {
        output.note(&format!("nothing uses the table of `--data`: {DATA_HELP}"));
    }
    crate::pitfalls::point_out(&experiment, output);
    if let Some(file) = &args.save {
        return save(file, &text, output);
    }
    if let Some(service) = experiment.service_mut() {
        // Paths in flags are relative to the working directory.
        service.folder = PathBuf::new();
        fingerprint_files(service)?;
    }

    let metrics = crate::metrics::serve(args.metrics, output)?;
    let settings = Settings {
        keep_data: args.keep_data,
        metrics,
        ..Settings::new(&global.runs_dir, &Services)
    };
    if args.find_rate {
        return crate::find_rate::run(&text, &experiment, &[], &settings, output);
    }
    Ok(run_all(
        &[(text, experiment)],
        &settings,
        false,
        args.junit.as_deref(),
        output,
    ))
}

/// The experiment file that the flags stand for.
fn experiment(args: &Load) -> Result<String, CommandError> {
    let (host, path) = split_url(&args.url);
    let url_error = |Invalid { problem, help }| {
        CommandError::refusal(format!("`{}`: {problem}", args.url.escape_debug()), help)
    };
    let url = Url::parse(&host).map_err(url_error)?;

    let checks = args.check.iter().enumerate().map(|(index, that)| {
        table([
            ("name", text(&format!("check-{}", index + 1))),
            ("that", text(that)),
        ])
    });

    let mut keys = vec![
        ("version", Value::Integer(1)),
        ("name", text(&args.name)),
        (
            "seed",
            Value::Integer(i64::try_from(args.seed).unwrap_or(i64::MAX)),
        ),
        (
            "phases",
            table([("warmup", text(&args.warmup)), ("measure", text(&args.length))]),
        ),
        ("target", target_table(args, &url)?),
        ("program", Value::Array(Vec::from_iter(program_table(args)))),
        ("load", Value::Array(vec![load_table(args, &path)?])),
        ("check", Value::Array(checks.collect())),
        (
            "expect",
            Value::Array(
                args.expect
                    .iter()
                    .map(|that| table([("that", text(that))]))
                    .collect(),
            ),
        ),
    ];

    let mut safety = Table::new();
    if let Some(rate) = &args.max_rate {
        safety.insert("max_rate".to_owned(), text(rate));
    }
    if !args.allow_host.is_empty() {
        let hosts = args.allow_host.iter().map(|host| text(host)).collect();
        safety.insert("hosts".to_owned(), Value::Array(hosts));
    }
    if !safety.is_empty() {
        keys.push(("safety", Value::Table(safety)));
    }

    render_file(keys)
}

/// The `[[program]]` of the words after `--`.
fn program_table(args: &Load) -> Option<Value> {
    let command = Value::Array(args.command.iter().map(|word| text(word)).collect());
    (!args.command.is_empty()).then(|| table([("name", text("service")), ("command", command)]))
}

fn target_table(args: &Load, url: &Url) -> Result<Value, CommandError> {
    let mut target = Table::new();
    let mut put = |key: &str, value: Value| drop(target.insert(key.to_owned(), value));
    put("url", text(url.to_string().trim_end_matches('/')));
    put("timeout", text(&args.timeout));
    put("connections", Value::Integer(i64::from(args.connections)));
    if args.http2 {
        put("http", text("2"));
    }
    if let Some(proto) = &args.proto {
        put("proto", absolute_path(proto)?);
    }
    if !args.import_path.is_empty() {
        let folders = args.import_path.iter().map(|folder| absolute_path(folder));
        put("import_paths", Value::Array(folders.collect::<Result<_, _>>()?));
    }
    if args.insecure {
        put("insecure", Value::Boolean(true));
    }
    if args.location {
        put("redirects", Value::Integer(MAX_REDIRECTS));
    }
    if let Some(address) = &args.connect_to {
        put("connect_to", text(&connect_to(address)?));
    }
    for (key, file) in [("ca", &args.cacert), ("cert", &args.cert), ("key", &args.key)] {
        if let Some(file) = file {
            put(key, absolute_path(file)?);
        }
    }
    let headers = headers(
        args.headers
            .iter()
            .filter(|flag| is_for_every_request(args, flag)),
    )?;
    if !headers.is_empty() {
        put("headers", Value::Table(headers));
    }
    Ok(Value::Table(target))
}

/// Whether the header of a `-H` flag belongs to `[target]`, so that it reaches the requests of `--targets`, or a gRPC server's
/// reflection. Reflection has no row, id or other value of a request.
fn is_for_every_request(args: &Load, flag: &str) -> bool {
    let mut placeholders = pieces(flag).filter_map(|piece| piece.inside());
    let is_constant = placeholders.all(|inside| inside.trim_start().starts_with("env."));
    args.targets.is_some() || (is_grpc_call(args) && args.proto.is_none() && is_constant)
}

/// Whether a gRPC method is called: the URL says so, or `--proto` is given.
fn is_grpc_call(args: &Load) -> bool {
    args.proto.is_some() || has_scheme(args, ["grpc", "grpcs"])
}

fn has_scheme(args: &Load, names: [&str; 2]) -> bool {
    let scheme = args.url.split("://").next().unwrap_or_default();
    names.iter().any(|known| scheme.eq_ignore_ascii_case(known))
}

fn load_table(args: &Load, path: &str) -> Result<Value, CommandError> {
    let mut load = Table::new();
    let mut put = |key: &str, value: Value| drop(load.insert(key.to_owned(), value));
    put("name", text("load"));
    match args.users {
        Some(users) => put("users", Value::Integer(i64::from(users))),
        None => put("rate", text(&args.rate)),
    }

    if let Some(targets) = &args.targets {
        put("targets", absolute_path(targets)?);
        return Ok(Value::Table(load));
    }

    let body = args.body.as_deref().map(read_body).transpose()?;
    if has_scheme(args, ["ws", "wss"]) {
        load.extend(websocket_keys(args, path, body)?);
    } else {
        load.extend(request_keys(args, path, body)?);
    }

    if let Some(data) = &args.data {
        // With `--out` nothing runs yet, so the table need not exist.
        let looks_like_body = data.to_string_lossy().contains(['{', '[', '=', '@']);
        if !data.exists() && (args.save.is_none() || looks_like_body) {
            let shown: String = data.to_string_lossy().chars().take(200).collect();
            return Err(CommandError::refusal(
                format!(
                    "{}: cannot be read: `--data` needs a file, and there is none of this name",
                    shown.escape_debug()
                ),
                DATA_HELP,
            ));
        }
        load.insert("data".to_owned(), absolute_path(data)?);
    }
    Ok(Value::Table(load))
}

/// The steps of a load on a WebSocket.
fn websocket_keys(args: &Load, path: &str, body: Option<Body>) -> Result<Table, CommandError> {
    if args.method.is_some() {
        return Err(CommandError::refusal(
            "a WebSocket has no method",
            "leave out `-X`",
        ));
    }
    let mut open = table([
        ("name", text("connect")),
        ("request", text(&format!("WS {path}"))),
    ]);
    let headers = headers(&args.headers)?;
    if let Some(keys) = open.as_table_mut().filter(|_| !headers.is_empty()) {
        keys.insert("headers".to_owned(), Value::Table(headers));
    }
    let mut load = Table::new();
    let steps = if let Some(body) = body {
        load.insert("login".to_owned(), open);
        let key = if body.key == "body" { "send" } else { "send_file" };
        vec![table([
            ("name", text("send")),
            (key, body.value),
            ("wait", text("status == 101")),
        ])]
    } else {
        vec![open]
    };
    load.insert("steps".to_owned(), Value::Array(steps));
    Ok(load)
}

/// The request of a load on HTTP or gRPC.
fn request_keys(args: &Load, path: &str, body: Option<Body>) -> Result<Table, CommandError> {
    let mut load = Table::new();
    let mut put = |key: &str, value: Value| drop(load.insert(key.to_owned(), value));
    let is_grpc_call = is_grpc_call(args);
    if is_grpc_call && let Some(method) = &args.method {
        let what = format!("a gRPC call is always a POST, not `{}`", method.escape_debug());
        return Err(CommandError::refusal(
            what,
            "leave out `-X`: the method to call stands in the URL",
        ));
    }

    let method = match args.method.as_deref() {
        _ if is_grpc_call => "GRPC",
        Some(method) => method,
        None if body.is_some() => "POST",
        None => "GET",
    };
    let path = if is_grpc_call {
        path.trim_start_matches('/')
    } else {
        path
    };
    put("request", text(&format!("{method} {path}")));

    let mut headers = headers(
        args.headers
            .iter()
            .filter(|flag| !is_for_every_request(args, flag)),
    )?;
    let has_content_type = headers
        .keys()
        .any(|name| name.eq_ignore_ascii_case("content-type"));
    if let Some(body) = body {
        if !has_content_type && !is_grpc_call {
            headers.insert("Content-Type".to_owned(), text(body.content_type));
        }
        put(body.key, body.value);
    }
    if !headers.is_empty() {
        put("headers", Value::Table(headers));
    }

    Ok(load)
}

/// The headers of `-H`. As in curl, a name may be repeated, `Name;` sends an empty value, and `Name:` sends no such header.
pub(crate) fn headers<'a>(flags: impl IntoIterator<Item = &'a String>) -> Result<Table, CommandError> {
    let mut headers = Table::new();
    for flag in flags {
        let (name, value) = match (flag.split_once(':'), flag.trim_end().strip_suffix(';')) {
            (Some((name, value)), _) => (name.trim(), value.trim_ascii()),
            (None, Some(name)) => (name.trim(), ""),
            (None, None) => {
                let help = "write `-H 'Accept: application/json'`";
                return Err(CommandError::refusal(
                    format!("`{}` is no header", flag.escape_debug()),
                    help,
                ));
            }
        };
        let is_default = Request::OPTIONAL_HEADERS
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name));
        // `Name:` is left out, except for a default header, which the empty value turns off.
        if value.is_empty() && flag.contains(':') && !is_default {
            continue;
        }
        match headers
            .iter_mut()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
        {
            Some((_, Value::Array(values))) => values.push(text(value)),
            Some((_, first)) => *first = Value::Array(vec![first.clone(), text(value)]),
            None => drop(headers.insert(name.to_owned(), text(value))),
        }
    }
    Ok(headers)
}

/// The body of `-d`, as a key of the experiment.
struct Body {
    /// `body` or `body_file`.
    key: &'static str,
    value: Value,
    /// The type to send if the user names none.
    content_type: &'static str,
}

/// Reads `-d TEXT`, `-d @FILE` or `-d @-`.
fn read_body(flag: &str) -> Result<Body, CommandError> {
    let file = flag.strip_prefix('@');
    let file = file.map(|file| Path::new(if file == "-" { "/dev/stdin" } else { file }));
    let bytes = match file {
        None => flag.into(),
        Some(file) => tally_tables::read_bytes(file, MAX_BODY).map_err(|problem| {
            CommandError::refusal(problem, "`-d @FILE` sends a file, `-d '...'` the text itself")
        })?,
    };
    // `None` for a binary file.
    let body = if file.is_some() {
        body_text(&bytes)
    } else {
        Some(flag)
    };
    // As with curl, a body is a form, unless it can only be something else.
    let content_type = match body {
        None => "application/octet-stream",
        // A leading placeholder is not the start of a JSON object.
        Some(body) if body.trim_start().starts_with("{{") => "text/plain",
        Some(body) if Within::guess(body) == Some(Within::Json) => "application/json",
        Some(_) => "application/x-www-form-urlencoded",
    };
    let (key, value) = match (file, body) {
        (Some(_), Some(body)) if body.len() <= MAX_INLINE_BODY => ("body", text(body)),
        (Some(file), _) => ("body_file", absolute_path(file)?),
        (None, _) => ("body", text(flag)),
    };
    Ok(Body {
        key,
        value,
        content_type,
    })
}

/// The absolute path of a file, since the experiment is stored elsewhere.
fn absolute_path(file: &Path) -> Result<Value, CommandError> {
    let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_path_buf());
    match absolute.to_str() {
        Some(name) => Ok(text(name)),
        None => Err(CommandError::refusal(
            format!("the name of {} is not UTF-8", file.display()),
            "give it another name",
        )),
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    fn written(words: &[&str]) -> Result<String, CommandError> {
        let command = Load::augment_args(clap::Command::new("load"));
        let matches = command
            .try_get_matches_from(["load"].iter().chain(words))
            .unwrap();
        experiment(&Load::from_arg_matches(&matches).unwrap())
    }

    #[test]
    fn a_value_in_braces_is_not_json_and_a_body_is_no_table() {
        let text = written(&["http://127.0.0.1:1", "-d", "{{ id }}"]).unwrap();
        assert!(text.contains("text/plain"), "{text}");
        let error = written(&["http://127.0.0.1:1", "--data", r#"{"a":1}"#]).unwrap_err();
        assert!(error.help().unwrap().contains("-d"), "{error:?}");
    }

    /// Flags become an experiment file with the same meaning, whatever quotes they contain.
    #[test]
    fn flags_become_an_experiment() {
        let text = written(&[
            "http://127.0.0.1:8080/orders?a=1",
            "--rate",
            "200/s",
            "--for",
            "30s",
            "-H",
            "X-Who: it's \"me\"",
            "-d",
            "{\"key\": \"{{ id }}\"}",
            "--expect",
            "p99(latency) < 300ms",
            "--check",
            "status == 201",
            "--",
            "./my-server",
            "--port",
            "8080",
        ])
        .unwrap();
        let experiment = tally_config::parse(&text, &tally_config::Format::default())
            .unwrap_or_else(|problems| panic!("{text}\n{problems:#?}"));
        let service = experiment.service().unwrap();
        let request = &service.loads[0].requests[0];
        assert_eq!(request.line(), "POST /orders?a=1");
        assert_eq!(request.body.as_ref().unwrap().text(), "{\"key\": \"{{ id }}\"}");
        assert!(
            request
                .headers
                .iter()
                .any(|(name, value)| name == "X-Who" && value.text() == "it's \"me\"")
        );
        assert_eq!(service.programs[0].command.len(), 3);
        assert_eq!(
            service.url.as_ref().unwrap().to_string(),
            "http://127.0.0.1:8080/"
        );
        assert_eq!(experiment.expectations[0].that, "p99(latency) < 300ms");
        assert_eq!(experiment.phases.measure.as_secs(), 30);
    }

    #[test]
    fn success_is_expected_unless_the_user_says_how_much() {
        for (that, usual) in [
            ("max(latency) < 1s", true),
            ("success_rate > 50%", false),
            ("max(latency) < 1s && 50% > error_rate", false),
            ("goodput > 5", true),
            ("error_rate < 50%", false),
        ] {
            let text = written(&["http://127.0.0.1:8080/", "--expect", that]).unwrap();
            let experiment = tally_config::parse(&text, &tally_config::Format::default()).unwrap();
            let has_default = experiment
                .expectations
                .iter()
                .any(|expectation| expectation.is_default);
            assert_eq!(has_default, usual, "{text}");
        }
    }

    /// A gRPC URL or a service description makes the request a gRPC call, whose body is a message, not a form.
    #[test]
    fn a_call_has_the_method_of_its_url() {
        for words in [
            &["grpc://127.0.0.1:50051/shop.Orders/Create", "-d", "{}"][..],
            &[
                "127.0.0.1:50051/shop.Orders/Create",
                "-d",
                "{}",
                "--proto",
                "a.proto",
            ],
        ] {
            let text = written(words).unwrap();
            let service = tally_config::parse(&text, &tally_config::Format::default())
                .unwrap()
                .service()
                .unwrap()
                .clone();
            assert!(service.is_grpc() && service.connection.http2);
            assert_eq!(service.loads[0].requests[0].line(), "GRPC shop.Orders/Create");
            assert!(!text.contains("Content-Type"), "{text}");
        }
        let error = written(&["grpc://127.0.0.1:50051/a.B/C", "-X", "PUT"]).unwrap_err();
        assert!(error.to_string().contains("PUT"), "{error}");
    }

    /// Flags that make no valid request are refused before anything is sent.
    #[test]
    fn what_is_no_request_is_refused() {
        assert!(written(&["ftp://x"]).is_err());
        assert!(written(&["http://127.0.0.1:1", "-H", "nothing"]).is_err());
        assert!(written(&["http://127.0.0.1:1", "-d", "@no/such/file"]).is_err());
        let usual = written(&["127.0.0.1:1"]).unwrap();
        assert!(usual.contains("GET /"), "{usual}");
        let with_values = written(&["http://127.0.0.1:1/u/{{ id }}"]).unwrap();
        assert!(with_values.contains("GET /u/{{ id }}"), "{with_values}");
    }
}
