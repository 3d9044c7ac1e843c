//! `tally init [DIR]`: writes an experiment file to start from, or the platform's manifests.

use std::path::Path;

use serde_json::json;
use tally_workloads::CATALOG;

use super::source;
use crate::args::Init;
use crate::built::BUNDLE;
use tally_output::{Exit, Output};

/// A CI job that runs every experiment of the folder.
const CI: &str = "\
# A job that fails when an experiment does not pass. Exit codes: 1 fail, 3 inconclusive, 4 unsafe (`tally --help`).
set -e
cd \"$(dirname \"$0\")\"
tally doctor
tally validate *.toml
tally run *.toml
";

/// The schema beside the experiments.
const SCHEMA: &str = "tally.schema.json";
/// Points editors to the schema; it must be the first line.
const DIRECTIVE: &str = "#:schema ./tally.schema.json\n";

/// Writes the templates, the schema and a CI snippet; existing files are left alone unless forced.
pub(crate) fn run(args: &Init, output: &Output) -> Exit {
    if args.list {
        return list(output);
    }
    if let Some(dir) = &args.deploy {
        return write_deploy(dir, args.force, output);
    }
    let Some(chosen) = chosen(args, output) else {
        return Exit::BadInput;
    };
    let mut files: Vec<(String, String)> = chosen
        .into_iter()
        .map(|(name, source)| (format!("{name}.toml"), format!("{DIRECTIVE}{source}")))
        .collect();
    let schema = serde_json::to_string_pretty(&tally_config::schema()).unwrap_or_default();
    files.push((SCHEMA.to_owned(), schema + "\n"));
    files.push(("ci.sh".to_owned(), CI.to_owned()));
    write_all(&args.place, &files, args.force, output)
}

/// Writes the copy of deploy/ that this binary carries.
fn write_deploy(dir: &Path, force: bool, output: &Output) -> Exit {
    let names: Vec<&str> = BUNDLE.files.iter().map(|(name, _)| *name).collect();
    if let Some(existing) = names.iter().find(|name| !force && dir.join(name).exists()) {
        let what = format!("{} exists already", dir.join(existing).display());
        output.error(&what, Some("use --force to overwrite"));
        return Exit::BadInput;
    }
    let dir_name = dir.display();
    if let Err(error) = BUNDLE.write(dir) {
        output.error(&format!("{dir_name} cannot be written: {error}"), None);
        return Exit::Environment;
    }
    output.line(&format!("wrote {} files to {dir_name}", names.len()));
    output.document(&json!({ "written": names }));
    output.note(&format!(
        "next: read {}; with TALLY_DEPLOY_DIR={dir_name}, tally applies these manifests",
        dir.join("README.md").display()
    ));
    Exit::Pass
}

/// A name and a text.
type Named = (&'static str, &'static str);

fn catalog() -> Vec<Named> {
    CATALOG.iter().map(|entry| (entry.name, entry.source)).collect()
}

/// Lists the templates and the catalog.
fn list(output: &Output) -> Exit {
    let templates = tally_config::templates();
    let catalog = catalog();
    for (head, texts) in [
        ("Templates: --template NAME", templates),
        ("Experiments of the catalog: --from NAME", catalog.as_slice()),
    ] {
        output.line(head);
        for (name, text) in texts {
            output.line(&format!("  {name:<22}{}", source::title(text)));
        }
    }
    let names = |texts: &[Named]| -> Vec<&str> { texts.iter().map(|(name, _)| *name).collect() };
    output.document(&json!({ "templates": names(templates), "catalog": names(&catalog) }));
    Exit::Pass
}

/// The texts to write: an experiment of the catalog, one template, or all of them.
fn chosen(args: &Init, output: &Output) -> Option<Vec<Named>> {
    let (wanted, what, texts) = match (&args.from, &args.template) {
        (Some(from), _) => (from, "experiment in the catalog called", catalog()),
        (None, Some(template)) => (template, "template", tally_config::templates().to_vec()),
        (None, None) => return Some(tally_config::templates().to_vec()),
    };
    let found = texts.iter().find(|(name, _)| name == wanted);
    if found.is_none() {
        let names: Vec<&str> = texts.iter().map(|(name, _)| *name).collect();
        let near = tally_config::did_you_mean(wanted, names.iter().copied());
        let near = near.map_or_else(String::new, |near| format!("did you mean `{near}`? "));
        let help = format!("{near}there are {}", names.join(", "));
        output.error(&format!("there is no {what} `{wanted}`"), Some(&help));
    }
    found.map(|found| vec![*found])
}

fn write_all(dir: &Path, files: &[(String, String)], force: bool, output: &Output) -> Exit {
    let existing: Vec<&str> = files
        .iter()
        .map(|(name, _)| name.as_str())
        .filter(|name| dir.join(name).exists())
        .collect();
    if !existing.is_empty() && !force {
        let what = existing.join(", ");
        output.error(
            &format!("{what}: exists in {} already", dir.display()),
            Some("use --force to overwrite"),
        );
        return Exit::BadInput;
    }
    let write = || -> std::io::Result<()> {
        std::fs::create_dir_all(dir)?;
        files
            .iter()
            .try_for_each(|(name, text)| std::fs::write(dir.join(name), text))
    };
    if let Err(error) = write() {
        output.error(&format!("{} cannot be written: {error}", dir.display()), None);
        return Exit::Environment;
    }
    for (name, _) in files {
        output.line(&format!("wrote {}", dir.join(name).display()));
    }
    output.document(&json!({ "written": files.iter().map(|(name, _)| name).collect::<Vec<_>>() }));
    output.note(&format!("next: tally run {}", dir.join(&files[0].0).display()));
    Exit::Pass
}
