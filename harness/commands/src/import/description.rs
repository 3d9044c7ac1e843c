//! Makes an experiment from an OpenAPI description: turns the flags into settings, and reads the files beside it.

use std::path::Path;

use serde_json::{Map, json};
use tally_config::Invalid;
use tally_config::Url;
use tally_openapi::{Amount, Imported, LeftOut, MAX_BYTES, Settings, Unreadable};
use tally_output::{CommandError, Exit, Output};
use tally_tables::TableError;

use super::{Import, written};

/// The most reasons for leaving operations out that are printed.
const MAX_REASONS: usize = 12;

/// Imports the description `text`. `served_by` is the origin that it came from, unless it is a file or piped.
pub(super) fn convert(args: &Import, text: &str, served_by: Option<String>) -> Result<Imported, TableError> {
    let has_folder = served_by.is_none() && args.file != Path::new("-");
    let read_file = |name: &str| match args.file.parent() {
        Some(folder) if has_folder => read_within(&Path::new(".").join(folder), name),
        _ => Err(Unreadable::NoFolder),
    };
    let imported = tally_openapi::import(text, &read_file, &settings(args, served_by)?);
    let imported = imported.map_err(|error| TableError::new(error.to_string(), ""))?;
    written::parse(&imported.text)?;
    Ok(imported)
}

/// Reads a file that the description refers to, unless a symbolic link leads out of `folder`.
fn read_within(folder: &Path, name: &str) -> Result<String, Unreadable> {
    let real = |path: &Path| {
        path.canonicalize()
            .map_err(|error| Unreadable::File(error.to_string()))
    };
    let file = real(&folder.join(name))?;
    if !file.starts_with(real(folder)?) {
        return Err(Unreadable::Outside);
    }
    // Reading a pipe could wait for ever.
    if !file.is_file() {
        return Err(Unreadable::File("it is not a regular file".to_owned()));
    }
    tally_tables::read_text(&file, MAX_BYTES as u64).map_err(|problem| Unreadable::File(problem.message))
}

fn settings(args: &Import, served_by: Option<String>) -> Result<Settings, TableError> {
    let invalid = |flag: &str, value: &str, help: &str| {
        TableError::new(format!("`{flag} {}` cannot be", value.escape_debug()), help)
    };
    let amount = match &args.rate {
        None => Amount::FewUsers,
        Some(rate) => {
            let parsed = tally_config::parse_rate(rate).filter(|rate| rate.micro() > 0);
            Amount::Rate(
                parsed
                    .ok_or_else(|| invalid("--rate", rate, "write `50/s`"))?
                    .micro() as f64
                    / 1e6,
            )
        }
    };
    if let Some(url) = &args.url {
        Url::parse(url)
            .map_err(|Invalid { problem, help }| TableError::new(format!("--url: {problem}"), help))?;
    }
    // A run starts the command beside the experiment, and the user has written it for the current directory.
    let is_elsewhere = args
        .out
        .as_deref()
        .and_then(Path::parent)
        .is_some_and(|folder| folder != Path::new(""));
    let working_dir = std::env::current_dir().ok().filter(|_| is_elsewhere);
    Ok(Settings {
        // The query of a URL may have a credential.
        name: written::experiment_name(Path::new(
            args.file.to_string_lossy().split('?').next().unwrap_or_default(),
        )),
        only: args.only.clone(),
        skip: args.skip.clone(),
        url: args.url.as_ref().map(|url| {
            if url.contains("://") {
                url.clone()
            } else {
                format!("http://{url}")
            }
        }),
        served_by,
        headers: headers(args)?,
        allowed_hosts: args.allow_host.clone(),
        command: args.command.clone(),
        working_dir: working_dir.map(|folder| folder.display().to_string()),
        amount,
        length: tally_config::parse_duration(&args.length)
            .ok_or_else(|| invalid("--for", &args.length, "write `30s`"))?,
    })
}

/// The headers of `-H`. An import writes no secret into the experiment.
fn headers(args: &Import) -> Result<Vec<(String, String)>, TableError> {
    let headers = crate::load::headers(&args.headers).map_err(super::as_table_error)?;
    let header = |(name, value): (String, toml::Value)| {
        let shown = name.escape_debug();
        let Some(value) = value.as_str() else {
            return Err(TableError::new(
                format!("the header `{shown}` is given twice"),
                "join its values",
            ));
        };
        let is_secret = tally_secrets::is_credential_header(&name) || tally_secrets::has_credential(value);
        if is_secret && !value.contains("{{") {
            let help = format!("name an environment variable instead: `-H '{shown}: {{{{ env.TOKEN }}}}'`");
            return Err(TableError::new(
                format!("the value of `{shown}` would be stored in the experiment"),
                help,
            ));
        }
        Ok((name, value.to_owned()))
    };
    headers.into_iter().map(header).collect()
}

/// Prints or writes the experiment, and says what it sends, lacks and needs.
pub(super) fn print(args: &Import, imported: &Imported, output: &Output) -> Result<Exit, CommandError> {
    let left_out = imported.left_out.iter();
    let left_out =
        left_out.map(|left| json!({ "operation": left.operation, "reason": left.reason.to_string() }));
    let details = Map::from_iter([
        ("resources".to_owned(), json!(imported.resources)),
        ("left_out".to_owned(), left_out.collect()),
        ("variables".to_owned(), json!(imported.variables)),
    ]);
    super::print(args, &imported.text, details, output)?;

    let (sent, all) = (imported.operations, imported.operations + imported.left_out.len());
    output.note(&match &imported.resources[..] {
        _ if sent == 0 => {
            "no operation can be sent unless it is named, so the experiment only requests the base URL"
                .to_owned()
        }
        [] => {
            format!("sends {sent} of {all} operations; none is read back, so a run cannot find a lost write")
        }
        resources => format!(
            "sends {sent} of {all} operations, and reads back: {}",
            resources.join(", ")
        ),
    });
    let reasons = LeftOut::by_reason(&imported.left_out);
    for (reason, operations) in reasons.iter().rev().take(MAX_REASONS) {
        output.note(&match operations[..] {
            [single] => format!("left out {single}: {reason}"),
            _ => format!("left out {} operations: {reason}", operations.len()),
        });
    }
    if reasons.len() > MAX_REASONS {
        output.note("the end of the experiment lists what else was left out");
    }
    for (variable, purpose) in &imported.variables {
        output.note(&format!("to be set: {variable}, to {purpose}"));
    }
    if imported.lacks_url {
        output.note("the description names no server: give --url, or change `url` in the experiment");
    } else if let Some(file) = &args.out {
        output.note(&format!("next: tally run {}", file.display()));
    }
    Ok(Exit::Pass)
}
