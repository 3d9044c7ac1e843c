//! Reads the source of an import, and makes experiments from HAR files and curl commands: the requests to one host, with
//! secrets read from the environment.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::Path;

use clap::ArgMatches;
use serde_json::json;
use tally_output::{CommandError, Exit, Output};
use tally_request::import::{Imported, Recorded, curl, har, is_curl, is_har, unsupported_format};
use tally_request::{Name, Template, body_text};
use tally_tables::{TableError, too_large};

use super::{Import, description, download, secrets, written};
use crate::unused_flags::is_given;

/// The largest HAR file; it may hold every response of a long recording.
const MAX_HAR_BYTES: u64 = 1 << 30;
/// The largest file of curl commands.
const MAX_CURL_BYTES: u64 = 16 << 20;
const MAX_REQUESTS: usize = 2_000;
/// How many leading bytes are read to detect the kind of file.
const DETECTION_BYTES: u64 = 64 << 10;

/// The most names in a list of a message.
const MAX_LISTED_NAMES: usize = 10;
/// The most characters of a message, which may quote the file.
const MAX_MESSAGE_CHARS: usize = 400;

/// The arguments that apply only to HAR files and curl commands, and only to descriptions.
const RECORDING_FLAGS: [&str; 3] = ["host", "no_static", "secrets"];
const DESCRIPTION_FLAGS: [&str; 6] = ["url", "only", "skip", "headers", "allow_host", "command"];

/// The text of a file of requests, or of a description.
struct Source {
    text: String,
    kind: Kind,
}

#[derive(PartialEq, Eq)]
enum Kind {
    Har,
    Curl,
    /// With the origin that served it, if it was downloaded.
    Description(Option<String>),
}

/// An imported experiment, with remarks for the user.
struct Converted {
    text: String,
    imported: Imported,
    /// Servers whose requests were left out, and how many each had.
    other_servers: BTreeMap<String, usize>,
    /// See [`Recorded::stale_tokens`].
    stale_tokens: BTreeSet<String>,
    static_files: usize,
}

/// Makes an experiment from a description or a file of requests; none if the file is a trace.
pub(super) fn import(
    args: &Import,
    given: &ArgMatches,
    output: &Output,
) -> Option<Result<Exit, CommandError>> {
    let has_any = |ids: &[&str]| ids.iter().any(|id| is_given(given, id));
    let unfit = |message: &str| Err(TableError::new(message, "leave them out"));
    let exit = match read(args) {
        Ok(None) if !has_request_flags(given) && !has_any(&DESCRIPTION_FLAGS) => return None,
        Ok(None) => Err(TableError::new(
            "this is no OpenAPI description, HAR file or curl commands, which `--rate`, `--for` and the flags of these formats are for",
            "for a trace, leave them out",
        )),
        Ok(Some(_)) if has_trace_flags(given) => {
            unfit("this file has requests; a second file and the flags of traces mean nothing for it")
        }
        Ok(Some(Source {
            kind: Kind::Description(_),
            ..
        })) if has_any(&RECORDING_FLAGS) => unfit(
            "this is an OpenAPI description; `--host`, `--no-static` and `--secrets` mean nothing for it",
        ),
        Ok(Some(Source {
            text,
            kind: Kind::Description(served_by),
        })) => description::convert(args, &text, served_by)
            .map(|imported| description::print(args, &imported, output)),
        Ok(Some(_)) if has_any(&DESCRIPTION_FLAGS) => unfit(
            "`--url`, `--only`, `--skip`, `--header`, `--allow-host` and a command are for OpenAPI descriptions",
        ),
        Ok(Some(source)) => import_recording(args, &source, output),
        Err(problem) => Err(problem),
    };
    Some(exit.unwrap_or_else(|mut problem| {
        clip(&mut problem.message);
        clip(&mut problem.help);
        let problem = match problem.file {
            Some(_) => problem,
            None => problem.in_file(Some(&tally_secrets::redact(&args.file.display().to_string()))),
        };
        let document = json!({ "problems": [problem.to_string()] });
        let exit = output.report(CommandError::bad_input(problem));
        output.document(&document);
        Ok(exit)
    }))
}

/// The outer error is a problem of the source, and the inner one a problem of `--out`.
fn import_recording(
    args: &Import,
    source: &Source,
    output: &Output,
) -> Result<Result<Exit, CommandError>, TableError> {
    let converted = convert_source(args, &source.text, source.kind == Kind::Har)?;
    // Check `--out` before writing the secrets. Their file must not exist yet, so leaving one behind would block a retry.
    if let Some(file) = &args.out
        && let Err(error) = crate::overwrite::check_experiment(file, &converted.text)
    {
        return Ok(Err(error));
    }
    if let Some(file) = &args.secrets {
        secrets::write(file, &converted.imported.secrets)?;
    }
    Ok(print(args, &converted, output))
}

fn clip(text: &mut String) {
    if let Some((end, _)) = text.char_indices().nth(MAX_MESSAGE_CHARS) {
        text.replace_range(end.., "...");
    }
}

/// The first few `names`, for a message.
fn first_names(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(MAX_LISTED_NAMES);
    let mut list = names.take(MAX_LISTED_NAMES).collect::<Vec<_>>().join(", ");
    clip(&mut list);
    if more > 0 {
        format!("{list} and {more} more")
    } else {
        list
    }
}

/// Whether a file that begins with `start` is meant as HAR, however damaged it is. A trace may be JSON Lines.
fn is_meant_as_har(file: &Path, start: &str) -> bool {
    let name = file
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let is_trace = || {
        let start = start.to_lowercase();
        ["hashfunction", "end_timestamp"]
            .iter()
            .any(|column| start.contains(column))
    };
    let resembles_har = name.split('.').skip(1).any(|extension| extension == "har")
        || start.trim_start().starts_with(['{', '['])
        || start.contains("\"startedDateTime\"");
    is_har(start) || (resembles_har && !is_curl(start) && !is_trace())
}

/// Whether the command line has a flag that applies to HAR files and curl commands, and not to traces.
fn has_request_flags(given: &ArgMatches) -> bool {
    ["rate", "length"]
        .into_iter()
        .chain(RECORDING_FLAGS)
        .any(|id| is_given(given, id))
}

/// Whether the command line has an argument that applies only to traces.
fn has_trace_flags(given: &ArgMatches) -> bool {
    ["durations", "function", "from", "minutes", "scale", "bucket"]
        .into_iter()
        .any(|id| is_given(given, id))
}

/// The text of a description or of a file of requests; none if it is another kind of file.
fn read(args: &Import) -> Result<Option<Source>, TableError> {
    let file = args.file.as_path();
    if let Some(url) = file.to_str().filter(|name| download::is_url(name)) {
        let (origin, text) = download::download(url, &args.allow_host)?;
        if !tally_openapi::is_description(&text[..text.floor_char_boundary(DETECTION_BYTES as usize)]) {
            let help =
                "name the JSON or YAML itself, such as `/openapi.json`, and not the page that shows it";
            return Err(TableError::new("this is no OpenAPI description", help));
        }
        let kind = Kind::Description(Some(origin));
        return Ok(Some(Source { text, kind }));
    }

    let unreadable = |error: std::io::Error| TableError::new(format!("cannot be read: {error}"), "");
    let is_piped = file == Path::new("-");
    let mut source: Box<dyn Read> = if is_piped {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(file).map_err(unreadable)?)
    };

    let mut bytes = Vec::new();
    source
        .by_ref()
        .take(DETECTION_BYTES)
        .read_to_end(&mut bytes)
        .map_err(unreadable)?;
    let start = tally_tables::beginning(&bytes);

    if tally_openapi::is_description(&start) {
        tally_tables::read_rest(source, &mut bytes, tally_openapi::MAX_BYTES as u64)?;
        let kind = Kind::Description(None);
        return tally_tables::text(&bytes).map(|text| Some(Source { text, kind }));
    }
    if let Some((format, help)) = unsupported_format(&start) {
        let message = format!(
            "this is {format}; `tally import` reads OpenAPI descriptions, HAR files, curl commands and traces"
        );
        return Err(TableError::new(message, help));
    }
    if start.trim().is_empty()
        && (bytes.len() as u64) < DETECTION_BYTES
        && tally_tables::text(&bytes)?.trim().is_empty()
    {
        return Err(TableError::new("is empty", "save or copy the requests again"));
    }

    let is_har = is_meant_as_har(file, &start);
    if !is_har && !is_curl(&start) {
        if !is_piped {
            return Ok(None);
        }
        return Err(TableError::new(
            "there is no OpenAPI description, HAR file or command of curl in it",
            "copy a request from the browser as cURL, or save all as HAR; a trace is read from a file",
        ));
    }

    let limit = if is_har { MAX_HAR_BYTES } else { MAX_CURL_BYTES };
    if !is_piped && std::fs::metadata(file).map_err(unreadable)?.len() > limit {
        let help = "export it without the content of responses, or export fewer requests";
        return Err(TableError::new(too_large(limit).message, help));
    }
    tally_tables::read_rest(source, &mut bytes, limit)?;
    let kind = if is_har { Kind::Har } else { Kind::Curl };
    tally_tables::text(&bytes).map(|text| Some(Source { text, kind }))
}

fn convert_source(args: &Import, source: &str, is_har: bool) -> Result<Converted, TableError> {
    let folder = args.file.parent().unwrap_or(Path::new(""));
    let read_body_file = |name: &str| {
        let bytes = tally_tables::read_bytes(&folder.join(name), tally_config::MAX_FILE_BYTES as u64);
        let text = bytes.map_err(|problem| problem.to_string()).and_then(|bytes| {
            let text = body_text(&bytes).map(str::to_owned);
            text.ok_or_else(|| format!("`{}` is not text", name.escape_debug()))
        });
        text.map_err(|why| {
            format!("{why} (an experiment can send a large or binary file with `body_file`)").into()
        })
    };
    // Windows line ends would become part of quoted bodies. A HAR file may be too large to copy.
    let source = if is_har {
        Cow::Borrowed(source)
    } else {
        source.replace("\r\n", "\n").into()
    };
    let parsed = if is_har {
        har(&source)
    } else {
        curl(&source, &read_body_file)
    };
    let mut imported = parsed.map_err(|flaw| {
        let line = source[..source.floor_char_boundary(flaw.start)]
            .matches('\n')
            .count() as u64
            + 1;
        TableError::new(flaw.message, flaw.help).at_line(line)
    })?;
    let (mut requests, other_servers) = requests_to_server(&imported.requests, args.host.as_deref())?;
    // A later request may need a value from the headers of a static file.
    let is_static = |recorded: &Recorded| recorded.is_static && recorded.captures.is_empty();
    let static_files = requests.iter().filter(|recorded| is_static(recorded)).count();
    if args.no_static && static_files > 0 {
        requests.retain(|recorded| !is_static(recorded));
        imported.left_out.insert("for static files", static_files as u32);
    }
    if requests.is_empty() {
        return Err(TableError::new(
            "all requests to this server are for static files",
            "leave out --no-static, or choose another --host",
        ));
    }
    if requests.len() > MAX_REQUESTS {
        let message = format!(
            "there are {} requests, and the limit is {MAX_REQUESTS}",
            requests.len()
        );
        return Err(TableError::new(
            message,
            "import a part of the file, or add --no-static",
        ));
    }
    let text =
        written::experiment(args, &imported.connection, &requests, is_har).map_err(super::as_table_error)?;
    let stale_tokens = requests
        .iter()
        .flat_map(|recorded| recorded.stale_tokens.clone())
        .collect();
    let names = requests
        .iter()
        .flat_map(|recorded| recorded.request.templates())
        .flat_map(Template::names);
    let used_variables: BTreeSet<&String> = names
        .filter_map(|name| match name {
            Name::Environment(variable) => Some(variable),
            _ => None,
        })
        .collect();
    // The secrets of other servers are not needed.
    imported
        .secrets
        .retain(|secret| used_variables.contains(&secret.variable));
    written::parse(&text)?;
    Ok(Converted {
        text,
        imported,
        other_servers,
        stale_tokens,
        static_files,
    })
}

/// The requests to the wanted server, or to that of the first request, and how many went to each of the others.
fn requests_to_server<'a>(
    all: &'a [Recorded],
    wanted: Option<&str>,
) -> Result<(Vec<&'a Recorded>, BTreeMap<String, usize>), TableError> {
    let host = |recorded: &Recorded| recorded.origin.split("://").nth(1).unwrap_or_default().to_owned();
    let is_to_wanted_server = |recorded: &&Recorded| {
        let host = host(recorded);
        let name = host.rsplit_once(':').map_or(host.as_str(), |(name, _)| name);
        // `--host` may be written as `https://shop:8443`, `shop:8443` or `shop`.
        let names = [recorded.origin.as_str(), &host, name];
        wanted.is_none_or(|wanted| names.iter().any(|known| known.eq_ignore_ascii_case(wanted)))
    };
    let Some(first) = all.iter().find(is_to_wanted_server) else {
        let hosts: BTreeSet<String> = all.iter().map(host).collect();
        let message = format!(
            "there is no request to `{}`",
            wanted.unwrap_or_default().escape_debug()
        );
        return Err(TableError::new(
            message,
            format!("there is {}", first_names(hosts.into_iter())),
        ));
    };
    let mut other_servers = BTreeMap::new();
    let mut requests = Vec::new();
    for recorded in all {
        if recorded.origin == first.origin {
            requests.push(recorded);
        } else {
            *other_servers.entry(recorded.origin.clone()).or_default() += 1;
        }
    }
    Ok((requests, other_servers))
}

/// Prints or writes the experiment, with remarks about what was left out or changed.
fn print(args: &Import, converted: &Converted, output: &Output) -> Result<Exit, CommandError> {
    super::print(args, &converted.text, serde_json::Map::new(), output)?;

    let reasons = converted.imported.left_out.iter();
    let reasons: Vec<String> = reasons
        .map(|(reason, count)| format!("{count} {reason}"))
        .collect();
    if !reasons.is_empty() {
        output.note(&format!("left out: {}", reasons.join(", ")));
    }

    if converted.static_files > 0 && !args.no_static {
        output.note(&format!(
            "{} request(s) are for static files; --no-static leaves them out",
            converted.static_files
        ));
    }

    if !converted.other_servers.is_empty() {
        let mut other_servers: Vec<_> = converted.other_servers.iter().collect();
        other_servers.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let other_servers = first_names(
            other_servers
                .iter()
                .map(|(origin, count)| format!("{origin} ({count})")),
        );
        output.note(&format!(
            "not taken over, for another server: {other_servers}; --host chooses"
        ));
    }

    if !converted.stale_tokens.is_empty() {
        let names = first_names(converted.stale_tokens.iter().map(|name| format!("`{name}`")));
        output.note(&format!(
            "sent as recorded, because no recorded response has the value: {names}; record from the first page on, with the content of responses"
        ));
    }

    if converted.imported.is_sanitized {
        output.note(
            "no request has `Authorization` or a cookie, which Chrome and Edge leave out by default; if the service needs a login, export the HAR file `with sensitive data`",
        );
    }

    for secret in &converted.imported.secrets {
        output.note(&format!("to be set: {}, for {}", secret.variable, secret.place));
    }
    if let Some(file) = &args.secrets
        && !converted.imported.secrets.is_empty()
    {
        // A shell looks up a bare file name in `PATH`.
        let folder = if file.components().count() == 1 { "./" } else { "" };
        output.note(&format!("`. {folder}{}` sets every one", file.display()));
    }
    Ok(Exit::Pass)
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    use super::*;

    fn parse(flags: &[&str]) -> ArgMatches {
        Import::augment_args(clap::Command::new("import"))
            .try_get_matches_from(["import", "file"].iter().chain(flags).copied())
            .unwrap()
    }

    #[test]
    fn a_flag_is_noticed_even_if_it_has_its_default_value() {
        let given = parse(&[]);
        assert!(!has_request_flags(&given) && !has_trace_flags(&given));

        for flag in ["--rate=10/s", "--for=30s"] {
            let given = parse(&[flag]);
            assert!(has_request_flags(&given) && !has_trace_flags(&given), "{flag}");
        }
        for flag in ["--from=0", "--minutes=60", "--scale=1", "--bucket=60"] {
            let given = parse(&[flag]);
            assert!(has_trace_flags(&given) && !has_request_flags(&given), "{flag}");
        }
    }
}
