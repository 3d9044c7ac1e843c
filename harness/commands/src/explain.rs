//! `tally explain [NAME]`: describes an experiment, a term of experiment files or reports, or a verdict. Without a name, it
//! lists the known names.

use std::path::Path;
use std::sync::LazyLock;

use clap::Args;
use serde_json::json;
use tally_config::Meaning;
use tally_runner::run::Settings;
use tally_workloads::{CATALOG, catalog_entry};

use crate::launcher::Services;
use crate::source;
use crate::validate::load;
use tally_output::{CommandError, Exit, Output};
use tally_runner::run::Launcher as _;

/// The flags of `tally explain`.
#[derive(Debug, Args)]
pub(crate) struct Explain {
    /// An experiment, or any name in one: a policy, a protocol, a fault, a pattern, a metric, a key, an error code. Also a verdict or its
    /// exit code: `unsafe`, `4`, `exit codes`.
    #[arg(value_name = "NAME")]
    pub(crate) what: Vec<String>,
}

/// The width of the column of names in lists.
const NAME_COLUMN: usize = 18;

/// Prints the explanation. A name such as `burst` can be both a word of experiments and an experiment; then both are
/// explained.
pub(crate) fn run(args: &Explain, output: &Output) -> Result<Exit, CommandError> {
    if args.what.is_empty() {
        return Ok(list_all_names(output));
    }

    let what = args.what.join(" ");
    let what = what.as_str();
    if ["exit", "exit code", "exit codes", "verdict", "verdicts"].contains(&what) {
        output.line(&tally_output::table());
        let entries: Vec<_> = Exit::ALL
            .map(|exit| meaning_to_json(&verdict_meaning(exit)))
            .to_vec();
        output.document(&json!({ "what": what, "help": null, "meanings": entries }));
        return Ok(Exit::Pass);
    }

    let path = Path::new(what);
    let mut meanings = tally_config::meanings(what, &tally_runner::registry().format);
    let named_verdicts = Exit::ALL.into_iter().filter(|exit| names_verdict(*exit, what));
    meanings.extend(named_verdicts.map(verdict_meaning));
    if meanings.is_empty() {
        meanings.extend(glossary_entry(what));
    }
    for meaning in &meanings {
        print_meaning(meaning, output);
    }

    let is_experiment = path.is_file() || catalog_entry(what).is_some();
    if !is_experiment && meanings.is_empty() {
        return Err(CommandError::refusal(
            format!(
                "nothing is called `{what}`: no file, no experiment of the catalog, no name in one, and no verdict"
            ),
            suggest_name(what),
        ));
    }

    let help = meanings.first().map(|meaning| meaning.help);
    let entries: Vec<_> = meanings.iter().map(meaning_to_json).collect();
    if !is_experiment {
        output.document(&json!({ "what": what, "help": help, "meanings": entries }));
        return Ok(Exit::Pass);
    }

    let (_, experiment) = load(path, &[], output)?;
    Services.register_secrets(&experiment, Path::new(""));
    let text = tally_config::explain(&experiment, &tally_runner::registry().format);
    output.line(&text);
    if experiment.service().is_some() {
        output.line(
            &Settings::new(Path::new(""), &Services)
                .footprint(&experiment)
                .to_string(),
        );
    }
    output.document(&json!({
        "what": what, "help": help, "meanings": entries, "name": experiment.name, "timeline": text,
    }));
    output.note(&format!("next: tally run {what}"));
    Ok(Exit::Pass)
}

/// A word of reports, as the glossary of the manual explains it.
fn glossary_entry(what: &str) -> Option<Meaning> {
    /// The glossary with its links reduced to their text: `[arm](arms.md)` becomes `arm`.
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let mut parts = include_str!("../../../docs/concepts.md").split("](");
        let first = parts.next();
        let rest = parts.map(|part| part.split_once(')').map_or(part, |(_, rest)| rest));
        first.into_iter().chain(rest).collect::<String>().replace('[', "")
    });
    let rows = TEXT
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | "));
    // A row is `| name, synonym | explanation |`. The first row is the first table's header; the second
    // table's is written without spaces, so that it is no row.
    let (name, help) = rows
        .skip(1)
        .find(|(names, _)| names.split(", ").any(|name| name.eq_ignore_ascii_case(what)))?;
    Some(Meaning {
        topic: "Glossary".to_owned(),
        name,
        place: String::new(),
        help,
        is_key: false,
        values: &[],
    })
}

/// The topic heading for verdicts.
const VERDICTS: &str = "Verdicts";

/// A verdict, as `tally_output` defines it.
fn verdict_meaning(exit: Exit) -> Meaning {
    Meaning {
        topic: VERDICTS.to_owned(),
        name: exit.name(),
        place: format!("exit code {}", exit.code()),
        help: exit.meaning(),
        is_key: false,
        values: &[],
    }
}

/// Whether `what` refers to `exit`: by its name, by the word that summaries print, or by its code (`4`, `exit code 4`).
fn names_verdict(exit: Exit, what: &str) -> bool {
    let word = what.replace('-', " ");
    let code = what.trim_start_matches("exit ").trim_start_matches("code ");
    [exit.name(), exit.word()]
        .iter()
        .any(|name| name.eq_ignore_ascii_case(&word))
        || code.parse() == Ok(exit.code())
}

/// Prints one meaning of a name: its text, where it is written, and for a key the names that it takes.
fn print_meaning(meaning: &Meaning, output: &Output) {
    output.line(&format!("{}: {}", meaning.name, meaning.help));
    if meaning.topic == VERDICTS {
        let exit = Exit::ALL.into_iter().find(|exit| exit.name() == meaning.name);
        let advice = exit.map_or("", Exit::advice);
        output.line(&format!("  ({}: {}) {advice}", meaning.topic, meaning.place));
    } else if !meaning.place.is_empty() {
        output.line(&format!("  ({}: `{}` in a file)", meaning.topic, meaning.place));
    }
    for (name, help) in meaning.values {
        output.line(&format!("  {name:<NAME_COLUMN$}{help}"));
    }
}

fn meaning_to_json(meaning: &Meaning) -> serde_json::Value {
    let values: Vec<_> = meaning
        .values
        .iter()
        .map(|(name, help)| json!({ "name": name, "help": help }))
        .collect();
    json!({
        "topic": meaning.topic, "name": meaning.name, "place": meaning.place, "help": meaning.help, "values": values,
    })
}

/// Lists all names by topic, one per line.
fn list_all_names(output: &Output) -> Exit {
    let mut all = tally_config::vocabulary(&tally_runner::registry().format);
    all.extend(Exit::ALL.map(verdict_meaning));
    let mut topic = "";
    for meaning in &all {
        if meaning.topic != topic {
            topic = &meaning.topic;
            output.line(&format!("\n{topic}"));
        }
        output.line(&list_line(meaning.name, meaning.first_sentence()));
    }
    output.line("\nExperiments of the catalog: `tally run NAME`");
    for entry in CATALOG {
        output.line(&list_line(entry.name, source::title(entry.source)));
    }
    let experiments: Vec<_> = CATALOG.iter().map(|entry| entry.name).collect();
    output.document(&json!({
        "meanings": all.iter().map(meaning_to_json).collect::<Vec<_>>(), "experiments": experiments,
    }));
    output.note("\n`tally explain NAME` says more of each.");
    Exit::Pass
}

fn list_line(name: &str, help: &str) -> String {
    format!("  {name:<NAME_COLUMN$}  {help}")
}

fn suggest_name(what: &str) -> String {
    let all = tally_config::vocabulary(&tally_runner::registry().format);
    let names = all.iter().map(|meaning| meaning.name);
    let names = names.chain(CATALOG.iter().map(|entry| entry.name));
    let names = names.chain(Exit::ALL.into_iter().map(Exit::name));
    match tally_config::did_you_mean(what, names) {
        Some(near) => format!("did you mean `{near}`? `tally explain` lists all names"),
        None => "`tally explain` lists all names".to_owned(),
    }
}
