//! What the recorder remembers of finished requests: their ids, and a sample of the answered ones.
//!
//! A million ids take 24 MiB here, a third of what a map of ids to numbers takes.

use tally_model::RequestId;

/// How many answers are read again at the end, to check that they have not changed.
const SAMPLE_SIZE: usize = 256;
/// Marks an empty slot of the table.
const EMPTY_SLOT: u32 = u32::MAX;

/// Maps request ids to request numbers.
#[derive(Debug, Default)]
pub(super) struct Ids {
    /// Ids by request number; 0 where the request has no id.
    by_number: Vec<u128>,
    /// Request numbers in a hash table with linear probing; at most half full. Its length is a power of two, so a
    /// mask wraps an index around.
    table: Vec<u32>,
    count: usize,
}

impl Ids {
    /// Notes that request `n` got `id`.
    pub(super) fn insert(&mut self, id: RequestId, n: u32) {
        if (self.count + 1) * 2 > self.table.len() {
            self.grow();
        }
        let index = n as usize;
        if index >= self.by_number.len() {
            self.by_number.resize(index + 1, 0);
        }
        self.by_number[index] = id.0;
        self.insert_slot(id.0, n);
        self.count += 1;
    }

    /// The number of `id`.
    pub(super) fn get(&self, id: RequestId) -> Option<u32> {
        let mask = self.table.len().checked_sub(1)?;
        let mut slot = hash(id.0) & mask;
        loop {
            match self.table[slot] {
                EMPTY_SLOT => return None,
                n if self.by_number[n as usize] == id.0 => return Some(n),
                _ => slot = (slot + 1) & mask,
            }
        }
    }

    fn insert_slot(&mut self, id: u128, n: u32) {
        let mask = self.table.len() - 1;
        let mut slot = hash(id) & mask;
        while self.table[slot] != EMPTY_SLOT {
            slot = (slot + 1) & mask;
        }
        self.table[slot] = n;
    }

    fn grow(&mut self) {
        let old = std::mem::take(&mut self.table);
        self.table = vec![EMPTY_SLOT; (old.len() * 2).max(1_024)];
        for n in old.into_iter().filter(|n| *n != EMPTY_SLOT) {
            self.insert_slot(self.by_number[n as usize], n);
        }
    }
}

/// Ids are random, but perhaps not in all bits, so they are mixed (Fibonacci hashing, Knuth, volume 3, 6.4).
fn hash(id: u128) -> usize {
    let folded = (id as u64) ^ ((id >> 64) as u64);
    (folded.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize
}

/// A uniform sample of the offered items (Vitter's algorithm R, with a fixed seed).
#[derive(Debug, Default)]
pub struct Reservoir {
    items: Vec<(u64, RequestId)>,
    offered: u64,
    rng_state: u64,
}

impl Reservoir {
    /// Offers a request, as its number and id, to the sample.
    pub fn offer(&mut self, item: (u64, RequestId)) {
        self.offered += 1;
        if self.items.len() < SAMPLE_SIZE {
            self.items.push(item);
            return;
        }
        // A linear congruential generator; the multiplication below scales its state to `0..offered`.
        self.rng_state = self
            .rng_state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let slot = (u128::from(self.rng_state) * u128::from(self.offered)) >> 64;
        // The item is kept with probability `SAMPLE_SIZE / offered`.
        if let Some(old) = self.items.get_mut(slot as usize) {
            *old = item;
        }
    }

    /// The sampled items, sorted by request number.
    pub fn sorted(&self) -> Vec<(u64, RequestId)> {
        let mut sorted = self.items.clone();
        sorted.sort_unstable();
        sorted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every id is found with its number, also if many bits are equal, and no other id is.
    #[test]
    fn inserted_ids_map_to_their_numbers() {
        for shift in [0, 20, 96] {
            let mut ids = Ids::default();
            assert_eq!(ids.get(RequestId(1)), None);
            for n in 0..5_000_u32 {
                ids.insert(RequestId(u128::from(n + 1) << shift), n);
            }
            assert!((0..5_000).all(|n| ids.get(RequestId(u128::from(n + 1) << shift)) == Some(n)));
            assert_eq!(ids.get(RequestId(5_001 << shift)), None);
        }
    }

    /// The sample has a fixed size, no duplicates, and items from all parts of the input.
    #[test]
    fn a_sample_is_bounded_and_spread() {
        let mut sample = Reservoir::default();
        for n in 0..100_000 {
            sample.offer((n, RequestId(u128::from(n))));
        }
        let items = sample.sorted();
        assert_eq!(items.len(), SAMPLE_SIZE);
        assert!(items.windows(2).all(|pair| pair[0].0 < pair[1].0));
        assert!((0..4).all(|part| items.iter().any(|(n, _)| n / 25_000 == part)));
    }
}
