//! Checks the times of faults: against the phases, the safety limit and each other.

use std::time::Duration;

use crate::diagnose::Diagnostics;
use crate::keys::Reader;
use crate::units::{exact_seconds, format_duration};
use crate::{Experiment, Fault, FaultTarget};

/// The most occurrences of one fault in a trial.
const MAX_OCCURRENCES: usize = 100;

/// Checks every fault. `tables` has the `[[fault]]` table of each, in the same order.
pub(super) fn check(
    experiment: &Experiment,
    target: &dyn FaultTarget,
    tables: &[Reader],
    diagnostics: &mut Diagnostics,
) {
    let faults = &experiment.faults;
    let measure = experiment.phases.measure;
    for (index, (fault, table)) in faults.iter().zip(tables).enumerate() {
        check_limits(fault, experiment, table, diagnostics);
        check_repetition(fault, measure, table, diagnostics);
        check_schedule(fault, faults, measure, table, diagnostics);

        for other in &faults[..index] {
            if fault.shares_schedule(other) || target.may_overlap(fault, other) {
                continue;
            }
            let Some((victims, selector_key)) = target.overlap(&fault.selector, &other.selector) else {
                continue;
            };
            let Some(end) = end_of_overlap(fault, other, measure) else {
                continue;
            };
            let message = format!(
                "`{}` overlaps `{}`, which also hits {victims}",
                fault.name, other.name
            );
            table
                .invalid("at", "F0602", message, diagnostics)
                .label("their effects could not be told apart")
                .help(format!(
                    "begin at {} s or later, or give each {selector_key} of its own",
                    exact_seconds(end)
                ));
            // One overlap is reported for each fault.
            break;
        }
    }
}

fn check_limits(fault: &Fault, experiment: &Experiment, table: &Reader, diagnostics: &mut Diagnostics) {
    let name = &fault.name;
    let measure = experiment.phases.measure;
    let max_length = experiment.safety.max_fault;
    let [at, measure_text] = [fault.at, measure].map(format_duration);
    let remaining = exact_seconds(measure.saturating_sub(fault.at));
    if fault.at >= measure {
        table
            .invalid(
                "at",
                "F0601",
                format!("`{name}` begins {at} into a measure phase of {measure_text}"),
                diagnostics,
            )
            .label("outside of the measure phase")
            .help("`at` counts from the start of the measure phase");
    } else if fault.at.saturating_add(fault.max_duration()) > measure {
        table
            .invalid(
                "for",
                "F0601",
                format!("`{name}` ends after the measure phase of {measure_text}"),
                diagnostics,
            )
            .label("outside of the measure phase")
            .help(match fault.selector.successor_within {
                Some(_) => {
                    format!(
                        "at most {remaining} s are left after `at`, for `successor_within` and `for` together"
                    )
                }
                None => format!("at most {remaining} s are left after `at`"),
            });
    }

    if fault.length > max_length {
        table
            .invalid(
                "for",
                "F0901",
                format!("`{name}` lasts longer than {}", format_duration(max_length)),
                diagnostics,
            )
            .label("not allowed")
            .help("shorten it, or raise `max_fault` in [safety]");
    }
}

/// Refuses a fault that is repeated before it ends, or too often.
fn check_repetition(fault: &Fault, measure: Duration, table: &Reader, diagnostics: &mut Diagnostics) {
    let name = &fault.name;
    let Some(every) = fault.every else {
        return;
    };
    if every <= fault.max_duration() {
        let [length, every] = [fault.max_duration(), every].map(format_duration);
        table
            .invalid(
                "every",
                "F0602",
                format!("`{name}` lasts {length} and comes again after {every}"),
                diagnostics,
            )
            .label("it would never be over")
            .help("write more than `for`, and leave time to recover");
    } else if fault.start_times(measure).nth(MAX_OCCURRENCES).is_some() {
        table
            .invalid(
                "every",
                "F0605",
                format!("`{name}` would come more than {MAX_OCCURRENCES} times"),
                diagnostics,
            )
            .label("too often")
            .help("write a longer time, or shorten `measure`");
    }
}

/// Checks a `schedule`, in which several faults take turns: it needs at least two faults, the same `at` and `every` for
/// all of them, and a time slot for each.
fn check_schedule(
    fault: &Fault,
    faults: &[Fault],
    measure: Duration,
    table: &Reader,
    diagnostics: &mut Diagnostics,
) {
    let Some(name) = &fault.schedule else { return };
    let (members, slots) = fault.slots(faults, measure);
    let first = members[0];
    let count = members.len();
    let slots = slots.take(count).count();
    let (message, help) = if count == 1 {
        (
            format!("schedule `{name}` has only this fault"),
            "give another fault the same `schedule`, or remove it",
        )
    } else if fault.every.is_none() || (fault.at, fault.every) != (first.at, first.every) {
        (
            format!("the faults of schedule `{name}` do not share their times"),
            "give all of them the same `at` and `every`",
        )
    } else if slots < count && fault.name == first.name {
        (
            // Reported once for the whole schedule, at its first fault.
            format!("schedule `{name}` has {count} faults and time for {slots}"),
            "shorten `every`, or lengthen `measure`",
        )
    } else {
        return;
    };
    table
        .invalid("every", "F0602", message, diagnostics)
        .label("in this schedule")
        .help(help);
}

/// The end of the first occurrence of `other` that overlaps one of `fault`.
fn end_of_overlap(fault: &Fault, other: &Fault, measure: Duration) -> Option<Duration> {
    let spans = |fault: &Fault| {
        let length = fault.max_duration();
        fault
            .start_times(measure)
            .take(MAX_OCCURRENCES)
            .map(move |at| at..at.saturating_add(length))
    };
    let first = spans(other).find(|other_span| {
        spans(fault).any(|span| {
            // A fault that waits for a successor also waits for the earlier faults.
            let later = if span.start > other_span.start {
                fault
            } else {
                other
            };
            let waits = span.start != other_span.start && later.selector.successor_within.is_some();
            other_span.start < span.end && span.start < other_span.end && !waits
        })
    });
    first.map(|span| span.end)
}
