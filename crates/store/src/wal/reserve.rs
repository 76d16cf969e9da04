//! The start reserve: small files in the log's folder that hold the space for starts on a disk that another program
//! has filled. Such a start makes one of them its new segment, which needs neither a free block nor a free inode. A
//! file system that copies on write needs free space all the same, and gets it by the deletion of others.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};

use crate::disk::files::{create, has_room};

/// A start on a full disk takes one or two of these files.
const PIECES: usize = 32;
const PIECE_BYTES: u64 = 128 << 10;
/// With less free space a start draws on the reserve, and nothing is written that can be done without.
pub(crate) const ROOM_BYTES_MIN: u64 = 2 << 20;

/// Makes the pieces that are missing, as far as there is room. One with a second hard link holds no space of its own.
pub(crate) fn fill(log_dir: &Path) -> io::Result<()> {
    let folder = File::open(log_dir)?;
    for path in paths(log_dir) {
        let is_held = (path.metadata()).is_ok_and(|found| found.nlink() == 1 && found.blocks() > 0);
        if !is_held && has_room(&folder, ROOM_BYTES_MIN + PIECE_BYTES) {
            allocate(&create(&path)?)?;
        }
    }
    Ok(())
}

/// One of the pieces, unless all are spent.
pub(crate) fn piece(log_dir: &Path) -> Option<PathBuf> {
    paths(log_dir).find(|path| path.is_file())
}

fn paths(log_dir: &Path) -> impl Iterator<Item = PathBuf> {
    (0..PIECES).map(move |number| log_dir.join(format!(".reserve-{number}")))
}

fn allocate(file: &File) -> io::Result<()> {
    let is_allocated = fallocate(file, FallocateFlags::empty(), 0, PIECE_BYTES).is_ok();
    // ZFS agrees without allocating anything, and would compress zeros away.
    if !is_allocated || file.metadata()?.blocks() * 512 < PIECE_BYTES {
        let mut noise = vec![0; PIECE_BYTES as usize];
        getrandom::fill(&mut noise)?;
        file.write_all_at(&noise, 0)?;
    }
    Ok(())
}
