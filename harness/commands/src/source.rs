//! Reads the text of an experiment from a file or from the built-in catalog.

use std::path::Path;

use tally_workloads::{CATALOG, catalog_entry};

use tally_output::{CommandError, Output};

/// The text of an experiment and its name in messages.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) text: String,
}

/// Reads `wanted`: a file if it exists, otherwise an experiment of the catalog.
pub(super) fn read(wanted: &Path, output: &Output) -> Result<Source, CommandError> {
    let name = wanted.display().to_string();
    let entry = wanted.to_str().and_then(catalog_entry);

    match (std::fs::metadata(wanted), entry) {
        (Ok(metadata), entry) if !metadata.is_dir() => {
            if entry.is_some() {
                output.note_once(&format!(
                    "`{name}` is the file in this folder, not the experiment of that name in the catalog"
                ));
            }

            let text = tally_tables::read_text(wanted, tally_config::MAX_FILE_BYTES as u64)
                .map_err(CommandError::bad_input)?;
            // Otherwise a multi-line body would depend on the system that saved the file.
            let text = text.replace("\r\n", "\n");
            Ok(Source { name, text })
        }
        (_, Some(entry)) => Ok(Source {
            name,
            text: entry.source.to_owned(),
        }),
        (Ok(_), None) => {
            let help = "name the files in it, such as FOLDER/*.toml";
            Err(CommandError::refusal(format!("{name} is a folder"), help))
        }
        (Err(error), None) => {
            let error = match error.kind() {
                std::io::ErrorKind::NotFound => CommandError::bad_input(format!(
                    "there is no file `{name}`, and no such experiment in the catalog"
                )),
                _ => CommandError::bad_input(error).context(format!("{name} cannot be read")),
            };
            Err(error.with_help(suggest_name(wanted).as_str()))
        }
    }
}

fn suggest_name(wanted: &Path) -> String {
    let file = wanted.with_extension("toml");
    if file != wanted && file.is_file() {
        return format!("did you mean `{}`?", file.display());
    }
    let stem = wanted.file_stem().unwrap_or_default().to_string_lossy();
    let names = || CATALOG.iter().map(|entry| entry.name);
    let all: Vec<&str> = names().collect();
    let suggestion = tally_config::did_you_mean(&stem, names());
    let suggestion =
        suggestion.map_or_else(String::new, |suggestion| format!("did you mean `{suggestion}`? "));
    format!(
        "{suggestion}The catalog has {}; `tally init` writes files to start from",
        all.join(", ")
    )
}

/// The title of an experiment, or the comment at its beginning.
pub(super) fn title(text: &str) -> &str {
    let title = text.lines().find_map(|line| line.strip_prefix("title"));
    let first_comment = || {
        text.lines()
            .next()
            .map(|line| line.trim_start_matches(['#', ' ']))
    };
    title
        .map(|title| title.trim_matches([' ', '=', '"']))
        .or_else(first_comment)
        .unwrap_or_default()
}
