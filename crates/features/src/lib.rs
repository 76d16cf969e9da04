//! A crate without code, which makes `cargo test -p CRATE` share the build of plain `cargo test`.
//!
//! Cargo resolves features for the chosen packages alone, and compiles all that lies above a library again if its
//! features differ. This crate depends on the libraries that turn such features on, and the tests of every other crate
//! depend on it. It is no part of `torc`. `cargo xtask ci shared-builds` names any library that is missing here.

// These imports only keep cargo from warning that the dependencies are unused.
use {
    base64 as _, bytes as _, clap as _, csv as _, getrandom as _, hashbrown as _, hdrhistogram as _, hyper as _,
    hyper_util as _, lsm_tree as _, lz4_flex as _, num_traits as _, object_store as _, postcard as _, prost as _,
    rand_distr as _, rcgen as _, rustix as _, schemars as _, serde_json as _, smallvec as _, tempfile as _, time as _,
    tokio as _, tokio_tungstenite as _, toml as _, toml_edit as _, tracing_subscriber as _, twox_hash as _, zstd as _,
};
