//! What is counted.

use serde::Serialize;

/// The counts of one operation, at one server or at several together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Figures {
    pub instructions: f64,
    /// Reads and writes of data that miss the last cache. `None` unless caches were simulated.
    pub data_misses: Option<f64>,
    pub allocations: f64,
    pub logged_bytes: f64,
    /// What the node has sent to its peers.
    pub messages: f64,
    pub peer_bytes: f64,
    /// Commits of available buckets.
    pub commits: f64,
}

impl Figures {
    pub const NAMES: [&str; 7] = [
        "instructions",
        "data misses",
        "allocations",
        "bytes logged",
        "messages",
        "peer bytes",
        "commits",
    ];

    /// In the order of [`Self::NAMES`].
    pub fn values(&self) -> [Option<f64>; Self::NAMES.len()] {
        [
            Some(self.instructions),
            self.data_misses,
            Some(self.allocations),
            Some(self.logged_bytes),
            Some(self.messages),
            Some(self.peer_bytes),
            Some(self.commits),
        ]
    }

    pub fn sum(all: &[Self]) -> Self {
        Self {
            instructions: all.iter().map(|figures| figures.instructions).sum(),
            data_misses: all.iter().map(|figures| figures.data_misses).sum(),
            allocations: all.iter().map(|figures| figures.allocations).sum(),
            logged_bytes: all.iter().map(|figures| figures.logged_bytes).sum(),
            messages: all.iter().map(|figures| figures.messages).sum(),
            peer_bytes: all.iter().map(|figures| figures.peer_bytes).sum(),
            commits: all.iter().map(|figures| figures.commits).sum(),
        }
    }
}
