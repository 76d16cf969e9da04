//! Checks for the change *feed*, in which a consistent bucket keeps its recent writes, against the committed Raft log.
//! Writes are numbered by *revision*. A watcher sees the changes of every entry, once and in order, or is told that its
//! cursor is too old. A backup, restored, has the bucket's records as of its *mark*, the revision at which it ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::consistent::records;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::raft::Content;
use torc_txn::codec::Reader;
use torc_txn::feed::{self, BackupPoint, Commit, Copied, Copier, Loader, Record, Refusal, Watcher, Write};
use torc_txn::{Head, Job, Languages, Memory, Name, Replies, names};

use crate::checkers::Violation;
use crate::consistent::checkers::raft::{Committed, RaftChecker};
use crate::consistent::run::workload::{COPIER, WATCHER};
use crate::rng::Rng;
use crate::setup::consistent::BUCKET;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_043;
/// A retention of the feed that is longer than any run.
const FOR_EVER_MS: u64 = 3_600_000;

/// A watcher and a backup, each with one call at a time, at any node.
pub(super) struct Readers {
    requests: BTreeMap<RequestId, usize>,
    rng: Rng,
    kept_ms: u64,
    watch: Option<Watch>,
    /// The watcher's next or current call keeps the feed on for it.
    is_renewing: bool,
    backup: Backup,
}

struct Watch {
    watcher: Watcher,
    from: u64,
    seen: Vec<Commit>,
    /// How many committed entries have been compared with `seen`.
    checked_entries: usize,
    /// The revision after those entries.
    checked_revision: u64,
}

struct Backup {
    copier: Copier,
    pages: Vec<(Name, Bytes)>,
    feed: Vec<Record>,
    /// The mark at which the full backup ended. Later parts are incremental.
    first: Option<BackupPoint>,
}

impl Backup {
    fn new(kept_ms: u64) -> Self {
        Self {
            copier: Copier::whole(kept_ms),
            pages: Vec::new(),
            feed: Vec::new(),
            first: None,
        }
    }
}

impl Readers {
    /// Schedules the watcher and the backup, in one run of four.
    pub(super) fn new(first_call_us: u64, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        for reader in [WATCHER, COPIER].repeat(rng.percent(25).into()) {
            let at_us = first_call_us + rng.below(1_000_000);
            world.schedule(at_us, Event::Outside(Alarm::Client(reader, 0)));
        }
        let kept_ms = rng.pick(&[400, 3_000, FOR_EVER_MS]);
        Self {
            requests: BTreeMap::new(),
            rng,
            kept_ms,
            watch: None,
            is_renewing: false,
            backup: Backup::new(kept_ms),
        }
    }

    pub(super) fn send_next(&mut self, reader: usize, world: &mut World) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if world.now_us >= world.setup.hostile_us {
            return;
        }
        let (job, wait_ms) = match (reader, &mut self.watch) {
            (COPIER, _) => (self.backup.copier.job(), 0),
            (_, Some(watch)) if !self.is_renewing => (watch.next_job(&mut self.rng), self.rng.pick(&[0, 500])),
            (_, _) => (feed::Call::Watch { kept_ms: self.kept_ms }.job(), 0),
        };
        let options = Options {
            timeout_ms: Some(5_000),
            ..Options::default()
        };
        let call = Call {
            bucket: BUCKET,
            job,
            wait_ms,
            options,
        };
        match world.request(self.rng.index(world.hosts.len()), Command::Call(call)) {
            Some(request) => drop(self.requests.insert(request, reader)),
            None => self.rest(reader, world),
        }
    }

    fn rest(&mut self, reader: usize, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(100, 1_000_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(reader, 0)));
    }

    /// Judges an outcome, which is `None` if the node has died. False if the request is another client's.
    pub(super) fn end(
        &mut self,
        request: RequestId,
        outcome: Option<&Outcome>,
        raft: &RaftChecker,
        world: &mut World,
    ) -> Result<bool, Violation> {
        let Some(reader) = self.requests.remove(&request) else {
            return Ok(false);
        };
        self.rest(reader, world);
        let Some(Outcome::Replies(replies, _)) = outcome else {
            return Ok(true);
        };
        let refusal = match reader {
            COPIER => self.copy(replies, raft)?,
            _ => self.follow(replies, raft)?,
        };
        let may_expire = self.kept_ms < FOR_EVER_MS || world.has_dropped_changes;
        match refusal {
            None | Some(Refusal::Unreadable) => {}
            Some(Refusal::TooOld { .. }) if may_expire && reader == COPIER => self.backup = Backup::new(self.kept_ms),
            Some(Refusal::TooOld { .. }) if may_expire => self.watch = None,
            Some(refusal) => return Violation::new("feed", format!("nothing explains {refusal:?}")).map(|()| true),
        }
        Ok(true)
    }

    fn follow(&mut self, replies: &Replies, raft: &RaftChecker) -> Result<Option<Refusal>, Violation> {
        let Some(watch) = &mut self.watch else {
            self.is_renewing = false;
            let begin = |mark: BackupPoint| Watch {
                watcher: Watcher::after(mark.revision),
                from: mark.revision,
                seen: Vec::new(),
                checked_entries: 0,
                checked_revision: 0,
            };
            return Ok(BackupPoint::of(replies)
                .map(|mark| self.watch = Some(begin(mark)))
                .err());
        };
        if std::mem::take(&mut self.is_renewing) {
            return Ok(Refusal::check(replies).err());
        }
        self.is_renewing = self.kept_ms < FOR_EVER_MS && self.rng.percent(50);
        match watch.watcher.on_replies(replies) {
            Ok(commits) => watch.check(commits, raft).map(|()| None),
            Err(refusal) => Ok(Some(refusal)),
        }
    }

    fn copy(&mut self, replies: &Replies, raft: &RaftChecker) -> Result<Option<Refusal>, Violation> {
        let backup = &mut self.backup;
        match backup.copier.on_replies(replies) {
            Err(refusal) => return Ok(Some(refusal)),
            Ok(Copied::Page(records)) => backup.pages.extend(records),
            Ok(Copied::PartialPage(_)) => panic!("a record is lost, although one replica at most is damaged"),
            Ok(Copied::Feed(records, None)) => backup.feed.extend(records),
            Ok(Copied::Feed(records, Some(mark))) => {
                backup.feed.extend(records);
                backup.copier = Copier::after(mark.revision, self.kept_ms);
                let first = backup.first.get_or_insert(mark.clone()).clone();
                let until_ms = self.rng.percent(50).then(|| first.wall_ms + self.rng.below(2_000));
                let loader = Loader::new(first, until_ms);
                check_restored(&backup.restored(loader, &mark, &mut self.rng), raft)?;
                if self.rng.percent(50) {
                    self.backup = Backup::new(self.kept_ms);
                }
            }
        }
        Ok(None)
    }
}

impl Watch {
    /// The watcher's next read. Sometimes it connects anew first, from the last or an earlier revision that it was
    /// given.
    fn next_job(&mut self, rng: &mut Rng) -> Job {
        if rng.percent(30) {
            self.seen.truncate(self.seen.len().saturating_sub(rng.index(3)));
            self.watcher = Watcher::after(self.seen.last().map_or(self.from, |commit| commit.revision));
            self.checked_entries = 0;
            self.checked_revision = 0;
        }
        self.watcher.job()
    }

    /// Adds newly seen commits, and compares them with the log's entries up to the watcher's revision.
    fn check(&mut self, commits: Vec<Commit>, raft: &RaftChecker) -> Result<(), Violation> {
        for commit in commits {
            if commit.revision <= self.seen.last().map_or(self.from, |last| last.revision) {
                return Violation::new("feed", format!("{commit:?} comes again, or out of order"));
            }
            self.seen.push(commit);
        }
        let last = raft
            .records
            .records
            .iter()
            .find_map(|(name, root)| revision_in(name, root));
        if self.watcher.revision() > last.unwrap_or(0) {
            return Violation::new("feed", format!("a watcher is ahead of the committed revision {last:?}"));
        }
        for (revision, writes) in entries(raft, self.checked_entries) {
            let before = self.checked_revision;
            let after = revision.unwrap_or(self.checked_revision);
            if after > self.watcher.revision() {
                break;
            }
            self.checked_entries += 1;
            self.checked_revision = after;
            // `H` marks the head (main record) of a key, whose name follows from the ninth byte on.
            let heads = writes.iter().filter(|(name, _)| name[2] == b'H');
            let heads = heads.map(|(name, record)| (name.slice(8..), record.as_ref().and_then(Head::decode)));
            let own = self
                .seen
                .iter()
                .filter(|commit| (before + 1..=after).contains(&commit.revision));
            let changes = own.flat_map(|commit| &commit.changes);
            let seen = BTreeMap::from_iter(changes.map(|change| (change.key.clone(), change.head.clone())));
            if before >= self.from && seen != BTreeMap::from_iter(heads) {
                let text = format!(
                    "entry {} has {writes:?}, and a watcher has seen {seen:?}",
                    self.checked_entries
                );
                return Violation::new("feed", text);
            }
        }
        Ok(())
    }
}

impl Backup {
    /// Restores the backup, and returns its revision and its records. Each batch may arrive once more, at any later
    /// time.
    fn restored(&self, mut loader: Loader, last: &BackupPoint, rng: &mut Rng) -> (u64, BTreeMap<Name, Bytes>) {
        (self.pages.iter()).for_each(|(name, value)| loader.push(name, Some(value)));
        let mut batches = Vec::from_iter(loader.take());
        for record in &self.feed {
            loader.push_feed(record).expect("the feed can be read");
            batches.extend(rng.percent(30).then(|| loader.take()).flatten());
        }
        loader.pass(last);
        batches.extend(loader.take());
        let mut bucket = Memory::new(Languages::default());
        for sent in 0..batches.len() {
            for at in [sent, rng.index(sent + 1)] {
                let (stage, writes) = batches[at].clone();
                bucket.call(&feed::Call::Load { stage, writes }.job());
            }
        }
        bucket.call(&loader.finish(0).job());
        (loader.mark().revision, bucket.records)
    }
}

/// Compares a restored backup with the log. The log shows the bucket's state only between entries, so a mark within an
/// entry is not judged.
fn check_restored((mark, restored): &(u64, BTreeMap<Name, Bytes>), raft: &RaftChecker) -> Result<(), Violation> {
    let mut original = BTreeMap::new();
    let mut reached = 0;
    for (revision, writes) in entries(raft, 0).take_while(|(revision, _)| *revision <= Some(*mark)) {
        reached = revision.unwrap_or(reached);
        original.extend(writes);
    }
    let original = original
        .iter()
        .filter_map(|(name, value)| Some((name, value.as_ref()?)));
    let is_data = |(name, _): &(&Name, &Bytes)| names::is_data(name);
    if reached == *mark && original.filter(is_data).ne(restored.iter().filter(is_data)) {
        return Violation::new("backup", format!("restored, it is not the bucket at revision {mark}"));
    }
    Ok(())
}

/// The writes of each committed entry after the first `skipped`, with the entry's last revision if it has changed the
/// root record, which holds the bucket's revision counter.
fn entries(raft: &RaftChecker, skipped: usize) -> impl Iterator<Item = (Option<u64>, Vec<Write>)> {
    raft.log[skipped..].iter().map(|Committed { entry, .. }| {
        let mut writes = Vec::new();
        if let Content::Data(data) = &entry.content {
            let read = records::read_entry(data, |name, value| writes.push((Bytes::copy_from_slice(name), value)));
            assert!(read.is_ok(), "a committed entry can be read");
        }
        let revision = (writes.iter()).find_map(|(name, value)| revision_in(name, value.as_ref()?));
        (revision, writes)
    })
}

/// The revision in a record, if that is the bucket's root record. In that record the revision comes after a version
/// byte and the salt.
fn revision_in(name: &[u8], record: &Bytes) -> Option<u64> {
    let mut reader = name.starts_with(b"\0\0R").then(|| Reader::after(record, 1))?;
    reader.number().and(reader.number())
}
