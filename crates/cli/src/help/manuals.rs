//! Shell completions and man pages, made from the definition of the command line.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap::Command;
use clap_complete::Shell;

use crate::terminal::print_bytes;

/// Prints the script for a shell.
pub fn completions(shell: Shell, mut program: Command) -> ExitCode {
    // The generator would panic at a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, "torc", &mut script);
    print_bytes(&script);
    ExitCode::SUCCESS
}

/// Writes a page for each command into `dir`.
///
/// # Errors
/// It can't be written to.
pub fn manpages(dir: &Path, program: Command) -> anyhow::Result<ExitCode> {
    let program = program.version(env!("CARGO_PKG_VERSION"));
    let written = std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(program, dir));
    written.with_context(|| format!("cannot write to {}", dir.display()))?;
    Ok(ExitCode::SUCCESS)
}
