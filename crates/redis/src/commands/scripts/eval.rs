//! EVAL, EVALSHA and SCRIPT.

use bytes::Bytes;
use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};
use torc_txn::scripts::{self, Shelf};

use crate::commands::scripts::run::{Invocation, examine, only_reads};
use crate::commands::scripts::shebang::{split_shebang, value_of};
use crate::commands::scripts::texts::sha_of;
use crate::commands::scripts::{NOT_BUSY, is_flush_mode, unknown_subcommand};
use crate::commands::subcommands::help;
use crate::execution::tx::Tx;
use crate::interpreter::{Flags, Goal};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

const HELP: &[&str] = &[
    "SCRIPT LOAD script: stores a script in this bucket, and answers its SHA-1",
    "SCRIPT EXISTS sha [sha ...]: says which scripts the bucket has",
    "SCRIPT FLUSH [SYNC|ASYNC]: forgets all scripts of the bucket",
];

pub(crate) async fn eval(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let invocation = Invocation::of(words)?;
    let (flags, lua) = split(&words[1])?;
    let sha = sha_of(tx, &words[1]).await;
    let may_keep = !tx.context().is_full && tx.caller().is_none_or(|caller| caller.may_write());
    if may_keep && scripts::find(tx, &sha).await.is_none() {
        examine(tx, Goal::Check, lua.clone()).await?;
        scripts::keep(tx, Shelf::Evaluated, &sha, &words[1], invocation.first_key()).await?;
    }
    // The script's text stays stored even if the script fails: clients go on with EVALSHA, maybe in the same pipeline.
    let result = tx.attempt(invocation.run(tx, Goal::Eval, sha, lua, flags)).await;
    Ok(result.unwrap_or_else(Reply::from))
}

pub(crate) async fn eval_sha(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let invocation = Invocation::of(words)?;
    let sha = Bytes::from(words[1].to_ascii_lowercase());
    let text = scripts::find_anywhere(tx, &sha, invocation.first_key())
        .await?
        .ok_or(Error::fixed("NOSCRIPT No matching script. Please use EVAL."))?;
    let (flags, lua) = split(&text)?;
    invocation.run(tx, Goal::Eval, sha, lua, flags).await
}

pub(crate) async fn script(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    match (words[1].shown().to_ascii_lowercase().as_str(), &words[2..]) {
        ("load", [text]) => load(tx, text).await,
        ("exists", shas @ [_, ..]) => {
            let mut answers = Vec::new();
            for sha in shas {
                let text = scripts::find_anywhere(tx, &sha.to_ascii_lowercase(), None).await?;
                answers.push(Reply::flag(text.is_some()));
            }
            Ok(Reply::Array(answers))
        }
        ("flush", mode) if is_flush_mode(mode) => {
            scripts::flush(tx).await;
            Ok(Reply::OK)
        }
        ("flush", _) => Err(Error::fixed("ERR SCRIPT FLUSH only support SYNC|ASYNC option")),
        ("kill", []) => Err(NOT_BUSY),
        ("debug", [mode]) if mode.is("no") => Ok(Reply::OK),
        ("debug", [_]) => Err(Error::fixed("ERR Torc has no debugger for scripts; use redis.log")),
        ("help", []) => Ok(help(HELP)),
        _ => Err(unknown_subcommand(words)),
    }
}

async fn load(tx: &Tx, text: &Bytes) -> Result<Reply> {
    let (_, lua) = split(text)?;
    let sha = sha_of(tx, text).await;
    match scripts::find(tx, &sha).await {
        Some((Shelf::Loaded, _)) => {}
        None if tx.context().is_full => return Err(Error::FULL),
        None | Some((Shelf::Evaluated, _)) => {
            examine(tx, Goal::Check, lua).await?;
            scripts::keep(tx, Shelf::Loaded, &sha, text, None).await?;
        }
    }
    Ok(Reply::Bulk(sha))
}

/// A script's Lua source, and whether it may only read. `is_read_only` says that its command is `EVAL_RO` or
/// `EVALSHA_RO`.
///
/// # Errors
/// The script is too long, its shebang is wrong, or that declares writes which the command forbids.
pub fn script_source(text: &Bytes, is_read_only: bool) -> std::result::Result<(Bytes, bool), Error> {
    let (flags, lua) = split(text)?;
    Ok((lua, only_reads(flags, is_read_only)?))
}

/// The name of a script: its SHA-1 in hexadecimal.
pub fn script_name(text: &[u8]) -> Bytes {
    HEXLOWER.encode(&Sha1::digest(text)).into()
}

/// Splits a script into the flags of its shebang, if it has one, and its Lua source.
fn split(text: &Bytes) -> Result<(Option<Flags>, Bytes)> {
    let (shebang, lua) = split_shebang(text)?;
    let Some(shebang) = shebang else { return Ok((None, lua)) };
    let refuse = |what: &str, word: &[u8]| Error::new(format!("ERR {what}{}", word.shown()));
    if shebang.engine != b"lua" {
        return Err(refuse("Unexpected engine in script shebang: #!", shebang.engine));
    }
    let mut flags = Flags::default();
    for option in shebang.options {
        let names = value_of(option, "flags").ok_or_else(|| refuse("Unknown lua shebang option: ", option))?;
        for name in names.split(|&byte| byte == b',').filter(|name| !name.is_empty()) {
            flags = flags
                .with(name)
                .ok_or_else(|| refuse("Unexpected flag in script shebang: ", name))?;
        }
    }
    Ok((Some(flags), lua))
}
