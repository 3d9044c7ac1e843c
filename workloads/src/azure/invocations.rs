//! Reads an Azure Functions trace in the format of 2021, which has a row for each invocation.

use std::collections::BTreeMap;

use tally_tables::{Table, TableError};

use super::{
    FunctionFilter, MAX_DIAGNOSTICS, MAX_SEPARATE_FUNCTIONS, Recorded, RecordedFunction, TracePart,
    qualified_name,
};

/// Counts the invocations that `part` selects, by the minute in which each began.
pub(super) fn read(
    table: &mut Table,
    durations: Option<&Table>,
    part: TracePart<'_>,
    problems: &mut Vec<TableError>,
) -> Result<Recorded, TableError> {
    if let Some(durations) = durations {
        let message = "the trace already has the duration of each invocation";
        return Err(
            TableError::new(message, "leave out the file of execution times").in_file(durations.file())
        );
    }

    let app_column = table.column("app")?;
    let function_column = table.column("func")?;
    let end_column = table.column("end_timestamp")?;
    let duration_column = table.column("duration")?;

    let mut filter = FunctionFilter::new(part.function);
    let mut recorded = Recorded::default();
    let mut selected = Invocations::default();
    let mut by_function = BTreeMap::<String, Invocations>::new();
    let mut last_minute = 0;
    while let Some(record) = table.advance()? {
        if problems.len() >= MAX_DIAGNOSTICS {
            break;
        }
        let (end, duration) = match (record.number(end_column), record.number(duration_column)) {
            (Ok(end), Ok(duration)) => (end, duration),
            (Err(problem), _) | (_, Err(problem)) => {
                problems.push(problem);
                continue;
            }
        };

        // What began before the trace did is counted in its first minute.
        let minute = ((end - duration.max(0.0)).max(0.0) / 60.0) as usize;
        last_minute = last_minute.max(minute);
        let (app, function) = (record.text(app_column)?, record.text(function_column)?);
        if !filter.note_and_select(&app, &function) {
            continue;
        }

        let (from, to) = recorded.active_minutes.unwrap_or((minute, minute));
        recorded.active_minutes = Some((from.min(minute), to.max(minute)));
        if let Some(index) = minute
            .checked_sub(part.first_minute)
            .filter(|index| *index < part.minutes)
        {
            selected.add(index, duration);
            // One function beyond the limit is kept, which tells the caller that there are too many.
            if by_function.len() <= MAX_SEPARATE_FUNCTIONS {
                by_function
                    .entry(qualified_name(&app, &function))
                    .or_default()
                    .add(index, duration);
            }
        }
    }

    if problems.is_empty() {
        filter.check().map_err(|problem| problem.in_file(table.file()))?;
    }

    let minute_count = (last_minute + 1)
        .saturating_sub(part.first_minute)
        .min(part.minutes);
    if !selected.counts.is_empty() {
        selected.counts.resize(minute_count, 0);
    }
    recorded.counts = selected.counts;
    recorded.mean_millis = selected.times.mean();
    if part.function.is_some() {
        recorded.variation = selected.times.variation();
    }
    for (name, Invocations { mut counts, times }) in by_function {
        counts.resize(minute_count, 0);
        recorded.functions.push(RecordedFunction {
            name,
            counts,
            mean_millis: times.mean(),
            variation: times.variation(),
        });
    }
    Ok(recorded)
}

/// The wanted invocations of one function, or of all.
#[derive(Default)]
struct Invocations {
    /// For each minute, up to the last that has any.
    counts: Vec<u64>,
    times: RunningStatistics,
}

impl Invocations {
    fn add(&mut self, minute: usize, seconds: f64) {
        if self.counts.len() <= minute {
            self.counts.resize(minute + 1, 0);
        }
        self.counts[minute] += 1;
        // A negative duration is no measurement, but the invocation still counts.
        if seconds >= 0.0 {
            self.times.add(seconds * 1_000.0);
        }
    }
}

/// Mean and variance of a stream of numbers, without storing them (Welford, 1962).
#[derive(Default)]
struct RunningStatistics {
    count: f64,
    mean: f64,
    squared_deviations: f64,
}

impl RunningStatistics {
    fn add(&mut self, value: f64) {
        self.count += 1.0;
        let deviation = value - self.mean;
        self.mean += deviation / self.count;
        self.squared_deviations += deviation * (value - self.mean);
    }

    fn mean(&self) -> Option<f64> {
        (self.count > 0.0).then_some(self.mean)
    }

    /// The squared coefficient of variation.
    fn variation(&self) -> Option<f64> {
        (self.count > 1.0 && self.mean > 0.0)
            .then(|| self.squared_deviations / self.count / (self.mean * self.mean))
    }
}
