//! A watcher and a backup of a split bucket, checked against the lists to which clients append. Both read the *feed*,
//! the bucket's recent changes, which are numbered by *revision* and kept only while readers ask for that.
//!
//! A watcher sees every append once, in order and with the rest of its transaction. A backup has each list as of its
//! *mark*, the revision at which it ends, and lacks no append that was answered before it began. A watch that starts
//! from the revision in an answer misses no append that was sent after that answer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_txn::feed::{
    self, BackupPoint, Checkpoint, Copied, Copier, Loader, Opening, Record, Refusal, Watcher, writes_in,
};
use torc_txn::{Head, Name, Replies, names};

use crate::checkers::Violation;
use crate::consistent::history::call::{Call, CallFate};
use crate::consistent::run::workload::{COPIER, WATCHER};
use crate::consistent::split::history::{Versions, entries_in};
use crate::coverage::{Situation, SplitEvent};
use crate::languages::lists::{length_in, list_key, token_of};
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::consistent::{BUCKET, GroupPlan};
use crate::setup::kinds::RunKind;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 4_046;
/// A retention of the feed that is longer than any run.
const KEPT_MS: u64 = 3_600_000;
/// A retention so short that readers often come back just as their next record is deleted.
const BRIEFLY_KEPT_MS: u64 = 1_000;

pub(super) struct Readers {
    /// The requests in flight, each with the time at which it was sent.
    requests: BTreeMap<RequestId, (Asked, u64)>,
    rng: Rng,
    kept_ms: u64,
    /// All watches so far. The last one is still being read, unless it has expired.
    watches: Vec<Watch>,
    has_expired: bool,
    opened: Vec<Opened>,
    /// What the bucket has said about where a watch from a given revision must begin.
    checkpoints: Vec<Checkpoint>,
    copy: BackupCopy,
    backups: Vec<Backup>,
    /// The pages and the feed of the last backup, with its mark.
    pub last_copy: Option<(BackupCopy, BackupPoint)>,
}

#[derive(Clone, Copy, PartialEq)]
enum Asked {
    /// The backup's next request.
    Copy,
    /// A request that begins a watch, or renews the feed's retention for the current one.
    Open,
    /// The same, at a node that knows the bucket as whole.
    Watch,
    /// A request that asks where a watch from an earlier revision would have to begin.
    Rewind,
    /// The watch's next read of the feed.
    Read,
}

/// Where a watch "from now on" would have begun.
struct Opened {
    revision: u64,
    sent_us: u64,
    answered_us: u64,
}

struct Watch {
    watcher: Watcher,
    from: u64,
    /// When the last answered `Asked::Open` was sent. Each renews the feed's retention.
    marked_us: u64,
    /// When the last read was sent that reached the end of the feed.
    current_us: u64,
    seen: Vec<SeenAppend>,
}

/// A list that a commit in the feed has changed, with its length afterwards.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct SeenAppend {
    revision: u64,
    key: Bytes,
    length: usize,
}

pub(super) struct BackupCopy {
    copier: Copier,
    began_us: u64,
    pub pages: Vec<(Name, Bytes)>,
    pub feed: Vec<Record>,
}

struct Backup {
    began_us: u64,
    revision: u64,
    heads: BTreeMap<Bytes, Head>,
    /// The wall-clock time of each append in the backup's feed, in milliseconds, by the list's key and length.
    dates: BTreeMap<(Bytes, usize), u64>,
}

impl BackupCopy {
    fn new(began_us: u64, kept_ms: u64) -> Self {
        Self {
            copier: Copier::whole(kept_ms),
            began_us,
            pages: Vec::new(),
            feed: Vec::new(),
        }
    }

    fn restored(&self, mark: BackupPoint) -> Backup {
        let began_us = self.began_us;
        let revision = mark.revision;
        let mut loader = Loader::new(mark, None);
        self.pages
            .iter()
            .for_each(|(name, value)| loader.push(name, Some(value)));
        (self.feed.iter()).for_each(|record| loader.push_feed(record).expect("the feed can be read"));
        let writes = writes_in(&loader.take().unwrap_or_default().1).expect("it has written them");
        // Each flush begins a new generation of records and writes the lists again, so the last generation has them
        // all.
        let mut heads = Vec::from_iter(writes.into_iter().filter(|(name, _)| is_head(name)));
        let generation = heads.iter().map(|(name, _)| name.slice(..2)).max().unwrap_or_default();
        heads.retain(|(name, _)| name.starts_with(&generation));
        let heads = heads.into_iter();
        let last = BTreeMap::from_iter(heads.filter_map(|(name, record)| Some((names::split_head(&name)?.1, record))));
        let heads = last
            .into_iter()
            .filter_map(|(key, record)| Some((key, Head::decode(&record?)?)));
        Backup {
            began_us,
            revision,
            heads: heads.filter(|(key, _)| key.starts_with(b"{")).collect(),
            dates: self.feed.iter().flat_map(dates_in).collect(),
        }
    }
}

/// True for the name of a key's head (its main record). The first two bytes are the generation, which each flush
/// raises.
fn is_head(name: &[u8]) -> bool {
    name[..2] != [0, 0] && name[2] == b'H'
}

/// True if a pause may have exceeded the feed's retention. The margin is for the drift of clocks.
fn is_beyond(kept_ms: u64, pause_us: u64) -> bool {
    pause_us >= kept_ms * 990
}

/// The highest revision in the answers about lists: of a group, as in `Torc-Revision`, or of a write, as in an `ETag`.
fn revision_shown_by(call: &Call) -> Option<u64> {
    let CallFate::Ran(_, answers) = &call.fate else {
        return None;
    };
    // The answer about a lease is one number, and only the checker asks for all keys.
    let of_lists = (answers.iter()).filter(|answer| answer.len() > 1 && !call.about.contains("Keys"));
    let highest = |answer: &Vec<i64>| {
        entries_in(answer)
            .last()
            .map_or(0, |last| last.revision)
            .max(answer[1] as u64)
    };
    of_lists.map(highest).max()
}

fn dates_in(record: &Record) -> Vec<((Bytes, usize), u64)> {
    let mut loader = Loader::new(BackupPoint::default(), None);
    loader.push_feed(record).expect("the feed can be read");
    let writes = writes_in(&loader.take().unwrap_or_default().1).expect("it has written them");
    let lists = writes
        .into_iter()
        .filter(|(name, _)| is_head(name) && name.ends_with(b"}"));
    let dated =
        |(name, head): feed::Write| Some(((name.slice(8..), length_in(&Head::decode(&head?)?)), record.wall_ms));
    lists.filter_map(dated).collect()
}

impl Readers {
    /// Schedules the watcher and the backup, each in one run of three. Runs that restore a backup make one more often.
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        for reader in [WATCHER, COPIER] {
            let is_wanted = reader == COPIER && world.setup.kind == RunKind::Flushes;
            if rng.percent(if is_wanted { 60 } else { 33 }) {
                let at_us = plan.first_call_us + rng.below(1_000_000);
                world.schedule(at_us, Event::Outside(Alarm::Client(reader, 0)));
            }
        }
        let kept_ms = rng.pick(&[KEPT_MS, KEPT_MS, KEPT_MS, BRIEFLY_KEPT_MS]);
        Self {
            requests: BTreeMap::new(),
            rng,
            kept_ms,
            watches: Vec::new(),
            has_expired: true,
            opened: Vec::new(),
            checkpoints: Vec::new(),
            copy: BackupCopy::new(plan.first_call_us, kept_ms),
            backups: Vec::new(),
            last_copy: None,
        }
    }

    /// Sends a reader's next request. False if the alarm is another client's.
    pub(super) fn send_next(&mut self, reader: usize, world: &mut World) -> bool {
        let kept_ms = self.kept_ms;
        let is_kept = |watch: &Watch| world.now_us < watch.marked_us + kept_ms * 1_000 / 3;
        let (asked, job, wait_ms) = match (reader, self.watches.last()) {
            // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
            (WATCHER | COPIER, _) if world.now_us >= world.setup.hostile_us => return true,
            (COPIER, _) => (Asked::Copy, self.copy.copier.job(), 0),
            (WATCHER, Some(watch)) if !self.has_expired && is_kept(watch) => match self.rng.below(10) {
                0 => (Asked::Open, feed::Call::Open { kept_ms }.job(), 0),
                1 => {
                    let revision = self.rng.below(watch.watcher.revision() + 1);
                    (Asked::Rewind, feed::Call::Rewind(revision).job(), 0)
                }
                _ => (Asked::Read, watch.watcher.job(), self.rng.pick(&[0, 500])),
            },
            (WATCHER, _) => (Asked::Open, feed::Call::Open { kept_ms }.job(), 0),
            _ => return false,
        };
        let host = self.rng.index(world.hosts.len());
        let is_whole = (world.cluster_at(host)).is_some_and(|cluster| cluster.groups_of(BUCKET).next().is_none());
        let (asked, job) = match asked {
            Asked::Open | Asked::Rewind if is_whole => (Asked::Watch, feed::Call::Watch { kept_ms }.job()),
            _ => (asked, job),
        };
        let call = command::Call {
            bucket: BUCKET,
            job,
            wait_ms,
            options: Options {
                timeout_ms: Some(1_500),
                ..Options::default()
            },
        };
        match world.request(host, Command::Call(call)) {
            Some(request) => {
                self.requests.insert(request, (asked, world.now_us));
                world.coverage.is_watching |= asked == Asked::Read;
            }
            None => self.rest(reader, world),
        }
        true
    }

    fn rest(&mut self, reader: usize, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(100, 300_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(reader, 0)));
    }

    /// Judges an outcome, which is `None` if the node has died. False if the request is another client's.
    pub(super) fn end(
        &mut self,
        request: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        let Some((asked, sent_us)) = self.requests.remove(&request) else {
            return Ok(false);
        };
        self.rest(if asked == Asked::Copy { COPIER } else { WATCHER }, world);
        world.coverage.is_watching &= asked != Asked::Read;
        let Some(Outcome::Replies(replies, _)) = outcome else {
            return Ok(true);
        };
        let watched_us = (self.watches.last()).map_or(0, |watch| watch.marked_us.min(watch.current_us));
        let (needed_from_us, taken) = match asked {
            Asked::Copy => (self.copy.began_us, self.copy(replies, world.now_us)),
            Asked::Open | Asked::Watch => {
                let opening = match asked {
                    Asked::Open => Opening::of(replies),
                    _ => Opening::of_watch(replies),
                };
                (
                    sent_us,
                    opening.map(|opening| self.on_opening(opening, sent_us, world.now_us)),
                )
            }
            Asked::Rewind => (
                sent_us,
                Checkpoint::of(replies).map(|found| self.checkpoints.push(found)),
            ),
            Asked::Read => (watched_us, self.follow(replies, sent_us, world)),
        };
        let is_too_late = is_beyond(self.kept_ms, world.now_us - needed_from_us);
        let may_expire = is_too_late || world.has_dropped_changes || world.setup.kind.has_rescue();
        match taken {
            Ok(()) | Err(Refusal::Unreadable) => {}
            Err(Refusal::DiskFull)
                if matches!(asked, Asked::Open | Asked::Watch) && world.setup.faults.contains(&FaultKind::DiskFull) => {
            }
            Err(Refusal::TooOld { .. }) if may_expire && asked == Asked::Copy => {
                self.copy = BackupCopy::new(world.now_us, self.kept_ms);
            }
            Err(Refusal::TooOld { .. }) if may_expire => {
                self.has_expired = true;
                (world.coverage.met).extend(is_too_late.then_some(Situation::WatchExpires));
            }
            Err(refusal) => return Violation::new("feed", format!("nothing explains {refusal:?}")),
        }
        Ok(true)
    }

    fn on_opening(&mut self, Opening { revision, checkpoint }: Opening, sent_us: u64, now_us: u64) {
        self.checkpoints.push(checkpoint);
        self.opened.push(Opened {
            revision,
            sent_us,
            answered_us: now_us,
        });
        // The feed must have all that a watch from a fresh revision needs. With a short retention, it may just have
        // dropped that.
        let is_rewound = self.kept_ms == KEPT_MS && self.rng.percent(50);
        let from = if is_rewound {
            checkpoint.start_for(revision).unwrap_or(revision)
        } else {
            revision
        };
        let has_expired = std::mem::take(&mut self.has_expired);
        let watch = if has_expired { None } else { self.watches.last_mut() };
        match watch {
            Some(watch) => {
                // The retention may have run out since its last renewal, which turns the feed off.
                if is_beyond(self.kept_ms, now_us - watch.marked_us) {
                    watch.current_us = watch.current_us.min(watch.marked_us);
                }
                watch.marked_us = sent_us;
            }
            None => self.watches.push(Watch {
                watcher: Watcher::after(from),
                from,
                marked_us: sent_us,
                current_us: sent_us,
                seen: Vec::new(),
            }),
        }
    }

    fn follow(&mut self, replies: &Replies, sent_us: u64, world: &mut World) -> Result<(), Refusal> {
        let watch = self.watches.last_mut().expect("it has read");
        world.split_meets(SplitEvent::Watch);
        let is_at_edge = sent_us - watch.current_us >= self.kept_ms * 900;
        for commit in watch.watcher.on_replies(replies)? {
            let lists = commit.changes.iter().filter(|change| change.key.ends_with(b"}"));
            let length = |head: &Option<Head>| head.as_ref().map_or(0, length_in);
            let lists = BTreeSet::from_iter(lists.map(|list| SeenAppend {
                revision: commit.revision,
                key: list.key.clone(),
                length: length(&list.head),
            }));
            watch.seen.extend(lists);
            (world.coverage.met).extend(is_at_edge.then_some(Situation::WatchResumesAtEdge));
        }
        if watch.watcher.is_current() {
            watch.current_us = sent_us;
        }
        Ok(())
    }

    fn copy(&mut self, replies: &Replies, now_us: u64) -> Result<(), Refusal> {
        match self.copy.copier.on_replies(replies)? {
            Copied::Page(records) => self.copy.pages.extend(records),
            Copied::PartialPage(_) => panic!("a record is lost, although one replica at most is damaged"),
            Copied::Feed(records, mark) => {
                self.copy.feed.extend(records);
                if let Some(mark) = mark {
                    let done = std::mem::replace(&mut self.copy, BackupCopy::new(now_us, self.kept_ms));
                    self.backups.push(done.restored(mark.clone()));
                    // Prefer a backup during which a flush or a write happened, since that is harder to restore.
                    if !done.feed.is_empty() || self.last_copy.is_none() {
                        self.last_copy = Some((done, mark));
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) fn check(&self, versions: &Versions, calls: &[Call]) -> Result<(), Violation> {
        let mut all = BTreeSet::new();
        for (list, entries) in (0..).zip(versions) {
            let key = Bytes::from(list_key(list));
            all.extend((1..).zip(entries).map(|(length, entry)| SeenAppend {
                revision: entry.revision,
                key: key.clone(),
                length,
            }));
        }
        for Watch {
            watcher, from, seen, ..
        } in &self.watches
        {
            let due = Vec::from_iter(
                all.iter()
                    .filter(|it| (from + 1..=watcher.revision()).contains(&it.revision)),
            );
            if let Some(at) = (0..due.len().max(seen.len())).find(|at| due.get(*at).copied() != seen.get(*at)) {
                return Violation::new(
                    "feed",
                    format!("a watcher has seen {:?} for {:?}", seen.get(at), due.get(at)),
                );
            }
        }
        self.check_beginnings(versions, calls)?;
        (self.backups.iter()).try_for_each(|backup| backup.check(versions, calls))
    }

    /// Checks that a watch "from now on", or from the revision in an answer, begins before every later append, and that
    /// a watch "from now on" begins after every earlier append.
    fn check_beginnings(&self, versions: &Versions, calls: &[Call]) -> Result<(), Violation> {
        let appends = Vec::from_iter((versions.iter().flatten()).map(|entry| (&calls[entry.call], entry.revision)));
        let missed = |answered_us: u64, start: u64| {
            let mut later = appends.iter().filter(|(call, _)| call.began_us > answered_us);
            later.find(|(_, revision)| *revision <= start)
        };
        for opened in &self.opened {
            let mut earlier = appends.iter().filter(|(call, _)| call.ended_us < opened.sent_us);
            let shown = earlier.find(|(_, revision)| *revision > opened.revision);
            if let Some((call, at)) = shown.or(missed(opened.answered_us, opened.revision)) {
                let text = format!(
                    "a watch begins at {}, on the wrong side of {at}: {call}",
                    opened.revision
                );
                return Violation::new("feed", text);
            }
        }
        for answer in calls {
            let Some(revision) = revision_shown_by(answer) else {
                continue;
            };
            let starts = self.checkpoints.iter().filter_map(|found| found.start_for(revision));
            if let Some((call, at)) = starts.max().and_then(|start| missed(answer.ended_us, start)) {
                let text = format!("a watch from {revision}, after {answer}, misses {at}: {call}");
                return Violation::new("feed", text);
            }
        }
        Ok(())
    }
}

impl Backup {
    fn check(&self, versions: &Versions, calls: &[Call]) -> Result<(), Violation> {
        // A restore to a date takes the changes up to that date, so no change may be dated before one that it depends
        // on.
        let mut pairs = self.dates.iter().zip(self.dates.iter().skip(1));
        if let Some(pair) = pairs.find(|(one, next)| one.0.0 == next.0.0 && one.1 > next.1) {
            return Violation::new("backup", format!("the dates of a list fall: {pair:?}"));
        }
        let mut due = BTreeMap::new();
        for (list, entries) in (0..).zip(versions) {
            let key = list_key(list);
            let length = entries.partition_point(|entry| entry.revision <= self.revision);
            if entries[length..]
                .iter()
                .any(|entry| calls[entry.call].ended_us < self.began_us)
            {
                return Violation::new(
                    "backup",
                    format!("at revision {} it lacks an earlier write", self.revision),
                );
            } else if length > 0 {
                due.extend([
                    (format!("{key}{}", token_of(list, length)).into(), 0),
                    (Bytes::from(key), length),
                ]);
            }
        }
        let restored = BTreeMap::from_iter(self.heads.iter().map(|(key, head)| (key.clone(), length_in(head))));
        if restored != due {
            return Violation::new(
                "backup",
                format!("at {} it has {restored:?} for {due:?}", self.revision),
            );
        }
        Ok(())
    }
}
