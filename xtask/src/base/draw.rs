//! Seeded random numbers for loads and faults.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

/// A generator with a fixed algorithm, so that a seed draws the same faults and keys again.
#[derive(Debug, Clone)]
pub struct Draw(Xoshiro256PlusPlus);

impl Draw {
    /// A generator for a seed. Each `stream` gives other numbers.
    pub fn new(seed: u64, stream: u64) -> Self {
        let offset: u64 = Xoshiro256PlusPlus::seed_from_u64(stream).random();
        Self(Xoshiro256PlusPlus::seed_from_u64(seed ^ offset))
    }

    /// A random element; `all` must not be empty.
    pub fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.random_range(..all.len())]
    }

    /// A random number below `bound`, or 0 if that is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.random_range(..bound.max(1))
    }
}
