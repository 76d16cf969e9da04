//! `torc token`: makes the secret by which nodes trust one another.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Subcommand;
use serde_json::json;
use torc_host::config::home;
use torc_host::files::{permissions, secrets};
use torc_host::tls::token::Token;

use crate::terminal::{note, print_line};

#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Write a new token into a file that only you can read. A token is a good password too
    New {
        /// The file; it is never overwritten
        #[arg(value_parser = home::parser())]
        file: PathBuf,
        /// Succeed if the file holds a token already
        #[arg(long)]
        if_missing: bool,
    },
}

/// # Errors
/// The token's file exists already, or can't be created.
pub fn run(command: &TokenCommand, as_json: bool) -> anyhow::Result<ExitCode> {
    let TokenCommand::New { file, if_missing } = command;
    let drawn = Token::draw()?;
    let path = file.display().to_string();
    let (token, is_new) = match secrets::create(file, drawn.line().expose()) {
        Ok(()) => (drawn, true),
        Err(error) if error.kind() != ErrorKind::AlreadyExists => bail!("cannot make {path}: {error}"),
        Err(_) if *if_missing => {
            let held = Token::read_all(file).with_context(|| format!("{path} exists, and was left as it is"))?;
            (held[0].clone(), false)
        }
        Err(_) => bail!("{path} exists, and was left as it is: a cluster may depend on it; name another file"),
    };
    if let Some(advice) = permissions::advice_for_secret(file)
        && is_new
        && !as_json
    {
        note(&format!("note: {advice}"));
    }
    let fingerprint = token.fingerprint();
    print_line(&match (as_json, is_new) {
        (true, _) => json!({ "file": path, "fingerprint": fingerprint, "created": is_new }).to_string(),
        (false, true) => format!("{path} holds a new token, with the fingerprint {fingerprint}."),
        (false, false) => format!("{path} holds a token already, with the fingerprint {fingerprint}."),
    });
    Ok(ExitCode::SUCCESS)
}
