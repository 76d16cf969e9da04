//! Programs: what an available bucket runs on one key as one update. This file has their code, and the commands that
//! they may contain. `runner.rs` runs them at the key's coordinator.
//!
//! The code is a byte for its kind, and then commands, each as a count and that many words. A script is one such list:
//! its name, its source and its arguments.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_core::model::keyspace::Program;
use torc_txn::codec::{Reader, put_bytes, put_number};

use crate::resp::wire::args::Args;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CodeKind {
    Transaction = 1,
    Script = 2,
    ReadingScript = 3,
}

/// What a command does to its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Effect {
    /// It tells of the key, but hands out nothing that a later reset could take.
    Asks,
    Reads,
    /// It increments a string.
    Counts,
    CountsField,
    Expires,
    Adds,
    /// It replaces a value.
    Sets,
    /// It removes fields or members.
    Removes,
    Deletes,
    /// It reads the value and replaces it.
    Rewrites,
    /// It reads the value and deletes it.
    Takes,
    /// It reads the value and changes its expiry.
    Renews,
}

/// Which fields of its key a command needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fields {
    None,
    /// That of word 2.
    One,
    /// Those from word 2 on, with so many words for each.
    Each(usize),
    All,
}

/// What a command does; `None` unless a program can run it, on the one key at word 1.
pub(crate) fn effect_of(name: &str, args: Args<'_>) -> Option<Effect> {
    shape_of(name, args).map(|(effect, _)| effect)
}

fn shape_of(name: &str, args: Args<'_>) -> Option<(Effect, Fields)> {
    let has_one_key = args.len() == 2;
    Some(match name {
        "exists" | "touch" if has_one_key => (Effect::Asks, Fields::None),
        "type" | "strlen" | "ttl" | "pttl" | "expiretime" | "pexpiretime" => (Effect::Asks, Fields::None),
        "hexists" | "hstrlen" | "sismember" => (Effect::Asks, Fields::One),
        "smismember" => (Effect::Asks, Fields::Each(1)),
        "hlen" | "scard" => (Effect::Asks, Fields::All),
        "get" | "getrange" | "substr" => (Effect::Reads, Fields::None),
        "hget" | "hmget" => (Effect::Reads, Fields::Each(1)),
        "hgetall" | "hkeys" | "hvals" | "smembers" => (Effect::Reads, Fields::All),
        "incr" | "incrby" | "decr" | "decrby" => (Effect::Counts, Fields::None),
        "hincrby" => (Effect::CountsField, Fields::One),
        "expire" | "pexpire" | "expireat" | "pexpireat" | "persist" => (Effect::Expires, Fields::None),
        "sadd" => (Effect::Adds, Fields::Each(1)),
        "set" if (3..args.len()).any(|index| args.is(index, "get")) => (Effect::Rewrites, Fields::None),
        "set" | "setex" | "psetex" => (Effect::Sets, Fields::None),
        "hset" | "hmset" => (Effect::Sets, Fields::Each(2)),
        "hdel" | "srem" => (Effect::Removes, Fields::Each(1)),
        "del" | "unlink" if has_one_key => (Effect::Deletes, Fields::None),
        "append" | "setrange" | "getset" => (Effect::Rewrites, Fields::None),
        "getdel" => (Effect::Takes, Fields::None),
        "getex" => (Effect::Renews, Fields::None),
        _ => return None,
    })
}

impl Effect {
    pub(crate) fn writes(self) -> bool {
        !matches!(self, Self::Asks | Self::Reads)
    }

    /// True if its reply has a value. That of an increment is one.
    pub(crate) fn reads(self) -> bool {
        matches!(
            self,
            Self::Reads | Self::Counts | Self::CountsField | Self::Rewrites | Self::Takes | Self::Renews
        )
    }

    /// True if a full bucket refuses it.
    pub(crate) fn adds(self) -> bool {
        matches!(
            self,
            Self::Counts | Self::CountsField | Self::Adds | Self::Sets | Self::Rewrites
        )
    }

    pub(crate) fn resets(self) -> bool {
        matches!(
            self,
            Self::Sets | Self::Removes | Self::Deletes | Self::Rewrites | Self::Takes
        )
    }
}

/// The program of a transaction's commands on one key, each of which has an [effect](effect_of), and whether it
/// resets a value that it has read.
pub(crate) fn of_transaction<'a>(commands: impl Iterator<Item = (&'a str, Args<'a>)>) -> (Program, bool) {
    let mut program = Program::default();
    let mut code = vec![CodeKind::Transaction as u8];
    let mut has_read = false;
    let mut has_read_all = false;
    let mut resets_read = false;
    let mut fields_read = BTreeSet::new();
    for (name, args) in commands {
        let (effect, fields) = shape_of(name, args).expect("a program has only commands that it can run");
        push_words(&mut code, args.words());
        let named = match fields {
            Fields::None | Fields::All => Vec::new(),
            Fields::One => vec![args.bytes(2)],
            Fields::Each(words) => Vec::from_iter((2..args.len()).step_by(words).map(|index| args.bytes(index))),
        };
        if effect.reads() {
            has_read = true;
            has_read_all |= fields == Fields::All;
            fields_read.extend(named.iter().cloned());
        }
        let meets_read = named.is_empty() || has_read_all || named.iter().any(|field| fields_read.contains(field));
        resets_read |= effect.resets() && has_read && meets_read;
        // HLEN and then DEL drain a count.
        program.drains |= resets_read || (program.reads_all && effect == Effect::Deletes);
        program.reads_all |= fields == Fields::All;
        program.fields.extend(named);
        program.counts |= matches!(effect, Effect::Counts | Effect::CountsField);
        program.deletes |= matches!(effect, Effect::Deletes | Effect::Takes);
        program.adds |= effect.adds();
    }
    program.fields.sort_unstable();
    program.fields.dedup();
    program.code = code.into();
    (program, resets_read)
}

/// The program of a script with these words: its name, its source and its arguments.
pub(crate) fn of_script(words: &[&[u8]], is_read_only: bool) -> Program {
    let kind = if is_read_only {
        CodeKind::ReadingScript
    } else {
        CodeKind::Script
    };
    let mut code = vec![kind as u8];
    push_words(&mut code, words.iter().copied());
    Program {
        code: code.into(),
        counts: !is_read_only,
        adds: !is_read_only,
        ..Program::default()
    }
}

fn push_words<'a>(code: &mut Vec<u8>, words: impl ExactSizeIterator<Item = &'a [u8]>) {
    put_number(code, words.len() as u64);
    words.for_each(|word| put_bytes(code, word));
}

/// Reads the commands of a program's code, one at a time.
pub(crate) struct CodeReader<'a>(Reader<'a>);

impl<'a> CodeReader<'a> {
    /// The most words of a command in a program, and of a script's call.
    pub(crate) const WORDS_MAX: usize = 1 << 14;

    /// `None` if the code is of no known kind.
    pub(crate) fn new(code: &'a Bytes) -> Option<(CodeKind, Self)> {
        let mut reader = Reader::new(code);
        let byte = reader.byte()?;
        let kinds = [CodeKind::Transaction, CodeKind::Script, CodeKind::ReadingScript];
        Some((kinds.into_iter().find(|kind| *kind as u8 == byte)?, Self(reader)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The words of the next command; `None` if it is malformed.
    pub(crate) fn words(&mut self) -> Option<Vec<Bytes>> {
        let count = self
            .0
            .number()
            .filter(|count| (1..=Self::WORDS_MAX as u64).contains(count))?;
        (0..count).map(|_| self.0.bytes()).collect()
    }
}
