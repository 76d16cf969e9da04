//! Loads the keys of an RDB snapshot, in pipelines of `TORC.IMPORT`. That command takes a *piece*: a whole key in
//! Torc's encoding, or one part of a large key. Such a pipeline may be sent twice.

use std::io::Read;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use torc_redis::rdb::{self, Damage, Found};
use torc_redis::{Piece, Reply};
use torc_txn::slots::slot_of;

use super::connection::{Command, Connection, error_in, is_temporary};
use super::libraries;
use super::replay::Replay;
use super::report::Report;
use super::target::{Existing, Target};
use super::translation::translate;
use crate::failure::Failure;
use crate::input::slot_order::SlotOrder;
use crate::terminal::progress::ProgressMeter;

const BATCH_PIECES: usize = 1_000;
const BATCH_BYTES: usize = 1 << 20;

struct Loading<'a> {
    target: &'a mut Target,
    report: &'a mut Report,
    progress: &'a mut ProgressMeter,
    /// The database that the keys in `window` and `batch` belong to.
    database: u64,
    /// Sorts the keys that have a single piece by slot, so that a pipeline touches few Raft groups. It always does,
    /// because the Redis port does not tell whether a bucket has several.
    window: SlotOrder<Encoded>,
    /// Each command, and whether it completes a key.
    batch: Vec<(Command, bool)>,
    bytes: usize,
    /// A key of which a piece was refused. Its further pieces are not sent.
    refused: Option<(u64, Bytes)>,
}

/// A piece of a key.
struct Encoded {
    key: Bytes,
    piece: Bytes,
    expires_ms: u64,
    is_last: bool,
}

enum Stop {
    Damaged(Damage),
    Failed(Failure),
}

impl From<Damage> for Stop {
    fn from(damage: Damage) -> Self {
        Self::Damaged(damage)
    }
}

pub(crate) fn damaged(name: &str, damage: &Damage) -> Failure {
    let error = if damage.is_too_new { "unsupported" } else { "damaged" };
    Failure::local(error, format!("{name} can't be read {damage}"))
}

/// Loads a snapshot. Returns the database that is selected at the start of the writes that follow it.
pub(crate) fn load(
    source: impl Read,
    name: &str,
    target: &mut Target,
    progress: &mut ProgressMeter,
    report: &mut Report,
) -> Result<u64, Failure> {
    let mut loading = Loading {
        target,
        report,
        progress,
        database: 0,
        window: SlotOrder::new(true),
        batch: Vec::new(),
        bytes: 0,
        refused: None,
    };
    let mut first_database = 0;
    let read = rdb::read_base(source, now_ms(), &mut |found| {
        match found {
            Found::Key { database, key, piece } => loading.add(database, key, &piece).map_err(Stop::Failed)?,
            Found::Library(piece) => {
                libraries::import(&piece, loading.target, loading.report).map_err(Stop::Failed)?;
            }
            Found::Foreign {
                database,
                key,
                type_name,
            } if loading.target.wants(database) => {
                loading
                    .report
                    .leave_out(&key, &format!("it has the type {type_name} of a module"));
            }
            Found::Foreign { .. } | Found::Slot => {}
            Found::ModuleData { type_name } => {
                loading.report.note(format!(
                    "the module of the type {type_name} has settings, which stay behind"
                ));
            }
            Found::Write { database, words } => loading.write(database, words).map_err(Stop::Failed)?,
            Found::Skipped { database, key, why } => loading.leave_out(database, &key, &why),
            Found::FirstDatabase(database) => first_database = database,
        }
        Ok(())
    });
    match read {
        Ok(()) => loading.drain().map(|()| first_database),
        Err(Stop::Damaged(damage)) => Err(damaged(name, &damage)),
        Err(Stop::Failed(failure)) => Err(failure),
    }
}

pub(crate) fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64
}

impl Loading<'_> {
    fn add(&mut self, database: u64, key: Bytes, piece: &Piece) -> Result<(), Failure> {
        if !self.target.wants(database)
            || self
                .refused
                .as_ref()
                .is_some_and(|last| *last == (database, key.clone()))
        {
            return Ok(());
        }
        if database != self.database {
            self.drain()?;
            self.database = database;
        }
        let encoded = Encoded {
            key,
            piece: piece.encode(),
            expires_ms: piece.expires_ms,
            is_last: piece.is_last,
        };
        if piece.number > 0 || !piece.is_last {
            return self.send(encoded);
        }
        self.window
            .push(slot_of(&encoded.key), encoded.key.len() + encoded.piece.len(), encoded);
        while let Some(next) = self.window.overflow() {
            self.send(next)?;
        }
        Ok(())
    }

    /// Applies a write that stands between the keys.
    fn write(&mut self, database: u64, words: Command) -> Result<(), Failure> {
        self.drain()?;
        let mut replay = Replay::new(self.target, self.report);
        replay.turn_to(database)?;
        replay.take(translate(words))?;
        replay.finish()
    }

    /// Counts what the reader has skipped, unless the node has refused an earlier piece of it.
    fn leave_out(&mut self, database: Option<u64>, key: &Bytes, why: &str) {
        let is_news = |database| self.target.wants(database) && self.refused != Some((database, key.clone()));
        if database.is_none_or(is_news) {
            self.report.leave_out(key, why);
        }
    }

    /// Writes all that was added.
    fn drain(&mut self) -> Result<(), Failure> {
        while let Some(next) = self.window.pop() {
            self.send(next)?;
        }
        self.flush()
    }

    fn send(
        &mut self,
        Encoded {
            key,
            piece,
            expires_ms,
            is_last,
        }: Encoded,
    ) -> Result<(), Failure> {
        // Expired keys are skipped, unless writes follow: those may yet extend their time to live.
        if !self.target.follows && expires_ms > 0 && expires_ms <= now_ms() {
            self.report.expired += u64::from(is_last);
            self.progress.add(0, is_last.into());
            return Ok(());
        }
        self.bytes += key.len() + piece.len();
        self.batch.push((vec!["TORC.IMPORT".into(), key, piece], is_last));
        // Resending a piece is safe only until the next piece of its key has arrived, so a pipeline ends after any
        // piece that is not its key's last.
        if !is_last || self.batch.len() >= BATCH_PIECES || self.bytes >= BATCH_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        if self.batch.is_empty() {
            return Ok(());
        }
        // A bucket of several Raft groups needs a commit each time a pipeline moves to another group, so the commands
        // are sorted by hash slot.
        self.batch.sort_by_cached_key(|(command, _)| slot_of(&command[1]));
        let (batch, are_last): (Vec<_>, Vec<_>) = self.batch.drain(..).unzip();
        let mut attempts = 0;
        let send = |connection: &mut Connection| {
            attempts += 1;
            let replies = connection.ask_all(&batch)?;
            match replies.iter().filter_map(error_in).find(|error| is_temporary(error)) {
                Some(error) => Err(std::io::Error::other(error)),
                None => Ok(replies),
            }
        };
        let replies = match self.target.rehearse_writes(self.database, &batch)? {
            Some(replies) => replies,
            None => self.target.with_retries(self.database, send)?,
        };
        self.bytes = 0;
        for ((command, is_last), reply) in batch.iter().zip(are_last).zip(replies) {
            self.count(&command[1], is_last, reply, attempts > 1)?;
        }
        Ok(())
    }

    /// Counts the reply to one piece. `is_repeated`: the pipeline was sent again, so a key that exists counts as
    /// loaded.
    fn count(&mut self, key: &Bytes, is_last: bool, reply: Reply, is_repeated: bool) -> Result<(), Failure> {
        match error_in(&reply) {
            Some(error)
                if ["DISKFULL", "OOM", "NOPERM", "READONLY"]
                    .iter()
                    .any(|code| error.starts_with(code)) =>
            {
                return Err(Failure::local("refused", error));
            }
            Some(error) => {
                self.report.leave_out(key, &error);
                if !is_last {
                    self.refused = Some((self.database, key.clone()));
                }
            }
            None if !is_last => return Ok(()),
            None if reply == Reply::flag(true) || is_repeated => self.report.keys += 1,
            None if self.target.follows => {
                let why = format!("the bucket has the key \"{}\" already", key.escape_ascii());
                return Err(Failure::local("not_empty", why));
            }
            // The bucket was emptied, so this is a hash whose fields have all expired.
            None if self.target.existing == Existing::Replace => self.report.expired += 1,
            None => self.report.kept += 1,
        }
        self.progress.add(1, 1);
        Ok(())
    }
}
