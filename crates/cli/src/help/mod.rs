//! Help beyond `--help`: man pages, shell completions, and suggestions for unknown commands.

pub mod manuals;
pub mod synonyms;
