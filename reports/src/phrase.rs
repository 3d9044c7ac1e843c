//! Phrases that several sections and charts share.

use tally_history::{FaultRecord, RecordedKind, RecordedLink, has_enough_samples, window_name};

use crate::table::Tone;
use crate::unit;

/// The tone and the word for the result of an expectation.
pub(crate) const fn tone_and_word(held: Option<bool>) -> (Tone, &'static str) {
    match held {
        Some(true) => (Tone::Good, "held"),
        Some(false) => (Tone::Bad, "failed"),
        None => (Tone::Doubtful, "unknown"),
    }
}

/// The display name of a time window of a trial. The empty name stands for the whole measure phase.
pub(crate) fn window_label(name: &str) -> String {
    match name {
        "" | window_name::ALWAYS | window_name::MEASURE => "whole measurement".into(),
        window_name::STEADY => "outside faults".into(),
        window_name::BEFORE => "before the faults".into(),
        window_name::DURING => "during faults".into(),
        window_name::AFTER => "after the faults".into(),
        // `during:crash` becomes `during crash`.
        _ => name.replacen(':', " ", 1),
    }
}

/// The window of an expectation; empty for the whole measurement.
pub(crate) fn window_label_unless_whole(name: &str) -> String {
    let display_name = window_label(name);
    if display_name == window_label("") {
        String::new()
    } else {
        display_name
    }
}

/// Formats `nanos`, the `quantile` of `count` durations, unless `count` is too small for that quantile. Pass a
/// quantile of 0 for the maximum, which needs only one duration.
pub(crate) fn percentile(count: u64, quantile: f64, nanos: u64) -> String {
    match count {
        0 => "none".into(),
        _ if has_enough_samples(count, quantile) => unit::nanos(nanos),
        _ => "too few".into(),
    }
}

/// The kind of a fault and its victims.
pub fn describe_fault(fault: &FaultRecord) -> String {
    let FaultRecord {
        kind, role, target, ..
    } = fault;
    // Records store this kind under an older name; reports use the current one.
    let kind = match fault.recorded_kind() {
        RecordedKind::Blackhole => "blackhole",
        _ => kind.as_str(),
    };
    if let Some(links) = fault.target_links() {
        let links: Vec<String> = links.into_iter().map(link).collect();
        return format!("{kind} on connections {}", links.join(", "));
    }
    // For programs, the role lists the candidates and the target those that were chosen: `db`, or an instance such
    // as `db-2`. Naming the role too would repeat them.
    let is_candidate = |victim: &str| {
        fault.candidates().any(|candidate| {
            let number = victim
                .strip_prefix(candidate)
                .and_then(|rest| rest.strip_prefix('-'));
            candidate == victim || number.is_some_and(|number| number.parse::<u32>().is_ok())
        })
    };
    if fault.targets().all(is_candidate) {
        format!("{kind} of {target}")
    } else if target.is_empty() {
        // A fault that was not set up has no victim.
        format!("{kind} of {role}")
    } else {
        format!("{kind} of {role} {target}")
    }
}

/// The ends of a link, as far as they are known.
fn link(RecordedLink { caller, callee }: RecordedLink<'_>) -> String {
    match caller {
        Some(caller) => format!("from {caller} to {callee}"),
        None => format!("to {callee}"),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tally_history::TrialTime;

    use super::*;

    #[test]
    fn a_fault_names_each_victim_once() {
        for (kind, role, target, expected) in [
            ("kill", "n1, n2, n3", "n1, n3", "kill of n1, n3"),
            ("kill", "service", "service", "kill of service"),
            ("kill", "service", "", "kill of service"),
            (
                "kill",
                "leader",
                "add-0/replica-2",
                "kill of leader add-0/replica-2",
            ),
            (
                "slow",
                "prices",
                "from service",
                "slow on connections from service to prices",
            ),
            (
                "partition",
                "n1, n2",
                "n1 from n2, to n2",
                "partition on connections from n2 to n1, to n2",
            ),
        ] {
            let mut fault =
                FaultRecord::planned("fault", kind, role, TrialTime::START, Duration::from_nanos(1));
            fault.target = target.to_owned();
            assert_eq!(describe_fault(&fault), expected);
        }
    }
}
