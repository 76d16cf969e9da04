//! The node's token (the secret that all nodes of a cluster share) and its password: found in place, copied, drawn at
//! random or typed. A token is shown only on a terminal. The authorities of etcd's clients are copied in the same way.

use std::io::{BufRead, IsTerminal, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use torc_core::access::Secret;
use torc_host::config::Config;
use torc_host::files::secrets;
use torc_host::tls::pem;
use torc_host::tls::token::Token;

use super::account::{self, Account};
use super::layout::{self, ETCD_CLIENT_CA, Layout, PASSWORD, TOKEN};
use super::settings::{ConfigFile, Settings};
use crate::terminal::print_line;

/// As much as a terminal takes in one line.
const LINE_BYTES_MAX: u64 = 4_096;

#[derive(Debug, Default)]
pub(crate) struct SecretFiles {
    /// The files of secrets, each with its content if it has yet to be created.
    files: Vec<(PathBuf, Option<Secret>)>,
    /// The first token of the file, from which the node's certificate is issued.
    token: Option<Token>,
    /// The other nodes get the token from this one.
    is_source: bool,
}

impl SecretFiles {
    /// Finds or obtains the token and the passwords, and writes nothing. Files that an existing configuration names
    /// elsewhere than at the usual paths are the operator's own, and are left alone.
    ///
    /// # Errors
    /// A secret is missing or invalid, or differs from the one that is there.
    pub(crate) fn plan(settings: &Settings, is_new_token: bool, layout: &Layout) -> anyhow::Result<Self> {
        let config = &settings.config;
        let mut plan = Self::default();
        let password_file = layout.path(PASSWORD);
        let token_file = layout.path(TOKEN);
        let ca_file = layout.path(ETCD_CLIENT_CA);
        // A new configuration may name this very path for a file that the operator provides later.
        let comes_later = settings.file == ConfigFile::New && settings.etcd_ca_source.is_none() && !ca_file.exists();
        if config.etcd.client_ca_file == ca_file && !comes_later {
            let (held, given) = find(&ca_file, settings.etcd_ca_source.as_deref(), read_authorities)?;
            let missing = || format!("{} is missing; give --etcd-client-ca-file", ca_file.display());
            let texts = held.is_none().then(|| given.with_context(missing)).transpose()?;
            plan.files.push((ca_file, texts.map(|texts| joined(texts.into_iter()))));
        }
        let mut passwords = Vec::new();
        if config.password_file == password_file {
            let (held, given) = find(&password_file, settings.password_source.as_deref(), secrets::read_keys)?;
            let missing = || format!("{} is missing; give --password-file", password_file.display());
            let keys = held.is_none().then(|| given.with_context(missing)).transpose()?;
            passwords.extend(held.iter().chain(&keys).flatten().cloned());
            let lines = keys.map(|keys| joined(keys.iter().map(|key| Secret::new([key.expose(), b"\n"].concat()))));
            plan.files.push((password_file, lines));
        }
        if config.token_file == token_file {
            let (held, given) = find(&token_file, settings.token_source.as_deref(), Token::read_all)?;
            let is_there = held.is_some();
            plan.is_source = is_new_token;
            let tokens = match held.or(given) {
                Some(tokens) => tokens,
                // A node with data may be a member, and a new token would cut it off from the others.
                None if account::has_files(&config.dir)? => {
                    plan.is_source = false;
                    let why = format!(
                        "{} is missing, and no new token is made for a node that has data in {}",
                        token_file.display(),
                        config.dir.display()
                    );
                    vec![ask(
                        &why,
                        "with that of another member, or if none has one, from `torc token new FILE`",
                    )?]
                }
                None if is_new_token || config.join.is_empty() => vec![Token::draw()?],
                None => vec![ask(
                    "this node needs the cluster's token",
                    "or at the first node --new-token",
                )?],
            };
            let is_token = |password: &Secret| Token::parse(password.expose()).is_ok_and(|it| tokens.contains(&it));
            ensure!(
                !passwords.iter().any(is_token),
                "a password is the cluster's token, with which any client could join the cluster; give a \
                 --password-file with a password of its own"
            );
            plan.files
                .push((token_file, (!is_there).then(|| joined(tokens.iter().map(Token::line)))));
            plan.token = tokens.into_iter().next();
        }
        Ok(plan)
    }

    /// # Errors
    /// A file can't be created, or made readable for the account.
    pub(crate) fn write(&self, account: Option<Account>, made: &mut Vec<String>) -> anyhow::Result<()> {
        for (path, content) in &self.files {
            if let Some(content) = content {
                layout::create(path, content.expose(), 0o600, made)?;
            }
            account.map_or(Ok(()), |account| account.let_read(path))?;
        }
        Ok(())
    }

    /// True if this file has been checked, and [`Self::write`] lets the node read it.
    pub(crate) fn provides(&self, file: &Path) -> bool {
        self.files.iter().any(|(path, _)| path == file)
    }

    pub(crate) fn fingerprint(&self) -> Option<String> {
        self.token.as_ref().map(Token::fingerprint)
    }

    /// Prints the token's fingerprint, and at the node that has made it, how the others get it.
    pub(crate) fn tell_token(&self, config: &Config, is_terminal: bool) {
        let Some(token) = &self.token else { return };
        let path = config.token_file.display();
        let fingerprint = token.fingerprint();
        print_line(&format!(
            "The token in {path} has the fingerprint {fingerprint}, which all nodes must share."
        ));
        if self.is_source && is_terminal {
            print_line("`torc setup` asks for it at the other nodes. Whoever has it may join the cluster:\n");
            print_line(&String::from_utf8_lossy(token.line().expose()));
        } else if self.is_source {
            print_line("Copy that file to the other nodes, for `torc setup --token-file FILE`.");
        }
    }
}

/// The secrets that are in place, and those of the file that a flag names.
#[expect(clippy::type_complexity, reason = "two lists, each of which may be missing")]
fn find<T: PartialEq>(
    place: &Path,
    source: Option<&Path>,
    read: fn(&Path) -> anyhow::Result<Vec<T>>,
) -> anyhow::Result<(Option<Vec<T>>, Option<Vec<T>>)> {
    let read = |path: &Path| read(path).with_context(|| secrets::shown(path));
    let held = place.exists().then(|| read(place)).transpose()?;
    let given = source.map(read).transpose()?;
    if let (Some(held), Some(given), Some(source)) = (&held, &given, source) {
        ensure!(
            given.iter().all(|secret| held.contains(secret)),
            "{} exists, and differs from {}; to replace it, delete it first",
            place.display(),
            source.display()
        );
    }
    Ok((held, given))
}

/// The text of a file of certificates, as the only item of a list.
fn read_authorities(path: &Path) -> anyhow::Result<Vec<Secret>> {
    let text = secrets::read_text(path)?;
    pem::roots(text.expose())?;
    Ok(vec![text])
}

pub(crate) fn joined(lines: impl Iterator<Item = Secret>) -> Secret {
    let lines = Vec::from_iter(lines);
    Secret::new(Vec::from_iter(lines.iter().map(Secret::expose)).concat())
}

/// Reads the token from the terminal, without echo. `hint` completes the advice to give a file instead.
fn ask(why: &str, hint: &str) -> anyhow::Result<Token> {
    let input = std::io::stdin();
    if !input.is_terminal() {
        bail!("{why}, and there is no terminal to ask at; give --token-file FILE, {hint}");
    }
    let usual = tcgetattr(&input)?;
    let mut silent = usual.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    tcsetattr(&input, OptionalActions::Now, &silent)?;
    eprint!("torc setup asks because {why}.\nThe token, as in {TOKEN} of another node (it is not shown): ");
    let mut line = Vec::new();
    let read = input.lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
    let line = Secret::new(line);
    eprintln!();
    tcsetattr(&input, OptionalActions::Now, &usual)?;
    read.context("cannot read the terminal")?;
    Token::parse(line.expose().trim_ascii()).context("that is no token")
}
