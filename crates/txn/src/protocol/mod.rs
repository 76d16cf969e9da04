//! The messages between [coordinator tasks](crate::coordinator) and [group leaders](crate::participant) in a split
//! bucket. They are encoded with postcard, so the order of fields and variants is part of the format.

pub(crate) mod blocking;
pub(crate) mod checkpoints;
pub(crate) mod effects;
pub(crate) mod fork;
pub(crate) mod grant;
pub(crate) mod locks;
pub(crate) mod requests;
pub(crate) mod split;
