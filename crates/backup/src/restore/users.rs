//! Adds the users of a backup that the cluster lacks. Existing users stay as they are. A user's *keys* are the secrets
//! by which it authenticates.

use torc_core::access::{Change, Key, KeyHash, KeyId, USERS_MAX, User};
use torc_core::cluster::Cluster;

use crate::error::{Error, Result};
use crate::format::manifest::Manifest;
use crate::format::sealing::random;
use crate::restore::plan::RestorePlan;
use crate::restore::request::Request;

pub(super) fn missing(manifest: &Manifest, cluster: &Cluster) -> Result<Vec<String>> {
    let unsecured = || Error::Refused("this cluster is not secured, so it can have no users; leave --users out".into());
    let access = cluster.access().ok_or_else(unsecured)?;
    let saved = manifest.saved_users()?;
    let names = saved.keys().filter(|name| !access.users().contains_key(*name));
    let names = Vec::from_iter(names.map(|name| name.to_string()));
    // Users are added last, when the buckets have been replaced, so the limit must not be met only then.
    let total = access.users().len() + names.len();
    if total > USERS_MAX {
        return Err(Error::Refused(format!(
            "the cluster would have {total} users, and can have {USERS_MAX}; drop some first, or leave --users out"
        )));
    }
    Ok(names)
}

/// The note for a restore without `--users`. It names no user, since its reader may lack the right to list them.
pub(super) fn note_on_omitted(manifest: &Manifest, cluster: &Cluster, request: &Request) -> Option<String> {
    let access = cluster.access();
    if manifest.users.is_none() {
        let note = "No users are restored, also with --users: only an encrypted backup of a secured cluster has them.";
        return access.map(|_| note.into());
    }
    let mut omitted = match manifest.saved_users() {
        Ok(saved) => saved,
        Err(why) => return Some(format!("No users are restored: {why}.")),
    };
    omitted.retain(|name, _| access.is_none_or(|access| !access.users().contains_key(name)));
    let is_qualified = request.backup.contains('/');
    let command = request.users_command(if is_qualified { &request.backup } else { manifest.id() });
    let when = access.map_or("once the cluster is secured", |_| "also later");
    let count = omitted.len();
    (count > 0).then(|| format!("This leaves out {count} of the backup's users; `{command}` adds them, {when}."))
}

/// The note for a restore with `--users`, if users of the cluster differ from their namesakes in the backup.
pub(super) fn note_on_kept(manifest: &Manifest, cluster: &Cluster) -> Option<String> {
    let current = cluster.access()?.users();
    let mut saved = manifest.saved_users().ok()?;
    saved.retain(|name, user| current.get(name).is_some_and(|current| current != user));
    let names = Vec::from_iter(saved.into_keys()).join(", ");
    (!names.is_empty()).then(|| format!("Users that exist keep their keys and grants, not the backup's: {names}."))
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
