//! The files of a data directory, and the order in which they change. Both releases go by `identity`, and it is
//! replaced by one rename: before that the old release finds all that it needs, afterwards the new one.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};

const IDENTITY: &str = "identity";
const LOCK: &str = "lock";
/// What the old release keeps beside its identity.
const OLD_FILES: [&str; 2] = ["engine", "trees"];
/// The same of the new one, the store last.
const NEW_FILES: [&str; 7] = ["buckets", "losses", "peers", "removed", "restarts", "revisions", STORE];
const STORE: &str = "store";
/// Where the old files are kept.
const KEPT: &str = "format-1";
/// Where a conversion works. Nothing there is the only copy of anything.
const WORK: &str = "migrating";
/// The new data directory inside it.
const BUILT: &str = "node";
/// The format that has replaced format 1.
const FIRST_NEW_FORMAT: u32 = 7;

/// Which release a directory belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// Torc 0.1.0.
    Old,
    /// A later one.
    New,
}

/// A node's data directory.
#[derive(Debug)]
pub struct Directory(PathBuf);

/// No node runs on the directory while this is held.
#[derive(Debug)]
pub struct Lock {
    _file: File,
}

impl Directory {
    pub fn new(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// What its identity says.
    pub fn format(&self) -> anyhow::Result<Format> {
        let dir = self.0.display();
        let identity = self.at(IDENTITY);
        File::open(&identity).with_context(|| {
            format!(
                "{dir} holds no data of Torc; name the node's directory with --config or --dir. Cannot read its \
                identity"
            )
        })?;
        match torc_store::format_of(&self.0) {
            Some(1) => Ok(Format::Old),
            Some(FIRST_NEW_FORMAT..) => Ok(Format::New),
            Some(other) => bail!("{dir} has format {other}, which was never released: only format 1 can be converted"),
            None => bail!("{} is damaged: restore it from a copy", identity.display()),
        }
    }

    /// Takes the lock that nodes of both releases hold.
    pub fn lock(&self) -> anyhow::Result<Lock> {
        let path = self.at(LOCK);
        let mut options = File::options();
        let file = options.create(true).truncate(false).read(true).write(true).open(&path);
        let file = file.with_context(|| format!("cannot open {}", path.display()))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => bail!("a node or another torc-migrate runs on it: stop that first"),
            Err(TryLockError::Error(error)) => bail!("cannot lock {}: {error}", path.display()),
        }
        self.give_to_owner(&path)?;
        Ok(Lock { _file: file })
    }

    /// Lets `convert` fill a new data directory, given as its second argument. The first is for what else it needs.
    pub fn build<T>(&self, _: &Lock, convert: impl FnOnce(&Path, &Path) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let work = self.at(WORK);
        remove(&work)?;
        fs::create_dir(&work).with_context(|| format!("cannot make {}", work.display()))?;
        let built = convert(&work, &work.join(BUILT));
        if built.is_err() {
            // The first error says more, and the next run removes what is left.
            let _ = remove(&work);
        }
        built
    }

    /// Puts what was built in force.
    pub fn switch(&self, _: &Lock) -> anyhow::Result<()> {
        let built = self.at(WORK).join(BUILT);
        let kept = self.at(KEPT);
        // Of an interrupted switch, or of a return by hand. The latter may hold writes.
        if self.at(STORE).exists() {
            self.set_new_files_aside(&self.next_aside())?;
        }
        self.keep_identity(&kept)?;
        self.give_to_owner(&built)?;
        rename(&built.join(STORE), &self.at(STORE))?;
        rename(&built.join(IDENTITY), &self.at(IDENTITY))?;
        self.tidy()
    }

    /// Does what an interrupted switch has left undone. The node may run.
    pub fn finish(&self) -> anyhow::Result<()> {
        self.check_store()?;
        self.tidy()
    }

    /// Where the old files are, if there are any.
    pub fn old_files(&self) -> Option<PathBuf> {
        Some(self.at(KEPT)).filter(|kept| kept.join(IDENTITY).exists())
    }

    /// Puts the old files in force again. Says where the new ones went.
    pub fn go_back(&self) -> anyhow::Result<PathBuf> {
        let dir = self.0.display();
        let _lock = self.lock().with_context(|| format!("{dir} is left as it is"))?;
        let has_engine = |kept: &PathBuf| kept.join(OLD_FILES[0]).exists() || self.at(OLD_FILES[0]).exists();
        let Some(kept) = self.old_files().filter(has_engine) else {
            bail!("{dir} holds no old files to go back to: it was never converted, or they were removed");
        };
        remove(&self.at(WORK))?;
        move_those_there(&OLD_FILES, &kept, &self.0)?;
        // An interrupted run may have moved the store already.
        let last_aside = self.asides().take_while(|aside| aside.exists()).last();
        let aside = if self.at(STORE).exists() { None } else { last_aside };
        let aside = aside.unwrap_or_else(|| self.next_aside());
        self.keep_identity(&aside)?;
        self.set_new_files_aside(&aside)?;
        rename(&kept.join(IDENTITY), &self.at(IDENTITY))?;
        remove(&kept)?;
        Ok(aside)
    }

    /// Deletes what an interrupted conversion has built.
    pub fn remove_unfinished(&self) -> anyhow::Result<()> {
        if self.at(WORK).exists() {
            let _lock = self.lock()?;
            remove(&self.at(WORK))?;
        }
        Ok(())
    }

    /// Deletes the old files. The node may run.
    pub fn remove_old(&self) -> anyhow::Result<()> {
        self.finish()?;
        let kept = self.at(KEPT);
        if kept.exists() {
            // First, so that nobody goes back to a part of them.
            remove(&kept.join(IDENTITY))?;
            sync(&kept)?;
        }
        remove(&kept)
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn check_store(&self) -> anyhow::Result<()> {
        ensure!(
            self.at(STORE).exists(),
            "{} is missing: if --back was interrupted, run it again",
            self.at(STORE).display()
        );
        Ok(())
    }

    fn tidy(&self) -> anyhow::Result<()> {
        if let Some(kept) = self.old_files() {
            move_those_there(&OLD_FILES, &self.0, &kept)?;
        }
        remove(&self.at(WORK))
    }

    fn asides(&self) -> impl Iterator<Item = PathBuf> {
        (1_u32..).map(|number| self.at(&format!("undone-{number}")))
    }

    fn next_aside(&self) -> PathBuf {
        let has_no_store = |aside: &PathBuf| !aside.join(STORE).exists();
        self.asides().find(has_no_store).expect("not all numbers are taken")
    }

    fn set_new_files_aside(&self, aside: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(aside).with_context(|| format!("cannot make {}", aside.display()))?;
        move_those_there(&NEW_FILES, &self.0, aside)
    }

    /// Copies the identity in force into a folder, durably.
    fn keep_identity(&self, folder: &Path) -> anyhow::Result<()> {
        let copy = folder.join(IDENTITY);
        let copied = fs::create_dir_all(folder).and_then(|()| fs::copy(self.at(IDENTITY), &copy));
        copied.with_context(|| format!("cannot write {}", copy.display()))?;
        self.give_to_owner(folder)?;
        [&copy, folder, &self.0].into_iter().try_for_each(sync)
    }

    /// What root makes here must belong to the user that the node runs as.
    fn give_to_owner(&self, path: &Path) -> anyhow::Result<()> {
        let given = fs::metadata(self.at(IDENTITY)).and_then(|owner| give(path, &owner));
        given.with_context(|| {
            format!(
                "cannot give {} to the node's user; run this as that user",
                path.display()
            )
        })
    }
}

fn give(path: &Path, owner: &fs::Metadata) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.uid() != owner.uid() {
        lchown(path, Some(owner.uid()), Some(owner.gid()))?;
    }
    if found.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| give(&entry?.path(), owner))?;
    }
    Ok(())
}

fn move_those_there(names: &[&str], from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut there = names.iter().filter(|name| from.join(name).exists());
    there.try_for_each(|name| rename(&from.join(name), &to.join(name)))
}

/// Durably, so that the steps reach the disk in their order.
fn rename(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::rename(from, to).with_context(|| format!("cannot move {} to {}", from.display(), to.display()))?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(sync)
}

fn sync(path: &Path) -> anyhow::Result<()> {
    let synced = File::open(path).and_then(|file| file.sync_all());
    synced.with_context(|| format!("cannot sync {}", path.display()))
}

/// Removes a file or folder, if it is there.
fn remove(path: &Path) -> anyhow::Result<()> {
    let removed = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => bail!("cannot remove {}: {error}", path.display()),
        Ok(()) | Err(_) => Ok(()),
    }
}
