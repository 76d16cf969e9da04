//! Migration from Torc 0.1.0: recognises its data directory, and builds the command that converts it.

use std::path::Path;

use super::Config;
use super::problem::Problem;
use crate::escaping::shell_word;

/// True if the directory must be converted before a node can use it.
pub fn needs_migration(dir: &Path) -> bool {
    torc_store::format_of(dir) == Some(1)
}

/// The command line for a node with this configuration file, and with this directory in place of the file's.
pub fn migration_command(file: Option<&Path>, dir: Option<&Path>) -> String {
    let mut command = "torc-migrate".to_owned();
    for (flag, path) in [("--config", file), ("--dir", dir)] {
        if let Some(path) = path {
            command += &format!(" {flag} {}", shell_word(&path.to_string_lossy()));
        }
    }
    command
}

impl Config {
    /// Why a node that was started with this file and this `--dir` can't use its directory yet.
    pub fn migration_problem(&self, file: Option<&Path>, dir_flag: Option<&Path>) -> Option<Problem> {
        if !needs_migration(&self.dir) {
            return None;
        }
        let is_of_file = file.is_some() && dir_flag.is_none() && std::env::var_os("TORC_DIR").is_none();
        let command = migration_command(file, (!is_of_file).then_some(&self.dir));
        let is_relative = self.dir.is_relative() || file.is_some_and(Path::is_relative);
        let here = if is_relative {
            std::env::current_dir().ok()
        } else {
            None
        };
        let place = here.map_or(String::new(), |here| format!(" in {}", here.display()));
        Some(Problem::new(
            format!("{} has format 1, of Torc 0.1.0", self.dir.display()),
            "it must be converted, and was left as it is",
            format!("stop all nodes of the cluster, and run `{command}`{place} (docs/operations/upgrades.md)"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_can_be_pasted_into_a_shell() {
        assert_eq!(
            migration_command(Some(Path::new("/etc/torc.toml")), Some(Path::new("Ann's $data"))),
            r"torc-migrate --config /etc/torc.toml --dir 'Ann'\''s $data'"
        );
    }
}
