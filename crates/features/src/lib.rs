//! A crate without code, which makes `cargo test -p CRATE` share the build of plain `cargo test`.
//!
//! Cargo resolves features for the chosen packages alone, and compiles all that lies above a library again if its
//! features differ. This crate depends on the libraries that turn such features on, and the tests of every other crate
//! depend on it. It is no part of `torc`. `cargo xtask ci shared-builds` names any library that is missing here.
