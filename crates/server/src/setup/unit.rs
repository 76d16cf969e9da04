//! The systemd unit. One that is installed stays; else the embedded one is written, with a program that it can run.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use super::layout::{self, CONFIG, Layout, STATE};
use crate::config::Config;

const TEXT: &str = include_str!("torc.service");
/// As the text names it.
const PACKAGED_PROGRAM: &str = "/usr/bin/torc";
const COPIED_PROGRAM: &str = "/usr/local/bin/torc";
/// A new unit goes into the first.
const UNITS: [&str; 4] = [
    "/etc/systemd/system/torc.service",
    "/usr/local/lib/systemd/system/torc.service",
    "/usr/lib/systemd/system/torc.service",
    "/lib/systemd/system/torc.service",
];
const DROP_IN: &str = "/etc/systemd/system/torc.service.d/data-directory.conf";
const BACKUP_DROP_IN: &str = "/etc/systemd/system/torc.service.d/backup-folder.conf";
/// What `ProtectHome`, `PrivateTmp` and `PrivateDevices` hide from the node.
const HIDDEN: [&str; 6] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev"];

/// The files to write: path, content and mode.
pub struct Unit(Vec<(PathBuf, Vec<u8>, u32)>);

impl Unit {
    /// # Errors
    /// The unit could not reach the data directory or the folder of backups, or has no program to run.
    pub fn plan(layout: &Layout, config: &Config, backup_folder: Option<&Path>) -> anyhow::Result<Self> {
        let mut files = Vec::new();
        if let Some(folder) = backup_folder {
            ensure!(
                !is_hidden(layout, folder),
                "the unit hides {} from the node; choose a --backup-to outside of {}",
                folder.display(),
                HIDDEN.join(", ")
            );
            // With the hyphen, and without `RequiresMountsFor`, the node also starts while the folder is away.
            let text = format!(
                "# `torc setup --backup-to` writes this file.\n[Service]\nReadWritePaths={}\n\n[Unit]\n\
                 After=remote-fs.target\n",
                word(Path::new(&format!("-{}", folder.display())))?
            );
            let drop_in = layout.path(BACKUP_DROP_IN);
            if fs::read_to_string(&drop_in).ok().as_ref() != Some(&text) {
                files.push((drop_in, text.into_bytes(), 0o644));
            }
        }
        if !config.dir.starts_with(layout.path(STATE)) {
            let (dir, drop_in) = (config.dir.display(), layout.path(DROP_IN));
            ensure!(
                !is_hidden(layout, &config.dir),
                "the unit hides {dir} from the node; choose a --dir outside of {}",
                HIDDEN.join(", ")
            );
            let text = format!(
                "[Service]\nReadWritePaths={0}\n\n[Unit]\nRequiresMountsFor={0}\n",
                word(&config.dir)?
            );
            match fs::read_to_string(&drop_in) {
                Ok(held) => ensure!(
                    held.contains(&dir.to_string()),
                    "{} exists, and does not name {dir}; correct or delete it",
                    drop_in.display()
                ),
                Err(_) => files.push((drop_in, text.into_bytes(), 0o644)),
            }
        }
        // A masked unit is a link, and counts.
        if !UNITS.iter().any(|unit| layout.path(unit).symlink_metadata().is_ok()) {
            let mut program = std::env::current_exe().context("cannot find this program's file")?;
            if !unit_can_run(&program) {
                let own = fs::read(&program).with_context(|| format!("cannot read {}", program.display()))?;
                let copy = layout.path(COPIED_PROGRAM);
                match fs::read(&copy) {
                    Ok(held) => ensure!(
                        held == own,
                        "the unit can't run {}, and {} is another build; run that one's setup, or delete it",
                        program.display(),
                        copy.display()
                    ),
                    Err(_) => files.push((copy.clone(), own, 0o755)),
                }
                program = copy;
            }
            let text = TEXT.replace(
                &format!("ExecStart={PACKAGED_PROGRAM} serve --config {CONFIG}"),
                &format!(
                    "ExecStart={} serve --config {}",
                    word(&program)?,
                    word(&layout.config())?
                ),
            );
            files.push((layout.path(UNITS[0]), text.into_bytes(), 0o644));
        }
        Ok(Self(files))
    }

    /// True if it has nothing to write.
    pub fn is_in_place(&self) -> bool {
        self.0.is_empty()
    }

    /// # Errors
    /// The file system's.
    pub fn write(&self, made: &mut Vec<String>, changed: &mut Vec<String>) -> anyhow::Result<()> {
        for (path, content, mode) in &self.0 {
            if path.ends_with(BACKUP_DROP_IN.trim_start_matches('/')) && path.exists() {
                layout::replace(path, content, changed)?;
            } else {
                layout::create(path, content, *mode, made)?;
            }
        }
        Ok(())
    }
}

/// True if no folder above a file keeps the node from it.
pub fn can_reach(layout: &Layout, file: &Path) -> bool {
    !is_hidden(layout, file) && (!layout.is_of_this_machine() || file.ancestors().skip(1).all(is_open))
}

fn is_hidden(layout: &Layout, path: &Path) -> bool {
    HIDDEN.iter().any(|hidden| path.starts_with(layout.path(hidden)))
}

/// True if everybody may enter the folder, or run the program.
fn is_open(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().mode() & 0o001 != 0)
}

/// The program that runs the node where systemd does not: one that the node's account may run.
pub fn program(layout: &Layout) -> PathBuf {
    let (own, copy) = (
        std::env::current_exe().unwrap_or_else(|_| "torc".into()),
        layout.path(COPIED_PROGRAM),
    );
    if !unit_can_run(&own) && copy.exists() {
        copy
    } else {
        own
    }
}

fn unit_can_run(program: &Path) -> bool {
    !HIDDEN.iter().any(|hidden| program.starts_with(hidden))
        && program.ancestors().all(is_open)
        && word(program).is_ok()
}

/// A path as one word of a unit file.
fn word(path: &Path) -> anyhow::Result<String> {
    let is_special = |c: char| c.is_control() || "\"'\\%$".contains(c);
    let text = path.to_str().filter(|text| !text.contains(is_special));
    let text = text.with_context(|| {
        format!(
            "a unit can't name {}; choose a path without quotes, \\, % and $",
            path.display()
        )
    })?;
    Ok(if text.contains(' ') {
        format!("\"{text}\"")
    } else {
        text.to_owned()
    })
}
