//! Adds the users of a backup that the cluster lacks. Existing users stay as they are. A user's *keys* are the secrets
//! by which it authenticates.

use torc_core::access::{Change, Key, KeyHash, KeyId, User};
use torc_core::cluster::Cluster;

use crate::error::{Error, Result};
use crate::format::manifest::Manifest;
use crate::format::sealing::random;
use crate::restore::plan::RestorePlan;

pub(super) fn missing(manifest: &Manifest, cluster: &Cluster) -> Result<Vec<String>> {
    let unsecured = || Error::Refused("this cluster is not secured, so it can have no users; leave --users out".into());
    let (access, saved) = (cluster.access().ok_or_else(unsecured)?, manifest.saved_users()?);
    let names = saved.keys().filter(|name| !access.users().contains_key(*name));
    Ok(names.map(|name| name.to_string()).collect())
}

impl RestorePlan {
    /// The changes that are still needed to add the planned users, in the order in which to apply them.
    ///
    /// # Errors
    /// The manifest has no readable users, so it is not the one that the plan was made with.
    pub fn to_add_users(&self, manifest: &Manifest, cluster: &Cluster) -> Result<Vec<Change>> {
        let (Some(access), false) = (cluster.access(), self.users.is_empty()) else {
            return Ok(Vec::new());
        };
        let mut changes = Vec::new();
        for (name, User { grants, keys }) in manifest.saved_users()? {
            let had = access.users().get(&name).map(|user| &user.keys);
            // An earlier run of this task may have created the user already, with only the first of its keys.
            let is_ours = had.is_none_or(|had| !had.is_empty() && keys.starts_with(had));
            if !is_ours || !self.users.iter().any(|wanted| **wanted == *name) {
                continue;
            }
            if had.is_none() {
                let first = keys.first().cloned().unwrap_or_else(unknown_key);
                let revocation = keys.is_empty().then(|| Change::RevokeKey(name.clone(), first.id));
                changes.push(Change::CreateUser(name.clone(), grants, first));
                changes.extend(revocation);
            }
            let later = keys.into_iter().skip(had.map_or(1, Vec::len));
            changes.extend(later.map(|key| Change::AddKey(name.clone(), key)));
        }
        Ok(changes)
    }
}

/// A random key that nobody knows. A user without keys is created with it, since creation needs one, and then it is
/// revoked.
fn unknown_key() -> Key {
    Key {
        id: KeyId(u64::from_le_bytes(random())),
        hash: KeyHash(random()),
        created_ms: 0,
        secret: None,
    }
}
