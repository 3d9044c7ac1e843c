//! Makes a failing case smaller, by delta debugging (Zeller and Hildebrandt, 2002) with a test that does not always repeat.
//!
//! Each pass proposes smaller candidates, such as the case without half of its faults, and adopts any candidate that
//! still fails. A failure may depend on chance, so a candidate gets up to two runs.

use toml::Value;

use super::allowed::POWER_LOSS;
use super::case::{Case, last_end, moved};

/// The keys of a power loss that tie it to a disk call.
const TRIGGER_KEYS: &[&str] = &["on", "nth", "file", "during", "within", "tear"];
/// The keys of a power loss that undo directory operations.
const LOST_NAME_KEYS: &[&str] = &["names", "lost_names"];
/// The keys of a power loss that say what becomes of unsynced data.
const CRASH_STATE_KEYS: &[&str] = &["state", "tear"];
/// Pauses between faults are not shortened below this many milliseconds.
const MIN_PAUSE: u64 = 1000;
/// Faults are not shortened below this many milliseconds.
const MIN_LENGTH: u64 = 200;
/// Rates are not lowered below this many requests per unit of time.
const MIN_RATE: f64 = 10.0;
/// How many blamed faults are tried alone.
const MAX_SUSPECTS: usize = 3;

/// Whether a case fails as the original did; none if shrinking must end.
pub(super) type Test<'a> = &'a mut dyn FnMut(&Case) -> Option<bool>;

/// In how many of two runs a smaller case must fail.
#[derive(Clone, Copy, PartialEq)]
enum RequiredFailures {
    One,
    /// For changes that are not worth a less reliable case.
    Both,
}

/// `suspects` are the names of the faults that the violation was blamed on.
pub(super) fn shrink(mut case: Case, suspects: &[String], test: Test<'_>) -> Case {
    let each_suspect_alone = |case: &Case| {
        let only = |name: &String| changed(case, |case| case.faults.retain(|fault| fault.name == *name));
        let cases = suspects
            .iter()
            .take(MAX_SUSPECTS)
            .map(only)
            .filter(|case| !case.faults.is_empty());
        cases
            .map(|case| with_shorter_pauses(&case, |_| MIN_PAUSE))
            .collect()
    };
    // The aimed faults of the case one at a time, beginning with the suspects.
    let parts = |case: &Case| {
        let mut parts = case.parts.clone();
        parts.sort_by_key(|part| !part.faults.iter().any(|fault| suspects.contains(&fault.name)));
        parts
    };
    // An aimed case is timed to hit a particular disk call or failover. It is short already, and would miss with other
    // times or rates.
    let passes: &[(&dyn Fn(&Case) -> Vec<Case>, RequiredFailures)] = if case.is_aimed {
        &[
            (&parts, RequiredFailures::Both),
            (&fewer_faults, RequiredFailures::Both),
            (&simpler_states, RequiredFailures::Both),
            (&fewer_loads, RequiredFailures::Both),
        ]
    } else {
        &[
            (&each_suspect_alone, RequiredFailures::One),
            (&shorter_run, RequiredFailures::One),
            (&fewer_faults, RequiredFailures::One),
            (&shorter_run, RequiredFailures::One),
            (&simpler_faults, RequiredFailures::Both),
            (&less_load, RequiredFailures::Both),
        ]
    };

    let mut tried = vec![case.clone()];
    for &(candidates, required) in passes {
        while let Some(candidate) = candidates(&case)
            .into_iter()
            .find(|candidate| !tried.contains(candidate))
        {
            tried.push(candidate.clone());
            let first_run_failed = test(&candidate);
            let needs_second_run = match required {
                RequiredFailures::Both => first_run_failed == Some(true),
                RequiredFailures::One => first_run_failed == Some(false),
            };
            let still_fails = if needs_second_run {
                test(&candidate)
            } else {
                first_run_failed
            };
            match still_fails {
                Some(true) => case = candidate,
                Some(false) => {}
                None => return case,
            }
        }
    }
    case
}

fn changed(case: &Case, change: impl FnOnce(&mut Case)) -> Case {
    let mut case = case.clone();
    change(&mut case);
    case
}

/// Shortens the pauses before, between and after the faults. The warm-up becomes a part of the first.
/// `limit` maps the length of a pause to the length that is wanted.
fn with_shorter_pauses(case: &Case, limit: impl Fn(u64) -> u64) -> Case {
    let shorten = |pause: u64| pause.min(limit(pause).max(MIN_PAUSE));
    let (mut faults, mut previous_end) = (Vec::new(), 0);
    for episode in case.episodes() {
        let pause = shorten((case.warmup + episode[0].at).saturating_sub(previous_end));
        let at = if episode[0].is_at_startup() {
            0
        } else {
            last_end(&faults) + pause
        };
        faults.extend(moved(episode, at));
        previous_end = case.warmup + last_end(episode);
    }
    let measure = last_end(&faults) + shorten((case.warmup + case.measure).saturating_sub(previous_end));
    changed(case, |case| {
        case.warmup = 0;
        case.measure = measure;
        case.faults = faults;
    })
}

fn shorter_run(case: &Case) -> Vec<Case> {
    vec![
        with_shorter_pauses(case, |_| MIN_PAUSE),
        changed(case, |case| {
            case.measure = case.measure.min(last_end(&case.faults) + MIN_PAUSE);
        }),
        with_shorter_pauses(case, |pause| pause / 2),
    ]
}

/// Candidates that leave out all faults, then each half of them, each quarter, and so on.
fn fewer_faults(case: &Case) -> Vec<Case> {
    let count = case.faults.len();
    let sizes = std::iter::successors(Some(count.max(1)), |size| (*size > 1).then(|| size.div_ceil(2)));
    let ranges = sizes.flat_map(|size| {
        (0..count)
            .step_by(size)
            .rev()
            .map(move |from| from..count.min(from + size))
    });
    ranges
        .map(|range| changed(case, |case| drop(case.faults.drain(range))))
        .collect()
}

/// Candidates in which one fault is half as long, or a power loss lacks its trigger, its lost names or its crash state.
fn simpler_faults(case: &Case) -> Vec<Case> {
    let mut candidates = Vec::new();
    for (index, fault) in case.faults.iter().enumerate() {
        if fault.kind() == POWER_LOSS {
            for keys in [TRIGGER_KEYS, LOST_NAME_KEYS, CRASH_STATE_KEYS] {
                candidates.push(changed(case, |case| {
                    case.faults[index].keys.retain(|key, _| !keys.contains(&key));
                }));
            }
        }
        if fault.length >= 2 * MIN_LENGTH {
            candidates.push(changed(case, |case| {
                let old_end = last_end(&case.faults);
                case.faults[index].length /= 2;
                case.measure -= old_end - last_end(&case.faults);
            }));
        }
    }
    candidates
}

/// Candidates in which one fault has a more common crash state, which more file systems can leave behind.
fn simpler_states(case: &Case) -> Vec<Case> {
    let mut candidates = Vec::new();
    for index in 0..case.faults.len() {
        for keys in [LOST_NAME_KEYS, CRASH_STATE_KEYS] {
            candidates.push(changed(case, |case| {
                case.faults[index].keys.retain(|key, _| !keys.contains(&key));
            }));
        }
    }
    candidates
}

fn fewer_loads(case: &Case) -> Vec<Case> {
    // An experiment needs at least one load.
    if case.loads.len() < 2 {
        return Vec::new();
    }
    (0..case.loads.len())
        .map(|index| changed(case, |case| drop(case.loads.remove(index))))
        .collect()
}

fn less_load(case: &Case) -> Vec<Case> {
    let halved = (0..case.loads.len()).map(|index| changed(case, |case| halve(&mut case.loads[index])));
    fewer_loads(case).into_iter().chain(halved).collect()
}

/// Halves the rates and users of a load or of a stage.
fn halve(load: &mut Value) {
    for (key, value) in load.as_table_mut().into_iter().flatten() {
        match (key.as_str(), value) {
            ("stages", Value::Array(stages)) => stages.iter_mut().for_each(halve),
            // Rounds up, so that one user remains.
            ("users", Value::Integer(users)) => *users -= *users / 2,
            ("rate" | "from" | "to" | "base" | "peak", Value::String(rate)) => {
                if let Some((count, unit)) = rate.split_once('/')
                    && let Ok(count) = count.trim().parse::<f64>()
                    && count >= 2.0 * MIN_RATE
                {
                    *rate = format!("{}/{unit}", (count / 2.0).ceil());
                }
            }
            _ => {}
        }
    }
}
