//! What the node needs of the operating system: clocks, randomness, signals, memory tuning, systemd, and queues
//! between threads.

pub mod allocator;
pub mod clock;
#[cfg(target_os = "linux")]
pub mod huge_pages;
pub mod process;
pub mod queues;
pub mod random;
pub mod signals;
pub mod systemd;
