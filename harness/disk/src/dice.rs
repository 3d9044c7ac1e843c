//! The source of the random choices in a power loss.
//!
//! A run draws them from a seeded generator. The tests that compare this disk with real file systems enumerate every
//! choice instead.

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

pub(crate) trait Dice {
    /// A number from 0 to `count - 1`.
    fn below(&mut self, count: usize) -> usize;

    /// True with this probability, which is neither 0 nor 1.
    fn chance(&mut self, probability: f64) -> bool;
}

impl Dice for ChaCha8Rng {
    fn below(&mut self, count: usize) -> usize {
        self.random_range(0..count)
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.random_bool(probability)
    }
}
