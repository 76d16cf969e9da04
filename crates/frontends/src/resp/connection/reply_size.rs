//! The estimated size of pending replies: that of the longest recent reply on the connection. A client that asks for
//! many long values at once must not have all of them in memory before the first is sent.

/// The estimate before any reply: half of the longest value, so that 32 such replies fill the connection's memory
/// limit.
const BYTES_AT_FIRST: usize = 512 << 10;
/// Each shorter reply lowers the estimate by this fraction. After a hundred short replies, the estimate is their
/// length.
const FORGOTTEN_PART: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(super) struct ReplySize {
    bytes: usize,
}

impl Default for ReplySize {
    fn default() -> Self {
        Self { bytes: BYTES_AT_FIRST }
    }
}

impl ReplySize {
    /// Expects nothing until a reply has come.
    pub(crate) const NOTHING: Self = Self { bytes: 0 };

    /// The length to expect.
    pub(crate) fn bytes(self) -> usize {
        self.bytes
    }

    /// Updates the estimate with a reply's length.
    pub(crate) fn record(&mut self, bytes: usize) {
        self.bytes = bytes.max(self.bytes - self.bytes.div_ceil(FORGOTTEN_PART));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reply_counts_at_once_and_is_forgotten_over_a_hundred_short_ones() {
        let mut size = ReplySize::default();
        for _ in 0..200 {
            size.record(5);
        }
        assert_eq!(size.bytes(), 5);
        size.record(1 << 20);
        assert_eq!(size.bytes(), 1 << 20);
        size.record(5);
        assert_eq!(size.bytes(), 15 << 16);
        for _ in 0..100 {
            size.record(5);
        }
        assert!(size.bytes() < 4 << 10, "{}", size.bytes());
    }
}
