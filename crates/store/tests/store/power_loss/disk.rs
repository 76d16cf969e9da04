//! A model of a file system that keeps only what it must. A file's contents are durable once the file is synced, and
//! its name once its folder is. A loss of power may drop any other change, whatever their order was. Only a rename and
//! the write of one sector are atomic.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use torc_core::base::random::Random;

use super::trace::{Action, Call};

const SECTOR_BYTES: u64 = 512;
const ROOT: InodeId = 0;

/// The number of the call that made a file or folder.
type InodeId = usize;

/// Which of the unsynced changes are lost.
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    Nothing,
    Everything,
    /// The newest change has overtaken all others.
    AllButNewest,
    /// Each change is lost or kept by chance, and writes may be torn.
    Seeded(u64),
}

#[derive(Clone)]
pub struct Disk {
    inodes: BTreeMap<InodeId, Inode>,
    /// What a process sees, by path.
    paths: BTreeMap<String, InodeId>,
    /// The number of the last call.
    calls: usize,
}

#[derive(Clone, Default)]
struct Inode {
    is_folder: bool,
    /// Each with the number of its call.
    changes: Vec<(usize, Change)>,
    /// The changes of calls up to this one are durable.
    synced: usize,
}

#[derive(Clone)]
enum Change {
    Write {
        offset: u64,
        bytes: Bytes,
    },
    SetLength(u64),
    /// Paths within a folder that change together. `None` removes a path.
    Names(Vec<(String, Option<InodeId>)>),
}

impl Disk {
    pub fn empty() -> Self {
        let root = Inode {
            is_folder: true,
            ..Inode::default()
        };
        Self {
            inodes: [(ROOT, root)].into(),
            paths: [(String::new(), ROOT)].into(),
            calls: 0,
        }
    }

    pub fn apply(&mut self, call: &Call) {
        self.calls += 1;
        let path = &call.path;
        match &call.action {
            Action::Create { truncates } if self.paths.contains_key(path) => {
                if *truncates {
                    self.change(path, Change::SetLength(0));
                }
            }
            Action::Create { .. } | Action::MakeFolder => {
                self.inodes.entry(self.calls).or_default().is_folder = call.action == Action::MakeFolder;
                self.change_names(vec![(path.clone(), Some(self.calls))]);
            }
            Action::Write { offset, bytes } => {
                let offset = offset.unwrap_or_else(|| self.inode(path).length());
                let bytes = bytes.clone();
                self.change(path, Change::Write { offset, bytes });
            }
            Action::SetLength(length) => self.change(path, Change::SetLength(*length)),
            Action::LinkFrom(from) => self.change_names(vec![(path.clone(), Some(self.paths[from]))]),
            Action::RenameFrom(from) => {
                assert_eq!(folder_of(from), folder_of(path), "the model renames within one folder");
                self.change_names(vec![(from.clone(), None), (path.clone(), Some(self.paths[from]))]);
            }
            Action::Remove => self.change_names(vec![(path.clone(), None)]),
            Action::Sync { overlapped } => {
                let covered = (self.calls - 1).saturating_sub(*overlapped);
                let inode = self.inode(path);
                inode.synced = inode.synced.max(covered);
            }
            Action::Promise(_) => {}
        }
    }

    /// What the disk holds when the power is back.
    pub fn after(&self, loss: Loss) -> Self {
        let newest = self.inodes.values().filter_map(Inode::newest_unsynced).max();
        let mut random = Random::new(if let Loss::Seeded(seed) = loss { seed } else { 0 });
        let mut after = Self::empty();
        after.calls = self.calls;
        let mut reached = vec![ROOT];
        while let Some(id) = reached.pop() {
            let before = &self.inodes[&id];
            let mut inode = Inode {
                is_folder: before.is_folder,
                changes: Vec::new(),
                synced: self.calls,
            };
            for (call, change) in &before.changes {
                let kept = match loss {
                    _ if *call <= before.synced => vec![change.clone()],
                    Loss::Nothing => vec![change.clone()],
                    Loss::AllButNewest if Some(*call) == newest => vec![change.clone()],
                    Loss::AllButNewest | Loss::Everything => Vec::new(),
                    Loss::Seeded(_) => change.remains(&mut random),
                };
                inode.changes.extend(kept.into_iter().map(|change| (*call, change)));
            }
            let entries = inode.entries();
            reached.extend(entries.values());
            after.paths.extend(entries);
            after.inodes.insert(id, inode);
        }
        after
    }

    /// Writes what a process would see into an empty folder.
    pub fn write_to(&self, root: &Path) -> io::Result<()> {
        let mut written = BTreeMap::new();
        for (path, id) in &self.paths {
            let path = root.join(path.trim_start_matches('/'));
            if self.inodes[id].is_folder {
                std::fs::create_dir_all(path)?;
            } else if let Some(other_name) = written.insert(id, path.clone()) {
                std::fs::hard_link(other_name, path)?;
            } else {
                self.inodes[id].write_to(&File::create(path)?)?;
            }
        }
        Ok(())
    }

    /// Within one recording, disks with equal fingerprints show the same files.
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (path, id) in &self.paths {
            (path, id).hash(&mut hasher);
            for (call, change) in &self.inodes[id].changes {
                match change {
                    Change::Write { offset, bytes } => (call, offset, bytes.len()).hash(&mut hasher),
                    Change::SetLength(_) => call.hash(&mut hasher),
                    Change::Names(_) => {}
                }
            }
        }
        hasher.finish()
    }

    fn inode(&mut self, path: &str) -> &mut Inode {
        let inode = self.paths.get(path).and_then(|id| self.inodes.get_mut(id));
        inode.unwrap_or_else(|| panic!("the model lacks {path}"))
    }

    fn change(&mut self, path: &str, change: Change) {
        let call = self.calls;
        self.inode(path).changes.push((call, change));
    }

    fn change_names(&mut self, names: Vec<(String, Option<InodeId>)>) {
        set_names(&mut self.paths, &names);
        let (path, _) = names[0].clone();
        self.change(folder_of(&path), Change::Names(names));
    }
}

impl Inode {
    fn newest_unsynced(&self) -> Option<usize> {
        let (call, _) = self.changes.last()?;
        (*call > self.synced).then_some(*call)
    }

    fn length(&self) -> u64 {
        self.changes.iter().fold(0, |length, (_, change)| match change {
            Change::Write { offset, bytes } => length.max(offset + bytes.len() as u64),
            Change::SetLength(new) => *new,
            Change::Names(_) => length,
        })
    }

    fn entries(&self) -> BTreeMap<String, InodeId> {
        let mut entries = BTreeMap::new();
        for (_, change) in &self.changes {
            if let Change::Names(names) = change {
                set_names(&mut entries, names);
            }
        }
        entries
    }

    fn write_to(&self, file: &File) -> io::Result<()> {
        self.changes.iter().try_for_each(|(_, change)| match change {
            Change::Write { offset, bytes } => file.write_all_at(bytes, *offset),
            Change::SetLength(length) => file.set_len(*length),
            Change::Names(_) => Ok(()),
        })
    }
}

impl Change {
    /// What is left of an unsynced change by chance. Every other write is first cut into three runs of sectors.
    fn remains(&self, random: &mut Random) -> Vec<Self> {
        let mut parts = vec![self.clone()];
        if let Self::Write { offset, bytes } = self
            && random.below(2) == 0
        {
            let length = bytes.len() as u64;
            let mut cut = || length.min((offset + random.below(length)).next_multiple_of(SECTOR_BYTES) - offset);
            let mut cuts = [0, cut(), cut(), length];
            cuts.sort_unstable();
            let part = |ends: &[u64]| Self::Write {
                offset: offset + ends[0],
                bytes: bytes.slice(ends[0] as usize..ends[1] as usize),
            };
            parts = cuts.windows(2).filter(|ends| ends[0] < ends[1]).map(part).collect();
        }
        parts.retain(|_| random.below(2) == 0);
        parts
    }
}

fn set_names(paths: &mut BTreeMap<String, InodeId>, names: &[(String, Option<InodeId>)]) {
    for (path, id) in names {
        match id {
            Some(id) => paths.insert(path.clone(), *id),
            None => paths.remove(path),
        };
    }
}

fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}
