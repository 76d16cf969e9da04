//! The commands that drive a [follower](torc_txn::follow): `torc load --from torc://…`, `torc bucket switch` and `torc
//! bucket convert`.

pub(crate) mod conversion;
mod http_link;
mod source;
pub(crate) mod standby;

pub(crate) use source::is_named;
