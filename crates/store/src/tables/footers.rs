//! Rebuilds damaged footers before a tree is opened. A *footer* is all that follows the data of a table or a value
//! file: index, filter, metadata and trailer. One bad footer keeps `lsm-tree` from opening the whole tree.
//!
//! A file is replaced only if its data are intact up to their end, so no entry is lost. The copy lacks the checksum
//! that the manifest has, and is later rewritten like any bad file.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};

use lsm_tree::coding::{Decode, Encode};
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{CompressionType, InternalValue, ValueType};

use crate::disk::errors::damaged;
use crate::disk::files::{has_room, sync_parent};
use crate::disk::replace::{replace, unfinished_path};
use crate::tables::checksums::META;
use crate::tables::error::{guard, is_lost};
use crate::tables::folders::FOLDERS;
use crate::tables::table_writer::TableWriter;
use crate::tables::{blob_files, checksums, manifest};

#[derive(Default)]
pub(super) struct Outcome {
    /// The files that have new footers, relative to their tree's directory.
    pub rebuilt: Vec<PathBuf>,
    /// Names a file that is still bad. The tree may open all the same.
    pub failure: Option<io::Error>,
}

/// Rebuilds the bad footers of the files in a manifest, which must be verified.
pub(super) fn rebuild(dir: &Path, manifest_number: u64, block_bytes: u32) -> io::Result<Outcome> {
    let mut outcome = Outcome::default();
    for (folder, numbers) in FOLDERS.into_iter().zip(manifest::files(dir, manifest_number)?) {
        for number in numbers {
            let file = Path::new(folder).join(number.to_string());
            let path = dir.join(&file);
            if !checksums::verify_opening(&path).is_err_and(|error| is_lost(&error)) {
                continue;
            }
            let rebuilt = ensure_room(&path).and_then(|()| match folder {
                "tables" => rebuild_table(&path, number, block_bytes),
                _ => rebuild_blob_file(&path, number),
            });
            match rebuilt {
                Ok(()) => {
                    tracing::error!(file = %path.display(), "a file's damaged footer was rebuilt; no record is lost");
                    outcome.rebuilt.push(file);
                }
                Err(error) => {
                    tracing::error!(file = %path.display(), %error, "a file's footer can't be rebuilt");
                    outcome.failure = Some(explained(&file, &error));
                }
            }
        }
    }
    Ok(outcome)
}

/// Fails unless the disk has room for a copy of the file. The error is not of the kind `StorageFull`, for which a
/// start would spend its small reserve in vain, nor of one that counts as damage, for which `--rebuild` would set all
/// data aside.
fn ensure_room(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    let bytes = file.metadata()?.len();
    if !has_room(&file, bytes) {
        let advice = format!("free {bytes} bytes of disk for a copy, and start again");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, advice));
    }
    Ok(())
}

fn explained(file: &Path, error: &io::Error) -> io::Error {
    let file = file.display();
    let what = match error.kind() {
        io::ErrorKind::NotFound => format!("its file {file} is missing"),
        io::ErrorKind::InvalidData => format!("its file {file} is cut, or too corrupt to be rebuilt"),
        _ => format!("the damaged footer of its file {file} can't be rebuilt: {error}"),
    };
    io::Error::new(error.kind(), what)
}

fn rebuild_table(path: &Path, number: u64, block_bytes: u32) -> io::Result<()> {
    let table = BufReader::new(File::open(path)?);
    let copy = unfinished_path(path);
    // An interrupted start may have left a copy. If that stays, the writer fails.
    let _ = std::fs::remove_file(&copy);
    let writer = TableWriter::new(&copy, number, block_bytes)?;
    if let Err(error) = copy_entries(table, writer).and_then(|()| std::fs::rename(&copy, path)) {
        let _ = std::fs::remove_file(&copy);
        return Err(error);
    }
    sync_parent(path)
}

fn copy_entries(mut table: BufReader<File>, mut writer: TableWriter) -> io::Result<()> {
    let mut previous = None;
    while let Some(entries) = guard(|| next_block(&mut table))? {
        for entry in entries {
            if previous
                .replace(entry.key.clone())
                .is_some_and(|previous| previous >= entry.key)
            {
                return Err(damaged("its blocks are out of order"));
            }
            writer.write(entry)?;
        }
    }
    writer.finish()?.map(drop).ok_or_else(|| damaged("it has no entries"))
}

/// The entries of the next data block. `None` at the index, which proves that all data have been read.
fn next_block(table: &mut BufReader<File>) -> lsm_tree::Result<Option<Vec<InternalValue>>> {
    match Header::decode_from(table)?.block_type {
        BlockType::Data => table.seek_relative(-(Header::serialized_len() as i64))?,
        BlockType::Index => return Ok(None),
        _ => return Err(damaged("a block is out of place").into()),
    }
    let block = DataBlock::new(Block::from_reader(table, CompressionType::Lz4)?);
    let entries = Vec::from_iter(block.iter().map(|entry| entry.materialize(block.as_slice())));
    Ok(Some(entries))
}

/// What the footer of a blob file says of its data. `lsm-tree` deletes the file when its garbage reaches these sums.
#[derive(Default)]
struct Totals {
    data_bytes: u64,
    values: u64,
    value_bytes: u64,
    compressed_bytes: u64,
    first_name: Vec<u8>,
    last_name: Vec<u8>,
}

fn rebuild_blob_file(path: &Path, number: u64) -> io::Result<()> {
    let totals = guard(|| count_values(path))?;
    let metadata = guard(|| encode_metadata(number, &totals))?;
    let mut data = File::open(path)?.take(totals.data_bytes);
    replace(path, |copy| {
        let mut sections = sfa::Writer::from_writer(BufWriter::new(copy));
        sections.start("data")?;
        io::copy(&mut data, &mut sections)?;
        sections.start("meta")?;
        sections.write_all(&metadata)?;
        guard(|| sections.finish().map_err(lsm_tree::Error::from))
    })?;
    Ok(())
}

/// Verifies and counts all values. Their end is known from the list of sections, or from the footer's first bytes.
fn count_values(path: &Path) -> lsm_tree::Result<Totals> {
    let sections = checksums::sections_of(path).ok();
    let listed_end = sections.and_then(|sections| sections.toc().section(b"meta").map(sfa::TocEntry::pos));
    let mut file = BufReader::new(File::open(path)?);
    let mut totals = Totals::default();
    loop {
        let value = blob_files::verify_next(&mut file)?;
        if totals.values == 0 {
            totals.first_name.clone_from(&value.name);
        }
        totals.values += 1;
        totals.value_bytes += value.bytes()?;
        totals.compressed_bytes += value.compressed.len() as u64;
        totals.last_name = value.name;
        totals.data_bytes = file.stream_position()?;
        let mut next = [0_u8; META.len()];
        file.read_exact(&mut next)?;
        if next == META || listed_end == Some(totals.data_bytes) {
            return Ok(totals);
        }
        file.seek_relative(-(META.len() as i64))?;
    }
}

/// A block of the properties that `lsm-tree` reads, sorted by name. Its own encoder is private.
fn encode_metadata(number: u64, totals: &Totals) -> lsm_tree::Result<Vec<u8>> {
    let property = |name: &str, value: &[u8]| InternalValue::from_components(name, value, 0, ValueType::Value);
    let properties = [
        property("compression", &CompressionType::Lz4.encode_into_vec()),
        property("created_at", &0_u128.to_le_bytes()),
        property("file_size", &totals.compressed_bytes.to_le_bytes()),
        property("id", &number.to_le_bytes()),
        property("item_count", &totals.values.to_le_bytes()),
        property("key#max", &totals.last_name),
        property("key#min", &totals.first_name),
        property("uncompressed_size", &totals.value_bytes.to_le_bytes()),
    ];
    let block = DataBlock::encode_into_vec(&properties, 1, 0.0)?;
    let mut metadata = META.to_vec();
    Block::write_into(&mut metadata, &block, BlockType::Meta, CompressionType::None)?;
    Ok(metadata)
}
