//! A store with its answers collected, and shorthands for records and operations.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use torc_core::bucket::{Durability, StorageClass};
use torc_core::causality::{LwwRecord, Payload, Record, Value};
use torc_core::id::{BucketId, Life, Token};
use torc_core::key::RecordKey;
use torc_core::storage::{BootState, CleanMarker, Page, Range, StoreError, StoreHealth, StoreOp, StoreReply, Write};
use torc_core::time::Hlc;
use torc_store::{Completions, OpenError, Opened, Store, StoreOptions};

pub const PATIENCE: Duration = Duration::from_secs(20);
pub const MIB: u64 = 1 << 20;

struct Collector(Sender<(Token, StoreReply)>, Sender<StoreHealth>);

// Nobody listens any more when a test drops its store.
impl Completions for Collector {
    fn stored(&self, batch: &mut Vec<(Token, StoreReply)>) {
        for reply in batch.drain(..) {
            let _ = self.0.send(reply);
        }
    }

    fn health(&self, health: StoreHealth) {
        let _ = self.1.send(health);
    }
}

/// A store under test.
pub struct Tested {
    pub store: Store,
    pub boot: BootState,
    replies: Receiver<(Token, StoreReply)>,
    pub health: Receiver<StoreHealth>,
    answered: BTreeMap<Token, StoreReply>,
    next_token: u64,
}

/// A directory under `target/`, removed at the end.
pub fn directory() -> tempfile::TempDir {
    let parent = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    tempfile::Builder::new()
        .prefix("store-")
        .tempdir_in(parent)
        .expect("target is writable")
}

pub fn options(dir: &Path) -> StoreOptions {
    StoreOptions {
        dir: dir.to_owned(),
        cluster: "test".into(),
        node: "n1".into(),
        memory_bytes_max: 64 * MIB,
        sync_interval: Duration::from_millis(20),
        free_space_bytes_min: 0,
    }
}

/// The same with the least memory: flushes come soon.
pub fn small(dir: &Path) -> StoreOptions {
    let memory_bytes_max = 8 * MIB;
    StoreOptions {
        memory_bytes_max,
        ..options(dir)
    }
}

pub fn open(dir: &Path) -> Tested {
    open_with(options(dir)).unwrap_or_else(|error| panic!("{error}"))
}

pub fn open_with(options: StoreOptions) -> Result<Tested, OpenError> {
    let ((reply_to, replies), (health_to, health)) = (channel(), channel());
    let Opened { store, boot } = Store::open(options, Arc::new(Collector(reply_to, health_to)))?;
    let (answered, next_token) = (BTreeMap::new(), 0);
    Ok(Tested {
        store,
        boot,
        replies,
        health,
        answered,
        next_token,
    })
}

impl Tested {
    /// Submits and gives the token; an inline answer is kept for `wait`.
    pub fn submit(&mut self, op: StoreOp) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        if let Some(reply) = self.store.submit(token, op) {
            self.answered.insert(token, reply);
        }
        token
    }

    /// True if the store answered as it was asked.
    pub fn is_answered_on_the_spot(&self, token: Token) -> bool {
        self.answered.contains_key(&token)
    }

    /// The answer to `token`.
    pub fn wait(&mut self, token: Token) -> StoreReply {
        let until = Instant::now() + PATIENCE;
        loop {
            if let Some(reply) = self.answered.remove(&token) {
                return reply;
            }
            let left = until.saturating_duration_since(Instant::now());
            let reply = self.replies.recv_timeout(left).expect("an answer in time");
            self.take(reply);
        }
    }

    fn take(&mut self, (first, reply): (Token, StoreReply)) {
        // As the shell does: the store is told first.
        let others = self.store.answered(first, &reply);
        let all = others.into_iter().chain([first]);
        self.answered.extend(all.map(|token| (token, reply.clone())));
    }

    pub fn ask(&mut self, op: StoreOp) -> StoreReply {
        let token = self.submit(op);
        self.wait(token)
    }

    pub fn put(&mut self, key: &RecordKey, value: &[u8]) -> StoreReply {
        self.ask(commit(&[(key, value)], Durability::Synced))
    }

    pub fn get(&mut self, key: &RecordKey) -> Result<Option<Vec<u8>>, StoreError> {
        match self.ask(get(key)) {
            StoreReply::Record(record) => Ok(record.map(|record| value_of(&record))),
            StoreReply::Failed(error) => Err(error),
            other => panic!("not an answer to a get: {other:?}"),
        }
    }

    pub fn page(&mut self, range: Range, records_max: u32, bytes_max: usize) -> Page {
        match self.ask(scan(range, StorageClass::Disk, records_max, bytes_max, false)) {
            StoreReply::Page(page) => page,
            other => panic!("not a page: {other:?}"),
        }
    }

    /// Commits these together.
    pub fn write(&mut self, writes: Vec<Write>, durability: Durability) {
        assert_eq!(
            self.ask(StoreOp::Commit {
                writes,
                durability,
                is_cold: false
            }),
            StoreReply::Done
        );
    }

    /// Writes many records, many in each commit.
    pub fn fill(&mut self, class: StorageClass, numbers: std::ops::Range<u64>, value: impl Fn(u64) -> Vec<u8>) {
        let mut writes = numbers
            .map(|number| write(&key(number), Some(record(&value(number))), class))
            .peekable();
        while writes.peek().is_some() {
            self.write(writes.by_ref().take(500).collect(), Durability::Buffered);
        }
    }

    /// Each of these records has its value.
    #[track_caller]
    pub fn holds(&mut self, numbers: impl IntoIterator<Item = u64>, value: impl Fn(u64) -> Vec<u8>) {
        for number in numbers {
            assert_eq!(self.get(&key(number)), Ok(Some(value(number))), "{number}");
        }
    }

    /// Looks until it is so; asks the store for something meanwhile, as a node would.
    pub fn until(&mut self, is_so: impl Fn(&Store) -> bool) {
        let until = Instant::now() + PATIENCE;
        while !is_so(&self.store) {
            assert!(Instant::now() < until, "{:?}", self.store.stats());
            let _ = self.get(&key(0));
            while let Ok(reply) = self.replies.try_recv() {
                self.take(reply);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    pub fn stop(mut self) {
        self.store.stop(Some(marker()), b"trees").expect("a clean stop");
    }
}

pub fn marker() -> CleanMarker {
    CleanMarker {
        life: Life(77),
        birth: 5,
        hlc: Hlc(123),
        incarnation: 1,
    }
}

/// Writes a record, or removes it.
pub fn write(key: &RecordKey, record: Option<Arc<Record>>, class: StorageClass) -> Write {
    let key = key.clone();
    Write { key, record, class }
}

pub fn commit(writes: &[(&RecordKey, &[u8])], durability: Durability) -> StoreOp {
    let write = |(key, value): &(&RecordKey, &[u8])| write(key, Some(record(value)), StorageClass::Disk);
    let writes = writes.iter().map(write).collect();
    StoreOp::Commit {
        writes,
        durability,
        is_cold: false,
    }
}

pub fn get(key: &RecordKey) -> StoreOp {
    let (key, class) = (key.clone(), StorageClass::Disk);
    StoreOp::Get { key, class }
}

pub fn scan(range: Range, class: StorageClass, records_max: u32, bytes_max: usize, may_wait: bool) -> StoreOp {
    StoreOp::Scan {
        range,
        class,
        records_max,
        bytes_max,
        may_wait,
    }
}

/// A record that holds `value`.
pub fn record(value: &[u8]) -> Arc<Record> {
    let payload = Payload::Value(Value::plain(Bytes::copy_from_slice(value)));
    Arc::new(Record::Lww(LwwRecord {
        payload,
        ..LwwRecord::default()
    }))
}

pub fn value_of(record: &Record) -> Vec<u8> {
    match record.as_lww().map(|lww| &lww.payload) {
        Some(Payload::Value(value)) => value.data.to_vec(),
        other => panic!("not a value: {other:?}"),
    }
}

/// A name in bucket 2.
pub fn key(number: u64) -> RecordKey {
    key_in(BucketId(2), number)
}

pub fn key_in(bucket: BucketId, number: u64) -> RecordKey {
    let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    RecordKey::new(bucket, hash, format!("key-{number}").as_bytes(), b"")
}

/// Everything of a bucket.
pub fn all_of(bucket: BucketId) -> Range {
    Range {
        bucket,
        start: RecordKey::range_start(bucket, 0),
        end: None,
    }
}

/// Copies a directory as it is now: what a kill would leave, the page cache included.
pub fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("writable");
    let mut copy = Command::new("cp");
    copy.arg("-r").arg(from.join(".")).arg(to).stderr(Stdio::null());
    // A table that a merge has just removed is not needed by what it has put in its place.
    let _ = copy.status().expect("starts");
}

/// What is in a part of a data directory, in order.
pub fn files(dir: &Path, part: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir.join(part)).expect("readable");
    let mut files: Vec<_> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    files
}

/// The segments of the log, the oldest first.
pub fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut files = files(dir, "store/log");
    files.retain(|path| path.extension().is_some_and(|ending| ending == "log"));
    files
}

/// Writes what the log holds to tables, as every start does.
pub fn flush(options: &StoreOptions) {
    let mut tested = open_with(options.clone()).expect("opens");
    tested.until(|_| segments(&options.dir).len() == 1);
    tested.stop();
}

/// The largest table.
pub fn table(dir: &Path) -> PathBuf {
    let tables = files(dir, "store/tables/records/tables").into_iter();
    let largest = tables.max_by_key(|path| path.metadata().map_or(0, |file| file.len()));
    largest.expect("a table")
}

/// Flips a bit of a file, `at` a place that its length gives.
pub fn damage(file: &Path, at: impl FnOnce(usize) -> usize) {
    let mut bytes = std::fs::read(file).expect("readable");
    let at = at(bytes.len());
    bytes[at] ^= 0x10;
    std::fs::write(file, bytes).expect("writable");
}
