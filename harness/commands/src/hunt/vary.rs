//! Draws a random schedule from the faults of an experiment, for `tally hunt`. Times are in milliseconds.
//!
//! The unit of scheduling is an episode of the experiment file. Episodes are reordered and repeated, but never overlap
//! each other. Only a stall may last longer than in the file.

use std::collections::{BTreeMap, BTreeSet};

use tally_workloads::Stream;
use toml::Value;

use super::allowed::{KILL, POWER_LOSS, STOP};
use super::case::{Case, Occurrence, last_end, moved};

const MAX_EPISODES: usize = 100;
/// A power loss that waits for a disk call fires at the nth such call, where n is drawn from 1 to this number.
const MAX_NTH: u64 = 8;

pub(super) fn vary(original: &Case, seed: u64) -> Case {
    let mut random = Stream::new(seed, "hunt", "schedule");
    let (startup, episodes): (Vec<_>, Vec<_>) = original
        .episodes()
        .into_iter()
        .partition(|episode| episode[0].is_at_startup());
    // The file's own mean pause is taken as the time that the service needs to recover.
    let time_under_faults: u64 = episodes
        .iter()
        .map(|episode| last_end(episode) - episode[0].at)
        .sum();
    let mean_pause = original.measure.saturating_sub(time_under_faults) / (episodes.len() as u64 + 1);
    let mut groups = group_by_origin(&episodes);
    // Every other run repeats one group, each in turn, because one fault can mask another (swarm testing).
    if !groups.is_empty() && seed % 2 == 1 {
        groups = vec![groups.swap_remove((seed / 2 % groups.len() as u64) as usize)];
    }
    let mut faults = startup.concat();
    let mut undrawn = Vec::new();
    let max_draws = if episodes.is_empty() { 0 } else { MAX_EPISODES };
    for _ in 0..max_draws {
        // Each pause is between 0.5 and 1.5 times the mean.
        let at = last_end(&faults) + mean_pause / 2 + random.below(mean_pause + 1);
        // Groups are drawn without replacement, so that each is used before any is repeated.
        if undrawn.is_empty() {
            undrawn.extend(&groups);
        }
        let group: &Vec<_> = undrawn.swap_remove(random.below(undrawn.len() as u64) as usize);
        let mut episode = moved(choose(group, &mut random), at);
        if let [alone] = &mut episode[..] {
            // Half of the time, the fault is shortened by up to three quarters.
            alone.length -= random.below(2) * random.below(alone.length * 3 / 4 + 1);
        }
        if last_end(&episode) > original.measure {
            break;
        }
        faults.extend(episode);
    }
    faults.extend(follow_up(original, &faults, mean_pause));

    for (index, fault) in faults.iter_mut().enumerate() {
        fault.set_number(index + 1);
        if fault.kind() == POWER_LOSS {
            vary_power_loss(fault, &mut random);
        }
    }
    if let Some(lease) = original.lease() {
        stall_past_lease(lease, &mut faults, &mut random);
    }

    let mut case = original.clone();
    // The service needs time to recover from the last fault too.
    let load_after_faults = original.measure.saturating_sub(last_end(&original.faults));
    case.measure = case
        .measure
        .max(last_end(&faults) + load_after_faults.min(mean_pause * 3 / 2));
    case.seed = seed;
    case.faults = faults;
    case
}

/// The restart that the last disk error still needs, because until then reads may come from memory.
fn follow_up(original: &Case, faults: &[Occurrence], mean_pause: u64) -> Option<Occurrence> {
    let last_error_index = faults.iter().rposition(Occurrence::is_disk_error)?;
    let restart = [POWER_LOSS, KILL, STOP].into_iter().find_map(|kind| {
        let mut candidates = original.faults.iter().filter(|fault| fault.kind() == kind);
        candidates.find(|fault| !fault.is_at_startup() && !fault.keys.contains_key("restart"))
    })?;

    let is_missing = faults[last_error_index..]
        .iter()
        .all(|fault| fault.kind() != restart.kind());
    is_missing.then(|| Occurrence {
        at: last_end(faults) + mean_pause,
        ..restart.clone()
    })
}

/// In two of three runs, extends one isolated stall to between one and three times `lease`, so that a lease expires during
/// it. Later faults are delayed by the same amount.
fn stall_past_lease(lease: u64, faults: &mut [Occurrence], random: &mut Stream) {
    let stalls = (0..faults.len()).filter(|&index| {
        let fault = &faults[index];
        let is_alone = last_end(&faults[..index]) < fault.at
            && faults.get(index + 1).is_none_or(|next| fault.end() < next.at);
        is_alone && fault.is_stall()
    });
    let stalls: Vec<usize> = stalls.collect();
    if stalls.is_empty() || random.below(3) == 0 {
        return;
    }

    let index = choose(&stalls, random);
    let extra = (lease + random.below(2 * lease + 1)).saturating_sub(faults[index].length);
    faults[index].length += extra;
    for later in &mut faults[index + 1..] {
        later.at += extra;
    }
}

/// Groups the episodes that consist of the same faults of the file, so that a frequent fault does not crowd out a rare one.
fn group_by_origin<'a>(episodes: &[&'a [Occurrence]]) -> Vec<Vec<&'a [Occurrence]>> {
    let mut groups: BTreeMap<BTreeSet<&str>, Vec<_>> = BTreeMap::new();
    for &episode in episodes {
        let origins = episode.iter().map(Occurrence::origin).collect();
        groups.entry(origins).or_default().push(episode);
    }
    groups.into_values().collect()
}

fn choose<T: Copy>(among: &[T], random: &mut Stream) -> T {
    among[random.below(among.len() as u64) as usize]
}

/// Draws the keys that the file leaves open. `names = "any"` is stricter than common file systems, so it must be asked for.
fn vary_power_loss(fault: &mut Occurrence, random: &mut Stream) {
    let mut drawn: Vec<(&str, Value)> = vec![
        ("state", choose(&["synced", "torn", "reordered"], random).into()),
        ("names", choose(&["kept", "ordered"], random).into()),
    ];
    let adds_trigger = fault.text_of("on").is_none() && random.below(3) == 0;
    if adds_trigger {
        drawn.push(("on", choose(&["write", "sync"], random).into()));
        drawn.push(("during", choose(&["load", "recovery"], random).into()));
    }
    if adds_trigger || fault.text_of("on").is_some() {
        drawn.push(("nth", (1 + random.below(MAX_NTH) as i64).into()));
    }
    for (key, value) in drawn {
        fault.keys.entry(key).or_insert(value);
    }
}
