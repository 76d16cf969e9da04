//! Model.

pub(crate) mod answers;
pub mod codec;
pub(crate) mod copy_progress;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod feed;
pub(crate) mod head;
pub(crate) mod job;
pub mod limits;
pub mod names;
pub(crate) mod page;
pub(crate) mod root;
pub mod slots;
pub(crate) mod step;
