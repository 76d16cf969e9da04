//! The commands on keys: `get`, `put`, `delete`, `list`, `watch`, `inspect` and `lock`.

mod collection;
pub mod delete;
pub mod get;
pub mod inspect;
pub mod list;
pub mod lock;
pub mod put;
pub mod watch;
