//! Rewrites a damaged table without its damaged blocks. A table that was just flushed spans all partitions, so to drop
//! it whole would make a node rebuild all of them. Each block has its own checksum, so only the names of the damaged
//! ones need be given up.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::writer::LinkedFile;
use lsm_tree::table::{BlockHandle, DataBlock, IndexBlock, Writer};
use lsm_tree::{Checksum, CompressionType, InternalValue, TableId};
use torc_core::model::storage::Corruption;

use super::error::{damaged, guard, is_lost};
use super::lookup::TableReader;
use super::{Tables, values};
use crate::page_cache::Wait;
use crate::shared::lock;

/// The first and the last of some names.
type Names = (Bytes, Bytes);

impl Tables {
    /// The names that the damaged blocks of this table may have held; its first name, if all its records can be read.
    /// `None` if the file is no table of records, or if its blocks can't be told apart.
    pub(crate) fn lost_names(&self, file: &Path) -> Option<Names> {
        let table = self.table_at(file)?;
        let lost = self.read_sound(&table, |_| Ok(())).ok()?;
        let (first, _) = names_of(&table);
        Some(lost.unwrap_or((first.clone(), first)))
    }

    /// Replaces the file with a copy of its sound blocks, if it is still there. The names of `corrupt` must have been
    /// written anew or removed, so that no older version shows in place of a lost one.
    pub(super) fn rewrite(&self, corrupt: &Corruption) -> io::Result<()> {
        let _no_merge = self.records.stop_merge();
        let Some(table) = self.table_at(corrupt.file.as_ref()) else {
            return Ok(());
        };
        let replaced = self.records.replace_table(&table, |path, id| {
            let (sum, lost) = self.copy(&table, path, id)?;
            // The replicas of other names still count as complete.
            match lost {
                Some((first, last)) if first < corrupt.first || last > corrupt.last => Err(damaged("more than before")),
                _ => sum.ok_or_else(|| damaged("none of its blocks is sound")),
            }
        });
        if replaced
            .as_ref()
            .is_err_and(|error| is_lost(error) || is_of_engine(error))
        {
            let (first, last) = names_of(&table);
            let file = corrupt.file.clone();
            lock(&self.corrupt).push(Corruption { first, last, file });
        }
        replaced
    }

    fn table_at(&self, file: &Path) -> Option<Arc<TableReader>> {
        let current = self.records.read();
        let mut tables = current.runs.iter().flat_map(|run| run.iter());
        tables.find(|table| table.path.as_path() == file).cloned()
    }

    /// Writes the sound entries into a new file. Gives its checksum unless it is empty, and the names that are lost.
    fn copy(&self, table: &TableReader, path: &Path, id: TableId) -> io::Result<(Option<Checksum>, Option<Names>)> {
        let mut writer = guard(|| Writer::new(path.to_owned(), id, 0))?
            .use_partitioned_index()
            .use_partitioned_filter()
            .use_index_block_compression(CompressionType::Lz4)
            .use_data_block_compression(CompressionType::Lz4)
            .use_data_block_size(self.records.block_bytes());
        // The table's own list of its files of values has no checksum, so it is made anew.
        let mut links = Vec::new();
        let lost = self.read_sound(table, |entry| {
            add_link(&mut links, &entry);
            writer.write(entry)
        })?;
        for link in links {
            writer.link_blob_file(link.blob_file_id, link.len, link.bytes, link.on_disk_bytes);
        }
        Ok((guard(|| writer.finish())?.map(|(_, sum)| sum), lost))
    }

    /// Gives `take` the entries of all sound blocks, in order. Returns names between which all others lie.
    fn read_sound(
        &self,
        table: &TableReader,
        mut take: impl FnMut(InternalValue) -> lsm_tree::Result<()>,
    ) -> io::Result<Option<Names>> {
        let read = |handle, kind| match guard(|| table.read(handle, kind, Wait::Always)) {
            Ok(block) => Ok(Some(block)),
            Err(error) => match self.read_errors.note(&table.path, error) {
                error if is_lost(&error) => Ok(None),
                error => Err(error),
            },
        };
        let top = read(table.regions.tli, BlockType::Index)?.filter(|_| table.regions.index.is_some());
        let top = top.ok_or_else(|| damaged("it has no list of its index blocks"))?;
        let (mut lost, mut passed): (Option<Names>, _) = (None, names_of(table).0);
        let mut pass = |last: Bytes, is_sound: bool| {
            if !is_sound {
                lost.get_or_insert((passed.clone(), Bytes::new())).1 = last.clone();
            }
            passed = last;
        };
        for (handle, last) in listed(&IndexBlock::new(top)) {
            let Some(index) = read(handle, BlockType::Index)? else {
                pass(last, false);
                continue;
            };
            for (handle, last) in listed(&IndexBlock::new(index)) {
                let block = read(handle, BlockType::Data)?.map(DataBlock::new);
                pass(last, block.is_some());
                if let Some(block) = block {
                    guard(|| {
                        block
                            .iter()
                            .try_for_each(|entry| take(entry.materialize(block.as_slice())))
                    })?;
                }
            }
        }
        Ok(lost)
    }
}

/// True if `lsm-tree` gave up, as it does when another table can't be opened.
fn is_of_engine(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::Other | io::ErrorKind::InvalidInput)
}

fn names_of(table: &TableReader) -> Names {
    let range = &table.metadata.key_range;
    (Bytes::copy_from_slice(range.min()), Bytes::copy_from_slice(range.max()))
}

/// The blocks in a list, each with its last name.
fn listed(list: &IndexBlock) -> Vec<(BlockHandle, Bytes)> {
    let blocks = list.iter().map(|block| {
        let last = Bytes::copy_from_slice(block.materialize(list.as_slice()).end_key());
        (BlockHandle::new(block.offset, block.size), last)
    });
    blocks.collect()
}

fn add_link(links: &mut Vec<LinkedFile>, entry: &InternalValue) {
    let Some(place) = values::place_of(entry) else { return };
    let at = links.partition_point(|link| link.blob_file_id < place.file);
    if links.get(at).is_none_or(|link| link.blob_file_id != place.file) {
        let link = LinkedFile {
            blob_file_id: place.file,
            bytes: 0,
            on_disk_bytes: 0,
            len: 0,
        };
        links.insert(at, link);
    }
    links[at].len += 1;
    links[at].bytes += place.value_bytes;
    links[at].on_disk_bytes += place.bytes;
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;
    use std::path::PathBuf;

    use lsm_tree::compaction::PullDown;
    use tempfile::TempDir;
    use twox_hash::XxHash3_64;

    use super::*;
    use crate::scrub::Scrubber;
    use crate::shared::tests::directory;
    use crate::tables::merge;

    const NAMES: u32 = 6_000;

    fn name(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    /// Can't be compressed. Every hundredth is separated.
    fn value(number: u32, round: u64) -> Bytes {
        let words = 0..if number.is_multiple_of(100) { 600 } else { 12 };
        let words = words.map(|word| XxHash3_64::oneshot_with_seed(word << 8 | round, &name(number)));
        Bytes::from_iter(words.flat_map(u64::to_le_bytes))
    }

    fn open(dir: &TempDir) -> Tables {
        Tables::open(dir.path(), 1 << 20).expect("opened")
    }

    /// Two tables with the same names, and the path of the newer one.
    fn written() -> (TempDir, Tables, PathBuf) {
        let dir = directory();
        let tables = open(&dir);
        for round in 0..2 {
            let items = (0..NAMES).map(|number| Ok((name(number), Some(value(number, round)))));
            tables.flush(items).expect("flushed");
        }
        let newer = tables.files()[&1].path.clone();
        (dir, tables, newer)
    }

    fn damage(file: &Path, offset: u64) {
        let file = std::fs::File::options().write(true).open(file).expect("there");
        file.write_all_at(b"damage", offset).expect("writable");
    }

    fn found(tables: &Tables) -> Vec<Corruption> {
        Scrubber::default().first_corruption(tables, || false)
    }

    /// How many names are gone. They must all be among those of `corrupt`, and none may show its older value.
    fn lost(tables: &Tables, corrupt: &Corruption) -> usize {
        let is_lost = |number: &u32| {
            let Some(stored) = tables.get(&name(*number), Wait::Always).expect("readable") else {
                assert!((&corrupt.first..=&corrupt.last).contains(&&name(*number)), "{number}");
                return true;
            };
            assert!(stored == value(*number, 1), "{number} is old");
            false
        };
        (0..NAMES).filter(is_lost).count()
    }

    fn span(corrupt: &Corruption) -> u32 {
        let number = |name: &[u8]| u32::from_be_bytes(name.try_into().expect("a name"));
        number(&corrupt.last) - number(&corrupt.first)
    }

    #[test]
    fn of_a_table_that_spans_all_names_only_those_of_the_damaged_block_are_given_up() {
        for (part, span_max) in [("data", 50), ("index", NAMES * 2 / 3), ("filter", 0)] {
            let (dir, tables, file) = written();
            let regions = tables.table_at(&file).expect("there").regions;
            let offset = match part {
                "data" => 300_000,
                "index" => *regions.index.expect("in pieces").offset() + 50,
                _ => *regions.filter.expect("there").offset() + 50,
            };
            damage(&file, offset);
            let [corrupt] = &found(&tables)[..] else {
                panic!("one file")
            };
            assert!(span(corrupt) <= span_max, "{part}: {corrupt:?}");
            tables.discard(corrupt).expect("given up");
            let gone = lost(&tables, corrupt);
            assert_eq!((gone > 0, file.exists()), (part != "filter", false), "{part}");
            drop(tables);
            let tables = open(&dir);
            // The second merge moves values, for which the copy must list their files.
            for _ in 0..2 {
                assert_eq!((found(&tables), lost(&tables, corrupt)), (vec![], gone), "{part}");
                assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
            }
            assert_eq!(lost(&tables, corrupt), gone, "{part}");
        }
    }

    #[test]
    fn damage_that_has_spread_since_it_was_reported_is_reported_again_before_anything_of_it_goes() {
        let (_dir, tables, file) = written();
        damage(&file, 300_000);
        let narrow = found(&tables).remove(0);
        damage(&file, 100_000);
        tables.discard(&narrow).expect_err("more would be lost");
        let unknown = (0..NAMES).filter(|number| tables.get(&name(*number), Wait::Always).is_err());
        assert!(unknown.count() > 0);
        let whole = lock(&tables.corrupt).remove(0);
        assert_eq!(span(&whole), NAMES - 1);
        tables.discard(&whole).expect("given up");
        assert!(found(&tables).is_empty() && lost(&tables, &whole) < 100);
    }

    #[test]
    fn if_another_table_can_not_be_opened_the_old_manifest_stays_and_flushes_go_on() {
        let (dir, tables, file) = written();
        damage(&file, 300_000);
        let narrow = found(&tables).remove(0);
        let older = std::fs::File::options().write(true).open(&tables.files()[&0].path);
        let older = older.expect("there");
        older.set_len(older.metadata().expect("there").len() - 20).expect("cut");
        tables.discard(&narrow).expect_err("the tree does not open");
        let whole = lock(&tables.corrupt).remove(0);
        tables.discard(&whole).expect("given up");
        drop(tables);
        assert!(lost(&open(&dir), &whole) < 50);
    }
}
