//! Libraries of functions. In Redis they belong to the server, and here to a bucket. Nothing tells in which databases
//! an application calls them, so each database gets them all, also one that has no keys.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_redis::{Piece, Reply};
use twox_hash::XxHash3_128;

use super::connection::{Command, command, error_in};
use super::report::Report;
use super::target::{Existing, Target};
use super::translation::is;
use crate::failure::Failure;

/// How many libraries are remembered. A further one is sent each time that it comes, which does no harm.
const REMEMBERED_MAX: usize = 1 << 16;

#[derive(Default)]
pub(crate) struct Libraries {
    /// The databases that take them, from the first library on, each with its FUNCTION DUMP from before that.
    databases: Vec<(u64, Bytes)>,
    /// The hashes of the libraries that snapshots have had. Each shard of a cluster has its own copy.
    imported: BTreeSet<u128>,
}

impl Libraries {
    /// Returns true if the library has to be sent.
    fn remember(&mut self, text: &[u8]) -> bool {
        self.imported.len() == REMEMBERED_MAX || self.imported.insert(XxHash3_128::oneshot(text))
    }
}

/// Loads a library of a snapshot. Only `--replace` replaces one of the same name.
pub(crate) fn import(piece: &Piece, target: &mut Target, report: &mut Report) -> Result<(), Failure> {
    let text = piece.library_text().cloned().unwrap_or_default();
    if !target.libraries.remember(&text) {
        return Ok(());
    }
    // A snapshot has its libraries before its keys, so no key is written yet.
    let takers = databases(target, report)?.into_iter();
    check(&text, takers.map(|(database, _)| database), target)?;
    let load = match target.existing {
        Existing::Replace => command([&"FUNCTION", &"LOAD", &"REPLACE", &text]),
        Existing::Compare | Existing::Merge => command([&"TORC.IMPORT", &"", &piece.encode()]),
    };
    let replies = everywhere(&load, target, report)?;
    let is_kept = |reply: &Reply| *reply == Reply::flag(false);
    match replies.iter().find_map(error_in) {
        Some(error) => report.leave_out(b"a library of functions", &error),
        None => report.libraries += u64::from(!replies.iter().all(is_kept)),
    }
    if target.existing == Existing::Merge && replies.iter().any(is_kept) {
        report.note("a library of functions that a bucket has already stays as it is".into());
    }
    Ok(())
}

/// Without a flag, fails if one of these databases has another library under the name of this one.
pub(crate) fn check(text: &Bytes, databases: impl Iterator<Item = u64>, target: &mut Target) -> Result<(), Failure> {
    if target.existing != Existing::Compare {
        return Ok(());
    }
    for database in databases {
        if has_namesake(
            &target.ask_node(database, &command([&"FUNCTION", &"LIST", &"WITHCODE"]))?,
            text,
        ) {
            let why = format!(
                "{} has another library of functions already that begins with \"{}\"; --replace replaces it, and \
                 --merge keeps it",
                target.name_of(database),
                first_line(text).escape_ascii()
            );
            return Err(Failure::local("not_empty", why));
        }
    }
    Ok(())
}

fn has_namesake(listing: &Reply, text: &Bytes) -> bool {
    match listing {
        Reply::Array(parts) => parts.iter().any(|part| has_namesake(part, text)),
        other => matches!(other, Reply::Bulk(found) if found != text && first_line(found) == first_line(text)),
    }
}

/// The line that names a library.
fn first_line(text: &[u8]) -> &[u8] {
    text.split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default()
        .trim_ascii()
}

/// Runs a FUNCTION command that may be repeated. Returns the error with which a bucket has refused it.
pub(crate) fn change(words: &Command, target: &mut Target, report: &mut Report) -> Result<Option<String>, Failure> {
    if is_removal(words) && target.libraries.databases.is_empty() {
        return Ok(None);
    }
    let mut replies = Vec::new();
    if is_flush(words) {
        // Only the source's libraries go: each bucket gets back those that it had before the load.
        for (database, before) in databases(target, report)? {
            replies.push(target.ask(database, &command([&"FUNCTION", &"RESTORE", &before, &"FLUSH"]))?);
        }
        if let [name, action, dump, _] = &words[..] {
            replies.extend(everywhere(&command([name, action, dump, &"REPLACE"]), target, report)?);
        }
    } else {
        replies = everywhere(words, target, report)?;
    }
    Ok(replies
        .iter()
        .filter_map(error_in)
        .find(|error| error != "ERR Library not found"))
}

/// True for a FUNCTION command that only takes libraries away.
fn is_removal(words: &Command) -> bool {
    words
        .get(1)
        .is_some_and(|action| is(action, "delete") || is(action, "flush"))
}

/// True for FUNCTION FLUSH, and for FUNCTION RESTORE with the policy FLUSH.
fn is_flush(words: &Command) -> bool {
    let has = |at: usize, name: &str| words.get(at).is_some_and(|word| is(word, name));
    has(1, "flush") || (has(1, "restore") && has(3, "flush"))
}

/// True for a FUNCTION command after which a library may be gone.
pub(crate) fn may_remove(words: &Command) -> bool {
    is_removal(words) || is_flush(words)
}

fn everywhere(words: &Command, target: &mut Target, report: &mut Report) -> Result<Vec<Reply>, Failure> {
    databases(target, report)?
        .into_iter()
        .map(|(database, _)| target.ask(database, words))
        .collect()
}

fn databases(target: &mut Target, report: &mut Report) -> Result<Vec<(u64, Bytes)>, Failure> {
    if target.libraries.databases.is_empty() {
        target.libraries.databases = takers(target, report)?;
    }
    Ok(target.libraries.databases.clone())
}

/// The databases into which the user can load libraries, with their dumps. There is at least one, and the others are
/// named in notes.
fn takers(target: &mut Target, report: &mut Report) -> Result<Vec<(u64, Bytes)>, Failure> {
    let mut takers = Vec::new();
    let mut refusals = Vec::new();
    let mut forbidden = Vec::new();
    for database in target.all_databases() {
        match dump_of_taker(database, target) {
            Ok(dump) => takers.push((database, dump)),
            Err(failure) if failure.error["error"] == "unreachable" => return Err(failure),
            Err(failure) => refusals.push((database, failure)),
        }
    }
    for (database, failure) in refusals {
        if takers.is_empty() {
            return Err(failure);
        } else if failure.message().starts_with("NOPERM") {
            forbidden.push(database);
        } else {
            report.note(format!("database {database} gets no functions: {}", failure.message()));
        }
    }
    if !forbidden.is_empty() {
        report.note(format!(
            "the databases {forbidden:?} get no functions: that needs the grant admin:BUCKET for each"
        ));
    }
    Ok(takers)
}

/// A database's FUNCTION DUMP. Fails unless the user can load libraries into it.
fn dump_of_taker(database: u64, target: &mut Target) -> Result<Bytes, Failure> {
    target.check([database].into())?;
    if let Some(error) = target.refusal_to_load(database)? {
        return Err(Failure::local("refused", error));
    }
    match target.ask(database, &command([&"FUNCTION", &"DUMP"]))? {
        Reply::Bulk(dump) => Ok(dump),
        reply => Err(Failure::local("refused", error_in(&reply).unwrap_or_default())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_is_sent_once_and_beyond_the_limit_each_time() {
        let mut libraries = Libraries::default();
        assert_eq!([b"first"; 2].map(|piece| libraries.remember(piece)), [true, false]);
        libraries.imported.extend(1..REMEMBERED_MAX as u128);
        assert_eq!([b"later"; 2].map(|piece| libraries.remember(piece)), [true, true]);
        assert_eq!(libraries.imported.len(), REMEMBERED_MAX);
    }
}
