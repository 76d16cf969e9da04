//! Tunes the allocator of a small node, which has no margin for memory that is resident but unused.

use std::ffi::{c_int, c_long};

/// A node whose setting `memory_max` is below this counts as small.
const MEMORY_BYTES_MIN: u64 = 1 << 30;
/// `mi_option_purge_delay` in `mimalloc.h`, which keeps its numbers across releases. The Rust bindings lack it.
const PURGE_DELAY: c_int = 15;
/// How long freed memory stays resident. With the default of a second, long replies leave more freed memory behind than
/// the clients' whole budget.
const PURGE_DELAY_MS: c_long = 10;

// SAFETY: this is the signature in `mimalloc.h`. The function checks the option's number, and stores one word.
#[allow(unsafe_code)]
unsafe extern "C" {
    safe fn mi_option_set_default(option: c_int, value: c_long);
}

pub fn tune(memory_max: u64) {
    if memory_max < MEMORY_BYTES_MIN {
        mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS);
        #[cfg(target_os = "linux")]
        super::huge_pages::avoid();
    }
}
