//! File permissions: whether an account may use a file, and the advice for an operator if it may not.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Access, AtFlags, CWD};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid};

use crate::escaping::shell_word;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
}

impl Account {
    /// The account that owns a file; `None` if that is root.
    pub fn owning(file: &Metadata) -> Option<Self> {
        let uid = file.uid();
        let gid = file.gid();
        (uid != 0).then_some(Self { uid, gid })
    }

    pub fn of_process() -> Self {
        let uid = geteuid().as_raw();
        let gid = getegid().as_raw();
        Self { uid, gid }
    }

    /// True if the account has this access to the file. For this process's account the system is asked. For another,
    /// the file's mode decides.
    pub fn may(self, access: Access, path: &Path, file: &Metadata) -> bool {
        if self.uid == geteuid().as_raw() {
            return refusal(path, access) != Some(Errno::ACCESS);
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
}

/// Why the system denies this process the access to a path, if it does.
pub fn refusal(path: &Path, access: Access) -> Option<Errno> {
    let errno = rustix::fs::access(path, access).err()?;
    // access(2) ignores the capabilities of an account other than root, which a unit may have granted.
    let is_capable = rustix::fs::accessat(CWD, path, access, AtFlags::EACCESS).is_ok();
    (!is_capable).then_some(errno)
}

/// The access that a node needs to a file that it changes.
pub const WRITTEN: Access = Access::READ_OK.union(Access::WRITE_OK);
/// The access that a node needs to a folder in which it creates files.
pub const FOLDER: Access = WRITTEN.union(Access::EXEC_OK);

/// Says who owns a file that this process may not read, and what to do; `None` if its folder is inaccessible too.
pub fn why_unreadable(path: &Path) -> Option<String> {
    let rights = rights_of(&fs::metadata(path).ok()?);
    let uid = geteuid().as_raw();
    let path = shell_word(&path.to_string_lossy());
    Some(format!(
        "it {rights}, and this is uid {uid}; if this account is to read it, run `sudo chown {uid} {path}`"
    ))
}

/// The advice for a secret that root has just made in the folder of another account. The file is not handed over
/// unasked, because that account may be untrusted.
pub fn advice_for_secret(path: &Path) -> Option<String> {
    let folder = fs::metadata(path.canonicalize().ok()?.parent()?).ok()?;
    if !geteuid().is_root() {
        return None;
    }
    let uid = Account::owning(&folder)?.uid;
    let path = shell_word(&path.to_string_lossy());
    Some(format!(
        "only root can read {path}; if it is for the owner of its folder, run `sudo chown {uid} {path}`"
    ))
}

pub(crate) fn rights_of(file: &Metadata) -> String {
    let owner = Account::owning(file).map_or_else(|| "root".into(), |owner| format!("uid {}", owner.uid));
    format!("belongs to {owner}, with mode {:04o}", file.mode() & 0o7777)
}
