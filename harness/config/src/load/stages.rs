//! Reads the `stages` of a load: consecutive linear ramps of its users or of its rate.

use std::time::Duration;

use tally_workloads::{Pattern, Rate, Stage};

use super::{LoadKeys, MAX_USERS};
use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{DAY, Kind, Table};

keys! {
    pub(crate) struct StageKeys in "[[load.stages]]" {
        /// How long it takes to get from the previous stage's value, or from zero, to this one's. `0s` is a jump.
        length as "for": Duration = Kind::duration(0, DAY);
        /// The number of virtual users at the end of the stage.
        users: Option<u32> = Kind::integer(0, MAX_USERS as i64);
        /// The rate at the end of the stage, instead of `users`.
        rate: Option<Rate>;
    }
    @instead { "duration" => "use `for`", "target" => "use `users` or `rate`" }
}

/// Reads the stages of `load`.
pub(super) fn read(load: &Table<LoadKeys>, diagnostics: &mut Diagnostics) -> Option<Pattern> {
    let tables = &load.keys.stages;
    let has_users = tables.first().is_some_and(|first| first.has("users"));
    // The first stage decides which of the two keys all stages use.
    let (required_key, forbidden_key) = if has_users {
        ("users", "rate")
    } else {
        ("rate", "users")
    };
    if let Some(mismatched) = tables
        .iter()
        .find(|table| !table.has(required_key) || table.has(forbidden_key))
    {
        let help = "write `{ for = \"30s\", users = 50 }` or `{ for = \"30s\", rate = \"50/s\" }`";
        mismatched.report_incomplete(
            "either all stages have `users`, or all have `rate`",
            help,
            diagnostics,
        );
        return None;
    }
    Some(if has_users {
        Pattern::Users {
            stages: build_stages(tables, |keys| keys.users)?,
        }
    } else {
        Pattern::Stages {
            stages: build_stages(tables, |keys| keys.rate)?,
        }
    })
}

/// Builds a stage from each table. `target` selects the value that the stage ramps to.
fn build_stages<T>(
    tables: &[Table<StageKeys>],
    target: fn(&StageKeys) -> Option<T>,
) -> Option<Vec<Stage<T>>> {
    let stages = tables.iter().map(|Table { keys, .. }| {
        Some(Stage {
            length: keys.length,
            target: target(keys)?,
        })
    });
    stages.collect()
}
