//! Random seeds from the operating system.

/// A new random number at each call, for ids and for seeding generators. If the system has no randomness, it is made of
/// the process id and the time.
pub fn seed() -> u64 {
    let mut bytes = [0_u8; 8];
    getrandom::fill(&mut bytes).map_or_else(
        |_| {
            u64::from(std::process::id())
                ^ std::time::SystemTime::UNIX_EPOCH
                    .elapsed()
                    .map_or(0, |since| since.as_nanos() as u64)
        },
        |_| u64::from_le_bytes(bytes),
    )
}
