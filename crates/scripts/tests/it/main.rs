//! Scripts and functions, run by their commands on a bucket in memory.

mod answers;
mod commands;
mod hostile;
mod random;

use std::rc::Rc;

use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};
use torc_redis::{Memory, Reply};
use torc_scripts::Lua;

fn bucket() -> Memory {
    Memory::new(Some(Rc::new(Lua::default())))
}

fn run(bucket: &mut Memory, words: &[&str]) -> String {
    shown(&bucket.run(words))
}

fn eval(bucket: &mut Memory, script: &str) -> String {
    run(bucket, &["EVAL", script, "0"])
}

fn sha(script: &str) -> String {
    HEXLOWER.encode(&Sha1::digest(script))
}

/// As `record.py` shows replies.
fn shown(reply: &Reply) -> String {
    let letter = |&byte: &u8| {
        if (32..127).contains(&byte) {
            char::from(byte).into()
        } else {
            format!("\\x{byte:02x}")
        }
    };
    let text = |bytes: &[u8]| bytes.iter().map(letter).collect::<String>();
    match reply {
        Reply::Nil => "nil".into(),
        Reply::Integer(number) => number.to_string(),
        Reply::Status(line) => format!("+{}", text(line)),
        Reply::Error(line) => format!("-{}", text(line)),
        Reply::Bulk(bytes) => format!("'{}'", text(bytes)),
        Reply::Array(items) => format!("[{}]", items.iter().map(shown).collect::<Vec<_>>().join(", ")),
        other => format!("{other:?}"),
    }
}
