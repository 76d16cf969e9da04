//! A Lua 5.1 interpreter for the scripts of Redis 7.0. `docs/guide/scripts.md` describes what users see; decision 0018
//! explains why Torc has its own.
//!
//! `syntax` reads a script into a tree, `vm` runs the tree, and `library` has the functions that a script can call. A
//! script has a stack of its own, so it can be suspended anywhere: for a command, or because `metering` finds that it
//! has used up a slice of work. Scripts share only what can't change: syntax trees and frozen tables.

#![warn(unreachable_pub)]
mod cache;
mod library;
mod limits;
mod metering;
mod number;
mod replies;
mod script;
mod syntax;
mod task;
mod vm;

pub use script::{Lua, is_guarded};
