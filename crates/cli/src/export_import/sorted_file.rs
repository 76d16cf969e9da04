//! Keeps the records of a snapshot in a temporary file, in the order of their names: an external merge sort. Memory
//! holds only the first name of each block.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use torc_txn::feed::{Write, put_write, writes_in};
use torc_txn::limits::ITEM_BYTES;
use torc_txn::{Name, Page, Range};

/// A block ends at this size. Finding one record reads a block.
const BLOCK_BYTES: usize = 32 << 10;
/// A sorter writes a run when it holds this much.
const RUN_BYTES: usize = if cfg!(test) { 100 << 10 } else { 8 << 20 };
/// A page ends at this size, so that long values don't fill the memory.
const PAGE_BYTES: usize = 1 << 20;

/// Takes writes in any order. Of those with one name, the last counts.
pub(crate) struct Sorter {
    held: BTreeMap<Name, Option<Bytes>>,
    held_bytes: usize,
    file: BlockFile,
    /// The sorted runs, the oldest first.
    runs: Vec<Vec<Block>>,
}

pub(crate) struct SortedFile {
    file: BlockFile,
    blocks: Vec<Block>,
    /// The block that was read last, and its index.
    cached: Option<(usize, Vec<Write>)>,
}

struct BlockFile {
    file: File,
    length: u64,
}

struct Block {
    first: Name,
    offset: u64,
    length: usize,
}

impl Sorter {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            held: BTreeMap::new(),
            held_bytes: 0,
            file: BlockFile::new()?,
            runs: Vec::new(),
        })
    }

    pub(crate) fn push(&mut self, (name, record): Write) -> io::Result<()> {
        self.held_bytes += ITEM_BYTES + name.len() + record.as_ref().map_or(0, Bytes::len);
        self.held.insert(name, record);
        if self.held_bytes >= RUN_BYTES {
            self.end_run()
        } else {
            Ok(())
        }
    }

    fn end_run(&mut self) -> io::Result<()> {
        self.held_bytes = 0;
        let writes = std::mem::take(&mut self.held).into_iter().map(Ok);
        self.runs.push(self.file.append(writes)?);
        Ok(())
    }
}

impl SortedFile {
    /// The records that are left after the writes of all sorters. Those of a later sorter count as later.
    pub(crate) fn merge(mut sorters: Vec<Sorter>) -> io::Result<Self> {
        sorters.iter_mut().try_for_each(Sorter::end_run)?;
        let runs = (sorters.iter()).flat_map(|sorter| sorter.runs.iter().map(|run| sorter.file.writes_of(run)));
        let mut runs = Vec::from_iter(runs.rev());
        // The next write of each run. Of equal names, that of the newest run comes first.
        let mut heap = BinaryHeap::new();
        let mut due = Vec::from_iter(0..runs.len());
        let mut last = None;
        let mut next = || loop {
            for run in due.drain(..) {
                let write = runs[run].next().transpose()?;
                heap.extend(write.map(|(name, record)| Reverse((name, run, record))));
            }
            let Some(Reverse((name, run, record))) = heap.pop() else {
                return Ok(None);
            };
            due.push(run);
            if last.replace(name.clone()).as_ref() != Some(&name) && record.is_some() {
                return Ok(Some((name, record)));
            }
        };
        let mut file = BlockFile::new()?;
        let blocks = file.append(std::iter::from_fn(|| next().transpose()))?;
        let cached = None;
        Ok(Self { file, blocks, cached })
    }

    /// The first records of a range, which is read forwards.
    pub(crate) fn scan(&mut self, range: &Range) -> io::Result<Page> {
        let mut page = Page::default();
        let mut bytes = 0;
        let after = self.blocks.partition_point(|block| block.first <= range.start);
        for index in after.saturating_sub(1)..self.blocks.len() {
            if self.blocks[index].first >= range.end {
                break;
            }
            let writes = self.block(index)?;
            let start = writes.partition_point(|(name, _)| *name < range.start);
            for (name, record) in writes[start..].iter().take_while(|(name, _)| *name < range.end) {
                if page.records.len() >= range.records_max as usize || bytes >= PAGE_BYTES {
                    page.next = Some(name.clone());
                    return Ok(page);
                }
                let record = record.clone().unwrap_or_default();
                bytes += record.len();
                page.records.push((name.clone(), record));
            }
        }
        Ok(page)
    }

    fn block(&mut self, index: usize) -> io::Result<&[Write]> {
        let cached = match self.cached.take() {
            Some(cached) if cached.0 == index => cached,
            _ => (index, self.file.read(&self.blocks[index])?),
        };
        Ok(&self.cached.insert(cached).1)
    }
}

impl BlockFile {
    fn new() -> io::Result<Self> {
        let file = tempfile::tempfile()?;
        Ok(Self { file, length: 0 })
    }

    fn append(&mut self, writes: impl Iterator<Item = io::Result<Write>>) -> io::Result<Vec<Block>> {
        let mut writes = writes.fuse();
        let mut blocks = Vec::new();
        loop {
            let mut bytes = Vec::new();
            let mut first = None;
            while bytes.len() < BLOCK_BYTES
                && let Some((name, record)) = writes.next().transpose()?
            {
                // The copy lets go of the buffer that the name lies in.
                first.get_or_insert_with(|| Name::copy_from_slice(&name));
                put_write(&mut bytes, &name, record.as_deref());
            }
            let Some(first) = first else { return Ok(blocks) };
            self.file.write_all(&bytes)?;
            blocks.push(Block {
                first,
                offset: self.length,
                length: bytes.len(),
            });
            self.length += bytes.len() as u64;
        }
    }

    fn read(&self, block: &Block) -> io::Result<Vec<Write>> {
        let mut bytes = vec![0; block.length];
        self.file.read_exact_at(&mut bytes, block.offset)?;
        writes_in(&bytes.into()).ok_or_else(|| io::Error::other("it has changed since it was written"))
    }

    fn writes_of(&self, run: &[Block]) -> impl Iterator<Item = io::Result<Write>> {
        run.iter().flat_map(|block| match self.read(block) {
            Ok(writes) => Vec::from_iter(writes.into_iter().map(Ok)),
            Err(error) => vec![Err(error)],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_write_of_the_last_sorter_counts_across_runs_and_blocks() -> io::Result<()> {
        let name = |number: u64| Name::from(format!("name{:04}", number % 3_001));
        let mut expected = BTreeMap::new();
        let mut sorters = Vec::new();
        for writes in [0..9_000_u64, 9_000..10_500] {
            let mut sorter = Sorter::new()?;
            for number in writes {
                let record = (number % 5 > 0).then(|| Bytes::from(format!("{number:0100}")));
                expected.insert(name(number * 7), record.clone());
                sorter.push((name(number * 7), record))?;
            }
            assert!(!sorter.runs.is_empty());
            sorters.push(sorter);
        }
        let mut sorted = SortedFile::merge(sorters)?;
        assert!(sorted.blocks.len() > 2);
        let mut range = Range::forwards(name(10), name(2_900), 77);
        let expected = expected.range(name(10)..name(2_900));
        let expected = Vec::from_iter(expected.filter_map(|(name, record)| Some((name.clone(), record.clone()?))));
        let mut found = Vec::new();
        while range.start < range.end {
            let page = sorted.scan(&range)?;
            assert!(page.records.len() <= 77);
            found.extend(page.records);
            range.advance(page.next);
        }
        assert_eq!(found, expected);
        Ok(())
    }
}
