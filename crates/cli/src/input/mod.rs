//! The input of `put`, `import` and `load`: opening a file or standard input, unpacking, decoding and sorting it.

pub(crate) mod gzip;
pub(crate) mod json;
pub(crate) mod rereadable;
pub(crate) mod slot_order;
pub(crate) mod text;

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::path::Path;

use crate::failure::Failure;
use crate::terminal::note;

/// Opens a file, and returns it with its name for messages. No path, or `-`, is standard input.
pub(crate) fn open(path: Option<&Path>) -> Result<(String, File), Failure> {
    let (name, file) = match path.filter(|path| *path != Path::new("-")) {
        Some(path) => (path.display().to_string(), File::open(path)),
        None => (
            "standard input".into(),
            io::stdin().as_fd().try_clone_to_owned().map(File::from),
        ),
    };
    let file = file.map_err(|error| unreadable(&name, &error))?;
    if file.is_terminal() {
        note(&format!("torc: reading {name}; Ctrl-D ends it"));
    }
    Ok((name, file))
}

/// The failure for a file that can't be read.
pub(crate) fn unreadable(what: &str, error: &io::Error) -> Failure {
    Failure::local("unreadable", format!("cannot read {what}: {error}"))
}
