//! What Torc 0.1.0 has written, and how it placed partitions. Nothing here may follow a change of the server.

mod config;
mod engine;
mod facts;
mod identity;
mod journal;
mod layout;
mod name;
mod ring;

pub use config::{Config, Member};
pub use engine::Engine;
pub use facts::Fact;
pub use identity::Identity;
pub use layout::Layout;
pub use name::Name;
pub use ring::preference_lists;

/// What is said of old data that can't be read whole.
pub fn damaged(what: impl std::fmt::Display) -> String {
    format!(
        "the old data are damaged ({what}): restore them from a copy; or convert the other nodes of the cluster, and \
         start this one with `torc serve --rebuild=always`"
    )
}
