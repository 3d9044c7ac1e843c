//! Finds `{{ port.NAME }}` where NAME is a misspelt program. Any other name that is no program's gets a spare port.

use tally_request::{Name, Template};

use crate::diagnose::Diagnostics;
use crate::read::Reader;
use crate::service::Program;

/// Shorter names, such as `db` and `lb`, are too often one letter apart on purpose.
const SHORTEST: usize = 4;

/// Reports the misspelt port names of `program`, which was read from `table`.
pub(super) fn check(table: &Reader<'_>, program: &Program, all: &[Program], diagnostics: &mut Diagnostics) {
    let command = program.command.iter().map(|word| ("command", word));
    let environment = program
        .environment
        .iter()
        .map(|(_, value)| ("environment", value));
    for (key, template) in command.chain(environment) {
        for name in Template::names(template) {
            let Name::Port(Some(name)) = name else { continue };
            if all.iter().any(|program| program.name == *name) {
                continue;
            }
            if let Some(meant) = all.iter().find(|program| is_typo(name, &program.name)) {
                diagnostics
                    .at(
                        &table.place_of(key),
                        "F0460",
                        format!("no program is named `{}`", name.escape_debug()),
                    )
                    .label("here")
                    .help(format!(
                        "did you mean `port.{}`? For a spare port, choose a more distinct name",
                        meant.name
                    ));
            }
        }
    }
}

/// Names that differ only in their digits, such as `redis2` beside `redis`, are meant to differ.
fn is_typo(written: &str, program: &str) -> bool {
    let letters = |name: &str| name.replace(|c: char| c.is_ascii_digit(), "");
    program.len() >= SHORTEST
        && letters(written) != letters(program)
        && strsim::damerau_levenshtein(&written.to_lowercase(), program) <= 1
}
