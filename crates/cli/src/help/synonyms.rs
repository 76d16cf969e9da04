//! Suggestions for commands that other programs call otherwise. clap suggests only those that are spelt alike.

use clap::error::{ContextKind, ContextValue};

/// What people type, and the commands that they may mean.
const SYNONYMS: [(&[&str], &[&str]); 11] = [
    (&["set", "write"], &["put"]),
    (&["read", "cat"], &["get"]),
    (&["del", "rm", "remove"], &["delete", "drop", "remove"]),
    (&["delete"], &["drop", "remove"]),
    (&["ls", "keys", "scan"], &["list"]),
    (&["list", "ls", "nodes", "members"], &["status"]),
    (&["add", "new", "make"], &["create"]),
    (&["start", "run", "server"], &["serve", "dev"]),
    (&["info", "health", "ping"], &["status"]),
    (&["dump"], &["export"]),
    (&["table", "tables"], &["bucket"]),
];

/// Adds a suggestion to the error about an unknown command, if a synonym exists where it was typed.
pub fn suggest(mut error: clap::Error, torc: &clap::Command) -> clap::Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    let mut parent = torc;
    for word in std::env::args_os().skip(1).take_while(|word| word != typed.as_str()) {
        parent = parent.find_subcommand(word).unwrap_or(parent);
    }
    let typed = typed.to_ascii_lowercase();
    let rows = SYNONYMS.iter().filter(|(words, _)| words.contains(&typed.as_str()));
    let mut meant = rows.flat_map(|(_, meant)| *meant);
    if let Some(name) = meant.find(|name| parent.find_subcommand(name).is_some()) {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(vec![(*name).into()]),
        );
    }
    error
}
