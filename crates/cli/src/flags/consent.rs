//! The confirmation prompt before anything that moves or deletes data.

use std::io::{BufRead, Read};

use clap::Args;
use torc_host::escaping::one_line;

use crate::failure::Failure;

/// Far more than a yes with spaces around it.
const ANSWER_BYTES_MAX: u64 = 1_024;

#[derive(Debug, Args)]
pub struct Consent {
    /// Don't ask
    #[arg(long, short)]
    pub yes: bool,
}

impl Consent {
    /// Asks on standard error, and reads the answer from standard input. A program that wants JSON is never asked.
    pub fn ask(&self, question: &str, json: bool) -> Result<(), Failure> {
        let mut answer = String::new();
        if !self.yes && !json {
            eprint!("{} [y/N] ", one_line(question));
            if std::io::stdin()
                .lock()
                .take(ANSWER_BYTES_MAX)
                .read_line(&mut answer)
                .unwrap_or(0)
                == 0
            {
                eprintln!();
            }
        }
        if self.yes || ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
            return Ok(());
        }
        Err(Failure::local(
            "not_confirmed",
            "nothing was changed; answer y, or give --yes",
        ))
    }
}
