//! Who owns a node's files. What root creates in the directory of a service's account must belong to that account, or
//! the service could not start again.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use rustix::process::{getegid, geteuid};

use crate::cli::shell_word;
use crate::config::{Config, LogTarget, PEERS_FILE, Problem};

const IDENTITY: &str = "identity";
const STORE: &str = "store";
/// The small files that a node reads, and replaces by renaming. Other files of the directory may be the operator's.
const REPLACED: [&str; 4] = [IDENTITY, PEERS_FILE, "buckets", "removed"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Account {
    uid: u32,
    gid: u32,
}

impl Account {
    /// `None` if the file belongs to root.
    fn owning(file: &Metadata) -> Option<Self> {
        let (uid, gid) = (file.uid(), file.gid());
        (uid != 0).then_some(Self { uid, gid })
    }

    fn of_process() -> Self {
        let (uid, gid) = (geteuid().as_raw(), getegid().as_raw());
        Self { uid, gid }
    }

    /// The system knows the rights of this process. Those of another account are read from the file's mode.
    fn may(self, access: Access, path: &Path, file: &Metadata) -> bool {
        if self.uid == geteuid().as_raw() {
            return rustix::fs::access(path, access) != Err(rustix::io::Errno::ACCESS);
        }
        let granted = if file.uid() == self.uid {
            file.mode() >> 6
        } else if file.gid() == self.gid {
            file.mode() >> 3
        } else {
            file.mode()
        };
        let bits = [(Access::READ_OK, 4), (Access::WRITE_OK, 2), (Access::EXEC_OK, 1)];
        bits.iter()
            .all(|(right, bit)| !access.contains(*right) || granted & bit != 0)
    }

    /// The first file at or below `path` that this account can't use. Plain files need `access`.
    fn first_barred(self, path: &Path, access: Access) -> Option<(PathBuf, Metadata)> {
        let file = fs::symlink_metadata(path).ok().filter(|file| !file.is_symlink())?;
        if !self.may(if file.is_dir() { FOLDER } else { access }, path, &file) {
            return Some((path.to_owned(), file));
        }
        let mut entries = fs::read_dir(path).ok()?.flatten();
        entries.find_map(|entry| self.first_barred(&entry.path(), access))
    }
}

const WRITTEN: Access = Access::READ_OK.union(Access::WRITE_OK);
const FOLDER: Access = WRITTEN.union(Access::EXEC_OK);

/// If root runs this process on the data of another account, makes all files that it creates from now on belong to that
/// account. The process still reads keys that only root may read. Returns a warning if the system does not allow this.
///
/// `config` tells where else the process will write. Call it before any thread is started, since threads inherit
/// the setting.
pub fn create_files_as_owner(dir: &Path, config: Option<&Config>) -> Option<String> {
    if !geteuid().is_root() {
        return None;
    }
    // A volume may belong to root and its data to the service, as in Kubernetes. A directory that root is about to make
    // stays root's: whoever owns the folder above it may be a stranger.
    let data = fs::symlink_metadata(dir.join(IDENTITY)).or_else(|_| fs::metadata(dir));
    let owner = Account::owning(&data.ok()?)?;
    let writes_anywhere = config.is_none_or(|config| needs_root_to_write(config, owner));
    let why = set_file_owner(owner, writes_anywhere).err()?;
    Some(format!(
        "root runs this node in a directory of uid {}, and can't create files for that account ({why}); before that \
         account runs it, run `{}`",
        owner.uid,
        chown_command(owner, dir)
    ))
}

/// True if the node has to write where the owner of its data may not.
fn needs_root_to_write(config: &Config, owner: Account) -> bool {
    let socket = config.admin_socket();
    let target = Some(Path::new(&config.backup.to)).filter(|to| to.is_absolute());
    let mut folders = target.into_iter().chain(socket.as_deref().and_then(Path::parent));
    let is_closed = |folder: &Path| fs::metadata(folder).is_ok_and(|found| !owner.may(FOLDER, folder, &found));
    folders.any(is_closed) || barred_file(config).is_some()
}

/// Sets the thread's file-system ids: see setfsuid(2). Unless it `writes_anywhere`, the thread then writes only where
/// the owner may, so that a link in the owner's directory can't lead it to create a file elsewhere.
#[cfg(target_os = "linux")]
fn set_file_owner(owner: Account, writes_anywhere: bool) -> anyhow::Result<()> {
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

    #[allow(unsafe_code)]
    unsafe extern "C" {
        // Both return the previous id, whether they succeed or not.
        safe fn setfsuid(uid: u32) -> u32;
        safe fn setfsgid(gid: u32) -> u32;
    }

    let rights = capabilities(None)?;
    let needed = CapabilitySet::SETUID | CapabilitySet::SETGID | CapabilitySet::DAC_OVERRIDE;
    anyhow::ensure!(
        rights.effective.contains(needed),
        "it lacks CAP_SETUID, CAP_SETGID or CAP_DAC_OVERRIDE"
    );
    // A sandbox may forbid this call. That must show before the ids change.
    set_capabilities(None, rights)?;
    setfsuid(owner.uid);
    anyhow::ensure!(setfsuid(owner.uid) == owner.uid, "the system refuses that uid");
    setfsgid(owner.gid);
    // The kernel has cleared root's rights over files along with the change.
    let mut kept = capabilities(None)?;
    // A container's root lacks the right that is only for reading.
    kept.effective = match writes_anywhere || !rights.effective.contains(CapabilitySet::DAC_READ_SEARCH) {
        true => rights.effective,
        false => kept.effective | CapabilitySet::DAC_READ_SEARCH,
    };
    Ok(set_capabilities(None, kept)?)
}

#[cfg(not(target_os = "linux"))]
fn set_file_owner(_: Account, _: bool) -> anyhow::Result<()> {
    anyhow::bail!("only Linux allows that")
}

/// The first of the node's own files that its account can't use, with the remedy. That account is this process's. If
/// root asks, it is the owner of the directory, or else of the data. Changes nothing, and may be asked while the node
/// runs.
pub fn barred_file(config: &Config) -> Option<Problem> {
    let dir = &config.dir;
    let top = fs::metadata(dir).ok().filter(Metadata::is_dir)?;
    let account = match geteuid().is_root() {
        true => Account::owning(&top).or_else(|| Account::owning(&fs::metadata(dir.join(IDENTITY)).ok()?))?,
        false => Account::of_process(),
    };
    // The store's tables are never changed, only read and deleted.
    let store = dir.join(STORE);
    let mut files = vec![
        (dir.join("lock"), WRITTEN),
        (store.join("log"), WRITTEN),
        (store, Access::READ_OK),
    ];
    files.extend((config.log == LogTarget::File).then(|| (dir.join("log"), Access::WRITE_OK)));
    for name in REPLACED {
        files.push((dir.join(name), Access::READ_OK));
        files.push((dir.join(format!("{name}.new")), Access::WRITE_OK));
    }
    let (path, file) = match account.may(FOLDER, dir, &top) {
        true => (files.iter()).find_map(|(path, access)| account.first_barred(path, *access))?,
        false => (dir.clone(), top.clone()),
    };
    let remedy = if file.uid() == account.uid {
        format!("run `chmod -R u+rwX {}`", shell_word(&dir.to_string_lossy()))
    } else if path == *dir && top.uid() != 0 {
        format!("run the node as uid {}, or name another `dir`", top.uid())
    } else {
        let command = chown_command(account, dir);
        format!("if the directory is this node's alone, run `sudo {command}`")
    };
    let why = format!("the node's account, uid {}, may not use it", account.uid);
    Some(Problem::new(
        format!("{} {}", path.display(), rights_of(&file)),
        why,
        remedy,
    ))
}

/// Whose a file is that this process may not read, and what to do; `None` if its folder is closed too.
pub fn why_unreadable(path: &Path) -> Option<String> {
    let (rights, uid) = (rights_of(&fs::metadata(path).ok()?), geteuid().as_raw());
    let path = shell_word(&path.to_string_lossy());
    Some(format!(
        "it {rights}, and this is uid {uid}; if this account is to read it, run `sudo chown {uid} {path}`"
    ))
}

/// The advice for a secret that root has just made in the folder of another account. The file is not handed over
/// unasked, because that account may be a stranger.
pub fn advice_for_secret(path: &Path) -> Option<String> {
    let folder = fs::metadata(path.canonicalize().ok()?.parent()?).ok()?;
    let uid = Account::owning(&folder).filter(|_| geteuid().is_root())?.uid;
    let path = shell_word(&path.to_string_lossy());
    Some(format!(
        "only root can read {path}; if it is for the owner of its folder, run `sudo chown {uid} {path}`"
    ))
}

fn rights_of(file: &Metadata) -> String {
    let owner = Account::owning(file).map_or_else(|| "root".into(), |owner| format!("uid {}", owner.uid));
    format!("belongs to {owner}, with mode {:04o}", file.mode() & 0o7777)
}

fn chown_command(Account { uid, gid }: Account, dir: &Path) -> String {
    format!("chown -R {uid}:{gid} {}", shell_word(&dir.to_string_lossy()))
}
