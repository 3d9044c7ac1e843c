//! Reads traces in the formats of the Azure Functions data sets of 2019 and 2021, with bounded memory.
//!
//! 2019: Shahrad et al., "Serverless in the Wild" (USENIX ATC 2020). A table has a row for each function with its invocations in
//! each minute (`HashOwner,HashApp,HashFunction,Trigger,1,2,...,1440`), another its execution times in milliseconds
//! (`HashOwner,HashApp,HashFunction,Average,Count,...,percentile_Average_25,...`). The samples of vhive-serverless/invitro are of
//! this form, with other names and another order of columns. 2021: Zhang et al., "Faster and Cheaper Serverless Computing on
//! Harvested Resources" (SOSP 2021). A row is an invocation (`app,func,end_timestamp,duration`, in seconds). The data sets are not
//! ours to ship; [`synthetic`] makes files of the first form.

mod durations;
mod invocations;
mod minutes;
mod synthetic;

use std::collections::BTreeSet;

use tally_tables::{Table, TableError};

pub use synthetic::{SYNTHETIC_SEED, synthetic};

/// Maximum problems reported per file.
const MAX_DIAGNOSTICS: usize = 20;
/// How many functions the error for an unknown function lists.
const MAX_EXAMPLE_NAMES: usize = 10;

/// The most functions that are kept apart. A day of the published trace has tens of thousands.
pub const MAX_SEPARATE_FUNCTIONS: usize = 500;

/// The part of a trace to read.
#[derive(Clone, Copy, Debug)]
pub struct TracePart<'n> {
    /// A function, `FUNCTION` or `APP/FUNCTION`; without it all together.
    pub function: Option<&'n str>,
    /// The first minute, from 0.
    pub first_minute: usize,
    /// How many minutes at most.
    pub minutes: usize,
}

/// What was recorded in the wanted part.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recorded {
    /// Invocations in each minute; as many as wanted, unless the trace ends before.
    pub counts: Vec<u64>,
    /// Mean execution time in milliseconds, if the trace has it.
    pub mean_millis: Option<f64>,
    /// Squared coefficient of variation of the execution times, if it is one function and the trace has it.
    pub variation: Option<f64>,
    /// The first and last minute of the whole trace in which the selected functions were invoked.
    pub active_minutes: Option<(usize, usize)>,
    /// Each function that is invoked in the wanted part; none if there are more than [`MAX_SEPARATE_FUNCTIONS`].
    pub functions: Vec<RecordedFunction>,
}

/// What was recorded of one function.
#[derive(Clone, Debug, PartialEq)]
pub struct RecordedFunction {
    /// `APP/FUNCTION`, or `FUNCTION` in a trace without applications.
    pub name: String,
    /// Invocations in each of the minutes of [`Recorded::counts`].
    pub counts: Vec<u64>,
    /// Mean execution time in milliseconds, if the trace has it.
    pub mean_millis: Option<f64>,
    /// Squared coefficient of variation of the execution times, if the trace has it.
    pub variation: Option<f64>,
}

fn qualified_name(app: &str, function: &str) -> String {
    if app.is_empty() {
        function.to_owned()
    } else {
        format!("{app}/{function}")
    }
}

/// Reads a table of invocations, and one of execution times for the functions in it.
///
/// # Errors
/// The places that do not match the format, at most twenty, each with its file.
pub fn read_trace(
    mut invocations: Table,
    durations: Option<Table>,
    part: TracePart<'_>,
) -> Result<Recorded, Vec<TableError>> {
    let mut problems = Vec::new();
    let is_2021_format = invocations
        .optional_column("end_timestamp")
        .is_ok_and(|column| column.is_some());
    let result = if is_2021_format {
        invocations::read(&mut invocations, durations.as_ref(), part, &mut problems)
    } else {
        minutes::read(&mut invocations, durations, part, &mut problems)
    };
    match result {
        Ok(mut recorded) if problems.is_empty() => {
            // The readers keep one function too many, to show that there are more.
            if recorded.functions.len() > MAX_SEPARATE_FUNCTIONS {
                recorded.functions.clear();
            }
            Ok(recorded)
        }
        Ok(_) => Err(problems),
        Err(problem) => {
            problems.push(problem);
            Err(problems)
        }
    }
}

/// Selects the rows of the function that the user named, or all rows if none was named.
struct FunctionFilter<'n> {
    wanted: Option<&'n str>,
    /// Applications that have a function with the chosen name.
    apps: BTreeSet<String>,
    /// The first functions of the file, listed in the error for an unknown function.
    example_names: Vec<String>,
    has_selected_any: bool,
}

impl<'n> FunctionFilter<'n> {
    const fn new(wanted: Option<&'n str>) -> Self {
        Self {
            wanted,
            apps: BTreeSet::new(),
            example_names: Vec::new(),
            has_selected_any: false,
        }
    }

    /// Whether a row of this function is selected. Also collects names for error messages.
    fn note_and_select(&mut self, app: &str, function: &str) -> bool {
        if self.example_names.len() < MAX_EXAMPLE_NAMES
            && !self.example_names.iter().any(|name| name == function)
        {
            self.example_names.push(function.to_owned());
        }
        let matches_bare_name = self.wanted.is_some_and(|wanted| wanted == function);
        if matches_bare_name && !self.apps.contains(app) {
            self.apps.insert(app.to_owned());
        }
        let matches_qualified = |wanted: &str| {
            wanted
                .strip_suffix(function)
                .and_then(|rest| rest.strip_suffix('/'))
                == Some(app)
        };
        let is_selected = matches_bare_name || self.wanted.is_none_or(matches_qualified);
        self.has_selected_any |= is_selected;
        is_selected
    }

    /// Fails if no row was selected, or if several applications have a function of the wanted name.
    fn check(&self) -> Result<(), TableError> {
        match self.wanted {
            Some(wanted) if self.apps.len() > 1 => {
                let examples: Vec<String> = self
                    .apps
                    .iter()
                    .take(3)
                    .map(|app| format!("{app}/{wanted}"))
                    .collect();
                Err(TableError::new(
                    format!(
                        "{} applications have a function `{}`",
                        self.apps.len(),
                        wanted.escape_debug()
                    ),
                    format!("name one with its application: {}", examples.join(", ")),
                ))
            }
            _ if self.has_selected_any => Ok(()),
            Some(wanted) => Err(TableError::new(
                format!("there is no function `{}`", wanted.escape_debug()),
                format!(
                    "the first functions in the file are {}",
                    self.example_names.join(", ")
                ),
            )),
            None => Err(TableError::new(
                "the file has no functions",
                "is this the whole file?",
            )),
        }
    }
}
