//! `functions`: each has the path of its module, or is synthetic and has a service time.

use std::path::PathBuf;

use tally_config::{Diagnostics, Field, FromValue, Reader, Table};
use tally_model::function::{MAX_SYNTHETIC_FUNCTIONS, NAME_RULE, is_function_name};
use tally_model::{PlatformConfig, Work};

use super::work::{self, ServiceTime};

/// An entry of `functions`, with its name.
pub(super) enum Declared {
    Module(String, PathBuf),
    Synthetic(String, Work),
}

impl FromValue for Declared {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        if !is_function_name(field.name) {
            let message = format!("`{}` is not a valid function name", field.name.escape_debug());
            diagnostics
                .at(&field.node.place, "F0301", message)
                .label("its name")
                .help(NAME_RULE);
            return None;
        }

        let name = field.name.to_owned();
        if let Some(path) = field.node.text() {
            return Some(Self::Module(name, path.into()));
        }
        let table = Table::<ServiceTime>::from_value(field, diagnostics)?;
        let work = work::of_function(&name, &table, diagnostics)?;
        Some(Self::Synthetic(name, work))
    }
}

/// Refuses too many synthetic functions.
pub(super) fn check(config: &PlatformConfig, table: &Reader, diagnostics: &mut Diagnostics) {
    let count = config.functions.len();
    if count > MAX_SYNTHETIC_FUNCTIONS {
        table
            .invalid(
                "functions",
                "F0205",
                format!("{count} functions have a service time"),
                diagnostics,
            )
            .label("too many")
            .help(format!("declare at most {MAX_SYNTHETIC_FUNCTIONS}"));
    }
}
