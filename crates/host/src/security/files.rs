//! Reading the files that secure a node: tokens, passwords, certificates and keys. Each is read independently, so that
//! one broken file does not block a change of another. A running node reloads them in the server's
//! `shell/security/reload.rs`.
//!
//! A *token* is a secret that all nodes share, from which their certificates for one another are derived. A *realm* is
//! one source of trust between nodes: the tokens, or the operator's own authority. A *finding* is a problem for the
//! operator, with its remedy.

use std::sync::Arc;

use anyhow::{Context, ensure};
use rustls::pki_types::ServerName;
use torc_core::access::Secret;
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;

use crate::config::{Allow, Config, given};
use crate::files::secrets;
use crate::security::certificate::{self, ClientCertificate};
use crate::tls::client_certificates::ClientAuthorities;
use crate::tls::peers::Realm;
use crate::tls::token::Token;
use crate::tls::{self, pem};

/// The certificates by which a node recognises its peers, and those that it shows to them.
#[derive(Clone, Debug, Default)]
pub struct PeerTrust {
    of_tokens: Option<Arc<Realm>>,
    of_files: Option<Arc<Realm>>,
    /// The fingerprints of the tokens, in the file's order.
    pub fingerprints: Vec<String>,
}

/// What the files hold. For a broken file, `peers` keeps its previous content, and the options are `None`.
pub struct Files {
    pub peers: PeerTrust,
    pub passwords: Passwords,
    pub certificate: Option<ClientCertificate>,
    /// The authorities of `etcd.client_ca_file`.
    pub client_authorities: Option<ClientAuthorities>,
    pub names: Vec<String>,
    /// Why files could not be used. Each error names its setting and its file.
    pub errors: Vec<String>,
}

/// What `password_file` holds.
pub enum Passwords {
    /// Its lines, perhaps none.
    Sound(Vec<Secret>),
    /// Its lines, of which some are not fit to be passwords.
    Broken(Vec<Secret>),
    Unreadable,
}

impl Passwords {
    /// The passwords that follow `before`. Whatever was taken out of a readable file is revoked. A broken file adds
    /// none, since it may be some other text.
    pub fn after(self, before: &[Secret]) -> Vec<Secret> {
        match self {
            Self::Sound(lines) => lines,
            Self::Broken(lines) => before.iter().filter(|old| lines.contains(old)).cloned().collect(),
            Self::Unreadable => before.to_vec(),
        }
    }
}

impl PeerTrust {
    /// The TLS realms, in the order in which a caller tries them.
    pub fn realms(&self) -> impl Iterator<Item = &Arc<Realm>> {
        self.of_tokens.iter().chain(&self.of_files)
    }

    pub fn named(&self, name: &ServerName<'_>) -> Option<&Arc<Realm>> {
        self.realms().find(|realm| realm.name == *name)
    }

    /// When the certificate of `tls.peer_cert_file` expires, in seconds since 1970.
    pub fn expiry(&self) -> Option<u64> {
        self.of_files.as_ref()?.own.cert.first().and_then(tls::expiry)
    }

    /// What peers will find wrong with `tls.peer_cert_file` at this time, in seconds since 1970.
    pub fn finding(&self, now: u64) -> Option<Finding> {
        let own = self.of_files.as_ref()?.own.cert.first()?;
        certificate::check_validity(own, "the certificate in `tls.peer_cert_file`", "peers", now)
    }

    /// True if a user's key or password is one of the tokens. A client that has it could join the cluster.
    pub fn has_token(&self, key: &Secret) -> bool {
        Token::parse(key.expose()).is_ok_and(|token| self.fingerprints.contains(&token.fingerprint()))
    }

    pub fn is_like(&self, other: &Self) -> bool {
        self.realms().count() == other.realms().count()
            && self.realms().zip(other.realms()).all(|(own, other)| own.is_like(other))
    }

    fn read_tokens(&mut self, config: &Config) -> anyhow::Result<()> {
        let Some(path) = given(&config.token_file) else {
            return Ok(());
        };
        let tokens = Token::read_all(path).with_context(|| format!("`token_file` ({})", path.display()))?;
        let fingerprints: Vec<String> = tokens.iter().map(Token::fingerprint).collect();
        if fingerprints != self.fingerprints {
            let old = if fingerprints.first() == self.fingerprints.first() {
                self.of_tokens.as_ref()
            } else {
                None
            };
            self.of_tokens = Some(Realm::of_tokens(&tokens, old.map(|old| Arc::clone(&old.own)))?.into());
            self.fingerprints = fingerprints;
        }
        Ok(())
    }

    fn read_certificates(&mut self, config: &Config) -> anyhow::Result<()> {
        let tls = &config.tls;
        if given(&tls.peer_cert_file).is_some() {
            let new = Realm::of_files(
                &tls.peer_name,
                &tls.peer_ca_file,
                &tls.peer_cert_file,
                &tls.peer_key_file,
            )?;
            if !self.of_files.as_ref().is_some_and(|old| old.is_like(&new)) {
                self.of_files = Some(new.into());
            }
        }
        Ok(())
    }
}

impl Files {
    /// Reads all the files. It may block.
    pub fn read(config: &Config, before: &PeerTrust) -> Self {
        let mut peers = before.clone();
        let of_peers = [peers.read_tokens(config), peers.read_certificates(config)];
        let (passwords, of_passwords) = read_passwords(config, &peers);
        let certificate = read_certificate(config);
        let authorities = given(&config.etcd.client_ca_file)
            .map(ClientAuthorities::read)
            .transpose();
        let errors = of_peers.iter().map(|read| read.as_ref().err());
        let errors = errors.chain([
            of_passwords.as_ref().err(),
            certificate.as_ref().err(),
            authorities.as_ref().err(),
        ]);
        Self {
            errors: errors.flatten().map(|error| format!("{error:#}")).collect(),
            peers,
            passwords,
            certificate: certificate.ok().flatten(),
            client_authorities: authorities.ok().flatten(),
            names: certificate::names(config),
        }
    }

    /// What is wrong with the files, and with the certificates in them.
    pub fn findings(&self) -> Vec<Finding> {
        let now = certificate::now_seconds();
        let broken = self.errors.iter().map(|error| table::SECURITY_FILE_BROKEN.found(error));
        let of_clients = self.certificate.iter().flat_map(|own| own.findings(&self.names, now));
        broken.chain(of_clients).chain(self.peers.finding(now)).collect()
    }

    /// What an operator should know of a configuration that works.
    pub fn warnings(config: &Config) -> Vec<String> {
        let files = Self::read(config, &PeerTrust::default());
        let is_empty = matches!(&files.passwords, Passwords::Sound(lines) if lines.is_empty());
        let empty = if is_empty { given(&config.password_file) } else { None };
        let empty = empty.map(|path| {
            format!(
                "`password_file` ({}) has no password, so it admits nobody",
                path.display()
            )
        });
        let of_certificates = files
            .findings()
            .into_iter()
            .filter(|it| !it.is(&table::SECURITY_FILE_BROKEN));
        let all = exposures(config)
            .into_iter()
            .chain(of_certificates)
            .chain(exceptions(config));
        all.map(|finding| finding.cause).chain(empty).collect()
    }
}

/// The files of secrets that everybody can read.
pub(crate) fn exposures(config: &Config) -> Vec<Finding> {
    let files = [
        &config.token_file,
        &config.password_file,
        &config.tls.key_file,
        &config.tls.peer_key_file,
        &config.backup.key_file,
        &config.backup.credentials_file,
    ];
    let exposed = files.iter().filter_map(|path| secrets::exposure_warning(given(path)?));
    exposed.map(|cause| table::SECRET_EXPOSED.found(cause)).collect()
}

/// The exceptions in `allow` that leave a node open.
pub fn exceptions(config: &Config) -> Vec<Finding> {
    let dangers = [
        (Allow::PlainPeers, "whoever reaches the peer port can join the cluster"),
        (
            Allow::Anonymous,
            "whoever reaches a client port can read and delete all data",
        ),
    ];
    let allowed = dangers.into_iter().filter(|(exception, _)| config.allows(*exception));
    let found = |(exception, danger): (Allow, &str)| {
        let name = exception.name();
        table::LEFT_OPEN
            .found(format!("`allow` has {name}: {danger}"))
            .about("exception", name)
    };
    allowed.map(found).collect()
}

/// The passwords, and what is wrong with their file.
fn read_passwords(config: &Config, peers: &PeerTrust) -> (Passwords, anyhow::Result<()>) {
    let Some(path) = given(&config.password_file) else {
        return (Passwords::Sound(Vec::new()), Ok(()));
    };
    let file = format!("`password_file` ({})", path.display());
    let lines = match secrets::read_lines_if_any(path) {
        Ok(lines) => lines,
        Err(error) => return (Passwords::Unreadable, Err(error.context(file))),
    };
    let checked = secrets::check_keys(&lines).context(file.clone()).and_then(|()| {
        ensure!(
            !lines.iter().any(|(_, key)| peers.has_token(key)),
            "{file} has the cluster's token, with which any client could join the cluster; make a password of its own"
        );
        Ok(())
    });
    let lines = lines.into_iter().map(|(_, line)| line).collect();
    match checked {
        Ok(()) => (Passwords::Sound(lines), checked),
        Err(_) => (Passwords::Broken(lines), checked),
    }
}

fn read_certificate(config: &Config) -> anyhow::Result<Option<ClientCertificate>> {
    let Some(path) = given(&config.tls.cert_file) else {
        return Ok(None);
    };
    let key = pem::certified_key(("tls.cert_file", path), ("tls.key_file", &config.tls.key_file))?;
    ClientCertificate::own(key).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: [&str; 2] = ["the first old password", "the second old password"];

    /// The passwords in force, and the number of errors, once the file of [`OLD`] has these bytes or is gone.
    fn reloaded(bytes: Option<&[u8]>) -> (Vec<Secret>, usize) {
        let dir = tempfile::tempdir().expect("a folder");
        let mut config = Config::default();
        config.password_file = dir.path().join("password");
        if let Some(bytes) = bytes {
            std::fs::write(&config.password_file, bytes).expect("written");
        }
        let files = Files::read(&config, &PeerTrust::default());
        (files.passwords.after(&OLD.map(Secret::new)), files.errors.len())
    }

    #[test]
    fn a_readable_file_revokes_the_passwords_that_it_lacks_and_an_unreadable_one_none() {
        for empty in ["", "\n \n", "# the first old password\n"] {
            assert_eq!(reloaded(Some(empty.as_bytes())), (vec![], 0));
        }
        let broken = b"short\nthe second old password\nsome other long line";
        assert_eq!(reloaded(Some(broken)), (vec![Secret::new(OLD[1])], 1));
        for unreadable in [None, Some(&b"\xc3\x28"[..])] {
            assert_eq!(reloaded(unreadable), (OLD.map(Secret::new).into(), 1));
        }
    }
}
