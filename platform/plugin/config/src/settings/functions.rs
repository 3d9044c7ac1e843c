//! `functions`: each has the path of its module, alone or with how it is deployed, or is synthetic and has a service time.

use std::path::PathBuf;

use tally_config::{Diagnostics, Field, FromValue, Kind, Reader, Table, Value, keys};
use tally_model::function::{MAX_SYNTHETIC_FUNCTIONS, NAME_RULE, Variables, is_function_name};
use tally_model::{PlatformConfig, Work};
use tally_request::{Name, Template};

use super::work::{self, ServiceTime};
use crate::experiment::{FunctionOptions, Variable};

keys! {
    struct ModuleKeys in "a function" {
        /// Its module, handler or directory, relative to the experiment file.
        path: Option<PathBuf>, required;
        /// Whether it serves HTTP.
        http: bool, default false;
        /// Its variables.
        env: Vec<Variable> = Kind::Pairs;
    }
    @instead { "environment" | "variables" => "use `env`" }
}

impl FromValue for Variable {
    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let value = Template::from_value(field, diagnostics)?;
        if let Err(problem) = Variables::default().set(field.name, value.text()) {
            diagnostics
                .at(&field.node.place, "F0301", problem.to_string())
                .label("this variable")
                .help("change it, or remove it");
            return None;
        }
        if value.names().any(|name| !matches!(name, Name::Environment(_))) {
            diagnostics
                .at(
                    &field.node.place,
                    "F0461",
                    "a function's variable is set once, before any request",
                )
                .label("has a placeholder of requests")
                .help("write a text, or `{{ env.NAME }}`");
            return None;
        }
        Some(Self {
            name: field.name.to_owned(),
            value: Some(value),
        })
    }
}

/// An entry of `functions`, with its name.
pub(super) enum Declared {
    Module(String, PathBuf, Option<FunctionOptions>),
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
            return Some(Self::Module(name, path.into(), None));
        }
        let is_module_key = |written: &str| ModuleKeys::SECTION.keys.iter().any(|key| key.name == written);
        if matches!(&field.node.value, Value::Table(entries) if entries.iter().any(|entry| is_module_key(&entry.key)))
        {
            let keys = Table::<ModuleKeys>::from_value(field, diagnostics)?.keys;
            let options = FunctionOptions {
                http: keys.http,
                variables: keys.env,
            };
            // A missing path has been reported. The function is kept, so that its loads are not reported too.
            return Some(Self::Module(name, keys.path.unwrap_or_default(), Some(options)));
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
