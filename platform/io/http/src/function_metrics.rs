//! Calls, errors and durations of each function.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tally_model::AnswerMessage;

use crate::counters::LATENCY_BOUNDS;

/// Functions that have a label of their own: the first that were called.
const MAX_LABELS: usize = 200;
/// The label of all further ones. No function can have this name.
const OVERFLOW_LABEL: &str = "(others)";

#[derive(Debug, Default)]
pub(crate) struct FunctionMetrics(Mutex<BTreeMap<String, Counts>>);

#[derive(Debug, Default)]
struct Counts {
    errors: u64,
    /// A histogram of the calls, not cumulative. The last bucket has no upper bound.
    duration_buckets: [u64; LATENCY_BOUNDS.len() + 1],
    total_duration: Duration,
}

impl FunctionMetrics {
    fn counts(&self) -> MutexGuard<'_, BTreeMap<String, Counts>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the calls of an answer.
    pub(crate) fn record(&self, answer: &AnswerMessage, time_limit: impl FnOnce() -> Duration) {
        let is_server_error = answer.response().is_some_and(|response| response.status >= 500);
        for task in &answer.tasks {
            if let Some(function) = task.job.function_name() {
                let is_error = is_server_error || task.outcome.value().is_err();
                self.record_call(function, task.done.since(task.dispatched), is_error);
            }
        }
        // A call that ran out of time counts as an error that took the whole time limit.
        if let Some(function) = answer
            .output
            .as_ref()
            .and_then(|output| output.out_of_time.as_ref())
        {
            self.record_call(function, time_limit(), true);
        }
    }

    fn record_call(&self, function: &str, duration: Duration, is_error: bool) {
        let mut by_function = self.counts();
        let labelled_functions = by_function.len() - usize::from(by_function.contains_key(OVERFLOW_LABEL));
        let has_label = labelled_functions < MAX_LABELS || by_function.contains_key(function);
        let label = if has_label { function } else { OVERFLOW_LABEL };

        let counts = by_function.entry(label.to_owned()).or_default();
        counts.errors += u64::from(is_error);
        counts.duration_buckets[LATENCY_BOUNDS.partition_point(|bound| *bound < duration.as_secs_f64())] += 1;
        counts.total_duration += duration;
    }

    /// Frees the label of a function.
    pub(crate) fn remove(&self, function: &str) {
        self.counts().remove(function);
    }

    /// Appends the metrics in OpenMetrics text. A function's name has nothing that a label must escape.
    pub(crate) fn write(&self, text: &mut String) -> std::fmt::Result {
        let by_function = self.counts();
        writeln!(text, "# HELP tally_function_calls Calls of a function.")?;
        writeln!(text, "# TYPE tally_function_calls counter")?;
        for (name, counts) in by_function.iter() {
            let calls: u64 = counts.duration_buckets.iter().sum();
            writeln!(text, "tally_function_calls_total{{function=\"{name}\"}} {calls}")?;
        }

        writeln!(
            text,
            "# HELP tally_function_errors Calls that failed, or gave a status of 500 or more."
        )?;
        writeln!(text, "# TYPE tally_function_errors counter")?;
        for (name, counts) in by_function.iter() {
            writeln!(
                text,
                "tally_function_errors_total{{function=\"{name}\"}} {}",
                counts.errors
            )?;
        }

        const DURATION: &str = "tally_function_duration_seconds";
        writeln!(
            text,
            "# HELP {DURATION} From handing a call to a set until its certified result."
        )?;
        writeln!(text, "# TYPE {DURATION} histogram")?;
        for (name, counts) in by_function.iter() {
            let bounds = LATENCY_BOUNDS
                .iter()
                .map(|bound| format!("{bound:?}"))
                .chain(["+Inf".to_owned()]);
            let mut cumulative = 0;
            for (bound, bucket) in bounds.zip(counts.duration_buckets) {
                cumulative += bucket;
                writeln!(
                    text,
                    "{DURATION}_bucket{{function=\"{name}\",le=\"{bound}\"}} {cumulative}"
                )?;
            }
            writeln!(text, "{DURATION}_count{{function=\"{name}\"}} {cumulative}")?;
            writeln!(
                text,
                "{DURATION}_sum{{function=\"{name}\"}} {}",
                counts.total_duration.as_secs_f64()
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_beyond_the_limit_share_one_label() {
        let metrics = FunctionMetrics::default();
        for number in 0..MAX_LABELS + 7 {
            metrics.record_call(&format!("f{number}"), Duration::ZERO, true);
        }
        metrics.remove("f0");
        metrics.record_call("new", Duration::ZERO, false);

        let mut text = String::new();
        metrics.write(&mut text).unwrap();
        assert_eq!(text.matches("tally_function_calls_total").count(), MAX_LABELS + 1);
        assert!(text.contains("tally_function_errors_total{function=\"(others)\"} 7\n"));
        assert!(text.contains("tally_function_calls_total{function=\"new\"} 1\n"));
    }
}
