//! The test harness: a data directory, a store with its answers collected, and shorthands for records and operations.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use tempfile::TempDir;
use torc_core::base::id::{ActorEpoch, BucketId, Token};
use torc_core::base::time::Hlc;
use torc_core::model::bucket::Durability;
use torc_core::model::bucket::StorageClass::{self, Disk, Memory};
use torc_core::model::causality::{LwwRecord, Payload, Record, Value};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{
    BootState, CleanMarker, Direction, Range, ScanPage, StoreError, StoreHealth, StoreOp, StoreReply, Write,
};
use torc_store::{Completions, OpenError, Opened, Store, StoreOptions};

use crate::test_machine::{directory_in_memory, raise_files_limit};

pub const TIMEOUT: Duration = Duration::from_secs(60);
pub const BUCKET: BucketId = BucketId(2);
/// The only bucket that is not on disk.
pub const IN_MEMORY: BucketId = BucketId(4);
/// The folders of the records' long values: in format 9, and in format 8.
pub const VALUE_FILES: &str = "store/tables/records/long-values";
pub const BLOB_FILES: &str = "store/tables/records/blobs";
pub const MARKER: CleanMarker = CleanMarker {
    actor_epoch: ActorEpoch(77),
    key_epoch: 5,
    hlc: Hlc(123),
    incarnation: 1,
};

/// A data directory. It is removed with its last clone.
#[derive(Clone)]
pub struct Dir {
    pub options: StoreOptions,
    _made: Arc<TempDir>,
}

impl Dir {
    pub fn new() -> Self {
        Self::of(TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("writable"))
    }

    /// For small stores that start often: syncs cost nothing there.
    pub fn in_memory() -> Self {
        directory_in_memory().map_or_else(Self::new, Self::of)
    }

    /// The store gets the least memory, so flushes come soon.
    fn of(made: TempDir) -> Self {
        raise_files_limit();
        let _made = Arc::new(made);
        let options = StoreOptions {
            dir: _made.path().to_owned(),
            cluster: "test".into(),
            node: "n1".into(),
            memory_bytes_max: 8 << 20,
            sync_interval: Duration::from_millis(20),
            free_space_bytes_min: 1 << 20,
            writes_format_8: false,
        };
        Self { options, _made }
    }

    /// Makes the store write format 8 if `text`, a path or a script, is about blob files.
    pub fn fit_for(mut self, text: &str) -> Self {
        self.options.writes_format_8 = text.contains(BLOB_FILES);
        self
    }

    pub fn try_open(&self) -> Result<Tested, OpenError> {
        let (reply_to, replies) = channel();
        let (health_to, health) = channel();
        let Opened { store, boot } = Store::open(self.options.clone(), Arc::new(Collector(reply_to, health_to)))?;
        Ok(Tested {
            store,
            boot,
            replies,
            health,
            answered: BTreeMap::new(),
            next_token: 0,
            dir: self.clone(),
        })
    }

    pub fn open(&self) -> Tested {
        self.try_open().expect("sound")
    }

    /// The store must refuse to open, with this message.
    pub fn refuses(&self, words: &str) -> OpenError {
        let error = self.try_open().err().expect("refused");
        assert!(error.to_string().contains(words), "{error}");
        error
    }

    /// Writes the log to tables, as every start does.
    pub fn flush(&self) -> Self {
        let mut tested = self.open();
        tested.until(|_| self.segments().len() == 1);
        tested.stop()
    }

    /// A copy of the directory, as a kill would leave it now.
    pub fn copy(&self) -> Self {
        let try_copy = |_| {
            let mut copy = Self::in_memory();
            copy.options.writes_format_8 = self.options.writes_format_8;
            let mut command = Command::new("cp");
            command.arg("-R").args([self.join("."), copy.join("")]);
            command.status().expect("starts").success().then_some(copy)
        };
        // An open store makes and removes a link whenever it looks for a merge. `cp` fails if a file vanishes.
        (0..3).find_map(try_copy).expect("copied")
    }

    pub fn join(&self, part: &str) -> PathBuf {
        self.options.dir.join(part)
    }

    /// The files of a folder, in order.
    pub fn files(&self, folder: &str) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.join(folder)).into_iter().flatten();
        itertools::sorted(entries.map(|entry| entry.expect("readable").path())).collect()
    }

    /// Every name in the directory, with the time of its last change and its bytes.
    pub fn contents(&self) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
        let mut contents = BTreeMap::new();
        let mut left = vec![self.options.dir.clone()];
        while let Some(path) = left.pop() {
            let entries = path.read_dir().into_iter().flatten();
            left.extend(entries.map(|entry| entry.expect("readable").path()));
            let modified_at = path.metadata().and_then(|found| found.modified()).expect("there");
            let bytes = std::fs::read(&path).unwrap_or_default();
            contents.insert(path, (modified_at, bytes));
        }
        contents
    }

    /// The segments of the log, the oldest first.
    pub fn segments(&self) -> Vec<PathBuf> {
        let mut files = self.files("store/log");
        files.retain(|path| path.extension().is_some_and(|ending| ending == "log"));
        files
    }

    /// The newest table of records.
    pub fn table(&self) -> PathBuf {
        self.files("store/tables/records/tables").pop().expect("a table")
    }
}

struct Collector(Sender<Vec<(Token, StoreReply)>>, Sender<StoreHealth>);

// Send errors are ignored: the receiver is gone once a test drops its store.
impl Completions for Collector {
    fn stored(&self, batch: &mut Vec<(Token, StoreReply)>) {
        let _ = self.0.send(std::mem::take(batch));
    }

    fn health(&self, health: StoreHealth) {
        let _ = self.1.send(health);
    }
}

/// A store under test.
pub struct Tested {
    pub store: Store,
    pub boot: BootState,
    replies: Receiver<Vec<(Token, StoreReply)>>,
    health: Receiver<StoreHealth>,
    /// Answers that nobody has waited for yet. Immediate answers are put here too.
    pub answered: BTreeMap<Token, StoreReply>,
    next_token: u64,
    pub dir: Dir,
}

impl Tested {
    pub fn submit(&mut self, op: StoreOp) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        if let Some(reply) = self.store.submit(token, op) {
            self.answered.insert(token, reply);
        }
        token
    }

    pub fn wait(&mut self, token: Token) -> StoreReply {
        while !self.answered.contains_key(&token) {
            self.take(self.replies.recv_timeout(TIMEOUT).expect("an answer in time"));
        }
        self.answered.remove(&token).expect("answered")
    }

    /// Tells the store of each answer first, as the shell does.
    fn take(&mut self, batch: Vec<(Token, StoreReply)>) {
        for (first, reply) in batch {
            let all = self.store.answered(first, &reply).into_iter().chain([first]);
            self.answered.extend(all.map(|token| (token, reply.clone())));
        }
    }

    pub fn ask(&mut self, op: StoreOp) -> StoreReply {
        let token = self.submit(op);
        self.wait(token)
    }

    /// Submits all operations at once. Each must succeed.
    pub fn run(&mut self, ops: impl IntoIterator<Item = StoreOp>) {
        let tokens: Vec<_> = ops.into_iter().map(|op| self.submit(op)).collect();
        for token in tokens {
            assert_eq!(self.wait(token), StoreReply::Done);
        }
    }

    pub fn get(&mut self, key: &RecordKey) -> Result<Option<Arc<Record>>, StoreError> {
        match self.ask(get(key)) {
            StoreReply::Record(record) => Ok(record),
            StoreReply::Failed(error) => Err(error),
            other => panic!("not an answer to a get: {other:?}"),
        }
    }

    pub fn page(&mut self, scan: StoreOp) -> ScanPage {
        match self.ask(scan) {
            StoreReply::Page(page) => page,
            other => panic!("not a page: {other:?}"),
        }
    }

    /// Writes records, 500 in each commit.
    pub fn fill(&mut self, numbers: std::ops::Range<u64>, value: impl Fn(u64) -> Vec<u8>) {
        for numbers in Vec::from_iter(numbers).chunks(500) {
            let writes = numbers.iter().map(|&at| write(key(at), record(&value(at))));
            self.run([commit(writes, Durability::Buffered)]);
        }
    }

    /// Each of these records must have its value.
    pub fn holds(&mut self, numbers: impl IntoIterator<Item = u64>, value: impl Fn(u64) -> Vec<u8>) {
        for number in numbers {
            assert_eq!(self.get(&key(number)), Ok(record(&value(number))), "{number}");
        }
    }

    /// Waits for a condition. Meanwhile it keeps the store busy, as a node would.
    pub fn until(&mut self, is_so: impl Fn(&Store) -> bool) {
        let until = Instant::now() + TIMEOUT;
        while !is_so(&self.store) {
            assert!(Instant::now() < until, "{:?}", self.store.stats());
            let _ = self.get(&key(0));
            self.take(self.replies.recv_timeout(Duration::from_millis(5)).unwrap_or_default());
        }
    }

    /// Waits until the store reports a health that meets the condition.
    pub fn tells(&self, is_so: impl Fn(StoreHealth) -> bool) {
        while !is_so(self.health.recv_timeout(TIMEOUT).expect("told in time")) {}
    }

    /// Stops cleanly.
    pub fn stop(mut self) -> Dir {
        self.store.stop(Some(MARKER), b"trees").expect("a clean stop");
        self.dir
    }

    /// Ends without a clean stop.
    pub fn end(self) -> Dir {
        self.dir
    }
}

pub fn class_of(bucket: BucketId) -> StorageClass {
    if bucket == IN_MEMORY { Memory } else { Disk }
}

/// Writes a record, or removes it.
pub fn write(key: RecordKey, record: Option<Arc<Record>>) -> Write {
    let class = class_of(key.bucket());
    Write { key, record, class }
}

pub fn commit(writes: impl IntoIterator<Item = Write>, durability: Durability) -> StoreOp {
    StoreOp::Commit {
        writes: Vec::from_iter(writes),
        durability,
        is_cold: false,
    }
}

pub fn put(key: RecordKey, record: Option<Arc<Record>>) -> StoreOp {
    commit([write(key, record)], Durability::Synced)
}

pub fn get(key: &RecordKey) -> StoreOp {
    let class = class_of(key.bucket());
    let key = key.clone();
    StoreOp::Get { key, class }
}

pub fn scan(range: Range, records_max: u32, bytes_max: usize, is_background: bool) -> StoreOp {
    StoreOp::Scan {
        class: class_of(range.bucket),
        range,
        direction: Direction::Forwards,
        records_max,
        bytes_max,
        is_background,
    }
}

/// A record that holds `value`, in the form that writes take and reads give.
pub fn record(value: &[u8]) -> Option<Arc<Record>> {
    Some(Arc::new(Record::Lww(LwwRecord {
        payload: Payload::Value(Value::plain(Bytes::copy_from_slice(value))),
        ..LwwRecord::default()
    })))
}

pub fn key(number: u64) -> RecordKey {
    let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    RecordKey::new(BUCKET, hash, format!("key-{number}").as_bytes(), b"")
}

pub fn all_of(bucket: BucketId) -> Range {
    let start = RecordKey::range_start(bucket, 0);
    let end = None;
    Range { bucket, start, end }
}

/// Flips a bit of a file, in place: an open store would notice a truncation. `at` chooses the byte.
pub fn damage(file: &Path, at: impl FnOnce(&[u8]) -> usize) {
    let bytes = std::fs::read(file).expect("readable");
    let at = at(&bytes);
    let file = std::fs::File::options().write(true).open(file).expect("writable");
    file.write_all_at(&[bytes[at] ^ 0x10], at as u64).expect("written");
}
