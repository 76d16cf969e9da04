//! Applies the writes that follow a snapshot, from a server or from an append-only file.
//!
//! Each batch is one transaction, which also writes the batch's number into a marker key and watches that key. So a
//! batch whose outcome is unknown is sent again, and runs once. A write that can't be applied ends the load, unless
//! `--keep-going` is given. A key that may differ from the source's is fetched from there, or else left out.

use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use torc_host::escaping::one_line;
use torc_redis::{Reply, number, wire};
use torc_txn::limits::{HELD_BYTES_MAX, ITEM_BYTES};
use torc_txn::slots::slot_of;

use super::connection::{Command, Connection, ask, command, error_in, is_temporary};
use super::doubts::{Cause, Doubts};
use super::report::Report;
use super::snapshot::now_ms;
use super::source::KeyState;
use super::target::Target;
use super::translation::{Effect, Read, Transfer, is};
use super::{aof, claims, derivation, libraries, open_results};
use crate::failure::Failure;

pub(crate) const KEEP_GOING: &str = "--keep-going leaves such writes out";

const BATCH_COMMANDS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
/// The time to live of the marker key, so that a load that is killed does not leave it for ever.
const MARKER_SECONDS: &str = "3600";
/// How many keys are looked at in one step, when those of one shard are deleted.
const SCAN_KEYS: &str = "1000";
/// How much of a write's first two words an error shows.
const NAME_BYTES_MAX: usize = 128;
/// How many doubtful keys are remembered.
const DOUBTS_MAX: usize = 1 << 18;
const LACKS_KEY: &str = "the bucket lacks its key";
/// How the errors begin with which a write says that its key is not as it was at the source.
const MISMATCHES: [&str; 6] = [
    "ERR no such key",
    "ERR index out of range",
    "WRONGTYPE",
    "ERR The XGROUP subcommand requires",
    "NOGROUP",
    LACKS_KEY,
];

/// Numbers the batches of all replays, since they share the marker key.
static BATCHES: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Replay<'a> {
    pub target: &'a mut Target,
    pub report: &'a mut Report,
    /// The database that the batch is for.
    pub database: u64,
    pub is_in_transaction: bool,
    /// When the last write came. Deletions don't count, since a server sends one for each expiry.
    pub written_at: Instant,
    pub doubts: Doubts,
    batch: Vec<Command>,
    bytes: usize,
}

/// A write's name in messages: the command and its key, without values.
pub(crate) fn name_of(words: &[Bytes]) -> Vec<u8> {
    let mut name = words[..words.len().min(2)].join(&b' ');
    name.truncate(NAME_BYTES_MAX);
    name
}

impl<'a> Replay<'a> {
    pub(crate) fn new(target: &'a mut Target, report: &'a mut Report) -> Self {
        Self {
            target,
            report,
            database: 0,
            is_in_transaction: false,
            written_at: Instant::now(),
            doubts: Doubts::default(),
            batch: Vec::new(),
            bytes: 0,
        }
    }

    /// Applies an effect, or adds it to the batch.
    pub(crate) fn take(&mut self, effect: Effect) -> Result<(), Failure> {
        let is_wanted = self.target.wants(self.database);
        match effect {
            Effect::BeginTransaction => self.is_in_transaction = true,
            Effect::EndTransaction => self.is_in_transaction = false,
            Effect::Select(database) => self.turn_to(database)?,
            Effect::Writes(commands) if is_wanted => self.push_all(commands)?,
            Effect::Derived(words) if is_wanted => self.push_derived(&words)?,
            Effect::FlushSlots(slots) => self.empty_slots(&Effect::FlushAll, &slots)?,
            // Torc's own FLUSHALL may empty databases that are no part of this load.
            Effect::FlushDatabase | Effect::FlushAll => {
                let databases = self.emptied_by(&effect)?;
                self.push_to(databases, &command([&"FLUSHDB"]))?;
            }
            Effect::Scripts(words) => {
                self.flush()?;
                self.push_to(self.target.used(), &words)?;
            }
            Effect::Libraries(words) => {
                self.written_at = Instant::now();
                match libraries::change(&words, self.target, self.report)? {
                    Some(error) => self.refuse(&words, &error)?,
                    None => self.report.commands += 1,
                }
            }
            Effect::Transfer(transfer) => self.transfer(transfer)?,
            Effect::Swap(pair) if pair.into_iter().any(|database| self.target.wants(database)) => {
                self.refuse(&command([&"SWAPDB"]), "a swap of databases is not followed")?;
            }
            Effect::Unknown(words) if is_wanted => self.refuse(&words, "Torc has no such command")?,
            Effect::TooLarge(words) if is_wanted => self.refuse(&words, &aof::too_large())?,
            Effect::Nothing | Effect::Import { .. } => {}
            Effect::TooLarge(_) | Effect::Writes(_) | Effect::Derived(_) | Effect::Swap(_) | Effect::Unknown(_) => {}
        }
        Ok(())
    }

    /// Applies the FLUSHDB or FLUSHALL of one shard of a cluster, which has these slots.
    pub(crate) fn empty_slots(&mut self, flush: &Effect, slots: &[RangeInclusive<u16>]) -> Result<(), Failure> {
        for database in self.emptied_by(flush)? {
            let mut cursor = Bytes::from("0");
            loop {
                let page = self
                    .target
                    .ask(database, &command([&"SCAN", &cursor, &"COUNT", &SCAN_KEYS]))?;
                let Some((next, mut keys)) = scanned(&page) else {
                    return self.refuse(&command([&"FLUSHDB"]), &error_in(&page).unwrap_or_default());
                };
                keys.retain(|key| {
                    let slot = slot_of(key);
                    slots.iter().any(|range| range.contains(&slot)) && !key.starts_with(claims::PREFIX)
                });
                if !keys.is_empty() {
                    keys.insert(0, "UNLINK".into());
                    self.push_to(vec![database], &keys)?;
                    self.flush()?;
                }
                if next == "0" {
                    break;
                }
                cursor = next;
            }
        }
        self.written_at = Instant::now();
        Ok(())
    }

    /// Applies the batch, and returns those databases with copied keys that a FLUSHDB or FLUSHALL empties. It is
    /// refused for a bucket that had keys before, since those are not the source's to delete.
    fn emptied_by(&mut self, flush: &Effect) -> Result<Vec<u64>, Failure> {
        self.flush()?;
        let mut databases = self.target.used();
        databases.retain(|database| *flush == Effect::FlushAll || *database == self.database);
        let (shared, own): (Vec<_>, _) = databases
            .into_iter()
            .partition(|database| self.target.is_shared(*database));
        for database in shared {
            let name = if *flush == Effect::FlushAll {
                "FLUSHALL"
            } else {
                "FLUSHDB"
            };
            let why = format!("the bucket for database {database} had keys before the load, which would be lost");
            self.refuse(&command([&name]), &why)?;
        }
        Ok(own)
    }

    /// Each database is a bucket of its own, so the key is read from one and written to the other.
    fn transfer(&mut self, transfer: Transfer) -> Result<(), Failure> {
        let Transfer {
            key,
            new_key,
            database,
            is_move,
        } = transfer;
        let name = command([if is_move { &"MOVE" } else { &"COPY" }, &key]);
        match (self.target.wants(self.database), self.target.wants(database)) {
            (_, false) => {}
            (false, true) => return self.refuse(&name, "its key comes from a database that is not loaded"),
            (true, true) if database == self.database => self.push(command([&"COPY", &key, &new_key, &"REPLACE"])),
            (true, true) => {
                self.flush()?;
                let dump = self.target.ask(self.database, &command([&"DUMP", &key]))?;
                let expiry = self.target.ask(self.database, &command([&"PEXPIRETIME", &key]))?;
                let (Reply::Bulk(payload), Reply::Integer(ms)) = (&dump, expiry) else {
                    return self.refuse(&name, &error_in(&dump).unwrap_or(LACKS_KEY.into()));
                };
                let ms = ms.max(0).to_string();
                let restore = command([&"RESTORE", &new_key, &ms, payload, &"ABSTTL", &"REPLACE"]);
                self.push_to(vec![database], &restore)?;
                self.doubts.set(database, &new_key, self.doubts.of(self.database, &key));
            }
        }
        if is_move && self.target.wants(self.database) {
            self.push(command([&"DEL", &key]));
        }
        Ok(())
    }

    /// Queues a command once for each of these databases.
    fn push_to(&mut self, databases: Vec<u64>, words: &Command) -> Result<(), Failure> {
        let before = self.database;
        for database in databases {
            self.turn_to(database)?;
            self.push(words.clone());
        }
        self.turn_to(before)
    }

    pub(crate) fn turn_to(&mut self, database: u64) -> Result<(), Failure> {
        if database != self.database {
            self.flush()?;
            self.database = database;
        }
        Ok(())
    }

    /// Queues commands. A transaction of the source is divided only where no node could hold it.
    fn push_all(&mut self, commands: Vec<Command>) -> Result<(), Failure> {
        for words in commands {
            match self.reading(|read| open_results::examine(&words, read))?.0 {
                None => self.push(words),
                Some(_) if self.doubts.count() >= DOUBTS_MAX => {
                    self.refuse(
                        &words,
                        &format!("its result is open, like that of {DOUBTS_MAX} keys before"),
                    )?;
                }
                Some(open) => {
                    let name = name_of(&words);
                    let cause = format!("the write \"{}\" can't be repeated: {}", name.escape_ascii(), open.why);
                    if open.is_unknown {
                        // A sorted set stands in for the result, so that a later write can give it an expiry.
                        self.push(command([&"DEL", &open.key]));
                        self.push(command([&"ZADD", &open.key, &"0", &""]));
                    } else {
                        self.push(words);
                    }
                    self.doubts.set(self.database, &open.key, Some(Cause::from(cause)));
                }
            }
            if self.bytes > HELD_BYTES_MAX {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn push_derived(&mut self, words: &Command) -> Result<(), Failure> {
        let (commands, error) = self.reading(|read| derivation::derive(words, read))?;
        let Some(commands) = commands else {
            return self.refuse(words, error.as_deref().unwrap_or("it is malformed"));
        };
        self.push_all(commands)?;
        // What a move takes from a doubtful key is doubtful too, though it is written as plain values.
        self.doubts.share(self.database, &words[1..3]);
        Ok(())
    }

    /// Lets `work` read the selected database, with all earlier writes applied. Also returns the error with which a
    /// read was refused.
    fn reading<T>(&mut self, work: impl FnOnce(Read) -> T) -> Result<(T, Option<String>), Failure> {
        let mut error = Ok(None);
        let done = work(&mut |query| {
            let reply = self.flush().and_then(|()| self.target.ask(self.database, &query));
            let mut texts = Vec::new();
            error = reply.map(|reply| {
                let error = error_in(&reply);
                flatten(reply, &mut texts);
                error
            });
            matches!(error, Ok(None)).then_some(texts)
        });
        Ok((done, error?))
    }

    /// Gives a doubtful key what the source had in it at this point of its stream.
    pub(crate) fn settle(&mut self, state: KeyState) -> Result<(), Failure> {
        let KeyState { database, key, .. } = state;
        if self.doubts.of(database, &key).is_none() {
            return Ok(());
        }
        let Some(payload) = state.payload else {
            return self.push_to(vec![database], &command([&"DEL", &key]));
        };
        let restore = command([
            &"RESTORE",
            &key,
            &state.expires_ms.to_string(),
            &payload,
            &"ABSTTL",
            &"REPLACE",
        ]);
        self.push_to(vec![database], &restore)
    }

    /// Deletes a doubtful key, and counts it as left out unless it has expired anyway.
    pub(crate) fn give_up(&mut self, database: u64, key: &Bytes, advice: &str) -> Result<(), Failure> {
        self.flush()?;
        let expiry = self.target.ask(database, &command([&"PEXPIRETIME", key]))?;
        let has_expired = matches!(expiry, Reply::Integer(ms @ 0..) if ms as u64 <= now_ms());
        if !has_expired && let Some(cause) = self.doubts.of(database, key) {
            self.report.leave_out(key, &format!("{cause}; {advice}"));
        }
        self.push_to(vec![database], &command([&"DEL", key]))
    }

    /// Applies the last writes of a file. Nobody can be asked about the keys that are still doubtful.
    pub(crate) fn finish(&mut self) -> Result<(), Failure> {
        for (database, key) in Vec::from_iter(self.doubts.keys().cloned()) {
            let advice = "let the server write its keys anew (BGREWRITEAOF or BGSAVE), and load those files";
            self.give_up(database, &key, advice)?;
        }
        self.flush()
    }

    fn push(&mut self, words: Command) {
        self.doubts.on_write(self.database, &words);
        if !["del", "unlink", "hdel"].iter().any(|name| is(&words[0], name)) {
            self.written_at = Instant::now();
        }
        self.bytes += words.iter().map(|word| ITEM_BYTES + word.len()).sum::<usize>();
        self.batch.push(words);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.batch.len() >= BATCH_COMMANDS || self.bytes >= BATCH_BYTES
    }

    /// Applies the batch.
    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        self.bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        self.apply(batch)
    }

    /// Runs a batch as one transaction. If that is refused as a whole, as for its size, its halves are applied in turn.
    fn apply(&mut self, mut batch: Vec<Command>) -> Result<(), Failure> {
        while !batch.is_empty() {
            let marker = self.target.marker.clone();
            let number = BATCHES.fetch_add(1, Relaxed).to_string();
            let run = |connection: &mut Connection| run_once(connection, &batch, &marker, &number);
            let (queued, outcome) = match self.target.rehearse_writes(self.database, &batch)? {
                Some(replies) => (Vec::new(), Reply::Array(replies)),
                None => self.target.with_retries(self.database, run)?,
            };
            let errors = match outcome {
                Reply::Array(replies) => {
                    self.report.commands += self.without_refused(batch, &replies)?.len() as u64;
                    return Ok(());
                }
                _ if queued.iter().any(|reply| error_in(reply).is_some()) => queued,
                Reply::Error(error)
                    if ["DISKFULL", "OOM", "READONLY"]
                        .iter()
                        .any(|code| error.starts_with(code.as_bytes())) =>
                {
                    return Err(Failure::local("refused", String::from_utf8_lossy(&error)));
                }
                error if batch.len() == 1 => vec![error],
                _ => {
                    let second = batch.split_off(batch.len() / 2);
                    return self.apply(batch).and_then(|()| self.apply(second));
                }
            };
            batch = self.without_refused(batch, &errors)?;
        }
        Ok(())
    }

    /// Refuses each command whose reply is an error, and returns the others.
    fn without_refused(&mut self, batch: Vec<Command>, replies: &[Reply]) -> Result<Vec<Command>, Failure> {
        let mut others = Vec::new();
        let mut errors = replies.iter().map(error_in);
        for words in batch {
            match errors.next().flatten() {
                Some(error) => self.refuse(&words, &error)?,
                None => others.push(words),
            }
        }
        Ok(others)
    }

    /// Ends the load because of a write that can't be applied or, with `--keep-going`, counts it as left out.
    fn refuse(&mut self, words: &Command, error: &str) -> Result<(), Failure> {
        // A doubtful key is fetched or left out later, and a check that has forgotten a key can't judge the write.
        let has_forgotten = (self.target.rehearsal.as_ref()).is_some_and(|rehearsal| rehearsal.has_forgotten);
        let may_differ = has_forgotten || self.doubts.concern(self.database, words);
        if may_differ && MISMATCHES.iter().any(|start| error.starts_with(start)) {
            return Ok(());
        }
        // The error for an unknown command repeats its arguments.
        let name = name_of(words);
        let why = error.split(", with args").next().unwrap_or(error);
        if !self.target.keeps_going {
            let why = format!(
                "the write \"{}\" can't be applied: {}",
                name.escape_ascii(),
                one_line(why)
            );
            return Err(Failure::local("left_out", why).with_advice(KEEP_GOING));
        }
        self.report.leave_out(&name, why);
        Ok(())
    }
}

/// Adds the strings and numbers of a reply to `texts`, as RESP2 has them.
fn flatten(reply: Reply, texts: &mut Vec<Bytes>) {
    match reply {
        Reply::Array(items) => items.into_iter().for_each(|item| flatten(item, texts)),
        Reply::Pairs(pairs) => (pairs.into_iter().flat_map(<[Reply; 2]>::from)).for_each(|item| flatten(item, texts)),
        Reply::Bulk(text) => texts.push(text),
        Reply::Integer(number) => texts.push(number.to_string().into()),
        Reply::Double(score) => texts.push(number::double_text(score).into()),
        _ => texts.push(Bytes::new()),
    }
}

/// The next cursor and the keys in a reply to SCAN.
fn scanned(page: &Reply) -> Option<(Bytes, Vec<Bytes>)> {
    let Reply::Array(parts) = page else { return None };
    let [Reply::Bulk(next), Reply::Array(keys)] = &parts[..] else {
        return None;
    };
    let key = |key: &Reply| {
        if let Reply::Bulk(key) = key {
            Some(key.clone())
        } else {
            None
        }
    };
    Some((next.clone(), keys.iter().map(key).collect::<Option<_>>()?))
}

/// Runs a batch, unless the key `marker` holds its `number`, which means that it has run. Returns the replies to
/// queuing its commands, and EXEC's reply.
fn run_once(
    connection: &mut Connection,
    batch: &[Command],
    marker: &[u8],
    number: &str,
) -> io::Result<(Vec<Reply>, Reply)> {
    ask(connection, &command([&"WATCH", &marker]))?;
    if ask(connection, &command([&"GET", &marker]))? == Reply::bulk(number.to_owned()) {
        return ask(connection, &command([&"UNWATCH"])).map(|_| (Vec::new(), Reply::Array(Vec::new())));
    }
    let begin = command([&"MULTI"]);
    let mark = command([&"SET", &marker, &number, &"EX", &MARKER_SECONDS]);
    connection.send([&begin].into_iter().chain(batch).chain([&mark, &command([&"EXEC"])]))?;
    let mut read = || wire::read_reply(&mut connection.stream);
    let queued = read().and_then(|_| batch.iter().map(|_| read()).collect::<io::Result<Vec<_>>>())?;
    let outcome = read().and_then(|_| read())?;
    let temporary = queued
        .iter()
        .chain([&outcome])
        .filter_map(error_in)
        .find(|error| is_temporary(error));
    match temporary {
        Some(error) => Err(io::Error::other(error)),
        None if outcome == Reply::NilArray => Err(io::Error::other("an earlier attempt has come in between")),
        None => Ok((queued, outcome)),
    }
}
