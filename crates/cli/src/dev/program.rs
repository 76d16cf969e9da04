//! The file of the running program, from which `torc dev` starts its nodes.

use std::path::PathBuf;

use anyhow::Context;

/// An absolute path, or a bare name that is looked up in `PATH`.
pub(crate) fn path() -> anyhow::Result<PathBuf> {
    // Linux knows the file only through /proc.
    let found = std::env::current_exe().or_else(|error| as_started().ok_or(error));
    found.context("cannot find this program's file")
}

fn as_started() -> Option<PathBuf> {
    let name = PathBuf::from(std::env::args_os().next()?);
    match name.components().count() {
        1 => Some(name),
        _ => name.canonicalize().ok(),
    }
}
