//! What keeps a script within its bounds: counting its work and memory, and freeing that memory a slice at a time.

pub(crate) mod heap;
pub(crate) mod meter;
