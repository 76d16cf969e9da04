//! Where a node's files lie: on this machine, or below the directory of `--root`. A machine's first node has the
//! plain names. Each further one has its number in them, and is an instance of a template unit.

use std::fs::{self, Permissions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};

pub(crate) const CONFIG: &str = "/etc/torc/torc.toml";
pub(crate) const TOKEN: &str = "/etc/torc/token";
pub(crate) const PASSWORD: &str = "/etc/torc/password";
pub(crate) const ETCD_CLIENT_CA: &str = "/etc/torc/etcd-client-ca.pem";
/// The unit's `StateDirectory`.
pub(crate) const STATE: &str = "/var/lib/torc";

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    /// `None`: this machine.
    root: Option<PathBuf>,
    /// The node's number on its machine, from 1.
    number: u16,
}

impl Layout {
    /// # Errors
    /// Without `root`: this machine does not run Linux, or the process is not root.
    pub(crate) fn new(root: Option<&Path>) -> anyhow::Result<Self> {
        if root.is_none() {
            ensure!(
                cfg!(target_os = "linux"),
                "torc setup is for Linux; here, run `torc serve` or `torc dev`"
            );
            ensure!(
                rustix::process::geteuid().is_root(),
                "torc setup makes an account and writes to /etc: run it with sudo; `torc dev` needs no root"
            );
        }
        let root = root.map(std::path::absolute).transpose().context("--root")?;
        Ok(Self { root, number: 1 })
    }

    pub(crate) fn of_node(&self, number: u16) -> Self {
        Self { number, ..self.clone() }
    }

    pub(crate) fn number(&self) -> u16 {
        self.number
    }

    pub(crate) fn is_first(&self) -> bool {
        self.number == 1
    }

    /// The suffix of this node's name and paths: empty for the first node, `-2` for the second, and so on.
    pub(crate) fn suffix(&self) -> String {
        if self.is_first() {
            String::new()
        } else {
            format!("-{}", self.number)
        }
    }

    /// The name that `systemctl` takes.
    pub(crate) fn service(&self) -> String {
        if self.is_first() {
            "torc".into()
        } else {
            format!("torc@{}", self.number)
        }
    }

    pub(crate) fn is_of_this_machine(&self) -> bool {
        self.root.is_none()
    }

    /// Whether systemd runs, by the test of sd_booted(3).
    pub(crate) fn has_systemd(&self) -> bool {
        self.is_of_this_machine() && Path::new("/run/systemd/system").is_dir()
    }

    /// Maps an absolute path below the directory of `--root`, if that is given.
    pub(crate) fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        match &self.root {
            Some(root) => root.join(path.strip_prefix("/").unwrap_or(path)),
            None => path.to_owned(),
        }
    }

    /// Like [`Self::path`], for a path that may be below the root already.
    pub(crate) fn path_once(&self, path: &Path) -> PathBuf {
        match &self.root {
            Some(root) if path.starts_with(root) => path.to_owned(),
            _ => self.path(path),
        }
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.path(CONFIG).with_file_name(format!("torc{}.toml", self.suffix()))
    }

    pub(crate) fn state(&self) -> PathBuf {
        self.path(format!("{STATE}{}", self.suffix()))
    }
}

/// An absolute path without links and `..`. Its end need not exist.
pub(crate) fn resolved(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
            resolved = fs::canonicalize(&resolved).unwrap_or(resolved);
        }
    }
    resolved
}

/// Resolves a path if it has `..` in it, since systemd ignores such paths.
pub(crate) fn without_parents(path: PathBuf) -> PathBuf {
    match path.components().any(|component| component == Component::ParentDir) {
        true => resolved(&path),
        false => path,
    }
}

/// Makes a file with this mode, whatever the umask. It appears whole or not at all, and replaces no other.
///
/// # Errors
/// The file exists or can't be written. The error names the path.
pub(crate) fn create(path: &Path, content: &[u8], mode: u32, made: &mut Vec<String>) -> anyhow::Result<()> {
    let write = || {
        let folder = path.parent().unwrap_or(path);
        make_folders(folder)?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(content)?;
        file.as_file().set_permissions(Permissions::from_mode(mode))?;
        file.as_file().sync_all()?;
        file.persist_noclobber(path)?;
        fs::File::open(folder)?.sync_all()
    };
    write().with_context(|| format!("cannot make {}", path.display()))?;
    made.push(path.display().to_string());
    Ok(())
}

/// Gives a file a new content, whole or not at all. Its owner and mode stay, and so does a link to it.
///
/// # Errors
/// The file can't be replaced. The error names the path.
pub(crate) fn replace(path: &Path, content: &[u8], changed: &mut Vec<String>) -> anyhow::Result<()> {
    let write = || {
        let path = fs::canonicalize(path)?;
        let folder = path.parent().unwrap_or(&path);
        let old = fs::metadata(&path)?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(content)?;
        fchown(file.as_file(), Some(old.uid()), Some(old.gid()))?;
        file.as_file().set_permissions(old.permissions())?;
        file.as_file().sync_all()?;
        file.persist(&path)?;
        fs::File::open(folder)?.sync_all()
    };
    write().with_context(|| format!("cannot change {}", path.display()))?;
    changed.push(path.display().to_string());
    Ok(())
}

/// Makes the folders that are missing so that the node's account may pass, whatever the umask.
///
/// # Errors
/// A folder can't be created.
pub(crate) fn make_folders(path: &Path) -> std::io::Result<()> {
    let missing = Vec::from_iter(path.ancestors().take_while(|folder| !folder.exists()));
    for folder in missing.into_iter().rev() {
        fs::create_dir(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(0o755))?;
    }
    Ok(())
}
