//! `--check`: the load runs as usual, but into buckets in this program's memory. They have the commands and limits of
//! the real ones, so they refuse what those would.

use std::collections::BTreeMap;
use std::rc::Rc;

use torc_core::base::limits::VALUE_BYTES_MAX_MAX;
use torc_redis::interpreter::Interpreter;
use torc_redis::{JobBuilder, Memory, Piece, RedisReplies, Reply};
use torc_scripts::Lua;
use torc_txn::Ending;

use super::connection::{Command, command};
use super::snapshot::now_ms;
use super::translation::is;

/// The memory for keys that later writes may depend on. Beyond it, each write is tried on an empty bucket.
pub(crate) const KEPT_BYTES_MAX: usize = 512 << 20;
/// The memory for keys that no later write depends on.
const UNUSED_BYTES_MAX: usize = 4 << 20;
/// The kept records are measured whenever so much has been written.
const MEASURE_AFTER_BYTES: usize = 128 << 20;
/// About the memory that a record takes beside its name and value.
const RECORD_BYTES: usize = 128;
/// No node's Redis port reads a longer word.
const WORD_BYTES_MAX: usize = VALUE_BYTES_MAX_MAX as usize + (1 << 20);

pub(crate) struct Rehearsal {
    buckets: BTreeMap<u64, Memory>,
    /// For each bucket that refuses writes at a size limit: how many bytes the snapshot's further keys may have.
    pub room_bytes: BTreeMap<u64, u64>,
    lua: Rc<dyn Interpreter>,
    /// Writes follow the snapshot.
    follows: bool,
    /// The keys have exceeded [`KEPT_BYTES_MAX`], so a write may miss one that the real bucket will have.
    pub has_forgotten: bool,
    /// The bytes written since the buckets were last measured or emptied.
    written_bytes: usize,
}

impl Rehearsal {
    pub(crate) fn new(follows: bool) -> Self {
        Self {
            buckets: BTreeMap::new(),
            room_bytes: BTreeMap::new(),
            lua: Rc::new(Lua::default()),
            follows,
            has_forgotten: false,
            written_bytes: 0,
        }
    }

    pub(crate) fn has(&self, database: u64) -> bool {
        self.buckets.contains_key(&database)
    }

    /// Gives a database an empty bucket.
    pub(crate) fn add(&mut self, database: u64, value_bytes_max: u32) {
        let mut bucket = Memory::new(Some(Rc::clone(&self.lua)));
        bucket.context.value_bytes_max = value_bytes_max;
        bucket.context.wall_ms = now_ms();
        if self.follows {
            // The bucket's clock stands still, so this hold lasts.
            bucket.run(&["TORC.HOLDEXPIRY", "1000"]);
        }
        self.buckets.insert(database, bucket);
    }

    /// Runs a command in a bucket that was added.
    pub(crate) fn run(&mut self, database: u64, words: &Command) -> Reply {
        if let Some(long) = words.iter().find(|word| word.len() > WORD_BYTES_MAX) {
            let bytes = long.len();
            return Reply::error(format!(
                "TOOLARGE a word has {bytes} bytes, and may have {WORD_BYTES_MAX}"
            ));
        }
        if let Some(room_bytes) = self.room_bytes.get_mut(&database)
            && let [name, key, piece] = &words[..]
            && is(name, "torc.import")
        {
            if *room_bytes == 0 {
                return Reply::error(
                    "OOM the keys exceed the bucket's size limit; `torc bucket set --bytes-max` raises it",
                );
            }
            *room_bytes = room_bytes.saturating_sub((key.len() + piece.len()) as u64);
        }
        let keeps_keys = self.follows && !self.has_forgotten;
        let first_piece = if keeps_keys { None } else { as_first_piece(words) };
        let is_in_the_way = self.has_forgotten && first_piece.is_none() && self.written_bytes > 0;
        if is_in_the_way || (!keeps_keys && self.written_bytes > UNUSED_BYTES_MAX) {
            self.empty();
        }
        let mut job = JobBuilder::pipeline();
        job.push(first_piece.as_ref().unwrap_or(words));
        let bucket = self.buckets.get_mut(&database).expect("the bucket was added");
        let done = bucket.call(&job.finish());
        let lengths = done
            .writes
            .iter()
            .filter_map(|(name, value)| Some(name.len() + value.as_ref()?.len()));
        self.written_bytes += lengths.map(|length| RECORD_BYTES + length).sum::<usize>();
        if keeps_keys && self.written_bytes > MEASURE_AFTER_BYTES {
            self.measure();
        }
        // In the load's transactions, a command that would wait returns nil.
        let Ending::Answered(replies) = done.ending else {
            return Reply::Nil;
        };
        replies
            .decode()
            .and_then(|mut replies| replies.pop())
            .unwrap_or(Reply::Nil)
    }

    fn measure(&mut self) {
        self.written_bytes = 0;
        self.buckets.values_mut().for_each(|bucket| bucket.sweep());
        let records = self.buckets.values().flat_map(|bucket| &bucket.records);
        let bytes: usize = records
            .map(|(name, value)| RECORD_BYTES + name.len() + value.len())
            .sum();
        if bytes > KEPT_BYTES_MAX {
            self.has_forgotten = true;
            self.empty();
        }
    }

    fn empty(&mut self) {
        self.written_bytes = 0;
        for (database, bucket) in std::mem::take(&mut self.buckets) {
            self.add(database, bucket.context.value_bytes_max);
        }
    }
}

/// An import of a piece that needs no earlier piece of its key. `None` for any other command.
fn as_first_piece(words: &Command) -> Option<Command> {
    let [name, key, piece] = &words[..] else { return None };
    if !is(name, "torc.import") {
        return None;
    }
    let mut piece = Piece::decode(piece)?;
    piece.number = 0;
    Some(command([name, key, &piece.encode()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_beyond_the_size_limit_are_refused() {
        let mut rehearsal = Rehearsal::new(false);
        rehearsal.add(0, 1_000);
        rehearsal.room_bytes.insert(0, 1_000);
        let piece = Piece::of_string("".into(), vec![0; 600].into()).encode();
        let replies = ["a", "b", "c"].map(|key| rehearsal.run(0, &command([&"TORC.IMPORT", &key, &piece])));
        assert!(matches!(
            replies,
            [Reply::Integer(1), Reply::Integer(1), Reply::Error(_)]
        ));
    }

    #[test]
    fn keys_are_kept_for_later_writes_until_they_are_forgotten_but_limits_always_hold() {
        let mut rehearsal = Rehearsal::new(true);
        rehearsal.add(3, 5);
        let append = command([&"APPEND", &"k", &"abc"]);
        assert_eq!(rehearsal.run(3, &append), Reply::Integer(3));
        assert!(matches!(rehearsal.run(3, &append), Reply::Error(_)));
        rehearsal.has_forgotten = true;
        assert_eq!(rehearsal.run(3, &append), Reply::Integer(3));
        assert!(matches!(
            rehearsal.run(3, &command([&"SET", &"k", &"abcdef"])),
            Reply::Error(_)
        ));
    }
}
