//! `--follow`: reads the writes of each server after its snapshot, and says when it is safe to switch clients to Torc.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use torc_txn::slots::slot_of;

use super::connection::command;
use super::replay::Replay;
use super::report::Report;
use super::servers::{Servers, slots_move};
use super::source::{KeyState, Replica, failure};
use super::translation::{Effect, is};
use super::{aof, libraries};
use crate::failure::Failure;
use crate::session::signals::catch_signals;

/// How long to wait for the next write while all servers are silent.
const WAIT: Duration = Duration::from_millis(100);
const CHECK_EVERY: Duration = Duration::from_millis(500);
const SAY_EVERY: Duration = Duration::from_secs(5);
/// The servers count as quiet after so long without a write.
const QUIET_AFTER: Duration = Duration::from_secs(2);
/// How many commands are read from one server before the next has its turn, except within a transaction.
const TURN_COMMANDS: usize = 2_000;
/// How many doubtful keys, and how many bytes of them, are fetched before the stream has to catch up with them.
const FETCHED_KEYS_MAX: usize = 1_000;
const FETCHED_BYTES: usize = 32 << 20;

/// The stream of one server.
pub(crate) struct Shard {
    replica: Replica,
    /// The database that the stream has selected.
    database: u64,
    /// The server's replication offset at the last check or fetch.
    goal: u64,
    /// The states of doubtful keys, in the order of their offsets. Each waits until the stream has reached its own.
    fetched: VecDeque<KeyState>,
}

/// How the copy stands, from the worst to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// A server is a replica without a link to its primary, so its silence proves nothing.
    CutOff,
    Behind,
    /// All writes before the previous check are applied.
    InStep,
    /// All writes before this check are applied, and there has been none for a while.
    Quiet,
}

impl Shard {
    pub(crate) fn new(replica: Replica, database: u64) -> Self {
        Self {
            replica,
            database,
            goal: 0,
            fetched: VecDeque::new(),
        }
    }

    fn lag_bytes(&self) -> u64 {
        self.goal.saturating_sub(self.replica.offset())
    }

    fn settle_due(&mut self, replay: &mut Replay) -> Result<(), Failure> {
        while let Some(state) = self.fetched.pop_front_if(|state| state.offset <= self.replica.offset()) {
            replay.settle(state)?;
        }
        Ok(())
    }
}

/// Ends after a signal, once all is applied that the servers had written by then. `shards` are in the order of
/// `servers`.
pub(crate) fn run(servers: &mut Servers, mut shards: Vec<Shard>, mut replay: Replay) -> Result<(), Failure> {
    let must_stop = catch_signals();
    let loaded = format!("{} keys are loaded; following {}", replay.report.keys, servers.name());
    replay.report.say(&loaded);
    check(servers, &mut shards, &replay)?;
    let mut checked_at = Instant::now();
    let mut said_at = Instant::now();
    let mut said = None;
    let mut wait = Duration::ZERO;
    let mut is_stopping = false;
    loop {
        let mut has_read = false;
        for (index, shard) in shards.iter_mut().enumerate() {
            has_read |= take_turn(servers, index, shard, wait, &mut replay)?;
        }
        wait = if has_read {
            Duration::ZERO
        } else {
            WAIT / shards.len() as u32
        };
        replay.target.keep_holding()?;
        if is_stopping && shards.iter().all(|shard| shard.lag_bytes() == 0) {
            return servers.check_slots();
        }
        if !is_stopping && checked_at.elapsed() >= CHECK_EVERY {
            is_stopping = must_stop.load(Relaxed);
            let state = check(servers, &mut shards, &replay)?;
            checked_at = Instant::now();
            if said != Some(state) || (state != State::Quiet && said_at.elapsed() >= SAY_EVERY) {
                say(state, shards.iter().map(Shard::lag_bytes).sum(), servers, replay.report);
                said = Some(state);
                said_at = checked_at;
            }
        }
    }
}

/// Applies one batch of a server's writes. Returns false if it has sent nothing within `wait`.
fn take_turn(
    servers: &mut Servers,
    index: usize,
    shard: &mut Shard,
    wait: Duration,
    replay: &mut Replay,
) -> Result<bool, Failure> {
    let name = servers.all[index].name.clone();
    let lost = |error: io::Error| failure(&name, &error);
    if !shard.replica.stream.wait(wait).map_err(lost)? {
        return Ok(false);
    }
    replay.turn_to(shard.database)?;
    for count in 1.. {
        let logged = aof::read_command(&mut shard.replica.stream).map_err(lost)?;
        take(servers, index, logged, replay)?;
        shard.settle_due(replay)?;
        let is_enough = replay.is_full() || count >= TURN_COMMANDS;
        if !replay.is_in_transaction && (is_enough || !shard.replica.stream.wait(Duration::ZERO).map_err(lost)?) {
            break;
        }
    }
    fetch_doubtful(servers, index, shard, replay)?;
    replay.flush()?;
    shard.database = replay.database;
    shard.replica.acknowledge();
    Ok(true)
}

/// Asks a server for its doubtful keys, until none is left or some wait for the stream. So a shard that has doubtful
/// keys always lags.
fn fetch_doubtful(servers: &mut Servers, index: usize, shard: &mut Shard, replay: &mut Replay) -> Result<(), Failure> {
    while shard.fetched.is_empty() {
        let slots = servers.slots(index);
        let is_own = |key: &[u8]| slots.is_none_or(|slots| slots.iter().any(|range| range.contains(&slot_of(key))));
        let own = replay.doubts.keys().filter(|(_, key)| is_own(key));
        let keys = Vec::from_iter(own.take(FETCHED_KEYS_MAX).cloned());
        if keys.is_empty() {
            break;
        }
        let mut bytes = 0;
        for (database, key) in keys {
            match servers.all[index].key_state(database, &key)? {
                Ok(state) => {
                    bytes += state.payload.as_ref().map_or(0, |payload| payload.len());
                    shard.goal = shard.goal.max(state.offset);
                    shard.fetched.push_back(state);
                }
                Err(why) => replay.give_up(database, &key, &format!("allow the loader to DUMP the key ({why})"))?,
            }
            if bytes >= FETCHED_BYTES {
                break;
            }
        }
        shard.settle_due(replay)?;
    }
    Ok(())
}

/// What a shard of a cluster does to its whole server must spare what the other shards hold.
fn take(servers: &mut Servers, index: usize, logged: aof::Logged, replay: &mut Replay) -> Result<(), Failure> {
    let Some(slots) = servers.slots(index) else {
        return replay.take(logged.effect());
    };
    let words = &logged.words;
    let has = |at: usize, name: &str| words.get(at).is_some_and(|word| is(word, name));
    let is_about_slots = has(0, "cluster") && (has(1, "syncslots") || has(1, "setslot"));
    if is_about_slots || has(0, "restore-asking") || has(0, "trimslots") {
        return Err(slots_move(&servers.all[index].name));
    }
    match logged.effect() {
        flush @ (Effect::FlushDatabase | Effect::FlushAll) if servers.is_sharded() => replay.empty_slots(&flush, slots),
        Effect::FlushSlots(flushed) => {
            let pairs = flushed
                .iter()
                .flat_map(|range| slots.iter().map(move |own| (range, own)));
            let common = pairs.map(|(range, own)| *range.start().max(own.start())..=*range.end().min(own.end()));
            replay.take(Effect::FlushSlots(common.filter(|range| !range.is_empty()).collect()))
        }
        Effect::Libraries(words) if libraries::may_remove(&words) => {
            replay.take(Effect::Libraries(words))?;
            for source in &mut servers.all {
                let restore = command([&"FUNCTION", &"RESTORE", &source.libraries()?, &"REPLACE"]);
                replay.take(Effect::Libraries(restore))?;
            }
            Ok(())
        }
        effect => replay.take(effect),
    }
}

/// Asks each server how much it has written.
fn check(servers: &mut Servers, shards: &mut [Shard], replay: &Replay) -> Result<State, Failure> {
    let mut worst = State::Quiet;
    for (source, shard) in servers.all.iter_mut().zip(shards) {
        let was_level = shard.lag_bytes() == 0;
        let position = source.position(&shard.replica)?;
        shard.goal = position.offset;
        worst = worst.min(match shard.lag_bytes() {
            _ if position.is_cut_off => State::CutOff,
            0 if replay.written_at.elapsed() >= QUIET_AFTER => State::Quiet,
            _ if was_level => State::InStep,
            _ => State::Behind,
        });
    }
    // This comes after the offsets, which say nothing of a slot that has left its primary before they were read.
    servers.check_slots().map(|()| worst)
}

fn say(state: State, lag_bytes: u64, servers: &Servers, report: &Report) {
    let counts = format!("{} writes applied, {lag_bytes} bytes behind", report.commands);
    report.say(&match (state, report.left_out()) {
        (State::CutOff, _) => "waiting: the server is a replica that has lost its primary; don't switch".into(),
        (State::Behind, _) => format!("catching up: {counts}"),
        (State::InStep, 0) => format!("in step: {counts}; to switch, stop those who write to the old server"),
        (State::InStep, count) => format!("in step: {counts}, but {count} keys or writes were left out"),
        (State::Quiet, 0) if servers.is_partial() => {
            "nobody writes to this shard, and all is applied; switch once the loads of all shards say so".into()
        }
        (State::Quiet, 0) => "safe to switch: nobody writes, and all is applied; press Ctrl-C, and use Torc".into(),
        (State::Quiet, count) => format!("nobody writes, but {count} keys or writes were left out, as said above"),
    });
}
