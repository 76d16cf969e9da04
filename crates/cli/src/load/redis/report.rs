//! What a load from Redis has done, and what it has left out. Nothing is left out without being counted.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torc_host::escaping::one_line;

use crate::failure::Failure;
use crate::session::Session;
use crate::terminal::{note, print_line};

/// How many of the omitted keys are named for each reason.
const NAMED_MAX: usize = 20;
/// The most reasons that are counted apart. Errors quote sizes and names, so there may be any number of texts.
const REASONS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 128;

#[derive(Default)]
pub(crate) struct Report {
    pub keys: u64,
    pub libraries: u64,
    pub expired: u64,
    /// Keys that the bucket had already.
    pub kept: u64,
    /// Writes that followed the snapshot.
    pub commands: u64,
    /// For each reason, how many keys, libraries or writes were left out, and the names of the first ones.
    left_out: BTreeMap<String, (u64, Vec<String>)>,
    notes: Vec<String>,
    is_json: bool,
}

impl Report {
    pub(crate) fn new(session: &Session) -> Self {
        Self {
            is_json: session.json,
            ..Self::default()
        }
    }

    /// Notes that a key, a library or a write is missing in the copy.
    pub(crate) fn leave_out(&mut self, name: &[u8], why: &str) {
        let name = name[..name.len().min(NAME_BYTES_MAX)].escape_ascii().to_string();
        let has_room = self.left_out.len() < REASONS_MAX || self.left_out.contains_key(why);
        let reason = if has_room { why } else { "other reasons" };
        let (count, names) = self.left_out.entry(reason.to_owned()).or_default();
        *count += 1;
        if names.len() < NAMED_MAX {
            names.push(name.clone());
            self.say(&format!("left out: \"{name}\": {}", one_line(why)));
        }
    }

    /// Says, once, something that the user should know and that is no failure.
    pub(crate) fn note(&mut self, text: String) {
        if self.notes.len() < REASONS_MAX && !self.notes.contains(&text) {
            self.say(&format!("note: {}", one_line(&text)));
            self.notes.push(text);
        }
    }

    pub(crate) fn left_out(&self) -> u64 {
        self.left_out.values().map(|(count, _)| count).sum()
    }

    /// A line for whoever watches.
    pub(crate) fn say(&self, text: &str) {
        if !self.is_json {
            note(text);
        }
    }

    /// Prints the counts. It is a failure if anything was left out.
    pub(crate) fn finish(self, is_check: bool, session: &Session) -> Result<(), Failure> {
        let reasons = self.left_out.iter();
        let reasons = reasons.map(|(why, (count, names))| json!({"why": why, "count": count, "names": names}));
        let mut summary = json!({
            "records": self.keys, "libraries": self.libraries, "expired": self.expired, "kept": self.kept,
            "commands": self.commands, "left_out": Value::from_iter(reasons),
        });
        if !self.notes.is_empty() {
            summary["notes"] = self.notes.clone().into();
        }
        let counts = [
            (self.libraries, "libraries of functions loaded"),
            (self.expired, "keys that had expired"),
            (self.kept, "keys that the bucket had already, and that stay as they are"),
            (self.commands, "writes applied after the snapshot"),
        ];
        let mut lines = Vec::new();
        if is_check {
            let writes = (self.commands > 0).then(|| format!(" and {} writes", self.commands));
            let writes = writes.unwrap_or_default();
            lines.push(format!(
                "{} records{writes} can be loaded; nothing was written",
                self.keys
            ));
        } else {
            lines.push(format!("keys loaded: {}", self.keys));
            let counts = counts.iter().filter(|(count, _)| *count > 0);
            lines.extend(counts.map(|(count, what)| format!("{what}: {count}")));
        }
        lines.extend(
            self.left_out
                .iter()
                .map(|(why, (count, _))| format!("left out: {count}: {}", one_line(why))),
        );
        print_line(&if session.json {
            summary.to_string()
        } else {
            lines.join("\n")
        });
        match self.left_out() {
            0 => Ok(()),
            count if is_check => Err(Failure::local(
                "left_out",
                format!("a load would leave out {count} keys or writes"),
            )),
            count => Err(Failure::local(
                "left_out",
                format!("{count} keys or writes were left out; all others are loaded"),
            )),
        }
    }
}
