//! Retention: decides which folders of backups are old enough to be deleted. It runs only after a backup was verified.
//! A folder holds one full backup and the later ones that build on it, so it is deleted as a whole.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::archive::listing::Listing;
use crate::format::names::number_in;

/// This many of the newest verified full backups are kept, however old they are.
pub(super) const FULLS_KEPT: usize = 2;

#[derive(Clone, Copy)]
pub(crate) struct Retention {
    /// How long backups are kept; 0 keeps them for ever.
    pub keep_ms: u64,
    /// The new backup is not whole, so it lets only those folders expire in which no backup is verified.
    pub spares_verified: bool,
}

/// The files to delete. A folder of this cluster expires when all its files are older than `keep_ms`, both by this
/// node's clock and by the target's, which is read from the cluster's newest file. Manifests (the lists of a backup's
/// files) come first in the result, so that none ever names a missing file.
pub(crate) fn expired<'a>(listing: &'a Listing, cluster: &str, retention: Retention, now_ms: u64) -> Vec<&'a str> {
    let keep_ms = retention.keep_ms;
    let mut folders = BTreeMap::<&str, Vec<(&str, u64)>>::new();
    for (path, file) in &listing.files {
        if let [own, full, _] = Vec::from_iter(path.split('/'))[..]
            && own == cluster
        {
            folders.entry(full).or_default().push((path, file.modified_ms));
        }
    }
    let newest_ms = |files: &[(&str, u64)]| files.iter().map(|(_, ms)| *ms).max().unwrap_or(0);
    let target_ms = folders.values().map(|files| newest_ms(files)).max().unwrap_or(0);
    let is_verified = |full: &&str| listing.files.contains_key(&format!("{cluster}/{full}/{full}.verified"));
    let mut kept = Vec::from_iter(folders.keys().copied().filter(is_verified));
    kept.sort_by_key(|full| Reverse(number_in(full)));
    kept.truncate(FULLS_KEPT);
    let is_old = |files: &[(&str, u64)]| newest_ms(files).saturating_add(keep_ms) < now_ms.min(target_ms);
    folders.retain(|full, files| keep_ms > 0 && is_old(files) && !kept.contains(full));
    if retention.spares_verified {
        folders.retain(|_, files| !files.iter().any(|(path, _)| path.ends_with(".verified")));
    }
    let mut files = Vec::from_iter(folders.values().flatten().map(|(path, _)| *path));
    files.sort_by_key(|path| path.ends_with(".data"));
    files
}
