//! A watcher and a backup of a split bucket, checked against the lists in the end. A watcher sees every append once, in
//! order and with the rest of its transaction. A backup has each list as of its mark, which is a moment of real time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_txn::feed::{self, Copied, Copier, Loader, Mark, Record, Refusal, Watcher, writes_in};
use torc_txn::{Head, Name, Replies, names};

use super::history::Versions;
use super::language::{length_in, list_key, token_of};
use crate::checkers::Violation;
use crate::consistent::BUCKET;
use crate::consistent::call::Call;
use crate::consistent::feed::{COPIER, WATCHER};
use crate::coverage::{self, Situation};
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::world::{Alarm, Event, World};

const STREAM: u64 = 4_046;
/// Longer than any run.
const KEPT_MS: u64 = 3_600_000;
/// So short that readers often come back just as their next record is deleted.
const BRIEFLY_KEPT_MS: u64 = 600;

pub(super) struct Readers {
    requests: BTreeMap<RequestId, usize>,
    rng: Rng,
    kept_ms: u64,
    /// The last one goes on, unless it has lapsed.
    watches: Vec<Watch>,
    has_lapsed: bool,
    copy: Copy,
    backups: Vec<Backup>,
}

struct Watch {
    watcher: Watcher,
    from: u64,
    /// The revision of each commit with the key and the length of each list in it.
    seen: Vec<(u64, Bytes, usize)>,
}

struct Copy {
    copier: Copier,
    began_us: u64,
    pages: Vec<(Name, Bytes)>,
    feed: Vec<Record>,
}

struct Backup {
    began_us: u64,
    revision: u64,
    heads: BTreeMap<Bytes, Head>,
    /// The date of each append in its feed, by the list's key and length.
    dates: BTreeMap<(Bytes, usize), u64>,
}

impl Copy {
    fn new(began_us: u64, kept_ms: u64) -> Self {
        Self {
            copier: Copier::whole(kept_ms),
            began_us,
            pages: Vec::new(),
            feed: Vec::new(),
        }
    }

    fn restored(self, mark: Mark) -> Backup {
        let (began_us, revision, mut loader) = (self.began_us, mark.revision, Loader::new(mark, None));
        self.pages
            .iter()
            .for_each(|(name, value)| loader.push(name, Some(value)));
        (self.feed.iter()).for_each(|record| loader.push_feed(record).expect("the feed can be read"));
        let writes = writes_in(&loader.take().unwrap_or_default().1).expect("it has written them");
        let heads = writes.into_iter().filter(|(name, _)| name.starts_with(b"\0\x01H"));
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

fn dates_in(record: &Record) -> Vec<((Bytes, usize), u64)> {
    let mut loader = Loader::new(Mark::default(), None);
    loader.push_feed(record).expect("the feed can be read");
    let writes = writes_in(&loader.take().unwrap_or_default().1).expect("it has written them");
    let lists = writes
        .into_iter()
        .filter(|(name, _)| name.starts_with(b"\0\x01H") && name.ends_with(b"}"));
    let dated =
        |(name, head): feed::Write| Some(((name.slice(8..), length_in(&Head::decode(&head?)?)), record.wall_ms));
    lists.filter_map(dated).collect()
}

impl Readers {
    /// Each calls in one run of three.
    pub(super) fn new(first_call_us: u64, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        for reader in [WATCHER, COPIER] {
            if rng.percent(33) {
                let at_us = first_call_us + rng.below(1_000_000);
                world.schedule(at_us, Event::Outside(Alarm::Client(reader, 0)));
            }
        }
        let kept_ms = rng.pick(&[KEPT_MS, KEPT_MS, KEPT_MS, BRIEFLY_KEPT_MS]);
        Self {
            requests: BTreeMap::new(),
            rng,
            kept_ms,
            watches: Vec::new(),
            has_lapsed: true,
            copy: Copy::new(0, kept_ms),
            backups: Vec::new(),
        }
    }

    /// False if the alarm is another client's.
    pub(super) fn go_on(&mut self, reader: usize, world: &mut World) -> bool {
        let (job, wait_ms) = match (reader, self.watches.last()) {
            (WATCHER | COPIER, _) if world.now_us >= world.setup.hostile_us => return true,
            (COPIER, _) => (self.copy.copier.job(), 0),
            (WATCHER, Some(watch)) if !self.has_lapsed => (watch.watcher.job(), self.rng.pick(&[0, 500])),
            (WATCHER, _) => (feed::Call::Mark { kept_ms: self.kept_ms }.job(), 0),
            _ => return false,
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
        match world.request(self.rng.index(world.hosts.len()), Command::Call(call)) {
            Some(request) => drop(self.requests.insert(request, reader)),
            None => self.rest(reader, world),
        }
        true
    }

    fn rest(&mut self, reader: usize, world: &mut World) {
        let at_us = world.now_us + self.rng.log_between(100, 300_000);
        world.schedule(at_us, Event::Outside(Alarm::Client(reader, 0)));
    }

    /// False if the request is another client's. Without an outcome, its node has died.
    pub(super) fn end(
        &mut self,
        request: RequestId,
        outcome: Option<&Outcome>,
        world: &mut World,
    ) -> Result<bool, Violation> {
        let Some(reader) = self.requests.remove(&request) else {
            return Ok(false);
        };
        self.rest(reader, world);
        let Some(Outcome::Replies(replies, _)) = outcome else {
            return Ok(true);
        };
        let taken = if reader == COPIER {
            self.copy(replies, world.now_us)
        } else {
            world.split_meets(coverage::Event::Watch);
            self.follow(replies)
        };
        let is_brief = self.kept_ms == BRIEFLY_KEPT_MS;
        let may_lapse = is_brief || world.setup.faults.contains(&FaultKind::DiskFull) || world.setup.has_rescue();
        match taken {
            Ok(()) | Err(Refusal::Unreadable) => {}
            Err(Refusal::TooOld { .. }) if may_lapse => match reader {
                COPIER => self.copy = Copy::new(world.now_us, self.kept_ms),
                _ => {
                    self.has_lapsed = true;
                    if is_brief && self.watches.last().is_some_and(|watch| !watch.seen.is_empty()) {
                        world.coverage.met.insert(Situation::WatchLapses);
                    }
                }
            },
            Err(refusal) => return Violation::new("feed", format!("nothing explains {refusal:?}")),
        }
        Ok(true)
    }

    fn follow(&mut self, replies: &Replies) -> Result<(), Refusal> {
        let Some(watch) = self.watches.last_mut().filter(|_| !self.has_lapsed) else {
            let from = Mark::of(replies)?.revision;
            let (watcher, seen) = (Watcher::after(from), Vec::new());
            self.watches.push(Watch { watcher, from, seen });
            self.has_lapsed = false;
            return Ok(());
        };
        for commit in watch.watcher.on_replies(replies)? {
            let lists = commit.changes.iter().filter(|change| change.key.ends_with(b"}"));
            let length = |head: &Option<Head>| head.as_ref().map_or(0, length_in);
            let lists = BTreeSet::from_iter(lists.map(|list| (commit.revision, list.key.clone(), length(&list.head))));
            watch.seen.extend(lists);
        }
        Ok(())
    }

    fn copy(&mut self, replies: &Replies, now_us: u64) -> Result<(), Refusal> {
        match self.copy.copier.on_replies(replies)? {
            Copied::Page(records) => self.copy.pages.extend(records),
            Copied::Feed(records, mark) => {
                self.copy.feed.extend(records);
                let next = Copy::new(now_us, self.kept_ms);
                let done = mark.map(|mark| std::mem::replace(&mut self.copy, next).restored(mark));
                self.backups.extend(done);
            }
        }
        Ok(())
    }

    pub(super) fn check(&self, versions: &Versions, calls: &[Call]) -> Result<(), Violation> {
        let mut all = BTreeSet::new();
        for (list, entries) in (0..).zip(versions) {
            let key = Bytes::from(list_key(list));
            all.extend(
                (1..)
                    .zip(entries)
                    .map(|(length, (_, revision))| (*revision, key.clone(), length)),
            );
        }
        for Watch { watcher, from, seen } in &self.watches {
            let due = Vec::from_iter(all.iter().filter(|it| (from + 1..=watcher.revision()).contains(&it.0)));
            if let Some(at) = (0..due.len().max(seen.len())).find(|at| due.get(*at).copied() != seen.get(*at)) {
                return Violation::new(
                    "feed",
                    format!("a watcher has seen {:?} for {:?}", seen.get(at), due.get(at)),
                );
            }
        }
        (self.backups.iter()).try_for_each(|backup| backup.check(versions, calls))
    }
}

impl Backup {
    fn check(&self, versions: &Versions, calls: &[Call]) -> Result<(), Violation> {
        // A restore to a date takes the changes up to it, so none may be older than what it depends on.
        let mut pairs = self.dates.iter().zip(self.dates.iter().skip(1));
        if let Some(pair) = pairs.find(|(one, next)| one.0.0 == next.0.0 && one.1 > next.1) {
            return Violation::new("backup", format!("the dates of a list fall: {pair:?}"));
        }
        let mut due = BTreeMap::new();
        for (list, entries) in (0..).zip(versions) {
            let (key, length) = (
                list_key(list),
                entries.partition_point(|entry| entry.1 <= self.revision),
            );
            if entries[length..]
                .iter()
                .any(|(call, _)| calls[*call].ended_us < self.began_us)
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
