//! A set of acknowledged writes, at one bit each.

/// A bit set in 64-bit words. Bit `i` stands for the write with index `i`, in the order of acknowledgement.
#[derive(Clone, Debug, Default)]
pub(super) struct Writes(Vec<u64>);

impl Writes {
    pub(super) fn insert(&mut self, write: u32) {
        let word_index = write as usize / 64;
        self.0.resize(self.0.len().max(word_index + 1), 0);
        self.0[word_index] |= 1 << (write % 64);
    }

    pub(super) fn count(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(super) fn newest_first(&self) -> impl DoubleEndedIterator<Item = u32> {
        let words = self.0.iter().enumerate().filter(|(_, word)| **word != 0);
        let writes = words.flat_map(|(index, word)| {
            (0..64)
                .filter(move |bit| (word >> bit) & 1 == 1)
                .map(move |bit| index as u32 * 64 + bit)
        });
        writes.rev()
    }

    pub(super) fn add_all(&mut self, other: &Self) {
        other.newest_first().for_each(|write| self.insert(write));
    }

    pub(super) fn remove_all(&mut self, other: &Self) {
        for (word, other_word) in self.0.iter_mut().zip(&other.0) {
            *word &= !other_word;
        }
    }

    pub(super) fn keep_common(&mut self, other: &Self) {
        self.0.truncate(other.0.len());
        for (word, other_word) in self.0.iter_mut().zip(&other.0) {
            *word &= other_word;
        }
    }
}

impl FromIterator<u32> for Writes {
    fn from_iter<I: IntoIterator<Item = u32>>(writes: I) -> Self {
        let mut all = Self::default();
        writes.into_iter().for_each(|write| all.insert(write));
        all
    }
}
