//! A watcher and a backup of a split bucket, checked against the lists in the end. A watcher sees every append once, in
//! order and with the rest of its transaction. A backup has each list as of its mark, which is a moment of real time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::RequestId;
use torc_core::model::command::{self, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_txn::feed::{self, Copied, Copier, Loader, Mark, Record, Refusal, Watcher, writes_in};
use torc_txn::{Head, Name, Replies, names};

use super::HEADS;
use super::history::Versions;
use super::language::{length_in, list_key, token_of};
use crate::checkers::Violation;
use crate::consistent::BUCKET;
use crate::consistent::call::Call;
use crate::consistent::feed::{COPIER, WATCHER};
use crate::consistent::plan::GroupPlan;
use crate::coverage::{self, Situation};
use crate::rng::Rng;
use crate::world::{Alarm, Event, World};

const STREAM: u64 = 4_046;
/// Longer than any run.
const KEPT_MS: u64 = 3_600_000;
/// So short that readers often come back just as their next record is deleted.
const BRIEFLY_KEPT_MS: u64 = 1_000;

pub(super) struct Readers {
    /// Each with the time at which it was sent.
    requests: BTreeMap<RequestId, (Asked, u64)>,
    rng: Rng,
    kept_ms: u64,
    /// The last one goes on, unless it has lapsed.
    watches: Vec<Watch>,
    has_lapsed: bool,
    copy: Copy,
    backups: Vec<Backup>,
}

#[derive(Clone, Copy, PartialEq)]
enum Asked {
    Copy,
    /// It begins a watch, or keeps the feed on for one.
    Mark,
    Read,
}

struct Watch {
    watcher: Watcher,
    from: u64,
    /// When its last answered mark was sent, and its last read that reached the end of the feed.
    marked_us: u64,
    current_us: u64,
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
        let heads = writes.into_iter().filter(|(name, _)| name.starts_with(HEADS));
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

/// The margin is for the drift of clocks.
fn is_beyond(kept_ms: u64, pause_us: u64) -> bool {
    pause_us >= kept_ms * 990
}

fn dates_in(record: &Record) -> Vec<((Bytes, usize), u64)> {
    let mut loader = Loader::new(Mark::default(), None);
    loader.push_feed(record).expect("the feed can be read");
    let writes = writes_in(&loader.take().unwrap_or_default().1).expect("it has written them");
    let lists = writes
        .into_iter()
        .filter(|(name, _)| name.starts_with(HEADS) && name.ends_with(b"}"));
    let dated =
        |(name, head): feed::Write| Some(((name.slice(8..), length_in(&Head::decode(&head?)?)), record.wall_ms));
    lists.filter_map(dated).collect()
}

impl Readers {
    /// Each calls in one run of three.
    pub(super) fn new(plan: &GroupPlan, world: &mut World) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        for reader in [WATCHER, COPIER] {
            if rng.percent(33) {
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
            has_lapsed: true,
            copy: Copy::new(plan.first_call_us, kept_ms),
            backups: Vec::new(),
        }
    }

    /// False if the alarm is another client's.
    pub(super) fn go_on(&mut self, reader: usize, world: &mut World) -> bool {
        let kept_ms = self.kept_ms;
        let is_kept = |watch: &Watch| world.now_us < watch.marked_us + kept_ms * 1_000 / 3;
        let (asked, job, wait_ms) = match (reader, self.watches.last()) {
            (WATCHER | COPIER, _) if world.now_us >= world.setup.hostile_us => return true,
            (COPIER, _) => (Asked::Copy, self.copy.copier.job(), 0),
            (WATCHER, Some(watch)) if !self.has_lapsed && is_kept(watch) => {
                (Asked::Read, watch.watcher.job(), self.rng.pick(&[0, 500]))
            }
            (WATCHER, _) => (Asked::Mark, feed::Call::Mark { kept_ms }.job(), 0),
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

    /// False if the request is another client's. Without an outcome, its node has died.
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
            Asked::Mark => (sent_us, self.on_mark(replies, sent_us, world.now_us)),
            Asked::Read => (watched_us, self.follow(replies, sent_us, world)),
        };
        let is_too_late = is_beyond(self.kept_ms, world.now_us - needed_from_us);
        let may_lapse = is_too_late || world.has_dropped_changes || world.setup.has_rescue();
        match taken {
            Ok(()) | Err(Refusal::Unreadable) => {}
            Err(Refusal::TooOld { .. }) if may_lapse && asked == Asked::Copy => {
                self.copy = Copy::new(world.now_us, self.kept_ms);
            }
            Err(Refusal::TooOld { .. }) if may_lapse => {
                self.has_lapsed = true;
                (world.coverage.met).extend(is_too_late.then_some(Situation::WatchLapses));
            }
            Err(refusal) => return Violation::new("feed", format!("nothing explains {refusal:?}")),
        }
        Ok(true)
    }

    fn on_mark(&mut self, replies: &Replies, sent_us: u64, now_us: u64) -> Result<(), Refusal> {
        let from = Mark::of(replies)?.revision;
        let has_lapsed = std::mem::take(&mut self.has_lapsed);
        match self.watches.last_mut().filter(|_| !has_lapsed) {
            Some(watch) => {
                // The feed may have been off in between.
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
        Ok(())
    }

    fn follow(&mut self, replies: &Replies, sent_us: u64, world: &mut World) -> Result<(), Refusal> {
        let watch = self.watches.last_mut().expect("it has read");
        world.split_meets(coverage::Event::Watch);
        let is_at_edge = sent_us - watch.current_us >= self.kept_ms * 900;
        for commit in watch.watcher.on_replies(replies)? {
            let lists = commit.changes.iter().filter(|change| change.key.ends_with(b"}"));
            let length = |head: &Option<Head>| head.as_ref().map_or(0, length_in);
            let lists = BTreeSet::from_iter(lists.map(|list| (commit.revision, list.key.clone(), length(&list.head))));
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
        for Watch {
            watcher, from, seen, ..
        } in &self.watches
        {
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
