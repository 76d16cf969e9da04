//! A run's randomness: one seed, split into independent streams, so that what one part of the world draws does not
//! shift what another gets.

use torc_core::base::random::Random;

/// One stream of random numbers.
#[derive(Clone, Debug)]
pub(crate) struct Rng(Random);

impl Rng {
    /// Stream number `stream` of a seed.
    #[must_use]
    pub(crate) fn new(seed: u64, stream: u64) -> Self {
        let mut rng = Self(Random::new(seed ^ stream.wrapping_mul(0xd1b5_4a32_d192_ed03)));
        rng.draw();
        rng
    }

    /// 64 random bits.
    pub(crate) fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number in `0..bound`; 0 for a bound of 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    /// An index in `0..count`.
    pub(crate) fn index(&mut self, count: usize) -> usize {
        self.below(count as u64) as usize
    }

    /// A number in `low..=high`.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// True this many times in a hundred.
    pub(crate) fn percent(&mut self, parts: u64) -> bool {
        self.below(100) < parts
    }

    /// True this many times in a thousand.
    pub(crate) fn per_mille(&mut self, parts: u64) -> bool {
        self.below(1_000) < parts
    }

    /// A random element of a slice.
    pub(crate) fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())]
    }

    /// A number in `low..=high`, where each order of magnitude is about as likely as the next.
    pub(crate) fn log_between(&mut self, low: u64, high: u64) -> u64 {
        let mut top = high;
        while top / 4 > low && self.percent(60) {
            top /= 4;
        }
        self.between(low, top)
    }
}
