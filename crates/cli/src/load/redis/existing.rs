//! The keys that the target has before a load. A load adds only keys that are absent, so one that exists must equal
//! the source's, unless `--replace` deletes it or `--merge` keeps it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::ops::RangeInclusive;

use bytes::Bytes;
use torc_redis::rdb::{self, Damage, Found};
use torc_redis::{Piece, Reply};
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::slots::slot_of;

use super::comparison::Comparison;
use super::connection::{command, error_in, key_counts_in};
use super::replay::Replay;
use super::report::Report;
use super::snapshot::{damaged, now_ms};
use super::target::{Existing, Target};
use super::translation::Effect;
use crate::failure::Failure;
use crate::input::rereadable::no_space;
use crate::terminal::progress::ProgressMeter;

const REPLACE: &str = "--replace deletes the target's keys first";
const MERGE: &str = "--merge keeps them, and adds only the keys that the target lacks";

/// The part of the target that a load makes equal to its source.
pub(crate) struct Scope {
    databases: BTreeSet<u64>,
    /// The slots of a source that is one shard of a cluster, in order.
    slots: Option<Vec<RangeInclusive<u16>>>,
}

impl Scope {
    /// `of_source` are the databases in which the source has keys. Fails if the user may not load them.
    pub(crate) fn find(
        of_source: &BTreeSet<u64>,
        slots: Option<Vec<RangeInclusive<u16>>>,
        target: &mut Target,
    ) -> Result<Self, Failure> {
        let mut databases = of_source.clone();
        if databases.is_empty() {
            databases.insert(target.all_databases()[0]);
        }
        for database in &databases {
            if let Some(why) = target.refusal_to_load(*database)? {
                return Err(Failure::local("refused", why));
            }
        }
        let scope = Self {
            databases,
            slots: slots.map(|mut slots| {
                slots.sort_by_key(|range| *range.start());
                slots
            }),
        };
        if scope.slots.is_none() && target.existing != Existing::Merge && target.all_databases().len() > 1 {
            scope.check_other_databases(target)?;
        }
        Ok(scope)
    }

    /// Fails if a database has keys, and the source has none there. They may be left from an earlier load, or be
    /// another application's, so neither keeping nor deleting them is safe.
    fn check_other_databases(&self, target: &mut Target) -> Result<(), Failure> {
        // Selecting each database would create its bucket.
        let own = self.databases.first().copied().unwrap_or(0);
        let info = match target.ask(own, &command([&"INFO", &"keyspace"]))? {
            Reply::Bulk(info) => info,
            reply => return Err(unexpected(&reply)),
        };
        for database in key_counts_in(&String::from_utf8_lossy(&info)).into_keys() {
            if !self.databases.contains(&database)
                && database < target.database_count
                && target.refusal_to_load(database)?.is_none()
            {
                let why = format!(
                    "database {database} has keys already, and the source has none there; if an earlier load has left \
                     them, delete them with FLUSHDB, which --replace does only in the source's databases. To keep \
                     them, choose a database with --database, or add --merge"
                );
                return Err(Failure::local("not_empty", why));
            }
        }
        Ok(())
    }

    pub(crate) fn databases(&self) -> impl Iterator<Item = u64> {
        self.databases.iter().copied()
    }

    /// Fails if the scope has a key. Writes that follow a snapshot are right only without one.
    pub(crate) fn check_empty(&self, may_merge: bool, target: &mut Target) -> Result<(), Failure> {
        let places = BTreeMap::from_iter(self.databases.iter().map(|number| (*number, target.name_of(*number))));
        let found = self.each_piece(target, |database, key, _| {
            let why = format!(
                "the target has keys already, such as \"{:.128}\" in {}, and the writes after a snapshot are right \
                 only where it has none",
                key.escape_ascii().to_string(),
                places[&database]
            );
            let merge = if may_merge {
                MERGE
            } else {
                "--merge takes only a snapshot"
            };
            Err(Failure::local("not_empty", why).with_advice(&format!("{REPLACE}; {merge}")))
        });
        found.map(drop)
    }

    /// Begins a comparison with the scope's keys. Also returns how many keys lie in other slots.
    pub(crate) fn read(&self, target: &mut Target) -> Result<(Comparison, u64), Failure> {
        let mut comparison = Comparison::new();
        let mut progress = ProgressMeter::new("compared", None);
        let outside = self.each_piece(target, |database, key, piece| {
            progress.add(piece.is_last.into(), 0);
            comparison.add_of_target(database, key, piece).map_err(no_space)
        });
        progress.finish(true);
        Ok((comparison, outside?))
    }

    /// With `--replace`, deletes the scope's keys.
    pub(crate) fn empty_if_asked(&self, target: &mut Target) -> Result<(), Failure> {
        // The buckets of a rehearsal begin empty.
        if target.existing != Existing::Replace || target.rehearsal.is_some() {
            return Ok(());
        }
        let mut uncounted = Report::default();
        let mut replay = Replay::new(target, &mut uncounted);
        for database in &self.databases {
            replay.target.begin(*database)?;
            replay.turn_to(*database)?;
            match &self.slots {
                Some(slots) => replay.empty_slots(&Effect::FlushDatabase, slots)?,
                None => replay.take(Effect::FlushDatabase)?,
            }
        }
        replay.flush()?;
        // Unless writes follow, nothing else deletes the marker.
        target.delete_marker()?;
        // FLUSHDB has deleted the claims too.
        target.renew_claims()
    }

    fn has_slot_of(&self, key: &[u8]) -> bool {
        let Some(slots) = &self.slots else { return true };
        let slot = slot_of(key);
        let next = slots.partition_point(|range| *range.end() < slot);
        slots.get(next).is_some_and(|range| range.contains(&slot))
    }

    /// Exports the scope's keys. Returns how many others its databases have.
    fn each_piece(
        &self,
        target: &mut Target,
        mut visit: impl FnMut(u64, &Bytes, &Piece) -> Result<(), Failure>,
    ) -> Result<u64, Failure> {
        let mut outside = 0;
        for database in &self.databases {
            let mut export = command([&"TORC.EXPORT", &PAGE_RECORDS_MAX.to_string()]);
            loop {
                let reply = target.ask(*database, &export)?;
                let (next, pieces) = exported(&reply).ok_or_else(|| unexpected(&reply))?;
                for (key, piece) in pieces.iter().filter(|(_, piece)| piece.library_text().is_none()) {
                    if self.has_slot_of(key) {
                        visit(*database, key, piece)?;
                    } else {
                        outside += u64::from(piece.is_last);
                    }
                }
                let Some(next) = next else { break };
                export.truncate(2);
                export.push(next);
            }
        }
        Ok(outside)
    }
}

fn unexpected(reply: &Reply) -> Failure {
    let why = error_in(reply).unwrap_or("its reply is malformed".into());
    Failure::local("refused", format!("can't read the target's keys: {why}"))
}

/// The keys of a page of `TORC.EXPORT`, each with a piece.
type Pieces = Vec<(Bytes, Piece)>;

/// The next cursor and the pieces in a reply to `TORC.EXPORT`.
fn exported(page: &Reply) -> Option<(Option<Bytes>, Pieces)> {
    let Reply::Array(parts) = page else { return None };
    let (next, pairs) = match &parts[..] {
        [Reply::Bulk(next), Reply::Array(pairs)] => (Some(next.clone()), pairs),
        [Reply::Nil, Reply::Array(pairs)] => (None, pairs),
        _ => return None,
    };
    let piece = |pair: &Reply| {
        let Reply::Array(pair) = pair else { return None };
        let [Reply::Bulk(key), Reply::Bulk(piece)] = &pair[..] else {
            return None;
        };
        Some((key.clone(), Piece::decode(piece)?))
    };
    Some((next, pairs.iter().map(piece).collect::<Option<_>>()?))
}

/// Adds the keys of a source's snapshot to the comparison.
pub(crate) fn compare(snapshot: impl Read, name: &str, comparison: &mut Comparison) -> Result<(), Failure> {
    let mut written = Ok(());
    let read = rdb::read_base(snapshot, 0, &mut |found| {
        if let Found::Key { database, key, piece } = found
            && written.is_ok()
        {
            written = comparison.add_of_source(database, &key, &piece);
        }
        Ok::<_, Damage>(())
    });
    written.map_err(no_space)?;
    read.map_err(|damage| damaged(name, &damage))
}

/// [`compare`] for a snapshot that comes only once. Returns a temporary copy of it.
pub(crate) fn compare_and_keep(
    snapshot: impl Read,
    name: &str,
    comparison: &mut Comparison,
) -> Result<Box<dyn Read>, Failure> {
    let mut copying = Copying {
        source: snapshot,
        copy: BufWriter::new(tempfile::tempfile().map_err(no_space)?),
        written: Ok(()),
    };
    compare(&mut copying, name, comparison)?;
    let rewound = copying.written.and_then(|()| copying.copy.rewind());
    let copy = rewound.and_then(|()| Ok(copying.copy.into_inner()?));
    Ok(Box::new(BufReader::new(copy.map_err(no_space)?)))
}

/// Copies what is read.
struct Copying<R, W> {
    source: R,
    copy: W,
    /// A failure to write is kept apart, so that it is not taken for one of the source.
    written: io::Result<()>,
}

impl<R: Read, W: Write> Read for Copying<R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        if self.written.is_ok() {
            self.written = self.copy.write_all(&buffer[..count]);
        }
        Ok(count)
    }
}

/// Fails if the comparison shows a key that the load would leave different.
pub(crate) fn check_equal(comparison: Comparison, target: &Target) -> Result<(), Failure> {
    let differences = comparison.differences(now_ms()).map_err(no_space)?;
    if differences.is_empty() {
        return Ok(());
    }
    let each = differences.iter().map(|(database, found)| {
        let place = target.name_of(*database);
        format!("{} in {place}, such as \"{}\"", found.count, found.example)
    });
    let why = format!(
        "the target has keys already that the source lacks, or has with another value or expiry: {}",
        Vec::from_iter(each).join("; ")
    );
    Err(Failure::local("not_empty", why).with_advice(&format!("{REPLACE}; {MERGE}")))
}
