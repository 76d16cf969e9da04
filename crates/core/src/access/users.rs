//! What a secured cluster keeps: its users with their keys and grants, and the certificate authorities for clients. A
//! *key* is the secret by which a user authenticates, and a *grant* is one of its rights. All this is part of the
//! replicated cluster state, whose Raft log is the *metadata log*.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::access::{DEFAULT_USER, Grant, Secret};

/// These bounds keep a snapshot of the cluster state within one frame.
pub const USERS_MAX: usize = 1_024;
pub(crate) const KEYS_PER_USER_MAX: usize = 4;
pub(crate) const GRANTS_PER_USER_MAX: usize = 64;
const SECRET_BYTES_MAX: usize = 1_024;
/// A certificate or a private key of P-256 takes less than a kibibyte.
const AUTHORITY_BYTES_MAX: usize = 8 << 10;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Access {
    /// The index of the metadata log entry that last changed this state.
    pub(crate) revision: u64,
    /// The first authority issues certificates. A second one exists during a rotation.
    pub(crate) authorities: Vec<Authority>,
    /// Signs clients' version tokens (contexts) at nodes that have no `secret` of their own.
    pub(crate) secret: Option<Secret>,
    pub(crate) users: BTreeMap<Arc<str>, User>,
}

/// A certificate authority that clients trust.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Authority {
    /// The certificate, in DER.
    pub certificate: Bytes,
    /// The private key, in PKCS #8.
    pub key: Secret,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    /// The user's grants, sorted and without duplicates.
    pub grants: Vec<Grant>,
    pub keys: Vec<Key>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Key {
    pub id: KeyId,
    pub hash: KeyHash,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// The key itself, if it is for SigV4: a signature can't be checked against a hash.
    pub secret: Option<Secret>,
}

/// Names a key in lists and logs. It is no help in guessing the key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyId(pub u64);

/// The SHA-256 of a key. `Debug` hides its bytes, since a password could be guessed against them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyHash(pub [u8; 32]);

/// One change of what a secured cluster keeps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    CreateUser(Arc<str>, Vec<Grant>, Key),
    DropUser(Arc<str>),
    AddKey(Arc<str>, Key),
    RevokeKey(Arc<str>, KeyId),
    Grants {
        user: Arc<str>,
        add: Vec<Grant>,
        remove: Vec<Grant>,
    },
    /// Begins a rotation: clients are to trust this authority too.
    AddAuthority(Authority),
    /// Ends a rotation: the second authority issues certificates, and the first is dropped.
    FinishRotation,
}

/// Why nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    #[error(
        "the cluster is not secured yet, so it has no users and no certificate authority; see `torc cluster secure`"
    )]
    NotSecured,
    #[error("the cluster is secured already")]
    Secured,
    #[error(
        "a user's name has 1 to 64 letters, digits, dots, hyphens, underscores or @, begins with a letter or digit, \
         and is neither 'default' nor 'anonymous'"
    )]
    BadName,
    #[error("a user of this name exists; `torc user key add` gives it another key")]
    UserExists,
    #[error("there is no user of this name; `torc user list` shows them")]
    NoSuchUser,
    #[error("the user has no key with this id; `torc user list` shows the ids")]
    NoSuchKey,
    #[error(
        "the user does not have that grant; `torc user list` shows its grants, which are revoked as they were given"
    )]
    NoSuchGrant,
    #[error("this key is in use already; each key belongs to one user")]
    KeyTaken,
    #[error("a cluster can have {USERS_MAX} users; drop one first")]
    TooManyUsers,
    #[error("a user can have {KEYS_PER_USER_MAX} keys; revoke one first")]
    TooManyKeys,
    #[error("a user can have {GRANTS_PER_USER_MAX} grants; a prefix such as write:shop-* stands for many")]
    TooManyGrants,
    #[error("a rotation is under way; once all clients have the new bundle, run `torc tls rotate --finish`")]
    Rotating,
    #[error("no rotation is under way; `torc tls rotate` begins one")]
    NotRotating,
    #[error("the certificate authority is not a sound one")]
    BadAuthority,
    #[error("a key for SigV4 has 1 to {SECRET_BYTES_MAX} bytes")]
    BadSecret,
    #[error("keys for SigV4 and grants on tables need a release with DynamoDB tables on all nodes; upgrade the others")]
    NoTables,
}

impl Change {
    /// True if a node without [`crate::base::features::TABLES`] could not decode this change.
    pub(crate) fn needs_tables(&self) -> bool {
        match self {
            Self::CreateUser(_, grants, key) => key.secret.is_some() || grants.iter().any(Grant::needs_tables),
            Self::AddKey(_, key) => key.secret.is_some(),
            Self::Grants { add, remove, .. } => add.iter().chain(remove).any(Grant::needs_tables),
            Self::DropUser(_) | Self::RevokeKey(..) | Self::AddAuthority(_) | Self::FinishRotation => false,
        }
    }
}

/// True if a user can have this name. It goes into paths of the API, and into the audit log.
#[must_use]
pub fn is_user_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte);
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.len() <= 64
        && name.bytes().all(is_plain)
        && ![DEFAULT_USER, "anonymous"].contains(&name)
}

impl Access {
    pub(crate) fn new(revision: u64, authority: Authority, secret: Option<Secret>) -> Self {
        Self {
            revision,
            authorities: vec![authority],
            secret,
            users: BTreeMap::new(),
        }
    }

    /// The index of the metadata log entry that last changed this state.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The authorities that clients are to trust. The first one issues certificates.
    #[must_use]
    pub fn authorities(&self) -> &[Authority] {
        &self.authorities
    }

    /// The secret that signs clients' version tokens (contexts) at nodes that have no `secret` of their own.
    #[must_use]
    pub fn secret(&self) -> Option<&Secret> {
        self.secret.as_ref()
    }

    #[must_use]
    pub fn users(&self) -> &BTreeMap<Arc<str>, User> {
        &self.users
    }

    /// The state after a change.
    ///
    /// # Errors
    /// Why it can't be made.
    pub fn after(&self, change: Change) -> Result<Self, Refusal> {
        let mut next = self.clone();
        match change {
            Change::CreateUser(name, grants, key) => next.create(name, grants, key)?,
            Change::DropUser(name) => drop(next.users.remove(&name).ok_or(Refusal::NoSuchUser)?),
            Change::AddKey(name, key) => next.add_key(&name, key)?,
            Change::RevokeKey(name, id) => {
                let keys = &mut next.user(&name)?.keys;
                keys.remove(keys.iter().position(|key| key.id == id).ok_or(Refusal::NoSuchKey)?);
            }
            Change::Grants { user, add, remove } => next.user(&user)?.change_grants(add, &remove)?,
            Change::AddAuthority(_) if next.authorities.len() > 1 => return Err(Refusal::Rotating),
            Change::AddAuthority(authority) if !authority.is_valid() => return Err(Refusal::BadAuthority),
            Change::AddAuthority(authority) => next.authorities.push(authority),
            Change::FinishRotation if next.authorities.len() < 2 => return Err(Refusal::NotRotating),
            Change::FinishRotation => drop(next.authorities.remove(0)),
        }
        Ok(next)
    }

    /// True if the state is as this change would leave it. A node that proposed the change and missed the result learns
    /// this way that it was applied.
    #[must_use]
    pub fn shows(&self, change: &Change) -> bool {
        let has_key = |name, id| (self.users.get(name)).map(|user| user.keys.iter().any(|key| key.id == id));
        match change {
            Change::CreateUser(name, _, key) | Change::AddKey(name, key) => has_key(name, key.id) == Some(true),
            Change::DropUser(name) => !self.users.contains_key(name),
            Change::RevokeKey(name, id) => has_key(name, *id) == Some(false),
            Change::Grants { user, add, remove } => self.users.get(user).is_some_and(|User { grants, .. }| {
                add.iter().all(|grant| grants.contains(grant)) && !remove.iter().any(|grant| grants.contains(grant))
            }),
            Change::AddAuthority(authority) => self.authorities.contains(authority),
            Change::FinishRotation => self.authorities.len() == 1,
        }
    }

    /// Whether it satisfies the invariants that changes keep.
    pub(crate) fn is_valid(&self) -> bool {
        let is_valid = |(name, user): (&Arc<str>, &User)| {
            is_user_name(name)
                && user.keys.len() <= KEYS_PER_USER_MAX
                && user.keys.iter().all(Key::is_valid)
                && user.grants.len() <= GRANTS_PER_USER_MAX
        };
        (1..=2).contains(&self.authorities.len())
            && self.authorities.iter().all(Authority::is_valid)
            && self.users.len() <= USERS_MAX
            && self.users.iter().all(is_valid)
    }

    fn user(&mut self, name: &str) -> Result<&mut User, Refusal> {
        self.users.get_mut(name).ok_or(Refusal::NoSuchUser)
    }

    fn create(&mut self, name: Arc<str>, grants: Vec<Grant>, key: Key) -> Result<(), Refusal> {
        if !is_user_name(&name) {
            return Err(Refusal::BadName);
        } else if self.users.contains_key(&name) {
            return Err(Refusal::UserExists);
        } else if self.users.len() >= USERS_MAX {
            return Err(Refusal::TooManyUsers);
        }
        let mut user = User {
            grants: Vec::new(),
            keys: Vec::new(),
        };
        user.change_grants(grants, &[])?;
        self.users.insert(Arc::clone(&name), user);
        self.add_key(&name, key)
    }

    fn add_key(&mut self, name: &str, key: Key) -> Result<(), Refusal> {
        // A key alone identifies its client, so no two keys may be equal.
        let mut all = self.users.values().flat_map(|user| &user.keys);
        let is_taken = all.any(|other| other.hash == key.hash || other.id == key.id);
        let keys = &mut self.user(name)?.keys;
        if is_taken {
            return Err(Refusal::KeyTaken);
        } else if keys.len() >= KEYS_PER_USER_MAX {
            return Err(Refusal::TooManyKeys);
        } else if !key.is_valid() {
            return Err(Refusal::BadSecret);
        }
        keys.push(key);
        Ok(())
    }
}

impl User {
    fn change_grants(&mut self, add: Vec<Grant>, remove: &[Grant]) -> Result<(), Refusal> {
        // To revoke write:carts from a user who has write:* would look done, and change nothing.
        if !remove.iter().all(|grant| self.grants.contains(grant)) {
            return Err(Refusal::NoSuchGrant);
        }
        self.grants.retain(|grant| !remove.contains(grant));
        self.grants.extend(add);
        self.grants.sort_unstable();
        self.grants.dedup();
        if self.grants.len() > GRANTS_PER_USER_MAX {
            return Err(Refusal::TooManyGrants);
        }
        Ok(())
    }
}

impl Key {
    fn is_valid(&self) -> bool {
        (self.secret.iter()).all(|secret| (1..=SECRET_BYTES_MAX).contains(&secret.expose().len()))
    }
}

impl Authority {
    pub(crate) fn is_valid(&self) -> bool {
        let sizes = [self.certificate.len(), self.key.expose().len()];
        sizes.iter().all(|bytes| (1..=AUTHORITY_BYTES_MAX).contains(bytes))
    }
}

impl KeyId {
    /// Reads what `Display` writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let is_valid = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_valid {
            return None;
        }
        u64::from_str_radix(text, 16).ok().map(Self)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyHash")
    }
}
