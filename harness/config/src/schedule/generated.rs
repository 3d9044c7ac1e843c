//! The open-loop requests of a service, generated when they are needed.
//!
//! Only the state of the generators is kept, once per block of requests. Any block can be made again from that.

use std::collections::VecDeque;
use std::iter::{Peekable, Take};
use std::sync::{Arc, Mutex, PoisonError};

use tally_workloads::{Arrivals, Fingerprint};

const REQUESTS_PER_BLOCK: usize = 4_096;
/// Blocks that stay in memory: enough for the requests that are prepared ahead, and those in flight.
const CACHED_BLOCKS: usize = 64;
/// Blocks that the selections of loads share. They all read near the present.
const SHARED_BLOCKS: usize = 4;

/// An open-loop request or iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Its number in the trial.
    pub n: u32,
    /// The index of its load.
    pub load: u16,
    /// Its number in that load.
    pub ordinal: u32,
    /// When it is due, in nanoseconds since the start of the trial.
    pub due: u64,
}

/// Merges the loads by due time. Requests that are due at the same time keep the order of the file.
#[derive(Clone, Debug)]
pub(super) struct Merge {
    /// The number in the trial that the next arrival gets.
    next_number: u32,
    loads: Vec<Generator>,
}

/// The remaining due times of one load, and how many arrivals it has produced.
#[derive(Clone, Debug)]
struct Generator {
    times: Peekable<Take<Arrivals>>,
    arrival_count: u32,
}

impl Merge {
    /// The only load that has arrivals left, if there is just one.
    fn only_load(&mut self) -> Option<&mut Generator> {
        let loads = self.loads.iter_mut();
        let mut unfinished = loads.filter_map(|load| load.times.peek().is_some().then_some(load));
        unfinished.next().filter(|_| unfinished.next().is_none())
    }

    /// Skips a block, or what is left; returns whether anything was left.
    fn skip_block(&mut self) -> bool {
        // One load needs no merging, and at a constant rate it can skip without computing each due time.
        if let Some(load) = self.only_load() {
            let mut skipped = load.times.clone();
            if skipped.nth(REQUESTS_PER_BLOCK - 1).is_some() {
                load.times = skipped;
                load.arrival_count += REQUESTS_PER_BLOCK as u32;
                self.next_number += REQUESTS_PER_BLOCK as u32;
                return true;
            }
        }
        self.take(REQUESTS_PER_BLOCK).count() > 0
    }
}

impl Iterator for Merge {
    type Item = Arrival;

    fn next(&mut self) -> Option<Arrival> {
        let loads = self.loads.iter_mut().enumerate();
        let (due, load) = loads
            .filter_map(|(load, generator)| Some((*generator.times.peek()?, load)))
            .min()?;

        let generator = &mut self.loads[load];
        let arrival = Arrival {
            n: self.next_number,
            load: load as u16,
            ordinal: generator.arrival_count,
            due,
        };
        generator.times.next();
        generator.arrival_count += 1;
        self.next_number += 1;
        Some(arrival)
    }
}

/// The arrivals of some loads, in order of due time. Blocks are cached, so a lookup near a recent one is fast.
#[derive(Debug, Default)]
pub struct Generated {
    /// The state of the generators before each block, and after the last.
    checkpoints: Arc<[Merge]>,
    /// The most recently merged blocks of all loads, newest first, each with its index. Without them, each of many
    /// scenarios would merge the arrivals of all the others.
    merged: Arc<Mutex<VecDeque<(usize, Vec<Arrival>)>>>,
    /// The indices of the selected loads, ascending.
    loads: Vec<u16>,
    /// For each checkpoint, how many arrivals the selected loads have before it.
    block_starts: Vec<u32>,
    /// The most recently generated blocks, newest first, each with the index of its first arrival.
    cache: Mutex<VecDeque<(u32, Vec<Arrival>)>>,
}

impl Generated {
    /// `loads` has the due times of each load, in the order of the file.
    pub(crate) fn new(loads: Vec<Take<Arrivals>>) -> Self {
        let all: Vec<u16> = (0..loads.len() as u16).collect();
        let loads = loads.into_iter().map(|times| Generator {
            times: times.peekable(),
            arrival_count: 0,
        });
        let mut merge = Merge {
            next_number: 0,
            loads: loads.collect(),
        };

        // Run through all arrivals once, and keep only the state at each block boundary.
        let mut checkpoints = vec![merge.clone()];
        while merge.skip_block() {
            checkpoints.push(merge.clone());
        }
        Self {
            checkpoints: checkpoints.into(),
            ..Self::default()
        }
        .of_loads(&all)
    }

    /// The arrivals of these loads of the plan.
    pub fn of_loads(&self, loads: &[u16]) -> Self {
        let arrivals_before = |state: &Merge| {
            loads
                .iter()
                .map(|load| state.loads[usize::from(*load)].arrival_count)
                .sum()
        };
        let mut sorted = loads.to_vec();
        sorted.sort_unstable();
        Self {
            checkpoints: Arc::clone(&self.checkpoints),
            merged: Arc::clone(&self.merged),
            loads: sorted,
            block_starts: self.checkpoints.iter().map(arrivals_before).collect(),
            cache: Mutex::default(),
        }
    }

    /// The number of arrivals of the selected loads.
    pub fn count(&self) -> u64 {
        self.block_starts.last().copied().unwrap_or(0).into()
    }

    /// The arrival with this index among the selected loads. Its block is generated again unless it is cached.
    pub fn get(&self, index: u64) -> Option<Arrival> {
        if index >= self.count() {
            return None;
        }
        let index = index as u32;

        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = cache
            .iter()
            .find_map(|(start, block)| block.get(index.checked_sub(*start)? as usize));
        if let Some(arrival) = cached {
            return Some(*arrival);
        }

        let block_index = self.block_starts.partition_point(|start| *start <= index) - 1;
        let start = self.block_starts[block_index];
        let block = self.selected_in(block_index);
        let arrival = block[(index - start) as usize];
        cache.truncate(CACHED_BLOCKS - 1);
        cache.push_front((start, block));
        Some(arrival)
    }

    /// The arrivals of the selected loads in a block.
    fn selected_in(&self, block_index: usize) -> Vec<Arrival> {
        let mut merged = self.merged.lock().unwrap_or_else(PoisonError::into_inner);
        let place = merged.iter().position(|(index, _)| *index == block_index);
        if place.is_none() {
            let block = self.checkpoints[block_index].clone().take(REQUESTS_PER_BLOCK);
            merged.truncate(SHARED_BLOCKS - 1);
            merged.push_front((block_index, block.collect()));
        }
        let (_, block) = &merged[place.unwrap_or(0)];
        let is_selected = |arrival: &Arrival| self.loads.binary_search(&arrival.load).is_ok();
        block.iter().copied().filter(is_selected).collect()
    }

    /// Adds the first `limit` arrivals of all loads of the plan to `fingerprint`.
    pub(super) fn add_to(&self, fingerprint: &mut Fingerprint, limit: usize) {
        let Some(mut merge) = self.checkpoints.first().cloned() else {
            return;
        };
        let add = |(n, due)| fingerprint.add(n, due, "");
        match merge.only_load() {
            Some(load) => (0..limit as u64).zip(&mut load.times).for_each(add),
            None => (0..limit as u64)
                .zip(merge.map(|arrival| arrival.due))
                .for_each(add),
        }
    }

    /// The arrivals of all loads of the plan.
    pub(super) fn all(&self) -> impl Iterator<Item = Arrival> {
        self.checkpoints.first().cloned().into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use tally_workloads::{Span, Stream};

    use super::*;
    use crate::{Format, Plan};

    #[test]
    fn skipping_and_hashing_one_load_give_what_merging_gives() {
        for loads in [
            "{ name = 'a', rate = '1024/s', request = '/' }",
            "{ name = 'a', rate = '999.9/s', request = '/' }, { name = 'b', users = 1, request = '/' }",
            "{ name = 'a', pattern = 'poisson', rate = '700/s', request = '/' }",
            "{ name = 'a', rate = '900/s', request = '/', iterations = 5000 }, { name = 'b', rate = '900/s', request = '/' }",
        ] {
            let text = format!(
                "version = 1\nname = 'x'\nphases.measure = '20s'\ntarget.url = 'http://127.0.0.1:1'\nload = [{loads}]"
            );
            let experiment = crate::parse(&text, &Format::default()).unwrap();
            let plan = Plan::without_fingerprint(&experiment, &Format::default());
            let generated = plan.schedule.generated();
            assert!(generated.count() > 3 * REQUESTS_PER_BLOCK as u64);
            assert!(
                (0..=generated.count())
                    .filter_map(|n| generated.get(n))
                    .eq(generated.all()),
                "{loads}"
            );

            for limit in [1_000, usize::MAX] {
                let mut fingerprint = Fingerprint::default();
                generated.add_to(&mut fingerprint, limit);
                let requests = generated.all().map(|arrival| (arrival.n.into(), arrival.due, ""));
                assert_eq!(
                    fingerprint.finish(),
                    tally_workloads::fingerprint(requests, limit),
                    "{loads}"
                );
            }
        }
    }

    #[test]
    fn any_request_is_the_one_that_sorting_all_of_them_gives() {
        let text = "version = 1\nname = 'x'\nphases.measure = '20s'\ntarget.url = 'http://127.0.0.1:1'\nload = [\
            { name = 'a', rate = '1000/s', request = '/' }, { name = 'b', users = 1, request = '/' },\
            { name = 'c', rate = '0.1/s', request = '/' }, { name = 'd', pattern = 'poisson', rate = '300/s', request = '/' }]";
        let experiment = crate::parse(text, &Format::default()).unwrap();
        let span = Span {
            warmup: experiment.phases.warmup,
            measure: experiment.phases.measure,
        };

        let mut sorted = Vec::new();
        for (load, own) in (0..).zip(&experiment.loads) {
            let times = Arrivals::new(
                &own.pattern,
                span,
                Stream::new(experiment.seed, &own.name, "arrivals"),
            );
            sorted.extend((0..).zip(times).map(|(ordinal, due)| Arrival {
                n: 0,
                load,
                ordinal,
                due,
            }));
        }
        sorted.sort_by_key(|arrival| arrival.due);
        for (n, arrival) in (0..).zip(&mut sorted) {
            arrival.n = n;
        }
        assert!(sorted.len() > 5 * REQUESTS_PER_BLOCK);

        let plan = Plan::expand(&experiment, &Format::default());
        for loads in [&[0, 1, 2, 3][..], &[1], &[2], &[2, 3]] {
            let own = plan.schedule.generated().of_loads(loads);
            let backwards = (0..=own.count()).rev().filter_map(|index| own.get(index));
            assert!(
                backwards.eq(sorted
                    .iter()
                    .rev()
                    .filter(|one| loads.contains(&one.load))
                    .copied())
            );
        }
    }
}
