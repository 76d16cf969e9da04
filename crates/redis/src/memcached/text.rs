//! Runs the commands of memcached's classic text protocol, such as `get`, `set` and `incr`.

use std::str::FromStr;

use bytes::Bytes;

use crate::execution::tx::Tx;
use crate::memcached::delayed_flush::{FLUSH_IF_DUE, flush_in};
use crate::memcached::item::{Item, Mode, NOT_A_NUMBER, NotWritten, Store, ms_until};
use crate::memcached::{Answer, BAD_LINE, KEY_BYTES_MAX, UNKNOWN, number};
use crate::protocol::error::{Error, Result};

/// Runs the command `name`. `words` are the rest of its line, and `data` is the block that follows the line.
/// For `stats`, `data` holds the statistics of the client's node.
pub(super) async fn run(tx: &Tx, name: &[u8], words: &[&[u8]], data: &Bytes, answer: &mut Answer) -> Result<()> {
    match (name, words) {
        (b"get" | b"gets", [_, ..]) => get(tx, words, None, name == b"gets", answer).await,
        (b"gat" | b"gats", [time, keys @ ..]) => get(tx, keys, Some(time_in(time)?), name == b"gats", answer).await,
        (b"stats", []) => {
            let size = tx
                .size_bytes()
                .map(|bytes| format!("STAT bytes {bytes}\r\n"))
                .unwrap_or_default();
            answer.line(&[
                data,
                format!("STAT curr_items {}\r\n{size}END", tx.key_count()?).as_bytes(),
            ]);
            Ok(())
        }
        // Old clients give a time. They would take an error for the reply to their next command.
        (b"delete", [key, time, b"noreply"]) if time_in(time).is_ok() => {
            change(tx, name, &[key], data, answer).await.map(drop)
        }
        // `noreply` is an option only after other words, since a key may have that name too.
        (_, [words @ .., b"noreply"]) if !words.is_empty() || name == b"flush_all" => {
            change(tx, name, words, data, answer).await?;
            answer.refusal = None;
            Ok(())
        }
        _ => {
            let line = change(tx, name, words, data, answer).await?;
            answer.line(&[line.as_bytes()]);
            Ok(())
        }
    }
}

/// Answers `get`, `gets`, `gat` and `gats`. `time` is the new expiry that the last two set.
async fn get(tx: &Tx, keys: &[&[u8]], time: Option<i64>, with_cas: bool, answer: &mut Answer) -> Result<()> {
    for key in keys {
        let Some(mut item) = Item::find(tx, checked(key)?).await? else {
            answer.misses += 1;
            continue;
        };
        if let Some(time) = time {
            item.set_time(tx, time);
            item.amend(tx, key).await?;
        }
        tx.hold(key.len() + item.head.body.len())?;
        let cas = if with_cas {
            format!(" {}", item.cas())
        } else {
            String::new()
        };
        answer.line(&[
            b"VALUE ",
            key,
            format!(" {} {}{cas}", item.flags, item.head.body.len()).as_bytes(),
        ]);
        answer.line(&[&item.head.body]);
        answer.hits += 1;
    }
    answer.line(&[b"END"]);
    Ok(())
}

/// Runs a command that answers one line.
async fn change(tx: &Tx, name: &[u8], words: &[&[u8]], data: &Bytes, answer: &mut Answer) -> Result<String> {
    let found = |is_found: bool, line: &str| if is_found { line } else { "NOT_FOUND" }.to_owned();
    Ok(match (name, words) {
        (b"delete", [key] | [key, b"0"]) => found(tx.remove(checked(key)?).await?, "DELETED"),
        (b"delete", [_, _] | [_, _, _]) => {
            return Err(Error::fixed(
                "CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]",
            ));
        }
        (b"touch", [key, time]) => {
            let time = time_in(time)?;
            let mut item = Item::find(tx, checked(key)?).await?;
            if let Some(item) = &mut item {
                item.set_time(tx, time);
                item.amend(tx, key).await?;
            }
            found(item.is_some(), "TOUCHED")
        }
        (b"incr" | b"decr", [key, step]) => {
            let step = number(step).ok_or(Error::fixed("CLIENT_ERROR invalid numeric delta argument"))?;
            let Some(mut item) = Item::find(tx, checked(key)?).await? else {
                return Ok(found(false, ""));
            };
            if item.count(name == b"incr", step).is_err() {
                return Ok(NOT_A_NUMBER.to_owned());
            }
            item.write(tx, key, None).await?;
            String::from_utf8_lossy(&item.head.body).into_owned()
        }
        (FLUSH_IF_DUE, []) => "OK".to_owned(),
        (b"flush_all", [] | [_]) => {
            let delay_ms = ms_until(tx, words.first().map_or(Ok(0), |delay| time_in(delay))?);
            flush_in(tx, delay_ms.max(0) as u64).await?;
            "OK".to_owned()
        }
        (_, [key, flags, time, length, compare @ ..]) => {
            let (mode, compare) = match (name, compare) {
                (b"set", []) => (Mode::Set, None),
                (b"add", []) => (Mode::Add, None),
                (b"replace", []) => (Mode::Replace, None),
                (b"append", []) => (Mode::Append, None),
                (b"prepend", []) => (Mode::Prepend, None),
                (b"cas", [compare]) => (Mode::Set, Some(field(compare)?)),
                _ => return Err(UNKNOWN),
            };
            let flags = field::<u32>(flags)?.into();
            let time = field(time)?;
            let store = Store {
                mode,
                data,
                data_bytes: field(length)?,
                drops_outdated: name == b"set",
                flags,
                time,
                compare,
                may_be_stale: false,
                time_if_absent: None,
                chosen_cas: None,
            };
            answer.sets += 1;
            match store.run(tx, checked(key)?).await? {
                Ok(_) => "STORED",
                Err(NotWritten::NoRoom(error)) => {
                    answer.refusal = Some(error);
                    ""
                }
                Err(NotWritten::NotStored) => "NOT_STORED",
                Err(NotWritten::Exists) => "EXISTS",
                Err(NotWritten::NotFound) => "NOT_FOUND",
            }
            .to_owned()
        }
        _ => return Err(UNKNOWN),
    })
}

/// Refuses a key that is too long.
fn checked(key: &[u8]) -> Result<&[u8]> {
    if key.len() > KEY_BYTES_MAX {
        return Err(Error::new(format!(
            "CLIENT_ERROR bad command line format: a key may have {KEY_BYTES_MAX} bytes"
        )));
    }
    Ok(key)
}

/// Parses a numeric argument.
fn field<T: FromStr>(word: &[u8]) -> Result<T> {
    number(word).ok_or(BAD_LINE)
}

fn time_in(word: &[u8]) -> Result<i64> {
    number(word).ok_or(Error::fixed("CLIENT_ERROR invalid exptime argument"))
}
