//! Who owns a node's files. What root creates in the directory of a service's account must belong to that account, or
//! the service could not start again.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use rustix::process::geteuid;

use crate::config::{Config, PEERS_FILE, Problem};
use crate::escaping::shell_word;
use crate::files::permissions::{Account, FOLDER, rights_of};

/// The file that says which node and cluster the directory belongs to. Its owner counts as the owner of the data.
const IDENTITY: &str = "identity";
/// The small files that a node reads, and replaces by renaming. Other files of the directory may be the operator's.
const REPLACED: [&str; 3] = [PEERS_FILE, "buckets", "removed"];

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
    // stays root's: whoever owns the folder above it may be untrusted.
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
        // Both calls return the previous id, whether they succeed or not.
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
    // In a container, root lacks `CAP_DAC_READ_SEARCH`, the capability that is only for reading.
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
    let mut paths = config.start_paths();
    paths.extend(REPLACED.map(|name| (dir.join(name), Access::READ_OK)));
    if geteuid().is_root() {
        // A barred file widens root's own rights, so the account's links must not lead this search elsewhere.
        paths.retain(|(path, _)| !path.ancestors().take_while(|part| part != dir).any(Path::is_symlink));
    }
    first_barred(account, dir, &paths)
}

/// The first of these paths of the data directory `dir` to which the account lacks the access, with the remedy.
pub(crate) fn first_barred(account: Account, dir: &Path, paths: &[(PathBuf, Access)]) -> Option<Problem> {
    let (path, file) = paths.iter().find_map(|(path, access)| {
        let file = fs::metadata(path).ok()?;
        (!account.may(*access, path, &file)).then_some((path, file))
    })?;
    let remedy = if file.uid() == account.uid {
        format!("run `chmod -R u+rwX {}`", shell_word(&dir.to_string_lossy()))
    } else if path == dir && file.uid() != 0 {
        format!("run the node as uid {}, or name another `dir`", file.uid())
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

fn chown_command(Account { uid, gid }: Account, dir: &Path) -> String {
    format!("chown -R {uid}:{gid} {}", shell_word(&dir.to_string_lossy()))
}
