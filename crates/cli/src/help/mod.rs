//! Help: the page of `torc --help`, man pages, shell completions, and suggestions for unknown commands.

pub mod manuals;
pub mod overview;
pub mod synonyms;
