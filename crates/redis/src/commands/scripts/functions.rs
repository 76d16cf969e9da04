//! FCALL and FUNCTION.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_txn::codec::Reader;
use torc_txn::scripts::SHA_BYTES;

use crate::commands::scripts::libraries::Library;
use crate::commands::scripts::run::Invocation;
use crate::commands::scripts::shebang::split_shebang;
use crate::commands::scripts::texts::sha_of;
use crate::commands::scripts::{NOT_BUSY, is_flush_mode, unknown_subcommand};
use crate::commands::subcommands::help;
use crate::execution::tx::Tx;
use crate::interpreter::{Function, Goal};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;
use crate::rdb;

const HELP: &[&str] = &[
    "FUNCTION LOAD [REPLACE] code: stores a library in this bucket",
    "FUNCTION DELETE library: deletes a library",
    "FUNCTION FLUSH [SYNC|ASYNC]: deletes all libraries",
    "FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]: describes libraries",
    "FUNCTION STATS: counts libraries and functions",
    "FUNCTION DUMP: all libraries as one string",
    "FUNCTION RESTORE dump [APPEND|REPLACE|FLUSH]: loads the libraries of such a string",
];

/// A FUNCTION DUMP of release 0.2 consists of these bytes, each text after its length, and the SHA-1 of all that.
const OLD_DUMP_START: &[u8] = b"torc functions 1";

pub(crate) async fn call(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (flags, text) = Library::find_function(tx, &words[1])
        .await
        .ok_or(Error::fixed("ERR Function not found"))?;
    words[2]
        .integer()
        .map_err(|_| Error::fixed("ERR Bad number of keys provided"))?;
    let (_, lua) = split_shebang(&text)?;
    Invocation::of(words)?
        .run(tx, Goal::Call, words[1].clone(), lua, Some(flags))
        .await
}

pub(crate) async fn function(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    match (words[1].shown().to_ascii_lowercase().as_str(), &words[2..]) {
        ("load" | "restore" | "delete" | "flush", _) if let Err(closed) = tx.check_open() => Err(closed.into()),
        ("load" | "restore", _) if tx.context().is_full => Err(Error::FULL),
        ("load", [options @ .., text]) => load(tx, options, text).await,
        ("delete", [name]) => Library::delete(tx, name)
            .await?
            .then_some(Reply::OK)
            .ok_or(Error::fixed("ERR Library not found")),
        ("flush", mode) if is_flush_mode(mode) => {
            Library::delete_all(tx).await;
            Ok(Reply::OK)
        }
        ("flush", [_]) => Err(Error::fixed("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")),
        ("list", options) => list(tx, options).await,
        ("stats", []) => stats(tx).await,
        ("dump", []) => dump(tx).await,
        ("restore", [dump]) => restore(tx, dump, b"append").await,
        ("restore", [dump, policy]) => restore(tx, dump, policy).await,
        ("kill", []) => Err(NOT_BUSY),
        ("help", []) => Ok(help(HELP)),
        _ => Err(unknown_subcommand(words)),
    }
}

async fn load(tx: &Tx, options: &[Bytes], text: &Bytes) -> Result<Reply> {
    if let Some(unknown) = options.iter().find(|option| !option.is("replace")) {
        return Err(Error::new(format!("ERR Unknown option given: {}", unknown.shown())));
    }
    let library = Library::of(tx, text).await?;
    let old_text = Library::text_of(tx, &library.name).await;
    if old_text.is_some() && options.is_empty() {
        return Err(Error::new(format!(
            "ERR Library '{}' already exists",
            library.name.shown()
        )));
    }
    // An unchanged library is not written again. Clients load theirs at each start, and in a bucket of several Raft
    // groups writing one locks all hash slots.
    if old_text.as_ref() != Some(text) {
        Library::delete(tx, &library.name).await?;
        library.store(tx).await?;
        Library::check_total(tx).await?;
    }
    Ok(Reply::Bulk(library.name))
}

async fn list(tx: &Tx, mut options: &[Bytes]) -> Result<Reply> {
    let mut pattern = None;
    let mut is_with_code = false;
    let mut listed = Vec::new();
    while let Some(option) = options.split_off_first() {
        if option.is("withcode") && !is_with_code {
            is_with_code = true;
        } else if option.is("libraryname") && pattern.is_none() {
            let given = options
                .split_off_first()
                .ok_or(Error::fixed("ERR library name argument was not given"))?;
            pattern = Some(given.to_ascii_lowercase());
        } else {
            return Err(Error::new(format!("ERR Unknown argument {}", option.shown())));
        }
    }
    for Library { name, text, functions } in Library::all(tx).await? {
        if tx
            .matches(pattern.as_deref().unwrap_or(b"*"), &name.to_ascii_lowercase())
            .await
        {
            let fields = [
                ("library_name", Reply::Bulk(name)),
                ("engine", Reply::bulk("LUA")),
                ("functions", Reply::Array(functions.into_iter().map(describe).collect())),
            ];
            listed.push(Reply::fields(
                fields
                    .into_iter()
                    .chain(is_with_code.then_some(("library_code", Reply::Bulk(text)))),
            ));
        }
    }
    Ok(Reply::Array(listed))
}

fn describe(function: Function) -> Reply {
    Reply::fields([
        ("name", Reply::Bulk(function.name)),
        ("description", Reply::optional(function.description)),
        ("flags", Reply::Set(function.flags.names().map(Reply::status).collect())),
    ])
}

async fn stats(tx: &Tx) -> Result<Reply> {
    let libraries = Library::all(tx).await?;
    let functions = libraries.iter().map(|library| library.functions.len()).sum();
    let counts = Reply::fields([
        ("libraries_count", Reply::count(libraries.len())),
        ("functions_count", Reply::count(functions)),
    ]);
    Ok(Reply::fields([
        ("running_script", Reply::Nil),
        ("engines", Reply::fields([("LUA", counts)])),
    ]))
}

async fn dump(tx: &Tx) -> Result<Reply> {
    Ok(Reply::Bulk(rdb::dump_libraries(
        Library::all(tx).await?.iter().map(|library| &library.text),
    )))
}

/// The source texts of the libraries in a payload of FUNCTION DUMP.
async fn texts_in(tx: &Tx, dump: &Bytes) -> Result<Vec<Bytes>> {
    const NO_DUMP: Error = Error::fixed("ERR DUMP payload version or checksum are wrong");
    let mut texts = Vec::new();
    let mut take = |text: Bytes| Ok(tx.hold(text.len()).map(|()| texts.push(text))?);
    match dump
        .strip_prefix(OLD_DUMP_START)
        .and_then(<[u8]>::split_last_chunk::<SHA_BYTES>)
    {
        None => rdb::restore_libraries(dump, &mut take)?,
        Some((body, sha)) if sha_of(tx, &dump[..dump.len() - SHA_BYTES]).await == sha[..] => {
            let body = dump.slice_ref(body);
            let mut reader = Reader::new(&body);
            while !reader.is_empty() {
                take(reader.bytes().ok_or(NO_DUMP)?)?;
            }
        }
        Some(_) => return Err(NO_DUMP),
    }
    Ok(texts)
}

async fn restore(tx: &Tx, dump: &Bytes, policy: &[u8]) -> Result<Reply> {
    if policy.is("flush") {
        Library::delete_all(tx).await;
    } else if !policy.is("append") && !policy.is("replace") {
        return Err(Error::fixed(
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
        ));
    }
    // The old libraries go first, because a function may have moved from one to another.
    let mut names = BTreeSet::new();
    let mut libraries = Vec::new();
    for text in texts_in(tx, dump).await? {
        let library = Library::of(tx, &text).await?;
        let is_repeated = !names.insert(library.name.clone());
        if is_repeated || (Library::delete(tx, &library.name).await? && !policy.is("replace")) {
            return Err(Error::new(format!(
                "ERR Library {} already exists",
                library.name.shown()
            )));
        }
        libraries.push(library);
    }
    for library in libraries {
        library.store(tx).await?;
    }
    Library::check_total(tx).await?;
    Ok(Reply::OK)
}
