//! The commands on keys: `get`, `put`, `delete`, `list`, `watch`, `inspect` and `lock`.

mod collection;
pub(crate) mod delete;
pub(crate) mod get;
pub(crate) mod inspect;
pub(crate) mod list;
pub(crate) mod lock;
pub(crate) mod put;
pub(crate) mod watch;
