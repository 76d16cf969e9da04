//! The program's allocator: mimalloc, tuned for a small node, which has no margin for resident but unused memory.

use std::ffi::c_long;

use mimalloc::MiMalloc;
use mimalloc::sys::{
    mi_option_allow_thp, mi_option_arena_purge_immediate_size, mi_option_arena_purge_mult, mi_option_purge_delay,
    mi_option_set_default, mi_option_t,
};

/// A node whose setting `memory_max` is below this counts as small.
const MEMORY_BYTES_MIN: u64 = 1 << 30;
/// How long freed memory stays resident. With the default of a second, long replies leave more freed memory behind than
/// the clients' whole budget.
const PURGE_DELAY_MS: c_long = 10;
/// Free ranges from this size on are given back at once: even within the delay, long replies leave tens of MiB behind.
/// The pages that hold many smaller blocks have at most 512 KiB, and are soon used again.
const PURGED_AT_ONCE_KIB: c_long = 513;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

pub fn tune(memory_max: u64) {
    // By default whole free pages stay resident for four times the delay.
    set_default(mi_option_arena_purge_mult, 1);
    // By default free memory stays resident until a whole huge page is free. With 1, huge pages are used, and split.
    set_default(mi_option_allow_thp, 1);
    if memory_max < MEMORY_BYTES_MIN {
        set_default(mi_option_purge_delay, PURGE_DELAY_MS);
        set_default(mi_option_arena_purge_immediate_size, PURGED_AT_ONCE_KIB);
        #[cfg(target_os = "linux")]
        super::huge_pages::avoid();
    }
}

/// Sets an option, unless the operator has set it with one of the variables `MIMALLOC_*`.
#[allow(unsafe_code)]
fn set_default(option: mi_option_t, value: c_long) {
    // SAFETY: the function takes any numbers.
    unsafe { mi_option_set_default(option, value) }
}
