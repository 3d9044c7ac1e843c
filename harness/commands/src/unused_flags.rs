//! Refuses flags that have no effect beside others, so that nobody relies on them.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

/// Flags of a command that have no effect under some condition.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    command: &'static str,
    flags: &'static [&'static str],
    applies: fn(&ArgMatches) -> bool,
    why: &'static str,
}

/// Refuses `flags` (their clap ids) of `command` whenever `applies` is true.
pub const fn rule(
    command: &'static str,
    flags: &'static [&'static str],
    applies: fn(&ArgMatches) -> bool,
    why: &'static str,
) -> Rule {
    Rule {
        command,
        flags,
        applies,
        why,
    }
}

const RULES: &[Rule] = &[rule(
    "init",
    &["place", "template", "from", "force"],
    |matches| matches.get_flag("list"),
    "--list writes nothing",
)];

/// True for a flag on the command line. Environment variables do not count: they are set for many commands.
pub fn is_given(matches: &ArgMatches, id: &str) -> bool {
    matches.value_source(id) == Some(ValueSource::CommandLine)
}

/// The first flag without an effect, and why it has none.
pub(crate) fn first_unused(matches: &ArgMatches, cli: &Command, plugin_rules: &[Rule]) -> Option<String> {
    let (name, matches) = matches.subcommand()?;
    let command = cli.find_subcommand(name)?;
    let mut rules = RULES
        .iter()
        .chain(plugin_rules)
        .filter(|rule| rule.command == name && (rule.applies)(matches));
    rules.find_map(|rule| {
        let id = rule.flags.iter().find(|id| is_given(matches, id))?;
        let flag = command
            .get_arguments()
            .find(|argument| argument.get_id() == *id)?;
        let shown = match flag.get_long() {
            Some(long) => format!("--{long}"),
            // A positional argument is shown by its placeholder, such as `DIR`.
            None => flag.get_value_names()?.first()?.to_string(),
        };
        Some(format!("{shown} has no effect here: {}", rule.why))
    })
}
