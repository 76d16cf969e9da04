//! Terminal output. Keys, values, names and a node's messages are untrusted text, so control characters are escaped
//! here. Only keys and values that go to a pipe or a file stay exactly as they are.

pub(crate) mod progress;
mod quoting;

use std::io::{ErrorKind, IsTerminal, Write};

use serde_json::Value;
use torc_host::escaping::{escaped, one_line, plain_lines};

pub(crate) use self::quoting::quoted;

/// Prints lines of our own making on standard output. JSON keeps its meaning, because the escapes are JSON's.
pub fn print_line(text: &str) {
    print_bytes((plain_lines(text) + "\n").as_bytes());
}

/// Prints exactly these bytes. A closed pipe (`torc list | head`) ends the program quietly. Any other error, such as a
/// full disk, ends it with the exit code of a failure, so that no script takes a part of the output for all of it.
pub(crate) fn print_bytes(bytes: &[u8]) {
    let mut out = std::io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => {
            note(&format!(
                "torc: standard output can't be written, and is incomplete: {error}. What the command has changed stays"
            ));
            std::process::exit(1);
        }
    }
}

/// Prints a value: exactly, unless a terminal shows it.
pub(crate) fn print_value(value: &[u8]) {
    if std::io::stdout().is_terminal() {
        print_bytes((escaped(value, &['\n', '\t']) + "\n").as_bytes());
    } else {
        print_bytes(value);
    }
}

/// Prints one line on standard error.
pub(crate) fn note(text: &str) {
    let _ = writeln!(std::io::stderr(), "{}", one_line(text));
}

/// A JSON value for a table: texts on one line and without quotes, nothing as `-`.
pub(crate) fn shown(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => one_line(text),
        other => one_line(other.to_string()),
    }
}
