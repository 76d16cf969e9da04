//! Gradual deletion of large files. Where the file system discards freed blocks (TRIM), deleting 64 MiB at once holds
//! up every sync on the disk for tens or hundreds of milliseconds. Freeing a small piece holds them up for only a few.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;

use crate::base::priority::rest_if_due;

/// What is freed at once.
pub(crate) const PIECE_BYTES: u64 = 2 << 20;

/// Truncates a file piece by piece, until one piece is left or `may_continue` returns false. Nobody may be reading the
/// file. It does nothing if the file has more than `names` hard links, since one may be an operator's.
pub(crate) fn shrink(file: &File, names: u64, mut may_continue: impl FnMut() -> bool) -> io::Result<()> {
    let metadata = file.metadata()?;
    let mut bytes = metadata.len();
    while metadata.nlink() <= names && bytes > PIECE_BYTES && may_continue() {
        bytes -= PIECE_BYTES;
        file.set_len(bytes)?;
        // Without a sync after each piece, the file system's journal would gather the pieces and discard them together.
        file.sync_all()?;
        rest_if_due(|| true);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_shrinks_piece_by_piece_unless_it_has_another_name() -> io::Result<()> {
        let dir = crate::base::testing::directory();
        let [path, link] = ["file", "link"].map(|name| dir.path().join(name));
        let file = File::create(&path)?;
        file.set_len(3 * PIECE_BYTES + 1)?;
        let pieces_seen = || {
            let mut seen = Vec::new();
            let check = || {
                seen.extend(path.metadata().map(|metadata| metadata.len() / PIECE_BYTES));
                true
            };
            shrink(&file, 1, check).map(|()| seen)
        };
        std::fs::hard_link(&path, &link)?;
        assert_eq!(pieces_seen()?, [0; 0]);
        std::fs::remove_file(&link)?;
        assert_eq!(pieces_seen()?, [3, 2, 1]);
        assert_eq!(path.metadata()?.len(), 1);
        Ok(())
    }
}
