//! The systemd unit that `torc setup` installs. An installed unit stays; else the embedded one is written, with the
//! path of a `torc` binary that the unit can run. A machine's second and later nodes use a template unit: the same
//! text, with the node's number in its names.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use torc_host::config::Config;

use super::layout::{self, CONFIG, Layout, STATE, resolved};

const TEXT: &str = include_str!("torc.service");
/// The program's path in the embedded unit.
const PACKAGED_PROGRAM: &str = "/usr/bin/torc";
const COPIED_PROGRAM: &str = "/usr/local/bin/torc";
/// The folders in which an installed unit is looked for. A new unit goes into the first.
const FOLDERS: [&str; 4] = [
    "/etc/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const UNIT: &str = "torc.service";
const TEMPLATE: &str = "torc@.service";
const DROP_IN: &str = "data-directory.conf";
const BACKUP_DROP_IN: &str = "backup-folder.conf";
/// What `ProtectHome`, `PrivateTmp` and `PrivateDevices` hide from the node.
const HIDDEN: [&str; 6] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev"];

/// The files to write: path, content and mode.
pub(crate) struct Unit(Vec<(PathBuf, Vec<u8>, u32)>);

impl Unit {
    /// # Errors
    /// The unit could not reach the data directory or the folder of backups, or has no program to run.
    pub(crate) fn plan(layout: &Layout, config: &Config, backup_folder: Option<&Path>) -> anyhow::Result<Self> {
        let mut files = Vec::new();
        let drop_ins = layout.path(FOLDERS[0]).join(format!("{}.service.d", layout.service()));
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
            let drop_in = drop_ins.join(BACKUP_DROP_IN);
            if fs::read_to_string(&drop_in).ok().as_ref() != Some(&text) {
                files.push((drop_in, text.into_bytes(), 0o644));
            }
        }
        let dir = config.dir.display();
        let is_in_state = resolved(&config.dir).starts_with(resolved(&layout.state()));
        ensure!(
            !is_hidden(layout, &config.dir) || is_customised(layout),
            "the unit hides {dir} from the node; choose a --dir outside of {}",
            HIDDEN.join(", ")
        );
        if !is_in_state {
            let drop_in = drop_ins.join(DROP_IN);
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
        let name = if layout.is_first() { UNIT } else { TEMPLATE };
        if installed(layout, name).is_none() {
            // An upgrade of the first node's program must reach the others too.
            let program = match installed(layout, UNIT).and_then(|unit| program_of(&unit)) {
                Some(program) => program,
                None => word(&runnable_program(layout, &mut files)?)?,
            };
            let text = unit_text(layout, &program)?;
            files.push((layout.path(FOLDERS[0]).join(name), text.into_bytes(), 0o644));
        }
        Ok(Self(files))
    }

    /// True if it has nothing to write.
    pub(crate) fn is_in_place(&self) -> bool {
        self.0.is_empty()
    }

    /// # Errors
    /// A file can't be written.
    pub(crate) fn write(&self, made: &mut Vec<String>, changed: &mut Vec<String>) -> anyhow::Result<()> {
        for (path, content, mode) in &self.0 {
            // The further nodes of a machine have their template in common.
            let is_made = made.contains(&path.display().to_string());
            if path.ends_with(BACKUP_DROP_IN) && path.exists() {
                layout::replace(path, content, changed)?;
            } else if !is_made {
                layout::create(path, content, *mode, made)?;
            }
        }
        Ok(())
    }
}

/// The path of the installed unit of this name. A masked unit is a link, and counts as installed.
fn installed(layout: &Layout, name: &str) -> Option<PathBuf> {
    let mut units = FOLDERS.iter().map(|folder| layout.path(folder).join(name));
    units.find(|unit| unit.symlink_metadata().is_ok())
}

/// What a unit runs, in its own spelling.
fn program_of(unit: &Path) -> Option<String> {
    let text = fs::read_to_string(unit).ok()?;
    let command = text.lines().find_map(|line| line.strip_prefix("ExecStart="))?;
    Some(command.split_once(" serve ")?.0.to_owned())
}

/// This program, or else a copy that the unit can run. One that is missing is added to `files`.
fn runnable_program(layout: &Layout, files: &mut Vec<(PathBuf, Vec<u8>, u32)>) -> anyhow::Result<PathBuf> {
    let program = std::env::current_exe().context("cannot find this program's file")?;
    if unit_can_run(&program) {
        return Ok(program);
    }
    let own = fs::read(&program).with_context(|| format!("cannot read {}", program.display()))?;
    let copy = layout.path(COPIED_PROGRAM);
    match fs::read(&copy) {
        Ok(held) => ensure!(
            held == own,
            "the unit can't run {}, and {} is another build; run that one's setup, or delete it",
            program.display(),
            copy.display()
        ),
        // The first node's setup copies the program for all nodes.
        Err(_) if !layout.is_first() && installed(layout, UNIT).is_none() => {}
        Err(_) => files.push((copy.clone(), own, 0o755)),
    }
    Ok(copy)
}

fn unit_text(layout: &Layout, program: &str) -> anyhow::Result<String> {
    let mut text = TEXT.to_owned();
    let mut config = word(&layout.path(CONFIG))?;
    if !layout.is_first() {
        let stem_end = config.rfind(".toml").unwrap_or(config.len());
        config.insert_str(stem_end, "-%i");
        text = text
            .replace("key-value store\n", "key-value store (node %i)\n")
            .replace("StateDirectory=torc", "StateDirectory=torc-%i")
            .replace(STATE, &format!("{STATE}-%i"))
            .replace("systemctl edit torc", "systemctl edit torc@");
    }
    Ok(text.replace(
        &format!("ExecStart={PACKAGED_PROGRAM} serve --config {CONFIG}"),
        &format!("ExecStart={program} serve --config {config}"),
    ))
}

/// True if no folder above a file keeps the node from it.
pub(crate) fn can_reach(layout: &Layout, file: &Path) -> bool {
    !is_hidden(layout, file) && (!layout.is_of_this_machine() || file.ancestors().skip(1).all(is_open))
}

/// True if the unit hides a path, or a place to which a link on the way leads.
pub(crate) fn is_hidden(layout: &Layout, path: &Path) -> bool {
    let hidden = HIDDEN.map(|hidden| resolved(&layout.path(hidden)));
    let mut places = path.ancestors().map(resolved);
    places.any(|place| hidden.iter().any(|hidden| place.starts_with(hidden)))
}

/// True if a drop-in of the operator's widens what the node may reach, so that the embedded unit does not tell.
pub(crate) fn is_customised(layout: &Layout) -> bool {
    let template = if layout.is_first() { UNIT } else { TEMPLATE };
    let folders = [format!("{template}.d"), format!("{}.service.d", layout.service())];
    let listings = folders.map(|folder| layout.path(FOLDERS[0]).join(folder).read_dir());
    let drop_ins = listings.into_iter().flatten().flatten().flatten();
    drop_ins
        .map(|drop_in| drop_in.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "conf"))
        .filter_map(|path| fs::read_to_string(path).ok())
        .any(|text| text.lines().any(relaxes))
}

/// True if this line of a drop-in gives the node more than the embedded unit does.
fn relaxes(line: &str) -> bool {
    let Some((key, value)) = line.split_once('=') else {
        return false;
    };
    let value = value.trim();
    let is_off = ["no", "n", "false", "f", "off", "0"]
        .iter()
        .any(|off| value.eq_ignore_ascii_case(off));
    match key.trim() {
        "ProtectHome" => is_off || value == "read-only",
        "PrivateTmp" | "PrivateDevices" => is_off,
        "User" => value != super::account::NAME,
        "BindPaths"
        | "BindReadOnlyPaths"
        | "SupplementaryGroups"
        | "AmbientCapabilities"
        | "LoadCredential"
        | "LoadCredentialEncrypted" => !value.is_empty(),
        _ => false,
    }
}

/// True if everybody may enter the folder, or run the program.
fn is_open(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().mode() & 0o001 != 0)
}

/// The program that runs the node where systemd does not: one that the node's account may run.
pub(crate) fn program(layout: &Layout) -> PathBuf {
    let own = std::env::current_exe().unwrap_or_else(|_| "torc".into());
    let copy = layout.path(COPIED_PROGRAM);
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

#[cfg(test)]
mod tests {
    use super::relaxes;

    #[test]
    fn only_settings_that_give_the_node_more_relax_the_unit() {
        for line in [
            "ProtectHome = read-only",
            "PrivateTmp=no",
            "User=ana",
            "BindPaths=/srv/a",
        ] {
            assert!(relaxes(line), "{line}");
        }
        for line in [
            "BindsTo=a.mount",
            "ProtectHome=yes",
            "User=torc",
            "BindPaths=",
            "#User=ana",
        ] {
            assert!(!relaxes(line), "{line}");
        }
    }
}
