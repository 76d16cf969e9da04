//! Finds the rate at which a pass over the data ends by its deadline. The size of the pass is not known: only the bytes
//! that it has read, and what share of it is done.

/// A pass that is late goes at most this many times as fast as one that is on time. It has no claim on the whole disk.
const HURRY_MAX: u64 = 2;

/// Estimates the rest of a pass from what its last thousandth took.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deadline {
    done_per_mille: Option<u16>,
    /// Read since `done_per_mille` changed.
    bytes: u64,
    bytes_per_mille: u64,
}

impl Deadline {
    /// Records that the pass has read `bytes` more, and that `done_per_mille` thousandths of it are now done.
    pub(crate) fn record(&mut self, bytes: u64, done_per_mille: u16) {
        self.bytes += bytes;
        let before = self.done_per_mille.replace(done_per_mille).unwrap_or(done_per_mille);
        if done_per_mille > before {
            self.bytes_per_mille = std::mem::take(&mut self.bytes) / u64::from(done_per_mille - before);
        }
    }

    /// The rate for a pass that may take `allowed_ms`, of which `elapsed_ms` are over.
    pub(crate) fn bytes_per_second(&self, elapsed_ms: u64, allowed_ms: u64) -> u64 {
        let left_per_mille = 1_000_u64.saturating_sub(self.done_per_mille.unwrap_or(0).into());
        let left_ms = allowed_ms.saturating_sub(elapsed_ms);
        let ms_per_mille = (left_ms / left_per_mille.max(1)).max(allowed_ms / 1_000 / HURRY_MAX);
        self.bytes_per_mille.max(self.bytes).saturating_mul(1_000) / ms_per_mille.max(1)
    }
}
