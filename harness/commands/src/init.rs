//! `tally init [DIR]`: writes an experiment file to start from.

mod compose;

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use tally_workloads::CATALOG;

use crate::source;
use tally_output::{CommandError, Exit, Output};
use tally_secrets::gate::{self, Content};

/// The flags of `tally init`.
#[derive(Debug, Args)]
pub(crate) struct Init {
    /// Where to write; created if missing.
    // Not `dir`: an argument of that name is the global `--dir`.
    #[arg(value_name = "DIR", default_value = ".")]
    pub(crate) place: PathBuf,
    /// The template to write [default: those that need no other server].
    #[arg(long, value_name = "NAME")]
    pub(crate) template: Option<String>,
    /// Begin with an experiment of the catalog instead, such as `burst`, or with one for a Compose file.
    #[arg(long, value_name = "NAME", conflicts_with = "template")]
    pub(crate) from: Option<String>,
    /// List the templates and the catalog.
    #[arg(long)]
    pub(crate) list: bool,
    /// Replace an experiment of the same name.
    #[arg(long)]
    pub(crate) force: bool,
}

/// Templates for other software, which are written only on request.
const EXAMPLES: [NamedText; 6] = [
    (
        "statefulset",
        include_str!("../../../examples/containers/etcd-pods.toml"),
    ),
    ("etcd", include_str!("../../../examples/etcd/cluster.toml")),
    ("redis", include_str!("../../../examples/redis/replicas.toml")),
    ("postgres", include_str!("../../../examples/postgres/kill.toml")),
    ("nats", include_str!("../../../examples/drivers/nats.toml")),
    ("driver", include_str!("../../../examples/drivers/sqlite.toml")),
];
/// Drivers and manifests. Each is written beside a template that mentions its file name.
const COMPANIONS: [NamedText; 3] = [
    (
        "etcd-statefulset.yaml",
        include_str!("../../../examples/containers/etcd-statefulset.yaml"),
    ),
    (
        "nats_driver.py",
        include_str!("../../../examples/drivers/nats_driver.py"),
    ),
    (
        "sqlite_driver.py",
        include_str!("../../../examples/drivers/sqlite_driver.py"),
    ),
];

/// The schema beside the experiments.
const SCHEMA_FILE: &str = "tally.schema.json";
/// Points editors to the schema; it must be the first line.
const SCHEMA_DIRECTIVE: &str = "#:schema ./tally.schema.json\n";

/// A file to write.
struct NewFile {
    name: String,
    text: String,
    role: Role,
}

/// Why a file is written, which decides whether it may replace another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The experiment that `--template` or `--from` names.
    Requested,
    /// One of the experiments that are written if none is named.
    Default,
    /// A driver or manifest that the experiment needs.
    Companion,
    Schema,
}

/// Writes the experiments and what they need. `--force` replaces only an experiment that the user has named or `init` has written.
pub(crate) fn run(args: &Init, output: &Output) -> Result<Exit, CommandError> {
    if args.list {
        return Ok(list(output));
    }
    let compose_file = args.from.as_ref().map(Path::new).filter(|file| is_yaml(file));
    let from_compose = compose_file.map(|file| compose::experiment(file, &args.place, output));
    let from_compose = from_compose.transpose()?;
    let chosen = match &from_compose {
        Some(text) => vec![("compose", text.as_str())],
        None => choose_templates(args)?,
    };
    let role = if args.from.is_some() || args.template.is_some() {
        Role::Requested
    } else {
        Role::Default
    };
    let mut files = Vec::new();
    let mut add = |name: &str, text: String, role| {
        let name = name.to_owned();
        files.push(NewFile { name, text, role });
    };
    for (name, source) in &chosen {
        add(
            &format!("{name}.toml"),
            format!("{SCHEMA_DIRECTIVE}{source}"),
            role,
        );
    }
    // A template with companions is written only on request, and is then the only one.
    let (_, first_source) = chosen[0];
    for (name, source) in COMPANIONS {
        if first_source.contains(name) {
            add(name, source.to_owned(), Role::Companion);
        }
    }
    let schema = tally_config::schema(&tally_runner::registry().format);
    let schema = serde_json::to_string_pretty(&schema).unwrap_or_default();
    add(SCHEMA_FILE, schema + "\n", Role::Schema);
    write_all(&args.place, &files, args.force, output)
}

fn is_yaml(file: &Path) -> bool {
    file.extension().is_some_and(|extension| {
        extension.eq_ignore_ascii_case("yaml") || extension.eq_ignore_ascii_case("yml")
    })
}

/// The name and the content of a built-in file.
type NamedText = (&'static str, &'static str);

fn templates() -> Vec<NamedText> {
    [tally_runner::registry().format.templates(), EXAMPLES.to_vec()].concat()
}

fn catalog() -> Vec<NamedText> {
    CATALOG.iter().map(|entry| (entry.name, entry.source)).collect()
}

/// Lists the templates and the catalog.
fn list(output: &Output) -> Exit {
    let templates = templates();
    let catalog = catalog();
    let widest = templates
        .iter()
        .chain(&catalog)
        .map(|(name, _)| name.len())
        .max()
        .unwrap_or(0);
    for (heading, texts) in [
        ("Templates: --template NAME", &templates),
        ("Experiments of the catalog: --from NAME", &catalog),
    ] {
        output.line(heading);
        for (name, text) in texts {
            output.line(&format!("  {name:<widest$}  {}", source::title(text)));
        }
    }
    let names = |texts: &[NamedText]| -> Vec<&str> { texts.iter().map(|(name, _)| *name).collect() };
    output.document(&json!({ "templates": names(&templates), "catalog": names(&catalog) }));
    Exit::Pass
}

/// The texts to write: an experiment of the catalog, one template, or all of them.
fn choose_templates(args: &Init) -> Result<Vec<NamedText>, CommandError> {
    let (wanted, what, texts) = match (&args.from, &args.template) {
        (Some(from), _) => (from, "experiment in the catalog called", catalog()),
        (None, Some(template)) => (template, "template", templates()),
        (None, None) => return Ok(tally_runner::registry().format.templates()),
    };
    if let Some(found) = texts.iter().find(|(name, _)| name == wanted) {
        return Ok(vec![*found]);
    }
    let names: Vec<&str> = texts.iter().map(|(name, _)| *name).collect();
    let suggestion = tally_config::did_you_mean(wanted, names.iter().copied());
    let suggestion =
        suggestion.map_or_else(String::new, |suggestion| format!("did you mean `{suggestion}`? "));
    let help = format!("{suggestion}there are {}", names.join(", "));
    Err(CommandError::refusal(
        format!("there is no {what} `{wanted}`"),
        help,
    ))
}

impl NewFile {
    /// Whether `dir` has a file of this name that belongs to the user, and so is kept even with `--force`.
    fn is_taken_by_user(&self, dir: &Path) -> bool {
        let path = dir.join(&self.name);
        if path.symlink_metadata().is_err() {
            return false;
        }
        let existing =
            tally_tables::read_text(&path, tally_config::MAX_FILE_BYTES as u64).unwrap_or_default();
        match self.role {
            Role::Requested => false,
            // Every experiment that `init` writes begins with the directive.
            Role::Default => !existing.starts_with(SCHEMA_DIRECTIVE.trim_end()),
            Role::Companion => existing != self.text,
            // The schemas of all releases have the same title.
            Role::Schema => schema_title(&existing) != schema_title(&self.text),
        }
    }
}

fn schema_title(schema: &str) -> Option<String> {
    let schema: serde_json::Value = serde_json::from_str(schema).ok()?;
    schema["title"].as_str().map(str::to_owned)
}

fn write_all(dir: &Path, files: &[NewFile], force: bool, output: &Output) -> Result<Exit, CommandError> {
    let (kept, files): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.is_taken_by_user(dir));
    let experiment_names = || {
        let experiments = files
            .iter()
            .filter(|file| matches!(file.role, Role::Requested | Role::Default));
        experiments.map(|file| file.name.as_str())
    };
    let existing: Vec<&str> = experiment_names()
        .filter(|name| dir.join(name).exists())
        .collect();
    if !existing.is_empty() && !force {
        let names = existing.join(", ");
        return Err(CommandError::refusal(
            format!("{names}: exists in {} already", dir.display()),
            "name another directory, or use --force to overwrite",
        ));
    }
    let write = || -> std::io::Result<()> {
        std::fs::create_dir_all(dir)?;
        files
            .iter()
            .try_for_each(|file| gate::write_file(&dir.join(&file.name), Content::Text, &file.text))
    };
    write().map_err(|error| CommandError::unwritable(dir, error))?;
    for file in &files {
        output.line(&format!("wrote {}", dir.join(&file.name).display()));
    }
    for file in kept {
        let path = dir.join(&file.name);
        output.note(&format!("kept your {}; remove it to get Tally's", path.display()));
    }
    output.document(&json!({ "written": files.iter().map(|file| &file.name).collect::<Vec<_>>() }));
    if let Some(first) = experiment_names().next() {
        output.note(&format!("next: tally run {}", dir.join(first).display()));
    }
    Ok(Exit::Pass)
}
