//! The program's allocator: mimalloc, tuned for a small node, which has no margin for resident but unused memory.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::{c_int, c_long, c_void};

use mimalloc::MiMalloc;

/// A node whose setting `memory_max` is below this counts as small.
const MEMORY_BYTES_MIN: u64 = 1 << 30;
/// `mi_option_purge_delay` in `mimalloc.h`, which keeps its numbers across releases. The Rust bindings lack it.
const PURGE_DELAY: c_int = 15;
/// How long freed memory stays resident. With the default of a second, long replies leave more freed memory behind than
/// the clients' whole budget.
const PURGE_DELAY_MS: c_long = 10;

// SAFETY: these are the signatures in `mimalloc.h`. Both functions take any numbers.
unsafe extern "C" {
    safe fn mi_option_set_default(option: c_int, value: c_long);
    safe fn mi_malloc(size: usize) -> *mut c_void;
}

/// [`MiMalloc`] names an alignment in every call. Above 1 KiB, and whenever a page is used up, mimalloc then takes a
/// slow path and adds the alignment to the size, so that 8 KiB take 10. `alloc` here names none that all blocks have.
pub struct Allocator;

// SAFETY: every block of mimalloc is aligned to a word, and `mi_free` takes the blocks of all its functions.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= align_of::<usize>() {
            return mi_malloc(layout.size()).cast();
        }
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe { MiMalloc.realloc(block, layout, size) }
    }
}

pub fn tune(memory_max: u64) {
    if memory_max < MEMORY_BYTES_MIN {
        mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS);
        #[cfg(target_os = "linux")]
        super::huge_pages::avoid();
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    fn stays_aligned<T: Default>() -> bool {
        let mut items = Vec::new();
        (0..10_000).all(|_| {
            items.reserve_exact(1);
            items.push(T::default());
            black_box(items.as_ptr()).is_aligned()
        })
    }

    #[test]
    fn a_growing_block_keeps_the_alignment_of_its_type() {
        #[derive(Default)]
        #[repr(align(256))]
        struct Line(#[expect(dead_code, reason = "it gives the type a size")] u8);

        assert!(stays_aligned::<u64>() && stays_aligned::<u128>() && stays_aligned::<Line>());
    }
}
