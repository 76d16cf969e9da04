//! Verifies the parts of a table or a blob file by their own checksums. Such a file is a list of named sections, most
//! of which consist of blocks or of values.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Take};
use std::path::Path;

use lsm_tree::coding::Decode;
use lsm_tree::table::block::Header;
use sfa::TocEntry;
use twox_hash::XxHash3_128;

use crate::disk::direct_io::DiskReader;
use crate::disk::errors::damaged;
use crate::tables::blob_files;
use crate::tables::error::guard;

/// The list of sections lies within this many bytes of a file's end.
const END_BYTES_MAX: u64 = 4 << 10;
/// An entry of a table's list of blob files is four u64.
const LINK_BYTES: u64 = 32;
/// The footer of a blob file begins with these bytes.
pub(super) const META: [u8; 4] = *b"META";

/// The checksum of a whole file, as a manifest has it.
pub(super) fn of_file(path: &Path) -> io::Result<u128> {
    let mut file = DiskReader::open(path, 0)?;
    let mut sum = XxHash3_128::new();
    while let piece @ [_, ..] = file.fill_buf()? {
        let count = piece.len();
        sum.write(piece);
        file.consume(count);
    }
    Ok(sum.finish_128())
}

/// Verifies all parts, as the disk has them.
pub(super) fn verify_all(path: &Path) -> io::Result<()> {
    let sections = sections_of(path)?;
    for section in sections.toc().iter() {
        let bytes = DiskReader::open(path, section.pos())?.take(section.len());
        guard(|| verify_section(&sections, section, bytes))?;
    }
    Ok(())
}

/// Verifies the parts without which `lsm-tree` can't open the file, and so its whole tree.
pub(super) fn verify_opening(path: &Path) -> io::Result<()> {
    let sections = sections_of(path)?;
    for section in sections.toc().iter() {
        let is_needed = match section.name() {
            b"data" | b"index" => false,
            b"filter" => sections.toc().section(b"filter_tli").is_none(),
            _ => true,
        };
        if is_needed {
            let bytes = section.reader(path)?.take(section.len());
            guard(|| verify_section(&sections, section, bytes))?;
        }
    }
    Ok(())
}

/// Reads the list of sections. Its checksum is verified first, since `sfa` allocates by the list before it does that.
///
/// ```text
/// | sections | list | SFA! | 1 | 0 | XXH3-128 of the list | its offset u64 | its bytes u64 |
/// ```
pub(super) fn sections_of(path: &Path) -> io::Result<sfa::Reader> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(END_BYTES_MAX)))?;
    let mut end = Vec::new();
    file.read_to_end(&mut end)?;
    let is_valid = end.split_last_chunk::<38>().is_some_and(|(before, trailer)| {
        let bytes = u64::from_le_bytes(std::array::from_fn(|at| trailer[30 + at]));
        let list = &before[before.len().saturating_sub(bytes as usize)..];
        trailer[6..22] == XxHash3_128::oneshot(list).to_le_bytes()
    });
    if !is_valid {
        return Err(damaged("its list of sections does not have its checksum"));
    }
    sfa::Reader::from_reader(&mut BufReader::new(file)).map_err(damaged)
}

fn verify_section(sections: &sfa::Reader, section: &TocEntry, mut bytes: Take<impl Read>) -> lsm_tree::Result<()> {
    let is_table = sections.toc().section(b"table_version").is_some();
    while bytes.limit() > 0 {
        match section.name() {
            // These two have no checksums.
            b"linked_blob_files" => return verify_link_count(bytes),
            b"table_version" => break,
            _ if is_table => verify_block(&mut bytes)?,
            b"data" => _ = blob_files::verify_next(&mut bytes)?,
            _ => {
                let mut magic = [0; 4];
                bytes.read_exact(&mut magic)?;
                if magic != META {
                    return Err(damaged("its metadata are malformed").into());
                }
                verify_block(&mut bytes)?;
            }
        }
    }
    Ok(())
}

/// `lsm-tree` allocates by the count that begins a table's list of blob files.
fn verify_link_count(mut list: Take<impl Read>) -> lsm_tree::Result<()> {
    let mut count = [0; 4];
    list.read_exact(&mut count)?;
    if u64::from(u32::from_le_bytes(count)) * LINK_BYTES != list.limit() {
        return Err(damaged("its list of blob files has the wrong length").into());
    }
    Ok(())
}

fn verify_block(bytes: &mut impl Read) -> lsm_tree::Result<()> {
    let header = Header::decode_from(bytes)?;
    let mut data = Vec::new();
    bytes.take(header.data_length.into()).read_to_end(&mut data)?;
    if XxHash3_128::oneshot(&data) != header.checksum.into_u128() {
        return Err(damaged("a block does not have its checksum").into());
    }
    Ok(())
}
