//! `torc get` of a Redis collection. Each page is printed before the next is read, so any size takes little memory.

mod pages;
mod target;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use torc_host::escaping::{one_line, plain_lines};

use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::{note, print_bytes, print_line};
use pages::{Item, Kind, Pages};
pub(crate) use target::{Mode, Target};

/// The JSON fields that only a string fills. A collection has them too, so that all types have one shape.
const STRING_FIELDS: &str = r#""context":null,"siblings":[],"tombstones":0"#;

/// Prints one item a line, or one JSON object. After a failure the output may be incomplete.
pub(crate) fn print(target: &Target<'_>, session: &mut Session) -> Result<(), Failure> {
    // The revision is read first, so that a write on its condition replaces nothing that was not shown.
    let revision = target.revision(session)?;
    let reply = target.run(json!(["TYPE", target.key]), session)?;
    let name = reply["status"].as_str().unwrap_or_default();
    let kind = Kind::named(name)?;
    let mut pages = Pages::new(target, kind);
    let mut text = String::new();
    if session.json {
        let revision = json!(revision);
        text = format!(r#"{{"type":"{name}","revision":{revision},{STRING_FIELDS},"items":["#);
    }
    let mut pages_read = 0_u64;
    let mut is_empty = true;
    while let Some(items) = pages.read(session)? {
        pages_read += 1;
        for item in &items {
            if session.json {
                text.push_str(if is_empty { "" } else { "," });
                text.push_str(&plain_lines(&as_json(kind, item).to_string()));
            } else {
                text.push_str(&Vec::from_iter(item.iter().map(one_line)).join("\t"));
                text.push('\n');
            }
            is_empty = false;
        }
        // Only a stream exists without items.
        if !is_empty || kind == Kind::Stream {
            print_bytes(text.as_bytes());
            text.clear();
        }
    }
    if is_empty && kind != Kind::Stream {
        return Err(target::gone());
    }
    let has_changed = pages_read > 1 && target.revision(session)? != revision;
    if session.json {
        print_line(if has_changed { r#"],"changed":true}"# } else { "]}" });
    } else if has_changed {
        note("torc: the key was written while its pages were read: items may be missing or repeated");
    }
    Ok(())
}

fn as_json(kind: Kind, item: &Item) -> Value {
    let words = Vec::from_iter(item.iter().map(|word| word_as_json(word)));
    match kind {
        Kind::Hash => json!({"field": words[0], "value": words[1]}),
        Kind::List | Kind::Set => words[0].clone(),
        Kind::SortedSet => json!({"member": words[0], "score": words[1]}),
        Kind::Stream => json!({"id": words[0], "fields": words[1..].to_vec()}),
    }
}

/// Text if the bytes are UTF-8, or else an object with their base64.
pub(crate) fn word_as_json(word: &[u8]) -> Value {
    match std::str::from_utf8(word) {
        Ok(text) => json!(text),
        Err(_) => json!({"base64": STANDARD.encode(word)}),
    }
}
