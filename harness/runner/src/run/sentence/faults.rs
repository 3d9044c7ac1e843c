//! The sentences about the faults, and how the service recovered from them.

use tally_history::{Lapse, window_name};
use tally_output::Exit;

use super::figures::{readable_time, windows};
use crate::run::assess::Judgement;

/// A shorter time without a success, in nanoseconds, may be only the spacing of the requests.
const NOTICEABLE_GAP: u64 = 1_000_000_000;

/// How many faults there were, and what became of the requests that were due while one was in effect.
pub(super) fn describe_faults(trials: &[Judgement]) -> Option<String> {
    let count: usize = trials.iter().map(|trial| trial.report.faults.len()).sum();
    let unconfirmed = trials
        .iter()
        .flat_map(|trial| &trial.report.faults)
        .filter(|fault| fault.effective.is_none());
    let all = trials.iter().flat_map(|trial| &trial.report.faults);
    // A step is a fault that runs a command. Without `proof`, nothing shows what the command changed.
    let steps_without_proof = all
        .filter(|fault| fault.effective.is_some() && fault.aftermath.unproven)
        .count();
    let injected = match (count, unconfirmed.count()) {
        (0, _) => return None,
        (1, 0) if steps_without_proof > 0 => "One step ran, without proof of its effect".to_owned(),
        (several, 0) if steps_without_proof > 0 => {
            format!("{several} faults were injected, {steps_without_proof} without proof of effect")
        }
        (1, 0) => "One fault was injected".to_owned(),
        (several, 0) => format!("{several} faults were injected"),
        (all, unconfirmed) if all == unconfirmed + steps_without_proof => {
            return Some("No fault had a confirmed effect.".to_owned());
        }
        (all, unconfirmed) => {
            return Some(format!(
                "Only {} of {all} faults had a confirmed effect.",
                all - unconfirmed - steps_without_proof
            ));
        }
    };

    let due: u64 = windows(trials, window_name::DURING)
        .map(|window| window.counts.offered)
        .sum();
    let answered: u64 = windows(trials, window_name::DURING)
        .map(|window| window.counts.answered)
        .sum();
    let mut checked = trials
        .iter()
        .filter_map(|trial| trial.report.correctness.as_ref());
    let all = match due {
        1 => "the one request".to_owned(),
        _ => format!("all {due} requests"),
    };
    Some(match (due, answered) {
        (0, _) => format!("{injected}."),
        _ if answered == due && checked.any(|found| found.wrong > 0) => {
            format!("{injected}; {all} in the impact window got a response.")
        }
        _ if answered == due => {
            format!("{injected}; {all} in the impact window succeeded.")
        }
        _ => match longest_outage(trials) {
            Some(outage) if count > 1 => format!("{injected}; after the worst, {outage}."),
            Some(outage) => format!("{injected}; {outage}."),
            None => format!("{injected}."),
        },
    })
}

/// The longest downtime of the valid trials, or else their slowest recovery, as a clause. None if a fault had no recovery, or none caused an outage.
fn longest_outage(trials: &[Judgement]) -> Option<String> {
    let mut outages = Vec::new();
    for trial in trials.iter().filter(|trial| trial.report.validity().is_valid()) {
        // A later error in the overtime puts the recovery in doubt, although no metric counts it.
        let mut rows = trial.report.correctness.iter().flat_map(|found| &found.outages);
        if rows.any(|row| row.lapse == Some(Lapse::Suspected) && row.recovered.is_none()) {
            return None;
        }
        for (fault, times) in trial.report.faults.iter().zip(&trial.report.summary.faults) {
            if fault.effective.is_some() && !fault.had_no_outage() {
                let proven = fault.aftermath.proven_by_load.values().max();
                let proven = proven
                    .zip(fault.effective.as_ref())
                    .map(|(until, effect)| until.nanos_since(effect.at));
                outages.push((times.time_to_recover?, times.answer_gap, proven));
            }
        }
    }
    let downtime = |recovery: u64, gap: Option<u64>| match gap {
        Some(gap) if gap >= recovery / 10 * 9 => recovery,
        Some(gap) if gap >= NOTICEABLE_GAP => gap,
        Some(_) => 0,
        None => u64::MAX,
    };
    let (recovery, gap, proven) = outages
        .into_iter()
        .max_by_key(|(recovery, gap, _)| (downtime(*recovery, *gap), *recovery))?;
    let time = |nanos: u64| readable_time(nanos as f64);
    // A load that ends during an outage shows its recovery only in the overtime, which may be much later.
    let recovered = match proven {
        Some(proven) if proven.saturating_mul(2).saturating_add(NOTICEABLE_GAP) < recovery => {
            format!("{} to {}", time(proven.max(gap.unwrap_or(0))), time(recovery))
        }
        _ => time(recovery),
    };
    // The service counts as down only for the time in which it served nothing.
    Some(match gap {
        // Within a tenth of each other, the two times are reported as one.
        Some(gap) if gap >= recovery / 10 * 9 => format!("the service was down for {}", time(recovery)),
        Some(gap) if gap >= NOTICEABLE_GAP => format!(
            "the service was down for {}, and had fully recovered after {recovered}",
            time(gap)
        ),
        Some(_) => format!("the service needed {recovered} to recover"),
        None => format!(
            "the service was still down when the load ended, and recovered after {}",
            time(recovery)
        ),
    })
}

/// Names the first fault without a recovery, which no verdict shows if only slowness or allowed errors remained.
pub(super) fn describe_unrecovered_fault(exit: Exit, trials: &[Judgement]) -> Option<String> {
    let service_trials = trials
        .iter()
        .filter(|trial| !trial.report.summary.recovery.is_empty());
    let mut faults = service_trials.flat_map(|trial| {
        let summary = &trial.report.summary;
        trial.report.faults.iter().map(move |fault| (fault, summary))
    });
    let (fault, summary) =
        faults.find(|(fault, _)| fault.effective.is_some() && fault.recovered.is_none())?;
    // Some whole load did recover. Keys with a dot are single steps (`LOAD.STEP`).
    let has_any_load_recovered = fault.recovered_by_load.keys().any(|load| !load.contains('.'));
    let name = &fault.name;
    let who = match fault.failing_by_load.keys().next() {
        None => return Some(format!("No request shows how the service fared after `{name}`.")),
        Some(load) if has_any_load_recovered => format!("The load `{load}`"),
        Some(_) => "The service".to_owned(),
    };
    // How many requests of a window did not succeed, and how many there were.
    let errors = |window: &str| {
        let counts = &summary.window(window)?.counts;
        Some((counts.offered - counts.answered, counts.offered)).filter(|(failed, _)| *failed > 0)
    };
    let later = errors(&format!("{}:{name}", window_name::AFTER));
    let occasional = later.filter(|(failed, all)| 2 * failed < *all && !has_any_load_recovered);
    let mut text = match occasional {
        Some((failed, all)) => {
            format!("The service served again after `{name}`, but failed {failed} of {all} later requests")
        }
        None if exit == Exit::Pass => format!("{who} still had errors or slow responses after `{name}`"),
        None => format!("{who} was not seen to recover from `{name}`"),
    };
    if let Some((failed, all)) = occasional.and(errors(window_name::BEFORE)) {
        text += &format!(", and {failed} of {all} before any fault");
    }
    if exit == Exit::Pass {
        text += ", which the experiment allows";
    }
    Some(text + ".")
}

/// The slowest change of leader.
pub(super) fn describe_failover(trials: &[Judgement]) -> Option<String> {
    let valid = trials.iter().filter(|trial| trial.report.validity().is_valid());
    let failovers = valid
        .flat_map(|trial| &trial.report.summary.cluster)
        .flat_map(|cluster| &cluster.failovers);
    // A missing time means that it never happened, which ranks as slowest.
    let slowest = failovers.max_by_key(|failover| {
        [failover.time_to_first_write, failover.time_to_new_leader].map(|time| time.unwrap_or(u64::MAX))
    })?;

    let old = &slowest.old_leader;
    let time = |nanos: u64| readable_time(nanos as f64);
    let writes = slowest.time_to_first_write.map(|nanos| {
        format!(
            "; the first write without {old} was acknowledged after {}",
            time(nanos)
        )
    });
    Some(
        match slowest.new_leader.as_ref().zip(slowest.time_to_new_leader) {
            Some((new, nanos)) => format!(
                "{new} took over from {old} after {}{}.",
                time(nanos),
                writes.unwrap_or_default()
            ),
            None => format!("No other node took over from {old} after `{}`.", slowest.fault),
        },
    )
}

/// Names the nodes that still shared a leader's role at the end, which a quick failover would hide.
pub(super) fn describe_split_brain(trials: &[Judgement]) -> Option<String> {
    let clusters = trials.iter().flat_map(|trial| &trial.report.summary.cluster);
    let period = clusters
        .filter(|cluster| !cluster.failovers.is_empty())
        .flat_map(|cluster| &cluster.roles)
        .find(|period| period.is_leader && period.until.is_none() && period.seen.holders.len() > 1)?;
    Some(format!(
        "At the end, {} each claimed the role `{}`.",
        tally_reports::unit::list(&period.seen.holders),
        period.seen.role
    ))
}
