//! `--follow`: applies a Redis server's writes after its snapshot, and says when it is safe to switch clients to Torc.
//!
//! Each batch is one transaction, which also writes the batch's number into a marker key and watches that key. So a
//! batch whose outcome is unknown is sent again, and runs once.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use tokio::signal::unix::{SignalKind, signal};
use torc_redis::{Reply, wire};

use super::connection::{Command, Connection, command, error_in};
use super::report::Report;
use super::source::{Replica, Source, failure};
use super::target::{Target, ask, is_temporary};
use crate::failure::{FAILED, Failure};

/// A batch ends after so much, but not within one of the server's transactions.
const BATCH_COMMANDS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
/// How long to wait for the server's next write while no batch is begun.
const WAIT: Duration = Duration::from_millis(100);
const CHECK_EVERY: Duration = Duration::from_millis(500);
const SAY_EVERY: Duration = Duration::from_secs(5);
/// The server counts as quiet after so long without a write. Deletions don't count: it sends one for each expiry.
const QUIET_AFTER: Duration = Duration::from_secs(2);
/// The time to live of the marker key, so that a load that is killed does not leave it for ever.
const MARKER_SECONDS: &str = "3600";

struct Following<'a> {
    target: &'a mut Target,
    report: &'a mut Report,
    database: u64,
    batch: Vec<Command>,
    bytes: usize,
    batches: u64,
    is_in_transaction: bool,
    written_at: Instant,
}

/// How the copy stands: it lags, it keeps up with the server's writes, or it has all and the server is quiet.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Behind,
    InStep,
    Quiet,
}

/// Ends after a signal, once all is applied that the server had written by then.
pub fn run(
    source: &mut Source,
    mut replica: Replica,
    database: u64,
    target: &mut Target,
    report: &mut Report,
) -> Result<(), Failure> {
    let (name, must_stop) = (source.name.clone(), catch_signals());
    let lost = |error: io::Error| failure(&name, &error);
    replica.end_snapshot().map_err(lost)?;
    report.say(&format!("{} keys are loaded; following {name}", report.keys));
    let (start, first_offset, now) = (replica.stream.position, replica.applied.load(Relaxed), Instant::now());
    let batch = Vec::new();
    let mut following = Following {
        target,
        report,
        database,
        batch,
        bytes: 0,
        batches: 0,
        is_in_transaction: false,
        written_at: now,
    };
    // `goal` is the server's replication offset at the last check.
    let (mut goal, mut looked_at, mut said, mut is_stopping) = (source.offset()?, now, (None, now), false);
    loop {
        let is_idle = following.batch.is_empty();
        let has_more = replica
            .stream
            .wait(if is_idle { WAIT } else { Duration::ZERO })
            .map_err(lost)?;
        if has_more || following.is_in_transaction {
            following.take(wire::read_reply(&mut replica.stream).and_then(words).map_err(lost)?)?;
        }
        if following.is_in_transaction || (has_more && !following.batch.is_empty() && !following.is_full()) {
            continue;
        }
        following.flush()?;
        let applied = first_offset + replica.stream.position - start;
        replica.applied.store(applied, Relaxed);
        if is_stopping && applied >= goal {
            return Ok(());
        }
        if !is_stopping && looked_at.elapsed() >= CHECK_EVERY {
            following.target.keep_holding()?;
            is_stopping = must_stop.load(Relaxed);
            let earlier = std::mem::replace(&mut goal, source.offset()?);
            let state = following.state(applied >= earlier, applied >= goal);
            looked_at = Instant::now();
            if said.0 != Some(state) || (state != State::Quiet && said.1.elapsed() >= SAY_EVERY) {
                following.say(state, goal.saturating_sub(applied));
                said = (Some(state), looked_at);
            }
        }
    }
}

/// After the first Ctrl-C or SIGTERM the flag is set. The second one ends the program.
fn catch_signals() -> Arc<AtomicBool> {
    let flag = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&flag);
    let listen = async move {
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        loop {
            tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
            if shared.swap(true, Relaxed) {
                std::process::exit(FAILED.into());
            }
        }
    };
    // Without a runtime, a signal ends the program as usual.
    std::thread::spawn(|| -> io::Result<()> {
        tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?
            .block_on(listen)
    });
    flag
}

fn words(reply: Reply) -> io::Result<Command> {
    let word = |item| if let Reply::Bulk(word) = item { Some(word) } else { None };
    let words = match reply {
        Reply::Array(items) if !items.is_empty() => items.into_iter().map(word).collect(),
        _ => None,
    };
    words.ok_or_else(|| io::Error::other("it has sent something that is no command"))
}

impl Following<'_> {
    fn take(&mut self, words: Command) -> Result<(), Failure> {
        let name = String::from_utf8_lossy(&words[0]).to_ascii_lowercase();
        match name.as_str() {
            "ping" | "replconf" | "publish" | "spublish" => {}
            "multi" | "exec" => self.is_in_transaction = name == "multi",
            "select" => {
                let number = words.get(1).and_then(|word| torc_redis::number::cursor(word));
                self.turn_to(number.ok_or_else(|| Failure::local("source", "the server has chosen no database"))?)?;
            }
            "flushall" | "script" => {
                self.flush()?;
                self.push_to(self.target.used(), &words)?;
            }
            "function" => {
                let used = self.target.used();
                self.target.keep_for_libraries(words.clone());
                self.push_to(used, &words)?;
                self.target.settle_libraries(self.report)?;
            }
            // Their second database is a bucket of its own, which may not even be copied.
            "move" | "swapdb" | "copy" if name != "copy" || self.names_another_database(&words) => self
                .report
                .leave_out(&words.join(&b' '), "writes between databases are not followed"),
            _ if self.target.wants(self.database) => {
                if !matches!(name.as_str(), "del" | "unlink" | "hdel") {
                    self.written_at = Instant::now();
                }
                self.push(words);
            }
            _ => {}
        }
        Ok(())
    }

    fn names_another_database(&self, copy: &Command) -> bool {
        let own = self.database.to_string();
        let mut options = copy.windows(2).skip(3);
        options.any(|option| option[0].eq_ignore_ascii_case(b"db") && option[1] != own)
    }

    /// Queues a command that concerns a whole server once for each of these databases.
    fn push_to(&mut self, databases: Vec<u64>, words: &Command) -> Result<(), Failure> {
        let before = self.database;
        for database in databases {
            self.turn_to(database)?;
            self.push(words.clone());
        }
        self.turn_to(before)
    }

    fn turn_to(&mut self, database: u64) -> Result<(), Failure> {
        if database != self.database {
            self.flush()?;
            self.database = database;
        }
        Ok(())
    }

    fn push(&mut self, words: Command) {
        self.bytes += words.iter().map(|word| word.len()).sum::<usize>();
        self.batch.push(words);
    }

    fn is_full(&self) -> bool {
        self.batch.len() >= BATCH_COMMANDS || self.bytes >= BATCH_BYTES
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        self.apply(batch)
    }

    /// Runs a batch as one transaction. Commands that the bucket refuses are reported and left out. If the transaction
    /// is refused as a whole, as for its size, its halves are applied in turn.
    fn apply(&mut self, mut batch: Vec<Command>) -> Result<(), Failure> {
        while !batch.is_empty() {
            self.batches += 1;
            let (marker, number) = (self.target.marker.clone(), self.batches.to_string());
            let run = |connection: &mut Connection| run_once(connection, &batch, &marker, &number);
            let (queued, outcome) = self.target.with_retries(self.database, self.report, run)?;
            let errors = match outcome {
                Reply::Array(replies) => {
                    let errors = batch
                        .iter()
                        .zip(&replies)
                        .filter_map(|(words, reply)| Some((words, error_in(reply)?)));
                    errors.for_each(|(words, error)| self.leave_out(words, &error));
                    self.report.commands += batch.len() as u64;
                    return Ok(());
                }
                _ if queued.iter().any(|reply| error_in(reply).is_some()) => queued,
                Reply::Error(error) if error.starts_with(b"DISKFULL") || error.starts_with(b"OOM") => {
                    return Err(Failure::local("refused", String::from_utf8_lossy(&error)));
                }
                error if batch.len() == 1 => vec![error],
                _ => {
                    let second = batch.split_off(batch.len() / 2);
                    return self.apply(batch).and_then(|()| self.apply(second));
                }
            };
            let mut errors = errors.iter().map(error_in);
            batch.retain(|words| {
                errors
                    .next()
                    .flatten()
                    .map(|error| self.leave_out(words, &error))
                    .is_none()
            });
        }
        Ok(())
    }

    fn leave_out(&mut self, words: &Command, error: &str) {
        // The error for an unknown command repeats its arguments.
        let why = error.split(", with args").next().unwrap_or(error);
        self.report.leave_out(&words[..words.len().min(2)].join(&b' '), why);
    }

    /// `is_near`: all writes before the previous check of the server's offset are applied. `is_level`: so are all
    /// before the current check.
    fn state(&self, is_near: bool, is_level: bool) -> State {
        match (is_near, is_level && self.written_at.elapsed() >= QUIET_AFTER) {
            (_, true) => State::Quiet,
            (true, false) => State::InStep,
            (false, false) => State::Behind,
        }
    }

    fn say(&self, state: State, lag_bytes: u64) {
        let counts = format!("{} writes applied, {lag_bytes} bytes behind", self.report.commands);
        self.report.say(&match (state, self.report.left_out()) {
            (State::Behind, _) => format!("catching up: {counts}"),
            (State::InStep, _) => format!("in step: {counts}; to switch, stop those who write to the old server"),
            (State::Quiet, 0) => "safe to switch: nobody writes, and all is applied; press Ctrl-C, and use Torc".into(),
            (State::Quiet, count) => format!("nobody writes, but {count} keys or writes were left out, as said above"),
        });
    }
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
    let (begin, mark) = (
        command([&"MULTI"]),
        command([&"SET", &marker, &number, &"EX", &MARKER_SECONDS]),
    );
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
