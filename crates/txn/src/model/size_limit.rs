//! A bucket's size limit, and the policy by which keys are evicted above it.

/// A bucket's size limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// 0 for no limit.
    pub bytes_max: u64,
    pub eviction: Eviction,
}

/// How much a bucket, a table or a part of one holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    pub keys: u64,
    /// Of keys and values, before compression.
    pub bytes: u64,
}

impl Stored {
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            keys: self.keys.saturating_add(other.keys),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self {
            keys: self.keys.saturating_sub(other.keys),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }

    #[must_use]
    pub fn times(self, factor: f64) -> Self {
        let [keys, bytes] = [self.keys, self.bytes].map(|number| (number as f64 * factor).round() as u64);
        Self { keys, bytes }
    }
}

/// Which keys are evicted: Redis's `maxmemory-policy`. The discriminants are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Eviction {
    /// No key is evicted, and operations that add data are refused.
    #[default]
    Never = 0,
    AllKeysLru = 1,
    AllKeysLfu = 2,
    AllKeysRandom = 3,
    VolatileLru = 4,
    VolatileLfu = 5,
    VolatileRandom = 6,
    VolatileTtl = 7,
}

impl Eviction {
    /// All policies, indexed by their discriminants.
    pub const ALL: [Self; 8] = [
        Self::Never,
        Self::AllKeysLru,
        Self::AllKeysLfu,
        Self::AllKeysRandom,
        Self::VolatileLru,
        Self::VolatileLfu,
        Self::VolatileRandom,
        Self::VolatileTtl,
    ];
    /// Their names in Redis, in the same order.
    pub const NAMES: [&str; 8] = [
        "noeviction",
        "allkeys-lru",
        "allkeys-lfu",
        "allkeys-random",
        "volatile-lru",
        "volatile-lfu",
        "volatile-random",
        "volatile-ttl",
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.name() == name)
    }

    /// True if only keys with a ttl may be evicted.
    pub(crate) fn is_volatile(self) -> bool {
        matches!(
            self,
            Self::VolatileLru | Self::VolatileLfu | Self::VolatileRandom | Self::VolatileTtl
        )
    }
}
