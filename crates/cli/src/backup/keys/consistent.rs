//! Copies keys between consistent buckets, as the *pieces* of an export. Each key appears at once, however large it is.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use torc_redis::Piece;

use super::copy::{Counts, KeyCopy, decoded, run, word};
use crate::failure::{Failure, malformed};
use crate::session::Session;
use crate::session::pages::each_page;

#[derive(Deserialize)]
struct Record {
    key: String,
    /// A piece, in base64.
    record: String,
}

pub(crate) fn copy(copy: &KeyCopy, session: &mut Session) -> Result<Counts, Failure> {
    let mut counts = Counts::default();
    // A page has at most one piece of each key, so its pipeline may be sent twice.
    let path = format!("/v1/records/{}?limit=1000&consistency=strong", copy.temporary);
    each_page(&path, session, |records: Vec<Record>, session| {
        let mut commands = Vec::new();
        let mut completed = Vec::new();
        for Record { key, record } in records {
            let key = decoded(&key)?;
            if !copy.choice.has(&key) {
                continue;
            }
            let stored = STANDARD.decode(&record).map_err(|_| malformed())?;
            let piece = Piece::decode(&stored.into()).ok_or_else(malformed)?;
            if piece.library_text().is_some() {
                continue;
            }
            let mut words = vec![json!("TORC.IMPORT"), word(&key), json!({ "base64": record })];
            words.extend(copy.replaces.then(|| json!("REPLACE")));
            commands.push(Value::Array(words));
            completed.push(piece.is_last.then_some(key));
        }
        if commands.is_empty() {
            return Ok(());
        }
        for (reply, key) in run(&copy.live, &commands, session)?.iter().zip(completed) {
            if let Some(key) = key {
                counts.add(&copy.choice, &key, *reply == 1);
            }
        }
        Ok(())
    })?;
    Ok(counts)
}
