//! EVAL, EVALSHA and SCRIPT.

use bytes::Bytes;

use super::run::{Invocation, examine};
use super::texts::{self, Shelf};
use super::{NOT_BUSY, help, is_flush_mode, split_shebang, unknown_subcommand, value_of};
use crate::error::{Error, Result};
use crate::interpreter::{Flags, Goal};
use crate::reply::Reply;
use crate::tx::Tx;
use crate::word::Word;

const HELP: &[&str] = &[
    "SCRIPT LOAD script: stores a script in this bucket, and answers its SHA-1",
    "SCRIPT EXISTS sha [sha ...]: says which scripts the bucket has",
    "SCRIPT FLUSH [SYNC|ASYNC]: forgets all scripts of the bucket",
];

pub(crate) async fn eval(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (invocation, (flags, lua)) = (Invocation::of(words)?, split(&words[1])?);
    let sha = texts::sha_of(tx, &words[1]).await;
    let may_keep = !tx.moment().is_full && tx.caller().is_none_or(|caller| caller.may_write());
    if may_keep && texts::find(tx, &sha).await.is_none() {
        examine(tx, Goal::Check, lua.clone()).await?;
        texts::keep(tx, Shelf::Evaluated, &sha, &words[1]).await;
    }
    // The text stays if the script fails: clients go on with EVALSHA, maybe in the same pipeline.
    let result = tx.attempt(invocation.run(tx, Goal::Eval, sha, lua, flags)).await;
    Ok(result.unwrap_or_else(Reply::from))
}

pub(crate) async fn eval_sha(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let invocation = Invocation::of(words)?;
    let (_, text) = texts::find(tx, &words[1])
        .await
        .ok_or(Error::fixed("NOSCRIPT No matching script. Please use EVAL."))?;
    let (flags, lua) = split(&text)?;
    invocation
        .run(tx, Goal::Eval, words[1].to_ascii_lowercase().into(), lua, flags)
        .await
}

pub(crate) async fn script(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    match (words[1].shown().to_ascii_lowercase().as_str(), &words[2..]) {
        ("load", [text]) => load(tx, text).await,
        ("exists", shas @ [_, ..]) => {
            let mut answers = Vec::new();
            for sha in shas {
                answers.push(Reply::flag(texts::find(tx, sha).await.is_some()));
            }
            Ok(Reply::Array(answers))
        }
        ("flush", mode) if is_flush_mode(mode) => {
            texts::flush(tx).await;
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
    let ((_, lua), sha) = (split(text)?, texts::sha_of(tx, text).await);
    match texts::find(tx, &sha).await {
        Some((Shelf::Loaded, _)) => {}
        None if tx.moment().is_full => return Err(Error::FULL),
        None | Some((Shelf::Evaluated, _)) => {
            examine(tx, Goal::Check, lua).await?;
            texts::keep(tx, Shelf::Loaded, &sha, text).await;
        }
    }
    Ok(Reply::Bulk(sha))
}

/// The flags of a script, if it has a shebang, and its Lua.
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
