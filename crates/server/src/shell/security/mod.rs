//! A node's protection, shared by all its threads: whom it trusts as a peer, which keys it accepts, and the certificate
//! that it shows to clients. Each follows the files of the configuration and the cluster state while the node serves.

pub mod audit;
pub mod drawn_keys;
mod handshakes;
pub mod insecure_clients;
mod reload;
mod unauthenticated;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;
use torc_core::access::{Access, Identity, Keyring, Rights, Secret};
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
use torc_host::config::{Allow, Config};
use torc_host::files::secrets;
use torc_host::security::certificate::ClientCertificate;
use torc_host::security::files::{Files, PeerTrust};
use torc_host::tls::client_certificates::ClientAuthorities;

use audit::Audit;
use handshakes::Handshakes;
use insecure_clients::InsecureClients;
use unauthenticated::UnauthenticatedClients;

/// What a node knows of keys, certificates and refusals. A *key* is the secret by which a user authenticates, and the
/// *keyring* maps the keys in force to their users.
#[derive(Debug)]
pub struct Security {
    /// Who a client is until it shows a key.
    pub keyless: Identity,
    pub audit: Audit,
    pub insecure_clients: InsecureClients,
    config: Config,
    peers: watch::Sender<Arc<PeerTrust>>,
    keyring: watch::Sender<Arc<Keyring>>,
    sources: Mutex<Sources>,
    pub unauthenticated: Arc<UnauthenticatedClients>,
    /// `None` at an unsecured node.
    handshakes: Option<Handshakes>,
    /// How many clients have refused the certificate since one has accepted it.
    refusals_in_a_row: AtomicU64,
}

/// What the keyring and the certificate for clients are built from.
#[derive(Debug, Default)]
struct Sources {
    /// The users and certificate authorities in the cluster's state; `None` until the cluster is secured.
    access: Option<Arc<Access>>,
    passwords: Vec<Secret>,
    /// Host names and addresses of this machine.
    names: Vec<String>,
    certificate: Option<ClientCertificate>,
    client_authorities: Option<ClientAuthorities>,
    /// Why files could not be used at the last reading.
    errors: Vec<String>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Security {
    /// Reads the files that the configuration names, and starts the task that reloads them.
    ///
    /// # Errors
    /// A file is wrong.
    pub fn start(config: &Config) -> anyhow::Result<Arc<Self>> {
        let rights = match (config.is_secured(), config.allows(Allow::Anonymous)) {
            (false, _) => Rights::Open,
            (true, true) => Rights::Anonymous,
            (true, false) => Rights::Unauthenticated,
        };
        let security = Arc::new(Self {
            keyless: Identity::keyless(rights),
            audit: Audit::default(),
            insecure_clients: InsecureClients::default(),
            config: config.clone(),
            peers: watch::Sender::default(),
            keyring: watch::Sender::default(),
            sources: Mutex::default(),
            unauthenticated: Arc::default(),
            handshakes: config.is_secured().then(Handshakes::start).transpose()?,
            refusals_in_a_row: AtomicU64::new(0),
        });
        if config.is_secured() {
            let errors = security.apply_files(Files::read(config, &PeerTrust::default()));
            anyhow::ensure!(errors.is_empty(), "{}", errors.join("\n"));
            Files::warnings(config)
                .iter()
                .for_each(|warning| tracing::warn!("{warning}"));
            tokio::task::spawn_local(Arc::clone(&security).keep_reloading());
        }
        Ok(security)
    }

    pub fn is_secured(&self) -> bool {
        self.handshakes.is_some()
    }

    /// True if the configuration lists this exception in `allow`.
    pub fn allows(&self, exception: Allow) -> bool {
        self.config.allows(exception)
    }

    /// The user whose key this is. If the client has named a user, the key must be that user's.
    pub fn owner_of_key(&self, user: Option<&[u8]>, key: &[u8]) -> Option<Identity> {
        self.keyring.borrow().authenticate(user, secrets::hash(key)).cloned()
    }

    /// True while a file can't be used, so that what it held before stays in force.
    pub fn has_broken_file(&self) -> bool {
        !lock(&self.sources).errors.is_empty()
    }

    /// What is wrong with the files and the certificates in force, at this time in seconds since 1970.
    pub fn findings(&self, now: u64) -> Vec<Finding> {
        let sources = lock(&self.sources);
        let broken = sources
            .errors
            .iter()
            .map(|error| table::SECURITY_FILE_BROKEN.found(error));
        let of_clients = sources
            .certificate
            .iter()
            .flat_map(|shown| shown.findings(&sources.names, now));
        broken.chain(of_clients).chain(self.peer_trust().finding(now)).collect()
    }

    /// The sorted hashes of the passwords, for comparison between nodes; empty if there are none.
    pub fn password_hashes(&self) -> Vec<u8> {
        let sources = lock(&self.sources);
        let hashes = BTreeSet::from_iter(sources.passwords.iter().map(|it| secrets::hash(it.expose()).0));
        hashes.into_iter().flatten().collect()
    }

    pub fn peer_trust(&self) -> Arc<PeerTrust> {
        Arc::clone(&self.peers.borrow())
    }

    /// Subscribes to changes of which peers this node trusts, and of the certificate that it shows them.
    pub fn peer_trusts(&self) -> watch::Receiver<Arc<PeerTrust>> {
        self.peers.subscribe()
    }

    pub fn keyring(&self) -> Arc<Keyring> {
        Arc::clone(&self.keyring.borrow())
    }

    /// Subscribes to changes of users and passwords.
    pub fn keyrings(&self) -> watch::Receiver<Arc<Keyring>> {
        self.keyring.subscribe()
    }

    /// The certificate that clients are shown; `None` until the cluster is secured, unless the operator has supplied
    /// one.
    pub fn client_certificate(&self) -> Option<ClientCertificate> {
        lock(&self.sources).certificate.clone()
    }

    /// The authorities whose client certificates etcd's ports take.
    pub fn client_authorities(&self) -> Option<ClientAuthorities> {
        lock(&self.sources).client_authorities.clone()
    }

    /// Applies the cluster's users and certificate authorities. They are in force when this returns, so once a node
    /// reports a version of the cluster's state, it accepts the keys in that version.
    pub fn follow(&self, access: Option<&Arc<Access>>) {
        let mut sources = lock(&self.sources);
        if sources.access.as_ref() != access {
            sources.access = access.cloned();
            self.publish_keys(&sources);
            self.issue_if_due(&mut sources);
        }
    }
}

impl Security {
    fn publish_keys(&self, sources: &Sources) {
        let hashes = Vec::from_iter(sources.passwords.iter().map(|it| secrets::hash(it.expose())));
        let mut keyring = Keyring::new(sources.access.as_deref(), &hashes);
        for (hash, password) in hashes.into_iter().zip(&sources.passwords) {
            keyring.let_sign(hash, password.clone());
        }
        self.keyring.send_replace(Arc::new(keyring));
    }

    /// Has the cluster's first authority issue the certificate that clients are shown, unless the present one is still
    /// current.
    fn issue_if_due(&self, sources: &mut Sources) {
        let Some(authority) = sources.access.as_ref().and_then(|access| access.authorities().first()) else {
            return;
        };
        let is_current = |old: &ClientCertificate| old.is_current(authority, &sources.names);
        if sources.certificate.as_ref().is_some_and(is_current) {
            return;
        }
        match ClientCertificate::issue(authority, &self.config.name, &sources.names) {
            Ok(issued) => sources.certificate = Some(issued),
            Err(error) => tracing::error!(error = format!("{error:#}"), "cannot issue a certificate for clients"),
        }
    }
}
