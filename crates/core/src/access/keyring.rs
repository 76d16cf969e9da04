//! Authentication: the keys that one node accepts, and whose they are. A *key* is the secret by which a client
//! authenticates; Redis clients send it as their password, and DynamoDB clients *sign* requests with it (SigV4).

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::access::{Access, Grant, KeyHash, KeyId, Rights, Secret};

/// The user of a node's password file. Clients that know only a password send this name, so it fits any key.
pub const DEFAULT_USER: &str = "default";
/// What the user of the password file may do: all that a Redis password opens, but not members or users.
const DEFAULT_GRANTS: [&str; 3] = ["admin:*", "channels:*", "monitor"];

/// Who a client is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    pub user: Arc<str>,
    pub credential: Credential,
    pub rights: Rights,
}

/// The credential with which a client has authenticated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Credential {
    None,
    /// A key of one of the cluster's users.
    Key(KeyId, KeyHash),
    /// A line of this node's password file.
    Password(KeyHash),
    /// The uid of a caller at the admin socket.
    Account(u32),
    /// A TLS certificate whose common name is the user's.
    Certificate,
}

impl Identity {
    /// A client without a key. It has the rights `Unauthenticated`, `Open` or `Anonymous`.
    #[must_use]
    pub fn keyless(rights: Rights) -> Self {
        Self {
            user: DEFAULT_USER.into(),
            credential: Credential::None,
            rights,
        }
    }

    /// A caller at the admin socket, whose uid the server's IO layer has checked.
    #[must_use]
    pub fn account(uid: u32) -> Self {
        Self {
            user: "admin".into(),
            credential: Credential::Account(uid),
            rights: Rights::Granted([Grant::Admin].into()),
        }
    }
}

/// The keys that a node accepts. It is made anew when the users or the password file change.
#[derive(Debug, Default)]
pub struct Keyring {
    /// Looked up by hash, so the time that a lookup takes says nothing about a key.
    keys: BTreeMap<KeyHash, Identity>,
    /// The keys that can sign, by access key id.
    signers: BTreeMap<String, Vec<(Secret, Identity)>>,
    /// The grants of each user, also of one without a key.
    users: BTreeMap<Arc<str>, Rights>,
}

impl Keyring {
    /// Collects the keys of the cluster's users and this node's passwords. A password that is also a user's key is that
    /// user's.
    #[must_use]
    pub fn new(access: Option<&Access>, passwords: &[KeyHash]) -> Self {
        let mut keys = BTreeMap::new();
        let mut signers = BTreeMap::new();
        let mut users = BTreeMap::new();
        let default = Rights::Granted(DEFAULT_GRANTS.iter().filter_map(|grant| grant.parse().ok()).collect());
        for &hash in passwords {
            let identity = Identity {
                credential: Credential::Password(hash),
                ..Identity::keyless(default.clone())
            };
            keys.insert(hash, identity);
        }
        for (name, user) in access.iter().flat_map(|access| access.users()) {
            let rights = Rights::Granted(user.grants[..].into());
            for key in &user.keys {
                let identity = Identity {
                    user: Arc::clone(name),
                    credential: Credential::Key(key.id, key.hash),
                    rights: rights.clone(),
                };
                if let Some(secret) = &key.secret {
                    signers.insert(key.id.to_string(), vec![(secret.clone(), identity.clone())]);
                }
                keys.insert(key.hash, identity);
            }
            users.insert(Arc::clone(name), rights);
        }
        Self { keys, signers, users }
    }

    /// Lets one of this node's passwords sign SigV4 requests, under the access key id `default`.
    pub fn let_sign(&mut self, hash: KeyHash, password: Secret) {
        if let Some(identity) = self.keys.get(&hash) {
            let signers = self.signers.entry(DEFAULT_USER.into()).or_default();
            signers.push((password, identity.clone()));
        }
    }

    /// The secrets that may have made a signature with this access key id, and whose they are. For a user's key the
    /// access key id is the key's own id.
    #[must_use]
    pub fn signers(&self, access_key: &str) -> &[(Secret, Identity)] {
        self.signers.get(access_key).map_or(&[], Vec::as_slice)
    }

    /// The identity that a key belongs to. If the client names a user, the key must be that user's.
    #[must_use]
    pub fn authenticate(&self, user: Option<&[u8]>, key: KeyHash) -> Option<&Identity> {
        let fits = |identity: &&Identity| {
            user.is_none_or(|user| {
                user.is_empty() || user == DEFAULT_USER.as_bytes() || user == identity.user.as_bytes()
            })
        };
        self.keys.get(&key).filter(fits)
    }

    /// The user whom a verified certificate names.
    #[must_use]
    pub fn certified(&self, common_name: &str) -> Option<Identity> {
        let (user, rights) = self.users.get_key_value(common_name)?;
        Some(Identity {
            user: Arc::clone(user),
            credential: Credential::Certificate,
            rights: rights.clone(),
        })
    }

    /// What becomes of a connection that authenticated earlier. `None`: its key or one of its grants was revoked, and
    /// it must be closed, since it may be blocked or subscribed under that grant.
    #[must_use]
    pub fn renew<'a>(&'a self, old: &'a Identity) -> Option<&'a Identity> {
        let (Credential::Key(_, hash) | Credential::Password(hash)) = old.credential else {
            return Some(old);
        };
        let new = self.keys.get(&hash).filter(|new| new.credential == old.credential)?;
        match (&old.rights, &new.rights) {
            (Rights::Granted(had), Rights::Granted(has)) if had.iter().all(|grant| has.contains(grant)) => Some(new),
            _ => None,
        }
    }
}
