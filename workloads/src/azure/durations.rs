//! Reads the table of execution times of an Azure Functions trace of 2019: a row for each function, in milliseconds.

use std::collections::BTreeMap;

use tally_tables::{Record, Table, TableError};

use super::MAX_DIAGNOSTICS;

/// What is known of the execution times of a function.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Durations {
    /// Over all invocations, in milliseconds.
    pub(super) average: f64,
    /// Squared coefficient of variation.
    pub(super) variation: Option<f64>,
}

/// Execution times by function, and by application where both tables name it.
pub(super) struct DurationTable {
    by_name: BTreeMap<String, Durations>,
    is_keyed_by_app: bool,
}

impl DurationTable {
    /// Reads the whole table. A row without an average, or with one below 0 as some published ones have, is skipped.
    pub(super) fn read(
        table: Option<Table>,
        is_keyed_by_app: bool,
        problems: &mut Vec<TableError>,
    ) -> Result<Self, TableError> {
        let mut durations = Self {
            by_name: BTreeMap::new(),
            is_keyed_by_app,
        };
        let Some(mut table) = table else {
            return Ok(durations);
        };

        let function_column = table.column("HashFunction")?;
        let average_column = table.column("Average")?;
        let app_column = table.optional_column("HashApp")?;
        durations.is_keyed_by_app &= app_column.is_some();
        let p25_column = table.optional_column("percentile_Average_25")?;
        let p75_column = table.optional_column("percentile_Average_75")?;

        let mut rows = 0;
        while let Some(record) = table.advance()? {
            rows += 1;
            let name = record.text(function_column)?;
            if name.is_empty() || record.text(average_column)?.is_empty() {
                continue;
            }

            match record.number(average_column) {
                Ok(average) if average >= 0.0 => {
                    let variation = variation(record, p25_column, p75_column);
                    let app = app_column
                        .map(|column| record.text(column))
                        .transpose()?
                        .unwrap_or_default();
                    let key = durations.key(&app, &name);
                    durations.by_name.insert(key, Durations { average, variation });
                }
                Ok(_) => {}
                Err(problem) => problems.push(problem),
            }
            if problems.len() >= MAX_DIAGNOSTICS {
                break;
            }
        }

        if rows == 0 {
            let message = "the file has a header but no execution times";
            return Err(TableError::new(message, "is this the whole file?").in_file(table.file()));
        }
        Ok(durations)
    }

    fn key(&self, app: &str, function: &str) -> String {
        if self.is_keyed_by_app {
            format!("{app}/{function}")
        } else {
            function.to_owned()
        }
    }

    pub(super) fn get(&self, app: &str, function: &str) -> Option<Durations> {
        self.by_name.get(&self.key(app, function)).copied()
    }
}

/// The squared coefficient of variation of the log-normal distribution through the quartiles, if these are above 0. The quartiles
/// of a normal distribution are 0.6745 standard deviations from its mean.
fn variation(record: Record<'_>, p25_column: Option<usize>, p75_column: Option<usize>) -> Option<f64> {
    let positive_value = |column: Option<usize>| record.number(column?).ok().filter(|value| *value > 0.0);
    let (low, high) = (positive_value(p25_column)?, positive_value(p75_column)?);
    let sigma = (high.ln() - low.ln()) / (2.0 * 0.674_489_75);
    (sigma >= 0.0).then(|| (sigma * sigma).exp_m1())
}
