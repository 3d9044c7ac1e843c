//! Turns the requests of a browser's recording into the steps of a scenario.
//!
//! The warm-up of such a scenario lasts as long as all its think times, so that every step is measured.

use std::collections::BTreeSet;
use std::time::Duration;

use tally_request::import::Recorded;
use tally_request::replace_placeholders;
use tally_workloads::Rate;
use toml::{Table, Value};

use crate::experiment_file::text;

/// A shorter gap between two requests, in milliseconds, is the browser's own, and not think time.
const MIN_THINK_TIME_MS: i64 = 1_000;
/// A longer gap is cut to this many milliseconds.
const MAX_THINK_TIME_MS: i64 = 30_000;
/// The longest name of a step, before a number is appended to make it unique.
const MAX_NAME_LENGTH: usize = 35;

/// The steps for `requests`, and the sum of their think times. `request_table` returns the keys that describe one request.
pub(super) fn steps(
    requests: &[&Recorded],
    request_table: impl Fn(&&Recorded) -> Table,
) -> (Vec<Value>, Duration) {
    let mut steps = Vec::new();
    let mut names = BTreeSet::new();
    let mut total_think_time = Duration::ZERO;
    for (index, recorded) in requests.iter().enumerate() {
        let name = claim_unique_name(&step_name(recorded), &mut names);
        let mut step = Table::from_iter([("name".to_owned(), text(&name))]);
        step.extend(request_table(recorded));
        step.extend(status_check(recorded).map(|check| ("check".to_owned(), check)));
        // The gap between this response and the next request becomes think time, rounded down to 100 ms.
        let next_span = requests.get(index + 1).and_then(|next| next.span);
        let gap_ms = match (recorded.span, next_span) {
            (Some((_, end)), Some((next_start, _))) => next_start.saturating_sub(end),
            _ => 0,
        };
        if gap_ms >= MIN_THINK_TIME_MS {
            let think = Duration::from_millis(gap_ms.min(MAX_THINK_TIME_MS) as u64 / 100 * 100);
            step.insert("think".to_owned(), text(&format!("{}s", think.as_secs_f32())));
            total_think_time += think;
        }
        if !recorded.captures.is_empty() {
            let captures = recorded
                .captures
                .iter()
                .map(|(name, from)| (name.clone(), text(from)));
            step.insert("capture".to_owned(), Value::Table(captures.collect()));
        }
        steps.push(Value::Table(step));
    }
    (steps, total_think_time)
}

/// The first of `stem`, `stem-2`, `stem-3` and so on that is not in `taken`. It is added there.
fn claim_unique_name(stem: &str, taken: &mut BTreeSet<String>) -> String {
    let mut name = stem.to_owned();
    let mut number = 1;
    while !taken.insert(name.clone()) {
        number += 1;
        name = format!("{stem}-{number}");
    }
    name
}

/// The condition that a response has the recorded status. A failed login is often a 200 or a redirect, and so no error.
pub(super) fn status_check(recorded: &Recorded) -> Option<Value> {
    let statuses = recorded.statuses.iter();
    let terms: Vec<String> = statuses.map(|status| format!("status == {status}")).collect();
    (!terms.is_empty()).then(|| text(&terms.join(" || ")))
}

/// Converts a rate of requests to a rate of iterations: `12/s` with 3 steps is `4/s`. An invalid rate is returned
/// unchanged, and is reported when the experiment is validated.
pub(super) fn iteration_rate(request_rate: &str, steps: usize) -> String {
    let rate = tally_config::parse_rate(request_rate)
        .map(|rate| Rate::from_micro(rate.micro().div_ceil(steps as u64)));
    rate.map_or_else(|| request_rate.to_owned(), |rate| rate.to_string())
}

/// Names a step after its method and path, without placeholders and query: `POST /api/orders/{{ id }}` is
/// `post-api-orders`.
fn step_name(recorded: &Recorded) -> String {
    let line = recorded.request.line().to_lowercase();
    let without_placeholders = replace_placeholders(&line, |_| Some(String::new()));
    let without_query = without_placeholders.split('?').next().unwrap_or_default();
    let words = without_query.split(|c: char| !c.is_ascii_alphanumeric());
    let mut name = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    name.truncate(MAX_NAME_LENGTH);
    name.trim_end_matches('-').to_owned()
}
