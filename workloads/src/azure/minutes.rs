//! Reads an Azure Functions trace in the format of 2019: a row for each function, and a column for each minute.
//!
//! The file may have been edited in a spreadsheet, so notes and rows or columns of totals are recognised and skipped.

use tally_tables::{Record, Table, TableError};

use super::durations::DurationTable;
use super::{
    FunctionFilter, MAX_DIAGNOSTICS, MAX_SEPARATE_FUNCTIONS, Recorded, RecordedFunction, TracePart,
    qualified_name,
};

/// Names of the columns that are not minutes.
const LABEL_COLUMNS: [&str; 4] = ["HashOwner", "HashApp", "HashFunction", "Trigger"];

/// Adds up, minute by minute, the invocations that `part` selects.
pub(super) fn read(
    table: &mut Table,
    durations: Option<Table>,
    part: TracePart<'_>,
    problems: &mut Vec<TableError>,
) -> Result<Recorded, TableError> {
    let minute_columns = find_minute_columns(table)?;
    let function_column = table.column("HashFunction")?;
    let app_column = table.optional_column("HashApp")?;
    let mut label_columns = Vec::new();
    for name in LABEL_COLUMNS {
        label_columns.extend(table.optional_column(name)?);
    }
    let extra_columns = find_extra_columns(&minute_columns, &label_columns, table.headers().len());
    let duration_table = DurationTable::read(durations, app_column.is_some(), problems)?;

    let mut filter = FunctionFilter::new(part.function);
    let end_minute = part
        .first_minute
        .saturating_add(part.minutes)
        .min(minute_columns.len());
    let mut recorded = Recorded {
        counts: vec![0; end_minute.saturating_sub(part.first_minute)],
        ..Recorded::default()
    };
    let (mut total_ms, mut timed_invocations) = (0.0, 0.0);
    let mut variations = Vec::new();
    let mut column_sums = vec![0_u64; minute_columns.len()];

    while let Some(record) = table.advance()? {
        if problems.len() >= MAX_DIAGNOSTICS {
            break;
        }

        let name = record.text(function_column)?;
        let cells = minute_columns.iter().map(|column| record.count(*column));
        let counts: Vec<u64> = match cells.collect() {
            Ok(counts) => counts,
            Err(_) if name.is_empty() && is_note(record, &minute_columns) => continue,
            Err(problem) => {
                problems.push(problem);
                continue;
            }
        };

        // Skip a row of totals. It lacks a label that all functions so far have, and either equals their sum or is
        // labelled as a total.
        let is_filled = |column: &usize| !record.text(*column).is_ok_and(|text| text.is_empty());
        let has_all_labels = label_columns.iter().all(is_filled);
        if !has_all_labels && (counts == column_sums || is_labelled_total(record, &label_columns)) {
            continue;
        }
        if name.is_empty() {
            let help = "name it, or leave the row out";
            problems.push(record.problem(function_column, "this row has counts and no function", help));
            continue;
        }

        // An extra column may hold the row's total. Any other count in it could be a minute that would be lost.
        let total: u64 = counts.iter().fold(0, |sum, count| sum.saturating_add(*count));
        let holds_other_count = |column: &&usize| record.count(**column).is_ok_and(|count| count != total);
        if let Some(column) = extra_columns.iter().find(holds_other_count) {
            let help = "name it as the others are, `1`, `2` and so on, or remove it";
            return Err(record.problem(
                *column,
                "this column has counts, but its name is not a minute",
                help,
            ));
        }

        // A label that one function leaves empty cannot tell functions from totals.
        label_columns.retain(is_filled);
        for (sum, count) in column_sums.iter_mut().zip(&counts) {
            *sum = sum.saturating_add(*count);
        }

        let app = app_column
            .map(|column| record.text(column))
            .transpose()?
            .unwrap_or_default();
        if !filter.note_and_select(&app, &name) {
            continue;
        }
        add_counts(&mut recorded, &counts, part.first_minute);

        let durations = duration_table.get(&app, &name);
        if let Some(durations) = durations {
            let invocations: f64 = counts.iter().map(|count| *count as f64).sum();
            total_ms += durations.average * invocations;
            timed_invocations += invocations;
        }
        let wanted = counts.get(part.first_minute..end_minute).unwrap_or_default();
        // One function beyond the limit is kept, which tells the caller that there are too many.
        if wanted.iter().any(|count| *count > 0) && recorded.functions.len() <= MAX_SEPARATE_FUNCTIONS {
            recorded.functions.push(RecordedFunction {
                name: qualified_name(&app, &name),
                counts: wanted.to_vec(),
                mean_millis: durations.map(|durations| durations.average),
                variation: durations.and_then(|durations| durations.variation),
            });
        }
        // The variation is reported only for a single function; a second entry shows that there are several.
        if variations.len() < 2 {
            variations.push(durations.and_then(|durations| durations.variation));
        }
    }

    if problems.is_empty() {
        filter.check().map_err(|problem| problem.in_file(table.file()))?;
    }
    recorded.mean_millis = (timed_invocations > 0.0).then(|| total_ms / timed_invocations);
    recorded.variation = if let [only] = variations.as_slice() {
        *only
    } else {
        None
    };
    Ok(recorded)
}

/// Adds the row of a chosen function, which has all minutes of the trace.
fn add_counts(recorded: &mut Recorded, counts: &[u64], first_wanted: usize) {
    for (sum, count) in recorded.counts.iter_mut().zip(counts.iter().skip(first_wanted)) {
        *sum = sum.saturating_add(*count);
    }
    let first = counts.iter().position(|count| *count > 0);
    let last = counts.iter().rposition(|count| *count > 0);
    if let (Some(first), Some(last)) = (first, last) {
        let (from, to) = recorded.active_minutes.unwrap_or((first, last));
        recorded.active_minutes = Some((from.min(first), to.max(last)));
    }
}

/// Columns among the minutes and beside them that have other names: totals, or minutes whose names were lost.
fn find_extra_columns(minutes: &[usize], labels: &[usize], column_count: usize) -> Vec<usize> {
    // From one column before the first minute to one after the last; `end` is exclusive.
    let first = minutes.iter().min().map_or(0, |first| first.saturating_sub(1));
    let end = minutes
        .iter()
        .max()
        .map_or(0, |last| (last + 2).min(column_count));
    let is_extra = |column: &usize| !minutes.contains(column) && !labels.contains(column);
    (first..end).filter(is_extra).collect()
}

/// Whether a row is named by nothing but a word for totals.
fn is_labelled_total(record: Record<'_>, labels: &[usize]) -> bool {
    let cells = labels.iter().filter_map(|column| record.text(*column).ok());
    let named: Vec<String> = cells
        .filter(|text| !text.is_empty())
        .map(|text| text.to_lowercase())
        .collect();
    matches!(named.as_slice(), [only] if ["total", "totals", "grand total", "sum"].contains(&only.as_str()))
}

/// Whether nothing stands where counts are expected.
fn is_note(record: Record<'_>, minutes: &[usize]) -> bool {
    minutes
        .iter()
        .all(|column| record.text(*column).is_ok_and(|text| text.is_empty()))
}

/// The columns of the minutes in the order of time: `1`, `2`, ... or `minute_1`, `minute_2`, ..., from any number on.
fn find_minute_columns(table: &Table) -> Result<Vec<usize>, TableError> {
    let minute_and_column = |(column, header): (usize, &String)| {
        let name = header.to_lowercase();
        let digits = name
            .strip_prefix("minute")
            .unwrap_or(&name)
            .trim_start_matches(['_', '-', ' ']);
        // A program that took the names for numbers writes `1.0` or `1E+00`.
        let minute: f64 = digits.parse().ok()?;
        let is_minute = (0.0..1e9).contains(&minute) && minute.fract() == 0.0;
        is_minute.then_some((minute as u32, column))
    };
    let mut minutes: Vec<(u32, usize)> = table
        .headers()
        .iter()
        .enumerate()
        .filter_map(minute_and_column)
        .collect();
    minutes.sort_unstable();
    if minutes.is_empty() {
        let help = match table.optional_column("Average") {
            Ok(Some(_)) => "this is a table of execution times: name the one of invocations first".to_owned(),
            // Reuse the table's own advice for a missing column.
            _ => match table.column("1") {
                Err(problem) => problem.help,
                Ok(_) => String::new(),
            },
        };
        let message = "there are no columns of minutes, `1`, `2` and so on, and none called `end_timestamp`";
        return Err(TableError::new(message, help).in_file(table.file()));
    }
    if let Some(pair) = minutes.windows(2).find(|pair| pair[0].0 + 1 != pair[1].0) {
        let (before, after) = (pair[0].0, pair[1].0);
        let message = format!("the column of minute {before} is followed by that of minute {after}");
        return Err(TableError::new(message, "each minute has one column").in_file(table.file()));
    }
    Ok(minutes.into_iter().map(|(_, column)| column).collect())
}
