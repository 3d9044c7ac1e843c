//! Writes imported requests as an experiment file.

use std::path::Path;

use tally_config::Invalid;
use tally_config::{Experiment, MAX_FILE_BYTES, Url};
use tally_output::CommandError;
use tally_request::Template;
use tally_request::import::{ConnectionOptions, Recorded};
use tally_tables::TableError;
use toml::{Table, Value};

use super::{Import, steps};
use crate::experiment_file::{connect_to, file, table, text};
use crate::load::MAX_REDIRECTS;

/// The rate of requests without `--rate`.
const DEFAULT_RATE: &str = "10/s";

/// The name and the value of a header.
type Header = (String, Template);

/// The experiment file that sends `requests`, all to one server: as a scenario if they are one session, or else in turns.
pub(super) fn experiment(
    args: &Import,
    connection: &ConnectionOptions,
    requests: &[&Recorded],
    is_session: bool,
) -> Result<String, CommandError> {
    let rate = args.rate.as_deref().unwrap_or(DEFAULT_RATE);
    let common = common_headers(requests)?;

    let request_table = |recorded: &&Recorded| {
        let request = &recorded.request;
        let mut table = Table::from_iter([("request".to_owned(), text(&request.line()))]);
        if let Some(body) = &request.body {
            table.insert("body".to_owned(), text(body.text()));
        }
        let own_headers: Vec<&Header> = request
            .headers
            .iter()
            .filter(|header| !common.contains(header))
            .collect();
        if !own_headers.is_empty() {
            table.insert("headers".to_owned(), headers_table(&own_headers));
        }
        table
    };

    let mut load = Table::from_iter([
        ("name".to_owned(), text("requests")),
        ("pattern".to_owned(), text("constant")),
        ("rate".to_owned(), text(rate)),
    ]);

    let mut phases = table([("measure", text(&args.length)), ("drain", text("10s"))]);
    let mut checks = Vec::new();
    match requests {
        [single] => {
            load.extend(request_table(single));
            let check = |that| table([("name", text("recorded-status")), ("that", that)]);
            checks.extend(steps::status_check(single).map(check));
        }
        several if is_session => {
            let (tables, think_time) = steps::steps(several, request_table);
            load.insert(
                "rate".to_owned(),
                text(&steps::iteration_rate(rate, tables.len())),
            );
            load.insert("clear_cookies".to_owned(), Value::Boolean(true));
            load.insert("connect".to_owned(), text("per-user"));
            load.insert("steps".to_owned(), Value::Array(tables));
            // The last step is first reached after all the pauses, so both phases must cover them.
            let warmup = text(&format!("{}s", think_time.as_secs()));
            let drain = text(&format!("{}s", think_time.as_secs() + 10));
            phases = table([
                ("warmup", warmup),
                ("measure", text(&args.length)),
                ("drain", drain),
            ]);
        }
        several => {
            let tables = several
                .iter()
                .map(|recorded| Value::Table(request_table(recorded)));
            load.insert("requests".to_owned(), Value::Array(tables.collect()));
        }
    }

    let origin = requests.first().map_or("", |recorded| recorded.origin.as_str());
    let file_text = file([
        ("version", Value::Integer(1)),
        ("name", text(&experiment_name(&args.file))),
        ("phases", phases),
        ("target", target_table(origin, &common, connection)?),
        ("load", Value::Array(vec![Value::Table(load)])),
        ("check", Value::Array(checks)),
    ])?;

    if file_text.len() > MAX_FILE_BYTES {
        return Err(too_large());
    }
    Ok(file_text)
}

/// Parses an experiment that the import has written. It can be invalid because of a flag, or of what was imported.
pub(super) fn parse(text: &str) -> Result<Experiment, TableError> {
    tally_config::parse(text, &tally_runner::registry().format).map_err(|problems| {
        let first_problem = problems.into_iter().next();
        let (message, help) = first_problem.map_or_else(Default::default, |first| {
            (first.message, first.help.unwrap_or_default())
        });
        TableError::new(format!("the experiment would not be valid: {message}"), help)
    })
}

/// The headers that all of several requests have, which are written once. Fails if the rest would not fit in a file.
fn common_headers<'a>(requests: &[&'a Recorded]) -> Result<Vec<&'a Header>, CommandError> {
    let &[first, _, ..] = requests else {
        return Ok(Vec::new());
    };
    let is_common = |header: &&Header| {
        requests
            .iter()
            .all(|recorded| recorded.request.headers.contains(header))
    };
    let common: Vec<&Header> = first.request.headers.iter().filter(is_common).collect();
    let own_bytes = |recorded: &&Recorded| {
        let request = &recorded.request;
        let headers = request.headers.iter().filter(|header| !common.contains(header));
        let headers: usize = headers.map(|(name, value)| name.len() + value.text().len()).sum();
        headers + request.path.text().len() + request.body.as_ref().map_or(0, |body| body.text().len())
    };
    // Refused here already, because writing a file costs far more than counting its bytes.
    if requests.iter().map(own_bytes).sum::<usize>() > MAX_FILE_BYTES {
        return Err(too_large());
    }
    Ok(common)
}

fn too_large() -> CommandError {
    CommandError::refusal(
        format!("the experiment would be larger than {} MiB", MAX_FILE_BYTES >> 20),
        "import fewer requests, for example with --no-static or without large bodies",
    )
}

fn target_table(
    origin: &str,
    common_headers: &[&Header],
    connection: &ConnectionOptions,
) -> Result<Value, CommandError> {
    let url = Url::parse(origin)
        .map_err(|Invalid { problem, help }| CommandError::refusal(format!("`{origin}`: {problem}"), help))?;
    let mut target = Table::new();
    let mut put = |key: &str, value: Value| drop(target.insert(key.to_owned(), value));
    put("url", text(url.to_string().trim_end_matches('/')));
    if !common_headers.is_empty() {
        put("headers", headers_table(common_headers));
    }
    if connection.insecure {
        put("insecure", Value::Boolean(true));
    }
    if connection.http2 {
        put("http", text("2"));
    }
    // curl's `--location` follows redirects.
    if connection.follows_redirects {
        put("redirects", Value::Integer(MAX_REDIRECTS));
    }
    if let Some(timeout) = connection.timeout {
        put("timeout", text(&format!("{}ms", timeout.as_millis().max(1))));
    }
    if let Some(address) = &connection.connect_to {
        put("connect_to", text(&connect_to(address)?));
    }
    let files = [
        ("ca", &connection.ca_file),
        ("cert", &connection.certificate),
        ("key", &connection.key),
    ];
    for (key, file) in files {
        if let Some(file) = file {
            put(key, text(file));
        }
    }
    Ok(Value::Table(target))
}

fn headers_table(pairs: &[&Header]) -> Value {
    let pairs = pairs
        .iter()
        .map(|(name, value)| (name.clone(), text(value.text())));
    Value::Table(pairs.collect())
}

/// Derives an experiment name from a file name.
pub(super) fn experiment_name(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let to_name_char = |c: char| {
        if c.is_ascii_alphanumeric() {
            c.to_ascii_lowercase()
        } else {
            '-'
        }
    };
    let name: String = stem.chars().map(to_name_char).take(40).collect();
    match name.trim_matches('-') {
        // `latest` and `comparisons` are reserved in the directory of runs.
        "" | "latest" | "comparisons" => "requests".to_owned(),
        name => name.to_owned(),
    }
}
