//! What is counted.

/// The counts of one operation, at one server or at several together.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Figures {
    pub instructions: f64,
    /// Reads and writes of data that miss the last cache.
    pub data_misses: f64,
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
    pub fn values(&self) -> [f64; Self::NAMES.len()] {
        [
            self.instructions,
            self.data_misses,
            self.allocations,
            self.logged_bytes,
            self.messages,
            self.peer_bytes,
            self.commits,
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
