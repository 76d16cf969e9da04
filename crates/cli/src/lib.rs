//! The command line: every `torc` command but `serve` and `rollout`. Most talk to a running cluster over HTTP, through
//! a `Session`; `torc dev` and `torc setup` start nodes. The binary's `main.rs` parses the arguments.

#![warn(unreachable_pub)]

mod backup;
#[cfg(target_os = "linux")]
pub mod bench;
mod bucket;
mod client;
mod cluster;
pub mod command;
mod console;
pub mod dev;
pub mod doctor;
mod etcd_copy;
mod export_import;
mod failure;
mod flags;
mod following;
pub mod help;
mod input;
mod keys;
mod load;
mod node;
mod security;
mod session;
pub mod setup;
mod terminal;
mod top;

pub use security::token;
pub use session::global_args::GlobalArgs;
pub use terminal::print_line;
