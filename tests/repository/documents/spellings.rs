//! The manual, the examples and the templates say each thing in one way.

use toml::{Table, Value};

use super::{blocks, files, has_extension, pages, read};

/// Lists the other ways.
pub(super) const PAGE: &str = "docs/reference/keys/alternatives.md";

/// Keys that work, but for which the manual teaches something else.
pub(super) const ALTERNATIVES: &str = "target.command load.requests load.targets";

fn alternatives(experiment: &str) -> Vec<&'static str> {
    let file: Table = experiment.parse().unwrap();
    let values = |place: &str| -> Vec<&Value> {
        let (table, key) = place.split_once('.').unwrap();
        let tables = file.get(table).into_iter().flat_map(|value| {
            value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice)
        });
        tables.filter_map(|table| table.get(key)).collect()
    };
    let is_ramp = values("load.pattern").contains(&&Value::from("ramp"));
    let keys = ALTERNATIVES.split(' ').filter(|place| !values(place).is_empty());
    keys.chain(is_ramp.then_some("ramp")).collect()
}

#[test]
fn experiments_use_the_documented_spellings() {
    let paths = [
        "examples/",
        "harness/config/templates/",
        "platform/plugin/config/templates/",
    ]
    .into_iter()
    .flat_map(files);
    let mut found: Vec<_> = paths
        .filter(|path| has_extension(path, "toml"))
        .map(|path| (alternatives(&read(&path)), path))
        .collect();
    for (page, text) in pages() {
        found.extend(
            blocks(&text, "toml")
                .into_iter()
                .map(|block| (alternatives(block), page.clone())),
        );
    }
    found.retain(|(keys, _)| !keys.is_empty());
    assert!(found.is_empty(), "{PAGE} says what to write instead: {found:?}");
    let planted = "target.command = ['a']\nload = [{ pattern = 'ramp', targets = 'a.txt' }]";
    assert_eq!(alternatives(planted), ["target.command", "load.targets", "ramp"]);
}

#[test]
fn flags_of_other_tools_are_listed_once() {
    let (cli, pages, aliases) = (tally::command_line(), pages(), read(PAGE));
    for command in cli.get_subcommands().filter(|command| !command.is_hide_set()) {
        for alias in command
            .get_arguments()
            .filter_map(clap::Arg::get_all_aliases)
            .flatten()
        {
            assert!(
                aliases.contains(&format!("`--{alias}`")),
                "{PAGE} lacks `--{alias}`"
            );
            let used =
                regex::Regex::new(&format!("tally {} [^`\n]*--{alias}[ =`]", command.get_name())).unwrap();
            for (page, text) in &pages {
                assert!(!used.is_match(text), "{page} uses the alias `--{alias}`");
            }
        }
    }
}
