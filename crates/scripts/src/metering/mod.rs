//! What keeps a script within its bounds: counting its work and memory, and freeing that memory in small portions,
//! between which the script can pause.

pub(crate) mod heap;
pub(crate) mod meter;
