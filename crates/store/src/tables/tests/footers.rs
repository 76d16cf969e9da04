//! Tests of trees that are opened with a damaged footer.

use std::io;

use tempfile::TempDir;

use super::{CACHE_BYTES, all, mend, with_blob_files};
use crate::api::error::OpenError;
use crate::disk::errors::is_full;
use crate::tables::checksums::sections_of;
use crate::tables::trees::Tables;

const FILES: [&str; 2] = ["tables/1", "blobs/1"];

/// Closed tables, and their records. [`FILES`] have several blocks, a tombstone and two long values.
fn filled() -> (TempDir, String) {
    let short = "2".repeat(3_000);
    let long = "3".repeat(5_000);
    let records = format!("a {short}, b {short}, c {long}, d {short}, e {long}");
    let (dir, _) = with_blob_files(&["a 1, z 1", &format!("{records}, z")]);
    (dir, records)
}

#[test]
fn a_bad_bit_in_a_footer_loses_no_record_and_counts_as_damage() -> io::Result<()> {
    for file in FILES {
        let (dir, expected) = filled();
        let open = || Tables::open(dir.path(), CACHE_BYTES).expect("opened");
        let path = dir.path().join("records").join(file);
        let intact = std::fs::read(&path)?;
        let sections = sections_of(&path)?;
        let metadata = sections.toc().section(b"meta").expect("listed");
        let start = metadata.pos() as usize;
        let end = (metadata.pos() + metadata.len()) as usize;
        let mut places = vec![start, end - 1];
        for name in ["tli", "linked_blob_files"] {
            let section = sections.toc().section(name.as_bytes());
            places.extend(section.map(|section| section.pos() as usize + 3));
        }
        // The second of these is the highest byte of the number of sections.
        places.extend((end..intact.len()).step_by(7));
        for at in places {
            let mut damaged = intact.clone();
            damaged[at] ^= 0x80;
            std::fs::write(&path, damaged)?;
            let tables = open();
            assert_eq!(all(&tables), expected, "byte {at} of {file}");
            assert!(tables.read_errors.bad_files.is_damaged(&path), "byte {at} of {file}");
        }
        assert_eq!(all(&open()), expected);
        std::fs::write(&path, &intact[..start + 10])?;
        mend(&open());
        assert!(!path.exists(), "{file} is rewritten");
        assert_eq!(all(&open()), expected);
    }
    Ok(())
}

/// A file that ends between two entries must not pass for a complete one.
#[test]
fn a_file_that_may_lack_data_is_named_and_left_as_it_is() -> io::Result<()> {
    for file in FILES {
        let (dir, _) = filled();
        let path = dir.path().join("records").join(file);
        let intact = std::fs::read(&path)?;
        let data_bytes = sections_of(&path)?.toc().section(b"data").expect("listed").len() as usize;
        for length in [0, data_bytes / 2, data_bytes] {
            std::fs::write(&path, &intact[..length])?;
            let error = Tables::open(dir.path(), CACHE_BYTES).err().expect("refused");
            assert!(error.is_damage() && error.to_string().contains(file), "{error}");
            assert_eq!(std::fs::read(&path)?, &intact[..length]);
        }
    }
    Ok(())
}

/// With too small a sum of its values' lengths, `lsm-tree` would delete the file while a value in it lives.
#[test]
fn a_footer_is_not_rebuilt_from_a_corrupt_length() -> io::Result<()> {
    let (dir, _) = filled();
    let path = dir.path().join("records/blobs/1");
    let mut damaged = std::fs::read(&path)?;
    damaged[30..34].fill(0);
    damaged.pop();
    std::fs::write(&path, &damaged)?;
    assert!(Tables::open(dir.path(), CACHE_BYTES).is_err());
    assert_eq!(std::fs::read(&path)?, damaged);
    Ok(())
}

/// If the lack of room counted as damage, `--rebuild` would set aside a store that has lost nothing.
#[test]
#[ignore = "needs Linux: cargo xtask ci slow-tests"]
fn without_room_for_the_copy_of_a_footer_a_start_asks_for_room_and_changes_nothing() -> io::Result<()> {
    for file in FILES {
        let (dir, expected) = filled();
        let path = dir.path().join("records").join(file);
        let intact = std::fs::read(&path)?;
        // A hole at its end takes the file's trailer away, and makes it longer than the disk is large.
        let disk = rustix::fs::statvfs(dir.path())?;
        let bytes = disk.f_blocks * disk.f_frsize + 1;
        let handle = std::fs::File::options().write(true).open(&path)?;
        handle.set_len(bytes)?;
        let error = Tables::open(dir.path(), CACHE_BYTES).err().expect("refused");
        let text = error.to_string();
        assert!(
            text.contains(file) && text.contains(&format!("free {bytes} bytes")),
            "{text}"
        );
        assert!(matches!(&error, OpenError::Io(_, error) if !is_full(error)), "{text}");
        assert_eq!(path.metadata()?.len(), bytes);
        handle.set_len(intact.len() as u64 + 1)?;
        assert!(std::fs::read(&path)?.starts_with(&intact));
        assert_eq!(all(&Tables::open(dir.path(), CACHE_BYTES).expect("opened")), expected);
    }
    Ok(())
}
