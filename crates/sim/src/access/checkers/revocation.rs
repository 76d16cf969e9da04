//! Revocation checker: a user's key that was revoked, or whose user was dropped, never authenticates again, neither in
//! a later *revision* (version of the list of users) nor at a host whose disk has known of the revocation. The operator
//! gives each key out once, and a user comes with a key, so a dropped user that comes back shows as well.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::access::{Access, KeyHash, KeyId, Keyring};

use crate::checkers::Violation;

#[derive(Debug, Default)]
pub(crate) struct Revocation {
    /// All keys that any node has had.
    keys: BTreeMap<KeyHash, KeyId>,
    /// The ids of the keys that each revision accepts.
    accepted: BTreeMap<u64, BTreeSet<u64>>,
    /// The revision that each host's disk has reached.
    reached: BTreeMap<usize, u64>,
}

impl Revocation {
    /// Forgets a host's revision. Its new disk begins with that of the node that admits it, which may be older.
    pub(crate) fn on_new_disk(&mut self, host: usize) {
        self.reached.remove(&host);
    }

    /// Checks the users that a host has now.
    pub(crate) fn check(&mut self, host: usize, access: Option<&Access>) -> Result<(), Violation> {
        let revision = access.map_or(0, Access::revision);
        if let Some(before) = self.reached.insert(host, revision).filter(|before| *before > revision) {
            let what = format!("host {host} is back at revision {revision} of the users, after {before}");
            return Violation::new("revocation", what);
        }
        let users = access.iter().flat_map(|access| access.users().values());
        self.keys
            .extend(users.flat_map(|user| &user.keys).map(|key| (key.hash, key.id)));
        let keyring = Keyring::new(access, &[]);
        let opening = self
            .keys
            .iter()
            .filter(|(hash, _)| keyring.authenticate(None, **hash).is_some());
        self.accepted.insert(revision, opening.map(|(_, id)| id.0).collect());
        check_order(&self.accepted)
    }
}

/// Checks that no key returns in a later revision. All are checked each time: nodes skip revisions, so a new one may
/// lie between two that are known.
fn check_order(accepted: &BTreeMap<u64, BTreeSet<u64>>) -> Result<(), Violation> {
    let mut revoked = BTreeSet::new();
    for (before, (revision, keys)) in accepted.values().zip(accepted.iter().skip(1)) {
        revoked.extend(before.difference(keys).copied());
        if let Some(&id) = keys.intersection(&revoked).next() {
            return Violation::new(
                "revocation",
                format!("key {id} was revoked, and is back in revision {revision}"),
            );
        }
    }
    Ok(())
}
