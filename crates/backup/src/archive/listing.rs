//! The files that a listing of the *target* (the folder or S3 bucket for backups) has found, and the backups among
//! them. A backup exists once its *manifest*, the list of its files, does.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::error::{Error, Result};
use crate::format::names::number_in;
use crate::targets::request::{Entries, Entry};

/// The files of backups at a target.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// The files by their paths.
    pub(crate) files: BTreeMap<String, ListedFile>,
    /// The folders that this node may not list, each with the reason.
    pub(super) unreadable: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ListedFile {
    pub bytes: u64,
    /// By the target's clock, in milliseconds since 1970.
    pub modified_ms: u64,
}

/// A backup whose manifest is listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedBackup {
    pub path: String,
    /// The id of its cluster.
    pub cluster: String,
    pub id: String,
    /// True if its `.verified` marker is listed too: the backup is complete, and was read back.
    pub is_verified: bool,
}

impl Listing {
    pub(super) fn add(&mut self, entries: Entries) {
        for Entry {
            path,
            bytes,
            modified_ms,
        } in entries.files
        {
            self.files.insert(path, ListedFile { bytes, modified_ms });
        }
        self.unreadable.extend(entries.unreadable);
    }

    /// The folders that this node may not list, each with the reason. Their backups are missing from the listing.
    pub fn unreadable(&self) -> impl Iterator<Item = (&str, &str)> {
        self.unreadable.iter().map(|(folder, why)| (&**folder, &**why))
    }

    /// The listed backups by cluster, each cluster's newest first. They are ordered by the numbers that end their IDs,
    /// since a clock may have been wrong.
    #[must_use]
    pub fn backups(&self) -> Vec<ListedBackup> {
        let found = |path: &String| {
            let stem = path.strip_suffix(".manifest")?;
            let [cluster, _, id] = Vec::from_iter(stem.split('/')).try_into().ok()?;
            Some(ListedBackup {
                path: path.clone(),
                cluster: cluster.into(),
                id: id.into(),
                is_verified: self.files.contains_key(&format!("{stem}.verified")),
            })
        };
        let mut all = Vec::from_iter(self.files.keys().filter_map(found));
        all.sort_by_key(|found| (found.cluster.clone(), Reverse(number_in(&found.id))));
        all
    }

    /// Finds a backup by its ID. `latest` means the newest verified backup of the cluster with the id `cluster`.
    ///
    /// # Errors
    /// The target has no such backup, or several clusters have that ID.
    pub fn find(&self, id: &str, cluster: Option<&str>) -> Result<ListedBackup> {
        let all = self.backups();
        // If no cluster is given, `latest` is unambiguous only if all backups belong to one cluster.
        let only = all
            .first()
            .filter(|first| all.iter().all(|other| other.cluster == first.cluster));
        let cluster = cluster.or(only.map(|only| &*only.cluster));
        let is_latest = |found: &ListedBackup| id == "latest" && found.is_verified && Some(&*found.cluster) == cluster;
        let is_named = |found: &ListedBackup| found.id == id || id.split_once('/') == Some((&found.cluster, &found.id));
        if all.iter().filter(|found| is_named(found)).count() > 1 {
            return Err(Error::Refused(
                "several clusters have that ID; write CLUSTER_ID/ID".into(),
            ));
        }
        let found = all.iter().find(|found| is_named(found) || is_latest(found));
        found.cloned().ok_or_else(|| {
            Error::Refused(match id {
                "latest" => {
                    "this cluster has no verified backup at the target; `torc backup list` shows the IDs of all".into()
                }
                _ => format!("the target has no backup '{id:.80}'; `torc backup list` shows the IDs of all"),
            })
        })
    }
}
